"""Evaluates a distributed program in a single instance, to get the results that a network of nodes should reach.

In a distributed program, a column marked with `@` says which node stores a row. Such a program has two kinds of rules.
A *global* rule reads and derives rows that may be stored at any node. A *local* rule runs at each node alone, for example because it uses
`self.me` or a timer.

`together` builds a class that has only the global rules, and holds the rows of all nodes. Some views get rows from both kinds of rules.
For such a view, the scratch `<view>_here` holds the rows from the local rules. `with_local_parts` builds a class in which each node
fills that scratch, so that a test can copy its rows into the single instance.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from attrs import evolve

from bloompy.errors import UsageError
from bloompy.language.ir.nodes import Collection, Field, Program, RowVariable, Rule, Scan, Select
from bloompy.language.ir.program import places_of
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.schema import schema_of
from bloompy.stages import staged
from bloompy.stages.localize.rule_placement import is_own


def together[T: Bloom](program: type[T]) -> type[T]:
    """Make a class that evaluates a distributed program in one instance, which holds the rows of all nodes.

        central = together(Routing)()
        central.node.insert("a", "b", "c")
        central.link.insert(("a", "b", 1), ("b", "c", 2))
        central.tick()
        print(central.route["a", "c"])

    An instance shows what the views of all nodes should be once the network has converged. An `@` column is an ordinary column here.

    The class leaves out local rules, which a node evaluates alone. You must insert the rows that those rules would derive.
    Rows that you insert into a view last for only one tick. If local rules derive only a part of a view, insert that part into an extra
    scratch: `route_here` for `route`.

    Args:
        program: a class with rules that span several nodes. An `@` column says which node stores a row.

    Raises:
        UsageError: the class has no `@` columns, or local rules derive a part of a view of an inner module.
    """
    hashable_program: Any = program  # The cache needs a hashable argument, and type checkers do not see that the class is hashable.
    centralized: type[T] = _centralized_class(hashable_program)
    return centralized


def with_local_parts[T: Bloom](program: type[T]) -> type[T]:
    """Return a variant of `program` in which local rules also put their rows into the scratches `<view>_here`.

    Return `program` itself if no view gets rows from both local and global rules.
    """
    hashable_program: Any = program
    variant: type[T] = _class_with_local_parts(hashable_program)
    return variant


def global_rules(program: Program) -> tuple[Rule, ...]:
    """Return the global rules that derive rows within the same tick: those with `<=`, and the definitions of temporaries."""
    address_columns = places_of(program)
    rules = []
    for rule in program.rules:
        if rule.operator in ("<=", "=") and not is_own(rule, program, address_columns):
            rules.append(rule)
            if rule.operator == "=":
                # Rules that read this temporary can be global, too. `is_own` needs only the name in `address_columns`, so the column number
                # 0 is a dummy.
                address_columns[rule.head] = 0
    return tuple(rules)


def local_rules_by_view(program: Program) -> dict[str, tuple[Rule, ...]]:
    """For each view that gets rows from both global and local rules, return its local rules.

    Raises:
        UsageError: one of these local rules belongs to an inner module, or does not use `<=`.
    """
    rules_over_nodes = global_rules(program)
    views = {rule.head for rule in rules_over_nodes if program.by_name[rule.head].kind != "table"}
    local_rules = [rule for rule in program.rules if rule.head in views and rule not in rules_over_nodes]
    for rule in local_rules:
        if rule.module or rule.operator != "<=":
            message = f"{rule.place} derives rows of {rule.head} at its node, and other rules derive it over all nodes"
            raise UsageError(message, hint=f"fill a view of its own there, and derive {rule.head} from that, too")
    return {view: tuple(rule for rule in local_rules if rule.head == view) for view in dict.fromkeys(rule.head for rule in local_rules)}


def local_part_name(view: str) -> str:
    """Return the name of the scratch that holds the rows which local rules derive for `view`."""
    return f"{view}_here"


@cached_per_class
def _centralized_class(program: Any) -> Any:
    """Build the class that `together` returns."""
    source: Program = program.global_ir
    if not places_of(source):
        hint = 'mark a key column with @, as in table("@node, to")'
        raise UsageError(f"no table or view of {program.__qualname__} is distributed across nodes", hint=hint)
    copy_rules = (_copy_rule(source.by_name[view], local_rules[0]) for view, local_rules in local_rules_by_view(source).items())
    rules = (*global_rules(source), *copy_rules)

    def together(before: Program) -> Program:
        names = {collection.name for collection in source.collections}
        # Keep the generated collections through which inner modules talk to other nodes.
        hidden = (collection for collection in before.collections if collection.name not in names)
        return evolve(
            source, collections=(*map(_without_location, source.collections), *_local_part_scratches(source), *hidden), rules=rules
        )

    centralized: Any = staged(program, together)
    centralized.__batch__ = "all"  # One tick must read the rows of all nodes.
    return centralized


@cached_per_class
def _class_with_local_parts(program: Any) -> Any:
    """Build the class that `with_local_parts` returns."""
    local_rules = local_rules_by_view(program.global_ir)
    if not local_rules:
        return program

    def apart(before: Program) -> Program:
        redirected = [evolve(rule, head=local_part_name(view)) for view, rules in local_rules.items() for rule in rules]
        return evolve(
            before, collections=(*before.collections, *_local_part_scratches(program.global_ir)), rules=(*before.rules, *redirected)
        )

    return staged(program, apart)


def _local_part_scratches(program: Program) -> Iterator[Collection]:
    """Yield the declarations of the scratches `<view>_here`."""
    for view in local_rules_by_view(program):
        yield evolve(_without_location(program.by_name[view]), name=local_part_name(view), kind="scratch", default=None)


def _copy_rule(view: Collection, local_rule: Rule) -> Rule:
    """Return a rule that copies the rows of `<view>_here` into `view`. It takes its label and source position from `local_rule`."""
    row = RowVariable("x", local_part_name(view.name))
    head = tuple(Field(row, name, i) for i, name in enumerate(view.schema.names))
    return evolve(local_rule, scope="", query=Select(head, (Scan("x", local_part_name(view.name)),), local_rule.span))


def _without_location(collection: Collection) -> Collection:
    """Return the collection with its `@` column as an ordinary column, and without `ttl_s`, so that its rows do not expire."""
    if collection.place is None:
        return collection
    columns: list[Any] = [evolve(column, address=False) for column in collection.schema.columns]
    return evolve(collection, schema=schema_of(columns, collection.span), ttl_s=None)

"""`partitioned`, which spreads the rows of a program over several nodes without a change to its rules.

Each partition runs all rules. Most rules need nothing more: they fire for partitioned rows, and so only where those rows are.
A rule that would fire at every partition gets a guard, which is one more condition. `bloompy.language.analysis.partitioning` finds these
rules.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.errors import NotPartitionable, UsageError
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.partitioning.choices import partition_plan
from bloompy.language.analysis.partitioning.plan import OwnerGuard, PartitionPlan
from bloompy.language.declarations import param
from bloompy.language.ir.nodes import Condition, Const, Parameter, Program, Rule
from bloompy.program import Bloom
from bloompy.runtime.groups.shape import checked_count, group_class, shape_to_extend
from bloompy.schema.sendable_types import declared_classes
from bloompy.stages.generated_rule_helper_calls import calling
from bloompy.stages.pipeline import runs_after_localization
from bloompy.values.partition_hash import PartitionKey
from bloompy.values.records import RecordClass, record_class

PLACE = "group_partition"
"""The param that tells the guards (index of this partition, number of partitions). A node sets it when it joins its group."""


def partitioned[P: Bloom](
    program: type[P], by: str | Iterable[str] = (), *, partitions: int = 2, everywhere: str | Iterable[str] = ()
) -> type[P]:
    """Return a partitioned version of a program, which shards its rows across several nodes that together behave like one.

        from bloompy.stages import partitioned
        from bloompy.std import LeaseServer

        Locks = partitioned(LeaseServer, by="request.resource")

    The result is a subclass of `program`. Each row is assigned to a partition by hashing one of its columns. bloompy works out which column
    to use for each collection, and `bloompy check` shows what it chose. See docs/groups.md for a guide.

    Args:
        program: a `Bloom` class, which may be the result of `replicated`.
        by: the column to partition by, written as "collection.column", or as "collection.column[0]" for one element of a tuple. You only
            need this if the program can be partitioned in more than one way. If the program consists of independent parts, pass a list of
            columns.
        partitions: the number of partitions to start in a simulation or with `bloompy run --local`. In other deployments, the number is
            determined by the group's address, which lists its members.
        everywhere: the names of inputs or tables that hold settings which every partition needs. You have to insert their rows on each
            partition yourself.

    Raises:
        NotPartitionable: a rule needs rows from more than one partition, or `by` doesn't narrow the choice down to a single partitioning.
        UsageError: `program` is not a class or is already partitioned.
    """
    shape = shape_to_extend("partitioned", program)
    if shape.is_partitioned:
        raise UsageError(f"{program.__name__} is partitioned already", hint="partition the class once, and give by= a list")
    shape = evolve(
        shape, is_partitioned=True, partitions=checked_count("partitions", partitions), by=_texts(by), everywhere=_texts(everywhere)
    )
    return group_class("Partitioned", program, shape, _STAGE, {PLACE: param((0, 1))})


def plan_of(program: type[Bloom]) -> PartitionPlan | None:
    """Return where the rows of a class live, or None if the class is not partitioned."""
    _ = program.program_ir  # The stage may run only now.
    plan: PartitionPlan | None = getattr(program, "__partition_plan__", None)
    return plan


def spanning_invariants(program: type[Bloom]) -> Program | None:
    """Return the invariants that no partition can check alone, as a program whose tables get the rows of all partitions."""
    _ = program.program_ir
    invariants: Program | None = getattr(program, "__spanning_invariants__", None)
    return invariants


def owns(value: Any, path: tuple[int, ...], place: tuple[int, int]) -> bool:
    """Return whether the partition at `place` owns a value, or the item at `path` in it. The guards call this."""
    partition, partitions = place
    return PartitionKey(0, path).owner((value,), partitions) == partition


@runs_after_localization
def _partitioned(cls: Any, program: Program) -> Program:
    """Add the guards, and take out the invariants that span partitions. This stage runs again for each subclass, which may add rules."""
    # Errors should name the class that the user wrote.
    name = cls.__group__.program.__qualname__ if "__group__" in vars(cls) else program.name
    plan = partition_plan(evolve(program, name=name), cls.__group__.by, cls.__group__.everywhere)
    _check_partition_keys(program, plan)
    cls.__partition_plan__ = plan
    cls.__spanning_invariants__ = _invariant_program(program, [program.rules[position] for position in sorted(plan.spanning)])
    kept = ((rule, plan.guards.get(position)) for position, rule in enumerate(program.rules) if position not in plan.spanning)
    return evolve(program, rules=tuple(rule if guard is None else _guarded(rule, guard) for rule, guard in kept))


_STAGE: Any = classmethod(_partitioned)


def _check_partition_keys(program: Program, plan: PartitionPlan) -> None:
    """Raise NotPartitionable if equal values may get different partitions. The hash must never change, so we cannot prevent that."""
    for name, key in plan.keys.items():
        collection = program.by_name[name]
        column = collection.schema.columns[key.column]
        for record in filter(None, map(record_class, declared_classes(column.type))):
            _check_hash(record, f"{name}.{column.name} decides the partition, and its class {record.cls.__qualname__}", collection.span)


def _check_hash(record: RecordClass, subject: str, span: Span) -> None:
    """Raise NotPartitionable if equal instances of a class may have different partition hashes."""
    consequence = "So equal values get different partitions if they differ in"
    if record.has_own("__eq__"):
        hint = "remove __eq__, and use field(compare=False), or normalize the field in __post_init__"
        raise NotPartitionable(f"{subject} has its own __eq__. {consequence} a field", span, hint=hint)
    compared = {field.name for field in record.compared_fields}
    if ignored := [field.name for field in record.fields if field.is_compared and field.name not in compared]:
        hint = "give that field compare=False (with attrs: eq=False)"
        raise NotPartitionable(f"{subject} has eq=False. {consequence} {ignored[0]!r}", span, hint=hint)


def _guarded(rule: Rule, guard: OwnerGuard) -> Rule:
    """Return the rule with the condition that this partition owns the guard's value."""
    condition = Condition(calling(owns, guard.value, Const(guard.path), Parameter(PLACE), span=rule.span), rule.span)
    body = rule.query.body
    return evolve(rule, query=evolve(rule.query, body=(*body[: guard.position], condition, *body[guard.position :])))


def _invariant_program(program: Program, rules: list[Rule]) -> Program | None:
    """Return a program with these rules of invariants. Each collection that they read, but do not fill, is a plain table in it."""
    if not rules:
        return None
    filled = {rule.head for rule in rules}
    read = {reference.collection for rule in rules for reference in references(rule, {})}
    collections = [
        collection if collection.name in filled else evolve(collection, kind="table", durable=False, ttl_s=None, period=None, of="")
        for collection in program.collections
        if collection.name in read | filled
    ]
    return Program(f"{program.name} partitions", tuple(collections), tuple(rules), program.parameters)


def _texts(argument: str | Iterable[str]) -> tuple[str, ...]:
    """Return one text, or several, as a tuple. Anything else becomes a tuple of one item, which the analysis then rejects."""
    if isinstance(argument, set | frozenset):
        return tuple(sorted(argument, key=str))  # The order of a set differs between processes.
    return tuple(argument) if isinstance(argument, list | tuple | Iterator) else (argument,)  # type: ignore[return-value]

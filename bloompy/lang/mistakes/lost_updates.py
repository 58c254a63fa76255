"""Warns if a `for` block over messages changes a table by what it reads there, as in `self.n <+- self.n.value + 1`.

The loop looks as if each message saw the change of the one before. But all messages of a tick see the old rows. That is harmless if each
message has rows of its own, so there is no warning if the key of the table includes the key of the message.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from attrs import evolve

from bloompy.analysis.dependencies import Reference, references
from bloompy.base.source_span import Span
from bloompy.ir import nodes
from bloompy.ir.walk import target_names
from bloompy.lang.compiled_method import CompiledMethod
from bloompy.lang.correlated_subquery_variables import outer_uses
from bloompy.lang.mistakes.determined_rows import Determined
from bloompy.lang.symbol_table import shown

_INPUT_KINDS = ("channel", "loopback", "stdio", "input")
_VIEW_KINDS = ("scratch", "output", "temporary")


def lost_updates(program: nodes.Program, method: CompiledMethod, single_rows: tuple[str, ...] = ()) -> Iterator[tuple[Span, str]]:
    """Yield the place and the text of each warning for one method. The collections in `single_rows` have one row in a tick."""
    for rule in method.rules:
        if rule.operator not in ("<+", "<+-") or (table := program.by_name[rule.head]).kind != "table" or table.schema.lattices:
            continue
        loops = [clause for clause in rule.query.body if isinstance(clause, nodes.Scan) and clause.span in method.block_loops]
        loops = [loop for loop in loops if loop.collection not in single_rows]
        if loops and _reads(program, rule, table.name):
            key = [rule.query.head[i] for i in table.schema.key_indexes]
            free_loops = Determined(program.by_name, rule.query.body, key, program.rules).free_loops
            for loop in loops:
                if loop in free_loops and _has_inputs(program, loop.collection) and not _is_idempotent(program, method, rule, loop, key):
                    message = f"two rows of {shown(loop.collection)} in one tick both see the old {table.name}"
                    hint = 'write __batch__ = "message" in the class, or combine the rows outside the loop, with len, sum, min or max'
                    yield rule.span, f"{message}; {hint}"
                    break


def _is_idempotent(
    program: nodes.Program, method: CompiledMethod, change: nodes.Rule, loop: nodes.Scan, key: list[nodes.Expression]
) -> bool:
    """Return whether two messages for the same key of the table derive only equal rows, as under `if m.id not in self.seen`."""
    if _reads(program, evolve(change, query=nodes.Select(change.query.head, ())), change.head):
        return False  # The new value follows from the old one.
    if any(isinstance(clause, nodes.Scan) and clause.collection == change.head for clause in change.query.body):
        return False
    variables = [*target_names(loop.target)]
    for rule in method.rules:
        is_in_loop = any(clause.span == loop.span for clause in rule.query.body) and rule.operator != "="
        if is_in_loop and _reads(program, rule, change.head):
            determined = Determined(program.by_name, rule.query.body, key)
            sources = [clause.source for clause in rule.query.body if isinstance(clause, nodes.Iterate)]
            if not all(use in determined for use in outer_uses((*rule.query.head, *sources), variables)):
                return False
    return True


def _reads(program: nodes.Program, rule: nodes.Rule, table: str) -> bool:
    """Return whether a rule reads a table, also through views. A view of this tick's inputs does not count: it has made its own choice."""

    def is_followed(read: Reference) -> bool:
        return bool(program.by_name[read.collection].form) or not _has_inputs(program, read.collection)

    return table in _reached(program, [read.collection for read in references(rule, {}) if is_followed(read)], is_followed)


def _has_inputs(program: nodes.Program, collection: str) -> bool:
    """Return whether a collection holds messages or inputs, or is a view that loops over them."""
    return any(program.by_name[name].kind in _INPUT_KINDS for name in _reached(program, [collection], lambda read: read.scanned))


def _reached(program: nodes.Program, collections: list[str], is_followed: Callable[[Reference], bool]) -> list[str]:
    """Return these collections, and all that the views among them read within a tick."""
    reached = [*dict.fromkeys(collections)]
    for name in reached:
        if program.by_name[name].kind in _VIEW_KINDS:
            rules = (rule for rule in program.rules if rule.head == name and rule.operator in ("<=", "="))
            reads = (read for rule in rules for read in references(rule, {}) if read.collection not in reached)
            reached += dict.fromkeys(read.collection for read in reads if is_followed(read))
    return reached

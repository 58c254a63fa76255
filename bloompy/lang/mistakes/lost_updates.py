"""Warns if a `for` block over messages changes a table by what it reads there, as in `self.n <+- self.n.value + 1`.

The loop looks as if each message saw the change of the one before. But all messages of a tick see the old rows. That is harmless if each
message has rows of its own, so there is no warning if the key of the table includes the key of the message.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.analysis.dependencies import references
from bloompy.base.source_span import Span
from bloompy.ir import nodes
from bloompy.lang.compiled_method import CompiledMethod
from bloompy.lang.mistakes.determined_rows import determined_loops
from bloompy.lang.symbol_table import shown

_INPUT_KINDS = ("channel", "loopback", "stdio", "input")
_VIEW_KINDS = ("scratch", "output", "temporary")


def lost_updates(program: nodes.Program, method: CompiledMethod) -> Iterator[tuple[Span, str]]:
    """Yield the place and the text of each warning for one method of a program."""
    collections = program.by_name
    for rule in method.rules:
        if rule.operator not in ("<+", "<+-") or (table := collections[rule.head]).kind != "table" or table.schema.lattices:
            continue
        loops = [clause for clause in rule.query.body if isinstance(clause, nodes.Scan) and clause.span in method.block_loops]
        if not loops:
            continue
        determined = determined_loops(collections, rule.query.body, [rule.query.head[i] for i in table.schema.key_indexes])
        for loop in loops:
            if loop in determined or not any(collections[name].kind in _INPUT_KINDS for name in _sources(program, [loop.collection], True)):
                continue
            # If the rows of the loop depend on the table, some rule has chosen them for this change.
            reads = [read.collection for read in references(rule, {}) if read.collection != loop.collection]
            if rule.head in _sources(program, reads, False, skipped=loop.collection):
                message = f"two rows of {shown(loop.collection)} in one tick both see the old {rule.head}"
                hint = 'write __batch__ = "message" in the class, or combine the rows outside the loop, with len, sum, min or max'
                yield rule.span, f"{message}; {hint}"
                break


def _sources(program: nodes.Program, collections: list[str], scans_only: bool, skipped: str = "") -> list[str]:
    """Return these collections, and all that the views among them read within a tick. With `scans_only`, only a `for` counts as a read."""
    reached = [*dict.fromkeys(collections)]
    for name in reached:
        if program.by_name[name].kind in _VIEW_KINDS and name != skipped:
            rules = (rule for rule in program.rules if rule.head == name and rule.operator in ("<=", "="))
            reads = {read.collection for rule in rules for read in references(rule, {}) if read.scanned or not scans_only}
            reached += sorted(reads.difference(reached))
    return reached

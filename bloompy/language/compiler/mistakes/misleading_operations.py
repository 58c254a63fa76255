"""Finds the mistakes in the body of an operation that only the whole program shows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from bloompy.base.source_span import line_text
from bloompy.errors import MisleadingRule
from bloompy.language.analysis.request_flow import rules_downstream
from bloompy.language.compiler.compiled_method import CompiledMethod
from bloompy.language.compiler.operations import Operation
from bloompy.language.ir.nodes import Program


def inserts_seen_too_early(program: Program, method: CompiledMethod) -> Iterator[MisleadingRule]:
    """Yield an error for each `<=` whose rows an earlier line would see, either directly or through other rules."""
    own = {rule.label for rule in method.rules}
    immediate = [rule for rule in program.rules if rule.operator in ("<=", "=") and rule.label not in own]
    for insert in method.immediate_inserts:
        changed = [insert.collection, *(rule.head for rule in rules_downstream(program, insert.collection, immediate))]
        if seen := next((name for name in changed if name in insert.earlier_reads), None):
            place = line_text(insert.earlier_reads[seen], insert.span.file)
            message = f"<= takes effect in the whole tick, so {place} would see it in self.{seen}, although Python runs that line first"
            hint = f"write self.{insert.collection} <+ …, which takes effect after the call"
            if program.by_name[insert.collection].kind != "table":
                hint = f"read self.{seen} only below this line, and outside its loop"
            yield MisleadingRule(message, insert.span, hint=hint)


def missing_returns(program: Program, name: str, operation: Operation[..., Any], method: CompiledMethod) -> Iterator[MisleadingRule]:
    """Yield an error if an operation can end without the result that it needs, and no other method could give one."""
    own = {rule.label for rule in method.rules}
    if method.open_end is None or operation.waits or operation.may_return_none:
        return
    if all(rule.label in own for rule in program.rules if rule.head == f"{name}.reply"):
        hint = "end each path with `return` or `raise`, add `| None` to the result's type, or write waits=True if a later tick answers"
        yield MisleadingRule(f"{name} can end here without a result", method.open_end, hint=hint)

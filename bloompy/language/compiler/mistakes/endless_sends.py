"""Refuses a rule that gives a reliable protocol the same message in every tick, so that no acknowledgement ends its retries.

A protocol names such inputs in `__event_inputs__`. The rule is fine if the program can withdraw the row, as it does with an outbox.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence

from bloompy.errors import MisleadingRule
from bloompy.language.analysis.dependencies import reads_tick, references
from bloompy.language.ir import nodes


def endless_sends(program: nodes.Program, rules: Sequence[nodes.Rule], event_inputs: Container[str]) -> Iterator[MisleadingRule]:
    """Yield an error for each of these rules that fills one of the inputs with rows that stay forever."""
    for rule in rules:
        if rule.head in event_inputs and _derives_forever(program, rule, frozenset()):
            message = f"the rows of this rule stay in {rule.head}, so the module sends them again and again, also after they have arrived"
            hint = "derive them from an input or a message, or delete their cause once they are sent; to repeat them, join with a periodic"
            yield MisleadingRule(message, rule.span, hint=hint)


def _derives_forever(program: nodes.Program, rule: nodes.Rule, visited: frozenset[str]) -> bool:
    if rule.kind != "rule" or reads_tick(rule):
        return False
    return all(read.monotone and _keeps_rows(program, read.collection, visited) for read in references(rule, program.schemas))


def _keeps_rows(program: nodes.Program, name: str, visited: frozenset[str]) -> bool:
    """Return whether a collection can have rows that no rule takes away. `visited` has the views on the way here."""
    collection = program.by_name[name]
    rules = [rule for rule in program.rules if rule.head == name]
    if collection.kind == "table":
        return collection.ttl_s is None and not any(rule.operator in ("<-", "<+-") for rule in rules)
    return name not in visited and any(rule.operator != "<~" and _derives_forever(program, rule, visited | {name}) for rule in rules)

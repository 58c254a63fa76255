"""A dry run counts what the rules would derive in a tick, without running the rules that are left out."""

from __future__ import annotations

import pytest

from bloompy.engine.evaluator_protocols import tally_of
from bloompy.program import machine_of
from tests.engine.text_programs import after, written

BASE = """
ask, stored, seen, out = interface.input("n"), table("n"), scratch("n"), scratch("n")
self.seen <= self.ask
self.out <= (6 // a.n for a in self.ask)
"""
OTHER_RULES = {
    "a transient scratch": "",
    "a scratch that also has standing rows": "self.out <= self.stored",
    "a recursion": "self.out <= (o.n - 1 for o in self.out if o.n > 0)",
}


@pytest.mark.parametrize("head", OTHER_RULES)
def test_a_rule_that_is_left_out_does_not_run(evaluator: str, head: str) -> None:
    program = after(written(BASE + OTHER_RULES[head])(evaluator=evaluator), "")
    machine = machine_of(program)
    rules = tally_of(machine.evaluator).program.rules
    copying, dividing = (next(number for number, rule in enumerate(rules) if rule.head == name) for name in ("seen", "out"))
    batch = machine.batch({"ask": [(0,)]}, 2.0)
    counts = machine.evaluator.dry_run(batch, {dividing})
    assert (counts[copying], counts.get(dividing, 0)) == (1, 0)
    with pytest.raises(ZeroDivisionError):
        machine.run(batch)

# ruff: noqa: B015
# fmt: off
"""A search tries each next state only once, and refuses the same ticks as the reference evaluator, which tries them all."""

import pytest

from bloompy import Bloom, interface, rule, scratch, table
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.semantics import program_states

pytestmark = pytest.mark.slow


class Seats(Bloom):
    take = interface.input("person, seat")
    leave = interface.input("person")
    taken = table("person -> seat", durable=True)
    owner = scratch("seat -> person")

    @rule
    def book(self):
        self.taken <+- self.take
        self.taken <- self.leave
        self.owner <= ((t.seat, t.person) for t in self.taken)


@pytest.mark.parametrize("spare_machines", [program_states.MAX_SPARE_MACHINES, 1])
def test_the_same_ticks_are_refused(spare_machines, monkeypatch):
    monkeypatch.setattr(program_states, "MAX_SPARE_MACHINES", spare_machines)  # With few of them, restarts reuse evaluators.

    def search(evaluator):
        model = Model(evaluator=evaluator, dead_letters="drop", allow=["batch", "no properties"])
        model.add(Seats, "a")
        model.crash("a")
        model.input("a", "leave", "ann", times=None)
        for row in [("ann", 1), ("ann", 2), ("bob", 1), ("bob", 2)]:
            model.input("a", "take", row, times=None)
        result = model.explore()
        assert result.ok
        return result.transitions, [view.content() for view in result.views()]

    assert search("codegen") == search("naive")

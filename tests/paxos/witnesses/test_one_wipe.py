# ruff: noqa: B015  # Rules look like comparisons without an effect.
# fmt: off
"""The model checker tries one wipe: `a` leads and writes, `b` loses its disk at any time, and then `b` or `c` tries to lead and write.

The search is narrow. The three members have met before it begins. No timer fires, and each link keeps its order.
The empty store does not wait for its roll call, which is the worst case. `tests/stack` draws the rest at random.
"""

from __future__ import annotations

import pytest

from bloompy import interface, invariant, rule, table
from bloompy.testing.model_checker import Model
from bloompy_paxos import MultiPaxos
from tests.campaigns.seeds import Seeds

pytestmark = pytest.mark.slow

MEMBERS = ("a", "b", "c")


class Replica(MultiPaxos):
    __batch__ = "all"  # As in a real member, whose frames a "fifo" link describes.

    # This node begins a ballot, without a pre-vote.
    stand = interface.input("round")
    # This follower restarts with an empty disk.
    wipe = interface.input("no")
    # That has happened.
    wiped = table("no")
    # This node has proposed its command.
    has_written = table("ballot")

    @rule
    def know_each_other(self):
        self.veteran <+ ((node, f"first store of {node}", 0) for s in self.starting for node in self.members if self.start_token)

    @rule
    def write(self):
        self.begins <= (((s.round, self.me),) for s in self.stand)
        self.propose <= ((self.me, 1, self.me) for b in self.leads if not self.has_written)
        self.has_written <+ self.leads

    @rule
    def forget(self):
        for w in self.wipe:
            self.wiped <+ w
            self.applied <+- (0, 0)
            for rows in (self.promised, self.vote, self.decided, self.founded, self.veteran, self.voucher):
                rows <- (x for x in rows)

    @rule(override=True)
    def calling_the_roll(self):
        pass

    @rule(override=True)
    def introducing(self):
        """The members know each other, so introductions would only add states."""

    @invariant(override=True)
    def store_is_undisputed(self):
        """A model's node cannot stop. The log must be safe even if an accused replica runs on."""


def one_wipe(successor: str, start_token: str) -> Model:
    """Return the model. The invariants of the class, such as `agreement`, are part of it. The token "" turns the witnesses off."""
    model = Model("fifo", atomic=True, allow=["one draw", "no lost writes", "no timers", "no clock", "batch", "atomic", "row order"])
    for name in MEMBERS:
        model.add(Replica, name, members=MEMBERS, start_token=start_token)
    model.input("a", "stand", (1,), when=lambda node: len(node.config) > 0 and not node.promised)
    model.input("b", "wipe", (1,), when=lambda node: len(node.config) > 0)
    model.input(successor, "stand", (2,), when=lambda node: len(node.wiped if successor == "b" else node.config) > 0)
    model.sometimes("only a still has the decided vote", lambda view: view["a"].decided and view["b"].wiped and not view["c"].vote)
    return model


@pytest.mark.campaign(size=2)
def test_one_wipe_loses_no_decision(seeds: Seeds) -> None:
    for successor in seeds.cases(["b", "c"]):
        one_wipe(successor, "second start").explore().raise_if_failed()


@pytest.mark.campaign(size=2)
def test_without_witnesses_the_search_finds_two_decisions(seeds: Seeds) -> None:
    for successor in seeds.cases(["b", "c"]):
        counterexample = one_wipe(successor, "").explore().counterexample
        assert counterexample is not None
        assert "agreement" in counterexample.what

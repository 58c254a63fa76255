# ruff: noqa: B015
# fmt: off
"""The model checker tries quorums below and above a majority: `a` leads and writes, while `b` may take over and write at any time.

The searches are narrow. No timer fires, so there are no timeouts, resent messages, leases or snapshots. No node restarts, and each link
keeps its order. `test_random_faults.py` covers all of that.
"""

from __future__ import annotations

from functools import cache

import pytest

from bloompy import Bloom, channel, interface, invariant, param, rule, table
from bloompy.testing.model_checker import Model, View
from tests.campaigns.seeds import Seeds
from tests.paxos.quorums.planted_mistakes import programs_with

pytestmark = pytest.mark.slow


class Reader(Bloom):
    """A client that reads at `a` as soon as `b` has acknowledged a write."""

    written = channel("@node, slot")

    @rule
    def read_at_a(self):
        self.written <~ (("a", w.slot) for w in self.written)


@cache
def replica_with(mistake: str) -> type[Bloom]:
    class Replica(programs_with(mistake).MultiPaxos):
        __batch__ = "all"  # As in a real member, whose frames a "fifo" link describes.

        write_size = param(1)
        # This node begins a ballot, without a pre-vote.
        stand = interface.input("round")
        # `b` has acknowledged its write in this slot.
        written = channel("@node, slot")
        # This node has proposed its command.
        has_written = table("ballot")

        def write_quorum(self, members):
            return self.write_size

        @rule
        def write_and_read(self):
            self.begins <= (((s.round, self.me),) for s in self.stand)
            self.propose <= ((self.me, 1, self.me) for b in self.leads if not self.has_written)
            self.has_written <+ self.leads
            self.written <~ (("reader", d.slot) for d in self.decree(session="b") if self.me == "b")
            self.read <= (w.slot for w in self.written)

        @invariant
        def reads_are_fresh(self):
            (r for r in self.readable if r.id > self.applied.slot)

    return Replica


def b_stands_late(view: View) -> bool:
    """Return False if `b` has begun its ballot before `a` has all promises, or before `c` has voted."""
    return not view["b"].ballot or (len(view["a"].promise) == 4 and len(view["c"].vote) > 0)


def takeover(members: str, write_size: int, mistake: str = "") -> Model:
    """Return the model for members with these letters. The invariants of the classes, such as `agreement`, are part of it."""

    def decisions_have_their_votes(view: View) -> bool:
        votes = [(vote.slot, vote.value) for _, vote in view.all("vote")]
        return all(votes.count(tuple(decided)) >= write_size for _, decided in view.all("decided"))

    def leaders_have_majorities(view: View) -> bool:
        promises = [promised.ballot for _, promised in view.all("promised")]
        return all(2 * sum(promise >= leads.ballot for promise in promises) > len(members) for _, leads in view.all("leads"))

    model = Model("fifo", atomic=True, allow=["one draw", "no lost writes", "no timers", "no clock", "batch", "atomic", "row order"])
    for name in members:
        model.add(replica_with(mistake), name, members=tuple(members), write_size=write_size)
    model.add(Reader, "reader")
    model.input("a", "stand", (1,), when=lambda node: len(node.config) > 0 and not node.promised)
    model.input("b", "stand", (2,), when=lambda node: len(node.promised) > 0)
    model.always("a write quorum has voted", decisions_have_their_votes)
    model.always("a majority has promised", leaders_have_majorities)
    model.sometimes("b has decided a second write", lambda view: any(decided.slot == 2 for decided in view["b"].decided))
    if len(members) == 4:
        # This limit saves millions of states.
        model.within("b stands late", b_stands_late)
    return model


QUORUMS = [("abc", 1), ("abc", 3), ("abcd", 2)]

MISTAKES = [
    ("abc", 1, "a majority elects", "agreement"),
    ("abc", 3, "a majority decides", "a write quorum has voted"),
    ("abc", 3, "a minority elects", "a majority has promised"),
    ("abcd", 2, "one member too few confirms a read", "reads_are_fresh"),
]
"""The members, the size, a mistake, and the property that it breaks."""


@pytest.mark.campaign(size=2)
def test_a_takeover_is_safe(seeds: Seeds) -> None:
    for members, write_size in seeds.cases(QUORUMS):
        takeover(members, write_size).explore().raise_if_failed()


@pytest.mark.campaign(size=4)
def test_the_search_finds_a_planted_mistake(seeds: Seeds) -> None:
    for members, write_size, mistake, broken in seeds.cases(MISTAKES):
        counterexample = takeover(members, write_size, mistake).explore().counterexample
        assert counterexample is not None, mistake
        assert broken in counterexample.what

# ruff: noqa: B015
# fmt: off
"""A subclass of `MultiPaxos` chooses the leader: some members stand later than others, or never, and a leader can step down."""

from __future__ import annotations

from math import inf

import pytest

from bloompy import module, rule
from bloompy_paxos import MultiPaxos, ReplicatedKeyValueStore, SimulatedGroup

pytestmark = pytest.mark.slow

DELAYS_S = {"a": inf, "b": 1.0, "c": 0.0}


class PrefersC(MultiPaxos):
    def candidacy_delay_s(self):
        return DELAYS_S[self.me]

    @rule
    def hand_back(self):
        self.deposed <= (b.ballot for p in self.pulse for b in self.leads for c in self.peer("c")
                         if self.me != "c" and p.time - c.heard < self.election_s and c.applied + self.window >= self.applied.slot)


class Store(ReplicatedKeyValueStore):
    log = module(PrefersC)


def test_the_preferred_member_leads_whenever_it_runs() -> None:
    group = SimulatedGroup(Store)
    a, b, c = group.replicas
    assert group.elect() is c
    group.put("ann", "x", 1)
    c.crash()
    for node in (a, b):
        node.log.hung_up.insert(("c",))
    group.sim.run(for_s=0.9)
    assert group.leaders() == []
    assert group.elect() is b
    c.restart()
    assert group.elect(other_than=b) is c


def test_a_member_that_never_leads_supports_a_candidate_that_lags() -> None:
    group = SimulatedGroup(Store, keep=2)
    _, b, c = group.replicas
    b.crash()
    for value in range(20):
        group.put("ann", "x", value)
    c.crash()
    b.restart()
    assert group.get("bob", "x") == 19
    assert group.leaders() == [b]

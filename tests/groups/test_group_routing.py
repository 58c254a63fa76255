"""How a sender finds the right member of a group, and what that costs."""

from __future__ import annotations

import pytest

from bloompy.sim import Simulation
from tests.groups.replicated_programs import Asker, Tallies, Tally, followers, started
from tests.groups.shared_classes import partitioned, replicated


def answered(sim, client, key, limit_s=1.0):
    """Send one request, and return the seconds until its reply."""
    start = sim.now
    client.ask.insert(("g", key))
    sim.run_until(lambda: (key, 1) in set(client.got), limit_s)
    return sim.now - start


def frames(sim, of=None):
    """Return how many frames each link has carried, or only the links from and to one node."""
    return {(link.source, link.destination): link.sent for link in sim.network.links if of in (None, link.source, link.destination)}


def frames_since(before, after):
    return {link: count - before.get(link, 0) for link, count in after.items() if count != before.get(link, 0)}


def with_another_leader():
    """Return a simulation and a group whose first member follows."""
    sim, group = started(Tallies)
    group.members[0].crash(down_s=1.5)
    sim.run(for_s=2)
    assert group.leader is not group.members[0]
    return sim, group


@pytest.mark.slow
def test_a_sender_finds_the_leader_and_then_sends_no_extra_messages():
    sim, group = with_another_leader()
    client = sim.add(Asker, "client")
    assert answered(sim, client, "first") < 0.02
    sim.run(for_s=0.5)
    before = frames(sim, of="client")
    for key in range(20):
        answered(sim, client, key)
        sim.run(for_s=0.03 * (key % 4))
    sim.run(for_s=2)
    leader = group.leader.address
    assert frames_since(before, frames(sim, of="client")) == {("client", leader): 20, (leader, "client"): 20}
    assert {count.times for count in group.count} == {1}


@pytest.mark.slow
def test_a_sender_that_knows_nothing_survives_a_dead_first_member():
    sim, group = with_another_leader()
    group.members[0].crash()
    assert answered(sim, sim.add(Asker, "client"), "k") < 0.15
    sim.run(for_s=2)
    assert set(group.count) == {("k", 1)}


def test_a_request_to_a_dead_leader_reaches_the_next_one():
    sim, group = started(Tallies)
    client = sim.add(Asker, "client")
    answered(sim, client, "before")
    group.leader.crash()
    answered(sim, client, "after", limit_s=3)
    sim.run(for_s=2)
    assert set(group.count) == {("before", 1), ("after", 1)}


def test_a_short_pause_of_the_leader_repeats_no_request():
    sim, group = started(Tallies)
    client = sim.add(Asker, "client")
    answered(sim, client, "before")
    group.leader.pause(0.25)
    answered(sim, client, "during")
    sim.run(for_s=2)
    assert set(group.count) == {("before", 1), ("during", 1)}


@pytest.mark.slow
@pytest.mark.parametrize("pause_s", [0.01, 0.3])
def test_a_sender_leaves_a_member_that_is_cut_off_from_the_majority(pause_s):
    sim, group = started(Tallies, trace=False)
    client = sim.add(Asker, "client")
    answered(sim, client, "before")
    sim.partition(group.leader.address, [member.address for member in followers(group)])
    keys = range(round(2.5 / pause_s))
    for key in keys:
        client.ask.insert(("g", key))
        sim.run(for_s=pause_s)
    answered(sim, client, "during")
    sim.heal()
    sim.run(for_s=2)
    assert {count.times for count in group.count} == {1}
    assert len(group.count) == len(keys) + 2


@pytest.mark.slow
def test_a_sender_gives_up_on_a_group_that_is_down_and_finds_it_again():
    sim, group = started(Tallies, trace=False)
    client = sim.add(Asker, "client")
    group.crash()
    client.ask.insert(("g", "lost"))
    sim.run(for_s=11)
    before = frames(sim, of="client")
    sim.run(for_s=5)
    assert frames(sim, of="client") == before
    for member in group.members[1:]:
        member.restart()
    answered(sim, client, "later", limit_s=3)
    assert set(client.got) == {("later", 1)}


@pytest.mark.slow
def test_any_member_passes_on_the_rows_of_a_sender_that_knows_nothing():
    sim, group = started(partitioned(replicated(Tally), by="request.key", partitions=3), trace=False)
    client = sim.add(Asker, "client")
    client.ask.insert(*[("g", key) for key in range(12)])
    sim.run(for_s=2)
    assert set(client.got) == set(group.count) == {(key, 1) for key in range(12)}


@pytest.mark.slow
@pytest.mark.parametrize("partitions", [1, 64])
def test_a_request_takes_two_messages_however_many_partitions_there_are(partitions):
    sim = Simulation(trace=False)
    sim.add(partitioned(Tally, by="request.key", partitions=partitions), "g")
    client = sim.add(Asker, "client")
    answered(sim, client, "first")
    sim.run(for_s=1)
    before = frames(sim)
    for key in range(100):
        answered(sim, client, key)
    sim.run(for_s=1)
    assert sum(frames_since(before, frames(sim)).values()) == 200

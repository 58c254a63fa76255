"""A machine with a new disk joins again at its old address. The promises and votes of each store count only for its own slots."""

from __future__ import annotations

from random import Random

import pytest

from bloompy.sim import Faults
from bloompy_paxos.replication.driver import ReplicaDriver
from bloompy_paxos.replication.fencing import WHILE_MUTED
from tests.groups.replaced_disks import Site, replica_of
from tests.groups.replicated_programs import Asker

pytestmark = pytest.mark.slow


@pytest.fixture
def site(monkeypatch):
    site = Site(monkeypatch)
    yield site
    site.counted.check()


def lose_a_disk(site, random):
    """Replace the disk of one member, while the operator makes mistakes, the old disk turns up, and other members crash or lag."""
    sim = site.sim
    victim, laggard, *others = random.sample(site.members, len(site.members))
    disks = [site.take_disk(victim)]
    mishaps = 4  # how many may still happen

    def start_something():
        kind = random.choice(["joins", "joins", "founds", "old"])
        site.take_disk(victim)
        site.start(victim, joins=kind != "founds", disk=disks[0] if kind == "old" else None)
        site.try_write(random.choice([0.05, 0.5]))
        if kind == "old":
            disks[0] = site.take_disk(victim)

    def disturb():
        nonlocal mishaps
        if mishaps and random.random() < 0.4:
            mishaps -= 1
            member = random.choice([member for member in site.members if member.up])
            kind = random.choice(["power", "pause", "partition", "write"])
            if kind == "power":
                member.power_loss(down_s=None if member is victim else random.choice([0.01, 0.5]))
                if member is victim:
                    site.start(victim)
            elif kind == "pause":
                member.pause(random.choice([0.1, 1.5]))
            elif kind == "partition":
                sim.partition(member, for_s=random.choice([0.3, 1.5]))
            else:
                site.try_write(0.05)

    if len(others) > 1 and random.random() < 0.7:
        sim.partition(laggard)
    for _ in range(random.randrange(3)):
        start_something()
    site.change("remove", victim)
    for _ in range(random.randrange(2)):
        start_something()
    # A store may be lost again while the leader admits it.
    while True:
        site.take_disk(victim)
        site.start(victim)
        if random.random() < 0.6:
            break
        site.order("add", victim)
        sim.run(for_s=random.random() * 0.6)
        disks.append(site.take_disk(victim))
    site.change("add", victim, disturb)
    while not site.knows_store(victim):  # The group has added a store that was lost at once, and `group add` says so.
        site.change("remove", victim)
        site.change("add", victim, disturb)
    site.write()

    if random.random() < 0.6:
        # A former disk turns up again, and meets a replica that may not know of the new one.
        latest = site.take_disk(victim)
        sim.heal()
        sim.partition([victim, laggard], for_s=2.0)
        site.start(victim, disk=random.choice(disks))
        for _ in range(3):
            site.try_write(1.0)
        site.take_disk(victim)
        site.start(victim, joins=random.random() < 0.5, disk=latest)
    sim.heal()

    # The new store must count: without it, the running members are a minority.
    site.wait(lambda: all(member.up for member in site.members))
    site.write()
    resting = others[: len(site.members) // 2]
    if len(site.members) == 3:
        site.write_everywhere()
    for member in resting:
        member.crash()
    site.write_everywhere()
    for member in resting:
        member.restart()
    site.write_everywhere()


@pytest.mark.campaign(size=3, regressions=[113])
def test_disks_are_replaced_under_faults(site, seeds):
    for seed in seeds:
        random = Random(seed)
        faults = Faults(drop=0.03, duplicate=0.05, delay=0.1)
        site.begin_and_meet(seed, replicas=(3, 5)[seed % 2], keep=random.choice([2, 1_000]), faults=faults)
        for _ in range(2):
            lose_a_disk(site, random)
        site.counted.check()
        site.sim.close()


def wipe_during_a_power_cut(site, random):
    """A minority lags, all lose their power, and another minority loses its disks. They return in any order, while clients write."""
    members = random.sample(site.members, len(site.members))
    minority = len(members) // 2
    wiped = members[: random.randint(1, minority)]
    laggards = members[-minority:]
    for member in laggards:
        member.crash()
    site.write()
    for member in members[:-minority]:
        member.power_loss()
    for member in wiped:
        site.take_disk(member)
    random.shuffle(members)
    if random.random() < 0.5:  # In the worst order, the members that have all writes come last.
        members.sort(key=lambda member: member not in wiped + laggards)
    for member in members:
        site.start(member, joins=member in wiped and random.random() < 0.3)
        for _ in range(random.choice([0, 3])):
            site.try_write(0.7)
    for member in wiped:
        site.take_disk(member)
    site.write_everywhere()
    for member in wiped:
        site.replace(member)
    site.write_everywhere()


def fill_a_disk(site, random):
    """The disk of one member is nearly full. Each call at the group gets its reply, and that member does not go on leading."""
    site.write()
    client = site.sim.add(Asker, "client")
    cramped = random.choice([*site.leaders(), random.choice(site.members)])
    cramped.disk.free_bytes = 0
    for _ in range(5):
        site.write_as_client(client)
        site.sim.run(for_s=1.0)
    assert not cramped.leads
    cramped.disk.free_bytes = None
    site.write_everywhere()


@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("mishap", [wipe_during_a_power_cut, fill_a_disk])
def test_a_minority_of_bad_disks_loses_no_write(site, mishap, seeds):
    for seed in seeds:
        random = Random(seed)
        faults = Faults(drop=0.01, duplicate=0.05, delay=0.1)
        site.begin_and_meet(seed, replicas=random.choice([3, 3, 5]), keep=random.choice([2, 1_000]), faults=faults)
        mishap(site, random)
        site.counted.check()
        site.sim.close()


@pytest.mark.parametrize("have_met", [True, False])
def test_a_new_store_does_not_vote_before_its_address_is_removed(site, have_met):
    first, lost, last = site.begin_and_meet() if have_met else site.begin(setup=lambda group: group.members[1].crash())
    site.write()
    site.take_disk(lost)
    site.start(lost)
    for _ in range(10):
        site.order("add", lost)
        site.try_write(0.1)
    first.crash()
    assert not any(site.try_write(1.0) for _ in range(4))
    first.restart()
    site.change("remove", lost)
    site.change("add", lost)
    first.crash()
    site.write_everywhere()
    assert lost.up
    assert last.up


@pytest.mark.parametrize("keep", [2, 1_000])
def test_a_replica_that_has_missed_the_change_learns_it_from_the_new_store(site, keep):
    lost, laggard, *others = site.begin_and_meet(replicas=5, keep=keep)
    laggard.crash()
    site.replace(lost)
    site.write_everywhere()
    for member in others:
        member.crash()
    laggard.restart()
    site.wait(lambda: set(laggard.count) == set(lost.count))
    others[0].restart()
    site.write_everywhere()


@pytest.mark.parametrize("keep", [2, 1_000])
def test_a_candidate_that_lags_does_not_count_the_old_disk_for_the_new_member(site, keep):
    """The old disk promises a ballot of the laggard. An informed member promises it too, and brings the laggard past the change."""
    lost, laggard, informed, *others = site.begin_and_meet(replicas=5, keep=keep)
    laggard.crash()
    old_disk = site.replace(lost)
    site.write_everywhere()
    site.sim.run(for_s=1)
    site.take_disk(lost)
    for member in others:
        member.crash()
    site.sim.partition(lost, informed)
    site.start(lost, disk=old_disk)
    laggard.restart()
    # A pre-vote would turn a laggard down, but it decides only liveness.
    replica_of(laggard).port.stage("begins", ((1_000, laggard.address),))
    site.wait(lambda: set(laggard.count) == set(informed.count))
    assert not any(site.try_write(0.5) for _ in range(4))


def test_a_new_store_sends_no_promise_and_no_vote_before_its_admission(site, monkeypatch):
    """The others would drop them, unless they know no store at that address."""
    _, lost, _ = site.begin_and_meet()
    channels = set()
    take = ReplicaDriver._take_from_other_store

    def note_and_take(driver, member, stamp, letters, *arguments):
        channels.update(dict(letters))
        take(driver, member, stamp, letters, *arguments)

    monkeypatch.setattr(ReplicaDriver, "_take_from_other_store", note_and_take)
    site.take_disk(lost)
    site.start(lost)
    site.group.leader.restart()
    site.write_everywhere()
    assert channels
    assert channels <= WHILE_MUTED


def test_a_store_that_is_lost_while_the_log_adds_it_is_not_replaced_in_passing(site):
    """The leader has proposed the addition, but it is not decided when the next store applies."""
    members = site.begin_and_meet()
    leader = site.group.leader
    lost, other = (member for member in members if member is not leader)
    site.take_disk(lost)
    site.change("remove", lost)
    site.start(lost)
    site.order("add", lost)
    site.sim.run_until(lambda: replica_of(leader).port.read("clear"))
    votes = site.sim.hold(other, leader)
    site.take_disk(lost)
    site.start(lost)
    for _ in range(25):  # The repeated orders fill the window, so the last one waits.
        site.order("add", lost)
        site.sim.run(for_s=0.02)
    votes.deliver()
    site.sim.heal()
    site.change("add", lost)
    site.write_everywhere()
    assert not site.knows_store(lost)


def test_a_leader_forgets_the_promise_of_the_former_store(site):
    members = site.begin_and_meet()
    leader = site.group.leader
    lost = next(member for member in members if member is not leader)
    ballot = replica_of(leader).port.value("leading", None)
    site.replace(lost)
    site.write_everywhere()
    assert replica_of(leader).port.value("leading", None) == ballot


@pytest.mark.parametrize("times", [1, 2])
def test_a_former_disk_stops_with_the_remedy(site, times):
    lost, *_ = site.begin_and_meet()
    for _ in range(times):
        old_disk = site.replace(lost)
    site.take_disk(lost)
    site.start(lost, disk=old_disk)
    site.wait(lambda: not lost.up)
    assert "forgotten its votes" in str(lost.ended_by)
    assert f"bloompy group remove {lost.address} --group g" in lost.ended_by.hint


def test_a_removed_member_can_come_back_with_its_own_store(site):
    first, second, _ = site.begin_and_meet()
    site.change("remove", second)
    site.change("add", second)
    site.write_everywhere()
    first.crash()
    site.write_everywhere()

"""Over slow links, groups, the store and the NameNodes send their data about once, and keep their leader. All have their default params."""

from __future__ import annotations

import math
from itertools import count, permutations

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.sim import Faults
from bloompy_fs.common.client_namenode_schemas import MESSAGES
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos import replicated
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.protocol import Service
from tests.pooled_simulations import close_simulations, simulation

pytestmark = pytest.mark.slow

MOST_COPIES = 1.5
RETRY_S = 0.5


class Blobs(Bloom):
    put = interface.input("key, data")
    blob = table("key -> data", durable=True)

    @rule
    def storing(self):
        self.blob <+- self.put


class NameNodeCaller(Bloom):
    request = channel(MESSAGES["request"])
    response = channel(MESSAGES["response"])


class System:
    """Three replicas. A subclass says how to start them, how to write, and which writes a replica has."""

    def __init__(self, seed=0, faults=None, **params):
        self.sim = simulation(seed=seed, faults=faults or Faults(), trace=False)
        self.numbers = count(1)
        self.written = 0
        self.members = self.start(params)
        self.sim.run_until(lambda: self.leaders())
        self.sim.run(for_s=1)
        self.write(1)
        self.wait()
        self.measure()

    def log(self, member):
        return member.log

    def leaders(self):
        return [member for member in self.members if member.up and len(self.log(member).leading)]

    def measure(self):
        """Count the bytes and the elections from now on."""
        (self.leader,) = self.leaders()
        self.followers = [member for member in self.members if member is not self.leader]
        self.first_ballot = self.ballot()
        self.first_bytes = self.sent_bytes()

    def links(self, only=None):
        pairs = [pair for pair in permutations(self.members, 2) if only is None or only in pair]
        return [self.sim.link(source.address, destination.address) for source, destination in pairs]

    def throttle(self, bytes_per_s, only=None):
        for link in self.links(only):
            link.bytes_per_s = bytes_per_s

    def sent_bytes(self):
        return sum(link.sent_bytes for link in self.links())

    def ballot(self):
        return max(row.ballot for member in self.members if member.up for row in self.log(member).promised)

    def wait(self, limit_s=120):
        """Run until each running replica has all writes."""
        deadline = self.sim.now + limit_s
        while any(self.writes_at(member) < self.written for member in self.members if member.up):
            assert self.sim.now < deadline
            self.retry()
            self.sim.run(for_s=RETRY_S)

    def retry(self):
        pass

    def check(self, needed_bytes, has_election=False):
        self.wait()
        self.sim.run(for_s=3)  # Late copies count too.
        assert needed_bytes <= self.sent_bytes() - self.first_bytes <= MOST_COPIES * needed_bytes
        assert has_election or (self.leaders(), self.ballot()) == ([self.leader], self.first_ballot)


class Group(System):
    largest_bytes = 3_000_000

    def start(self, params):
        return self.sim.add(replicated(Blobs, **params), "g").members

    def log(self, member):
        return member.program.replica_log

    def write(self, size_bytes, at=None):
        self.written += 1
        (at or self.leaders()[0]).put.insert((self.written, "x" * size_bytes))

    def writes_at(self, member):
        return len(member.blob)


class Served(System):
    """Replicas with a client that knows nothing of slow links, and resends all open requests twice a second."""

    def start(self, params):
        self.open_requests = {}
        self.client = self.sim.add(self.caller, "client")
        getattr(self.client, self.reply).on_insert(lambda row: self.open_requests.pop(row[3], None))
        return [self.sim.add(self.program, name, members=("a", "b", "c"), **params) for name in "abc"]

    def request(self, *content, at=None):
        self.open_requests[next(self.numbers)] = (at, content)

    def retry(self):
        for number, (at, content) in self.open_requests.items():
            target = at or next(iter(self.leaders()), self.members[0])
            self.client.send("request", (target.address, "client", "session", number, min(self.open_requests), *content))


class Store(Served):
    largest_bytes = 990_000
    program = ReplicatedKeyValueStore
    caller = Service
    reply = "reply"

    def write(self, size_bytes, at=None):
        self.written += 1
        self.request("write", ("put", self.written, "x" * size_bytes), at=at)

    def writes_at(self, member):
        return len(member.kvs.store)


class NameNodes(Served):
    largest_bytes = 500_000
    program = ReplicatedNameNode
    caller = NameNodeCaller
    reply = "response"

    def write(self, size_bytes, at=None):
        # This request can have 1,000 paths. It goes through the log, and fails only then.
        self.written += 1
        self.request("concat", "/missing", (tuple(f"/{number:0199}" * 5 for number in range(1 + size_bytes // 1_000)),), at=at)

    def writes_at(self, member):
        return max((row[1] for row in member.answered if row[0] == "session"), default=0)


each_system = pytest.mark.parametrize("kind", [Group, Store, NameNodes])


@each_system
@pytest.mark.parametrize("bytes_per_s", [500_000, 100_000])
def test_a_large_write_crosses_each_link_once(kind, bytes_per_s):
    system = kind()
    system.throttle(bytes_per_s)
    system.write(system.largest_bytes)
    system.check(2 * system.largest_bytes)


@each_system
@pytest.mark.parametrize("gap_s", [0, 0.01])
def test_many_writes_cross_each_link_once(kind, gap_s):
    system = kind()
    system.throttle(200_000)
    for _ in range(40):
        system.write(20_000)
        if gap_s:
            system.retry()
            system.sim.run(for_s=gap_s)
    system.check(2 * 40 * 20_000)


@each_system
def test_one_slow_follower_delays_no_write_and_gets_each_once(kind):
    system = kind()
    system.throttle(200_000, only=system.followers[0])
    for _ in range(4):
        system.write(400_000)
        system.retry()
        system.sim.run(for_s=0.1)
        assert system.writes_at(system.leader) == system.written
    system.check(2 * 4 * 400_000)


@each_system
def test_a_follower_forwards_a_large_write_once(kind):
    system = kind()
    system.throttle(300_000)
    system.write(system.largest_bytes, at=system.followers[0])
    system.check(3 * system.largest_bytes)


def lagging(kind, writes, size_bytes, **params):
    """Return a system and a follower that has just restarted, and lacks these writes."""
    system = kind(**params)
    follower = system.followers[0]
    follower.crash()
    for _ in range(writes):
        system.write(size_bytes)
        system.wait()
    system.sim.run(for_s=2)
    follower.restart()
    system.measure()
    return system, follower


@each_system
def test_a_follower_fetches_the_log_once(kind):
    system, _ = lagging(kind, 5, 400_000)
    system.throttle(200_000)
    system.check(5 * 400_000)


@pytest.mark.parametrize("kind", [Group, Store])
@pytest.mark.parametrize("bytes_per_s", [500_000, 40_000])
def test_a_follower_gets_a_snapshot_once_even_if_a_piece_takes_long(kind, bytes_per_s):
    system, follower = lagging(kind, 12, 100_000, keep=0)
    system.throttle(bytes_per_s)
    system.check(12 * 100_000)
    assert system.log(follower).truncated[()].slot > 1


@each_system
def test_a_follower_catches_up_although_new_writes_keep_the_link_busy(kind):
    system, follower = lagging(kind, 3, 100_000)
    system.throttle(200_000)
    for _ in range(20):
        system.write(40_000)
        system.retry()
        system.sim.run(for_s=0.4)
    assert system.writes_at(follower) >= system.written - 1
    assert system.ballot() == system.first_ballot


@each_system
def test_one_election_replaces_a_leader_that_dies_during_a_large_write(kind):
    """The candidate must collect large votes or fetch large entries, over the same slow links."""
    system = kind()
    system.throttle(200_000)
    system.write(400_000)
    system.retry()
    system.sim.run(for_s=0.5)
    system.leader.crash()
    system.sim.run_until(system.leaders, limit_s=10)
    ballot = system.ballot()
    if kind is Group:  # A row that was inserted at the leader may be lost with it. So the next write takes its key.
        system.written -= 1
    system.write(1)
    system.wait(limit_s=20)
    assert system.ballot() == ballot
    assert ballot[0] <= system.first_ballot[0] + 2


@each_system
def test_followers_miss_a_leader_that_is_cut_off_during_a_transfer(kind):
    system = kind()
    system.throttle(50_000)
    system.write(900_000)
    system.retry()
    system.sim.run(for_s=1)
    system.sim.partition({system.leader.address}, {member.address for member in system.followers})
    system.sim.run(for_s=3)
    assert [member in system.followers for member in system.leaders()] == [True]


@each_system
@pytest.mark.parametrize("bytes_per_s", [500_000, math.inf])
def test_a_lost_proposal_is_soon_sent_again(kind, bytes_per_s):
    system = kind()
    system.throttle(bytes_per_s)
    for link in system.links():
        link.drop = 1.0
    system.write(40_000)
    system.retry()
    system.sim.run(for_s=0.01)
    for link in system.links():
        link.drop = 0.0
    system.sim.run(for_s=0.6)
    assert system.writes_at(system.leader) == system.written


@each_system
@pytest.mark.campaign(size=1)
def test_all_writes_arrive_over_links_that_are_slow_and_lose_frames(kind, seeds):
    for seed in seeds:
        system = kind(seed, Faults(drop=0.03, duplicate=0.03, delay=0.05))
        for link in system.links():
            link.bytes_per_s = system.sim.choose([100_000, 500_000, math.inf])
        for _ in range(6):
            system.write(system.sim.choose([1, 5_000, 300_000]), at=system.sim.choose(system.members))
            system.retry()
            system.sim.run(for_s=system.sim.choose([0.01, 1]))
        system.wait()
        close_simulations()

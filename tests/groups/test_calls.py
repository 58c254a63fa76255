"""A call to a replicated group takes effect once or says why it failed, and a question has a fresh answer."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, row, rule, scratch, table
from bloompy.errors import CallTimeout, GroupSealed, NoMajority, RequestFailed, TransportError
from bloompy.sim import Faults
from bloompy.stages import asked
from bloompy_paxos.replication.leading import call_records, inputs
from tests.groups.replicated_programs import at_each, followers, started
from tests.groups.shared_classes import partitioned, replicated


class Wire(Bloom):
    add = channel("@server, client, key -> size: int")
    added = channel("@client, key -> times")


class Counter(Wire):
    """Counts the requests of each key. A request with a negative or absurd `size` fails."""

    count = table("key -> times", default=0)

    @rule
    def counting(self):
        self.count <+- ((a.key, self.count[a.key].times + 1) for a in self.add if len(bytes(a.size)) >= 0)
        self.added <~ (row(a, times=self.count[a.key].times + 1) for a in self.add)


Counters = replicated(Counter, keep=3)
FAULTS = Faults(drop=0.1, duplicate=0.2, delay=0.3, crashes=3, down_s=(0.1, 1.0), power_loss=0.5, partitions=2, spare=("client",))


def add(client, key="k", size=0, timeout_s=60):
    return client.call("add", ("g", client.address, key, size), reply="added", timeout_s=timeout_s)


def result(sim, answer):
    sim.run_until(answer.done)
    return answer.result()


def with_client(program=Counters, seed=0, **options):
    sim, group = started(program, seed, **options)
    return sim, group, sim.add(Wire, "client")


def seal(sim, group):
    group.leader._host.replica.port.stage("order", (group.leader.address, "client", 1, "seal", None))
    sim.run(for_s=0.5)


# --- once


@pytest.mark.slow
@pytest.mark.campaign(size=4)
def test_each_call_counts_once_under_faults(seeds):
    programs = [Counters, partitioned(Counters, by="add.key")]
    for seed in seeds:
        sim, group, client = with_client(programs[seed % 2], seed, faults=FAULTS, trace=False)
        for times in range(1, 9):
            answers = [add(client, key) for key in "abc"]
            assert [result(sim, answer).times for answer in answers] == [times] * 3, f"seed {seed}"
            sim.run(for_s=0.3)
        sim.calm()
        sim.run(for_s=3)
        assert set(group.count) == {(key, 8) for key in "abc"}, f"seed {seed}"
        sim.close()


@pytest.mark.slow
def test_a_lost_reply_comes_again_after_a_restart_of_all_replicas():
    sim, group, client = with_client()
    result(sim, add(client))
    links = [sim.link(member.address, "client") for member in group.members]
    for link in links:
        link.drop = 1.0
    answer = add(client)
    sim.run(for_s=1)
    group.crash(power_loss=True, down_s=0.1)
    for link in links:
        link.drop = 0.0
    assert result(sim, answer).times == 2
    assert set(group.count) == {("k", 2)}


@pytest.mark.slow
def test_copies_of_a_call_in_one_entry_count_once():
    sim, group, client = with_client(trace=False)
    result(sim, add(client))
    leader = group.leader
    sim.link("client", leader.address).duplicate = 1.0
    # The leader takes long to commit an insert, so all copies of the call wait for the next entry.
    for member in followers(group):
        sim.link(member.address, leader.address).latency_s = 0.2
    leader.count.insert(("other", 0))
    sim.run(for_s=0.01)
    assert result(sim, add(client)).times == 2
    sim.run(for_s=0.5)
    assert leader.count["k"].times == 2


def test_a_restarted_client_is_another_caller():
    sim, _, client = with_client()
    result(sim, add(client))
    client.restart()
    assert result(sim, add(client)).times == 2


@pytest.mark.slow
def test_a_member_can_call_its_own_group():
    sim, group = started(Counters)
    for times, member in enumerate(group.members * 2, 1):
        assert result(sim, member.call("add", ("g", "g", "k", 0), reply="added")).times == times


@pytest.mark.slow
def test_a_forgotten_call_fails_and_does_not_run_again(monkeypatch):
    monkeypatch.setattr(call_records, "MAX_CALLERS", 4)
    sim, group, client = with_client()
    result(sim, add(client, "first"))
    links = [sim.link(member.address, "client") for member in group.members]
    for link in links:
        link.drop = 1.0
    answer = add(client)
    for number in range(12):
        result(sim, add(sim.add(Wire, f"other{number}"), number))
    assert len(group.leader._host.replica.state.tables.read(call_records.CALLS)) <= 5
    for link in links:
        link.drop = 0.0
    with pytest.raises(RequestFailed, match="has forgotten this client"):
        result(sim, answer)
    assert result(sim, add(client)).times == 2


@pytest.mark.slow
def test_an_idle_client_is_forgotten_and_can_call_again(monkeypatch):
    monkeypatch.setattr(call_records, "IDLE_S", 3.0)
    sim, group, client = with_client(trace=False)
    busy = sim.add(Wire, "busy")
    result(sim, add(client))
    for _ in range(10):
        result(sim, add(busy, "other"))
        sim.run(for_s=1)
    assert len(group.leader._host.replica.state.tables.read(call_records.CALLS)) == 1
    assert result(sim, add(client)).times == 2


# --- why a call fails


@pytest.mark.slow
@pytest.mark.parametrize(("size", "reason"), [(-1, "ValueError: negative count"), (10**18, "MemoryError")])
def test_a_dead_letter_fails_its_call_at_once_and_no_other(size, reason):
    sim, group, client = with_client(dead_letters="allow")
    bad, good = add(client, "bad", size), add(client)
    with pytest.raises(RequestFailed, match=f"dead letter: {reason}"):
        result(sim, bad)
    assert sim.now < 0.2
    assert result(sim, good).times == 1
    group.restart()
    assert result(sim, add(client)).times == 2
    assert len(group.dead_letter) == 1


def test_a_request_that_does_not_fit_fails_alone():
    class Untyped(Bloom):
        add = channel("@server, client, key -> size")
        added = channel("@client, key -> times")

    sim, _ = started(Counters, allow="undeliverable")
    client = sim.add(Untyped, "client")
    bad, good = add(client, "bad", "many"), add(client)
    with pytest.raises(RequestFailed, match="does not fit its columns"):
        result(sim, bad)
    assert result(sim, good).times == 1


@pytest.mark.slow
def test_a_sealed_group_says_so_at_once_and_still_answers_questions():
    sim, group, client = with_client(allow="undeliverable")
    result(sim, add(client))
    seal(sim, group)
    began = sim.now
    with pytest.raises(GroupSealed):
        result(sim, add(client))
    assert sim.now < began + 0.1
    assert result(sim, followers(group)[0].ask("count", key="k")) == {("k", 1)}
    followers(group)[0].restart()
    sim.run(for_s=1)
    assert result(sim, add(client)).times == 2


@pytest.mark.slow
@pytest.mark.parametrize("down", [2, 3])
def test_a_call_without_a_majority_says_so(down):
    sim, group, client = with_client()
    result(sim, add(client))
    for member in [*followers(group), group.leader][:down]:
        member.crash()
    with pytest.raises(NoMajority):
        result(sim, add(client, timeout_s=5))


@pytest.mark.slow
def test_a_healthy_group_that_sends_no_reply_is_not_blamed():
    sim, _, client = with_client(replicated(Wire))
    with pytest.raises(CallTimeout) as caught:
        result(sim, add(client, timeout_s=20))
    assert type(caught.value) is CallTimeout


@pytest.mark.slow
def test_inserts_fail_when_the_queue_is_full_and_the_earlier_ones_still_count(monkeypatch):
    monkeypatch.setattr(inputs, "MAX_QUEUED_BYTES", 10_000)
    sim, group = started(Counters, trace=False)
    *others, alone = group.members
    for member in others:
        member.crash(down_s=1)
    for number in range(4):
        alone.count.insert((number, bytes(3_000)))
    with pytest.raises(TransportError, match="bytes of input wait"):
        alone.count.insert((4, b""))
    sim.run(for_s=4)
    assert list(map(len, at_each(group, "count"))) == [4] * 3


# --- questions


class Graph(Bloom, stages=[asked("path", "source")]):
    connect = interface.input("source, target")
    link = table("source, target")
    path = scratch("source, target")

    @rule
    def walking(self):
        self.link <= self.connect
        self.path <= self.link
        self.path <= ((p.source, x.target) for p in self.path for x in self.link(source=p.target))


@pytest.mark.slow
@pytest.mark.parametrize("collection", ["link", "path"])
def test_a_follower_that_lags_answers_only_when_it_has_caught_up(collection):
    sim, group = started(replicated(Graph))
    lagging = followers(group)[0]
    sim.link(group.leader.address, lagging.address).latency_s = 0.2
    result(sim, group.leader.call("connect", (1, 2), reply="link"))
    assert not lagging.link
    assert result(sim, lagging.ask(collection, source=1)) == {(1, 2)}


@pytest.mark.slow
@pytest.mark.parametrize("collection", ["link", "path"])
def test_a_leader_that_is_cut_off_answers_no_question(collection):
    sim, group = started(replicated(Graph), trace=False)
    leader = group.leader
    for follower in followers(group):
        follower.crash()
    with pytest.raises(NoMajority):
        result(sim, leader.ask(collection, source=1))

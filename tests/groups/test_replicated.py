"""From outside, a replicated program is one node that never crashes."""

from __future__ import annotations

import enum
import itertools
import os
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy import Bloom, agg, bootstrap, channel, expired, interface, loopback, param, periodic, rule, scratch, table
from bloompy.base.limits import Limits
from bloompy.engine.machine import PeriodicTimer
from bloompy.engine.tick_types import DurableChanges
from bloompy.errors import GroupMismatch, NodeStopped, StoreError, WireError
from bloompy.interfaces import StoreFull
from bloompy.sim import Faults
from bloompy.sim.disk import DiskStore
from bloompy_paxos import replicated
from bloompy_paxos.replication.leading import ticks
from bloompy_paxos.replication.errors import ReplicaDiverged
from bloompy_paxos.replication.replica import LogReplica
from tests.groups.replicated_programs import Asker, Tallies, Tally, at_each, entries, followers, started, user_machine
from tests.pooled_simulations import simulation


@pytest.fixture
def snapshots(monkeypatch):
    """The addresses of the replicas that have installed a snapshot."""
    addresses = []
    install = LogReplica._install

    def note_and_install(replica, chunks):
        addresses.append(replica._membership.member)
        install(replica, chunks)

    monkeypatch.setattr(LogReplica, "_install", note_and_install)
    return addresses


# --- input


@pytest.mark.campaign(size=3)
def test_each_insert_takes_effect_once_although_messages_repeat_and_leaders_die(seeds):
    program = replicated(Tally, keep=3)
    for seed in seeds:
        sim, group = started(program, seed, faults=Faults(drop=0.1, duplicate=0.3, delay=0.3), trace=False)
        survivor = followers(group)[0]
        for key in range(12):
            survivor.add.insert((key,))
            sim.run(for_s=0.1)
            if key % 4 == 1 and group.leader is not survivor:
                group.leader.power_loss(down_s=0.3)
        sim.calm()
        sim.run(for_s=3)
        assert at_each(group, "count") == [{(key, 1) for key in range(12)}] * 3
        sim.close()


def test_inserts_and_calls_work_at_a_follower():
    sim, group = started(Tallies)
    follower = followers(group)[0]
    follower.count.insert(("kept", 5), ("deleted", 1))
    follower.count.delete("deleted")
    answer = follower.call("add", ("kept",), reply="added")
    sim.run(for_s=0.5)
    assert answer.result() == ("kept", 6)
    assert at_each(group, "count") == [{("kept", 6)}] * 3


@pytest.mark.parametrize("keep", [0, 1_000])
def test_what_was_answered_survives_a_power_loss_of_all_replicas(keep):
    sim, group = started(replicated(Tally, keep=keep))
    for times in (1, 2, 3):
        answer = group.call("add", ("k",), reply="added")
        sim.run_until(answer.done)
        assert answer.result() == ("k", times)
        sim.run(for_s=0.13 * (times - 1))
        group.crash(power_loss=True, down_s=0.1)
        sim.run(for_s=2)
    assert at_each(group, "count") == [{("k", 3)}] * 3


def test_a_replica_with_a_full_disk_answers_nothing_and_catches_up_later():
    sim, group = started(replicated(Tally, keep=0))
    leader = group.leader
    leader.disk.full = True
    answer = leader.call("add", ("k",), reply="added")
    sim.run(for_s=2)
    assert isinstance(leader.ended_by, StoreError)
    with pytest.raises(NodeStopped):
        answer.result()
    leader.disk.full = False
    leader.restart()
    group.add.insert(("later",))
    sim.run(for_s=2)
    assert at_each(group, "count") == [set(group.count)] * 3
    assert ("later", 1) in set(group.count)


@pytest.fixture
def lack_of_room(monkeypatch):
    """Let simulated stores survive a full disk, as real ones do. The result maps a disk to the method that finds it full."""
    failing = {}

    def unless_full(name):
        method = getattr(DiskStore, name)

        def call(store, *arguments):
            if failing.get(store._disk) == name:
                raise StoreFull("no room")
            method(store, *arguments)

        return call

    monkeypatch.setattr(DiskStore, "write", unless_full("write"))
    monkeypatch.setattr(DiskStore, "sync", unless_full("sync"))
    monkeypatch.setattr(DiskStore, "shortage", property(lambda store: "no room" if store._disk in failing else ""), raising=False)
    monkeypatch.setattr(DiskStore, "upkeep", lambda store: 0.2 if store.shortage else None, raising=False)
    monkeypatch.setattr(DiskStore, "thrifty", True, raising=False)
    return failing


@pytest.mark.parametrize("method", ["write", "sync"])
@pytest.mark.parametrize("full", [1, 3])
def test_replicas_without_room_lose_nothing_and_go_on_when_there_is_room(lack_of_room, method, full):
    sim, group = started(replicated(Tally, keep=0), trace=False)
    leader = group.leader
    leader.add.insert(("before",))
    sim.run(for_s=0.01)  # The next pulse cuts the log, so the first write that fails has a checkpoint.
    members = [leader, *followers(group)]
    lack_of_room |= {member.disk: method for member in members[:full]}
    sim.run(for_s=0.2)
    answers = [member.call("add", (member.address,), reply="added", timeout_s=20) for member in members]
    sim.run(for_s=3)
    assert [answer.done() for answer in answers] == [False, full == 1, full == 1]
    lack_of_room.clear()
    sim.run(for_s=6)
    assert [member.ended_by for member in members] == [None] * 3
    group.crash(power_loss=True, down_s=0.1)
    sim.run(for_s=2)
    assert at_each(group, "count") == [{(key, 1) for key in ("before", "g.a", "g.b", "g.c")}] * 3


def test_a_replica_that_cannot_fsync_does_not_pile_up_the_entries_of_the_others(lack_of_room):
    sim, group = started(Tallies, trace=False, limits=Limits(frame_bytes=100_000))
    stalled = followers(group)[0]
    lack_of_room[stalled.disk] = "sync"
    waiting = []
    for key in range(30):
        group.add.insert(((key, bytes(10_000)),))
        sim.run(for_s=0.01)
        waiting.append(stalled._host.driver.mailbox.size)
    assert 0 < waiting[15] == waiting[-1]


def test_a_follower_repeats_a_large_entry_seldom():
    sim, group = started(Tallies, trace=False)
    follower = followers(group)[0]
    sim.link(group.leader.address, follower.address).latency_s = 0.3  # The follower learns late that its entry is decided.
    sim.run(for_s=1)
    before = entries(group.leader)
    follower.add.insert((bytes(400_000),))
    sim.run(for_s=0.9)
    assert entries(group.leader) == before + 1


def test_a_message_from_the_same_process_that_cannot_be_encoded_is_rejected_alone():
    _, group = started(Tallies)
    queue = group.leader._host.replica.queue
    errors = list(queue.add_messages("request", [("g", "c", 1), ("g", "c", object()), ("g", "c", 2)]))
    assert [type(error) for error in errors] == [WireError]
    assert [row[2] for part in queue.take() for row in queue._codecs.decode("request", part.data)] == [1, 2]


# --- time


class Stamps(Bloom):
    stamp = interface.input("no")
    stamped = table("no -> time, draw")

    @rule
    def stamping(self):
        self.stamped <+ ((s.no, self.now, self.rand) for s in self.stamp)


def test_time_is_the_leaders_and_never_goes_back():
    sim, group = started(replicated(Stamps))
    group.leader.skew(100)
    sim.run(for_s=2)
    old_leader = group.leader
    group.stamp.insert((1,))
    sim.run(for_s=0.3)
    assert group.stamped[1].time == pytest.approx(old_leader.own_clock.now() - 0.3, abs=0.01)
    for follower in followers(group):
        follower.skew(old_leader.own_clock.now() - follower.own_clock.now() - 5)
    old_leader.crash()
    sim.run(for_s=2)
    group.stamp.insert((2,))
    sim.run(for_s=5)
    group.stamp.insert((3,))
    sim.run(for_s=0.5)
    assert group.stamped[1].time <= group.stamped[2].time < group.stamped[1].time + 1 < group.stamped[3].time
    assert len({stamp.draw for stamp in group.stamped}) == 3
    assert at_each(group, "stamped") == [set(group.stamped)] * 2


def test_a_late_timer_is_never_due_again_at_once():
    for period_s, periods in itertools.product([0.1, 0.3, 0.04, 1e-3], range(1, 300)):
        timer = PeriodicTimer(period_s, due=period_s)
        now = round(periods * period_s, 6)
        timer.fire(now)
        assert now < timer.due <= now + period_s * 1.001


# --- sending


class Announcer(Bloom):
    news = table("text")
    tell = channel("@to, text")

    @rule
    def announcing(self):
        self.tell <~ (("listener", n.text) for n in self.news)


class Listener(Bloom):
    tell = channel("@to, text")
    heard = table("text -> times", default=0)

    @rule
    def listening(self):
        self.heard <+- ((t.text, self.heard[t.text].times + 1) for t in self.tell)


def test_only_the_leader_sends_and_a_new_leader_sends_standing_rows_again():
    sim, group = started(replicated(Announcer))
    listener = sim.add(Listener, "listener")
    followers(group)[0].news.insert(("a",))
    sim.run(for_s=1)
    assert set(listener.heard) == {("a", 1)}
    assert [sim.link(member.address, "listener").sent for member in followers(group)] == [0, 0]
    group.leader.crash()
    sim.run(for_s=2)
    assert set(listener.heard) == {("a", 2)}


def test_a_new_leader_sends_the_standing_rows_of_a_snapshot_that_it_gets(snapshots):
    sim, group = started(replicated(Announcer, keep=0))
    listener = sim.add(Listener, "listener")
    old_leader = group.leader
    lagging, current = followers(group)
    sim.link(old_leader.address, "listener").drop = 1.0
    sim.link(old_leader.address, lagging.address).drop = 1.0
    group.news.insert(("a",))
    sim.run(for_s=0.6)
    old_leader.crash()
    current._host.machine.timers["replica_log.pulse"].due = 1e9  # Without pulses, this replica never runs for election.
    current._host.machine.shorten_timers = lambda now: None
    sim.run(for_s=6)
    assert (group.leader, snapshots) == (lagging, [lagging.address])
    assert set(listener.heard) == {("a", 1)}


def test_a_client_gets_one_reply_to_one_request():
    sim, _ = started(Tallies)
    client = sim.add(Asker, "client")
    client.ask.insert(("g", "k"))
    sim.run(for_s=2)
    assert set(client.got) == {("k", 1)}


@pytest.mark.parametrize(("callbacks", "calls"), [("leader", 1), ("all", 3)])
def test_callbacks_run_at_the_leader_or_at_all_replicas(callbacks, calls):
    rows = []
    sim, group = started(replicated(Tally, callbacks=callbacks), setup=lambda node: node.added.on_insert(rows.append))
    followers(group)[0].add.insert(("k",))
    sim.run(for_s=3)
    assert rows == [("k", 1)] * calls
    followers(group)[0].restart()  # Its disk knows by now that it has applied the entry. It applies the entry again, but calls nobody.
    sim.run(for_s=1)
    assert rows == [("k", 1)] * calls


# --- snapshots and restarts


class Everything(Bloom):
    """Has each kind of state. While `running` has a row, it always has pending changes and a message to itself."""

    beat = periodic(0.7)
    running = table("flag")
    plain = table("key -> value")
    lasting = table("key -> value", durable=True)
    soft = table("key", ttl_s=4.0)
    gone = expired(soft)
    history = table("what, time")
    laps = table("-> count", default=0)
    total = scratch("-> value")
    carried = scratch("count")
    token = loopback("count")

    @rule
    def living(self):
        self.total <= (agg.sum(p.value) for p in self.plain)
        self.history <+ (((b.no, self.total.value), self.now) for b in self.beat)
        self.history <+ ((g.key, self.now) for g in self.gone)

    @rule
    def lapping(self):
        self.laps <+- (self.laps.count + 1 + len(self.carried) + len(self.token) for r in self.running)
        self.carried <+ (self.laps.count for r in self.running)
        self.token <~ (self.laps.count for r in self.running)


def whole_state(member):
    machine = user_machine(member)
    rows = {name: set(machine.evaluator.read(name).values()) for name in machine.program.by_name}
    return machine.step, machine.now, machine.firings, machine.evaluator.waiting(), list(member._host.replica.state._mailbox), rows


def fill(group):
    group.plain.insert(*[(f"key {number}", 0.1 * number) for number in range(50)])
    group.lasting.insert(("d", frozenset("abc")))
    group.soft.insert(("early",))


@pytest.mark.parametrize("way", ["snapshot", "checkpoint", "log"])
def test_a_replica_gets_back_all_tables_with_timers_and_lifetimes(way, snapshots):
    sim, group = started(replicated(Everything, keep=1_000 if way == "log" else 0, piece_bytes=100), trace=False)
    member = followers(group)[0]
    if way == "snapshot":
        member.crash()
    fill(group)
    sim.run(for_s=1)
    group.soft.insert(("late",))
    sim.run(for_s=0.35)
    member.restart()
    sim.run(for_s=5)
    assert (member.address in snapshots) == (way == "snapshot")
    sim.run_until(lambda: entries(member) == entries(group.leader))
    assert whole_state(member) == whole_state(group.leader)
    times = dict(member.history)
    assert (times["early"], times["late"]) == pytest.approx((4.05, 5.05), abs=0.01)


def test_a_snapshot_holds_pending_changes_and_messages_to_the_program_itself(snapshots):
    sim, group = started(replicated(Everything, keep=0), trace=False, latency_s=0.04)
    sim.run(for_s=0.5)
    member = followers(group)[0]
    member.crash()
    group.running.insert((True,))
    sim.run(for_s=0.5)
    member.restart()
    sim.run_until(lambda: snapshots)
    assert user_machine(member).pending()
    group.running.delete((True,))
    sim.run(for_s=3)
    sim.run_until(lambda: entries(member) == entries(group.leader))
    assert whole_state(member) == whole_state(group.leader)
    assert member.laps.count > 300


@pytest.mark.slow
def test_a_state_from_a_process_with_another_hash_seed_is_the_same():
    script = """if True:
        from tests.groups.test_replicated import Everything, fill, replicated, started
        sim, group = started(replicated(Everything))
        fill(group)
        sim.run(for_s=5)
        state = group.leader._host.replica.state
        print(state.changes.checksums(), state.save().encoded().hex())
    """
    root = Path(__file__).parents[2]
    outputs = [
        subprocess.run([sys.executable, "-c", script], env=os.environ | {"PYTHONHASHSEED": seed}, cwd=root, capture_output=True, check=True)
        for seed in "12"
    ]
    assert outputs[0].stdout == outputs[1].stdout != b""


def test_a_lifetime_is_renewed_only_by_an_entry():
    class Peaks(Bloom):
        measured = interface.input("key, value")
        peak = table("key -> value: lmax", ttl_s=1.0)

        @rule
        def measuring(self):
            self.peak <+ self.measured

    sim, group = started(replicated(Peaks, keep=0))
    for value in (5, 3):  # The second row stays pending, but changes nothing. Such a row gets a new lifetime when it is due.
        group.measured.insert(("k", value))
        sim.run(for_s=0.1)
    sim.run(for_s=2.5)
    followers(group)[0].restart()
    sim.run(for_s=0.6)
    dues = [user_machine(member).dues() for member in group.members]
    assert dues == [dues[0]] * 3


class Colour(enum.Enum):
    RED = 1


class Painter(Bloom):
    paint = interface.input("colour: Colour, coats: int")
    again = loopback("colour, coats")
    painted = table("coats")

    @rule
    def painting(self):
        self.again <~ self.paint
        self.again <~ ((a.colour, a.coats - 1) for a in self.again if a.coats)
        self.painted <= (a.coats for a in self.again)


@pytest.mark.parametrize("coats", [0, 150])
def test_transient_rows_that_cannot_be_stored_do_not_stand_in_the_way_of_a_snapshot(coats, snapshots):
    sim, group = started(replicated(Painter, keep=0), trace=False)
    member = followers(group)[0]
    member.crash()
    group.paint.insert((Colour.RED, coats))
    sim.run(for_s=0.5)
    member.restart()
    sim.run(for_s=2)
    assert snapshots
    assert len(member.painted) == coats + 1


def test_a_program_that_never_lets_go_of_such_rows_stops_with_the_reason(monkeypatch):
    monkeypatch.setattr(ticks, "MAX_UNSTORABLE_TICKS", 10)
    sim, group = started(replicated(Painter), trace=False)
    group.paint.insert((Colour.RED, -1))
    with pytest.raises(WireError, match="Colour cannot be sent or stored"):
        sim.run(for_s=0.5)


def test_bootstrap_runs_once(snapshots):
    class Seeded(Bloom):
        seed = table("value")
        born = table("time")

        @bootstrap
        def begin(self):
            self.seed <= [(1,), (2,)]
            self.born <+ [(self.now,)]

    sim, group = started(replicated(Seeded, keep=0))
    followers(group)[0].crash()
    group.seed.delete((1,))
    sim.run(for_s=0.5)
    group.restart()
    sim.run(for_s=4)
    assert snapshots
    assert at_each(group, "seed") == [{(2,)}] * 3
    assert [len(born) for born in at_each(group, "born")] == [1, 1, 1]


def test_a_replica_that_has_lost_its_disk_stops():
    sim, group = started(Tallies)
    member = followers(group)[0]
    sim.run(for_s=0.5)
    member.wipe()
    member.restart()
    sim.run(for_s=2)
    assert "forgotten its votes" in str(member.ended_by)


# --- programs that fail, never rest, or differ


class Divider(Bloom):
    divide = interface.input("number")
    result = table("number -> value")

    @rule
    def dividing(self):
        self.result <+ ((d.number, 6 // d.number) for d in self.divide)


def test_a_message_that_fails_is_a_dead_letter_at_every_replica():
    sim, group = started(replicated(Divider), dead_letters="allow")
    follower = followers(group)[0]
    follower.divide.insert((1,), (2,))
    answer = follower.call("divide", (0,), reply="result")
    sim.run(for_s=0.5)
    group.divide.insert((3,))
    group.leader.restart()
    sim.run(for_s=2)
    group.divide.insert((6,))
    sim.run(for_s=0.5)
    with pytest.raises(ZeroDivisionError):
        answer.result()
    assert [{letter[:3] for letter in letters} for letters in at_each(group, "dead_letter")] == [{(1, "divide", (0,))}] * 3
    assert at_each(group, "result") == [{(1, 6), (2, 3), (6, 1)}] * 3


def test_an_error_after_the_commit_of_a_tick_stops_the_replica_and_repeats_no_input():
    sim, group = started(Tallies)
    driver = group.leader._host.front
    run_tick = driver.run_tick

    def run_and_fail(batch):
        driver.run_tick = run_tick
        run_tick(batch)
        raise OSError("the recorder has failed")

    driver.run_tick = run_and_fail
    group.add.insert(("k",))
    with pytest.raises(OSError, match="recorder"):
        sim.run(for_s=0.5)


@pytest.mark.slow
def test_a_program_that_is_never_done_does_not_block_the_log():
    sim, group = started(replicated(Everything), trace=False, latency_s=0.02)
    sim.run(for_s=0.3)
    group.running.insert((True,))
    sim.run(for_s=0.2)
    followers(group)[0].plain.insert(("from a follower", 1))
    sim.run(for_s=0.2)
    assert ("from a follower", 1) in set(group.plain)
    laps = group.laps.count
    sim.run(for_s=0.1)
    assert group.laps.count > laps  # It goes on without any input.


@pytest.mark.parametrize("role", ["follower", "leader"])
def test_a_replica_that_differs_stops_and_names_the_table(role):
    sim, group = started(replicated(Everything))
    member = group.leader if role == "leader" else followers(group)[0]
    state = member._host.replica.state
    decode = state.codecs.decode
    state.codecs.decode = lambda name, data: [("k", "wrong")] if name == "lasting" else decode(name, data)
    group.lasting.insert(("k", "right"))
    with pytest.raises(ReplicaDiverged, match=f"{member.address} has other rows in lasting than"):
        sim.run(for_s=2)
    assert [other for other in group.members if other.ended_by] == [member]


def test_a_replica_that_starts_with_other_rows_stops_although_the_group_is_idle():
    sim, group = started(replicated(Tally, keep=0))
    group.add.insert(("k",))
    sim.run(for_s=3)
    member = followers(group)[0]
    member.crash()
    store = member._host._open_store(lambda point, record: None)
    store.write(DurableChanges({}, {"count": [("k", 7)]}))
    store.sync()
    member.restart()
    with pytest.raises(ReplicaDiverged, match="other rows in count"):
        sim.run(for_s=3)


class Limited(Tally):
    limit = param(1)


class Stricter(Limited):
    @rule
    def forgetting(self):
        self.count <- (c for c in self.count if c.times > self.limit)


@pytest.mark.parametrize(
    ("program", "limit", "in_store", "in_heartbeat"),
    [(Stricter, 1, "other rules", "other rules"), (Limited, 2, "another value of limit", "other params")],
)
def test_replicas_with_other_rules_or_params_refuse_each_other(program, limit, in_store, in_heartbeat):
    def other(**options):
        return replicated(program)(limit=limit, **options)

    sim, group = started(replicated(Limited, keep=0))
    sim.run(for_s=0.5)
    with pytest.raises(GroupMismatch, match=f"log, which was written with {in_store}"):
        followers(group)[0].restart(other)

    sim = simulation()
    group = sim.add(replicated(Limited), "g")
    stranger = group.members[2]
    stranger.wipe()
    stranger.restart(other)
    group.add.insert(("k",))
    with pytest.raises(GroupMismatch, match=f"g.c cannot follow the leader g.[ab], which has {in_heartbeat}"):
        sim.run(for_s=10)
    assert (set(group.count), entries(stranger)) == ({("k", 1)}, 0)


# --- an idle group


class Sweeper(Bloom):
    sweep = periodic(0.05)
    lease = table("name -> until")

    @rule
    def sweeping(self):
        self.lease <- (x for s in self.sweep for x in self.lease if x.until <= s.time)


def test_an_idle_group_writes_nothing_and_still_fires_the_timer_that_matters():
    sim, group = started(replicated(Sweeper), trace=False)
    group.lease.insert(("a", 6.0))
    sim.run(until=3)
    before = [(entries(member), member.sync_count) for member in group.members]
    sim.run(until=5.99)
    assert [(entries(member), member.sync_count) for member in group.members] == before
    assert len(group.lease) == 1
    sim.run(until=6.06)
    assert len(group.lease) == 0


def test_a_timer_whose_number_is_read_always_fires():
    class Every(Bloom):
        beat = periodic(0.1)
        tenth = table("no")

        @rule
        def counting(self):
            self.tenth <+ (b.no for b in self.beat if b.no % 10 == 0)

    sim, group = started(replicated(Every), trace=False)
    sim.run(until=2.5)
    assert set(group.tenth) == {(10,), (20,)}

"""From outside, a replicated program is one node that never crashes."""

from __future__ import annotations

import enum
import itertools
from typing import NamedTuple

import pytest

from bloompy import Bloom, agg, bootstrap, channel, expired, interface, loopback, periodic, rule, scratch, table
from bloompy.base.limits import Limits
from bloompy.engine.timers import PeriodicTimer
from bloompy.errors import NodeStopped, NotDeterministic, StoreError, WireError
from bloompy.runtime.interfaces import StoreFull
from bloompy.sim import Faults
from bloompy.sim.disk import DiskStore
from bloompy_paxos.quorums import LOWEST
from bloompy_paxos.replication import replica as replica_module
from bloompy_paxos.replication.leading import ticks
from bloompy_paxos.replication.leading.inputs import Arrival, input_from
from bloompy_paxos.replication.replica import LogReplica
from tests.groups.replicated_programs import Asker, Tallies, Tally, at_each, entries, followers, started, user_machine
from tests.groups.shared_classes import replicated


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


@pytest.mark.slow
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


@pytest.mark.slow
def test_inserts_and_calls_work_at_a_follower():
    sim, group = started(Tallies)
    follower = followers(group)[0]
    follower.count.insert(("kept", 5), ("deleted", 1))
    follower.count.delete("deleted")
    answer = follower.call("add", ("kept",), reply="added")
    sim.run(for_s=0.5)
    assert answer.result() == ("kept", 6)
    assert at_each(group, "count") == [{("kept", 6)}] * 3


@pytest.mark.slow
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


@pytest.mark.slow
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


@pytest.mark.slow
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


@pytest.mark.slow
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


@pytest.mark.slow
def test_a_follower_repeats_a_large_input_seldom(monkeypatch):
    sim, group = started(Tallies, trace=False)
    follower = followers(group)[0]
    sim.link(group.leader.address, follower.address).latency_s = 0.3  # The follower learns late that its entry is decided.
    sim.run(for_s=1)
    relays = []
    monkeypatch.setattr(replica_module, "input_from", lambda data: relays.append(data) or input_from(data))
    follower.add.insert((bytes(400_000),))
    sim.run(for_s=0.9)
    assert len(relays) == 1


def test_a_message_from_the_same_process_that_cannot_be_encoded_is_rejected_alone():
    _, group = started(Tallies)
    queue = group.leader._host.replica.queue
    rejected = queue.add_messages(Arrival("request", [("g", "c", 1), ("g", "c", object()), ("g", "c", 2)]), None, "c")
    assert [type(error) for _, error in rejected] == [WireError]
    assert [row[2] for part in queue.take().parts for row in queue._codecs.decode(part.rows)] == [1, 2]


# --- time


class Stamps(Bloom):
    stamp = interface.input("no")
    stamped = table("no -> time, draw")

    @rule
    def stamping(self):
        self.stamped <+ ((s.no, self.now, self.rand) for s in self.stamp)


@pytest.mark.slow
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


@pytest.mark.slow
def test_time_goes_on_after_the_clocks_were_a_year_ahead(caplog):
    sim, group = started(replicated(Everything), trace=False)
    for seconds in (365 * 86_400, -365 * 86_400):
        for member in group.members:
            member.skew(seconds)
        sim.run(for_s=3)
    group.leader.crash()
    sim.run(for_s=2)
    group.soft.insert(("k",))
    sim.run(for_s=3.8)
    assert len(group.soft) == 1
    sim.run(for_s=0.4)
    assert len(group.soft) == 0
    assert "ahead of the clock of its leader" in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_member_whose_clock_is_far_off_is_not_elected(seed):
    sim, group = started(replicated(Stamps, replicas=5), seed, trace=False)
    wrong = followers(group)[seed]
    wrong.skew(86_400)
    group.leader.crash()
    sim.run(for_s=3)
    assert group.leader is not wrong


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


@pytest.mark.slow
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


@pytest.mark.slow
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
    sim.run(for_s=0.1)
    # While a pre-vote seems to be running, this replica begins no other one.
    current._host.program.replica_log.candidacy.upsert((LOWEST, 0, 0.0, 1e9))
    sim.run(for_s=6)
    assert (group.leader, snapshots) == (lagging, [lagging.address])
    assert set(listener.heard) == {("a", 1)}


@pytest.mark.slow
def test_a_client_gets_one_reply_to_one_request():
    sim, _ = started(Tallies)
    client = sim.add(Asker, "client")
    client.ask.insert(("g", "k"))
    sim.run(for_s=2)
    assert set(client.got) == {("k", 1)}


@pytest.mark.slow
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
        self.history <+ (((b.no, self.total.value), self.now) for b in self.beat if self.total)
        self.history <+ ((g.key, self.now) for g in self.gone)

    @rule
    def lapping(self):
        self.laps <+- (self.laps.count + 1 + len(self.carried) + len(self.token) for r in self.running)
        self.carried <+ (self.laps.count for r in self.running)
        self.token <~ (self.laps.count for r in self.running)


def whole_state(member):
    machine = user_machine(member)
    rows = {name: set(machine.rows(name)) for name in ("running", "plain", "lasting", "soft", "history", "laps", "total")}
    return member._host.replica.state.progress.ticks, machine.timetable.dues(), rows


def fill(group):
    group.plain.insert(*[(f"key {number}", 0.1 * number) for number in range(50)])
    group.lasting.insert(("d", frozenset("abc")))
    group.soft.insert(("early",))


@pytest.mark.slow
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


@pytest.mark.slow
def test_a_follower_does_not_see_the_changes_that_are_still_pending_at_the_leader(monkeypatch):
    monkeypatch.setattr(ticks, "MAX_FOLLOW_UPS", 2)
    sim, group = started(replicated(Everything), trace=False)
    laps = {group.leader: {}, followers(group)[0]: {}}
    group.running.insert((True,))

    def has_ten_entries():
        for member, by_entry in laps.items():
            by_entry[member._host.replica.state.progress.number] = member.laps.count
        return all(len(by_entry) >= 10 for by_entry in laps.values())

    sim.run_until(has_ten_entries)
    at_leader, at_follower = laps.values()
    common = sorted(at_leader.keys() & at_follower.keys())
    assert at_leader[common[-1]] > 0
    assert [at_follower[number] for number in common] == [at_leader[number] for number in common]


def test_a_follower_keeps_its_views_ready_for_a_takeover_although_nobody_reads_them():
    sim, group = started(replicated(Everything), trace=False)
    group.plain.insert(("a", 1), ("b", 2))
    sim.run(for_s=0.5)
    assert [list(user_machine(member).evaluator.read("total").values()) for member in followers(group)] == [[(3,)]] * 2


@pytest.mark.slow
def test_a_snapshot_holds_pending_changes_and_messages_to_the_program_itself(snapshots):
    sim, group = started(replicated(Everything, keep=0), trace=False, latency_s=0.04)
    sim.run(for_s=0.5)
    member = followers(group)[0]
    member.crash()
    group.running.insert((True,))
    sim.run(for_s=0.5)
    member.restart()
    sim.run_until(lambda: snapshots)
    unfinished = member._host.replica.state.progress.ticks
    assert all([unfinished.pending, unfinished.carried, unfinished.mailbox])
    group.running.delete((True,))
    sim.run(for_s=3)
    sim.run_until(lambda: entries(member) == entries(group.leader))
    assert whole_state(member) == whole_state(group.leader)
    assert member.laps.count > 300


@pytest.mark.slow
def test_a_checkpoint_writes_only_the_soft_rows_that_were_renewed(monkeypatch):
    class Logins(Bloom):
        login = table("no: int", ttl_s=3_600)

    sim, group = started(replicated(Logins, replicas=1, keep=0), trace=False)
    group.login.insert(*[(number,) for number in range(5_000)])
    sim.run(for_s=1)
    written = []
    write = DiskStore.write
    monkeypatch.setattr(DiskStore, "write", lambda store, change: (written.append(change.upserted), write(store, change)))
    group.login.insert((7,))
    sim.run(for_s=1)
    assert any("bloompy.replica" in tables for tables in written)
    assert len(repr(written)) < 10_000


class Point(NamedTuple):
    x: int
    y: int


class Plotter(Bloom):
    plot = interface.input("x, y")
    plotted = table("point, request")
    height = scratch("of_point, of_request")

    @rule
    def plotting(self):
        self.plotted <+ ((Point(p.x, p.y), p) for p in self.plot)
        self.height <= ((p.point.y, p.request.y) for p in self.plotted)


@pytest.mark.slow
@pytest.mark.parametrize("keep", [0, 1_000])
def test_named_tuples_and_rows_keep_their_fields_as_values(keep):
    sim, group = started(replicated(Plotter, keep=keep))
    group.plot.insert((1, 2))
    sim.run(for_s=1)
    group.restart()
    sim.run(for_s=2)
    assert at_each(group, "height") == [{(2, 2)}] * 3
    assert {type(row.point) for member in group.members for row in member.plotted} == {Point}


@pytest.mark.slow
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
    dues = [user_machine(member).timetable.dues() for member in group.members]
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


@pytest.mark.slow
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


@pytest.mark.slow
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


# --- programs that fail, or never rest


class Divider(Bloom):
    divide = interface.input("number")
    result = table("number -> value")

    @rule
    def dividing(self):
        self.result <+ ((d.number, 6 // d.number) for d in self.divide)


@pytest.mark.slow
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
    leader = group.leader._host.replica.leader
    run_tick = leader._run_on_machine

    def run_and_fail(batch, commit):
        leader._run_on_machine = run_tick
        run_tick(batch, commit)
        raise OSError("the recorder has failed")

    leader._run_on_machine = run_and_fail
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


@pytest.mark.slow
def test_a_simulation_reports_a_function_with_a_memory():
    numbers = itertools.count()

    def next_number(key):
        return next(numbers)

    class Numbering(Tally):
        numbered = table("key -> number")

        @rule
        def numbering(self):
            self.numbered <+ ((a.key, next_number(a.key)) for a in self.add)

    sim, group = started(replicated(Numbering))
    group.add.insert(("k",))
    with pytest.raises(NotDeterministic, match="other rows of numbered"):
        sim.run(for_s=1)


# --- what is not committed


@pytest.mark.slow
def test_nobody_sees_a_tick_that_is_never_committed():
    inserted = []
    sim, group = started(replicated(Announcer), setup=lambda node: node.news.on_insert(inserted.append))
    listener = sim.add(Listener, "listener")
    leader = group.leader
    for follower in followers(group):
        sim.link(leader.address, follower.address).drop = 1.0
    leader.news.insert(("a",))
    sim.run(for_s=0.1)
    assert len(user_machine(leader).evaluator.read("news")) == 1
    assert (list(leader.news), list(leader.news(text="a")), len(leader.news), "a" in leader.news) == ([], [], 0, False)
    sim.run(for_s=3)
    assert (at_each(group, "news"), set(group.news), inserted, set(listener.heard)) == ([set()] * 3, set(), [], set())


@pytest.mark.slow
def test_a_change_that_is_larger_than_a_frame_takes_effect_at_once():
    class Filler(Bloom):
        fill = interface.input("rows")
        item = table("no -> data")

        @rule
        def filling(self):
            self.item <+ ((no, bytes(1_000)) for f in self.fill for no in range(f.rows))

    sim, group = started(replicated(Filler), trace=False, limits=Limits(frame_bytes=20_000))
    group.fill.insert((200,))
    sizes = set()
    sim.run_until(lambda: sizes.update(map(len, at_each(group, "item"))) or all(at_each(group, "item")))
    assert sizes == {0, 200}


# --- an idle group


class Sweeper(Bloom):
    sweep = periodic(0.05)
    lease = table("name -> until")

    @rule
    def sweeping(self):
        self.lease <- (x for s in self.sweep for x in self.lease if x.until <= s.time)


@pytest.mark.slow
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


@pytest.mark.slow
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

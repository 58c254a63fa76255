"""Ticks that share one synchronisation, wait for one, or need none: what leaves the node, what readers see and what a crash leaves."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import random
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, Node, channel, interface, lattice, loopback, periodic, rule, table
from bloompy.base.limits import Limits
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import StoreError
from bloompy.runtime.stores import EmbeddedStore, MemoryStore
from tests.campaigns.seeds import Seeds
from tests.runtime.programs import Doomed, KeyValue, Ledger, Stages
from tests.runtime.rig import Rig
from tests.runtime.stores.files import left


class Counting(MemoryStore):
    """Counts the changes that were written and the synchronisations, before each of which something can be done."""

    def __init__(self, before: Callable[[], object] = lambda: None) -> None:
        super().__init__()
        self.writes, self.syncs, self.before = 0, 0, before

    def write(self, change: DurableChanges) -> None:
        self.writes += 1
        super().write(change)

    def sync(self) -> None:
        self.before()
        self.syncs += 1
        super().sync()

    def held(self, name: str) -> list[Any]:
        """The keys of a table that are safe."""
        return sorted(row[0] for row in self.load()[name])


@pytest.fixture
def store() -> Counting:
    return Counting()


def started(program: Bloom, store: Any, limits: Limits | None = None) -> Rig:
    rig = Rig(program, limits, store)
    rig.run()
    return rig


def fail() -> None:
    raise StoreError("the disk is gone")


# --- how many ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("program", "sync_ticks", "values", "writes", "syncs"),
    [
        (Stages, 100, 1, 3, 1),  # ticks that follow from a request
        (KeyValue, 100, 32, 32, 1),  # messages that cannot share a tick
        (Stages, 1, 1, 3, 3),
        (Stages, 1, 8, 24, 24),
    ],
)
def test_ticks_that_are_ready_share_one(program: Any, sync_ticks: int, values: int, writes: int, syncs: int, store: Counting) -> None:
    rig = started(program(), store, Limits(sync_ticks=sync_ticks))
    assert rig.put(*range(values)) == list(range(values))
    assert (store.writes, store.syncs) == (writes, syncs)
    assert {row[-1] for row in store.load()["copy"]} == {values - 1}


def test_ticks_that_change_nothing_durable_cost_no_synchronisation(store: Counting) -> None:
    rig = started(KeyValue(), store)
    assert rig.put("v") + rig.put("v") == ["v", "v"]
    assert store.syncs == 1


class Both(Bloom):
    """Counts down, a tick a number, and answers how far it is; or keeps what is put in."""

    once = interface.input("n: int")
    kept = table("n: int", durable=True)
    count = table("-> n: int", durable=True)
    ask = channel("@server: str, client: str")
    told = channel("@client: str, n: int")

    @rule
    def rules(self):
        self.kept <+ self.once
        self.count <+- ((c.n - 1,) for c in self.count if c.n > 0)
        self.told <~ ((a.client, c.n) for a in self.ask for c in self.count)


def test_a_node_that_is_never_idle_synchronises_and_answers(store: Counting) -> None:
    class Impatient(Both):
        __batch__ = "all"  # The question doesn't wait for the countdown.

    rig = Rig(Impatient(), Limits(sync_ticks=10), store)
    rig.program.count.insert((1_000,))
    rig.receive("ask", ("me", "c"))
    rig.driver.turn()
    assert (rig.counters.ticks, store.syncs) == (10, 1)
    assert rig.sent() == [("c", "told", [("c", 1_000)])]
    rig.driver.turn()
    assert (rig.counters.ticks, store.syncs) == (20, 2)


def test_a_tick_that_only_follows_up_waits_until_what_it_follows_is_sent(store: Counting) -> None:
    rig, before = Rig(KeyValue(), store=store), list[int]()
    store.before = lambda: before.append(rig.counters.ticks)
    for number in range(3):
        rig.put(number)
    assert rig.counters.ticks == 6  # each request, and its `<+-`
    assert before == [2, 3, 5]  # the first time nobody knows that it changes nothing that is not on the disk already


def test_one_that_changes_durable_tables_anew_shares_the_synchronisation_the_next_time(store: Counting) -> None:
    rig = started(Both(), store, Limits(sync_ticks=100))
    for number in (1, 2):  # the second one's follow-up changes nothing anew, so later ones wait
        rig.program.once.insert((number,))
        rig.run()
    syncs = store.syncs
    rig.program.count.upsert((10,))
    rig.run()
    assert list(rig.program.count) == [(0,)]
    assert store.syncs - syncs == 2  # its own, with what followed up alone and was found to change more, and then all others


# --- what leaves the node, and when -----------------------------------------------------------------------------


def test_after_a_failed_synchronisation_nothing_is_sent_tried_again_or_shown(store: Counting) -> None:
    rig, seen = started(Stages(), store), list[object]()
    rig.program.stages.on_insert(seen.append)
    tried: list[None] = []
    store.before = lambda: (tried.append(None), fail())  # type: ignore[func-returns-value]
    assert rig.put("v", "w") + rig.put("x") == []
    rig.program.stages.insert((1, "a", "b"))
    rig.run()
    rig.driver.stop()
    assert (len(tried), seen, rig.counters.dead_letters) == (1, [], 0)
    assert [type(error) for error in rig.failures] == [StoreError]
    with pytest.raises(StoreError, match="its last ticks may not be durable") as caught:
        len(rig.program.stages)
    assert caught.value.__cause__ is rig.failures[0]


def test_a_tick_that_ends_the_node_does_not_take_back_those_before_it(store: Counting) -> None:
    rig = started(Doomed(), store)
    rig.driver.machine.look_ahead(False)  # as for an error that is too far ahead
    rig.program.limit.insert((3,))
    rig.run()
    assert [type(error) for error in rig.failures] == [ZeroDivisionError]
    assert (store.syncs, store.held("limit"), list(rig.program.limit)) == (1, [0], [(1,)])  # a tick is stored with what it leaves pending


def test_readers_wait_until_what_they_read_is_safe(store: Counting) -> None:
    under_way, disk, found = threading.Event(), threading.Event(), list[object]()
    with Node(KeyValue(), store=store) as node:
        store.before = lambda: (under_way.set(), disk.wait(10))
        node.program.data.insert(("k", 1))
        assert under_way.wait(10)
        reader = threading.Thread(target=lambda: found.append(node.program.data["k"].value))
        reader.start()
        reader.join(0.1)
        assert reader.is_alive()
        disk.set()
        reader.join(10)
        assert found == [1]


@pytest.mark.slow
@pytest.mark.parametrize("sync_ticks", [1, 4])
def test_a_crash_at_any_moment_leaves_the_first_ticks_whole(tmp_path: Path, sync_ticks: int) -> None:
    """The files as they are when a synchronisation begins are what a crash would leave."""
    answered, copies = 0, list[tuple[EmbeddedStore, int]]()

    class Copied(EmbeddedStore):
        def sync(self) -> None:
            copies.append((left(self, tmp_path / f"{len(copies)}"), answered))
            super().sync()

    store = Copied(tmp_path / "state.db")
    rig = Rig(Stages(), Limits(sync_ticks=sync_ticks), store)
    for value in range(10):
        answered += len(rig.put(2 * value, 2 * value + 1))
    copies.append((left(store, tmp_path / "last"), answered))
    store.close()
    assert answered == 20
    for crashed, acknowledged in copies:
        crashed.open({one.name: one.schema for one in Stages.program_ir.collections if one.durable})
        tables = crashed.load()
        crashed.close()
        assert tables["stages"] == tables["copy"], "half a tick"
        values = {stage: value for stage, _, value in tables["stages"]}
        first, second, third = (values.get(stage, -1) for stage in (1, 2, 3))
        assert first >= second >= third >= acknowledged - 1, "a tick without one before it, or an answer without its cause"


# --- early channels ---------------------------------------------------------------------------------------------


class Early(Both):
    """Tells of what is kept at once, and once more a tick later."""

    said = channel("@client: str, n: int", early=True)
    later = loopback("n: int")

    @rule
    def telling(self):
        self.said <~ (("c", o.n) for o in self.once)
        self.told <~ (("c", o.n) for o in self.once)
        self.later <~ self.once
        self.count <+- ((0,) for x in self.later)  # so that both ticks share a synchronisation
        self.said <~ (("c", -x.n) for x in self.later)


def test_rows_of_early_channels_leave_before_their_tick_is_safe_but_after_all_before_it(store: Counting) -> None:
    rig, left = started(Early(), store), list[Any]()
    store.before = lambda: left.append([(channel, rows) for _, channel, rows in rig.sent()])
    rig.program.once.insert((7,))
    rig.run()
    assert left == [[("said", [("c", 7)])]]
    assert [(channel, rows) for _, channel, rows in rig.sent()] == [("told", [("c", 7)]), ("said", [("c", -7)])]


# --- delayed tables ---------------------------------------------------------------------------------------------


def test_a_tick_that_changes_only_delayed_tables_needs_none(store: Counting) -> None:
    """The next one makes safe all that was written before it."""
    rig = started(Ledger(), store)
    assert rig.put("a", "b", key="later") == ["a", "b"]
    assert len(rig.program.noted) == 2
    assert (store.syncs, store.load()) == (0, {"noted": [], "kept": []})
    rig.receive("put", ("me", "c", 5, "prompt", "v"), ("me", "c", 5, "later", "w"))  # they conflict: two ticks share one
    rig.run()
    assert (store.syncs, store.held("noted"), store.held("kept")) == (1, [0, 1, 5], [5])
    rig.program.noted.delete((1,))
    rig.run()
    assert (store.syncs, store.held("noted")) == (1, [0, 1, 5])
    rig.program.kept.delete((5,))
    rig.run()
    assert (store.syncs, store.held("noted"), store.held("kept")) == (2, [0, 5], [])


def test_delayed_changes_are_synchronised_in_time_without_a_tick(store: Counting) -> None:
    rig = started(Ledger(), store)
    rig.put("a", key="later")
    ticks = rig.counters.ticks
    rig.run(0.5)
    assert store.syncs == 0
    rig.put("b", key="prompt")
    rig.run(0.3)
    rig.put("c", "d", key="later")  # each waits for its own time, not for that of those before it
    rig.run(0.9)
    assert (store.syncs, store.held("noted")) == (1, [0])
    rig.run(0.2)
    assert (store.syncs, store.held("noted")) == (2, [0, 1])
    rig.run(50)
    assert (store.syncs, rig.counters.ticks) == (2, ticks + 4)  # two requests, and what follows on them


def test_they_do_not_wait_longer_when_the_clock_is_set_back(store: Counting) -> None:
    rig = started(Ledger(), store)
    rig.put("a", key="later")
    rig.clock.set(-500)
    rig.driver.durability.delayed_sync._delay_over()  # as where timers run by another clock than that of the node
    rig.run(1.1)
    assert store.syncs == 1


def test_a_stop_makes_them_safe(store: Counting) -> None:
    rig = started(Ledger(), store)
    rig.put("a", key="later")
    rig.program.noted.insert((2, "staged"))
    rig.driver.stop()
    rig.run(50)
    assert (store.syncs, store.held("noted"), rig.failures) == (1, [0, 2], [])


@pytest.mark.parametrize("end", [lambda rig: rig.run(5), lambda rig: rig.driver.stop()])
def test_an_error_of_the_store_ends_the_node(store: Counting, end: Callable[[Rig], None]) -> None:
    rig = started(Ledger(), store)
    rig.put("a", key="later")
    store.before = fail
    end(rig)
    assert [type(error) for error in rig.failures] == [StoreError]
    with pytest.raises(StoreError, match="its last ticks may not be durable"):
        len(rig.program.noted)
    store.before = lambda: None
    rig.run(50)
    assert store.syncs == 0


@pytest.mark.slow
@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("kind", [MemoryStore, EmbeddedStore])
def test_a_crash_leaves_both_kinds_as_of_the_last_synchronisation(tmp_path: Path, kind: Any, seeds: Seeds) -> None:
    """Every request notes its number; the tables as they were at each synchronisation are what the store has to hold."""
    for seed in seeds:
        draws, store = random.Random(seed), kind(tmp_path / f"{seed}.db") if kind is EmbeddedStore else kind()
        rig = started(Ledger(), store)
        held = safe = {"noted": {}, "kept": {}}
        for value in range(30):
            key, number = draws.choice(["later", "later", "prompt"]), draws.randrange(10)
            if draws.random() < 0.2:
                rig.run(1.5)  # time enough for what was delayed
                safe = held
            rig.receive("put", ("me", "c", number, key, value))
            rig.run()
            held = {name: {**rows, **({number: value} if name == "noted" or key == "prompt" else {})} for name, rows in held.items()}
            safe = held if key == "prompt" else safe
            assert {name: dict(rows) for name, rows in store.load().items()} == safe
        store.close()


class Same(Bloom):
    most = lattice.lmax(durable="delayed")
    rows = table("a -> b", durable="delayed")


def test_a_delayed_table_is_durable_and_says_what_it_is() -> None:
    found = {one.name: (one.durable, one.delayed) for one in Same.program_ir.collections}
    assert found == {"dead_letter": (False, False), "most": (True, True), "rows": (True, True)}
    program = Same()
    program.rows.insert((1, 2))
    program.tick()
    assert "rows (a -> b): delayed durable table, 1 row" in str(program.explain())


# --- pending changes that wait for input, so that they need no tick of their own --------------------------------

LINGER_S = 0.5
MANY = 20
"""Requests after which it is known what follows on them."""


class Slow(Bloom):
    """Answers `put` at once, and `ask` in the tick after."""

    put = channel("@server: str, client: str, value: int")
    ask = channel("@server: str, client: str, number: int")
    told = channel("@client: str, number: int")
    kept = table("value: int")
    asked = table("client: str, number: int")

    @rule
    def serve(self):
        self.kept <+ ((p.value,) for p in self.put)
        self.asked <+ ((a.client, a.number) for a in self.ask)
        self.told <~ ((a.client, a.number) for a in self.asked)


def practised(store: Any = None, linger_s: float = LINGER_S) -> Rig:
    """A node that has had so many requests that it knows what follows on one."""
    rig = Rig(KeyValue(), Limits(linger_s=linger_s), store)
    for number in range(MANY):
        rig.put(number)
        rig.run(2 * LINGER_S)
    return rig


@pytest.mark.parametrize(("durable", "linger_s", "ticks"), [(True, LINGER_S, 10), (False, LINGER_S, 10), (False, 0.0, 20)])
def test_a_request_costs_one_tick_where_others_follow_and_two_without_lingering(durable: bool, linger_s: float, ticks: int) -> None:
    rig = practised(MemoryStore() if durable else None, linger_s)
    before = rig.counters.ticks
    for number in range(10):
        rig.put(1_000 + number)
    assert rig.counters.ticks - before == ticks


def test_what_lingers_is_there_for_the_next_tick_and_after_the_time() -> None:
    rig = practised()
    rig.put(77)
    assert rig.program.data["k"].value != 77
    rig.put(78)
    assert rig.program.data["k"].value == 77
    rig.run(LINGER_S)
    assert rig.program.data["k"].value == 78


def test_who_waits_for_what_pending_changes_bring_does_not_wait_longer() -> None:
    """Whatever else was learned of other requests."""
    rig = Rig(Slow(), Limits(linger_s=LINGER_S))
    for channel_, answers in (("put", []), ("ask", [1])):
        for number in range(MANY):
            rig.receive(channel_, ("me", "c", number))
            rig.run()
            assert [len(rows) for _, _, rows in rig.sent()] == answers
    called, seen = practised(), list[int]()
    called.program.data.on_insert(lambda row: seen.append(row.value))
    called.put(77)
    assert seen == [77]


def test_a_node_that_is_stopped_while_changes_linger_has_them_in_its_store() -> None:
    rig = practised(store := MemoryStore())
    rig.put(77)
    rig.driver.stop()
    assert store.load()["data"] == [("k", 77)]
    before = rig.counters.ticks
    rig.run(10)
    assert rig.counters.ticks == before


# --- timers that wait for messages ------------------------------------------------------------------------------


class Follower(Bloom):
    """Hears from a leader, and complains when it has not for a while."""

    __batch__ = "all"

    beat = channel("@node: str, leader: str, no: int")
    alarm = channel("@leader: str, no: int")
    heard = table("-> time: float", default=0.0)
    pulse = periodic(1.0)

    @rule
    def listen(self):
        self.heard <+- ((self.now,) for b in self.beat)
        self.alarm <~ (("boss", p.no) for p in self.pulse if self.heard.time + 3 <= p.time)


def test_a_timer_shares_the_ticks_of_messages_until_these_stop() -> None:
    """Replicas of an idle log tick once for each heartbeat."""
    rig = Rig(Follower(), Limits(linger_s=0.01, idle_linger_s=1.2))
    for number in range(2 * MANY):
        rig.run(0.5)
        rig.receive("beat", ("me", "boss", number))
        rig.run(0.5)
        if number == MANY:
            before = rig.counters.ticks
    assert rig.counters.ticks - before == MANY - 1
    silent = rig.clock.now()
    while not rig.sent():
        rig.run(0.1)
    assert rig.clock.now() - silent < 3.15, "it complains as soon as if none had ever come"

"""Public collections: a read has exactly the selected rows, and a watch has a snapshot and then each change once and in order."""

from itertools import combinations

import pytest

from bloompy import Bloom, Row, connect, key, operation, rule, scratch, table
from bloompy.errors import CallTimeout, RowError, UsageError, WatchLost, WireError
from bloompy.program import machine_of
from bloompy.runtime.services import collection_rules, news
from bloompy.runtime.services.rules import watches
from bloompy.sim import Faults
from bloompy.testing.fault_search.campaign import campaign
from tests.pooled_simulations import simulation
from tests.services.services import BANKS, Bank, Shelf

pytestmark = pytest.mark.slow


class Seat(Row):
    owner: str | None
    show: str = key()
    price: int
    number: int = key()


class Theatre(Bloom):
    seat = table(Seat, public=True)
    free = scratch("show, number", public=True)
    takings = table("-> cents: int", default=0, public=True)
    anything = table("value", public=True)
    secret = table("word")

    @rule
    def find_free_seats(self):
        self.free <= ((s.show, s.number) for s in self.seat if s.owner is None)


SEATS = [Seat(owner, show, price, number) for number, (owner, price) in enumerate([(None, 1), ("ann", 1), ("ann", 2)]) for show in "ab"]


def test_each_selection_reads_and_watches_exactly_its_rows():
    sim = simulation()
    node = sim.add(Theatre, "theatre")
    node.seat.insert(*SEATS[1:])
    with connect(Theatre, "theatre", sim=sim) as theatre:
        names = [columns for count in range(5) for columns in combinations(Seat.schema.names, count)]
        selections = [{name: getattr(SEATS[0], name) for name in columns} for columns in names]
        watching = [theatre.seat.watch(**selection) for selection in selections]
        for selection, watch in zip(selections, watching, strict=True):
            expected = {seat for seat in SEATS[1:] if all(getattr(seat, name) == value for name, value in selection.items())}
            assert set(theatre.seat(**selection)) == next(watch).inserted == expected
        node.seat.insert(SEATS[0])
        assert [next(watch) for watch in watching] == [({SEATS[0]}, set())] * len(watching)


def test_a_client_reads_a_public_collection_like_a_local_one():
    sim = simulation()
    node = sim.add(Theatre, "theatre")
    node.seat.insert(*SEATS)
    with connect(Theatre, "theatre", sim=sim) as theatre:
        assert (theatre.seat["a", 1].owner, theatre.seat.get(("c", 1)), ("a", 2) in theatre.seat) == ("ann", None, True)
        assert (len(theatre.seat), theatre.seat.rows(), theatre.seat(("a", 0))) == (6, set(SEATS), [SEATS[0]])
        assert (theatre.free(show="a"), theatre.takings.cents) == ([("a", 0)], 0)
        for mistake, error, text in [
            (lambda: theatre.secret, AttributeError, "public=True"),
            (lambda: theatre.seats, AttributeError, "did you mean seat"),
            (lambda: theatre.seat(row=1), UsageError, "no column 'row'"),
            (lambda: theatre.seat(number="1"), RowError, "number"),
            (lambda: theatre.seat.insert(SEATS[0]), UsageError, "can only read"),
        ]:
            with pytest.raises(error, match=text):
                mistake()


def test_a_row_that_cannot_be_sent_fails_only_its_watchers():
    sim = simulation()
    node = sim.add(Theatre, "theatre")
    with connect(Theatre, "theatre", sim=sim) as theatre:
        watch = theatre.anything.watch()
        next(watch)
        node.anything.insert((range(3),))
        with pytest.raises(WireError, match="range"):
            next(watch)
        assert (len(node.anything), len(node.dead_letter)) == (1, 0)


def test_a_partitioned_read_must_name_its_partition():
    sim = simulation()
    sim.add(BANKS["partitioned"], "bank")
    with connect(Bank, "bank", sim=sim) as bank:
        for use in (bank.account, lambda: next(bank.account.watch(cents=1))):
            with pytest.raises(UsageError, match="partitioned by 'name'"):
                use()


FAULTS = Faults(drop=0.15, duplicate=0.2, delay=0.2, delay_s=(0.0, 3.0), partitions=2, crashes=3, power_loss=0.5, until_s=10, spare=("w", "r1", "r2"))


def watch_under_faults(sim, program):
    """A writer counts up. Two watchers, which start at any time, must see each later number once and in order."""
    sim.add(program, "bank")
    last = 10

    async def write(bank):
        for _ in range(last):
            await bank.pay.aio("a", 1)
            await bank.pay.aio("b", 1)
            await sim.sleep(sim.choose([0, 0.5]))

    async def read(bank):
        await sim.sleep(sim.choose([0, 2]))
        rows = None
        async for change in bank.account.watch(name="a"):
            if rows is not None:
                count = sum(row.cents for row in rows)
                assert change == ({("a", count + 1)}, rows)
            rows = change.inserted
            if rows == {("a", last)}:
                return
            await sim.sleep(sim.choose([0, 0, 2]))

    for name, work in (("w", write), ("r1", read), ("r2", read)):
        sim.spawn(work(connect(Bank, "bank", sim=sim, name=name, timeout_s=50).start()))
    sim.join(limit_s=1000)


@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("kind", BANKS)
def test_a_watch_has_each_change_once_and_in_order(kind, seeds):
    result = campaign(lambda sim: watch_under_faults(sim, BANKS[kind]), runs=seeds.size, first_seed=seeds.first, faults=FAULTS)
    if result.failure:
        result.check()


def small_shelf(monkeypatch, **limits):
    """Return a service with lower limits. They become constants of the rules when a class is defined."""
    for name, value in limits.items():
        for module in (news, watches, collection_rules):
            if hasattr(module, name):
                monkeypatch.setattr(module, name, value)

    class SmallShelf(Shelf):
        @operation
        def move(self, slot: int, to: int) -> None:
            self.item <- (1, slot)
            self.item <+ self.item[1, slot]._replace(slot=to)

    return SmallShelf


@pytest.mark.campaign(size=3)
def test_a_snapshot_in_many_pages_has_the_rows_of_one_tick(monkeypatch, seeds):
    service = small_shelf(monkeypatch, PAGE_ROWS=4, PAGE_BYTES=100, BATCH=3, MAX_READ_ROWS=10)
    for seed in seeds:
        sim = simulation(seed)
        sim.add(service, "shelf")
        writer, reader = (connect(service, "shelf", sim=sim).start() for _ in range(2))
        writer.fill(1, 30)
        states = [set(range(30))]

        async def write(sim=sim, writer=writer, states=states):
            for _ in range(60):
                slot, to = sim.choose(sorted(states[-1])), sim.choose(sorted(set(range(99)) - states[-1]))
                states.append(states[-1] - {slot} | {to})
                await writer.move.aio(slot, to)

        sim.spawn(write())
        assert {row.slot for row in reader.item(box=1)} in states
        watch = reader.item.watch()
        seen = [{row.slot for row in next(watch).inserted}]
        assert 0 < len(states) < 61
        sim.join()
        while seen[-1] != states[-1]:
            change = next(watch)
            seen.append(seen[-1] - {row.slot for row in change.deleted} | {row.slot for row in change.inserted})
        assert seen == states[-len(seen) :]


def our_rows(node):
    machine = machine_of(node.program)
    tables = [table.name for table in machine.program.collections if table.kind == "table" and table.name.startswith("bloompy.")]
    return {name.removeprefix("bloompy."): len(machine.read(name)) for name in tables if machine.read(name)}


def test_a_slow_watcher_is_dropped_and_holds_up_neither_writes_nor_other_watchers(monkeypatch):
    service = small_shelf(monkeypatch, MAX_CHANGE_BYTES=20_000)
    sim = simulation()
    node = sim.add(service, "shelf")
    with connect(service, "shelf", sim=sim) as shelf:
        slow, quick = shelf.item.watch(), shelf.item.watch()
        assert next(slow) == next(quick)
        for slot in range(30):
            shelf.put(1, slot, data=b"x" * 2_000)
            assert [row.slot for row in next(quick).inserted] == [slot]
            assert our_rows(node)["change"] <= 9
        with pytest.raises(WatchLost):
            next(slow)


@pytest.mark.parametrize("ending", ["close", "silence"])
def test_an_ended_watch_leaves_no_rows(ending):
    sim = simulation()
    node = sim.add(Shelf, "shelf")
    with connect(Shelf, "shelf", sim=sim) as shelf:
        shelf.fill(1, 5)
        before = our_rows(node)
        watch = shelf.item.watch()
        next(watch)
        shelf.put(2, 2)
        if ending == "close":
            watch.close()
            sim.run(for_s=1)
            assert list(watch) == []
        else:
            sim.run(for_s=watches.WATCH_S + 1)
            with pytest.raises(WatchLost):
                next(watch)
        assert our_rows(node) == before


def test_watchers_have_a_limit(monkeypatch):
    service = small_shelf(monkeypatch, MAX_WATCHER_BYTES=4_000)
    sim = simulation()
    sim.add(service, "shelf")
    with connect(service, "shelf", sim=sim) as shelf:
        watching = [shelf.item.watch(box=box) for box in range(4)]
        assert [next(watch).inserted for watch in watching[:3]] == [set()] * 3
        with pytest.raises(WatchLost, match="no room"):
            next(watching[3])


def test_a_watch_waits_through_quiet_times_but_reports_a_silent_service():
    sim = simulation()
    node = sim.add(Shelf, "shelf")
    with connect(Shelf, "shelf", sim=sim, timeout_s=5) as shelf:
        watch = shelf.item.watch()
        next(watch)
        waiting = sim.spawn(watch.__anext__())
        sim.run(for_s=5 * watches.WATCH_S)
        shelf.put(1, 1)
        sim.join()
        assert len(waiting.result().inserted) == 1
        node.crash()
        with pytest.raises(CallTimeout):
            next(watch)
        node.restart()
        shelf.put(1, 2)
        assert [row.slot for row in next(watch).inserted] == [2]


class WiderShelf(Bloom):
    item = table("box: int, slot: int -> label: str, data: bytes, weight: int", durable=True, public=True, added={"weight": 0})


@pytest.mark.parametrize(("before", "after"), [(Shelf, WiderShelf), (Theatre, Theatre)], ids=["other columns", "nothing durable"])
def test_a_watch_that_a_restart_breaks_ends_with_an_error(before, after):
    sim = simulation(allow="undeliverable")
    node = sim.add(before, "service")
    with connect(before, "service", sim=sim, timeout_s=5) as client:
        watch = (client.item if before is Shelf else client.seat).watch()
        next(watch)
        node.restart(after)
        with pytest.raises(WatchLost):
            next(watch)

"""Running, what must hold, clients, and that a run is a function of its seed and schedule."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from bloompy import exec_source
from bloompy.errors import (
    CallTimeout,
    ClusterViolation,
    DeadLetter,
    InvariantViolation,
    NodeStopped,
    SimulationError,
    UsageError,
)
from bloompy.sim import Faults, Schedule, Simulation
from bloompy.sim.schedule import Decision, decode_token, encode_token
from bloompy.testing import random_faults
from tests.campaigns.seeds import Seeds
from tests.sim.programs import Beat, Broadcast, Fragile, Journal, Ping, Service

# --- running ----------------------------------------------------------------------------------------------------


def test_run_until_a_condition_and_what_is_said_when_it_never_holds() -> None:
    sim = Simulation(latency_s=0.25)
    a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
    a.put.insert(("b", "x"))
    sim.run_until(lambda: len(b.got))
    assert sim.now == 0.25
    with pytest.raises(SimulationError, match="was not true within 3 s") as caught:
        sim.run_until(lambda: len(b.got) > 1, limit_s=3)
    assert caught.value.hint is not None
    assert "at 3.25 s: 0 calls pending" in caught.value.hint


def test_settle_waits_for_all_but_timers() -> None:
    sim = Simulation()
    sim.add(Beat, "a").crash(down_s=5)
    sim.settle()
    assert sim.now == 5.0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("use", "why"),
    [
        (lambda sim: sim.add(Ping, "a"), "there is already a node 'a'"),
        *((lambda sim, name=name: sim.add(Ping, name), "printable characters") for name in ("", "\x1b[31mred", "\udcff", 7)),
        (lambda sim: sim.add(Ping("b"), "b"), "is not a program class"),
        (lambda sim: sim.add(lambda me, seed, clock: Ping("elsewhere"), "d"), "has the address 'elsewhere'"),
        (lambda sim: sim["zz"], "there is no node 'zz'"),
        (lambda sim: sim.at(3, lambda: None), r"sim.at\(3\) is in the past: it is 5 s"),
        (lambda sim: sim.run(until=3), "cannot go back to 3 s: it is 5 s"),
        (lambda sim: sim.run(), "sim.run needs an end"),
        (lambda sim: sim.run(7, for_s=1), "sim.run needs one end, not two"),
        (lambda sim: sim.spawn(lambda: None), "is not a coroutine"),
        (lambda sim: Simulation(faults="all"), r"Simulation\(faults='all'\): faults must be an object of the class"),
        (lambda sim: random_faults(faults="all"), r"random_faults\(faults='all'\): faults must be an object of the class"),
        (lambda sim: Simulation(Faults.mix()), "the first argument of Simulation is the seed, not Faults"),
        (lambda sim: Simulation(order="fifo"), "order='fifo' must be 'latency' or 'pct'"),
        (lambda sim: Simulation(latency_s=-1), "latency_s=-1 must be a number of seconds"),
        (lambda sim: Simulation(schedule=3), "schedule=3 must be the schedule of a run"),
        (lambda sim: Simulation(limits={"rows": 3}), "must be an object of the class"),
        (lambda sim: Faults(drop="often"), "drop='often' must be a number"),
        (lambda sim: Faults(crashes=-1), "crashes=-1 must be a whole number, 0 or more"),
        (lambda sim: Faults(down_s=3), "down_s=3 must be two numbers of seconds"),
        (lambda sim: Simulation(schedule="nonsense"), "is not a replay token"),
        (lambda sim: Schedule.decode(encode_token([3, decode_token(Schedule().encode())])), "repeats a whole run"),
    ],
)
def test_misuse_names_the_thing_and_the_remedy(use: Any, why: str) -> None:
    sim = Simulation(start_s=5)
    sim.add(Ping, "a")
    with pytest.raises(UsageError, match=why):
        use(sim)


def test_a_client_cannot_await_a_future_of_a_real_loop() -> None:
    async def client(future: asyncio.Future[None]) -> None:
        await future

    async def cell() -> None:
        sim = Simulation()
        sim.spawn(client, asyncio.get_running_loop().create_future())
        with pytest.raises(RuntimeError, match="attached to a different loop"):
            sim.settle()

    asyncio.run(cell())


def test_a_node_may_come_later() -> None:
    sim = Simulation(allow="undeliverable")
    a = sim.add(Ping, "a")
    a.put.insert(("b", "too early"))
    sim.settle()
    sim.at(3.0, lambda: sim.add(Ping, "b"))
    sim.at(4.0, lambda: a.put.insert(("b", "in time")))
    sim.settle()
    assert [row.text for row in sim["b"].got] == ["in time"]


# --- what must hold ---------------------------------------------------------------------------------------------


def test_always_names_what_does_not_hold() -> None:
    sim = Simulation()
    b = sim.add(Ping, "b")

    @sim.always
    def at_most_one() -> list[object]:
        return list(b.got)[1:]

    a = sim.add(Ping, "a")
    a.put.insert(("b", "x"))
    sim.settle()
    a.put.insert(("b", "y"))
    with pytest.raises(ClusterViolation, match="at_most_one does not hold"):
        sim.settle()


ROWS = [("x",)]


NOTHING = [None, True, [], (), {}, iter([]), (row for row in ()), map(str, ())]


@pytest.mark.parametrize("answer", NOTHING, ids=lambda answer: type(answer).__name__)
def test_a_check_passes_by_none_true_or_no_rows(answer: object) -> None:
    sim = Simulation()
    sim.always(lambda: answer)
    sim.add(Ping, "a")
    sim.settle()


@pytest.mark.parametrize("answer", [False, ROWS, iter(ROWS), (row for row in ROWS), {"x"}], ids=lambda answer: type(answer).__name__)
def test_a_check_fails_by_false_or_rows_also_from_a_generator(answer: object) -> None:
    sim = Simulation()
    sim.always(lambda: answer, "it")
    sim.add(Ping, "a")
    with pytest.raises(ClusterViolation, match="it does not hold") as caught:
        sim.settle()
    assert caught.value.found is False if answer is False else list(caught.value.found)


def test_a_collection_of_a_node_is_rows() -> None:
    sim = Simulation()
    b = sim.add(Ping, "b")
    sim.always(lambda: b.got, "silence")
    a = sim.add(Ping, "a")
    sim.settle()
    a.put.insert(("b", "x"))
    with pytest.raises(ClusterViolation, match="silence does not hold"):
        sim.settle()


@pytest.mark.parametrize("answer", [0, 1, "", "late", 0.0, b"", object, len], ids=repr)
def test_a_check_with_another_answer_is_refused(answer: object) -> None:
    sim = Simulation()
    sim.always(lambda: answer, "few")
    sim.add(Ping, "a")
    with pytest.raises(UsageError, match="few returned ") as caught:
        sim.settle()
    assert caught.value.hint == "return True or False, or the rows that must not be there"


LOST = [
    ("len(a.got) < 2", "return len(a.got) < 2"),
    ("size = len(a.got); size < 2", "return size < 2"),
    ("a.up and len(a.got) < 2", "return a.up and len(a.got) < 2"),
    ("not a.got", "return not a.got"),
    ("all([row.n < 2 for row in a.got])", "return all([row.n < 2 for row in a.got])"),
    ("if a.up: len(a.got) < 2", "return len(a.got) < 2"),
    ("for one in a: len(one.got) < 2", "assert len(one.got) < 2"),
]
"""Bodies of checks, and what to write."""


@pytest.mark.parametrize(("body", "remedy"), LOST, ids=[body for body, _ in LOST])
def test_a_check_that_compares_and_returns_nothing_is_refused(body: str, remedy: str) -> None:
    few = exec_source(f"def few():\n    {body}\n", {"a": None})["few"]
    with pytest.raises(UsageError, match="few returns nothing, so it would always pass") as caught:
        Simulation().always(few)
    assert caught.value.hint == f"write {remedy}"


TAKEN = ["return len(a.got) < 2", "assert len(a.got) < 2", "1 in seen or seen.append(1)", "seen.append(1)", "yield 1 < 2", "pass"]


@pytest.mark.parametrize("body", TAKEN)
def test_a_check_that_returns_asserts_or_notes_something_is_taken(body: str) -> None:
    Simulation(allow="no ticks").always(exec_source(f"def check():\n    {body}\n", {"seen": []})["check"])


def test_methods_are_looked_at_and_functions_without_source_are_taken() -> None:
    observer = exec_source("class Observer:\n    def few(self):\n        len(self.seen) < 2\n")["Observer"]
    with pytest.raises(UsageError, match="few returns nothing"):
        Simulation().always(observer().few)
    namespace: dict[str, Any] = {}
    exec("def few():\n    1 < 2", namespace)
    Simulation(allow="no ticks").always(namespace["few"])
    Simulation(allow="no ticks").always(list)


def test_an_invariant_of_a_node_and_a_message_that_raises_end_the_run() -> None:
    sim = Simulation()
    sim.add(Fragile, "a")
    b = sim.add(Fragile, "b")
    b.driver.outbox.add("ask", [("a", 500)])
    b.driver.wake()
    with pytest.raises(InvariantViolation, match="small"):
        sim.settle()

    for allowed in ("fail", "allow"):
        sim = Simulation(dead_letters=allowed)  # type: ignore[arg-type]
        a, b = sim.add(Fragile, "a"), sim.add(Fragile, "b")
        b.driver.outbox.add("ask", [("a", 0), ("a", 3)])
        b.driver.wake()
        if allowed == "fail":
            with pytest.raises(DeadLetter, match="ZeroDivisionError"):
                sim.settle()
        else:
            sim.settle()
            assert [row.x for row in a.held] == [3]


def test_sometimes_counts_what_is_so_and_calls_functions() -> None:
    sim = Simulation()
    assert sim.sometimes("said")
    assert not sim.sometimes("not yet", [])
    assert not sim.sometimes("not yet", lambda: False)
    assert sim.sometimes("asked", lambda: True)
    assert sim.reached == {"said": 1, "not yet": 0, "asked": 1}
    assert sim.sometimes("not yet")


# --- clients ----------------------------------------------------------------------------------------------------


def test_clients_are_coroutines_in_virtual_time() -> None:
    sim = Simulation()
    sim.add(Service, "server")
    client = sim.add(Service, "client")
    found = []

    async def ask(first: int) -> int:
        total = 0
        for no in range(3):
            row = await client.call("request", ("server", "client", first + no, no), reply="reply")
            total += row.y
            await sim.sleep(10)
        return total

    async def both() -> None:
        tasks = [sim.spawn(ask, 0), sim.spawn(ask, 10)]
        found.extend([await task for task in tasks])

    sim.spawn(both())
    sim.settle()
    assert found == [5, 5]
    assert sim.now == pytest.approx(30.006)
    assert "prints 'square of 2'" in str(sim.trace)


def test_a_call_that_is_not_answered_fails_in_virtual_time() -> None:
    sim = Simulation(allow="undeliverable")
    client = sim.add(Service, "client")
    lost = client.call("request", ("nobody", "client", 1, 2), reply="reply", timeout_s=7)
    with pytest.raises(UsageError, match="there is no answer yet"):
        lost.result()
    sim.run(for_s=10)
    with pytest.raises(CallTimeout, match="within 7 s"):
        lost.result()
    cut = client.call("request", ("nobody", "client", 2, 2), reply="reply")
    client.crash()
    with pytest.raises(NodeStopped, match="client went down"):
        cut.result()
    with pytest.raises(NodeStopped, match="client is down"):
        client.call("request", ("nobody", "client", 3, 2), reply="reply")


def test_a_call_that_is_not_answered_shows_what_came_in_its_place() -> None:
    sim = Simulation(allow="undeliverable")
    client = sim.add(Service, "client")
    lost = client.call("request", ("nobody", "client", 1, 2), reply="reply", timeout_s=7)
    client.reply.insert(("client", 2, 4))
    sim.run(for_s=10)
    with pytest.raises(CallTimeout, match=r"instead came \('client', 2, 4\), whose no is 2, not 1") as caught:
        lost.result()
    assert "copy client, no unchanged" in str(caught.value.hint)
    later = client.call("request", ("nobody", "client", 3, 2), reply="reply")
    sim.run(for_s=20)
    with pytest.raises(CallTimeout) as caught:
        later.result()
    assert "instead came" not in str(caught.value), "that was before the call"


def test_an_error_in_a_client_fails_the_run_unless_somebody_awaits_it() -> None:
    async def fails() -> None:
        raise ValueError("in the client")

    sim = Simulation()
    sim.spawn(fails)
    with pytest.raises(ValueError, match="in the client"):
        sim.settle()

    async def caught() -> str:
        try:
            await sim.spawn(fails)
        except ValueError as error:
            return str(error)
        return ""

    task = sim.spawn(caught)
    sim.settle()
    assert task.result() == "in the client"


# --- one seed, one run ------------------------------------------------------------------------------------------


def campaign(seed: int, schedule: Schedule | None = None) -> Simulation:
    """A run in which everything may go wrong."""
    faults = Faults.mix(crashes=2, corrupt=0.05, skew_s=0.1, drift=0.01, disk_errors=1, forever=0.1, rot=0.1)
    sim = Simulation(seed, faults=faults, schedule=schedule, order="pct" if seed % 2 else "latency", allow="undeliverable")
    nodes = [sim.add(kind, name) for kind, name in ((Journal, "a"), (Journal, "b"), (Broadcast, "c"), (Ping, "d"))]
    for number in sim.operations(12, lambda number: number):
        node = sim.choose(nodes)
        if node.up:
            node.put.insert(("b", f"{number}") if node.address == "d" else (f"item {number} {sim.integer(0, 9)}",))
        sim.run(for_s=0.05)
    sim.run(for_s=5)
    return sim


@pytest.mark.slow
@pytest.mark.campaign(size=12)
def test_a_schedule_repeats_the_run_exactly(seeds: Seeds) -> None:
    kinds: set[str] = set()
    for seed in seeds:
        drawn = campaign(seed)
        again = campaign(seed, Schedule.decode(drawn.schedule.encode()))
        assert again.trace.difference(drawn.trace) is None
        assert set(again.schedule.words()) == set(drawn.schedule.words())
        kinds |= {one.kind for one in drawn.schedule.decisions}
    if seeds.are_fixed:
        assert kinds >= {"drop", "duplicate", "delay", "corrupt", "link", "partition", "crash", "pause", "skew", "drift", "disk", "draw"}


def test_without_decisions_nothing_goes_wrong() -> None:
    calm = campaign(5, Schedule())
    assert calm.counts == {}
    assert len(calm.schedule) == 0


@pytest.mark.slow
def test_runs_are_the_same_on_every_python_and_for_every_hash_seed() -> None:
    # They change with what is drawn and how a trace is written, and then on all Pythons. Each run of the tests has another hash seed.
    assert [campaign(seed).trace.digest[:12] for seed in range(6)] == [
        "18501cb1d227",
        "4f1b9197e0df",
        "f95c3fd68ce4",
        "c66989e3a348",
        "ab76c810cc00",
        "47f25abe4160",
    ]


@pytest.mark.parametrize("first_crash", ["by hand", "by a schedule"])
@pytest.mark.parametrize("down_s", [None, 5.0])
def test_the_end_of_an_earlier_outage_does_not_end_a_crash_by_hand(first_crash: str, down_s: float | None) -> None:
    crash = Decision("crash", ("a", "tick", 1), [2.0, "crash"])
    sim = Simulation(schedule=Schedule((crash,) if first_crash == "by a schedule" else ()))
    node = sim.add(Beat, "a")
    sim.run(until=0.5)
    if first_crash == "by hand":
        node.crash(down_s=2.0)
    assert not node.up
    sim.calm()
    node.crash(down_s=down_s)
    sim.run(until=5)
    assert not node.up
    sim.run(until=6)
    assert node.up == (down_s is not None)

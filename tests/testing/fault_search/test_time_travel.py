"""Time travel: the tables of any tick, and runs that go otherwise from a moment on."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.errors import ClusterViolation, UsageError
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.testing import random_faults
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.fault_search.time_travel import at, before, changed, fork
from tests.sim.programs import Journal, Ping


def pings(sim: Simulation) -> None:
    """Three messages from a to b, one a second."""
    a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
    for number in range(3):
        a.put.insert(("b", f"m{number}"))
        sim.run(for_s=1.0)
    texts = {row.text for row in b.got} if b.up else set()
    if len(texts) < 2:
        raise AssertionError(f"only {sorted(texts)}")


def settling(sim: Simulation) -> None:
    """Ends when nothing is left to happen."""
    sim.add(Ping, "a").put.insert(("b", "m"))
    sim.add(Ping, "b")
    sim.settle()


def sends(sim: Simulation) -> list[tuple[str, float]]:
    return [(one.kind, one.time) for one in sim.trace.events if one.kind in ("send", "drop")]


# --- tables of a tick ---------------------------------------------------------------------------------------------


def test_tables_are_as_they_were() -> None:
    sim = Simulation()
    pings(sim)
    last = sim["b"].step
    assert at(sim, "b")["got"] == tuple(sorted(tuple(row) for row in sim["b"].got))
    steps = [at(sim, "b", step)["got"] for step in range(last + 1)]
    assert [len(rows) for rows in steps] == [0, *sorted(len(rows) for rows in steps[1:])]
    assert [text for _, text, _ in steps[-2]] == ["m0", "m1"]
    assert at(sim, "b", time=1.5)["got"] == steps[-2]
    assert at(sim, "b", time=0.0)["got"] == ()
    found = changed(sim, "b", last - 1, last)
    assert [(one.how, one.row[1]) for one in found.changes["got"]] == [("+", "m2")]
    assert f"b, tick {last} at" in str(found)


def test_after_a_restart_the_store_is_what_there_was_before_the_first_tick() -> None:
    sim = Simulation(allow="undeliverable")
    a = sim.add(Journal, "a")
    a.put.insert("x")
    sim.run(for_s=1.0)
    a.restart()
    a.put.insert("y")
    sim.run(for_s=1.0)
    assert at(sim, "a", 0)["kept"] == (("x",),)
    assert at(sim, "a")["kept"] == (("x",), ("y",))
    assert at(sim, "a")["seen"] == (("y",),)
    assert at(sim, "a", incarnation=1)["seen"] == (("x",),)
    assert at(sim, "a", time=0.5)["seen"] == (("x",),)
    assert "incarnation 2" in at(sim, "a").title


# --- forks --------------------------------------------------------------------------------------------------------

DROP_SECOND = Decision("drop", ("a", "b", 2), True)
DROP_THIRD = Decision("drop", ("a", "b", 3), True)


def test_a_fork_is_the_same_up_to_the_moment() -> None:
    run = run_once(pings, schedule=Schedule((Decision("drop", ("a", "b", 1), True),)))
    forked = fork(pings, run, 1.5, [DROP_THIRD])
    assert not run.failed
    assert forked.failed
    assert "only ['m1']" in str(forked.error)
    before = [str(one) for one in run.sim.trace.events if one.time < 1.5]
    assert before == [str(one) for one in forked.sim.trace.events if one.time < 1.5]
    assert len(before) > 5


def test_without_changes_nothing_goes_wrong_any_more_and_a_tick_may_send_otherwise() -> None:
    run = run_once(pings, schedule=Schedule((DROP_SECOND, DROP_THIRD)))
    assert (run.failed, fork(pings, run, 1.5).failed, fork(pings, run, 1.5, keep=True).failed) == (True, False, True)
    lost = next(one for one in run.sim.trace.events if one.kind == "drop")
    forked = fork(pings, run, ("a", lost.step), [DROP_THIRD])
    assert [time for kind, time in sends(forked.sim) if kind == "drop"] == [pytest.approx(2.0)]
    assert not forked.failed


def test_a_tick_of_a_later_incarnation_is_meant_where_it_is_said() -> None:
    def test(sim: Simulation) -> None:
        pings(sim)
        sim["b"].restart()
        pings_on(sim)

    def pings_on(sim: Simulation) -> None:
        sim["a"].put.insert(("b", "m9"))
        sim.run(for_s=1.0)

    run = run_once(test)
    times: list[float] = []
    for moment in (("b", 2), ("b", 2, 2)):
        fork(test, run, moment, then=lambda sim: times.append(sim.now))
    assert times[0] < 3.0 <= times[1]


@pytest.mark.parametrize("test", [pings, random_faults(runs=1)(pings)], ids=["plain", "decorated"])
def test_faults_by_hand_from_a_moment_on(test: Callable[[Simulation], None]) -> None:
    run = run_once(test)
    forked = fork(test, run, 0.5, then=lambda sim: sim.partition("a", "b"))
    assert "only ['m0']" in str(forked.error)
    assert "only ['m0']" in str(fork(test, run, ("a", 2), [DROP_SECOND, DROP_THIRD]).error)
    crashed = fork(test, run, ("b", 1), then=lambda sim: sim["b"].crash(down_s=0.5))
    assert sum(one.kind == "restart" for one in crashed.sim.trace.events) == 1


class Busy(Bloom):
    """Ticks for input, timers, messages, and what is pending; some of them reach the disk together."""

    put = interface.input("to, text")
    say = channel("@to, text")
    beat = periodic(1.0)
    kept = table("text", durable=True)
    noted = table("text")
    beaten = table("time: float")

    @rule
    def go(self) -> None:
        self.say < ~((p.to, p.text) for p in self.put)
        self.kept < +((s.text,) for s in self.say)
        self.noted < +((k.text,) for k in self.kept)
        self.beaten <= ((self.now,) for b in self.beat)


def busy(sim: Simulation) -> None:
    a, b = sim.add(Busy, "a"), sim.add(Busy, "b")
    a.put.insert(("b", "first"))
    sim.run(until=1.0)
    for node in (a, b):
        if node.up:
            node.put.insert(("b" if node is a else "a", "when the timer fires"))
    sim.run(until=1.5)
    if b.up:
        b.crash(down_s=0.5)
    sim.run(until=2.5)
    late = sim.add(Busy, "late")
    late.put.insert(("a", "late"))
    sim.run(until=3.5)


@pytest.mark.slow
def test_before_a_tick_is_before_it_whatever_makes_the_tick() -> None:
    run = run_once(busy)
    assert not run.failed
    events = run.sim.trace.events
    ticks = [one for one in events if one.kind == "tick"]
    assert len({(one.node, one.incarnation) for one in ticks}) == 4
    moments = [before(run.sim, one.node, one.step, one.incarnation) for one in ticks]
    assert {one.step - moment.step for one, moment in zip(ticks, moments, strict=True)} >= {0, 1}, "some reach the disk together"
    for tick, moment in zip(ticks, moments, strict=True):
        done: list[int] = []

        def then(sim: Simulation, node: str = tick.node, done: list[int] = done) -> None:
            done.append(len(sim.trace))
            sim[node].crash()

        after = fork(busy, run, moment, keep=True, then=then).sim.trace.events
        [length] = done
        assert list(map(str, after[:length])) == list(map(str, events[:length]))
        assert (after[length].kind, after[length].node) == ("crash", tick.node)
        steps = [one.step for one in after if one.kind == "tick" and (one.node, one.incarnation) == (tick.node, tick.incarnation)]
        assert steps == [*range(1, moment.step)]


def test_who_is_cut_off_before_a_tick_does_not_get_the_message_that_makes_it() -> None:
    run = run_once(pings)
    cut = fork(pings, run, before(run.sim, "b", 3), then=lambda sim: sim.partition("b"))
    assert "only ['m0']" in str(cut.error)


def test_a_random_run_can_be_forked_and_its_draws_stay() -> None:
    drawn: list[list[int]] = []

    def test(sim: Simulation) -> None:
        drawn.append([sim.integer(0, 1_000)])
        pings(sim)
        drawn[-1].append(sim.integer(0, 1_000))

    run = next(
        one for one in (run_once(test, seed=seed, faults=Faults.mix(drop=0.5, crashes=0)) for seed in range(50)) if one.counts["drop"]
    )
    first = next(time for kind, time in sends(run.sim) if kind == "drop")
    drawn[:] = [drawn[-1]]
    calm = fork(test, run, first)
    assert calm.counts["drop"] == 0
    assert drawn[-1] == drawn[0]


def test_partitions_that_begin_later_are_not_kept() -> None:
    early = Decision("partition", (0,), [0.5, 0.9, ["a"], ["b"], False])
    late = Decision("partition", (1,), [1.5, None, ["a"], ["b"], False])
    run = run_once(pings, schedule=Schedule((early, late)))
    assert fork(pings, run, 1.2).schedule.decisions == (early,)
    assert fork(pings, run, 1.2, keep=True).schedule.decisions == (early, late)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ask", "why"),
    [
        (lambda run: fork(pings, run, 99.0), "did not reach 99 s"),
        (lambda run: fork(pings, run, ("b", 77)), "did not reach tick 77 of b"),
        (lambda run: fork(pings, run, ("a", 9, 2)), "did not reach tick 9 of a, incarnation 2"),
        (lambda run: fork(pings, run, 1.5, [Decision("duplicate", ("a", "b", 1), 0.2)]), r"this was decided before 1\.5 s"),
        (lambda run: fork(settling, run_once(settling), 5.0), "did not reach 5 s"),
        (lambda run: before(run.sim, "b", 77), "did not reach tick 77 of b"),
        (lambda run: at(run.sim, "z"), "no node 'z'"),
        (lambda run: at(run.sim, "b", 99), "'b' has no tick 99 in incarnation 1"),
        (lambda run: at(run.sim, "b", 1, 7), "'b' has no tick 1 in incarnation 7"),
    ],
)
def test_what_there_was_not_is_said(ask: Any, why: str) -> None:
    with pytest.raises(UsageError, match=why):
        ask(run_once(pings, schedule=Schedule((Decision("duplicate", ("a", "b", 1), 0.1),))))


def test_a_run_that_failed_can_be_forked_before_its_failure() -> None:
    def test(sim: Simulation) -> None:
        sim.always(lambda: sim.now < 1.5, "time stands still")
        pings(sim)

    run = run_once(test)
    assert isinstance(run.error, ClusterViolation)
    assert [str(one) for one in fork(test, run, 1.0, keep=True).sim.trace.events] == [str(one) for one in run.sim.trace.events]


def test_a_time_comes_before_all_that_is_due_then() -> None:
    run = run_once(busy)
    crashed = fork(busy, run, 1.0, then=lambda sim: sim["a"].crash())
    assert next(one.kind for one in crashed.sim.trace.events if one.time == 1.0) == "crash"

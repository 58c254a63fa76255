"""asyncio in the simulator, where it could go wrong silently: orders, hidden errors, unreached checks, and the end of a run."""

import asyncio
import gc
import subprocess
import sys
import warnings

import anyio
import pytest

from bloompy.base.running_test import running
from bloompy.errors import CallTimeout, NodeStopped, NothingChecked, SimulationError
from bloompy.sim import Faults, Simulation
from bloompy.sim.vacuity.evidence import note_check
from bloompy.testing import random_faults
from bloompy.testing.fault_search.running import run_once
from bloompy_paxos import replicated
from tests.sim.coroutines.test_asyncio import STARTS, Echo, as_callback, as_main, fail, in_a_forgotten_task, outcome_of, unraisable  # noqa: F401


def ask(node, no, to="server"):
    return node.call("ask", (to, node.address, no, "x"), reply="answer", timeout_s=1)


# --- order ------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("container", [list, iter])
@pytest.mark.parametrize("start", STARTS)
def test_as_completed_starts_its_coroutines_in_their_order(start, container):
    started = []

    async def step(number):
        started.append(number)

    async def work():
        for result in asyncio.as_completed(container([step(number) for number in range(30)])):
            await result

    assert (outcome_of(start, work).error, started) == (None, list(range(30)))


@pytest.mark.slow
def test_a_client_can_run_the_simulation_while_others_go_on():
    sim = Simulation()
    group = sim.add(replicated(Echo), "group")

    async def find_leader():
        task = asyncio.current_task()
        return group.leader.leads and asyncio.current_task() is task

    async def sleep():
        await sim.sleep(0.001)
        return sim.now

    clients = [sim.spawn(find_leader), sim.spawn(sleep)]
    sim.settle()
    assert [client.result() for client in clients] == [True, 0.001]


def test_the_checks_of_a_client_add_up_over_the_whole_script():
    async def client():
        for applied in (0, 1):
            note_check("the checker", applied=applied, missing="it saw nothing", hint="wait")
        return "finished"

    sim = Simulation()
    task = sim.spawn(client)
    sim.settle()
    assert task.result() == "finished"


# --- errors that must not stay hidden ---------------------------------------------------------------------------


@pytest.mark.parametrize(("error", "counts"), [(KeyError("planted"), True), (CallTimeout("planted"), False)])
@pytest.mark.parametrize("end", ["crash", "close"])
def test_a_later_crash_or_close_does_not_hide_the_error_of_a_task(end, error, counts):
    def test(sim):
        as_main(sim, lambda: in_a_forgotten_task(error))
        sim.run(until=1)
        (sim["a"].crash if end == "crash" else sim.close)()

    assert run_once(test).error is (error if counts else None)


@pytest.mark.parametrize("kind", [KeyError, AssertionError])
def test_a_task_factory_does_not_hide_errors(kind):
    error = kind("planted")

    async def work():
        asyncio.get_running_loop().set_task_factory(lambda loop, coroutine, **options: asyncio.Task(coroutine, loop=loop, **options))
        await in_a_forgotten_task(error)

    assert outcome_of(as_main, work).error is error


def test_a_crashed_main_does_not_count_as_awaiting_a_client():
    async def client():
        await asyncio.sleep(2)
        raise KeyError("planted")

    def test(sim):
        async def main(node):
            await sim.spawn(client)

        sim.at(1, sim.add(Echo, "a", main=main).crash)
        sim.run(until=3)

    assert isinstance(run_once(test).error, KeyError)


def test_a_plain_callback_can_start_a_task_and_fail_a_check():
    error = AssertionError("planted")

    def check():
        raise error

    assert outcome_of(as_callback, check).error is error
    assert isinstance(outcome_of(as_callback, lambda: asyncio.create_task(fail(KeyError()))).error, KeyError)


@pytest.mark.parametrize("end", [Simulation.close, lambda sim: None], ids=["closed", "dropped"])
def test_a_script_logs_the_error_of_a_task_once(end, caplog):
    gc.collect()
    caplog.clear()
    with running(None):
        sim = Simulation()
    as_main(sim, lambda: in_a_forgotten_task(KeyError("planted")))
    sim.run(until=1)
    end(sim)
    del sim
    gc.collect()
    assert [record.exc_info[0] for record in caplog.records] == [KeyError]


async def check_too_late():
    await asyncio.sleep(100)
    assert asyncio.get_running_loop().time() < 0


async def check_too_late_in_a_group():
    async with asyncio.TaskGroup() as group:
        group.create_task(check_too_late())


@pytest.mark.parametrize("start", STARTS)
@pytest.mark.parametrize("work", [check_too_late, check_too_late_in_a_group])
def test_a_check_that_no_run_reaches_fails_the_test(start, work):
    @random_faults(runs=2)
    def test(sim):
        start(sim, work)
        sim.run(until=2)

    with pytest.raises(NothingChecked, match=r"check_too_late .* still waited in line \d+ .* never ran"):
        test()


def test_tasks_that_have_just_ended_or_check_nothing_are_not_reported():
    async def idle():
        await asyncio.sleep(100)
        await asyncio.sleep(100)

    @random_faults(runs=1, faults=Faults())
    def test(sim):
        finished = []

        async def finish(cancelled):
            assert cancelled.cancel()
            finished.append(True)

        async def main(node):
            tasks = [asyncio.create_task(idle()), asyncio.create_task(check_too_late())]
            await asyncio.sleep(1)
            tasks.append(asyncio.create_task(finish(tasks[1])))

        sim.add(Echo, "a", main=main)
        sim.run_until(lambda: bool(finished))

    test()


def test_hints_for_shared_events_and_for_polling(monkeypatch):
    event = asyncio.Event()

    async def poll():
        while True:
            await asyncio.sleep(0)

    sim = Simulation()
    for name in "ab":
        sim.add(Echo, name, main=lambda node: event.wait())
    with pytest.raises(RuntimeError) as raised:
        sim.settle()
    sim.close()
    assert "its own event loop" in raised.value.__notes__[0]
    monkeypatch.setattr("bloompy.sim.core.event_loop._MAX_EVENTS_AT_ONE_TIME", 100)
    error = outcome_of(as_main, poll).error
    assert isinstance(error, SimulationError)
    assert "sleep(0)" in str(error.__notes__)


# --- the end of a run -------------------------------------------------------------------------------------------


async def release_by_send(node):
    node.send("ask", ("server", node.address, 0, "x"))


async def release_by_call(node):
    await ask(node, 0)


async def release_by_row(node):
    node.program.seen.delete(len(node.program.seen))


async def release_in_a_task(node):
    await asyncio.wait_for(asyncio.shield(ask(node, 0)), 1)


async def release_in_a_scope(node):
    with anyio.CancelScope(shield=True):
        await ask(node, 0)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["none", "crash", "restart"])
@pytest.mark.parametrize("release", [release_by_send, release_by_call, release_by_row, release_in_a_task, release_in_a_scope])
def test_a_retry_loop_with_a_cleanup_ends_with_the_run(release, fault, unraisable):  # noqa: F811
    retries = []

    async def main(node):
        while len(retries) < 100:
            try:
                try:
                    with anyio.fail_after(1000):
                        await asyncio.sleep(100)
                finally:
                    await release(node)
            except Exception as error:
                retries.append(error)

    def test(sim):
        node = sim.add(Echo, "a", main=main)
        sim.run(until=1)
        if fault != "none":
            getattr(node, fault)()

    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        assert run_once(test).error is None
        gc.collect()
    assert (retries, unraisable, warned) == ([], [], [])


SCRIPT = """
import asyncio
from bloompy import Bloom, table
from bloompy.sim import Simulation

class Empty(Bloom):
    seen = table("what")

async def tidy(node):
    try:
        await asyncio.sleep(100)
    finally:
        await asyncio.sleep(1)

async def stubborn(node):
    while True:
        try:
            await asyncio.sleep(100)
        except BaseException:
            pass

def simulate(*mains):
    sim = Simulation()
    for main in mains:
        sim.add(Empty, main.__name__, main=main)
    sim.run(until=1)
    return sim

simulate(tidy, stubborn).close()
kept = simulate(tidy, stubborn)
"""


@pytest.mark.slow
def test_a_script_ends_whatever_its_coroutines_catch(tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT)
    ended = subprocess.run([sys.executable, tmp_path / "script.py"], capture_output=True, text=True, check=True, timeout=60)
    assert set(ended.stderr.splitlines()) == {"stubborn cannot be ended, because it catches BaseException in a loop; write `except Exception`"}


# --- groups, and why --------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_the_collection_of_a_restarted_replica_is_stale():
    replica = Simulation().add(replicated(Echo), "group").leader
    seen = replica.seen
    replica.restart()
    with pytest.raises(NodeStopped, match=f"stale: {replica.address} has restarted"):
        seen.rows()
    assert replica.seen.rows() == set()


def test_why_names_the_line_that_sent_a_message():
    lines = {}

    async def work(node):
        node.send("ask", ("server", "a", 1, "x"))
        lines[1] = sys._getframe().f_lineno - 1
        await asyncio.gather(node.call("ask", ("server", "a", 2, "x"), reply="answer"))
        lines[2] = sys._getframe().f_lineno - 1

    sim = Simulation()
    sim.add(Echo, "server")
    sim.add(Echo, "a", main=work).call("ask", ("server", "a", 3, "x"), reply="answer")
    sim.settle()
    for no, line in lines.items():
        assert f"sent by a at 0 s, in work, test_asyncio_edges.py:{line}" in str(sim.why("server", "ask", ("server", "a", no, "x")))
    assert "not by a rule" in str(sim.why("server", "ask", ("server", "a", 3, "x")))

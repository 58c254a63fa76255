"""asyncio in the simulator: the `main` of a node, clients, and callbacks that are coroutines."""

import asyncio
import gc
import os
import sqlite3
import subprocess
import sys
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from random import Random

import anyio
import pytest

from bloompy import Bloom, Node, channel, param, row, rule, table
from bloompy.errors import CallTimeout, DoubtfulTest, NodeStopped, SimulationError, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.sim.tasks import Answer
from bloompy.stages import partitioned
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.model_checker import Model
from tests.pooled_simulations import close_simulations, simulation


@pytest.fixture
def sim():
    """Replaces the plugin's fixture, because this file also runs with Pythons in which bloompy is not installed."""
    with closing(Simulation()) as simulation:
        yield simulation


@pytest.fixture
def unraisable(monkeypatch):
    """The errors that Python could not raise, as when it closes a coroutine. Earlier tests may have left garbage, which goes first."""
    gc.collect()
    errors = []
    monkeypatch.setattr(sys, "unraisablehook", lambda report: errors.append(report.exc_value))
    return errors


class Echo(Bloom):
    ask = channel("@to, client, no -> text")
    answer = channel("@client, no -> text")
    seen = table("what")

    @rule
    def reply(self):
        self.answer <~ (row(a, text=a.text.upper()) for a in self.ask)


def now():
    return asyncio.get_running_loop().time()


async def everything(node, server):
    """Use what a worker would use of asyncio and of its node, and return what happened."""
    log = []
    answers = asyncio.Queue()
    node.program.answer.on_insert(answers.put)
    node.program.seen.on_insert(lambda new: asyncio.get_running_loop().call_soon(log.append, new.what))
    async with asyncio.TaskGroup() as group:
        calls = [group.create_task(node.call("ask", (server, node.address, no, "a"), reply="answer")) for no in range(3)]
    log.append([call.result().no for call in calls])
    node.send("ask", (server, node.address, 3, "b"))
    log.append(sorted([(await answers.get()).text for _ in range(4)]))
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.01):
            await asyncio.Event().wait()
    with anyio.move_on_after(0.01) as scope:
        await anyio.sleep_forever()
    log.append(scope.cancelled_caught)
    node.program.seen.insert("inserted")
    while log[-1] != "inserted":
        await asyncio.sleep(0.001)
    log.append({tuple(found) for found in await node.ask("seen", what="inserted")})
    return log


EVERYTHING = [[0, 1, 2], ["A", "A", "A", "B"], True, "inserted", {("inserted",)}]


def simulate_everything():
    sim = Simulation()
    sim.add(Echo, "server")
    ann = sim.add(Echo, "ann", main=partial(everything, server="server"))
    sim.run_until(ann.main.done)
    return ann.main.result()


def test_the_same_coroutine_runs_on_a_real_and_a_simulated_node():
    async def on_real_nodes():
        async with Node(Echo(), "127.0.0.1:0") as server, Node(Echo(), "127.0.0.1:0") as ann:
            return await everything(ann, server.address)

    assert simulate_everything() == asyncio.run(on_real_nodes()) == EVERYTHING


def test_a_simulation_runs_inside_a_real_task():
    async def cell():
        task = asyncio.current_task()
        result = simulate_everything()
        await asyncio.sleep(0)
        assert asyncio.current_task() is task
        return result

    assert asyncio.run(cell()) == EVERYTHING


def test_a_client_uses_asyncio_and_settle_waits_for_it(sim):
    async def client(node):
        async with asyncio.TaskGroup() as group:
            call = group.create_task(node.call("ask", ("a", "a", 1, "x"), reply="answer"))
        slept = await asyncio.gather(sim.sleep(1), asyncio.sleep(2, "two"), sim.spawn(asyncio.sleep(3, "three")))
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(asyncio.sleep(float("inf")), 1)
        return call.result().text, slept

    task = sim.spawn(client, sim.add(Echo, "a"))
    sim.settle()
    assert (task.result(), sim.now) == (("X", [None, "two", "three"]), 4)


# --- faults -----------------------------------------------------------------------------------------------------


def test_a_main_pauses_and_drifts_with_its_node_but_does_not_jump(sim):
    woke = []

    async def main(node):
        while True:
            await asyncio.sleep(1)
            woke.append((sim.now, now()))

    node = sim.add(Echo, "a", main=main)
    node.drift(2)
    sim.at(0.7, lambda: node.pause(1.3))
    sim.at(2.1, lambda: node.skew(-100))
    sim.run(until=3)
    assert woke == [pytest.approx(times) for times in [(0.5, 1), (2, 4), (2.5, 5), (3, 6)]]


@pytest.mark.parametrize("waits_at", ["entry", "exit", "error"])
def test_a_task_that_waits_inside_context_managers_ends_in_its_own_loop(sim, unraisable, waits_at):
    log = []

    async def wait(place):
        if place == waits_at:
            with anyio.move_on_after(100):
                try:
                    await asyncio.sleep(50)
                finally:
                    log.append(asyncio.current_task().get_name())

    @asynccontextmanager
    async def inner():
        await wait("entry")
        try:
            yield
        except KeyError:
            await wait("error")
        await wait("exit")

    @asynccontextmanager
    async def outer():
        async with inner():
            yield

    async def client():
        async with outer():
            if waits_at == "error":
                raise KeyError

    sim.spawn(client())
    sim.run(for_s=1)
    sim.close()
    assert log == ["client"]
    gc.collect()
    assert unraisable == []


def test_a_crash_runs_no_finally_and_a_restart_begins_again(unraisable):
    log = []

    @asynccontextmanager
    async def held(name):
        try:
            yield
        finally:
            log.append(f"released {name}")
            await asyncio.sleep(1)

    async def child(node):
        async with held("by the child"):
            await node.call("ask", ("b", "a", 1, "x"), reply="answer", timeout_s=100)

    async def main(node):
        log.append(node.incarnation)
        async with held("by main"), asyncio.TaskGroup() as group:
            group.create_task(child(node))
            await asyncio.sleep(100)

    def test(sim):
        sim.add(Echo, "b").crash()
        node = sim.add(Echo, "a", main=main)
        sim.at(1, partial(node.crash, down_s=1))
        sim.run(until=5)
        gc.collect()
        assert log == [1, 2]

    outcome = run_once(test)
    assert outcome.error is None
    assert sorted(log[2:]) == ["released by main"] * 2 + ["released by the child"] * 2
    assert "GeneratorExit" not in str(outcome.sim.trace)
    del outcome
    gc.collect()
    assert unraisable == []


def test_a_script_that_never_closes_its_simulation_is_quiet(caplog, unraisable):
    async def main(node):
        async with asyncio.timeout(50), asyncio.TaskGroup() as group:
            group.create_task(asyncio.sleep(100))
            await asyncio.sleep(100)

    sim = Simulation()
    sim.add(Echo, "a", main=main)
    sim.run(until=1)
    del sim
    gc.collect()
    assert (caplog.text, unraisable) == ("", [])


def test_what_was_taken_before_a_restart_is_stale(sim):
    handles = []

    async def main(node):
        handles.append(node)

    node = sim.add(Echo, "a", main=main)
    seen = node.seen
    sim.settle()
    node.restart()
    for use in (seen.rows, partial(seen.insert, 1), partial(seen.on_insert, print), partial(len, seen)):
        with pytest.raises(NodeStopped, match="stale: a has restarted"):
            use()
    with pytest.raises(NodeStopped, match="a went down"):
        handles[0].send("ask", ("a", "a", 1, "x"))
    node.seen.insert(2)
    sim.settle()
    assert node.seen.rows() == {(2,)}


# --- errors -----------------------------------------------------------------------------------------------------


async def fail(error):
    raise error


async def in_a_group(error):
    async with asyncio.TaskGroup() as group:
        group.create_task(fail(error))


async def in_a_forgotten_task(error):
    task = asyncio.create_task(fail(error))
    while task:
        await asyncio.sleep(1)


async def in_a_timer(error):
    def throw():
        raise error

    asyncio.get_running_loop().call_later(0.5, throw)


def as_main(sim, work):
    sim.add(Echo, "a", main=lambda node: work())


def as_client(sim, work):
    sim.add(Echo, "a")
    sim.spawn(work)


def as_callback(sim, work):
    node = sim.add(Echo, "a")
    node.seen.on_insert(lambda new: work())
    node.seen.insert(1)


def outcome_of(start, work):
    def test(sim):
        start(sim, work)
        sim.run(until=2)

    return run_once(test)


STARTS = [as_main, as_client, as_callback]


@pytest.mark.slow
@pytest.mark.parametrize("start", STARTS)
@pytest.mark.parametrize("work", [fail, in_a_group, in_a_forgotten_task, in_a_timer])
@pytest.mark.parametrize("kind", [KeyError, AssertionError, pytest.fail.Exception])
def test_no_error_passes_silently(start, work, kind):
    error = kind("planted")
    outcome = outcome_of(start, partial(work, error))
    assert outcome.error is error
    assert __file__ in outcome.kind[1]


@pytest.mark.parametrize("start", STARTS)
def test_an_error_that_is_awaited_later_is_no_failure(start):
    async def work():
        task = asyncio.create_task(fail(KeyError()))
        await asyncio.sleep(1)
        with pytest.raises(KeyError):
            await task
        await in_a_forgotten_task(CallTimeout("it may be awaited after the end of the test"))

    assert outcome_of(start, work).error is None


@pytest.mark.parametrize("start", STARTS)
def test_a_cancellation_does_not_hide_the_rest_of_a_coroutine(start):
    async def work():
        task = asyncio.create_task(asyncio.sleep(1))
        task.cancel()
        await task

    assert isinstance(outcome_of(start, work).error, SimulationError)


def test_a_client_that_is_cancelled_takes_its_tasks_along(sim):
    log = []

    async def sleeper(name):
        try:
            await asyncio.sleep(10)
        finally:
            log.append(name)

    async def client():
        async with asyncio.TaskGroup() as group:
            group.create_task(sleeper("child"))
            await sleeper("client")

    task = sim.spawn(client)
    sim.run(until=1)
    task.cancel()
    assert (log, task.result()) == (["client"], None)
    sim.settle()
    assert (log, sim.now) == (["client", "child"], 1)


@pytest.mark.parametrize(
    ("missing", "request_it"),
    [
        ("sockets", lambda: asyncio.open_unix_connection("no-such.socket")),
        ("sockets", lambda: asyncio.start_server(print, "127.0.0.1", 0)),
        ("threads", lambda: asyncio.to_thread(print)),
        ("processes", lambda: asyncio.create_subprocess_exec(sys.executable, "-V")),
    ],
)
def test_what_is_not_simulated_fails_the_run_even_if_it_is_caught(missing, request_it):
    async def work():
        with pytest.raises(UsageError):
            await request_it()

    assert f"asks for {missing}, which a simulation does not have" in str(outcome_of(as_main, work).error)


def test_a_blocking_call_to_the_real_world_is_doubtful(tmp_path):
    async def main(node):
        (tmp_path / "log").write_text("written")
        with closing(sqlite3.connect(tmp_path / "db")), closing(sqlite3.connect(":memory:")):
            (tmp_path / "log").read_text()

    sim = Simulation()
    sim.add(Echo, "a", main=main)
    for used in ("files", "databases"):
        with pytest.raises(DoubtfulTest, match=f"uses real {used}"):
            sim.settle()
    sim.settle()
    allowing = Simulation(allow="real I/O")
    allowing.add(Echo, "a", main=main)
    allowing.settle()


def test_wrong_mains():
    class Pair(Bloom):
        main = param("")

    async def without_node():
        pass

    sim = Simulation()
    for main, message in [(without_node(), "got a coroutine"), (without_node, "with the node"), (repr, "not an `async def`"), (5, "not a function")]:
        with pytest.raises(UsageError, match=message):
            sim.add(Echo, "a", main=main)
    with pytest.raises(UsageError, match="cannot have a main"):
        sim.add(partitioned(Echo, by="ask.no"), "a", main=fail)
    with pytest.raises(UsageError, match="cannot copy a coroutine"):
        Model().add(Echo, "a", main=fail)
    assert sim.add(Pair, "a", main="b").main == "b"


def test_a_callback_without_any_event_loop_is_refused():
    program = Echo()
    program.seen.on_insert(fail)
    program.seen.insert(1)
    with pytest.raises(UsageError, match="no event loop is running"):
        program.tick()


# --- why --------------------------------------------------------------------------------------------------------


def test_why_names_the_line_that_inserted_a_row(sim):
    lines = {}

    async def work(node):
        node.seen.insert("first")
        lines["first"] = sys._getframe().f_lineno - 1
        node.seen.insert("second", "third")
        lines["third"] = sys._getframe().f_lineno - 1

    sim.add(Echo, "a", main=work).seen.insert("by the test")
    sim.settle()
    for what, line in lines.items():
        assert f"inserted by work, test_asyncio.py:{line}" in str(sim.why("a", "seen", what))
    assert "inserted from outside" in str(sim.why("a", "seen", "by the test"))


# --- replays ----------------------------------------------------------------------------------------------------


def sets_of_tasks(sim):
    """asyncio keeps tasks in sets, whose order must not depend on addresses in memory."""

    async def child(node, number):
        try:
            await asyncio.sleep(100)
        finally:
            node.seen.insert((len(node.seen), number))
            await asyncio.sleep(0)

    async def main(node):
        done, _ = await asyncio.wait([asyncio.create_task(asyncio.sleep(1, number)) for number in range(20)])
        node.seen.insert(tuple(task.result() for task in done))
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(1), asyncio.TaskGroup() as group:
                for number in range(20):
                    group.create_task(child(node, number))

    sim.add(Echo, "a", main=main)
    sim.run(until=5)


def workers_with_callbacks(sim, evaluator="codegen"):
    """Two workers send texts until they get answers. What they do next depends on the order in which their callbacks run."""

    async def main(node):
        answers = asyncio.Queue()
        node.program.answer.on_insert(answers.put)
        missing = dict(enumerate(["ant", "bee", "cat", "dog", "eel"]))
        while missing:
            node.send("ask", *[("server", node.address, no, text) for no, text in missing.items()])
            with suppress(TimeoutError):
                async with asyncio.timeout(0.3):
                    while True:
                        answer = await answers.get()
                        missing.pop(answer.no, None)
                        node.program.seen.insert(f"{answer.text} before {len(missing)} others")

    sim.add(Echo, "server", evaluator=evaluator)
    for name in ("ann", "bob"):
        sim.add(Echo, name, main=main, evaluator=evaluator)
    sim.run(until=5)


def digests():
    tests = (sets_of_tasks, workers_with_callbacks)
    outcomes = [run_once(test, seed=seed, faults=Faults.mix()) for test in tests for seed in range(5)]
    assert [outcome.error for outcome in outcomes if outcome.error] == []
    return [outcome.sim.trace.digest for outcome in outcomes]


@pytest.mark.slow
@pytest.mark.parametrize("hash_seed", ["1", "2"])
def test_a_run_repeats_exactly_in_another_process(hash_seed):
    script = "from tests.sim.coroutines.test_asyncio import digests; print(digests())"
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
    printed = subprocess.run([sys.executable, "-c", script], env=environment, capture_output=True, text=True, check=True).stdout
    assert printed.strip() == str(digests()) == str(digests())


@pytest.mark.slow
@pytest.mark.campaign(size=20)
def test_workers_under_faults_do_the_same_with_the_naive_evaluator_and_in_a_replay(seeds):
    fault_kinds = set()
    for seed in seeds:
        first = run_once(workers_with_callbacks, seed=seed, faults=Faults.mix())
        naive = run_once(partial(workers_with_callbacks, evaluator="naive"), seed=seed, faults=Faults.mix())
        replay = run_once(workers_with_callbacks, seed=seed, schedule=first.schedule)
        assert first.error is None
        assert first.sim.trace.digest == naive.sim.trace.digest == replay.sim.trace.digest, seed
        fault_kinds.update(decision.kind for decision in first.schedule.decisions)
    if seeds.are_fixed:
        assert {"drop", "crash", "pause"} <= fault_kinds


def spawn_as_before(sim, coroutine):
    """Run a client as the releases without asyncio did. Their replay tokens depend on this order of events."""
    result = Answer()

    def resume():
        try:
            coroutine.send(None).then(lambda: sim.agenda.at(sim.now, resume))
        except StopIteration as stop:
            result.set_result(stop.value)

    sim.agenda.at(sim.now, resume)
    return result


def log_of_random_clients(seed, spawn):
    sim = simulation(seed, faults=Faults(drop=0.2, delay=0.3))
    node = sim.add(Echo, "a")
    sim.add(Echo, "b")
    # All clients share the generator, so any change in their order changes what they do.
    random = Random(seed)
    log = []

    async def client(name):
        for step in range(4):
            log.append((name, step, sim.now, node.tick_count))
            choice = random.randrange(4)
            if choice == 0:
                await sim.sleep(random.choice([0, 0.001, 0.002]))
            elif choice == 1 and len(name) < 3:
                await spawn(sim, client(f"{name}{step}"))
            elif choice == 2:
                try:
                    await node.call("ask", (random.choice("ab"), "a", f"{name} {step}", "x"), reply="answer", timeout_s=0.002)
                except CallTimeout:
                    log.append("late")
            else:
                node.seen.insert((name, step))

    for name in "xyz":
        spawn(sim, client(name))
    sim.settle()
    return log, sim.trace.digest


@pytest.mark.slow
@pytest.mark.campaign(size=30)
def test_clients_keep_the_order_of_earlier_releases(seeds):
    for seed in seeds:
        assert log_of_random_clients(seed, Simulation.spawn) == log_of_random_clients(seed, spawn_as_before)
        close_simulations()

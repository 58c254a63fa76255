"""Any error in any kind of simulated callback fails the test. So does a failed check in the callback of a real node."""

import asyncio

import pytest

from bloompy.base.failed_checks import collecting_failed_checks, is_failed_check
from bloompy.errors import OutcomeMissing
from bloompy.testing.fault_search.lineage import expect
from bloompy.testing.fault_search.running import run_once
from bloompy_mr.executor.future_callbacks import CallFuture, FutureCallbackRunner
from bloompy_paxos import ExtensibleStore, LocalCluster, replicated
from tests.sim.test_waiting import Adder, Messages

pytest_plugins = ["pytester"]


def call(sim, to="s"):
    return sim.add(Messages, "ann").call("add", (to, "ann", 1), reply="added", timeout_s=1)


def on_insert(sim, check):
    sim["s"].kept.on_insert(check)
    call(sim)


def at_a_replica(sim, check):
    sim.add(replicated(Adder), "group").kept.on_insert(check)
    call(sim, "group")


def after_a_reply(sim, check):
    call(sim).then(check)


def after_a_timeout(sim, check):
    sim["s"].crash()
    call(sim).then(check)


def after_a_client(sim, check):
    sim.spawn(asyncio.sleep(0.1)).then(check)


def at_a_time(sim, check):
    sim.at(0.1, check)


def at_a_restart(sim, check):
    sim.add(Messages, "ann", setup=lambda node: node.incarnation > 1 and check()).crash(down_s=0.1)


def for_a_frame(sim, check):
    call(sim)
    sim.link("s", "ann").drop = check


def in_a_loop_with_a_handler(sim, check):
    async def main(node):
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        asyncio.get_running_loop().call_later(0.1, check)

    sim.add(Messages, "ann", main=main)


def after_a_task(sim, check):
    async def main(node):
        asyncio.create_task(asyncio.sleep(0.1)).add_done_callback(check)

    sim.add(Messages, "ann", main=main)


def at_a_server(sim, check):
    with LocalCluster(1, program=ExtensibleStore, sim=sim) as cluster, cluster.client() as store:
        sim[next(name for name in sim.names if "replica" in name)].changed.on_insert(check)
        store.put("a", 1)


def with_assert(*arguments):
    assert arguments is None


def with_fail(*arguments):
    pytest.fail("planted")


CALLBACKS = [on_insert, at_a_replica, after_a_reply, after_a_timeout, after_a_client, at_a_time, at_a_restart, for_a_frame]
CALLBACKS += [in_a_loop_with_a_handler, after_a_task, pytest.param(at_a_server, marks=pytest.mark.slow)]


def error_of(register):
    def test(sim):
        sim.add(Adder, "s")
        register(sim)
        sim.run(for_s=3)

    return run_once(test).error


@pytest.mark.slow
@pytest.mark.parametrize("check", [with_assert, with_fail])
@pytest.mark.parametrize("register", CALLBACKS)
def test_a_failed_check_fails_the_run(register, check):
    assert is_failed_check(error_of(lambda sim: register(sim, check)))


@pytest.mark.slow
@pytest.mark.parametrize("register", [register for register in CALLBACKS if register is not in_a_loop_with_a_handler])
def test_any_other_error_fails_the_run_too(register):
    assert isinstance(error_of(lambda sim: register(sim, lambda *arguments: {}["price"])), KeyError)


def test_an_error_of_on_insert_fails_the_run():
    assert isinstance(error_of(lambda sim: on_insert(sim, lambda row: expect(sim, "s", "kept", ("bob", 2)))), OutcomeMissing)
    assert isinstance(error_of(lambda sim: on_insert(sim, lambda row: 1 / 0)), ZeroDivisionError)


@pytest.mark.parametrize("check", [with_assert, with_fail])
def test_the_callback_of_an_executor_reports_its_check(check):
    runner = FutureCallbackRunner()
    future = CallFuture(runner, lambda: None)
    future.add_done_callback(check)
    with collecting_failed_checks() as failed:
        future.set_result(1)
        runner.wait()
    assert len(failed) == 1


REAL_NODES = """
import pytest
from bloompy import Bloom, Node, table

class Notes(Bloom):
    note = table("no")

def asserting(row):
    assert row.no == 2

async def asserting_later(row):
    assert row.no == 2

def failing(row):
    pytest.fail("planted")

def dividing(row):
    1 / 0

@pytest.mark.parametrize("callback", [asserting, asserting_later, failing, dividing])
def test_node(callback):
    with Node(Notes()) as node:
        node.program.note.on_insert(callback)
        node.program.note.insert(1)

@pytest.fixture
def late():
    yield
    test_node(asserting)

def test_teardown(late):
    pass
"""


@pytest.mark.slow
def test_a_failed_check_at_a_real_node_fails_the_test(pytester):
    pytester.makepyfile(REAL_NODES)
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=3, passed=2, errors=1)
    result.stdout.fnmatch_lines(["E*assert 1 == 2"])

"""The places that inspect a user's objects, each as a check that takes one of the kinds of objects that are new since Python 3.11.

A *value* is the source of a module whose function `work` returns another result for `§` = 1 than for `§` = 2.
A *holder* is a definition that refers to the list `STEPS`, perhaps through the class `Item`, and an expression that gets that list back.
"""

import pickle
import subprocess
import sys
from contextlib import closing
from functools import partial
from importlib.util import module_from_spec, spec_from_file_location
from itertools import count
from pathlib import Path
from textwrap import dedent

import pytest

from bloompy import Bloom, table
from bloompy.errors import MisleadingRule
from bloompy.sim import Simulation
from bloompy.testing.fault_search.nemesis.timeout_lengths import timeouts_of
from bloompy.testing.fault_search.parallel.shared_state import SharedState
from bloompy_mr import Job
from bloompy_mr.executor.serialization import packed, unpacked
from bloompy_mr.flows.value_digests import digest
from bloompy_mr.jobs.jobfile import pickled
from bloompy_paxos.subclassing.editions import edition_of

IMPORTS = """
import annotationlib, copy, dataclasses, functools, itertools, os, random, statistics, time, typing, uuid, warnings
import msgspec
from bloompy import Bloom, rule, scratch, table
"""
HOLDING = """
OFFSET = §
SEEN = []
def leaf(x): return {leaf}
STEPS = [leaf]
class Item:
    steps = STEPS
{definition}
def work(x=0): return {expression}[0](x)
"""
PROGRAM = """
class Program(Bloom):
    given = table("x")
    result = scratch("value")
    @rule
    def compute(self):
        self.result <= ((work(g.x),) for g in self.given)
"""
WAITING = """
class Waiting(Bloom):
    started = table("at_s")
    late = scratch("at_s")
    @rule
    def expire(self):
        self.late <= (s for s in self.started if self.now - s.at_s > {limit})
"""
WORKER = """
import pathlib, pickle, sys
from bloompy_mr.executor.serialization import outcome_of

while True:
    is_job, data = pickle.load(sys.stdin.buffer)
    try:
        reply = pickle.loads(data)[0].map() if is_job else outcome_of(data, pathlib.Path.cwd())
    except Exception as error:
        reply = repr(error)
    pickle.dump(reply, sys.stdout.buffer)
    sys.stdout.flush()
"""


class Idle(Bloom):
    note = table("text")


class Bench:
    """Loads the user's modules, and runs pickles in a process that cannot import them."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._numbers = count()
        self.worker = subprocess.Popen([sys.executable, "-c", WORKER], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def load(self, source, variant=1):
        path = self._folder / f"{next(self._numbers)}.py"
        path.write_text(IMPORTS + dedent(source).replace("§", str(variant)), "utf-8")
        module = sys.modules["users_module"] = module_from_spec(spec_from_file_location("users_module", path))
        module.__spec__.loader.exec_module(module)
        return module

    def _ask(self, is_job, data):
        pickle.dump((is_job, data), self.worker.stdin)
        self.worker.stdin.flush()
        return pickle.load(self.worker.stdout)

    def run_job(self, function):
        return self._ask(True, pickled(Job(map=function)))

    def call(self, function):
        call = packed(function)
        result, error = unpacked(self._ask(False, call.data), call.classes)
        if error is not None:
            raise error
        return result


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    bench = Bench(tmp_path_factory.mktemp("modules"))
    with bench.worker:
        yield bench
        bench.worker.kill()


class StateWithoutPatches(SharedState):
    """Ignores the mocks that other tests have left in libraries."""

    def _patches(self):
        return ()


def holding(holder, leaf="x + OFFSET"):
    """Return the source of a value, whose `work` calls the expression `leaf` through a holder."""
    definition, expression = holder
    return HOLDING.format(leaf=leaf, definition=dedent(definition), expression=expression)


# -- checks of values


def a_job_gets_the_same_result(source, bench):
    module = bench.load(dedent(source) + "\ndef mapper(*arguments): return repr(work())")
    assert bench.run_job(module.mapper) == repr(module.work())


def a_call_gets_the_same_result(source, bench):
    work = bench.load(source).work
    assert bench.call(work) == work()


def a_step_is_reused_until_an_edit(source, bench):
    work = bench.load(source).work
    original = digest(work)
    result = work()
    assert digest(work) == original
    assert digest(bench.load(source).work) == original
    edited = bench.load(source, variant=2).work
    assert repr(edited()) != repr(result)
    assert digest(edited) != original


def a_campaign_may_fork(source, bench):
    work = bench.load(source).work
    work()  # A campaign makes its first runs itself.
    state = StateWithoutPatches(work, ())
    work()
    assert not state.has_changed()


# -- checks of holders


def a_campaign_notices_a_side_effect(holder, bench):
    work = bench.load(holding(holder, "SEEN.append(x)")).work
    state = StateWithoutPatches(work, ())
    work()
    assert state.has_changed()


def a_view_follows_its_constants(holder, bench):
    module = bench.load(holding(holder) + PROGRAM)
    program = module.Program()
    program.given.insert(-5)
    changes = [partial(setattr, module, "OFFSET", 1), partial(setattr, module, "OFFSET", 2), partial(module.STEPS.insert, 0, abs)]
    for change, expected in zip(changes, (-4, -3, 5), strict=True):
        change()
        program.tick()
        assert program.result.rows() == {(expected,)}


def an_instance_refuses_the_clock(holder, bench):
    with pytest.raises(MisleadingRule, match="time.time"):
        bench.load(holding(holder, "time.time()") + PROGRAM).Program()


CHECKS_OF_VALUES = [a_job_gets_the_same_result, a_call_gets_the_same_result, a_step_is_reused_until_an_edit, a_campaign_may_fork]
CHECKS_OF_HOLDERS = [a_campaign_notices_a_side_effect, a_view_follows_its_constants, an_instance_refuses_the_clock]


def simulated(main, seed=0):
    """Return the result of a coroutine function that runs as the `main` of a simulated node."""
    with closing(Simulation(seed)) as sim:
        node = sim.add(Idle, "a", main=main)
        sim.run_until(node.main.done)
        return node.main.result()


def longest_timeout_s(limit, definitions, bench):
    """Return the longest timeout that the search for faults finds in a rule that compares the clock with an expression."""
    sim = Simulation()
    sim.add(bench.load(definitions + WAITING.format(limit=limit)).Waiting, "a")
    return max((timeout.length_s for timeout in timeouts_of(sim.hosts.values())), default=None)


def edition_with(source, variant, bench):
    """Return the edition of a class whose method calls the function `work` of a value."""
    return edition_of(bench.load(source + "\nclass Program(Bloom):\n    def helper(self): return work()", variant).Program)


def cells(values, holders):
    """Return the arguments `check` and `case` for each pair of an object and a place. Each holder is also a value."""
    values = values | {name: holding(holder) for name, holder in holders.items()}
    tables = (CHECKS_OF_VALUES, values), (CHECKS_OF_HOLDERS, holders)
    return [
        pytest.param(check, case, id=f"{name}: {check.__name__}")
        for checks, cases in tables
        for name, case in cases.items()
        for check in checks
    ]

"""The pytest plugin, run by pytest in folders of its own: what it reports, repeats, saves, counts, and that it costs nothing unused."""

from __future__ import annotations

import importlib
import pkgutil
import re
import signal
import subprocess
import sys
from xml.etree import ElementTree

import pytest

import bloompy
from bloompy import Bloom
from bloompy.engine.incremental import evaluator
from bloompy.sim import Decision, Schedule

pytestmark = pytest.mark.slow

pytest_plugins = ["pytester"]


@pytest.fixture(scope="module", autouse=True)
def loaded():
    """What a run of pytest in this process loads first, is forgotten after it: loaded again, its classes would be others."""
    for module in pkgutil.walk_packages(bloompy.__path__, "bloompy."):
        if not module.name.startswith(("bloompy.commands", "bloompy.__main__")):
            importlib.import_module(module.name)


PROGRAM = """
import pytest
from bloompy import Bloom, channel, interface, invariant, rule, scratch, table
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.lineage import expect
from bloompy.testing import exhaustive, lineage_driven, random_faults

class Broadcast(Bloom):
    member = table("address")
    say = interface.input("id: int")
    log = table("id: int", durable=True)
    message = channel("@to, id: int")
    late = scratch("id")

    @rule
    def all(self):
        self.message <~ ((m.address, s.id) for s in self.say for m in self.member)
        self.log <= ((m.id,) for m in self.message)
        self.late <= ((one.id,) for one in self.log if one.id > 100)

    @invariant
    def small(self):
        ((one.id,) for one in self.log if one.id > 100)

def say(sim, *numbers):
    for name in "ab":
        sim.add(Broadcast, name, setup=lambda node: node.member.insert(("a",), ("b",)))
    sim.run(for_s=0.05)
    for number in numbers:
        if sim["a"].up:
            sim["a"].say.insert((number,))
        sim.run(for_s=0.05)
    sim.run(for_s=1)

def agree(sim):
    assert {tuple(row) for row in sim["a"].log} == {tuple(row) for row in sim["b"].log}

def fill(model):
    model.add(Broadcast, "a")
    model.input("a", "say", (1,))

"""

LOSSY = """
@random_faults(runs=50, faults=Faults(drop=0.2))
def test_agreement(sim):
    say(sim, 1, 2, 3)
    agree(sim)
"""

STORIES = """
# the failure of an invariant tells why
@random_faults(runs=3)
def test_small(sim):
    say(sim, 500)
-> 1 failed
*InvariantViolation: * invariant Broadcast.small at *is violated by Row(id=500)
Run 1 failed (seed 0).
  none: the test fails without faults
How the rules explain it:
  log(id=500)*
*message(to='*', id=500)*
*say(id=500)*inserted from outside

# operations that were not needed are named
@random_faults(runs=20, faults=Faults())
def test_that(sim):
    done = list(sim.operations(3, lambda i: i))
    assert sim.integer(1, 10) < 7 or 1 not in done
-> 1 failed
  none: *
  The failure needs only 1 of the test's 3 operations (left out: 1, 3).
  Among the test's random choices, draw 1 returns 6, *

# what no run reached fails a test without a traceback
@random_faults(runs=3, faults=Faults())
def test_it(sim):
    say(sim, 1)
    sim.sometimes('two', len(sim['a'].log) == 2)
-> 1 failed
*NeverReached: * 3 runs never reached sometimes('two')
hint: make more runs*
! __tracebackhide__

# faults that were asked for must occur
@random_faults(runs=3, faults=Faults(drop=0.5, skew_s=1.0))
def test_it(sim):
    sim.add(Broadcast, "a")
@random_faults(runs=3)
def test_usual(sim):
    sim.add(Broadcast, "a")
@random_faults(runs=3, faults=Faults(skew_s=1.0))
def test_enough(sim):
    say(sim)
-> 2 failed, 1 passed
*InjectedNothing: * no fault of the kind drop happened in 3 runs
*no fault of the kind drop, duplicate, delay, *

# decorators go with classes, parameters, fixtures, skip and xfail
@pytest.fixture
def numbers():
    return [1, 2]
class TestAll:
    @pytest.mark.parametrize("more", [3, 4])
    @random_faults(runs=2, faults=Faults())
    def test_it(self, numbers, sim, more, tmp_path):
        say(sim, *numbers, more)
        assert len(sim["a"].log) == 3
    @random_faults(runs=2, faults=Faults())
    @pytest.mark.parametrize("more", [3])
    def test_other_order(self, sim, more, numbers):
        assert more == 3
@random_faults(faults=Faults(), runs=1)
def test_skipped(sim):
    pytest.skip("not today")
@pytest.mark.xfail(reason="known", raises=ValueError, strict=True)
@random_faults(runs=2)
def test_known(sim):
    raise ValueError
-> 3 passed, 1 skipped, 1 xfailed

# what the fixture declares must be reached
def test_it(sim):
    sim.sometimes('never', False)
def test_that(sim):
    sim.sometimes('now')
-> 1 failed, 1 passed
*NeverReached: * 1 run never reached sometimes('never')

# a simulation of the test's own must make its checks, even if Python has freed it
import asyncio, gc
async def late():
    await asyncio.sleep(50)
    assert False
async def broken():
    raise KeyError('planted')
def forgetting(work):
    async def client():
        asyncio.create_task(work())
    return lambda sim: sim.spawn(client)
def look():
    assert False
BEFORE = {
    'sometimes': lambda sim: sim.sometimes('never', False),
    'callback': lambda sim: sim.at(50, look),
    'client': lambda sim: sim.spawn(late),
    'task': forgetting(late),
    'error': forgetting(broken),
}
@pytest.mark.parametrize('name', BEFORE)
def test_it(name):
    sim = Simulation()
    BEFORE[name](sim)
    say(sim, 1)
    del sim
    gc.collect(0)
@pytest.fixture
def own():
    return Simulation()
def test_always(own):
    own.always(lambda: True)
    say(own, 1)
    own.always(lambda: False)
-> 6 failed
*NeverReached: * 1 run never reached sometimes('never')
*NothingChecked: * the callback look * never ran
*NothingChecked: * the client late * never ran
*NothingChecked: * the task late * never ran
*KeyError: 'planted'
*NothingChecked: * sim.always(the lambda at *) checked nothing*

# simulations of the test's own count as its runs, unless they have failed or are shared
def test_seeds():
    for seed in range(3):
        Simulation(seed).sometimes('the last seed', seed == 2)
def test_expected_failure():
    sim = Simulation()
    sim.at(50, lambda: agree(sim))
    with pytest.raises(Exception, match='small'):
        say(sim, 500)
    sim.always(lambda: False)
@pytest.fixture(scope='module')
def shared():
    sim = Simulation()
    sim.always(lambda: True)
    return sim
def test_first(shared):
    pass
def test_second(shared):
    say(shared, 1)
-> 4 passed

# a failure inside the simulation shows the lines of the test: -q
def test_it(sim):
    say(sim, 500)
-> 1 failed
>*sim.run(for_s=0.05)
How the rules explain it:
! event_loop.py:

# the whole traceback is shown when asked for: --full-trace
def test_it(sim):
    say(sim, 500)
-> 1 failed
*event_loop.py:*

# exhaustive tests count their states: -v
@exhaustive(network="set", states=2)
def test_right(model):
    fill(model)
@exhaustive(network="set", states=5)
@pytest.mark.parametrize("n", [1])
def test_miscounted(model, n):
    fill(model)
@exhaustive(network="set")
def test_wrong(model):
    fill(model)
    model.always("silence", lambda view: not view.all("say"))
@exhaustive(network="set", max_states=1)
def test_cut(model):
    fill(model)
-> 1 passed, 3 failed
*StatesMiscounted: * the model has 2 states, not 5
*IncompleteExploration: *
*bloompy: campaigns*
test_it.py::test_right: 2 states, *

# lineage-driven tests find the message that matters: -v
@lineage_driven(end_of_faults_s=1.0)
def test_it(sim):
    say(sim, 1)
    expect(sim, "b", "log", (1,))
@lineage_driven(end_of_faults_s=0.01, allow="no faults")  # the message comes later
def test_safe(sim):
    say(sim, 1)
    expect(sim, "b", "log", (1,))
@lineage_driven(end_of_faults_s=1.0, max_runs=1)
def test_cut(sim):
    say(sim, 1)
    expect(sim, "b", "log", (1,))
-> 2 failed, 1 passed
*OutcomeMissing: * b has no log(1) at *
Run 2 of the lineage-driven search failed.
  the 1st frame from a to b is lost: message(id=1)
How the rules explain it:
*a sent *lost*
  pytest 'test_it.py::test_it' --bloompy-replay=*
*IncompleteExploration: *
*test_it.py::test_safe: Checked 1 expected row against 0 losses *
*test_it.py::test_safe: no counterexample, all faults tried in *

# runs and seeds may be given on the command line: -s --bloompy-runs=3 --bloompy-seed=40
SEEDS = []
@random_faults(faults=Faults())
def test_it(sim):
    SEEDS.append(sim.seed)
def test_seeds():
    print(SEEDS)
-> 2 passed
*[[]40, 41, 42]*

# a replayed run that passes passes: --bloompy-replay=bloompy1:eNqLjgUAARUAuQ
@random_faults(runs=3)
def test_it(sim):
    sim.sometimes('never', False)
-> 1 passed

# a replay word must be one: --bloompy-replay=nonsense
@random_faults(runs=3)
def test_it(sim): ...
-> 1 failed
*'nonsense' is not a replay token*

# running twice shows the first difference: --bloompy-twice
from itertools import count
numbers = count()
@random_faults(runs=1, faults=Faults())
def test_decorated(sim):
    say(sim, next(numbers))
def test_fixture(sim):
    say(sim, next(numbers))
def test_right(sim):
    say(sim, 1)
-> 2 failed, 1 passed
*NotDeterministic: * two runs with seed 0 differ: the first has
*say: ((0,),)*
and the second
*say: ((1,),)*
*NotDeterministic: * two runs with seed * differ: the first has

# campaigns are summed up with -v, and tell how far they are: -v
@random_faults(runs=5, faults=Faults(drop=0.9))
def test_it(sim):
    say(sim, 1)
    sim.sometimes('said')
-> 1 passed
test_it: 2 of 5 runs in * s, * frames; *
*bloompy: campaigns*
test_it.py::test_it: 5 runs in * s, * frames; faults: *drop *; reached: said 5

# the summary says what passing tests covered: -v
@random_faults(runs=5, faults=Faults(drop=0.9))
def test_it(sim):
    say(sim, 1)
@exhaustive
def test_all(model):
    model.add(Broadcast, "a")
    model.input("a", "say", (1,))
-> 2 passed
*bloompy: what passing tests covered*
test_it.py::test_all: proved; not checked: crashes, 3 rules that never fired
test_it.py::test_all: The search covered 1 node, *
test_it.py::test_it: sampled 5 runs; not checked: crashes, partitions, *, the rule Broadcast.all (test_it.py:18)
test_it.py::test_it: 5 runs of up to 1.1 s had * lost frame*, fired 2 of 3 rules, and used 1 of 1 channel; no run fired Broadcast.all (test_it.py:18); no run had a crash, *.

# the summary is left out on request: -q
@random_faults(runs=2, faults=Faults())
def test_it(sim):
    say(sim, 1)
-> 1 passed
! covered

# a test with the fixture fails if a check never ran, or if it is doubtful, even though it is expected to fail
def test_it(sim):
    async def client():
        await sim.sleep(9)
        assert False
    sim.spawn(client)
    say(sim)
@pytest.mark.xfail
def test_doubtful(sim):
    say(sim)
    sim.must(lambda: sim["b"].log, within_s=1)
-> 2 failed
*NothingChecked: * the client client (test_it.py:*) checked nothing: it still waited in line *
*DoubtfulTest: * the goal of sim.must * returns the rows of a collection*

# the report says if the test checked while a fault went on
@random_faults(faults=Faults(crashes=1, down_s=(1, 2)))
def test_it(sim):
    say(sim, 1)
    assert len(sim.up) == 2
-> 1 failed
  Note: ? was down when the test checked. *sim.must*

# Ctrl-C ends a campaign with what was done
@random_faults(runs=9, faults=Faults())
def test_it(sim):
    if sim.seed == 2:
        raise KeyboardInterrupt
def test_next(): ...
-> 0 passed
test_it.py::test_it: 2 of 9 runs in *; no faults; interrupted

# a campaign that its time limit ends says so
@random_faults(runs=100_000, faults=Faults(), time_limit_s=0)
def test_it(sim): ...
@random_faults(runs=2, faults=Faults(), time_limit_s=60)
def test_whole(sim): ...
-> 2 passed
*bloompy: campaigns*
test_it.py::test_it: 1 of 100,000 runs in * s, 0 frames; no faults; stopped at its time limit
! test_whole: 2 runs in

# Ctrl-C while shrinking reports the failure and stops
CALLS = []
@random_faults(runs=3)
def test_it(sim):
    CALLS.append(sim)
    if len(CALLS) == 4:
        raise KeyboardInterrupt
    sim.integer(0, 1000)
    raise ValueError("wrong")
def test_next(): ...
-> 1 failed
*ValueError: wrong
Shrinking was stopped by Ctrl-C after *
*Ctrl-C while shrinking a failing run*
"""
"""Each: what it shows, with options after a colon; tests; what becomes of them; lines of the report, and after ! what is not in it."""


@pytest.fixture
def run(pytester, monkeypatch):
    """Runs a test file in this process, and returns the result."""
    # The inner pytest warns of each plugin that this process has already imported, which would spoil the counts of warnings.
    monkeypatch.setenv("PYTEST_ADDOPTS", "-W ignore::pytest.PytestAssertRewriteWarning")

    def run(tests, *options):
        pytester.makepyfile(test_it=PROGRAM + tests)
        return pytester.runpytest("-p", "no:cacheprovider", "-p", "no:hypothesispytest", *options, no_reraise_ctrlc=True)

    return run


@pytest.mark.parametrize("story", STORIES.strip().split("\n\n"), ids=lambda story: story[2:].partition("\n")[0])
def test_stories(run, story, monkeypatch):
    monkeypatch.setattr("bloompy.testing.pytest_plugin.PROGRESS_S", 0.0)
    title, _, rest = story.partition("\n")
    tests, _, told = rest.partition("\n-> ")
    outcomes, *lines = told.splitlines()
    result = run(tests + "\n", *title.partition(": ")[2].split())
    result.assert_outcomes(**{one.split()[1]: int(one.split()[0]) for one in outcomes.split(", ")})
    result.stdout.fnmatch_lines([line for line in lines if line[0] != "!"])
    assert not [line for line in lines if line[0] == "!" and line[2:] in result.stdout.str()]


WATCHED = [(True, [], True), (True, ["-q"], False), (False, [], False), (False, ["-v"], True)]


@pytest.mark.parametrize(("terminal", "options", "told"), WATCHED)
def test_long_campaigns_and_explorations_say_how_far_they_are_where_somebody_waits(run, pytester, monkeypatch, terminal, options, told):
    monkeypatch.setattr("bloompy.testing.pytest_plugin.PROGRESS_S", 0.0)
    monkeypatch.setattr("bloompy.testing.model_checker.search.model_search.PROGRESS_S", 0.0)
    pytester.makeconftest(f"""
def pytest_runtest_call(item):
    item.config.pluginmanager.getplugin("terminalreporter").isatty = lambda: {terminal}
""")
    result = run(
        """
@random_faults(runs=3, faults=Faults())
def test_it(sim): ...
@exhaustive(network="set", allow="no steps")
def test_all(model):
    model.add(Broadcast, "a")
""",
        *options,
    )
    result.assert_outcomes(passed=2)
    shown = result.stdout.str()
    assert ("test_it: 2 of 3 runs in " in shown, "test_all: 1 state, 1 waiting" in shown) == (told, told)


def word_of(result):
    return re.search(r"--bloompy-replay=(\S+)", result.stdout.str())[1]


@pytest.mark.parametrize(
    ("test", "found", "found_again"),
    [
        (LOSSY, ["Run * failed (seed *).", "Smallest set of faults that reproduces it:"], "The run of --bloompy-replay failed."),
        (
            "@pytest.mark.bloompy(seed=2, faults=Faults(drop=0.9))\ndef test_agreement(sim):\n    say(sim, 1, 2)\n    agree(sim)\n",
            ["The run failed (seed 2).", "Faults in this run:"],
            "The run failed (seed 2).",
        ),
    ],
    ids=["decorated", "fixture"],
)
def test_a_failing_run_is_shown_and_can_be_had_again(run, pytester, test, found, found_again):
    result = run(test)
    result.assert_outcomes(failed=1)
    drawn = [
        "  a has log(*; b does not",
        found[-1],
        "*is lost: message(*",
        "Steps that led to the failure*",
        "*sends message(*b (lost)*",
        "To replay this run:",
        "  pytest 'test_it.py::test_agreement' --bloompy-replay=bloompy1:*",
    ]
    result.stdout.fnmatch_lines([">       agree(sim)", "*AssertionError*", "*bloompy: a failing run*", *found[:-1], *drawn])
    assert "campaign.py" not in result.stdout.str()
    again = pytester.runpytest("-p", "no:cacheprovider", f"--bloompy-replay={word_of(result)}")
    again.assert_outcomes(failed=1)
    again.stdout.fnmatch_lines([found_again, "*is lost: message(*"])
    assert word_of(again) == word_of(result)


def test_the_fixture_has_a_seed_of_its_own_and_options(run, pytester):
    tests = """
SEEDS = []

@pytest.mark.parametrize("n", [1, 2])
def test_seeds(sim, n):
    SEEDS.append(sim.seed)
    assert len(set(SEEDS)) == n

def test_print(sim):
    print("seed", sim.seed)

@pytest.mark.bloompy(seed=7, faults=Faults(drop=1.0))
class TestMarked:
    def test_marked(self, sim):
        assert sim.seed == 7 and sim.faults.drop == 1.0

    @pytest.mark.bloompy(seed=8, latency_s=0.5)
    def test_nearer(self, sim):
        assert (sim.seed, sim.faults.drop, sim.link("a", "b").latency_s) == (8, 1.0, 0.5)

@pytest.mark.parametrize("sim", [{"seed": 9}], indirect=True)
def test_indirect(sim):
    assert sim.seed == 9
"""
    result = run(tests, "-s")
    result.assert_outcomes(passed=6)
    seed = re.search(r"seed (\d+)", result.stdout.str())[1]
    elsewhere = pytester.mkdir("elsewhere")
    pytester.path.joinpath("test_it.py").rename(elsewhere / "test_it.py")
    assert f"seed {seed}" in pytester.runpytest("-s", "-p", "no:cacheprovider", "-k", "print", str(elsewhere)).stdout.str()


# --- saved runs, coverage, pages --------------------------------------------------------------------------------


def test_failing_runs_are_saved_and_run_first_from_then_on(run, pytester):
    result = run(LOSSY, "--bloompy-save")
    saved = pytester.path / "bloompy-regressions.txt"
    text = saved.read_text()
    assert text.startswith("# Failing runs")
    assert text.count("test_it.py::test_agreement\n") == 1
    assert f"    the 1st frame from a to b is lost\n    {word_of(result)}\n" in text

    def again(text, told, **outcomes):
        saved.write_text(text)
        found = pytester.runpytest("-p", "no:cacheprovider", "--bloompy-save", "--bloompy-runs=1")
        found.assert_outcomes(**outcomes)
        found.stdout.fnmatch_lines([told])
        assert saved.read_text() == text

    again(text, "A run saved in bloompy-regressions.txt failed.", failed=1)
    again(
        text.replace("test_agreement", "test_another"),
        "*txt, line *: no test repeats the saved run of test_it.py::test_another: test_it.py has no test_another; *",
        passed=1,
        warnings=1,
    )
    again(text.replace("bloompy1:", "bloompy2:"), "*bloompy-regressions.txt, line *: 'bloompy2:*was written by another version*", failed=1)


def test_saved_runs_that_no_test_makes_are_told_once(run, pytester):
    word = Schedule((Decision("drop", ("a", "b", 900), True),)).encode()
    names = [
        "test_it.py::test_right[1]",
        "test_it.py::test_right[7]",
        "test_it.py::test_plain",
        "test_gone.py::test_x",
        "test_it.py::TestAll::test_no",
    ]
    pytester.path.joinpath("bloompy-regressions.txt").write_text("\n".join(f"{name}\n    {word}\n" for name in names))
    right = '@pytest.mark.parametrize("number", [1, 2])\n@random_faults(runs=1, faults=Faults())\ndef test_right(sim, number):\n    say(sim, number)\n'
    result = run(right + "def test_plain(sim):\n    say(sim, 1)\n")
    result.assert_outcomes(passed=3, warnings=5)
    shown = result.stdout.str()
    for why in ("the test has no such parameters", "test_plain has no decorator", "there is no test_gone.py", "test_it.py has no TestAll"):
        assert shown.count(why) == 1, why
    assert "none of that run's faults occurred, such as: the 900th frame from a to b is lost" in shown


COVERED = "@random_faults(runs=2, faults=Faults())\ndef test_it(sim):\n    say(sim, 1)\n\nclass Unused(Broadcast): ...\n"
BY_HAND = "def test_it():\n    program = Broadcast()\n    program.log.insert((200,))\n    with pytest.raises(Exception, match='small'):\n        program.tick()\n"


def test_rules_that_never_fired_are_shown_and_counting_ends(run):
    before = Bloom.__init__, evaluator._profile
    rule = "self.late <= ((one.id,) for one in self.log if one.id > 100)"
    line = PROGRAM.strip().splitlines().index(f"        {rule}") + 1
    told = [
        "*bloompy: rules that never fired*",
        "Broadcast (test_it.py): 2 of 3 rules fired",
        f"  test_it.py:{line}: Broadcast.all: {rule}",
    ]
    run(COVERED, "--bloompy-coverage").stdout.fnmatch_lines(told)
    run(BY_HAND, "--bloompy-coverage").stdout.fnmatch_lines(["Broadcast (test_it.py): * of 3 rules fired"])
    assert (Bloom.__init__, evaluator._profile) == before
    assert "never fired" not in run(COVERED).stdout.str()


def test_a_value_in_a_rule_is_no_rule_of_its_own(run):
    full = "class Full(Broadcast):\n    full = scratch('address')\n    @rule\n    def many(self):\n        "
    rule = "self.full <= (m for m in self.member if len(self.log(id=1)) + len(self.member) > 5)"
    test = "\n\ndef test_it():\n    program = Full()\n    program.member.insert(('a',))\n    program.tick()\n"
    told = run(f"{full}{rule}{test}", "--bloompy-coverage").stdout
    told.fnmatch_lines(["Full (test_it.py): 0 of 1 rule fired", f"  test_it.py:*: Full.many: {rule}"])


@pytest.mark.slow  # two starts of pytest
def test_it_works_in_another_process(pytester):
    pytest.importorskip("xdist")
    pytester.makepyfile(test_it=PROGRAM + LOSSY + COVERED)
    result = pytester.runpytest_subprocess("-n", "1", "-v", "--bloompy-coverage", "-p", "no:cacheprovider")
    result.assert_outcomes(failed=1, passed=1)
    told = [
        "*bloompy: a failing run*",
        "  the 1st frame from a to b is lost: message(id=1)",
        "*bloompy: campaigns*",
        "test_it.py::test_it: 2 runs in *",
        "Broadcast (test_it.py): 2 of 3 rules fired",
    ]
    for line in told:
        result.stdout.fnmatch_lines([line])


@pytest.mark.slow  # two starts of pytest
def test_the_summary_has_the_searches_of_other_processes(pytester):
    pytester.makepyfile(test_it=PROGRAM + COVERED)
    result = pytester.runpytest_subprocess("-n", "1", "-p", "no:cacheprovider")
    result.stdout.fnmatch_lines(["*bloompy: what passing tests covered*", "test_it.py::test_it: sampled 2 runs; *"])


LIGHT = """
import hypothesis
import sys

def test_it():
    assert not [name for name in sys.modules if name.startswith(("bloompy.engine", "bloompy.language.compiler", "bloompy.sim"))]
    import bloompy
    class Link(bloompy.Row):
        src: str = bloompy.key()
        cost: int
    assert hypothesis.find(hypothesis.strategies.from_type(Link), lambda row: row.cost > 2) == ("a", 3)
"""


def test_pytest_and_hypothesis_load_nothing_of_the_language_and_know_row_classes_all_the_same(tmp_path):
    path = tmp_path / "test_it.py"
    path.write_text(LIGHT)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", path], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout


def test_a_project_with_its_own_fixture_named_sim_loads_no_simulator(pytester):
    pytester.makepyfile("""
        import sys
        import pytest

        @pytest.fixture
        def sim():
            return "an orbit"

        def test_orbit(sim):
            assert "bloompy.sim" not in sys.modules
    """)
    pytester.runpytest_subprocess().assert_outcomes(passed=1)


def test_a_failure_names_the_page_that_shows_it_from_where_pytest_was_started(pytester):
    test = "@random_faults(runs=1)\ndef test_small(sim, tmp_path, monkeypatch):\n    monkeypatch.chdir(tmp_path)\n    say(sim, 500)\n"
    pytester.makepyfile(test_it=PROGRAM + test)
    result = pytester.runpytest("-p", "no:hypothesispytest")
    result.assert_outcomes(failed=1)
    page = pytester.path / re.search(r"^To explore it in a browser: (.+\.html)$", result.stdout.str(), re.MULTILINE)[1]
    assert page.parent == pytester.path / ".pytest_cache" / "d" / "bloompy"
    assert '"failure":"small","text":"does not hold","place":"test_it.py:' in page.read_text(encoding="utf-8")


def test_where_nothing_can_be_cached_there_is_no_page_and_tests_run(pytester):
    (pytester.path / ".pytest_cache").write_text("no directory")
    pytester.makepyfile(test_it=PROGRAM + "def test_small(sim):\n    say(sim, 500)\n\ndef test_right(sim):\n    say(sim, 1)\n")
    result = pytester.runpytest("-p", "no:hypothesispytest")
    result.assert_outcomes(failed=1, passed=1, warnings=None)
    result.stdout.fnmatch_lines(["*InvariantViolation*"])
    assert "To explore it in a browser" not in result.stdout.str()


FAILING_TESTS = (
    LOSSY
    + """
@exhaustive
@random_faults(runs=5, faults=Faults())
def test_model(model):
    fill(model)
    model.always("never", lambda view: not view["a"].up)

def test_fixture(sim):
    say(sim, 1)
    pytest.fail("no", pytrace=False)
"""
)


@pytest.mark.parametrize("options", ["--tb=auto", "--tb=native", "--tb=line", "--tb=no", "-n1"])
def test_the_report_is_part_of_the_failure(run, pytester, options):
    result = run(FAILING_TESTS, "--show-capture=no", "--junitxml=out.xml", options)
    failures = [failure.text for failure in ElementTree.parse(pytester.path / "out.xml").iter("failure")]
    assert [failure.count("--bloompy-replay=bloompy1:") for failure in failures] == [1] * 4
    if options not in ("--tb=line", "--tb=no"):
        assert result.stdout.str().count("--bloompy-replay=bloompy1:") == 4


@pytest.mark.skipif(not hasattr(signal, "SIGALRM"), reason="pytest-timeout raises no exception on Windows")
def test_a_timeout_or_a_skip_with_the_fixture_is_no_failing_run(run):
    tests = """
import asyncio, signal

@pytest.mark.timeout(3600, method="signal")
def test_hangs(sim):
    say(sim, 1)
    signal.raise_signal(signal.SIGALRM)

def test_skips_too_late(sim):
    async def fail():
        raise ValueError("in a task")
    async def client():
        sim.kept = asyncio.create_task(fail())
    sim.spawn(client())
    sim.run(for_s=1)
    pytest.skip("not here")
"""
    result = run(tests)
    result.assert_outcomes(failed=2)
    result.stdout.fnmatch_lines(
        ["*Failed: Timeout*", "*The test timed out in the run with seed *--bloompy-replay=bloompy1:*", "*ValueError: in a task"]
    )
    assert result.stdout.str().count("bloompy: a failing run") == 1


@pytest.mark.parametrize(("test", "fails"), [("inside", True), ("around", False)])
def test_subtests_inside_a_search_are_refused(run, test, fails):
    tests = """
@random_faults(runs=2, faults=Faults())
def test_inside(sim, subtests):
    say(sim, 1)
    with subtests.test():
        agree(sim)

def test_around(subtests):
    with subtests.test():
        random_faults(runs=2, faults=Faults())(lambda sim: say(sim, 1))()
"""
    result = run(tests, "-k", test)
    assert (result.ret != 0, "DoubtfulTest: [BLM529] a subtest hides its failure" in result.stdout.str()) == (fails, fails)

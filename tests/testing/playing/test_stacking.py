"""Several decorators on one test: its items, arguments, saved runs and replay, under pytest and in a direct call."""

import os
import re
from pathlib import Path
from unittest import mock

import pytest

from bloompy.errors import ClusterViolation, CounterexampleFound, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing import exhaustive, lineage_driven, passed_test_display, random_faults, replay
from tests.testing.playing.programs import Blinker, all_arrive, posts
from tests.testing.test_plugin import loaded  # noqa: F401

pytest_plugins = ["pytester"]

CALM = {"runs": 1, "faults": Faults()}

HEAD = """
import unittest
import pytest
from bloompy.testing import exhaustive, random_faults
from tests.testing.playing.programs import all_arrive, posts
"""

PASSING = HEAD + """
def describe(model, count=1):
    posts(model, count)
    model.crash("a")
    model.always("no invention", lambda view: set(view["b"].heard) <= set(view["a"].said))

@random_faults(runs=5)
def test_single(model):
    describe(model)

@exhaustive(given={"count": 1})
@pytest.mark.filterwarnings("error")
@random_faults(runs=5, given={"count": 3}, skip=["the end"])
def test_both(request, model, count):
    assert request.node.get_closest_marker("filterwarnings")
    assert count == (1 if "exhaustive" in request.node.name else 3)
    describe(model, count)
    model.at_end("the end", lambda view: True)

class TestClass:
    @pytest.mark.parametrize("count", [2])
    @random_faults(runs=5)
    @exhaustive
    @exhaustive(network="fifo")
    def test_method(self, model, count, tmp_path):
        describe(model, count)

class TestOfUnittest(unittest.TestCase):
    @random_faults(runs=5)
    @exhaustive
    def test_in_one_item(self, model):
        describe(model)
"""

FAILING = HEAD + """
@random_faults
@exhaustive(loss=1)
def test_post(model):
    posts(model)
    model.eventually_always("all arrive", all_arrive)
"""


@pytest.fixture
def run(pytester, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[3]), prepend=os.pathsep)

    def run(source, *options):
        pytester.makepyfile(test_it=source)
        return pytester.runpytest("-p", "no:hypothesispytest", *options)

    return run


@pytest.mark.slow
def test_each_decorator_is_an_item_with_its_summary_also_under_xdist(run):
    result = run(PASSING, "-v", "-n1", "--bloompy-twice")
    result.assert_outcomes(passed=7)
    for line in (
        "test_single: 5 runs",
        "test_both[exhaustive]: The search covered 2 nodes, 2 properties",
        "test_both[random_faults]: The search skipped 'the end'.",
        "test_both[random_faults]: The simulation ignored model.crash:",
        "test_method[exhaustive2-2]: The search covered",
        "test_in_one_item: 5 runs",
        "test_in_one_item: The search covered",
    ):
        assert f"::{line}" in result.stdout.str()


@pytest.mark.slow
def test_each_item_saves_and_repeats_its_own_runs(run, pytester):
    commands = re.findall(r"pytest '(\S+)' (--bloompy-replay=\S+)", run(FAILING, "--bloompy-save").stdout.str())
    assert [name for name, _ in commands] == ["test_it.py::test_post[random_faults]", "test_it.py::test_post[exhaustive]"]
    for name, option in commands:
        result = run(FAILING, option)
        result.assert_outcomes(failed=1, skipped=1)
        assert f"FAILED {name}" in result.stdout.str()
        assert "def " not in result.stdout.str()  # No source of bloompy is shown.
    assert run(FAILING).stdout.str().count("A run saved in bloompy-regressions.txt failed.") == 2
    # These are the names of runs that were saved while the test had one decorator.
    saved = pytester.path / "bloompy-regressions.txt"
    saved.write_text(re.sub(r"test_post\[\w+\]", "test_post", saved.read_text()))
    assert run(FAILING).stdout.str().count("A run saved in bloompy-regressions.txt failed.") == 2


IN_WORKERS = HEAD + """
from bloompy.testing.fault_search.parallel import runs
from bloompy.testing import simulation_runs

runs.MIN_ELAPSED_S = runs.MIN_REMAINING_S = runs.MIN_RUN_S = runs._MIN_GAIN = simulation_runs._LONG_CAMPAIGN_S = 0

@pytest.mark.parametrize("counts", [False, True])
@random_faults(runs=20, given={"calls": []})
def test_post(model, counts, calls):
    calls += [1] * counts
    posts(model)
    model.sometimes("heard", lambda view: view["b"].heard)
"""


@pytest.mark.slow
@pytest.mark.usefixtures("run")
def test_workers_play_a_model_unless_it_has_side_effects(pytester):
    pytester.makepyfile(test_it=IN_WORKERS)
    result = pytester.runpytest_subprocess("-v", "--bloompy-processes=2")
    result.stdout.fnmatch_lines(["*False*; in 2 processes", "*True*; in one process, because*"])


@pytest.mark.slow
def test_a_call_runs_the_searches_from_top_to_bottom():
    seen = {}

    def test(first, model, count=3, last=None):
        seen[first, count, last] = None
        posts(model, count)
        model.eventually_always("all arrive", all_arrive)

    small = exhaustive(given={"count": 1})
    random_faults(**CALM)(small(test))("x")
    small(random_faults(**CALM)(test))("y", 2, "z")
    small(test)("u", "v")
    assert list(seen) == [("x", 3, None), ("x", 1, None), ("y", 1, "z"), ("y", 2, "z"), ("u", 1, "v")]


@pytest.mark.slow
def test_a_notebook_shows_one_card_for_both_searches():
    @random_faults(**CALM)
    @exhaustive(until_s=0.25, allow=["one draw", "coarse steps"], skip="all arrive")
    def test(model):
        posts(model)
        model.add(Blinker, "c")
        model.sometimes("heard", lambda view: view["b"].heard)
        model.eventually_always("all arrive", all_arrive)

    shell = mock.Mock()
    with mock.patch.multiple(passed_test_display, shows_html=lambda: True, ipython_shell=lambda: shell):
        passed_test_display.current().under_pytest = False  # This session ends with the test.
        test()
    [shown] = shell.display_pub.publish.call_args_list
    assert re.fullmatch(r"(?s)sampled [^\n]*\nproved [^\n]*\ntest passed\n1 run .*states.*skipped 'all arrive'\.", shown.args[0]["text/plain"])


@pytest.mark.slow
@pytest.mark.parametrize(("upper", "lower", "error"), [(random_faults, exhaustive, ClusterViolation), (exhaustive, random_faults, CounterexampleFound)])
def test_replay_finds_the_search_of_a_token(upper, lower, error):
    def test(self, model, most, count=0):
        posts(model, count)
        model.always("few", lambda view: len(view["b"].heard) <= most)

    class Tests:
        first = upper(given={"count": 2})(lower(given={"count": 2})(test))
        second = lower(given={"count": 2})(upper(given={"count": 2})(test))

    with pytest.raises(error) as caught:
        Tests().first(most=1)
    assert replay(Tests().second, caught.value.bloompy_report.word, most=1).failed
    assert not replay(Tests().second, caught.value.bloompy_report.word, most=2).failed


@pytest.mark.parametrize("model", ["a fixture"])
@random_faults(given={"size": 2}, **CALM)
def test_beside_sim_the_name_model_is_an_ordinary_parameter(model, sim, size):
    assert (model, size) == ("a fixture", 2)
    assert isinstance(sim, Simulation)


def described(model, count=1):
    posts(model, count)
    model.eventually_always("all arrive", all_arrive)


@pytest.mark.parametrize(("use", "why"), [
    (lambda: exhaustive(given={"cuont": 1})(described), "names 'cuont'.*did you mean count"),
    (lambda: random_faults(given={"model": 1})(described), "names 'model'"),
    (lambda: random_faults(given=3), "must map parameters"),
    (lambda: exhaustive(given={"count": 1})(described)(count=2), "gets `count` from its decorator"),
    (lambda: exhaustive(skip=["all arive"])(described)(), "names 'all arive'.*did you mean 'all arrive'"),
    (lambda: random_faults(skip=True), "must name properties"),
    (lambda: random_faults(for_s=0), "above 0"),
    (lambda: random_faults(for_s=1)(lambda sim: None), "needs a test of a `model`"),
    (lambda: random_faults(loss=1), "belong to @exhaustive"),
    (lambda: exhaustive(for_s=1)(described)(), "belong to @random_faults"),
    (lambda: random_faults(lambda model: None)(), "has no nodes"),
    (lambda: lineage_driven(exhaustive(described)), "@lineage_driven cannot run a test of a `model`"),
    (lambda: random_faults(mock.patch.dict({})(exhaustive(described))), "move it above or below both"),
])
def test_a_wrong_use_names_the_remedy(use, why):
    with pytest.raises(UsageError, match=f"(?s){why}"):
        use()

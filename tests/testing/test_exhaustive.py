# fmt: off
"""A failing test of `@exhaustive` has the report, the page and the options of other failing tests."""

from __future__ import annotations

import re

import pytest

from bloompy.errors import CounterexampleFound, IncompleteExploration
from bloompy.sim import Schedule
from bloompy.testing import exhaustive, replay
from tests.testing.model_checker.models.two_phase import Hasty, two_phase
from tests.testing.test_plugin import loaded  # noqa: F401

pytestmark = pytest.mark.slow

pytest_plugins = ["pytester"]

TEST = '''
from bloompy import Bloom, channel, interface, rule, table
from bloompy.testing import exhaustive

class Post(Bloom):
    say = interface.input("n: int")
    told = channel("@to, n: int")
    heard = table("n: int")

    @rule
    def tell(self):
        self.told <~ (("b", s.n) for s in self.say if s.n < {sent_below})
        self.heard <= (t.n for t in self.told if t.n < {kept_below})

@exhaustive
def test_small(model):
    model.add(Post, "a")
    model.add(Post, "b")
    model.input("a", "say", (1,))
    model.input("a", "say", (500,))
    model.always("small", lambda view: all(row.n < 100 for row in view["b"].heard))
'''


@pytest.fixture
def run(pytester, monkeypatch):
    # The inner pytest warns of each plugin that this process has already imported, which would spoil the counts of warnings.
    monkeypatch.setenv("PYTEST_ADDOPTS", "-W ignore::pytest.PytestAssertRewriteWarning")
    def run(*options, sent_below=1000, kept_below=1000):
        pytester.makepyfile(test_it=TEST.format(sent_below=sent_below, kept_below=kept_below))
        return pytester.runpytest("-p", "no:hypothesispytest", *options)

    return run


def test_the_report_names_a_page_and_a_token_that_is_replayed_before_and_after_a_repair(run, pytester):
    result = run()
    result.stdout.fnmatch_lines([
        "*CounterexampleFound: * small: it does not hold", "  1. a gets say(n=500)*", "*bloompy: a failing run*", "The search found a failing run after *",
        "Faults in this run:", "How the rules explain it:", "  heard(n=500), *", "Rows at the end of the run:", "  b: heard(n=500)", "To replay this run:", "To explore it in a browser: *",
    ])
    output = result.stdout.str()
    assert (output.count("\nHow the rules explain it:"), "exhaustive_runs.py" in output) == (1, False)
    assert "Space-time diagram:" not in output
    [option] = re.findall(r"pytest 'test_it.py::test_small' (--bloompy-replay=\S+)", output)
    assert option in (pytester.path / re.findall("To explore it in a browser: (.*)", output)[0]).read_text()
    run(option).stdout.fnmatch_lines(["The run of --bloompy-replay failed.", "*1 failed*"])
    run(option, kept_below=100).stdout.fnmatch_lines(["*sampled 1 run (the run no longer fails*(--bloompy-replay)", "*1 passed*"])
    run(option, "-q", sent_below=100).stdout.fnmatch_lines(["*passed in the run of *, but step 2 of 2 is no longer possible: b gets told ('b', 500)*"])
    run(option[:-5]).stdout.fnmatch_lines(["*is not a replay token: it is incomplete*"])
    run(f"--bloompy-replay={Schedule().encode()}").stdout.fnmatch_lines(["The search found a failing run *"])


def test_a_saved_run_is_repeated_before_the_search(run, pytester):
    run("--bloompy-save").assert_outcomes(failed=1)
    run("--bloompy-save").stdout.fnmatch_lines(["A run saved in bloompy-regressions.txt failed."])
    run(sent_below=100).assert_outcomes(passed=1, warnings=0)
    file = pytester.path / "bloompy-regressions.txt"
    assert file.read_text().count("bloompy1:") == 1
    file.write_text(file.read_text()[:-9])
    run().stdout.fnmatch_lines(["*bloompy-regressions.txt, line 7: * it is incomplete*"])


def describe(model, managers=4):
    vars(model).update(vars(two_phase(managers, Hasty)))


def test_walks_and_their_seed_reach_the_search():
    def counterexample(seed):
        with pytest.raises(CounterexampleFound, match="a random walk found this run") as raised:
            exhaustive(max_states=10, walks=500, seed=seed)(describe)()
        return str(raised.value.counterexample)

    assert counterexample(2) == str(two_phase(4, Hasty).explore(max_states=10, walks=500, seed=2).counterexample) != counterexample(0)
    with pytest.raises(IncompleteExploration) as raised:
        exhaustive(max_states=10, walks=0)(describe)()
    assert "walk" not in str(raised.value)


def test_without_pytest_the_report_names_a_call_that_repeats_the_run():
    test = exhaustive(describe)
    with pytest.raises(CounterexampleFound) as raised:
        test(managers=2)
    token = raised.value.counterexample.token
    assert replay(test, token, managers=2).summary == "the run still fails"
    with pytest.raises(CounterexampleFound, match="How the rules explain it:"):
        replay(test, token, managers=2).raise_if_failed()

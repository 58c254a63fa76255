# ruff: noqa: B015
# fmt: off
"""The report and the page of a counterexample, and its replay before and after a repair."""

from __future__ import annotations

import math
import re
import subprocess
import sys
from dataclasses import dataclass

import pytest

from bloompy import Bloom, bootstrap, channel, interface, invariant, loopback, rule, table
from bloompy.errors import CounterexampleFound, UsageError
from bloompy.sim import Schedule
from bloompy.sim.schedule import decode_token, encode_token
from bloompy.testing.fault_search.pages.showing import site_of
from bloompy.testing.fault_search.running import plan_of
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.reports.counterexample_explanation import ModelProvenance
from bloompy.testing.model_checker.reports.counterexample_trace import trace_run
from bloompy.values.stable_order import content_text
from tests.hash_seeds import printed_with_hash_seed
from tests.testing.model_checker.models import failover
from tests.testing.model_checker.models.small_races import Divider
from tests.testing.model_checker.models.two_phase import Hasty, two_phase
from tests.testing.model_checker.random_clusters import random_cluster
from tests.testing.model_checker.test_clients import READ, WRITE, asking, register
from tests.testing.model_checker.test_models import Failing, Keeper, Sender, alone, crashing, pair, switch
from tests.testing.model_checker.test_time import Retry, arriving


class Small(Bloom):
    told = channel("@to, value")
    kept = table("value")

    @rule
    def keep(self):
        self.kept <+ (t.value for t in self.told)

    @invariant
    def short(self):
        (k for k in self.kept if len(k.value) > 1)


class Choosy(Small):
    @rule
    def keep(self):
        self.kept <+ (t.value for t in self.told if len(t.value) == 1)


class Unlucky(Bloom):
    kept = table("n")

    @bootstrap
    def begin(self):
        self.kept <= (1 / int(self.rand * 2),)


class Fragile(Bloom):
    """Fails in the second tick after it gets a 0. A node cannot foresee that, because the rule depends on whether a message comes."""

    put = interface.input("n: int")
    pardon = loopback("n: int")
    seen = table("n: int")
    half = table("n: float")

    @rule
    def keep(self):
        self.seen <+ self.put
        self.pardon <~ (p.n for p in self.put if p.n < 0)
        self.half <= (1 / s.n for s in self.seen if not self.pardon)


def requiring(model, kind, *predicates):
    getattr(model, kind)("wanted", *predicates)
    return model


def telling(receiver, *values, **options):
    model = alone(Sender, *values, name="go", atomic=True, **options)
    model.add(receiver, "b")
    return model


def forgetting():
    model = alone(Keeper, 1)
    model.crash("a")
    return requiring(model, "every_step", lambda before, after: before["a"].lost.rows() <= after["a"].lost.rows())


def symmetric():
    model = two_phase(3, Hasty)
    model.interchangeable("rm1", "rm2", "rm3")
    return model


def stale_read(**options):
    return register([WRITE], [READ], ask=asking("backup"), **options)


CASES = {
    "invariant": (lambda: telling(Small, "x", "long"), ["  kept(value='long'), tick 3 of b (step 2)", "sent by a in tick 2 at step 1, arrived at step 2"]),
    "cluster invariant": (lambda: failover.pair(Model(until_s=2), failover.ByLifetime), ["  primary(who='a'), ", "  primary(who='b'), tick 7 of b (1.25 s)"]),
    "real timers": (lambda: failover.pair(Model(), failover.ByClock), ["  primary(who='b'), tick 7 of b (1.25 s)", "beat(no=5, time=1.25): the timer fired"]),
    "always": (lambda: two_phase(3, Hasty), ["  state(what='aborted'), tick 3 of rm2", "  state(what='committed'), tick 5 of rm1", "  rm3: state(what=working)"]),
    "symmetry": (symmetric, ["  state(what='aborted'), ", "  state(what='committed'), "]),
    "wrong value": (lambda: requiring(pair("bag", "x"), "always", lambda view: view["b"].last[()].value == ""), ["  last(value='x', before=''), tick 3 of b"]),
    "message": (lambda: requiring(pair("set", "x"), "always", lambda view: not view.sent("told")), ["  told(to='b', value='x'), tick 2 of a", "arrive: told(to=b, value=x)"]),
    "missing key": (lambda: requiring(telling(Small, "x", loss=1), "at_end", lambda view: "x" in view["b"].kept),
                    ["  step 2: told(to=b, value=x) to b is lost", "  kept(value='x') is missing", "and it was lost at step 2"]),
    "crash": (lambda: requiring(crashing(), "at_end", lambda view: len(view["b"].heard)), ["  heard(n=_) is missing", "a went down before sending it"]),
    "every_step": (forgetting, ["  step 2: a crashes", "  lost(n=1), tick 2 of a (step 1)", "  a (down): kept(n=1)"]),
    "error": (lambda: alone(Failing, 0), ["  put(n=0), tick 2 of a (step 1)"]),
    "error in a first tick": (lambda: alone(Unlucky, draws=(0.75, 0.25)), ["ZeroDivisionError"]),
    "dropped error": (lambda: requiring(alone(Divider, 0, 2, atomic=True, dead_letters="drop"), "at_end", lambda view: not len(view["a"].inverse)),
                      ["  inverse(n=0.5), "]),
    "error in a later tick": (lambda: alone(Fragile, 0, atomic=True, dead_letters="drop"), ["ZeroDivisionError"]),
    "loop": (lambda: requiring(switch(True), "eventually", lambda view: len(view["a"].ready)), ["the steps repeat forever", "  ready(yes=_) is missing"]),
    "deadline": (lambda: arriving(Retry, 2, until_s=8, delay_s=1, loss=2), ["it may take more than 2 s", "is missing", "at 1 s"]),
    "history": (stale_read, ["read -> 0", "  done(client='bob', id=2, value=0), tick 3 of bob (step 6)"]),
    "history with a bool": (lambda: stale_read(check=lambda history: all(done.result != 0 for done in history)), ["  done(client='bob', id=2, value=0), "]),
}


def assert_replays(counterexample, new_model):
    """A new model has numbered no message yet, so the token must not need the numbers of the search."""
    replay = new_model.replay(counterexample.token)
    assert (replay.summary, replay.failed) == ("the run still fails", True)
    assert [step.text for step in replay.counterexample.steps] == [step.text for step in counterexample.steps]
    assert (replay.counterexample.what, replay.counterexample.loop) == (counterexample.what, counterexample.loop)


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_each_kind_of_failure_has_a_report_a_page_and_a_token(name, tmp_path):
    make, phrases = CASES[name]
    counterexample = make().explore().counterexample
    report = str(counterexample.report())
    assert [phrase for phrase in phrases if phrase not in report] == [], report
    assert report.endswith(f'To replay this run:\n  model.replay("{counterexample.token}")')
    assert counterexample.token in counterexample.save(tmp_path / "run.html").read_text()
    assert_replays(counterexample, make())


@pytest.mark.slow
@pytest.mark.parametrize(("make", "remarks"), [
    (CASES["loop"][0], ["From step 1 on, the steps repeat forever."]),
    (lambda: requiring(telling(Small, "x"), "eventually", lambda view: "y" in view["b"].kept), ["Nothing more has to happen."]),
    (CASES["error"][0], []),
], ids=["loop", "rest", "error"])
def test_the_page_says_how_a_run_that_misses_its_goal_goes_on(make, remarks, tmp_path):
    page = make().explore().counterexample.save(tmp_path / "run.html").read_text(encoding="utf-8")
    assert re.findall(r"From step \d+ on, the steps repeat forever\.|Nothing more has to happen\.", page) == remarks


@pytest.mark.slow
def test_the_run_of_a_walk_is_explained_and_replayed():
    result = two_phase(4, Hasty).explore(max_states=10, walks=500)
    assert result.walks
    assert {why.root.row for why in result.counterexample.why()} == {("aborted",), ("committed",)}
    assert_replays(result.counterexample, two_phase(4, Hasty))


def assert_explained_rows_are_those_of_the_search(counterexample, seed):
    """The provers replay the trace. They must arrive at the tables that the search has in its last state."""
    space, failure = counterexample._space, counterexample._failure
    if failure.run.start is None or any(after is None for _, after in failure.run.steps):
        return
    cluster = ModelProvenance(space, trace_run(space, failure))
    for automaton in space.automata:
        local = space.local(failure.run.states[-1], automaton.number)
        if local.up:
            run, tick = cluster.moment(automaton.address, None, None)
            rows = cluster.prover(run.node, run.incarnation).replay.at(tick)
            tables = [collection.name for collection in automaton.program.collections if collection.kind == "table"]
            assert {name: set(rows[name].values()) for name in tables} == {name: local.rows[name] for name in tables}, seed


def check_random_clusters(seeds, timed, path):
    """Explain, show and replay each counterexample, and return how many there were."""
    count = 0
    for seed in seeds:
        try:
            counterexample = random_cluster(seed, timed=timed, extras=True).explore(max_states=100, walks=3).counterexample
        except UsageError:  # An atomic node never finishes its work.
            continue
        if counterexample is not None:
            count += 1
            assert "Space-time diagram:" in str(counterexample.report()), seed
            counterexample.save(path)
            assert_explained_rows_are_those_of_the_search(counterexample, seed)
            replay = random_cluster(seed, timed=timed, extras=True).replay(counterexample.token)
            assert replay.failed, (seed, replay)
            assert replay.counterexample.what.partition(":")[0] == counterexample.what.partition(":")[0], seed
    return count


@pytest.mark.slow
@pytest.mark.campaign(size=15)
@pytest.mark.parametrize("timed", [False, True])
def test_random_clusters(timed, tmp_path, seeds):
    count = check_random_clusters(seeds, timed, tmp_path / "run.html")
    if seeds.are_fixed:
        assert count >= seeds.size / 10


def test_a_run_without_a_clock_shows_steps_and_no_seconds():
    counterexample = stale_read().explore().counterexample
    assert "bob: read -> 0 (step 4 to step 6)" in counterexample.what
    assert re.findall(r"\d s\b", f"{counterexample}{counterexample.report()}{counterexample._repr_html_()}") == []


@pytest.mark.slow
def test_the_error_has_the_report_as_a_note_unless_building_it_fails():
    with pytest.raises(CounterexampleFound, match="^.BLM531. consistent: it does not hold\n") as raised:
        two_phase(3, Hasty).explore().raise_if_failed()
    assert "\nHow the rules explain it:\n" in raised.value.__notes__[0]
    answers = [False]
    with pytest.raises(CounterexampleFound) as raised:
        requiring(alone(Keeper, 1), "always", lambda view: answers.pop()).explore().raise_if_failed()
    assert raised.value.__notes__ == ["there is no report, because repeating the run raised IndexError: pop from empty list"]


def example():
    return requiring(pair("bag", "x"), "sometimes", lambda view: view["b"].last[()].value == "x").explore().example("wanted")


def test_an_example_has_a_diagram_and_reasons_but_no_word_of_failure():
    report = str(example().report())
    assert report.startswith("wanted: it is true after 2 steps\nSpace-time diagram:\n")
    assert "\nHow the rules explain it:\n  last(value='x', before=''), tick 3 of b (step 2)" in report
    assert re.findall("fail|wrong|✗|again", report) == []


def test_a_served_page_answers_for_a_counterexample():
    view = site_of(two_phase(3, Hasty).explore().counterexample).views["run"]
    while "busy" in (story := view.answer("story", {})):
        pass
    assert (story["headline"]["failure"], story["counts_steps"], len(story["wrong_facts"])) == ("consistent:", True, 2)
    while "busy" in (why := view.answer("why", {"row": str(story["wrong_facts"][0])})):
        pass
    assert why["rules"]


# --- replays after a change


def token_of(model):
    return model.explore().counterexample.token


def test_after_a_repair_the_run_no_longer_fails():
    replay = telling(Choosy, "x", "long").replay(token_of(telling(Small, "x", "long")))
    assert (str(replay), replay.failed, replay.impossible_step) == ("the run no longer fails: nothing goes wrong in its 2 steps", False, None)
    replay.raise_if_failed()


@pytest.mark.slow
def test_after_a_repair_a_step_is_no_longer_possible():
    replay = two_phase(3).replay(token_of(two_phase(3, Hasty)))
    assert (replay.failed, replay.impossible_step) == (False, 4)
    assert str(replay) == "step 4 of 5 is no longer possible: rm1 gets decision ('rm1', 'committed'). Nothing fails before it"


@pytest.mark.parametrize(("model", "words"), [
    (lambda: alone(Sender, "long", name="go", atomic=True, allow="undeliverable"), "step 2 of 2 .* but the model has no node 'b'"),
    (lambda: requiring(telling(Small, "long"), "within", lambda view: not view.sent("told")), "step 2 is no longer possible: .* outside 'wanted'"),
    (lambda: requiring(telling(Small, "long"), "always", lambda view: not view.sent("told")), "fails already after 1 of its 2 steps"),
])
def test_a_replay_names_what_has_changed_in_the_model(model, words):
    assert re.search(words, str(model().replay(token_of(telling(Small, "long")))))


def test_a_run_with_real_timers_stops_at_its_first_step_of_time_if_nothing_has_a_timer():
    model = alone(Keeper, 1)
    model.add(Keeper, "b")
    assert "is no longer possible: time passes" in str(model.replay(token_of(failover.pair(Model(), failover.ByLifetime))))


def test_a_loop_that_is_no_longer_fair_does_not_fail():
    """The steps are still possible, and the effect is still missing. But now a timer can resend the message."""
    def losing(timer):
        model = arriving(Retry, None, until_s=None, delay_s=None, loss=1)
        if timer:
            model.timer("a", "beat")
        return model

    token = token_of(losing(timer=False))
    assert losing(timer=False).replay(token).failed
    assert "no longer fails" in str(losing(timer=True).replay(token))


def test_a_timed_loop_is_replayed():
    def make():
        return arriving(Retry, None, until_s=math.inf, delay_s=1, network="bag", loss=1)

    def doomed():
        return requiring(make(), "eventually", lambda view: len(view["a"].got) > 0)

    counterexample = doomed().explore().counterexample
    assert counterexample.loop < len(counterexample)
    assert_replays(counterexample, doomed())
    assert "no longer fails" in str(make().replay(counterexample.token))


# --- tokens


@dataclass(frozen=True)
class Quorum:
    members: frozenset[str]


@pytest.mark.slow
def test_a_token_is_the_same_whatever_the_hash_seed():
    code = (
        "from tests.testing.model_checker.test_reports import *\n"
        "names = frozenset('abcdef')\n"
        "print(token_of(requiring(pair('bag', (names, Quorum(names))), 'always', lambda view: view['b'].last[()].value == '')))"
    )
    first, second = (printed_with_hash_seed(seed, code) for seed in (1, 2))
    assert first == second
    assert "Quorum({'a', 'b', 'c', 'd', 'e', 'f'},)" in decode_token(first)["steps"][1][2][0]


def test_equal_values_have_the_same_text():
    assert content_text(Quorum(frozenset("fedcba"))) == "Quorum({'a', 'b', 'c', 'd', 'e', 'f'},)"
    assert content_text((1.0, object())) == content_text((1, object())) == "(1, object)"


GOOD = {"model": 1, "start": 0, "loop": None, "timers": False, "steps": [["tick", "a", ["put (1,)"], 0.5]]}


@pytest.mark.slow
@pytest.mark.parametrize(("token", "words"), [
    (None, "is not a replay token"),
    ("abc", "is not a replay token"),
    (encode_token(GOOD)[:-9], "it is incomplete, or was changed"),
    (Schedule().encode(), "of a simulation, not of a model"),
    (encode_token({**GOOD, "model": 6}), "newer version"),
    (encode_token(7), "its content was changed"),
    *((encode_token({**GOOD, **change}), "its content was changed") for change in (
        {"start": -1}, {"loop": 2}, {"timers": 0}, {"model": 2}, {"steps": [[]]}, {"steps": [["jump", "a", [], None]]}, {"steps": [["tick", "a", [1], 0.5]]},
    )),
])
def test_a_damaged_token_is_named(token, words):
    assert alone(Keeper, 1).replay(encode_token(GOOD)).summary.startswith("the run no longer fails")
    with pytest.raises(UsageError, match=words):
        alone(Keeper, 1).replay(token)


def test_a_simulation_rejects_the_token_of_a_model():
    with pytest.raises(UsageError, match="of a model, not of a simulation"):
        plan_of(encode_token(GOOD))


@pytest.mark.slow
def test_a_search_loads_neither_reports_nor_pages():
    code = (
        "import sys\n"
        "from tests.testing.model_checker.models.two_phase import Hasty, two_phase\n"
        "assert two_phase(2).explore().ok and str(two_phase(2, Hasty).explore().counterexample)\n"
        "print(*sys.modules)"
    )
    modules = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True).stdout.split()
    unwanted = r"bloompy\.(inspection\.(ui|pictures\.spacetime)|testing\.(?!model_checker|fault_search|histories))"
    assert [name for name in modules if re.match(unwanted, name)] == []

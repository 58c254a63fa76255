"""A test that checks nothing does not pass in silence: in a campaign, and in a script. Each complaint has a way to state the intent."""
# ruff: noqa: B015

from __future__ import annotations

import gc
import warnings

import pytest

from bloompy import Bloom, channel, invariant, table
from bloompy.base.running_test import running
from bloompy.errors import DoubtfulTest, NoProgress, NothingChecked, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.sim.vacuity.evidence import note_check, note_doubt
from bloompy.testing import random_faults
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.lineage.search import expect, lineage_driven
from tests.sim.programs import Beat, Ping


def complaints(function):
    """The text of the `DoubtfulTest` that a function raises, in a list. Otherwise, the warnings of the simulations that it drops."""
    gc.collect()  # a simulation that an earlier test has dropped may still have something to say
    with warnings.catch_warnings(record=True) as given, running(None):  # as in a script
        warnings.simplefilter("always")
        try:
            function()
        except DoubtfulTest as doubt:
            return [f"{doubt.message}; {doubt.hint}"]
        gc.collect()
    return [str(one.message) for one in given if "may have checked nothing" in str(one.message)]


def search(test, faults=None, **options):
    campaign(test, runs=4, faults=faults or Faults(), options=options).check()


def talk(sim, to="b"):
    a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
    a.put.insert((to, "hi"))
    sim.run(for_s=1)
    return b


# --- checks that can only pass ----------------------------------------------------------------------------------


def always_after_the_run(sim):
    talk(sim)
    sim.always(lambda: False, "never")


def never_runs(sim):
    sim.add(Ping, "a").put.insert(("b", "hi"))


def client_still_waits(sim):
    async def client():
        await sim.sleep(5)
        assert sim["b"].got

    sim.spawn(client)
    talk(sim)


def client_never_begins(sim):
    async def client():
        assert sim["b"].got

    talk(sim)
    sim.spawn(client)


def callback_after_the_end(sim):
    def look():
        assert sim["b"].got

    sim.at(5, look)
    talk(sim)


def link_of_a_misspelled_node(sim):
    sim.link("a", "B").drop = 1
    talk(sim)


VACUOUS = [
    (always_after_the_run, r"sim.always\(never\) checked nothing in 4 runs: no node ticked", "no ticks"),
    (never_runs, "the test checked nothing in 4 runs: no node ever ticked", "no ticks"),
    (client_still_waits, r"the client client \(test_audit.py:\d+\) .*still waited in line \d+ .*check in line \d+ never ran", "unreached code"),
    (client_never_begins, "the test ended before it began, so the check in line", "unreached code"),
    (callback_after_the_end, "the callback look .*ended before its time, 5 s", "unreached code"),
    (link_of_a_misspelled_node, "sim.link with 'B' checked nothing in 4 runs: there is no such node", "unknown nodes"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("test", "message", "name"), VACUOUS, ids=[one[0].__name__ for one in VACUOUS])
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_check_that_can_only_pass_fails_a_campaign(test, message, name):
    with pytest.raises(NothingChecked, match=message) as caught:
        search(test)
    assert f"allow={name!r}" in caught.value.hint
    assert complaints(lambda: search(test, allow=name)) == []


@pytest.mark.parametrize("test", [always_after_the_run, client_still_waits, callback_after_the_end])
def test_a_script_has_no_end_at_which_to_fail_so_it_gets_a_warning(test):
    [message] = complaints(lambda: test(Simulation()))
    assert "may have checked nothing" in message


def test_a_script_fails_for_a_link_without_a_node():
    with pytest.raises(NothingChecked, match="sim.link with 'B'"):
        link_of_a_misspelled_node(Simulation())


def test_one_run_in_which_the_check_applies_is_enough():
    def test(sim):
        async def client():
            await sim.sleep(0.5 if sim.seed == 3 else 5)
            assert sim["b"].got

        sim.spawn(client)
        talk(sim)

    assert complaints(lambda: search(test)) == []


def test_endless_clients_and_cancelled_code_are_intended():
    def test(sim):
        async def endless():
            while True:
                await sim.sleep(0.3)
                assert sim.now > 0

        async def late():
            await sim.sleep(5)
            raise AssertionError

        sim.spawn(endless)
        task, call = sim.spawn(late), sim.at(5, lambda: check_nothing())  # noqa: F821  # never called
        talk(sim)
        task.cancel()
        call.cancel()

    assert complaints(lambda: search(test)) == []
    assert complaints(lambda: test(Simulation())) == []


def test_a_checker_that_a_script_calls_after_every_tick_may_have_nothing_to_check_at_first():
    def script(received):
        sim = Simulation()
        sim.always(lambda: note_check("the checker", applied=received(sim), missing="nothing came", hint="send something"))
        talk(sim)

    assert complaints(lambda: script(lambda sim: len(sim["b"].got))) == []
    [message] = complaints(lambda: script(lambda sim: 0))
    assert "the checker may have checked nothing: nothing came" in message


def test_a_lineage_search_is_audited_too():
    def test(sim):
        sim.add(Ping, "c").put.insert(("B", "hi"))
        b = talk(sim)
        for one in b.got:
            expect(sim, b, "got", one)

    def search(**options):
        assert lineage_driven(test, end_of_faults_s=1, prove=False, **options)

    [message] = complaints(search)
    assert "there is no such node" in message
    assert complaints(lambda: search(allow="undeliverable")) == []


def test_a_script_that_has_failed_gets_no_further_warning():
    def script():
        sim = Simulation()
        sim.always(lambda: sim.now < 0.0005)
        with pytest.raises(Exception, match="does not hold"):
            client_still_waits(sim)

    assert complaints(script) == []


# --- what is doubtful -------------------------------------------------------------------------------------------


class Typed(Bloom):
    note = channel("@to, text: int, sender")


class Agreeing(Ping):
    @invariant(scope="cluster")
    def at_one_node(self):
        (one.text for one in self.got for other in self.got(text=one.text) if one.at_node != other.at_node)


class Leader(Agreeing):
    term = table("no")


class Auditor(Bloom):
    got = table("step: int, text, sender")

    @invariant(scope="cluster")
    def nobody_has_it(self):
        (one.text for one in self.got)


def table_of_another_class(sim):
    sim.add(Auditor, "c")
    talk(sim)


def to_a_missing_node(sim):
    talk(sim, to="B")


def to_a_node_without_the_channel(sim):
    sim.add(Beat, "c")
    talk(sim, to="c")


def to_a_channel_of_other_types(sim):
    sim.add(Typed, "c")
    talk(sim, to="c")


def cluster_of_two_classes(sim):
    sim.add(Agreeing, "c")
    sim.add(Leader, "d")
    talk(sim)


def crash_after_the_end(sim):
    sim.at(5, sim.add(Beat, "c").crash)
    talk(sim)


def always_returns_early(sim):
    b = talk(sim)
    if not b.got(text="Hi"):
        return
    assert len(b.got) == 7


DOUBTFUL = [
    (to_a_missing_node, "a sent note to 'B', but there is no such node; did you mean b?", "undeliverable"),
    (to_a_node_without_the_channel, "c rejected a message from a: this program has no channel 'note'", "undeliverable"),
    (to_a_channel_of_other_types, "c rejected a message from a: channel 'note'", "undeliverable"),
    (cluster_of_two_classes, "at_one_node sees only the nodes of the class Leader, and never compares them with those of Agreeing", "separate classes"),
    (table_of_another_class, "sees only the nodes of the class Auditor, but only the rules of Ping fill got", "separate classes"),
    (crash_after_the_end, "the test ended before its time, 5 s", "unreached code"),
    (always_returns_early, "it returned in line", "unreached code"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("test", "words", "name"), DOUBTFUL, ids=[one[0].__name__ for one in DOUBTFUL])
def test_a_campaign_fails_for_what_is_doubtful(test, words, name):
    [message] = complaints(lambda: search(test))
    assert words in message
    assert f"allow={name!r}" in message
    assert complaints(lambda: search(test, allow=name)) == []


@pytest.mark.slow
@pytest.mark.parametrize("test", [one[0] for one in DOUBTFUL[:5]])
def test_a_script_fails_once_when_the_run_returns(test):
    sim = Simulation()
    assert len(complaints(lambda: test(sim))) == 1
    assert complaints(lambda: sim.run(for_s=1)) == []


def test_a_script_fails_for_a_doubt_that_arises_while_it_runs():
    sim = Simulation()
    sim.at(1, lambda: note_doubt("it looks odd", hint="look again"))
    with pytest.raises(DoubtfulTest, match="it looks odd"):
        sim.run(for_s=2)


def test_a_node_that_joins_later_may_miss_messages():
    def test(sim):
        talk(sim, to="c")
        sim.add(Ping, "c")

    assert complaints(lambda: search(test)) == []


def test_a_corrupted_frame_is_a_fault_and_no_mistake_of_the_test():
    assert complaints(lambda: search(talk, Faults(corrupt=1.0))) == []


def test_a_spared_node_that_does_not_exist():
    [message] = complaints(lambda: search(talk, Faults(spare="B")))
    assert "Faults(spare='B')" in message
    assert complaints(lambda: search(talk, Faults(spare="b"))) == []


def test_a_verdict_that_the_test_only_returns():
    [message] = complaints(lambda: search(lambda sim: len(talk(sim).got) == 7))
    assert "write `assert` instead of `return`" in message


def failing_campaign():
    return campaign(lambda sim: 1 / 0, runs=1, shrink_runs=0)


def test_a_failed_campaign_is_false_and_must_be_looked_at():
    assert not failing_campaign()
    assert campaign(talk, runs=2, faults=Faults())
    with pytest.raises(DoubtfulTest, match="nobody looks at the result of campaign"):
        failing_campaign()


def test_an_unknown_name_to_allow():
    with pytest.raises(UsageError, match="does not know allow='undelivrable'") as caught:
        Simulation(allow="undelivrable")
    assert "undeliverable" in caught.value.hint


# --- goals of must ----------------------------------------------------------------------------------------------


def rows_of(node):
    return node.got


READ_AS_REACHED = {
    "collection": lambda b: lambda: b.got,
    "guarded": lambda b: lambda: b.up and b.got,
    "selection": lambda b: lambda: b.got(text="bye"),
    "lookup": lambda b: lambda: b.got.get((1, "bye", "a")),
    "length": lambda b: lambda: len(b.got),
    "set": lambda b: lambda: set(b.got.rows()),
    "through a function": lambda b: lambda: rows_of(b),
}


@pytest.mark.parametrize("goal", READ_AS_REACHED.values(), ids=READ_AS_REACHED)
def test_a_collection_as_a_goal(goal):
    sim = Simulation()
    b = sim.add(Ping, "b")
    [message] = complaints(lambda: sim.must(goal(b), within_s=1))
    assert "counts as reached while there are none" in message


def test_goals_that_say_what_they_mean():
    def test(sim):
        b = talk(sim)
        sim["a"].put.insert(("b", "bye"))

        def asserts():
            assert b.got

        sim.must(lambda: {"bye"} - {one.text for one in b.got}, within_s=1)
        for goal in (lambda: bool(b.got), lambda: not sim["a"].got, asserts, lambda: asserts()):
            sim.must(goal, within_s=1)

    assert complaints(lambda: search(test)) == []


def test_a_goal_that_looks_for_something_and_never_finds_it():
    def test(sim):
        talk(sim)
        sim.must(lambda: next((node for node in sim if node.got(text="bye")), None), within_s=1)

    [message] = complaints(lambda: search(test))
    assert "it only ever returned None, which counts as reached" in message


def test_a_goal_that_is_missed_still_says_what_is_missing():
    with pytest.raises(NoProgress, match=r"missing: \['b'\]"):
        Simulation().must(lambda: ["b"], within_s=1)


# --- conditions and code that Python would never evaluate -------------------------------------------------------


def forgets_its_return():
    len([]) == 3


def forgets_its_return_in_a_block():
    with warnings.catch_warnings():
        {1}.issubset({2})


async def is_a_coroutine():
    return False


USES = {
    "must": lambda sim, condition: sim.must(condition, within_s=1),
    "run_until": lambda sim, condition: sim.run_until(condition, limit_s=1),
    "sometimes": lambda sim, condition: sim.sometimes("it", condition),
}
NEVER_FALSE = {
    "generator": lambda: (False for _ in "ab"),
    "map": lambda: map(bool, [0]),
    "uncalled method": lambda: Simulation().step,
    "coroutine": is_a_coroutine,
    "pair of condition and message": lambda: (False, "it must hold"),
    "list of truths": lambda: [False, False],
}


@pytest.mark.parametrize("use", ["run_until", "sometimes"])
@pytest.mark.parametrize("condition", NEVER_FALSE.values(), ids=NEVER_FALSE)
def test_an_answer_that_is_always_true_is_rejected(use, condition):
    with pytest.raises(UsageError, match="always true"):
        USES[use](Simulation(), condition)


@pytest.mark.parametrize("use", ["must", "run_until"])
@pytest.mark.parametrize("condition", [forgets_its_return, forgets_its_return_in_a_block])
def test_a_forgotten_return_is_rejected(use, condition):
    with pytest.raises(UsageError, match="returns nothing"):
        USES[use](Simulation(), condition)


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (lambda sim: sim.must(NEVER_FALSE["generator"], within_s=1), "returned a generator"),
        (lambda sim: sim.sometimes(lambda: False), "as its name"),
        (lambda sim: sim.sometimes(1 == 2), "as its name"),
        (lambda sim: sim.at(1, None), "not a function"),
        (lambda sim: (sim.at(1, is_a_coroutine), sim.run(until=2)), "returned a coroutine, so its code never ran"),
        (lambda sim: sim.calm(restart=["B"]), "there is no node 'B'"),
        (lambda sim: sim.hold().deliver("B"), "there is no node 'B'"),
    ],
)
def test_other_mistakes_are_rejected(mistake, message):
    sim = Simulation()
    talk(sim)
    with pytest.raises(UsageError, match=message):
        mistake(sim)


def test_a_test_with_a_yield_is_rejected():
    def test(sim):
        yield talk(sim)

    with pytest.raises(UsageError, match="has a `yield`"):
        random_faults(test)
    with pytest.raises(UsageError, match="the test returned a generator, so its code never ran"):
        search(test)

"""A lineage-driven search that could find nothing does not pass in silence."""

from __future__ import annotations

import pytest

from bloompy import testing
from bloompy.errors import DoubtfulTest, NothingChecked, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.lineage.search import expect, lineage_driven
from bloompy.testing.histories import History, linearizable, models
from tests.testing.fault_search.lineage.programs.broadcast import Redundant, Simple


def greeting(program=Redundant, *, members="ab", at_s=0.0, node="b", before=lambda sim: None, after=lambda sim: None):
    """A test in which a says hello to the members, and a node must have it if a is still up."""

    def test(sim):
        for name in "ab":
            sim.add(program, name).member.insert(*members)
        before(sim)
        sim.run(until=at_s)
        if sim["a"].up:
            sim["a"].said.insert("hello")
        sim.run(for_s=1.5)
        if sim["a"].up:
            expect(sim, node, "log", "hello")
        after(sim)

    return test


def test_a_result_says_what_it_checked_and_is_true_only_for_a_pass():
    passed = lineage_driven(greeting(), end_of_faults_s=0.5)
    assert passed
    assert passed.checked == "Checked 1 expected row against 1 loss and 0 crashes; without faults, the nodes send 3 frames, 1 of them before 0.5 s."
    assert str(passed).splitlines()[2:] == [f"  {passed.checked}"]
    assert lineage_driven(greeting(), end_of_faults_s=0.5, prove=False)
    assert not lineage_driven(greeting(), end_of_faults_s=0.5, max_runs=1)
    assert not lineage_driven(greeting(Simple), end_of_faults_s=0.5)


def test_a_result_that_nobody_looks_at_is_doubtful():
    with pytest.raises(DoubtfulTest, match="nobody looks at the result of lineage_driven"):
        lineage_driven(greeting(Simple), end_of_faults_s=0.5)


WEAK = {
    "no messages": (greeting(members="a", node="a"), {}, NothingChecked, "no messages"),
    "only crashes, and no messages": (greeting(members="a", node="a"), {"crashes": 1}, NothingChecked, "no messages"),
    "messages after the faults": (greeting(at_s=0.6), {}, NothingChecked, "no faults"),
    "the same without a proof": (greeting(at_s=0.6), {"prove": False}, NothingChecked, "no faults"),
    "crashes before all messages": (greeting(at_s=0.6), {"crashes": 1}, DoubtfulTest, "no messages"),
    "the test ends the faults": (greeting(before=Simulation.calm), {}, NothingChecked, "no faults"),
    "no time for faults": (greeting(), {"end_of_faults_s": 0.0}, DoubtfulTest, "no faults"),
    "no kind of fault": (greeting(), {"omissions": False}, DoubtfulTest, "no faults"),
    "a row of the sender": (greeting(Simple, node="a"), {}, DoubtfulTest, "local rows"),
    "a state that needs a crash": (greeting(after=lambda sim: sim.sometimes("down", len(sim.up) < 2)), {}, DoubtfulTest, "never reached"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", WEAK)
def test_a_weak_search_objects_unless_that_is_allowed(name):
    test, options, objection, allow = WEAK[name]
    options = {"end_of_faults_s": 0.5, **options}
    with pytest.raises(objection, match=f'allow="{allow}"'):
        assert lineage_driven(test, **options)
    with pytest.raises(objection, match=f'allow="{allow}"'):
        testing.lineage_driven(**options)(test)()
    assert lineage_driven(test, allow=allow, **options)
    testing.lineage_driven(allow=allow, **options)(test)()


def test_a_state_that_some_run_reaches_is_enough():
    assert lineage_driven(greeting(after=lambda sim: sim.sometimes("down", len(sim.up) < 2)), end_of_faults_s=0.5, crashes=1)


def test_a_checker_in_the_test_must_apply_in_some_run():
    test = greeting(after=lambda sim: linearizable(History(), models.register()).require())
    with pytest.raises(NothingChecked, match=r"linearizable at .* checked nothing in \d+ runs"):
        assert lineage_driven(test, end_of_faults_s=0.5)


@pytest.mark.parametrize(("options", "words"), [({"allow": "no message"}, "does not know allow"), ({"max_runs": 0}, "allows no run")])
def test_wrong_arguments_are_refused(options, words):
    with pytest.raises(UsageError, match=words):
        assert lineage_driven(greeting(), end_of_faults_s=0.5, **options)


def test_all_expected_nodes_are_down():
    test = greeting(before=lambda sim: sim["b"].crash())
    with pytest.raises(UsageError, match="all nodes that it names are down"):
        assert lineage_driven(test, end_of_faults_s=0.5)
    with pytest.raises(NothingChecked, match=r'(?s)expect checked nothing in 2 runs.*allow="node down"'):
        campaign(test, runs=2, faults=Faults()).check()

    def intended(sim):
        sim.add(Simple, "a").crash()
        expect(sim, "a", "log", "hello", allow="node down")

    campaign(intended, runs=2, faults=Faults()).check()


@pytest.mark.parametrize("down", [False, True])
@pytest.mark.parametrize(("node", "collection", "words"), [("A", "log", "there is no node 'A'"), ("a", "logs", "has no collection 'logs'")])
def test_names_that_do_not_exist_are_refused_also_if_the_node_is_down(down, node, collection, words):
    sim = Simulation()
    sim.add(Simple, "a")
    if down:
        sim["a"].crash()
    with pytest.raises(UsageError, match=words):
        expect(sim, node, collection, "hello")

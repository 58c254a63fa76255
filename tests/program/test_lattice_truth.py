"""Each function that calls a predicate takes a lattice for its value, and refuses a comparison that can't be true."""

import pytest

from bloompy import Bloom, interface, lattice, rule, table
from bloompy.errors import ClusterViolation, CounterexampleFound, NoProgress, SimulationError, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing import random_faults
from bloompy.testing.model_checker import Model


class Votes(Bloom):
    vote = interface.input("who")
    phase = table("-> step", default="open")
    asked = table("answer")
    no = lattice.lbool()
    yes = lattice.lbool()
    nobody = lattice.lset()
    voters = lattice.lset()
    zero = lattice.lmax()
    unset = lattice.lmax()

    def summary(self):
        while True:  # The loop keeps the compiler from inlining this helper.
            return f"{bool(self.no)} {len(self.nobody)} {'ann' in self.voters}"

    @rule
    def count(self):
        self.yes <= (True for _ in self.vote)
        self.voters <= ({v.who} for v in self.vote)
        self.zero <= (0 for _ in self.vote)
        self.asked <= (self.summary() for _ in self.vote)


def voted():
    sim = Simulation()
    node = sim.add(Votes, "a")
    node.vote.insert("ann")
    sim.settle()
    return sim, node


def holds(run, failure):
    try:
        run()
    except failure:
        return False
    return True


def must(predicate):
    sim, node = voted()
    return holds(lambda: sim.must(lambda: predicate(node), within_s=1), NoProgress)


def always(predicate):
    sim, node = voted()
    sim.always(lambda: predicate(node))
    node.vote.insert("ann")
    return holds(sim.settle, ClusterViolation)


def run_until(predicate):
    sim, node = voted()
    return holds(lambda: sim.run_until(lambda: predicate(node), limit_s=1), SimulationError)


def sometimes(predicate):
    sim, node = voted()
    is_true = sim.sometimes("it", lambda: predicate(node))
    sim.sometimes("it")  # Otherwise, a false answer would fail the test when it ends.
    return is_true


def describe(model, predicate):
    model.add(Votes, "a")
    model.input("a", "vote", "ann")
    model.always("it", lambda view: not view["a"].asked or predicate(view["a"]))
    return model


def explored(predicate):
    return holds(lambda: describe(Model(), predicate).explore().raise_if_failed(), CounterexampleFound)


def explored_program(predicate):
    return explored(lambda node: predicate(node.program))


def played(predicate):
    def test(model):
        describe(model, predicate)

    return holds(random_faults(runs=2, faults=Faults(), processes=1)(test), ClusterViolation)


CALLERS = [must, always, run_until, sometimes, explored, explored_program, played]
TRUTHS = {"no": False, "yes": True, "nobody": False, "voters": True, "zero": False, "unset": False}


@pytest.mark.parametrize("caller", CALLERS)
@pytest.mark.parametrize("name", TRUTHS)
def test_a_predicate_that_returns_a_lattice_means_its_value_or_is_refused(caller, name):
    # For `must` and `always`, a set that isn't empty means a failure.
    if caller in (must, always) and name not in ("no", "yes"):
        with pytest.raises(UsageError, match=f"returned the lattice '{name}'"):
            caller(lambda node: getattr(node, name))
    else:
        assert caller(lambda node: getattr(node, name)) is TRUTHS[name]


@pytest.mark.parametrize("caller", CALLERS)
def test_a_lattice_inside_a_predicate_means_its_value(caller):
    assert caller(lambda node: all([node.yes, node.voters, not node.no, node.zero == 0, len(node.nobody) == 0]))
    assert not caller(lambda node: all(flag for flag in (node.yes, node.no)))


@pytest.mark.parametrize("caller", [run_until, sometimes, explored])
def test_a_list_cannot_hide_a_false_lattice(caller):
    with pytest.raises(UsageError, match="always true"):
        caller(lambda node: [node.yes, node.no])


@pytest.mark.parametrize("caller", CALLERS)
def test_a_comparison_that_cannot_be_true_is_an_error(caller):
    with pytest.raises(UsageError, match="'phase' can never equal 'closed'"):
        caller(lambda node: node.phase != "closed")


def test_a_helper_of_a_rule_sees_the_value():
    assert list(voted()[1].asked) == [("False 0 True",)]


def test_a_lattice_is_false_before_the_first_tick_and_still_has_its_row_afterwards():
    assert not any(getattr(Votes(), name) for name in TRUTHS)
    voters = voted()[1].voters
    assert list(voters) == ["ann"]
    [row] = voters.rows()
    assert (row.value, voters[()], voters.get(()), () in voters, row in voters, voters.rows()) == ({"ann"}, row, row, True, True, {row})

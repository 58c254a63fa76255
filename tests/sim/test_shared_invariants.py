"""A cluster invariant with `subclasses=True` compares the nodes of several classes, in simulations and in models."""

import pytest

from bloompy import Bloom, interface, invariant, module, param, rule, table
from bloompy.errors import DeclarationError, InvariantViolation
from bloompy.sim import Simulation
from bloompy.sim.cluster_invariants import blind_spots
from bloompy.sim.violation_witnesses import witnesses_of
from bloompy.stages import partitioned
from bloompy.testing import lineage_driven, random_faults
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated


class Party(Bloom):
    tolerance = param(0)
    decide = interface.input("what")
    outcome = table("what", durable=True)

    @rule
    def keep(self):
        self.outcome <= self.decide

    @invariant(scope="cluster", subclasses=True)
    def all_agree(self):
        ((a.at_node, b.at_node) for a in self.outcome for b in self.outcome if b.what - a.what > self.tolerance)


class Guest(Party):
    pass


class Chair(Party):
    @invariant(scope="cluster")
    def one_chair(self):
        (o.at_node for o in self.outcome if len({p.at_node for p in self.outcome}) > 1)


class Lenient(Party):
    tolerance = param(5)


class Overriding(Party):
    @invariant(scope="cluster")
    def all_agree(self):
        (o for o in self.outcome if o.what < 0)


class Extending(Party):
    @invariant(scope="cluster")
    def all_agree(self):
        super().all_agree()
        (o for o in self.outcome if o.what < 0)


class Holder(Bloom):
    party = module(Guest)
    decide = interface.input("what")

    @rule
    def forward(self):
        self.party.decide <= self.decide


class Twice(Holder):
    other = module(Party)

    @rule
    def differ(self):
        self.other.decide <= (d.what + 7 for d in self.decide)


PAIRS = [(Party, Guest), (Chair, Guest), (Lenient, Guest), (Overriding, Guest), (Extending, Lenient), (Holder, Lenient), (Holder, Twice)]
BOTH_ORDERS = [*PAIRS, *((second, first) for first, second in PAIRS)]


def decide(sim, role, address, what):
    sim.add(role, address).decide.insert(what)
    sim.run(for_s=1)


def model_of(*decisions):
    model = Model()
    for address, (role, what) in zip("abc", decisions, strict=False):
        model.add(role, address)
        model.input(address, "decide", what)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("first", "second"), BOTH_ORDERS)
def test_a_simulation_compares_the_roles_and_finds_their_rows(first, second):
    sim = Simulation()
    decide(sim, first, "a", 1)
    with pytest.raises(InvariantViolation, match="all_agree") as caught:
        decide(sim, second, "b", 2)
    assert [(fact.node, fact.row) for fact in witnesses_of(sim, caught.value)] == [("a", (1,)), ("b", (2,))]


@pytest.mark.slow
@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_a_model_compares_the_roles_and_explains_their_rows(first, second):
    report = str(model_of((first, 1), (second, 2)).explore().counterexample.report())
    assert "all_agree" in report
    assert "Party.keep" in report


@pytest.mark.slow
@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_roles_that_agree_pass_without_a_warning(first, second):
    sim = Simulation()
    decide(sim, first, "a", 1)
    decide(sim, second, "b", 1)
    assert model_of((first, 1), (second, 1)).explore().ok
    assert not [*blind_spots(first, second), *blind_spots(second, first)]


@pytest.mark.slow
@pytest.mark.parametrize("what", [1, 2])
def test_symmetry_keeps_the_verdict(what):
    model = model_of((Chair, 1), (Holder, what), (Holder, what))
    assert model.explore().ok == (what == 1)
    model.interchangeable("b", "c")
    assert model.explore().ok == (what == 1)


def test_a_role_keeps_its_own_invariant():
    assert "one_chair" in str(model_of((Chair, 1), (Guest, 1), (Chair, 1)).explore().counterexample)


def test_an_invariant_that_all_nodes_override_is_gone():
    assert model_of((Overriding, 1), (Overriding, 2)).explore().ok


def test_a_late_role_sees_the_disk_of_a_crashed_node():
    sim = Simulation()
    decide(sim, Lenient, "a", 1)
    sim["a"].crash()
    with pytest.raises(InvariantViolation, match="all_agree"):
        decide(sim, Holder, "b", 2)


def test_a_late_role_sees_a_node_that_has_just_restarted():
    sim = Simulation()
    decide(sim, Lenient, "a", 1)
    sim["a"].crash()
    sim["a"].restart()
    with pytest.raises(InvariantViolation, match="all_agree"):
        decide(sim, Guest, "b", 2)


@pytest.mark.slow
@pytest.mark.parametrize("grouped", [replicated, partitioned])
def test_a_group_counts_as_a_node_of_its_role(grouped):
    sim = Simulation()
    sim.add(grouped(Lenient), "a").decide.insert(1)
    sim.run(for_s=5)
    with pytest.raises(InvariantViolation, match="all_agree"):
        decide(sim, Holder, "b", 2)


@pytest.mark.slow
@pytest.mark.parametrize("search", [random_faults, lineage_driven])
def test_searches_compare_the_roles(search):
    @search
    def disagree(sim):
        decide(sim, Chair, "a", 1)
        decide(sim, Holder, "b", 2)

    with pytest.raises(Exception, match="all_agree"):
        disagree()


def test_modules_that_cannot_be_matched_get_a_warning():
    assert "as their module party, and never compares them with those of Guest" in next(blind_spots(Twice, Guest))


@pytest.mark.parametrize(
    ("options", "text"), [({"subclasses": True}, 'add scope="cluster"'), ({"scope": "cluster", "subclasses": [Guest]}, "True or False")]
)
def test_wrong_arguments_are_explained(options, text):
    with pytest.raises(DeclarationError, match=text):
        invariant(**options)

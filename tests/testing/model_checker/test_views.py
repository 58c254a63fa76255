# ruff: noqa: B015
# fmt: off
"""A check reads the view of a model as it reads a simulation."""

from __future__ import annotations

import pickle
from functools import cached_property

import pytest

from bloompy import Bloom, channel, interface, lattice, module, param, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.sim import Simulation
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.reductions.asymmetry_signs import has_sign_in_properties
from bloompy.testing.model_checker.reductions.node_permutations import NodePermutation
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class Tally(Bloom):
    weight = param(1)
    add = interface.input("no")
    total = table("-> value", default=0)

    @rule
    def adding(self):
        self.total <+- ((a.no * self.weight,) for a in self.add)


class Base(Bloom):
    LIMIT = 9
    most = param(5)
    go = interface.input("no")
    ask = channel("@to, no")
    state = table("-> term, role", default=(0, "idle"))
    leader = table("-> address")
    votes = table("term -> n", default=0, durable=True)
    count = table("term, voter -> yes")
    content = scratch("term")
    highest = lattice.lmax()
    members = lattice.lset()
    tally = module(Tally, weight=2)

    @rule
    def work(self):
        self.content <= (v.term for v in self.votes)
        for g in self.go:
            self.state <+- (g.no, "busy")
            self.leader <= (self.me,)
            self.votes <+- (g.no, 1)
            self.count <= ((g.no, voter, voter == "x") for voter in "xy")
            self.highest <= g.no
            self.tally.add <= (g.no,)

    def room(self, extra=0):
        return self.most + extra - self.state.term


class Voter(Base):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.title = f"voter {self.me}"

    @property
    def is_fresh(self):
        return self.state.term == 0

    @property
    def is_first(self):
        return self.me == "a"

    @cached_property
    def terms(self):
        return [row.term for row in self.votes]

    def room(self, extra=0):
        return super().room(extra) + self.tally.total.value + self._spare()

    @staticmethod
    def _spare():
        return 100


OF_A_NODE = """
    node.state.term; node.state.role; node.state[()]; node.state.get(()); () in node.state; bool(node.state); node.state.lost
    node.leader.address; getattr(node.leader, "address", None); node.leader[()]; node.votes.n
    node.votes[3]; node.votes[4].n; node.votes[(3,)]; node.votes.get(4); node.votes.get(4, (4, 7)); 3 in node.votes; 4 in node.votes
    node.votes(3); node.votes(term=3); node.votes(n=1); node.votes(3, n=2); node.votes(); node.votes(lost=1); node.votes(term=[])
    node.count[3, "x"].yes; node.count[4, "x"]; sorted(node.count(term=3)); node.count.ask(yes=True); node.count.ask(lost=1)
    [node.votes(row) for row in node.count]; [row in node.votes for row in node.count]; len(node.count); node.count.rows()
    node.votes.name; node.votes.kind; node.votes.durable; node.votes.schema.names; node.votes.lattice; dict(node.votes)
    list(node.content); list(node.dead_letter); node.highest.value; node.highest.lattice; node.members.value; list(node.members)
    node.tally.total.value; node.tally.weight; node.tally.total.name; hasattr(node.tally, "lost")
    node.most; node.LIMIT; node.title; node.is_fresh; node.terms; node.room(); node.room(extra=1); node.me; node.address; node.up
    node.program.state.term; node.program.highest.value; node.program.room(); isinstance(node.program, Base); hasattr(node, "lost")
"""
OF_THE_WORLD = """
    [node.state.term for node in world.up]; {address: node.most for address, node in world.nodes.items()}
    [(a.me, b.me) for a in world for b in world if a is not b]; [node.me for node in world if node != world["a"]]
    max(world, key=lambda node: node.state.term).address; [world[node.address].most for node in world]
"""


def expressions(text):
    return [expression for line in text.strip().splitlines() for expression in line.strip().split("; ")]


def outcome(expression, **names):
    try:
        return repr(eval(expression, {"Base": Base, **names}))
    except (AttributeError, KeyError, UsageError) as error:
        return type(error), str(error)


def voters(**options):
    model = Model(**options)
    model.add(Voter, "a", most=7)
    model.add(Voter, "b")
    model.input("a", "go", (3,), when=lambda node: node.is_fresh and node.votes[3].n < node.most)
    return model


def test_each_expression_has_the_same_value_or_error_in_both():
    sim = Simulation()
    sim.add(Voter, "a", most=7).go.insert(3)
    sim.add(Voter, "b")
    sim.settle()
    [view] = voters().explore().ended()
    for expression in expressions(OF_A_NODE):
        expected = [outcome(expression, node=node) for node in sim]
        assert [outcome(expression, node=node) for node in view.values()] == expected, expression
        assert [outcome(expression, node=node) for node in view] == expected, expression
    for expression in expressions(OF_THE_WORLD):
        assert outcome(expression, world=view) == outcome(expression, world=sim), expression


def test_a_loop_over_a_view_still_gives_addresses():
    [view] = voters().explore().ended()
    assert [(name.upper(), f"{name!r}", view[name].most) for name in sorted(view)] == [("A", "'a'", 7), ("B", "'b'", 5)]
    assert list(map(type, [*pickle.loads(pickle.dumps(list(view))), *dict(view)])) == [str] * 4


@pytest.mark.slow
@pytest.mark.parametrize("holds", [lambda node: node.is_fresh, lambda node: not node.terms, lambda node: not node.program.votes(n=1)])
def test_the_search_and_its_report_notice_what_a_method_reads(holds):
    model = voters()
    model.always("nothing happens", lambda view: all(map(holds, view)))
    assert "go(no=3)" in str(model.explore().counterexample.why()[0])


def test_symmetry_notices_a_name_in_a_method():
    for predicate, has_sign in [(lambda view: any(n.is_first for n in view), True), (lambda view: any(n.is_fresh for n in view), False)]:
        model = voters()
        model.always("p", predicate)
        assert has_sign_in_properties(StateSpace(model), [NodePermutation(model, {0: 1, 1: 0})], ()) == has_sign


def test_a_node_that_is_down_has_its_durable_rows_and_its_defaults():
    model = voters(atomic=True)
    model.crash("a")
    downs = [view["a"] for view in model.explore().views() if len(view.up) == 1]
    assert {(node.votes[3].n, node.is_fresh, node.most, node.highest.value) for node in downs} == {(0, True, 7, None), (1, True, 7, None)}


@pytest.mark.slow
@pytest.mark.parametrize(("predicate", "words"), [
    (lambda view: view["a"].is_fresh, "reads 'state', which is not among its reads"),
    (lambda view: view["a"].votes.insert((1, 1)), "a view cannot insert rows of 'votes'"),
    (lambda view: view["a"].step, "it has no step"),
    (lambda view: view["a"].tick(), "cannot tick"),
    (lambda view: view.now, "does not track the clock of a"),
    (lambda view: view["a"].program, "returned a view"),
    (lambda view: view["a"].program.highest, "reads 'highest', which is not among its reads"),
])
def test_what_a_view_cannot_do(predicate, words):
    model = voters()
    model.always("p", predicate, reads=["votes"])
    with pytest.raises(UsageError, match=words):
        model.explore()


@pytest.mark.parametrize(("rows", "operation", "words"), [
    ([("b", 1)], "insert", "is for 'b', but would arrive at 'a'"),
    ([("a", 1), ("b", 1)], "insert", "is for 'b'"),
    ([("nobody", 1)], "insert", "is for 'nobody', but would arrive at 'a'"),
    ([("a", 1)], "delete", "'ask' is not a table"),
    ([("a", 1)], "send", "operation='send'"),
])
def test_an_input_that_no_node_could_get_is_rejected(rows, operation, words):
    with pytest.raises(UsageError, match=words):
        voters().input("a", "ask", *rows, operation=operation)


class Directory(Bloom):
    entry = table("id -> name, kind, size")


@pytest.mark.parametrize("column", ["name", "kind", "size"])
def test_a_column_of_keyed_rows_is_never_mistaken_for_an_attribute_of_the_collection(column):
    model = Model(allow="no properties")
    model.add(Directory, "a")
    model.input("a", "entry", (1, "notes", "file", 7))
    [view] = model.explore().ended()
    with pytest.raises(AttributeError, match=rf"write entry\[id\]\.{column}"):
        getattr(view["a"].entry, column)

"""Formulas over what an outcome relies on, and the fault sets that break them, against trying all fault sets."""

from __future__ import annotations

from itertools import chain, combinations
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy.testing.fault_search.lineage.derivations import _postorder
from bloompy.testing.fault_search.lineage.fault_formulas import (
    CrashFault,
    FaultBounds,
    FormulaFactory,
    HittingSetEnumerator,
    MessageLeaf,
    NodeAliveLeaf,
    OmissionFault,
    crashed_nodes,
    latest_cuts,
)

NODES = "abc"
TIMES = (1.0, 2.0, 3.0)


@pytest.fixture
def made():
    return FormulaFactory()


def test_the_smallest_sets_come_first_and_none_is_left_when_all_were_tried(made):
    way, other = made.leaf(MessageLeaf("a", "c", 1.0)), made.every([made.leaf(MessageLeaf("a", "b", 1.0)), made.leaf(MessageLeaf("b", "c", 2.0))])
    search = HittingSetEnumerator([made.some([way, other])], FaultBounds(9.0, 0, True, {}))
    assert list(search.of_size(1)) == []
    assert search.cut_short
    found = set(search.of_size(2))
    assert found == {
        frozenset([OmissionFault("a", "c", 1.0), OmissionFault("a", "b", 1.0)]),
        frozenset([OmissionFault("a", "c", 1.0), OmissionFault("b", "c", 2.0)]),
    }
    assert not search.cut_short


def test_what_is_spared_spares_what_is_harder(made):
    goal = made.leaf(NodeAliveLeaf("a", 3.0))
    bounds = FaultBounds(9.0, 1, False, {"a": [0.0, 1.0, 2.0]})
    assert [set(one) for one in HittingSetEnumerator([goal], bounds).of_size(1)] == [{CrashFault("a", 2.0)}, {CrashFault("a", 1.0)}, {CrashFault("a", 0.0)}]
    spared = [frozenset([CrashFault("a", 1.0)])]
    assert [set(one) for one in HittingSetEnumerator([goal], bounds, spared).of_size(1)] == [{CrashFault("a", 2.0)}]


def test_what_matters_only_under_some_faults_is_broken_beside_them(made):
    base = frozenset([OmissionFault("x", "y", 1.0)])
    search = HittingSetEnumerator([made.leaf(MessageLeaf("a", "b", 1.0))], FaultBounds(9.0, 0, True, {}), (), [base])
    assert list(search.of_size(1)) == [base | {OmissionFault("a", "b", 1.0)}]


leaves = st.one_of(
    st.builds(MessageLeaf, st.sampled_from(NODES), st.sampled_from(NODES), st.sampled_from(TIMES)),
    st.builds(NodeAliveLeaf, st.sampled_from(NODES), st.sampled_from(TIMES)),
)
trees = st.recursive(leaves, lambda inner: st.tuples(st.booleans(), st.lists(inner, min_size=1, max_size=3)), max_leaves=8)


def formula(made, tree):
    if isinstance(tree, MessageLeaf | NodeAliveLeaf):
        return made.leaf(tree)
    every, parts = tree
    return (made.every if every else made.some)([formula(made, part) for part in parts])


def truth(tree, faults):
    """The meaning of a tree, without formulas."""
    if isinstance(tree, MessageLeaf | NodeAliveLeaf):
        return tree.holds(faults)
    return (all if tree[0] else any)(truth(part, faults) for part in tree[1])


FAULTS = [
    *(OmissionFault(source, target, time) for source in "ab" for target in "bc" for time in (1.0, 2.0)),
    *(CrashFault(node, time) for node in "ab" for time in (0.0, 1.0)),
]
ALL = [frozenset(some) for some in chain.from_iterable(combinations(FAULTS, size) for size in range(4))]


@pytest.mark.slow
@given(trees, st.sampled_from(ALL))
def test_a_formula_means_what_the_tree_means(tree, faults):
    found = formula(FormulaFactory(), tree)
    proof = found.proof(faults)
    assert (proof is not None) == truth(tree, faults)
    assert all(leaf.holds(faults) for leaf in proof or ())


@pytest.mark.slow
@given(trees)
def test_every_breaking_set_contains_one_that_is_found(tree):
    made = FormulaFactory()
    bounds = FaultBounds(3.0, 1, True, {"a": [0.0, 1.0], "b": [0.0, 1.0]})
    search = HittingSetEnumerator([formula(made, tree)], bounds)
    found = list(search.of_size(3))
    for one in found:
        assert not truth(tree, one)
        assert len({fault.node for fault in one if isinstance(fault, CrashFault)}) <= 1, "no more nodes crash than may"
        assert all(fault.time < 3.0 for fault in one), "faults end"
    allowed = [one for one in ALL if len({fault.node for fault in one if isinstance(fault, CrashFault)}) <= 1]
    for one in allowed:
        if len([fault for fault in one if isinstance(fault, CrashFault)]) <= 1 and not truth(tree, one):
            assert any(other <= one for other in found)


@pytest.mark.slow
@given(trees)
def test_not_cut_short_means_that_larger_sets_find_nothing_else(tree):
    bounds = FaultBounds(3.0, 1, True, {"a": [0.0, 1.0], "b": [0.0, 1.0]})
    search = HittingSetEnumerator([formula(FormulaFactory(), tree)], bounds)
    found = set(search.of_size(2))
    if not search.cut_short:
        assert set(search.of_size(6)) == found


@pytest.mark.slow
@given(trees)
def test_the_latest_cuts_have_no_needless_fault_and_no_other_cut_begins_later(tree):
    bounds = FaultBounds(3.0, 1, True, {"a": [0.0, 1.0], "b": [0.0, 1.0]})
    cuts = latest_cuts(formula(FormulaFactory(), tree), frozenset(), bounds)
    for cut in cuts:
        assert not truth(tree, cut)
        assert all(truth(tree, cut - {fault}) for fault in cut)
        assert len(crashed_nodes(cut)) <= 1
    for other in ALL:
        if len(crashed_nodes(other)) <= 1 and not truth(tree, other):
            assert min(fault.time for fault in other) <= min(fault.time for fault in cuts[0])


def test_a_premise_that_many_facts_share_is_visited_once():
    """Each fact follows from the two before it, so the number of paths to the first fact grows exponentially."""

    def derivations_of(number):
        return (SimpleNamespace(premises=range(max(number - 2, 0), number)),)

    assert [fact for fact, _ in _postorder(12, derivations_of)] == list(range(13))

"""Values of queries in rules over several nodes are those that the query has with all rows in one place."""

from __future__ import annotations

import pytest

from bloompy import exec_source
from bloompy.errors import MisleadingRule
from bloompy.sim import Faults, Simulation
from bloompy.stages import staged, traced
from bloompy.testing import check_global
from bloompy.testing.networks import links
from tests.stages.localize.seeded import check_four_nodes

HEADER = """
from bloompy import *

class P(Bloom):
    link = table("@node, to -> cost: int")
    hub = param("a")
"""

VALUES = {
    "a count at a neighbour": "len(self.link(node=l.to))",
    "a count at the same node": "len(self.link(node=l.node))",
    "a count of the rows that point here": "len(self.link(to=l.node))",
    "a least value, which may be missing": "min(m.cost for m in self.link(node=l.to) if m.to != 'a')",
    "a sum of cheaper rows": "sum(m.cost for m in self.link if m.node == l.to and m.cost < l.cost)",
    "a sum of cheaper rows that point here": "sum(m.cost for m in self.link if m.to == l.node and m.cost <= l.cost)",
    "common neighbours": "len([1 for m in self.link(node=l.node) for n in self.link(node=l.to) if m.to == n.to])",
    "a list at a constant node": "tuple(sorted(m.cost for m in self.link(node='a'))[:2])",
    "a count at the node of a param": "len([m for m in self.link(node=self.hub) if m.cost > l.cost])",
    "a set two steps away": "frozenset({n.to for m in self.link(node=l.to) for n in self.link(node=m.to)})",
    "a greatest value with a default": "max((m.cost for m in self.link(node=l.to, cost=l.cost)), default=-l.cost)",
    "a value within a value": "sum(len([n for n in self.link(node=m.to) if n.cost >= l.cost]) for m in self.link(node=l.to))",
    "a value within any": "any(len(self.link(node=m.to)) > l.cost for m in self.link(node=l.to))",
    "a value beside an aggregate": "len(self.link(node=l.to)) - agg.count()",
    "a named value": "at_hub[:l.cost]",
}

RULES = {
    "a value before the join that places its rows": """
        self.out <= ((l.node, m.to, 0) for l in self.link for m in self.link
                     if len([n for n in self.link(node=m.to) if n.cost < l.cost]) and m.node == l.to)""",
    "a value in a view that depends on itself": """
        self.out <= ((l.node, l.to, 0) for l in self.link)
        self.out <= ((l.node, o.to, 0) for l in self.link for o in self.out(node=l.to) if len(self.link(node=o.to)) > 1)""",
    "one value at two nodes": """
        self.out <= ((l.node, l.to, len(self.link(to=l.node))) for l in self.link)
        self.out <= ((l.to, l.node, 10 + len(self.link(to=l.to))) for l in self.link)""",
    "groups that live with their head": """
        self.out <= ((l.to, "in", l.cost - agg.count()) for l in self.link)""",
    "a value in a temporary": """
        counted = ((l.node, l.to, len(self.link(to=l.node))) for l in self.link)
        self.out <= ((to, node, n) for node, to, n in counted)""",
    "a name for constants": """
        cheap = [0, 1]
        self.out <= ((l.node, m.to, 0) for l in self.link for m in self.link(node=l.to) if m.cost in cheap)""",
}
RULES |= {
    title: f"""
        at_hub = tuple(sorted(m.to for m in self.link(node=self.hub)))
        self.out <= ((l.node, l.to, {value}) for l in self.link)"""
    for title, value in VALUES.items()
}


def program(*rules):
    """A class in which each of some methods fills a view of its own."""
    methods = (f'    out{i} = scratch("@node, to, value")\n    @rule\n    def rules{i}(self):{one}\n' for i, one in enumerate(rules))
    return exec_source(HEADER + "".join(one.replace("self.out", f"self.out{i}") for i, one in enumerate(methods)))["P"]


def network(cls, **options):
    sim = Simulation(**options)
    for name in "abc":
        sim.add(cls, name)
    for one, other in ("ab", "ba", "bc", "cb"):
        sim[one].link.insert((one, other, 1))
    sim.run(for_s=0.1)
    return sim


@pytest.mark.slow
def test_all_values_end_as_in_one_place():
    check_global(program(*RULES.values()), links("link", costs=(0, 3), changes=3, pause_s=0.1), nodes="abc", runs=1, faults=Faults())


MORE_RUNS = {"a value before the join that places its rows": 10}
"""Random links seldom give this rule a row, and `check_global` demands a run that has one."""


@pytest.mark.slow
@pytest.mark.parametrize("title", [pytest.param(title, marks=pytest.mark.campaign(size=MORE_RUNS.get(title, 5))) for title in RULES])
def test_a_value_ends_as_in_one_place_under_faults(title, seeds):
    check_four_nodes(program(RULES[title]), links("link", costs=(0, 3)), seeds)


@pytest.mark.slow
def test_a_value_in_an_own_rule_counts_the_rows_of_its_node():
    rules = """
        self.out <= ((l.node, "all", len(self.link(to=l.node))) for l in self.link)
        self.out <= ((self.me, "here", len(self.link(to=l.node))) for l in self.link)
        self.out <= ((self.me, "others", len([m for m in self.link if m.to != l.to and m.to != l.node])) for l in self.link)
        self.out <= (self.me, "links", len(self.link))"""
    assert {(row.to, row.value) for row in network(program(rules))["b"].out0} == {("all", 2), ("here", 0), ("others", 1), ("links", 2)}


def test_a_rule_is_refused_if_a_temporary_keeps_it_at_its_node():
    rules = """
        ends = (m.to for m in self.link)
        self.out <= ((l.node, l.to, 0) for l in self.link if l.to not in ends)"""
    with pytest.raises(MisleadingRule, match="no column of ends says at which node a row lives"):
        program(rules)


@pytest.mark.slow
def test_why_shows_the_rows_that_a_neighbour_counted():
    told = str(network(program(RULES["a count at a neighbour"])).why("a", "out0", ("a", "b", 2)))
    assert "link(node='b', to='c', cost=1): inserted from outside" in told
    assert "_copy" not in told
    assert "mirror" not in told


@pytest.mark.slow
def test_other_stages_take_such_rules():
    sim = network(staged(program(RULES["common neighbours"], RULES["a sum of cheaper rows that point here"]), traced))
    assert {tuple(row) for row in sim["b"].out1} == {("b", "a", 2), ("b", "c", 2)}

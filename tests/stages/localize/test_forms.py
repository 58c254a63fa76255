"""Forms of rules that once ended otherwise at several nodes than in one place."""

from __future__ import annotations

import textwrap

import pytest

from tests.random.nodes import HEADER, Change, wrong

pytestmark = pytest.mark.slow

TABLES = """
link = table("@node, to -> cost: int")
wire = table("node, to")
path = scratch("@node, to")
dist = scratch("@node, to -> cost: lmin")
much = scratch("@node -> links, cost")
other = scratch("@node, to")
heard = scratch("@node -> nodes: lset")
back = scratch("@node, to -> cost")
halves = scratch("@node, to, half: int")
sums = scratch("@node, what -> sum")
"""

LINKS = [
    Change("a", "link", ("a", "b", 1)),
    Change("b", "link", ("b", "c", 2)),
    Change("c", "link", ("c", "a", 1)),
    Change("b", "link", ("b", "a", 0)),
    Change("a", "link", ("a", "c", 1)),
    Change("a", "wire", ("a", "b")),
    Change("b", "wire", ("b", "c")),
    Change("a", "link", ("a", "b", 1), gone=True, pause_s=0.1),
    Change("b", "wire", ("b", "c"), gone=True, pause_s=0.001),
]

FORMS = {
    "a node's own rule fills a view that depends on itself": """
        self.path <= ((here(w.node), w.to) for w in self.wire)
        self.path <= ((l.node, p.to) for l in self.link for p in self.path if p.node == l.to)
        """,
    "an aggregate fills a view that depends on itself": """
        self.dist <= ((l.to, "most", agg.min(l.cost)) for l in self.link)
        self.dist <= ((l.node, d.to, d.cost + 1) for l in self.link for d in self.dist if d.node == l.to)
        """,
    "a lookup in a view that depends on itself": """
        self.dist <= ((l.node, l.to, l.cost) for l in self.link)
        self.dist <= ((l.node, l.node, self.dist[l.node, l.to].cost + 1) for l in self.link)
        self.dist <= ((l.node, d.to, d.cost + l.cost) for l in self.link for d in self.dist if d.node == l.to)
        """,
    "a temporary within a node takes part in a cycle": """
        self.path <= ((l.node, l.to) for l in self.link)
        near = ((p.node, p.to) for p in self.path)
        self.path <= ((l.node, n.to) for l in self.link for n in near if n.node == l.to)
        self.path <= near
        """,
    "columns without a name, of a view that depends on itself": """
        self.path <= ((l.node, l.to) for l in self.link)
        self.path <= ((to, node) for node, to in self.path)
        self.path <= ((l.node, to) for l in self.link for node, to in self.path if node == l.to)
        self.other <= ((l.node, to) for l in self.link for node, to in self.path if node == l.to)
        """,
    "equal rows count, also those of columns that are not named": """
        self.much <= ((to, agg.count(), agg.sum(2)) for _, to, _ in self.link for _ in range(2) for k in (1, 1))
        """,
    "rows of others are asked for by rows of others": """
        self.path <= ((l.node, n.to) for l in self.link for m in self.link if m.node == l.to for n in self.link if n.node == m.to)
        self.other <= ((l.node, m.to) for l in self.link for m in self.link if m.node == l.to if any(n.cost for n in self.link if n.node == m.node))
        """,
    "values that follow from their key": """
        self.back <= ((l.node, l.to, m.cost) for l in self.link for m in self.link if m.node == l.to and m.to == l.node)
        self.sums <= ((l.to, "links", agg.count()) for l in self.link)
        self.sums <= ((l.to, "costs", agg.sum(l.cost)) for l in self.link)
        """,
    "values that are not of the type that a view says": """
        self.halves <= ((l.node, l.to, l.cost / 2) for l in self.link)
        self.halves <= ((l.to, l.node, l.cost > 1) for l in self.link)
        self.path <= ((l.node, h.half) for l in self.link for h in self.halves if h.node == l.to and h.half != l.cost)
        """,
    "sets are merged where they are sent": """
        self.heard <= ((l.to, {l.node}) for l in self.link)
        self.heard <= ((l.to, {m.to}) for l in self.link for m in self.link if m.node == l.node)
        """,
    "a rule uses the names of what is added": """
        way = ((s.node, s.to) for s in self.link)
        self.dist <= ((l.node, str(way), l.cost) for l in self.link for way in (1, 2))
        self.dist <= ((l.node, str(way), d.cost + 1) for l in self.link for way in (1, 2) for d in self.dist if d.node == l.to)
        """,
    "a condition guards what is computed, where another one stands before it": """
        self.path <= ((l.node, m.to) for l in self.link for m in self.link
                      if m.cost > 0 and l.cost != 0 and m.node == l.to and m.to == "abc"[2 // l.cost])
        """,
}


@pytest.mark.parametrize("form", FORMS)
def test_nodes_end_as_in_one_place(form: str) -> None:
    assert wrong(text(FORMS[form]), LINKS) == ""


def test_what_is_no_address_is_that_of_nobody() -> None:
    rules = """
        self.path <= ((l.node, m.to) for l in self.link for m in self.link if m.node == l.to)
        self.other <= ((l.to, l.node) for l in self.link)
        """
    strange = [Change("a", "link", ("a", to, 1)) for to in (None, 3, "", "nobody")]
    assert wrong(text(rules), [*LINKS, *strange]) == ""


def text(rules: str) -> str:
    """A program with some rules."""
    return f"{HEADER}{textwrap.indent(TABLES, '    ')}\n    @rule\n    def r(self):{textwrap.indent(textwrap.dedent(rules), '        ')}\n"

"""Recursion that adds to a column: where it cannot end the tick is taken back with an error, and where it ends it is never stopped."""

from __future__ import annotations

import random

import pytest

from bloompy.engine.rows import endless_recursion_check
from bloompy.engine.views import numpy_threshold
from bloompy.errors import EndlessRecursion
from tests.language.meaning.story_runner import program

LINK = "link = table('src, dst -> cost')\n"
PATHS = """self.path <= self.link
self.path <= ((l.src, p.dst, l.cost + p.cost) for l in self.link for p in self.path if l.dst == p.src)
"""
PROGRAMS = {
    "all costs": f"{LINK}path = scratch('src, dst, cost')\n{PATHS}",
    "kept": f"{LINK}path = table('src, dst, cost')\n{PATHS}",
    "least": f"{LINK}path = scratch('src, dst -> cost: lmin')\n{PATHS}",  # without end where a cycle costs less than nothing
    "most": f"{LINK}path = scratch('src, dst -> cost: lmax')\n{PATHS}",  # … where one costs more than nothing
    "rows of one tick": f"""{LINK}path = scratch('src, dst, cost')
ask = scratch('src')
self.path <= ((l.src, l.dst, l.cost) for a in self.ask for l in self.link if l.src == a.src)
self.path <= ((p.src, l.dst, p.cost + l.cost) for p in self.path for l in self.link if p.dst == l.src)
""",
    "nodes on the way": """link = table('src, dst, cost')
path = scratch('src, dst, hops')
self.path <= ((l.src, l.dst, (l.src,)) for l in self.link)
self.path <= ((l.src, p.dst, (l.src, *p.hops)) for l in self.link for p in self.path if l.dst == p.src)
""",
}


def ticked(p, *links):
    """A program after a tick with some links, and with questions where it answers such."""
    p.link.insert(*links)
    if hasattr(p, "ask"):
        p.ask.insert(*{src for src, *_ in links})
    p.tick()
    return p


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
@pytest.mark.parametrize("kind", PROGRAMS)
def test_a_tick_that_cannot_end_is_taken_back(kind, evaluator, monkeypatch):
    if evaluator == "naive":
        monkeypatch.setattr(endless_recursion_check, "FIRST", 8)  # it takes long for what the other does in 64 rounds
    p = program(PROGRAMS[kind])(evaluator=evaluator)
    links = [("a", "b", 1), ("b", "c", 2), ("c", "a", -4 if kind == "least" else 4)]
    with pytest.raises(EndlessRecursion, match=r"the recursion in '[\w:]+' never ends: \w+\.\w+ at story\.py:\d+ adds to .* on every pass through a cycle") as caught:
        ticked(p, *links)
    assert "end it with a condition" in str(caught.value.hint)
    assert len(p.path) == len(p.link) == 0
    ticked(p, *links[:2])
    assert {(one.src, one.dst) for one in p.path} >= {("a", "b"), ("a", "c")}
    with pytest.raises(EndlessRecursion):
        ticked(p, *links)
    assert len(p.link) == 2


def tree(nodes, draw):
    return [(draw.randrange(node), node, draw.randrange(-3, 4)) for node in range(1, nodes)]


def forward(nodes, draw):
    """Links that make no cycle."""
    pairs = {tuple(sorted(draw.sample(range(nodes), 2))) for _ in range(2 * nodes)}
    return [(src, dst, draw.randrange(-3, 4)) for src, dst in sorted(pairs)]


def chain(nodes, draw):
    return [(node, node + 1, draw.choice([0, 1, 1])) for node in range(nodes)]


def free(nodes, draw):
    """Links with cycles, all of which cost nothing."""
    height = [draw.randrange(9) for _ in range(nodes)]
    pairs = sorted({(draw.randrange(nodes), draw.randrange(nodes)) for _ in range(2 * nodes)})
    return [(src, dst, height[dst] - height[src]) for src, dst in pairs]


def infinite(nodes, draw):
    """A cycle in which nothing comes on top of infinity."""
    return [(node, (node + 1) % nodes, float("inf")) for node in range(nodes)]


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
@pytest.mark.parametrize("kind", list(PROGRAMS)[:5])
def test_a_tick_that_ends_is_not_stopped(kind, evaluator, monkeypatch):
    monkeypatch.setattr(endless_recursion_check, "FIRST", 0)
    for links in (tree, forward, chain, free, infinite):
        assert len(ticked(program(PROGRAMS[kind])(evaluator=evaluator), *links(8, random.Random(1))).path) > 0


@pytest.mark.parametrize("kind", ["all costs", "least", "most"])
def test_on_columns(kind, monkeypatch):
    pytest.importorskip("numpy")
    monkeypatch.setattr(numpy_threshold, "MIN_ROWS", 0)
    monkeypatch.setattr(numpy_threshold, "MIN_ROWS_TO_IMPORT", 0)
    if kind != "least":
        with pytest.raises(EndlessRecursion):
            ticked(program(PROGRAMS[kind])(), *((src, dst, 1) for src in range(4) for dst in range(4) if src != dst))
    monkeypatch.setattr(endless_recursion_check, "FIRST", 0)
    for links in (tree, forward, chain, free):
        p = ticked(program(PROGRAMS[kind])(), *links(12, random.Random(3)))
        assert "filled with numpy" in str(p.explain("path"))
        assert len(p.path) > 0


def test_a_recursion_that_asks_for_what_it_adds_may_go_on(monkeypatch):
    monkeypatch.setattr(endless_recursion_check, "FIRST", 0)
    p = program("n = scratch('n')\nself.n <= (0,)\nself.n <= (n.n + 1 for n in self.n if n.n < 500)")()
    p.tick()
    assert len(p.n) == 501

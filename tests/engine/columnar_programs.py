"""Programs whose views columns can fill, and what the naive evaluator says."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from random import Random
from typing import Any

from bloompy import Bloom
from tests.engine.text_programs import written
from tests.random.compare import lowered

Tables = Mapping[str, list[tuple[Any, ...]]]

PROGRAMS = {
    "closure": """
        edge, path = table("a, b"), scratch("a, b")
        self.path <= ((e.a, e.b) for e in self.edge)
        self.path <= ((e.a, p.b) for e in self.edge for p in self.path if e.b == p.a)
    """,
    "closure from the right": """
        edge, path = table("a, b"), scratch("a, b")
        self.path <= self.edge
        self.path <= ((p.a, b) for p in self.path for a, b in self.edge if p.b == a)
    """,
    "closure with itself": """
        edge, path = table("a, b"), scratch("a, b")
        self.path <= self.edge
        self.path <= ((p.a, q.b) for p in self.path for q in self.path if p.b == q.a)
    """,
    "points to": """
        addr, assign, load, store = table("v, h"), table("v, u"), table("v, p"), table("p, u")
        pt = scratch("v, h")
        self.pt <= self.addr
        self.pt <= ((a.v, p.h) for a in self.assign for p in self.pt if a.u == p.v)
        self.pt <= ((l.v, q.h) for l in self.load for p in self.pt for q in self.pt if l.p == p.v and p.h == q.v)
        self.pt <= ((p.h, q.h) for s in self.store for p in self.pt for q in self.pt if s.p == p.v and s.u == q.v)
    """,
    "triangles": """
        edge, triangle = table("a, b"), scratch("a, b, c")
        self.triangle <= ((x.a, x.b, y.b) for x in self.edge for y in self.edge for z in self.edge if x.b == y.a and x.a == z.a and y.b == z.b)
    """,
    "bounded paths": """
        horizon = param(30)
        link, path = table("src, dst -> cost: int"), scratch("src, dst, cost")
        best, reach = scratch("src, dst -> cost"), scratch("src -> n, total, low, high")
        self.path <= ((l.src, l.dst, l.cost) for l in self.link)
        self.path <= ((l.src, p.dst, l.cost + p.cost) for l in self.link for p in self.path if l.dst == p.src and l.cost + p.cost < self.horizon)
        self.best <= ((p.src, p.dst, agg.min(p.cost)) for p in self.path)
        self.reach <= ((p.src, agg.count(), agg.sum(p.cost), agg.min(p.cost), agg.max(2 * p.cost) - 3) for p in self.path)
    """,
    "conditions": """
        a, b, c = table("x, y"), table("k -> v"), table("k, x")
        plain, several, without, some, none, joined, literal = *(scratch("x, y") for _ in range(6)), scratch("x, y, z")
        self.plain <= ((r.x, r.y) for r in self.a if r.x == r.y or not (r.x != 1 and r.y != 2))
        self.several <= ((r.x, s.v) for r in self.a for s in self.b if r.x == s.k and r.x in self.b)
        self.without <= ((r.x, r.y) for r in self.a if r.y not in self.b and (r.x, r.y) not in self.c)
        self.some <= ((r.x, r.y) for r in self.a if any(s.x == r.y and t.k == s.k for s in self.c for t in self.b))
        self.none <= ((r.x, r.y) for r in self.a if not any(s.k == r.x and s.x != r.y for s in self.c) or r.x in self.b)
        self.joined <= ((r.x, t.x) for r in self.a for s in self.c for t in self.c if r.y == s.x and s.k == t.k)
        self.literal <= ((r.x, 7, None) for r in self.a if r.y == 2)
        self.literal <= ("one", 2, None)
    """,
    "numbers": """
        a = table("x: int, y: int")
        ordered, calculated, divided, late = (scratch("x, y") for _ in range(4))
        self.ordered <= ((r.x, r.y) for r in self.a if -2 < r.x <= r.y)
        self.calculated <= ((-r.x, r.x * r.y - 1) for r in self.a if r.x + r.y > 0)
        self.divided <= ((r.x // 3, r.y % 4) for r in self.a)
        self.late <= ((r.x, s.y) for r in self.a for s in self.a if r.x == s.y + 3)
    """,
    "truth": """
        a, out = table("x -> ok"), scratch("x")
        self.out <= (r.x for r in self.a if r.ok)
        self.out <= (r.x for r in self.a if not r.ok and r.x is None)
    """,
    "cheapest paths": """
        edge, dist, near = table("a, b -> w: int"), scratch("a, b -> cost: lmin"), scratch("a, b")
        self.dist <= ((e.a, e.b, e.w) for e in self.edge)
        self.dist <= ((d.a, e.b, d.cost + e.w) for d in self.dist for e in self.edge if d.b == e.a)
        self.near <= ((d.a, d.b) for d in self.dist if d.cost < 5)
    """,
}
CLOSURES = [name for name in PROGRAMS if name.startswith("closure")]


def program(name: str) -> type[Bloom]:
    """One of the programs, or one of that text."""
    return written(PROGRAMS.get(name, name))


def pairs(nodes: list[Any], count: int, seed: object) -> list[tuple[Any, Any]]:
    """Up to so many different pairs."""
    drawn = Random(str(seed))
    return list(dict.fromkeys((drawn.choice(nodes), drawn.choice(nodes)) for _ in range(count)))


def tables(name: str, nodes: Sequence[Any], count: int) -> Tables:
    """Up to so many rows for each table of a program: numbers where it says so (above zero beside a key, so that paths end), else some nodes."""
    drawn, found = Random(name), {}
    for one in program(name).program_ir.collections:
        if one.kind == "table" and one.name != "dead_letter":
            columns = one.schema.columns
            rows = [tuple(drawn.randint(-9 * each.key, 9) or 1 if each.type is int else drawn.choice(nodes) for each in columns) for _ in range(count)]
            found[one.name] = list({one.schema.key_of(row): row for row in rows}.values())
    return found


def look(rows: Any) -> list[str]:
    """Rows as they look, in an order of their own: tells 1 from 1.0."""
    return sorted(map(repr, map(tuple, rows)))


def filled(name: str, tables: Tables) -> str:
    """What columns did for the views of a program, in words, once the naive evaluator has agreed with it on their rows or on what is raised."""
    both, raised = [program(name)(evaluator=one) for one in ("codegen", "naive")], list[Any]()
    with lowered("columns"):
        for each in both:
            for table, rows in tables.items():
                getattr(each, table).insert(*rows)
            try:
                each.tick()
                raised.append(None)
            except Exception as error:
                raised.append(type(error))
    assert raised[0] == raised[1]
    for one in program(name).program_ir.collections:
        mine, reference = (getattr(each, one.name) for each in both)
        assert len(mine) == len(reference), one.name
        assert look(mine) == look(reference), one.name
    return " ".join(one.bulk for one in both[0].explain().strata)

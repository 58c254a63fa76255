"""A recursion through a set works on the new elements: it finds the same sets as the reference evaluator, and doesn't copy them."""

from random import Random

import pytest

from bloompy.schema import Schema
from tests.engine.text_programs import written
from tests.growth.measuring import cost_of, excess

pytestmark = pytest.mark.slow

PROGRAM = """
link = table("src: int, dst: int")
sees = {kind}("src -> all: lset, odd: lset")
found = scratch("src, dst")
most = scratch("src -> n: lmax")
self.sees <= ((l.src, {{l.dst}}, frozenset()) for l in self.link)
{rules}
"""
STEP = "for l in self.link for s in self.sees(l.dst)"

BY_DIFFERENCES = {
    "the set itself": f"self.sees <= ((l.src, s.all, s.odd) {STEP})",
    "unpacked": "self.sees <= ((l.src, a, b) for l in self.link for at, a, b in self.sees if at == l.dst)",
    "operators": f"self.sees <= ((l.src, (s.all | s.odd | {{-1}}) - {{3}}, s.all & {{1, 5, 7}}) {STEP})",
    "a morphism": f"self.sees <= ((l.src, s.all, lattice.lset.intersect(s.all, frozenset({{1, 5}}))) {STEP})",
    "each element": f"self.sees <= ((l.src, e, frozenset()) {STEP} for e in s.all)",
    "through a view": (
        "self.found <= ((s.src, e) for s in self.sees for e in s.all)\n"
        "self.sees <= ((l.src, f.dst, frozenset()) for l in self.link for f in self.found(src=l.dst))"
    ),
}
AS_A_WHOLE = {
    "a threshold": f"self.sees <= ((l.src, s.all, {{l.dst}}) {STEP} if len(s.all) > 1)",
    "two sets meet": f"self.sees <= ((l.src, s.all, s.odd | {{l.dst + 1}}) {STEP})\nself.sees <= ((s.src + 20, s.all & s.odd, frozenset()) for s in self.sees if s.src < 20)",
    "a set meets itself": f"self.sees <= ((l.src, s.all, lattice.lset.product(s.all, s.all)) {STEP})",
    "tested and passed on": f"self.sees <= ((l.src, s.all, s.odd) {STEP} if 1 in s.all)",
    "two scans": "self.sees <= ((s.src, t.all, t.odd) for s in self.sees for e in s.all for t in self.sees(e))",
    "a subquery": f"self.sees <= ((l.src, s.all, s.odd) {STEP} if any(2 in t.all for t in self.sees))",
    "its size": (
        f"self.most <= ((s.src, len(s.all)) for s in self.sees)\nself.sees <= ((l.src, s.all, s.odd) {STEP})\n"
        "self.sees <= ((m.src, {-m.src}, frozenset()) for m in self.most if m.n > 3)"
    ),
}
FORMS = BY_DIFFERENCES | AS_A_WHOLE


@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("kind", ["scratch", "table"])
@pytest.mark.parametrize("form", FORMS)
def test_it_finds_the_same_sets_as_the_reference(form, kind, seeds):
    cls = written(PROGRAM.format(kind=kind, rules=FORMS[form]))
    for seed in seeds:
        random = Random(seed)
        fast, reference = cls(), cls(evaluator="naive")
        for _ in range(5):
            inserted = {(random.randrange(9), random.randrange(9)) for _ in range(random.choice([1, 6]))}
            deleted = set(random.sample(sorted(fast.link), len(fast.link) // 8)) - inserted
            results = []
            for program in (fast, reference):
                program.link.insert(*inserted)
                program.link.delete(*deleted)
                tick = program.tick()
                results.append((program.sees.rows(), set(tick.inserted_into("sees")), program.found.rows(), program.most.rows()))
            assert results[0] == results[1]


def on_a_chain(form, nodes):
    """Return the tick in which each node of a chain finds all nodes behind it."""
    program = written(PROGRAM.format(kind="scratch", rules=FORMS[form]))()
    program.link.insert((-3, -2), (-4, -3), (-5, -4))
    program.tick()
    program.link.insert(*((i, i + 1) for i in range(nodes)))
    return program.tick


@pytest.mark.parametrize("form", BY_DIFFERENCES)
def test_no_round_copies_the_sets(form, monkeypatch):
    """A copy takes no steps, so this test adds up the sizes of all merged sets. The result has about 60² / 2 elements."""
    tick = on_a_chain(form, 60)
    merged_all = Schema.merged_all
    sizes = []

    def measured(schema, name, rows):
        merged = merged_all(schema, name, rows)
        sizes.append(len(merged[1]))
        return merged

    monkeypatch.setattr(Schema, "merged_all", measured)
    tick()
    assert 60**2 / 3 < sum(sizes) < 60**2


def test_whole_sets_of_earlier_rounds_are_not_kept():
    assert excess(lambda nodes: cost_of(on_a_chain("its size", nodes)), 10, degree=2) == {}

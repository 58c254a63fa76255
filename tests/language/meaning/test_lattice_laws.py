"""A user's lattice that breaks a law fails its tick, wherever its values merge and however often the program has run before."""

from functools import cache

import pytest

from bloompy import exec_source, lattice
from bloompy.errors import LawlessLattice
from bloompy.lattices import law_checks
from bloompy.schema import parse_schema
from bloompy.sim import Simulation
from bloompy.std.versions import lversions

SOURCE = """
from bloompy import Bloom, interface, lattice, rule, scratch, table

class lown(lattice.Lattice):
    bottom = None

    @staticmethod
    def merge(a, b):
        return a if b is None else b if a is None else {merge}

class P(Bloom):
    hit = table("no -> n")
    new = interface.input("no -> n")
    total = {declaration}

    @rule
    def add(self):
        self.hit <= self.new
        {statement}
"""

PLACES = {
    "a view": ("scratch('-> n: lown')", "self.total <= ((h.n,) for h in self.hit)"),
    "a table": ("table('-> n: lown')", "self.total <= ((h.n,) for h in self.new)"),
    "a deferred insert": ("table('-> n: lown')", "self.total <+ ((h.n,) for h in self.new)"),
    "a collection": ("lown()", "self.total <= (h.n for h in self.new)"),
    "a map": ("lattice.lmap(lown)", "self.total <= ({'k': h.n} for h in self.new)"),
    "a map of maps": ("scratch('-> n: lattice.lmap[lattice.lmap[lown]]')", "self.total <= (({0: {1: h.n}},) for h in self.hit)"),
}

LAWLESS = {
    "a + b": ("idempotent", [1]),
    "a * b": ("idempotent", [1, 2]),
    "a | {b}": ("idempotent, because merge.1, 1. raises TypeError", [1]),
    "b": ("commutative", [1, 2]),
    "max(a, b, key=abs)": ("commutative", [0, 1, -1]),
    "(a + b) / 2": ("associative", [0, 8]),
}


@cache
def program(merge, place):
    declaration, statement = PLACES[place]
    return exec_source(SOURCE.format(merge=merge, declaration=declaration, statement=statement))["P"]


def run(instance, numbers, *, at_once):
    for no, n in enumerate(numbers):
        instance.new.insert((no, n))
        if not at_once:
            instance.tick()
    instance.tick()
    instance.tick()


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("merge", LAWLESS)
def test_a_broken_law_fails_the_tick(merge, place, evaluator):
    law, numbers = LAWLESS[merge]
    for at_once in (False, True):
        with pytest.raises(LawlessLattice, match=rf"total\.\w+: the merge of lown is not {law}"):
            run(program(merge, place)(evaluator=evaluator), numbers, at_once=at_once)


@pytest.mark.parametrize("place", PLACES)
def test_a_lawful_lattice_merges(place, evaluator):
    for at_once in (False, True):
        instance = program("a | b", place)(evaluator=evaluator)
        run(instance, [1, 4, 1, 2], at_once=at_once)
        assert list(instance.total.rows()) in ([(7,)], [({"k": 7},)], [({0: {1: 7}},)])


def test_the_outcome_does_not_depend_on_earlier_merges():
    sim = Simulation(dead_letters="allow")
    busy, fresh = (sim.add(program("max(a, b, key=abs)", "a table"), address) for address in "ab")
    for n in range(100):
        busy.new.insert((n, n))
        sim.settle()
    fresh.new.insert((99, 99))
    for node in (busy, fresh):
        node.new.insert((100, -99))
        sim.settle()
        assert [letter.row for letter in node.dead_letter] == [(100, -99)]


def test_large_values_are_merged_only_once():
    merges = []

    class lgrowing(lattice.Lattice):
        bottom = (frozenset(),)

        @staticmethod
        def merge(a, b):
            merges.append((a, b))
            return (a[0] | b[0],)

    schema = parse_schema("-> v: lgrowing", {"lgrowing": lgrowing}.__getitem__)
    large = (frozenset(range(law_checks.MAX_PARTS)),)
    schema.merged("t", (large,), ((frozenset({-1}),),))
    assert len(merges) == 1


def test_our_lattices_are_not_checked():
    class lnamed(lattice.lmax):
        pass

    ours = [*lattice.NAMES.values(), lattice.lmap[lattice.lmin], lversions, lnamed]
    assert not any(map(law_checks.needs_law_checks, ours))

"""The checkers of orders, laws, networks and tables object where they could find little or nothing."""

from __future__ import annotations

from functools import partial

import pytest
from hypothesis import strategies as st

from bloompy import Bloom, channel, param, rule, scratch, table
from bloompy.errors import DoubtfulTest, NothingChecked, RowError, UsageError
from bloompy.lattices import lbool, lmax
from bloompy.sim import Faults, Simulation
from bloompy.testing import assert_rows, check_global, laws
from bloompy.testing.confluence import check_confluence
from bloompy.testing.networks import Network, links


class Keeper(Bloom):
    put = channel("@to, n")
    kept = table("n")

    @rule
    def keep(self):
        self.kept <= (6 // p.n for p in self.put if p.n < 9)


class Far(Bloom):
    link = table("@node, to")
    far = scratch("@node, to")

    @rule
    def two_steps(self):
        self.far <= ((x.node, y.to) for x in self.link for y in self.link if y.node == x.to)


class Viewless(Bloom):
    link = table("@node, to")


def puts(*numbers, to="local"):
    return [(to, number) for number in numbers]


def orders(rows, **options):
    return partial(check_confluence, Keeper, {"put": rows}, **{"runs": 4, **options})


def networks(program, changes, nodes="ab"):
    return partial(check_global, program, changes, nodes=nodes, runs=2, faults=Faults())


def lose_all(network):
    network.upsert("a", "link", ("a", "b"))
    for node in network.nodes:
        network.lose(node)


def above_100(number):
    return number > 100


WEAK = {
    "no inputs": (orders([]), NothingChecked, ["no inputs"]),
    "all inputs for another node": (orders(puts(1, 2, to="b")), NothingChecked, ["other addresses"]),
    "some inputs for another node": (orders(puts(1) + puts(2, to="b")), DoubtfulTest, ["other addresses"]),
    "one run": (orders(puts(1, 2), runs=1), NothingChecked, ["few runs"]),
    "an error in every run": (orders(puts(0, 1)), DoubtfulTest, ["errors"]),
    "inputs that derive nothing": (orders(puts(9, 10)), DoubtfulTest, ["no results"]),
    "only the bottom": (partial(laws.check_lattice, lmax, st.nothing(), examples=9), NothingChecked, ["no growth"]),
    "no views": (networks(Viewless, links("link", changes=0)), NothingChecked, ["no views"]),
    "no running node": (networks(Far, lose_all), NothingChecked, ["no views", "empty views"]),
    "views that stay empty": (networks(Far, lambda network: network.upsert("a", "link", ("a", "b"))), DoubtfulTest, ["empty views"]),
    "one node": (networks(Far, lambda network: network.upsert("a", "link", ("a", "a")), nodes=1), DoubtfulTest, ["one node"]),
    "a network by hand": (lambda **options: Network(Simulation(), Viewless, "ab").check(**options), NothingChecked, ["no views"]),
}
for law in (laws.check_monotone, laws.check_morphism):
    check = partial(law, above_100, to=lbool, examples=20)
    WEAK[f"{law.__name__} without a lattice"] = (partial(check, of=[None]), NothingChecked, ["no growth"])
    WEAK[f"{law.__name__} without values"] = (partial(check, of=[lmax], values=[st.nothing()]), NothingChecked, ["no growth"])
    WEAK[f"{law.__name__} with too small values"] = (partial(check, of=[lmax]), DoubtfulTest, ["constant"])


@pytest.mark.slow
@pytest.mark.parametrize("name", WEAK)
def test_a_weak_check_objects_unless_that_is_allowed(name):
    check, objection, allow = WEAK[name]
    with pytest.raises(objection, match=f'allow="{allow[0]}"'):
        check()
    check(allow=allow)
    with pytest.raises(UsageError, match="does not know allow='all'"):
        check(allow="all")


def test_a_param_named_allow_still_gets_its_value():
    class Gate(Keeper):
        allow = param(0)

        @rule
        def keep(self):
            self.kept <= (p.n for p in self.put if p.n == self.allow)

    found = check_confluence(Gate, {"put": puts(1, 2)}, runs=4, allow=2)
    assert found.first.outcome.tables["local", "kept"] == {(2,)}
    assert found.checked == "Compared 4 runs; in the first, the nodes received 2 rows, and stored, sent or showed 1."


@pytest.mark.slow
def test_a_difference_is_false_and_must_be_looked_at():
    class Last(Bloom):
        put = channel("@to, n")
        last = table("-> n")

        @rule
        def keep(self):
            self.last <+- (max(p.n for p in self.put) for _ in self.put)

    assert check_confluence(Keeper, {"put": puts(1, 2)}, runs=4)
    assert not check_confluence(Last, {"put": puts(1, 2)}, runs=4)
    with pytest.raises(DoubtfulTest, match="(?s)nobody looks at the result of check_confluence.*confluent=True"):
        check_confluence(Last, {"put": puts(1, 2)}, runs=4)


def test_an_input_that_does_not_exist_is_refused():
    with pytest.raises(UsageError, match="(?s)Keeper has no collection 'puts'.*did you mean put"):
        check_confluence(Keeper, {"puts": []})


def test_a_table_whose_only_row_would_be_taken_for_names_is_refused():
    assert_rows([], "name | n")
    with pytest.raises(RowError, match="the table begins with the values"):
        assert_rows([], "ann | 1")


def test_a_line_that_is_repeated_more_often_than_the_row_is_doubtful():
    assert_rows([("ann", 1), ("ann", 2)], "name\nann\nann")
    with pytest.raises(DoubtfulTest, match="less often than the table says"):
        assert_rows([("ann", 1)], "name\nann\nann")

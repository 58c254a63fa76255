"""Interchangeable nodes whose addresses are inside records and frozendicts, also in fields that `repr` hides."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, frozendict, interface, param, rule, table
from bloompy.errors import UsageError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import mirror_check
from tests.random.user_classes import Command, Get, Lock

pytestmark = pytest.mark.parametrize("wrap", [Get, Lock, lambda name: frozendict({name: 1})], ids=["field", "hidden field", "frozendict"])

Claim = Command | Lock | frozendict[str, int]


class Claiming(Bloom):
    """Sends a claim with its own name to "z", which keeps the first one."""

    wrap = param(None)
    banned = param(None)
    go = interface.input("unless")
    claim = channel("@to, value: Claim")
    first = table("-> value: Claim")

    @rule
    def claiming(self):
        self.claim <~ (("z", self.wrap(self.me)) for g in self.go if self.wrap(self.me) not in (g.unless, self.banned))
        self.first <+ ((c.value,) for c in self.claim if not self.first)


def claims(wrap, inputs=(None, None), banned=None):
    model = Model(atomic=True)
    for address in "xyz":
        model.add(Claiming, address, wrap=wrap, banned=banned)
    for address, value in zip("xy", inputs, strict=True):
        model.input(address, "go", (value,))
    model.interchangeable("x", "y")
    return model


def winners(model):
    return {row.value for view in model.explore().ended() for row in view["z"].first}


@pytest.mark.slow
def test_each_node_may_put_its_name_into_a_value(wrap):
    assert winners(claims(wrap)) == {wrap("x"), wrap("y")}


@pytest.mark.slow
def test_inputs_may_have_the_names_exchanged_inside_values(wrap):
    assert winners(claims(wrap, inputs=(wrap("y"), wrap("x")))) == {wrap("x"), wrap("y")}


@pytest.mark.slow
def test_a_name_that_makes_no_difference_is_allowed(wrap):
    key = (wrap("x"), "is only a key")
    assert winners(claims(wrap, inputs=(key, key))) == {wrap("x"), wrap("y")}


@pytest.mark.slow
@pytest.mark.parametrize("place", ["input", "param"])
def test_a_name_inside_a_value_that_tells_nodes_apart_is_rejected(wrap, place, monkeypatch):
    # In a large model, the difference is beyond the reach of the short check.
    monkeypatch.setattr(mirror_check, "SHORT_CHECK_TICKS", -1_000)
    model = claims(wrap, inputs=(wrap("x"), wrap("x"))) if place == "input" else claims(wrap, banned=wrap("x"))
    with pytest.raises(UsageError, match="not interchangeable"):
        model.explore()

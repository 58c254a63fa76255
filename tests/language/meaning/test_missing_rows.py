"""A tick that lacks a row fails as a whole. `missing_rows.txt` has the places where a lookup fails the tick, and those where it is a join."""

from __future__ import annotations

import re
from ast import literal_eval
from pathlib import Path
from textwrap import indent

import pytest

from bloompy import Bloom, exec_source, interface, rule, table
from bloompy.errors import MissingRow
from tests.random.compare import lowered

PROGRAM = """
from bloompy import *

class Inner(Bloom):
    ask = interface.input("who")
    echo = interface.input("who")
    answer = interface.output("n")
    echoed = interface.output("who")
    known = table("who -> n")

    @rule
    def serve(self):
        self.answer <= (self.known[a.who].n for a in self.ask)
        self.echoed <= self.echo

class Shop(Bloom):
    __batch__ = "all"
    pay = interface.input("src, dst")
    order = interface.input("-> item")
    unused_order = interface.input("-> item")
    given = scratch("who")
    timer = periodic(1)
    wire = channel("@to, n")
    inner = module(Inner)
    account = table("who -> n")
    limit = table("who -> n", default=9)
    soft = table("who -> n", ttl_s=60)
    price = table("item -> n")
    cart = table("who, item")
    boss = table("-> name")
    journal = table("src, dst")
    rich = scratch("who -> n")
    leg = scratch("who")
    out = scratch("value")

    def balance_of(self, who):
        return self.account[who].n

    @rule
    def keep(self):
        self.journal <= self.pay
        self.rich <= (a for a in self.account if a.n > 100)

    @rule
    def handle(self):
"""
_, _, TABLE = Path(__file__).with_name("missing_rows.txt").read_text().partition("\n==")
CASES = {body.strip(): outcome for body, outcome in re.findall(r"(?s)(.*?)  =>  ([^\n]*)", re.sub(r"(?m)^==.*", "", f"=={TABLE}"))}


def outcome_of(shop: Bloom) -> object:
    """Send the request, and return the rows of `out` or the message of the error."""
    shop.account.insert(("ann", 5))
    shop.price.insert(("tea", 3))
    shop.cart.insert(("ann", "tea"), ("ann", "soap"))
    try:
        for now in range(3):
            shop.tick(now=now)
    except MissingRow as error:
        return error.message
    shop.pay.insert(("ann", "zed"))
    shop.order.insert("tea")
    shop.given.insert("zed")
    try:
        shop.tick(now=5)
    except MissingRow as error:
        shop.tick(now=6)
        assert not shop.journal
        return error.message
    return sorted(row.value for row in shop.out)


@pytest.mark.slow
@pytest.mark.parametrize("body", CASES)
def test_a_missing_row_fails_the_request_or_drops_the_binding(body):
    program = exec_source(PROGRAM + indent(body, " " * 8))["Shop"]
    outcomes = [outcome_of(program(evaluator="naive")), outcome_of(program())]
    with lowered("whole ticks", "changes followed", "small groups"):
        outcomes.append(outcome_of(program()))
    expected = "[]" if CASES[body] == "nothing" else CASES[body]
    for outcome in outcomes:
        assert outcome == literal_eval(expected) if expected.startswith("[") else str(outcome).startswith(expected), outcomes


def test_the_error_names_the_table_the_key_the_line_and_the_remedies(evaluator):
    class Bank(Bloom):
        __batch__ = "message"
        pay = interface.input("src, dst, cents")
        account = table("who -> cents")

        @rule
        def transfer(self):
            for p in self.pay:
                self.account <+- (p.src, self.account[p.src].cents - p.cents)
                self.account <+- (p.dst, self.account[p.dst].cents + p.cents)

    bank = Bank(evaluator=evaluator)
    bank.account.insert(("ann", 100))
    bank.tick()
    bank.pay.insert(("ann", "zed", 30))
    with pytest.raises(MissingRow) as caught:
        bank.tick()
    error = caught.value
    assert (error.collection, error.key) == ("account", "zed")
    assert "self.account[p.dst]" in error.span.text
    assert error.message == f"account has no row with the key 'zed', but a rule needs its value at {error.span}"
    assert error.hint == "test `key in self.account` first, loop over `self.account(key)`, or declare account with a default="
    bank.tick()
    assert bank.account.rows() == {("ann", 100)}

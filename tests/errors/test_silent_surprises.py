"""Rules that would lose data or never come to rest are reported once. Their correct neighbours are not."""

import warnings
from contextlib import closing, nullcontext

import pytest

from bloompy import exec_source
from bloompy.engine.rows import endless_recursion_check
from bloompy.errors import ParameterError
from bloompy.sim import Simulation
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.slow

PROGRAM = """
from bloompy import *
from bloompy.std import BestEffortDelivery, FifoDelivery, ReliableDelivery

class Account(Row):
    name: str = key()
    balance: int = 0
    limit: int = 10

class Program(Bloom):
    {declarations}

    @rule
    def work(self):
        {statements}
"""
USERS = '__batch__ = "all"; join = channel("@to, name, email"); user = table("name -> email"); by_email = scratch("email -> name")'
ACCOUNTS = 'pay = interface.input("name"); account = table(Account)'
MAIL = 'post = interface.input("dst, no -> payload"); outbox = table("dst, no -> payload"); net = module({})'
LINKS = 'link = table("@node, to"); share = scratch("@node, to, part"); scale = param(1)'
JOIN = "self.user <+ (row(j) for j in self.join if {})"
SHARE = "self.share <= (row(l, part={}) for l in self.link {})"

CASES = [
    (USERS, JOIN.format("not self.user(email=j.email)"), "both see the old user"),
    (USERS, JOIN.format("len(self.user(email=j.email)) < 3"), "both see the old user"),
    (USERS, JOIN.format("len(self.user) < 3"), "both see the old user"),
    (USERS, JOIN.format("not self.user(name=j.name)"), ""),
    (USERS, JOIN.format("not self.user(email=j.name)"), ""),
    (USERS, JOIN.format("not self.user(email=j.email) and j.name == min(o.name for o in self.join)"), ""),
    (USERS, JOIN.format("not self.user(email=j.email)") + "; self.by_email <= (row(u) for u in self.user)", ""),
    (USERS, "self.user <+ (row(b) for _ in self.join for b in self.by_email if not self.user)", ""),
    (USERS.partition("; ")[2], JOIN.format("not self.user(email=j.email)"), ""),
    (ACCOUNTS, "self.account <+- (row(p, balance=self.account[p].balance + 1) for p in self.pay)", "resets limit"),
    (ACCOUNTS, "self.account <+- (row(p, balance=a.balance + 1) for p in self.pay for a in self.account(p))", "resets limit"),
    (ACCOUNTS, "for p in self.pay: self.account <+- row(p, balance=self.account[p].balance + 1)", "resets limit"),
    (ACCOUNTS, "self.account <+- (row(a, balance=a.balance + 1) for p in self.pay for a in self.account(p))", ""),
    (ACCOUNTS, "self.account <+- (row(p, balance=self.account[p].balance + 1, limit=10) for p in self.pay)", ""),
    (ACCOUNTS, "self.account <+- (row(p, balance=self.account['model'].balance) for p in self.pay)", ""),
    (ACCOUNTS, "self.account <+- (row(p) for p in self.pay)", ""),
    (MAIL.format("ReliableDelivery"), "self.net.send <= self.outbox", "again and again"),
    (MAIL.format("FifoDelivery"), "due = (o for o in self.outbox); self.net.send <= due", "again and again"),
    (MAIL.format("ReliableDelivery"), "self.net.send <= self.outbox; self.outbox <- self.net.sent", ""),
    (MAIL.format("ReliableDelivery"), "self.net.send <= self.post", ""),
    (MAIL.format("BestEffortDelivery"), "self.net.send <= self.outbox", ""),
    (LINKS, SHARE.format("1 / len(self.link(node=l.to))", ""), "is 0 until other nodes have answered"),
    (LINKS, SHARE.format("1 / len(self.link(to=l.node))", ""), "is 0 until other nodes have answered"),
    (LINKS, SHARE.format("1 / len(self.link(node=l.to))", "if len(self.link(node=l.to)) > 0"), ""),
    (LINKS, SHARE.format("1 / max(1, len(self.link(node=l.to)))", ""), ""),
    (LINKS, "self.share <= ((l.to, l.node, 1 / len(self.link(node=l.node))) for l in self.link)", ""),
]


def program_of(declarations, statements):
    return exec_source(PROGRAM.format(declarations=declarations, statements=statements))["Program"]


@pytest.mark.parametrize(("declarations", "statements", "expected"), CASES, ids=range(len(CASES)))
def test_the_report_at_the_definition(declarations, statements, expected):
    with warnings.catch_warnings(record=True, action="always") as caught, misleading_rules_accepted() as errors:
        program_of(declarations, statements)
    messages = [str(warning.message) for warning in caught if warning.category is SyntaxWarning]
    assert all("both see the old" in message for message in messages)
    messages += [error.message for error in errors]
    assert len(messages) == bool(expected), messages
    assert all(expected in message for message in messages)


@pytest.mark.parametrize(
    ("part", "scales", "expected"),
    [
        ("self.scale * len(self.link(node=l.to))", (1, 2, 3), 1),
        ("self.scale * len(self.link(node=l.to))", (2, 2, 2), 0),
        ("self.scale", (1, 2, 3), 0),
    ],
)
def test_nodes_that_differ_in_a_param_of_a_rule_between_them(part, scales, expected):
    program = program_of(LINKS, SHARE.format(part, ""))
    with closing(Simulation()) as sim, pytest.raises(ParameterError, match="its param scale is 1 at a") if expected else nullcontext():
        for address, scale in zip("abc", scales, strict=True):
            sim.add(program, address, scale=scale)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
@pytest.mark.parametrize("limit", ["MANY_ROUNDS", "MANY_ROWS"])
def test_a_very_long_recursion_is_logged_once_and_goes_on(evaluator, limit, monkeypatch, caplog):
    monkeypatch.setattr(endless_recursion_check, limit, 80)
    endless_recursion_check._warn_once.cache_clear()
    statements = "self.number <= self.start; self.number <= (x.n + 1 for x in self.number if x.n != 0)"
    program = program_of('start = table("n"); number = scratch("n")', statements)
    for rounds, expected in ((70, 0), (110, 1), (110, 1)):
        instance = program(evaluator=evaluator)
        instance.start.insert(-rounds)
        instance.tick()
        assert len(instance.number) == rounds + 1
        assert caplog.text.count("still producing new values of number.n") == expected

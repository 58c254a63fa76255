"""Runs programs with the `for`s of their rules in other orders, and counts the instructions of Python.

Conditions keep their order, because one may guard the next.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import permutations
from types import FrameType
from typing import Any

from attrs import evolve

from benchmarks.counting import report_instructions
from benchmarks.replayed_leader import MEMBERS, recorded
from bloompy import Bloom, interface, rule, scratch, table
from bloompy.engine.rule_codegen.shared_closure_factories import PREFIX
from bloompy.language.ir.nodes import Exists, Program, Scan, Select
from bloompy.language.ir.rewrite import rebuild
from bloompy.program import machine_of
from bloompy.stages import staged

ORDERS = 6

Costs = Counter[str]
"""Instructions by statement."""

Work = Callable[[Any], Callable[[], object]]
"""Prepares an instance of a class, and returns the work to count."""


class Star(Bloom):
    """A question leads to many rows of one table, and seldom to a row of the other."""

    asked = interface.input("topic")
    posts = table("no -> topic")
    pinned = table("no -> topic")
    found = scratch("post, pin")

    @rule
    def join(self):
        self.found <= ((p.no, q.no) for a in self.asked for p in self.posts(topic=a.topic) for q in self.pinned(topic=a.topic))


class Pair(Bloom):
    """A large table and a small one, each of which leads to the other by key."""

    asked = interface.input("topic")
    posts = table("no -> topic")
    pinned = table("no -> topic")
    found = scratch("post, topic")

    @rule
    def join(self):
        self.found <= ((p.no, a.topic) for a in self.asked for p in self.posts for q in self.pinned if p.no == q.no)


def questions(make: Any) -> Callable[[], object]:
    program = make()
    program.posts.insert(*((no, no % 50) for no in range(2_000)))
    program.pinned.insert(*((no, 10 * no) for no in range(100)))
    program.tick()
    return lambda: [(program.asked.insert((topic,)), program.tick()) for topic in range(10)]


def commits(make: Any) -> Callable[[], object]:
    leader, batches, _ = recorded(8, 10)
    machine = machine_of(make(members=MEMBERS))
    machine.move(leader)
    return lambda: [machine.evaluator.tick(batch, lambda durable: None) for batch in batches]


def reordered(number: int) -> Callable[[Program], Program]:
    """A stage that puts the scans of each query first, in one of `ORDERS` orders that lie evenly among all."""

    def query(node: Any) -> Any:
        scans = [one for one in node.body if isinstance(one, Scan)] if isinstance(node, Select | Exists) else []
        if len(scans) < 2:
            return node
        orders = list(permutations(scans))
        order = orders[round(number * (len(orders) - 1) / (ORDERS - 1))]
        return evolve(node, body=(*order, *(one for one in node.body if not isinstance(one, Scan))))

    def reorder(program: Program) -> Program:
        rules = (evolve(one, label=f"{one.label}_line_{one.span.line}") for one in program.rules)  # functions are named by the label
        return evolve(program, rules=tuple(rebuild(one, query) if one.kind == "rule" else one for one in rules))

    return reorder


def counted(work: Callable[[], object]) -> Costs:
    """The instructions that the functions of rules take for some work."""
    costs = Costs()

    def called(frame: FrameType, event: str, _: Any) -> Any:
        if not frame.f_code.co_name.startswith(PREFIX):
            return None
        key = frame.f_code.co_name.removeprefix(PREFIX)

        def stepped(frame: FrameType, event: str, _: Any) -> Any:
            costs[key] += event == "opcode"
            return stepped

        report_instructions(frame, stepped)
        return stepped

    before = sys.gettrace()
    sys.settrace(called)
    try:
        work()
    finally:
        sys.settrace(before)
    return costs


def in_orders(program: type[Bloom], work: Work, orders: Sequence[int] = range(ORDERS)) -> list[Costs]:
    """What the rules of a program take in each order; 0 is the order as written."""
    return [counted(work(staged(program, reordered(number)))) for number in orders]

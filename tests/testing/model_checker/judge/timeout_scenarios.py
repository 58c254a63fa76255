"""Random scenarios with `model.timeouts()`. Each program has one *form* of a timeout, and no timing can make it fail.

A value in `put` or `told` *touches* its timeout, which starts it. When the timeout ends, the value appears in `over`. A form says by hand
which rows wait and what renews them, so that the judges need not ask the checker.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import lru_cache
from random import Random
from typing import Any, NamedTuple

from bloompy.base.human_readable_text import NOW_S
from tests.testing.model_checker.judge.random_programs import SOFT_TABLES, Programs, compiled
from tests.testing.model_checker.judge.scenarios import Condition, Input, Node, Requirement, Scenario

HEADER = """
from math import inf

def is_past(deadline, now):
    return deadline <= now

def after(now, seconds):
    return now + seconds
"""


class Form(NamedTuple):
    """A way to write a timeout.

    Attributes:
        table: the table whose rows wait, if there is one. Its columns are the value and, unless it is soft, the time.
        renews: whether a touch starts a waiting timeout again.
        never: the time that stands for "no deadline".
        end_s: turns the second column into a time that is in the past once the timeout has ended.
    """

    table: str | None
    statements: list[str]
    renews: bool = True
    never: float | None = math.inf
    end_s: Callable[[Any], float] = float

    @property
    def wakes_node(self) -> bool:
        """Whether the node ticks by itself when the time is up. If not, a run may rest before that."""
        return self.table in SOFT_TABLES or any("self.beat" in statement for statement in self.statements)

    def is_waiting(self, row: tuple) -> bool:
        """Return whether a row has yet to time out. The clock of a model stays at `NOW_S`."""
        return self.table in SOFT_TABLES or (row[1] != self.never and self.end_s(row[1]) > NOW_S)


def _over_if(condition: str, table: str = "due") -> str:
    return f"self.over <= (d.a for b in self.beat for d in self.{table} if {condition})"


def _stamped(*statements: str) -> Form:
    return Form("due", [STAMP, *statements], end_s=lambda at: at + 1)


def _switched_off_by(never: float | None, condition: str) -> Form:
    switch_off = f"self.due <+- ((o.a, {never}) for o in self.over if o not in self.touch)"
    return Form("due", [SET, _over_if(condition), switch_off], never=never)


EXPIRE = "self.over <= (g.a for g in self.gone)"
SET = "self.due <+- ((t.a, self.now + 1) for t in self.touch)"
SET_ONCE = "self.due <+ ((t.a, self.now + 1) for t in self.touch if t.a not in self.due)"
STAMP = "self.due <+- ((t.a, self.now) for t in self.touch)"
CHECK = _over_if("d.at <= b.time")
DELETE = "self.due <- (o.a for o in self.over)"

FORMS = {
    "a soft row": Form("heard", ["self.heard <= self.touch", EXPIRE]),
    "a deadline": Form("due", [SET, CHECK, DELETE]),
    "a deferred soft row": Form("heard", ["self.heard <+ self.touch", EXPIRE]),
    "an upsert that keeps the time": Form("due", [SET_ONCE, "self.due <+- (d for d in self.due if d.a in self.touch)", CHECK], False),
    "a soft row that is set once": Form("heard", ["self.heard <+ (t for t in self.touch if t not in self.heard)", EXPIRE], False),
    "a deadline that is set once": Form("due", [SET_ONCE, CHECK, DELETE], False),
    "a durable soft row": Form("grant", ["self.grant <= self.touch", _over_if("d not in self.grant", "kept")]),
    "an age": _stamped(_over_if("self.now - d.at > 1")),
    "a sum": _stamped(_over_if("1 + d.at < b.time"), DELETE),
    "a cutoff": _stamped(_over_if("d.at <= b.time - 1")),
    "a lookup": Form("due", [SET, _over_if("d.a in self.due and not self.now < self.due[d.a].at", "kept")]),
    "a deadline that repeats": Form("due", [SET, CHECK, "self.due <+- ((o.a, self.now + 1) for o in self.over)"]),
    "0 is false": _switched_off_by(0.0, "d.at and d.at <= b.time"),
    "0 is unequal": _switched_off_by(0.0, "d.at != 0 and d.at <= b.time"),
    "0 is smaller": _switched_off_by(0.0, "0 < d.at <= b.time"),
    "None is no deadline": _switched_off_by(None, "d.at is not None and d.at <= b.time"),
    "infinity is no deadline": _switched_off_by(math.inf, "d.at <= b.time"),
    "a key": Form("marks", ["self.marks <= ((t.a, self.now + 1) for t in self.touch)", _over_if("d.at <= b.time", "marks")], False),
    "a scratch before the table": Form("due", ["self.copied <= ((t.a, self.now + 1) for t in self.touch)", "self.due <+- self.copied", CHECK]),
    "a scratch after the table": Form("due", [SET, "self.copied <= self.due", _over_if("d.at <= b.time", "copied"), DELETE]),
    "an age in a scratch": _stamped("self.copied <= ((d.a, self.now - d.at) for d in self.due)", _over_if("d.at >= 1", "copied")),
    "a function that compares": Form("due", [SET, _over_if("is_past(d.at, b.time)"), DELETE]),
    "a function that adds": Form("due", ["self.due <+- ((t.a, after(self.now, 1)) for t in self.touch)", CHECK]),
    "a stored message": Form("due", [
        "self.dated <~ ((self.me, t.a, self.now + 1) for t in self.touch)",
        "self.due <+- ((d.a, agg.max(d.at)) for d in self.dated)",
        CHECK,
    ]),
    "a message in flight": Form(None, [
        "self.dated <~ ((self.peer, t.a, self.now + 1) for t in self.touch)",
        "self.kept <= (d.a for d in self.dated)",
        "self.over <= (d.a for d in self.dated if d.at <= self.now)",
    ]),
    "two thresholds": Form("due", [
        SET,
        "self.seen <= (d.a for b in self.beat for d in self.due if d.at <= b.time)",
        _over_if("b.time - d.at >= 1"),
    ], end_s=lambda at: at + 1),
    "a window": Form("due", [SET, _over_if("d.at <= b.time < d.at + 1")], end_s=lambda at: at + 1),
    "milliseconds": Form("due", [
        "self.due <+- ((t.a, int(self.now * 1000) + 1000) for t in self.touch)",
        _over_if("d.at <= b.time * 1000"),
    ], end_s=lambda at: at / 1000),
    "whole seconds": Form("due", ["self.due <+- ((t.a, int(self.now) + 1) for t in self.touch)", CHECK]),
    "a tuple": Form("due", ["self.due <+- ((t.a, (0, self.now + 1)) for t in self.touch)", _over_if("d.at[1] <= b.time")], end_s=max),
    "a lattice": Form("latest", ["self.latest <= ((t.a, self.now + 1) for t in self.touch)", _over_if("d.at <= b.time", "latest")]),
    "a copy": Form("due", [SET_ONCE, "self.backup <= self.due", CHECK], False),
    "a maximum": Form("due", [SET_ONCE, "self.due <+- ((d.a, max(d.at, self.now + 1)) for d in self.due if d.a in self.touch)", CHECK]),
    "a minimum": Form("due", [SET_ONCE, "self.due <+- ((d.a, min(d.at, self.now + 1)) for d in self.due if d.a in self.touch)", CHECK], False),
    "an aggregate": Form("due", [SET, "self.copied <= ((d.a, agg.min(d.at)) for d in self.due)", _over_if("d.at <= b.time", "copied")]),
    "the oldest first": Form("due", [SET, _over_if("d.at <= b.time and not any(e.at < d.at for e in self.due)"), DELETE]),
    "a check without a timer": Form("due", [SET_ONCE, "self.over <= (d.a for _ in self.touch for d in self.due if d.at <= self.now)"], False),
    "a fixed time": Form(None, [_over_if("1 <= b.time < 3", "kept")]),
}

COMMON = [
    "self.touch <= (p.a for p in self.put)",
    "self.touch <= (t.a for t in self.told)",
    "self.kept <= self.touch",
    "self.later <= self.over",
    "invariant: (o for o in self.over if o not in self.kept)",
]

REACTIONS = [
    [],
    ["self.later <- self.touch"],
    ["self.seen <+ (o for o in self.over if not self.seen)"],
    ["self.hits <+- (min(self.hits.n + 1, 2) for _ in (1,) if self.over)"],
    ["self.seen <= (3 for o in self.over for u in self.over if o.a < u.a)"],
    ["self.seen <= (o for o in self.over if self.touch)"],
    ["self.told <~ ((self.peer, 2) for x in self.later if x.a == 1)"],
    ["self.told <~ ((self.peer, 2) for k in self.kept if k.a == 1)"],
]
"""These show in which order and how often timeouts end, and what shares their tick. The last two start a timeout at the peer."""


def form_of(seed: int) -> Form:
    """Return the form in the scenario of a seed. Consecutive seeds go through all forms."""
    return list(FORMS.values())[seed % len(FORMS)]


@lru_cache(maxsize=2 * len(FORMS))
def _programs(seed: int) -> Programs:
    random = Random(f"programs with timeouts {seed}")
    statements = [*COMMON, *form_of(seed).statements, *random.choice(REACTIONS)]
    return compiled(statements, statements, HEADER, "message" if random.random() < 0.2 else "all")


def timeout_scenario(seed: int) -> Scenario:
    """Return the scenario of a seed. It has two nodes, and two inputs."""
    random = Random(f"scenario with timeouts {seed}")
    programs = _programs(seed)
    nodes = tuple(Node(address, programs.common, {"peer": peer}) for address, peer in ("xy", "yx"))
    is_symmetric = "self.peer" not in programs.source and random.random() < 0.35
    touches = [("x", 1, 1), ("y", 1, 1)] if is_symmetric else [("x", 1, random.randint(1, 2)), ("x", 2, 1)]
    inputs = tuple(Input(address, "put", "insert", ((value,),), times) for address, value, times in touches)
    limit = Condition("fewer rows than", random.choice(["later", "later", "kept"]), random.randint(1, 2))
    return Scenario(
        seed,
        programs,
        "pair",
        nodes,
        inputs,
        requirements=(Requirement("always", (limit,)),) if random.random() < 0.4 else (),
        crashing=("x", "y") if is_symmetric else ("x",),
        crashes=int(random.random() < 0.2),
        timing_out=("x",) if random.random() < 0.15 else ("x", "y"),
        timeouts=random.choice([None, None, None, None, 1, 2]),
        network=random.choice(["bag", "fifo"] if programs.takes_one_input else ["set", "bag", "fifo"]),
        batch=random.choice([1, 1, 2]),
        # Without atomic steps, the queue of a node that takes one input would grow without end.
        atomic=programs.takes_one_input or random.random() < 0.6,
    )

"""Scenarios in which a node that may crash stores rows and sends messages in consecutive ticks, in every order."""

from __future__ import annotations

from functools import lru_cache
from itertools import product
from random import Random

from tests.testing.model_checker.judge.random_programs import Programs, compiled
from tests.testing.model_checker.judge.scenarios import Input, Node, Scenario

_STORE = "self.kept <= ({tick} for _ in self.{trigger})"
_SEND = "self.told <~ ((name, {tick}) for _ in self.{trigger} for name in self.others)"
_TICKS = [[_STORE], [_SEND], [_STORE, _SEND]]

_COMMON = [
    "self.again <~ (p.a for p in self.put)",
    "self.passed <~ ((self.peer, t.a) for t in self.told)",
    "self.kept <= (3 for _ in self.passed)",
]
"""An input leads to a second tick, and the reply to a message is stored."""

_PAIRS = list(product(_TICKS, repeat=2))


@lru_cache(maxsize=len(_PAIRS))
def _programs(number: int) -> Programs:
    first, second = _PAIRS[number]
    statements = [*(text.format(tick=1, trigger="put") for text in first), *(text.format(tick=2, trigger="again") for text in second)]
    return compiled([*statements, *_COMMON], [*statements, *_COMMON], batch="all" if number % 2 else "message")


def group_commit_scenario(seed: int) -> Scenario:
    """Return the scenario of a seed. "x" gets the inputs and may crash, and "y" and "z" reply to it."""
    random = Random(f"group commits {seed}")
    programs = _programs(seed % len(_PAIRS))
    nodes = tuple(Node(address, programs.common, {"peer": "x", "others": ("y", "z")}) for address in "xyz")
    inputs = tuple(Input("x", "put", "insert", ((value,),), 1) for value in range(random.choice([1, 2])))
    network = random.choice(["bag", "bag", "fifo", "set"] if not programs.takes_one_input else ["bag", "fifo"])
    return Scenario(seed, programs, "star", nodes, inputs, crashing=("x",), crashes=1, restarts=random.random() < 0.5, network=network)

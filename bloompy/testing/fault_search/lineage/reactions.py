"""Tell whether faults have made a program *react*: do something that it would not have done, or do it earlier.

In a monotone program, a lost message or a crash can only delay a row or prevent it. So a row that is new or early shows that the program
has noticed the fault, through a timeout or a negation. It has suspected a node, changed its view, or elected a leader.
From then on, it may reach its result in a way that no run without these faults shows.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from bloompy.engine.rows.tick_types import Tick
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import Event


class Action(NamedTuple):
    """Something that a node has done with a row.

    Attributes:
        node: the address of the node.
        verb: "insert", "delete" or "send". If the test has expected the row at this node, it is "expect".
        collection: the name of the row's collection.
        row: the row without its floats.
    """

    node: str
    verb: str
    collection: str
    row: Hashable


type Behavior = dict[Action, float]
"""All actions of a run, each with the time at which it first happened."""


def behavior_of(events: Iterable[Event], program_of: Callable[[str], Program], goals: Iterable[tuple[str, str, Any]]) -> Behavior:
    """Return the behavior of a run.

    Args:
        events: the trace of the run.
        program_of: returns the program of the node with an address.
        goals: the (node, collection, pattern) of each row that the test has expected.
    """
    behavior: Behavior = {}
    for event in events:
        if event.tick is not None:
            for action in _actions_of_tick(event.node, program_of(event.node), event.tick):
                behavior.setdefault(action, round(event.time, 9))
    for node, collection, pattern in goals:
        behavior[Action(node, "expect", collection, _without_floats(pattern))] = 0.0
    return behavior


def reactions(behavior: Behavior, other: Behavior) -> frozenset[Action]:
    """Return the actions that happen in `behavior`, and later or never in `other`."""
    return frozenset(action for action, time in behavior.items() if time < other.get(action, math.inf))


def _actions_of_tick(node: str, program: Program, tick: Tick) -> Iterator[Action]:
    inserted = _rows_without_floats(tick.inserted)
    # Only tables count, because other rows vanish with the next tick. And a tick that renews the timestamp in a row deletes nothing.
    from_tables = {name: rows for name, rows in tick.deleted.items() if program.by_name[name].kind == "table"}
    deleted = _rows_without_floats(from_tables) - inserted
    for verb, rows in (("insert", inserted), ("delete", deleted), ("send", _rows_without_floats(tick.sent))):
        for collection, row in rows:
            yield Action(node, verb, collection, row)


def _rows_without_floats(rows_by_collection: Mapping[str, Iterable[Any]]) -> set[tuple[str, Hashable]]:
    return {(collection, _without_floats(row)) for collection, rows in rows_by_collection.items() for row in rows}


def _without_floats(value: Hashable) -> Hashable:
    """Replace each float in a value by None. Most floats are times, and a delayed row must not count as a new one."""
    if isinstance(value, tuple):
        return tuple(map(_without_floats, value))
    return None if isinstance(value, float) else value

"""Schedules the updates of a tick, and records their changes for a rollback.

An *update* is a function that brings one thing up to date: a view, an invariant, or the messages of a channel, for example.
A change to a relation *wakes* the updates that depend on it. A tick runs only the updates that were woken.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any

from bloompy.engine.rows.relation import Relation

type Update = Callable[[bool], None]
"""A function on the agenda. If its argument is True, it must compute everything from scratch, as in the first tick."""

type Undo = list[tuple[Any, ...]]
"""An undo log. Each entry is a function followed by its arguments. A rollback calls the entries in reverse order."""


class TickAgenda:
    """An ordered list of updates. In each tick, an update runs once if something has woken it.

    The evaluator calls `add` for all updates at the start. In each tick it calls `run`, then `roll_back` if the tick fails,
    and finally `forget`.

    Attributes:
        updates: the updates, in the order in which they run. Each may wake later ones.
        touched: the relations that this tick may have changed, by name.
        undo: the undo log for state outside of relations, such as the groups of an aggregate. Code that changes such state adds an entry.
        done: callbacks that the evaluator calls after the tick has committed.
        woken: for each update, 1 if it must run, else 0. The list ends with an extra 1, a sentinel for the search in `run`.
    """

    __slots__ = ("done", "touched", "undo", "updates", "woken")

    def __init__(self) -> None:
        self.updates: list[Update] = []
        self.touched: dict[str, Relation] = {}
        self.undo: Undo = []
        self.done: list[Callable[[], None]] = []
        self.woken: list[int] = [1]

    def add(self, update: Update) -> int:
        """Append an update, and return its number for use in `Relation.wakes`."""
        self.updates.append(update)
        self.woken.insert(-1, 0)
        return len(self.updates) - 1

    def touch(self, relation: Relation) -> None:
        """Register a relation as changed, and wake the updates that depend on it. Call this before the change."""
        self.touched[relation.name] = relation
        for number in relation.wakes:
            self.woken[number] = 1

    def roll_back(self) -> None:
        """Run the undo log, last entry first. The caller must roll back the `touched` relations itself."""
        while self.undo:
            function, *arguments = self.undo.pop()
            function(*arguments)

    def forget(self) -> None:
        """Clear `touched`, `undo` and `done`, because the tick is over."""
        self.touched = {}
        self.undo.clear()
        self.done.clear()

    def wake(self, number: int) -> None:
        """Schedule the update with this number to run."""
        self.woken[number] = 1

    def run(self, from_scratch: Collection[int] = (), end: int | None = None, skipped: Collection[int] = ()) -> None:
        """Run the woken updates in order.

        Args:
            from_scratch: the numbers of updates that must run in any case, and compute everything as in the first tick.
            end: the number of the first update that must not run; None for no limit.
            skipped: the numbers of updates that must not run, although they are woken.
        """
        updates = self.updates
        woken = self.woken
        stop = len(updates) if end is None else end
        for number in from_scratch:
            woken[number] = 1
        number = -1
        while (number := woken.index(1, number + 1)) < stop:
            if number not in skipped:
                updates[number](number in from_scratch)
            # Clear the flag after the update, not before. The update's own changes may wake it again, but it does not need to rerun for
            # them.
            woken[number] = 0

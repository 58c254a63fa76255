"""The rule for state in tasks: each task starts from the state that was submitted, so no result depends on which worker ran which tasks.

A worker reuses a loaded job only while `StateWatch` finds it unchanged, and otherwise loads it again. That alone would silently turn a
global count into a count for each task, so a task that keeps state fails. The functions here raise these errors.
"""

from __future__ import annotations

from collections.abc import Iterable

from bloompy_mr.errors import JobError
from bloompy_mr.jobs.state_watch import Change, Effect


class SharedState(JobError):
    """A task has changed something of which each task has its own copy. A retry would do the same."""


def refuse_draws(changes: Iterable[Change], unit: str) -> None:
    """Raise SharedState if a task has drawn from a generator that was submitted. `unit` is "task" or "call"."""
    for name, effect in changes:
        if effect is Effect.DRAWN:
            message = f"each {unit} has its own copy of the generator in {name}, so all of them would draw the same random numbers"
            hint = (
                "call the functions of random or numpy.random, such as random.random(), or create the generator in your function; "
                "for repeatable numbers, seed it there from an argument, as in random.Random(key)"
            )
            raise SharedState(message, hint=hint)


def refuse_kept_state(changes: Iterable[Change], unit: str, remedy: str) -> None:
    """Raise SharedState if a task has kept state. `unit` is "task" or "chunk", and `remedy` says what to write instead."""
    for name, effect in changes:
        if effect is Effect.KEPT:
            message = f"your code keeps state in {name}, but each {unit} has its own copy of that"
            raise SharedState(message, hint=f"{remedy}; for a cache, use functools.cache")


class ClassAttributes:
    """Remembers which attributes some classes have that were pickled by value.

    When cloudpickle loads such a class again, it reuses the class object, and only overwrites the attributes that the pickle has.
    """

    def __init__(self, classes: Iterable[type]) -> None:
        self._names = [(cls, set(vars(cls))) for cls in classes if isinstance(cls, type)]

    def remove_added(self) -> None:
        """Remove the attributes that the classes have gained, so that the next task doesn't find them."""
        for cls, names in self._names:
            for name in vars(cls).keys() - names:
                type.__delattr__(cls, name)

"""Refuses to run a program that holds values of an enum or a data class which a notebook has defined again.

Rules look their names up when they run, so they would use the new class. No value of the old class equals one of the new class, and so
a condition such as `t.phase == Phase.DONE` would silently turn false. Only a process with a shell pays for this check.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import Enum
from typing import Any

from bloompy.base.loaded_classes import loaded_class
from bloompy.base.user_code.objects import CONTAINERS, SCALARS
from bloompy.base.user_code.ownership import Owner, owner_of
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.engine.machine import Machine
from bloompy.engine.names.references import add_rule, classes_in_columns, named_by_query
from bloompy.engine.rows.tick_types import Commit, Tick, TickBatch
from bloompy.errors import UsageError
from bloompy.language.analysis.rule_authors import is_written_by_user
from bloompy.lattices import Bag
from bloompy.program.class_cache import cached_per_class
from bloompy.values.records import record_class

type _Definition = tuple[dict[str, Any], str, object]
"""The variables of a module, a name in it that leads to a class of values, and what that name stood for when we last looked."""


def refuse_redefined_values(cls: type, machine: Machine) -> None:
    """Check a new instance, and let it check itself again before the first tick after each redefinition.

    Raises:
        UsageError: a default, a param or a constant of the rules has a value of an earlier class.
    """
    if definitions := _definitions(cls, machine):
        for name, value in machine.environment.parameters.items():
            _check([value], f"the param {name}", "pass a new value, or run the cell that defines its default again")
        machine.run = _CheckedTicks(cls, machine, definitions).run  # type: ignore[method-assign]


class _CheckedTicks:
    """Runs the ticks of a machine. If one of the `definitions` has changed, it first searches the whole state for outdated values."""

    def __init__(self, cls: type, machine: Machine, definitions: list[_Definition]) -> None:
        self._cls = cls
        self._machine = machine
        self._definitions = definitions
        self._run_tick: Callable[..., Tick] = machine.run

    def run(self, batch: TickBatch, commit: Commit | None = None, *, recorded: bool = False) -> Tick:
        """Run one tick, as `Machine.run` does."""
        if not _are_current(self._definitions):
            try:
                with self._machine.lock:
                    for place, values in self._state(batch):
                        _check(values, place, f"create a new instance of {self._cls.__name__}")
                self._definitions = _definitions(self._cls, self._machine)
            except UsageError as error:
                error.batch = batch  # type: ignore[attr-defined]
                raise
        return self._run_tick(batch, commit, recorded=recorded)

    def _state(self, batch: TickBatch) -> Iterator[tuple[str, Iterable[Any]]]:
        """Yield the params, and the rows that the tick would read, each with the words for their place."""
        machine = self._machine
        evaluator: Any = machine.evaluator
        yield from ((f"the param {name}", [value]) for name, value in machine.environment.parameters.items())
        yield from ((table.name, evaluator.read(table.name).values()) for table in machine.program.collections if table.kind == "table")
        yield from ((name, [change.row for change in changes.values()]) for name, changes in evaluator.waiting().items())
        yield from ((name, [row for change in changes.values() for _, row in change.operations]) for name, changes in batch.changes.items())
        yield from batch.events.items()


@cached_per_class
def _known_definitions(cls: type) -> list[list[_Definition]]:
    """Return the place where a class keeps the last result of `_definitions`."""
    return []


def _definitions(cls: type, machine: Machine) -> list[_Definition]:
    """Return the definitions of the classes of values that a program uses. Raise UsageError if it has a constant of an earlier class."""
    known = _known_definitions(cls)
    if known and _are_current(known[0]):
        return known[0]
    program = machine.program
    walk = Walk(QUICK_ITEMS)
    for rule in filter(is_written_by_user, program.rules):
        add_rule(walk, rule.scope, named_by_query(rule.query), machine.environment)
    walk.run()
    # Each instance has its own params, and checks them itself.
    params = {f"self.{name}" for name in program.parameters}
    for reached in walk.reached:
        if params.isdisjoint(reached.chain()) and (issubclass(type(reached.value), CONTAINERS) or _is_of_values(type(reached.value))):
            _check([reached.value], next(iter(reached.chain()), "a constant"), "run the cell that defines it again")
    defaults = {each.name: [*(each.default or ()), *each.schema.field_defaults.values()] for each in program.collections}
    for name, values in defaults.items():
        _check(values, f"the default of {name}", f"run the cells that define {name} and {cls.__name__} again")
    used = [*(reached.value for reached in walk.reached), *(lookup.value for lookup in walk.paths.lookups.values())]
    classes = {value if issubclass(type(value), type) else type(value) for value in (*used, *_parts(defaults.values()))}
    of_values = filter(_is_of_values, (*classes, *classes_in_columns(program)))
    names = {(each.__module__, each.__qualname__.partition(".")[0]) for each in of_values}
    modules = ((vars(sys.modules[module]), name) for module, name in names if module in sys.modules)
    known[:] = [[(variables, name, variables.get(name)) for variables, name in modules]]
    return known[0]


def _are_current(definitions: list[_Definition]) -> bool:
    return all(variables.get(name) is value for variables, name, value in definitions)


def _is_of_values(cls: type) -> bool:
    return (issubclass(cls, Enum) or record_class(cls) is not None) and owner_of(cls) is Owner.USER


def _check(values: Iterable[Any], place: str, remedy: str) -> None:
    """Raise UsageError if one of the values, or a part of one, belongs to a class that has been defined again."""
    for value in _parts(values):
        cls = type(value)
        is_replaced = loaded_class(cls.__module__, cls.__qualname__, object) not in (None, cls)
        # `%autoreload` moves old objects into the new class. That is enough for a record, but doesn't make one a member of an enum.
        if is_replaced or (isinstance(value, Enum) and cls.__members__.get(value.name, value) is not value):
            message = f"{cls.__qualname__} was defined again, but {place} still has {value!r:.80} of the earlier class"
            raise UsageError(message, hint=remedy)


def _parts(values: Iterable[Any]) -> Iterator[Any]:
    """Yield the members of the user's enums and the user's records that are among some values, or inside them."""
    waiting = [*values]
    seen: set[int] = set()  # A constant may contain itself.
    while waiting:
        value = waiting.pop()
        cls = type(value)
        if cls in SCALARS or id(value) in seen:
            continue
        if issubclass(cls, tuple | frozenset | Bag):
            waiting += value
        elif issubclass(cls, list | set | Mapping):
            seen.add(id(value))
            waiting += (*value, *value.values()) if issubclass(cls, Mapping) else value
        elif _is_of_values(cls):
            seen.add(id(value))
            yield value
            if (record := record_class(cls)) is not None:
                waiting += (getattr(value, name, None) for name in record.names)

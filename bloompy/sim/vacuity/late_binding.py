"""Refuses a function of a test that would read another value of a variable than the test has meant.

Python looks up a variable when a function runs, and not when it is defined. So all functions that a loop has defined see the loop's last
value, and three properties about three nodes would all check the last node. There are two rules, because the functions have two jobs:

- A *predicate* states what must be true, so no variable that it reads may change after the test has declared it.
- A *callback*, such as a client, often waits for a flag that the test sets later. It is refused only if the test hands over the same code
  again with another value of one of its own variables, while the earlier callback may still run.

A variable that one of these functions assigns with `nonlocal` or `global` is shared on purpose, so neither rule applies to it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import lru_cache, partial
from types import CodeType, CoroutineType, FrameType, FunctionType
from typing import Any, NamedTuple

from bloompy.base.human_readable_text import short_place
from bloompy.base.user_code.bytecode import names_in
from bloompy.base.user_code.objects import MISSING, Slot, value_in
from bloompy.base.user_code.ownership import is_users_file
from bloompy.base.user_code.variables import cells_of
from bloompy.errors import DoubtfulTest
from bloompy.sim.vacuity.check_finder import function_of

CHANGED_VARIABLES = "changed variables"
"""The name with which a test turns both rules off: `allow="changed variables"`."""

_PLAIN_TYPES = (str, bytes, int, float)
"""Whether two equal values of these types are the same object is an accident."""

type _Scope = Callable[[str], object]
"""Returns the current value of a variable that some code reads, or `MISSING`."""


class _Snapshot(NamedTuple):
    """The variables that some code takes from outside, with the values that they had when the test handed it over."""

    code: CodeType
    scope: _Scope
    values: dict[str, object]

    @classmethod
    def of(cls, code: CodeType, scope: _Scope) -> _Snapshot:
        """Record the current values. A variable that the test assigns only later has no value that could change."""
        return cls(code, scope, {name: value for name in _variables_read_by(code) if (value := scope(name)) is not MISSING})

    def changed_names(self, shared: set[str]) -> list[str]:
        """Return the variables that have another value now, except those in `shared`."""
        return [name for name, value in self.values.items() if not _is_same(value, self.scope(name)) and name not in shared]


def _always() -> bool:
    return True


class LateBindingGuard:
    """Watches the functions that one simulation or model keeps for later. With `is_allowed`, it does nothing."""

    def __init__(self, *, is_allowed: bool) -> None:
        self._is_allowed = is_allowed
        self._predicates: list[tuple[str, _Snapshot]] = []  # the title of each predicate, with it or with a function that it calls
        self._callbacks: dict[CodeType, tuple[_Snapshot, Callable[[], bool]]] = {}  # by code, a callback and whether it may still run
        self._shared: set[str] = set()  # the names of the variables that the functions assign

    def add_predicate(self, title: str, predicate: object) -> None:
        """Remember the variables of a predicate, and of the user's functions that it names. Any value but a function is ignored."""
        waiting = [] if self._is_allowed else [predicate]
        seen: set[FunctionType] = set()
        while waiting:
            function = _users_function(waiting.pop())
            if function is not None and function not in seen:
                seen.add(function)
                snapshot = _Snapshot.of(function.__code__, partial(_value_in_function, function))
                self._predicates.append((title, snapshot))
                self._shared.update(names_in(function.__code__).assigned)
                waiting += [value for value in snapshot.values.values() if isinstance(value, FunctionType | partial)]

    def check_predicates(self) -> None:
        """Raise DoubtfulTest if a variable of a predicate has changed since the test declared it."""
        __tracebackhide__ = True
        for title, snapshot in self._predicates:
            for name in snapshot.changed_names(self._shared):
                raise _error(title, snapshot, name)

    def add_callback(self, title: str, callback: object, may_run: Callable[[], bool] = _always) -> None:
        """Remember a function or a coroutine that runs later. Any other value is ignored.

        Args:
            title: what an error calls the callback, such as "the callback of sim.at".
            callback: the function or the coroutine.
            may_run: returns whether the callback can still read its variables.

        Raises:
            DoubtfulTest: an earlier callback with the same code would now see this one's value of a variable.
        """
        __tracebackhide__ = True
        if isinstance(callback, CoroutineType) and is_users_file(callback.cr_code.co_filename):
            self._add_code(title, callback.cr_code, partial(_value_in_coroutine, callback), may_run)
        elif (function := _users_function(callback)) is not None:
            self._add_code(title, function.__code__, partial(_value_in_function, function), may_run)

    def _add_code(self, title: str, code: CodeType, scope: _Scope, may_run: Callable[[], bool]) -> None:
        __tracebackhide__ = True
        if self._is_allowed:
            return
        if code not in self._callbacks:
            self._shared.update(names_in(code).assigned)
        else:
            earlier, earlier_may_run = self._callbacks[code]
            for name in earlier.changed_names(self._shared) if earlier_may_run() else ():
                # If the two values differ, two calls of a helper have each made their own variable.
                if earlier.scope(name) is scope(name) and _belongs_to_defining_frame(code, name):
                    raise _error(title, earlier, name)
        self._callbacks[code] = _Snapshot.of(code, scope), may_run


def _users_function(value: object) -> FunctionType | None:
    """Return the Python function behind a function, a method or a `partial`, if the user has written it."""
    function = function_of(value) if callable(value) else None
    return function if function is not None and is_users_file(function.__code__.co_filename) else None


@lru_cache(maxsize=1024)
def _variables_read_by(code: CodeType) -> tuple[str, ...]:
    """Return the names of the globals, and of the variables of enclosing functions, that some code reads."""
    return tuple(dict.fromkeys(use.path[0] for use in names_in(code).uses if use.origin in ("global", "closure")))


def _value_in_function(function: FunctionType, name: str) -> object:
    if name in function.__code__.co_freevars:
        return Slot(cells_of(function)[name])[name]
    return value_in(function.__globals__, name)


def _value_in_coroutine(coroutine: CoroutineType[Any, Any, Any], name: str) -> object:
    # We ask for the frame each time, because a reference to it would keep the locals of a finished coroutine alive.
    if (frame := coroutine.cr_frame) is None:
        return MISSING
    return value_in(frame.f_locals if name in frame.f_code.co_freevars else frame.f_globals, name)


def _is_same(old: object, new: object) -> bool:
    return old is new or (type(old) is type(new) and type(old) in _PLAIN_TYPES and old == new)


def _belongs_to_defining_frame(code: CodeType, name: str) -> bool:
    """Return whether the function, script or cell that defines some code is running, and has this variable as its own.

    A loop can only change such a variable. If the variable comes from further outside, the defining function has been called twice.
    """
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        if frame.f_locals is frame.f_globals and frame.f_code.co_filename == code.co_filename and "<locals>" not in code.co_qualname:
            return True  # A notebook compiles each statement on its own, so this frame need not have the code among its constants.
        if name in frame.f_code.co_cellvars and any(constant is code for constant in frame.f_code.co_consts):
            return True
        frame = frame.f_back
    return False


def _error(title: str, snapshot: _Snapshot, name: str) -> DoubtfulTest:
    place = short_place(f"{snapshot.code.co_filename}:{snapshot.code.co_firstlineno}")
    value = snapshot.scope(name)
    change = "has been deleted" if value is MISSING else f"is now {value!r:.60}"
    message = f"{title} reads the variable {name!r} ({place}), which was {snapshot.values[name]!r:.60} when you declared it, and {change}"
    hint = (
        f"a function sees the latest value of a variable, so in a loop, give it a last parameter `{name}={name}`; "
        f"if you intend the change, give allow={CHANGED_VARIABLES!r} to the model, the simulation or its decorator"
    )
    return DoubtfulTest(message, hint=hint)

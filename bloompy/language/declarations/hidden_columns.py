"""Handles the columns that have the name of an attribute of their collection, such as `name`, `kind` or `rows`.

A collection without a key has its columns as attributes, and in a rule the column always wins: `self.phase.name`. In a check,
`node.phase.name != "aborted"` could never fail if it gave the collection's own name. So:

- In the view of a model, the column wins, as in a rule.
- A running program raises an error, because the user's code could mean either. Libraries such as pandas get the attribute.
- A method stays a method in both, and raises an error if it is used as a value.

bloompy's own code always gets the attribute. Only collections with such a column pay for any of this, because only they get a subclass.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from functools import cache, partial
from types import MethodType
from typing import Any, NoReturn

from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.base.user_code.inspectors import is_inspecting
from bloompy.base.user_code.ownership import is_users_file
from bloompy.errors import UsageError
from bloompy.language.declarations.row_comparison import object_to_comparison


def guard_hidden_columns(collection: Any, columns: Iterable[str], *, column_wins: bool) -> None:
    """Make a collection without a key watch the attributes that hide these columns."""
    base: type = type(collection)
    object.__setattr__(collection, "__class__", _guarded_class(base, frozenset(columns), column_wins))


@cache
def _guarded_class(base: type, columns: frozenset[str], column_wins: bool) -> type:
    members: dict[str, Any] = {"__slots__": (), "__module__": base.__module__, "__doc__": base.__doc__}
    return type(base.__name__, (base,), members | {column: _HidingAttribute(column, column_wins) for column in columns})


class _HidingAttribute:
    """The descriptor for an attribute that has the name of a column."""

    def __init__(self, name: str, column_wins: bool) -> None:
        self._name = name
        self._column_wins = column_wins

    def __set_name__(self, owner: type[Any], name: str) -> None:
        self._owner = owner

    def __set__(self, collection: Any, value: Any) -> None:
        vars(collection)[self._name] = value

    def __get__(self, collection: Any, owner: type) -> Any:
        __tracebackhide__ = True
        if collection is None:
            return self
        name = self._name
        attribute = self._attribute_of(collection)
        caller = sys._getframe(1)
        if str(caller.f_globals.get("__name__")).partition(".")[0] in OUR_PACKAGES or is_inspecting(caller):
            return attribute
        collection_name = collection._compared().name
        place = f"{collection_name}.{name}"
        hint = f"for the column, write {collection_name}[()].{name}"
        if isinstance(attribute, MethodType | partial):
            return _HidingMethod(attribute, f"outside rules, {place} is a method of the collection", hint)
        if self._column_wins:
            try:
                return getattr(collection[()], name)
            except KeyError:  # An AttributeError would make Python ask `__getattr__`, which may know the attribute.
                raise UsageError(f"{collection_name} has no row and no default, and so no {name}", hint="test its len() first") from None
        if not is_users_file(caller.f_code.co_filename):
            return attribute
        message = f"outside rules, {place} could be the column, or the {name} of the collection itself"
        raise UsageError(message, hint=f"{hint}; for the other, read it from the declaration in the class")

    def _attribute_of(self, collection: Any) -> Any:
        """Return what the name would give without this descriptor."""
        own_attributes = getattr(collection, "__dict__", {})
        if self._name in own_attributes:
            return own_attributes[self._name]
        try:
            return getattr(super(self._owner, collection), self._name)
        except AttributeError:
            return collection.__getattr__(self._name)


class _HidingMethod:
    """A method of a collection. It can be called, but raises an error where the caller must have meant the column."""

    def __init__(self, method: Callable[..., Any], message: str, hint: str) -> None:
        self._method = method
        self._message = message
        self._hint = hint

    def __call__(self, /, *arguments: Any, **named: Any) -> Any:
        return self._method(*arguments, **named)

    def _refuse(self, *other: object) -> NoReturn:
        __tracebackhide__ = True
        raise UsageError(self._message, hint=self._hint)

    def __eq__(self, other: object) -> bool:
        __tracebackhide__ = True
        if not isinstance(other, type):  # `inspect.signature` compares everything that can be called with `type`.
            object_to_comparison(UsageError(self._message, hint=self._hint))
        return False

    __bool__ = __hash__ = __lt__ = __le__ = __gt__ = __ge__ = _refuse

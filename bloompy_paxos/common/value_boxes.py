"""Lets instances of the user's classes travel where only plain values can: in requests, replies, the log and the stored answers.

A *box* is the plain pair (`BOX`, bytes). The bytes are the tagged form of one instance, as in
`bloompy.runtime.transports.classes.tagged_form`. Logs and stores hold boxes, so this form must never change. Plain values stay as they are,
and so do the tuples and sets around a box.
"""

from __future__ import annotations

from collections.abc import Iterable
from types import GenericAlias
from typing import Any

from msgspec.msgpack import Ext

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import UsageError, WireError
from bloompy.lattices import Bag, Map
from bloompy.runtime.transports.classes.class_table import ClassTable
from bloompy.runtime.transports.classes.tagged_form import TaggedReader, TaggedWriter
from bloompy.runtime.transports.value_codec import NESTING_LIMIT, TAGGED
from bloompy.schema.sendable_types import SCALARS, SENDABLE_TYPES_HINT, type_problem

BOX = "\0instance"
_DECLARE = "name it in classes=, both in the `class` statement of the program and for the client"


def checked_classes(classes: Any) -> tuple[type, ...]:
    """Return the value of an argument `classes` as a tuple. Raise UsageError unless instances of these classes can be sent."""
    listed = tuple(classes) if isinstance(classes, tuple | list | set | frozenset) else (classes,)
    for cls in listed:
        if not isinstance(cls, type):
            raise UsageError(f"classes= has {short_repr(cls)}, which is not a class", hint="write classes=(Transfer, Receipt)")
        if problem := type_problem(cls):
            raise UsageError(f"classes= has {cls.__qualname__}, whose instances cannot be sent: {problem}", hint=SENDABLE_TYPES_HINT)
    return listed


class _DeclaredClasses(ClassTable):
    """A `ClassTable` whose errors speak of `classes=`, and not of a column."""

    def class_named(self, tag: str) -> type:
        try:
            return super().class_named(tag)
        except WireError:
            if tag in self._by_name:  # Two classes have this name, and the error says so.
                raise
            raise WireError(f"the class {tag:.100} is not declared", hint=_DECLARE) from None

    def check_declared(self, cls: type) -> None:
        if not self.declares(cls):
            raise WireError(f"the class {cls.__qualname__} is not declared", hint=_DECLARE)
        super().check_declared(cls)


class Boxes:
    """Puts instances into boxes, and takes them out again.

    Args:
        classes: `unbox` builds only these classes, their subclasses, and the classes of their fields.
        is_committed: whether it is too late to refuse the values. Then no field is checked, and a box that cannot be opened stays a box.
    """

    def __init__(self, classes: Iterable[type], is_committed: bool = False) -> None:
        self._classes = _DeclaredClasses(GenericAlias(tuple, tuple(classes)))
        self._is_committed = is_committed
        self._writer = TaggedWriter(self._classes, is_committed)
        self._reader = TaggedReader(self._classes, guarded=not is_committed, is_committed=is_committed)

    def box(self, value: Any, depth: int = NESTING_LIMIT) -> Any:
        """Return a value with a box in the place of each instance. Raise WireError if the value would not come back."""
        kind = type(value)
        # The encoder refuses a value that is nested too deeply.
        if kind in SCALARS or kind is Map or kind is Bag or depth == 0:
            return value
        if kind is tuple or (isinstance(value, tuple) and not self._classes.declares(kind)):
            return tuple([self.box(item, depth - 1) for item in value])
        if kind is frozenset:
            return frozenset([self.box(item, depth - 1) for item in value])
        return BOX, bytes(self._writer.pack(value).data)

    def unbox(self, value: Any) -> Any:
        """Undo `box`. Raise WireError for an instance of a class that is not declared, or with a wrong field."""
        if type(value) is frozenset:
            return frozenset(map(self.unbox, value))
        if type(value) is not tuple:
            return value
        if len(value) != 2 or value[0] != BOX:
            return tuple(map(self.unbox, value))
        try:
            return self._reader.unpack(Ext(TAGGED, value[1]))
        except Exception as error:  # A validator of the user may raise anything.
            if self._is_committed:
                return value
            raise error if isinstance(error, WireError) else WireError(f"{type(error).__name__}: {error!s:.200}") from None

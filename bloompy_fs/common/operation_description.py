"""Describes one operation of the NameNode, and checks its arguments and results. `declarations.py` creates these descriptions."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Annotated, Any, get_args, get_origin

from bloompy_fs.common.argument_types import BOUNDED, Name, OtherPath
from bloompy_fs.common.operations import EVERYWHERE, FIELDS, Route
from bloompy_fs.common.paths import path_fault
from bloompy_fs.common.typed_values import TypedValue

ARGUMENT_BYTES = 64 * 2**10
"""The greatest size of one argument. Everything that goes into the log must have a bounded size."""
RESULT_BYTES = 8 * 2**20
"""The greatest size of a result. It must fit into one message."""

_EXACT_TYPES = (bool, int, float, str, bytes, tuple)
"""A request must have exactly this type for such an argument: 1 is neither a bool nor a float."""


class Argument:
    """Checks and converts the values of one argument.

    Args:
        name: the name of the argument.
        annotation: its type. `Annotated[int, condition]` adds a function that must return true for the value.

    Attributes:
        type: the type without its conditions.
        exact_type: the class that a value has in a request, or None if it takes more than a class to check the type.
        is_path: whether the value is a second path of the request.
        needs_check: whether a value of the exact type can still be wrong.
    """

    def __init__(self, name: str, annotation: Any) -> None:
        self.name = name
        self.type, *marks = get_args(annotation) if get_origin(annotation) is Annotated else (annotation,)
        self.values = TypedValue(name, self.type, ARGUMENT_BYTES)
        self.exact_type = self.type if self.type in _EXACT_TYPES else None
        self.is_path = annotation == OtherPath
        self._conditions = [mark for mark in marks if callable(mark)]
        self._is_bounded = BOUNDED in marks or self.type in (bool, int)
        self.needs_check = bool(self._conditions) or not self._is_bounded

    def fault(self, plain: Any) -> str:
        """Return "" if a value in a request is valid, or else an errno name. The value must have the `exact_type`, if there is one."""
        if self.is_path:
            return path_fault(plain)
        try:
            # A character has at most four bytes, so a short text needs no encoding to be measured.
            is_small = self._is_bounded or (self.type is str and len(plain) < ARGUMENT_BYTES // 8)
            value = plain if is_small else self.values.from_plain(plain)
            for condition in self._conditions:
                if not condition(value):
                    return "EINVAL"
        except Exception:  # A user's condition or class may raise anything for a wrong value.
            return "EINVAL"
        return ""

    def decoded(self, plain: Any) -> Any:
        """Return a valid value of a request as rules see it."""
        return plain if self.exact_type else self.values.from_plain(plain)


@dataclass(frozen=True)
class Operation:
    """Describes one operation. `bloompy_fs.extending.write` and `read` explain most attributes.

    Attributes:
        writes: whether it goes through the log, and is applied only once. A read is answered from the current state.
        arguments: the types of the required arguments by name, in the order in which they are sent.
        optional: the defaults of the arguments that follow them.
        optional_types: the types of these optional arguments.
    """

    at: str
    writes: bool
    needs: str
    below: str | None
    route: Route
    arguments: Mapping[str, Any]
    optional: Mapping[str, Any]
    optional_types: Mapping[str, Any]
    adds: tuple[str, ...] | None
    returns: Any
    merge: Callable[[list[Any]], Any] | None

    @cached_property
    def is_share(self) -> bool:
        """Whether one partition can send the operation to another.

        It then has a last argument `by`, with the session of the user who has asked. Clients must leave that empty.
        """
        return self.route in (Route.TRANSACTION, Route.INTERNAL)

    @cached_property
    def parameters(self) -> tuple[Argument, ...]:
        """The arguments that a user gives, in order: required, optional."""
        return tuple(Argument(name, annotation) for name, annotation in {**self.arguments, **self.optional_types}.items())

    @cached_property
    def sent(self) -> tuple[Argument, ...]:
        """The arguments of a request, in order: required, optional, `by`."""
        return (*self.parameters, Argument("by", Name)) if self.is_share else self.parameters

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The names of the arguments of a log entry, in order: required, added by the leader, optional, `by`."""
        return *self.arguments, *(self.adds or ()), *(argument.name for argument in self.sent[len(self.arguments) :])

    @cached_property
    def defaults(self) -> tuple[Any, ...]:
        """The plain values of the arguments that a request may leave out."""
        values = zip(self.sent[len(self.arguments) :], (*self.optional.values(), ""), strict=False)
        return tuple(value if type(value) is argument.exact_type else argument.values.to_plain(value) for argument, value in values)

    @cached_property
    def result(self) -> TypedValue | None:
        """Converts the results. It is None if the rules derive them in the form in which they are sent."""
        return None if self.returns in (None, FIELDS) else TypedValue("the result", self.returns, RESULT_BYTES)

    @cached_property
    def path_places(self) -> tuple[int, ...]:
        """The positions of the paths among the arguments of a log entry."""
        return tuple(self.names.index(argument.name) for argument in self.parameters if argument.is_path)

    @cached_property
    def defaults_after(self) -> tuple[tuple[Any, ...], ...]:
        """The defaults that complete a request, by the number of its arguments."""
        return tuple(self.defaults[count - len(self.arguments) :] for count in range(len(self.sent) + 1))

    @cached_property
    def _counts(self) -> range:
        """The numbers of arguments that a request can have."""
        return range(len(self.arguments), len(self.sent) + 1)

    def arguments_fault(self, path: str, args: tuple[Any, ...]) -> str:
        """Return "" if the path and the arguments of a request fit this operation, or else an errno name."""
        if len(args) not in self._counts:
            return "EINVAL"
        # Only the root is certain to be a directory, and so to reach all partitions.
        if self.is_share and self.at == EVERYWHERE and path != "/":
            return "EINVAL"
        fault = path_fault(path)
        for place, value in enumerate(args):
            argument = self.sent[place]
            if type(value) is not argument.exact_type and argument.exact_type:
                return "EINVAL"
            if argument.needs_check and not fault:
                fault = argument.fault(value)
        return fault

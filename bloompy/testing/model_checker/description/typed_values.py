"""Draws a value of any type that an argument of an operation can have.

A bug shows only if calls meet, so most values come from a *small domain*, which is the same for all arguments of a type: "a", "b", "c"
or 1, 2, 3. Other values are unique in the run, because a checker then knows which call an answer stems from. A few are edge values.
Each run decides anew how large the domain of each name is, and how often it gets unique values.

Every scalar is made from a *rank*, which is 1 to 5 in a small domain, above 100 for a unique value, and 0 or -1 for an edge value.
"""

from __future__ import annotations

import typing
from collections.abc import Callable, Container, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from inspect import isabstract
from random import Random
from types import NoneType
from typing import Any
from uuid import UUID

from attrs import evolve

from bloompy.schema.annotations import class_of, field_types, members, tuple_field_names
from bloompy.schema.sendable_types import declared_classes
from bloompy.schema.type_texts import plain_type_text
from bloompy.testing.model_checker.description.templates import Choices
from bloompy.values.frozen_mappings import frozendict, is_frozen_mapping
from bloompy.values.records import record_class

_LETTERS = "abcde"
_DOMAIN_SIZES = (1, 2, 2, 3, len(_LETTERS))
_UNIQUE_SHARES_OF_KEYS = (0.0, 0.0, 0.0, 0.2)
_UNIQUE_SHARES_OF_PAYLOADS = (0.0, 0.5, 0.9)
_EDGE_SHARE = 0.03
_UNIQUE_FROM = 100
_LENGTHS = (0, 1, 1, 2, 2, 3)
_MAX_DEPTH = 3
"""Below this depth, containers are empty and optional values are None, so that the values of a recursive type end."""
_HOPELESS_DEPTH = 12
_ATTEMPTS = 100
"""How often we try to find fields that the validators of a class accept."""

_FIRST_DAY = datetime(2000, 1, 1, tzinfo=UTC)


def _text(rank: int) -> str:
    if rank < 1:
        return ""
    return _LETTERS[rank - 1] if rank <= len(_LETTERS) else f"v{rank}"


_SCALARS: Mapping[Any, Callable[[int], Any]] = {
    int: int,
    float: float,
    str: _text,
    bytes: lambda rank: _text(rank).encode(),
    Decimal: Decimal,
    UUID: lambda rank: UUID(int=abs(rank)),
    timedelta: lambda rank: timedelta(seconds=rank),
    datetime: lambda rank: _FIRST_DAY + timedelta(hours=rank),
    date: lambda rank: _FIRST_DAY.date() + timedelta(days=rank),
    time: lambda rank: (_FIRST_DAY + timedelta(seconds=rank)).time(),
    # Values of different types can't be sorted, which a service may rightly do with those of its callers.
    Any: _text,
    object: _text,
}
"""For each scalar type, the value of a rank."""


class NoValue(Exception):
    """We can't make a value of a type. The text says why."""


def one_of[T](options: Sequence[T], random: Random) -> T:
    """Choose an item. Unlike `Random.choice`, this gives the same result in all versions of Python."""
    return options[int(random.random() * len(options))]


class ValueDrawer:
    """Draws the values of one call.

    The first run and the model checker get *plain* values, which involve no chance. All clients then use the same keys, but each has its
    own payloads, so that even a few calls meet, and can be told apart.

    Args:
        choices: those of the call.
        payloads: the names of the arguments and fields that the service stores under a key. We treat all others as keys.
        client_rank: the rank of this client's plain payloads.
    """

    def __init__(self, choices: Choices, payloads: Container[str], client_rank: int) -> None:
        self._choices = choices
        self._payloads = payloads
        self._client_rank = client_rank
        self._is_plain = not choices.run_seed

    def value(self, annotation: Any, name: str, key_rank: int = 1) -> Any:
        """Return a value for the argument with this type and name, or raise `NoValue`. A plain key gets the rank `key_rank`."""
        return self._value(annotation, _Part(name, name in self._payloads, key_rank))

    def choose[T](self, options: Sequence[T]) -> T:
        """Choose an option. The first one is the plain one."""
        return options[0] if self._is_plain else one_of(options, self._choices.random)

    def _value(self, annotation: Any, part: _Part) -> Any:
        if part.depth > _HOPELESS_DEPTH:
            raise NoValue(f"its values contain {plain_type_text(annotation)} without end")
        cls = class_of(annotation)
        if cls is typing.Annotated:
            return self._value(typing.get_args(annotation)[0], part)
        if len(members(annotation)) > 1:
            return self._value(self._member(members(annotation), part), part)
        if cls in (None, NoneType):
            return None
        if cls in _SCALARS:
            return _SCALARS[cls](self._rank(part))
        if options := _options_of(annotation):
            return options[(self._rank(part) - 1) % len(options)] if self._is_plain else self.choose(options)
        if cls in (tuple, frozenset, frozendict) or is_frozen_mapping(cls):
            return self._container(cls, typing.get_args(annotation), part._replace(depth=part.depth + 1))
        if tuple_field_names(cls) is not None:
            return self._instance(annotation, part)
        if records := _record_types(annotation):
            return self._instance(self._member(records, part), part)
        raise NoValue(f"bloompy cannot make up values of the type {plain_type_text(annotation)}")

    def _rank(self, part: _Part) -> int:
        if self._is_plain:
            return self._client_rank if part.is_payload else part.key_rank
        of_run = Random(f"{self._choices.run_seed} domain of {part.name}")
        size = one_of(_DOMAIN_SIZES, of_run)
        unique_share = one_of(_UNIQUE_SHARES_OF_PAYLOADS if part.is_payload else _UNIQUE_SHARES_OF_KEYS, of_run)
        chance = self._choices.random.random()
        if chance < _EDGE_SHARE:
            return self.choose((0, -1))
        if chance < _EDGE_SHARE + unique_share:
            return _UNIQUE_FROM + self._choices.number
        return self.choose(range(1, size + 1))

    def _member(self, types: Sequence[Any], part: _Part) -> Any:
        """Choose among the members of a union, or the subclasses of a class."""
        if part.depth >= _MAX_DEPTH:
            return min(types, key=lambda member: (member is not NoneType, len(declared_classes(member))))
        if not self._is_plain:
            return self.choose(types)
        present = [member for member in types if member is not NoneType]
        return present[(self._client_rank - 1) % len(present)]

    def _container(self, cls: Any, arguments: tuple[Any, ...], part: _Part) -> Any:
        if cls is tuple and arguments and arguments[-1] is not ...:
            return tuple(self._value(argument, part) for argument in arguments)
        length = 1 if self._is_plain else self.choose(_LENGTHS)
        positions = range(0 if part.depth > _MAX_DEPTH else length)
        if cls in (tuple, frozenset):
            return cls(self._value(arguments[0] if arguments else Any, part) for _ in positions)
        key_type, item_type = arguments if len(arguments) == 2 else (Any, Any)
        key = part._replace(is_payload=False)
        return cls({self._value(key_type, key): self._value(item_type, part._replace(is_payload=True)) for _ in positions})

    def _instance(self, annotation: Any, part: _Part) -> Any:
        """Return a named tuple or a record."""
        cls = class_of(annotation)
        record = record_class(cls)
        problem = ""
        for attempt in range(_ATTEMPTS):
            # The domains of this run may have no valid value at all, so each further attempt has those of another run.
            drawer = ValueDrawer(evolve(self._choices, run_seed=self._choices.run_seed + attempt), self._payloads, self._client_rank)
            fields = {
                name: drawer._value(field_type, _Part(name, part.is_payload or name in self._payloads, part.key_rank, part.depth + 1))
                for name, field_type in field_types(annotation).items()
            }
            try:
                return tuple.__new__(cls, fields.values()) if record is None else record.restore(fields)
            except Exception as error:  # A validator may raise anything.
                problem = f"{type(error).__name__}: {error}"
        raise NoValue(f"{cls.__name__} rejects the values that bloompy has tried for its fields ({problem})")


class _Part(typing.NamedTuple):
    """An argument, or a field or an item inside one. An item has the name of its container."""

    name: str
    is_payload: bool
    key_rank: int
    depth: int = 0


def _options_of(annotation: Any) -> Sequence[Any]:
    """Return all values of a type that lists them, or nothing for any other type."""
    if annotation is bool:
        return True, False
    if class_of(annotation) is typing.Literal:
        return typing.get_args(annotation)
    return list(annotation) if isinstance(annotation, type) and issubclass(annotation, Enum) else ()


def _record_types(annotation: Any) -> list[Any]:
    """Return the type itself if it is a record, and otherwise the records among its subclasses.

    Subclasses of a record are left out, because which of them exist depends on what the process has imported, and a token must replay.
    """
    cls = class_of(annotation)
    if record_class(cls) is not None and not isabstract(cls):
        return [annotation]
    subclasses = (declared for declared in declared_classes(annotation) if issubclass(declared, cls) and not isabstract(declared))
    return sorted(filter(record_class, subclasses), key=lambda subclass: subclass.__qualname__)

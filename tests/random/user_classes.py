"""Classes such as users bring, for the random programs of all judges. Most have no order, and many differ only in their class."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, NamedTuple

import attrs

from bloompy import frozendict


@dataclass(frozen=True)
class Command:
    key: str


@dataclass(frozen=True)
class Get(Command):
    pass


@dataclass(frozen=True)
class Delete(Command):
    pass


@dataclass(frozen=True)
class Put(Command):
    tags: frozenset[str] = frozenset()
    note: str = field(default=None, repr=False)


@attrs.frozen
class Lock:
    _owner: str = attrs.field(repr=False)
    waiting: frozenset[str] = None


@attrs.frozen
class ReadLock(Lock):
    pass


@attrs.frozen
class WriteLock(Lock):
    pass


class Colour(Enum):
    RED = 1
    GREEN = 2
    BLUE = 3


class Size(Enum):
    SMALL = 1
    LARGE = 2


class Entry(NamedTuple):
    colour: Colour
    command: Command


TAGS = frozenset({"ant", "cat", "eel"})
OTHER_TAGS = frozenset({"bee", "dog", "fox"})
"""Which of these two sets has the lesser `repr` depends on the hash seed."""


def commands(name):
    return Get(name), Delete(name), Put(name, TAGS), Put(name, OTHER_TAGS), Put(name, TAGS, "again")


def locks(name):
    return ReadLock(name), WriteLock(name), Lock(name, TAGS), Lock(name, OTHER_TAGS | {name}), Lock("root", TAGS)


def enums(name):
    return Colour.RED, Size.SMALL, Colour.GREEN, Size.LARGE, Colour.BLUE


def entries(name):
    return tuple(Entry(Colour.RED, command) for command in commands(name))


def mappings(name):
    return tuple(frozendict({name: command, "all": Command("all")}) for command in commands("key"))


def mixture(name):
    return Get(name), ReadLock(name), Colour.RED, frozendict({name: TAGS}), None


class ValueType(NamedTuple):
    """The type of a column, and a function that returns five different values of it, which may hold a given name."""

    annotation: str
    values_for: Callable[[str], tuple[Any, ...]]

    @property
    def values(self) -> tuple[Any, ...]:
        return self.values_for("key")

    @property
    def header(self) -> str:
        """Source that defines the type `Value`, its `VALUES`, and functions between these and numbers."""
        return f"""
from tests.random.user_classes import *

Value = {self.annotation}
VALUES = {self.values_for.__name__}("key")

def value_of(number, name="key"):
    return {self.values_for.__name__}(name)[int(number) % len(VALUES)]

def number_of(value):
    return VALUES.index(value)
"""


VALUE_TYPES = (
    ValueType("Command", commands),
    ValueType("Get | Delete | Put", commands),
    ValueType("Lock", locks),
    ValueType("Colour | Size", enums),
    ValueType("Entry", entries),
    ValueType("frozendict[str, Command]", mappings),
    ValueType("Command | Lock | Colour | frozendict[str, frozenset[str]] | None", mixture),
)

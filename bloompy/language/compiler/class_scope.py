"""`ClassScope`, which lists everything that the rules of a class can reach through `self`."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Any

from attrs import field, frozen

from bloompy.language.compiler.column_spelling import declared_spellings
from bloompy.language.ir.nodes import Collection

TICK_VALUES = ("me", "now", "step", "rand")
"""The attributes of `self` that every program has, and that are constant during a tick."""


@frozen
class ClassScope:
    """The attributes of a Bloom class, as its rules see them.

    Attributes:
        name: the name of the class, for messages and for the labels of rules.
        collections: the collections by full name. A collection of an inner module has a dotted name, such as "kvs.put".
        parameters: the default of each param, by full name.
        modules: the names of the inner modules.
        methods: the helper methods and static methods that rules may call, by name.
        members: these methods, and the properties and constants of the class, by name.
        classes: the class and its bases, in the order in which Python searches them.
        keeps_duplicates: whether temporaries keep equal rows, as those of a flow with `records=True` do.
        encapsulated: whether rules must respect module interfaces. For example, they may access only the inputs and outputs of an inner
            module. It is False for the rules that compiler stages add.
    """

    name: str
    collections: Mapping[str, Collection]
    parameters: Mapping[str, Any]
    modules: frozenset[str]
    methods: Mapping[str, Any]
    members: Mapping[str, Any] = field(factory=dict)
    classes: tuple[type, ...] = ()
    keeps_duplicates: bool = False
    encapsulated: bool = True

    @cached_property
    def column_spellings(self) -> dict[str, str]:
        """The columns that Python would spell differently. Every method and helper needs them, and a server has thousands of columns."""
        return declared_spellings(self.collections)

    def has_value(self, name: str | None) -> bool:
        """Return whether `self.<name>` is a param, a property or a constant."""
        return name in self.parameters or (name in self.members and name not in self.methods)

    def definitions_of(self, name: str, after: type | None = None) -> list[Any]:
        """Return all definitions of a member, beginning with the one that `self` finds, or that `super()` finds in the class `after`."""
        classes = self.classes[self.classes.index(after) + 1 :] if after in self.classes else self.classes
        return [vars(cls)[name] for cls in classes if name in vars(cls)] if name in self.members else []

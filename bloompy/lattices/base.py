"""Defines `Lattice`, the base class of all lattices."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property, reduce
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from bloompy.base.durability_types import Durability, Was
from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError


class LatticeType(type):
    """The metaclass of lattices. It makes `repr(lmax)` show just the name."""

    def __repr__(cls) -> str:
        return cls.__qualname__


class LatticeSchema(NamedTuple):
    """Stands for the schema of a lattice in a class body, where the lattice is not yet a collection."""

    lattice: type[Lattice]


class Lattice(metaclass=LatticeType):
    """The base class of all lattices. To write your own lattice, subclass it and define `bottom` and `merge`:

        class lmaxpair(lattice.Lattice):
            bottom = (0, 0)

            @staticmethod
            def merge(a, b):
                return (max(a[0], b[0]), max(a[1], b[1]))

    Use the class as the type of a value column: `-> best: lmaxpair`. In a class body, `lmaxpair()` declares a collection with one such
    value.

    Args:
        durable: whether the value survives a crash of the node. Pass True or "delayed", as for a `table`.
        was: the earlier name of the collection, as for a `table`.

    Attributes:
        bottom: the least value. It is the initial value of a collection.
        values: the class of the values, or None. Set it if nodes need to know that class in order to send or store the values.
        order: how growth relates to Python's `>`. It is 1 if growth makes a value greater, as in `lmax`.
            It is -1 if growth makes a value smaller, as in `lmin`. Otherwise it is 0.
        elements: whether a growing value keeps its elements. If so, rules may use `for` and `in` on the value.
        truth: whether a value that is true stays true when it grows.
        numbers: whether `value + number` grows whenever the value grows.
    """

    bottom: ClassVar[Any]
    values: ClassVar[Any] = None
    order: ClassVar[int] = 0
    elements: ClassVar[bool] = False
    truth: ClassVar[bool] = False
    numbers: ClassVar[bool] = False

    def __init__(self, *, durable: Durability = False, was: Was = ()) -> None:
        self.lattice: type[Lattice] = type(self)
        self.durable: Durability = durable
        self.was: Was = was
        self.span = Span.of_caller()

    @cached_property
    def schema(self) -> Any:
        """The one column of this collection, for a declaration such as `scratch(top.schema)`."""
        return LatticeSchema(self.lattice)

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        for name, remedy in (("bottom", "bottom = the least value"), ("merge", "a static method merge(a, b)")):
            if not hasattr(cls, name):
                raise DeclarationError(f"the lattice {cls.__qualname__} has no {name}", Span.of_caller(), hint=f"give it {remedy}")

    if TYPE_CHECKING:

        @staticmethod
        def merge(a: Any, b: Any) -> Any:
            """Return the least upper bound of two values. Return `a` itself if `b` adds nothing."""

        # These two methods make type checkers accept both uses of a lattice class.
        # As an attribute of a program, a lattice is a collection. As the type of a column, it stands for any value.
        def __get__(self, instance: Any, owner: Any = None) -> Any: ...
        def __set__(self, instance: Any, value: Any) -> None: ...

    @classmethod
    def lift(cls, value: Any) -> Any:
        """Convert an inserted value into a value of the lattice. For example, `lset` converts a single element to a set.

        Raises:
            TypeError: the value cannot be converted. The message gives the reason.
        """
        return value

    @classmethod
    def merge_all(cls, values: Iterable[Any]) -> Any:
        """Merge one or more values."""
        return reduce(cls.merge, values)

    @classmethod
    def new_of(cls, value: Any, old: Any) -> Any:
        """Return the part of `value` that `old` lacks.

        Merging the result with `old` must give `value`. The default implementation returns all of `value`.
        """
        return value

    @classmethod
    def below(cls, a: Any, b: Any) -> bool:
        """Return whether `a` is at most `b` in the lattice's order, which means that merging `a` into `b` changes nothing."""
        return bool(cls.merge(a, b) == b)


def is_lattice(annotation: Any) -> bool:
    """Return whether an annotation is a lattice class."""
    return isinstance(annotation, LatticeType)

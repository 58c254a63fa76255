"""The types that mypy and pyright give to the right side of `<+`, `<-`, `<+-` and `<~`. Only type checkers import this module.

Python parses `a <+ b` as `a < (+b)`, and `a <+- b` as `a < (+(-b))`. So all four operators reach a collection as `<`, and only the type of
the operand can say which rows are allowed.
"""

from __future__ import annotations

from typing import Any, Protocol, SupportsAbs, overload


class NewRow[R](Protocol):
    """A row after `<+`, `<+-` or `<~`. It must have the row class of the collection."""

    def row_to_add(self) -> R:
        """Set this type apart from the others."""
        ...


class DeletedRow[R](Protocol):
    """A row after `<-`. It may have any row class, because it can be just a key."""

    def row_to_delete(self) -> R:
        """Set this type apart from the others."""
        ...

    def __pos__(self) -> NewRow[R]: ...


class ManyRows(Protocol):
    """A collection or a selection. Its rows are copied by position, so they may have any row class."""

    def __len__(self) -> int: ...
    def __pos__(self) -> ManyRows: ...


class Selection[R](list[R]):
    """The result of `self.c(…)`: a list that may follow each operator."""

    def __pos__(self) -> Selection[R]:
        return self

    __neg__ = __pos__
    __invert__ = __pos__


type Operand[R] = NewRow[R] | DeletedRow[Any] | ManyRows | SupportsAbs[Any]
"""What may follow `<` for a collection with rows of the class `R`. The last case is a number, which is a key or a row of one column."""


class _HasPlus[T](Protocol):
    def __pos__(self) -> T: ...


@overload
def added[T](rows: _HasPlus[T]) -> T: ...
@overload
def added(rows: object) -> Any: ...
def added(rows: object) -> Any:
    """The mypy plugin calls this in place of `+`, `+-` and `~`. A value without such an operator, such as a string, goes unchecked."""


def deleted(rows: object) -> Any:
    """The mypy plugin calls this in place of `-`. Anything can be a key."""

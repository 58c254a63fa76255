"""Docstrings that are computed when `help` asks for them. A metaclass could do that, too, but would conflict with those of users."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any


class ComputedDoc:
    """A descriptor that takes the place of a class's `__doc__`.

    Attributes:
        written: the docstring in the source of the class.
        compute: returns the docstring, as in `compute_doc_of`.
    """

    def __init__(self, written: str | None, compute: Callable[[Any, Any], str | None]) -> None:
        self.written = written
        self.compute = compute

    def __get__(self, instance: object, owner: type) -> str | None:
        return self.compute(instance, owner)


def compute_doc_of(cls: type, compute: Callable[[Any, Any], str | None]) -> None:
    """Let `compute(instance, cls)` give the docstring of a class and its instances. For the class itself, `instance` is None."""
    cls.__doc__ = ComputedDoc(written_doc(cls), compute)  # type: ignore[assignment]  # Python also accepts a descriptor here.


def inherit_computed_doc(cls: type, base: type) -> None:
    """Compute the docstring of a new subclass as that of its base. Python gives each class a `__doc__` of its own."""
    if isinstance(doc := vars(base)["__doc__"], ComputedDoc):
        compute_doc_of(cls, doc.compute)


def written_doc(cls: type) -> str | None:
    """Return the docstring that the source of a class has."""
    doc = vars(cls).get("__doc__")
    return doc.written if isinstance(doc, ComputedDoc) else cls.__doc__

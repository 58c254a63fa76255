"""Spells out type aliases in the reference.

Sphinx shows an alias from a `type` statement by its name. Most of ours are private, so `durable: Durability` would tell a reader nothing.
"""

from __future__ import annotations

from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING, Any, TypeAliasType

from bloompy.values.type_aliases import spelled_out
from docs.making.names import own_docstrings

if TYPE_CHECKING:
    from sphinx.application import Sphinx

_ANNOTATION_PRINTERS = "sphinx.util.inspect", "sphinx.ext.autodoc._dynamic._loader"
"""The modules of Sphinx that print the annotations of functions and of attributes. No event covers attributes or overloads."""


def setup(app: Sphinx) -> None:
    """Show the value of each alias in signatures, and give an exported alias the docstring from its own module."""
    for name in _ANNOTATION_PRINTERS:
        vars(import_module(name))["stringify_annotation"] = _annotation_text
    app.connect("autodoc-process-docstring", _use_own_docstring, priority=50)


def _annotation_text(annotation: Any, *arguments: Any, **options: Any) -> str:
    from sphinx.util.typing import stringify_annotation

    with suppress(NameError):  # The alias names something that only type checkers import.
        annotation = spelled_out(annotation)
    return stringify_annotation(annotation, *arguments, **options)


def _use_own_docstring(app: Sphinx, what: str, name: str, value: object, options: object, lines: list[str]) -> None:
    """Sphinx looks for the docstring only in the module that exports an alias, and otherwise shows that of `TypeAliasType`."""
    if isinstance(value, TypeAliasType):
        docstrings = own_docstrings(import_module(str(value.__module__)))
        lines[:] = docstrings.get(value.__name__, "").splitlines()

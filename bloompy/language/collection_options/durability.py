"""Checks the options `durable=`, `was=` and `added=` of a table.

`durable=` says whether the table survives a crash. `was=` and `added=` let a program read the data that an older version of the program
saved. `was=` gives the table's former names, and `added=` gives values for its new columns.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError


def durability(option: Any, span: Span) -> tuple[bool, bool]:
    """Return the pair (durable, delayed) for a value of the option `durable=`.

    Raises:
        DeclarationError: the value is not True, False or "delayed".
    """
    if isinstance(option, bool):
        return option, False
    if option == "delayed":
        return True, True
    raise DeclarationError(f"durable={option!r} is not a valid option", span, hint='pass True, False or "delayed"')


@frozen
class TableHistory:
    """How the declaration of a durable table differs from earlier versions.

    Attributes:
        names: the former names of the table.
        added: a pair (column name, value) for each column that old rows lack. Old rows get this value.
    """

    names: tuple[str, ...] = ()
    added: tuple[tuple[str, Any], ...] = ()

    def within(self, name: str, modules: tuple[str, ...]) -> TableHistory:
        """Return the history that the table has as part of an inner module.

        Both the module and the table may have been renamed. We combine each name of the module with each name of the table, as
        "module.table". All combinations except the current one are former names.

        Args:
            name: the current name of the table inside the module.
            modules: the current name of the module, followed by its former names.
        """
        names = [f"{module}.{table}" for module in modules for table in (name, *self.names)]
        # The first combination is the current full name.
        return TableHistory(tuple(names[1:]), self.added)


def former_names(was: Any, span: Span) -> tuple[str, ...]:
    """Return the names in the option `was=` as a tuple.

    Raises:
        DeclarationError: one of the names is not a valid dotted name.
    """
    names = was if isinstance(was, tuple) else (was,)
    for name in names:
        if not isinstance(name, str) or not all(part.isidentifier() for part in name.split(".")):
            raise DeclarationError(f"was={was!r}", span, hint='give the old name, as in was="old_name"')
    return names


def past(durable: bool, was: Any, added: Mapping[str, Any] | None, span: Span) -> TableHistory:
    """Return the history that the options `was=` and `added=` describe.

    The caller must check that the added columns exist and accept their values.

    Raises:
        DeclarationError: `was=` is not a dotted name, or the table has one of these options but is not durable.
    """
    history = TableHistory(former_names(was, span), tuple((added or {}).items()))
    if history != TableHistory() and not durable:
        raise DeclarationError("was= and added= work only for durable tables", span, hint="write durable=True, or leave them out")
    return history

"""`row`, which fills the columns in the head of a rule by name. The compiler recognizes the function, and never calls it."""

from __future__ import annotations

from typing import Any

from bloompy.errors import UsageError


def row(*rows: Any, **columns: Any) -> Any:
    """Build a row in a rule, filling in its columns by name rather than by position.

    For example, this rule copies the matching columns from `a`, and sets `order` and `code` explicitly:

        self.fault <= (row(a, order=3, code="ENOENT")
                       for a in self.attempt if a.path not in self.fqpath)

    Except in deletions with `<-`, any column that you leave out gets its default value from the target collection's `Row` class. Calling
    `row` outside a rule raises `UsageError`.

    Args:
        *rows: the rows to copy from. Each column of the new row takes its value from the column with the same name.
        **columns: values for individual columns, which take precedence over the copied values.
    """
    raise UsageError("row(…) works only in the head of a rule", hint="outside rules, write the whole row as a tuple")

"""Finds the cells of a CSV file that a spreadsheet would evaluate as formulas, and either refuses them or marks them as texts.

Python and pyarrow read the public patterns of this module in the same way, so both engines agree on every cell.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from numbers import Number
from typing import Any

from bloompy_mr.errors import DataError

SIGNS = "-=+@\N{FULLWIDTH HYPHEN-MINUS}\N{FULLWIDTH EQUALS SIGN}\N{FULLWIDTH PLUS SIGN}\N{FULLWIDTH COMMERCIAL AT}"
"""The characters that begin a formula. Spreadsheets in East Asian locales accept the full-width signs, too."""
BLANKS = " \t\r\n"
"""The characters that an import may drop from the beginning of a cell."""

FORMULA = f"^[{BLANKS}]*[{SIGNS}]"
"""Matches the start of a text that is a formula, unless it also matches `SIGNED_NUMBER`."""
_SIGNED_NUMBER = " *[-+][0-9.,]*(?:[eE][-+]?[0-9]+)?%? *"
SIGNED_NUMBER = rf"^{_SIGNED_NUMBER}\z"
"""Matches texts such as "-5" and "-1,5", which an untyped column copies from its input, and the "-" that stands for a missing number."""
NEEDS_MARK = f"^ *[{SIGNS}\t\r\n]"
"""Matches the start of a text that gets `TEXT_MARK` if the user asks for that. This includes a phone number such as +4930123."""
TEXT_MARK = "'"

_needs_mark = re.compile(NEEDS_MARK).match
_formulas_after_nul = re.compile(f"\0(?!{_SIGNED_NUMBER}\0)[{BLANKS}]*[{SIGNS}]").finditer


def check_no_formulas(column_name: str, texts: Sequence[str], values: Sequence[Any]) -> None:
    """Raise DataError if a cell of a column is a formula.

    Args:
        texts: the cells, none of which may contain NUL.
        values: the value that each cell stands for.
    """
    # A single search of the whole column is much faster than one for each cell.
    cells = "\0".join(texts)
    if not any(sign in cells for sign in SIGNS):
        return
    cells = f"\0{cells}\0"
    for match in _formulas_after_nul(cells):
        row = cells.count("\0", 0, match.start())
        if not isinstance(values[row], Number):  # The text of a number can also be "-inf".
            hint = (
                "if people will open the file, pass escape_formulas=True to run() (--escape-formulas), which puts an apostrophe before "
                "such a text; if only programs read it, pass escape_formulas=False (--no-escape-formulas)"
            )
            raise DataError(f"{column_name} is {texts[row]!r:.200}, which a spreadsheet would evaluate as a formula", hint=hint)


def with_formulas_escaped(texts: Sequence[str], values: Sequence[Any]) -> list[str]:
    """Return the cells of a column, with the mark before each one that looks like a formula.

    Args:
        texts: the cells.
        values: the value that each cell stands for. Numbers get no mark, so that a spreadsheet can calculate with negative ones.
    """
    return [
        TEXT_MARK + text if _needs_mark(text) and not isinstance(value, Number) else text for text, value in zip(texts, values, strict=True)
    ]

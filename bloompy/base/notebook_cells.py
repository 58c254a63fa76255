"""Finds out whether IPython runs this code, and which cell a file name stands for. This module never imports IPython.

IPython compiles each cell under a made-up file name, such as "/tmp/ipykernel_51/2709.py". People know the cell by its prompt, such as [3].
"""

from __future__ import annotations

import linecache
import re
import sys
from typing import Any


def ipython_shell() -> Any:
    """Return the shell of IPython that runs in this process, or None."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()


def shows_html() -> bool:
    """Return whether a shell runs whose cells can show HTML. IPython in a terminal cannot."""
    return "text/html" in getattr(getattr(ipython_shell(), "display_formatter", None), "active_types", ())


def cell_name(file: str) -> str | None:
    """Return a name such as "cell [3]" if a file name stands for a cell. Return None for any other file.

    Only the kernel knows the number. In another process, such as the worker of a job, the name is just "cell".
    """
    compiler = getattr(ipython_shell(), "compile", None)
    label_of = getattr(compiler, "format_code_name", None)
    if label_of is not None and (label := label_of(file)):
        return f"cell {label[1].removeprefix('In')}"
    if "ipykernel_" in file and re.search(r"ipykernel_\d+[/\\][^/\\]+$", file):
        return "cell"
    return None


def place_text(file: str, line: int) -> str:
    """Return "dir/file.py:12" for a line of a file, and "cell [3], line 12" for a line of a cell."""
    cell = cell_name(file)
    return f"{file}:{line}" if cell is None else f"{cell}, line {line}"


def without_cell_numbers(text: str) -> str:
    """Remove the numbers of cells from a text, so that places can be compared. A cell gets a new number each time it runs."""
    return re.sub(r"\bcell \[\d+\], line ", "cell, line ", text)


def file_for_warnings(file: str) -> str:
    """Return the file name to pass to `warnings.warn_explicit`: the name of a cell, or else `file` itself."""
    cell = cell_name(file)
    if cell is None:
        return file
    # A warning quotes its line, which it looks up under this name. Without a time of change, linecache keeps the entry.
    lines = linecache.getlines(file)
    linecache.cache[cell] = (sum(map(len, lines)), None, lines, cell)
    return cell


def print_as_text(result: object, printer: Any, cycle: bool) -> None:
    """Let IPython show `str(result)`, and not a list of attributes. Write `_repr_pretty_ = print_as_text` in the body of a class.

    A base class would not do, because IPython prefers the `__repr__` that attrs gives to the class itself.
    """
    from bloompy.base.markup.size_limit import abridged  # Only notebooks need this import.

    printer.text("\n".join(abridged(str(result).split("\n"))))


def html_if_long(result: object) -> str | None:
    """Return `str(result)` in a box that scrolls, or None if the text is short. A class without HTML uses this as its `_repr_html_`."""
    from bloompy.base.markup import height_limit, html_markup, result_cards  # Only notebooks need these imports.

    lines = str(result).splitlines()
    return html_markup.framed(result_cards.text_block(lines)) if height_limit.is_too_high(lines) else None


def print_overview(result: Any, printer: Any, cycle: bool) -> None:
    """Let IPython show the text of `result._overview()`. Use it like `print_as_text`. An item of a list or dict keeps its short `repr`."""
    is_item = len(printer.stack) > 1
    printer.text(repr(result) if is_item else result._overview().text())

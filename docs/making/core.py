"""Builds the tables of `reference/core.md`, which link to each name's full entry and show the first paragraph of its docstring.

Each table comes from a mark, in which a line has a module and some of its names, in the order in which they should appear:

    <!-- core
    bloompy.sim: Simulation Simulation.add
    -->
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from pkgutil import resolve_name
from typing import TYPE_CHECKING

from docs.making.commands import plain

if TYPE_CHECKING:
    from sphinx.application import Sphinx

_MARK = re.compile(r"^<!-- core\n(.*?)\n-->$", re.MULTILINE | re.DOTALL)


def setup(app: Sphinx) -> None:
    """Replace the marks when Sphinx reads a page."""
    app.connect("source-read", _replace_marks)


def _replace_marks(app: Sphinx, page: str, source: list[str]) -> None:
    source[0] = _MARK.sub(_table, source[0])


def core_names(page: str) -> Iterator[tuple[str, str]]:
    """Yield the module and the name of each row on a page."""
    for mark in _MARK.findall(page):
        for line in mark.splitlines():
            module, names = line.split(": ")
            yield from ((module, name) for name in names.split())


def summary(module: str, name: str) -> str:
    """Return the first paragraph of a name's docstring, on one line."""
    docstring = inspect.getdoc(resolve_name(f"{module}:{name}")) or ""
    return " ".join(docstring.partition("\n\n")[0].split())


def _table(mark: re.Match[str]) -> str:
    rows = [f"| {{py:obj}}`{name} <{module}.{name}>` | {plain(summary(module, name))} |" for module, name in core_names(mark[0])]
    return "\n".join(["| name | description |", "|---|---|", *rows])

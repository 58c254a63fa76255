"""Tables of the names on a long page of the reference: a line for each, with a link to its full text further down."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any

from docs.making.commands import plain

if TYPE_CHECKING:
    from sphinx.application import Sphinx


_MARK = re.compile(r"^<!-- names (.*) -->$", re.MULTILINE)
_DIRECTIVE = re.compile(r"^\.\. auto\w+:: (\S+)$(?:\n   :exclude-members: (.*)$)?", re.MULTILINE)
_SENTENCE = re.compile(r"(?<=[^.][.?!])\s(?=[A-Z`(])")


def setup(app: Sphinx) -> None:
    """Put a table into the page for each mark, which names modules, classes and data of which the page has the full text."""
    app.connect("source-read", _tables)


def _tables(app: Sphinx, page: str, source: list[str]) -> None:
    if _MARK.search(source[0]):
        source[0] = with_tables(source[0])


def with_tables(page: str) -> str:
    """The page with a table in place of each mark."""
    entries = {name: list(_documented(name)) for name, _ in _DIRECTIVE.findall(page)}
    left_out = {f"{name}.{one}" for name, several in _DIRECTIVE.findall(page) for one in several.split(", ")}
    full = {id(value): name for several in entries.values() for name, value, _ in several if name not in left_out and callable(value)}

    def table(mark: re.Match[str]) -> str:
        rows = [row for name in mark[1].split() for row in entries[name]]
        return "\n".join(_table([row for row in rows if row[0] not in left_out or id(row[1]) in full], full))

    return _MARK.sub(table, page)


def marked(page: str) -> list[str]:
    """What the marks of a page name."""
    return [name for mark in _MARK.findall(page) for name in mark.split()]


def _table(rows: list[tuple[str, Any, str]], full: dict[int, str]) -> Iterator[str]:
    """Functions first, then classes, then data."""
    yield "| name | what it is for |\n|---|---|"
    for name, value, about in sorted(rows, key=lambda row: 0 if isinstance(row[1], FunctionType) else 1 if isinstance(row[1], type) else 2):
        yield f"| {{py:obj}}`{name.rpartition('.')[2]} <{full.get(id(value), name)}>` | {plain(_SENTENCE.split(about)[0])} |"


def _documented(name: str) -> Iterator[tuple[str, Any, str]]:
    """The names of a module that the page has, or the one name that is given: each with its value and docstring."""
    try:
        module = import_module(name)
    except ModuleNotFoundError:
        above, _, last = name.rpartition(".")
        module = import_module(above)
        yield name, getattr(module, last), _about(module, last)
        return
    for one in getattr(module, "__all__", None) or own_docstrings(module):
        if about := _about(module, one):
            yield f"{name}.{one}", getattr(module, one), about


def _about(module: ModuleType, name: str) -> str:
    """The first paragraph of what is said about a name in its module: "" for data of another module, which is shown there."""
    value = getattr(module, name)
    text = inspect.getdoc(value) if isinstance(value, type | FunctionType) else own_docstrings(module).get(name)
    return " ".join((text or "").partition("\n\n")[0].split())


@cache
def own_docstrings(module: ModuleType) -> dict[str, str]:
    """The public names that a module defines, in its order, with their docstrings."""
    found: dict[str, str] = {}
    body = ast.parse(inspect.getsource(module)).body
    for node, after in zip(body, [*body[1:], None], strict=True):
        match node, after:
            case ast.ClassDef() | ast.FunctionDef(), _:
                found[node.name] = ast.get_docstring(node) or ""
            case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                found[name] = text
            case ast.TypeAlias(name=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                found[name] = text
    return {name: text for name, text in found.items() if text and not name.startswith("_")}

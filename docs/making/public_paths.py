"""Some public modules only export what another module defines. The reference shows that module's texts under the public path."""

from __future__ import annotations

import ast
import inspect
import re
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sphinx.application import Sphinx

_PLACE_OF_CODE = re.compile(r"This module only exports\. The code is in `(.*?)(?:\.py|/)`")


def setup(app: Sphinx) -> None:
    """Fetch the docstrings of such modules and of their constants. Classes and functions bring their own."""
    app.connect("autodoc-process-docstring", _with_defined_text, priority=10)


def _with_defined_text(app: Sphinx, what: str, name: str, value: object, options: object, lines: list[str]) -> None:
    if isinstance(value, ModuleType) and defining(value) is not value:
        lines[:] = [*str(inspect.getdoc(defining(value))).splitlines(), ""]
    elif what == "data":
        module, _, constant = name.rpartition(".")
        if text := own_docstrings(defining(import_module(module))).get(constant):
            lines[:] = [*text.splitlines(), ""]


def defining(module: ModuleType) -> ModuleType:
    """Return the module that has the code of a public module. Usually, that is the module itself."""
    place = _PLACE_OF_CODE.search(module.__doc__ or "")
    return import_module(place[1].replace("/", ".")) if place else module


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
    return {name: text for name, text in found.items() if text and not name.startswith("_")}

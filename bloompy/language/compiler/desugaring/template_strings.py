"""Rewrites a t-string to the calls that build the same object.

    ```
    t"got {x.v!r:>5}"     Template("got ", Interpolation(x.v, "x.v", "r", f">5"))
    ```

A t-string holds the source text of each expression. As a constant, that text stays as written when the compiler replaces or renames names.
"""

from __future__ import annotations

import ast
from string.templatelib import Interpolation, Template

from bloompy.language.compiler.desugaring.templates import placed
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.rules import TEMPLATE_CLASS

_NO_CONVERSION = -1


def as_constructor_call(names: MethodNames, node: ast.TemplateStr | ast.Interpolation) -> ast.Call:
    """Return the call for a t-string, or for one of its fields, whose children are rewritten."""
    if isinstance(node, ast.TemplateStr):
        return _call(names, TEMPLATE_CLASS, Template, node.values, node)
    source = placed(ast.Constant(node.str), node)
    conversion = placed(ast.Constant(None if node.conversion == _NO_CONVERSION else chr(node.conversion)), node)
    format_spec = node.format_spec or placed(ast.Constant(""), node)
    return _call(names, "Interpolation", Interpolation, [node.value, source, conversion, format_spec], node)


def _call(names: MethodNames, name: str, cls: type, arguments: list[ast.expr], at: ast.expr) -> ast.Call:
    function = placed(ast.Name(names.name_for_value(name, cls), ast.Load()), at)
    return placed(ast.Call(function, arguments, []), at)

"""Refuses a t-string as a value of a table. A template equals only itself, so each evaluation of the rule would give another row."""

from __future__ import annotations

import re
import sys

from bloompy.errors import UnsupportedStatement
from bloompy.ir import nodes
from bloompy.lang.symbol_table import MethodNames

_CALL = r"_0\([\w, ]*\)"
_TUPLE = r"\([\w, ]*\)"


def check_keeps_no_template(names: MethodNames, target: nodes.Collection, select: nodes.Select) -> None:
    """Raise UnsupportedStatement if the head of a query builds a template for a table, alone or in a tuple."""
    template_class = getattr(sys.modules.get("string.templatelib"), "Template", None)
    if template_class is None or target.kind != "table":
        return
    values = list(select.head)
    for value in values:
        match value:
            case nodes.Python(form, items) if re.fullmatch(_TUPLE, form):
                values += items
            case nodes.Python(form, (nodes.Global(name), *_)) if re.fullmatch(_CALL, form) and names.object(name) is template_class:
                message = f"the table {target.name!r} cannot hold a t-string, because no two t-strings are equal"
                raise UnsupportedStatement(message, value.span, hint="store its `.values`, or a text that you render from it")

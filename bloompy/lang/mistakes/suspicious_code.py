"""Issues a `SyntaxWarning` for code in a rule that is valid, but probably not what its author meant."""

from __future__ import annotations

import ast
import warnings

from bloompy.base.notebook_cells import file_for_warnings
from bloompy.lang.symbol_table import MethodNames


def warn_at(names: MethodNames, node: ast.AST, message: str, hint: str) -> None:
    """Issue a `SyntaxWarning` that points at the node's line in the user's source, as Python's own warnings do.

    Args:
        names: the names of the method that contains the node.
        node: the suspicious code.
        message: what the code means as it is written.
        hint: what to write if that was not intended.
    """
    span = names.span(node)
    # Python keeps this registry in each module's globals, to avoid showing the same warning twice.
    registry = names.function.__globals__.setdefault("__warningregistry__", {})
    warnings.warn_explicit(
        names.as_written(f"{message}; {hint}"), SyntaxWarning, file_for_warnings(span.file), span.line, registry=registry
    )

"""Lets rules read a column whose name Python would spell differently, such as `µs`.

Python normalizes every identifier to NFKC, so the micro sign in `t.µs` reaches the compiler as the Greek letter mu. The text of a schema
is not normalized, and must not be, because stores and files know the column by the name that the user wrote.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping
from copy import deepcopy

from bloompy.language.ir.program import Collection
from bloompy.schema.columns import as_identifier


def declared_spellings(collections: Mapping[str, Collection]) -> dict[str, str]:
    """Return the columns that Python would spell differently, by Python's spelling."""
    columns = {name for collection in collections.values() for name in collection.schema.names if not name.isascii()}
    return {as_identifier(name): name for name in columns if as_identifier(name) not in columns}


def with_declared_spelling[N: ast.AST](syntax: N, spellings: Mapping[str, str]) -> N:
    """Return the syntax of a method, in which attributes and keywords are spelled like the columns in `declared_spellings`.

    An attribute that turns out not to be a column is unharmed, because the compiler passes it on as source, which Python normalizes again.
    """
    if not spellings:
        return syntax
    syntax = deepcopy(syntax)
    for node in ast.walk(syntax):
        # An attribute of `self` was declared in a class body, where Python has normalized its name too.
        if isinstance(node, ast.Attribute) and not (isinstance(node.value, ast.Name) and node.value.id == "self"):
            node.attr = spellings.get(node.attr, node.attr)
        elif isinstance(node, ast.keyword) and node.arg is not None:
            node.arg = spellings.get(node.arg, node.arg)
    return syntax

"""Tells whether an edit changes only functions and constants that rules look up while they run. IPython can patch those into place.

To run the file again would be right, too. But it would make new enums and records, which the rows of running programs do not fit.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Container, Iterable, Iterator, Sequence

from bloompy.language.compiler.source_lookup import quietly_parsed

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def nodes_run_on_import(node: ast.AST) -> Iterator[ast.AST]:
    """Walk a tree, but leave out docstrings, the bodies of functions, and the blocks for type checkers and for scripts."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return
    yield node
    skipped: list[ast.stmt] = []
    if isinstance(node, _FUNCTIONS) or (isinstance(node, ast.If) and _is_false_on_import(node.test)):
        skipped = node.body
    for child in ast.iter_child_nodes(node):
        if child not in skipped:
            yield from nodes_run_on_import(child)


def _is_false_on_import(condition: ast.expr) -> bool:
    return ast.unparse(condition) in ("TYPE_CHECKING", "typing.TYPE_CHECKING", "__name__ == '__main__'")


def names_used_on_import(trees: Sequence[ast.Module]) -> set[str]:
    """Return the names that these files may read or call while Python imports them. In doubt, a name counts."""
    nodes = [node for tree in trees for node in nodes_run_on_import(tree)]
    names = set(_names_in(nodes))
    uncalled = {node for node in nodes if isinstance(node, _FUNCTIONS)}
    while called := {function for function in uncalled if function.name in names or function.name.startswith("__")}:
        uncalled -= called
        for function in called:
            names.update([function.name], _names_in(ast.walk(function)))
    return names


def _names_in(nodes: Iterable[ast.AST]) -> Iterator[str]:
    for node in nodes:
        match node:
            case ast.Name(name, ast.Load()) | ast.Attribute(attr=name) | ast.alias(name, asname=str()):
                yield name
            case ast.Constant(str(text)):  # The text of a schema can name types and constants.
                yield from re.findall(r"\w+", text)


def is_patchable(old_text: str, new_text: str, used_names: Container[str], class_names: Container[str], *, is_imported: bool) -> bool:
    """Return whether all programs are the same after IPython's patch of a file as after a new import.

    Args:
        old_text, new_text: the file before and after the edit, or "" if that is not known.
        used_names: the result of `names_used_on_import`.
        class_names: the file's `Bloom` classes and their mixins.
        is_imported: whether another program file imports this one, and so may have copied its constants.
    """

    def fixed_parts(text: str) -> Iterator[object]:
        tree = quietly_parsed(text)
        lines = text.split("\n")
        for node in ast.walk(tree):
            if isinstance(node, ast.ClassDef) and node.name in class_names:
                yield node.lineno, lines[node.lineno - 1 : node.end_lineno]  # Explanations show line numbers and comments.
        for node in nodes_run_on_import(tree):
            if isinstance(node, _FUNCTIONS) and node.name not in used_names and not node.decorator_list:
                node.body = []
        for statement in tree.body:
            match statement:
                case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), value=ast.expr() as value):
                    is_literal = not any(isinstance(part, ast.Name) for part in ast.walk(value))
                    yield name if is_literal and name not in used_names and not is_imported else ast.dump(statement)
                case _:
                    yield ast.dump(statement)

    try:
        return bool(old_text and new_text) and list(fixed_parts(old_text)) == list(fixed_parts(new_text))
    except SyntaxError, ValueError:
        return False

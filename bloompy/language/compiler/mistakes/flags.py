"""Refuses `if self.flag`, if the only row of `flag` can hold False or None. That condition asks for a row, and not for its value."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator

from bloompy.errors import MisleadingRule
from bloompy.language.compiler.compiled_method import CompiledMethod
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import parsed


def flags_tested_for_rows(
    program: nodes.Program, method: CompiledMethod, rules: Iterable[nodes.Rule], checks_defaults: bool
) -> Iterator[MisleadingRule]:
    """Yield the errors for one method. `rules` are those that may write False or None."""
    for span, name in method.flag_tests.items():
        flag = program.by_name[name]
        has_flag_default = checks_defaults and flag.default is not None and isinstance(flag.default[0], bool | None)
        if has_flag_default or any(_may_be_off(rule.query.head[0]) for rule in rules if rule.head == name and rule.operator != "<-"):
            hint = f"write self.{name}.{flag.schema.names[0]} for the value, or `() in self.{name}` to test whether the row exists"
            yield MisleadingRule(f"self.{name} is true if it has a row, whatever its value", span, hint=hint)


def _may_be_off(value: nodes.Expression) -> bool:
    """Return whether an expression is visibly False, None, or the result of a test."""
    match value:
        case nodes.Const(constant):
            return constant is False or constant is None
        case nodes.Member() | nodes.Exists() | nodes.Python("not _0"):
            return True
        case nodes.Python("_0 if _1 else _2", (then, _, otherwise)):
            return _may_be_off(then) or _may_be_off(otherwise)
        case nodes.Python(template, parts):
            tree = parsed(template)
            return isinstance(tree, ast.Compare) or (isinstance(tree, ast.BoolOp) and _may_be_off(parts[-1]))
    return False

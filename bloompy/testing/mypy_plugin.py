"""A plugin that lets mypy check rules and operations as bloompy runs them. To use it, add these lines to `pyproject.toml`:

```toml
[tool.mypy]
plugins = ["bloompy.testing.mypy_plugin"]
```

To Python, `self.sold <+ (show, seat)` applies `+` to a tuple, which is an error. Before mypy looks at the methods of a `Bloom` class, the
plugin rewrites such statements into equivalent ones that it can check. Only mypy imports this module.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from mypy import nodes
from mypy.plugin import ClassDefContext, Plugin
from mypy.types import AnyType, TypeOfAny

_BLOOM = "bloompy.program.bloom.Bloom"
_OPERAND_TYPES = "bloompy.schema.operand_types"
_WRITTEN_OUT = (nodes.TupleExpr, nodes.ListExpr, nodes.SetExpr, nodes.GeneratorExpr, nodes.ListComprehension, nodes.SetComprehension)


class BloomPlugin(Plugin):
    """Rewrites the methods of each `Bloom` class."""

    def get_base_class_hook(self, fullname: str) -> Callable[[ClassDefContext], None] | None:
        """Return the hook for the subclasses of a class. mypy may call it several times for one class, so it is idempotent."""
        base = self.lookup_fully_qualified(fullname)
        is_program = base is not None and isinstance(base.node, nodes.TypeInfo) and base.node.has_base(_BLOOM)
        return self._rewrite_class if is_program else None

    def _rewrite_class(self, context: ClassDefContext) -> None:
        answered = set()
        for statement in _statements_in(context.cls.defs):
            match statement:
                case nodes.ExpressionStmt(expr=nodes.ComparisonExpr(operators=["<"]) as rule):
                    head, operand = rule.operands
                    if isinstance(operand, nodes.UnaryExpr):
                        self._rewrite_rule(rule, operand)
                    if isinstance(head, nodes.MemberExpr) and head.name == "reply" and isinstance(head.expr, nodes.MemberExpr):
                        answered.add(head.expr.name)
        for statement in context.cls.defs.body:
            if isinstance(statement, nodes.Decorator) and (statement.name in answered or _waits(statement)):
                # A rule answers the calls, so the body needs no `return`. mypy grants that to functions under `if TYPE_CHECKING`.
                statement.func.is_mypy_only = True

    def _rewrite_rule(self, rule: nodes.ComparisonExpr, operand: nodes.UnaryExpr) -> None:
        """Rewrite a statement with `<+`, `<+-`, `<-` or `<~`."""
        rows = operand.expr
        if operand.op == "+" and isinstance(rows, nodes.UnaryExpr) and rows.op == "-":
            rows = rows.expr
        is_deletion = operand.op == "-"
        if isinstance(rows, _WRITTEN_OUT) and not is_deletion:
            # These rows have all columns, which `<=` checks. A deletion may have just the key.
            rule.operators[0] = "<="
            rule.operands[1] = rows
            return
        function = self.lookup_fully_qualified(f"{_OPERAND_TYPES}.{'deleted' if is_deletion else 'added'}")
        # For bloompy's own classes, mypy may not have reached that function yet.
        callee = nodes.TempNode(function and function.type or AnyType(TypeOfAny.special_form), context=rows)
        rule.operands[1] = nodes.CallExpr(callee, [rows], [nodes.ARG_POS], [None])
        rule.operands[1].set_line(rows)


def _waits(method: nodes.Decorator) -> bool:
    """Return whether a method has a decorator with the argument `waits=True`."""
    return any(
        name == "waits" and isinstance(value, nodes.NameExpr) and value.name == "True"
        for decorator in method.original_decorators
        if isinstance(decorator, nodes.CallExpr)
        for name, value in zip(decorator.arg_names, decorator.args, strict=True)
    )


def _statements_in(*blocks: nodes.Block | None) -> Iterator[nodes.Statement]:
    """Yield all statements in some blocks, at any depth. mypy's own visitors are compiled, so a plugin can't subclass them."""
    for statement in (statement for block in blocks if block is not None for statement in block.body):
        yield statement
        match statement:
            case nodes.Decorator():
                yield from _statements_in(statement.func.body)
            case nodes.FuncDef():
                yield from _statements_in(statement.body)
            case nodes.IfStmt():
                yield from _statements_in(*statement.body, statement.else_body)
            case nodes.ForStmt():
                yield from _statements_in(statement.body, statement.else_body)
            case nodes.MatchStmt():
                yield from _statements_in(*statement.bodies)
            case nodes.TryStmt():
                yield from _statements_in(statement.body, *statement.handlers, statement.else_body, statement.finally_body)


def plugin(version: str) -> type[Plugin]:
    """Return the plugin. mypy calls this function."""
    return BloomPlugin

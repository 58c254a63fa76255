"""Builds the errors for Python statements that are not valid in a rule method, each with a hint on what to write instead.

`statement_error` is the entry point. Most statements, such as `while` loops, have a fixed message in `_STATEMENTS`.
Others are near misses, such as `self.c += rows`. `_ERROR_BUILDERS` maps each of those to a function that inspects the syntax.
"""

from __future__ import annotations

import ast
from collections.abc import Callable
from typing import Any

from bloompy.base.human_readable_text import closest, did_you_mean
from bloompy.errors import RuleError, UnsupportedStatement
from bloompy.language.compiler import singleton_columns
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.compiler.syntax.statement_operators import parse_statement, statement_hint, usable_operators

_GENERAL_HINT = "write self.collection <= query, with one of the operators <= <+ <- <+- <~"
_CHOOSE_HINT = "choose one row: x = min((x for x in self.collection if …), key=lambda x: x.column)"
_NEW_ROW_HINT = "to change a row x, write self.table <+- row(x, column=value); build a dict or list in a helper method"
_RETURN_HINT = "rules do not return values: write self.collection <= query"

# For each kind of statement: its description in the error message, and a hint.
_STATEMENTS: dict[type[ast.AST], tuple[str, str]] = {
    ast.For: ("a for loop with an else", "to run lines if the loop has no rows, put them under `if not self.collection:`"),
    ast.AsyncFor: ("an async for", "remove `async`, because rules cannot await anything"),
    ast.Break: ("a break", f"rows have no order, so {_CHOOSE_HINT}"),
    ast.While: ("a while loop", "write a recursive rule, which runs until nothing changes, or move the loop into a helper method"),
    ast.With: ("a with statement", "rules only derive rows: do this outside, and .insert(…) the result"),
    ast.AsyncWith: ("a with statement", "rules only derive rows: do this outside, and .insert(…) the result"),
    ast.Try: ("a try statement", "put it into a function of the module, and call that in the query"),
    ast.TryStar: ("a try statement", "put it into a function of the module, and call that in the query"),
    ast.Raise: ("a raise", "write `raise SomeError(…)`, without `from`, in a @rule or @invariant method"),
    ast.Assert: ("an assert", "move it to a @rule or @invariant method"),
    ast.FunctionDef: ("a function inside a rule method", "define it in the module, or as a helper method of the class"),
    ast.AsyncFunctionDef: ("a function inside a rule method", "define it in the module, or as a helper method of the class"),
    ast.ClassDef: ("a class inside a rule method", "define it in the module"),
    ast.Import: ("an import", "import at the top of the module"),
    ast.ImportFrom: ("an import", "import at the top of the module"),
    ast.Global: ("a global statement", "leave it out: rules can read the names of the module"),
    ast.Nonlocal: ("a nonlocal statement", "leave it out: rules can read the names of enclosing functions"),
    ast.Delete: ("a del statement", "to delete rows, write self.table <- query"),
    ast.Yield: ("a yield", _RETURN_HINT),
    ast.YieldFrom: ("a yield", _RETURN_HINT),
    ast.Await: ("an await", "rules cannot wait: read messages as rows of a channel"),
}


def statement_error(names: MethodNames, node: ast.stmt | ast.expr) -> RuleError:
    """Return the error for a statement that is not a Bloom statement. The caller raises it."""
    node = node.value if isinstance(node, ast.Expr) else node
    build_error = _ERROR_BUILDERS.get(type(node))
    if build_error is not None:
        return build_error(names, node)
    if isinstance(node, ast.Delete) and names.collection(table := _container_of(node.targets[0])) is not None:
        return UnsupportedStatement("a del statement is not a Bloom statement", names.span(node), hint=statement_hint(names, table, "<-"))
    description, hint = _STATEMENTS.get(type(node), ("this", _GENERAL_HINT))
    return UnsupportedStatement(f"{description} is not a Bloom statement", names.span(node), hint=hint)


def _container_of(target: ast.expr) -> ast.expr:
    """Return `self.c` for `self.c[k]`, and any other expression as it is."""
    return target.value if isinstance(target, ast.Subscript) else target


def _is_statement(names: MethodNames, node: ast.AST) -> bool:
    """Return whether the node looks like a Bloom statement, such as `self.c <= query`. It may be part of a larger expression."""
    return isinstance(node, ast.Compare) and names.path(node.left) is not None and isinstance(node.ops[0], ast.LtE | ast.Lt)


def assigned_twice_error(names: MethodNames, name: str, at: ast.AST) -> UnsupportedStatement:
    """Return the error for a name that must be new, such as the variable of a loop."""
    hint = "rename the second variable"
    return UnsupportedStatement(f"{name!r} is assigned twice", names.span(at), hint=hint)


def _return(names: MethodNames, node: ast.Return) -> UnsupportedStatement:
    """Return the error for a `return` with a value, or in a loop."""
    if node.value is not None and names.active_calls:
        message = f"a rule calls {names.active_calls[-1].function.__name__} as a statement, so it cannot return a value"
        return UnsupportedStatement(message, names.span(node), hint="use the value in a statement, or compute it in a helper of its own")
    if node.value is not None:
        return UnsupportedStatement("a return is not a Bloom statement", names.span(node), hint=_RETURN_HINT)
    hint = f"write `continue` to skip this row, or {_CHOOSE_HINT}"
    return UnsupportedStatement("a loop cannot return, because rows have no order", names.span(node), hint=hint)


def _assignment(names: MethodNames, node: ast.Assign | ast.AnnAssign) -> UnsupportedStatement:
    """Return the error for an assignment to something other than names, such as `self.c = rows` or `self.c[k] = v`."""
    targets = node.targets if isinstance(node, ast.Assign) else [node.target]
    target = next((target for target in targets if not isinstance(target, ast.Name)), targets[0])
    hint = _upsert_hint(names, target, node.value or ast.Constant(...)) or _NEW_ROW_HINT
    if names.path(target) is not None:
        hint = statement_hint(names, target, "<=")
        if "<+-" in usable_operators(names, target):
            hint += ", or <+- to replace rows at the next tick"
    return UnsupportedStatement(f"rules cannot assign to {ast.unparse(target)}", names.span(node), hint=hint)


def _upsert_hint(names: MethodNames, target: ast.expr, value: ast.expr) -> str | None:
    """Return the hint for giving a value to `self.c[k]`, `self.c[k].v` or `self.c.v`. Return None for any other target."""
    row = target.value if isinstance(target, ast.Attribute) else target
    source = _container_of(row)
    table = names.collection(source)
    if table is None:
        return None
    if "<+-" not in usable_operators(names, source):
        return statement_hint(names, source, "<=")
    key = getattr(row.slice, "elts", [row.slice]) if isinstance(row, ast.Subscript) else []
    if len(key) != len(table.schema.key_indexes):
        return statement_hint(names, source, "<+-")
    if isinstance(target, ast.Attribute) and table.schema.width > len(key) + 1:
        new_row = f"row({ast.unparse(row)}{'' if key else '[()]'}, {target.attr}={ast.unparse(value)})"
    else:
        values = getattr(value, "elts", [value]) if table.schema.width > len(key) + 1 else [value]
        new_row = ast.unparse(ast.Tuple([*key, *values], ast.Load()))
    return f"write {ast.unparse(source)} <+- {new_row}, which replaces the row at the next tick"


def _augmented_assignment(names: MethodNames, node: ast.AugAssign) -> UnsupportedStatement:
    """Return the error for an augmented assignment, such as `self.c += rows`."""
    target_text = ast.unparse(node.target)
    hint = _upsert_hint(names, node.target, ast.BinOp(node.target, node.op, node.value))
    if names.path(node.target) is not None:
        hint = statement_hint(names, node.target, "<-" if isinstance(node.op, ast.Sub) else "<=")
    hint = hint or _NEW_ROW_HINT
    return UnsupportedStatement(f"rules cannot change {target_text} in place", names.span(node), hint=hint)


def _comparison(names: MethodNames, node: ast.Compare) -> UnsupportedStatement:
    """Return the error for a comparison that is not a Bloom operator, such as `self.c == rows` or `self.c < rows`."""
    if len(node.ops) > 1:
        return _chain(names, node)
    # To get the text of the operator, we unparse `0 == 0` and cut off both zeros.
    symbol = ast.unparse(ast.Compare(ast.Constant(0), node.ops, [ast.Constant(0)]))[2:-2]
    hint = _GENERAL_HINT if names.path(node.left) is None else statement_hint(names, node.left, "<=")
    return UnsupportedStatement(f"{symbol} is not a Bloom operator", names.span(node), hint=hint)


def _chain(names: MethodNames, node: ast.Compare) -> UnsupportedStatement:
    """Return the error for a chain of comparisons, such as `self.a <= self.b <= rows`."""
    second = node.comparators[1]
    operator = node.ops[1]
    if isinstance(operator, ast.LtE | ast.Lt) and names.path(node.comparators[0]) is not None:
        hint = "write two statements, one for each collection on the left"
    elif isinstance(operator, ast.Eq | ast.NotEq | ast.Is | ast.IsNot | ast.In | ast.NotIn):
        hint = (
            "move a condition into the query, as in (… for row in self.other if condition), "
            "or put parentheses around a comparison that you use as a value"
        )
    else:
        hint = "put parentheses around a comparison that you use as a value"
    return UnsupportedStatement("a chain of comparisons is not a Bloom statement", names.span(second), hint=hint)


def _conditional(names: MethodNames, node: ast.IfExp) -> UnsupportedStatement:
    """Return the error for a conditional expression, such as `self.a <= b if p else c`."""
    if _is_statement(names, node.body) or _is_statement(names, node.orelse):
        hint = "Python parses this as `(self.a <= b) if p else c`, so write `self.a <= (b if p else c)` or use an `if` block"
        return UnsupportedStatement("`if … else` cannot surround a statement", names.span(node.test), hint=hint)
    return UnsupportedStatement("a conditional expression is not a Bloom statement", names.span(node), hint=_GENERAL_HINT)


def _boolean(names: MethodNames, node: ast.BoolOp) -> UnsupportedStatement:
    """Return the error for `and` or `or` as a statement, such as `self.a <= b or c`."""
    word = "and" if isinstance(node.op, ast.And) else "or"
    if any(_is_statement(names, value) for value in node.values):
        hint = "write one statement for each" if word == "or" else "put the condition into the query: (… if condition)"
        return UnsupportedStatement(f"`{word}` cannot follow a statement", names.span(node.values[1]), hint=hint)
    return UnsupportedStatement(f"`{word}` is not a Bloom statement", names.span(node), hint=_GENERAL_HINT)


def _tuple(names: MethodNames, node: ast.Tuple) -> UnsupportedStatement:
    """Return the error for a tuple as a statement. The usual cause is a row without brackets, as in `self.c <= 1, 2`."""
    first = node.elts[0] if node.elts else node
    if isinstance(first, ast.Compare) and _is_statement(names, first):
        parsed = parse_statement(names, first) if len(first.ops) == 1 else None
        row = parsed.query if parsed is not None else first.comparators[0]
        has_several_rows = isinstance(row, ast.Tuple)
        hint = "write [(…), (…)]" if has_several_rows else "write (…, …)"
        return UnsupportedStatement(
            "the rows must be enclosed in brackets" if has_several_rows else "the row must be enclosed in parentheses",
            names.span(node),
            hint=hint,
        )
    return UnsupportedStatement("a tuple is not a Bloom statement", names.span(node), hint=_GENERAL_HINT)


def _call(names: MethodNames, node: ast.Call) -> UnsupportedStatement:
    """Return the error for a call as a statement, such as `self.c.insert(row)` or `print(x)`."""
    function = node.func
    if names.collection(function) is not None:
        return _bare_query(names, node)
    if isinstance(function, ast.Attribute) and names.path(function.value) in names.collections:
        name = closest(function.attr, singleton_columns.STAGING)
        text = ast.unparse(function.value)
        hint = singleton_columns.staging_hint(names, function.value, name) if name else statement_hint(names, function.value, "<=")
        if function.attr == "clear":
            hint = statement_hint(names, function.value, "<-", text)
        elif function.attr in ("remove", "discard", "pop"):
            hint = statement_hint(names, function.value, "<-")
        return UnsupportedStatement(f"rules cannot call {text}.{function.attr}", names.span(node), hint=hint)
    if isinstance(function, ast.Name) and function.id == "print":
        return UnsupportedStatement("rules cannot call print", names.span(node), hint="declare out = stdio(), and write self.out <~ query")
    hint = "rules have no side effects: fill an interface.output(…) here, and pass the function to its .on_insert(…) outside the rules"
    match function:
        case ast.Attribute(_, names.function.__name__ as name):
            hint = f"to keep the inherited rules, write super().{name}() as the first statement, outside all blocks; they always apply"
        case ast.Attribute(ast.Call(ast.Name("super")), name):
            hint = f"leave this line out: the class inherits {name}, and only a method that overrides {name} can call it"
        case ast.Attribute(ast.Name(names.self_name), name):
            if any(isinstance(vars(cls).get(name), RuleMethod) for cls in names.scope.classes):
                hint = f"{name} is a rule method, and applies without a call; to apply it only here, remove its decorator"
            elif name in names.scope.members:
                hint = f"a helper with statements must be a plain method: write `def {name}(self, …)` without a decorator"
            else:
                hint = did_you_mean(name, list(names.scope.methods), f"define {name} in this class, even if only with `pass`", "self.")
        case ast.Attribute(owner) if names.path(owner) in names.scope.modules:
            hint = "only a module's own rules can call its helpers: fill one of its inputs"
        case ast.Attribute(ast.Name(name), "append" | "add" | "extend" | "update"):
            hint = f"first give {name} a copy of its own, with list(…), set(…) or dict(…); or build {name} in a helper method"
        case ast.Attribute(ast.Name(name), "sort"):
            hint = f"write {name} = sorted({', '.join([name, *map(ast.unparse, node.keywords)])})"
    return UnsupportedStatement(f"a call of {ast.unparse(function)} is not a Bloom statement", names.span(node), hint=hint)


def _walrus(names: MethodNames, node: ast.NamedExpr) -> UnsupportedStatement:
    """Return the error for `(name := query)` as a statement."""
    return UnsupportedStatement(
        "an assignment expression is not a Bloom statement", names.span(node), hint=f"write {node.target.id} = query"
    )


def _bare_query(names: MethodNames, node: ast.expr) -> UnsupportedStatement:
    """Return the error for a bare query outside an `@invariant` method."""
    return UnsupportedStatement(
        "the result of this query is never used",
        names.span(node),
        hint="write self.collection <= query; a bare query is allowed only in an @invariant method",
    )


def _binary_operation(names: MethodNames, node: ast.BinOp) -> UnsupportedStatement:
    """Return the error for a binary operation as a statement, such as `self.c << rows`."""
    if isinstance(node.op, ast.LShift) and names.path(node.left) is not None:
        return UnsupportedStatement("<< is not a Bloom operator", names.span(node), hint=statement_hint(names, node.left, "<="))
    return UnsupportedStatement("an operation is not a Bloom statement", names.span(node), hint=_GENERAL_HINT)


def _bare_value(names: MethodNames, node: ast.expr) -> UnsupportedStatement:
    """Return the error for a bare constant, name or attribute as a statement."""
    if names.collection(node) is not None:
        return _bare_query(names, node)
    return UnsupportedStatement("a value is not a Bloom statement", names.span(node), hint=_GENERAL_HINT)


_ERROR_BUILDERS: dict[type[ast.AST], Callable[[MethodNames, Any], RuleError]] = {
    ast.Return: _return,
    ast.Assign: _assignment,
    ast.AnnAssign: _assignment,
    ast.AugAssign: _augmented_assignment,
    ast.Compare: _comparison,
    ast.IfExp: _conditional,
    ast.BoolOp: _boolean,
    ast.Tuple: _tuple,
    ast.Call: _call,
    ast.NamedExpr: _walrus,
    ast.GeneratorExp: _bare_query,
    ast.ListComp: _bare_query,
    ast.SetComp: _bare_query,
    ast.BinOp: _binary_operation,
    ast.Constant: _bare_value,
    ast.Name: _bare_value,
    ast.Attribute: _bare_value,
}

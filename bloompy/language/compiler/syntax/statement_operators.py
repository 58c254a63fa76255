"""Recognises the operator of a statement, and checks that the collection on the left accepts it.

Python has no operators `<+`, `<-`, `<+-` and `<~`. It parses `a <+ b` as `a < (+b)`, a comparison with a unary sign on the right.
We recover the operator by stripping those signs from the right side.
"""

from __future__ import annotations

import ast

from attrs import frozen

from bloompy.errors import IllegalOperator, RuleError, UnsupportedStatement
from bloompy.language.compiler.class_scope import TICK_VALUES
from bloompy.language.compiler.symbol_table import MethodNames, shown
from bloompy.language.ir.nodes import Collection, Operator

TAKES: dict[str, tuple[Operator, ...]] = {
    "table": ("<=", "<+", "<-", "<+-"),
    "scratch": ("<=", "<+"),
    "output": ("<=", "<+"),
    "input": ("<=", "<+"),
    "channel": ("<~",),
    "loopback": ("<~",),
    "stdio": ("<~",),
    "periodic": (),
    "expired": (),
    "temporary": (),
}
"""The operators that each kind of collection accepts, when it is on the left side of a statement."""

_NOT_IN_METHODS = {"bootstrap": ("<-", "<+-", "<~"), "migration": ("<~",), "invariant": ("<=", "<+", "<-", "<+-", "<~")}
"""The operators that some kinds of method cannot use."""

_READ_ONLY_HINTS = {
    "periodic": "its timer fills it, and rules can only read it",
    "expired": "it receives the rows that expire from its table, and rules can only read it",
    "temporary": "assign a temporary once: name = query; to fill it with several rules, declare a scratch",
}

_UNARY: dict[type[ast.AST], str] = {ast.UAdd: "+", ast.USub: "-", ast.Invert: "~"}
_OPERATORS: dict[str, Operator] = {"+": "<+", "-": "<-", "~": "<~", "+-": "<+-"}
_QUERIES = (ast.GeneratorExp, ast.ListComp, ast.SetComp, ast.List, ast.Set, ast.Tuple)


@frozen
class ParsedStatement:
    """The three parts of a statement `left operator query`. The query no longer has the signs that belong to the operator."""

    left: ast.expr
    operator: Operator
    query: ast.expr


def parse_statement(names: MethodNames, node: ast.Compare) -> ParsedStatement | None:
    """Parse a comparison with one operator as a statement. Return None if it is an ordinary comparison, such as `a == b` or `a < b`.

    The space after `<` does not matter, so a formatter may turn `a <+ b` into `a < +b`.

    Raises:
        UnsupportedStatement: the signs are not a Bloom operator, or are ambiguous.
    """
    right = node.comparators[0]
    if isinstance(node.ops[0], ast.LtE):
        _check_sign_after(names, node)
        return ParsedStatement(node.left, "<=", right)
    if not isinstance(node.ops[0], ast.Lt):
        return None
    signs, query = _strip_signs(right)
    operator = _OPERATORS.get(signs)
    if operator is None:
        if signs:
            raise UnsupportedStatement(f"<{signs} is not an operator", names.span(node), hint=_choices_hint(names, node.left))
        return None
    if operator == "<+-":
        _check_adjacent(names, node, right)
    return ParsedStatement(node.left, operator, query)


def check(names: MethodNames, left: ast.expr, operator: Operator, target: Collection) -> None:
    """Reject an operator that the target collection, or this kind of method, does not accept.

    Args:
        names: the names of the method.
        left: the syntax of the statement's left side, which gives errors their source position.
        operator: the statement's operator.
        target: the collection on the left side.

    Raises:
        IllegalOperator: the operator is not accepted. The hint says what to write instead.
    """
    if target.name == "dead_letter":
        raise IllegalOperator(
            "only the node itself can insert into dead_letter",
            names.span(left),
            hint="rules can read it, and copy its rows to a table of your own",
        )
    if operator not in _operators_of(target):
        kind = "lattice" if target.lattice else target.kind
        name = target.name if target.lattice else shown(target.name)
        raise IllegalOperator(f"the {kind} {name} does not accept {operator}", names.span(left), hint=_hint(names, operator, target))
    if operator not in accepted_operators(names, target):
        message = "a migration cannot send messages" if names.method_kind == "migration" else f"a bootstrap method cannot use {operator}"
        choices = " or ".join(accepted_operators(names, target))
        hint = f"write {choices}, or move the rule to a @rule method" if choices else "move the rule to a @rule method"
        raise IllegalOperator(message, names.span(left), hint=hint)


def _operators_of(target: Collection) -> tuple[Operator, ...]:
    """Return the operators that a collection accepts in a `@rule` method."""
    return ("<=", "<+") if target.lattice else TAKES[target.kind]


def accepted_operators(names: MethodNames, target: Collection) -> list[Operator]:
    """Return the operators that a collection accepts in this method."""
    return [operator for operator in _operators_of(target) if operator not in _NOT_IN_METHODS.get(names.method_kind, ())]


def _hint(names: MethodNames, operator: Operator, target: Collection) -> str:
    """Return the hint for an operator that a collection accepts in no method."""
    if target.kind in _READ_ONLY_HINTS:
        return _READ_ONLY_HINTS[target.kind]
    takes = " ".join(_operators_of(target))
    if target.lattice:
        return f"a lattice can only grow, so it accepts only {takes}; use a table for data that can shrink"
    article = "an" if target.kind in ("input", "output") else "a"
    hint = f"{article} {target.kind} accepts {takes}"
    if (accepted := accepted_operators(names, target)) != list(_operators_of(target)):
        hint = f"{article} {target.kind} accepts {' '.join(accepted)} here" if accepted else f"{hint}, but only in a @rule method"
    if operator == "<~":
        hint += "; only channels, loopbacks and stdio accept <~"
    elif operator in ("<-", "<+-"):
        hint += "; only a table keeps rows that can be deleted or replaced"
    return hint


def statement_hint(names: MethodNames, left: ast.expr, wanted: Operator, query: str = "query") -> str:
    """Return a hint for code that tries to change `left`: a statement that this method accepts, or the reason why there is none.

    Args:
        names: the names of the method.
        left: the syntax of what the code tries to change, such as `self.link`.
        wanted: the operator that says what the code has in mind. Any of them but `<-` may be replaced by one that adds rows, too.
        query: the right side of the statement.
    """
    text = ast.unparse(left)
    if names.method_kind == "invariant":
        return "an @invariant only checks rows: change them in a @rule method"
    try:
        target = names.fillable(left)
        accepted = accepted_operators(names, target)
        operator = wanted if wanted in accepted or wanted == "<-" else next(iter(accepted or _operators_of(target)), wanted)
        check(names, left, operator, target)
    except RuleError as error:
        if names.collection(left) is None and names.path(left) in (*names.scope.parameters, *names.scope.members, *TICK_VALUES):
            return f"{error.message}; keep a value that changes in a table"
        return f"{error.message}; {error.hint}"
    return f"write {text} {operator} {query}"


def _choices_hint(names: MethodNames, left: ast.expr) -> str:
    """Return the hint for a misspelled operator, which lists the operators that the left side accepts."""
    if len(operators := usable_operators(names, left)) > 1:
        return f"write one of {' '.join(operators)}"
    return statement_hint(names, left, "<=")


def usable_operators(names: MethodNames, left: ast.expr) -> list[Operator]:
    """Return the operators with which this method can begin a statement with `left`. It need not be a collection."""
    try:
        target = names.fillable(left)
    except RuleError:
        return []
    return [] if target.name == "dead_letter" else accepted_operators(names, target)


def _strip_signs(node: ast.expr) -> tuple[str, ast.expr]:
    """Split the signs of the operator off the right side. Return the signs ("+", "-", "~", "+-" or "") and the remaining expression."""
    if isinstance(node, ast.BinOp):
        # Unary operators bind tighter than `*` and `|`. So in `a <+ b * c`, the sign is attached to `b`, the leftmost operand.
        signs, left = _strip_signs(node.left)
        if not signs:
            return signs, node
        operation = ast.copy_location(ast.BinOp(left, node.op, node.right), node)
        return signs, _starting_at(left, operation)
    signs = ""
    # Take one sign. Only a "+" can be followed by a second sign, and that must be "-".
    while isinstance(node, ast.UnaryOp) and type(node.op) in _UNARY and len(signs) < 2 and (not signs or signs == "+"):
        if signs == "+" and not isinstance(node.op, ast.USub):
            break
        signs += _UNARY[type(node.op)]
        node = node.operand
    return signs, node


def _starting_at(left: ast.expr, node: ast.BinOp) -> ast.BinOp:
    """Make the operation's source range start at its left operand, so that the range excludes the stripped sign."""
    node.lineno = left.lineno
    node.col_offset = left.col_offset
    return node


def _check_adjacent(names: MethodNames, node: ast.Compare, right: ast.expr) -> None:
    """Reject `<+-` unless the two signs are adjacent.

    `a <+ (-1)` has the same syntax tree as `a <+- 1`, so only the source positions distinguish them.
    """
    leftmost = right
    while isinstance(leftmost, ast.BinOp):
        leftmost = leftmost.left
    assert isinstance(leftmost, ast.UnaryOp)
    plus = leftmost
    minus = leftmost.operand
    if (plus.lineno, plus.col_offset + 1) != (minus.lineno, minus.col_offset):
        hint = statement_hint(names, node.left, "<+", "[(-…,)] to insert the value")
        if "<+-" in usable_operators(names, node.left):
            hint += ", or <+- to replace a row"
        raise UnsupportedStatement(
            "`<+ -…` is ambiguous, because it could mean either <+- or <+ with a negative value",
            names.span(minus),
            hint=hint,
        )


def _check_sign_after(names: MethodNames, node: ast.Compare) -> None:
    """Reject a unary operator between `<=` and a query, as in `self.c <=+ query`. A negative value, as in `self.c <= -1`, passes."""
    right = node.comparators[0]
    if isinstance(right, ast.UnaryOp) and (isinstance(right.operand, _QUERIES) or names.collection(right.operand) is not None):
        sign = _UNARY.get(type(right.op), "not")
        raise UnsupportedStatement(f"<={sign} is not an operator", names.span(right), hint=_choices_hint(names, node.left))

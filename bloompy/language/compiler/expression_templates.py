"""Splits a plain Python expression into a template and its parts.

The template is the source text of the outermost operation, with the holes `_0`, `_1`, … in place of its operands.
The parts are these operands, compiled. So `f(x.a) + 1` becomes "_0 + _1", with the parts `f(x.a)` and `1`.
This way the intermediate representation needs only one node type, `Python`, for all of Python's own syntax.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from typing import Any

from bloompy.base.syntax_trees import all_nodes
from bloompy.errors import UnsupportedStatement
from bloompy.language.compiler.collection_conditions import tested_operands
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.ir.nodes import Condition, Expression, Python

_OPERATORS: dict[type[ast.AST], str] = {
    ast.Add: "+",
    ast.Sub: "-",
    ast.Mult: "*",
    ast.MatMult: "@",
    ast.Div: "/",
    ast.FloorDiv: "//",
    ast.Mod: "%",
    ast.Pow: "**",
    ast.LShift: "<<",
    ast.RShift: ">>",
    ast.BitOr: "|",
    ast.BitXor: "^",
    ast.BitAnd: "&",
    ast.Eq: "==",
    ast.NotEq: "!=",
    ast.Lt: "<",
    ast.LtE: "<=",
    ast.Gt: ">",
    ast.GtE: ">=",
    ast.Is: "is",
    ast.IsNot: "is not",
    ast.In: "in",
    ast.NotIn: "not in",
    ast.UAdd: "+",
    ast.USub: "-",
    ast.Invert: "~",
    ast.Not: "not ",
}
_HOLE = re.compile(r"_\d+")


def split(node: ast.expr, query: QueryBindings, function: Expression | None = None) -> tuple[str, tuple[Expression, ...]]:
    """Return the template of a Python expression, and the compiled parts that fill its holes.

    Args:
        node: the syntax of the expression.
        query: the query that contains the expression. It compiles the parts.
        function: for a call, the called function, if it has already been compiled. It becomes the part `_0`.
    """
    splitter = _TemplateSplitter(query)
    if function is not None:
        splitter.parts.append(function)
    return splitter.text(node), tuple(splitter.parts)


class _TemplateSplitter:
    """Builds the template of one expression, and collects its parts. Create it, then call `text` once.

    We format the common kinds of nodes with f-strings, because `ast.unparse` takes 50 µs. For the others, we build a syntax tree
    with holes, and unparse that.

    Attributes:
        query: compiles the parts. Inside a comprehension or lambda, it is replaced by a query that also knows the variables bound there.
        parts: the parts compiled so far. The hole `_i` stands for `parts[i]`.
    """

    def __init__(self, query: QueryBindings) -> None:
        self.query = query
        self.parts = list[Expression]()

    def part(self, node: ast.expr) -> str:
        """Compile the node as the next part, and return the name of its hole."""
        expression = self.query.read(node)
        self.parts.append(expression)
        return f"_{len(self.parts) - 1}"

    def guarded_part(self, node: ast.expr, *tests: Expression) -> str:
        """Compile a part that Python evaluates only if these tests are true."""
        outer_tests = self.query.passed_tests
        self.query.passed_tests += tests
        try:
            return self.part(node)
        finally:
            self.query.passed_tests = outer_tests

    def alternative(self, node: ast.expr, *tests: Expression) -> str:
        """Compile a part that Python evaluates only if these tests are false. Only the subqueries of an operation depend on that."""
        if not self.query.names.is_operation:
            return self.part(node)
        return self.guarded_part(node, *(Python("not _0", (test,), test.span) for test in tests))

    def item(self, node: ast.expr) -> str:
        """Return the hole for an item of a tuple, a list or an argument list. A starred item keeps its star: "*_0"."""
        return f"*{self.part(node.value)}" if isinstance(node, ast.Starred) else self.part(node)

    def text(self, node: ast.expr) -> str:
        """Return the template of the node. The order in which we call `part` determines the numbers of the holes."""
        match node:
            case ast.BinOp(left, operator, right):
                return f"{self.part(left)} {_OPERATORS[type(operator)]} {self.part(right)}"
            case ast.Compare(left, operators, comparators):
                pairs = zip(operators, comparators, strict=True)
                return self.part(left) + "".join(f" {_OPERATORS[type(operator)]} {self.part(right)}" for operator, right in pairs)
            case ast.BoolOp(ast.And(), values):
                return " and ".join([self.guarded_part(value, *self.parts) for value in values])
            case ast.BoolOp(_, values):
                return " or ".join([self.alternative(value, *self.parts) for value in values])
            case ast.UnaryOp(operator, operand):
                return f"{_OPERATORS[type(operator)]}{self.part(operand)}"
            case ast.Tuple([only]):
                return f"({self.item(only)},)"
            case ast.Tuple(elements):
                return f"({', '.join([self.item(item) for item in elements])})"
            case ast.List(elements):
                return f"[{', '.join([self.item(item) for item in elements])}]"
            case ast.Call(function, arguments, keywords):
                # If there is a part already, it is the function, which the caller of `split` has compiled.
                called = "_0" if self.parts else self.part(function)
                argument_texts = [self.item(item) for item in arguments]
                argument_texts += [
                    f"{keyword.arg}={self.part(keyword.value)}" if keyword.arg else f"**{self.part(keyword.value)}" for keyword in keywords
                ]
                return f"{called}({', '.join(argument_texts)})"
            case ast.IfExp(test, body, orelse) if self.query.names.is_rewritten:
                condition = self.query.read(test)
                self.guarded_part(body, condition)
                self.parts.append(condition)
                return f"_0 if _1 else {self.alternative(orelse, condition)}"
            case ast.IfExp(test, body, orelse):
                return f"{self.part(body)} if {self.part(test)} else {self.part(orelse)}"
            case ast.Subscript(value, ast.Slice() as piece):
                sequence, lower, upper = [
                    self.part(operand) if operand is not None else "" for operand in (value, piece.lower, piece.upper)
                ]
                step = f":{self.part(piece.step)}" if piece.step is not None else ""
                return f"{sequence}[{lower}:{upper}{step}]"
            case ast.Subscript(value, ast.Tuple() as index) if any(isinstance(element, ast.Slice) for element in index.elts):
                # A slice is not an expression by itself, so a tuple with a slice, as in `a[1:, 0]`, cannot become a part.
                return ast.unparse(ast.Subscript(self.hole(value), self.copy_with_holes(index), ast.Load()))
            case ast.Subscript(value, index) if not isinstance(index, ast.Tuple):
                return f"{self.part(value)}[{self.part(index)}]"
            case ast.Lambda():
                return ast.unparse(self.lambda_with_holes(node))
            case ast.GeneratorExp() | ast.ListComp() | ast.SetComp() | ast.DictComp():
                return ast.unparse(self.comprehension(node))
        return ast.unparse(self.copy_with_holes(node))

    def hole(self, node: ast.expr) -> ast.expr:
        """Compile the node as the next part, and return its hole as a syntax node. Stars, slices and f-strings stay in the template."""
        if isinstance(node, ast.Starred):
            return ast.Starred(self.hole(node.value), ast.Load())
        if isinstance(node, ast.JoinedStr | ast.FormattedValue | ast.Slice):
            copied: ast.expr = self.copy_with_holes(node)
            return copied
        return ast.Name(self.part(node), ast.Load())

    def copy_with_holes(self, node: Any) -> Any:
        """Return a copy of the node in which each child expression is replaced by a hole."""
        fields: dict[str, Any] = {}
        for name, value in ast.iter_fields(node):
            if isinstance(value, list):
                fields[name] = [self.child_with_holes(child, node) for child in value]
            else:
                fields[name] = self.child_with_holes(value, node)
        return type(node)(**fields)

    def child_with_holes(self, value: Any, node: ast.AST) -> Any:
        """Return the replacement for `value`, a child of `node`. An expression becomes a hole, but an f-string's literal text stays."""
        if isinstance(value, ast.Constant) and isinstance(node, ast.JoinedStr):
            return value
        if isinstance(value, ast.expr):
            return self.hole(value)
        return self.copy_with_holes(value) if isinstance(value, ast.AST) and not isinstance(value, ast.expr_context) else value

    def comprehension(self, node: ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp) -> ast.expr:
        """Return a comprehension over Python values, with holes for its expressions. Its `for` targets stay in the template."""
        outer = self.query
        generators = []
        for i, generator in enumerate(node.generators):
            # The iterable is compiled before this `for` binds its variables, and the conditions afterwards.
            source = ast.Name(self.part(generator.iter), ast.Load())
            self.query = self.query.in_comprehension(generator, self.parts[-1], [*self.bound_names(generator.target)])
            tests: list[ast.expr] = []
            for test in generator.ifs:
                outer.names.tested_for_truth.update(tested_operands(test))
                tests.append(ast.Name(self.part(test), ast.Load()))
                self.query.clauses_so_far.append(Condition(self.parts[-1], outer.span(test)))
            generators.append(ast.comprehension(generator.target, source, tests, generator.is_async))
            if generator.is_async:
                raise UnsupportedStatement(
                    "an asynchronous comprehension has no place in a rule", outer.span(node), hint=f"leave out the async of `for` {i + 1}"
                )
        try:
            if isinstance(node, ast.DictComp):
                return ast.DictComp(self.hole(node.key), self.hole(node.value), generators)
            return type(node)(self.hole(node.elt), generators)
        finally:
            self.query = outer

    def lambda_with_holes(self, node: ast.Lambda) -> ast.expr:
        """Return a lambda with holes for its body and its default values. Its parameters stay in the template."""
        signature = node.args
        parameters = [*signature.posonlyargs, *signature.args, *signature.kwonlyargs, *filter(None, (signature.vararg, signature.kwarg))]
        # The default values belong to the scope around the lambda, so we compile them before we bind the parameters.
        defaults = [self.hole(default) for default in signature.defaults]
        kw_defaults = [self.hole(default) if default is not None else None for default in signature.kw_defaults]
        arguments = ast.arguments(
            signature.posonlyargs, signature.args, signature.vararg, signature.kwonlyargs, kw_defaults, signature.kwarg, defaults
        )
        outer = self.query
        self.query = outer.nested("lambda", [self.checked_name(parameter.arg, parameter) for parameter in parameters])
        try:
            return ast.Lambda(arguments, self.hole(node.body))
        finally:
            self.query = outer

    def bound_names(self, target: ast.expr) -> Iterator[str]:
        """Yield the variables in the target of a `for`."""
        for node in all_nodes(target):
            if isinstance(node, ast.Name):
                yield self.checked_name(node.id, node)

    def checked_name(self, name: str, node: ast.AST) -> str:
        """Return the name of a variable, after checking that it does not look like a hole, such as `_0`."""
        if _HOLE.fullmatch(name):
            raise UnsupportedStatement(f"the name {name} is reserved for the compiler", self.query.span(node), hint="choose another name")
        return name

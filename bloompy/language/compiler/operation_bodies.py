"""Rewrites the body of an operation into the rule method for which it stands.

```
def book(self, seat: int) -> str:          for call in self.book:
                                               seat = call.seat
    if seat in self.sold:                      if seat in self.sold:
        return "sold"                              self.book.reply <~ (call.call, "sold")
                                                   continue
```
"""

from __future__ import annotations

import ast
from copy import deepcopy
from types import NoneType
from typing import Any

from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes, names_in
from bloompy.errors import DeclarationError, UnsupportedStatement
from bloompy.language.compiler.operations import Operation


def as_loop_over_calls(operation: Operation[..., Any], body: list[ast.stmt]) -> list[ast.stmt]:
    """Return the statements for the body of an operation. There are none if the body is empty, because other rules then answer."""
    if all(map(_does_nothing, body)):
        return []
    if operation.result.type is NoneType:
        _check_returns_nothing(operation, body)
    calls = f"{operation.function.__code__.co_varnames[0]}.{operation.__name__}"
    call = "call"
    while call in names_in(*body):
        call += "_"
    loop = _parsed(f"for {call} in {calls}: pass", body[0])
    loop.body = [_parsed(f"{column.name} = {call}.{column.name}", body[0]) for column in operation.arguments]
    loop.body += _Exits(calls, call, operation.span.file).visit(ast.Module(deepcopy(body))).body
    loop.end_lineno = body[-1].end_lineno
    loop.end_col_offset = body[-1].end_col_offset
    return [loop]


def open_end_of(operation: Operation[..., Any], body: list[ast.stmt]) -> Span | None:
    """Return a line after which an operation can end without `return` or `raise`. An empty body has none, because it is abstract."""
    last = None if all(map(_does_nothing, body)) else _open_end(body)
    return None if last is None else Span.of(last, operation.span.file)


def _open_end(body: list[ast.stmt]) -> ast.stmt | None:
    match last := body[-1]:
        case ast.Return() | ast.Raise() | ast.Assert(ast.Constant(False)):
            return None
        case ast.If(_, then, [_, *_] as otherwise):
            return _open_end(then) or _open_end(otherwise)
        case ast.Match(_, cases):
            # The cases may cover all values of the subject's type even without `case _`.
            return next(filter(None, (_open_end(case.body) for case in cases)), None)
    return last


def _check_returns_nothing(operation: Operation[..., Any], statements: list[ast.stmt]) -> None:
    for statement in statements:
        match statement:
            case ast.Return(None | ast.Constant(None)) | ast.FunctionDef():
                pass
            case ast.Return():
                message = f"{operation.__name__} returns a value, but is declared with `-> None`"
                raise DeclarationError(message, Span.of(statement, operation.span.file), hint="declare the type of its result")
            case ast.If() | ast.For():
                _check_returns_nothing(operation, [*statement.body, *statement.orelse])


def _does_nothing(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Pass) or (isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant))


def _parsed(text: str, at: ast.AST) -> Any:
    """Parse a statement, and give all its parts the position of another node."""
    [statement] = ast.parse(text).body
    for node in ast.walk(statement):
        ast.copy_location(node, at)
    return statement


class _Exits(ast.NodeTransformer):
    """Rewrites the statements that end a call. `calls` is the text of the operation's collection, and `call` names one of its rows."""

    def __init__(self, calls: str, call: str, file: str) -> None:
        self._file = file
        self._calls = calls
        self._call = call

    def visit_Return(self, node: ast.Return) -> list[ast.stmt]:
        reply = _parsed(f"{self._calls}.reply <~ ({self._call}.call, None)", node)
        if node.value is not None:
            reply.value.comparators[0].operand.elts[1] = node.value
        return [reply, ast.copy_location(ast.Continue(), node)]

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.stmt:
        return node

    def visit_For(self, node: ast.For) -> ast.AST:
        """Rewrite a search, which returns at its first match. Refuse any other loop with a `return`."""
        tests = []
        body = node.body
        while len(body) == 1 and isinstance(branch := body[0], ast.If) and not branch.orelse:
            tests.append(branch.test)
            body = branch.body
        if node.orelse or not isinstance(body[-1], ast.Return) or any(isinstance(part, ast.Continue) for part in all_nodes(*body)):
            self._check_has_no_return(node)
            return node
        target = ast.unparse(node.target)
        search = _parsed(f"if any(True for {target} in _): {target} = next(({target}) for {target} in _)", node)
        for generator in (search.test.args[0], search.body[0].value.args[0]):
            generator.generators[0].iter = deepcopy(node.iter)
            generator.generators[0].ifs = deepcopy(tests)
        search.body += self.visit(ast.Module(body)).body
        found: ast.If = search
        return found

    def _check_has_no_return(self, node: ast.AST) -> None:
        if isinstance(node, ast.Return):
            message = "a loop in an operation can return only if it does nothing but search, as in `for x in …: if …: return …`"
            hint = "write two loops: one with the other statements, and then one that searches"
            raise UnsupportedStatement(message, Span.of(node, self._file), hint=hint)
        if not isinstance(node, ast.FunctionDef):
            for child in ast.iter_child_nodes(node):
                self._check_has_no_return(child)

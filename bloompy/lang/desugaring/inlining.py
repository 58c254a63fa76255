"""Replaces a property, or a call of a helper method that reads the state, by one expression.

The helper may assign, branch, raise and return. It is also a real Python function, whose lines run in order. So unlike a rule method, it
may assign a name again.
"""

from __future__ import annotations

import ast
import inspect
from types import FunctionType
from typing import TYPE_CHECKING, Any

from bloompy.errors import ArityError, SourceNotAvailable, UnknownName, UnsupportedStatement
from bloompy.lang.borrowed_names import object_in
from bloompy.lang.desugaring.branches import branches_of
from bloompy.lang.desugaring.local_names import AFTER_LOOP, LocalNames, assigned_names, check_size, is_pattern, unpack
from bloompy.lang.desugaring.shapes import calls, has_star, holds_queries
from bloompy.lang.desugaring.templates import built, placed, query_of, tuple_of
from bloompy.lang.helper_methods import functions_of, is_property, state_read_by
from bloompy.lang.source_lookup import function_syntax
from bloompy.lang.symbol_table import AsVariable
from bloompy.lang.syntax_trees import all_nodes, changed, names_in, without_docstring

if TYPE_CHECKING:
    from bloompy.lang.desugaring.expressions import Rewriter


class Inliner:
    """Inlines the helpers of one rule method. Its methods get nodes with rewritten children, and return None if there is no helper."""

    def __init__(self, rewriter: Rewriter) -> None:
        self._rewriter = rewriter
        self._names = rewriter.names
        self._active: list[FunctionType] = []  # the helpers that are being inlined, the outermost first

    def attribute(self, node: ast.Attribute, local: LocalNames) -> ast.expr | None:
        """Inline `self.name` or `super().name`, if it is a property."""
        member = self._member(node, local)
        if not is_property(member) or not self._must_inline(member, node, is_wanted=True):
            return None
        return self._inlined(functions_of(member)[0], [self._self(node)], [], node)

    def call(self, node: ast.Call, local: LocalNames) -> ast.expr | None:
        """Inline `self.name(…)`, `super().name(…)` or `Base.name(self, …)`. Also turn an argument `key=self.name` into a lambda."""
        names = self._names
        node.args = [self._as_lambda(argument, local) for argument in node.args]
        for keyword in node.keywords:
            keyword.value = self._as_lambda(keyword.value, local)
        if isinstance(node.func, ast.Attribute) and (member := self._member(node.func, local)) is not None:
            gets_rows = any(holds_queries(names, argument) for argument in (*node.args, *(keyword.value for keyword in node.keywords)))
            if is_property(member) or not self._must_inline(member, node.func, is_wanted=gets_rows):
                return None
            return self._inlined(member, [self._self(node), *node.args], node.keywords, node)
        match node.args:
            case [ast.Name(names.self_name), *_] if isinstance(function := names.object_of(node.func), FunctionType):
                if (obstacle := _obstacle(function, function.__name__)) is None:
                    return self._inlined(function, node.args, node.keywords, node)
                if isinstance(node.func, ast.Attribute):
                    raise self._refusal(function, obstacle, f"{function.__name__} gets `self`", node)
        return None

    def _self(self, at: ast.AST) -> ast.Name:
        return placed(ast.Name(self._names.self_name, ast.Load()), at)

    def _member(self, node: ast.Attribute, local: LocalNames) -> Any:
        """Return the attribute of the class that `self.name` or `super().name` means, or None."""
        names = self._names
        if not (isinstance(node.value, ast.Call) and calls(names, node.value, super)):
            return names.scope.members.get(names.path(node) or "")
        function = local.helper or names.function
        owner = names.object_of(node.value.args[0]) if node.value.args else object_in(function, "__class__")
        inherited = names.scope.definitions_of(node.attr, after=owner)
        if not inherited or not functions_of(inherited[0]):
            message = f"no base class has a helper method or property {node.attr!r}"
            raise UnknownName(message, names.span(node), hint=f"write self.{node.attr}, or the name of the base class in place of super()")
        return inherited[0]

    def _must_inline(self, member: Any, at: ast.Attribute, is_wanted: bool) -> bool:
        """Decide between inlining and calling. With `is_wanted`, we also inline a member that reads no state, if we can.

        Raises:
            UnsupportedStatement: neither is possible.
        """
        names = self._names
        is_inherited = names.path(at) is None
        if not functions_of(member) or not (is_wanted or is_inherited or state_read_by(names.scope, member)):
            return False
        obstacle = _obstacle(member, at.attr)
        if obstacle is None:
            names.members.add(at.attr)
            names.inlined.add(at.attr)
            return True
        if is_inherited:
            raise self._refusal(member, obstacle, f"a rule reaches {at.attr} through super()", at)
        if state := state_read_by(names.scope, member, is_certain=True):
            raise self._refusal(member, obstacle, f"{at.attr} reads self.{state}", at)
        # The rules may never reach the branch that reads the state. If they do, the stand-in for `self` raises an error.
        return False

    def _refusal(self, member: Any, obstacle: ast.AST | str, cause: str, at: ast.AST) -> UnsupportedStatement:
        """Return the error for a helper that we must inline, but cannot."""
        hint = "move the rest into a plain function, and pass it values, such as self.me or sorted(self.collection)"
        if isinstance(obstacle, str):
            return UnsupportedStatement(f"{cause}, so it {obstacle}", self._names.span(at), hint=hint)
        if isinstance(obstacle, ast.For):
            hint = f"write a comprehension, such as sum(… for {ast.unparse(obstacle.target)} in {ast.unparse(obstacle.iter)}); or {hint}"
        span = self._names.span(self._names.adopted(obstacle, functions_of(member)[0]))
        return UnsupportedStatement(f"{cause}, so it can only assign names, branch, raise and return", span, hint=hint)

    def _as_lambda(self, node: ast.expr, local: LocalNames) -> ast.expr:
        """Turn a method that reads the state into a lambda. Return any other argument as it is."""
        member = self._member(node, local) if isinstance(node, ast.Attribute) else None
        if not isinstance(node, ast.Attribute) or not callable(member) or not self._must_inline(member, node, is_wanted=False):
            return node
        code = member.__code__
        required = max(code.co_argcount - len(member.__defaults__ or ()), min(code.co_argcount, 2))
        parameters = [self._names.fresh(name) for name in code.co_varnames[1:required]]
        arguments = [placed(ast.Name(name, AsVariable()), node) for name in parameters]
        signature = ast.arguments([], [placed(ast.arg(name), node) for name in parameters], None, [], [], None, [])
        self._rewriter.has_changed = True
        return placed(ast.Lambda(signature, self._inlined(member, [self._self(node), *arguments], [], node)), node)

    def _inlined(self, function: FunctionType, arguments: list[ast.expr], keywords: list[ast.keyword], at: ast.expr) -> ast.expr:
        names = self._names
        if function in self._active:
            hint = (
                "fill a scratch by a recursive rule, as in self.path <= ((l.src, p.dst) for l in self.link for p in self.path(src=l.dst))"
            )
            raise UnsupportedStatement(f"{function.__name__} reads the state, so it cannot call itself", names.span(at), hint=hint)
        body = without_docstring(names.adopted(function_syntax(function), function).body)
        local = LocalNames.at_start(names, body, function)
        for name, value in self._bound_arguments(function, arguments, keywords, at).items():
            local.define(name, value)
        self._active.append(function)
        try:
            return self._result(body, local, at)
        finally:
            self._active.pop()

    def _bound_arguments(
        self, function: FunctionType, arguments: list[ast.expr], keywords: list[ast.keyword], at: ast.expr
    ) -> dict[str, ast.expr]:
        """Return the expression for each parameter of a call."""
        names = self._names
        signature = inspect.signature(function)
        hint = f"write {function.__name__}({', '.join([*signature.parameters][1:])})"
        if has_star(arguments) or not all(keyword.arg for keyword in keywords):
            raise UnsupportedStatement(f"{function.__name__} reads the state, so a call of it cannot have a *", names.span(at), hint=hint)
        try:
            given = signature.bind(*arguments, **{str(keyword.arg): keyword.value for keyword in keywords}).arguments
        except TypeError as error:
            raise ArityError(f"this call does not fit {function.__name__}: {error}", names.span(at), hint=hint) from None
        values: dict[str, ast.expr] = {}
        for name, parameter in signature.parameters.items():
            if parameter.kind is parameter.VAR_POSITIONAL:
                values[name] = tuple_of(given.get(name, ()), at)
            elif parameter.kind is parameter.VAR_KEYWORD:
                extra = given.get(name, {})
                values[name] = placed(ast.Dict([placed(ast.Constant(key), at) for key in extra], [*extra.values()]), at)
            elif name in given:
                values[name] = given[name]
            elif type(parameter.default) in (type(None), bool, int, float, str, bytes):
                values[name] = placed(ast.Constant(parameter.default), at)
            else:
                values[name] = placed(ast.Name(names.name_for_value(f"default_{name}", parameter.default), ast.Load()), at)
        return values

    def _result(self, body: list[ast.stmt], local: LocalNames, at: ast.AST) -> ast.expr:
        """Return the expression for what these statements return. Their assignments change `local`."""
        rewriter = self._rewriter
        for i, statement in enumerate(body):
            match statement:
                case ast.Return(value):
                    return placed(ast.Constant(None), statement) if value is None else rewriter.value(value, local)
                case ast.Raise(ast.expr() as error):
                    return built(self._names, "raised(_0)", statement, rewriter.value(error, local))
                case ast.Assert(test, message):
                    holds = rewriter.condition(test, local)
                    text = placed(ast.Constant(ast.unparse(test)), test) if message is None else rewriter.value(message, local)
                    rest = self._result(body[i + 1 :], local, at)
                    return built(self._names, "_0 if _1 else raised(AssertionError(_2))", statement, rest, holds, text)
                case ast.Assign(targets, right_side):
                    self._assign(targets, right_side, local)
                case ast.AnnAssign(target, _, ast.expr() as right_side):
                    self._assign([target], right_side, local)
                case ast.AugAssign(target, operator, operand):
                    self._assign([target], placed(ast.BinOp(changed(target, ctx=ast.Load()), operator, operand), statement), local)
                case ast.For(target, source, [ast.If(test, [answer])]):
                    inner = local.copy()
                    loops = rewriter.loop(target, rewriter.value(source, local), inner)
                    hits = query_of(placed(ast.Constant(True), test), [*loops, rewriter.condition(test, inner)], statement)
                    local.meanings |= dict.fromkeys(assigned_names(statement), AFTER_LOOP)
                    if_hit = self._result([answer], local, at)
                    return built(self._names, "_0 if any(_1) else _2", statement, if_hit, hits, self._result(body[i + 1 :], local, at))
                case ast.If() | ast.Match():
                    if any(isinstance(node, ast.Return | ast.Raise | ast.Assert) for node in all_nodes(statement)):
                        return self._result_of_branches(statement, body[i + 1 :], local, at)
                    self._assign_in_branches(statement, local)
        return placed(ast.Constant(None), at)

    def _assign(self, targets: list[ast.expr], right_side: ast.expr, local: LocalNames) -> None:
        value = self._rewriter.value(right_side, local)
        for target in targets:
            for name, part in unpack(self._names, target, value):
                local.define(name, part)

    def _assign_in_branches(self, statement: ast.If | ast.Match, local: LocalNames) -> None:
        for test, inner, body in reversed(branches_of(self._rewriter, statement, local)):
            self._result(body, inner, statement)
            if test is None:
                local.meanings = inner.meanings
            else:
                local.join(test, inner, local.copy())

    def _result_of_branches(self, statement: ast.If | ast.Match, rest: list[ast.stmt], local: LocalNames, at: ast.AST) -> ast.expr:
        """Return `a if … else b`. A branch that does not return goes on with the statements in `rest`."""
        *earlier, last = branches_of(self._rewriter, statement, local)
        result = self._result([*last.body, *rest], last.local, at)
        for test, inner, body in reversed(earlier):
            assert test is not None
            result = placed(ast.IfExp(test, self._result([*body, *rest], inner, at), result), statement)
        check_size(self._names, result, self._active[-1].__name__)
        return result


def _obstacle(member: Any, name: str) -> ast.AST | str | None:
    """Return why we cannot inline a member: one of its statements, or the end of a sentence. Return None if we can."""
    function, *wrapped = functions_of(member)
    if wrapped or function is not (member.fget if isinstance(member, property) else member):
        return "cannot have a decorator other than @property"
    try:
        syntax = function_syntax(function)
    except SourceNotAvailable:
        return f"needs its source, which does not match or cannot be found; in a file of tests, {name} cannot have an `assert`"
    if isinstance(syntax, ast.AsyncFunctionDef):
        return "cannot be async"
    return next((node for node in all_nodes(*syntax.body) if isinstance(node, ast.stmt) and not _is_allowed(node)), None)


def _is_allowed(statement: ast.stmt) -> bool:
    """Return whether `Inliner._result` knows this statement."""
    match statement:
        case ast.Assign(targets):
            return all(map(is_pattern, targets))
        case ast.AnnAssign(target) | ast.AugAssign(target):
            return isinstance(target, ast.Name)
        case ast.For(_, _, [ast.If(_, [ast.Return() as answer], [])], []):
            # This loop searches. If its answer is the same for each hit, the order of the rows makes no difference.
            return names_in(answer).isdisjoint(assigned_names(statement))
        case ast.Raise(ast.expr(), None) | ast.Expr(ast.Constant()):
            return True
    return isinstance(statement, ast.Return | ast.If | ast.Match | ast.Assert | ast.Pass)

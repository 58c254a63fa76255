"""Replaces a property, or a call of a helper method that reads the state, by one expression.

That works if the helper only assigns, branches, raises and returns. Any other helper runs as Python, on a snapshot of the state.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterable
from functools import partial
from types import FunctionType
from typing import TYPE_CHECKING, Any

from bloompy.base.signatures import signature_of
from bloompy.base.syntax_trees import all_nodes, changed, without_docstring
from bloompy.errors import ArityError, SourceNotAvailable, UnknownName, UnsupportedStatement
from bloompy.language.compiler.borrowed_names import object_in
from bloompy.language.compiler.desugaring.branches import branches_of
from bloompy.language.compiler.desugaring.evaluations import evaluation_of_all
from bloompy.language.compiler.desugaring.local_names import (
    AFTER_LOOP,
    NOT_YET,
    ONLY_A_TYPE,
    LocalNames,
    assigned_names,
    check_size,
    is_pattern,
    unpack,
)
from bloompy.language.compiler.desugaring.row_idioms import in_each_branch
from bloompy.language.compiler.desugaring.shapes import calls, has_star, holds_queries, is_choice, is_row
from bloompy.language.compiler.desugaring.templates import built, opened, placed, query_of, tuple_of
from bloompy.language.compiler.helper_methods import (
    attributes_read_by,
    first_statement_of,
    functions_of,
    getter_of,
    is_property,
    makes_rows,
    returned_arguments,
    state_read_by,
)
from bloompy.language.compiler.mistakes.changed_values import lost_changes
from bloompy.language.compiler.source_lookup import function_syntax
from bloompy.language.compiler.subquery_variable_renaming import free_names
from bloompy.language.compiler.symbol_table import AsFunction, AsVariable
from bloompy.language.compiler.syntax.known_syntax import check_syntax_is_known
from bloompy.language.compiler.syntax.unpacking_comprehensions import without_unpacking

if TYPE_CHECKING:
    from bloompy.language.compiler.desugaring.expressions import Rewriter


class Inliner:
    """Inlines the helpers of one rule method. Its methods get nodes with rewritten children, and return None if there is no helper."""

    def __init__(self, rewriter: Rewriter) -> None:
        self._rewriter = rewriter
        self._names = rewriter.names
        self._active: list[FunctionType] = []  # the helpers that are being inlined, the outermost first

    def attribute(self, node: ast.Attribute, local: LocalNames) -> ast.expr | None:
        """Inline `self.name` or `super().name`, if it is a property."""
        member = self.member(node, local)
        return self._replaced(member, node, [], [], node, is_wanted=True) if is_property(member) else None

    def call(self, node: ast.Call, local: LocalNames) -> ast.expr | None:
        """Inline `self.name(…)`, `super().name(…)` or `Base.name(self, …)`. Also turn an argument `key=self.name` into a lambda."""
        names = self._names
        node.args = [self._as_lambda(argument, local) for argument in node.args]
        for keyword in node.keywords:
            keyword.value = self._as_lambda(keyword.value, local)
        if isinstance(node.func, ast.Attribute) and (member := self.member(node.func, local)) is not None:
            arguments = [*node.args, *(keyword.value for keyword in node.keywords)]
            # If the helper returns one of the rows that it gets, the compiler must learn which.
            returns_row = any(is_row(names, arguments[i]) or is_choice(names, arguments[i]) for i in returned_arguments(member, node))
            is_wanted = returns_row or any(holds_queries(names, argument) for argument in arguments)
            return None if is_property(member) else self._replaced(member, node.func, node.args, node.keywords, node, is_wanted)
        match node.args:
            case [ast.Name(names.self_name), *_] if isinstance(function := names.object_of(node.func), FunctionType):
                return self._inlined(function, node.args, node.keywords, node)
        return None

    def inner_function(self, function: ast.FunctionDef, local: LocalNames) -> ast.expr | None:
        """Return a lambda for a `def` in a rule method, or None if it has more than plain parameters and statements that we can inline."""
        signature = function.args
        if function.decorator_list or [*ast.iter_child_nodes(signature)] != signature.args or not _has_simple_body(function.body):
            return None
        inner = LocalNames(self._names, local.meanings | dict.fromkeys([function.name, *assigned_names(*function.body)], NOT_YET))
        inner.meanings |= {parameter.name: ONLY_A_TYPE for parameter in getattr(function, "type_params", ())}
        parameters = [placed(ast.arg(self._names.fresh(parameter.arg)), parameter) for parameter in signature.args]
        for written, parameter in zip(signature.args, parameters, strict=True):
            inner.define(written.arg, placed(ast.Name(parameter.arg, AsVariable()), written))
        local.read_later |= {
            name for line in function.body for name in free_names(line) if inner.meanings.get(name) is local.meanings.get(name)
        }
        return placed(ast.Lambda(changed(signature, args=parameters), self._result(function.body, inner, function)), function)

    def _self(self, at: ast.AST) -> ast.Name:
        return placed(ast.Name(self._names.self_name, ast.Load()), at)

    def member(self, node: ast.Attribute, local: LocalNames) -> Any:
        """Return the attribute of the class that `self.name` or `super().name` means, or None."""
        names = self._names
        if isinstance(node.ctx, AsFunction):
            return None
        if not (isinstance(node.value, ast.Call) and calls(names, node.value, super)):
            return names.scope.members.get(names.path(node) or "")
        function = local.helper or names.function
        owner = names.object_of(node.value.args[0]) if node.value.args else object_in(function, "__class__")
        inherited = names.scope.definitions_of(node.attr, after=owner)
        if not inherited or not functions_of(inherited[0]):
            message = f"no base class has a helper method or property {node.attr!r}"
            raise UnknownName(message, names.span(node), hint=f"write self.{node.attr}, or the name of the base class in place of super()")
        return inherited[0]

    def _replaced(
        self, member: Any, name: ast.Attribute, arguments: list[ast.expr], keywords: list[ast.keyword], at: ast.expr, is_wanted: bool
    ) -> ast.expr | None:
        """Return the expression for one use of a member, or None if a plain call will do. `is_wanted` inlines it even without state."""
        names = self._names
        is_inherited = names.path(name) is None
        state = state_read_by(names.scope, member)
        if not functions_of(member) or not (state or is_wanted or is_inherited or makes_rows(member)):
            return None
        self._check_has_no_statements(member, name.attr, at)
        function = member.fget if isinstance(member, property) else member
        if state == ["me"] and is_property(member):
            function = getter_of(member)  # The address never changes, so the cache of a property makes no difference.
        is_recursion = function in self._active
        try:
            result = self._inlined(function, [self._self(at), *arguments], keywords, at)
            used = [name.attr]
        except UnsupportedStatement:
            # If another helper has called this one in such a way, that helper gets the snapshot.
            if is_inherited or is_recursion or makes_rows(member):
                raise
            if not state:
                return None
            function = self._on_snapshot(function, name, state)
            result = placed(ast.Call(function, arguments, keywords), at)
            used = [name.attr, *(other for other in attributes_read_by(names.scope, member) if other in names.scope.members)]
        names.members.update(used)
        names.inlined.update(used)
        return result

    def _check_has_no_statements(self, member: Any, name: str, at: ast.expr) -> None:
        """Raise UnsupportedStatement if a helper whose value is needed has statements, or uses a helper that has."""
        scope = self._names.scope
        helpers = [(name, member), *((other, scope.members.get(other)) for other in attributes_read_by(scope, member))]
        for helper_name, helper in helpers:
            if first_statement_of(scope, helper) is not None:
                hint = f"write self.{helper_name}(…) in a line of its own, and compute any value in a helper without statements"
                raise UnsupportedStatement(
                    f"{helper_name} has statements, so it cannot be part of a value", self._names.span(at), hint=hint
                )

    def _on_snapshot(self, function: Any, name: ast.Attribute, state: list[str]) -> ast.expr:
        """Return the expression for a method whose `self` has these parts of the state."""
        names = self._names
        if not isinstance(function, FunctionType):
            message = f"{name.attr} reads self.{state[0]}, so it cannot be a {type(function).__name__}, which may keep old results"
            raise UnsupportedStatement(message, names.span(name), hint="write a plain `def` without a cache, or a @property")
        parts: list[ast.keyword] = []
        for part in state:
            value = built(names, f"_0.{part}", name, self._self(name))
            collection = names.collections.get(part)
            # In an invariant of the cluster, the rows have one more column than the declaration.
            if part in names.scope.modules or (collection and collection.schema != getattr(names.scope.classes[0], part).schema):
                message = f"{name.attr} reads self.{part} of a module or a cluster, so it can only assign names, branch, raise and return"
                raise UnsupportedStatement(message, names.span(name), hint="pass it the rows as an argument: sorted(self.collection)")
            if collection is not None:
                value = self._rewriter.noted_read(value, part)
                value = built(names, "_0.value", name, value) if collection.lattice else query_of(*opened(names, value), name, ast.SetComp)
            parts.append(placed(ast.keyword(part, value), name))
        return changed(built(names, "with_state(_0)", name, changed(name, ctx=AsFunction())), keywords=parts)

    def _as_lambda(self, node: ast.expr, local: LocalNames) -> ast.expr:
        """Turn a method that reads the state into a lambda. Return any other argument as it is."""
        member = self.member(node, local) if isinstance(node, ast.Attribute) else None
        if not isinstance(node, ast.Attribute) or not callable(member) or not state_read_by(self._names.scope, member):
            return node
        written = functions_of(member)[-1]
        code = written.__code__
        required = max(code.co_argcount - len(written.__defaults__ or ()), min(code.co_argcount, 2))
        parameters = [self._names.fresh(name) for name in code.co_varnames[1:required]]
        arguments = [placed(ast.Name(name, AsVariable()), node) for name in parameters]
        signature = ast.arguments([], [placed(ast.arg(name), node) for name in parameters], None, [], [], None, [])
        self._rewriter.has_changed = True
        body = self._replaced(member, node, [*arguments], [], node, is_wanted=True)
        assert body is not None
        return placed(ast.Lambda(signature, body), node)

    def _inlined(self, function: Any, arguments: list[ast.expr], keywords: list[ast.keyword], at: ast.expr) -> ast.expr:
        """Return what a call returns, as one expression. Raise UnsupportedStatement if there is no such expression."""
        names = self._names
        if function in self._active or not _is_simple(function):
            message = f"{names.text(at)[:60]} must become part of this rule, so it can only assign names, branch, raise and return"
            hint = "call it from a helper method of this class, as self.name(…), and let that return tuples in place of row(…)"
            raise UnsupportedStatement(message, names.span(at), hint=hint)
        body = self.body_of(function)
        local = LocalNames.at_start(names, body, function)
        values = self.bound_arguments(function, arguments, keywords, at)
        for name, value in values.items():
            local.define(name, value)
        self._active.append(function)
        try:
            result = self._result(body, local, at)
        finally:
            self._active.pop()
        test = self._evaluation_of(values.values())
        return result if test is None else self._after(test, result)

    def body_of(self, function: FunctionType) -> list[ast.stmt]:
        """Return the statements of a helper, ready to become part of the rule method."""
        body = without_docstring(self._names.adopted(function_syntax(function), function).body)
        check_syntax_is_known(self._names, body)
        return without_unpacking(self._names, body)

    def bound_arguments(
        self, function: FunctionType, arguments: list[ast.expr], keywords: list[ast.keyword], at: ast.expr
    ) -> dict[str, ast.expr]:
        """Return the expression for each parameter of a call."""
        names = self._names
        signature = signature_of(function)
        hint = f"write {function.__name__}({', '.join([*signature.parameters][1:])})"
        if has_star(arguments) or not all(keyword.arg for keyword in keywords):
            raise UnsupportedStatement(
                f"{function.__name__} becomes part of this rule, so a call of it cannot have a *", names.span(at), hint=hint
            )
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
                case _ if assignment := local.begin_assignment(statement):
                    if (evaluation := self._evaluation_of([self._assign(*assignment, local)])) is not None:
                        return self._after(evaluation, self._result(body[i + 1 :], local, at))
                case ast.For(target, source, [ast.If(test, [answer])]):
                    search = query_of(placed(ast.Constant(True), test), [ast.comprehension(target, source, [test], 0)], statement)
                    has_hit = in_each_branch(self._names, rewriter.value(search, local), partial(built, self._names, "any(_0)", statement))
                    local.meanings |= dict.fromkeys(assigned_names(statement), AFTER_LOOP)
                    if_hit = self._result([answer], local, at)
                    return built(self._names, "_0 if _1 else _2", statement, if_hit, has_hit, self._result(body[i + 1 :], local, at))
                case ast.If() | ast.Match():
                    # In an operation, an assignment in a branch may raise, too.
                    exits = ast.Return | ast.Raise | ast.Assert | (ast.Call | ast.Subscript if self._names.is_operation else ast.Raise)
                    if any(isinstance(node, exits) for node in all_nodes(statement)):
                        return self._result_of_branches(statement, body[i + 1 :], local, at)
                    self._assign_in_branches(statement, local)
        return placed(ast.Constant(None), at)

    def _assign(self, targets: list[ast.expr], right_side: ast.expr, local: LocalNames) -> ast.expr:
        value = self._rewriter.value(right_side, local)
        for target in targets:
            for name, part in unpack(self._names, target, value):
                local.define(name, part)
        return value

    def _evaluation_of(self, values: Iterable[ast.expr]) -> ast.expr | None:
        """Return the test by which an operation evaluates values that its helper may never use, or None if it needs none."""
        return evaluation_of_all(self._names, values) if self._names.is_operation else None

    def _after(self, test: ast.expr, result: ast.expr) -> ast.expr:
        """Return an expression that evaluates a test, and then a result. Both branches are alike, so that it keeps the result's shape."""
        return placed(ast.IfExp(test, result, result), result)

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
        check_size(self._names, result, self._active[-1].__name__ if self._active else "this function")
        return result


def _is_simple(function: Any) -> bool:
    """Return whether a function has no decorator, and only statements that we can inline."""
    if functions_of(function) != [function] or inspect.isgeneratorfunction(function) or inspect.iscoroutinefunction(function):
        return False
    try:
        return _has_simple_body(function_syntax(function).body)
    except SourceNotAvailable:
        return False


def _has_simple_body(body: list[ast.stmt]) -> bool:
    statements = [node for node in all_nodes(*body) if isinstance(node, ast.stmt)]
    return all(_is_allowed(node) or _is_only_for_annotations(node, body) for node in statements) and not any(lost_changes(body))


def _is_only_for_annotations(statement: ast.stmt, body: list[ast.stmt]) -> bool:
    """Return whether this is a `type` statement whose name the body never evaluates. `Inliner._result` can then skip it."""
    if not isinstance(statement, ast.TypeAlias):
        return False
    nodes = all_nodes(*body)
    annotations = [node.annotation for node in nodes if isinstance(node, ast.AnnAssign)]
    unevaluated = {*all_nodes(*annotations, *(node for node in nodes if isinstance(node, ast.TypeAlias)))}
    return all(node in unevaluated for node in nodes if isinstance(node, ast.Name) and node.id == statement.name.id)


def _is_allowed(statement: ast.stmt) -> bool:
    """Return whether `Inliner._result` knows this statement."""
    match statement:
        case ast.Assign(targets):
            return all(map(is_pattern, targets))
        case ast.AnnAssign(target) | ast.AugAssign(target):
            return isinstance(target, ast.Name)
        case ast.For(_, _, [ast.If(_, [ast.Return() as answer], [])], []):
            # This loop searches. If its answer is the same for each hit, the order of the rows makes no difference.
            return {*free_names(answer)}.isdisjoint(assigned_names(statement))
        case ast.Raise(ast.expr(), None) | ast.Expr(ast.Constant()):
            return True
    return isinstance(statement, ast.Return | ast.If | ast.Match | ast.Assert | ast.Pass)

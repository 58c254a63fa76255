"""`OperationFlattener`, which makes the body of an operation behave like Python where a rule method would not.

- Each line that may raise is evaluated where it stands, and becomes a condition of the lines below (`evaluations.py`).
- A call fails if its changes of one row would not add up as they do in Python (`clashing_changes.py`).
"""

from __future__ import annotations

import ast
from collections.abc import Callable
from copy import copy

from bloompy.base.syntax_trees import copied
from bloompy.errors import RuleError
from bloompy.language.compiler.desugaring.blocks import BlockFlattener
from bloompy.language.compiler.desugaring.branches import Branch
from bloompy.language.compiler.desugaring.clashing_changes import Accesses, Clash
from bloompy.language.compiler.desugaring.evaluations import Check, consumed, evaluation_of, evaluation_of_all, run_of
from bloompy.language.compiler.desugaring.helper_calls import HelperCall, has_return
from bloompy.language.compiler.desugaring.local_names import LocalNames
from bloompy.language.compiler.desugaring.paths import Assignment, Path, Test, clauses_of
from bloompy.language.compiler.desugaring.stale_reads import Line
from bloompy.language.compiler.desugaring.table_accesses import Change
from bloompy.language.compiler.desugaring.templates import built, negated, placed, query_of, tuple_of
from bloompy.language.compiler.helper_methods import is_only_a_check, nodes_of
from bloompy.language.compiler.statement_compiler import StatementCompiler


class OperationFlattener(BlockFlattener):
    """Compiles one operation, whose only statement is the loop over its calls.

    The rules of a loop run in no particular order. So we first *rehearse* each loop, which compiles nothing and only collects its checks.
    One test then makes all of these in Python's order, and the rules of the loop apply only after that test.
    """

    def __init__(self, compiler: StatementCompiler) -> None:
        super().__init__(compiler)
        self._accesses = Accesses(compiler.names)
        self._rehearsed: list[Check] | None = None  # the checks so far, during a rehearsal
        self._is_checked = False  # whether the path already has a test with all checks of the current statement

    # -- evaluating lines where they stand

    def _statement(self, statement: ast.stmt, local: LocalNames, path: Path) -> Path | None:
        match statement:
            case ast.Expr(ast.Call() as call) if self._is_only_a_check(call, local):
                value = self._rewriter.value(call, local)
                self._accept_rewriting(statement, path, value)
                return self._evaluating(statement, [value], path)
            case ast.For(orelse=[]) if path:
                return self._with_checks_first(statement, local, path, lambda names, start: self._loop(statement, names, start))
        return super()._statement(statement, local, path)

    def _is_only_a_check(self, call: ast.Call, local: LocalNames) -> bool:
        names = self._names
        own_self = (local.helper or names.function).__code__.co_varnames[0]
        if own_self in map(ast.unparse, call.args):
            return False  # The lines of `function(self, …)` take the place of the call.
        callee = self._rewriter.value(call.func, local)
        self._rewriter.begin()
        return is_only_a_check(names.scope, names.path(callee), names.object_of(callee))

    def _evaluating(self, statement: ast.stmt, values: list[ast.expr], path: Path) -> Path:
        values = [*map(consumed, values)] if isinstance(statement, ast.For) else values
        return self._checked(statement, evaluation_of_all(self._names, values), path)

    def _after(self, assignment: Assignment, path: Path) -> Path:
        return *path, assignment  # A missing row fails the call, so it can't cost a block only some of its statements.

    def _past_assertion(self, path: Path, conditions: list[ast.expr], is_raise: bool) -> Path:
        return *path, *map(Test, conditions)

    def _branches(self, statement: ast.stmt, branches: list[Branch], local: LocalNames, path: Path) -> Path | None:
        test = branches[0].test
        if test is not None and (self._rehearsed is not None or not _has_rules(branches)):
            # No rule may have this condition.
            path = self._evaluating(statement, [test], path)
        return super()._branches(statement, branches, local, path)

    def _call(self, statement: ast.stmt, call: HelperCall, path: Path) -> Path | None:
        path = self._evaluating(statement, [*call.arguments.values()], path)
        compile_call = super()._call
        if not has_return([node for node in nodes_of(call.function) if isinstance(node, ast.stmt)]):
            return compile_call(statement, call, path)
        # The conditions at the end of such a helper don't hold for the caller's next line, so that line needs a test of its own.
        return self._with_checks_first(statement, None, path, lambda _, start: compile_call(statement, call, start))

    def _checked(self, statement: ast.stmt, test: ast.expr | None, path: Path, is_evaluated: bool = False) -> Path:
        """Make a check, and return the path after it. `is_evaluated` says that a rule has the same expressions anyway."""
        if test is None or self._is_checked:
            return path
        if self._rehearsed is not None:
            self._rehearsed.append(Check(path, test))
            return path
        if not is_evaluated:
            self._compile_test(statement, negated(test), path)
        return *path, Test(test)

    def _with_checks_first(
        self, statement: ast.stmt, local: LocalNames | None, path: Path, compile_block: Callable[[LocalNames, Path], object]
    ) -> Path:
        """Compile a loop or a helper behind one test with all its checks, and return the path after it."""
        local = local or LocalNames(self._names, {})
        if self._is_checked or self._rehearsed is not None:
            compile_block(local, path)
            return path
        checks = [Check(check.path[len(path) :], check.test) for check in self._rehearse(compile_block, local.copy(), path)]
        test = run_of(self._names, checks) if checks else None
        if test is not None and not self._is_valid(statement, test, path):
            compile_block(local, path)  # Each line makes its own checks. If several rounds raise, any of them may then win.
            return path
        path = self._checked(statement, test, path)
        self._is_checked = True
        try:
            compile_block(local, path)
        finally:
            self._is_checked = False
        return path

    def _is_valid(self, statement: ast.stmt, test: ast.expr, path: Path) -> bool:
        """Return whether the compiler takes a test. Not every query can stand inside a Python comprehension."""
        refusal_count = len(self._names.refusals)
        try:
            self._compiler.try_query(copied(query_of(test, clauses_of(path), test)), statement)
        except RuleError:
            return False
        finally:
            del self._names.refusals[refusal_count:]
        return True

    def _rehearse(self, compile_block: Callable[[LocalNames, Path], object], local: LocalNames, path: Path) -> list[Check]:
        """Return the checks of a block. We drop its mistakes, because compiling it finds them again."""
        error_count = len(self.errors)
        refusal_count = len(self._names.refusals)
        changes = copy(self._changes), copy(self._changes_at_returns)
        checks = self._rehearsed = []
        try:
            compile_block(local, path)
        finally:
            self._rehearsed = None
            self._changes, self._changes_at_returns = changes
            del self.errors[error_count:], self._names.refusals[refusal_count:]
            self._rewriter.begin()
        return checks

    def _fail(self, statement: ast.Assert | ast.Raise, message: ast.expr | None, path: Path, *conditions: ast.expr) -> None:
        if self._rehearsed is not None:
            if isinstance(statement, ast.Raise) and message is not None:
                self._rehearsed.append(Check(path, message))
        elif self._is_checked and isinstance(statement, ast.Raise):
            self._accept_rewriting(statement, path, *filter(None, [message]))
        else:
            super()._fail(statement, message, path, *conditions)

    def _compile_test(self, statement: ast.stmt, test: ast.expr, path: Path) -> None:
        """Compile an invariant that only serves to evaluate a test, which is false unless it raises."""
        query = query_of(tuple_of([placed(ast.Constant(True), statement)], statement), [*clauses_of(path), test], statement)
        self._compiler.compile_invariant([copied(query)], statement)

    # -- changes

    def _note_line(self, line: Line) -> None:
        if self._rehearsed is None:
            self._accesses.note_line(line)

    def _compile_rule(self, statement: ast.stmt, change: Change, queries: list[ast.expr]) -> Path:
        path = change.path
        if self._rehearsed is None:
            super()._compile_rule(statement, change, queries)
            self._accesses.note_change(statement, change)
        if change.table.name.endswith(".reply"):
            return path  # No line follows.
        return self._checked(statement, evaluation_of(self._names, consumed(change.right_side)), path, is_evaluated=True)

    def run(self) -> None:
        super().run()
        self._names.immediate_inserts += self._accesses.immediate_inserts()
        if not self.errors:
            for clash in self._accesses.clashes():
                self._forbid(clash)

    def _forbid(self, clash: Clash) -> None:
        at = clash.statement
        texts = (placed(ast.Constant(text), at) for text in (clash.problem, clash.hint))
        self._compile_test(at, built(self._names, "forbidden(_0, _1, _2)", at, clash.test, *texts), clash.path)


def _has_rules(branches: list[Branch]) -> bool:
    """Return whether some branch certainly compiles to a rule, which then tests the first condition."""
    lines = (line for branch in branches for line in branch.body)
    return any(isinstance(line, ast.Raise) or (isinstance(line, ast.Expr) and isinstance(line.value, ast.Compare)) for line in lines)

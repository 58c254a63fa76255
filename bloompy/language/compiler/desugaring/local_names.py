"""`LocalNames`: what the names of a rule method or helper method stand for, at one place in its body."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import FunctionType

from attrs import define, evolve, field, frozen

from bloompy.base.syntax_trees import all_nodes, changed
from bloompy.errors import ArityError, UnsupportedStatement
from bloompy.language.compiler.borrowed_names import Function
from bloompy.language.compiler.desugaring.in_place_changes import changed_name, is_new_container, new_value
from bloompy.language.compiler.desugaring.query_lists import as_items
from bloompy.language.compiler.desugaring.shapes import direct_row, has_star, is_query, outcomes
from bloompy.language.compiler.desugaring.templates import built, placed
from bloompy.language.compiler.mistakes.statement_errors import assigned_twice_error
from bloompy.language.compiler.subquery_variable_renaming import free_names
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.compiler.syntax.statement_operators import statement_hint

MAX_NODES = 10_000
"""The greatest size of the expression that one name stands for. Each line such as `b = a + a` can double that size."""


@frozen
class Definition:
    """A name that has a value.

    Attributes:
        value: the rewritten expression.
        free_names: the variables and globals in the value. No variable around a use of the name may hide them.
        items: for a temporary from a generator of single values, that generator. `sum(name)` and `for x in name:` take these values.
        is_as_written: whether an assignment outside blocks has given it a value that needed no rewriting, apart from other such names.
    """

    value: ast.expr
    free_names: frozenset[str]
    items: ast.expr | None = None
    is_as_written: bool = False


@frozen
class Unset:
    """A local name that has no value here. The message follows the name in the error."""

    message: str
    hint: str


NOT_YET = Unset("is used before it is assigned", "assign it above the statements that use it")
ONLY_A_TYPE = Unset("is a type of this method, so only annotations can use it", "define the type in the module")
AFTER_LOOP = Unset(
    "has no value after its loop, because rows have no order",
    "move this line into the loop, or choose one row, as in `x = max(self.c, key=lambda x: x.column)`",
)
SOME_BRANCHES = Unset(
    "has a value only in some branches", "assign it in every branch, including `else:` or `case _:`, or move this line into a branch"
)
FAILED = Unset("has a mistake in its assignment", "correct that first")


class FollowUpError(Exception):
    """A statement uses a name whose assignment has a mistake. The user sees only the error of that assignment."""


@define
class LocalNames:
    """The local names at one place. Each block, comprehension and lambda works on a copy.

    Attributes:
        names: the names of the rule method that is being compiled.
        meanings: what each local name stands for.
        helper: the inlined function whose names these are, or None for the rule method.
        outside_loop: the names that had a value when the innermost `for` block began.
        read_later: the names in the assigned generators and lambdas. Python reads them only when it runs these.
    """

    names: MethodNames
    meanings: dict[str, Definition | Unset]
    helper: Function | None = None
    outside_loop: frozenset[str] = frozenset()
    read_later: set[str] = field(factory=set)

    @classmethod
    def at_start(cls, names: MethodNames, body: list[ast.stmt], helper: FunctionType | None = None) -> LocalNames:
        """Return the names at the start of a function. As in Python, a name that it assigns anywhere is never a global."""
        return cls(names, dict.fromkeys(assigned_names(*body), NOT_YET), helper)

    def copy(self) -> LocalNames:
        return evolve(self, meanings=dict(self.meanings))

    def for_loop(self) -> LocalNames:
        """Return the names at the start of a loop's body."""
        return evolve(self.copy(), outside_loop=frozenset(filter(self.has_value, self.meanings)), read_later={*self.read_later})

    def has_value(self, name: str) -> bool:
        return isinstance(self.meanings.get(name), Definition)

    def is_known_to_compiler(self, name: str) -> bool:
        """Return whether a name means the same to the compiler: it is a global, or a temporary of that very name."""
        meaning = self.meanings.get(name)
        return meaning is None or (isinstance(meaning, Definition) and isinstance(meaning.value, ast.Name) and meaning.value.id == name)

    def check_is_new(self, name: str, at: ast.AST) -> None:
        """Raise UnsupportedStatement if the name has a value already."""
        if self.has_value(name) or name == self.names.self_name:
            raise assigned_twice_error(self.names, name, at)

    def check_assignable(self, name: str, at: ast.AST) -> None:
        """Raise UnsupportedStatement unless a new value of the name would concern only the lines below."""
        if name in self.outside_loop:
            hint = "write sum(… for …), any(… for …), max(… for …) or [… for …], or move the loop into a helper method"
            raise UnsupportedStatement(
                f"a loop cannot change {name!r}, because its iterations run in no particular order", self.names.span(at), hint=hint
            )
        if name in self.read_later or name == self.names.self_name:
            self.check_is_new(name, at)

    def begin_assignment(self, statement: ast.stmt) -> tuple[list[ast.expr], ast.expr] | None:
        """Check a statement that assigns names, and return its targets and its right side. Return None for any other statement."""
        match statement:
            case ast.Assign(targets, right_side) if all(map(is_pattern, targets)):
                pass
            case ast.AnnAssign(ast.Name() as target, _, ast.expr() as right_side):
                targets = [target]
            case ast.AugAssign(ast.Name(name) as target, operator, operand):
                targets = [target]
                right_side = placed(ast.BinOp(changed(target, ctx=ast.Load()), operator, operand), statement)
                if isinstance(old := self.meanings.get(name), Definition) and self.names.collection(old.value) is not None:
                    hint = statement_hint(self.names, old.value, "<-" if isinstance(operator, ast.Sub) else "<=")
                    raise UnsupportedStatement(f"rules cannot change {name} in place", self.names.span(statement), hint=hint)
                if self._shares_container(name):
                    hint = f"write {name} = {ast.unparse(right_side)}"
                    raise UnsupportedStatement(f"rules cannot change {name} in place", self.names.span(statement), hint=hint)
            case _ if (owner := changed_name(statement)) and isinstance(old := self.meanings.get(owner.id), Definition):
                if not self.owns_container(owner.id):
                    return None
                targets = [changed(owner, ctx=ast.Store())]
                right_side = new_value(self.names, statement, old.value)
            case _:
                return None
        if isinstance(right_side, ast.Lambda):
            self.read_later.update(free_names(right_side))
        elif isinstance(right_side, ast.GeneratorExp):
            # Python evaluates only the source of the first `for` at once.
            first, *later = right_side.generators
            self.read_later.update(free_names(changed(right_side, generators=[changed(first, iter=ast.Constant(None)), *later])))
        for name in assigned_names(*targets):
            self.check_assignable(name, statement)
        return targets, right_side

    def owns_container(self, name: str) -> bool:
        """Return whether a name stands for a list, set or dict to which nothing else refers."""
        meaning = self.meanings.get(name)
        return isinstance(meaning, Definition) and is_new_container(self.names, meaning.value) and not self._shares_container(name)

    def _shares_container(self, name: str) -> bool:
        """Return whether a name stands for a list, set or dict that another name holds too. Python would change it for both."""
        values = {other: meaning.value for other, meaning in self.meanings.items() if isinstance(meaning, Definition)}
        containers = [part for part in outcomes(values.pop(name)) if is_new_container(self.names, part)] if name in values else []
        held = [part for value in values.values() for part in outcomes(value)]
        for part in held:
            held += getattr(part, "elts", getattr(part, "values", ()))
        return any(container in held for container in containers)

    def define(self, name: str, value: ast.expr, items: ast.expr | None = None, is_as_written: bool = False) -> None:
        """Let a name stand for a rewritten expression."""
        check_size(self.names, value, name)
        self.meanings[name] = Definition(value, frozenset(free_names(value)), items, is_as_written)

    def is_needed(self, name: str) -> bool:
        """Return whether the value of another name contains this one, so that a new variable must not hide it."""
        others = (meaning for other, meaning in self.meanings.items() if other != name)
        return any(isinstance(meaning, Definition) and name in meaning.free_names for meaning in others)

    def join(self, test: ast.expr, if_true: LocalNames, if_false: LocalNames) -> None:
        """Take over the names of two branches. A name that both assign stands for `a if test else b`."""
        for name in if_true.meanings | if_false.meanings:
            first = if_true.meanings.get(name, NOT_YET)
            second = if_false.meanings.get(name, NOT_YET)
            if first is second:
                self.meanings[name] = first
            elif isinstance(first, Definition) and isinstance(second, Definition):
                self.define(name, placed(ast.IfExp(test, first.value, second.value), test))
            else:
                self.meanings[name] = next((cause for cause in (FAILED, AFTER_LOOP) if cause in (first, second)), SOME_BRANCHES)

    def unset(self, statement: ast.stmt, cause: Unset) -> None:
        """Note why the names that a statement assigns have no value after it."""
        self.meanings |= {name: cause for name in assigned_names(statement) if not self.has_value(name)}


def check_size(names: MethodNames, value: ast.expr, name: str) -> None:
    """Raise UnsupportedStatement if a name or a helper method stands for too large an expression."""
    if len(all_nodes(value)) > MAX_NODES:
        message = (
            f"{name} expands to an expression with more than {MAX_NODES:,} parts, because each use of a name is replaced by its definition"
        )
        raise UnsupportedStatement(message, names.span(value), hint="move some steps into a plain function, or into a scratch")


def assigned_names(*statements: ast.AST) -> list[str]:
    """Return the names that statements assign. The variables of comprehensions and inner functions do not count, nor does `_`."""
    assigned: list[str] = []
    variables: set[ast.AST] = set()
    for node in all_nodes(*statements):
        if isinstance(node, ast.Name):
            if isinstance(node.ctx, ast.Store) and node not in variables:
                assigned.append(node.id)
        elif isinstance(node, ast.FunctionDef):
            assigned.append(node.name)
            variables.update(all_nodes(*node.body))
        elif isinstance(node, ast.comprehension):
            variables.update(all_nodes(node.target))
        elif isinstance(node, ast.MatchAs | ast.MatchStar) and node.name:
            assigned.append(node.name)
    return [name for name in assigned if name != "_"]


def is_pattern(target: ast.expr) -> bool:
    """Return whether the target of an assignment or a `for` consists only of names."""
    return all(isinstance(node, ast.Name | ast.Tuple | ast.List | ast.Starred) for node in all_nodes(target))


def unpack(names: MethodNames, target: ast.expr, value: ast.expr) -> Iterator[tuple[str, ast.expr]]:
    """Yield each name of `target = value` with its expression.

    Raises:
        ArityError: the value is a tuple or a row of another length than the target.
    """
    match target:
        case ast.Name(name):
            if name != "_":
                yield name, value
        case ast.Starred(inner):
            yield from unpack(names, inner, value)
        case ast.Tuple(targets) | ast.List(targets):
            for inner, item in zip(targets, _items(names, targets, value, target), strict=True):
                yield from unpack(names, inner, item)
        case _:
            raise UnsupportedStatement(f"rules cannot assign to {ast.unparse(target)}", names.span(target), hint="write a name here")


def _items(names: MethodNames, targets: list[ast.expr], value: ast.expr, at: ast.expr) -> list[ast.expr]:
    """Return the expression for each of several targets."""
    count = len(targets)
    if is_query(names, value):
        value = as_items(names, value)
    if has_star(targets):
        star = next(i for i, target in enumerate(targets) if isinstance(target, ast.Starred))
        return [built(names, f"unpacked(_0, {count}, {star})[{i}]", value, value) for i in range(count)]
    if (items := known_items(names, value)) is None:
        return [built(names, f"unpacked(_0, {count})[{i}]", value, value) for i in range(count)]
    if len(items) != count:
        message = f"{ast.unparse(value)[:60]} has a length of {len(items)}, but this pattern has {count}"
        raise ArityError(message, names.span(at), hint="write a name for each value, or `_` for any that you don't need")
    return items


def known_items(names: MethodNames, value: ast.expr) -> list[ast.expr] | None:
    """Return the items of a tuple in brackets, or the columns of a row. Return None if only the running rule can tell them."""
    match value:
        case ast.Tuple(items) | ast.List(items) if not has_star(items):
            return items
        case ast.IfExp(test, then, otherwise):
            first = known_items(names, then)
            second = known_items(names, otherwise)
            if first is not None and second is not None and len(first) == len(second):
                return [placed(ast.IfExp(test, a, b), value) for a, b in zip(first, second, strict=True)]
    if (collection := direct_row(names, value)) is not None:
        return [built(names, f"_0[{i}]", value, value) for i in range(collection.schema.shown)]
    return None

"""Turns the head of an `if` or of a `case` into a condition. A `match` is a chain of `if … elif …`."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from bloompy.base.syntax_trees import changed
from bloompy.errors import UnknownName, UnsupportedStatement
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.condition_origins import Origin, with_origin
from bloompy.language.compiler.desugaring import row_idioms
from bloompy.language.compiler.desugaring.local_names import LocalNames, assigned_names, known_items
from bloompy.language.compiler.desugaring.shapes import is_choice
from bloompy.language.compiler.desugaring.templates import all_of, built, placed
from bloompy.values.records import record_class

if TYPE_CHECKING:
    from bloompy.language.compiler.desugaring.expressions import Rewriter

_MATCH_THEMSELVES = (bool, bytearray, bytes, dict, float, frozenset, int, list, set, str, tuple)
"""For these classes, the `x` in a pattern such as `int(x)` is the whole subject."""


class Branch(NamedTuple):
    """One branch of an `if` or a `match`.

    Attributes:
        test: the condition under which it applies if no earlier branch does. It is None for the last branch.
        local: the names at its start.
        body: its statements.
    """

    test: ast.expr | None
    local: LocalNames
    body: list[ast.stmt]


def branches_of(rewriter: Rewriter, statement: ast.If | ast.Match, local: LocalNames) -> list[Branch]:
    """Return the branches of a statement. The last one has no condition; its body may be empty."""
    if isinstance(statement, ast.If):
        test = rewriter.head_of_if(statement.test, local)
        if isinstance(test, ast.Compare) and not statement.lineno <= test.lineno < statement.body[0].lineno:
            # The comparison comes from a name or a helper. Its operands keep their lines, so debuggers stop both there and here.
            test = placed(changed(test), statement.test)
        return [Branch(test, local.copy(), statement.body), Branch(None, local.copy(), statement.orelse)]
    subject = rewriter.value(statement.subject, local)
    branches: list[Branch] = []
    for case in statement.cases:
        captured = local.copy()
        tests = [with_origin(test, Origin(case.pattern)) for test in _tests(rewriter, case.pattern, subject, captured)]
        if case.guard is not None:
            for name in assigned_names(case.pattern):
                local.check_is_new(name, case.pattern)  # Python keeps the captured value even if the guard fails.
            tests.append(rewriter.condition(case.guard, captured))
        if not tests:
            return [*branches, Branch(None, captured, case.body)]
        branches.append(Branch(all_of(tests, case.pattern), captured, case.body))
    # The cases may well cover all values. If none matches after all, a name that they assign raises an error, as in Python.
    unmatched = local.copy()
    for name in assigned_names(*(inner for case in statement.cases for inner in case.body)):
        if not local.has_value(name):
            unmatched.define(name, built(rewriter.names, f"raised(UnboundLocalError('no case has assigned {name}'))", statement.subject))
    return [*branches, Branch(None, unmatched, [])]


def _tests(rewriter: Rewriter, pattern: ast.pattern, subject: ast.expr, local: LocalNames) -> Iterator[ast.expr]:
    """Yield the conditions under which a pattern matches, and define the names that it captures."""
    names = rewriter.names
    match pattern:
        case ast.MatchValue(value):
            yield built(names, "_0 == _1", pattern, subject, rewriter.value(value, local))
        case ast.MatchSingleton(constant):
            yield row_idioms.rewritten(names, built(names, f"_0 is {constant}", pattern, subject))
        case ast.MatchAs(inner, name):
            if inner is not None:
                yield from _tests(rewriter, inner, subject, local)
            if name is not None:
                local.check_assignable(name, pattern)
                local.define(name, subject)
        case ast.MatchOr(alternatives):
            captures = [local.copy() for _ in alternatives]
            tests = [all_of([*_tests(rewriter, p, subject, captured)], p) for p, captured in zip(alternatives, captures, strict=True)]
            local.meanings = captures[-1].meanings
            for test, captured in reversed([*zip(tests[:-1], captures[:-1], strict=True)]):
                local.join(test, captured, local.copy())
            yield placed(ast.BoolOp(ast.Or(), tests), pattern)
        case ast.MatchSequence(patterns):
            items = None if is_choice(names, subject) else known_items(names, subject)
            star = next((i for i, inner in enumerate(patterns) if isinstance(inner, ast.MatchStar)), None)
            if star is not None:
                yield built(names, f"is_sequence(_0, {len(patterns) - 1}, has_star=True)", pattern, subject)
                before = [f"_0[{i}]" for i in range(star)]
                after = [f"_0[{i - len(patterns)}]" for i in range(star + 1, len(patterns))]
                items = [built(names, item, pattern, subject) for item in (*before, f"list(_0)[{star}:{-len(after) or ''}]", *after)]
            elif items is None or len(items) != len(patterns):
                yield built(names, f"is_sequence(_0, {len(patterns)})", pattern, subject)
                items = [built(names, f"_0[{i}]", inner, subject) for i, inner in enumerate(patterns)]
            for inner, item in zip(patterns, items, strict=True):
                yield from _tests(rewriter, inner, item, local)
        case ast.MatchClass():
            yield from _class_tests(rewriter, pattern, subject, local)
        case ast.MatchStar(name):
            yield from _tests(rewriter, placed(ast.MatchAs(None, name), pattern), subject, local)
        case _:
            hint = 'capture the whole value and test it in a guard: `case fields if "key" in fields:`, and then `value = fields["key"]`'
            raise UnsupportedStatement("a pattern in a rule cannot match a mapping", names.span(pattern), hint=hint)


def _class_tests(rewriter: Rewriter, pattern: ast.MatchClass, subject: ast.expr, local: LocalNames) -> Iterator[ast.expr]:
    """Yield the conditions for a pattern such as `Put(key, value=0)`."""
    names = rewriter.names
    class_node = rewriter.value(pattern.cls, local)
    cls = names.object_of(class_node)
    text = ast.unparse(pattern.cls)
    yield built(names, "isinstance(_0, _1)", pattern, subject, class_node)
    if pattern.patterns and not isinstance(cls, type):
        message = f"{text} is not defined yet" if cls is MISSING else f"{text} is not a class"
        raise UnknownName(message, names.span(pattern.cls), hint=f"define the class above this one, or name its fields: {text}(field=x)")
    positional = pattern.patterns
    if len(positional) == 1 and issubclass(cls, _MATCH_THEMSELVES) and not hasattr(cls, "__match_args__"):
        yield from _tests(rewriter, positional[0], subject, local)
        positional = []
    fields = getattr(cls, "__match_args__", ())
    if len(positional) > len(fields):
        message = f"{text} matches {len(fields)} of its fields by position, but this pattern has {len(positional)}"
        hint = f"write {text}({', '.join(fields)})" if fields else f"name its fields: {text}(field=x)"
        raise UnsupportedStatement(message, names.span(pattern), hint=hint)
    for field, inner in (*zip(fields, positional, strict=False), *zip(pattern.kwd_attrs, pattern.kwd_patterns, strict=True)):
        if not _always_has(cls, field):
            yield built(names, f"hasattr(_0, {field!r})", inner, subject)
        yield from _tests(rewriter, inner, row_idioms.rewritten(names, placed(ast.Attribute(subject, field, ast.Load()), inner)), local)


def _always_has(cls: Any, field: str) -> bool:
    """Return whether all instances of a class have an attribute. In Python, a pattern does not match an object that lacks it."""
    record = record_class(cls) if isinstance(cls, type) else None
    return record is not None and any(declared.name == field for declared in record.fields)

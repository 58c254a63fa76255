"""Remembers which written condition a rewritten one stands for, so that `why` and `why_not` can quote it.

The position of a rewritten condition does not tell this. After `ok = a.n > 0`, the condition of `if ok:` has the position of `a.n > 0`.
And the condition of an `else` has the position of its opposite.

The origin is an attribute of the syntax node, so copies of the node keep it. It ends up in a `RewrittenSpan`.
"""

from __future__ import annotations

import ast
from typing import NamedTuple

from bloompy.base.source_span import RewrittenSpan, Span
from bloompy.base.syntax_trees import changed
from bloompy.language.compiler.symbol_table import MethodNames


class Origin(NamedTuple):
    """A written condition, the pattern of a `case`, or an `if` or `match` statement that must not skip the lines below it."""

    written: ast.AST
    is_negated: bool = False

    @property
    def opposite(self) -> Origin:
        """The origin of the opposite condition."""
        return Origin(self.written, not self.is_negated)


def origin_of(test: ast.expr) -> Origin:
    """Return the origin of a condition. If none was noted, it is the code at the condition's own position."""
    return getattr(test, "origin", None) or Origin(test)


def with_origin(test: ast.expr, origin: Origin) -> ast.expr:
    """Return a copy of a condition with this origin. Its operands get the origin too, because each may become a clause of its own."""
    match test:
        case ast.BoolOp(_, operands):
            return changed(test, origin=origin, values=[with_origin(operand, origin) for operand in operands])
        case ast.UnaryOp(ast.Not(), operand):
            return changed(test, origin=origin, operand=with_origin(operand, origin.opposite))
    return changed(test, origin=origin)


def rewritten_from(test: ast.expr, written: ast.expr) -> ast.expr:
    """Return a copy of a rewritten condition whose origin is `written`. Each written operand is the origin of its rewritten form."""
    match test, written:
        case ast.BoolOp(_, operands), ast.BoolOp(_, written_operands) if len(operands) == len(written_operands):
            return changed(test, origin=origin_of(written), values=[*map(rewritten_from, operands, written_operands, strict=True)])
        case ast.UnaryOp(ast.Not(), operand), ast.UnaryOp(ast.Not(), written_operand):
            return changed(test, origin=origin_of(written), operand=rewritten_from(operand, written_operand))
    return with_origin(test, origin_of(written))


def condition_span(names: MethodNames, test: ast.expr, is_negated: bool = False) -> Span:
    """Return the span for the clause that tests a condition, or its opposite."""
    span = names.span(test)
    origin = origin_of(test).opposite if is_negated else origin_of(test)
    written = span if origin.written is test else names.span(origin.written)
    if written == span and not origin.is_negated:
        return span
    return RewrittenSpan(span.line, span.column, span.end_line, span.end_column, span.file, written, origin.is_negated)

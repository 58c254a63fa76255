"""Defines `Span`, a position in the user's source code. Errors and explanations use it to quote the right line."""

from __future__ import annotations

import ast
import linecache
import sys
from types import CodeType, FrameType

from attrs import frozen


@frozen
class Span:
    """A range of source text. Lines count from 1. Columns count UTF-8 bytes from 0, as in `ast`."""

    line: int
    column: int
    end_line: int
    end_column: int
    file: str = "<unknown>"

    @classmethod
    def of(cls, node: ast.AST, file: str) -> Span:
        """Return the span of a node of a Python syntax tree."""
        line = getattr(node, "lineno", 1)
        column = getattr(node, "col_offset", 0)
        return cls(line, column, getattr(node, "end_lineno", None) or line, getattr(node, "end_col_offset", None) or column, file)

    @classmethod
    def of_frame(cls, frame: FrameType) -> Span:
        """Return the span of the call that a frame is executing. The columns are 0 if the interpreter does not know them."""
        # `f_lasti` is an offset in bytes, and each instruction takes two bytes.
        positions = _positions(frame.f_code)[frame.f_lasti // 2] if frame.f_lasti >= 0 else (None,) * 4
        line, end_line, column, end_column = positions
        line = line or frame.f_lineno
        return cls(line, column or 0, end_line or line, end_column or column or 0, frame.f_code.co_filename)

    @classmethod
    def of_caller(cls, depth: int = 1) -> Span:
        """Return the span of the call to the current function.

        The current function is the one that calls `of_caller`. A greater `depth` goes further up the stack.
        """
        return cls.of_frame(sys._getframe(depth + 1))

    @classmethod
    def of_code(cls, code: CodeType) -> Span:
        """Return an empty span at the first line of a function."""
        return cls(code.co_firstlineno, 0, code.co_firstlineno, 0, code.co_filename)

    @property
    def text(self) -> str:
        """The first source line of the span, or an empty string if the source is not available."""
        return linecache.getline(self.file, self.line)

    def characters(self) -> tuple[int, int]:
        """Return the start and end column of the span in its first line. They count characters from 0, not bytes."""
        raw = self.text.encode()
        end = self.end_column if self.end_line == self.line else len(raw.rstrip())
        return len(raw[: self.column].decode(errors="replace")), len(raw[:end].decode(errors="replace"))

    def __str__(self) -> str:
        from bloompy.base.notebook_cells import place_text  # Imported late, so that commands start without it.

        return place_text(self.file, self.line)


@frozen
class SpanInHelper(Span):
    """The span of a statement in a helper method, as one call reaches it. Each call gets rules of its own.

    Attributes:
        call: the statement that calls the helper. It may be in a helper, too.
    """

    call: Span = Span(0, 0, 0, 0)  # It needs a default, because the field before it has one.


@frozen
class RewrittenSpan(Span):
    """The span of code that the compiler has rewritten or moved. Debuggers stop at its own position, and explanations quote `written`.

    Attributes:
        written: the code that it stands for, such as the call of an inlined helper.
        is_negated: whether it is the opposite of that code, as in an `else`.
    """

    written: Span = Span(0, 0, 0, 0)
    is_negated: bool = False


def written_span(span: Span) -> Span:
    """Return where the author wrote the code that a span stands for."""
    return span.written if isinstance(span, RewrittenSpan) else span


def calls_of(statement: Span) -> list[Span]:
    """Return the calls that lead from a rule method to a statement, the outermost first."""
    return [*calls_of(statement.call), statement.call] if isinstance(statement, SpanInHelper) else []


def without_calls(statement: Span) -> Span:
    """Return only the position of a statement, which is the same for all calls of its helper."""
    return Span(statement.line, statement.column, statement.end_line, statement.end_column, statement.file)


def line_text(span: Span, file: str) -> str:
    """Return "line 12" for a message about `file`. If the span is in another file or cell, name that too."""
    from bloompy.base.human_readable_text import short_place  # Imported late, so that commands start without it.

    return f"line {span.line}" if span.file == file else short_place(f"{span.file}:{span.line}")


def calls_text(statement: Span) -> str:
    """Return a remark such as "call in line 12" for a statement of a helper method, and "" for any other."""
    places = ", then ".join(line_text(call, statement.file) for call in calls_of(statement))
    return places and f"call in {places}"


type _Positions = list[tuple[int | None, int | None, int | None, int | None]]
_last_positions: tuple[CodeType | None, _Positions] = (None, [])


def _positions(code: CodeType) -> _Positions:
    """Return (line, end line, column, end column) for each instruction of a code object.

    The last result is cached, because a class body asks once for each of its many declarations.
    """
    global _last_positions
    cached_code, positions = _last_positions
    if cached_code is not code:
        positions = list(code.co_positions())
        _last_positions = code, positions
    return positions


UNKNOWN = Span(0, 0, 0, 0)
"""The span of something that has no known source. Its line is 0."""

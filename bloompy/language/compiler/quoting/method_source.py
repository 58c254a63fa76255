"""Cuts statements and methods out of their source files, for the tools that show rules.

We parse only the method, and not its file. A node needs the text of its rules when it starts, even if they come from the disk cache.
"""

from __future__ import annotations

import ast
import io
import re
import tokenize
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache

from bloompy.base.source_span import Span
from bloompy.language.compiler.source_lookup import lines_of, quietly_parsed

_DROPPED_TOKENS = (tokenize.COMMENT, tokenize.NL, tokenize.NEWLINE, tokenize.INDENT, tokenize.DEDENT, tokenize.ENDMARKER)
_DEFINITION = re.compile(r"([ \t]*)def ")
_BLOCK_HEAD = re.compile(r"[ \t]*(?:for|if|match)\b")


def text_at(span: Span) -> str:
    """Return the source of a span, with its line breaks and comments. Return "" if the source is not available."""
    # The columns of a span count UTF-8 bytes. We cut the end first, so that both offsets stay valid in a single line.
    lines = [line.encode() for line in lines_of(span.file)[span.line - 1 : span.end_line]] if span.line else []
    if not lines:
        return ""
    lines[-1] = lines[-1][: span.end_column]
    return b"".join(lines)[span.column :].decode(errors="replace")


@lru_cache(maxsize=1_024)
def in_one_line(source: str) -> str:
    """Join the lines of a statement or expression, and drop their comments. Return "" if the text is not Python.

    Tokens on the same line keep the spacing between them.
    """
    if "\n" not in source:
        return source
    try:
        # Inside brackets, Python accepts any indentation.
        tokens = [*tokenize.generate_tokens(io.StringIO(f"({source}\n)").readline)]
    except tokenize.TokenError, SyntaxError:
        return ""
    text = ""
    previous_line = 1
    previous_column = 0
    for token in tokens:
        if token.type in _DROPPED_TOKENS:
            continue
        line, column = token.start
        if line == previous_line:
            text += " " * (column - previous_column)
        elif text[-1] not in "([{" and token.string not in (")", "]", "}"):
            # A line break becomes one space, except just inside brackets.
            text += " "
        text += token.string
        previous_line, previous_column = token.end
    return text[1:-1]


def may_follow_block(statement: Span) -> bool:
    """Return whether a block may begin between the `def` of a method and this statement of it. This test parses nothing."""
    lines = lines_of(statement.file)
    first = next(_definitions_above(lines, statement), statement.line)
    # The `for` and `if` of a comprehension can begin a line too, but are usually indented more than the statement.
    return any(_BLOCK_HEAD.match(line) and len(line) - len(line.lstrip()) <= statement.column for line in lines[first : statement.line])


def method_around(statement: Span) -> ast.FunctionDef | None:
    """Return the syntax of the method that has this statement, or None if its source is not available."""
    lines = lines_of(statement.file)
    for first in _definitions_above(lines, statement):
        ends = (number for number in range(statement.end_line, len(lines)) if _is_outside(lines[number], lines[first]))
        # A text of several lines can look like the end of the method. The lines up to the statement are valid Python in any case.
        for end in (next(ends, len(lines)), statement.end_line):
            if method := _parsed_method("".join(lines[first:end]), first):
                return method
    return None


def _definitions_above(lines: list[str], statement: Span) -> Iterator[int]:
    """Yield the index of each line that looks like the `def` of a statement's method, nearest first."""
    for index in reversed(range(min(statement.line, len(lines)))):
        if "def " in lines[index] and (head := _DEFINITION.match(lines[index])) and len(head[1]) < statement.column:
            # A function inside the method may have ended above the statement.
            below = lines[index + 1 : statement.line]
            if not any(_is_outside(line, lines[index]) and _BLOCK_HEAD.match(line) for line in below):
                yield index


def _is_outside(line: str, definition: str) -> bool:
    """Return whether a line has code that is not indented more than the line with the `def`."""
    return line[: definition.index("def") + 1].strip()[:1] not in ("", "#")


@lru_cache(maxsize=128)
def _parsed_method(source: str, lines_above: int) -> ast.FunctionDef | None:
    """Parse a method so that its nodes have their positions in the file."""
    is_indented = source[0].isspace()
    with suppress(SyntaxError, ValueError):
        tree = quietly_parsed(("if True:" if is_indented else "") + "\n" * lines_above + source)
        return next(node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef))
    return None

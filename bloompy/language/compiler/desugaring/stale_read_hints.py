"""Writes the hint for a line that reads a table below its change. It shows the author's own lines, corrected for each meaning."""

from __future__ import annotations

import ast
import linecache
from collections.abc import Iterable, Sequence
from textwrap import dedent, indent

from bloompy.base.source_span import Span, without_calls
from bloompy.base.syntax_trees import all_nodes, names_in
from bloompy.language.compiler.desugaring.table_accesses import Change
from bloompy.language.compiler.symbol_table import MethodNames


def stale_read_hint(names: MethodNames, statement: ast.stmt, change: Change, replaced_reads: Sequence[ast.AST]) -> str:
    """Return the hint for a statement, or the head of a block, that reads the table of an earlier change.

    Args:
        names: the names of the method.
        statement: the statement that reads the table.
        change: the change above it.
        replaced_reads: the statement's reads of the table, if each is a column to which only this change gives a new value.
    """
    source = _Source(names)
    reader = source.statement_at(names.span(statement))
    old_lines = reader and source.with_old_rows(reader, change)
    new_lines = reader and source.with_new_value(reader, change, replaced_reads)
    for_old_rows = "If you mean the old rows, move the read above the change"
    if old_lines:
        for_old_rows += f", or say so with a name:\n{old_lines}"
    else:
        for_old_rows += ", or assign what you read to a name that begins with `old_`."
    for_new_value = "If you mean the new value, assign it to a name, and use that name both in the change and here"
    for_new_value += f":\n{new_lines}" if new_lines else "."
    return f"the order of the lines matters only to this check, and a later line never sees a change.\n{for_old_rows}\n{for_new_value}"


class _Source:
    """Finds and corrects the statements of a method and its helpers as they were written, without the compiler's rewriting."""

    def __init__(self, names: MethodNames) -> None:
        self._names = names
        self._statements = [node for node in all_nodes(*names.syntax) if isinstance(node, ast.stmt)]

    def statement_at(self, span: Span) -> ast.stmt | None:
        """Return the statement with this position, or None if there is none or its text isn't available."""
        return next((statement for statement in self._statements if self._names.span(statement) == span and span.text), None)

    def with_old_rows(self, reader: ast.stmt, change: Change) -> str:
        """Return lines that read the table through a name for its old rows, or "" if the statement doesn't mention the table."""
        names = self._names
        mentions = [node for node in _read_by(reader) if names.collection(node) is change.table]
        first_line = self._start_of_chain(reader)
        if not mentions or not self._begins_line(first_line):
            return ""
        name = self._unused(f"old_{change.table.name.rpartition('.')[2].lstrip('_')}")
        excerpt = _Excerpt(names)
        excerpt.show(reader)
        excerpt.insert_above(first_line, f"{name} = {ast.unparse(mentions[0])}")
        for mention in mentions:
            excerpt.replace(mention, name)
        return excerpt.text()

    def with_new_value(self, reader: ast.stmt, change: Change, replaced_reads: Sequence[ast.AST]) -> str:
        """Return lines in which the change and the reader share a name for the new value, or "" if that takes more than a name."""
        names = self._names
        writer = self.statement_at(without_calls(change.span))
        places = set(map(names.span, replaced_reads))
        reads = [node for node in _read_by(reader) if isinstance(node, ast.Attribute) and names.span(node) in places]
        if writer is None or len(reads) != len(places) or len(set(map(ast.unparse, reads))) != 1:
            return ""
        value = _written_value(writer, change, reads[0].attr)
        around_reader = self._blocks_around(reader)
        # The name needs the old value before these branches, for the case that Python doesn't take them.
        branches = [block for block in self._blocks_around(writer) if block not in around_reader]
        first_line = self._start_of_chain(branches[0]) if branches else writer
        if value is None or not around_reader or not all(isinstance(block, ast.If | ast.Match) for block in branches):
            return ""
        if not self._contains(around_reader[0], writer) or not self._begins_line(writer):
            return ""
        later_nodes = (node for node in all_nodes(around_reader[0]) if getattr(node, "lineno", 0) >= first_line.lineno)
        if any(isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and node.id in names_in(*reads) for node in later_nodes):
            return ""
        name = self._unused(f"new_{reads[0].attr}")
        excerpt = _Excerpt(names)
        if branches:
            excerpt.insert_above(first_line, f"{name} = {ast.unparse(reads[0])}")
        for statement in (*branches, writer, self._start_of_chain(reader), reader):
            excerpt.show(statement)
        excerpt.insert_above(writer, f"{name} = {ast.unparse(value)}")
        for node in (value, *reads):
            excerpt.replace(node, name)
        return excerpt.text()

    def _blocks_around(self, inner: ast.stmt) -> list[ast.stmt]:
        """Return the statements that contain another one, the outermost first."""
        blocks = [outer for outer in self._statements if outer is not inner and self._contains(outer, inner)]
        return sorted(blocks, key=lambda block: block.lineno)

    def _contains(self, outer: ast.stmt, inner: ast.stmt) -> bool:
        return inner in all_nodes(outer)

    def _start_of_chain(self, statement: ast.stmt) -> ast.stmt:
        """Return the `if` to which an `elif` belongs, since no line can be inserted above an `elif`. Return other statements unchanged."""
        while self._names.span(statement).text.lstrip().startswith("elif") and (blocks := self._blocks_around(statement)):
            statement = blocks[-1]
        return statement

    def _begins_line(self, statement: ast.stmt) -> bool:
        span = self._names.span(statement)
        return not span.text.encode()[: span.column].strip()

    def _unused(self, name: str) -> str:
        taken = names_in(*self._names.syntax)
        while name in taken:
            name += "_"
        return name


def _head_of(statement: ast.stmt) -> ast.AST:
    """Return the expression in the first line of a block. For any other statement, return the statement itself."""
    match statement:
        case ast.If(head) | ast.For(_, head) | ast.Match(head):
            return head
    return statement


def _read_by(statement: ast.stmt) -> list[ast.AST]:
    """Return the nodes of a statement, without its inner statements and the collection that it fills."""
    match statement:
        case ast.Expr(ast.Compare(_, _, right_sides)):
            return all_nodes(*right_sides)
    return all_nodes(_head_of(statement))


def _written_value(statement: ast.stmt, change: Change, column: str) -> ast.expr | None:
    """Return the expression for a column in a statement that writes a single row, as a tuple or with keywords."""
    match statement:
        case ast.Expr(ast.Compare(_, _, [right_side])):
            while isinstance(right_side, ast.UnaryOp):  # Python reads `<+-` as `<` and two signs.
                right_side = right_side.operand
            if isinstance(right_side, ast.Call):
                return next((keyword.value for keyword in right_side.keywords if keyword.arg == column), None)
            schema = change.table.schema
            if isinstance(right_side, ast.Tuple) and len(right_side.elts) == schema.width:
                return right_side.elts[schema.index[column]]
    return None


class _Excerpt:
    """Some lines of one source file, with corrections."""

    def __init__(self, names: MethodNames) -> None:
        self._names = names
        self._file = ""
        self._shown: set[int] = set()
        self._insertions: dict[int, str] = {}
        self._replacements: list[tuple[Span, str]] = []

    def show(self, statement: ast.stmt) -> None:
        """Include a statement, or the head of a block."""
        span = self._names.span(statement)
        self._file = span.file
        self._shown.update(range(span.line, self._names.span(_head_of(statement)).end_line + 1))

    def insert_above(self, statement: ast.stmt, text: str) -> None:
        """Include a statement, below a new line with the same indentation."""
        self.show(statement)
        self._insertions[self._names.span(statement).line] = text

    def replace(self, node: ast.AST, text: str) -> None:
        """Replace an expression in one of the included statements."""
        self._replacements.append((self._names.span(node), text))

    def text(self) -> str:
        """Return the corrected lines, indented, with `...` for the lines between them."""
        # The columns of a span count bytes. We replace from right to left, so that the remaining positions stay valid.
        lines = {number: linecache.getline(self._file, number).rstrip().encode() for number in sorted(self._shown)}
        for span, text in sorted(self._replacements, key=lambda pair: (pair[0].line, pair[0].column), reverse=True):
            lines[span.line] = lines[span.line][: span.column] + text.encode() + lines[span.end_line][span.end_column :]
            for number in range(span.line + 1, span.end_line + 1):
                del lines[number]
        return indent(dedent("\n".join(self._with_new_lines(lines))), "    ")

    def _with_new_lines(self, lines: dict[int, bytes]) -> Iterable[str]:
        for number, encoded in lines.items():
            line = encoded.decode()
            margin = line.removesuffix(line.lstrip())
            if number - 1 not in self._shown and number != min(lines):
                yield f"{margin}..."
            if number in self._insertions:
                yield margin + self._insertions[number]
            yield line

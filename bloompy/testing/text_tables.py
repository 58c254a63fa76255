'''Lets a test give its rows as text tables.

    program.link.insert(*rows_of("""
        src | dst | cost
        a   | b   | 1
        b   | c   | 2
    """, program.link))
    program.tick()
    assert_rows(program.best, """
        src | dst | cost
        a   | b   | 1
        a   | c   | 3
    """)

The first line names the columns, in any order. Empty lines, lines of dashes, and lines that begin with `#` are ignored.
In a `str` column, a cell is the text as it is written. In other columns, a cell is parsed as a Python literal if possible.
Quote a string if it has leading or trailing spaces, or contains a `|` or a newline. Also quote a string that looks like a literal.
'''

from __future__ import annotations

import ast
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any

from bloompy.base.markup.value_format import display_width, one_line
from bloompy.base.stable_repr import stable_repr
from bloompy.errors import DoubtfulTest, RowError, UsageError
from bloompy.language.declarations import Collection
from bloompy.language.declarations.python_operations import rows_in
from bloompy.schema import Column, Row, Schema
from bloompy.schema.type_checks import check_of

type Described = Collection[Any, *tuple[Any, ...]] | Schema | type[Row]
"""Anything that defines columns: a collection of a class or of an instance, a schema, or a `Row` class."""

_HORIZONTAL_LINE = re.compile(r"[\s|:+-]*-[\s|:+-]*")
"""Matches a horizontal line of a table, such as `---|---`."""
_LITERAL_START = re.compile(r"b?['\"(\[{]|b$|frozenset\(")
"""Matches the start of a Python literal that can contain strings.

Quotes delimit strings only in cells that start this way. In other cells, a quote is just an apostrophe.
"""


def rows_of(text: str, of: Described | None = None) -> list[Any]:
    """Turn a text into rows.

    Args:
        text: the table.
        of: a collection, schema or `Row` class that has these columns. Without it, you get plain tuples, in the order of the columns in the
            text.

    Raises:
        RowError: a line does not match the columns. The message names the line.
    """
    names, lines = _parse_table(text)
    if of is None:
        return [tuple(_literal_or_text(cell) for cell in cells) for cells in lines]
    schema, name = _schema_and_name(of)
    if sorted(names) != sorted(schema.names):
        raise RowError(f"{name}: the table has the columns {', '.join(names)}", hint=f"its columns are {schema}")
    order = [names.index(column) for column in schema.names]
    return [schema.row.make(_parse_row(schema, name, [cells[i] for i in order])) for cells in lines]


def table_text(rows: Iterable[Any], columns: Sequence[str] | None = None) -> str:
    """Write rows as a table that `rows_of` can read. The rows are sorted, and the columns are aligned.

    Args:
        rows: a collection of an instance, or rows.
        columns: the columns to show. You need this argument only if the rows are plain tuples, which have no column names.
    """
    schema = rows.schema if isinstance(rows, Collection) else None
    row_list = rows_in(rows)
    if schema is None and row_list and isinstance(row_list[0], Row):
        schema = row_list[0].schema
    if columns is not None:
        names = list(columns)
    elif schema is not None:
        names = list(schema.names)
    else:
        names = _numbered_columns(row_list)
    indexes = [schema.index[name] for name in names] if schema is not None else list(range(len(names)))
    shown_columns = [schema.columns[i] if schema is not None else Column(name) for i, name in zip(indexes, names, strict=True)]
    cell_lines = [[_format_cell(row[i], column) for i, column in zip(indexes, shown_columns, strict=True)] for row in _sorted(row_list)]
    return "\n".join(_aligned([names, *cell_lines]))


def assert_rows(rows: Iterable[Any], text: str) -> None:
    '''Assert that a collection contains exactly the rows that are listed in a text table.

        assert_rows(graph.path, """
            src | dst
            a   | b
            b   | c
            a   | c
        """)

    The order of the rows doesn't matter, and if the table lists only some of the columns, the others are ignored. Duplicate rows count only
    once.

    Args:
        rows: a collection of a program instance, or any iterable of rows with named columns.
        text: the expected rows, with the column names on the first line.

    Raises:
        AssertionError: the rows differ. The message shows a combined table, in which `-` marks missing rows and `+` marks unexpected ones.
        RowError: the table doesn't match the collection's schema.
        DoubtfulTest: a row appears more often in the table than in the collection.
    '''
    __tracebackhide__ = True
    row_list = rows_in(rows)
    (names, lines) = _parse_table(text)
    if isinstance(rows, Collection):
        schema = rows.schema
        name = rows._name
    else:
        schema = row_list[0].schema if row_list and isinstance(row_list[0], Row) else Schema(tuple(map(Column, names)), Row)
        name = "rows"
        if not row_list and not lines and not all(isinstance(_literal_or_text(heading), str) for heading in names):
            # The user probably forgot the header, so the only expected row was read as column names.
            # Both sides are then empty, and the assertion would pass.
            raise RowError(f"the table begins with the values {' | '.join(names)}", hint="its first line must name the columns")
    unknown = [heading for heading in names if heading not in schema.index]
    if unknown:
        raise RowError(f"{name} has no column {', '.join(unknown)}", hint=f"its columns are {schema}")
    columns = [schema.columns[schema.index[heading]] for heading in names]
    expected = [tuple(_parse_cell(column, name, cell) for column, cell in zip(columns, cells, strict=True)) for cells in lines]
    indexes = [schema.index[heading] for heading in names]
    actual = [tuple(row[i] for i in indexes) for row in row_list]
    difference = _difference_table(name, columns, expected, actual)
    if difference:
        raise AssertionError(difference)
    for row in Counter(expected) - Counter(actual):
        message = f"{name} has the row {_literal_text(row)} less often than the table says, but assert_rows counts equal rows once"
        raise DoubtfulTest(message, hint="add a column in which they differ; if you intend one row, write it once")


# --- reading ----------------------------------------------------------------------------------------------------


def _parse_table(text: str) -> tuple[list[str], list[list[str]]]:
    """Split a table into its column names, and the cells of each remaining line. Raise RowError if a line has the wrong number of cells."""
    lines = [line.strip() for line in text.split("\n")]
    lines = [line for line in lines if line and not line.startswith("#") and not _HORIZONTAL_LINE.fullmatch(line)]
    if not lines:
        raise RowError("a table without a line", hint="its first line names the columns, as in `src | dst | cost`")
    cells = [_split_cells(line) for line in lines]
    names = cells[0]
    for line, line_cells in zip(lines, cells, strict=True):
        if len(line_cells) != len(names):
            hint = f"the columns are {' | '.join(names)}; quote a text that holds a bar"
            raise RowError(f"the line {line!r} has {len(line_cells)} cells", hint=hint)
    return names, cells[1:]


def _split_cells(line: str) -> list[str]:
    """Split a line into cells at its bars. A bar inside a quoted string does not split, and bars at both ends of the line are ignored."""
    if line.startswith("|") and line.endswith("|") and len(line) > 1:
        line = line[1:-1]
    cells = []
    start = 0
    quote = ""  # The quote character that opened the current string, or "" outside strings.
    escaped = False
    for i, character in enumerate(line):
        if escaped:
            escaped = False
        elif quote:
            quote = "" if character == quote else quote
            escaped = character == "\\"
        elif character in "'\"" and _LITERAL_START.match(line[start:i].strip() or character):
            quote = character
        elif character == "|":
            cells.append(line[start:i].strip())
            start = i + 1
    return [*cells, line[start:].strip()]


def _parse_row(schema: Schema, name: str, cells: Sequence[str]) -> tuple[Any, ...]:
    """Convert the cells of one line into a checked row. `name` is the name of the collection, for errors."""
    return schema.check(name, tuple(_parse_cell(column, name, cell) for column, cell in zip(schema.columns, cells, strict=True)))


def _parse_cell(column: Column, name: str, cell: str) -> Any:
    """Convert a cell into a value of its column's type. `name` is the name of the collection, for errors.

    We try to read the cell as a Python literal, and fall back to plain text. In a `str` column, only a quoted cell is read as a literal.
    """
    check = check_of(column.type)
    readings = [_literal_or_text(cell)] if column.type is not str or _is_quoted(cell) else [cell]
    for value in (*readings, cell):
        try:
            return check(value)
        except TypeError, ValueError:
            continue
    hint = "quote texts, write other values as Python literals"
    raise RowError(f"{name}.{column.name}: {cell!r} is not of type {column.text}", hint=hint)


def _is_quoted(cell: str) -> bool:
    """Return whether the cell is a Python string literal."""
    return len(cell) > 1 and cell[0] in "'\"" and cell[-1] == cell[0] and isinstance(_literal_or_text(cell), str)


def _literal_or_text(cell: str) -> Any:
    """Return the value of a cell that is a Python literal or a `frozenset({…})`. Return any other cell unchanged."""
    try:
        return _evaluate_literal(ast.parse(cell, mode="eval").body)
    except ValueError, SyntaxError, TypeError, MemoryError, RecursionError:
        return cell


def _evaluate_literal(node: ast.expr) -> Any:
    """Evaluate a literal as `ast.literal_eval` does, but also accept `frozenset(…)`, alone or inside tuples and sets."""
    match node:
        case ast.Call(ast.Name("frozenset"), args, []) if len(args) < 2:
            return frozenset(*map(_evaluate_literal, args))
        case ast.Tuple(parts):
            return tuple(map(_evaluate_literal, parts))
        case ast.Set(parts):
            return set(map(_evaluate_literal, parts))
    return ast.literal_eval(node)


def _schema_and_name(of: Described) -> tuple[Schema, str]:
    """Return the schema of `of`, and a name for it in error messages."""
    if isinstance(of, Schema):
        return of, "rows"
    if isinstance(of, type) and issubclass(of, Row):
        return of.schema, of.__name__
    if isinstance(of, Collection):
        return of.schema, of._name or "rows"
    raise UsageError(f"{of!r} has no columns", hint="pass a collection, a schema or a Row class")


# --- writing ----------------------------------------------------------------------------------------------------


def _format_cell(value: Any, column: Column) -> str:
    """Format a value so that `rows_of` reads it back unchanged. A string gets quotes and escapes only if it needs them."""
    if isinstance(value, str):
        plain = value and value == value.strip() and value.isprintable() and not any(character in value for character in "|'\"#\\")
        if (
            plain
            and (column.type is str or _literal_or_text(value) == value)
            and not _HORIZONTAL_LINE.fullmatch(value)
            and not value.startswith("frozenset(")
        ):
            return value
    return _literal_text(value)


def _literal_text(value: Any) -> str:
    """Return the `repr` of a value on one line. Frozensets are sorted, so that the text does not depend on the hash seed."""
    if isinstance(value, frozenset) and type(value) is frozenset:
        return f"frozenset({{{', '.join(sorted(map(_literal_text, value)))}}})" if value else "frozenset()"
    if type(value) is tuple:
        return f"({', '.join(map(_literal_text, value))}{',' if len(value) == 1 else ''})"
    return one_line(stable_repr(value))


def _aligned(lines: Sequence[Sequence[str]]) -> list[str]:
    """Pad the cells so that the columns line up, and join the cells of each line with bars."""
    widths = [max(map(display_width, column)) for column in zip(*lines, strict=True)]
    padded = [" | ".join(cell + " " * (width - display_width(cell)) for cell, width in zip(line, widths, strict=True)) for line in lines]
    return [line.rstrip() for line in padded]


def _numbered_columns(rows: Sequence[Any]) -> list[str]:
    """Return the column names "c0", "c1", … for rows that have no names."""
    return [f"c{i}" for i in range(len(rows[0]))] if rows else ["c0"]


def _sorted(rows: Iterable[Any]) -> list[Any]:
    return sorted(rows, key=lambda row: tuple(map(_sort_key, row)))


def _sort_key(value: Any) -> tuple[int, Any, str]:
    """Return a sort key that puts numbers first, then strings, and then all other values by their text.

    The values cannot be compared directly: some have no order, and sets have only a partial one.
    """
    if isinstance(value, int | float) and value == value:  # NaN is not equal to itself, so it cannot be sorted with the numbers.
        return 0, value, repr(value)
    return (1, value, "") if isinstance(value, str) else (2, "", _literal_text(value))


def _difference_table(name: str, columns: Sequence[Column], expected_rows: Sequence[Any], actual_rows: Sequence[Any]) -> str:
    """Return one table of all rows, in which `-` marks missing rows and `+` unexpected ones. Return "" if the sets of rows are equal."""
    expected = set(expected_rows)
    actual = set(actual_rows)
    missing = expected - actual
    extra = actual - expected
    if not missing and not extra:
        return ""
    rows = _sorted(expected | actual)
    marks = [" "]  # The line with the column names has no mark.
    for row in rows:
        if row in missing:
            marks.append("-")
        elif row in extra:
            marks.append("+")
        else:
            marks.append(" ")
    cells = [[_format_cell(value, column) for value, column in zip(row, columns, strict=True)] for row in rows]
    lines = _aligned([[column.name for column in columns], *cells])
    counts = [f"{len(missing)} missing (-)"] if missing else []
    counts += [f"{len(extra)} not expected (+)"] if extra else []
    table = "\n".join(f"  {mark} {line}".rstrip() for mark, line in zip(marks, lines, strict=True))
    return f"{name}: {', '.join(counts)}\n{table}"

"""Fits the rows that a tick has changed into the note beside it. A change is a text such as "+vote(term=3)" or "term: 2 → 3"."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import groupby

from bloompy.base.human_readable_text import counted
from bloompy.base.markup.row_format import RowChange, rounded_text
from bloompy.base.markup.value_format import cut, display_width
from bloompy.inspection.pictures.group_entries import Described
from bloompy.inspection.pictures.log_entries import commands_in

_TABLE = re.compile(r"([\w.]+)(?:\(|: [^:]* → )")
_GAP = re.compile(r",(?!\))")
_LESSER_GAP = re.compile(r" →|\||\w\(")
_LINES_OF_A_ROW = 5
_SHOWN_COMMANDS = 2
_COMMAND_COLUMNS = 60
_VALUE_START = 12
_VALUE_END = 26
"""How many characters of a long value stay, at its start and at its end."""


def brief_text(value: object) -> str:
    """Format a value, and shorten a long one. A log entry keeps its commands, as in `(…, (put, x, 1))`."""
    if commands := commands_in(value):
        texts = [_command_text(command) for command in commands[:_SHOWN_COMMANDS]]
        if others := len(commands) - len(texts):
            texts.append(counted(others, "more command"))
        return f"(…, {', '.join(texts)})"
    text = rounded_text(value)
    if isinstance(value, Described) or len(text) <= _VALUE_START + _VALUE_END + 6:
        return text
    if type(value) is tuple:
        if entries := [i for i, item in enumerate(value) if _has_entry(item)]:
            return _with_only(value, entries[-1])
        # In the entry of any other log, we take the longest tuple that begins with a word for the command.
        worded = [i for i, item in enumerate(value) if type(item) is tuple and item and isinstance(item[0], str)]
        if worded and type(value[0]) is not tuple:
            return _with_only(value, 0, max(worded, key=lambda i: len(rounded_text(value[i]))))
    return _without_middle(text)


def _command_text(command: object) -> str:
    """Format a command. Of one that is many bytes, give the size, because its start would tell the reader nothing."""
    text = rounded_text(command)
    return counted(len(command), "byte") if isinstance(command, bytes) and len(text) > _COMMAND_COLUMNS else cut(text, _COMMAND_COLUMNS)


def _has_entry(value: object) -> bool:
    return isinstance(value, Described) or type(value) is tuple and (bool(commands_in(value)) or any(map(_has_entry, value)))


def _with_only(items: tuple[object, ...], *indexes: int) -> str:
    """Format some items of a tuple, with "…" for each stretch of the others."""
    texts = (brief_text(item) if i in indexes else "…" for i, item in enumerate(items))
    return f"({', '.join(text for text, _ in groupby(texts))})"


def _without_middle(text: str) -> str:
    """Leave out the middle of a long value. Most of the room goes to its end, because that is where a log grows."""
    # We cut between items if we can, because half a number would read as another number.
    start = re.sub(r"(?<=, )[^,]*$", "", text[:_VALUE_START])
    end = re.sub(r"^[^,]*(?=, )", "", text[-_VALUE_END:])
    return f"{start}…{end}"


def changes_by_nodes(changes: Sequence[tuple[str, RowChange]], addresses: Collection[str]) -> dict[tuple[str, ...], list[str]]:
    """Return the texts of changes, by the nodes that make them. If several nodes do just the same to a table, they share these texts.

    Args:
        changes: each change with its node, in order.
        addresses: the addresses of all nodes.
    """
    histories: dict[str, dict[str, list[str]]] = {}  # by table and node
    for node, change in changes:
        histories.setdefault(change.collection, {}).setdefault(node, []).append(change.text())
    alike: dict[tuple[str, str], tuple[str, ...]] = {}
    for table, by_node in histories.items():
        alike |= {(table, node): tuple(sorted(other for other in by_node if by_node[other] == by_node[node])) for node in by_node}
    grouped: dict[tuple[str, ...], list[RowChange]] = {}
    for node, change in changes:
        nodes = alike[change.collection, node]
        if node == nodes[0]:
            grouped.setdefault(nodes, []).append(change._replace(collection=change.collection.rpartition(".")[2]))
    return {nodes: [re.sub("^-", "−", text) for text in _merged_by_peer(group, addresses)] for nodes, group in grouped.items()}


def _merged_by_peer(changes: Iterable[RowChange], addresses: Collection[str]) -> Iterator[str]:
    """Yield the texts of changes. Consecutive ones that differ only in a node in their key share a text: "+vote(term=1, voter=a|b)"."""

    def peer_of(change: RowChange) -> str | None:
        row = change.new or change.old or ()
        return next((row[i] for i in change.key_indexes if isinstance(row[i], str) and row[i] in addresses), None)

    def text_with(change: RowChange, replacement: str) -> str:
        peer = peer_of(change)
        return change.text(lambda value: replacement if isinstance(value, str) and value == peer else brief_text(value))

    for _, group in groupby(changes, lambda change: text_with(change, "|")):
        similar = list(group)
        if peer_of(similar[0]) is None:
            yield from (change.text(brief_text) for change in similar)
        else:
            yield text_with(similar[0], "|".join(rounded_text(peer_of(change)) for change in similar))


def change_lines(changes: Sequence[str], columns: int, most_lines: int) -> list[str]:
    """Return at most `most_lines` lines, which must be two or more, with as many rows as fit. The last line counts the other rows.

    Args:
        changes: the changes, in the order in which they appear.
        columns, most_lines: the room.
    """
    wrapped: dict[int, list[str]] = {}
    best: list[str] = []
    for index in _by_interest(changes):
        wrapped[index] = wrapped_row(changes[index], columns, min(_LINES_OF_A_ROW, most_lines - 1))
        lines = _joined((wrapped[shown] for shown in sorted(wrapped)), columns)
        if len(lines) > most_lines:
            break
        if omitted := len(changes) - len(wrapped):
            lines = _joined([lines, [cut(f"… {counted(omitted, 'more row')}", columns)]], columns)
        if len(lines) <= most_lines:
            best = lines
    return best


def _by_interest(changes: Sequence[str]) -> list[int]:
    """Return the indexes of the changes: first one of each table, then a second of each, and so on. New rows come before deleted ones."""
    counts: Counter[str] = Counter()
    turns = {}
    for index, change in sorted(enumerate(changes), key=lambda numbered: numbered[1].startswith(("-", "−"))):
        table = match[1] if (match := _TABLE.search(change)) else ""
        turns[index] = counts[table]
        counts[table] += 1
    return sorted(turns, key=turns.__getitem__)


def wrapped_row(change: str, columns: int, most_lines: int) -> list[str]:
    """Break a long row, if possible between its values, and indent its further lines. Cut off what still does not fit."""
    lines: list[str] = []
    rest = change
    while display_width(rest) > columns and len(lines) < most_lines - 1:
        start = cut(f"{rest} ", columns + 1).removesuffix("…")  # The space ensures that `cut` shortens the text.
        gaps = list(_GAP.finditer(start)) or _LESSER_GAP.finditer(start)
        end = max((gap.end() for gap in gaps), default=len(start))
        lines.append(rest[:end])
        rest = f" {rest[end:].lstrip()}"
    return [*lines, cut(rest, columns)]


def _joined(rows: Iterable[list[str]], columns: int) -> list[str]:
    """Return the lines of several rows. A row of one line shares the line before it, if there is room."""
    lines: list[str] = []
    for row in rows:
        # Only a sign shows where a row begins within a line.
        if lines and len(row) == 1 and row[0].startswith(("+", "-", "−", "…")) and display_width(f"{lines[-1]} {row[0]}") <= columns:
            lines[-1] += f" {row[0]}"
        else:
            lines += row
    return lines

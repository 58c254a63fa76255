"""Matches the columns of a channel if its sender and its receiver declare them differently.

The two sides may run different programs, or different versions of one program. Columns normally match by position.
But if the two sides use the same column name at different positions, all columns must match by name.
`column_order` decides how columns match. docs/meaning.md explains the rules under "Between nodes".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from bloompy.errors import WireError
from bloompy.schema import PlainRow, Schema

SHOWN_CHARACTERS = 200
"""An error message shows at most this many characters of a declaration."""

_HINT = "give the columns the same names on both sides, or keep each name that both sides use at the same position"


def column_order(sent: Sequence[str], declared: Sequence[str]) -> tuple[int, ...]:
    """Return, for each column of the receiver, the position of its value in the sender's rows.

    Args:
        sent: the names of the sender's columns. The name of the address column begins with `@`, as in the result of `marked_names`.
        declared: the names of the receiver's columns, in the same form.

    Raises:
        WireError: the columns do not match. The message names both declarations.

    Example:
        column_order(["@to", "payer", "payee"], ["@me", "payee", "payer"])  # (0, 2, 1), by name
        column_order(["@to", "x"], ["@me", "y"])                            # (0, 1), by position
    """
    if len(sent) != len(declared):
        raise WireError(
            f"{both_declarations(sent, declared)}: the numbers of columns differ", hint="declare the same columns on both sides"
        )

    receiver_positions = {name.removeprefix("@"): position for position, name in enumerate(declared)}
    # These are the names that both sides use, but at different positions.
    moved = [name for position, name in enumerate(sent) if receiver_positions.get(name.removeprefix("@"), position) != position]
    if not moved or _differ_in_point_of_view(sent, declared, moved):
        return tuple(range(len(declared)))

    # Match by name. The two address columns always match each other, whatever their names, because both hold the receiver's address.
    # So `@to` on one side never matches a plain column `to` on the other side. That plain column has no match, and the row is rejected.
    sender_positions = {_without_address_name(name): position for position, name in enumerate(sent)}
    receiver_names = [_without_address_name(name) for name in declared]
    if sender_positions.keys() != set(receiver_names):
        reason = f"{moved[0].removeprefix('@')!r} is at another position, but not all columns match by name"
        raise WireError(f"{both_declarations(sent, declared)}: {reason}", hint=_HINT)
    return tuple(sender_positions[name] for name in receiver_names)


def _differ_in_point_of_view(sent: Sequence[str], declared: Sequence[str], moved: Sequence[str]) -> bool:
    """Return whether a name seems to have moved only because each side names the columns from its own point of view.

    For example, the sender declares `@to, me`, and the receiver declares `@me, sender`. Each side calls its own address `me`, and the
    columns still match by position. The function tests three conditions: only one name has moved, it is the name of an address column, and
    both address columns have the same position. Two columns that have swapped their names do not pass this test.
    """
    addresses = [(position, name) for names in (sent, declared) for position, name in enumerate(names) if name.startswith("@")]
    address_names = {name.removeprefix("@") for _, name in addresses}
    address_positions = {position for position, _ in addresses}
    return len(moved) == 1 and moved[0].removeprefix("@") in address_names and len(address_positions) == 1


def _without_address_name(name: str) -> str:
    """Return "@" for the address column, and the unchanged name for any other column."""
    return "@" if name.startswith("@") else name


def marked_names(schema: Schema) -> tuple[str, ...]:
    """Return the names of the columns. The name of the address column gets the prefix `@`."""
    return tuple(f"@{column.name}" if column.address else column.name for column in schema.columns)


def both_declarations(sent: Sequence[str], declared: Sequence[str]) -> str:
    """Return the part of an error message that lists the columns of the sender and of the receiver."""
    return f"the sender declares {shown_names(sent)}, and the receiver declares {shown_names(declared)}"


def shown_names(names: Sequence[str]) -> str:
    """Format column names for an error message. A peer may send any text, so cut long names and escape control characters."""
    return repr(", ".join(names))[:SHOWN_CHARACTERS]


def keeps_positions(order: tuple[int, ...]) -> bool:
    """Return whether a result of `column_order` leaves every column in its position."""
    return order == tuple(range(len(order)))


# --- for code that follows a message from node to node ----------------------------------------------------------


def reordered(row: PlainRow, source: Schema | None, target: Schema | None) -> PlainRow:
    """Convert a message from the column order of `source` to the column order of `target`.

    Both schemas belong to one channel. Matching is symmetric, so either may be the sender's. The row is returned unchanged if a schema is
    None, if the columns do not match, or if the row has the wrong length.
    """
    order = _permutation(source, target)
    return row if order is None or len(row) != len(order) else tuple([row[position] for position in order])


def all_reordered(
    rows: Mapping[str, Sequence[PlainRow]], source: Mapping[str, Schema], target: Mapping[str, Schema]
) -> Mapping[str, Sequence[PlainRow]]:
    """Convert messages from the column order of one program to that of another. All three arguments are indexed by channel.

    If no column moves, the result is the object `rows` itself.
    """
    if not any(_permutation(source.get(channel), target.get(channel)) for channel in rows):
        return rows
    return {channel: [reordered(row, source.get(channel), target.get(channel)) for row in messages] for channel, messages in rows.items()}


def reordered_values(known: Mapping[int, Any], source: Schema | None, target: Schema | None) -> dict[int, Any]:
    """Reorder a message of which only some values are known.

    `known` maps positions in `source` to values. The result has the same values, under their positions in `target`.
    """
    order = _permutation(source, target)
    return dict(known) if order is None else {order.index(position): value for position, value in known.items()}


def _permutation(source: Schema | None, target: Schema | None) -> tuple[int, ...] | None:
    """Return the `column_order` for two schemas, or None if there is nothing to reorder.

    There is nothing to reorder if the order is the same, if the columns do not match, or if one side does not have the channel.
    """
    if source is None or target is None or source.names == target.names:
        return None
    try:
        order = column_order(marked_names(source), marked_names(target))
    except WireError:
        return None
    return None if keeps_positions(order) else order

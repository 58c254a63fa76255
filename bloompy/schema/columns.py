"""Defines `Column`, and checks that a list of columns forms a valid schema."""

from typing import Annotated, Any, get_args, get_origin
from unicodedata import normalize

from attrs import field, frozen

from bloompy.base.source_span import Span
from bloompy.errors import SchemaError
from bloompy.lattices import is_lattice

TUPLE_ATTRIBUTES = frozenset(dir(tuple)) - {"count", "index", "__doc__"}
"""The names that no column can have, such as `__len__`.

Every row is a tuple, and would stop working if a column hid one of these tuple attributes.
"""


def _hashable_type(annotation: Any) -> Any:
    """Return a column's type in a form that can be the key of a cache.

    `Annotated` takes any notes, such as lists. Only other tools read those, so the name of its class can stand in for such a note.
    """
    try:
        hash(annotation)
    except TypeError:
        origin = get_origin(annotation)
        arguments = get_args(annotation)
        if origin is None:
            return annotation
        if origin is Annotated:
            return Annotated[(_hashable_type(arguments[0]), *map(_hashable_note, arguments[1:]))]
        return origin[tuple(map(_hashable_type, arguments))]
    return annotation


def _hashable_note(note: object) -> object:
    try:
        hash(note)
    except TypeError:
        return type(note).__name__
    return note


@frozen
class Column:
    """One column of a schema.

    Attributes:
        name: the name by which rules and rows refer to the column.
        type: the type of the values, or `Any` if the column has no type.
        text: the type as the user wrote it, or "" if the column has no type.
        key: whether the column is part of the key.
        address: whether the column is marked with `@`, and so holds the address of a node.
        hidden: whether bloompy has added the column for its own use. Hidden columns come last. A rule that unpacks or copies a whole row
            does not get them.
        private: whether recordings store hashes instead of the column's values. This flag is not part of the column's text, and is ignored
            when columns are compared. So stores and other nodes do not notice if it changes.
    """

    name: str
    type: Any = field(default=Any, converter=_hashable_type)
    text: str = ""
    key: bool = True
    address: bool = False
    hidden: bool = False
    private: bool = field(default=False, eq=False)

    def __str__(self) -> str:
        return ("@" if self.address else "") + self.name + (f": {self.text}" if self.text else "")


def check_columns(columns: list[Column], span: Span | None) -> None:
    """Raise a SchemaError if the columns cannot form a schema."""
    names = [column.name for column in columns]
    for name in names:
        if name in TUPLE_ATTRIBUTES:
            hint = "names with two underscores on both sides are Python's own; choose another"
            raise SchemaError(f"a column cannot be named {name!r}, since every row has its own {name}", span, hint=hint)
        if names.count(name) > 1:
            raise SchemaError(f"two columns are named {name!r}", span, hint="give each column a name of its own")
    if sum(column.address for column in columns) > 1:
        raise SchemaError("two columns are marked @", span, hint="a message has one destination, and a row one place")
    for column in columns:
        if column.address and column.private:
            hint = "a recording names the nodes that talk to each other; leave out `private`"
            raise SchemaError(f"the address column {column.name!r} cannot be private", span, hint=hint)
    _check_lattices(columns, span)


def _check_lattices(columns: list[Column], span: Span | None) -> None:
    """Raise a SchemaError if a lattice is in the key, or if only some of the value columns are lattices.

    A lattice value grows, but a key identifies the row and must never change. Two rows with the same key can merge only if every value
    column can merge.
    """
    for column in columns:
        if column.key and is_lattice(column.type):
            hint = f'a key must not change, so move the column after the arrow, as in "id -> {column.name}: {column.text}"'
            raise SchemaError(f"the key column {column.name!r} has the lattice type {column.text}", span, hint=hint)
    value_columns = [column for column in columns if not column.key]
    plain_columns = [column for column in value_columns if not is_lattice(column.type)]
    if plain_columns and len(plain_columns) < len(value_columns):
        raise SchemaError(
            f"the value column {plain_columns[0].name!r} is not a lattice, but others are, so two rows with the same key cannot be merged",
            span,
            hint="make all value columns lattices (lmax, lmin, lset, …), "
            "or move the remaining ones into the key or into another collection",
        )


def as_identifier(column: str) -> str:
    """Return the name by which Python code refers to a column. It differs only for a few characters, such as the micro sign."""
    return column if column.isascii() else normalize("NFKC", column)

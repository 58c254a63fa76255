"""Checks and converts the arguments of `table`, `channel` and the other functions that declare collections."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

from bloompy.base.durability_types import Durability, Was
from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError, RowError
from bloompy.language.collection_options.durability import durability, past
from bloompy.language.declarations.borrowed_schemas import borrowed_schema, lattice_schema
from bloompy.lattices.base import LatticeSchema
from bloompy.schema import Schema, parse_schema, resolver
from bloompy.schema.schema import schema_of_row_class


def read_schema_argument(schema: Any, extra_arguments: tuple[Any, ...] = (), kind: str = "table") -> tuple[Schema, Span]:
    """Parse the first argument of a declaration such as `table(…)`. Return the `Schema`, and the declaration's position in the source.

    This function looks for the declaration exactly two frames up the stack. So the public function, such as `table`, must call it directly.

    Args:
        schema: the text of a schema, a `Row` class, or the `schema` of another collection.
        extra_arguments: any further positional arguments. They are always a mistake, as in `table("a", "b")`, and get a helpful error.
        kind: the kind of the new collection.
    """
    frame = sys._getframe(2)
    span = Span.of_frame(frame)
    if extra_arguments:
        columns = ", ".join(map(str, (schema, *extra_arguments)))
        raise DeclarationError("the columns must be in one string", span, hint=f'write "{columns}"')
    if isinstance(schema, str):
        return parse_schema(schema, resolver(frame), span), span
    if isinstance(schema, Schema):
        return borrowed_schema(schema, kind, span), span
    if isinstance(schema, LatticeSchema):
        return lattice_schema(schema.lattice, span), span
    if (row_schema := schema_of_row_class(schema)) is not None:
        return row_schema, span
    if isinstance(getattr(schema, "schema", None), Schema | LatticeSchema):
        raise DeclarationError("a collection is not a schema", span, hint="to reuse its columns, write .schema after its name")
    raise DeclarationError(f"{schema!r} is not a schema", span, hint='pass a string such as "src, dst -> cost: int" or a Row class')


def require_address(schema: Schema, span: Span) -> None:
    """Raise a DeclarationError if the schema of a channel has no `@` column."""
    if schema.address is None:
        raise DeclarationError("a channel needs an address column", span, hint='mark it with @, as in "@dst, src, text"')


def forbid_address(schema: Schema, span: Span, kind: str) -> None:
    """Raise a DeclarationError if the schema has an `@` column. `kind` names the kind of collection in the error."""
    if schema.address is not None:
        hint = "leave out the @: only channels, tables, scratches and outputs can have one"
        raise DeclarationError(f"{'an' if kind == 'input' else 'a'} {kind} cannot have an address column", span, hint=hint)


def check_address_in_key(schema: Schema, span: Span) -> None:
    """Raise a DeclarationError if the schema has an `@` column that is not part of the key.

    In a table, scratch or output, that column names the node that stores the row. If it were not in the key, two nodes could hold rows with
    the same key, and one node would have to give up its row.
    """
    if schema.address is not None and schema.address not in schema.key_indexes:
        name = schema.names[schema.address]
        raise DeclarationError(
            f"the address column {name!r} must be part of the key", span, hint=f'write it before the arrow: "@{name}, … -> …"'
        )


def storage_options(durable: Durability, was: Was, added: Mapping[str, Any] | None, span: Span) -> dict[str, Any]:
    """Return the storage options of a table: "durable", "delayed" and "past". "past" holds the table's former names and added columns."""
    is_durable, is_delayed = durability(durable, span)
    return {"durable": is_durable, "delayed": is_delayed, "past": past(is_durable, was, added, span)}


def positive_seconds(seconds: Any, option: str, span: Span) -> float:
    """Return a duration as a float. If it is not a number above 0, raise a DeclarationError that names the `option`."""
    # `not seconds > 0` also rejects NaN, which `seconds <= 0` would accept.
    if isinstance(seconds, bool) or not isinstance(seconds, int | float) or not seconds > 0:
        raise DeclarationError(f"{option} cannot be {seconds!r}", span, hint="pass a positive number of seconds, or a param")
    return float(seconds)


def added_values(added: Any, schema: Schema, span: Span) -> dict[str, Any]:
    """Check the argument `added=` of a table, and return its values by column. An int for a float column becomes a float."""
    if not isinstance(added, Mapping | None):
        raise DeclarationError(f"added={added!r}", span, hint='give the value by column: added={"column": value}')
    values = dict(added or {})
    for name, value in values.items():
        if name not in schema.index:
            raise DeclarationError(f"added= names {name!r}, which is not a column", span, hint=f"the columns are {schema}")
        try:
            values[name] = schema.fitting(name, value)
        except RowError as error:
            raise DeclarationError(f"added= has a value that does not fit its column: {error.message}", span, hint=error.hint) from None
    return values


def public_option(public: object, schema: Schema, span: Span) -> dict[str, bool]:
    """Return the option for `public=`. Raise DeclarationError if clients must not see these columns."""
    if not isinstance(public, bool):
        raise DeclarationError(f"public={public!r:.80} must be True or False", span, hint="to choose who may read, pass users= to the node")
    if public and (hidden := [column.name for column in schema.columns if column.private]):
        hint = "make a scratch with the other columns public instead"
        raise DeclarationError(f"a collection with the private column {hidden[0]!r} cannot be public", span, hint=hint)
    return {"public": True} if public else {}

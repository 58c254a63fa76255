"""Generates code that computes how `<+`, `<-` and `<+-` will change a table in the next tick.

The code is part of the *tick function*, a generated function that runs a whole tick.

Suppose that a single `<+` fills the table `t4`, and that the table's key is its first column. `r7` holds the rows of the right side.
The code is:

    ```
    _held = t4.rows; _moved = {}
    if len(r7) > 1 and len({_row[0] for _row in r7.values()}) < len(r7): raise _Unusual
    for _row in r7.values():
        _key = _row[0]
        _old = _held.get(_key)
        if _old != _row:
            if _old is not None: raise _Unusual
            _moved[_key] = _row
    ```

The code raises `_Unusual` for anything that may be a key conflict. The evaluator then repeats the tick without the tick function, on its
slower *general path*. There, `rows/pending_changes.py` handles all cases and reports the errors.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bloompy.language.ir.nodes import Rule
from bloompy.schema import Schema


def deferred_update_lines(table: str, schema: Schema, sides: Sequence[tuple[Rule, str]], is_exact: bool) -> Iterator[str]:
    """Yield the lines that compute the dict `_moved`. It maps each key that will change to its new row, or to None for a deletion.

    Args:
        table: the name of the variable that holds the table's `Relation`.
        schema: the schema of the table.
        sides: the statements that change the table, each with the name of the variable that holds the rows of its right side.
        is_exact: whether `<+-` also replaces an equal row whose values have other types.
    """
    key = key_of_row(schema)
    insertions = [(rule.operator == "<+-", side) for rule, side in sides if rule.operator != "<-"]
    deletions = [(rule.by_key, side) for rule, side in sides if rule.operator == "<-"]
    single_insertion = len(insertions) == 1 and not deletions
    # The right side of a deletion is a dict whose keys are whole rows. For a row with one column, the key is the bare value.
    old_row = "_old[0]" if schema.width == 1 else "_old"
    old_is_deleted = " or ".join(f"_key in {side}" if by_key else f"{old_row} in {side}" for by_key, side in deletions)

    yield f"_held = {table}.rows; _moved = {{}}"
    if insertions and not single_insertion:
        # `_places` collects the inserted rows of all statements by key, to find conflicts among them.
        yield "_places = {}"
    for is_upsert, side in insertions:
        if single_insertion and not schema.all_key:
            # With a single statement, counting the distinct keys is enough to find a conflict.
            yield f"if len({side}) > 1 and len({{{key} for _row in {side}.values()}}) < len({side}): raise _Unusual"
        yield f"for _row in {side}.values():"
        yield f"    _key = {key}"
        if not single_insertion:
            yield "    _there = _places.setdefault(_key, _row)"
            yield "    if _there is not _row:"
            yield "        if _there != _row: raise _Unusual"
            yield "        continue"
        yield "    _old = _held.get(_key)"
        yield "    if _old != _row or not _are_alike(_old, _row):" if is_exact and is_upsert else "    if _old != _row:"
        if not is_upsert:
            # `<+` may replace a row that is deleted in the same tick. The general path decides all other cases.
            unless_deleted = f" and not ({old_is_deleted})" if old_is_deleted else ""
            yield f"        if _old is not None{unless_deleted}: raise _Unusual"
        yield "        _moved[_key] = _row"
    for by_key, side in deletions:
        # If a key is both deleted and inserted, the insertion wins.
        unless_inserted = " and _key not in _places" if insertions else ""
        if by_key:
            yield f"for _key in {side}:"
            yield f"    if _key in _held{unless_inserted}: _moved[_key] = None"
        else:
            yield f"for _row in {side}.values():"
            yield f"    _key = {key}"
            yield f"    if _held.get(_key) == _row{unless_inserted}: _moved[_key] = None"


def key_of_row(schema: Schema) -> str:
    """Return the source of an expression for the key of `_row`, such as `_row[0]` or `(_row[0], _row[2])`."""
    if len(schema.key_indexes) > 1 and schema.all_key:
        return "_row"
    columns = [f"_row[{i}]" for i in schema.key_indexes]
    return columns[0] if len(columns) == 1 else f"({', '.join(columns)})"

"""Builds the data that the web pages show about one instance of a program: its kind, peers, tables and rules.

Most functions get the rows through a `Read` function. So they work for a live or a simulated node, now or at any past tick.
Their results are plain values that can be sent as JSON.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterator, Mapping
from hashlib import blake2b
from importlib import import_module
from itertools import islice
from typing import Any, NamedTuple

from bloompy.base.stable_repr import stable_repr
from bloompy.engine.evaluator_protocols import Evaluator
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.language.ir.program import Program
from bloompy.program import Bloom
from bloompy.runtime.explainer.recent_changes import RecentChanges, persistent_collections
from bloompy.runtime.recording.redaction import Redactor
from bloompy.schema import Key, Schema

ROWS = 40
"""The maximum number of rows that a page shows of one table."""

_MAX_SLOW_RULES = 20
"""How many of the slowest rules are shown."""
_MAX_BUSY_RULES = 7
"""How many of the rules with the most new rows are shown."""
_MAX_NODE_ROWS = 1_000
"""The maximum number of rows that are read from a collection that lists nodes."""

type Read = Callable[[str], Mapping[Key, PlainRow]]
"""A function that returns the rows of a collection by key, as of the end of some tick. The caller must not change them."""


def kind_of(program: type) -> dict[str, Any]:
    """Describe a program: the name of its class, the kind by which pages group it, and the names of its views."""
    kind = getattr(program, "__kind__", program.__name__)
    return {"class": program.__qualname__, "kind": kind, "views": sorted(getattr(program, "__views__", {}))}


def describe_instance(program: type[Bloom], read: Read) -> dict[str, Any]:
    """Return `kind_of(program)`. If the program declares `__leader__`, add the address of the `leader`, or "" if there is none."""
    description = kind_of(program)
    if (leader := getattr(program, "__leader__", None)) is not None:
        description["leader"] = leader_in(read(leader))
    return description


class KnownNode(NamedTuple):
    """A peer that a program lists in one of its collections.

    Attributes:
        address: where the node listens.
        kind: the kind by which pages group it.
        identity: its permanent id; "" if the collection has none.
        seen: when it last responded; None unless the node is from a `__silent__` collection.
    """

    address: str
    kind: str
    identity: str
    seen: float | None


def listed_nodes(program: type, attribute: str, schemas: Mapping[str, Schema], read: Read) -> Iterator[KnownNode]:
    """Yield the nodes that are listed in the collections of a program's `__known__` or `__silent__`.

    Both attributes map a kind of node to the name of a collection. The kind "" means the program's own kind.
    In the collection, the column `address` has one address or a tuple of them. Without such a column, the first column is used.
    An optional column `node` holds the node's permanent id. In `__silent__` collections, the column `seen` is when the node last responded.

    Args:
        attribute: "__known__" for the nodes that the program works with, or "__silent__" for those that have stopped responding.
    """
    for kind, name in getattr(program, attribute, {}).items():
        index = schemas[name].index
        address_column = index.get("address", 0)
        for row in islice(read(name).values(), _MAX_NODE_ROWS):
            # If `node` is itself the address column, it is not an identity.
            has_identity = index.get("node", address_column) != address_column
            identity = str(row[index["node"]]) if has_identity else ""
            seen = float(row[index["seen"]]) if attribute == "__silent__" else None
            addresses = row[address_column] if isinstance(row[address_column], tuple) else (row[address_column],)
            for address in addresses:
                yield KnownNode(str(address), kind or kind_of(program)["kind"], identity, seen)


def known_nodes(program: type[Bloom], schemas: Mapping[str, Schema], read: Read) -> list[tuple[str, str, float | None, str]]:
    """Return (address, kind, seen, identity) for each node that a program knows, even if it never sends to that node.

    The `__known__` nodes come first. Up to `ROWS` unresponsive nodes follow, most recently seen first.
    An unresponsive node is left out if it was removed on purpose.
    """
    removed_nodes = set(removed_node_ids(program, read))
    silent = [node for node in listed_nodes(program, "__silent__", schemas, read) if (node.identity or node.address) not in removed_nodes]
    silent.sort(key=lambda node: -(node.seen or 0.0))
    nodes = (*listed_nodes(program, "__known__", schemas, read), *silent[:ROWS])
    return [(node.address, node.kind, node.seen, node.identity) for node in nodes]


def removed_node_ids(program: type, read: Read) -> list[str]:
    """Return the identities or addresses of the nodes that were removed on purpose: the first column of the `__removed__` collection."""
    name = getattr(program, "__removed__", None)
    return [str(row[0]) for row in islice(read(name).values(), _MAX_NODE_ROWS)] if name else []


def check_names(program: type, schemas: Mapping[str, Schema]) -> None:
    """Check that every collection named in a program's class attributes exists.

    Raises:
        UsageError: if `__leader__`, `__leading__`, `__unsure__`, `__removed__`, `__known__` or `__silent__` names an unknown collection,
            or if a `__silent__` collection has no column `seen`.
    """
    single = {attribute: getattr(program, attribute, None) for attribute in ("__leader__", "__leading__", "__unsure__", "__removed__")}
    names_by_attribute: dict[str, tuple[str, ...]] = {attribute: (name,) for attribute, name in single.items() if name is not None}
    names_by_attribute |= {attribute: tuple(getattr(program, attribute, {}).values()) for attribute in ("__known__", "__silent__")}
    for attribute, names in names_by_attribute.items():
        for name in names:
            if not isinstance(name, str) or name not in schemas:
                raise UsageError(f"{program.__qualname__}.{attribute}: {name!r} is not one of its collections")
    for name in names_by_attribute["__silent__"]:
        if "seen" not in schemas[name].index:
            hint = "add that column, with the time at which the node was heard last"
            raise UsageError(f"{program.__qualname__}.__silent__: {name!r} has no column 'seen'", hint=hint)


def leader_in(rows: Mapping[Key, PlainRow]) -> str:
    """Return the leader's address from the rows of a `__leader__` collection: the first column of its only row, or "" if it is empty."""
    row: PlainRow = next(iter(rows.values()), ("",))
    return str(row[0])


def tables(
    program: Program, read: Read, recent: RecentChanges, now: float, wanted: str, redactor: Redactor | None = None
) -> dict[str, Any]:
    """Return a list of all tables, and some rows of one of them.

    Args:
        program: declares the tables.
        read: returns their rows.
        recent: their latest changes.
        now: the time in seconds.
        wanted: the table whose rows are shown. If it is not in the list, the first table of the list is shown.
        redactor: hides private values.

    Returns:
        A dict with two keys. `tables` has (name, number of rows, seconds since the last change or None) for each table.
        Recently changed tables come first, then larger ones. Tables of inner modules come after all others.
        `table` describes the shown table, as `_table_window` returns it; it is None if there are no tables.
    """
    summaries = []
    for table in persistent_collections(program):
        changed_at = recent.last(table.name)
        size = len(read(table.name))
        if (size or table.name != "dead_letter") and (not table.served or table.name == wanted):
            summaries.append((table.name, size, _seconds_ago(changed_at, now)))
    summaries.sort(key=_display_order)
    names = [name for name, _, _ in summaries]
    if not names:
        return {"tables": summaries, "table": None}
    shown_name = wanted if wanted in names else names[0]
    return {"tables": summaries, "table": _table_window(program, read, recent, now, shown_name, redactor)}


def _display_order(summary: tuple[str, int, float | None]) -> tuple[bool, bool, float, int]:
    """Return the sort key of a table in the list that `tables` returns."""
    name, size, changed_ago_s = summary
    is_inner = "." in name
    return is_inner, changed_ago_s is None, changed_ago_s or 0.0, -size


def _seconds_ago(time: float | None, now: float) -> float | None:
    return None if time is None else round(max(0.0, now - time), 3)


def schema_in(program: Program, collection: str) -> Schema:
    """Return the schema of one of a program's collections.

    Raises:
        UsageError: if the program has no collection of that name.
    """
    schema = program.schemas.get(collection)
    if schema is None:
        raise UsageError(f"there is no collection {collection!r:.80}")
    return schema


def find(schema: Schema, rows: Collection[PlainRow], text: str) -> dict[str, Any]:
    """Search for rows that contain `text` in one of their values.

    Returns:
        A dict with the number of matches (`total`), the number of rows searched (`of`), and up to `ROWS` matches (`rows`).
        Rows in which a whole value equals the text come first.
    """
    exact_matches: list[PlainRow] = []
    partial_matches: list[PlainRow] = []
    total = 0
    # Every row contains the empty text, so counting the rows of a large table need not read them.
    for row in rows if text else islice(rows, ROWS):
        values = [value if type(value) is str else str(value) for value in row]
        if any(text in value for value in values):
            total += 1
            matches = exact_matches if text in values else partial_matches
            if len(matches) < ROWS:
                matches.append(row)
    shown = [
        {"how": "", "ago": None, "cells": _cells(row), "key": _json_key(schema, row)} for row in (*exact_matches, *partial_matches)[:ROWS]
    ]
    return {"total": total if text else len(rows), "of": len(rows), "rows": shown}


def _table_window(program: Program, read: Read, recent: RecentChanges, now: float, name: str, redactor: Redactor | None) -> dict[str, Any]:
    """Return the `name`, `columns`, `comment` and `total` size of a table, and up to `ROWS` of its `rows`, recently changed ones first.

    Each row is a dict. `how` is "+" for inserted, "-" for deleted, or "" if no change is known. `ago` is the seconds since that change.
    `cells` has the values as texts, and `key` is from `_json_key`.
    """
    from bloompy.language.compiler.quoting.collection_comments import comment_of  # imported late, because only an observed node needs it

    schema = program.schemas[name]
    rows = read(name)
    shown = []
    for changed_at, how, real_row in recent.window(name, rows, now, ROWS):
        row = redactor.row(name, real_row) if redactor else real_row
        shown.append({"how": how, "ago": _seconds_ago(changed_at, now), "cells": _cells(row), "key": _json_key(schema, row)})
    return {"name": name, "columns": schema.names, "comment": comment_of(program.by_name[name]), "total": len(rows), "rows": shown}


def rules(evaluator: Evaluator) -> list[Any] | None:
    """Return (label, source location, head, text, runs, seconds) for each of the slowest rules. Return None if profiling is off."""
    if not evaluator.environment.profile:
        return None
    from bloompy.engine.explain.slowest_rules import hottest  # imported late, because few nodes ever need it

    slowest = hottest(evaluator.internals(), _MAX_SLOW_RULES) or []
    return [(rule.label, place, rule.head, text, counts.runs, round(counts.seconds, 6)) for rule, place, text, counts in slowest]


def busy_rules(machine: Machine) -> list[Any]:
    """Return (label, source location, head, text, rows) for the rules that derived the most new rows. Counting starts at the first call."""
    from bloompy.engine.explain.derived_row_counts import busiest  # imported late, because few nodes ever need it

    return busiest(machine.tally(), _MAX_BUSY_RULES)


def view(program: type[Bloom], read: Read, given: Mapping[str, str]) -> Any:
    """Call one of the program's view functions, which summarize its rows for a page, and return the result.

    Args:
        program: its `__views__` maps the name of each view to a function, written as "module:function".
        read: returns the rows of a collection. It is passed on to the function.
        given: the key "view" selects the view. All other items are passed on to the function.

    Raises:
        UsageError: if the program has no such view.
    """
    name = given.get("view", "")
    function_path = getattr(program, "__views__", {}).get(name)
    if function_path is None:
        raise UsageError(f"{program.__qualname__} has no view {name!r:.80}")
    module_name, _, function_name = function_path.partition(":")
    function = getattr(import_module(module_name), function_name)
    return function(read, {key: value for key, value in given.items() if key != "view"})


def _cells(row: PlainRow) -> list[str]:
    """Return the values of a row as texts for display."""
    from bloompy.engine.provenance.answers import cell_text  # imported late, because only an observed node needs it

    return [cell_text(value) for value in row]


_JSON_SCALARS = (str, int, float, bool, type(None))


_DIGEST = "digest:"


def _json_key(schema: Schema, row: PlainRow) -> str:
    """Return the text with which a page asks about a row: its key columns as a JSON list, or their digest if JSON cannot hold them.

    The key travels as text, because a browser would round long numbers if it parsed them.
    """
    key = tuple(row[i] for i in schema.key_indexes)
    if _fits_json(key):
        return json.dumps(key)
    return _DIGEST + blake2b(stable_repr(key).encode(errors="backslashreplace"), digest_size=16).hexdigest()


def _fits_json(value: Any) -> bool:
    """Return whether `key_of_json` can restore a value from JSON."""
    # `value == value` is false for NaN.
    return all(map(_fits_json, value)) if type(value) is tuple else type(value) in _JSON_SCALARS and value == value


def key_of_json(schema: Schema, text: str, read: Callable[[], Mapping[Key, PlainRow]]) -> tuple[Any, ...]:
    """Return the key columns for a text from `_json_key`. Even a single one is in a tuple, or its value could be mistaken for a row.

    Args:
        read: returns the rows of the collection, among which a digest is looked up.

    Raises:
        UsageError: if no row has the digest, or if the text is not a JSON list with one value for each key column.
    """
    if text.startswith(_DIGEST):
        for row in read().values():
            if _json_key(schema, row) == text:
                return tuple(row[i] for i in schema.key_indexes)
        raise UsageError("the row is not in its table at this time")
    try:
        values = json.loads(text)
    except ValueError:
        values = None
    if not isinstance(values, list) or len(values) != len(schema.key_indexes):
        raise UsageError(f"{text!r:.80} is not a key of {schema}", hint="write a list of its columns as JSON")
    return tuple(map(_with_tuples, values))


def _with_tuples(value: Any) -> Any:
    """Convert the lists in a parsed JSON value to tuples, at any depth."""
    return tuple(map(_with_tuples, value)) if isinstance(value, list) else value

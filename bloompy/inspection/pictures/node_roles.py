"""Follows the role of each node through a trace, for the lifelines of a space-time diagram.

A role is the value of one column, or the fact that a collection has a row. The user can name that column. Otherwise we go by the class
attributes `__leading__` and `__leader__`, and by the names that protocols commonly use, such as `role` and `leading`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from attrs import frozen

from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.markup.row_format import rounded_text
from bloompy.errors import UsageError

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Collection, Program
    from bloompy.runtime.recording.trace_events import Event

_LEADER_FLAGS = ("leading", "leads", "is_leader", "is_primary")
"""A node leads while it has a row in a collection with such a name."""
_LEADER_TITLES = ("leader", "primary", "master", "coordinator")
"""A collection or column with such a name usually holds the address of the leader."""
_STATE_NAMES = ("state", "status", "phase", "mode")


class Role(NamedTuple):
    """The role of a node. `text` is "" if the node has none."""

    text: str = ""
    since_s: float = 0.0

    @property
    def leads(self) -> bool:
        """Whether this is the role of a leader."""
        return self.text.partition("(")[0].lower() in (*_LEADER_FLAGS, *_LEADER_TITLES)


@frozen
class _RoleSource:
    """The place of a role in a program: a column, or a whole collection if `column` is None. `name` is what a reader calls it."""

    collection: Collection
    column: int | None
    name: str


class RoleTracker:
    """Follows the roles of all nodes. Call `take` for each event in order.

    Args:
        programs: the program of each node, by address.
        wanted: "collection.column", a column or a collection. None looks for common names, and "" gives no node a role.
        declared: the `__leading__` and the `__leader__` of each node's class.

    Attributes:
        roles: the present role of each node whose program has one.

    Raises:
        UsageError: no program has `wanted`, or a program has it several times.
    """

    def __init__(self, programs: Mapping[str, Program], wanted: str | None, declared: Mapping[str, tuple[str | None, str | None]]) -> None:
        if not isinstance(wanted, str | None):
            raise UsageError(f"a picture's role={wanted!r:.80} is not a name", hint='give a text such as "state.term", or "" for no roles')
        self._is_guessed = wanted is None
        self._nodes = frozenset(programs)
        self._sources: dict[str, _RoleSource] = {}
        for node, program in programs.items():
            usual = _usual_sources(program, *declared.get(node, (None, None)))
            if source := next(usual, None) if wanted is None else _named_source(program, wanted):
                self._sources[node] = source
        if wanted and not self._sources:
            suggestible = {name for program in programs.values() for name in program.suggestible_names}
            sources = (pair for program in programs.values() for pair in _sources_by_name(program))
            known = sorted({name for name, source in sources if source.collection.name in suggestible})
            hint = did_you_mean(wanted, known, 'write "collection.column", such as "state.term"')
            raise UsageError(f"a picture's role={wanted!r} is not a column, table or view of any node", hint=hint)
        # The rows of each node's source by key, after each tick that changed them.
        self._versions: dict[str, list[tuple[int, dict[Any, Sequence[Any]]]]] = {node: [(0, {})] for node in self._sources}
        self.roles = {node: Role(self._text(node)) for node in self._sources}

    def take(self, event: Event) -> Role | None:
        """Return the new role of the event's node, or None if the role stays the same. A node that is down has no role."""
        if event.node not in self._sources:
            return None
        collection = self._sources[event.node].collection
        versions = self._versions[event.node]
        if event.kind in ("crash", "stop"):
            stored_rows = [rows for step, rows in versions if step <= event.stored][-1]
            versions[:] = [(0, stored_rows if collection.durable else {})]
            text = ""
        elif event.tick is not None:
            deleted = event.tick.deleted.get(collection.name, ())
            inserted = event.tick.inserted.get(collection.name, ())
            if deleted or inserted:
                key_of = collection.schema.key_of
                deleted_keys = set(map(key_of, deleted))
                kept = {key: row for key, row in versions[-1][1].items() if key not in deleted_keys}
                versions.append((event.step, kept | {key_of(row): row for row in inserted}))
            text = self._text(event.node)
        else:
            return None
        if text == self.roles[event.node].text:
            return None
        self.roles[event.node] = Role(text, event.time)
        return self.roles[event.node]

    def _text(self, node: str) -> str:
        """Return the role that the present rows of a node give it."""
        source = self._sources[node]
        rows = list(self._versions[node][-1][1].values())
        if source.column is None:
            if self._is_guessed:
                rows = [row for row in rows if self._says_that_node_leads(source, row, node)]
            # A table may remember a term that is long over. So the role cites that term, and does not claim more than the row.
            terms = [value for row in rows for value in row[:1] if type(value) is int]
            if terms and self._is_guessed and source.collection.kind == "table":
                return f"{source.name}({max(terms)})"
            return source.name if rows else ""
        if not rows and source.collection.default is not None and not source.collection.schema.key_indexes:
            rows = [source.collection.default]
        values = [row[source.column] for row in rows]
        if self._is_guessed and source.name in _LEADER_TITLES:
            return source.name if any(value is True or value == node for value in values) else ""
        text = ", ".join(sorted(set(map(rounded_text, values))))
        if not text or (text.isidentifier() and text not in ("None", "True", "False", *self._nodes)):
            return text
        # A number or an address needs its column's name. And a `state` that holds such a value is data, not a role.
        return "" if self._is_guessed and source.name != "role" else f"{source.name}={text}"

    def _says_that_node_leads(self, source: _RoleSource, row: Sequence[Any], node: str) -> bool:
        """Return whether a row of a collection such as `leading` or `leader` is about its own node, and affirms that it leads."""
        # A table that always has its one row needs a value for "no".
        is_register = source.collection.kind == "table" and not source.collection.schema.key_indexes
        if is_register and len(row) == 1 and row[0] in (0, -1, "", ()):
            return False
        if any(value is False or value is None for value in row):
            return False
        if any(value is True or value == node for value in row):
            return True
        return source.name in _LEADER_FLAGS and not any(isinstance(value, str) and value in self._nodes for value in row)


def _tables_and_views(program: Program) -> list[Collection]:
    """Return the collections that can hold a role, those of the outermost module first."""
    declared = [collection for collection in program.collections if collection.kind in ("table", "scratch", "output")]
    return sorted((collection for collection in declared if ":" not in collection.name), key=lambda collection: collection.name.count("."))


def _short_name(collection: Collection) -> str:
    return collection.name.rpartition(".")[2]


def _usual_sources(program: Program, leading: str | None, leader: str | None) -> Iterator[_RoleSource]:
    """Yield the places whose names suggest a role, the most certain first. `leading` and `leader` are declared by the class."""
    collections = _tables_and_views(program)
    # A collection with a key describes other things, such as peers or jobs. Only one without a key describes the node itself.
    # A scratch with a column `role` or `status` is often a reply, whose row lasts for one tick.
    single_rows = [collection for collection in collections if collection.kind == "table" and not collection.schema.key_indexes]
    small = [collection for collection in collections if not collection.schema.key_indexes or len(collection.schema.names) == 1]

    def columns(*names: str) -> Iterator[_RoleSource]:
        for collection in single_rows:
            index = collection.schema.index
            yield from (_RoleSource(collection, index[name], name) for name in names if name in index)

    def whole(names: Sequence[str], among: list[Collection], column: int | None) -> Iterator[_RoleSource]:
        return (_RoleSource(collection, column, name) for name in names for collection in among if _short_name(collection) == name)

    yield from columns("role")
    yield from whole(["role"], small, 0)
    yield from (_RoleSource(collection, None, "leading") for collection in collections if collection.name == leading)
    yield from whole(_LEADER_FLAGS, collections, None)
    yield from (_RoleSource(collection, 0, "leader") for collection in collections if collection.name == leader)
    yield from (source for source in columns(*_STATE_NAMES) if _may_hold_words(source))
    yield from (source for source in whole(_STATE_NAMES, single_rows, 0) if _may_hold_words(source))
    yield from whole(_LEADER_TITLES, small, None)
    yield from columns(*_LEADER_TITLES)


def _may_hold_words(source: _RoleSource) -> bool:
    """Return False if the type or the default of a column shows that it holds data."""
    assert source.column is not None
    default = source.collection.default
    kind = source.collection.schema.columns[source.column].type if default is None else type(default[source.column])
    return kind not in (int, float, bool, bytes, tuple, frozenset)


def _sources_by_name(program: Program) -> Iterator[tuple[str, _RoleSource]]:
    """Yield each full name that the user can give, with its place. A collection that holds a single value stands for that value."""
    for collection in _tables_and_views(program):
        is_single_value = len(collection.schema.names) == 1 and not collection.schema.key_indexes
        yield collection.name, _RoleSource(collection, 0 if is_single_value else None, _short_name(collection))
        for index, column in enumerate(collection.schema.names):
            yield f"{collection.name}.{column}", _RoleSource(collection, index, column)


def _named_source(program: Program, wanted: str) -> _RoleSource | None:
    """Return the place whose full name is `wanted`, or ends with it. Among several, a sole collection without a key wins."""
    sources = dict(_sources_by_name(program))
    if wanted in sources:
        return sources[wanted]
    matches = [name for name in sources if name.endswith(f".{wanted}")]
    matches = [name for name in matches if not sources[name].collection.schema.key_indexes] or matches
    if len(matches) > 1:
        raise UsageError(f"a picture's role={wanted!r} is ambiguous", hint=f"write one of {', '.join(matches)}")
    return sources[matches[0]] if matches else None

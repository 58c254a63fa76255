"""Lets `why` and `why_not` accept and print the names of servers and ids. An answer's rows keep the full values, as the tables do."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from attrs import asdict, field, frozen

from bloompy.base.display_names import DisplayNames, is_stored_identity
from bloompy.engine.provenance.answers import Why, WhyNot
from bloompy.errors import BloomError
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.node import SimNode
from bloompy.sim.provenance import forgetting_if_interrupted
from bloompy.sim.trace import Trace


@frozen(repr=False)
class _NamedWhy(Why):
    naming: DisplayNames = field(kw_only=True, eq=False)

    def with_server_names(self, text: str) -> str:
        return self.naming.text(text)

    def __str__(self) -> str:
        with self.naming.in_use():
            return super().__str__()

    def _repr_html_(self) -> str:
        with self.naming.in_use():
            return self.naming.html(super()._repr_html_())


@frozen(repr=False)
class _NamedWhyNot(WhyNot):
    naming: DisplayNames = field(kw_only=True, eq=False)

    def with_server_names(self, text: str) -> str:
        return self.naming.text(text)

    def __str__(self) -> str:
        with self.naming.in_use():
            return super().__str__()

    def _repr_html_(self) -> str:
        with self.naming.in_use():
            return self.naming.html(super()._repr_html_())


def ask(
    question: Callable[..., Why | WhyNot], sim: VirtualCluster, node: SimNode | str, collection: str, row: Any, options: Mapping[str, Any]
) -> Why | WhyNot:
    """Call `why` or `why_not` with the full values for the names in a question. With a `LocalCluster`, the answer and errors have names."""
    # Provenance checks the address, because it also knows the names of partitions.
    address = node.address if isinstance(node, SimNode) else sim.names.get(node, node)
    row = _stored_row(sim.trace, address, collection, row)
    names = DisplayNames() if sim.machines is None else sim.trace.names
    try:
        with forgetting_if_interrupted(sim), names.in_use():
            answer = question(sim, address, collection, row, **options)
    except BloomError as error:
        names.rewrite_error(error)
        raise
    if not names:
        return answer
    named_class = _NamedWhy if isinstance(answer, Why) else _NamedWhyNot
    return named_class(**asdict(answer, recurse=False), naming=names)


def _stored_row(trace: Trace, address: str, collection: str, row: Any) -> Any:
    """Return a row or key that a user has copied from our output, with the full value for each name.

    "datanode0" may stand for an address, for a stored id, or for itself, as the name of a host or a user's word. The values that the
    column has held tell which. If the collection has never had a row, the columns of the same name in other collections do.
    """
    program = trace.programs.get(address)
    schema = program.schemas.get(collection) if program else None
    if not trace.names or program is None or schema is None:
        return row

    def held(columns: Iterable[tuple[str, int]]) -> set[str]:
        ticks = [event.tick for event in trace if event.tick is not None]
        changes = [rows for tick in ticks for rows in (tick.inserted, tick.sent)]
        values = (example[i : i + 1] for name, i in columns for rows in changes for example in rows.get(name, ()))
        return set(_strings_in(tuple(values)))

    def stored(value: Any, position: int) -> Any:
        if type(value) in (tuple, list, frozenset, set):
            return type(value)(stored(item, position) for item in value)
        if not isinstance(value, str):
            return value
        aliases = trace.names.values_named(value)
        if not aliases and "#" not in value and ":" not in value:
            return value
        column = schema.names[position]
        namesakes = ((name, other.index[column]) for name, other in program.schemas.items() if column in other.index)
        examples = held([(collection, position)]) or held(namesakes)
        if value in examples:
            return value
        if alike := sorted(example for example in examples if trace.names.text(example) == value):
            return alike[0]
        kinds = {is_stored_identity(example) for example in examples if example in trace.names.servers}
        if position == schema.address:
            kinds = {False}
        return next((alias for alias in aliases if is_stored_identity(alias) in kinds), trace.names.with_ids(value))

    if type(row) is tuple and len(row) == schema.width:
        return tuple(map(stored, row, range(schema.width), strict=True))
    positions = [0] if schema.width == 1 else schema.key_indexes
    if len(positions) == 1:
        return stored(row, positions[0])
    return tuple(map(stored, row, positions, strict=True)) if type(row) is tuple and len(row) == len(positions) else row


def _strings_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, tuple | frozenset):
        for item in value:
            yield from _strings_in(item)

"""`RequestCollections`, with which a replicated server describes its collections to the checks of its subclasses."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple


class RequestCollections(NamedTuple):
    """Where a subclass sees and answers requests. A name counts only if one of bloompy's classes declares it.

    Attributes:
        reads: the operations that do not go through the log.
        operations: for each collection whose rows belong to the requests of this tick, the operations that these can have.
        outcomes: the collections that answer or refuse a request.
        local: tables and views that differ between replicas.
        all_writes: the collection that has all writes, and no reads.
        proposals: the collection through which the program sends a write of its own.
    """

    reads: frozenset[str]
    operations: Mapping[str, frozenset[str]]
    outcomes: tuple[str, ...]
    local: tuple[str, ...]
    all_writes: str
    proposals: str


OF_STATE_MACHINES = RequestCollections(
    reads=frozenset({"query"}),
    operations={
        "query": frozenset({"query"}),
        **dict.fromkeys(("log.decree", "entry", "command", "changed", "to_put", "to_delete", "rejected"), frozenset({"command"})),
    },
    outcomes=("result", "rejected"),
    local=("log.leading", "log.leader", "log.condition", "log.cramped", "log.full", "dead_letter"),
    all_writes="command",
    proposals="to_propose",
)
"""The collections of `ReplicatedState` and of the stores."""

"""What a single node knows about its own store and those of its peers. `runtime/lost_stores.py` explains what it is for.

The facts are rows of a table that no rule sees. They are kept inside the store, so that they follow it when it is moved or restored.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from attrs import define, field

from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.runtime.interfaces import Store, StoreFull
from bloompy.schema import parse_schema

KNOWN_STORES = "bloompy.stores"
"""The name of the table."""
KNOWN_STORES_SCHEMA = parse_schema("fact: str, value: str", {"str": str}.__getitem__)

type Fact = Literal["named", "accepted by", "accepts"]
"""A row says one of three things:

- "named": this store began empty, and got the random name `value`. The store of an earlier release has no name.
- "accepted by": the peer at the address `value` has accepted that name.
- "accepts": this node has accepted the name `value` from a peer.
"""


@define
class KnownStores:
    """The facts, and a function that makes a change to them durable. A node without a store keeps them only in memory."""

    facts: set[tuple[str, str]] = field(factory=set)
    save: Callable[[DurableChanges], None] = lambda change: None

    @property
    def own_name(self) -> str:
        """The name of this node's store, or ""."""
        return next((value for fact, value in self.facts if fact == "named"), "")

    def has(self, fact: Fact, value: str) -> bool:
        """Return whether this fact is known."""
        return (fact, value) in self.facts

    def add(self, fact: Fact, value: str) -> None:
        """Learn a fact."""
        if not self.has(fact, value):
            self.save(DurableChanges({}, {KNOWN_STORES: [(fact, value)]}))
            self.facts.add((fact, value))


def save_between_ticks(store: Store, change: DurableChanges) -> None:
    """Make a change to one of bloompy's own tables durable, unless the disk is full."""
    if getattr(store, "shortage", None):
        return
    try:
        store.write(change)
    except StoreFull:
        return
    # The store keeps its changes in order, so an additional fsync does no harm.
    store.sync()

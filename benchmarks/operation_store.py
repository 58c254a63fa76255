"""A key-value store that is written as a service, and the group that `benchmarks.groups` and `benchmarks.write_cost` make of it."""

from __future__ import annotations

from bloompy import Bloom, operation, table
from bloompy_paxos import replicated


class OperationStore(Bloom):
    """Stores each put."""

    stored = table("key: str -> value: str", durable=True, public=True)

    @operation
    def put(self, key: str, value: str) -> None:
        self.stored < +-(key, value)


Replicated = replicated(OperationStore)

"""The key-value store of the standard library, replicated."""

from typing import Any

from bloompy import module, rule
from bloompy.std.kvs import KeyValueStore
from bloompy_paxos.rules.state import ReplicatedState

_LENGTHS = {("write", "put"): 3, ("write", "delete"): 2, ("read", "get"): 2, ("stale", "get"): 2}
"""How long a command is, by the kind of request and the operation."""


class ReplicatedKeyValueStore(ReplicatedState, state=("kvs",)):
    """A replicated key-value store. Commands: ("put", key, value), ("delete", key). Read: ("get", key), for the value or None."""

    __kind__ = "Replica"
    __requests__ = {"request": ("reply", "{command[0]} {command[1]}")}

    kvs = module(KeyValueStore)

    def fits(self, kind: str, command: Any) -> bool:
        """Whether a request is one of those above."""
        if kind == "member":
            return ReplicatedState.fits(self, kind, command)
        return isinstance(command, tuple) and len(command) > 1 and _LENGTHS.get((kind, command[0])) == len(command)

    @rule
    def through_the_log(self) -> None:
        self.kvs.put <= ((c.request, c.command[1], c.command[2]) for c in self.command if c.command[0] == "put")
        self.kvs.delete <= ((c.request, c.command[1]) for c in self.command if c.command[0] == "delete")
        self.kvs.get <= ((q.request, q.command[1]) for q in self.query if q.command[0] == "get")
        self.result <= ((r.request, r.value) for r in self.kvs.response)

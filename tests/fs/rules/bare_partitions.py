"""Simulated partitions without servers and DataNodes, for the tests of two-phase commit.

These tests cannot use `LocalCluster`. They plant rows before the first tick, and name each tick and frame of a run by its number.
So a run must consist of one transaction, without the start of a cluster or the probes of a real client.
"""

from __future__ import annotations

from itertools import cycle
from typing import Any

from bloompy.errors import CallTimeout
from bloompy.sim import SimNode, Simulation
from bloompy_fs.common.client_namenode_schemas import REMOTE
from bloompy_fs.protocol import Protocol
from tests.fs.rules.namenode_checks import Partition


def addresses(partitions: int, members: int = 1) -> tuple[tuple[str, ...], ...]:
    """ "p0", "p1", … of one node each, or "p0a", "p0b", …."""
    return tuple(tuple(f"p{i}{letter}" for letter in "abcde"[:members]) if members > 1 else (f"p{i}",) for i in range(partitions))


def start(sim: Simulation, partitions: int, setup: Any, **params: Any) -> tuple[tuple[str, ...], ...]:
    """Add one NameNode for each partition, and return their addresses."""
    groups = addresses(partitions)
    for number, [address] in enumerate(groups):
        sim.add(Partition, address, setup=setup, partition=number, partitions=groups, retry_s=0.1, safe_share=0.0, **params)
    return groups


def join(node: SimNode) -> None:
    """Let two DataNodes be known, as if they had sent heartbeats."""
    for name in ("d0", "d1"):
        node.datanode.insert((name, f"{name}:1", f"{name}:2", name, 1, "r"))
        node.heard.insert((name, 1e12, 10**9, 0, ()))


class RequestSender:
    """A node that sends nothing but one request at a time."""

    def __init__(self, sim: Simulation, groups: tuple[tuple[str, ...], ...], name: str = "c") -> None:
        self._groups = groups
        self._node = sim.add(Protocol, name)
        self._number = 0

    async def ask_once(self, op: str, path: str, *args: Any, partition: int = 0) -> tuple[str, Any]:
        """Repeat a request until it is answered, follow redirects, and return the code and the result."""
        self._number += 1
        request = (self._node.address, "session", self._number, self._number, op, path, args)
        members = cycle(self._groups[partition])
        while True:
            try:
                answer = await self._node.call("request", (next(members), *request), reply="response", timeout_s=0.2)
            except CallTimeout:
                continue
            if answer.code == REMOTE:
                return await self.ask_once(op, path, *args, partition=answer.result[0])
            return answer.code, answer.result

"""Simulated NameNodes with a user's class, and the real client's routing and `call` on top of them."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from bloompy.sim import Simulation
from bloompy_fs import NameNode
from bloompy_fs.client.declared_calls import call_declared
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.partitioned import PartitionedNameNode, ReplicatedPartition
from bloompy_fs.placement import partition_of
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_paxos.extensions import combined
from tests.fs.rules.simulated_cluster import Client, addresses

SHAPES = {(1, 1): NameNode, (1, 3): ReplicatedNameNode, (2, 1): PartitionedNameNode, (2, 3): ReplicatedPartition}
"""The class for each number of partitions and of their members."""


class User(PartitionRouter):
    """A client whose `do` and `call` run the simulation until the answer comes."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._partitions: Any = client.groups
        self._directory_cache = {}

    async def _answer_of(self, number: int, op: str, path: str, args: tuple[Any, ...], writes: bool) -> tuple[str, Any]:
        while (answer := await self._client.at(number, op, path, *args))[0] == "EHOSTDOWN":
            await self._client.sim.sleep(0.1)
        return answer

    def do(self, op: str, path: str, *args: Any) -> Any:
        return self._finish(self.ask(op, path, *args))

    def call(self, operation: Any, path: str = "/", **arguments: Any) -> Any:
        return self._finish(call_declared(self, operation, path, arguments))

    def mv(self, path: str, target: str) -> None:
        self.do("rename", path, target, False, False)

    def mkdir_on(self, partition: int, path: str) -> None:
        """Create a directory for everybody, whose files are on this partition if there are several."""
        count = len(self._partitions)
        while True:
            candidate = f"{path}-{self._client.number}"
            (fid,) = self.do("mkdir", candidate, 0o777)
            if partition_of(fid, count) == partition % count:
                return self.mv(candidate, path)

    def _finish(self, work: Coroutine[Any, Any, Any]) -> Any:
        async def outcome() -> Any:
            try:
                return await work
            except (OSError, ValueError) as error:
                return error

        task = self._client.sim.spawn(outcome())
        self._client.sim.run_until(task.done, limit_s=120)
        if isinstance(task.result(), Exception):
            raise task.result()
        return task.result()


class Cluster:
    """One partition for each of `programs`. `root` is the superuser's client, and `ann` that of a user."""

    def __init__(self, sim: Simulation, programs: list[Any], members: int = 1, **settings: Any) -> None:
        groups = addresses(len(programs), members)
        self.nodes = []
        for number, (program, group) in enumerate(zip(programs, groups, strict=True)):
            params = dict(settings)
            if members > 1:
                params |= {"members": group, "keep": 5, "pulse_s": 0.2, "election_s": 0.5}
            if len(groups) > 1:
                params |= {"partition": number, "partitions": groups}
            self.nodes += [sim.add(combined(program, SHAPES[len(groups), members]), address, **params) for address in group]
        self.root = User(Client(sim, groups, "root"))
        self.ann = User(Client(sim, groups, "ann", "ann"))

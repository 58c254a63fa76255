"""Runs a replicated key-value store in a simulation, and records the operations of its clients. Use it in notebooks and tests."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Literal

from bloompy.errors import CallTimeout
from bloompy.histories import History, Recorder
from bloompy.pictures.spacetime import SpaceTime
from bloompy.program import Bloom
from bloompy.sim import Simulation
from bloompy.sim.node import SimNode
from bloompy_paxos.command_classes import classes_of
from bloompy_paxos.errors import RequestRefused
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.protocol import Service
from bloompy_paxos.value_boxes import Boxes

_REPLY_TIMEOUT_S = 0.5
_HEARTBEAT_CHANNELS = ("log.heartbeat", "log.alive")


class SimulatedGroup:
    """A group of replicas in a simulation, with clients that retry until the leader answers.

        group = SimulatedGroup()
        group.put("ann", "x", 1)
        group.elect().crash()
        assert group.get("bob", "x") == 1
        assert linearizable(group.history(), models.key_value())

    Args:
        store: the program of the replicas. By default the key-value store.
        members: the addresses of the replicas.
        clients: the addresses of the clients.
        sim: the simulation to run in. The default is a new simulation without faults.
        **parameters: params of the program.

    Attributes:
        sim: the simulation. Use it to continue the run, or to inject faults.
        replicas: the nodes, in the order of their addresses.
    """

    def __init__(
        self,
        store: type[Bloom] = ReplicatedKeyValueStore,
        *,
        members: Iterable[str] = ("a", "b", "c"),
        clients: Iterable[str] = ("ann", "bob"),
        sim: Simulation | None = None,
        **parameters: Any,
    ) -> None:
        names = tuple(members)
        self.sim = Simulation(seed=3) if sim is None else sim
        self.replicas: list[SimNode] = [self.sim.add(store, name, members=names, **parameters) for name in names]
        self._clients = {name: self.sim.add(Service, name) for name in clients}
        self._recorder = Recorder(lambda: self.sim.now)
        self._boxes = Boxes(classes_of(store))
        self._number = 0  # the number of the last request
        self._pictured = 0  # the number of trace events that `picture` has already drawn

    def leaders(self) -> list[SimNode]:
        """Return the replicas that believe they are the leader. After a partition there may be two."""
        return [node for node in self.replicas if node.up and len(node.log.leading)]

    def elect(self, *, other_than: SimNode | None = None) -> SimNode:
        """Run until there is a leader, and return it.

        Args:
            other_than: wait for a leader other than this one.

        Raises:
            SimulationError: if no leader is elected within a minute.
        """
        self.sim.run_until(lambda: [node for node in self.leaders() if node is not other_than])
        return next(node for node in self.leaders() if node is not other_than)

    def put(self, client: str, key: Any, value: Any, *, replica: SimNode | None = None, limit_s: float = 30.0) -> None:
        """Write a value on behalf of a client. See `ask` for the other arguments and the errors."""
        self.ask(client, "write", ("put", key, value), replica=replica, limit_s=limit_s)

    def get(
        self, client: str, key: Any, *, kind: Literal["read", "stale"] = "read", replica: SimNode | None = None, limit_s: float = 30.0
    ) -> Any:
        """Read a value on behalf of a client. See `ask` for the other arguments and the errors."""
        return self.ask(client, kind, ("get", key), replica=replica, limit_s=limit_s)

    def ask(
        self,
        client: str,
        kind: Literal["write", "read", "stale"],
        command: Any,
        *,
        replica: SimNode | None = None,
        limit_s: float = 30.0,
    ) -> Any:
        """Send a request on behalf of a client, and retry until it is answered. A command takes effect only once, even if it is retried.

        Args:
            client: the client's address.
            kind: "write", "read", or "stale" for a read that one replica answers alone.
            command: any value that the program takes, such as ("put", "x", 1) or 5.
            replica: the replica to ask. By default the leader.
            limit_s: how long to try, in virtual seconds.

        Returns:
            the result.

        Raises:
            CallTimeout: if no answer came in time. The command may or may not have taken effect.
            RequestRefused: if the replicas reject the request.
            WireError: if the command or its result has an instance of a class that the program does not name in `classes=`.
            ReplicasDiffer: if two replicas have different states after the same log entry.
        """
        boxed = self._boxes.box(command)
        self._number += 1
        number = self._number
        deadline = self.sim.now + limit_s
        with self._recorder.operation(client, *_function_and_argument(kind, command)) as operation:
            while True:
                target = self.elect() if replica is None else replica
                is_last_try = self.sim.now + _REPLY_TIMEOUT_S >= deadline
                # A timeout leads to a retry, except on the last try, where the caller gets the error.
                with suppress(*(() if is_last_try else (CallTimeout,))):
                    reply = self._call(client, (target.address, client, client, number, number, kind, boxed))
                    if reply.code:
                        operation.fail(reply.code)
                        raise RequestRefused(reply.code, f"{kind} {command}")
                    result = self._boxes.unbox(reply.result)
                    operation.ok(None if kind == "write" else result)
                    return result

    def history(self) -> History:
        """Return the clients' requests and results, in the form that `linearizable` checks.

        The command ("put", "x", 1) is the function "put" with the argument ("x", 1). A command that does not begin with a name
        is the argument of the function "write" or "read".
        """
        return self._recorder.history()

    def picture(self, limit: int = 60) -> SpaceTime:
        """Draw what happened since the last picture, without heartbeats.

        Args:
            limit: the maximum number of moments in time to show.
        """
        trace = self.sim.trace
        events = trace.events[self._pictured :]
        self._pictured = len(trace)
        return SpaceTime(events, programs=trace.programs, partitions=trace.partitions, without=_HEARTBEAT_CHANNELS, limit=limit)

    def _call(self, client: str, row: tuple[Any, ...]) -> Any:
        """Send a request once, and run the simulation until the reply comes. Raise CallTimeout if no reply comes in time."""
        answer = self._clients[client].call("request", row, reply="reply", timeout_s=_REPLY_TIMEOUT_S)
        self.sim.run_until(answer.done)
        return answer.result()


def _function_and_argument(kind: str, command: Any) -> tuple[str, Any]:
    """Return how the history shows a request."""
    match command:
        case [str(function)]:
            return function, None
        case [str(function), argument]:
            return function, argument
        case [str(function), *arguments]:
            return function, tuple(arguments)
    return "read" if kind == "stale" else kind, command

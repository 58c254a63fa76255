"""Clients in a simulation that send random operations to your nodes, and record them for a history checker.

    clients = Clients(sim, Protocol, 3)
    clients.work(30, draw, ask)
    sim.join()
    assert linearizable(clients.history(), models.key_value())

You write two functions. `draw(number)` chooses an operation, and returns the pair (function, argument), such as ("write", 5).
Make its random choices with `sim.choose(…)` or `sim.integer(…)`, so that bloompy can shrink a failing run to a simpler one.
`ask(client, number, function, argument)` returns the operation's request message, as an `Ask`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from attrs import frozen

from bloompy.errors import CallTimeout, NodeStopped, UsageError
from bloompy.program import Bloom
from bloompy.testing.histories.history import History
from bloompy.testing.histories.recorder import Recorder, Recording

if TYPE_CHECKING:
    from bloompy.sim.node import SimNode
    from bloompy.sim.simulation import Simulation

__all__ = ["Ask", "Asking", "Clients", "Draw", "Refused"]

_RESTART_POLL_S = 0.1
"""How often a crashed client checks whether its node is up again, in seconds."""


@frozen
class Refused:
    """The result of an operation that did not happen, and never will. Return it from the function `Ask.result` if the reply is a refusal.

    Attributes:
        why: the reason.
    """

    why: str = ""


def _no_result(row: Any) -> Any:
    return None


@frozen
class Ask:
    """Describes how a test client sends the request for an operation, and how it interprets the reply.

        def ask(client, number, function, argument):
            return Ask(function, (number, argument), "done", lambda reply: reply.value)

    Attributes:
        request: the name of the channel on which to send the request, or of an input in the client's own program.
        row: the row to send.
        reply: the name of the collection in which the reply arrives. As with `Node.call`, the reply is matched to the request by its key
            columns.
        result: a function that takes the reply row and returns the result of the operation, or `Refused(…)` if the operation was rejected.
            By default, the result is None.
    """

    request: str
    row: tuple[Any, ...]
    reply: str
    result: Callable[[Any], Any] = _no_result


type Draw = Callable[[int], tuple[str, Any]]
"""A function that takes the number of an operation, and returns the name of its function, such as "write", and its argument."""

type Asking = Callable[[str, int, str, Any], Ask]
"""A function that returns an `Ask`, given the client's address, a unique request number, and an operation's function and argument."""


class Clients:
    """A set of simulated client nodes that run random operations, and record them so that you can check their consistency.

        def draw(number):
            return ("write", number + 1) if sim.chance(0.5) else ("read", None)

        def ask(client, number, function, argument):
            request = ("server", client, number, function, argument)
            return Ask("request", request, "response", lambda reply: reply.value)

        sim.add(RegisterServer, "server")
        clients = Clients(sim, RegisterProtocol, 3)
        clients.work(30, draw, ask)
        sim.join()
        assert linearizable(clients.history(), models.register(0))

    Args:
        sim: the simulation to add the clients to.
        program: the `Bloom` class that each client runs, which must declare the collections for the requests and replies.
        count: the number of clients. Their addresses are "client1", "client2" and so on.
        **parameters: values for the program's parameters.

    Attributes:
        names: the addresses of the clients. Pass them to `Faults(spare=…)` if the clients shouldn't crash.
        recorder: the `Recorder` that holds the operations. You can also use it to record the operations of your own clients.
    """

    def __init__(self, sim: Simulation, program: type[Bloom], count: int, **parameters: Any) -> None:
        if count < 1:
            raise UsageError(f"{count} clients", hint="you need at least one")
        self.sim = sim
        self.names = tuple(f"client{i}" for i in range(1, count + 1))
        self.nodes: tuple[SimNode, ...] = tuple(sim.add(program, name, **parameters) for name in self.names)
        self.recorder = Recorder(lambda: sim.now)
        self._request_count = 0

    def work(self, operations: int, draw: Draw, ask: Asking, *, timeout_s: float = 1.0, pause_s: float = 0.01) -> None:
        """Let the clients run operations. Each client begins its next operation when it has the reply to the previous one.

        If a reply does not arrive in time, or the client crashes, the operation is recorded as `info`: its outcome is unknown. The client
        then continues with the next operation, as soon as it is up.

        Args:
            operations: the total number of operations, over all clients. If the test fails, bloompy tries to reproduce the failure with
                fewer.
            draw: chooses an operation.
            ask: returns the request message for an operation.
            timeout_s: how long a client waits for a reply.
            pause_s: the longest random pause before an operation.
        """
        todo = self.sim.operations(operations, draw)
        tasks = [self.sim.spawn(self._run_client(node, todo, ask, timeout_s, pause_s)) for node in self.nodes]
        for node, task in zip(self.nodes, tasks, strict=True):
            task.address = node.address
        for name, function in (("draw", draw), ("ask", ask)):
            self.sim._late_binding.add_callback(f"the argument {name} of work", function, lambda: not all(task.done() for task in tasks))

    def history(self) -> History:
        """Return the history so far. Operations that are still running have the outcome `info`."""
        return self.recorder.history()

    async def _run_client(self, node: SimNode, todo: Iterator[tuple[str, Any]], ask: Asking, timeout_s: float, pause_s: float) -> None:
        """Run one client until no operation is left. All clients take their operations from the same iterator, `todo`."""
        while True:
            await self.sim.sleep(self.sim._client_pause_s(node.address, pause_s))
            while not node.up:
                await self.sim.sleep(_RESTART_POLL_S)
            operation = next(todo, None)
            if operation is None:
                return
            self._request_count += 1
            await perform(self.recorder, node, ask(node.address, self._request_count, *operation), operation, timeout_s)


async def perform(
    recorder: Recorder, node: SimNode, asked: Ask, operation: tuple[str, Any], timeout_s: float
) -> CallTimeout | NodeStopped | None:
    """Send the request of one operation, wait for the reply, and record the outcome. If that is unknown, return the reason."""
    recorders = node._host.sim.notes.recorders
    if recorder not in recorders:
        recorders.append(recorder)  # A report lists the operations.
    with recorder.operation(node.address, *operation) as recording:
        try:
            row = await node.call(asked.request, asked.row, reply=asked.reply, timeout_s=timeout_s)
        except (CallTimeout, NodeStopped) as error:
            recording.info(error.message)
            return error
        _record_result(recording, asked.result(row))
    return None


def _record_result(recording: Recording, result: Any) -> None:
    if isinstance(result, Refused):
        recording.fail(result.why)
    else:
        recording.ok(result)

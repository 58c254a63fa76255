"""`RunningNode`: a simulated node as its `main` sees it, with the methods of a real `Node`."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Coroutine, Sequence
from types import FrameType
from typing import Any

from bloompy.base.forwarded_names import dir_of_proxy
from bloompy.program import Bloom
from bloompy.runtime.driver import Driver
from bloompy.runtime.node_requests import ask_node, call_node, checked_messages, send_from_node
from bloompy.sim.coroutines.asyncio_loop import is_closing_coroutine, node_stopped
from bloompy.sim.program_attributes import assign_to_node, delete_from_node


class RunningNode:
    """One start of a simulated node. `sim.add(Program, address, main=work)` passes it to `work`.

        async def work(node):
            reply = await node.call("ask", ("server", node.address, 1), reply="grant")
            node.program.granted.insert(reply.no)

    It has `address`, `program`, `call`, `send` and `ask` of a real `Node`, so the same function runs on both.
    In a simulation, you can also write `node.granted` for `node.program.granted`.

    Attributes:
        address: the address of the node.
        program: the instance that this start of the node runs.
        incarnation: 1 for the node's first start, 2 for its second, and so on. A real node does not have this attribute.
    """

    address: str
    program: Bloom
    incarnation: int
    _driver: Driver
    _note_call: Callable[..., None]  # `TraceWriter.call` for this node
    _note_input: Callable[[str, Sequence[Any]], None]  # `TraceWriter.send` for this node
    # Remembers the line that sends rows of a channel. It is None if the run has no trace.
    _note_send: Callable[[str, Sequence[Any], FrameType], None] | None

    def __init__(
        self,
        address: str,
        program: Bloom,
        incarnation: int,
        driver: Driver,
        note_call: Callable[..., None],
        note_input: Callable[[str, Sequence[Any]], None],
        note_send: Callable[[str, Sequence[Any], FrameType], None] | None,
    ) -> None:
        # Each start of a node comes here, so we avoid a call of `__setattr__` for each attribute.
        vars(self).update(address=address, program=program, incarnation=incarnation, _driver=driver)
        vars(self).update(_note_call=note_call, _note_input=note_input, _note_send=note_send)

    def __repr__(self) -> str:
        return f"<RunningNode {type(self.program).__name__} {self.address}, start {self.incarnation}>"

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self.program, name)

    def __setattr__(self, name: str, value: Any) -> None:
        assign_to_node(self, self.program, name, value)

    def __delattr__(self, name: str) -> None:
        delete_from_node(self, self.program, name)

    def __dir__(self) -> list[str]:
        return dir_of_proxy(self, self.program)

    def send(self, channel: str, *rows: Any) -> None:
        """Send rows of a channel without a tick, each to its address, as `Node.send` does."""
        driver = self._running_driver()
        messages = checked_messages(driver, channel, rows)
        self._note_input(channel, messages)
        send_from_node(driver, channel, messages)
        if self._note_send is not None:
            self._note_send(channel, rows, sys._getframe(1))

    def call(
        self, request: str, row: Any, *, reply: str, timeout_s: float = 10.0, share_reply: bool | None = None
    ) -> Coroutine[Any, Any, Any]:
        """Send a request, and wait for the reply, as `Node.call` does. The timeout counts the seconds of the node's clock."""
        # This method is not an `async def`, because a task that runs the coroutine no longer knows the line that called us.
        if self._note_send is not None:
            self._note_send(request, (row,), sys._getframe(1))
        return self._call(request, row, reply, timeout_s, share_reply)

    async def _call(self, request: str, row: Any, reply: str, timeout_s: float, share_reply: bool | None) -> Any:
        if is_closing_coroutine():
            await asyncio.get_running_loop().create_future()  # The loop interrupts this wait. No reply could come.
        driver = self._running_driver()
        if self._note_send is None:
            return await call_node(driver, request, row, reply, timeout_s, share_reply)
        declared = driver.calls.collection(request)
        plain = declared.schema.check(request, row)
        self._note_call(declared, plain)
        try:
            result = await call_node(driver, request, row, reply, timeout_s, share_reply)
        except (Exception, asyncio.CancelledError) as error:
            self._note_call(declared, plain, reply, error)
            raise
        self._note_call(declared, plain, reply, result)
        return result

    async def ask(self, view: str, /, **columns: Any) -> frozenset[Any]:
        """Return all rows of a view that have these column values, as `Node.ask` does."""
        return await ask_node(self._running_driver(), view, columns)

    def _running_driver(self) -> Driver:
        if self._driver.stopped:
            raise node_stopped(f"{self.address} went down", hint="each start of a node passes a new object to `main`; use the newest")
        return self._driver

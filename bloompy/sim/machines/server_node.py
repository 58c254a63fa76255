"""`ServerNode`: what the code of a simulated server gets in the place of a `Node`."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, Self

from bloompy.base.limits import Limits
from bloompy.errors import NodeStopped
from bloompy.program import Bloom, machine_of
from bloompy.program.start_params import draw_start_params
from bloompy.runtime.driver import Driver
from bloompy.runtime.node_requests import ask_node, call_node, checked_messages, send_from_node
from bloompy.runtime.observing.server_info import ServerInfo
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.memory import MemoryStore
from bloompy.runtime.transports.credentials import GivenTLS, Secret
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.sim.machines.endpoints import Endpoint
from bloompy.sim.machines.machine import SimulatedMachine
from bloompy.sim.machines.peer_reports import SimulatedPeerReports
from bloompy.sim.node_crashes import Crashed


class ServerNode:
    """The node of one start of a server. Its public members do what those of `Node` do, but the simulation's host runs the program.

    Args:
        machine: the server's process.
        begin: lets the host run this node's program.
        program, store, secret, tls, transport, limits: as for `Node`. The store and the transport only lend their settings and hooks.
        listen, users, name, recording: have no effect. The node has the address of its host, no certificates, and no observers.
    """

    endpoint: Endpoint

    def __init__(
        self,
        machine: SimulatedMachine,
        begin: Callable[[ServerNode], None],
        program: Bloom,
        *,
        store: Any = None,
        secret: Secret = None,
        tls: GivenTLS = None,
        transport: TcpTransport | None = None,
        limits: Limits | None = None,
        listen: str | None = None,
        users: object = None,
        name: str = "",
        recording: object = None,
    ) -> None:
        self._machine = machine
        self._host = host = machine.process.host
        self._begin = begin
        self._driver: Driver | None = None
        self._on_hang_up: Callable[[str], object] = lambda address: None
        self.on_new_transport: list[Callable[[], object]] = []  # Nothing calls these, because each start has a new node.
        self.on_new_driver: list[Callable[[Driver], object]] = []
        self.program = program
        self.address = host.address
        self.error: BaseException | None = None
        self.limits = limits or host.sim.limits
        self.about = ServerInfo(host=host.name)
        self.peer_reports = SimulatedPeerReports(lambda: self.state == "running" and not self.about.shortage(), lambda: self.endpoint)
        if isinstance(store, MemoryStore):
            store = None  # Its rows end with the process.
        self.store: EmbeddedStore | None = store if store is None or isinstance(store, EmbeddedStore) else EmbeddedStore(store)
        self.transport = transport or TcpTransport(secret=secret, tls=tls, limits=limits)
        self.transport.address = host.address
        self.transport.on_hang_up = self._hung_up
        if self.transport.tls is not None:
            machine.require_real("TLS", "use a secret")
        if hasattr(program, "__group__"):
            machine.require_real("a server of a class from replicated(…) or partitioned(…)", "test that class with sim.add(…)")
        # All this comes before the server's code can create the evaluator, which depends on the address and the params.
        rules = machine_of(program)
        rules.clock = host.own_clock.now
        rules.move(host.address, seed=host.seed_of_start(host.incarnation + 1))
        draw_start_params(program, has_store=store is not None)
        if host.sim.pool is not None:
            host.sim.pool.serve(rules)

    def __enter__(self) -> Self:
        self._begin(self)
        self._driver = self._host.driver
        self.endpoint = Endpoint(self._machine.shared.endpoints, self._machine.process, self._host.event_loop(), self.transport)
        self.transport.receiver = self.peer_reports.start(self.transport, self._driver, self._host.event_loop())
        for callback in self.transport.on_start:
            callback()
        for install_hooks in self.on_new_driver:
            install_hooks(self._driver)
        return self

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        if self.state != "running" or kind is GeneratorExit:
            return
        try:
            self._running().stop()
        except Crashed as crashed:  # The last ticks have crash points, too.
            self._host.crashed(crashed.down)
        self.endpoint.close()

    async def __aenter__(self) -> Self:
        return self.__enter__()

    async def __aexit__(self, kind: type[BaseException] | None, *details: object) -> None:
        self.__exit__(kind, *details)

    @property
    def state(self) -> str:
        if self.error is not None:
            return f"ended by {type(self.error).__name__}"
        if self._driver is None:
            return "not started"
        return "running" if self._machine.process.is_alive and not self._driver.stopped else "stopped"

    def trouble(self, address: str) -> str:
        return "" if self._driver is None else self.endpoint.trouble(address)

    def on_hang_up(self, callback: Callable[[str], object]) -> None:
        self._on_hang_up = callback

    def _hung_up(self, address: str) -> None:
        self._running().hung_up(address)
        self._on_hang_up(address)

    def send(self, channel: str, *rows: Any) -> None:
        driver = self._running()
        send_from_node(driver, channel, checked_messages(driver, channel, rows))

    async def call(self, request: str, row: Any, *, reply: str, timeout_s: float = 10.0, share_reply: bool | None = None) -> Any:
        return await call_node(self._running(), request, row, reply, timeout_s, share_reply)

    async def ask(self, view: str, /, **columns: Any) -> frozenset[Any]:
        return await ask_node(self._running(), view, columns)

    async def wait(self) -> None:
        """Wait for ever, because the process ends together with its node."""
        await asyncio.Event().wait()

    def abort(self, error: BaseException) -> None:
        """End the server with an error, which fails the run unless it is a StoreError."""
        if self.state == "running":
            self.error = error
            self._host.event_loop().call_soon(self._host.stop_with, error)

    def _running(self) -> Driver:
        if self._driver is None or self._driver.stopped:
            raise NodeStopped(f"this node of {self._host.name} is not running", hint="each start of a server has a new one; use the newest")
        return self._driver

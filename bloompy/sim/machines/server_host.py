"""`ServerHost`: the computer of one server. At each start, it runs the server's real code in a new process.

That code creates the program and enters its node, and only then does the host come up. The whole start happens inside one event.
So for the rest of the simulation, a server is an ordinary node: it is either down, or has a running program.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

from attrs import evolve

from bloompy.base.display_names import add_identity
from bloompy.base.exception_groups import sole_error
from bloompy.base.limits import Limits
from bloompy.engine.rows.tick_types import Tick, TickBatch
from bloompy.errors import SimulationError, UsageError
from bloompy.program import Bloom
from bloompy.sim.cluster_invariants import Watchdog
from bloompy.sim.coroutines.asyncio_loop import SimulatedLoop
from bloompy.sim.disk import DiskStore
from bloompy.sim.machines import threads
from bloompy.sim.machines.host import MachineHost
from bloompy.sim.machines.machine import SharedTables, SimulatedMachine
from bloompy.sim.machines.process import Process
from bloompy.sim.machines.server_disk import ServerDisk
from bloompy.sim.machines.server_node import ServerNode
from bloompy.sim.node_crashes import CRASH_TEXTS

type MakeServer = Callable[[], AbstractAsyncContextManager[Any]]

_STOP_S = 10.0
"""A server is killed if its shutdown takes longer than this."""


class ServerHost(MachineHost):
    """Runs one server, through all its crashes and restarts.

    Args:
        shared: the tables of the simulation's machines.
        make_server: creates the server at each start.
        data: the path of its files, as for `ServerDisk`.
        *arguments: those of `MachineHost`.

    Attributes:
        served: the result of entering the server at its latest start.
        server_machine: the machine of that start.
        is_switched_off: whether the cluster has stopped or killed the server. Only the cluster can then start it again.
    """

    disk: ServerDisk
    server_machine: SimulatedMachine
    _node: ServerNode

    def __init__(self, shared: SharedTables, make_server: MakeServer, data: Path, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.disk = ServerDisk(self.file_disk, data)
        self.served: Any = None
        self.is_switched_off = False
        self._shared = shared
        self._make_server = make_server
        self._make = lambda **options: self._node.program
        self._processes: list[Process] = []
        self._start_error: BaseException | None = None

    # -- starting

    def begin(self) -> None:
        """Start the server, unless it is switched off. A failed restart fails the run, unless its error is a StoreError."""
        if self.is_switched_off:
            return
        is_restart = self.incarnation > 0 and not self.up
        try:
            self.switch_on(self._make_server)
        except Exception as error:  # A restart has no caller that could get the error, so the run gets it.
            if not is_restart:
                raise
            self.sim.notes.node("fault", self, f"{self.address} cannot start: {type(error).__name__}")
            self._on_error(error)

    def switch_on(self, make_server: MakeServer) -> None:
        """Start a server, which later restarts will run too. Raise the error with which it refuses to start."""
        self.sim.check_thread()
        if self.up:
            raise UsageError(f"{self.name} is already running", hint="stop or kill it first")
        self.has_power = True
        self.server_machine = machine = SimulatedMachine(self, self._shared, f"{self.address} {self.incarnation + 1}")
        self._processes.append(machine.process)
        machine.create_node = partial(ServerNode, machine, self._begin_node)
        machine.is_starting = True
        self._main_loop = machine.new_event_loop()
        self._must_stop = asyncio.Event()
        self._went_down = threads.Signal(machine.process)
        self._main_loop.create_task(self._serve(make_server, machine))
        machine.process.run_at_once(lambda: not machine.is_starting)
        error, self._start_error = self._start_error, None
        if machine.is_starting or not self.up:
            hint = "it must enter a node of its Machine, and may not sleep or wait for the network while it starts"
            error = error or self.ended_by or SimulationError(f"{self.name} has not started at once", hint=hint)
        if error is not None:
            if self.up:
                self.end("stop", type(error).__name__)
            machine.process.unwind()
            raise error
        self._make_server = make_server
        self.is_switched_off = False

    async def _serve(self, make_server: MakeServer, machine: SimulatedMachine) -> None:
        """Run the server until it must stop, or fails. This is the main task of its process."""
        try:
            async with make_server() as self.served:
                machine.is_starting = False
                await self._must_stop.wait()
        except Exception as raised:  # Nobody awaits this task, so its error must go to `switch_on`, or end the node.
            error = sole_error(raised)
            if machine.is_starting and not machine.process.is_unwinding:
                self._start_error = error
            elif machine.process.is_alive:
                self.stop_with(error)
        else:
            if machine.process.is_alive:
                self.end("stop", "")

    def _begin_node(self, node: ServerNode) -> None:
        """Bring the host up with the program of a node that the server is entering."""
        if node.store is not None:
            self.disk.open_as(node.store, type(node.program))
        self._node = node
        add_identity(self.sim.trace.server_names, node.about.identity, self.name)
        super().begin()
        if self.ended_by is not None:
            raise self.ended_by

    # -- steps of `SimHost` that differ for a server

    def _take_program(self, program: Bloom) -> None:
        super()._take_program(program)
        if self.sim.notes.is_on:
            self.lives[self.incarnation] = program, {}  # Each start has its own params, which `why` needs.

    def _open_and_restore(self) -> DiskStore | None:
        self.safe_step = self.stored_step = 0
        return None if self._node.store is None else super()._open_and_restore()

    def _limits(self) -> Limits:
        program = self._node.program
        # While a node lingers, its tables lack changes that it has already told others about. A cluster invariant would take that for a
        # mistake, unless it is about replicas of a log, which may lag anyway.
        if Watchdog.applies(program) and not hasattr(program, "__replica_comparison__"):
            return evolve(self._node.limits, linger_s=0.0)
        return self._node.limits

    def _on_tick(self, batch: TickBatch, tick: Tick) -> None:
        """Also show the arrived rows to the server's health checks, as the monitor of a real node does."""
        super()._on_tick(batch, tick)
        for channel, observe in self._node.about.row_observers.items():
            for row in batch.events.get(channel, ()):
                observe(row)

    def _transmit(self, address: str, frame: bytes, channels: Collection[str]) -> None:
        self._node.endpoint.send(address, frame, channels)

    def event_loop(self) -> SimulatedLoop:
        """Return the main loop of the server's process."""
        return self._main_loop

    # -- stopping

    def end(self, kind: Any, text: str) -> None:
        """Take the node down, and kill its process with all children."""
        self.has_power = text != CRASH_TEXTS["power"]
        self.server_machine.process.kill()
        if not self.has_power:
            self.file_disk.cut_power(Random(f"{self.sim.seed} {self.address} {self.incarnation} power"))
        super().end(kind, text)
        self._went_down.notify()

    def switch_off(self, is_clean: bool) -> None:
        """Shut the server down, or kill it. It stays down, even if a fault has taken it down already and would restart it."""
        self.is_switched_off = True
        self.restart_plan.after_manual_crash(None)
        process = self.server_machine.process
        if is_clean and process.is_alive:
            self._must_stop.set()
            if threads.may_block(process):
                self._went_down.wait(lambda: not self.up, _STOP_S)
            else:
                process.run_at_once(lambda: not self.up)
        if process.is_alive:
            self.end("crash", "")

    def halt(self) -> None:
        """End the server for good, without an event in the trace. Its tables stay as they are, for the report of a failure."""
        self.is_switched_off = True
        self.driver.stopped = True
        self.server_machine.process.kill()

    def unwind(self) -> None:
        """Free the threads and coroutines of all starts."""
        while self._processes:
            self._processes.pop().unwind()

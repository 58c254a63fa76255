"""The base class of `RayCluster` and `DaskCluster`.

The JobTracker runs in this process. A monitor thread makes sure that each Ray node or Dask worker runs one TaskTracker.
"""

from __future__ import annotations

import logging
import threading
import time
from abc import abstractmethod
from collections.abc import Callable
from concurrent.futures import Future, wait
from functools import partial
from importlib import import_module
from typing import Any, ClassVar, NamedTuple

from attrs import define, field

from bloompy.errors import ParameterError
from bloompy.runtime.deferred_signals import let_interrupts_through
from bloompy.runtime.transports.addresses import check_listen_type, is_loopback, join_address, local_host_towards
from bloompy.runtime.transports.credentials import GivenTLS, Secret
from bloompy_mr.cluster import InProcessCluster
from bloompy_mr.errors import ClusterError
from bloompy_mr.hosted.tracker_launcher import TrackerLaunchSpec
from bloompy_mr.tracker.worker_pool import Limits

_log = logging.getLogger("bloompy.client")

LOOK_S = 1.0
"""The time between two checks for new nodes and lost TaskTrackers."""
STOP_S = 15.0
"""How long a node may take to stop its TaskTracker."""


class HostedNode(NamedTuple):
    """A Ray node or a Dask worker."""

    name: str
    machine: str
    cpus: int


@define
class _HostedTracker:
    """A TaskTracker that a node was asked to start.

    Attributes:
        address: a future for the TaskTracker's address. It completes when the start has succeeded or failed.
        seen: the last time at which the TaskTracker was known to be starting or live.
    """

    address: Future[str]
    seen: float = field(factory=time.monotonic)

    @property
    def error(self) -> BaseException | None:
        """The exception that made the start fail, or None if the start has succeeded or is still in progress."""
        return self.address.exception() if self.address.done() else None


class HostedCluster(InProcessCluster):
    """A cluster whose TaskTrackers are started by a host system, Ray or Dask. `RayCluster` documents the arguments.

    A subclass sets `SYSTEM` and `NO_NODES`, and implements the four abstract methods.
    """

    SYSTEM: ClassVar[str]
    """The name of the host system, for messages."""
    NO_NODES: ClassVar[str]
    """The hint for the error that is raised if no TaskTracker starts."""

    def __init__(
        self,
        *,
        cpus: int | None = None,
        map_slots: int | None = None,
        reduce_slots: int | None = None,
        listen: str | None = None,
        start_timeout_s: float = 60.0,
        heartbeat_s: float = 0.5,
        secret: Secret = None,
        fs_secret: Secret = None,
        memory_mb: int = 0,
        task_timeout_s: float = 600.0,
        tls: GivenTLS = None,
        **parameters: Any,
    ) -> None:
        super().__init__(secret, fs_secret, tls, parameters)
        self.cpus = _checked_count("cpus", cpus, 1)
        self.map_slots = _checked_count("map_slots", map_slots, 0)
        self.reduce_slots = _checked_count("reduce_slots", reduce_slots, 0)
        check_listen_type(listen or None)
        self.listen = listen
        self.start_timeout_s = start_timeout_s
        self.heartbeat_s = heartbeat_s
        self.memory_mb = memory_mb
        self.task_timeout_s = task_timeout_s
        self._trackers: dict[HostedNode, _HostedTracker] = {}
        self._logged_warnings = set[str]()
        # Why this program is disconnected from the host system, or None if it was connected at the last check.
        self._disconnection: ClusterError | None = None

    @abstractmethod
    def _connect(self) -> None:
        """Connect to the host system. Raise ClusterError unless it is installed and running."""

    @abstractmethod
    def _hosts(self) -> list[HostedNode]:
        """Return the live nodes of the host system. Raise ClusterError if this program is no longer connected to it."""

    @abstractmethod
    def _start_on(self, host: HostedNode, spec: TrackerLaunchSpec) -> str:
        """Call `tracker_launcher.start` on a node, wait for it, and return the TaskTracker's address."""

    @abstractmethod
    def _stop_on(self, host: HostedNode) -> None:
        """Call `tracker_launcher.stop` on a node, and release the resources that were reserved for its TaskTracker."""

    def _keep_nodes(self, hosts: list[HostedNode]) -> None:
        """Keep the host system from shutting down nodes as idle. The monitor thread calls this every `LOOK_S` seconds.

        The default does nothing. That is right for a system that knows which CPUs the TaskTrackers have reserved.
        """

    def _import_dependency(self, name: str) -> Any:
        """Import an optional dependency. If that fails, raise a ClusterError that says how to install it."""
        try:
            return import_module(name)
        except ImportError as error:
            message = f"{type(self).__name__} needs the package {name}, which cannot be imported: {error}"
            raise ClusterError(message, hint=self._install_hint()) from None

    def _install_hint(self) -> str:
        """Say how to install the host system."""
        return f"pip install 'bloompy[{self.SYSTEM.lower()}]'"

    # -- start

    def _start(self) -> None:
        """Start the JobTracker, the client, a TaskTracker on each node, and the monitor thread."""
        self._connect()
        self._stopping = threading.Event()
        if not (hosts := self._usable_hosts()):
            raise ClusterError(f"{self.SYSTEM} has no node with a CPU", hint=self.NO_NODES)
        self._start_jobtracker(self.listen or _address_towards(hosts))
        self._stack.callback(self._stop_trackers)
        self._start_client()
        self._trackers = {host: self._launch_tracker(host) for host in hosts}
        self._await_trackers()
        self._start_monitor()

    def _usable_hosts(self) -> list[HostedNode]:
        """Return the live nodes that have a CPU, with their CPU counts capped at `self.cpus`."""
        return [host._replace(cpus=min(host.cpus, self.cpus or host.cpus)) for host in self._hosts() if host.cpus >= 1]

    def _launch_tracker(self, host: HostedNode) -> _HostedTracker:
        """Ask a node to start a TaskTracker, and return without waiting for the result."""
        map_slots = host.cpus if self.map_slots is None else self.map_slots
        reduce_slots = host.cpus if self.reduce_slots is None else self.reduce_slots
        limits = Limits(memory_bytes=self.memory_mb << 20, task_timeout_s=self.task_timeout_s, idle_workers=map_slots + reduce_slots)
        spec = TrackerLaunchSpec(
            name=self._name(host),
            jobtracker=self.address,
            secret=self.secret,
            fs_secret=self.fs_credentials,
            map_slots=map_slots,
            reduce_slots=reduce_slots,
            heartbeat_s=self.heartbeat_s,
            limits=limits,
            abandoned_s=3 * self.jobtracker.expiry_s,
        )
        return _HostedTracker(_in_thread(partial(self._start_on, host, spec)))

    def _name(self, host: HostedNode) -> str:
        """Return the name of a node's TaskTracker. It includes the JobTracker's address, so that clusters can share a node."""
        return f"{self.address} {host.name}"

    def _await_trackers(self) -> None:
        """Wait up to `start_timeout_s` for all TaskTrackers to register. A node whose CPUs are in use can join later.

        Raises:
            ClusterError: a node failed to start its TaskTracker, or no TaskTracker registered in time.
        """
        deadline = time.monotonic() + self.start_timeout_s
        while not self.until(lambda: len(self.jobtracker.tracker) >= len(self._trackers), 0.05) and time.monotonic() < deadline:
            let_interrupts_through()
            for host, tracker in self._trackers.items():
                if tracker.error:
                    raise self._start_error(host, tracker.error) from None
        started = f"{len(self.jobtracker.tracker)} of {len(self._trackers)} TaskTrackers within {self.start_timeout_s:g} s"
        if not self.jobtracker.tracker:
            raise ClusterError(f"{self.SYSTEM} has started {started}", hint=self.NO_NODES)
        if len(self.jobtracker.tracker) < len(self._trackers):
            _log.warning("%s has started only %s; the others can join later", self.SYSTEM, started)

    def _start_error(self, host: HostedNode, error: BaseException) -> ClusterError:
        """Return the error that reports a failure to start a TaskTracker on `host`."""
        hint = "install the same version of bloompy on all nodes, and check that they can reach this machine (listen= sets its address)"
        return ClusterError(f"{self.SYSTEM} cannot start a TaskTracker on {host.machine} ({host.name}): {error}", hint=hint)

    # -- monitoring

    def _start_monitor(self) -> None:
        """Start the monitor thread, and arrange for it to stop when the cluster closes."""
        # The callbacks run in reverse order: first the thread is told to stop, then the cluster waits for it.
        self._stack.callback(wait, [_in_thread(self._monitor_nodes)], STOP_S)
        self._stack.callback(self._stopping.set)

    def _monitor_nodes(self) -> None:
        """Check for new nodes and lost TaskTrackers every `LOOK_S` seconds, until the cluster closes."""
        while not self._stopping.wait(LOOK_S):
            try:
                hosts = self._usable_hosts()
                self._disconnection = None
                if not self._stopping.is_set():
                    self._reconcile_trackers(hosts)
                    self._keep_nodes(hosts)
            except Exception as error:
                if isinstance(error, ClusterError):
                    self._disconnection = error
                # Ray and Dask raise errors of many kinds. The running TaskTrackers can continue in any case.
                self._warn_once(f"cannot check the nodes of {self.SYSTEM}: {error}")

    def _check_can_run_jobs(self) -> None:
        """Raise ClusterError if the host system has shut down and has taken all TaskTrackers with it."""
        disconnection = self._disconnection
        if disconnection and not self.jobtracker.tracker:
            hint = f"keep {self.SYSTEM} running until the with block ends; an idle timeout may have closed it between two jobs"
            raise ClusterError(f"no TaskTracker is left, and {self.SYSTEM} cannot start one: {disconnection.message}", hint=hint)

    def _reconcile_trackers(self, hosts: list[HostedNode]) -> None:
        """Stop the TaskTrackers of nodes that have left. Start one on each node that is new or has lost its TaskTracker."""
        for host in self._trackers.keys() - hosts:
            del self._trackers[host]
            _in_thread(partial(self._stop_on, host))
        for host in hosts:
            tracker = self._trackers.get(host)
            if tracker and tracker.error:
                self._warn_once(str(self._start_error(host, tracker.error)))
            if tracker is None or self._is_lost(tracker):
                self._trackers[host] = self._launch_tracker(host)

    def _is_lost(self, tracker: _HostedTracker) -> bool:
        """Return whether the JobTracker has declared the TaskTracker dead, or has not listed it for `expiry_s` seconds.

        This also updates `tracker.seen` if the TaskTracker is starting or live.
        """
        address = tracker.address.result() if tracker.address.done() and not tracker.error else ""
        if not tracker.address.done() or address in self.jobtracker.tracker:
            tracker.seen = time.monotonic()
        return address in self.jobtracker.silent or time.monotonic() - tracker.seen > self.jobtracker.expiry_s

    def _warn_once(self, text: str) -> None:
        if text not in self._logged_warnings:
            self._logged_warnings.add(text)
            _log.warning("%s", text)

    # -- shutdown

    def _stop_trackers(self) -> None:
        """Stop all TaskTrackers in parallel, and wait a limited time for them.

        Errors are ignored. If a node is still alive after an error, its TaskTracker stops by itself once it cannot reach the JobTracker.
        """
        self._stopping.set()
        trackers, self._trackers = self._trackers, {}
        wait([_in_thread(partial(self._stop_on, host)) for host in trackers], STOP_S + LOOK_S)


def _checked_count(name: str, count: int | None, minimum: int) -> int | None:
    """Return `count` if it is valid: None, or an integer of at least `minimum`.

    Otherwise raise a ParameterError for the parameter `name`.
    """
    if count is not None and (not isinstance(count, int) or isinstance(count, bool) or count < minimum):
        raise ParameterError(f"{name}={count!r:.80} is not a whole number of {minimum} or more", hint="give the number for each node")
    return count


def _address_towards(hosts: list[HostedNode]) -> str:
    """Return an address of this machine that the nodes can reach. It is a loopback address only if all nodes are on loopback."""
    remote_first = sorted(hosts, key=lambda host: is_loopback(host.machine))
    return join_address(local_host_towards([join_address(host.machine, 1) for host in remote_first]), 0)


def _in_thread[T](work: Callable[[], T]) -> Future[T]:
    """Run `work` in a new daemon thread, and return a future for its result.

    Each call gets its own thread, so that a hung node delays neither the other nodes nor the exit of the program.
    """
    future = Future[T]()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, name="bloompy hosts", daemon=True).start()
    return future

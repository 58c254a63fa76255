"""`LocalCluster`, a whole MapReduce cluster on this machine or in a simulation, for the command line, notebooks and tests.

Its base class `InProcessCluster` runs the JobTracker and a client in this process. The clusters on Ray and Dask build on that class, too.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, ExitStack, suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

import bloompy.engine.incremental.evaluator  # noqa: F401 - the JobTracker needs this module; loading it now shortens the start of a cluster
from bloompy.base.os_compat import cores
from bloompy.commands.serving.connection_limit import pop_max_connections
from bloompy.commands.serving.durable_copy import durable_copy
from bloompy.commands.serving.launchers import Server
from bloompy.commands.serving.local_cluster import LocalServers, changes_servers
from bloompy.commands.serving.restartable_cluster import RestartableCluster, RunningServers, ServerControl
from bloompy.errors import BloomError, CallTimeout, UsageError
from bloompy.runtime.deferred_signals import let_interrupts_through
from bloompy.runtime.machine import running_on
from bloompy.runtime.machine.unix_only import REAL_JOBS, require_unix
from bloompy.runtime.node import Node
from bloompy.runtime.not_running import ended_by, set_at_start
from bloompy.runtime.transports.credentials import Credentials, GivenTLS, Secret, credentials_of
from bloompy_mr.client import Client
from bloompy_mr.credentials import ClusterSecret, cluster_secret_of, fs_secret_of, tls_in
from bloompy_mr.errors import ClusterError
from bloompy_mr.io.output_checks import process_mark
from bloompy_mr.jobs.jobfile import output_of
from bloompy_mr.jobs.status import JobStatus
from bloompy_mr.jobtracker import FcfsJobTracker
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from bloompy_mr.tracker.fork_server_launcher import ForkServerProcess, start_fork_servers
from bloompy_mr.tracker.tasktracker import TaskTracker
from bloompy_mr.tracker.worker_pool import Limits

if TYPE_CHECKING:
    from bloompy.sim import Simulation

_ANY_PORT = "127.0.0.1:0"
_JOBTRACKER = "jobtracker"
_SIMULATED_SLOTS = 2
"""The default number of slots of each kind in a simulation, whose runs must not depend on the cores of the real machine."""
_SIMULATED_TIMEOUT_S = 120.0
"""How long a simulated cluster waits for its servers. Unlike those of a real one, they can crash or be cut off."""


class _EnteredServer:
    """The `Server` for a JobTracker or TaskTracker in this process, which starts its own threads."""

    def __init__(self, server: AbstractContextManager[Any]) -> None:
        self._stack = ExitStack()
        self.served = self._stack.enter_context(server)

    def wait_until_listening(self) -> str:
        return str(self.served.address)

    def stop(self) -> None:
        self._stack.close()

    kill = stop


class _ClusterClient(Client):
    """A client of a cluster. It can be called, so both `cluster.client.run(…)` and `with cluster.client() as client:` work."""

    def __init__(self, cluster: InProcessCluster, **options: Any) -> None:
        defaults = {"secret": cluster.secret, "fs_secret": cluster.fs_credentials, **self._patience()}
        with running_on(cluster.machine):
            super().__init__(cluster.address, **(defaults | options))
        self._cluster = cluster

    def __call__(self, **options: Any) -> Client:
        """Return another client of the same cluster. The options are those of `Client`."""
        self._cluster._check_running()
        return type(self)(self._cluster, **options)

    def _patience(self) -> dict[str, Any]:
        """Return the defaults of the options that say how long the client waits."""
        return {"timeout_s": _SIMULATED_TIMEOUT_S}


class _InProcessClient(_ClusterClient):
    """A client in the same process as its JobTracker. It wakes up as soon as a job ends, instead of at its next poll.

    This JobTracker does not restart by itself, so the client neither waits for a restart nor warns about a silent server.
    """

    def _patience(self) -> dict[str, Any]:
        return {"quiet_s": inf, "restart_s": 0.0}

    def check_running(self) -> None:
        """Raise NodeStopped as `Client.check_running` does, and ClusterError if an error has ended the JobTracker."""
        super().check_running()
        if (error := self._cluster._jobtracker_node.error) is not None:
            raise ended_by(f"the JobTracker at {self.jobtracker}", error, "mend the cause, and start a new cluster", ClusterError)

    def _workplace_mark(self, output: str) -> str:
        return process_mark() + super()._workplace_mark(output)

    def _ask(self, question: str, *values: Any) -> Any:
        try:
            return super()._ask(question, *values)
        except CallTimeout:
            self.check_running()  # The JobTracker may have ended while the request was in flight.
            raise

    def status(self, jobid: int) -> JobStatus:
        """Return the state of a job, as `Client.status` does.

        Raises:
            ClusterError: the job can never finish, because the cluster has lost its TaskTrackers and cannot start new ones.
        """
        status = super().status(jobid)
        # Both `wait` and executors poll this method, so neither waits for ever.
        if not status.over:
            self._cluster._check_can_run_jobs()
        return status

    def _wait_before_next_poll(self, jobid: int, pause_s: float) -> None:
        """Wait for `pause_s`, but return early when the job ends."""
        self._cluster.until(lambda: jobid in self._cluster.jobtracker.over, pause_s)


class InProcessCluster(LocalServers):
    """Runs a JobTracker in a thread of this process, with a client that is connected to it.

    A subclass implements `_start`. There it calls `_start_jobtracker` first, and then starts its TaskTrackers and calls `_start_client`.

    Attributes:
        secret: the credentials of the cluster. If the caller gives neither a secret nor TLS, this is a new random secret.
        fs_secret: the credentials for file systems.
        parameters: the arguments for `make_jobtracker`.
        address: the address of the JobTracker, once it has started.
        jobtracker: the JobTracker's program, once it has started. Each restart brings a new one.
        client: the connected client, once it has started. `client(**options)` returns another one.
    """

    MODULE = "bloompy_mr"
    # The base class declares `secret` as a plain secret, without TLS. The wider type here is safe, because the base class uses `secret`
    # only to start servers as processes.
    secret: ClusterSecret  # type: ignore[assignment]
    address: str = set_at_start()
    jobtracker: FcfsJobTracker = set_at_start()
    client: _ClusterClient = set_at_start()

    def __init__(self, secret: Secret, fs_secret: Secret, tls: GivenTLS, parameters: dict[str, Any], sim: Simulation | None = None) -> None:
        super().__init__(sim=sim)
        if sim is None:
            require_unix(REAL_JOBS)
        if tls is not None:
            self.machine.require_real("TLS", "leave out tls=; the cluster then uses a secret")
        callers_secret = cluster_secret_of(secret or None, tls)
        self.secret = callers_secret or self.machine.token_bytes(32)
        # A random secret would be unknown to the file systems, so `fs_secret` can default only to a secret that the caller gave.
        self.fs_secret = fs_secret_of(fs_secret, callers_secret)
        self.parameters = parameters
        self._jobtrackers: dict[str, Server] = {}  # the JobTracker by its name, unless it was killed
        # Notified when a TaskTracker registers or a job ends.
        self._jobtracker_changed = self.machine.condition()

    @property
    def fs_credentials(self) -> Credentials:
        """`fs_secret` as a `Credentials` object.

        Clients and TaskTrackers use such an object unchanged, and do not add the cluster's TLS settings to it.
        """
        return credentials_of(self.fs_secret or None)

    def _start_jobtracker(self, listen: str) -> None:
        """Start the JobTracker at the address `listen`, and set `jobtracker` and `address`."""
        node = self._new_jobtracker_node(listen)
        # The exit stack unwinds in reverse, so `_discard_output` runs after the JobTracker and everything started later have stopped.
        self._stack.callback(self._discard_output)
        self._stack.callback(self._stop_jobtracker)
        self._jobtrackers[_JOBTRACKER] = _EnteredServer(node)
        self.address = node.address

    def _stop_jobtracker(self) -> None:
        if self._jobtrackers:
            self._jobtrackers.pop(_JOBTRACKER).stop()

    def _new_jobtracker_node(self, listen: str, **options: Any) -> Node[FcfsJobTracker]:
        """Create `jobtracker`, and return its node, which has not started."""
        parameters = dict(self.parameters)
        own_classes = [value for value in parameters.values() if isinstance(value, type) and hasattr(value, "max_connections")]
        options["max_connections"] = pop_max_connections(next(iter(own_classes), None), parameters)
        self.jobtracker = make_jobtracker(secret=self.secret, **parameters)
        self._jobtracker_node = jobtracker_node(self.jobtracker, listen, secret=self.secret, **options)
        for table in (self.jobtracker.tracker, self.jobtracker.over):
            table.on_insert(self._wake_waiters)
        return self._jobtracker_node

    def _start_client(self) -> None:
        self.client = self._stack.enter_context(_InProcessClient(self))

    def _check_can_run_jobs(self) -> None:
        """Raise ClusterError if no TaskTracker is left and none can be started. The default does nothing."""

    def _discard_output(self) -> None:
        """Remove the partial output of all jobs that have not succeeded. The TaskTrackers have stopped, so they can no longer remove it."""
        succeeded = {row.jobid for row in self.jobtracker.over if row.status == "SUCCEEDED"}
        for job in self.jobtracker.job_code:
            if job.jobid not in succeeded:
                with suppress(BloomError, OSError):
                    output_of(job.settings, self.fs_secret).discard()

    def _wake_waiters(self, row: object) -> None:
        """Wake the threads that wait in `until`. This is a callback for inserted rows, and ignores the row."""
        with self._jobtracker_changed:
            self._jobtracker_changed.notify_all()

    def until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Wait up to `timeout_s` for a condition, and return whether it holds.

        The condition is checked again only when a TaskTracker registers or a job ends, and when the time is up.
        """
        with self._jobtracker_changed:
            return self._jobtracker_changed.wait_for(condition, timeout_s)


class LocalCluster(InProcessCluster, RestartableCluster):
    """A cluster on this machine, for tests and notebooks. Use it in a `with` statement, or call `start()` and `stop()`.

    The JobTracker and the TaskTrackers are threads of this process. Tasks run in their own processes.

    Args:
        trackers: the number of TaskTrackers.
        map_slots, reduce_slots: how many tasks each TaskTracker runs at once. By default, the cluster uses all cores.
            In a simulation, the default is 2.
        heartbeat_s: seconds between heartbeats.
        secret: the secret of the cluster. Without TLS, the default is a new random secret.
        fs_secret: the secret of the file systems. The default is `secret`.
        memory_mb: the memory limit of a task, in MiB; 0 for no limit.
        task_timeout_s: a task fails after this time without progress.
        tls: a directory with a server's certificate for 127.0.0.1. All ports then use TLS. With a user's certificate, only the connections
            to file systems use TLS. The cluster's own ports, which other machines cannot reach, then use a new secret.
        sim: a simulation, in which the servers, the tasks and the client then run. A blocking call runs it until the answer comes.
            Its nodes are "jobtracker", which has a store there, "tasktracker1", "tasktracker2" and so on. In a task, `time.sleep` takes
            virtual time. `tls`, `memory_mb`, executors, shell commands and mrjob cannot be simulated, and raise UsageError.
        parameters: params of the JobTracker, and how it schedules: `policy`, `shares`, `queues`, `locality_wait_s` and `speculation`
            (see `bloompy_mr.policies.make_jobtracker`). `program` is your own subclass of `ExtensibleJobTracker`, `JobTracker` or
            `BoomJobTracker`. `max_connections` says how many peers may be connected to the JobTracker, by default 1,000.

    Attributes:
        client: a connected `Client`. `client(**options)` returns a new one, as in the other clusters. It takes the options of `Client`.
        servers: the running servers by name: "jobtracker", and those of `tasktrackers`. A restarted JobTracker keeps its jobs.
        tasktrackers: the servers of the running TaskTrackers, by name: "tasktracker1" and so on.
        trackers: the `TaskTracker` objects, each from its latest start.
        launched: fork servers (the processes that start workers) that are already running, at most one for each TaskTracker.
            The cluster starts the missing ones.
    """

    trackers: list[TaskTracker] = set_at_start()

    def __init__(
        self,
        trackers: int = 1,
        *,
        map_slots: int | None = None,
        reduce_slots: int | None = None,
        heartbeat_s: float = 0.5,
        secret: Secret = None,
        fs_secret: Secret = None,
        memory_mb: int = 0,
        task_timeout_s: float = 600.0,
        tls: GivenTLS = None,
        sim: Simulation | None = None,
        **parameters: Any,
    ) -> None:
        super().__init__(secret, fs_secret, tls, parameters, sim)
        if parameters.get("group_address"):
            self.machine.require_real("a JobTracker with standbys", "leave out group_address=; the JobTracker then restarts with its store")
        if memory_mb:
            self.machine.require_real("a limit on the memory of tasks", "leave out memory_mb=")
        cluster_tls = tls_in(self.secret)
        if cluster_tls and cluster_tls.user:
            # Servers cannot use a user's certificate, so the cluster's own ports get a random secret instead.
            self.secret = self.machine.token_bytes(32)
        self.count = trackers
        self.heartbeat_s = heartbeat_s
        default_slots = max(1, cores() // max(trackers, 1)) if sim is None else _SIMULATED_SLOTS
        self.map_slots = map_slots if map_slots is not None else default_slots
        self.reduce_slots = reduce_slots if reduce_slots is not None else default_slots
        self.limits = Limits(memory_mb << 20, task_timeout_s, self.map_slots + self.reduce_slots)
        self.launched = list[ForkServerProcess]()
        self.tasktrackers: dict[str, Server] = RunningServers()
        self._create_tasktracker: Callable[..., TaskTracker] = TaskTracker
        self._latest: dict[str, TaskTracker] = {}  # the items of `trackers`, by name
        self._addresses: dict[str, str] = {}  # where each TaskTracker listened last, by name

    def _start(self) -> None:
        """Start the fork servers, the JobTracker, the TaskTrackers and the client. Return when all TaskTrackers have registered."""
        workers = self.count * (1 + self.map_slots + self.reduce_slots)  # Each TaskTracker also has a fork server.
        self._require_open_files(1 + self.count, links=self.count, workers=workers)
        if self._simulated is not None:
            self._start_in_simulation()
            return
        self._start_fork_servers()
        # Each TaskTracker takes its fork server out of the list. If the start fails, this callback stops the remaining fork servers.
        self._stack.callback(lambda: [fork_server.end() for fork_server in self.launched])
        self._start_jobtracker(_ANY_PORT)
        self._start_tasktrackers()
        self._start_client()
        self._await_trackers()

    def _start_fork_servers(self) -> None:
        self.launched += start_fork_servers(self.count - len(self.launched))

    def _start_in_simulation(self) -> None:
        """Start a cluster whose JobTracker can crash. So it gets a store, and the client is an ordinary one, which waits for a restart."""
        self._make_directory()
        self._launch_simulated_jobtracker()
        self._stack.callback(self._stop_jobtracker)
        # A crashed JobTracker has no tables. If the test is failing, it has halted, and no more time may pass.
        self._stack.callback(lambda: self._discard_output() if self._jobtracker_node.state == "running" else None)
        self._start_tasktrackers()
        self.client = self._stack.enter_context(_ClusterClient(self))
        self._await_trackers(_SIMULATED_TIMEOUT_S)

    def _running_servers(self) -> Mapping[str, Server]:
        return ChainMap(self.tasktrackers, self._jobtrackers)

    def _controls(self) -> list[ServerControl]:
        jobtracker = ServerControl(_JOBTRACKER, _JOBTRACKER, self._kill_jobtracker, self._restart_jobtracker)
        return [jobtracker, *(ServerControl(name, name, self.kill_tasktracker, self.start_tasktracker) for name in self._addresses)]

    # -- the JobTracker

    def _launch_simulated_jobtracker(self) -> None:
        make = partial(self._new_jobtracker_node, _ANY_PORT, store=self.directory / "jobtracker.db")
        server = self._jobtrackers[_JOBTRACKER] = self._launch(make, [], _JOBTRACKER)
        self.address = server.wait_until_listening()

    def _kill_jobtracker(self, name: str) -> None:
        self._jobtrackers.pop(name).kill()

    def _restart_jobtracker(self, name: str) -> None:
        if self._simulated is not None:
            self._launch_simulated_jobtracker()
            return
        # A real one begins without a store, which would slow down every local job. If its restart fails, the next try needs the rows.
        killed = self.jobtracker
        try:
            self._jobtrackers[name] = _EnteredServer(self._new_jobtracker_node(self.address, store=durable_copy(killed)))
        except BaseException:
            self.jobtracker = killed
            raise

    # -- TaskTrackers

    @changes_servers
    def start_tasktracker(self, name: str, *, host: str | None = None) -> None:
        """Start a TaskTracker, for the first time or again. It begins without map output, and registers with its first heartbeat.

        Args:
            name: a new name, or that of a TaskTracker that you have stopped or killed, such as "tasktracker1".
            host: the name of its machine. Map tasks prefer the host of a DataNode that has their input. Later starts keep it.

        Raises:
            UsageError: this TaskTracker is running, or the name is not a word.
        """
        self._check_running()
        if not isinstance(name, str) or not name.replace("-", "_").isidentifier() or name == _JOBTRACKER:
            raise UsageError(f"a TaskTracker cannot have the name {name!r:.80}", hint='give a word such as "tasktracker1"')
        if name in self.tasktrackers:
            raise UsageError(f"{name} is already running", hint="stop or kill it first, or give a new name")
        if host is None and name in self._latest:
            host = self._latest[name].host
        # At its old address, the JobTracker notices the restart at once. Otherwise it waits for `expiry_s`.
        address = self._addresses.get(name)
        if self._simulated is None:
            listen = address if address and self._are_free([address]) else _ANY_PORT
            server: Server = _EnteredServer(self._new_tasktracker(name, listen=listen, host=host))
        else:
            listen = address or self._free_addresses(1)[0]
            make = partial(self._new_tasktracker, name, listen=listen, host=host, directory=self.directory / name)
            server = self._launch(make, [], name, address=listen)
        self.tasktrackers[name] = server
        self._addresses[name] = server.wait_until_listening()

    @changes_servers
    def stop_tasktracker(self, name: str) -> None:
        """Shut a TaskTracker down. Its tasks run again when the JobTracker misses it. Raise KeyError if it is not running."""
        self._take_server(self.tasktrackers, name).stop()

    @changes_servers
    def kill_tasktracker(self, name: str) -> None:
        """Kill a TaskTracker and its tasks. A real one is a thread, and still removes its files. Raise KeyError if it is not running."""
        self._take_server(self.tasktrackers, name).kill()

    def _new_tasktracker(self, name: str, **place: Any) -> TaskTracker:
        self._latest[name] = self._create_tasktracker(
            self.address,
            secret=self.secret,
            map_slots=self.map_slots,
            reduce_slots=self.reduce_slots,
            heartbeat_s=self.heartbeat_s,
            limits=self.limits,
            fs_secret=self.fs_credentials,
            launched=self.launched.pop() if self.launched else None,
            **place,
        )
        self.trackers = list(self._latest.values())
        return self._latest[name]

    def _start_tasktrackers(self) -> None:
        self.trackers = []
        self._latest.clear()
        self._addresses.clear()
        self._stack.callback(self._stop_tasktrackers)
        for number in range(1, self.count + 1):
            let_interrupts_through()
            self.start_tasktracker(f"tasktracker{number}")

    def _stop_tasktrackers(self) -> None:
        """Stop all TaskTrackers, even if one raises the error that has ended it."""
        with ExitStack() as stack:
            for name in list(self.tasktrackers):
                stack.callback(self.tasktrackers.pop(name).stop)

    def _check_can_run_jobs(self) -> None:
        """Raise ClusterError if a TaskTracker has ended with an error or lost its disk, and no other one can take over its tasks."""
        started = [self._latest[name] for name in list(self.tasktrackers)]
        failed = [tracker for tracker in started if tracker.node.error is not None or tracker.disk.fault]
        if not failed or any(tracker.node.state == "running" and tracker not in failed for tracker in started):
            return
        own_addresses = set(self._addresses.values())
        if all(tracker.name in own_addresses for tracker in self.client.trackers()):  # Other TaskTrackers may have joined.
            thing = f"no TaskTracker is left; the one at {failed[0].address}"
            if (error := failed[0].node.error) is not None:
                raise ended_by(thing, error, "mend the cause, and start a new cluster", ClusterError)
            hint = "check that disk, or set TMPDIR to a directory on another one"
            raise ClusterError(f"{thing} cannot write to {failed[0].pool.directory}: {failed[0].disk.fault}", hint=hint)

    def _await_trackers(self, timeout_s: float = 10.0) -> None:
        """Wait until all TaskTrackers have registered with the JobTracker. Raise ClusterError after `timeout_s`."""
        deadline = self.machine.monotonic() + timeout_s
        # Wait in short steps, so that Ctrl-C can interrupt the start.
        while not self.until(lambda: len(self.jobtracker.tracker) >= self.count, 0.05):
            if self.machine.monotonic() > deadline:
                raise ClusterError(f"only {len(self.jobtracker.tracker)} of {self.count} TaskTrackers have started within {timeout_s:g} s")
            let_interrupts_through()

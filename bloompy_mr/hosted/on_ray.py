"""`RayCluster`: each TaskTracker runs in a Ray actor."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from importlib import import_module
from typing import Any

from bloompy_mr.errors import ClusterError
from bloompy_mr.hosted import tracker_launcher
from bloompy_mr.hosted.ray_dask_cluster_base import STOP_S, HostedCluster, HostedNode

NEWEST_PYTHON = "3.14"
"""The newest Python for which Ray has a release. On later ones, the extra `ray` installs nothing."""


def has_release_for_this_python() -> bool:
    """Return whether the extra `ray` installs Ray on this Python. Only messages depend on this, so a later release of Ray will work."""
    return sys.version_info[:2] <= tuple(map(int, NEWEST_PYTHON.split(".")))


class TaskTrackerActor:
    """A Ray actor that reserves CPUs of one node and runs a TaskTracker there.

    Ray stores the arguments of constructors, so the secret is passed to `start` instead.
    """

    def start(self, spec: tracker_launcher.TrackerLaunchSpec, cpus: int) -> str:
        """Start the TaskTracker in the process of this actor, which has reserved `cpus` CPUs. Return the TaskTracker's address."""
        _divide_threads(cpus, spec.map_slots or spec.reduce_slots)
        return tracker_launcher.start(spec)

    def stop(self, name: str) -> None:
        """Stop the TaskTracker and its tasks, and remove its files."""
        tracker_launcher.stop(name)


def _divide_threads(cpus: int, slots: int) -> None:
    """Give each task its share of the actor's CPUs as its number of threads, as Ray does for its own tasks.

    Ray sets OMP_NUM_THREADS to the actor's CPUs. If all tasks inherited that, NumPy and others would run `cpus` threads in each slot.
    A value is the user's choice, and stays, if it is in the `runtime_env` or differs from `cpus`.
    """
    chosen_by_user = import_module("ray").get_runtime_context().runtime_env.get("env_vars", {})
    set_by_ray = os.environ.get("RAY_NUM_THREADS_ENV_VARS", "OMP_NUM_THREADS")
    threads = max(cpus // max(slots, 1), 1)
    for name in map(str.strip, set_by_ray.split(",")):
        if name not in chosen_by_user and os.environ.get(name) == str(cpus):
            os.environ[name] = str(threads)


class RayCluster(HostedCluster):
    """Runs jobs on Ray nodes. Use it in a `with` statement, after `ray.init()`. It needs Python 3.14 and `pip install 'bloompy[ray]'`.

    For example: `with RayCluster(cpus=4) as cluster: cluster.client.run(job, "/shared/logs", "/shared/counts")`.

    The JobTracker is a thread of this process. Each node with CPUs gets one TaskTracker, even if it joins later. If a TaskTracker
    dies, the cluster starts another one.

    - A TaskTracker counts as dead after about ten seconds (`expiry_s`). If Ray shuts down and none is left, unfinished jobs and calls raise
      `ClusterError`. If your program is killed, the TaskTrackers stop by themselves.
    - A TaskTracker waits until Ray's own tasks and actors have freed its CPUs, and holds them even while it is idle. Ray's autoscaler does
      not remove its node until the `with` block ends.
    - Tasks reserve no GPUs and no memory. They inherit the environment variables of Ray's `runtime_env`. By default, `OMP_NUM_THREADS` is
      the TaskTracker's CPUs divided by its map slots.
    - All nodes must reach the input and output: a shared directory, or `fs://` with `fs_secret`.
    - By default, each cluster makes a new secret. It is in no log, command line or environment variable. But it travels over Ray's
      connections, as does `fs_secret`. Of `tls`, only the path travels.

    Args:
        cpus: how many CPUs the TaskTracker reserves on each node. By default it reserves them all, so Ray can run nothing else there.
        map_slots, reduce_slots: how many tasks each TaskTracker runs at once. The default is the number of its CPUs.
        listen: the address of the JobTracker. The default is a free port that the nodes can reach.
        start_timeout_s: how long to wait for all nodes at the start. After that, the cluster starts with the nodes that are ready.
        heartbeat_s, secret, fs_secret, memory_mb, task_timeout_s: as for a `LocalCluster`.
        tls: a directory with a server certificate. Each node needs this directory at the same path, with a certificate for its own IP
            address.
        parameters: the JobTracker's params and scheduling options, as for a `LocalCluster`.

    Attributes:
        client: a connected `Client`.

    Raises:
        ClusterError: Ray is not installed or not started, or it cannot start TaskTrackers.
        ParameterError: an argument is wrong.
    """

    SYSTEM = "Ray"
    NO_NODES = "add a node with CPUs, or free some; with RayCluster(cpus=1), one free CPU on a node is enough"

    def _connect(self) -> None:
        self._ray = self._import_dependency("ray")
        self._check_started()
        self._actor_class = self._ray.remote(TaskTrackerActor)
        self._actors: dict[HostedNode, Any] = {}
        # These are the actors whose `start` call has returned.
        self._started_actors = set[Any]()

    def _install_hint(self) -> str:
        if has_release_for_this_python():
            return super()._install_hint()
        return f"Ray has no release for this Python, so use Python {NEWEST_PYTHON} on all machines, and run: {super()._install_hint()}"

    def _check_started(self) -> None:
        """Raise ClusterError unless Ray is initialized. Most Ray calls would otherwise start a new Ray instance on this machine."""
        if not self._ray.is_initialized():
            raise ClusterError("Ray is not started in this process", hint="call ray.init() first, and ray.shutdown() after the with block")

    def _hosts(self) -> list[HostedNode]:
        self._check_started()
        alive = (node for node in self._ray.nodes() if node["Alive"])
        return [HostedNode(node["NodeID"], node["NodeManagerAddress"], int(node["Resources"].get("CPU", 0))) for node in alive]

    def _start_on(self, host: HostedNode, spec: tracker_launcher.TrackerLaunchSpec) -> str:
        """Replace the node's actor with a new one, start a TaskTracker in it, and return the TaskTracker's address."""
        # The node's previous actor may have died, or may hang.
        with suppress(self._ray.exceptions.RayError):
            self._stop_on(host)
        self._check_started()
        on_this_node = self._import_dependency("ray.util.scheduling_strategies").NodeAffinitySchedulingStrategy(host.name, soft=False)
        actor = self._actors[host] = self._actor_class.options(num_cpus=host.cpus, scheduling_strategy=on_this_node).remote()
        # The cluster may have closed meanwhile, and then no other code would kill this actor.
        if self._stopping.is_set():
            self._ray.kill(actor)
        address: str = self._ray.get(actor.start.remote(spec, host.cpus))
        self._started_actors.add(actor)
        return address

    def _stop_on(self, host: HostedNode) -> None:
        """Stop the node's TaskTracker if it has started, and kill the actor to release its CPUs."""
        if (actor := self._actors.pop(host, None)) is None:
            return
        self._check_started()
        try:
            # An actor that has not started may still be waiting for CPUs, and would not answer.
            if actor in self._started_actors:
                self._started_actors.remove(actor)
                self._ray.get(actor.stop.remote(self._name(host)), timeout=STOP_S)
        finally:
            self._ray.kill(actor)

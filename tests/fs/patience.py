"""Keeps a busy machine from deciding what real servers and their clients do. A test shortens only the wait that it is about."""

from __future__ import annotations

from collections.abc import Callable, Collection

from bloompy.commands.serving.launchers import wait_for
from bloompy_fs import Client, NameNode
from bloompy_fs.cluster import LocalCluster

PATIENT = {"retention_s": 60.0}
"""With these params, a NameNode does not take a stall of the machine for the death of its DataNodes."""


def await_deaths_at(namenode: NameNode, fs: Client, running: Collection[str] = ()) -> None:
    """Let a patient NameNode miss all DataNodes but those that are running, by making their last heartbeats look old."""
    # A last heartbeat may still wait in a socket, and its row would conflict with ours. Each answer takes the NameNode at least one tick.
    for _ in range(3):
        fs.datanodes()
    for row in list(namenode.heard):
        if row.node not in running:
            namenode.heard.upsert(row._replace(seen=row.seen - 2 * namenode.retention_s))
    wait_for(lambda: {member.node for member in fs.datanodes()} == set(running), "the NameNode to miss the killed DataNodes")


def await_deaths(cluster: LocalCluster, fs: Client) -> None:
    """Let the only NameNode of a cluster in threads miss all DataNodes that were killed."""
    running = {server.served.identity.node for server in cluster.datanodes.values()}
    await_deaths_at(cluster.namenodes[cluster.namenode].served.program, fs, running)


def await_registrations(cluster: LocalCluster) -> None:
    """Wait until the NameNodes of a cluster in threads list exactly the running DataNodes, each as of its latest start."""
    # A restarted DataNode keeps its name and its data port, but its messages come from a new port.
    running = {server.served.address for server in cluster.datanodes.values()}
    # With a port for HTTP or HDFS, a `NameNodeServer` wraps the node.
    tables = [getattr(server.served, "node", server.served).program.datanode for server in cluster.namenodes.values()]
    wait_for(lambda: all({row.address for row in list(table)} == running for table in tables), "all DataNodes to be there")


def between_elections[T](cluster: LocalCluster, look: Callable[[], T]) -> tuple[str, T]:
    """Return the leader, and the result of `look` from a time in which all running replicas followed it. They must run in threads.

    A busy machine can cause an election at any time. Only then is `look` called again, whatever it has returned.
    """
    logs = [server.served.program.log for server in cluster.namenodes.values()]
    results = []

    def standings() -> list[tuple[str, object, int]]:
        """For each replica: whom it follows, in which ballot, and whether it has a ballot of its own."""
        return [(row.leader, row.ballot, len(log.ballot)) for log in logs for row in log.following]

    def has_looked() -> bool:
        leader = cluster.leader()
        before = standings()
        if [followed for followed, _, _ in before] != [leader] * len(logs) or sum(own for _, _, own in before) != 1:
            return False
        results.append((leader, look()))
        return standings() == before

    wait_for(has_looked, "a time without an election")
    return results[-1]


def hasty_client(cluster: LocalCluster, timeout_s: float) -> Client:
    """Return a client that waits only this long for DataNodes and other writers. For the NameNode, it waits as long as any client."""
    client = cluster.client()
    client._client._timeout_s = timeout_s
    return client

"""How many writes three NameNodes complete while they are starved of processor time, against three members of etcd.

Both groups run in one lab of `tests/hosts`, with default timeouts. Each member is stopped for about 3 s at a time, and runs for a tenth of
the time. A client on another host writes one key after the other (`steady_writer.py`), and reads them all back afterwards.
Starved servers need little of the machine, so both groups are starved at the same time, and with the same stalls.
"""

from __future__ import annotations

import tempfile
import time
from contextlib import ExitStack

from benchmarks import etcd
from benchmarks.figures import Comparison
from benchmarks.measure import Unavailable, WrongResult, command
from benchmarks.steady_writer import STOP_FILE, acknowledged_writes
from tests.hosts.groups import ETCD, NAMENODES, Group
from tests.hosts.lab import Lab
from tests.hosts.namespaces import missing_requirement
from tests.hosts.starvation import starved

_OUR_HOSTS = ["namenode1", "namenode2", "namenode3"]
_ETCD_HOSTS = ["etcd1", "etcd2", "etcd3"]
_WRITERS = {"namenode": "namenode", "etcd": "patient-etcd"}
_ELECTION_METRICS = {"namenode": "bloompy_log_ballot", "etcd": "etcd_server_leader_changes_seen_total"}
_SHARE = 0.1
_STALL_S = 3.0


def _elections(group: Group) -> float:
    return max(group.metric(host_name, _ELECTION_METRICS[group.system.name]) for host_name in group.host_names)


def starve_groups(groups: list[Group], for_s: float, seed: int) -> list[float]:
    """Starve the groups while a client writes to each, and return their writes per second."""
    client = groups[0].lab["client"]
    commands = [f"python -m benchmarks.steady_writer {_WRITERS[group.system.name]} {group.address}" for group in groups]
    writers = [client.start(writer_command, "writer") for writer_command in commands]
    for writer in writers:
        writer.wait_for_output(r"^\d")
    elections_before = [_elections(group) for group in groups]
    with ExitStack() as stack:
        for group in groups:
            # The leaders of both groups get the same stalls.
            leader = group.leader()
            members = [group.servers[host_name] for host_name in [leader, *group.others(leader)]]
            stack.enter_context(starved(members, _SHARE, _STALL_S, seed))
        # By then, every member has had its first stall.
        began_s = time.monotonic() + _STALL_S
        time.sleep(_STALL_S + for_s)
    (client.disk / STOP_FILE).touch()

    rates = []
    for group, writer, before in zip(groups, writers, elections_before, strict=True):
        if writer.wait() != 0:
            raise WrongResult(f"{group.system.name} has not returned all acknowledged writes:\n{writer.report()}")
        writes = sum(began_s <= write.acknowledged_s < began_s + for_s for write in acknowledged_writes(writer.stdout))
        print(f"{group.system.name}: {writes} writes and {_elections(group) - before:.0f} elections in {for_s:g} s", flush=True)
        rates.append(max(writes, 0.5) / for_s)  # A ratio needs a rate above 0, which the small run may not reach.
    (client.disk / STOP_FILE).unlink()
    return rates


def figures(small: bool = False) -> list[Comparison]:
    if reason := missing_requirement():
        raise Unavailable(f"This benchmark cannot run here, because {reason}.")
    if etcd.installed() is None:
        raise Unavailable("etcd is not on the PATH. Install it with `apt-get install etcd-server`.")
    rounds = []
    for seed in range(1 if small else 3):
        # Each round gets new servers, because ours would remember the stalls of the last round.
        with tempfile.TemporaryDirectory() as directory, Lab(directory, [*_OUR_HOSTS, *_ETCD_HOSTS, "client"]) as lab:
            lab.share_secret()
            groups = [Group(lab, NAMENODES, _OUR_HOSTS).start(), Group(lab, ETCD, _ETCD_HOSTS).start()]
            rounds.append(starve_groups(groups, 5 if small else 90, seed))
    ours, theirs = zip(*rounds, strict=True)
    return [Comparison("three starved NameNodes", "one writer", "three starved members of etcd", "writes/s", ours, theirs)]


if __name__ == "__main__":
    command(__doc__, figures)

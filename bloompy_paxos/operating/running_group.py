"""The verbs of `bloompy group` for a `replicated` or `partitioned` program, such as a JobTracker with standbys."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import click

from bloompy.base.file_errors import is_regular_file, paths_in
from bloompy.base.human_readable_text import counted
from bloompy.base.os_compat import fsync
from bloompy.commands.program_loader import load_class
from bloompy.commands.serving.group_directory import checked_layout
from bloompy.commands.serving.private_directories import private_directory
from bloompy.program import Bloom
from bloompy.runtime.groups.addresses import group_address, members_of
from bloompy.runtime.groups.program_version import version_name
from bloompy.runtime.groups.shape import shape_of
from bloompy_paxos.operating.running_system import RunningSystem, StatusReport
from bloompy_paxos.replication.fencing import NOT_ADMITTED
from bloompy_paxos.replication.operator_client import OperatorClient, operator_client
from bloompy_paxos.rules.sequencer import ReplicaStatus
from bloompy_paxos.status import split_warning

_NEW_STORE = "new store"
"""The role of a member that runs without the store with which it was added."""
_UNFINISHED = ".unfinished-"
"""The prefix of the directory in which a backup writes its stores."""
_DEFAULT_TARGETS = {"JobTracker": "bloompy_mr:JobTracker"}
"""The class for a backup if the user names none, by the kind of the members. A backup fails if its class cannot hold the group's rows."""


class RunningProgramGroup(RunningSystem):
    """The members that `bloompy run --group` or `bloompy mr jobtracker --group` runs."""

    def status(self) -> StatusReport:
        """Ask all members for their status."""
        members = self._connected(_describe_members)
        return StatusReport(members, _remarks(members), _problems(members))

    def add(self, member: str) -> Sequence[str]:
        """Add a running replica, and return the new members of its partition."""
        return self._change_members("add", member)

    def remove(self, member: str) -> Sequence[str]:
        """Remove a replica, and return the new members of its partition."""
        return self._change_members("remove", member)

    def seal(self) -> list[str]:
        """End the input of all partitions, and return the members that have not confirmed that."""
        return self._connected(lambda client: client.seal())

    def back_up(self, path: Path, target: str | None) -> None:
        """Write a store for each partition into a new directory."""
        # These are imported late, because the other verbs do not need them.
        from bloompy.runtime.stores.atomic_files import temporary_directory
        from bloompy_paxos.replication.repartitioning import write_backup

        target = target or _DEFAULT_TARGETS.get(self.servers.kind)
        if target is None:
            raise click.UsageError("the backup of a group needs the class that its members run: add --program FILE.py:CLASS")
        program = group_class(target)
        if is_regular_file(path):
            raise click.UsageError(f"{path} is a file; give each backup a new directory")
        leftovers = paths_in(path, f"{_UNFINISHED}*")  # A backup that was killed, or whose disk failed, has left them.
        if paths_in(path) != leftovers:
            raise click.UsageError(f"{path} is not empty; give each backup a new directory")

        async def download(client: OperatorClient) -> None:
            partitions = await client.partitions_of_replicas()
            private_directory(path)
            for leftover in leftovers:
                shutil.rmtree(leftover)
            # The stores get their names only when all of them are complete, so that a failed backup doesn't block the next one.
            row_counts = {}
            with temporary_directory(_UNFINISHED, path) as drafts:
                for partition in partitions:
                    name = f"partition{partition + 1}.db"
                    row_counts[name] = write_backup(program, await client.snapshot(partition), partition, len(partitions), drafts / name)
                _publish([drafts / name for name in row_counts], path)
            for name, row_count in row_counts.items():
                click.echo(f"{path / name}: {counted(row_count, 'row')}")

        self._connected(download)

    def _change_members(self, operation: str, member: str) -> Sequence[str]:
        members = self._connected(lambda client: client.change_members(operation, member))
        if set(members).isdisjoint(members_of(group_address(self.servers.layout))):
            remedy = f"keep {member} running, or move to a new address with `bloompy group seal` and `repartition`"
            click.echo(f"warning: the group's address lists none of these members, so a new client may not find them; {remedy}", err=True)
        return members

    def _connected[T](self, work: Callable[[OperatorClient], Awaitable[T]]) -> T:
        """Call `work` with a client of the group."""
        servers = self.servers

        async def connect() -> T:
            async with operator_client(group_address(servers.layout), servers.secret, self.timeout_s, servers.contacts) as client:
                return await work(client)

        return asyncio.run(connect())


def group_class(target: str) -> type[Bloom]:
    """Load the class of a group's members. Raise click.UsageError if the class runs on a single node."""
    from bloompy_paxos.replication.classes import replicated  # imported late, because a status does not need it

    program = load_class(target)
    if shape_of(program) is None and getattr(program, "__replicated_by_server__", False):
        return replicated(program)
    if shape_of(program) is None:
        raise click.UsageError(f"{target} runs on a single node; name a class from replicated(…) or partitioned(…)")
    return program


def _remarks(members: list[dict[str, Any]]) -> list[str]:
    """Return a sentence for each thing that an operator should know, although the group works."""
    remarks = []
    for member in members:
        if member["would_switch"]:
            remarks.append(f"{member['member']} has other tables or migrations than its group, and leads only if a majority has them")
        if member["offset_s"]:
            remarks.append(f"the group's time is {member['offset_s']:,.0f} s ahead of the clock of its leader {member['member']}")
    if len(releases := {member["release"] for member in members} - {""}) > 1:
        for release in sorted(releases):
            remarks.append(f"bloompy {release} runs at {', '.join(member['member'] for member in members if member['release'] == release)}")
    return remarks


def _problems(members: list[dict[str, Any]]) -> list[str]:
    """Return a sentence for each thing that an operator must mend."""
    problems = []
    for partition in sorted({member["partition"] for member in members}):
        own = [member for member in members if member["partition"] == partition]
        if not any(member["leads"] for member in own):
            problems.append(f"partition {partition} has no leader")
        if any(member["sealed"] for member in own):
            problems.append(f"partition {partition} is sealed, and takes no input until one of its members restarts")
        if len({member["history"] for member in own} - {""}) > 1:
            problems.append(f"the members of partition {partition} have different histories; stop those from before the last restore")
        if warning := split_warning({member["member"]: member["split_at"] for member in own}):
            problems.append(f"in partition {partition}, {warning}")
        for member in (member["member"] for member in own if member["role"] == _NEW_STORE):
            problems.append(f"{member} has a new store, and does not vote until you `remove` it and `add` it again")
    return problems


async def _describe_members(client: OperatorClient) -> list[dict[str, Any]]:
    """Return a description of each current member. The first members stand in for a partition of which none answers."""
    routes = await client.routes()
    partitions = dict(enumerate(checked_layout(client.address)))
    # A leader knows the members best, so its list comes last.
    for route in sorted(routes.values(), key=lambda route: (route.leader == route.member, NOT_ADMITTED not in route.started)):
        partitions[route.partition] = route.members
    described = []
    for partition, members in sorted(partitions.items()):
        for member in members:
            answer = routes.get(member)
            log = await client.order(member) if answer is not None and answer.is_replica else None
            if answer is None:
                role = f"down ({client.query.trouble(member) or 'no answer'})"
            elif NOT_ADMITTED in answer.started:
                role = _NEW_STORE
            else:
                role = "up" if log is None else log.role + ", sealed" * log.sealed
            leads = answer is not None and answer.leader == member
            details = ReplicaStatus() if log is None else ReplicaStatus(*log.details)
            line = {"partition": partition + 1, "member": member, "role": role, "leads": leads, "applied": log and log.applied}
            greeting = client.query.peer.greeting_of(member)
            line["split_at"] = (greeting and greeting.split_at) or 0
            line["release"] = "" if greeting is None else greeting.version
            version = "" if answer is None else version_name(answer.version)
            described.append({**line, "version": version, "sealed": bool(log and log.sealed), **details._asdict()})
    return described


def _publish(drafts: Sequence[Path], directory: Path) -> None:
    """Durably move synced files into a directory. If that fails, remove those that are already there."""
    try:
        for draft in drafts:
            draft.rename(directory / draft.name)
        fsync(directory)
    except OSError:
        for draft in drafts:
            with suppress(OSError):
                (directory / draft.name).unlink()
        raise

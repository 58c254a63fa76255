"""The command line `bloompy group`: inspect and change a group that `bloompy run` runs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from bloompy.base.human_readable_text import counted
from bloompy.tools.command_base import CommandGroup
from bloompy.tools.credential_options import secret_option
from bloompy.tools.options import ProgramTargetParam, settings_option
from bloompy.tools.output import json_option, write_json, write_table

# The commands import most modules only when they run, so that --help starts quickly.
if TYPE_CHECKING:
    from bloompy.program import Bloom
    from bloompy.transports.credentials import Secret
    from bloompy_paxos.replication.operator_client import OperatorClient

T = TypeVar("T")

_ADDRESS = ("--group-address", "--group", "address")
_NEW_STORE = "new store"
"""The role of a member that runs without the store with which it was added."""


def _connection_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that name a running group. The command receives `address`, `secret` and `timeout_s`."""
    address = click.option(*_ADDRESS, required=True, metavar="ADDRESS", help="The group's address, or the directory of a local group.")
    timeout = click.option("--timeout-s", default=30.0, show_default=True, metavar="SECONDS", help="Time limit for each step.")
    return address(secret_option(timeout(command)))


def _connected(work: Callable[[OperatorClient], Awaitable[T]], address: str, secret: Secret, timeout_s: float) -> T:
    """Call `work` with a client of the group."""
    import asyncio

    from bloompy_paxos.replication.operator_client import operator_client

    async def connect() -> T:
        async with operator_client(_address_of(address), secret, timeout_s) as client:
            return await work(client)

    return asyncio.run(connect())


def _address_of(text: str) -> str:
    """Return the address of a group, which the user has given as an address or as a directory."""
    from bloompy.tools.serving.group_directory import GROUP_FILE, GroupDirectory, checked_layout

    if ":" in text and not Path(text[:200]).is_dir():
        checked_layout(text)
        return text
    directory = GroupDirectory.read(Path(text))
    if directory is None:
        raise click.UsageError(f"--group {text} is neither an address such as a:4001,b:4001,c:4001, nor a directory with a {GROUP_FILE}")
    return directory.address


def _group_class(target: str) -> type[Bloom]:
    from bloompy.groups.shape import shape_of
    from bloompy.tools.program_loader import load_class
    from bloompy_paxos.replication.classes import replicated

    program = load_class(target)
    if shape_of(program) is None and getattr(program, "__replicated_by_server__", False):
        return replicated(program)
    if shape_of(program) is None:
        raise click.UsageError(f"{target} runs on a single node; name a class from replicated(…) or partitioned(…)")
    return program


@click.group(cls=CommandGroup)
def group() -> None:
    """Inspect and change a replicated or partitioned program that `bloompy run` runs."""


# --- running groups ---------------------------------------------------------------------------------------------


@group.command()
@_connection_options
@json_option
def status(as_json: bool, **connection: Any) -> None:
    """Show each member, its version, and who leads.

    The exit status is 1 if a partition takes no input, because it has no leader or is sealed.
    It is also 1 if the members of a partition have different histories, or if one of them has a new store and so cannot vote.
    """
    members = _connected(_describe_members, **connection)
    if as_json:
        write_json({"members": members})
    else:
        columns = ("partition", "member", "role", "applied", "version", "history")
        write_table([columns, *(["" if member[column] is None else str(member[column]) for column in columns] for member in members)])
    for member in members:
        if member["would_switch"]:
            click.echo(f"{member['member']} has other tables or migrations than its group, and leads only if a majority has them", err=True)
        if member["offset_s"]:
            click.echo(f"the group's time is {member['offset_s']:,.0f} s ahead of the clock of its leader {member['member']}", err=True)
    if problems := _problems(members):
        click.echo("\n".join(problems), err=True)
        raise click.exceptions.Exit(1)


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
        for member in (member["member"] for member in own if member["role"] == _NEW_STORE):
            problems.append(f"{member} has a new store, and does not vote until you `remove` it and `add` it again")
    return problems


async def _describe_members(client: OperatorClient) -> list[dict[str, Any]]:
    """Return a description of each current member. The first members stand in for a partition of which none answers."""
    from bloompy.groups.program_version import version_name
    from bloompy.tools.serving.group_directory import checked_layout
    from bloompy_paxos.replication.fencing import NOT_ADMITTED
    from bloompy_paxos.rules.sequencer import ReplicaStatus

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
            # A replica of an earlier release takes no tickets, and has no details.
            details = ReplicaStatus(*log.details) if log is not None and answer is not None and answer.step is not None else ReplicaStatus()
            line = {"partition": partition + 1, "member": member, "role": role, "leads": leads, "applied": log and log.applied}
            version = "" if answer is None else version_name(answer.version)
            described.append({**line, "version": version, "sealed": bool(log and log.sealed), **details._asdict()})
    return described


@group.command()
@_connection_options
@click.argument("member")
def add(member: str, **connection: Any) -> None:
    """Add the replica at MEMBER to its partition. Start it first, with `bloompy run … --joins PARTITION`.

    A machine that has lost its store can join again at its old address: `remove` it, start it with an empty store, and add it.
    """
    _change_members("add", member, connection)


@group.command()
@_connection_options
@click.argument("member")
def remove(member: str, **connection: Any) -> None:
    """Remove the replica at MEMBER from its partition. You can stop it afterwards. The group keeps its address."""
    _change_members("remove", member, connection)


def _change_members(operation: str, member: str, connection: dict[str, Any]) -> None:
    from bloompy.groups.addresses import members_of
    from bloompy.transports.addresses import split_address

    split_address(member)
    members = _connected(lambda client: client.change_members(operation, member), **connection)
    click.echo(f"the partition now has {', '.join(members)}")
    if not set(members) & set(members_of(_address_of(connection["address"]))):
        remedy = f"keep {member} running, or move to a new address with `bloompy group seal` and `repartition`"
        click.echo(f"warning: the group's address lists none of these, so a new client may not find them; {remedy}", err=True)


@group.command()
@_connection_options
def seal(**connection: Any) -> None:
    """End the input of a replicated group, and let every replica store the same final state.

    Then stop all members, and give their stores to `repartition`. Another version needs no seal.
    The group opens again as soon as one of its members restarts.
    """
    if late := _connected(lambda client: client.seal(), **connection):
        remedy = "start them, and repeat this command; or remove them"
        raise click.ClickException(f"the group is sealed, but {', '.join(late)} did not confirm that: {remedy}")
    click.echo("sealed: stop all members now")


@group.command()
@_connection_options
@click.argument("target", type=ProgramTargetParam(), metavar="FILE:CLASS")
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path))
def backup(target: str, directory: Path, **connection: Any) -> None:
    """Copy a running replicated group into the new DIRECTORY.

    The backup has everything that the group has acknowledged so far.
    `restore` makes a new group from the backup. Each partition is copied at a moment of its own.
    For a JobTracker with standbys, name its --program, or bloompy_mr:JobTracker.
    """
    from bloompy.tools.serving.private_directories import private_directory
    from bloompy_paxos.replication.repartitioning import write_backup

    program = _group_class(target)
    if directory.exists() and any(directory.iterdir()):
        raise click.UsageError(f"{directory} is not empty; give each backup a new directory")

    async def download(client: OperatorClient) -> None:
        partitions = await client.partitions_of_replicas()
        for partition in partitions:
            chunks = await client.snapshot(partition)
            private_directory(directory)
            path = directory / f"partition{partition + 1}.db"
            click.echo(f"{path}: {counted(write_backup(program, chunks, partition, len(partitions), path), 'row')}")

    _connected(download, **connection)


# --- stopped groups ---------------------------------------------------------------------------------------------


def _new_group_options(command: Callable[..., Any]) -> Callable[..., Any]:
    for option in reversed([
        click.argument("target", type=ProgramTargetParam(), metavar="FILE:CLASS"),
        click.argument("sources", nargs=-1, required=True, type=click.Path(exists=True, path_type=Path)),
        click.option("--into", required=True, type=click.Path(file_okay=False, path_type=Path), help="A new directory for the stores."),
        click.option("--new-group", metavar="ADDRESS", help="The address of the new group.  [default: free ports of this machine]"),
        click.option("--partitions", type=click.IntRange(1, 256), help="Instead of --new-group: the number of partitions on this machine."),
    ]):  # fmt: skip
        command = option(command)
    return command


@group.command()
@_new_group_options
def repartition(**arguments: Any) -> None:
    """Split or join the stores of a stopped group into those of a new group.

    \b
    bloompy group repartition locks.py:Locks locks --partitions 4 --into locks4
    bloompy group repartition locks.py:Locks a.db b.db \\
        --new-group a:4001/b:4001/c:4001 --into new

    SOURCES are stores, or directories with stores. They may also be the store of a single node. Seal a replicated group before you stop it.
    The sources stay as they are. If the command is interrupted, repeat it.
    """
    _make_group(**arguments)


@group.command()
@_new_group_options
@click.option("--unsealed", is_flag=True, help="Accept the stores of replicas that have survived. They may lack the last writes.")
@click.option("--reset-time", is_flag=True, help="Let the group's time follow the clocks again, although it then goes back.")
@settings_option(
    "With --unsealed: a param of the old group, if an earlier release of bloompy has written its stores.", as_text=True, runs_nodes=False
)
def restore(settings: dict[str, Any], **arguments: Any) -> None:
    """Make the stores of a new group from a backup, or from one surviving store of each partition.

    \b
    bloompy group restore locks.py:Locks monday --into locks
    bloompy group restore locks.py:Locks survivor.db --unsealed \\
        --new-group a:4001,d:4001,e:4001 --into new

    The new group has a new history, and may have another number of partitions. Start each member with its new store.
    If only some partitions had run a migration, keep their number. The others run it when you start the new version.
    """
    from bloompy.tools.run_command import parameters_of

    _make_group(**arguments, parameters=parameters_of(_group_class(arguments["target"]), settings) if settings else {})
    if arguments["unsealed"]:
        click.echo("warning: writes that only the other replicas had are lost; never start those replicas with their old stores", err=True)


def _make_group(target: str, sources: tuple[Path, ...], into: Path, new_group: str | None, partitions: int | None, **options: Any) -> None:
    """Do the work of `repartition` and `restore`. `options` are those of `repartitioning.repartition`."""
    from bloompy.groups.shape import shape_of
    from bloompy.tools.serving.group_directory import GroupDirectory, checked_layout, local_address
    from bloompy_paxos.replication import repartitioning

    program = _group_class(target)
    shape = shape_of(program)
    assert shape is not None
    if new_group is not None and partitions is not None:
        raise click.UsageError("give --new-group or --partitions, not both")
    if any(source.resolve() == into.resolve() for source in sources):
        raise click.UsageError(f"--into {into} is also a source; give a new directory")
    stores = [store for source in sources for store in (sorted(source.glob("*.db")) if source.is_dir() else [source])]
    wanted = len(checked_layout(new_group)) if new_group is not None else partitions or shape.partitions
    # A repeated run must go on with the ports that the first one has chosen.
    directory = GroupDirectory.read(into) or GroupDirectory(into, new_group or local_address(shape, partitions))
    if len(directory.layout) != wanted or new_group not in (None, directory.address):
        raise click.UsageError(f"{into} already has the group {directory.address}; give --into a new directory")
    counts = repartitioning.repartition(program, stores, directory, **options)
    write_table(
        [
            ("member", "store", "rows"),
            *((member, str(path), f"{counts[path]:,}") for member in directory.names() for path in [directory.store_of(member)]),
        ]
    )
    click.echo(f"group {directory.address}")

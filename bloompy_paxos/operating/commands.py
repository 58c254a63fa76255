"""The command line `bloompy group`: inspect, change and back up any replicated system."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.file_errors import is_directory, paths_in
from bloompy.base.human_readable_text import printable
from bloompy.commands.command_base import CommandGroup
from bloompy.commands.credential_options import secret_option
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import ProgramTargetParam, settings_option
from bloompy.commands.output import json_option, write_json, write_table

# The commands import most modules only when they run, so that --help starts quickly.
if TYPE_CHECKING:
    from bloompy.runtime.transports.credentials import Secret
    from bloompy_paxos.operating.running_system import RunningSystem

_ADDRESS = ("--group-address", "--group", "address")
_ADDRESS_HELP = "The address of the system or of a running member, or the directory of a local group."
_COLUMNS = ("partition", "member", "role", "applied", "version", "history")


def _connection_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that name a running system. The command receives `address`, `secret` and `timeout_s`."""
    address = click.option(*_ADDRESS, required=True, metavar="ADDRESS", help=_ADDRESS_HELP)
    timeout = click.option("--timeout-s", default=30.0, show_default=True, metavar="SECONDS", help="Time limit for each step.")
    return address(secret_option(timeout(command)))


def _system(address: str, secret: Secret, timeout_s: float) -> RunningSystem:
    from bloompy_paxos.operating.running_system import system_at

    return system_at(address, secret, timeout_s)


@click.group(cls=CommandGroup)
def group() -> None:
    """Inspect, change and back up any replicated system.

    `status`, `add`, `remove` and `backup` work on a key-value store, NameNodes, a JobTracker with standbys, and your own groups. The other
    commands are meant for a JobTracker with standbys and for your own groups.
    """


# --- running systems --------------------------------------------------------------------------------------------


@group.command()
@_connection_options
@json_option
def status(as_json: bool, **connection: Any) -> None:
    """Show the role and version of each member.

    The exit status is 1 if a partition can't accept input because it has no leader or is sealed. It is also 1 if the members of a partition
    have different histories, or if one of them can't vote because it has a new store.
    """
    report = _system(**connection).status()
    if as_json:
        write_json({"members": report.members})
    else:
        rows = (["" if member[column] is None else str(member[column]) for column in _COLUMNS] for member in report.members)
        write_table([_COLUMNS, *rows])
    for sentence in (*report.remarks, *report.problems):
        click.echo(printable(sentence), err=True)
    if report.problems:
        raise click.exceptions.Exit(1)


@group.command()
@_connection_options
@click.argument("member")
def add(member: str, **connection: Any) -> None:
    """Add the replica at MEMBER to its partition.

    Start the replica first, with an empty store and --join. A machine that has lost its store can rejoin at its old address: `remove` it,
    start it with an empty store, and add it again.
    """
    from bloompy.runtime.transports.addresses import split_address

    split_address(member)
    click.echo(f"the partition now has {', '.join(_system(**connection).add(member))}")


@group.command()
@_connection_options
@click.argument("member")
def remove(member: str, **connection: Any) -> None:
    """Remove the replica at MEMBER from its partition.

    The replica doesn't have to be running. If it is, you can stop it afterwards.
    """
    from bloompy.runtime.transports.addresses import split_address

    split_address(member)
    click.echo(f"the partition now has {', '.join(_system(**connection).remove(member))}")


@group.command()
@_connection_options
def seal(**connection: Any) -> None:
    """Stop a replicated group from accepting input.

    Every replica then stores the same final state, so you can stop all members and pass their stores to `repartition`. You don't need to
    seal a group to change its version. The group accepts input again as soon as one of its members restarts.
    """
    from bloompy_paxos.operating.running_group import RunningProgramGroup

    system = _system(**connection)
    if not isinstance(system, RunningProgramGroup):
        raise click.UsageError(f"{connection['address']} is a store or a file system, which needs no seal: just stop its servers")
    if late := system.seal():
        remedy = "start them, and repeat this command; or remove them"
        raise click.ClickException(f"the group is sealed, but {', '.join(late)} did not confirm that: {remedy}")
    click.echo("sealed: stop all members now")


def _pass_typed_program(context: click.Context, option: click.Parameter, target: str | None) -> None:
    """Give --program to the command. The option is not exposed to the configuration, where each system names its own class."""
    context.params["program"] = target


@group.command()
@_connection_options
@click.option(
    "--program", type=ProgramTargetParam(), metavar="FILE.py:CLASS", expose_value=False, callback=_pass_typed_program,
    help="The class that the servers run, if it is one of yours. You can also pass it as an argument before PATH.",
)  # fmt: skip
@click.argument("targets", nargs=-1, type=ProgramTargetParam(), metavar="[FILE:CLASS]")
@click.argument("path", type=click.Path(path_type=Path))
def backup(program: str | None, targets: tuple[str, ...], path: Path, **connection: Any) -> None:
    """Back up a running system to PATH, which must not exist.

    The backup contains everything that the system has acknowledged so far. With TLS, the command needs a server certificate.

    Restore a key-value store with `bloompy paxos restore`, and NameNodes with `bloompy fs restore`. For any other group, the backup is a
    directory for `bloompy group restore`, in which each partition may have been copied at a different moment.
    """
    if len(targets) + bool(program) > 1:
        raise click.UsageError("give one PATH, and at most one class")
    if ".py:" in path.name:
        raise click.UsageError(f"{path} names a class; give the PATH of the backup as the last argument")
    _system(**connection).back_up(path, targets[0] if targets else program)


# --- stopped groups ---------------------------------------------------------------------------------------------


def _new_group_options(command: Callable[..., Any]) -> Callable[..., Any]:
    for option in reversed([
        click.argument("target", type=ProgramTargetParam(), metavar="FILE:CLASS"),
        click.argument("sources", nargs=-1, required=True, type=ExistingPath()),
        click.option("--into", required=True, type=click.Path(file_okay=False, path_type=Path), help="A new directory for the stores."),
        click.option("--new-group", metavar="ADDRESS", help="The address of the new group.  [default: free ports on this machine]"),
        click.option("--partitions", type=click.IntRange(1, 256), help="Instead of --new-group: the number of partitions on this machine."),
    ]):  # fmt: skip
        command = option(command)
    return command


@group.command()
@_new_group_options
def repartition(**arguments: Any) -> None:
    """Split or merge the partitions of a stopped group.

    \b
    bloompy group repartition locks.py:Locks locks --partitions 4 --into locks4
    bloompy group repartition locks.py:Locks a.db b.db \\
        --new-group a:4001/b:4001/c:4001 --into new

    The command creates the stores of a new group from SOURCES, which are stores or directories of stores, and aren't modified. You can also
    pass the store of a single node. Seal a replicated group before you stop it. If the command is interrupted, run it again.
    """
    _make_group(**arguments)


@group.command()
@_new_group_options
@click.option("--unsealed", is_flag=True, help="Accept the stores of surviving replicas, which may be missing the latest writes.")
@click.option("--reset-time", is_flag=True, help="Make the group's time follow the clocks again, even though this moves it backwards.")
@settings_option(
    "With --unsealed: a param of the old group, if an earlier release of bloompy has written its stores.", as_text=True, runs_nodes=False
)
def restore(settings: dict[str, Any], **arguments: Any) -> None:
    """Create the stores of a new group from a backup.

    \b
    bloompy group restore locks.py:Locks monday --into locks
    bloompy group restore locks.py:Locks survivor.db --unsealed \\
        --new-group a:4001,d:4001,e:4001 --into new

    Instead of a backup, you can pass one surviving store from each partition. The new group has a new history, and may have a different
    number of partitions. Start each member with its new store.

    If only some partitions had run a migration, keep the number of partitions the same. The others run the migration when you start the new
    version.
    """
    from bloompy.commands.run_command import parameters_of
    from bloompy_paxos.operating.running_group import group_class

    _make_group(**arguments, parameters=parameters_of(group_class(arguments["target"]), settings) if settings else {})
    if arguments["unsealed"]:
        click.echo("warning: writes that only the other replicas had are lost; never start those replicas with their old stores", err=True)


def _make_group(target: str, sources: tuple[Path, ...], into: Path, new_group: str | None, partitions: int | None, **options: Any) -> None:
    """Do the work of `repartition` and `restore`. `options` are those of `repartitioning.repartition`."""
    from bloompy.commands.serving.group_directory import GroupDirectory, checked_layout, local_address
    from bloompy.runtime.groups.addresses import normalized
    from bloompy.runtime.groups.shape import shape_of
    from bloompy_paxos.operating.running_group import group_class
    from bloompy_paxos.replication import repartitioning

    program = group_class(target)
    shape = shape_of(program)
    assert shape is not None
    if new_group is not None and partitions is not None:
        raise click.UsageError("give --new-group or --partitions, not both")
    if any(source.resolve() == into.resolve() for source in sources):
        raise click.UsageError(f"--into {into} is also a source; give a new directory")
    stores = [store for source in sources for store in (paths_in(source, "*.db") if is_directory(source) else [source])]
    new_group = new_group and normalized(new_group)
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

"""Commands that show the health of the cluster, and change its NameNodes: namenodes, datanodes, health, fsck, members."""

from __future__ import annotations

import errno
import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import printable
from bloompy.commands.command_base import DefaultListGroup
from bloompy.commands.options import HadoopOption
from bloompy.commands.output import data_of, json_option, number_of, write_json, write_table
from bloompy_fs.commands.byte_sizes import human
from bloompy_fs.commands.command_group import client_command, fs
from bloompy_fs.commands.listings import show_chunks
from bloompy_fs.commands.path_arguments import resolve_path

if TYPE_CHECKING:
    from bloompy_fs.blocking import Client
    from bloompy_fs.files import Member, ShortFile
    from bloompy_paxos.status import Status as Standing

SHORT_SHOWN = 20
"""The number of files with missing or under-replicated chunks that `health` lists without --all."""


@client_command()
@json_option
def namenodes(client: Client, as_json: bool) -> None:
    """Show the role, lag and version of each NameNode.

    The exit status is 1 if a NameNode is unresponsive or a partition has no leader.
    """
    partitions = client.namenodes()
    if as_json:
        write_json(_partitions_data(partitions))
    else:
        _show_namenodes(partitions)
        _show_mixed_versions(namenode_versions(partitions))
    _exit_unless(_check_namenodes(partitions))


@client_command()
@json_option
@click.option("--dead", is_flag=True, help="Include DataNodes that have stopped responding.")
def datanodes(client: Client, as_json: bool, dead: bool) -> None:
    """List the live DataNodes.

    The columns are name, address of the data port, machine, free space, state, rack and version.
    """
    nodes = client.datanodes(dead=dead, versions=True)
    if as_json:
        write_json([_member_data(node) for node in nodes])
    else:
        _show_datanodes(nodes)
        if any(member.state == "leaving" for member in nodes):
            show_awaited_files(client.awaited_files())


@client_command()
@json_option
@click.option("--all", "every", is_flag=True, help=f"List all files with missing or under-replicated chunks, not only {SHORT_SHOWN}.")
def health(client: Client, as_json: bool, every: bool) -> None:
    """Check the health of all servers and files.

    The report lists files with missing or under-replicated chunks, although a small NameNode only counts those chunks. It also shows which
    NameNode is the leader, how far the others lag, which DataNodes are live or dead, and the version of each server.

    The exit status is 1 if a NameNode is unresponsive, a partition has no leader, or a chunk is missing.
    """
    from bloompy_fs.client.namenode_status import are_small

    partitions = client.namenodes()
    if not as_json:
        _show_namenodes(partitions)
    # Report problems of the NameNodes now, because the requests below may time out.
    namenodes_ok = _check_namenodes(partitions)
    if not as_json and any(_only_lacks_a_leader(statuses) for statuses in partitions):
        _exit_unless(False)
    all_nodes = client.datanodes(dead=True, versions=True)
    state = client.health()
    dead = [node for node in all_nodes if node.state == "dead"]
    live = [node for node in all_nodes if node not in dead]
    can_list = not are_small(partitions)
    # Fetch one file more than is shown, to find out whether there are more.
    files = _short_files(client, None if every or as_json else SHORT_SHOWN + 1) if can_list and state.short else []
    awaited = client.awaited_files() if can_list and (state.short or any(member.state == "leaving" for member in live)) else []
    if as_json:
        write_json(
            {
                "namenodes": _partitions_data(partitions),
                "datanodes": [_member_data(node) for node in live],
                "dead_datanodes": [_member_data(node) for node in dead],
                **data_of(state),
                "short_files": [data_of(file) for file in files] if can_list else None,
                "awaited_files": awaited,
            }
        )
    else:
        _show_datanodes(live)
        for member in dead:
            last_seen = time.strftime("%Y-%m-%d %H:%M", time.localtime(member.seen))
            click.echo(f"{printable(member.node)}  {member.address}  {printable(member.host)}  DEAD since {last_seen}")
        _show_mixed_versions(namenode_versions(partitions) | {member.node: member.version for member in live if member.version})
        counts = f"{number_of(state.chunks, 'chunk')}, {state.short} under-replicated, {state.lost} missing"
        click.echo(counts + (", safe mode" if state.safe_mode else "") + (", read-only by command" if state.read_only else ""))
        if state.orphans:
            click.echo(orphans_line(state.orphans))
        if state.full:
            click.echo("the disk of the NameNode is nearly full: you can read and remove files, but not add any")
        for file in files[: None if every else SHORT_SHOWN]:
            click.echo(_short_line(file))
        if not every and len(files) > SHORT_SHOWN:
            click.echo("and more; list all of them with bloompy fs health --all")
        show_awaited_files(awaited)
    _exit_unless(namenodes_ok and not state.lost)


@client_command()
@click.option("--files", "-files", cls=HadoopOption, is_flag=True, help="List all files first.")
@click.option(
    "--chunks", "-blocks", "-locations", cls=HadoopOption, is_flag=True, help="List all files first, with the locations of their chunks."
)
@json_option
@click.argument("path", default="/")
def fsck(client: Client, path: str, files: bool, chunks: bool, as_json: bool) -> None:
    """Check the files at PATH and below.

    The report lists each file that has missing, under-replicated or corrupt chunks, or is open for writing. If a chunk is missing, the last
    line says "is CORRUPT" and the exit status is 1. Otherwise, it says "is HEALTHY".
    """
    top = client.stat(resolve_path(path))
    path = top.path
    if top.is_dir:
        _check_may_list(client, path)
    if as_json and (files or chunks):
        raise click.UsageError("--json lists only problems; for the chunks of a file, use `stat --json`")
    for file in client.walk(path) if files or chunks else ():
        if not file.is_dir:
            click.echo(f"{printable(file.path)}  {number_of(file.size, 'byte')}")
            show_chunks(client.chunks(file.path) if chunks and (file.size or file.is_open) else ())
    findings = client.fsck(path)
    state = client.health()
    lost = sum(finding.lost for finding in findings)
    if as_json:
        write_json([data_of(finding) for finding in findings])
    else:
        for finding in findings:
            counts = (finding.lost, "MISSING"), (finding.short, "under-replicated"), (finding.corrupt, "corrupt")
            problems = [f"{count} {word}" for count, word in counts if count]
            if finding.is_open:
                problems.append("open")
            click.echo(f"{', '.join(problems)}  {printable(finding.path)}")
        short = sum(finding.short for finding in findings)
        corrupt = sum(finding.corrupt for finding in findings)
        click.echo(
            f"{printable(path)}: {number_of(short, 'chunk')} under-replicated, {lost} missing, {number_of(corrupt, 'corrupt replica')}"
        )
        if state.orphans:
            click.echo(orphans_line(state.orphans))
        if lost and state.safe_mode:
            click.echo("the NameNode is still waiting for reports from DataNodes, so missing chunks may still turn up", err=True)
        click.echo(f"The filesystem under path '{printable(path)}' is {'CORRUPT' if lost else 'HEALTHY'}")  # scripts look for this
    _exit_unless(not lost)


def _check_may_list(client: Client, path: str) -> None:
    """Raise EACCES unless the user may list a directory.

    The NameNode omits the files that a user may not see. Without this check, `fsck` would call an unreadable directory healthy.
    """
    try:
        client.check_access(path, "rx")
    except OSError as error:
        if error.errno == errno.EACCES:  # other errors are ignored, because the small NameNode does not support this request
            raise


def orphans_line(count: int) -> str:
    """Return the warning about orphaned chunks.

    We cannot tell here why they exist, and they may be the only copy of some files. So the warning does not suggest deleting them.
    """
    subject = f"{number_of(count, 'chunk')} {'is' if count == 1 else 'are'}"
    return f"{subject} newer than the NameNode's store, and may be the only copy of files; see `bloompy fs orphans --help`"


def show_awaited_files(paths: list[str]) -> None:
    """Name the open files that a repair or a decommissioning waits for. The lines go to standard error, since scripts read the tables."""
    for path in paths:
        click.echo(f"waiting for the writer of {printable(path)}; if that lasts, close the file, or run `bloompy fs recover`", err=True)


def namenode_versions(partitions: list[list[Standing]]) -> dict[str, str]:
    """Return the version of each NameNode that has answered, by address."""
    return {status.address: status.version for statuses in partitions for status in statuses if status.version}


def _show_mixed_versions(versions: Mapping[str, str]) -> None:
    """Print which servers run which version, unless all run the same one."""
    from bloompy.base.version import version_key
    from bloompy.runtime.observing.health import listed

    different = sorted(set(versions.values()), key=version_key)
    if len(different) > 1:
        servers = {version: listed(sorted(server for server in versions if versions[server] == version)) for version in different}
        details = "; ".join(f"{version} at {names}" for version, names in servers.items())
        click.echo(printable(f"versions are mixed: {details}"))


def _short_line(file: ShortFile) -> str:
    problem = f"{'MISSING' if file.lost else 'under-replicated':16}  {number_of(file.lost or file.short, 'chunk')}"
    return f"{problem}  {printable(file.path)}"


def _exit_unless(is_healthy: bool) -> None:
    if not is_healthy:
        raise click.exceptions.Exit(1)


def _short_files(client: Client, limit: int | None) -> list[ShortFile]:
    """Return at most `limit` files with missing or under-replicated chunks. Files with missing chunks come first."""
    lost = client.short_files(limit, lost=True)
    return (lost + [file for file in client.short_files(limit) if not file.lost])[:limit]


def _partitions_data(partitions: list[list[Standing]]) -> list[dict[str, Any]]:
    """Return the statuses of all NameNodes as one flat list for JSON, each with the number of its partition."""
    return [{"partition": i, **data_of(status)} for i, statuses in enumerate(partitions) for status in statuses]


def _member_data(member: Member) -> dict[str, Any]:
    return data_of(member, free="free_bytes", used="used_bytes", seen="seen_s")


def _show_datanodes(nodes: list[Member]) -> None:
    for member in nodes:
        where = f"{member.address}  {printable(member.host)}"
        state = f"{human(member.free)} free  {member.state}  {printable(member.rack)}  {printable(member.version)}"
        click.echo(f"{printable(member.node)}  {where}  {state}".rstrip())


def _show_namenodes(partitions: list[list[Standing]]) -> None:
    from bloompy_fs.client.namenode_status import status_table_rows

    write_table(list(status_table_rows(partitions)))


def _only_lacks_a_leader(statuses: list[Standing]) -> bool:
    """Return whether some NameNodes of a partition answer, but none is the leader. In that case, further requests would only time out."""
    from bloompy_fs.client.namenode_status import leader_among

    return leader_among(statuses) is None and any(status.role != "silent" for status in statuses)


def _check_namenodes(partitions: list[list[Standing]]) -> bool:
    """Return whether the NameNodes are healthy.

    They are healthy if all of them respond, they agree on which group they form, and each partition has a leader.

    Print warnings to standard error, for example about a partition without a leader.
    """
    from bloompy_fs.client.namenode_status import leader_among
    from bloompy_paxos.status import different_groups, failure_lines, troubles_of

    group_warnings = [warning for statuses in partitions if (warning := different_groups(statuses))]
    troubles = [trouble for statuses in partitions for trouble in troubles_of(statuses)]
    failures = [line for statuses in partitions for line in failure_lines(statuses)]
    for line in [*troubles, *group_warnings, *failures]:
        click.echo(line, err=True)
    leaderless = [number for number, statuses in enumerate(partitions) if leader_among(statuses) is None]
    for number in leaderless:
        of_partition = f" of partition {number}" if len(partitions) > 1 else ""
        click.echo(f"no majority of the NameNodes{of_partition} follows a leader", err=True)
    return not leaderless and not group_warnings and all(status.role != "silent" for statuses in partitions for status in statuses)


# --- members ----------------------------------------------------------------------------------------------------


@fs.group(cls=DefaultListGroup)
def members() -> None:
    """List the NameNodes, or add and remove them.

    `bloompy group` does the same for any replicated system. To replace a lost NameNode, remove it, start an empty one with --join, and add
    the new one. If there are partitions, also start the new NameNode with the original --members and the number of its --partition.

    Running clients and DataNodes learn the new addresses automatically, but you need to pass these addresses to any that you start later.
    """


members.add_command(namenodes, "list")


@client_command("add", members)
@click.argument("address", metavar="HOST:PORT")
def add_member(client: Client, address: str) -> None:
    """Add the NameNode at HOST:PORT.

    Start it with `namenode --join` first.
    """
    client.add_namenode(address)


@client_command("remove", members)
@click.argument("address", metavar="HOST:PORT")
def remove_member(client: Client, address: str) -> None:
    """Remove the NameNode at HOST:PORT, even if it is down."""
    client.remove_namenode(address)

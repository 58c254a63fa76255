"""The command line `bloompy paxos`: use, inspect, reconfigure and serve the replicated key-value store."""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import counted, printable
from bloompy.commands.command_base import CommandGroup, DefaultListGroup
from bloompy.commands.credential_options import server_secret_option
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import settings_option, typed
from bloompy.commands.output import data_of, json_option, write_json, write_table
from bloompy.commands.serving.options import ServerOptions, address_option, notify_systemd, serving_options
from bloompy.commands.serving.program_option import program_option, typed_settings
from bloompy.commands.serving.stop_signals import StopSignal
from bloompy.errors import BloomError
from bloompy_paxos.addresses.cli_connection_options import connection_options, or_secret, with_client
from bloompy_paxos.backups.command_helpers import program_words
from bloompy_paxos.backups.commands import backup, export, import_keys, restore

# The commands import most modules only when they run, so that --help starts quickly.
if TYPE_CHECKING:
    from bloompy.runtime.observing.health import Health
    from bloompy.runtime.transports.credentials import Secret
    from bloompy_paxos.client import Client
    from bloompy_paxos.state import ReplicatedState
    from bloompy_paxos.status import Status

_POLL_S = 0.2
"""How often `serve --local` checks whether a replica has exited."""


@click.group(cls=CommandGroup)
@connection_options
def paxos(**given: Any) -> None:
    """Use or run a key-value store on 3 or 5 replicas, which reach consensus with MultiPaxos."""


for command in (backup, restore, export, import_keys):
    paxos.add_command(command)


# --- keys and values --------------------------------------------------------------------------------------------


@paxos.command(context_settings={"ignore_unknown_options": True})  # so that a value such as -5 is not read as an option
@with_client
@click.argument("key")
@click.argument("value")
def put(client: Client, key: str, value: str) -> None:
    """Store VALUE under KEY.

    The command returns once a majority of the replicas has the value on disk.
    """
    client.put(key, value)


@paxos.command()
@with_client
@click.option(
    "--stale", is_flag=True, help="Ask only one replica. This is faster and works without a majority, but the value may be stale."
)
@click.argument("key")
def get(client: Client, key: str, stale: bool) -> None:
    """Print the value of KEY.

    The exit status is 1 if KEY has no value.
    """
    value = client.get(key, stale=stale)
    if value is None:
        raise click.ClickException(f"{key!r} has no value")
    if sys.stdout.isatty():
        click.echo(_for_terminal(value))
    else:  # The next program would take escapes for data.
        click.echo(value if isinstance(value, str | bytes) else repr(value))


def _for_terminal(value: Any) -> str:
    """Return a value as text, with terminal control characters escaped."""
    if isinstance(value, bytes):
        value = value.decode(errors="backslashreplace")
    return printable(value if isinstance(value, str) else repr(value), "\n\t")


@paxos.command("list")
@with_client
@click.argument("prefix", default="")
@json_option
def list_keys(client: Client, prefix: str, as_json: bool) -> None:
    """Print all keys, or those that begin with PREFIX, in order.

    Each key is printed on one line, with control characters escaped. Keys that are not strings are printed in Python syntax.
    """
    if as_json:
        from bloompy.runtime.transports.untyped_json import as_json as exactly

        write_json([exactly(key) for key in client.keys(prefix)])
        return
    for key in client.keys(prefix):
        print(printable(key if isinstance(key, str) else repr(key)))  # click.echo would flush each line
    sys.stdout.flush()


@paxos.command()
@with_client
@click.argument("keys", nargs=-1, required=True)
def delete(client: Client, keys: tuple[str, ...]) -> None:
    """Delete KEYS and their values."""
    for key in keys:
        client.delete(key)


# --- status -----------------------------------------------------------------------------------------------------


@paxos.command()
@with_client
@json_option
def status(client: Client, as_json: bool) -> None:
    """Show the leader, and how far the other replicas lag.

    The exit status is 1 if no majority follows a leader, or if the replicas belong to different groups.
    """
    from bloompy_paxos.status import class_lines, different_groups, failure_lines, troubles_of

    statuses = client.status()
    leader = leader_of(statuses)
    if as_json:
        write_json({"leader": leader, "replicas": [data_of(replica) for replica in statuses]})
    else:
        write_table(
            [["replica", "role", "follows", "ballot", "decided", "applied", "lag", "log from", "version", "heard"], *_status_rows(statuses)]
        )
        for line in (*_member_lines(statuses), *class_lines(statuses), *failure_lines(statuses)):
            click.echo(line)
        for line in troubles_of(statuses):
            click.echo(line, err=True)
    if warning := different_groups(statuses):
        click.echo(warning, err=True)
        raise click.exceptions.Exit(1)
    _exit_unless_leader(leader)


def _exit_unless_leader(leader: str | None) -> None:
    """Exit with status 1 and a message if there is no leader."""
    if leader is None:
        click.echo("no majority follows a leader", err=True)
        raise click.exceptions.Exit(1)


def leader_of(statuses: Sequence[Status]) -> str | None:
    """Return the address of the leader, or None.

    A replica counts as the leader only if it claims that role and a write quorum of the members follows it.
    """
    for replica in statuses:
        followers = sum(other.leader == replica.address and other.address in replica.members for other in statuses)
        if replica.role == "leader" and followers >= replica.quorums.write:
            return replica.address
    return None


def _status_rows(statuses: Sequence[Status]) -> list[list[str]]:
    """Return the rows of the table that `bloompy paxos status` prints, one for each replica."""
    newest = max((replica.decided for replica in statuses), default=0)
    last_heard = {peer.address: f"{peer.heard_s:.2f} s ago" for replica in statuses if replica.role == "leader" for peer in replica.peers}
    rows = []
    for replica in statuses:
        if replica.role == "silent":
            rows.append([replica.address, "silent", *["-"] * 7, last_heard.get(replica.address, "-")])
        else:
            ballot = f"{replica.ballot[0]} of {replica.ballot[1]}" if len(replica.ballot) == 2 and replica.ballot[1] else "-"
            numbers = [str(replica.decided), str(replica.applied), str(newest - replica.applied), str(replica.first or "-")]
            rows.append(
                [
                    replica.address,
                    replica.role,
                    replica.leader or "-",
                    ballot,
                    *numbers,
                    replica.version or "-",
                    last_heard.get(replica.address, "-"),
                ]
            )
    return rows


def _member_lines(statuses: Sequence[Status]) -> list[str]:
    """Return lines that list the members.

    If the responding replicas disagree about the members, there is one line for each distinct list.
    """
    replicas_by_members: dict[tuple[str, ...], list[str]] = {}
    for replica in statuses:
        if replica.role != "silent":
            replicas_by_members.setdefault(tuple(sorted(replica.members)), []).append(replica.address)
    if len(replicas_by_members) == 1:
        return [f"members: {', '.join(group)}" for group in replicas_by_members]
    return [
        f"members according to {', '.join(addresses)}: {', '.join(group) or 'none yet'}" for group, addresses in replicas_by_members.items()
    ]


# --- members ----------------------------------------------------------------------------------------------------


@paxos.group(cls=DefaultListGroup)
def members() -> None:
    """List the members of the group, or change them, one at a time."""


@members.command("list")
@with_client
@json_option
def list_members(client: Client, as_json: bool) -> None:
    """List the members of the group.

    The exit status is 1 if no majority follows a leader.
    """
    from bloompy_paxos.status import troubles_of

    statuses = client.status()
    leader = leader_of(statuses)
    if leader is None:
        for line in troubles_of(statuses):
            click.echo(line, err=True)
    addresses = sorted(next((replica.members for replica in statuses if replica.address == leader), ()))
    if as_json:
        write_json(addresses)
    else:
        for address in addresses:
            click.echo(address)
    _exit_unless_leader(leader)


@members.command("add")
@with_client
@click.argument("address", metavar="HOST:PORT")
def add_member(client: Client, address: str) -> None:
    """Add the replica at HOST:PORT.

    Start the replica with `serve --join` first.
    """
    client.add_member(address)


@members.command("remove")
@with_client
@click.argument("address", metavar="HOST:PORT")
def remove_member(client: Client, address: str) -> None:
    """Remove the replica at HOST:PORT, even if it is down."""
    client.remove_member(address)


# --- serving ----------------------------------------------------------------------------------------------------


@paxos.command()
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--listen", metavar="HOST:PORT", help="The address of this replica. Required at the first start, and can't change afterwards."
)
@address_option
@click.option("--members", "first", metavar="ADDRESSES", help="All initial members, separated by commas. Required at the first start.")
@click.option("--join", is_flag=True, help="Instead of --members: wait to be added with `bloompy group add`.")
@click.option("--local", type=click.IntRange(1, 9), metavar="N", help="Start N replicas on this machine, with one process each.")
@click.option("--deploy", is_flag=True, help="Start although the other replicas have other values for private params, to change these.")
@program_option("replica", "bloompy_paxos:ReplicatedState")
@settings_option("Set a parameter, such as election_s=0.3. Use the same value on all replicas.")
@server_secret_option
@serving_options
def serve(
    directory: Path,
    listen: str | None,
    address: str | None,
    first: str | None,
    join: bool,
    local: int | None,
    deploy: bool,
    program: type[ReplicatedState] | None,
    settings: dict[str, Any],
    secret: Secret,
    serving: ServerOptions,
) -> None:
    """Run one replica, or a whole group with --local.

    \b
    bloompy paxos serve /tmp/store --local 3
    bloompy paxos serve /srv/store --listen a:4001 --members a:4001,b:4001,c:4001

    The data is stored in DIRECTORY. Ctrl-C or SIGTERM stops the command.

    If a replica has lost its directory, run `bloompy group remove`, start it with --join, and run `bloompy group add`.
    """
    settings = typed_settings(program, settings)
    if local is not None:
        # Only options on the command line conflict with --local. Values in a configuration file are meant for single replicas.
        if typed("listen", "address", "first", "join"):
            raise click.UsageError("--local cannot be used with --listen, --address, --members and --join: it chooses the addresses itself")
        _serve_all(directory, local, program, settings, secret, serving)
        return
    if first is not None and join:
        raise click.UsageError("give --members to a first member of a group, or --join to a later one, not both")
    from bloompy.commands.serving.private_directories import with_privacy_warning
    from bloompy.runtime.observing.health import HEALTHY
    from bloompy.runtime.transports.addresses import is_unspecified, split_address
    from bloompy_paxos.server import identity_of, replica_server  # imported late: the rules load slowly, and clients do not need them
    from bloompy_paxos.servers.metrics import log_metrics

    named: tuple[str, ...] | None = None
    if join:
        named = ()
    elif first is not None:
        named = tuple(part.strip() for part in first.split(","))
    secret = or_secret(secret, _local_group_secret(directory))
    # An address in the configuration may belong to another server. Only a replica that listens on all interfaces must have one.
    if not (typed("address") or address in (named or ()) or (listen and is_unspecified(split_address(listen)[0]))):
        address = None
    if named and (own := address or listen) in named and identity_of(directory) is None:
        _check_is_new(directory, own, named, secret)
    if deploy:
        settings |= {"deploy": True}
    node = replica_server(directory, listen, named, secret, address=address, program=program, **settings)
    node.about.name = serving.name

    def health() -> Health:
        return with_privacy_warning(HEALTHY, directory)  # the node checks its log by itself

    with serving.shown(node, secret, lambda: log_metrics(node.program.log), health):
        node.run(lambda node: serving.begin(f"replica listening on {node.address}", node.address))


def _check_is_new(directory: Path, address: str, members: Sequence[str], secret: Secret) -> None:
    """Raise LostStore if the other members remember that this replica already had data.

    An empty directory does not prove that a replica is new: its disk may just not be mounted.
    """
    from bloompy_paxos.client import Client
    from bloompy_paxos.errors import replacing
    from bloompy_paxos.server import LostStore
    from bloompy_paxos.status import has_taken_part

    others = [member for member in members if member != address]
    statuses: list[Status] = []
    if others:
        with suppress(BloomError, OSError), Client(others, secret) as client:
            statuses = client.status(only=others)
    if has_taken_part(address, statuses):
        message = f"{directory} is empty, but the replica at {address} already had data"
        raise LostStore(message, hint=f"if its disk is not mounted, mount it; if its store is lost, {replacing(address)}")


@paxos.command()
@click.argument("directory", type=ExistingPath(file_okay=False))
@click.option("--to", "places", metavar="OLD=NEW,…", help="New addresses of all members. Without it, a local group moves to free ports.")
@click.option("--token", help="The token printed by the first `move`. All other members need it.")
def move(directory: Path, places: str | None, token: str | None) -> None:
    """Move stopped replicas, or copies of them, to new addresses.

    \b
    bloompy paxos move /srv/store --to a:4001=d:4001,b:4001=e:4001
    bloompy paxos move /srv/store --to … --token …  # for each of the others
    bloompy paxos move /tmp/store                   # a whole local group

    If you move a copy of a group, it becomes a separate group that can run alongside the original. If a move is interrupted, run the same
    command again. A move changes only the log, so you don't need to pass --program.
    """
    from bloompy.runtime.stores.members.address_change import parse_new_addresses
    from bloompy_paxos.addresses.replica_relocation import move_group, move_replica

    if places is None:
        for address in move_group(directory).replicas:
            click.echo(address)
        return
    moved = move_replica(directory, parse_new_addresses(places), token)
    click.echo(f"moved. For each of the others, run: bloompy paxos move DIRECTORY --to {places} --token {moved.token}")


def _local_group_secret(directory: Path) -> bytes | None:
    """Return the secret of the local group that this replica's directory belongs to, or None."""
    from bloompy_paxos.addresses.replica_address_file import load

    group = load(directory.resolve().parent)
    return os.fsencode(group.secret) if group is not None and group.secret else None


def _serve_all(
    directory: Path, count: int, program: type[ReplicatedState] | None, settings: dict[str, Any], secret: Secret, serving: ServerOptions
) -> None:
    """Run a whole group on this machine, one process for each replica. Report each replica that exits. Stop on Ctrl-C or SIGTERM."""
    from bloompy.commands.serving.launchers import ProcessServer
    from bloompy.runtime.transports.credentials import credentials_of
    from bloompy_paxos.addresses.replica_address_file import NAME as GROUP_FILE
    from bloompy_paxos.cluster import LocalCluster
    from bloompy_paxos.server import check_replica_params, state_machine_name

    if settings:
        check_replica_params(program, settings)
    credentials = credentials_of(secret)
    if len(credentials.secrets) > 1:
        raise click.UsageError("--local cannot be used with a second secret: its replicas restart together, so give only the new one")
    cluster = LocalCluster(count, directory, processes=True, secret=credentials.secret, tls=credentials.tls, program=program, **settings)
    cluster.prefix = serving.name
    web = cluster._web = serving.member_ports()
    # The signal handler is installed only after the cluster has started. Until then, a signal ends the command at once.
    with cluster, StopSignal() as stop:
        if len(cluster.addresses) != count:
            click.echo(f"{directory} already has a group of {len(cluster.addresses)} replicas, so these start, not {count}", err=True)
        running = {address: server for address, server in cluster.servers.items() if isinstance(server, ProcessServer)}
        click.echo(f"{counted(len(running), 'replica')}, with data in {directory}:")
        scheme = "http" if credentials.tls is None else "https"
        for address, server in running.items():
            click.echo(f"  {address}  process {server.process.pid}" + (f"  {scheme}://{web.addresses[address]}/" if web else ""))
        if web and credentials.tls is None and serving.web_secret_file is None:
            click.echo(f'The password of these pages is the "secret" in {directory / GROUP_FILE}, with any user name.')
        place = f"{directory}" + ("" if credentials.tls is None else f" --tls {credentials.tls.directory}")
        requests = [] if program and state_machine_name(program) else ["put greeting hello", "get greeting"]
        examples = [*(f"paxos --at {place} {request}" for request in requests), f"group status --group {place}", f"ui --connect {place}"]
        click.echo("\n".join(["In another terminal:", *(f"  bloompy {example}" for example in examples), "Ctrl-C stops them."]))
        sys.stdout.flush()
        notify_systemd("READY=1")
        while not stop.wait(_POLL_S):
            for address, server in list(running.items()):
                if server.process.poll() is not None:
                    del running[address]
                    restart_command = f"bloompy paxos serve {server.log.with_suffix('')}{program_words(program, settings)}"
                    restart_command += f" {shlex.join(web.options(address, cluster.addresses))}" if web else ""
                    click.echo(f"{address} ended with exit status {server.process.returncode}. To restart it: {restart_command}")
                    sys.stdout.flush()
        click.echo("stopping the replicas")

"""The commands `bloompy paxos backup`, `restore`, `export` and `import`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

import click

from bloompy.base.file_errors import naming_file
from bloompy.base.human_readable_text import counted
from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import settings_option, typed
from bloompy.commands.serving.program_option import program_option, typed_settings
from bloompy.commands.serving.stop_signals import termination
from bloompy_paxos.addresses.cli_connection_options import connection_options, replicas_at, with_client
from bloompy_paxos.backups.command_helpers import addresses_in, print_origin, program_words, quoted, warn_of_old_members

# The commands import most modules only when they run, so that --help starts quickly.
if TYPE_CHECKING:
    from bloompy.runtime.transports.credentials import Secret
    from bloompy_paxos.backups.snapshot_data_types import Backup
    from bloompy_paxos.client import Client
    from bloompy_paxos.state import ReplicatedState

_program_option = program_option(
    "replica", "bloompy_paxos:ReplicatedState", section="paxos.serve", about="The class that the replicas run, if it is one of yours."
)
_settings_option = settings_option("Set a param that your class needs to apply the log in a replica's directory.", runs_nodes=False)


@click.command(cls=ConfigurableCommand)
@click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
@click.option(
    "--from", "survivor", type=ExistingPath(file_okay=False), metavar="DIRECTORY",
    help="Read the directory of one replica instead, for when the majority is lost.",
)  # fmt: skip
@_program_option
@_settings_option
@connection_options
def backup(
    file: Path,
    survivor: Path | None,
    program: type[ReplicatedState] | None,
    settings: dict[str, Any],
    at: str | None,
    secret: Secret,
    timeout_s: float,
) -> None:
    """Save the state of a running group in the new file FILE.

    The backup contains every write that was acknowledged before the command began, and the group keeps serving clients in the meantime.
    With TLS, the command needs a server certificate.
    """
    from bloompy_paxos.backups import kvs_backup

    if survivor is None:
        save_running_backup(file, *replicas_at(at, secret), timeout_s, program)
    else:
        _save(file, lambda: kvs_backup.backup_at(survivor, program, typed_settings(program, settings)), program)


def save_running_backup(
    file: Path, replicas: Sequence[str], secret: Secret, timeout_s: float, program: type[ReplicatedState] | None
) -> None:
    """Save the state of running replicas in a new file, and print what it holds."""
    from bloompy_paxos.backups import kvs_backup

    _save(file, lambda: kvs_backup.running_backup(replicas, secret, timeout_s, program), program)


def _save(file: Path, read_state: Callable[[], Backup], program: type[ReplicatedState] | None) -> None:
    from bloompy.runtime.stores.atomic_files import check_is_new
    from bloompy_paxos.backups import kvs_backup

    check_is_new(file)
    with termination():
        state = read_state()
        kvs_backup.save_backup(state, file, program)
    print_origin(f"Saved {kvs_backup.content_text(state, program)} in {file}.", state)


@click.command(cls=ConfigurableCommand)
@click.argument("source", type=ExistingPath())
@click.argument("directory", type=click.Path(file_okay=False, path_type=Path))
@click.option("--listen", metavar="HOST:PORT", help="The address of the new replica. You may reuse the address of an old one.")
@click.option("--members", metavar="ADDRESSES", help="All members of the new group, separated by commas.  [default: only this one]")
@click.option("--token", help="The token printed when you restored the first member. All other members need it.")
@click.option("--local", type=click.IntRange(1, 9), metavar="N", help="Create a group of N replicas for `serve --local`.")
@_program_option
@_settings_option
@click.option("--retire", multiple=True, metavar="CLASS", help="Retire this class of the old group, and leave out its tables.")
def restore(
    source: Path,
    directory: Path,
    listen: str | None,
    members: str | None,
    token: str | None,
    local: int | None,
    program: type[ReplicatedState] | None,
    settings: dict[str, Any],
    retire: tuple[str, ...],
) -> None:
    """Create one replica for a new group, from the state in SOURCE.

    \b
    bloompy paxos restore FILE new --listen a:4001 --members a:4001,b:4001,…
    bloompy paxos restore FILE new --listen b:4001 --members … --token …
    bloompy paxos restore old new --listen a:4001   # the last survivor, alone

    SOURCE is a file from `backup` or the directory of a replica, and isn't modified. DIRECTORY must be new or empty. The new group and the
    old one ignore each other's messages. If a restore is interrupted, run it again.
    """
    if local is not None and typed("listen", "members", "token"):
        raise click.UsageError("--local cannot be used with --listen, --members and --token: it chooses the addresses itself")
    settings = typed_settings(program, settings)
    with termination():
        if local is not None:
            _restore_local(source, directory, local, program, settings, retire)
        elif listen is None:
            raise click.UsageError("give --listen HOST:PORT for the new replica, or --local N for a whole group on this machine")
        else:
            _restore_member(source, directory, listen, addresses_in(members or listen), token, program, settings, retire)


def _restore_member(
    source: Path,
    directory: Path,
    address: str,
    members: tuple[str, ...],
    token: str | None,
    program: type[ReplicatedState] | None,
    settings: dict[str, Any],
    retire: tuple[str, ...],
) -> None:
    """Restore one member of a new group, and print the commands that the operator must run next."""
    from bloompy_paxos.backups import kvs_backup
    from bloompy_paxos.backups.restored_group import check_members, restored_group_of

    check_members(address, members, token)
    kvs_backup.check_target(directory)
    state = kvs_backup.backup_without(retire, source, program) if retire else kvs_backup.backup_at(source, program, settings)
    founding = restored_group_of(state, members, token)
    kvs_backup.restore_replica(state, founding, directory, address, program)
    print_origin(f"Restored {kvs_backup.content_text(state, program)} into {directory}, for the new group {founding.name}.", state)
    warn_of_old_members(state)
    options = program_words(program, settings)
    if token is None and len(members) > 1:
        click.echo("Restore each other member from a copy of the same source:")
        retire_options = "".join(f" --retire {name}" for name in retire)
        for other in members[1:]:
            group_options = f"--listen {other} --members {','.join(members)} --token {founding.token}"
            click.echo(f"  bloompy paxos restore SOURCE DIRECTORY {group_options}{options}{retire_options}")
    click.echo(f"Start this replica with: bloompy paxos serve {quoted(directory)}{options}")


def _restore_local(
    source: Path, directory: Path, count: int, program: type[ReplicatedState] | None, settings: dict[str, Any], retire: tuple[str, ...]
) -> None:
    """Restore a whole group of `count` replicas on this machine, and print the command that starts the group."""
    from bloompy_paxos.backups import kvs_backup

    kvs_backup.check_local_target(directory)
    state = kvs_backup.backup_without(retire, source, program) if retire else kvs_backup.backup_at(source, program, settings)
    kvs_backup.restore_local_group(state, directory, count, program)
    print_origin(f"Restored {kvs_backup.content_text(state, program)} into {directory}, for {counted(count, 'replica')}.", state)
    warn_of_old_members(state)
    click.echo(f"Start the group with: bloompy paxos serve {quoted(directory)} --local {count}{program_words(program, settings)}")


@click.command(cls=ConfigurableCommand)
@click.argument("file", type=click.Path(dir_okay=False, allow_dash=True, path_type=Path), default="-")
@click.option("--prefix", default="", help="Export only the keys that begin with this text.")
@with_client
def export(client: Client, file: Path, prefix: str) -> None:
    """Export all keys and values as JSON Lines.

    The output goes to the new file FILE, or to standard output. If a client changes a key during the export, you may get either the old or
    the new value, so use `backup` if you need a consistent snapshot. An export also has no checksum, and omits the tables of a subclass,
    which only `backup` saves.

    The leader sorts the keys once for each export or listing, and is unresponsive while it does so. If you have far more than 100,000 keys,
    raise its election_s.

    \b
    Each line is {"key": …, "value": …}. Non-JSON values are written as follows:
        tuple        an array
        infinity     {"float": "inf"}
        bytes        {"base64": "AAE="}
        frozenset    {"set": [1, 2]}
        Map, Bag     {"msgpack": "…"}, in Base64
    """
    from bloompy.runtime.stores.atomic_files import new_file
    from bloompy_paxos.backups.json_export import line_of

    lines = (line_of(key, value) for key, value in client.items(prefix))
    if str(file) == "-":
        sys.stdout.buffer.writelines(lines)
        sys.stdout.buffer.flush()
        return
    with termination(), new_file(file) as draft, draft.open("wb") as output:
        output.writelines(lines)


@click.command("import", cls=ConfigurableCommand)
@click.argument("file", type=click.File("rb"))
@connection_options
def import_keys(file: IO[bytes], at: str | None, secret: Secret, timeout_s: float) -> None:
    """Import keys and values from a file written by `export`.

    Pass - as FILE to read standard input. Keys that appear in FILE are overwritten, and all others are left alone. If any line is invalid,
    nothing is stored. An interrupted import may have stored only some of the keys, so run it again.
    """
    from bloompy.runtime.event_loop_factory import run
    from bloompy_paxos.backups.json_export import items_in, put_all
    from bloompy_paxos.client import AsyncClient

    replicas, credentials = replicas_at(at, secret)
    name = getattr(file, "name", "<stdin>")
    with naming_file(name):
        items = items_in(file.read(), name)

    async def store() -> None:
        async with AsyncClient(replicas, credentials, timeout_s=timeout_s) as client:
            await put_all(client, items)

    run(store())
    click.echo(f"Stored {counted(len(items), 'key')}.")

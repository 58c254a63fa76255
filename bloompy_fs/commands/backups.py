"""Commands that save the NameNode's metadata in a file, and create new NameNodes from it: backup, restore, attach."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import counted, printable
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import client_options, settings_option
from bloompy.commands.serving.program_option import typed_settings
from bloompy.commands.serving.stop_signals import termination
from bloompy_fs.commands.command_group import fs, namenode_option, require_namenode
from bloompy_fs.commands.servers import retire_option, stored_program_option

if TYPE_CHECKING:  # these modules are slow to import, and --help does not need them
    from bloompy.runtime.transports.credentials import Secret
    from bloompy_fs import NameNode
    from bloompy_paxos.backups.snapshot_data_types import Backup

_FILE = click.Path(dir_okay=False, path_type=Path)
_EXISTING_FILE = ExistingPath(dir_okay=False)
_settings_option = settings_option("Set a param that your class needs to apply the log in a replica's store.", runs_nodes=False)


@fs.command()
@click.argument("file", type=_FILE)
@click.option(
    "--from", "survivor", type=_EXISTING_FILE, metavar="STORE", multiple=True,
    help="Back up this store instead, which belongs to a single NameNode (running or not) or to the last surviving one. Repeat for each "
    "partition.",
)  # fmt: skip
@stored_program_option
@_settings_option
@client_options(namenode_option)
def backup(
    file: Path,
    survivor: tuple[Path, ...],
    program: type[NameNode] | None,
    settings: dict[str, Any],
    namenode: str | None,
    secret: Secret,
    timeout_s: float,
) -> None:
    """Back up the namespace to FILE, which must not exist.

    The backup contains every change that was acknowledged before the command began, but not the contents of the files, which stay on the
    DataNodes. All partitions are saved in one file, and keep serving clients during the backup. With TLS, the command needs a server
    certificate.
    """
    from bloompy_fs.servers import backups

    if survivor:
        _save(file, lambda: backups.backup_at(survivor, program, typed_settings(program, settings)), program)
    else:
        save_running_backup(file, require_namenode(namenode), secret, timeout_s, program)


def save_running_backup(file: Path, namenodes: str, secret: Secret, timeout_s: float, program: type[NameNode] | None) -> None:
    """Save the names of running NameNodes in a new file, and print what it holds."""
    from bloompy.runtime.event_loop_factory import run
    from bloompy.runtime.transports.greeting_probe import greetings_at
    from bloompy_fs.client.namenode_status import require_full_server
    from bloompy_fs.common.namenode_addresses import groups

    # This comes first, because the import below loads the rules of the full server.
    greetings = run(greetings_at((address for group in groups(namenodes) for address in group), secret))
    require_full_server([greetings.values()], "backups")
    from bloompy_fs.servers import backups

    _save(file, lambda: backups.running_backup(namenodes, secret, timeout_s, program), program)


def _save(file: Path, read_state: Callable[[], Backup], program: type[NameNode] | None) -> None:
    from bloompy.runtime.stores.atomic_files import check_is_new
    from bloompy_fs.servers import backups
    from bloompy_paxos.backups.command_helpers import print_origin

    check_is_new(file)
    with termination():
        saved = read_state()
        backups.save_backup(saved, file, program)
    print_origin(f"Saved {_name_count(saved)} in {file}.", saved)


@fs.command()
@click.argument("source", type=_EXISTING_FILE)
@click.argument("store", type=_FILE)
@click.option(
    "--listen", metavar="HOST:PORT", help="The address of this NameNode in --members. You may reuse the address of an old NameNode."
)
@click.option(
    "--members",
    metavar="HOST:PORT,…",
    help="All new NameNodes, including this one, with ';' between partitions.  [default: a single NameNode]",
)
@click.option("--token", help="The token printed when you restored the first member. All other members need it.")
@stored_program_option
@retire_option
@_settings_option
def restore(
    source: Path,
    store: Path,
    listen: str | None,
    members: str | None,
    token: str | None,
    program: type[NameNode] | None,
    retire: tuple[str, ...],
    settings: dict[str, Any],
) -> None:
    """Create a new NameNode's store from the backup SOURCE.

    \b
    bloompy fs restore FILE new.db    # a single NameNode
    bloompy fs restore FILE new.db --listen a:8001 --members a:8001,b:8001,…
    bloompy fs restore FILE new.db --listen b:8001 --members … --token …

    SOURCE is a file from `backup` or the store of a NameNode, and isn't modified. STORE must not exist yet. --members must name as many
    partitions as the backup has, and the members of all partitions need the same token. With --retire, --program names the class that the
    new NameNodes will run. If a restore is interrupted, run it again.

    Afterwards, run `attach` for each DataNode, which keeps its chunks. The new NameNodes and the old ones ignore each other.
    """
    from bloompy.base.os_compat.paths import shell_quoted
    from bloompy.runtime.groups.addresses import split_partitions
    from bloompy_fs.servers import backups
    from bloompy_fs.servers.store_owner import members_text
    from bloompy_paxos.backups.command_helpers import addresses_in, print_origin, program_words, quoted, warn_of_old_members
    from bloompy_paxos.backups.restored_group import check_members, restored_group_of

    partitions = [addresses_in(group) for group in split_partitions(members or "")]
    addresses = [address for group in partitions for address in group]
    members_option = f"--members {printable(shell_quoted(members_text(tuple(partitions))))}"
    if len(partitions) > 1 and not all(partitions):
        raise click.UsageError("--members has a partition without a NameNode: remove the extra ';' or '/'")
    if addresses and listen is None:
        raise click.UsageError("--members needs --listen, the address of this member")
    if token is not None and not addresses:
        raise click.UsageError("--token needs the same --members as the first restore")
    if listen is not None and addresses:
        check_members(listen, addresses, token)
    backups.check_target(store)
    settings = typed_settings(program, settings)
    program_options = program_words(program, settings)
    with termination():
        saved = backups.backup_without(retire, source, program) if retire else backups.backup_at(source, program, settings)
        founding = restored_group_of(saved, partitions, token)
        cluster_id = backups.restore_store(saved, founding, store, listen or "", program)
    share = "this partition's share of " if saved.partitions else ""
    print_origin(f"Restored {share}{_name_count(saved)} into {store}.", saved)
    warn_of_old_members(saved)
    _warn_about_later_changes(saved)
    if token is None and len(addresses) > 1:
        click.echo("Restore each other member from a copy of the same source:")
        retire_options = "".join(f" --retire {printable(name)}" for name in retire)
        for other in addresses[1:]:
            group_options = f"--listen {other} {members_option} --token {founding.token}"
            click.echo(f"  bloompy fs restore SOURCE STORE {group_options}{program_options}{retire_options}")
    options = f" {members_option}" if addresses else ""
    options += f" --store {quoted(store)}{program_options}"
    click.echo(f"Start this NameNode with: bloompy fs namenode --listen {listen or 'HOST:PORT'}{options}")
    click.echo(printable(f"Stop each DataNode, and before you start it again, run: bloompy fs attach DIRECTORY --cluster-id {cluster_id}"))


@fs.command()
@click.argument("directories", nargs=-1, required=True, type=ExistingPath(file_okay=False))
@click.option("--cluster-id", metavar="ID", required=True, help="The id that `restore` printed.")
def attach(directories: tuple[Path, ...], cluster_id: str) -> None:
    """Attach stopped DataNodes to restored NameNodes.

    Pass the --data-dir of each DataNode. The DataNode keeps its chunks, and ignores the old NameNodes from then on.
    """
    from bloompy_fs.servers.backups import attach_datanodes

    attach_datanodes(directories, cluster_id)
    click.echo(f"Attached {counted(len(directories), 'DataNode')}.")


def _name_count(saved: Backup) -> str:
    """Return the number of files and directories in a backup as text, such as "12 names"."""
    from bloompy_fs.servers.partition_backups.cuts import Cut

    if saved.partitions:
        return counted(Cut([partition.tables for partition in saved.partitions]).name_count(), "name")
    return counted(len(saved.tables.get("inode", ())), "name")


def _warn_about_later_changes(saved: Backup) -> None:
    """Tell the user what happens to files that changed after the backup, or that were open when it was made."""
    from bloompy_fs.servers.restored_state import open_files, open_paths

    click.echo("The chunks of later files stay on the DataNodes, without names, until you run `bloompy fs orphans --delete`.")
    click.echo("Files that were appended to later may lack their last chunk. Those that were truncated, replaced or removed may lack more.")
    click.echo("When the servers run, `bloompy fs fsck` names these files.")
    if count := sum(open_files(part.tables) for part in saved.partitions or (saved,)):
        click.echo(f"Writers had {counted(count, 'file')} open. These may lack their end, and those that had no name yet are lost.")
    # `fsck` cannot name these files: the backup does not know how long they were, so they look whole once they are closed.
    for path in sorted(path for part in saved.partitions or (saved,) for path in open_paths(part.tables)):
        click.echo(f"  open: {printable(path)}")

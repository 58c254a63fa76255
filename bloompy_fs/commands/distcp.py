"""The command `distcp`, which copies files from one file system to another."""

from __future__ import annotations

from errno import EEXIST
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bloompy.commands.credential_options import read_secret
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import HadoopOption
from bloompy.commands.output import number_of
from bloompy.commands.serving.stop_signals import termination
from bloompy_fs.commands.command_group import client_at, connection_options, fs
from bloompy_fs.commands.error_reports import ErrorReporter
from bloompy_fs.commands.file_copy import progress_bar, size_of
from bloompy_fs.commands.path_arguments import address_in, expand_paths, remember, resolve_path

if TYPE_CHECKING:
    from bloompy.runtime.transports.credentials import Secret

_HINTS = {EEXIST: "--update replaces files that differ, --overwrite replaces all"}

_FILE = ExistingPath(dir_okay=False)
_DIRECTORY = ExistingPath(file_okay=False)


@fs.command()
@connection_options
@click.option(
    "--update", "-update", cls=HadoopOption, is_flag=True, help="Skip files that TARGET already has with the same size and checksum."
)
@click.option("--overwrite", "-overwrite", cls=HadoopOption, is_flag=True, help="Replace all files that TARGET already has.")
@click.option("-p", "--preserve", is_flag=True, help="Also copy owners, groups, permissions and times.")
@click.option("--source-secret-file", type=_FILE, help="A file with the secret of the source file system, if it differs.")
@click.option("--source-tls", type=_DIRECTORY, metavar="DIRECTORY", help="TLS directory for the source file system, if it differs.")
@click.argument("sources", nargs=-1, required=True, metavar="SOURCES...")
@click.argument("target")
def distcp(
    namenode: str | None,
    secret: Secret,
    timeout_s: float,
    user: str | None,
    update: bool,
    overwrite: bool,
    preserve: bool,
    source_secret_file: Path | None,
    source_tls: Path | None,
    sources: tuple[str, ...],
    target: str,
) -> None:
    """Copy files and directories between file systems.

    \b
    bloompy fs distcp fs://h1:8001/books fs://h4:8001/books
    bloompy fs distcp --update fs://h1:8001/books fs://h4:8001/books

    If TARGET is a directory, each source is copied into it under its own name. With --update or --overwrite, the contents of SOURCES are
    copied directly to TARGET, with no extra subdirectory. This means that if the first command above is interrupted, the second one resumes
    it. You can also repeat the second command later to copy whatever has changed.

    If you pass --source-secret-file or --source-tls, the target's secret and --tls aren't used for the source.

    Without --update or --overwrite, it is an error if a file already exists. The command never deletes files from TARGET. Each file appears
    only once it is complete, and its checksum is then compared with that of the source.

    The command copies 16 files at a time, and all data passes through this machine. If that is too slow, run one command per directory, on
    several machines.
    """
    if update and overwrite:
        raise click.UsageError("give --update or --overwrite, not both")
    source_secret = secret
    if source_secret_file or source_tls:
        from bloompy.runtime.transports.credentials import credentials_of  # slow to import

        source_secret = credentials_of(read_secret(source_secret_file) if source_secret_file else None, source_tls)
    with (
        termination(),
        client_at(address_in([sources]) or namenode, source_secret, timeout_s, user) as source_client,
        client_at(address_in([target]) or namenode, secret, timeout_s, user) as target_client,
    ):
        remember(source_client)
        paths = list(expand_paths(source_client, sources, skip_links=True))
        with (
            ErrorReporter(_HINTS) as failures,
            failures.one_of_many(),
            progress_bar(paths[0], lambda: size_of(source_client, paths)) as progress,
        ):
            failures.copied = target_client.copy_from(
                source_client,
                paths,
                resolve_path(target),
                merge=update or overwrite,
                update=update,
                replace=update or overwrite,
                preserve=preserve,
                progress=progress,
                on_error=failures,
            )
        click.echo(f"{number_of(failures.copied, 'file')} copied")

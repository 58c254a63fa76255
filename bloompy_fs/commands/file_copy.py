"""Commands that copy files into, out of and within the file system: put, append, get, getmerge, cp."""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from errno import EEXIST, ESTALE
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import printable
from bloompy.base.terminal_line import new_bar
from bloompy.commands.options import HadoopOption
from bloompy_fs.commands.byte_sizes import ByteSize
from bloompy_fs.commands.command_group import client_command
from bloompy_fs.commands.error_reports import ErrorReporter, each
from bloompy_fs.commands.path_arguments import expand_paths, resolve_path

if TYPE_CHECKING:
    from bloompy_fs.blocking import Client

PROGRESS_FROM_BYTES = 4 * 1024 * 1024
"""Copies of fewer bytes than this show no progress bar."""
_HINTS = {EEXIST: "--force replaces a file"}
_STREAM = "-"
"""The argument that stands for standard input or standard output."""

_force_option = click.option("-f", "--force", is_flag=True, help="Replace existing files.")
_preserve_option = click.option("-p", "--preserve", is_flag=True, help="Preserve times and permissions. `cp` also preserves owners.")


@client_command()
@_force_option
@_preserve_option
@click.option("--replication", type=click.IntRange(1, 512), help="Number of replicas of each chunk.  [default: 3]")
@click.option("--chunk-size", type=ByteSize(1), metavar="BYTES", help="Size of a chunk, such as 1048576 or 1M.  [default: 64 MiB]")
@click.option("--remove-sources", is_flag=True, help="Remove the local files once all are copied.")
@click.argument("sources", nargs=-1, metavar="SOURCES...")
@click.argument("target")
def put(client: Client, sources: tuple[str, ...], target: str, remove_sources: bool, **options: Any) -> None:
    """Copy local files and directories to TARGET.

    If TARGET is a directory, each source is copied into it under its own name. With several sources, TARGET must be a directory.
    The source "-" is standard input.
    """
    if not sources:
        raise click.UsageError(f"TARGET is missing: say where to copy {target}, for example to /{Path(target).name}")
    from bloompy.base.file_errors import is_directory

    if remove_sources and any(map(is_directory, sources)):
        raise click.UsageError("--remove-sources is only for files; copy a directory with put, check the copy, then remove the original")
    target = resolve_path(target)
    force = options.pop("force")
    versions = {source: _local_version(source) for source in sources if remove_sources}
    with ErrorReporter(_HINTS) as failures:
        if _STREAM in sources:
            if len(sources) > 1:
                raise click.UsageError('copy standard input ("-") alone, without other sources')
            options.pop("preserve")
            with failures.one_of_many(), progress_bar("standard input", None) as progress:
                client.put(sys.stdin.buffer, target, replace=force, progress=progress, **options)
            return
        with failures.one_of_many(), progress_bar(sources[0], lambda: _local_size(sources)) as progress:
            failures.copied = client.put_tree(sources, target, replace=force, progress=progress, on_error=failures, **options)
    if remove_sources:  # after any error, the ErrorReporter has already ended the command
        each(lambda source: _remove_local_if_unchanged(source, versions[source]), sources)


def _local_version(path: str) -> tuple[int, int, int] | None:
    """Return values that change when a local file is replaced or written to, or None if there is no regular file."""
    from bloompy.base.file_errors import status_of

    info = status_of(path)
    if info is None or not stat.S_ISREG(info.st_mode):
        return None
    return info.st_ino, info.st_size, info.st_mtime_ns


def _remove_local_if_unchanged(path: str, copied_version: tuple[int, int, int] | None) -> None:
    """Remove a local file that was copied, unless it is already gone. Raise ESTALE if it has changed since the copy began."""
    if _local_version(path) not in (copied_version, None):
        raise OSError(ESTALE, "it changed during the copy, so it was not removed; copy it again", path)
    with suppress(FileNotFoundError):
        os.unlink(path)


def _local_size(sources: tuple[str, ...]) -> int:
    """Return the total size of local files and directories, for the progress bar. Errors are ignored, because the copy reports them."""
    from bloompy_fs.client.local_trees import local_tree

    with suppress(OSError):
        return sum(entry.size for source in sources for entry in local_tree(source, lambda error: None))
    return 0


@client_command()
@click.argument("sources", nargs=-1, metavar="SOURCES...")
@click.argument("target")
def append(client: Client, sources: tuple[str, ...], target: str) -> None:
    """Append local files to the file TARGET.

    TARGET is created if it doesn't exist. If there are no SOURCES, or a source is "-", the command reads standard input.
    """
    target = resolve_path(target)
    if not client.exists(target):
        with suppress(FileExistsError):
            client.create(target)
    for source in sources or (_STREAM,):  # stop at the first error, because continuing would leave a gap in the file
        client.append(sys.stdin.buffer if source == _STREAM else source, target)


@client_command()
@_force_option
@_preserve_option
@click.option("--remove-sources", is_flag=True, help="Remove the files from the file system once all are copied.")
@click.argument("sources", nargs=-1, metavar="SOURCES...")
@click.argument("target", required=False)
def get(client: Client, sources: tuple[str, ...], target: str | None, force: bool, preserve: bool, remove_sources: bool) -> None:
    """Copy files and directories to this machine.

    A single argument is treated as the source, and is copied to the current directory. If the local path TARGET is a directory, each source
    is copied into it under its own name. With several sources, TARGET must be a directory. The target "-" is standard output.
    """
    if target is None:
        raise click.UsageError("SOURCES are missing: name what to copy, for example /notes.txt")
    paths = sources
    if not sources:  # click assigns a lone argument to TARGET, but the user means the source
        paths = (target,)
        target = "."
    matched = list(expand_paths(client, paths, skip_links=True))
    to_remove = [client.stat(path) for path in matched] if remove_sources else []
    if any(status.is_dir for status in to_remove) or (to_remove and target == _STREAM):
        raise click.UsageError("--remove-sources only moves files to files; otherwise copy with get, check the copy, then use rm")
    if target == _STREAM:
        each(lambda path: client.cat(path, sys.stdout.buffer), matched)
        sys.stdout.buffer.flush()
        return
    hints = {} if force else _HINTS  # Two sources can clash even with --force.
    with ErrorReporter(hints) as failures, failures.one_of_many(), progress_bar(matched[0], lambda: size_of(client, matched)) as progress:
        failures.copied = client.get_tree(matched, target, replace=force, preserve=preserve, progress=progress, on_error=failures)
    # After any error, the ErrorReporter has already ended the command, so no source is removed.
    each(client._remove_copied, to_remove)


@client_command()
@click.option("--newline", "-nl", cls=HadoopOption, is_flag=True, help="Add a newline after each file.")
@click.argument("sources", nargs=-1, required=True)
@click.argument("target")
def getmerge(client: Client, sources: tuple[str, ...], target: str, newline: bool) -> None:
    """Concatenate files into one local file.

    If a source is a directory, the files in it are used. The target "-" is standard output.
    """
    from bloompy_fs.client.atomic_local_files import atomic_write
    from bloompy_fs.common.paths import PinnedPath

    files = []
    for path in expand_paths(client, sources, skip_links=True):
        entries = client._without_links(client.ls(path)) if client.stat(path).is_dir else [client.stat(path)]
        files += [PinnedPath(entry.path, entry.fid) for entry in entries if not entry.is_dir]
    opened: Any = nullcontext(sys.stdout.buffer) if target == _STREAM else atomic_write(target, replace=True)
    with opened as file:  # stop at the first error, because a result that lacks a part would look complete
        for path in files:
            client.cat(path, file)
            file.write(b"\n" if newline else b"")
        file.flush()


@client_command()
@_force_option
@_preserve_option
@click.option("-r", "-R", "--recursive", is_flag=True, hidden=True, expose_value=False)  # ignored: cp is always recursive
@click.argument("sources", nargs=-1, required=True)
@click.argument("target")
def cp(client: Client, sources: tuple[str, ...], target: str, force: bool, preserve: bool) -> None:
    """Copy files and directories within the file system.

    If TARGET is a directory, each source is copied into it under its own name. With several sources, TARGET must be a directory.
    """
    paths = list(expand_paths(client, sources, skip_links=True))
    with ErrorReporter(_HINTS) as failures, failures.one_of_many(), progress_bar(paths[0], lambda: size_of(client, paths)) as progress:
        failures.copied = client.copy(paths, resolve_path(target), replace=force, preserve=preserve, progress=progress, on_error=failures)


def size_of(client: Client, paths: list[str]) -> int:
    """Return the total size of the files at these paths and below, in bytes."""
    return sum(client.summary(path).length for path in paths)


@contextmanager
def progress_bar(name: str, size: Callable[[], int] | None) -> Iterator[Callable[[int], object] | None]:
    """Show a progress bar on standard error, and yield the callback that updates it.

    Yield None, and show no bar, if standard error is not a terminal or the copy is small.

    Args:
        name: a path. Its last component becomes the label of the bar.
        size: a function that computes the total number of bytes, or None if the total is unknown. It is called only if standard error is a
            terminal.
    """
    total = size() if size and sys.stderr.isatty() else 0
    if not sys.stderr.isatty() or (size and total < PROGRESS_FROM_BYTES):
        yield None
        return
    label = printable(os.path.basename(name))
    with new_bar(sys.stderr, desc=label, total=total or None, unit="B", unit_scale=True, miniters=1) as bar:
        # The count drops when a copy restarts, but the bar must not move back.
        yield lambda copied: bar.update(max(copied - bar.n, 0))

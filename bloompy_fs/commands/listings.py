"""Commands that list and inspect files: ls, stat, find, test."""

from __future__ import annotations

import stat as modes
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from errno import EACCES
from itertools import batched, chain, islice
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import printable
from bloompy.commands.options import HadoopOption
from bloompy.commands.output import as_click_error, data_of, json_option, number_of, write_json
from bloompy_fs.commands.byte_sizes import ByteSize, human
from bloompy_fs.commands.command_group import client_command
from bloompy_fs.commands.error_reports import ErrorReporter, each
from bloompy_fs.commands.path_arguments import expand_paths, matches_of, resolve_path

if TYPE_CHECKING:  # these modules are slow to import, and --help does not need them
    from bloompy_fs.blocking import Client
    from bloompy_fs.files import Chunk, Status

_TABLE_ROWS = 1_000
"""`ls` aligns its columns in batches of this many rows, so that a huge listing starts to print at once."""


@client_command()
@click.option("-R", "--recursive", is_flag=True, help="List subdirectories recursively.")
@click.option("-d", "--directory", is_flag=True, help="List directories themselves, not their contents.")
@click.option("-t", "--by-time", is_flag=True, help="Newest first, by modification time.")
@click.option("-S", "--by-size", is_flag=True, help="Largest first.")
@click.option("-r", "--reverse", is_flag=True, help="Reverse the order.")
@click.option("-C", "--only-paths", is_flag=True, help="Print only paths, one per line.")
@click.option("-h", "--human-readable/--bytes", default=True, help="Print human-readable sizes such as 1.5 MiB (the default), or bytes.")
@json_option
@click.argument("paths", nargs=-1)
def ls(
    client: Client,
    paths: tuple[str, ...],
    recursive: bool,
    directory: bool,
    by_time: bool,
    by_size: bool,
    reverse: bool,
    only_paths: bool,
    human_readable: bool,
    as_json: bool,
) -> None:
    """List files and directories.

    Without PATHS, list the root. The columns are permissions, replicas, owner, group, size, modification time and path.
    """
    with ErrorReporter() as failures:

        def entries_at(path: str) -> Iterator[Status]:
            """Yield the entries to list for one path: the path itself, or the contents of a directory."""
            with failures.one_of_many():
                status = client.stat(path)
                if directory or not status.is_dir:
                    yield status
                elif recursive:
                    yield from islice(client.walk(path, on_error=failures), 1, None)  # skip the directory itself
                else:
                    yield from client.ls(path)

        def entries_of_argument(path: str) -> Iterator[Status]:
            """Yield the entries for a path or a pattern. A file that matches needs no further request, unless it may be a link."""
            if not (matches := matches_of(client, path)):
                yield from entries_at(path)
                return
            has_links = client._has_links()
            for match in matches:
                yield from entries_at(match.path) if match.is_dir or has_links else [match]

        rows: Iterable[Status] = chain.from_iterable(map(entries_of_argument, [*map(resolve_path, paths or ("/",))]))
        if by_size:
            rows = sorted(rows, key=lambda status: status.size, reverse=not reverse)
        elif by_time:
            rows = sorted(rows, key=lambda status: status.modified, reverse=not reverse)
        elif reverse:
            rows = sorted(rows, key=lambda status: status.path, reverse=True)
        if as_json:
            write_json([status_data(row) for row in rows])
        elif only_paths:
            for row in rows:
                click.echo(printable(row.path))
        else:
            _print_listing(iter(rows), human if human_readable else str)


def _print_listing(rows: Iterator[Status], format_size: Callable[[int], str]) -> None:
    """Print the table of `ls`, in batches of `_TABLE_ROWS` rows."""
    for batch in batched(rows, _TABLE_ROWS, strict=False):
        cells = [
            (
                modes.filemode((modes.S_IFDIR if row.is_dir else modes.S_IFREG) | row.permission),
                "-" if row.is_dir else str(row.replication),
                printable(row.owner) or "-",
                printable(row.group) or "-",
                "-" if row.is_dir else format_size(row.size),
            )
            for row in batch
        ]
        mode_width, replicas_width, owner_width, group_width, size_width = (max(map(len, column)) for column in zip(*cells, strict=True))
        for row, (mode, replicas, owner, group, size) in zip(batch, cells, strict=True):
            modified = time.strftime("%Y-%m-%d %H:%M", time.localtime(row.modified))
            aligned = f"{mode:{mode_width}}  {replicas:>{replicas_width}}  {owner:{owner_width}}  {group:{group_width}}"
            click.echo(f"{aligned}  {size:>{size_width}}  {modified}  {printable(row.path)}")


def status_data(status: Status) -> dict[str, Any]:
    """Return the status of a path as a dict for JSON output. The keys of sizes and times include their units."""
    keys = {"size": "size_bytes", "time": "time_s", "modified": "modified_s", "accessed": "accessed_s", "chunk_size": "chunk_size_bytes"}
    return {**data_of(status, **keys), "permission": f"{status.permission:03o}"}


@client_command()
@json_option
@click.argument("paths", nargs=-1, required=True, metavar="[FORMAT] PATHS...")
def stat(client: Client, paths: tuple[str, ...], as_json: bool) -> None:
    """Show details of files and directories.

    For a file, the details include where its chunks are. With a FORMAT such as "%n %b", print only those fields, one line per path:

    \b
    %a  permissions, as 644         %o  chunk size in bytes
    %A  permissions, as rw-r--r--   %r  replicas
    %b  size in bytes               %u  owner
    %F  "regular file" or "directory"
    %g  group                       %x  time of access in UTC; %X in ms since 1970
    %n  name                        %y  modification, in UTC; %Y in ms since 1970
    """
    from bloompy_fs.commands.stat_formats import check_format, formatted, is_format

    records: list[dict[str, Any]] = []
    template = ""
    if len(paths) > 1 and is_format(paths[0]):
        template = paths[0]
        paths = paths[1:]
    check_format(template)
    if template and as_json:
        raise click.UsageError("--json prints all details; leave out the format")

    def show(path: str) -> None:
        """Print the details of one path, or collect them in `records` for JSON output."""
        status = client.stat(path)
        if template:
            click.echo(formatted(template, status))
            return
        chunks = [] if status.is_dir else client.chunks(status.path)
        if as_json:
            chunk_records = [data_of(chunk, start="start_bytes", length="length_bytes") for chunk in chunks]
            records.append({**status_data(status), "chunks": chunk_records})
            return
        for line in chain(_common_lines(status), () if status.is_dir else _file_lines(status)):
            click.echo(line)
        show_chunks(chunks)

    try:
        each(show, expand_paths(client, paths))
    finally:
        if as_json:
            write_json(records)


def show_chunks(chunks: Iterable[Chunk]) -> None:
    """Print one line for each chunk, with the DataNodes that hold it."""
    for chunk in chunks:
        holders = ", ".join(f"{printable(holder.node)} on {printable(holder.host)}" for holder in chunk.holders) or "MISSING"
        click.echo(f"chunk {chunk.number}: {number_of(chunk.length, 'byte')} from {chunk.start}: {holders}")


def _common_lines(status: Status) -> Iterator[str]:
    """Yield the lines that `stat` prints for both files and directories."""
    yield f"path:         {printable(status.path)}"
    yield f"kind:         {'directory' if status.is_dir else 'file'}"
    yield f"created:      {_local_time(status.time)}"
    yield f"modified:     {_local_time(status.modified)}"
    yield f"accessed:     {_local_time(status.accessed)}"
    yield f"owner:        {printable(status.owner)}"
    yield f"group:        {printable(status.group)}"
    yield f"permissions:  {status.permission:03o}"


def _file_lines(status: Status) -> Iterator[str]:
    """Yield the lines that `stat` prints only for files."""
    yield f"size:         {number_of(status.size, 'byte')} ({human(status.size)})"
    yield f"replication:  {status.replication}"
    if status.is_open:
        yield "open:         yes, a client is writing to it"


def _local_time(time_s: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(time_s))


@client_command()
@click.option("--name", "-name", cls=HadoopOption, metavar="PATTERN", help="Match the name, for example '*.txt'.")
@click.option("--iname", "-iname", cls=HadoopOption, metavar="PATTERN", help="Like --name, but case-insensitive.")
@click.option("--type", "-type", "kind", cls=HadoopOption, type=click.Choice(["f", "d"]), help="Only files (f) or only directories (d).")
@click.option(
    "--size",
    "-size",
    cls=HadoopOption,
    metavar="[+|-]BYTES",
    help="Match files of exactly this size. Use +1M for larger files and -1M for smaller ones.",
)
@click.option("-print", "printed", is_flag=True, hidden=True, expose_value=False)  # ignored: find always prints
@click.option("--print0", "-print0", cls=HadoopOption, is_flag=True, help="End each path with a NUL, for xargs -0.")
@json_option
@click.argument("paths", nargs=-1)
def find(
    client: Client,
    paths: tuple[str, ...],
    name: str | None,
    iname: str | None,
    kind: str | None,
    size: str | None,
    print0: bool,
    as_json: bool,
) -> None:
    """Find files and directories.

    Search PATHS and everything below them, and print each path that matches all options. Without PATHS, search from the root.
    """
    is_match = _find_predicate(name, iname, kind, size)
    with ErrorReporter() as failures:

        def walk(path: str) -> Iterator[Status]:
            with failures.one_of_many():
                yield from client.walk(path, on_error=failures)

        matches = (status for path in expand_paths(client, paths or ("/",)) for status in walk(path) if is_match(status))
        if as_json:
            write_json(list(map(status_data, matches)))
        elif print0:
            for status in matches:
                sys.stdout.buffer.write(status.path.encode() + b"\0")
            sys.stdout.buffer.flush()
        else:
            for status in matches:
                click.echo(printable(status.path))


def _find_predicate(name: str | None, iname: str | None, kind: str | None, size: str | None) -> Callable[[Status], bool]:
    """Return a predicate that is true for a status that matches all given options of `find`."""
    from bloompy_fs.common.globs import alternatives, name_matcher

    def name_test(pattern: str, any_case: bool) -> Callable[[Status], bool]:
        matchers = [name_matcher(expanded, any_case=any_case, hidden=True) for expanded in alternatives(pattern)]
        return lambda status: any(is_match(status.name) for is_match in matchers)

    tests = [name_test(pattern, pattern is iname) for pattern in (name, iname) if pattern is not None]
    if kind:
        tests.append(lambda status: status.is_dir == (kind == "d"))
    if size:
        threshold = ByteSize().convert(size.lstrip("+-"), None, None)
        # The sign is 1 for "larger", -1 for "smaller" and 0 for "exactly". The test computes the same sign for each file.
        sign = (size[0] == "+") - (size[0] == "-")
        tests.append(lambda status: not status.is_dir and (status.size > threshold) - (status.size < threshold) == sign)
    return lambda status: all(test(status) for test in tests)


@client_command()
@click.option("-e", "--exists", "question", flag_value="e", help="Does it exist? This is the default.")
@click.option("-d", "--is-directory", "question", flag_value="d", help="Is it a directory?")
@click.option("-f", "--is-file", "question", flag_value="f", help="Is it a file?")
@click.option("-r", "--is-readable", "question", flag_value="r", help="May you read it?")
@click.option("-w", "--is-writable", "question", flag_value="w", help="May you write to it?")
@click.option("-s", "--has-content", "question", flag_value="s", help="Does it contain anything?")
@click.option("-z", "--is-empty", "question", flag_value="z", help="Is it an empty file?")
@click.argument("path")
def test(client: Client, path: str, question: str | None) -> None:
    """Test a path, and report the result in the exit status.

    The status is 0 for yes, 1 for no, and 2 if an error prevented the test.
    """
    try:
        status = client.stat(resolve_path(path))
        answer = {
            "d": status.is_dir,
            "f": not status.is_dir,
            "s": bool(status.size or status.children),
            "z": not status.is_dir and not status.size,
        }.get(question or "e", True)
        if question in ("r", "w"):
            answer = _is_allowed(client, status.path, question)
    except FileNotFoundError, NotADirectoryError:
        answer = False
    except OSError as error:
        click.echo(f"Error: {as_click_error(error).message}", err=True)
        raise click.exceptions.Exit(2) from None
    if not answer:
        raise click.exceptions.Exit(1)


def _is_allowed(client: Client, path: str, action: str) -> bool:
    """Return whether the user may read ("r") or write ("w") a path. Errors other than EACCES are raised."""
    try:
        client.check_access(path, action)
    except OSError as error:
        if error.errno != EACCES:
            raise
        return False
    return True

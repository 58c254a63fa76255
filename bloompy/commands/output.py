"""Helpers for the output of commands: text, tables, HTML and JSON on standard output, and errors as short messages."""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stdout, suppress
from typing import Any

import click

from bloompy.base.human_readable_text import counted, printable
from bloompy.errors import BloomError, RuleError
from bloompy.errors.base import further_mistake_text


def write_out(line: str | bytes) -> None:
    """Write a line to standard output. A closed pipe, as after `| head`, is not an error."""
    try:
        click.echo(line)
    except BrokenPipeError:
        discard_stdout()


def write_page(title: str, body: str) -> None:
    """Write an HTML page to standard output. `body` must be markup."""
    from html import escape

    from bloompy.base.markup.height_limit import unlimited

    write_out(f"<!doctype html><meta charset='utf-8'><title>{escape(title)}</title>{unlimited(body)}")


def write_table(rows: Sequence[Sequence[str]]) -> None:
    """Write rows as aligned columns, two spaces apart."""
    rows = [[printable(cell) for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        write_out("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def use_utf8_output() -> None:
    """Make standard output and standard error write UTF-8, which has the symbols of our reports and all characters of the user's data."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            # Even UTF-8 lacks the surrogates that stand for the undecodable bytes of a file name.
            stream.reconfigure(encoding="utf-8", errors="backslashreplace" if stream.errors == "strict" else stream.errors)


def number_of(count: int, noun: str) -> str:
    """Return a count with its noun, such as "1 chunk" or "2000 chunks". The number has no commas, so scripts can parse it."""
    return counted(count, noun).replace(",", "")


json_option = click.option("--json", "as_json", is_flag=True, help="Print the result as a single JSON document.")
"""The flag --json.

The JSON keys are the documented attribute names of the printed objects. The keys of times and sizes end in their unit: `size_bytes`,
`time_s`.
"""


def write_json(value: Any) -> None:
    """Write a value as JSON. Dates, decimals and the like get the same form as in a flow's `.jsonl` files."""
    from bloompy.base.json_values import json_document  # Deferred, so that commands without --json start faster.

    write_out(json_document(value, indent=2))


def data_of(record: Any, **renamed: str) -> dict[str, Any]:
    """Convert an attrs object or a named tuple into a dict for JSON. `renamed` renames fields, as in size="size_bytes"."""
    from attrs import asdict

    fields = record._asdict() if isinstance(record, tuple) else asdict(record)  # type: ignore[attr-defined]
    return {renamed.get(name, name): value for name, value in fields.items()}


@contextmanager
def prints_to_stderr() -> Iterator[None]:
    """Redirect standard output to standard error within the block, so that a user's code cannot pollute the command's answer."""
    sys.stdout.flush()
    # The file descriptor is redirected too, because C code and child processes bypass `sys.stdout`.
    try:
        stdout_fd = sys.__stdout__.fileno()  # type: ignore[union-attr]
        stderr_fd = sys.__stderr__.fileno()  # type: ignore[union-attr]
        saved_fd = os.dup(stdout_fd)
    except OSError, ValueError, AttributeError:  # The streams are closed, or are not real files.
        saved_fd = -1
    else:
        os.dup2(stderr_fd, stdout_fd)
    try:
        with redirect_stdout(sys.stderr):
            yield
    finally:
        if saved_fd >= 0:
            os.dup2(saved_fd, stdout_fd)
            os.close(saved_fd)


def discard_stdout() -> None:
    """Discard all further standard output. Call this after a broken pipe, so that later writes do not fail too."""
    with suppress(OSError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def as_click_error(error: Exception) -> click.ClickException:
    """Convert an error into a ClickException, which shows the message and the hint without a traceback."""
    text = str(error)
    if isinstance(error, BloomError) and error.hint:
        text += f"\nhint: {error.hint}"
    elif isinstance(error, OSError):
        text = (f"{error.filename}: " if error.filename else "") + (error.strerror or text)
    if isinstance(error, RuleError):
        text = "\n".join([text, *map(further_mistake_text, error.others)])
    return click.ClickException(printable(text, "\n\t"))

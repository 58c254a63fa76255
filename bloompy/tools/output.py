"""What commands write: a page or JSON on standard output, an error as a message; what others print goes elsewhere."""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stdout, suppress
from typing import Any

import click

from bloompy.base.display import counted, json_value, printable
from bloompy.errors import BloomError


def write_out(text: str) -> None:
    """Write to standard output; a reader that has seen enough, as by `| head`, is no error."""
    try:
        click.echo(text)
    except BrokenPipeError:
        hear_no_more()


def write_page(title: str, body: str) -> None:
    """Write a page for a browser."""
    from html import escape

    write_out(f"<!doctype html><meta charset='utf-8'><title>{escape(title)}</title>{body}")


def write_table(rows: Sequence[Sequence[str]]) -> None:
    """Write rows of texts in columns, two blanks apart."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        write_out("  ".join(printable(cell).ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def say_all() -> None:
    """Have a terminal or pipe in another encoding than UTF-8 get escapes for what this has no letters for, and not an error."""
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        sys.stdout.reconfigure(errors="backslashreplace")


def number_of(count: int, noun: str) -> str:
    """A count with its noun, for lines that scripts read, too: "1 chunk", "2000 chunks", without a comma."""
    return counted(count, noun).replace(",", "")


json_option = click.option("--json", "as_json", is_flag=True, help="Print one JSON document, for programs.")
"""Its keys are the documented attributes, with the unit at the end where they are times or sizes: `size_bytes`, `time_s`."""


def write_json(value: Any) -> None:
    """Write a value for programs; what JSON has no form for is written as text."""
    import json  # only those who ask for it wait for it

    write_out(json.dumps(value, indent=2, default=json_value))


def data_of(one: Any, **renamed: str) -> dict[str, Any]:
    """An object of attrs, or a named tuple, as values for JSON; `renamed`: what lacks its unit, such as size="size_bytes"."""
    from attrs import asdict

    found = one._asdict() if isinstance(one, tuple) else asdict(one)  # type: ignore[attr-defined]
    return {renamed.get(name, name): value for name, value in found.items()}


@contextmanager
def prints_to_stderr() -> Iterator[None]:
    """Have all that is printed meanwhile, by Python or by what it calls, go to standard error: standard output is for the answer."""
    sys.stdout.flush()
    try:
        here, there = sys.__stdout__.fileno(), sys.__stderr__.fileno()  # type: ignore[union-attr]
        kept = os.dup(here)
    except (OSError, ValueError, AttributeError):  # closed, or no files
        kept = -1
    else:
        os.dup2(there, here)
    try:
        with redirect_stdout(sys.stderr):
            yield
    finally:
        if kept >= 0:
            os.dup2(kept, here)
            os.close(kept)


def hear_no_more() -> None:
    """Have the rest of standard output go nowhere: nobody reads it any more."""
    with suppress(OSError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def told(error: Exception) -> click.ClickException:
    """An error as a message with its hint, and not as a traceback."""
    text = str(error)
    if isinstance(error, BloomError) and error.hint:
        text += f"\nhint: {error.hint}"
    elif isinstance(error, OSError):
        text = (f"{error.filename}: " if error.filename else "") + (error.strerror or text)
    return click.ClickException(printable(text, "\n\t"))

"""Error handling for commands that take many paths: print the error for one path, and continue with the others."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Self

import click

from bloompy.commands.output import as_click_error, number_of
from bloompy_fs.commands.path_arguments import hint_of_home, is_relative


class ErrorReporter:
    """Prints errors as they occur. If there were any, the command exits with status 1 when the `with` block ends.

    An instance is callable, so it can be the `on_error` callback of a client operation.

    Args:
        hints: advice to print below an error, by errno.

    Attributes:
        copied: the number of files that were copied despite the errors. Copy commands set it for the final message.
    """

    def __init__(self, hints: Mapping[int, str] | None = None) -> None:
        self._hints = hints or {}
        self._count = 0
        self.copied = 0
        self._is_relative = False  # whether a relative path was not found
        self._context = click.get_current_context()  # saved, because other threads report errors too, and have no click context

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *error: object) -> None:
        if kind is None and self._count:
            # Building this hint takes a blocking request to the NameNode. `__call__` may run in the client's event loop and must not block,
            # so we print the hint here.
            if self._is_relative:
                click.echo(f"hint: {hint_of_home(self._context)}", err=True)
            if self.copied:
                click.echo(f"{number_of(self.copied, 'file')} copied, but not what is named above", err=True)
            raise click.exceptions.Exit(1)

    def __call__(self, error: OSError) -> None:
        """Print an error with its hint to standard error, and count it."""
        self._count += 1
        self._is_relative |= is_relative(error, self._context)
        hint = self._hints.get(error.errno or 0)
        click.echo(f"Error: {as_click_error(error).message}" + (f"\nhint: {hint}" if hint else ""), err=True)

    @contextmanager
    def one_of_many(self) -> Iterator[None]:
        """Print an OSError from the `with` block, and continue after the block."""
        try:
            yield
        except BrokenPipeError, TimeoutError:  # a closed output or an unresponsive NameNode would make all other paths fail too
            raise
        except OSError as error:
            self(error)


def each[T](work: Callable[[T], object], items: Iterable[T], hints: Mapping[int, str] | None = None, at_once: int = 1) -> None:
    """Call `work` for each item, with up to `at_once` calls running concurrently.

    Print each OSError, and exit with status 1 at the end if there was one.
    """
    with ErrorReporter(hints) as failures:

        def try_item(item: T) -> None:
            with failures.one_of_many():
                work(item)

        _run_all(try_item, items, at_once)


def _run_all[T](work: Callable[[T], object], items: Iterable[T], at_once: int) -> None:
    """Call `work` for each item, in a pool of `at_once` threads, or in this thread if `at_once` is 1."""
    if at_once == 1:
        for item in items:
            work(item)
        return
    from concurrent.futures import ThreadPoolExecutor
    from itertools import batched

    with ThreadPoolExecutor(at_once) as pool:
        # Submit in batches: `pool.map` takes all its items at once, and a large tree may not fit into memory.
        for batch in batched(items, 1_000, strict=False):
            for _ in pool.map(work, batch):
                pass

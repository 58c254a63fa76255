"""`bloompy mr logs`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

import click

from bloompy.base.display import printable
from bloompy_mr.commands.group import mr, with_client

if TYPE_CHECKING:  # what does the work takes time to load, and --help has no use for it
    from bloompy_mr.client import Client, TaskLog


@mr.command()
@with_client
@click.argument("jobid", type=int)
@click.option("--task", type=int, metavar="NUMBER", help="Show only this task.")
@click.option("--follow", is_flag=True, help="Continue until the job has finished.")
def logs(client: Client, jobid: int, task: int | None, follow: bool) -> None:
    """Show what the tasks of a job printed and logged."""
    show_logs(client.logs(jobid, task=task, follow=follow))


def first_lines(logs: Iterable[TaskLog], most: int) -> Iterator[TaskLog]:
    """The logs as far as there is room for them."""
    from attrs import evolve

    for one in logs:
        lines = one.text.splitlines(keepends=True)
        if len(lines) > most:
            more = "… more lines omitted; on a running cluster, `bloompy mr logs` shows them\n"
            yield evolve(one, text="".join([*lines[:most], more]))
            return
        most -= len(lines)
        yield one


def show_logs(logs: Iterable[TaskLog], err: bool = False) -> None:
    """Each with a line before it that says whose it is, as `tail` does with several files."""
    before = None
    for one in logs:
        if (one.taskid, one.n) != before:
            click.echo(f"==> {one.kind} {one.taskid}.{one.n} on {printable(one.tracker)} <==", err=err)
            before = one.taskid, one.n
        click.echo(printable(one.text, "\n\t"), nl=not one.text.endswith("\n"), err=err)

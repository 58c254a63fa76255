"""The command `bloompy mr logs`, and helpers that truncate and print the logs of tasks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

import click

from bloompy.base.human_readable_text import printable
from bloompy_mr.commands.command_group import mr, with_client

if TYPE_CHECKING:  # Importing these at run time would slow down --help.
    from bloompy_mr.client import Client
    from bloompy_mr.jobs.status import TaskLog


@mr.command()
@with_client
@click.argument("jobid", type=int)
@click.option("--task", type=int, metavar="NUMBER", help="Show only this task.")
@click.option("--follow", is_flag=True, help="Continue until the job has finished.")
def logs(client: Client, jobid: int, task: int | None, follow: bool) -> None:
    """Show what the tasks of a job printed and logged."""
    show_logs(client.logs(jobid, task=task, follow=follow))


def first_lines(logs: Iterable[TaskLog], max_lines: int) -> Iterator[TaskLog]:
    """Yield the logs, truncated to `max_lines` lines in total. If lines are omitted, the last log ends with a notice."""
    from attrs import evolve

    for log in logs:
        lines = log.text.splitlines(keepends=True)
        if len(lines) > max_lines:
            notice = "… more lines omitted; on a running cluster, `bloompy mr logs` shows them\n"
            yield evolve(log, text="".join([*lines[:max_lines], notice]))
            return
        max_lines -= len(lines)
        yield log


def show_logs(logs: Iterable[TaskLog], err: bool = False) -> None:
    """Print the logs, with a header whenever the attempt changes, as `tail` does for several files. With `err`, print to stderr."""
    previous_attempt = None
    for log in logs:
        if (log.taskid, log.n) != previous_attempt:
            click.echo(f"==> {log.kind} {log.taskid}.{log.n} on {printable(log.tracker)} <==", err=err)
            previous_attempt = log.taskid, log.n
        click.echo(printable(log.text, "\n\t"), nl=not log.text.endswith("\n"), err=err)

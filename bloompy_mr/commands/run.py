"""`bloompy mr run`."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

import click

from bloompy.base.display import printable
from bloompy.tools.output import data_of, json_option, number_of, prints_to_stderr, write_json
from bloompy_mr.commands.group import connection_options, mr, needed, user_option
from bloompy_mr.commands.jobs import TIMES
from bloompy_mr.commands.logs import first_lines, show_logs
from bloompy_mr.commands.naming import job_named
from bloompy_mr.commands.watching import watched
from bloompy_mr.data.sizes import SPLIT_BYTES

LINES_SHOWN = 100
"""So many lines of what tasks printed are shown after a job of this machine alone."""


@mr.command()
@click.argument("job")
@click.argument("arguments", nargs=-1)
@click.option(
    "--input", "inputs", multiple=True, required=True, help="File, directory or glob, local or fs://host:port/path. Can be repeated."
)
@click.option("--output", required=True, help="Directory for the output. It must not contain output yet.")
@click.option("--reduces", type=click.IntRange(0), help="Number of reduce tasks.")
@click.option("--encoding", help="Encoding of files without a byte-order mark, such as cp1252 or utf-8:replace.  [default: Unicode]")
@click.option("--priority", default=0, help="Jobs with a lower number run first.")
@user_option
@click.option(
    "--split-mb",
    type=click.FloatRange(0, min_open=True),
    default=SPLIT_BYTES / (1 << 20),
    show_default=True,
    help="Size of the pieces, in MiB, into which large files are split. By default, they can be smaller, to use all slots.",
)
@click.option("--workers", type=click.IntRange(1), help="Without --jobtracker: number of tasks that run at once.  [default: all cores]")
@click.option(
    "--memory-mb", type=click.IntRange(0), default=0, help="Without --jobtracker: memory limit of a task, in MiB.  [default: no limit]"
)
@click.option(
    "--task-timeout-s", type=click.FloatRange(0, min_open=True), default=600.0, show_default=True,
    help="Without --jobtracker: a task fails after this time without progress.",
)  # fmt: skip
@click.option("--quiet", is_flag=True, help="Show only the result, not the progress.")
@json_option
@connection_options
def run(
    job: str,
    arguments: tuple[str, ...],
    inputs: tuple[str, ...],
    output: str,
    jobtracker: str | None,
    priority: int,
    user: str | None,
    split_mb: float,
    workers: int | None,
    memory_mb: int,
    task_timeout_s: float,
    quiet: bool,
    as_json: bool,
    secret: bytes | None,
    timeout_s: float,
    **changes: Any,
) -> None:
    """Run a MapReduce job.

    JOB is wordcount, grep REGEX, inverted-index, or your own, as file.py:Job or module:Job. Without --jobtracker, it runs on this machine.
    """
    from bloompy_mr.tracker.launched import launched

    begun = launched(0 if jobtracker else 1)  # first: it loads what it needs while this process does
    from bloompy_mr.client import Client
    from bloompy_mr.cluster import LocalCluster

    with prints_to_stderr():
        found = job_named(job, arguments)
    given = {name: value for name, value in changes.items() if value is not None}
    with watched(quiet) as bar, ExitStack() as stack:
        trackers = []
        if not jobtracker:
            slots: dict[str, Any] = {"map_slots": workers, "reduce_slots": workers}
            cluster = LocalCluster(1, **slots, secret=secret, memory_mb=memory_mb, task_timeout_s=task_timeout_s)
            cluster.launched = begun
            client, trackers = stack.enter_context(cluster).client, cluster.trackers
        else:
            client = stack.enter_context(Client(jobtracker, secret=needed(secret), timeout_s=timeout_s))
        client.user = user
        split_bytes = max(1, int(split_mb * (1 << 20)))
        status = client.run(found, list(inputs), output, priority=priority, split_bytes=split_bytes, progress=bar.show, **given)
        bar.end()
        if not quiet and any(one.pool.logs.printed(status.jobid) for one in trackers):  # they go with the cluster
            show_logs(first_lines(client.logs(status.jobid), LINES_SHOWN), err=True)
    if as_json:
        write_json(data_of(status, **TIMES))
        return
    tasks = f"{number_of(status.maps, 'map')}, {number_of(status.reduces, 'reduce')}"
    click.echo(f"{printable(status.name)}: {tasks}, {status.finish - status.submit:.1f} s; output in {output}")
    if extra := {state: number for state, number in status.attempts.items() if state not in ("SUCCEEDED", "RUNNING")}:
        click.echo("attempts: " + ", ".join(f"{number} {state.lower()}" for state, number in sorted(extra.items())))
    for name, value in sorted(status.counters.items()):
        click.echo(f"  {printable(name)}: {value:,}")

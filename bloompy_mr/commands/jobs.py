"""`bloompy mr jobs`, `status`, `attempts`, `trackers` and `kill`: what a JobTracker knows."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import click

from bloompy.base.display import printable
from bloompy.tools.output import data_of, json_option, number_of, write_json
from bloompy_mr.commands.group import mr, with_client

if TYPE_CHECKING:  # what does the work takes time to load, and --help has no use for it
    from bloompy_mr.client import Client, ListedAttempt

TIMES = {"submit": "submit_s", "start": "start_s", "finish": "finish_s"}
"""Seconds since 1970 in JSON; a finish of 0 is still to come."""


@mr.command()
@with_client
@json_option
def jobs(client: Client, as_json: bool) -> None:
    """List the jobs of a cluster."""
    found = client.jobs()
    if as_json:
        write_json([data_of(job, **TIMES) for job in found])
        return
    click.echo(f"{'job':>6}  {'status':9}  {'priority':>8}  {'submitted':19}  {'seconds':>8}  user, name")
    for job in found:
        seconds = f"{(job.finish or time.time()) - job.submit:8.1f}"
        submitted = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(job.submit))
        who = f"{printable(job.user)}, {printable(job.name)}"
        click.echo(f"{job.jobid:>6}  {job.status:9}  {job.priority:>8}  {submitted}  {seconds}  {who}")


@mr.command()
@with_client
@json_option
@click.argument("jobid", type=int)
def status(client: Client, jobid: int, as_json: bool) -> None:
    """Show the progress of a job, and where its tasks run."""
    found = client.status(jobid)
    obstacle = client.obstacle(found)
    if as_json:
        write_json({**data_of(found, **TIMES), "obstacle": obstacle})
        return
    done = f"{found.maps_done} of {number_of(found.maps, 'map')}, {found.reduces_done} of {number_of(found.reduces, 'reduce')}"
    click.echo(f"{printable(found.name)}: {found.status}, {done}")
    if found.error:
        click.echo(printable(found.error, "\n\t"))
    if obstacle:
        click.echo(f"waiting: {obstacle}")
    _show_attempts(client.attempts(jobid), "  ")


@mr.command()
@with_client
@json_option
@click.argument("jobid", type=int)
def attempts(client: Client, jobid: int, as_json: bool) -> None:
    """List the attempts to run the tasks of a job."""
    client.status(jobid)  # raises for a job that is not known
    found = client.attempts(jobid)
    if as_json:
        write_json([{**data_of(one, **TIMES), "reason": one.reason} for one in found])
    else:
        _show_attempts(found)


def _show_attempts(found: list[ListedAttempt], indent: str = "") -> None:
    for one in found:
        mark = " speculative" + (f": {one.reason}" if one.reason else "") if one.speculative else ""
        click.echo(f"{indent}{one.kind} {one.taskid}.{one.n}  {one.state:9}  {printable(one.tracker)}{mark}")


@mr.command()
@with_client
@json_option
def trackers(client: Client, as_json: bool) -> None:
    """List the live TaskTrackers, with their slots."""
    found = client.trackers()
    if as_json:
        write_json([data_of(one) for one in found])
        return
    for one in found:
        slots = f"{number_of(one.map_slots, 'map slot')}, {number_of(one.reduce_slots, 'reduce slot')}"
        click.echo(f"{printable(one.name)}  {printable(one.host)}  {slots}")


@mr.command()
@with_client
@click.argument("jobid", type=int)
def kill(client: Client, jobid: int) -> None:
    """Stop a job and all its tasks."""
    client.kill(jobid)

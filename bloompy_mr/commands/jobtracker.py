"""`bloompy mr jobtracker`."""

from __future__ import annotations

import time
from typing import Any

import click

from bloompy.tools.options import secret_option
from bloompy.tools.serving import Serving, serving_options
from bloompy_mr.commands.group import mr, needed


@mr.command("jobtracker")
@click.option(
    "--listen", default="127.0.0.1:9001", show_default=True, metavar="HOST:PORT", help="Address to listen on. Port 0 takes any free port."
)
@click.option("--expiry-s", default=10.0, show_default=True, help="A TaskTracker is lost after this time without a heartbeat.")
@click.option(
    "--speculation/--no-speculation", default=True, show_default=True, help="Run slow tasks a second time on another TaskTracker (LATE)."
)
@click.option(
    "--speculative-lag-s", type=click.FloatRange(0), help="Run time before an attempt can count as slow.  [default: as long as others took]"
)
@click.option(
    "--speculative-cap", type=click.FloatRange(0, 1), help="Share of the slots for speculative attempts.  [default: 0.1; at least 2]"
)
@click.option("--slow-task-percentile", type=click.IntRange(0, 100), help="Percentage of the attempts that count as slow.  [default: 25]")
@click.option(
    "--slow-node-percentile",
    type=click.IntRange(0, 100),
    help="Percentage of the TaskTrackers that count as slow, and get no speculative attempts.  [default: 25]",
)
@secret_option
@serving_options
def jobtracker_command(
    listen: str, expiry_s: float, speculation: bool, secret: bytes | None, serving: Serving, **late: float | None
) -> None:
    """Run a JobTracker, which schedules tasks. Ctrl-C stops it."""
    from bloompy.runtime.node import Node
    from bloompy_mr.jobtracker import FcfsJobTracker, JobTracker
    from bloompy_mr.seen.monitored import jobtracker_health, jobtracker_metrics

    first_job = int(time.time()) * 20  # trackers may still know jobs of a JobTracker that ran a second before
    parameters: dict[str, Any] = {"secret": needed(secret), "first_job": first_job, "expiry_s": expiry_s}
    given: dict[str, Any] = {name: value for name, value in late.items() if value is not None}
    if given and not speculation:
        raise click.UsageError(f"--{next(iter(given)).replace('_', '-')} has no effect with --no-speculation")
    program = JobTracker(**parameters, **given) if speculation else FcfsJobTracker(**parameters)
    node = Node(program, listen=listen, secret=secret)
    with serving.shown(node, secret, lambda: jobtracker_metrics(program), lambda: jobtracker_health(program)):
        node.run(lambda node: serving.begin(f"jobtracker {node.address}", node.address))

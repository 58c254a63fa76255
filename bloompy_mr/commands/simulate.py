"""The command `bloompy mr simulate`, which compares scheduling policies on a simulated cluster."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from bloompy.base.human_readable_text import printable
from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.output import json_option, write_json, write_out
from bloompy_mr.commands.command_group import mr
from bloompy_mr.commands.job_progress import progress_display
from bloompy_mr.commands.scheduler_options import scheduling_options

_CLUSTER = [
    ("--trackers", 100, 1, "Number of TaskTrackers."),
    ("--map-slots", 2, 1, "Map tasks that a TaskTracker runs at once."),
    ("--reduce-slots", 2, 1, "Reduce tasks that a TaskTracker runs at once."),
    ("--slow", 0, 0, "Number of slow TaskTrackers."),
    ("--slowdown", 4.0, 1, "Tasks take this many times as long on a slow TaskTracker."),
    ("--dying", 0, 0, "Number of TaskTrackers that die, each at a random time."),
    ("--down-s", 300.0, 0, "How long a dead TaskTracker stays down before it restarts."),
    ("--far-cost", 1.0, 1, "Slowdown of a map that runs far from its input. With 1, locality is ignored."),
    ("--replicas", 3, 1, "Number of TaskTrackers that have the input of a map."),
    ("--spread", 1.25, 1, "A task takes between 1/SPREAD and SPREAD times the time in the file."),
    ("--heartbeat-s", 3.0, 0.001, "Time between two heartbeats of a TaskTracker."),
    ("--tick-s", 0.5, 0.001, "How often the JobTracker receives messages. Raise this and --heartbeat-s to save CPU time."),
]
"""(option, default, minimum, help) for each attribute of `SimulatedCluster`. Importing that class here would slow down --help."""


def _cluster_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add an option to the command for each entry of `_CLUSTER`."""
    for name, default, minimum, help_text in reversed(_CLUSTER):
        kind = click.IntRange(int(minimum)) if isinstance(default, int) else click.FloatRange(minimum)
        command = click.option(name, type=kind, default=default, show_default=True, help=help_text)(command)
    return command


class _SinglePolicyCommand(ConfigurableCommand):
    """A command that rejects a repeated --policy.

    A user who repeats the option wants a comparison, but click would silently keep only the last value.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if sum(word == "--policy" or word.startswith("--policy=") for word in args) > 1:
            raise click.UsageError("--policy is given twice; to compare policies, write --policy fcfs --versus fair", ctx)
        return super().parse_args(ctx, args)


@mr.command(cls=_SinglePolicyCommand)
@click.argument("file", type=click.Path(exists=True, dir_okay=False))
@scheduling_options
@click.option(
    "--versus", multiple=True, metavar="'POLICY [OPTIONS]'",
    help="Compare with another policy, such as fair or 'fair --locality-wait-s 3'. It accepts the options above, but doesn't inherit their"
    " values. Can be repeated.",
)  # fmt: skip
@_cluster_options
@click.option("--seed", default=0, show_default=True, help="Seed for all random choices.")
@click.option(
    "--seeds", type=click.IntRange(1), default=1, show_default=True, help="Run each policy with this many seeds, starting at --seed."
)
@click.option("--svg", type=click.Path(dir_okay=False, writable=True, path_type=Path), help="Plot the job durations in this file.")
@click.option("--encoding", help="Encoding of a file without a byte-order mark, such as cp1252.  [default: utf-8]")
@click.option("--quiet", "-q", is_flag=True, help="Don't show progress.")
@json_option
def simulate(
    file: str, scheduling: dict[str, Any], versus: tuple[str, ...], seed: int, seeds: int, svg: Path | None, encoding: str | None,
    quiet: bool, as_json: bool, **machines: Any,
) -> None:  # fmt: skip
    """Try scheduling policies on a simulated cluster.

    The real JobTracker schedules the jobs in FILE on simulated TaskTrackers, which run no code. FILE is a CSV file with one line per job:

    \b
        submit_s,user,maps,map_s,reduces,reduce_s
        0,ann,600,60,50,60
        30,bob,4,15,1,5

    Only submit_s, maps and map_s are required, and all times are in seconds. map_s is the duration of one map task on a healthy machine
    near its input, and reduce_s is how long one reduce task takes after the last map. submit_s may be a Unix timestamp. Files exported from
    a spreadsheet with semicolons and decimal commas work too.

    You can add the columns priority and group and, with --program, a column for each value that its jobs carry. The result shows how long
    the jobs of each group took from submission to completion. By default, each user is a group.

    With the same seed, all policies face the same tasks, slow TaskTrackers and crashes. Periods without a job cost no CPU time. Raise
    --heartbeat-s and --tick-s if your tasks take hours, and lower them if your tasks take about a second.
    """
    from bloompy_mr.policies import make_jobtracker
    from bloompy_mr.simulation import SimulatedCluster, compare, read_jobs

    choices = _named([scheduling, *map(_parse_versus, versus)])
    cluster = SimulatedCluster(**machines)
    if cluster.far_cost == 1 and any(choice["locality_wait_s"] for choice in choices.values()):
        raise click.UsageError("--locality-wait-s has no effect while the input has no location: add, for example, --far-cost 1.5")
    _check_picture(svg, file)
    with progress_display(quiet) as bar:
        jobs = read_jobs(file, encoding, values=_value_types(choices.values()))
        if absent := _users(choices.values()) - {job.user for job in jobs}:
            raise click.UsageError(
                f"the options name the user {min(absent)!r}, who has no job in {file}: correct the name, or leave it out"
            )
        policies = {name: partial(make_jobtracker, **choice) for name, choice in choices.items()}
        comparison = compare(
            policies, jobs, cluster, seeds=range(seed, seed + seeds), on_progress=lambda text: bar.show_text(printable(text))
        )
    if svg:
        svg.write_text(comparison.picture().svg + "\n", encoding="utf-8")
    if as_json:
        write_json(comparison.data())
    else:
        write_out(repr(comparison))


# This command is not part of the group. `_parse_versus` uses it to parse a value of --versus like a command line.
@click.command(add_help_option=False)
@scheduling_options
def _versus(scheduling: dict[str, Any]) -> dict[str, Any]:
    return scheduling


def _parse_versus(text: str) -> dict[str, Any]:
    """Parse a value of --versus, and return its arguments for `make_jobtracker`."""
    try:
        words = shlex.split(text)
        if not words:
            raise ValueError("name a policy, such as fair")
        with _versus.make_context("--versus", words if words[0].startswith("-") else ["--policy", *words]) as context:
            if context.get_parameter_source("program") is ParameterSource.ENVIRONMENT:
                context.params["program"] = None
            return dict(_versus.invoke(context))
    except (click.UsageError, ValueError) as error:
        why = error.format_message() if isinstance(error, click.UsageError) else error
        raise click.BadParameter(f"{text!r}: {why}", param_hint="--versus") from None


def _named(choices: list[dict[str, Any]]) -> dict[str, dict[str, Any]]:
    """Return the policies to compare, by display name.

    Each item of `choices` is a policy with its options, as a dict of arguments for `make_jobtracker`.
    If several choices would have the same name, they get numbers, as in "fair (1)", "fair (2)".
    """
    names = list(map(_name, choices))
    numbered = [f"{name} ({names[: i + 1].count(name)})" if names.count(name) > 1 else name for i, name in enumerate(names)]
    return dict(zip(numbered, choices, strict=True))


def _name(choice: Mapping[str, Any]) -> str:
    """Return the display name of a policy with its options.

    The name includes the speculation and the locality wait, unless they have their default values.
    """
    from bloompy_mr.boom_options import is_small

    if is_small(choice.get("program")):
        return str(choice["program"].__name__)
    speculation = {"late": "", "none": "no speculation"}.get(choice["speculation"], f"{choice['speculation']} speculation")
    wait = f"wait {choice['locality_wait_s']:g} s" if choice["locality_wait_s"] else ""
    program = choice["program"].__name__ if "program" in choice else ""
    return ", ".join(filter(None, [program, getattr(choice["policy"], "__name__", choice["policy"]), speculation, wait]))


def _value_types(choices: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the type of each job value that any of the programs and policies declares."""
    classes = [choice.get(role) for choice in choices for role in ("program", "policy")]
    return {name: declared for cls in classes for name, declared in getattr(cls, "__job_values__", {}).items()}


def _users(choices: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the users that are named in the shares or queues of any of the policies."""
    users: set[str] = set()
    for choice in choices:
        users.update(choice.get("shares", ()))
        for _guarantee, _limit, queue_users in choice.get("queues", {}).values():
            users.update(queue_users)
    return users


def _check_picture(svg: Path | None, file: str) -> None:
    """Reject an --svg path if its directory does not exist, or if it names the input file.

    Call this before the simulation, which can take minutes.
    """
    if svg and not svg.parent.is_dir():
        raise click.BadParameter(f"the directory {svg.parent} does not exist: create it first", param_hint="--svg")
    if svg and svg.exists() and svg.samefile(file):
        raise click.BadParameter(f"the picture would overwrite the jobs in {file}: choose another name", param_hint="--svg")

"""The command of the long form: `python -m tests.campaigns`."""

from __future__ import annotations

import signal
from contextlib import suppress
from pathlib import Path

import click
import msgspec

from bloompy.base.os_compat import cores
from tests.campaigns.long_form import HANG_S, LongForm, find_campaigns


@click.command()
@click.argument("paths", nargs=-1)
@click.option("--minutes", type=click.FloatRange(min=0), default=60, show_default=True, help="Begin new turns for so long.")
@click.option("--processes", type=click.IntRange(min=1), default=cores, help="Run so many turns at once.  [default: one for each core]")
@click.option(
    "--progress",
    type=click.Path(dir_okay=False, path_type=Path),
    default=".ci/long-form.json",
    show_default=True,
    help="Keep the progress in this file. Delete it to begin anew.",
)
@click.option("--hang-s", type=click.FloatRange(min=0, min_open=True), default=HANG_S, show_default=True, help="Fail a turn that takes longer.")
def main(paths: tuple[str, ...], minutes: float, processes: int, progress: Path, hang_s: float) -> None:
    """Run all campaigns in turn with fresh seeds, or those in PATHS. Print each failure with the command that repeats it.

    You can stop with Ctrl-C at any time. The next run continues with the campaigns that have had the least time.
    """
    if not progress.parent.is_dir():
        raise click.UsageError(f"the folder of {progress} does not exist. Run this in the project's folder, or give --progress.")
    try:
        long_form = LongForm(find_campaigns(paths), progress, hang_s)
    except msgspec.DecodeError as error:
        raise click.UsageError(f"{progress} does not hold the progress of the long form ({error}). Delete it, or give --progress.") from None
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        long_form.run(minutes * 60, processes)
    raise SystemExit(1 if long_form.summarise() else 0)


if __name__ == "__main__":
    main()

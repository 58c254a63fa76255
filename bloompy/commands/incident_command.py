"""The command `bloompy incident save`, which collects a time window of a cluster's recordings into one file."""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from contextlib import closing
from datetime import date, datetime, timedelta
from datetime import time as time_of_day
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import counted, printable
from bloompy.base.os_compat.paths import shell_quoted
from bloompy.commands.command_base import CommandGroup, ConfigurableCommand
from bloompy.commands.credential_options import secret_option

if TYPE_CHECKING:
    from bloompy.runtime.recording.incident import Incident
    from bloompy.runtime.recording.reader import RecordingReader

LAST_S = 30.0

_NO_SOURCE_MESSAGE = """name a cluster, or the recordings of its servers:
  bloompy incident save --connect HOST:PORT FILE.run   asks all servers; name any of them
  bloompy incident save DIRECTORY... FILE.run          reads the files of servers, also of killed ones"""
_NAME_FILES_HINT = "To read the files of a server that is down, name its store or directory before FILE."


class _TimeOfDayParam(click.ParamType[float]):
    """A time of day, in the local time zone by default. Without a date, it means the most recent occurrence of that time."""

    name = "time"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Return the time in seconds since the epoch."""
        text = str(value).strip()
        try:
            if ":" not in text:
                raise ValueError
            if "-" in text.partition(":")[0]:
                return datetime.fromisoformat(text).timestamp()
            padded = f"0{text}" if text[1] == ":" else text
            today = datetime.combine(date.today(), time_of_day.fromisoformat(padded))
            # A time that is more than an hour in the future means yesterday.
            return (today if today.timestamp() <= time.time() + 3600 else today - timedelta(days=1)).timestamp()
        except ValueError, IndexError:
            self.fail(f"{text!r} is not a time: write 14:03:10, or with a date 2025-03-01T14:03:10", param, ctx)


@click.group("incident", cls=CommandGroup)
def incident() -> None:
    """Save a few seconds of a cluster's recordings as an incident file.

    You can open the file on any machine with `bloompy ui FILE.run`.
    """


@incident.command(cls=ConfigurableCommand)
@click.argument("sources", metavar="[SOURCE]...", nargs=-1, type=click.Path(path_type=Path))
@click.argument("target", metavar="FILE", type=click.Path(path_type=Path))
@click.option(
    "--connect", "addresses", multiple=True, metavar="HOST:PORT", help="Any node of the running cluster. The others are found through it."
)
@click.option(
    "--last-s", "--last", type=click.FloatRange(0, min_open=True), metavar="SECONDS", help="How many seconds to save.  [default: 30]"
)
@click.option("--since", type=_TimeOfDayParam(), help="Begin at this time, such as 14:03:10 or 2025-03-01T14:03:10.")
@click.option("--until", type=_TimeOfDayParam(), help="End at this time.  [default: now, or the end of the recordings]")
@click.option(
    "--hide-values", is_flag=True, help="Write a web page, FILE.html, in which every value is replaced by a placeholder such as text7."
)
@click.option("--force", is_flag=True, help="Replace FILE if it exists.")
@secret_option
def save(
    sources: tuple[Path, ...],
    target: Path,
    addresses: tuple[str, ...],
    last_s: float | None,
    since: float | None,
    until: float | None,
    hide_values: bool,
    force: bool,
    secret: bytes | None,
) -> None:
    """Save the last seconds of all servers' recordings.

    The result is an incident file, FILE.run, or a web page, FILE.html.

    With --connect, the command fetches the recording from each running server. A server that was killed can't answer, so pass its store,
    data directory or recording directory as a SOURCE. A SOURCE may also be an earlier .run file, which is merged with the other sources.

    The file contains every row that the servers received and stored, so it is readable only by you. A page written with --hide-values hides
    all values in these rows, but can't explain why a row exists.
    """
    from bloompy.inspection.incidents.recording_merge import (  # Slow imports are deferred, so that --help is fast.
        merge_incidents,
        recordings_at,
        with_recordings,
    )
    from bloompy.runtime.recording.incident import Incident

    _check_target(target, hide_values, force or target in sources)
    if not sources and not addresses:
        raise click.UsageError(_NO_SOURCE_MESSAGE)
    earlier = [Incident.read(source) for source in sources if source.suffix == ".run"]
    recordings = [recording for source in sources if source.suffix != ".run" for recording in recordings_at(source)]
    if earlier and (last_s, since, until) == (None, None, None):
        # When we add to earlier incidents, the time window defaults to the time that they cover.
        start = min(saved.since for saved in earlier)
        end = max(saved.until for saved in earlier)
    else:
        default_end = time.time() if addresses or not recordings else _end_of(recordings)
        start, end = _time_window(last_s, since, until, default_end)
    live = _fetch_from_cluster(addresses, secret, start, end, alone=not sources) if addresses else Incident([], since=start, until=end)
    combined = with_recordings(merge_incidents([live, *earlier]), recordings)
    _check_not_empty(combined, recordings)
    _write(combined, target, hide_values)
    _report(combined, target, recordings)


def _check_target(target: Path, hide_values: bool, may_replace: bool) -> None:
    """Raise UsageError if the output file has the wrong suffix, must not be replaced, or is in a missing directory."""
    if hide_values and target.suffix != ".html":
        raise click.UsageError(f"--hide-values writes a page: name it {target.stem}.html")
    if target.suffix not in (".run", ".html"):
        raise click.UsageError(f"the last argument is the file to write, and {target} does not end in .run or .html")
    if target.exists() and not may_replace:
        raise click.UsageError(f"{target} exists: choose another name, or add --force")
    if not target.parent.is_dir():
        raise click.UsageError(f"there is no directory {target.parent}")


def _time_window(last_s: float | None, since: float | None, until: float | None, now: float) -> tuple[float, float]:
    """Return the window (start, end) that the options describe. Without --until, the window ends at `now`."""
    if since is not None and last_s is not None:
        raise click.UsageError("give --since or --last, not both")
    if last_s is not None and math.isnan(last_s):
        raise click.UsageError("--last is not a number: write --last 30")
    until = now if until is None else until
    if since is not None and since >= until:
        raise click.UsageError(f"--since {_format_time(since)} is not before the end, {_format_time(until)}")
    start = until - (last_s or LAST_S) if since is None else since
    return start, until


def _end_of(recordings: Sequence[RecordingReader]) -> float:
    """Return the last time in the recordings, clamped between the epoch and one day from now."""
    from bloompy.inspection.incidents.recording_merge import times_of

    return min(max(times_of(recordings)[1], 0.0), time.time() + 86_400)


def _fetch_from_cluster(addresses: Sequence[str], secret: bytes | None, since: float, until: float, alone: bool) -> Incident:
    """Fetch a time window from the running servers. If they are the only source (`alone`), fail when none of them responds."""
    from bloompy.inspection.ui.cluster.poller import ClusterPoller, LiveClusterSource
    from bloompy.runtime.groups.addresses import members_of
    from bloompy.runtime.transports.addresses import split_address

    # Reject malformed addresses early.
    for address in addresses:
        for member in members_of(address):
            split_address(member)
    with closing(LiveClusterSource(ClusterPoller(addresses, secret))) as cluster:
        for address, why in cluster.silent():
            click.echo(printable(f"{address} does not answer{f': {why}' if why else '.'}"), err=True)
        if alone and not cluster.answers():
            raise click.ClickException(f"no server answers, so nothing was saved\n{_NAME_FILES_HINT}")
        return cluster.incident(since, until)


def _check_not_empty(combined: Incident, recordings: Sequence[RecordingReader]) -> None:
    """Raise ClickException, with possible reasons, if the incident has no recorded data."""
    from bloompy.inspection.incidents.recording_merge import times_of

    if not combined.windows:
        first, last = times_of(recordings)
        lines = [f"no server has a recording from {_format_time(combined.since)} to {_format_time(combined.until)}, so nothing was saved"]
        lines += [f"The recordings that you named go from {_format_time(first)} to {_format_time(last)}."] if first <= last else []
        lines += [printable(f"{combined.name_of(address)}: {why}") for address, why in combined.missing.items()]
        lines += _how_to_record(combined) or ([] if recordings else [_NAME_FILES_HINT])
        raise click.ClickException("\n".join(lines))


def _write(combined: Incident, target: Path, hide_values: bool) -> None:
    """Write the incident as a .run file or as an HTML page, depending on the suffix of `target`."""
    try:
        if target.suffix == ".run":
            combined.write(target)
        else:
            from bloompy.inspection.ui.incident.site import incident_page

            incident_page(combined, target, title=target.stem, hide_values=hide_values)
    except OSError as error:
        raise click.ClickException(f"cannot write {target}: {error.strerror}") from None


def _report(combined: Incident, target: Path, recordings: Sequence[RecordingReader]) -> None:
    """Print what was saved, which recordings are missing, and how to open the file."""
    from bloompy.inspection.incidents.node_windows import names_of

    names = names_of(combined)
    file = shell_quoted(str(target))
    servers = sorted({names[window.header.address] for window in combined.windows})
    ticks = counted(sum(len(window.ticks) for window in combined.windows), "tick")
    click.echo(
        printable(f"{target}: {ticks} of {', '.join(servers)}, from {_format_time(combined.since)} to {_format_time(combined.until)}")
    )
    lives = {window.header.life for window in combined.windows}
    for recording in recordings:
        if lives.isdisjoint(recorded_file.header.life for recorded_file in recording.files()):
            click.echo(f"{recording.directory} has nothing of that time.", err=True)
    for address, why in combined.missing.items():
        name = f"{names[address]} ({address})" if address in names else address
        click.echo(printable(f"The recording of {name} is missing{f': {why}' if why else ''}."), err=True)
    if _may_have_files(combined) and target.suffix == ".run":
        click.echo(f"To add it, name that server's store or directory: bloompy incident save {file} DIRECTORY {file}", err=True)
        click.echo(f"Or ask it when it runs again: bloompy incident save --connect HOST:PORT {file} {file}", err=True)
    for line in _how_to_record(combined):
        click.echo(line, err=True)
    click.echo(f"Open it: bloompy ui {file}" if target.suffix == ".run" else "Open it in a browser.")


def _may_have_files(combined: Incident) -> bool:
    """Return whether any server that is missing from the incident may still have a recording on its disk.

    That is possible unless the server reported that it does not record.
    """
    from bloompy.runtime.recording.incident import NOT_RECORDING

    return not all(why.startswith(NOT_RECORDING) for why in combined.missing.values())


def _how_to_record(combined: Incident) -> list[str]:
    """Return a hint on enabling the recording, if any server reported that it does not record."""
    from bloompy.runtime.recording.incident import NOT_RECORDING

    hint = "A server records after a restart without `--set record=0`, if it can write its directory."
    return [hint] if any(why.startswith(NOT_RECORDING) for why in combined.missing.values()) else []


def _format_time(seconds: float) -> str:
    """Format a timestamp as local time. Include the date unless it is today."""
    moment = datetime.fromtimestamp(min(max(seconds, 0.0), 2**35))
    return moment.strftime("%H:%M:%S" if moment.date() == date.today() else "%Y-%m-%dT%H:%M:%S")

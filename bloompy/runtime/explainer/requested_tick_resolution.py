"""Finds the recorded tick that a user selects with the argument `at`. If the recording does not have that tick, the error says why."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import datetime
from itertools import dropwhile
from typing import NamedTuple, cast

from bloompy.errors import UsageError
from bloompy.runtime.explainer.tick_index import TickIndex
from bloompy.runtime.recording.event_tuple_format import ENDED, TAG
from bloompy.runtime.recording.reader import RecordingFile, RecordingReader

_FIRST_TIMESTAMP = 10**9
"""A whole number below this is a tick number, and a larger one is a time since 1970.

This is unambiguous, because no node runs that many ticks.
"""
_LOST_NOTES_S = 1.0
"""A killed node loses the end of its recording.

So we treat a time as part of a run if it is at most this many seconds after the run's last record.
"""


class RecordingSegment(NamedTuple):
    """Consecutive files from one run of a node. Either all of them contain rows, or all of them contain only the times of ticks.

    Attributes:
        after_gap: whether the previous segment is from the same run and has only times.
    """

    files: list[RecordingFile]
    after_gap: bool

    @property
    def left_out(self) -> str:
        """The reason why the segment has no rows, or "" if it has rows."""
        return self.files[0].header.left_out

    @property
    def since(self) -> float:
        """The time of day at which the segment begins."""
        return min(file.since for file in self.files)

    @property
    def until(self) -> float:
        """The time of day at which the segment ends."""
        return max(file.until for file in self.files)

    @property
    def error(self) -> str | None:
        """The error that stopped the node at the end of the segment. It is "" for an orderly stop, and None if no stop is recorded."""
        last_file = next(file for file in reversed(self.files) if file.notes)
        for note in last_file.content(last_file.notes[-1]) or ():
            if note[TAG] == ENDED:
                _time, error = note[1:3]
                return cast(str, error)
        return None

    @property
    def ticks(self) -> range:
        """The numbers of the ticks in the segment."""
        last = max(file.notes[-1].step for file in self.files if file.notes)
        return range(self.files[0].header.step + 1, last + 1)


def segments_of(reader: RecordingReader) -> list[RecordingSegment]:
    """Return the segments of a recording, oldest first.

    Segments without ticks are left out. Each segment with rows begins with a complete checkpoint.
    """
    segments: list[RecordingSegment] = []
    for stretch in reader.stretches():
        files = list(dropwhile(lambda file: not (file.complete or file.header.left_out), stretch))
        if any(file.notes and file.notes[-1].step > file.header.step for file in files):
            after_gap = bool(segments and segments[-1].left_out and _is_same_run(segments[-1].files, files))
            segments.append(RecordingSegment(files, after_gap))
    return segments


def find_tick(segments: list[RecordingSegment], at: str, index_of: Callable[[RecordingSegment], TickIndex]) -> tuple[RecordingSegment, int]:
    """Return the segment and the number of the tick that `at` selects.

    Args:
        segments: all segments of the recording.
        at: one of these forms:
            "" for the last tick;
            a tick number in the node's last run;
            seconds since 1970;
            a negative number, such as "-5", for seconds before the end of the recording;
            a time of day, such as "14:03:10", on the day when the recording ends or on the day before;
            a date with a time, in ISO format.
        index_of: returns the index of a segment.

    Raises:
        UsageError: `at` has none of these forms, or the recording has no rows for that moment.
    """
    if not segments:
        raise UsageError("the recording has no tick", hint="a node keeps only its last minutes; ask again after its next tick")
    if not at:
        return _require_rows(segments[-1]), segments[-1].ticks[-1]
    if at.isdecimal() and len(at) < len(str(_FIRST_TIMESTAMP)):
        return _require_rows(_segment_with_tick(segments, int(at))), int(at)
    time = _parse_time(at, segments[-1].until)
    segment = _require_rows(_segment_at_time(segments, time))
    # The time may lie between the start of the segment and its first tick.
    return segment, max(segment.ticks[0], index_of(segment).step_at(time))


def _is_same_run(files: list[RecordingFile], other_files: list[RecordingFile]) -> bool:
    """Return whether the files of two segments were written without a restart of the node between them."""
    return files[0].header.life == other_files[0].header.life


def _segment_with_tick(segments: list[RecordingSegment], tick: int) -> RecordingSegment:
    """Return the segment that contains this tick of the node's last run.

    Tick numbers start again in each run, so earlier runs are ignored.
    """
    last_run = [segment for segment in segments if _is_same_run(segment.files, segments[-1].files)]
    for segment in last_run:
        if tick in segment.ticks:
            return segment
    hint = f"it has ticks {last_run[0].ticks[0]} to {last_run[-1].ticks[-1]} of the node's last life"
    raise UsageError(f"the recording has no tick {tick}", hint=hint)


def _segment_at_time(segments: list[RecordingSegment], time: float) -> RecordingSegment:
    """Return the last segment that began at or before a time of day.

    Raise UsageError if the time is before the recording or between two runs.
    """
    segment = next((candidate for candidate in reversed(segments) if candidate.since <= time), None)
    if segment is None:
        raise UsageError(f"{format_time_of_day(time)} is older than the recording, which begins at {format_time_of_day(segments[0].since)}")
    if segment is not segments[-1] and time > segment.until + _LOST_NOTES_S:
        following = segments[segments.index(segment) + 1]
        if not _is_same_run(following.files, segment.files):
            raise UsageError(
                f"the node recorded nothing from {format_time_of_day(segment.until)} "
                f"until it started again at {format_time_of_day(following.since)}"
            )
    return segment


def _require_rows(segment: RecordingSegment) -> RecordingSegment:
    """Return the segment, or raise UsageError if it has only times."""
    if segment.left_out:
        raise UsageError(
            f"the node did not record its rows from {format_time_of_day(segment.since)} "
            f"to {format_time_of_day(segment.until)}: {segment.left_out}"
        )
    return segment


def _parse_time(text: str, end: float) -> float:
    """Convert a time in one of the forms of `find_tick` to seconds since 1970. `end` is the time at which the recording ends."""
    try:
        if ":" not in text:
            time = float(text) + (end if text.startswith("-") else 0.0)
        elif "-" in text[:5]:  # it begins with a date
            time = datetime.fromisoformat(text).timestamp()
        else:
            # The ISO format needs two digits for the hour.
            padded = text.zfill(len(text) + 1) if text[1] == ":" else text
            time = datetime.fromisoformat(f"{datetime.fromtimestamp(end).date()} {padded}").timestamp()
            # A time more than 12 hours after the end of the recording means the day before.
            if time > end + 43_200:
                time -= 86_400
        format_time_of_day(time)  # raises an error for a time that is out of range
    except ValueError, OverflowError, OSError, IndexError:
        time = math.nan
    if math.isnan(time):
        hint = "write a tick such as 1200, a time such as 14:03:10.5, or seconds before the end such as -5"
        raise UsageError(f"{text!r:.80} is neither a tick nor a time", hint=hint)
    return time


def format_time_of_day(time: float) -> str:
    """Format a time to the millisecond, in this machine's time zone. The date is included unless it is today."""
    when = datetime.fromtimestamp(time)
    return when.strftime("%H:%M:%S.%f" if when.date() == datetime.now().date() else "%Y-%m-%d %H:%M:%S.%f")[:-3]

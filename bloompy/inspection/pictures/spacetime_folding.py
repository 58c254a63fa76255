"""Makes a run fit on a screen, and says what that leaves out.

There are four steps. We drop the changes of only a time stamp. We join the lines of one step, such as a broadcast
(`spacetime_joining.py`). We fold rounds that repeat what the picture has already shown. If the run is still too long, we keep its most
important lines (`event_selection.py`). A line that stands for others counts their losses, and names the tables that they change.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from itertools import groupby
from typing import NamedTuple

from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.markup.row_format import RowChange
from bloompy.base.markup.value_format import one_line
from bloompy.inspection.pictures.event_selection import focal_moment, important_groups
from bloompy.inspection.pictures.spacetime_joining import joined_lines
from bloompy.inspection.pictures.spacetime_model import DiagramModel, DiagramMoment, MessageArrow
from bloompy.inspection.pictures.spacetime_row_assignment import DiagramLine, numbered, single_lines
from bloompy.inspection.pictures.time_stamps import TimeStamps
from bloompy.runtime.recording.trace_events import shown

_SHORTEST_FOLD_LINES = 3
_LISTED_NAMES = 4
_PAUSE_SHARE = 0.2
"""A pause gets a line of its own if it takes this share of the run. The times in the margin show the shorter ones."""


class FoldedRun(NamedTuple):
    """The lines of a picture, and a footnote that says what they leave out. The footnote is "" if nothing is missing."""

    lines: list[DiagramLine]
    footnote: str


def folded_run(story: DiagramModel, limit: int, focus: int | None = None, selected: Collection[int] = (), fold: bool = True) -> FoldedRun:
    """Return the lines for a picture of a run. `SpaceTime` explains the arguments."""
    stamps = TimeStamps(story.programs.values())
    busy = [moment for moment in story.moments if not moment.idle or moment.role is not None or moment is story.moments[-1]]
    lines = single_lines(story, busy)
    all_lines = len(lines)
    omissions = []
    if fold:
        if refreshed := _drop_refreshes(story, lines, stamps):
            omissions.append(f"{counted(len(refreshed), 'change')} of only a time stamp ({_listed(refreshed)})")
        focal = focal_moment(story, focus) if focus is not None else None
        lines = [line for line in lines if not _is_empty(line) or line.moment is focal] or lines[-1:]
        contents = {arrow: _content(story, arrow, stamps) for arrow in story.arrows}
        lines = joined_lines(story, lines, contents)
        lines = list(_with_folds(lines, _repeats(lines, contents, focal)))
    groups = [[part.moment for part in line.parts if part.moment is not None] for line in lines]
    kept = important_groups(story, groups, limit, focus, selected)
    shortened = list(_with_gaps(lines, kept))
    if folds := {line for line in lines if line.hidden}.intersection(shortened):
        omissions.append(f"{counted(_count_events(folds), 'event')} in repeated rounds")
    if gaps := set(shortened) - set(lines):
        omissions.append(f"{counted(_count_events(gaps), 'event')} for lack of room")
    options = "fold=False" + (f", limit={all_lines}" if all_lines > limit else "")
    if story.omits_noise:
        omissions.append("what the classes declare as noise")
        options += ", without=()"
    call = f"SpaceTime(counterexample.trace(), {options})" if story.counts_steps else f"sim.picture({options})"
    footnote = f"Left out: {'; '.join(omissions)}. To see all: {call}" if omissions else ""
    run_s = busy[-1].time - busy[0].time if busy and fold else 0.0
    return FoldedRun(numbered(shortened, _PAUSE_SHARE * run_s), footnote)


def _is_empty(line: DiagramLine) -> bool:
    moment = line.moment
    return moment is not None and moment.kind == "tick" and not (line.arrow or line.changes or moment.sends or moment.role)


# -- time stamps


def _drop_refreshes(story: DiagramModel, lines: list[DiagramLine], stamps: TimeStamps) -> list[str]:
    """Remove the changes of only a time stamp from the lines, and return the table of each.

    A deadline may be the cause of a failure. So a failed run keeps the last such change of each table at each node.
    """
    dropped = []
    has_failed = bool(story.failures)
    last_lines: dict[tuple[str, str], DiagramLine] = {}
    for line in reversed(lines):
        if line.moment is None:
            continue
        kept = []
        for change in line.changes:
            is_last = last_lines.setdefault((line.moment.node, change.collection), line) is line
            if _is_refresh(change, line.moment.time, stamps) and not (has_failed and is_last):
                dropped.append(change.collection)
            else:
                kept.append(change)
        line.changes = kept
    return dropped


def _is_refresh(change: RowChange, now_s: float, stamps: TimeStamps) -> bool:
    """Return whether a change only renews time stamps.

    Protocols use 0 and infinity for "never", and end a lease by moving its deadline back to the present. Those are real changes.
    """
    if change.old is None or change.new is None:
        return False
    return all(
        all(stamps.holds(change.collection, change.columns[i], row[i]) and 0 < row[i] < math.inf for row in (change.old, change.new))
        and change.new[i] > min(change.old[i], now_s)
        for i in change.changed_indexes
    )


def _content(story: DiagramModel, arrow: MessageArrow, stamps: TimeStamps) -> str:
    """Return a text that is equal for messages that differ only in their sender, their receiver and their time stamps."""
    cells = [f"{arrow.is_duplicate} {arrow.was_held}"]
    for channel, rows in arrow.rows.items():
        columns = dict(enumerate(story.columns(arrow, channel)))
        address = story.address_column(arrow, channel)
        for row in rows:
            cells.append(channel)
            for i, value in enumerate(row):
                if i == address or stamps.holds(channel, columns.get(i, ""), value):
                    cells.append("")
                else:
                    cells.append("sender" if isinstance(value, str) and value == arrow.source else shown(value))
    return "\n".join(cells)


# -- repeated rounds


def _repeats(lines: list[DiagramLine], contents: dict[MessageArrow, str], focal: DiagramMoment | None) -> set[DiagramLine]:
    """Return the lines that tell nothing new since the latest fault or call.

    A message is old news if the previous one of its channels on its link had the same content and fate. So each first loss is drawn, and so
    is the first arrival after it. A change is old news if its node has made it before, as with a flag that each heartbeat sets again.
    """
    repeats = set()
    previous: dict[tuple[str, ...], tuple[str, str]] = {}
    known_changes: set[tuple[str, str, str]] = set()
    for line in lines:
        if not line.is_routine:
            previous.clear()
            known_changes.clear()
            continue
        changes = {(node, change.collection, shown((change.old, change.new))) for node, change in line.node_changes}
        is_new = not changes <= known_changes or any(moment.role is not None or moment is focal for moment in line.moments)
        known_changes |= changes
        for arrow in line.arrows:
            link = (arrow.source, arrow.target, *arrow.rows)
            outcome = (contents[arrow], "arrived" if arrow.fate == "under way" else arrow.fate)
            is_new |= previous.get(link) != outcome or arrow.is_duplicate or arrow.was_held
            previous[link] = outcome
        if not is_new:
            repeats.add(line)
    # The picture also needs the sender of each new message, and the last step before a failure.
    needed = {arrow.begin for line in lines if line not in repeats for arrow in line.arrows}
    needed |= {line.moment.before for line in lines if line.failed and line.moment is not None}
    return {line for line in repeats if needed.isdisjoint(line.moments)}


def _with_folds(lines: list[DiagramLine], repeats: set[DiagramLine]) -> Iterator[DiagramLine]:
    """Yield the lines, with one line in place of each stretch of repeats."""
    for is_repeat, group in groupby(lines, repeats.__contains__):
        stretch = list(group)
        start, end = _longest_cycle(stretch) if is_repeat else (0, 0)
        if end - start >= _SHORTEST_FOLD_LINES:
            stretch[start:end] = [_fold(stretch[start:end])]
        yield from stretch


def _longest_cycle(lines: list[DiagramLine]) -> tuple[int, int]:
    """Return the bounds of the longest slice that leaves all tables as it found them. Only such a slice may fold."""
    toggled_rows: frozenset[tuple[str, str, str]] = frozenset()
    first_seen = {toggled_rows: 0}
    cycles = []
    for end, line in enumerate(lines, 1):
        for node, change in line.node_changes:
            toggled_rows ^= {(node, change.collection, shown(row)) for row in (change.old, change.new) if row is not None}
        cycles.append((first_seen.setdefault(toggled_rows, end), end))
    return max(cycles, key=lambda bounds: bounds[1] - bounds[0])


def _fold(lines: list[DiagramLine]) -> DiagramLine:
    fold = DiagramLine(hidden=lines)
    counts = Counter(channel.rpartition(".")[2] for arrow in fold.arrows for channel in arrow.rows)
    until = f" until {time_text(max(moment.time for moment in fold.moments))}" if fold.moments else ""
    phrases = [_listed(f"{count:,}×{channel}" for channel, count in counts.items()), _losses(fold)]
    if tables := _listed(change.collection for _, change in fold.node_changes):
        phrases.append(f"changes of {tables} that cancel out")
    fold.summary = f"… repeats{until}: {'; '.join(filter(None, phrases))}".removesuffix(": ")
    return fold


# -- runs that are still too long


def _with_gaps(lines: list[DiagramLine], kept: Collection[int]) -> Iterator[DiagramLine]:
    """Yield the lines whose indexes are in `kept`, and a gap for each stretch of two or more others."""
    for is_kept, indexes in groupby(range(len(lines)), kept.__contains__):
        stretch = [lines[index] for index in indexes]
        if is_kept or len(stretch) == 1:
            yield from stretch
            continue
        gap = DiagramLine(hidden=stretch)
        crashed = _listed(moment.node for moment in gap.moments if moment.kind == "crash")
        tables = _listed(change.collection for _, change in gap.node_changes)
        phrases = [crashed and f"crashes of {crashed}", _losses(gap), tables and f"changes of {tables}"]
        gap.summary = f"… {counted(_count_events([gap]), 'event')} left out: {'; '.join(filter(None, phrases))}".removesuffix(": ")
        yield gap


def _count_events(lines: Iterable[DiagramLine]) -> int:
    return sum(len(line.parts) for line in lines)


def _losses(line: DiagramLine) -> str:
    receivers = [arrow.target for arrow in line.arrows if arrow.has_failed]
    return f"{len(receivers):,} lost on the way to {_listed(receivers)}" if receivers else ""


def _listed(names: Iterable[str]) -> str:
    """Return the first few distinct names, and the number of the others."""
    distinct = [one_line(name) for name in dict.fromkeys(names)]
    others = len(distinct) - _LISTED_NAMES
    return ", ".join(distinct[:_LISTED_NAMES]) + (f" and {others} more" if others > 0 else "")

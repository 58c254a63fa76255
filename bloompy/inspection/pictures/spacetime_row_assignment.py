"""Arranges the moments of a space-time diagram in rows, from top to bottom. The code calls each row of the diagram a *line*.

A moment is one thing that happens at one node, such as a tick or a crash. A line begins with at most one moment and one arrow.
For a picture, `spacetime_folding.py` then joins and hides some lines.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise

from attrs import Factory, define

from bloompy.base.human_readable_text import StepNumber, counted, time_text
from bloompy.base.markup.row_format import RowChange
from bloompy.inspection.pictures.event_selection import OmittedMoments
from bloompy.inspection.pictures.spacetime_model import DiagramModel, DiagramMoment, MessageArrow

UNDER_WAY_SHOWN = 12
"""Some messages may still be in flight when the run ends. At most this many of them are drawn."""

_LONG_FACTOR = 20.0
_LONG_S = 0.05


@define(eq=False)
class DiagramLine:
    """One horizontal line of a diagram.

    Attributes:
        moment: the moment in this line. None for a gap, a pause, or a message that is still in flight when the run ends.
        arrow: the message that ends in this line.
        gap: the moments that are omitted here.
        last: whether this is the last line of its moment. A moment has a line for each arriving message, and its mark is drawn in the last
            of these lines.
        time: the time to show in the margin, or "" if the line above has the same time.
        pause_s: the duration of a long pause. A line with a pause has no other content.
        index: the position of the line in the diagram.
        changes: the changes of the moment that this line shows.
        joined: later lines that are drawn within this one, such as the other messages of a broadcast.
        hidden: the lines that this one stands for, which are not drawn. `summary` describes them.
    """

    moment: DiagramMoment | None = None
    arrow: MessageArrow | None = None
    gap: OmittedMoments | None = None
    last: bool = True
    time: str = ""
    pause_s: float = 0.0
    index: int = 0
    changes: list[RowChange] = Factory(list)
    joined: list[DiagramLine] = Factory(list)
    hidden: list[DiagramLine] = Factory(list)
    summary: str = ""

    @property
    def parts(self) -> list[DiagramLine]:
        """The original lines that this one draws or hides."""
        return [part for line in self.hidden for part in line.parts] or [self, *self.joined]

    @property
    def arrows(self) -> list[MessageArrow]:
        """The messages of all parts."""
        return [part.arrow for part in self.parts if part.arrow is not None]

    @property
    def moments(self) -> list[DiagramMoment]:
        """The moments that end in this line."""
        return [part.moment for part in self.parts if part.moment is not None and part.last]

    @property
    def node_changes(self) -> list[tuple[str, RowChange]]:
        """The changes of all parts, each with its node."""
        return [(part.moment.node, change) for part in self.parts if part.moment is not None for change in part.changes]

    def moments_at(self, node: str) -> list[DiagramMoment]:
        """Return the moments of one node that end in this line."""
        return [moment for moment in self.moments if moment.node == node]

    @property
    def is_routine(self) -> bool:
        """Whether this line has only ticks and messages, and no start, fault or call."""
        return self.moment is None or self.moment.kind in ("tick", "arrival", "send", "lost")

    @property
    def failed(self) -> bool:
        """Whether this line shows a failure."""
        return self.moment is not None and self.moment.kind == "failure"

    @property
    def note(self) -> str:
        """The text to the right of this line."""
        if self.gap is not None:
            return f"… {counted(self.gap.count, 'event')} left out"
        if self.moment is None or not self.last:
            return f"… {time_text(self.pause_s)} later" if self.pause_s else ""
        return f"✗ {self.moment.note}" if self.failed else self.moment.note


def lines_of(story: DiagramModel, chosen: list[DiagramMoment | OmittedMoments]) -> list[DiagramLine]:
    """Return the lines for the chosen moments, with their times and pauses."""
    return numbered(single_lines(story, chosen))


def single_lines(story: DiagramModel, chosen: Sequence[DiagramMoment | OmittedMoments]) -> list[DiagramLine]:
    """Return the lines for the chosen moments.

    A moment gets one line for each message that arrives at it, and always at least one line. A stretch of omitted moments gets a single
    line.
    """
    lines: list[DiagramLine] = []
    for item in chosen:
        if isinstance(item, OmittedMoments):
            lines.append(DiagramLine(gap=item))
            continue
        lines += [DiagramLine(item, arrow, last=False) for arrow in item.arrivals] or [DiagramLine(item)]
        lines[-1].last = True
        lines[-1].changes = item.changes
    shown = {line.moment.index for line in lines if line.moment is not None}
    in_flight = [arrow for arrow in story.arrows if arrow.end is None and arrow.begin is not None and arrow.begin.index in shown]
    # Messages in flight are added at the bottom, but a final failure stays the last line.
    last = len(lines) - 1 if lines and lines[-1].failed else len(lines)
    lines[last:last] = [DiagramLine(arrow=arrow) for arrow in in_flight[:UNDER_WAY_SHOWN]]
    return lines


def numbered(lines: list[DiagramLine], shortest_pause_s: float = 0.0) -> list[DiagramLine]:
    """Return the lines with their times, pauses and indexes."""
    lines = _with_times(lines, shortest_pause_s)
    for index, line in enumerate(lines):
        line.index = index
    return lines


def long_s(times: Sequence[float]) -> float:
    """Return how many seconds without events count as a pause. The threshold is a multiple of the median interval between `times`."""
    if times and isinstance(times[0], StepNumber):
        return math.inf  # No time passes between steps.
    steps = sorted(after - before for before, after in pairwise(times) if after > before)
    return max(_LONG_S, _LONG_FACTOR * steps[len(steps) // 2]) if steps else 0.0


def _with_times(lines: list[DiagramLine], shortest_pause_s: float) -> list[DiagramLine]:
    """Set the time in the margin of each line, and return the lines with an extra line for each long pause."""
    pause_threshold_s = max(long_s(sorted(moment.time for line in lines for moment in line.moments)), shortest_pause_s)
    shown = ""
    last_time = math.inf
    before = None
    with_pauses = []
    for line in lines:
        # A broadcast loses a message before the others arrive. The time in the margin is that of the first mark.
        moment = next((part.moment for part in (line, *line.joined) if part.moment is not None and part.moment.node), line.moment)
        if moment is not None and before is not None and moment.time - before > pause_threshold_s:
            with_pauses.append(DiagramLine(pause_s=moment.time - before))
        if moment is not None:
            time = _margin(moment.time, last_time, shown)
            last_time = moment.time
            line.time = time if time != shown else ""
            shown = time
        before = moment.time if moment is not None else None
        with_pauses.append(line)
    return with_pauses


def _margin(time: float, before: float, shown: str) -> str:
    """Return the text for `time` in the margin. `before` is the previous time, and `shown` is the previous text.

    On fast links, two times can fall into the same millisecond, and would get the same text. We then show tenths of a millisecond, provided
    that this needs no rounding.
    """
    text = time_text(time)
    exact = round(time, 4)
    if text != time_text(before):
        return text
    return f"{exact:g} s" if time != before and exact == round(time, 6) else shown

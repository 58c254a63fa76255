"""Space-time diagrams of runs. Time runs from top to bottom.

Each node has a vertical line, with a numbered mark for each tick. Each message is an arrow, which ends in a cross if the message was lost.
Periods without events take up no space. The diagram of a long run shows only the events that matter, and says that it omits others.
A picture also folds broadcasts and repeated rounds, and shows the role of each node.

Leslie Lamport introduced these diagrams in "Time, clocks, and the ordering of events in a distributed system" (CACM 1978).
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable, Mapping
from html import escape
from typing import TYPE_CHECKING

from bloompy.base.display_names import DisplayNames
from bloompy.base.human_readable_text import counted
from bloompy.base.markup import html_markup
from bloompy.base.markup.size_limit import PICTURE_CHARACTERS
from bloompy.base.markup.value_format import one_line
from bloompy.base.plain_text import fitted_to_stdout, has_unicode
from bloompy.inspection.pictures.event_selection import choose
from bloompy.inspection.pictures.spacetime_folding import folded_run
from bloompy.inspection.pictures.spacetime_layout import WIDTH
from bloompy.inspection.pictures.spacetime_model import DiagramModel, build_model
from bloompy.inspection.pictures.spacetime_row_assignment import lines_of
from bloompy.inspection.pictures.spacetime_svg import draw
from bloompy.inspection.pictures.spacetime_text import TextDiagram

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Program
    from bloompy.runtime.recording.trace_events import Event, Partition

SHOWN_MOMENTS = 120
"""How many lines (ticks, broadcasts, crashes and so on) a picture shows by default."""

SHOWN_LINES = 60
"""How many moments a text diagram shows by default."""


class SpaceTime:
    """The space-time diagram of a run. Print it, or display it in a notebook.

    Args:
        events: the trace of a simulation, or some of its events.
        limit: how many events to show at most. By default, 120 in pictures and 60 in text. Events that share a line count as one.
        focus: the number of the event to explain. If the run is too long, the diagram keeps the causes of this event.
            By default, the focus is the first failure, or else the last event.
        without: the channels and tables whose rows are left out.
        failure: the error that ended the run, if the trace does not have it.
        programs: the compiled program of each node, by address. By default, the programs come from the trace.
        partitions: the partitions to shade. By default, they come from the trace.
        width: the width of the picture in pixels. The default of 760 fits into a notebook. A picture of many nodes is wider.
        selected: the numbers of the events to show of a long run, besides its faults.
        fold: whether the picture draws a broadcast as one line, folds repeated rounds, and leaves out changes of only a time stamp.
            The text never folds.
        role: what the picture shows on each node's line: a column such as `"state.term"`, or a collection. By default, it looks for common
            names such as `role`, `leading` and `leader`. `""` shows nothing.
        earlier: the events of the trace before `events`. They are not drawn, but tell the roles with which the nodes begin.
        noise: the names of noisy collections, by node. Such tables are left out, and such messages appear only if something in the
            picture causes them, or results from them. `sim.picture` passes what the classes declare in `__noise__`.

    Raises:
        UsageError: no node has the column or collection that `role` names, or the name is ambiguous.
    """

    def __init__(
        self,
        events: Iterable[Event],
        *,
        limit: int | None = None,
        focus: int | None = None,
        without: Iterable[str] = (),
        failure: str | None = None,
        programs: Mapping[str, Program] | None = None,
        partitions: Iterable[Partition] | None = None,
        width: float = WIDTH,
        selected: Iterable[int] = (),
        fold: bool = True,
        role: str | None = None,
        earlier: Iterable[Event] = (),
        noise: Mapping[str, Collection[str]] | None = None,
    ) -> None:
        node_programs = programs if programs is not None else getattr(events, "programs", None)
        cuts = partitions if partitions is not None else getattr(events, "partitions", ())
        self._names: DisplayNames = getattr(events, "names", None) or DisplayNames()
        with self._names.in_use():
            self.story: DiagramModel = build_model(events, node_programs, without, failure, cuts, role=role, earlier=earlier, noise=noise)
        self._fold = fold
        self._limit = limit
        self._focus = focus
        self._width = width
        self._selected = frozenset(selected)

    def svg(self) -> str:
        """Return the diagram as an SVG document. You can also put it into HTML."""
        with self._names.in_use():
            lines, footnote = folded_run(self.story, self._limit or SHOWN_MOMENTS, self._focus, self._selected, self._fold)
            return draw(self.story, lines, self._width, footnote)

    def page(self, caption: str = "Space-time diagram") -> str:
        """Return the diagram as a complete HTML page."""
        return page(caption, self.svg(), self.summary())

    @fitted_to_stdout
    def text(self, width: int = 110, *, ascii: bool = False, note_lines: int | None = 6) -> str:
        """Return the diagram as text for a terminal.

        Args:
            width: how many columns the text can have.
            ascii: use only ASCII characters. The diagram always does so if standard output has no Unicode.
            note_lines: how many lines the changed rows of one tick may take. With None, all rows and messages wrap, and none is cut.
        """
        lines = lines_of(self.story, choose(self.story, self._limit or SHOWN_LINES, self._focus, self._selected))
        with self._names.in_use():
            return TextDiagram(self.story, lines, width, ascii or not has_unicode(sys.stdout), note_lines).text()

    def summary(self) -> str:
        """Return how many nodes, ticks and messages the run has, as one line of text."""
        ticks = sum(moment.kind == "tick" for moment in self.story.moments)
        lost = sum(arrow.fate == "lost" for arrow in self.story.arrows)
        messages = f"{counted(len(self.story.arrows), 'message')}{f', {lost:,} of them lost' if lost else ''}"
        return f"{counted(len(self.story.lanes), 'node')}, {counted(ticks, 'tick')}, {messages}"

    def __str__(self) -> str:
        return self.text()

    def __repr__(self) -> str:
        return f"<SpaceTime of {self.summary()}>"

    def _repr_html_(self) -> str:
        svg = self.svg()
        if len(svg) > PICTURE_CHARACTERS and self._limit is None:  # Whoever passes a limit has chosen the size.
            advice = f"To see it anyway: sim.picture(limit={SHOWN_MOMENTS})"
            return html_markup.framed(html_markup.quiet(f"The picture of {self.summary()} is too large for a notebook. {advice}"))
        return html_markup.scrollable(svg)


def spacetime_svg(events: Iterable[Event], **options: object) -> str:
    """Return the space-time diagram of a run as SVG. It takes the same options as `SpaceTime`."""
    return SpaceTime(events, **options).svg()  # type: ignore[arg-type]


def spacetime_html(events: Iterable[Event], **options: object) -> str:
    """Return the space-time diagram of a run as HTML, to put into a page. It takes the same options as `SpaceTime`."""
    return SpaceTime(events, **options)._repr_html_()  # type: ignore[arg-type]


def spacetime_text(events: Iterable[Event], width: int = 110, *, ascii: bool = False, **options: object) -> str:
    """Return the space-time diagram of a run as text. It takes the same options as `SpaceTime`."""
    return SpaceTime(events, **options).text(width, ascii=ascii)  # type: ignore[arg-type]


def page(caption: str, svg: str, below: str = "") -> str:
    """Put a picture into a complete HTML page, which needs no scripts and no other files."""
    shown = escape(one_line(caption))
    return (
        "<!doctype html>\n"
        f'<html lang="en"><head><meta charset="utf-8"><title>{shown}</title>'
        "<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">"
        "<style>:root{color-scheme:light dark}body{font:14px/1.4 system-ui,sans-serif;margin:1.5em}</style></head>"
        f'<body><h1>{shown}</h1><p>{escape(one_line(below))}</p><div style="overflow-x: auto">{svg}</div></body></html>\n'
    )

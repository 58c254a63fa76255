"""Builds the diagram of a run for the page: its moments, its arrows, and the changes of its tables.

A moment is one step of the diagram, such as a tick or a crash. The story is all the data that the page needs to draw a run.
`page_json_structs.py` defines the Structs for both.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import pairwise

from bloompy.engine.provenance.page_json import FactNumbering, cells
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.inspection.pictures.event_selection import OmittedMoments, choose
from bloompy.inspection.pictures.group_entries import LOG_LEADING
from bloompy.inspection.pictures.spacetime_model import DiagramModel, DiagramMoment, MessageArrow, build_model
from bloompy.inspection.pictures.spacetime_row_assignment import UNDER_WAY_SHOWN, long_s
from bloompy.inspection.pictures.tables import of_interest
from bloompy.inspection.ui.run.page_json_structs import Arrow, CollectionRow, Declaration, Leadership, Moment, RunHeadline, RunStory
from bloompy.inspection.ui.run.run_history import RunHistory
from bloompy.inspection.ui.run.table_changes import TableChangeTracker
from bloompy.inspection.ui.run.unsent_messages import with_unsent_messages
from bloompy.language.compiler.quoting.collection_comments import comment_of
from bloompy.language.ir.nodes import Program

MOMENTS = 120
"""How many moments the diagram shows."""

_ROWS = 4
"""The page gets at most this many rows of each frame."""


def build_story(
    past: RunHistory,
    numbered: FactNumbering,
    failure: str = "",
    focus: int | None = None,
    without: Sequence[str] = (),
    selected: Collection[int] = (),
) -> RunStory:
    """Return the story of a run, with its diagram.

    The caller adds the title, the headline, the facts, and the forks (variants of the run with other faults).

    Args:
        past: the history of the run.
        numbered: gives each row a number, which the page uses to ask why the row exists.
        failure: the text of the error that ended the run. It is used if the trace does not contain the error.
        focus: the number of the event to keep in view if moments must be omitted. By default it is the failure, or the end.
        without: the channels whose messages are left out.
        selected: the numbers of the events that the report of a failed test has selected.
    """
    events = with_unsent_messages(past.events, past.programs)
    model = build_model(events, past.programs, without, failure or None, past.partitions)
    return story_from_diagram(model, past, numbered, focus, selected)


def story_from_diagram(
    story: DiagramModel, past: RunHistory, numbered: FactNumbering, focus: int | None, selected: Collection[int] = ()
) -> RunStory:
    """Return the story of a run whose diagram model is already built. `build_story` explains the other arguments."""
    chosen = choose(story, MOMENTS, focus, selected)
    places = _places(chosen)
    moments = _moments(story, chosen, TableChangeTracker(past, numbered))
    ordinals = {event.frame: event.ordinal for event in past.events if event.kind == "send"}
    arrows = list(_arrows(story, places, moments))
    for arrow in arrows:
        arrow.ordinal = ordinals.get(arrow.frame, 0)
    long_pause_s = long_s([moment.time for moment in moments])
    for before, moment in pairwise(moments):
        if moment.time - before.time > long_pause_s:
            moment.pause_s = moment.time - before.time
    programs = {id(program): program for program in past.programs.values()}
    channels = {row.collection for arrow in arrows for row in arrow.rows}
    return RunStory(
        nodes=list(story.lanes),
        moments=moments,
        arrows=arrows,
        programs=[_declarations(program, channels) for program in programs.values()],
        program_by_node={node: list(programs).index(id(program)) for node, program in past.programs.items()},
        leaders=leadership_changes(past),
        title="",
        headline=RunHeadline(),
        wrong_facts=[],
        missing_rows=[],
        stale_notes={},
        facts={},
        rules={},
        undo_forks=[],
        forks=False,
    )


def _declarations(program: Program, channels: Collection[str]) -> dict[str, Declaration]:
    """Describe the tables, inputs and outputs of a program, and some of its channels."""
    passing = [other for other in program.collections if other.name in channels or other.kind in ("input", "output")]
    return {
        collection.name: Declaration(list(collection.schema.names), list(collection.schema.key_indexes), comment_of(collection))
        for collection in (*of_interest(program), *passing)
    }


def _places(chosen: Sequence[DiagramMoment | OmittedMoments]) -> dict[int, tuple[int, bool]]:
    """Map each moment's index in the diagram model to a pair: its position on the page, and whether it is omitted.

    An omitted moment has the position of the gap that replaces it.
    """
    places: dict[int, tuple[int, bool]] = {}
    for place, entry in enumerate(chosen):
        if isinstance(entry, OmittedMoments):
            places.update((index, (place, True)) for index in range(entry.first.index, entry.last.index + 1))
    places.update((entry.index, (place, False)) for place, entry in enumerate(chosen) if isinstance(entry, DiagramMoment))
    return places


def _moments(story: DiagramModel, chosen: Sequence[DiagramMoment | OmittedMoments], tracker: TableChangeTracker) -> list[Moment]:
    """Convert the chosen moments and gaps for the page.

    The page still needs the table changes of omitted moments, so they go into the `hidden_changes` of a later entry.
    """
    moments: list[Moment] = []
    next_index = 0
    for entry in chosen:
        until = entry.last.index + 1 if isinstance(entry, OmittedMoments) else entry.index
        for hidden in story.moments[next_index:until]:
            tracker.keep_silent(hidden.node, tracker.take(hidden))
        shown = _gap(entry) if isinstance(entry, OmittedMoments) else _moment(entry)
        shown.hidden_changes = tracker.silent()
        if isinstance(entry, DiagramMoment) and (changes := tracker.take(entry)):
            if tracker.recorded:
                shown.changes = tracker.page_changes(entry.node, changes)
            else:
                shown.hidden_changes = {entry.node: tracker.page_changes(entry.node, changes)}
        shown.table_sizes = tracker.sizes()
        moments.append(shown)
        next_index = until if isinstance(entry, OmittedMoments) else entry.index + 1
    return moments


def _gap(gap: OmittedMoments) -> Moment:
    return Moment("gap", "", gap.first.time, omitted_moments=gap.count, last_omitted_event=gap.last.no)


def _moment(moment: DiagramMoment) -> Moment:
    incarnation = max(1, moment.incarnation)  # a moment that belongs to no process has 0
    return Moment(moment.kind, moment.node, moment.time, tick=moment.step, incarnation=incarnation, event=moment.no, text=moment.text)


def _arrows(story: DiagramModel, places: dict[int, tuple[int, bool]], moments: list[Moment]) -> Iterator[Arrow]:
    """Yield an arrow for each frame with at least one visible end.

    A frame that is still in flight needs a place to end, so this appends an extra moment for it to `moments`.
    """
    under_way = 0
    for arrow in story.arrows:
        # Each end is a pair of its position and whether it is hidden in a gap.
        begin = places.get(arrow.begin.index) if arrow.begin is not None else None
        end = places.get(arrow.end.index) if arrow.end is not None else None
        if arrow.has_unknown_delay and arrow.begin is None:
            begin = end
        if begin is None or (begin[1] and (end is None or end[1])):
            continue
        if arrow.end is None:
            under_way += 1
            if under_way > UNDER_WAY_SHOWN:
                continue
            moments.append(Moment(arrow.fate, "", story.moments[-1].time, tick=0))
            end = len(moments) - 1, False
        if end is not None:
            yield _arrow(story, arrow, begin[0], end[0])


def _arrow(story: DiagramModel, arrow: MessageArrow, begin: int, end: int) -> Arrow:
    """Convert an arrow of the model. `begin` and `end` are the positions of its two moments on the page."""
    rows = []
    for channel, channel_rows in arrow.rows.items():
        wording = story.wording(arrow, channel)
        rows += [CollectionRow(channel, [], wording(row)) if wording else CollectionRow(channel, cells(row)) for row in channel_rows]
    return Arrow(
        start=begin,
        end=end,
        sender=arrow.source,
        receiver=arrow.target,
        fate=arrow.fate,
        frame=arrow.frame,
        ordinal=0,  # `story_from_diagram` looks it up
        rows=rows[:_ROWS],
        omitted_rows=max(0, len(rows) - _ROWS),
        approximate=arrow.has_unknown_delay,
        reason="" if arrow.why == "lost" else arrow.why,
    )


def leadership_changes(past: RunHistory) -> list[Leadership]:
    """Return each change in the set of leaders. A node leads if it is up, and its leader collection has a row with its own address."""
    leader_rows: dict[str, dict[PlainRow, None]] = {}
    changes: list[Leadership] = []
    for event in past.events if past.leaders else ():
        name = past.leaders.get(event.node)
        if event.kind in ("crash", "stop"):
            leader_rows.pop(event.node, None)
        elif name is not None and event.tick is not None:
            rows = leader_rows.setdefault(event.node, {})
            for row in event.tick.deleted.get(name, ()):
                rows.pop(row, None)
            rows.update((row, None) for row in event.tick.inserted.get(name, ()))
        leaders = [node for node, rows in leader_rows.items() if any(node in row or past.leaders[node] == LOG_LEADING for row in rows)]
        if leaders != (changes[-1].nodes if changes else []):
            changes.append(Leadership(event.time, leaders))
    return changes

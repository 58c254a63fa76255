"""Answers questions about one tick of a node, from its recording. Both the explainer and `bloompy explain` use this module."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from typing import Any

from attrs import evolve

from bloompy.engine.provenance import why_graph_builder
from bloompy.engine.provenance.answer_json import answer_data
from bloompy.engine.provenance.answers import Why, WhyNot
from bloompy.engine.provenance.page_json import PAGE_FACTS
from bloompy.engine.provenance.row_parser import row_of_text, schema_named
from bloompy.engine.provenance.wire_json import to_wire
from bloompy.engine.rows.tick_types import Tick
from bloompy.errors import UsageError
from bloompy.program import Bloom, machine_of
from bloompy.runtime.explainer import page_data
from bloompy.runtime.explainer.lazy_views import ScanBudgetExceeded
from bloompy.runtime.explainer.provenance import RecordedNodeWorld
from bloompy.runtime.explainer.recent_changes import RecentChanges
from bloompy.runtime.explainer.recorded_rows import RecordedRows, release_advice, rows_answer, sizes_answer
from bloompy.runtime.explainer.requested_tick_resolution import RecordingSegment, find_tick, format_time_of_day, segments_of
from bloompy.runtime.explainer.tick_index import TickIndex
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.program_lookup import rule_changes_since
from bloompy.runtime.recording.reader import FileDeleted, RecordingFile, RecordingReader

_FACT_LIMITS = {"data": why_graph_builder.DEFAULT_FACT_LIMIT, "text": 300}
"""How many facts an answer of each form explains. A text is short, but its folded chains must reach the client's request."""

_RECENT_TICKS = 200
"""The answer to `tables` shows the changes of this many ticks."""
_CACHED_WORLDS = 2
"""How many `RecordedNodeWorld` objects are cached. Each of these *worlds* answers questions about one `RecordingSegment`."""
UNCOMPARED_NOTE = "The tables are large, so no whole tick ran again. This answer assumes that the rules' functions give the same results."
"""The note of an answer whose views were derived on demand."""


class ProgramMismatch(UsageError):
    """No current program fits the rows of a recording."""


class RecordingQueries:
    """Answers questions from a recording, and caches what it has read and computed for the next question.

    Args:
        reader: reads the recording. Import the program first, or the reader cannot rebuild values of the program's classes.
        program_of: takes the header of a recording file, and creates an instance of the program as it ran when that file was written.
            It may raise `ProgramMismatch`. If no program fits the file of another release, the answers show only recorded rows.
    """

    def __init__(self, reader: RecordingReader, program_of: Callable[[RecordingHeader], Bloom]) -> None:
        self._reader = reader
        self._program_of = program_of
        # Each world, with the warnings about its program, least recently used first.
        # The key is the newest file that the world has seen, because the node deletes that file last.
        self._worlds: dict[RecordingFile, tuple[RecordedNodeWorld, list[str]]] = {}

    def answer(self, question: str, arguments: Mapping[str, str]) -> dict[str, Any]:
        """Return the answer to a question. Its keys `tick` and `at` are the number and the time of the tick that it is about.

        Args:
            question: "why", "why_not", "tables", "find", "rows", "sizes" or "prepare". The last one only makes later answers faster.
            arguments: `at` selects the tick, as described in `find_tick`. The functions `_answer_…` describe the other arguments.

        Raises:
            UsageError: the recording has no such tick, or the program has no such collection or row.
        """
        # A busy node deletes a file in less time than a question may take, so we keep the files open until we have the answer.
        # We have to start again only if one disappears in the short time between listing and opening it.
        while True:
            with suppress(FileDeleted), ExitStack() as open_files:
                return self._answer(question, arguments, open_files)

    def _answer(self, question: str, arguments: Mapping[str, str], open_files: ExitStack) -> dict[str, Any]:
        """Answer a question from the files that exist now, and add those that it needs to `open_files`."""

        def keep_open(segment: RecordingSegment) -> None:
            for file in segment.files:
                open_files.enter_context(file.kept_open())

        def index_of(segment: RecordingSegment) -> TickIndex:
            keep_open(segment)
            return self._index_of(segment)

        segment, tick = find_tick(segments_of(self._reader), arguments.get("at", ""), index_of)
        keep_open(segment)
        try:
            world, warnings = self._world_of(segment)
        except ProgramMismatch as mismatch:
            if not release_advice(segment.files[0].header):
                raise  # The user can name the right class.
            return RecordedRows(segment.files, mismatch.message).answer(question, tick, arguments)
        try:
            answer = _dispatch(world, warnings, question, tick, arguments)
        except ScanBudgetExceeded:
            # Deriving views on demand has become too slow for this question.
            world.use_evaluator()
            answer = _dispatch(world, warnings, question, tick, arguments)
        return {**answer, "tick": tick, "at": world.replay.index.time(tick)}

    def _index_of(self, segment: RecordingSegment) -> TickIndex:
        try:
            world, _ = self._world_of(segment)
        except ProgramMismatch:
            return TickIndex(segment.files, {})
        return world.replay.index

    def _world_of(self, segment: RecordingSegment) -> tuple[RecordedNodeWorld, list[str]]:
        """Return a segment's `RecordedNodeWorld`, ready for a question, and the warnings about changed rules. Both are cached."""
        entry = next((self._worlds.pop(file) for file in segment.files if file in self._worlds), None)
        if entry is None:
            header = segment.files[0].header
            program = self._program_of(header)
            warnings = _check_program(header, program)
            entry = RecordedNodeWorld(machine_of(program), segment.files), warnings
        entries = [*self._worlds.items(), (segment.files[-1], entry)]
        self._worlds = dict(entries[-_CACHED_WORLDS:])
        world, _ = entry
        world.follow(segment.files, segment.after_gap)
        return entry


def _check_program(header: RecordingHeader, program: Bloom) -> list[str]:
    """Compare the current program with the recorded one. Return a list with one warning if a rule has changed, or else an empty list.

    Raises:
        ProgramMismatch: the recorded rows do not fit the current collections.
    """
    machine = machine_of(program)
    for collection in machine.program.collections:
        shape = header.shapes.get(collection.name)
        if shape is None:
            # A new view can be computed, but the rows of a new table are unknown.
            is_incompatible = collection.kind == "table"
        else:
            schema = collection.schema
            is_incompatible = (shape.kind, shape.columns, shape.keys) != (collection.kind, schema.names, schema.key_indexes)
        if is_incompatible:
            message = f"{collection.name!r} of {machine.program.name} is not what it was when {header.address} recorded"
            raise ProgramMismatch(message, hint="explain the recording with the program as it was then")
    changes = rule_changes_since(header, type(program))
    changed = [*changes.only_current, *changes.only_recorded]
    return [f"{rule.label}, {rule.place}, has changed since the node started. This answer uses today's rules." for rule in changed[:1]]


def _dispatch(world: RecordedNodeWorld, warnings: list[str], question: str, tick: int, arguments: Mapping[str, str]) -> dict[str, Any]:
    """Answer a question about one tick. Raise UsageError for an unknown question."""
    match question:
        case "why" | "why_not":
            return _answer_why(world, warnings, question, tick, arguments)
        case "tables" | "find":
            return _answer_tables_or_find(world, question, tick, arguments)
        case "rows":
            return _answer_rows(world, warnings, tick, arguments)
        case "sizes":
            return sizes_answer(world.replay.snapshots, tick)
        case "prepare":
            world.prepare(tick)
            return {}
    raise UsageError(f"the explainer cannot answer the question {question!r:.80}")


def _answer_why(world: RecordedNodeWorld, warnings: list[str], question: str, tick: int, arguments: Mapping[str, str]) -> dict[str, Any]:
    """Answer "why" or "why_not" for one row. If the row is present, "why_not" is answered like "why".

    The argument `collection` names the collection. The row is given either by the argument `key`, as a JSON list, or by the argument `row`,
    as text that a user typed. The argument `form` selects the result: "text" gives plain text, and "data" gives the result of
    `answer_data`. The default is the JSON that the web page draws. With the argument `unfold`, a text shows all steps.
    """
    name = arguments.get("collection", "")
    form = arguments.get("form", "")
    program = world.replay.program
    if "row" in arguments:
        row = row_of_text(program.schemas, name, arguments["row"])
    else:
        row = page_data.key_of_json(page_data.schema_in(program, name), arguments.get("key", "[]"), lambda: world.replay.at(tick)[name])
    answer: Why | WhyNot
    if question == "why" or world.holds(name, row, tick):
        answer = world.why(name, row, tick, _FACT_LIMITS.get(form, PAGE_FACTS))
    else:
        answer = world.why_not(name, row, tick)
    warnings = _with_limits(world, [*warnings, *world.mismatch_warnings(answer)])
    if isinstance(answer, WhyNot) and world.replay.first:
        first = world.replay.first
        warnings.append(f"The recording begins with tick {first}, at {format_time_of_day(world.replay.index.time(first))}.")
    if form == "data":
        return {**answer_data(answer), "notes": warnings}
    if isinstance(answer, Why) and form != "text":
        return {**to_wire(answer), "notes": warnings}
    return {"text": str(evolve(answer, unfold="unfold" in arguments)), "notes": warnings}


def _with_limits(world: RecordedNodeWorld, warnings: list[str]) -> list[str]:
    """Return the notes of an answer from today's rules: its warnings, the release that would give none, and what is unchecked."""
    notes = list(warnings)
    if warnings and (advice := release_advice(world.replay.index.header)):
        notes.append(advice)
    if world.replay.has_lazy_views:
        notes.append(UNCOMPARED_NOTE)
    return notes


def _answer_rows(world: RecordedNodeWorld, warnings: list[str], tick: int, arguments: Mapping[str, str]) -> dict[str, Any]:
    """Return all rows of the collection that the argument `table` names.

    If the argument `form` is "text", each value is formatted as a string.
    """
    name = arguments.get("table", "")
    program = world.replay.program
    schema = schema_named(program.schemas, name)
    answer = rows_answer(schema, list(world.replay.at(tick)[name].values()), arguments.get("form"))
    if program.by_name[name].kind != "table" and (notes := _with_limits(world, warnings)):
        answer["notes"] = notes
    return answer


def _answer_tables_or_find(world: RecordedNodeWorld, question: str, tick: int, arguments: Mapping[str, str]) -> dict[str, Any]:
    """Answer "tables" or "find" for a past tick. The answer has the same form as a running node's answer about the present.

    The argument `table` names a collection. For "find", the argument `text` is the text to search for.
    """
    replay = world.replay
    name = arguments.get("table", "")
    read = replay.at(tick).__getitem__
    if question == "find":
        return page_data.find(page_data.schema_in(replay.program, name), list(read(name).values()), arguments.get("text", ""))
    recent = RecentChanges(replay.program)
    for record in replay.snapshots.tick_records(max(replay.index.base, tick - _RECENT_TICKS), tick):
        recent.take(Tick(record.step, record.batch.now, {}, lambda record=record: (record.inserted, record.deleted)))  # type: ignore[misc]
    return page_data.tables(replay.program, read, recent, replay.batch(tick).now, name)

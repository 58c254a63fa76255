"""Turns an incident, which is a recording of real nodes, into a regression test.

`replayed` feeds each node's recorded input to the current rules, and compares every tick with the recording. In this module, "today" means
the current rules. The replay itself is in `bloompy.inspection.incidents.regression_replay`; this module collects and describes the
differences.
"""

from __future__ import annotations

import warnings
from collections.abc import Collection, Iterator, Mapping, Sequence
from textwrap import indent
from typing import Any

from attrs import field, frozen

from bloompy.base.display_names import DisplayNames
from bloompy.base.human_readable_text import counted, printable, time_text
from bloompy.base.markup import result_cards
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.engine.provenance.answers import row_text, value_text
from bloompy.errors import ReplayDiffers, UsageError
from bloompy.inspection.incidents.merged_trace import merge_windows
from bloompy.inspection.incidents.node_windows import NodeWindow
from bloompy.inspection.incidents.program_substitution import Programs, Source, SubstitutedIncident
from bloompy.inspection.incidents.regression_replay import Deviation, WindowRerun
from bloompy.inspection.incidents.rule_blame import Blame, Blamer
from bloompy.inspection.incidents.schema_migration import SchemaEdits
from bloompy.program import Bloom
from bloompy.runtime.recording.records import FailedTickRecord, Rows
from bloompy.runtime.recording.replay import instance_of, replay_of
from bloompy.sim.vacuity.discarded_verdicts import raise_if_discarded

_MAX_SHOWN = 8
"""A list of rows or errors in a message has at most this many entries."""


@frozen(repr=False)
class Difference:
    """The first tick of a node in which today's rules behave differently from the recorded rules. Print it to see why.

    Attributes:
        node: the name of the node.
        step: the number of the tick.
        time: seconds since the incident began. The incident's web page and `Simulation.resume` count time in the same way.
        more: by collection, the rows that the tick sends or stores today, but did not in the recording.
        fewer: by collection, the rows that the tick sent or stored in the recording, but does not today.
        rule: the rule that causes the difference, as "Class.method". It is "" if no rule was found, or if the tick raises an error.
        error: what the tick raises today, or None.
        recorded_error: what the tick raised in the recording, as text, or "".
    """

    node: str
    step: int
    time: float
    more: Rows
    fewer: Rows
    rule: str
    error: Exception | None
    recorded_error: str
    _text: str = field(eq=False)

    def __repr__(self) -> str:
        return self._text


@frozen(repr=False)
class Replayed:
    """The result of `replayed`. It is true if today's rules did what the recorded rules did.

    Attributes:
        ticks: how many ticks were compared.
        differences: the first difference of each node, sorted by time. Later ticks of that node are not compared, because their
            recorded input no longer fits.
        still_failing: the errors of the ticks that failed in the recording, and still fail with the same error class.
        unchecked: a sentence for each node or period for which the incident has no rows.
    """

    ticks: int
    differences: Sequence[Difference]
    still_failing: Sequence[str]
    unchecked: Sequence[str]

    @property
    def first(self) -> Difference | None:
        """The earliest difference, or None."""
        return next(iter(self.differences), None)

    def __bool__(self) -> bool:
        return not self.differences

    @fitted_to_stdout
    def __repr__(self) -> str:
        lines = [repr(self.first) if self.first else f"{counted(self.ticks, 'tick')} did the same as in the recording"]
        lines += [f"later: {repr(difference).splitlines()[0]}" for difference in self.differences[1:]]
        lines += [f"still fails: {error}" for error in self.still_failing[:_MAX_SHOWN]]
        return "\n".join([*lines, *(f"not checked: {gap}" for gap in self.unchecked)])

    def _repr_html_(self) -> str:
        if self.differences:
            return result_cards.card("failed", repr(self))
        return result_cards.card("undecided" if self.unchecked else "passed", repr(self))


def replayed(
    incident: Source,
    programs: Programs = (),
    *,
    check: bool = True,
    params: Mapping[str, Any] | None = None,
    renamed: Mapping[str, str] | None = None,
    added: Mapping[str, Any] | None = None,
    ignore: Collection[str] = (),
) -> Replayed:
    """Replay a recording of real nodes with today's rules, and find the first tick that sends or stores different rows.

    Write `replayed("leader-lost.run")` in a test. The test then fails if an edit to the rules changes the nodes' behaviour.
    To confirm that a fix does change the behaviour, write `replayed("leader-lost.run", Fixed, check=False).first.rule`.
    Ticks that failed in the recording must fail again.

    Args:
        incident: a file that `bloompy incident save` wrote, or an `Incident`.
        programs: the classes to replay with. By default, the recorded classes are used, and you must import their modules first.
            A class that you pass replaces the recorded class of the same name. If no recorded class has that name, the names of its base
            classes are tried, nearest first. You can also pass a dict that maps node names or recorded class names to classes.
        check: with False, a difference is returned instead of raised.
        params: values that override the recorded params. If a subclass redeclares a param, the new default overrides the recorded value.
        renamed: today's names of collections and columns: `{"old": "new", "old.column": "new_name"}`.
        added: the values that recorded rows get in new columns: `{"account.currency": "EUR"}`. The `was=` and `added=` options in table
            declarations also apply.
        ignore: collections whose rows are not compared. Today's class need not have them.

    Returns:
        what was compared, and the differences. You get a warning about nodes and times that were not recorded.

    Raises:
        ReplayDiffers: a tick behaves differently than in the recording.
        UsageError: the file or a class is missing, the recorded rows do not fit today's collections, or there is no tick to compare.
    """
    __tracebackhide__ = True
    ignore = [ignore] if isinstance(ignore, str) else ignore
    today = SubstitutedIncident(incident, programs, params or {}, SchemaEdits(renamed or {}, added or {}, ignore))
    result = _replay_all(today, ignore)
    if not result.ticks and not result.differences:
        raise UsageError(f"{incident} has no tick to compare", hint="; ".join(result.unchecked) or "save a time in which the nodes ticked")
    if check and result.first is not None:
        raise ReplayDiffers(result) from result.first.error
    if not check:
        raise_if_discarded("replayed", remedy="leave out check=False")
    if result.unchecked:
        warnings.warn(f"{incident} is not checked wholly: {'; '.join(result.unchecked)}", stacklevel=2)
    return result


def _replay_all(today: SubstitutedIncident, ignore: Collection[str]) -> Replayed:
    """Replay each recorded window of each node, and collect the results."""
    ticks = 0
    differences = dict[str, Difference]()
    failing = list[str]()
    unchecked = [f"{today.incident.name_of(address)}: {why}" for address, why in today.incident.missing.items()]
    merged = merge_windows(today.incident)
    naming = DisplayNames(merged.shown_names)
    for node_window in merged.windows:
        window = node_window.window
        unchecked += _gap_descriptions(node_window)
        has_rows = not window.header.left_out
        # A window without ticks is replayed only if it includes the node's start. In that case its `base` is 0.
        if has_rows and (window.ticks or not node_window.base) and node_window.name not in differences:
            program = instance_of(today.class_for(window.header), window.header)
            rerun = WindowRerun(window, program, ignore)
            ticks += rerun.ticks
            failing += dict.fromkeys(printable(f"{node_window.name}: {tick.error.splitlines()[0]}") for tick in rerun.failed)
            if rerun.deviation is not None:
                differences[node_window.name] = _difference(node_window, program, rerun, rerun.deviation, naming)
    return Replayed(ticks, sorted(differences.values(), key=lambda difference: difference.time), failing, unchecked)


def _gap_descriptions(node_window: NodeWindow) -> Iterator[str]:
    """Describe the parts of a window that cannot be checked.

    The window may have been recorded without rows, and ticks may be missing before the node's next window.
    """
    header = node_window.window.header
    following = node_window.next
    if header.left_out:
        since, until = (time_text(max(0.0, node_window.clock(time))) for time in (node_window.since, node_window.until))
        yield f"{node_window.name} recorded no rows from {since} to {until}: {header.left_out}"
    last_step = header.step + len(node_window.window.ticks)
    # Tick numbers are comparable only if the node did not restart in between. `header.life` changes with each restart.
    if following is not None and following.window.header.life == header.life and following.window.header.step > last_step:
        yield f"the recording of {node_window.name} lacks the ticks {last_step + 1:,} to {following.window.header.step:,}"


# --- describing a difference ------------------------------------------------------------------------------------


def _difference(node_window: NodeWindow, program: Bloom, rerun: WindowRerun, deviation: Deviation, naming: DisplayNames) -> Difference:
    """Build the `Difference` for the tick in which the replay deviated. Its text names the rows, the errors and the responsible rule."""
    step = deviation.recorded.batch.step
    time = max(0.0, node_window.clock(deviation.recorded.start))
    recorded_error = deviation.recorded.error if isinstance(deviation.recorded, FailedTickRecord) else ""
    lines = [f"tick {step} of {node_window.name}, at {time_text(time)}, {_headline(deviation, recorded_error)}"]
    lines += [
        *_row_lines("only today", deviation.extra_rows, program),
        *_row_lines("only in the recording", deviation.missing_rows, program),
    ]
    lines += [f"  in the recording: {recorded_error}"] if recorded_error else []
    lines += [f"  today: {type(deviation.error).__name__}: {deviation.error}"] if deviation.error else []
    blame = _blame(node_window, program, rerun, deviation) if deviation.extra_rows or deviation.missing_rows else None
    if blame is not None and blame.rule is not None:
        lines += [f"the rule: {blame.rule.label}, {blame.rule.place} ({blame.state})", indent(blame.rule.text, "    ")]
    lines += [blame.answer] if blame is not None else []
    if node_window.window.header.private:
        lines.append("The recording has hashes in place of private values. `bloompy check` lists the rules that need the real ones.")
    text = "\n".join(map(printable, naming.text("\n".join(lines)).splitlines()))
    rule = blame.rule.label if blame and blame.rule else ""
    return Difference(
        node_window.name, step, time, deviation.extra_rows, deviation.missing_rows, rule, deviation.error, recorded_error, text
    )


def _headline(deviation: Deviation, recorded_error: str) -> str:
    """Return the end of the sentence "tick 5 of a …", which says how the tick differs."""
    if recorded_error:
        return "fails with another error today" if deviation.error else "failed in the recording, but no longer does"
    return "fails today" if deviation.error else "sends or stores something else today"


def _row_lines(label: str, rows: Rows, program: Bloom) -> list[str]:
    """Return a line for each of the first few rows, and one that counts the rest. Each line begins with `label`."""
    collections = program.program_ir.by_name
    verbs = {name: "has" if collections[name].kind == "table" else "sends" for name in rows}
    texts = [f"{verbs[name]} {row_text(name, (), [*map(value_text, row)])}" for name in rows for row in rows[name]]
    omitted = [f"and {len(texts) - _MAX_SHOWN:,} more rows"] if len(texts) > _MAX_SHOWN else []
    return [f"  {label}: {text}" for text in (*texts[:_MAX_SHOWN], *omitted)]


def _blame(node_window: NodeWindow, program: Bloom, rerun: WindowRerun, deviation: Deviation) -> Blame:
    """Find the rule that is most likely responsible for a deviation.

    For each collection, we look up the rule that is responsible for its first differing row. These rules are the candidates.
    A rule that has changed since the recording is preferred.
    """
    blamer = Blamer(replay_of(node_window.window.part(0, deviation.recorded.batch.step), program), rerun.changes)
    blames = [blamer.for_new(name, rows[0]) for name, rows in deviation.extra_rows.items()]
    blames += [blamer.for_missing(name, rows[0]) for name, rows in deviation.missing_rows.items()]
    return min(blames, key=lambda blame: (blame.rule is None, blame.state.startswith("unchanged")))

"""Judges the numbered steps of a counterexample. Their text comes from the states of the search, and the trace from a second run."""

from __future__ import annotations

import re
from collections import Counter
from itertools import product
from unittest.mock import patch

from bloompy.engine.rows.tick_types import Expiry
from bloompy.testing.model_checker.reports.counterexample_trace import _TraceBuilder, trace_run
from tests.inspection.failures.judge.faults import no_faults
from tests.inspection.failures.judge.forms import NODE, ROW, Forms, masked, require, with_brackets
from tests.inspection.failures.judge.record import Record, given_rows

MODEL_LINES, CLAUSES = Forms(), Forms()


class ModelRecord(Record):
    """The record of a counterexample. `steps` has the events of each step by its number, where 0 is the start.

    `pending` has the rows that the last tick of each step has deleted and inserted for the next one, by event number and table.
    `queued_timers` names what is in the queue of the node after that tick, where a timer that is due waits for a tick of its own.
    """

    def __init__(self, counterexample):
        starts = {}
        self.pending = {}
        self.queued_timers = {}
        begin_step = _TraceBuilder.begin_step
        run_ticks = _TraceBuilder.run_ticks

        def note_start(builder, number):
            starts.setdefault(number, len(builder.trace))
            begin_step(builder, number)

        def note_pending(builder, automaton, local_no, action, is_last):
            run_ticks(builder, automaton, local_no, action, is_last)
            ticks = [event for event in _ticks(builder.trace.events) if event.node == automaton.address]
            if automaton.local_states[local_no].up and action.outcome.error is None:
                self.queued_timers[ticks[-1].no] = {name for name, _ in automaton.local_states[action.outcome.local].inbox}
                self.pending[ticks[-1].no] = {
                    name: ({change.held for change in changes.values()} - {None}, {change.after for change in changes.values()} - {None})
                    for name, changes in builder.machines[automaton.number].evaluator.waiting().items()
                }

        with patch.object(_TraceBuilder, "begin_step", note_start), patch.object(_TraceBuilder, "run_ticks", note_pending):
            traced = trace_run(counterexample._space, counterexample._failure)
        super().__init__(traced.trace, traced.restored)
        self.error = traced.error
        self.has_failed_step = any(after is None for _, after in counterexample._failure.run.steps)
        self.steps = {number: self.events[start : starts.get(number + 1)] for number, start in starts.items()}
        if counterexample._failure.run.start is None:  # The start itself fails, and counts as a step.
            self.steps[1] = self.steps[0]


def _messages(record, events, *kinds):
    return [record.row_text(event.node, name, row) for event in events if event.kind in kinds for name, rows in event.rows.items() for row in rows]


def _ticks(events):
    return [event for event in events if event.kind == "tick"]


def _changes_of(event):
    return [change for changes in event.batch.changes.values() for change in changes.values()]


def _separate(messages):
    return re.split(r"(?<=\))(?:,| and) (?=[\w.]+\()", messages)


MODEL_LINES("none: the test fails without faults")(no_faults)


@MODEL_LINES(r"(?:(\d+)\.|step (\d+):|at the start:|note: before step 1,) (.*)")
def step(record, listed_number, fault_number, text):
    events = record.steps.get(int(listed_number or fault_number or 0))
    require(events is not None, "there is no such step")
    return all(CLAUSES.judge(clause, record, events) for clause in re.split(r"; (?=(?:[^']*'[^']*')*[^']*$)", text))


@MODEL_LINES("note: the missing numbers are steps in which only time passes, or a timer fires without any effect")
def idle_steps(record):
    events = [event for number, events in record.steps.items() if number and f"\n  {number}. " not in record.report for event in events]
    for tick in events:
        require(tick.kind == "tick" and not any(tick.tick.sent.values()), "more happens")
        after = record.beside(tick, 1)
        deferred = [name for name in after.tick.ahead or () if after.tick.inserted.get(name) or after.tick.deleted.get(name)] if after else []
        require(all(record.collection(tick.node, name).kind != "table" for name in (*tick.tick.inserted, *deferred)), "a table changes")
    return True


# These speak about other runs. The judges in `tests/testing/model_checker` check them.
MODEL_LINES.without_claim("then this repeats forever:", "and nothing more has to happen", "note: .*")


@CLAUSES(rf"it is [\d.]+ s(?: at {NODE})?|.* is due at {NODE}")
def time_passes(record, events):
    return all(event.kind == "fault" for event in events)


@CLAUSES(rf"(.*\))(?: to {NODE} is lost| is lost: {NODE} is down)")
def lost(record, events, message):
    return message in _messages(record, events, "drop")


@CLAUSES(r"(.*\)) arrives again")
def arrives_again(record, events, message):
    earlier = record.events[: events[-1].no]
    return message in _messages(record, events, "deliver") and _messages(record, earlier, "deliver").count(message) > 1


@CLAUSES(r"the network has duplicated (.*)")
def duplicated(record, events, messages):
    return set(_separate(messages)) <= set(_messages(record, events, "deliver"))


@CLAUSES(r"sends (.*)")
def sends(record, events, messages):
    return not Counter(_separate(messages)) - Counter(_messages(record, events, "send")) or (record.has_failed_step and events[-1] is record.events[-1])


@CLAUSES(r"(.*) (?:is|are) not sent")
def unsent(record, events, messages):
    return set(_separate(messages)).isdisjoint(_messages(record, events, "send"))


def _settled_rows(record, tick, name):
    deleted, inserted = record.pending.get(tick.no, {}).get(name, (set(), set()))
    return record.rows(tick, name) - deleted | inserted


@CLAUSES(r"(pending )?([+-]?([\w.]+)(?:\(|: ).*)")
def changes(record, events, is_pending, text, name):
    ticks = require(_ticks(events), "there is no tick")
    old, new = _settled_rows(record, record.beside(ticks[0], -1), name), record.rows(ticks[-1], name)
    if is_pending:
        old, new = new, _settled_rows(record, ticks[-1], name)
    line, rows = masked(with_brackets(text))
    require(re.fullmatch(rf"([+-]?{ROW} ?)+", line), "unknown form")
    node = ticks[0].node
    untold = {"-": old - new, "+": new - old}
    for sign, printed in zip(re.findall(rf"([+-]?){ROW}", line), rows, strict=True):
        if sign:
            untold[sign] -= require({row for row in untold[sign] if record.shows(printed, node, name, row)}, f"no {sign}{printed}")
        else:
            pairs = [pair for pair in product(untold["-"], untold["+"]) if record.shows_replacement(printed, node, name, *pair)]
            before, after = require(pairs, f"no {printed}")[0]
            untold["-"].remove(before)
            untold["+"].remove(after)
    return not any(untold.values())


@CLAUSES(rf"({NODE}) gives up its operation")
def gives_up(record, events, node):
    return any(event.node == node and event.text.endswith("-> unknown") for event in events)


@CLAUSES(
    rf"({NODE}) (crashes|starts|continues with pending work|gets|starts with)(?:(?<=gets) (.*?)|(?<=with) (.*?))?"
    r"( and crashes (?:before the tick|after the commit)| and will crash before all its messages have left)?"
    r"(?:, and another copy(?: of .*)? is still in flight.*)?"
)
def action(record, events, node, verb, gotten, first_gotten, crash):
    own = require([event for event in events if event.node == node], f"nothing happens at {node}")
    kinds = {event.kind for event in own}
    require(("crash" in kinds) == (verb == "crashes" or "crashes" in (crash or "")), "that is not so for the crash")
    require(verb.startswith("starts") != kinds.isdisjoint({"start", "restart"}), "that is not so for the start")
    stimuli = gotten or first_gotten
    return all(_is_taken(record, own, stimulus) for stimulus in (stimuli.split(" and ") if stimuli else ()))


def _is_taken(record, own, stimulus):
    """Return whether a node gets a message, an input, a timer or an operation in a step with these events."""
    if stimulus in _messages(record, own, "deliver") or any(stimulus == f"the operation {event.text}" for event in own):
        return True
    name, values = re.fullmatch(r"(?:timer |the expiry of |delete |upsert )?([\w.]+) ?(.*)", stimulus).groups()
    batches = [event for event in own if event.batch is not None]
    if stimulus.startswith("timer ") and any(isinstance(change, Expiry) for event in batches for change in _changes_of(event)):
        # An expiry goes first, so the timer waits in the queue for a later tick, if there is one.
        later = [event for event in record.events[own[-1].no + 1 :] if event.node == own[-1].node and event.batch is not None]
        return not later or any(name in given_rows(event) for event in batches + later)
    if stimulus.startswith(("timer ", "the expiry ", "delete ")):
        return any(name in given_rows(event) or name in record.queued_timers.get(event.no, ()) for event in batches)
    return any(record.row_text(event.node, name, row) in name + values for event in batches for row in given_rows(event).get(name, ()))

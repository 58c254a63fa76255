"""What an entry means for the callers, callbacks and clients of one replica. None of it may happen before the entry is committed.

The leader has these results as objects. A follower gets those that concern it from the entry's notices.
"""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from bloompy.base.loaded_classes import loaded_class
from bloompy.engine.rows.tick_types import Tick, TickBatch
from bloompy.errors import RequestFailed, WireError
from bloompy.schema import PlainRow
from bloompy_paxos.replication.leading.call_records import Outcomes
from bloompy_paxos.replication.state.entries import Answered, Effects, Failed, Shown, Taken
from bloompy_paxos.replication.state.row_codecs import RowCodecs


class Ticked(NamedTuple):
    """A tick. At a follower, it has only some of its new rows, and `batch` is None."""

    tick: Tick
    batch: TickBatch | None


class Failure(NamedTuple):
    """A row that has had no effect."""

    collection: str
    row: PlainRow
    error: Exception


class Answer(NamedTuple):
    """The rows of an on-demand view for the row `question` of its scratch."""

    scratch: str
    question: PlainRow
    rows: list[PlainRow]


type Event = Taken | Ticked | Failure | Answer


class Results:
    """The results of one entry at one replica.

    Attributes:
        events: what has happened, in order. A `Taken` is about this member's own input.
        messages: (channel, rows) for the messages to send, except for the replies in `outcomes`.
        outcomes: what to tell the clients of calls.
    """

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.messages: list[tuple[str, list[PlainRow]]] = []
        self.outcomes = Outcomes()


def results_at_follower(effects: Effects, member: str, codecs: RowCodecs, wants_rows: bool) -> Results:
    """Return the results of another leader's entry. `wants_rows` says whether a caller or a callback waits for new rows."""
    results = Results()
    is_own_input = False
    for notice in effects.notices:
        with suppress(WireError):  # The leader's version has other columns. Such rows are lost, as a message would be.
            match notice:
                case Taken():
                    is_own_input = notice.member == member
                    results.events += [notice] * is_own_input
                case Shown() if wants_rows:
                    results.events.append(Ticked(_tick_with(notice, effects, codecs), None))
                case Failed(rows) if is_own_input:
                    results.events += [Failure(rows.collection, row, _error_of(notice)) for row in codecs.decode(rows)]
                case Answered(question, rows) if is_own_input:
                    results.events.append(Answer(question.collection, codecs.decode(question)[0], codecs.decode(rows)))
    return results


def _tick_with(shown: Shown, effects: Effects, codecs: RowCodecs) -> Tick:
    inserted = {}
    for rows in shown.rows:
        with suppress(WireError):
            inserted[rows.collection] = codecs.decode(rows)
    return Tick(effects.ticks.step, effects.ticks.now, {}, lambda: (inserted, {}))


def _error_of(failed: Failed) -> Exception:
    """Return an error with the class and the text of the leader's, so that the same `except` works at each replica."""
    kind = loaded_class(failed.module, failed.name, Exception)
    if kind is not None:
        # We lack the arguments of the constructor, and the attributes from which the class may make its text.
        body = {"__module__": kind.__module__, "__init__": BaseException.__init__, "__str__": BaseException.__str__}
        with suppress(TypeError):
            error: Exception = type(kind.__name__, (kind,), {**body, "message": failed.text, "hint": None})(failed.text)
            error.add_note("The leader of the group has raised this error. Its log names the rule.")
            return error
    return RequestFailed(f"the request has failed at the leader: {failed.name}: {failed.text}", hint="the leader's log names the rule")

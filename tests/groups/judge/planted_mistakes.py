"""Mistakes that a replica could have, as changes of its source. The judge must find each of them."""

from __future__ import annotations

import inspect
import sys
import textwrap
from contextlib import contextmanager
from typing import NamedTuple
from unittest.mock import patch

from bloompy.runtime.calls import reply_verdicts
from bloompy.runtime.calls.call_lines import CallLines
from bloompy.runtime.calls.group_calls import GroupCalls
from bloompy.runtime.calls.line_index import LineIndex
from bloompy.runtime.calls.reply_verdicts import OwnVerdicts
from bloompy.runtime.ticks.flow_control import FlowControl
from bloompy_paxos.replication.driver import ReplicaDriver
from bloompy_paxos.replication.leading.call_records import CallRecords
from bloompy_paxos.replication.leading.group_clock import GroupClock
from bloompy_paxos.replication.leading.inputs import InputQueue
from bloompy_paxos.replication.leading.large_replies import LargeReplies
from bloompy_paxos.replication.leading.leader import Leader
from bloompy_paxos.replication.log_port import LogPort
from bloompy_paxos.replication.replica import LogReplica
from bloompy_paxos.replication.state.checkpoints import CheckpointWriter
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import Session
from bloompy_paxos.replication.state.table_codecs import ForeignTable
from bloompy_paxos.replication.state.tables import MachineTables


class Mistake(NamedTuple):
    """In the source of a method, the text `wrong` replaces the text `right`."""

    method: object
    right: str
    wrong: str

    @contextmanager
    def planted(self):
        """Plant the mistake for a `with` block, which shares no cached verdicts with other tests."""
        module = sys.modules[self.method.__module__]
        class_name, name = self.method.__qualname__.split(".")
        source = textwrap.dedent(inspect.getsource(self.method))
        if source.count(self.right) != 1:
            raise LookupError(f"{self.method.__qualname__} has {self.right!r} {source.count(self.right)} times")
        defined = {}
        # The text is our own source. Outside its class, `super` needs arguments.
        exec(source.replace(self.right, self.wrong).replace("super()", f"super({class_name}, self)"), vars(module), defined)
        with patch.object(getattr(module, class_name), name, defined[name]), patch.object(reply_verdicts, "_VERDICTS", {}):
            yield


MISTAKES = {
    "a takeover loses pending changes": Mistake(Leader._take_over, "state.pending_moves()", "{}"),
    "a takeover loses carried rows": Mistake(Leader._take_over, "progress.ticks.carried", "[]"),
    "a takeover loses messages to itself": Mistake(Leader._take_over, "progress.ticks.mailbox", "[]"),
    "a takeover restarts the timers": Mistake(Leader._take_over, "progress.ticks.timers", "{}"),
    "a takeover sends no standing rows": Mistake(Leader._send_standing_rows, "self._outgoing(standing)", "{}"),
    "a takeover repeats messages to itself": Mistake(Leader._take_over, "to_itself=not is_same_version", "to_itself=True"),
    "a takeover forgets waiting calls": Mistake(CallRecords.__init__, "kind == _WAITING", "False"),
    "a leader does not look ahead": Mistake(Leader.__init__, "look_ahead()", "look_ahead(False)"),
    "an entry has no lifetimes": Mistake(MachineTables.renewed_lifetimes, "self._renewed.items()", "()"),
    "an entry is one tick ahead": Mistake(Leader._finish, "evaluator.read(name).get(key)", "moved[key]"),
    "an entry lacks the earlier pending changes": Mistake(Leader._begin, "self._state.progress.ticks.pending", "False"),
    "a deposed leader keeps its rows": Mistake(MachineTables.roll_back, "self._follow(undo)", "self._follow({})"),
    "a deposed leader keeps its lifetimes": Mistake(MachineTables.roll_back, "_restore_lifetimes(renewed)", "_restore_lifetimes({})"),
    "a new term keeps the pieces of the old one": Mistake(CommittedState.take_command, "    progress.pieces = []", "    pass"),
    "readers see uncommitted rows": Mistake(MachineTables.read, "_Overlay(rows, earlier)", "rows"),
    "readers miss a row that is no longer standing": Mistake(MachineTables._earlier, "tick.relations", "()"),
    "readers miss a row of a view that gets input": Mistake(Leader._run_tick, "self._tables.prepare_tick(batch)", "pass"),
    "messages leave before the commit": Mistake(
        LogReplica._propose, "proposal.effects.checksums =", "self._driver.publish(proposal.results); proposal.effects.checksums ="
    ),
    "a repeated input runs again": Mistake(Session.follows, "self[:3] > last[:3]", "self[:3] >= last[:3]"),
    "an input loses its earlier parts": Mistake(InputQueue.take, "taken.parts += item.parts", "taken.parts = item.parts"),
    "input overtakes a due timer": Mistake(Leader.propose, "self._fire_timers()", "inputs or self._fire_timers()"),
    "time goes back with the clock": Mistake(GroupClock.now, "max(committed, reading + self.offset_s)", "reading + self.offset_s"),
    "a repeated call runs again": Mistake(CallRecords.unknown_positions, "record[_NUMBER] < number", "record[_NUMBER] <= number"),
    "ask reads without the leader": Mistake(ReplicaDriver.begin_asking, "queue.add_barrier(on_taken)", "on_taken()"),
    "a checkpoint deletes no rows": Mistake(CheckpointWriter.next_slice, "if row is None]", "if False]"),
    "the log is cut before the checkpoint is whole": Mistake(LogPort.continue_checkpoint, "if checkpoints.is_writing else", "if False else"),
    "a snapshot leaves old rows in the store": Mistake(CommittedState.replace, "self._drop_from_store(table)", "pass"),
    "a newer follower ignores deletions": Mistake(ForeignTable.decode, "moved[conversion.key(old_key)] = None", "pass"),
    "a switch does not write converted rows": Mistake(Leader._choose_tables, "table.number not in state.codecs", "False"),
}

CALL_MISTAKES = {
    "different requests share a reply": Mistake(CallLines._may_pass, "return False", "return True"),
    "an outdated address loses the tickets": Mistake(GroupCalls.learn, "not is_current and route.is_replica", "False"),
    "a leader resends into a slow link": Mistake(FlowControl.admit, "if self._keys:", "if False:"),
    "a slow link counts as a silent one": Mistake(FlowControl._note_progress, "self._machine.transfer_inputs", "()"),
    "a client repeats into a slow link": Mistake(GroupCalls._in_bulk, "size >= BULK_BYTES", "False"),
    "a reply is repeated into a slow link": Mistake(LargeReplies.may_be_in_flight, "client in self._arrivals", "False"),
}
"""Mistakes on the way between a caller and a group, for `call_runs.py`."""

REPLY_MISTAKES = {
    "a barrier takes turns": Mistake(OwnVerdicts._analyse, "is_shared=is_shared", "is_shared=False"),
    "a broker counts as prompt": Mistake(
        OwnVerdicts._analyse, "import replies_are_prompt", "import rules_answer_at_once as weak; replies_are_prompt = lambda *args: weak(*args[:4])"
    ),
    "lines never overlap": Mistake(LineIndex.overlapping, "reply not in self.common", "True"),
    "a group lets no calls share a reply": Mistake(CallRecords._wait, "call.shares_with(rivals[-1])", "False"),
}
"""Mistakes with calls that have no number, for `reply_runs.py`."""

GUESSES = {
    "any request counts as a retry": Mistake(CallLines._may_pass, "line.overdue.request.has_same_content(self._summary_of(call))", "True"),
    "a retry may follow different requests": Mistake(CallLines._may_pass, "line.overdue.is_one_request", "True"),
    "one call decides that both share": Mistake(CallLines._may_pass, "all(earlier.share_reply for earlier in line.sent)", "True"),
    "a shared reply is the only one": Mistake(CallLines.take_reply, "takers[1:]", "()"),
    "a reply comes only once": Mistake(CallLines.leave, "call.is_named", "True"),
    "a duplicate counts as an overdue reply": Mistake(CallLines.take_reply, "is_named=False", "is_named=True"),
    "a row counts in several lines": Mistake(CallLines._counts_as_one_reply, "if self.index.common and", "if False and"),
    "frames keep their order": Mistake(CallLines._probe, "if receiver.has_frames_in_flight():", "if False:"),
    "each server is prompt": Mistake(CallLines.take_probe_answer, "receiver.is_prompt = is_prompt", "receiver.is_prompt = True"),
    "one server speaks for all": Mistake(CallLines._rule_out, "if not line.overdue.receivers:", "if True:"),
    "each copy of a group's reply counts": Mistake(GroupCalls._new_replies, "list(dict.fromkeys(replies))", "replies"),
}
"""Ways in which a call could get the reply to another one, for `test_no_guesses.py`."""

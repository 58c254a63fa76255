"""Answers the questions that observers such as `bloompy ui` ask a node: who it is, what its tables hold, and why a row exists.

`explainer/observer_protocol.py` carries the questions and answers. The node reads its rows in its own thread, between ticks.
So each answer reflects one committed tick. Slow work, such as a search or a derivation, continues in another thread or process.
The explainer is a separate process that answers questions from the node's recording.

Observers poll, and must not slow the node down. So the node caches its answers to repeated questions, and spends at most
the fraction `SHARE` of its time on computing them. Changes of tables are tracked only while an observer is watching.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from threading import Thread
from time import monotonic
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from bloompy.base.os_compat import thread_time
from bloompy.base.throttled_failure_log import only_watches
from bloompy.engine.rows.frozen_rows import frozen
from bloompy.engine.rows.tick_types import Tick, TickBatch
from bloompy.errors import UsageError
from bloompy.program import Bloom, machine_of
from bloompy.runtime.counters import Counters
from bloompy.runtime.explainer.child_process_proxy import Explainer
from bloompy.runtime.explainer.observer_protocol import as_json
from bloompy.runtime.explainer.page_data import (
    busy_rules,
    describe_instance,
    find,
    key_of_json,
    known_nodes,
    leader_in,
    rules,
    schema_in,
    tables,
    view,
)
from bloompy.runtime.explainer.program_pickling import IMPORTABLE
from bloompy.runtime.explainer.recent_changes import RecentChanges
from bloompy.runtime.groups.protocol_names import GROUP
from bloompy.runtime.observing.activity import recent_activity
from bloompy.runtime.observing.self_monitor import SelfMonitor
from bloompy.runtime.recording.recorder import Recorder

if TYPE_CHECKING:
    from bloompy.runtime.observing.replay_provenance import ReplayProvenance

SHARE = 0.02
"""The largest share of a node's time that it spends on repeated questions."""

FEW_RULES = 100
"""For a program with at most this many rules, we compile the rule counters unasked. They count the rows that each rule derives.

Larger programs wait for an explicit request, because Python holds the GIL while it compiles. With the 900 rules of a NameNode, that pause
alone can make a busy leader lose its leadership.
"""

_WATCHED_S = 10.0
"""Changes of tables are tracked for this many seconds after the last question about tables."""
_MAX_CACHED_ANSWERS = 32
"""The cache of answers is cleared when it has this many entries."""


class _CachedAnswer(NamedTuple):
    """An answer, and the processor time that it took."""

    json: bytes
    cost_s: float


class AnswerThrottle:
    """A cache that limits the time spent on repeated questions to `SHARE`.

    After it computes an answer, it serves cached answers for a while. The longer the computation took, the longer that period is.
    """

    def __init__(self) -> None:
        self._cached_until = 0.0  # until this monotonic time, cached answers are not recomputed
        self._last_costs_s: dict[str, float] = {}  # the processor time of the last answer, by kind
        self._answers: dict[tuple[str, tuple[tuple[str, str], ...]], _CachedAnswer] = {}  # by kind and arguments

    def answer(self, kind: str, arguments: Mapping[str, str], compute: Callable[[Mapping[str, str]], Any]) -> bytes:
        """Return `compute(arguments)` as JSON. Return the cached answer instead if there is one and the time budget is used up."""
        cache_key = kind, tuple(sorted(arguments.items()))
        cached = self._answers.get(cache_key)
        if cached is None or monotonic() >= self._cached_until:
            start = thread_time()
            answer = as_json(compute(arguments))
            cost_s = thread_time() - start
            # Only a cost that repeats counts against the budget. One import or compilation would otherwise freeze the page for minutes.
            cost_before_s = cached.cost_s if cached else self._last_costs_s.get(kind, 0.0)
            self._cached_until = max(self._cached_until, monotonic()) + min(cost_s, cost_before_s) / SHARE
            self._last_costs_s[kind] = cost_s
            if len(self._answers) >= _MAX_CACHED_ANSWERS:
                self._answers.clear()
            cached = self._answers[cache_key] = _CachedAnswer(answer, cost_s)
        return cached.json


class Introspection:
    """Answers questions about one running node. `answer` is the entry point.

    Args:
        program: the instance that the node runs.
        counters: the node's statistics.
        watch: the node's monitor, which has its event log and usage history.
        recorder: records the node's past; None if recording is off.
        explainer: answers questions about that recording in another process; None if the node has none.
    """

    def __init__(
        self,
        program: Bloom,
        counters: Counters,
        watch: SelfMonitor,
        recorder: Recorder | None = None,
        explainer: Explainer | None = None,
    ) -> None:
        self._recorder = recorder
        self._explainer = explainer
        self._program = program
        self._counters = counters
        self._machine = machine_of(program)
        self._recent: RecentChanges | None = None  # exists only while an observer is watching
        self._replay: ReplayProvenance | None = None  # created on first use
        self._compiling: Thread | None = None  # compiles the rule counters
        self._throttle = AnswerThrottle()
        self._watched_until = 0.0
        self._monitor = watch
        self._started_at = watch.began
        leader = getattr(type(program), "__leader__", None)
        if leader is not None:
            counters.pace.leads = lambda: leader_in(self._machine.read(leader)) == self._machine.me

    def answer(self, question: str, arguments: Mapping[str, str]) -> bytes | Callable[[], bytes]:
        """Answer a question. Return the answer as JSON, or a function that computes it and must be run in another thread.

        Args:
            question: "who", "stories", "tables", "find", "counts", "view" or "params". The explainer answers the others: "window", and the
                questions of its `RecordingQueries`.
            arguments: the parameters of the question, which the methods below describe. "at" asks about a past moment.

        Raises:
            UsageError: if the question, or a collection or view that it names, does not exist.
        """
        match question:
            case "who":  # never cached: it is cheap, and it shows that the node is alive
                return as_json(self._who(arguments))
            case "stories":
                return as_json(self._monitor.stories(int(arguments.get("after", "0"))))
            case "tables" | "find" if arguments.get("at"):
                return self._answer_for_past(question, arguments)
            case "tables":
                return self._throttle.answer(question, arguments, self._tables)
            case "view":
                return self._throttle.answer(f"view {arguments.get('view')}", arguments, self._view)
            case "counts":  # never cached, because `bloompy top` subtracts one answer from the next
                compile_counters = self._machine.evaluator_slot.tally_preparation()
                if compile_counters is None:
                    return as_json(self._counts())
                return partial(self._compile_and_count, compile_counters)
            case "find":
                return self._find(arguments)
            case "params" if (compare := self._monitor.server_info.compare_params) is not None:
                return as_json(compare(arguments))
            case "why":
                return self._why(arguments)
            case "why_not" | "rows" | "sizes" | "prepare" | "window":
                return self._ask_explainer(question, arguments)
        raise UsageError(f"a node cannot answer the question {question!r:.80}", hint="the node may run an older version of bloompy")

    # -- the questions

    def _who(self, arguments: Mapping[str, str]) -> Any:
        """Describe the node: its program, leader, known peers and health, and its activity in each recent half second.

        The half seconds are numbered. The argument "after" is the number of the last one that the observer already has.
        The optional argument "stories" is the version of the event log that the observer has. With it, the answer also includes the log
        entries that changed since that version. This saves a separate question.
        """
        description = describe_instance(type(self._program), self._machine.read)
        description |= {"address": self._machine.member, "began": self._started_at, "step": self._machine.step}
        description |= {"knows": known_nodes(type(self._program), self._machine.program.schemas, self._machine.read)}
        about = self._monitor.server_info
        description["knows"] += [(member, description["kind"], None, "") for member in about.members()]
        description["protocol"] = GROUP if about.group_layout else getattr(type(self._program), "__server_protocol__", "")
        description["group_layout"] = about.group_layout
        if about.leader is not None:
            description["leader"] = about.leader()
            description["replicas"] = about.replicas()
        description["recording"] = self._recorder.state() if self._recorder else {"on": False, "why": "it is switched off", "gaps": []}
        if "stories" in arguments:
            description["stories"] = self._monitor.stories(int(arguments["stories"]))
        after = int(arguments.get("after", "0"))
        return {**description, **recent_activity(self._counters, after), **self._monitor.status_json(after)}

    def _tables(self, arguments: Mapping[str, str]) -> Any:
        """Return the sizes of all tables, some rows of the table named by the argument "table", and the slowest and busiest rules."""
        now = self._track_changes()
        assert self._recent is not None
        program = self._machine.program
        evaluator = self._machine.evaluator
        shown = tables(program, self._machine.read, self._recent, now, arguments.get("table", ""), self._monitor.redactor)
        return {**shown, "rules": rules(evaluator), "counts": busy_rules(self._machine) if self._can_count(arguments) else None}

    def _can_count(self, arguments: Mapping[str, str]) -> bool:
        """Return whether the rule counters are compiled. If they are not, start compiling them in a thread.

        For a program with more than `FEW_RULES` rules, we compile the counters only if the question has the argument "count".
        """
        compile_counters = self._machine.evaluator_slot.tally_preparation()
        if compile_counters is None:
            return True
        if self._compiling is None and (arguments.get("count") or len(self._machine.program.rules) <= FEW_RULES):
            # If no thread can be started, the page shows no counts, and the next question tries again.
            with suppress(RuntimeError):
                thread = Thread(target=compile_counters, name="bloompy counts", daemon=True)
                thread.start()
                self._compiling = thread
        return False

    def _compile_and_count(self, compile_counters: Callable[[], object]) -> bytes:
        """Compile the rule counters, and then return the counts as JSON. This runs in another thread."""
        compile_counters()
        return as_json(self._counts())

    def _counts(self) -> Any:
        """Return the node's start time, and for each rule its source location, operator, label and number of new rows."""
        from bloompy.engine.explain.derived_row_counts import rule_counts  # imported late, because few nodes ever need it

        return {"since": self._started_at, "rules": [tuple(count) for count in rule_counts(self._machine.tally())]}

    def _find(self, arguments: Mapping[str, str]) -> Callable[[], bytes]:
        """Return a function that searches a table for rows that contain a text.

        The table is `arguments["table"]`, and the text is `arguments["text"]`.
        """
        schema = schema_in(self._machine.program, arguments.get("table", ""))
        # The rows are frozen in the node's thread, because ticks continue while the search runs.
        rows = frozen(self._machine.read(arguments["table"]))
        redactor = self._monitor.redactor
        return lambda: as_json(find(schema, redactor.rows(arguments["table"], rows) if redactor else rows, arguments.get("text", "")))

    def _why(self, arguments: Mapping[str, str]) -> Callable[[], bytes]:
        """Return a function that explains how a row was derived. The arguments "collection" and "key" (a JSON list) name the row.

        Normally the explainer answers. If it cannot, a program with `provenance=True` replays its ticks in a thread of the node instead.
        """
        # The replay cannot handle the arguments "at" and "row".
        if self._explainer_error("why", arguments) is None or not self._can_replay or arguments.keys() & {"at", "row"}:
            return self._ask_explainer("why", arguments)
        name = arguments.get("collection", "")
        key = key_of_json(schema_in(self._machine.program, name), arguments.get("key", "[]"), partial(self._machine.read, name))
        if self._replay is None:
            from bloompy.runtime.observing.replay_provenance import ReplayProvenance  # imported late, because few nodes ever need it

            self._replay = ReplayProvenance(self._machine)
        return partial(self._replay.derivation_json, name, key)

    def _ask_explainer(self, question: str, arguments: Mapping[str, str]) -> Callable[[], bytes]:
        """Return a function that gets the answer from the explainer. Raise UsageError if the explainer cannot answer."""
        if (error := self._explainer_error(question, arguments)) is not None:
            raise error
        assert self._explainer is not None
        assert self._recorder is not None
        return self._explainer.pass_on(self._recorder, question, arguments)

    def _explainer_error(self, question: str, arguments: Mapping[str, str]) -> UsageError | None:
        """Return an error that says why the explainer cannot answer this question, or None if it can."""
        if self._recorder is None or self._explainer is None:
            hint = "start it without `--set record=0` or `Limits(recorded_bytes=0)`"
            return UsageError(f"{self._machine.me} does not record its past", hint=hint)
        # The question "window" only downloads a piece of the recording, so the explainer does not need the program for it.
        if question == "window":
            return None
        if self._explainer.program_problem:
            return UsageError(f"the explainer cannot get this node's program: {self._explainer.program_problem}", hint=IMPORTABLE)
        pause_reason = self._recorder.state()["why"]
        if pause_reason and not arguments.get("at"):
            hint = 'ask about an earlier moment; "The recording" in the manual says when a node records again'
            return UsageError(f"{self._machine.me} does not record its rows now: {pause_reason}", hint=hint)
        return None

    @property
    def _can_replay(self) -> bool:
        """Whether the node can replay its ticks.

        The evaluator must have kept the input of all ticks. The program must not have private columns, because a replay would reveal them.
        """
        return hasattr(self._machine.evaluator, "batches") and self._monitor.redactor is None

    def _answer_for_past(self, question: str, arguments: Mapping[str, str]) -> Callable[[], bytes]:
        """Return a function that answers "tables" or "find" for a past moment. The statistics of the rules are still the current ones."""
        answer = self._ask_explainer(question, arguments)
        if question == "find":
            return answer
        counts = {"rules": rules(self._machine.evaluator), "counts": busy_rules(self._machine) if self._can_count(arguments) else None}
        return lambda: as_json(msgspec.json.decode(answer()) | counts)

    def _view(self, arguments: Mapping[str, str]) -> Any:
        """Call one of the functions in the program's `__views__`.

        The argument "view" names the function, which gets all other arguments.
        """
        return view(type(self._program), self._machine.read, arguments)

    # -- tracking changes of tables

    def _track_changes(self) -> float:
        """Start or extend the tracking of table changes, for `_WATCHED_S` from now. Return the time by the node's clock."""
        if self._recent is None:
            self._recent = RecentChanges(self._machine.program)
            self._machine.on_tick = self._on_tick
        self._watched_until = monotonic() + _WATCHED_S
        return self._machine.clock()

    @only_watches
    def _on_tick(self, batch: TickBatch, tick: Tick) -> None:
        """Record the changes of a tick. Stop tracking if no observer has asked for a while."""
        assert self._recent is not None
        self._counters.pace.changed += self._recent.take(tick)
        if monotonic() > self._watched_until:
            self._recent = None
            self._machine.on_tick = None

"""Supplies the data for the cluster views from a simulation.

A real cluster reports this data when it is polled. Here the data comes from the simulation's trace.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterator, Mapping
from itertools import takewhile
from typing import Any

from bloompy.base.display_names import is_stored_identity
from bloompy.engine.provenance import why_graph_builder
from bloompy.engine.provenance.page_json import PAGE_FACTS
from bloompy.engine.provenance.wire_json import to_wire
from bloompy.engine.rows.tick_types import PlainRow, Tick
from bloompy.errors import UsageError
from bloompy.inspection.ui.cluster.activity_history import ClusterHistory, ServerHistory
from bloompy.inspection.ui.cluster.event_log.collector import SHOWN
from bloompy.inspection.ui.cluster.event_log.story_building import EventLogEntry
from bloompy.inspection.ui.cluster.nodes_json import LinkTraffic
from bloompy.program import Bloom, machine_of
from bloompy.runtime.explainer.page_data import Read, busy_rules, find, key_of_json, kind_of, leader_in, rules, schema_in, tables, view
from bloompy.runtime.explainer.recent_changes import RecentChanges
from bloompy.runtime.recording.trace_events import Event
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import SimulationProvenance
from bloompy.sim.traces.cross_node_provenance import TracedIncarnation

MOMENTS = 40
"""A run is divided into at most this many intervals of equal length, called moments. That is about as many as the page shows at once."""
SEEN = 120
"""A view that a program declares is sampled at most this many times per run."""

_LENGTHS_S = [digit * 10.0**power for power in range(-6, 8) for digit in (1, 2, 5)]
"""The possible lengths of a moment, shortest first."""
_RECENT_TICKS = 500
"""How many of a node's last ticks are read to find its recent changes."""


class SimulationSource:
    """A simulation as a `ClusterSource`. The simulation must keep a trace, and may still be running."""

    def __init__(self, sim: SimulationCore) -> None:
        self._sim = sim
        # The source has its own provenance, because other threads may call `sim.why` meanwhile.
        self._provenance = SimulationProvenance(sim)
        self._progress = (-1, 0.0)  # the number of events and the time for which `_history` was built
        self._reading = threading.Lock()
        self._answers: dict[tuple[str, str, tuple[tuple[str, str], ...]], Any] = {}
        self._history = ClusterHistory(0.5, live=False)

    # -- the methods of `ClusterSource`

    def overview(self, after: int) -> dict[str, Any]:
        """Return the activity of all nodes. The answer always covers the whole run, because moments get longer as the run grows."""
        return self._current_history().overview_json(0, self._sim.now)

    def stories(self) -> list[dict[str, Any]]:
        """Return the latest crashes, restarts and changes of leader, newest first."""
        stories = [story for server in self._current_history().members.values() for story in _stories(server)]
        return [story.as_json() for story in sorted(stories, key=lambda story: -story.at)[:SHOWN]]

    def links(self, moment: int) -> list[LinkTraffic]:
        """Return the traffic on each link at a moment."""
        return self._current_history().links(moment)

    def ask(self, node: str, question: str, params: Mapping[str, str]) -> Any:
        """Return the answer that a node would have given at some time.

        The parameter `moment` or `at` selects the time, which is the present by default. Answers are cached.
        """
        self._current_history()
        key = node, question, tuple(sorted(params.items()))
        answer = self._answers.get(key)
        if answer is None:
            with machine_of(self._program(node)).lock:
                answer = self._answers[key] = self._answer(node, question, params)
        return answer

    def _answer(self, node: str, question: str, params: Mapping[str, str]) -> Any:
        """Compute the answer to "why", "find" or "tables". The caller holds the lock of the node's program."""
        time = self._time(params)
        if question == "why":
            name = params.get("collection", "")
            schema = schema_in(self._program(node).program_ir, name)
            run, step = self._moment(node, time)
            key = key_of_json(schema, params.get("key", "[]"), lambda: self._state_at(node, time)[0](name))
            prover = self._provenance.prover(node, run.incarnation)
            # Several ticks may have the same time, and some rows exist for one tick only.
            # So among the ticks at this time, we look for the last one that has the row.
            same_time = takewhile(lambda number: run.time(number) == run.time(step), range(step, run.before, -1))
            last = next((number for number in same_time if why_graph_builder.find_fact(prover, name, key, number)), step)
            return to_wire(why_graph_builder.why(prover, name, key, last, PAGE_FACTS))
        if question == "find":
            schema = schema_in(self._program(node).program_ir, params.get("table", ""))
            (read, _, _) = self._state_at(node, time)
            return find(schema, read(params["table"]).values(), params.get("text", ""))
        if question != "tables":
            raise UsageError(f"a simulated node knows no question {question!r:.80}")
        read, ticks, now = self._state_at(node, time)
        recent = RecentChanges(self._program(node).program_ir)
        for tick in ticks[-_RECENT_TICKS:]:
            recent.take(tick)
        host = self._sim.nodes[node]._host
        timed, counted = (rules(host.machine.evaluator), busy_rules(host.machine)) if host.up else (None, [])
        return {**tables(self._program(node).program_ir, read, recent, now, params.get("table", "")), "rules": timed, "counts": counted}

    def view(self, name: str, question: str, params: Mapping[str, str]) -> Any:
        """Answer a question to a view that programs declare.

        "now" returns the nodes' answers at one time.
        "moments" samples the whole run, and returns the "time" and the "answers" of each sample.
        """
        if question == "now":
            return self._view_at(name, self._time(params), {key: value for key, value in params.items() if key != "at"})
        if question != "moments":
            raise UsageError(f"this view knows no question {question!r:.80}")
        times = sorted({event.time for event in self._sim.trace.events if event.kind == "tick"})
        step = max(1, math.ceil(len(times) / SEEN))
        # Sample backwards from the end, so that the time of the last tick is always included.
        return [{"time": time, "answers": self._view_at(name, time, {"brief": "1", **params})} for time in times[::-1][::step][::-1]]

    def has_view(self, name: str) -> bool:
        """Return whether the program of any node declares this view."""
        return any(name in getattr(type(node.program), "__views__", {}) for node in self._sim.nodes.values())

    # -- the state at a given time

    def _view_at(self, name: str, time: float, params: Mapping[str, str]) -> list[dict[str, Any]]:
        """Return an entry for each node that provided a view at `time`, with its answer and the state of the cluster."""
        entries = []
        cluster_state = {"down": self._current_history().down(time), "servers": self._current_history().servers(time)}
        for address in self._current_history().viewed(name, time):
            read, _, _ = self._state_at(address, time)
            entries.append({"node": address, "answer": view(type(self._program(address)), read, {**params, "view": name}), **cluster_state})
        return entries

    def _time(self, params: Mapping[str, str]) -> float:
        """Return the time that a question is about.

        That is the parameter `at`, or the end of the moment in the parameter `moment`. Without either, it is the present.
        """
        for name, length in (("at", 1.0), ("moment", self._current_history().moment_s)):
            if name in params:
                try:
                    time = float(params[name])
                except ValueError:
                    raise UsageError(f"{name}={params[name]!r:.80} is not a number") from None
                return min(self._sim.now, (time + (name == "moment")) * length)
        return self._sim.now

    def _program(self, node: str) -> Bloom:
        if node not in self._sim.nodes:
            raise UsageError(f"there is no node {node!r:.80}")
        return self._sim.nodes[node].program

    def _moment(self, node: str, time: float) -> tuple[TracedIncarnation, int]:
        """Return a node's incarnation at `time`, and the number of its last tick up to that time. Raise UsageError for an unknown node."""
        self._program(node)
        self._provenance.read()
        return self._provenance.moment(node, time, None)

    def _state_at(self, node: str, time: float) -> tuple[Read, list[Tick], float]:
        """Return a node's state at `time`.

        The result has three parts: a function that reads the node's collections, the node's ticks until then, and the time on its own
        clock.
        """
        run, step = self._moment(node, time)
        now = run.ticks[step - run.before - 1].now + time - run.time(step)
        host = self._sim.nodes[node]._host
        if time >= self._sim.now and host.up and self._sim.pool is None:
            return host.machine.evaluator.read, run.ticks, now
        return self._provenance.prover(node, run.incarnation).replay.at(step).__getitem__, run.ticks[: step - run.before], now

    # -- the trace

    def _current_history(self) -> ClusterHistory:
        """Return the history of the run. It is rebuilt whenever the run has advanced, because the length of a moment may change."""
        events = self._sim.trace.events
        with self._reading:  # a page asks several questions at once
            if (progress := (len(events), self._sim.now)) != self._progress:
                self._progress = progress
                self._history = _history(self._sim, events[: progress[0]])
                self._answers.clear()
            return self._history


def _history(sim: SimulationCore, events: list[Event]) -> ClusterHistory:
    """Build the cluster's history from the events, using the shortest moment length that gives at most `MOMENTS` moments."""
    start = events[0].time if events else sim.now
    moment_s = next(length for length in _LENGTHS_S if (sim.now - start) / length <= MOMENTS)
    history = ClusterHistory(moment_s, live=False, first=int(start / moment_s))
    history.last = max(history.first, math.ceil(sim.now / moment_s) - 1)
    leaders = {}
    identities = {name: alias for alias, name in sim.trace.server_names.items() if is_stored_identity(alias)}
    for address, node in sim.nodes.items():
        if sim.machines is not None and node._host.stand_in:
            continue  # The test's own computer has only clients.
        server = history.add(address)
        if sim.machines is not None:
            server.name = sim.shown_name(address)
            server.identity = identities.get(server.name, "")
        history.moment(server, history.first)
        program = type(node.program)
        about = kind_of(program)
        server.kind = about["kind"]
        server.views = tuple(about["views"])
        server.until = history.last
        if (leader := getattr(program, "__leader__", None)) is not None:
            server.has_leader = True
            leaders[address] = _LeaderTracker(server, leader, machine_of(node.program).program.schemas[leader].key_of)
    for event in events:
        if event.node in history.members:
            _add_event(history, history.members[event.node], event, leaders.get(event.node))
    return history


def _stories(server: ServerHistory) -> Iterator[EventLogEntry]:
    """Yield a story for each crash or stop of a server, each restart, and each time that it became the leader."""
    for number, (since, until) in enumerate(server.downs):
        at = since or 0.0
        yield EventLogEntry(f"down {server.id} {number}", "down", at, until, f"{server.name} went down", nodes=[server.id])
        if until is not None:
            lasted = [f"It was down for {until - at:.3g} s"]
            yield EventLogEntry(
                f"back {server.id} {number}", "back", until, until, f"{server.name} is back", lasted, [server.id], is_bad_news=False
            )
    for number, (since, _) in enumerate(server.leads):
        at = since or 0.0
        yield EventLogEntry(
            f"leads {server.id} {number}", "leads", at, at, f"{server.name} became the leader", nodes=[server.id], is_bad_news=False
        )


def _add_event(history: ClusterHistory, server: ServerHistory, event: Event, leader: _LeaderTracker | None) -> None:
    """Add one event of a server to the history."""
    number = min(history.last, int(event.time / history.moment_s))
    match event.kind:
        case "tick":
            history.moment(server, number).ticks += 1
            if leader is not None and event.tick is not None:
                leader.take(event.tick, event.time)
        case "send":
            moment = history.moment(server, number)
            sent = moment.sent = moment.sent or {}
            sent[event.peer] = sent.get(event.peer, 0) + 1
        case "crash" | "stop":
            server.goes_down(event.time)
            if leader is not None:
                leader.held.clear()
        case "restart":
            server.comes_up(event.time)


class _LeaderTracker:
    """Records when a node considers itself the leader. `held` tracks the rows of the node's `__leader__` collection."""

    def __init__(self, server: ServerHistory, collection: str, key_of: Callable[[PlainRow], Any]) -> None:
        self._server = server
        self._collection = collection
        self._key_of = key_of
        self.held: dict[Any, PlainRow] = {}

    def take(self, tick: Tick, time: float) -> None:
        """Apply the changes of a tick."""
        deleted = tick.deleted.get(self._collection, ())
        inserted = tick.inserted.get(self._collection, ())
        if deleted or inserted:
            for row in deleted:
                self.held.pop(self._key_of(row), None)
            self.held.update((self._key_of(row), row) for row in inserted)
            self._server.record_leader_claim(leader_in(self.held) == self._server.address, time)

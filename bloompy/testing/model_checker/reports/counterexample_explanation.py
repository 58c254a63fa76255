"""Explains a run of a model: finds the rows behind its failure, and says why they exist or are missing.

The answers come from the same provers as those for a simulation. They replay the ticks of the run's trace.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice

from bloompy.engine.provenance.answers import Fact, Message, Why, WhyNot
from bloompy.engine.provenance.replay import Replay
from bloompy.engine.provenance.why_graph_builder import graph
from bloompy.engine.provenance.why_not import why_not
from bloompy.engine.rows.tick_types import Expiry, PlainRow
from bloompy.errors import BloomError, InvariantViolation
from bloompy.inspection.failures.missed_messages import with_unread_message
from bloompy.inspection.failures.poison_messages import explain_dead_letter, explain_untraced_fact
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import shown
from bloompy.sim.cluster_invariants import Watchdog
from bloompy.sim.traces.cross_node_provenance import CrossNodeProvenance, TracedIncarnation
from bloompy.sim.violation_witnesses import witnesses_in_trace
from bloompy.testing.model_checker.checks.cluster_invariants import cluster_time_s, invariants_of
from bloompy.testing.model_checker.description.message_numbering import ModelMessage
from bloompy.testing.model_checker.description.properties import Property
from bloompy.testing.model_checker.reports.counterexample_trace import AddressedRow, TracedRun
from bloompy.testing.model_checker.reports.predicate_witnesses import NodeRow, predicate_witnesses
from bloompy.testing.model_checker.reports.run_operations import failed_check, history_of_run
from bloompy.testing.model_checker.semantics.state import Failure
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_MAX_ROWS_OF_A_KIND = 6
"""We explain at most this many present rows, as many missing rows, and as many messages."""


class ModelProvenance(CrossNodeProvenance):
    """The provenance of all nodes in one run of a model."""

    def __init__(self, space: StateSpace, traced: TracedRun) -> None:
        super().__init__(traced.trace.events, space.addresses)
        self._instances = {automaton.address: automaton.instance for automaton in space.automata}
        self._restored = traced.restored
        self.read()

    def program_of(self, node: str) -> Program:
        """Return the IR of a node's program."""
        return self._instances[node].program

    def insert_site(self, fact: Fact) -> str:
        """Return the cause of a row whose deadline the model has let pass, and "" for a row that came as an input."""
        key = self.program_of(fact.node).schemas[fact.collection].key_of(fact.row)
        changes = self.prover(fact.node, fact.incarnation).batch(fact.tick).changes
        return "the model, which let its timeout end" if isinstance(changes.get(fact.collection, {}).get(key), Expiry) else ""

    def _replay(self, run: TracedIncarnation) -> Replay:
        instance = self._instances[run.node]
        return Replay(instance.program, instance.environment, self._restored[run.node, run.incarnation], run.batches)


class RunExplanation:
    """The rows behind the end of one run, with their explanations.

    Args:
        space: the state space.
        failure: the run, and the property that it violates. For an example, that is the `sometimes` which the run makes true.
        traced: the trace of the run.

    Attributes:
        cluster: the provenance of the run.
        error: the error of the last tick, or the violation of a cluster invariant. It is None for a property of the model.
        witnesses: the facts from which an invariant derived its violation.
        answers: why each row exists or is missing, the most telling first.
    """

    def __init__(self, space: StateSpace, failure: Failure, traced: TracedRun) -> None:
        self._space = space
        self._run = failure.run
        self._has_raised = failure.error is not None
        self._traced = traced
        self.cluster = ModelProvenance(space, traced)
        self.error: Exception | None = traced.error
        self.witnesses: tuple[Fact, ...] = ()
        if failure.violated is None:
            answers = iter(()) if self._has_raised else self._explain_error()
        elif failure.violated.kind == "every_history":
            answers = self._explain_history(failure.violated)
        else:
            answers = self._explain_predicate(failure.violated)
        self.answers: list[Why | WhyNot] = []
        with suppress(BloomError):  # Some rows cannot be explained, such as a row of a module whose derivation is unknown.
            self.answers.extend(answers)

    def _explain_error(self) -> Iterator[Why | WhyNot]:
        """Explain the rows behind a violated invariant, or the input of a tick that raised another error."""
        watchdogs = [] if self.error is not None else self._check_cluster_invariants()
        if isinstance(self.error, InvariantViolation):
            self.witnesses = witnesses_in_trace(self._traced.trace, self.cluster, watchdogs, self.error)
            yield from self._explain_present((fact.node, fact.collection, fact.row) for fact in self.witnesses)
        elif (letter := self._traced.failed_input) is not None:
            yield from explain_dead_letter(self.cluster, letter, self._traced.trace.events[-1].time, self.error)

    def _check_cluster_invariants(self) -> list[Watchdog]:
        """Evaluate the cluster invariants in the last state again, and set `error`. Return the checker that found the violation."""
        for invariants in invariants_of(self._space):
            watchdog = Watchdog(invariants.instance, None, invariants.program)
            for node, sources in enumerate(invariants.sources):
                address = self._space.address_of(node)
                watchdog.add_node(address, address, frozenset(), sources)
                watchdog.restored(address, sorted_rows(self._space.local(self._run.states[-1], node).rows))
            try:
                watchdog.check(cluster_time_s(self._space, self._run.states[-1]))
            except InvariantViolation as violation:
                self.error = violation
                return [watchdog]
        return []

    def _explain_history(self, prop: Property) -> Iterator[Why | WhyNot]:
        """Explain the replies to the operations that the checker blames, the latest first. If it blames none, explain the last reply."""
        result = None if self._has_raised else failed_check(prop, history_of_run(self._space, self._run))
        ends = {operation.end_s for violation in (result._violations if result is not None else ()) for operation in violation.operations}
        replies = self._traced.replies
        steps = [step for step in reversed(replies) if step in ends] or list(replies)[-1:]
        yield from self._explain_present(replies[step] for step in steps)

    def _explain_predicate(self, prop: Property) -> Iterator[Why | WhyNot]:
        """Explain the rows that decide a predicate. The first answers are one of each kind, because a report shows only few."""
        witnesses = predicate_witnesses(self._space, prop, self._run, self._has_raised)
        rows = [(self._space.address_of(node), collection, row) for node, collection, row in witnesses.present]
        kinds: list[Iterator[Why | WhyNot]] = [
            self._explain_present(rows if prop.kind == "every_step" else sorted(rows, key=self._inserted_at, reverse=True)),
            self._explain_missing(witnesses.missing),
            self._explain_messages(witnesses.messages),
        ]
        for count in (1, _MAX_ROWS_OF_A_KIND - 1):
            for answers in kinds:
                yield from islice(answers, count)

    def _inserted_at(self, place: AddressedRow) -> float:
        """Return the time at which a node last inserted a row, or -1 if no tick did."""
        fact = self.cluster.latest_fact(*place)
        if fact is None:
            return -1
        prover = self.cluster.prover(fact.node, fact.incarnation)
        stretch = prover.replay.timeline(fact.collection).last(fact.row, fact.tick)
        return self.cluster.time(prover, stretch.since) if stretch is not None and stretch.since else -1

    def _explain_present(self, places: Iterable[AddressedRow]) -> Iterator[Why]:
        """Explain each row in the last tick in which its node had it."""
        for place in islice(places, _MAX_ROWS_OF_A_KIND):
            if (fact := self.cluster.latest_fact(*place)) is not None:
                yield graph(self.cluster.prover(fact.node, fact.incarnation), fact)

    def _explain_missing(self, rows: Iterable[NodeRow]) -> Iterator[WhyNot]:
        """Explain why each row is missing after the last tick of its node."""
        for node, collection, row in rows:
            # There is no answer if the node never started, or if it had the row until it crashed.
            with suppress(BloomError):
                run, tick = self.cluster.moment(self._space.address_of(node), None, None)
                answer = why_not(self.cluster.prover(run.node, run.incarnation), collection, row, tick, self.cluster)
                yield with_unread_message(self.cluster, answer, row)

    def _explain_messages(self, messages: Iterable[ModelMessage]) -> Iterator[Why]:
        """Explain how each message in flight was derived, by the tick that sent it first."""
        for message in messages:
            sent = self._traced.first_sends[message.no]
            [row] = sent.rows[message.channel]
            prover = self.cluster.prover(sent.node, sent.incarnation)
            tick = self.cluster.incarnations[sent.node, sent.incarnation].sender_of(message.channel, row, sent.step)
            if tick:  # The request of a client comes from no tick.
                fact = prover.fact(tick, message.channel, row)
                sending = Message(sent.node, sent.peer, incarnation=sent.incarnation, tick=tick)
                yield explain_untraced_fact(self.cluster, fact, tuple(prover.sent(fact, sending)))


def sorted_rows(rows_by_collection: Mapping[str, Iterable[PlainRow]]) -> dict[str, list[PlainRow]]:
    """Sort the rows of each collection, so that a report does not depend on the hash seed."""
    return {name: sorted(rows, key=shown) for name, rows in rows_by_collection.items()}

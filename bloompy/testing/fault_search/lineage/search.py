"""Lineage-driven search: find the messages and nodes that a good result depends on, and inject the faults that remove them.

A test calls `expect` to name its good result: the rows that its nodes must have at the end. The search runs the test without faults, and
asks which messages and nodes the result came from. Each way to produce the result is a *derivation*.
The search then tries faults that block all known derivations. If the result is missing, these faults are a counterexample.
If the result is still there, it has another derivation, and the search learns that one too.

These *hypotheses* (`hypotheses.py`) are not enough, because the derivations do not show everything. The result may also depend on
negation, aggregates, deletions, timeouts, or rows that are sent only once. So the search has two more parts:

- The *proof* (`fault_enumeration.py`) tries all other faults that change the run. Only the proof can make a search complete.
- If the proof cannot finish within `max_runs`, most of the remaining runs go to *detours* (`detours.py`). They first make the
  program reach its result in another way, and then block the derivations of that way.

The method is from Alvaro, Rosen, Hellerstein, "Lineage-driven Fault Injection", SIGMOD 2015. Unlike in the paper, a fault loses
everything that one node sends to another at one time, and the search uses no solver. If a rule negates a view, the search also traces why
the view lacked the row. The search does not trace why a table row or a message was missing.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from inspect import unwrap
from typing import Any
from weakref import WeakKeyDictionary

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.interrupts import InterruptHold
from bloompy.base.markup import result_cards
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.progress_line import ProgressLine
from bloompy.base.runner_signals import is_skip, keeping_failure
from bloompy.engine.provenance import why_graph_builder
from bloompy.engine.provenance.answers import Fact
from bloompy.errors import NotDeterministic, OutcomeMissing, UsageError
from bloompy.program import machine_of
from bloompy.sim.argument_checks import allowed
from bloompy.sim.node import SimNode
from bloompy.sim.provenance import SimulationProvenance, cluster_of, partitions_for
from bloompy.sim.schedule import Decision, Schedule
from bloompy.sim.simulation import Simulation
from bloompy.sim.vacuity import audit
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.sim.vacuity.evidence import gathering, is_gathering, note_check
from bloompy.sim.vacuity.failure_comparison import failure_of, kind_of
from bloompy.sim.vacuity.reporting import VacuityChecks
from bloompy.sim.vacuity.verdict_line import Verdict
from bloompy.testing.fault_search.lineage.coverage import ALLOWABLE, LineageCoverage
from bloompy.testing.fault_search.lineage.detours import DetourSearch, PassedRun
from bloompy.testing.fault_search.lineage.fault_enumeration import FaultSetEnumerator, FaultSetFrontier, FaultSetSimulation
from bloompy.testing.fault_search.lineage.fault_formulas import FaultBounds, FaultPlan, Faults, in_order
from bloompy.testing.fault_search.lineage.hypotheses import FaultHypotheses, Goal
from bloompy.testing.fault_search.lineage.verdict import lineage_verdict
from bloompy.testing.fault_search.running import DECORATED, Outcome, Plan

type Test = Callable[[Simulation], object]
"""A test: a function that gets a simulation, adds nodes, runs it, and calls `expect` at its end."""

_FAULTLESS_OPTIONS = frozenset({"latency_s", "dead_letters", "limits", "pool", "start_s", "allow"})
"""The arguments of `Simulation` that add no faults of their own.

If the caller gives any other argument, the search skips its proof.
"""

_HYPOTHESES_ALONE = 100
"""After this many runs, the other parts of the search begin even if hypotheses are left. These could otherwise use up all runs."""

_HYPOTHESIS_STEPS = 10_000
"""How many fault sets the search examines to find hypotheses, before it leaves all runs to its other parts. That takes a few seconds."""

_DETOURS_PER_TURN = 6
"""How many runs the detours get for each run of the proof, once the proof cannot finish."""

_EXPECTED: WeakKeyDictionary[Simulation, dict[Goal, tuple[int, int]]] = WeakKeyDictionary()
"""For each simulation, the rows that its test has expected, each with the (incarnation, tick) at which the node had it.

A simulation's entry is empty if the test named only nodes that are down. There is no entry if the test never called `expect`.
"""


def expect(sim: Simulation, node: str | SimNode, collection: str, row: Any, *, allow: str | Iterable[str] = ()) -> None:
    """Assert at the end of a test that a node has a row. A node that is down need not have the row.

    A test with `random_faults` fails if `expect` never checked a row, because the named nodes were down in every run.

    Args:
        sim: the simulation.
        node: the node, or its address.
        collection: the name of the collection. For a collection of an inner module, write a dotted name such as "kvs.put".
        row: the row, or its key.
        allow: pass "node down" if the node is meant to be down in every run.

    Raises:
        OutcomeMissing: the node is up, and does not have the row.
        UsageError: there is no such node or collection, or the row does not fit the collection. This is checked even if the node is down.
    """
    address = node.address if isinstance(node, SimNode) else node
    # Of a group, we ask the partition that owns the row. If `row` does not tell the owner, we prefer a partition that has such a row.
    partitions = [sim[partition] for partition in partitions_for(sim, address, collection, row)]
    sim_node = max(partitions, key=lambda partition: not partition.up or _has_row(partition, collection, row))
    machine = machine_of(sim_node.program)
    pattern = why_graph_builder.parse_row_or_key(why_graph_builder.schema_of(machine, collection), collection, row)
    may_be_down = bool(allowed("expect", allow, ["node down"]))
    # In a single run, it is normal that a fault has crashed the node. So complain only if a search finds the node down in all its runs.
    if is_gathering():
        hint = 'restart a node first, for example with sim.calm(); if you intend this, give expect(…, allow="node down")'
        note_check("expect", applied=int(sim_node.up or may_be_down), missing="all nodes that it names were down", hint=hint)
    goals = _EXPECTED.setdefault(sim, {})
    if not sim_node.up:
        return
    if not _has_row(sim_node, collection, row):
        shown = why_graph_builder.question_text(machine, collection, row)
        missing = OutcomeMissing(f"{address} has no {shown} at {time_text(sim.now)}", hint="sim.why_not(…) explains why")
        missing.asked = address, collection, row
        raise missing
    goals[sim_node.address, collection, tuple(sorted(pattern.items()))] = sim_node.incarnation, machine.step


def _has_row(node: SimNode, collection: str, row_or_key: Any) -> bool:
    """Return whether a running node has a row. `...` stands for a value that does not matter."""
    machine = machine_of(node.program)
    pattern = why_graph_builder.parse_row_or_key(why_graph_builder.schema_of(machine, collection), collection, row_or_key)
    rows = machine.evaluator.read(collection)
    key_columns = machine.program.schemas[collection].key_indexes
    if pattern.keys() >= set(key_columns):
        # The pattern has the whole key, so one lookup is enough. A key with one column is stored without a tuple.
        key = pattern[key_columns[0]] if len(key_columns) == 1 else tuple(pattern[i] for i in key_columns)
        row = rows.get(key)
        return row is not None and all(row[i] == value for i, value in pattern.items())
    return any(all(row[i] == value for i, value in pattern.items()) for row in rows.values())


@frozen
class Trial:
    """One run of the search.

    Attributes:
        faults: the faults of the run.
        end: how it ended, in words.
    """

    faults: Faults
    end: str


@frozen
class LineageResult:
    """The result of a lineage-driven search. Print it for a summary, which begins with the verdict line if the search has passed.

    The object is truthy only if the search ended without a counterexample, so you can write `assert lineage_driven(…)`.

    Attributes:
        faults: the faults that break the test, or None.
        schedule: the same faults for `Simulation(schedule=…)`, or None.
        error: the error of the failing run, or None.
        confirmed: whether the run failed in the same way when it was repeated with this schedule.
        trials: all runs, in order.
        complete: whether the search covered all faults within the limits. If it did, no counterexample exists within these limits.
        end_s: when the test ends without faults, in seconds.
        bounds: the limits for faults.
        sim: the failing run, or the last one. Use it for `sim.trace`, `sim.why` and `sim.why_not`.
        exhausted: whether the search tried all faults that block the known derivations. That is a good sign, but not a proof.
        left: why the search is not complete, in words.
        checked: one sentence that counts the expected rows, messages and faults that the search covered.
        prove: whether the caller asked the search to try all faults within the limits.
    """

    faults: Faults | None
    schedule: Schedule | None
    error: BaseException | None
    confirmed: bool
    trials: tuple[Trial, ...]
    complete: bool
    end_s: float
    bounds: FaultBounds
    sim: Simulation = field(repr=False, eq=False)
    exhausted: bool = False
    left: str = ""
    checked: str = ""
    prove: bool = True

    def __bool__(self) -> bool:
        """Return False if there is a counterexample, or if the search stopped before it had tried all the required faults."""
        return not self.found and (self.complete or (self.exhausted and not self.prove))

    @property
    def found(self) -> bool:
        """Whether there is a counterexample."""
        return self.faults is not None

    @property
    def runs(self) -> int:
        """The number of runs."""
        return len(self.trials)

    @fitted_to_stdout
    def __str__(self) -> str:
        return "\n".join(self._shown_lines())

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        from bloompy.testing.fault_search import run_display  # Imported here, because only notebooks need it.

        headline, *details = self._shown_lines()
        if self.schedule is None or self.error is None:
            return result_cards.card("passed" if self else "undecided", headline, result_cards.remarks(*map(str.strip, details)))
        remarks = result_cards.remarks(headline, "" if self.confirmed else "these faults alone do not repeat the failure")
        sections = run_display.run_html(self.sim, self.schedule, self.error)
        return result_cards.card("failed", run_display.error_text(self.sim, self.error), remarks, sections)

    def _verdict(self) -> Verdict:
        """Return the verdict line of a search that has passed."""
        return lineage_verdict(self.bounds, self.sim, end_s=self.end_s, runs=self.runs, is_proof=self.complete)

    def _shown_lines(self) -> list[str]:
        return [str(self._verdict()), *self._lines()] if self else list(self._lines())

    def _lines(self) -> Iterator[str]:
        """Yield the lines of the summary that follow the verdict."""
        bounds = self.bounds
        losses = f"lost messages before {time_text(bounds.end_s)}" if bounds.omissions else "no lost messages"
        crashes = f"at most {counted(bounds.crashes, 'crash', 'crashes')}" if bounds.crashes else "no crashes"
        limits = f"the test ends at {time_text(self.end_s)}; {losses}, {crashes}"
        runs = counted(self.runs, "run")
        if self.faults is None:
            tried = f"all faults tried in {runs}" if self.complete else f"not all faults tried in {runs}"
            yield f"no counterexample, {tried} ({limits})"
            if self.left:
                yield f"  {self.left}"
            if self.checked:
                yield f"  {self.checked}"
            return
        yield f"counterexample in run {self.runs:,} ({limits})"
        assert self.schedule is not None
        yield from (f"  {line}" for line in self.schedule.words() or ["no fault is needed"])
        yield f"  {type(self.error).__name__}: {self.error}"
        if not self.confirmed:
            yield "  (these faults alone do not repeat the failure)"


@must_use
def lineage_driven(
    test: Test,
    *,
    end_of_faults_s: float,
    crashes: int = 0,
    omissions: bool = True,
    max_runs: int = 1_000,
    seed: int = 0,
    prove: bool = True,
    allow: str | Iterable[str] = (),
    **options: Any,
) -> LineageResult:
    """Search for faults that break the result of a test.

    The search first tries the faults that block the result's derivations, and then all other faults. If these are too many for
    `max_runs`, it prefers faults that change how the result is reached, and blocks the new derivations too.

    The search fails in these cases, unless `allow` has their name:

    - "no messages": no node sends a message to another one before the end of the faults.
    - "no faults": no fault could happen.
    - "local rows": no expected row came from a message.
    - "never reached": the condition of a `sim.sometimes` was true in no run.

    Args:
        test: a function of a simulation. A decorated test works too. In a run without faults, the test must call `expect` at least once.
        end_of_faults_s: all faults happen before this time.
        crashes: how many nodes may crash. They stay down.
        omissions: whether messages can be lost.
        max_runs: how many runs to make at most. The runs that remove needless faults from a counterexample do not count.
        seed, **options: arguments of `Simulation`.
        prove: pass False to stop after trying all faults that block the known derivations. Then the result is never `complete`.
        allow: turns off the errors which say that the search checked little or nothing.
            Give one or several of "no messages", "no faults", "local rows" and "never reached". You can also give the names that
            `Simulation(allow=…)` accepts.

    Raises:
        UsageError: the test expects nothing, or only rows of nodes that are down. Or it adds a replicated class.
        NothingChecked: the nodes send no messages, no fault could happen, or a checker in the test had nothing to check in any run.
        DoubtfulTest: the search checked less than it appears to.
        NotDeterministic: the same faults break the test in one run, and not in another.
    """
    vacuity_checks = VacuityChecks.of("lineage_driven", allow, (*ALLOWABLE, *audit.ALLOWED))
    if simulation_allows := vacuity_checks.allow.intersection(audit.ALLOWED):
        options["allow"] = simulation_allows
    if max_runs < 1:
        raise UsageError(f"max_runs={max_runs!r} allows no run", hint="give 1 or more")
    search = _LineageSearch(
        unwrap(getattr(test, DECORATED, test)), FaultBounds(end_of_faults_s, crashes, omissions, {}), max_runs, seed, prove, options
    )
    with search.progress:
        with gathering() as evidence:
            result = search.result()
        coverage = search.coverage()
        if result.exhausted and not result.found:
            coverage.check(vacuity_checks, complete=result.complete)
            evidence.raise_if_vacuous(result.runs)
        return evolve(result, checked=str(coverage), prove=prove)


class _LineageSearch:
    """One lineage-driven search. Call `result` once to run it, and then `coverage`.

    Attributes:
        hypotheses: learns the derivations of the expected rows, and proposes the next fault set.
        trials: all runs so far.
        end_s: the time at which the run without faults ended.
        sent_s: the time at which each frame between two nodes was sent, in the run without faults.
        goals: all rows that the test has expected in any run outside the proof.
        reached: how often the condition of each `sometimes` was true.
        progress: the line that shows how far the search has come. The caller enters it.
    """

    def __init__(self, test: Test, bounds: FaultBounds, max_runs: int, seed: int, prove: bool, options: dict[str, Any]) -> None:
        self.test = test
        self.max_runs = max_runs
        self.seed = seed
        self.prove = prove
        # Ignore the option `trace`: the search always needs a trace to compute the derivations.
        self.options = {name: value for name, value in options.items() if name != "trace"}
        self.hypotheses = FaultHypotheses(bounds, _HYPOTHESIS_STEPS if prove else math.inf)
        self.trials: list[Trial] = []
        self.end_s = 0.0
        self.sent_s: list[float] = []
        self.goals: set[Goal] = set()
        self.reached: Counter[str] = Counter()
        self.progress = ProgressLine("searching by lineage", lambda: f"{len(self.trials):,} of at most {counted(max_runs, 'run')}")
        self._hypothesis: Faults | None = frozenset()  # the next one to try, or None if all were tried
        self._last_sim: Simulation  # the run of the latest hypothesis
        self._failure: LineageResult | None = None
        self._is_proved = False
        self._unclear = ""  # why the proof cannot compare states

    def coverage(self) -> LineageCoverage:
        """Return what the search has covered so far."""
        return LineageCoverage(
            bounds=self.hypotheses.bounds,
            rows=len(self.goals),
            rows_need_messages=self.hypotheses.met_message,
            frames=len(self.sent_s),
            early_frames=sum(round(time_s, 9) < self.hypotheses.bounds.end_s for time_s in self.sent_s),
            tried=frozenset(fault for trial in self.trials for fault in trial.faults),
            never_reached=tuple(name for name, times in self.reached.items() if not times),
        )

    def result(self) -> LineageResult:
        """Run the search, and return its result."""
        faulty_options = self.options.keys() - _FAULTLESS_OPTIONS
        self._try_hypothesis()
        while self._hypothesis is not None and self._goes_on() and (not self.prove or len(self.trials) < _HYPOTHESES_ALONE):
            self._try_hypothesis()
        if self.prove and self._failure is None:
            self._take_turns(None if faulty_options else self._start_proof())
        if self._failure is not None:
            return self._failure
        exhausted = self._is_proved or (self._hypothesis is None and not self.hypotheses.gave_up)
        if self._is_proved:
            left = ""
        elif not exhausted:
            left = "some faults that remove what the outcome relies on were not tried"
        elif not self.prove:
            left = "other fault sets were not tried: prove=False"
        elif faulty_options:
            left = f"not all other fault sets were tried: {', '.join(sorted(faulty_options))} may add faults of its own"
        else:
            left = "all faults that remove what the outcome relies on were tried, but not all others"
            if self._unclear:
                left += f" (equivalent ones could not be skipped, because of: {self._unclear})"
        return LineageResult(
            faults=None,
            schedule=None,
            error=None,
            confirmed=False,
            trials=tuple(self.trials),
            complete=self._is_proved,
            end_s=self.end_s,
            bounds=self.hypotheses.bounds,
            sim=self._last_sim,
            exhausted=exhausted,
            left=left,
        )

    def _goes_on(self) -> bool:
        """Return whether the search needs another run, and may make it."""
        return self._failure is None and not self._is_proved and len(self.trials) < self.max_runs

    def _take_turns(self, proof: FaultSetEnumerator | None) -> None:
        """Share the remaining runs among the hypotheses, the proof (if one is possible) and the detours."""
        detours = self._try_detours()
        has_detours = True
        while self._goes_on() and (self._hypothesis is not None or proof is not None or has_detours):
            if self._hypothesis is not None:
                self._try_hypothesis()
            if proof is not None and self._goes_on():
                self._continue_proof(proof)
            # A proof that finishes finds every failure. So detours get no run that could keep it from finishing.
            if proof is None or len(self.trials) + proof.frontier.waiting > self.max_runs:
                for _ in range(_DETOURS_PER_TURN):
                    if self._goes_on():
                        has_detours = next(detours, False)

    # -- the three parts of the search

    def _try_hypothesis(self) -> None:
        """Make one run with faults that block all known derivations of an expected row. The first run has no faults."""
        faults = self._hypothesis
        assert faults is not None
        sim, error = self._run(faults)
        self._last_sim = sim
        if not self.trials:
            self.end_s = sim.now
            self.sent_s = [event.time for event in sim.trace if event.kind == "send" and event.peer != event.node]
        if error is not None:
            self._failure = self._counterexample(faults, sim, error)
        else:
            self._learn(faults, sim)
            self._hypothesis = self.hypotheses.next()

    def _start_proof(self) -> FaultSetEnumerator:
        """Prepare to try all fault sets within the bounds."""
        frontier = FaultSetFrontier(self.hypotheses.bounds, self.hypotheses.weight())
        proof = FaultSetEnumerator(self.test, frontier, self.seed, self.options, self.reached)
        if "limits" in self.options:
            # The proof saves runs by comparing fingerprints of states. These fingerprints ignore the order of simultaneous messages.
            # With the option `limits` that order may matter, so stop comparing states.
            frontier.give_up_states("limits")
        self._unclear = frontier.incomparable_reason
        return proof

    def _continue_proof(self, proof: FaultSetEnumerator) -> None:
        """Run the next fault set of the proof."""
        frontier = proof.frontier
        faults = frontier.pop()
        self.progress.update()
        error = proof.run(faults)
        if error is None:
            self.trials.append(Trial(faults, "nothing is wrong"))
            self._is_proved = not frontier.waiting
        else:
            # Repeat the failure in an ordinary run, which has a trace. Ctrl-C must wait, because only that run counts.
            with InterruptHold(), keeping_failure():
                sim, repeated_error = self._run(faults)
            if is_skip(repeated_error):
                raise NotDeterministic(f"the same faults break the test once, and skip it once: {', '.join(map(str, faults))}\n{error}")
            if repeated_error is not None:
                self._failure = self._counterexample(faults, sim, repeated_error)
            elif frontier.moments is None:
                raise NotDeterministic(f"the same faults break the test only in one of two runs: {', '.join(map(str, faults))}\n{error}")
            else:
                # The ordinary run passed. To make states comparable, the failing run sorted
                # simultaneous events by node. That order may have caused the failure, so stop comparing states.
                frontier.give_up_states("the order of what happens at one time")
        self._unclear = frontier.incomparable_reason

    def _try_detours(self) -> Iterator[bool]:
        """Make the runs that a `DetourSearch` proposes, and yield True after each run that passed."""
        plans = DetourSearch(self.hypotheses.bounds, self.seed).plans()
        plan = next(plans)
        while True:
            sim, error = self._run(plan)
            if error is not None:
                self._failure = self._counterexample(*self._without_needless_faults(sim, error))
                return
            faults = frozenset(sim.injected)
            self._record_pass(faults, sim)
            cluster = cluster_of(sim)
            goals = {goal: partial(_fact_of_goal, cluster, goal, *moment) for goal, moment in _EXPECTED.get(sim, {}).items()}
            yield True
            try:
                plan = plans.send(PassedRun(faults, sim.trace.events, cluster, goals))
            except StopIteration:
                return

    def _without_needless_faults(self, sim: FaultSetSimulation, error: BaseException) -> tuple[Faults, Simulation, BaseException]:
        """Drop faults from a failing run as long as it fails in the same way. Return the remaining faults, their run, and its error.

        An outage loses many more messages than the failure needs. These runs do not count as runs of the search.
        """
        untried = in_order(sim.injected)
        while untried:
            with keeping_failure():
                smaller_sim, smaller_error = self._run(frozenset(sim.injected - {untried.pop()}))
            if smaller_error is not None and kind_of(smaller_error) == kind_of(error):
                sim = smaller_sim
                error = smaller_error
                # A fault that was needed before may be needless now, so it gets another try at the end.
                needed_before = sim.injected.difference(untried)
                untried = in_order(needed_before) + [fault for fault in untried if fault in sim.injected]
        return frozenset(sim.injected), sim, error

    # -- runs

    def _run(self, faults: FaultPlan) -> tuple[FaultSetSimulation, BaseException | None]:
        """Run the test with some faults. Return the simulation, and the error of the test or None."""
        self.progress.update()
        sim = FaultSetSimulation(faults, self.seed, **self.options)
        error = sim.failure_of(self.test)
        if sim.refusal is not None:
            raise sim.refusal
        if error is None:
            sim.passed()
        elif not is_skip(error):
            self.progress.failure_text = partial(self._failure_text, sim, error)
        return sim, error

    def _failure_text(self, sim: Simulation, error: BaseException) -> str:
        """Describe a failing run for an interrupt: its error, its faults and its replay token."""
        schedule = schedule_of(sim)
        outcome = Outcome(plan=Plan(seed=self.seed), error=error, kind=kind_of(error), schedule=schedule, sim=sim)
        return "\n".join([f"{type(error).__name__}: {error}", *schedule.words(), f"Its replay token is {outcome.word}"])

    def _counterexample(self, faults: Faults, sim: Simulation, error: BaseException) -> LineageResult:
        """Return the result for a failing run. Replay its faults as an ordinary schedule first, to confirm the failure."""
        self.trials.append(Trial(faults, f"{type(error).__name__}: {error}".splitlines()[0]))
        schedule = schedule_of(sim)
        replay = Simulation(self.seed, schedule=schedule, **self.options)
        with keeping_failure():
            replay_error = failure_of(self.test, replay)
        confirmed = replay_error is not None and kind_of(replay_error) == kind_of(error)
        return LineageResult(
            faults=faults,
            schedule=schedule,
            error=error,
            confirmed=confirmed,
            trials=tuple(self.trials),
            complete=False,
            end_s=self.end_s,
            bounds=self.hypotheses.bounds,
            sim=replay if confirmed else sim,
        )

    # -- learning

    def _learn(self, faults: Faults, sim: Simulation) -> None:
        """Record a run that passed, and learn the derivations of its expected rows. Raise UsageError if the first run expected no rows."""
        goals = _EXPECTED.get(sim, {})
        if not goals and not self.trials:
            if sim in _EXPECTED:
                hint = "also expect a row of a node that is up, or restart a node first"
                raise UsageError("the test expects nothing, because all nodes that it names are down even without faults", hint=hint)
            raise UsageError("the test expects nothing", hint='call expect(sim, "node", "collection", row) at its end')
        cluster = cluster_of(sim)
        facts = {goal: _fact_of_goal(cluster, goal, incarnation, tick) for goal, (incarnation, tick) in goals.items()}
        self.hypotheses.learn(faults, cluster, facts)
        self._record_pass(faults, sim)

    def _record_pass(self, faults: Faults, sim: Simulation) -> None:
        """Add a run that passed to the trials, and to the coverage."""
        goals = _EXPECTED.get(sim, {})
        self.goals.update(goals)
        self.reached.update(sim.reached)
        end = "the outcome is there" if goals else "nothing was expected"
        self.trials.append(Trial(faults, end))


def schedule_of(sim: Simulation) -> Schedule:
    """Return the lost messages and crashes of a run as a schedule that repeats them."""
    decisions: dict[tuple[str, Any], Decision] = {}
    tick_counts: dict[str, int] = {}
    for event in sim.trace:
        if event.kind == "tick":
            tick_counts[event.node] = tick_counts.get(event.node, 0) + 1
        elif event.kind == "drop" and event.text == "lost":
            frame_point = event.node, event.peer, event.ordinal
            decisions["drop", frame_point] = Decision("drop", frame_point, True)
        elif event.kind == "crash":
            crash_point = event.node, "tick", tick_counts.get(event.node, 0)
            decisions["crash", crash_point] = Decision("crash", crash_point, [None, "crash"])
    # The trace leaves out the frames with which a sender finds the right partition.
    for frame_point in sim.omitted_frames if isinstance(sim, FaultSetSimulation) else ():
        decisions.setdefault(("drop", frame_point), Decision("drop", frame_point, True))
    return Schedule(tuple(decisions.values()))


def _fact_of_goal(cluster: SimulationProvenance, goal: Goal, incarnation: int, tick: int) -> Fact:
    """Return the `Fact` for an expected row, in the tick in which `expect` found the row."""
    node, collection, pattern = goal
    prover = cluster.prover(node, incarnation)
    # The test may have left out columns, even those of the key.
    row = next(iter(prover.replay.at(tick)[collection].find(dict(pattern))))
    return prover.fact(tick, collection, row)

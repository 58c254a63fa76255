"""Run a test once, repeat a run, or check that two runs are equal."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext
from contextvars import ContextVar
from functools import partial
from typing import Any, cast

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import time_text
from bloompy.base.interrupts import InterruptHold, uninterrupted
from bloompy.base.markup import result_cards
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.runner_signals import is_timeout, keeping_failure
from bloompy.errors import NotDeterministic, UsageError
from bloompy.sim.faults import Faults
from bloompy.sim.schedule import Schedule, decode_token, encode_token
from bloompy.sim.simulation import Simulation
from bloompy.sim.trace import Trace
from bloompy.sim.vacuity.evidence import Ledger, gathering
from bloompy.sim.vacuity.failure_comparison import Kind, failure_of, kind_of
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan
from bloompy.testing.fault_search.nemesis.simulation import NemesisSimulation
from bloompy.testing.fault_search.server_rules import server_checksums, warn_if_servers_changed

__all__ = ["DECORATED", "NoTrace", "Outcome", "Plan", "Test", "check_deterministic", "plan_of", "replay", "run_once", "traced"]

type Test = Callable[[Simulation], object]
"""A test: a function that gets a simulation, adds nodes, runs it, and raises an error if something is wrong."""


REPORT = "bloompy_report"
"""The name of the attribute in which an exception carries its `Report`."""

DECORATED = "bloompy_test"
"""The name of the attribute in which a decorated test keeps its original function."""

IS_DECORATOR_RUNNING: ContextVar[bool] = ContextVar("bloompy decorator is running", default=False)
"""Whether a decorator such as `random_faults` is running a test."""


@frozen(kw_only=True)
class Plan:
    """How to run a test.

    Attributes:
        seed: the seed for all random choices.
        schedule: the exact faults and choices of the run, or None to draw them at random.
        faults: the faults to choose from.
        order, depth, frames: as for `Simulation`.
        options: more arguments of `Simulation`.
        untraced: keep no trace, which is twice as fast. If the test reads the trace, the run is repeated with a trace.
        aim: the plan that says when and where the random faults happen. A campaign (a series of runs) computes it from its earlier runs.
        server_checksums: for the plan of a replay token, the checksums that the rules of our servers had in its run.
        restarts_all_nodes: whether a model restarts every node when the faults end, even one of `model.crash(restart=False)`.
            Release 0.5.0 did that, so its replay tokens need it.
        retries_inputs: whether a model gives an input again if a crash has undone it. Releases before 0.9.0 did not.
    """

    seed: int = 0
    schedule: Schedule | None = None
    faults: Faults | None = None
    order: str = "latency"
    depth: int = 3
    frames: int = 100
    options: Mapping[str, Any] = field(factory=dict)
    untraced: bool = False
    aim: FaultPlan | None = field(default=None, repr=False)
    server_checksums: Mapping[str, int] | None = field(default=None, repr=False, eq=False)
    restarts_all_nodes: bool = field(default=False, repr=False)
    retries_inputs: bool = field(default=True, repr=False)

    def simulation(self, make: Callable[..., Simulation] | None = None) -> Simulation:
        """Create the simulation for one run of this plan. `make` replaces the class of the simulation."""
        options: dict[str, Any] = {**self.options, "trace": False} if self.untraced else dict(self.options)
        if make is None:
            # A schedule already has all faults, so a replay needs no `NemesisSimulation` to choose them.
            make = Simulation if self.aim is None or self.schedule is not None else partial(NemesisSimulation, self.aim)
        sim = make(
            self.seed,
            faults=self.faults,
            schedule=self.schedule,
            order=cast(Any, self.order),  # The simulation checks the value.
            depth=self.depth,
            frames=self.frames,
            **options,
        )
        # The audit looks for mistakes in the test. It can delay its report until the test ends, because `run_once` will call
        # `sim.passed()`.
        sim.audit.has_end = True
        sim._restarts_all_nodes = self.restarts_all_nodes
        sim._retries_inputs = self.retries_inputs
        return sim


@frozen(kw_only=True, eq=False)
class Outcome:
    """The result of a run.

    Attributes:
        plan: how the test was run.
        error: the error that ended the run, or None.
        kind: the identity of the failure. Two failures with the same kind count as the same. Empty if the run passed.
        schedule: the faults and random choices. With the same seed, they repeat the run.
        sim: the simulation at the end of the run.
        evidence: how many things, such as answered operations, each check examined.
    """

    plan: Plan
    error: BaseException | None
    kind: Kind
    schedule: Schedule
    sim: Simulation = field(repr=False)
    evidence: Ledger = field(factory=Ledger, repr=False)

    @property
    def failed(self) -> bool:
        """Whether the run failed."""
        return self.error is not None

    @property
    def counts(self) -> Counter[str]:
        """How often each kind of fault happened."""
        return self.sim.counts

    @property
    def reached(self) -> Counter[str]:
        """How often the condition of each `sometimes` was true."""
        return self.sim.reached

    @property
    def frames(self) -> int:
        """How many frames were sent."""
        return sum(link.sent for link in self.sim.network.links)

    @property
    def length(self) -> int:
        """The length of the run: its number of frames plus its number of ticks."""
        return self.frames + sum(host.tick_count for host in self.sim.hosts.values())

    @property
    def word(self) -> str:
        """The replay token, for `replay` and `--bloompy-replay`."""
        run = [self.plan.seed, _as_json(self.schedule)]
        checksums = server_checksums(self.sim)
        return encode_token([*run, checksums] if checksums else run)

    @fitted_to_stdout
    def __str__(self) -> str:
        end = f"{type(self.error).__name__}: {self.error}".splitlines()[0] if self.failed else "passed"
        return f"seed {self.plan.seed}: {end}"

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return self._card(f"This is the run with seed {self.plan.seed}.")

    def _card(self, *remarks: str) -> str:
        """Return the verdict, some remarks on how the run was found, and the run itself, as HTML."""
        from bloompy.testing.fault_search import run_display  # Imported here, because only notebooks need it.

        headline = "passed" if self.error is None else run_display.error_text(self.sim, self.error)
        return result_cards.card("failed" if self.failed else "passed", headline, result_cards.remarks(*remarks), self._sections())

    def _sections(self) -> str:
        """Return the faults, the picture and the explanation of the run, as HTML."""
        from bloompy.testing.fault_search import run_display  # Imported here, because only notebooks need it.

        return run_display.run_html(self.sim, self.schedule, self.error, self.word)


def run_once(test: Test, plan: Plan | None = None, **changes: Any) -> Outcome:
    """Run a test in a new simulation.

    Args:
        test: a function of a simulation. A decorated test works too.
        plan: how to run the test. Or pass the attributes of the plan, as in `run_once(test, seed=7)`.

    Returns:
        the result, even if the test failed. Only Ctrl-C, a skip, an xfail, DoubtfulTest and the exception of pytest-timeout are raised.
    """
    plan = plan if plan is not None else Plan(**changes)
    outcome = run_in(None, test, plan)
    is_replay_of_token = plan.server_checksums is not None
    if is_replay_of_token and not outcome.failed and outcome.sim._has_follow_ups:
        return _with_shifted_faults(test, outcome.plan) or outcome
    return outcome


def _with_shifted_faults(test: Test, plan: Plan) -> Outcome | None:
    """Return the failure of a token whose faults strike at the times at which they did in release 0.8.0, or None if there is none.

    A token doesn't say which release has made it. That does no harm, since the result is a run of today's nodes in any case.
    """
    # Imported here, because few replays need these modules.
    from bloompy.testing.fault_search.shifted_faults import SimulationWithoutFollowUps
    from bloompy.testing.fault_search.shrink_simulation import DraftSimulation, is_numbered

    if plan.schedule is None or not any(map(is_numbered, plan.schedule.decisions)):
        return None
    earlier = run_in(partial(SimulationWithoutFollowUps, None), test, plan)
    assert isinstance(earlier.sim, DraftSimulation)
    if not earlier.failed:
        return None
    shifted = run_in(partial(DraftSimulation, earlier.sim.as_draft()), test, plan)
    return run_in(None, test, evolve(plan, schedule=shifted.schedule)) if shifted.failed else None


def run_in(make: Callable[..., Simulation] | None, test: Test, plan: Plan) -> Outcome:
    """Run a test as `run_once` does, in a simulation that `make` creates. With None, the plan chooses the class of the simulation."""
    sim = plan.simulation(make)
    no_trace = NoTrace(sim.trace) if plan.untraced else None
    if no_trace is not None:
        sim.trace = no_trace
    with InterruptHold(is_atomic=False), gathering() as evidence, naming_timed_out_run(sim):
        error = failure_of(sim._overtime.added_to(getattr(test, DECORATED, test)), sim)
        if error is None and not sim._overtime.has_left_test:
            sim.passed()
    if no_trace is not None:
        sim.trace = Trace()
        if no_trace.asked:
            # The test needs a trace, so this run does not count.
            return run_in(make, test, evolve(plan, untraced=False))
    if error is None:
        warn_if_servers_changed(sim, plan.server_checksums)
    if plan.server_checksums is not None:
        plan = evolve(plan, server_checksums=None)  # Runs that follow from this one, as in shrinking, are no replays of the token.
    kind = kind_of(error) if error is not None else ()
    return Outcome(plan=plan, error=error, kind=kind, schedule=sim.schedule, sim=sim, evidence=evidence)


@contextmanager
def naming_timed_out_run(sim: Simulation, schedule: Callable[[], Schedule] | None = None) -> Iterator[None]:
    """If pytest-timeout ends the block, add a note that names the run. `schedule` returns its faults if `sim.schedule` lacks them."""
    try:
        yield
    except BaseException as error:
        if is_timeout(error):
            faults = sim.schedule if schedule is None else schedule()
            token = Outcome(plan=Plan(seed=sim.seed), error=None, kind=(), schedule=faults, sim=sim).word
            moment = f"the run with seed {sim.seed}, after {time_text(sim.now)} of simulated time"
            error.add_note(f"The test timed out in {moment}. To replay the run up to that point: --bloompy-replay={token}")
        raise


@uninterrupted
def traced(test: Test, outcome: Outcome) -> Outcome:
    """Repeat a run that kept no trace, this time with a trace. If the new run does not fail in the same way, return the old outcome.

    A run in a `NemesisSimulation` is always repeated, even if it has a trace. That trace shows the planned length of each fault, although
    the fault may have ended earlier.
    """
    if not outcome.plan.untraced and not isinstance(outcome.sim, NemesisSimulation):
        return outcome
    with keeping_failure() if outcome.failed else nullcontext():
        repeated = run_once(test, evolve(outcome.plan, untraced=False, schedule=outcome.schedule))
    return repeated if repeated.kind == outcome.kind else outcome


class NoTrace(Trace):
    """A stand-in for the trace of a run that keeps none. Reading `events` sets `asked` and raises an error."""

    def __init__(self, of: Trace) -> None:
        vars(self).update(vars(of))  # The property below hides `events`.
        self.asked = False

    @property
    def events(self) -> Any:  # type: ignore[override]
        self.asked = True
        raise UsageError("this run keeps no trace", hint="a failing run is repeated with one; let this error end the test")


def plan_of(word: str, **settings: Any) -> Plan:
    """Read a replay token.

    Args:
        word: the replay token. The result of `Schedule.encode` works too, with the seed 0.
        **settings: more attributes of the plan.

    Returns:
        the plan that repeats the run.

    Raises:
        UsageError: the text is not a replay token.
    """
    data = decode_token(word)
    if isinstance(data, dict) and "model" in data:
        hint = "replay it with the test that printed it, or with model.replay(…)"
        raise UsageError(f"{word.strip()[:60]!r} is the replay token of a model, not of a simulation", hint=hint)
    match data:
        case [int(seed), list(decisions)]:
            checksums: dict[str, int] = {}
        case [int(seed), list(decisions), dict()]:
            checksums = data[2]
        case _:  # The result of `Schedule.encode` holds only the decisions.
            return _plan_of_schedule(Schedule.decode(word), **settings)
    return _plan_of_schedule(Schedule.decode(encode_token(decisions)), seed=seed, server_checksums=checksums, **settings)


def _plan_of_schedule(schedule: Schedule, **settings: Any) -> Plan:
    """Return the plan for the schedule of a token. Its records say which rules applied to its crashes, and older tokens lack them."""
    kinds = {decision.kind for decision in schedule.decisions}
    return Plan(
        schedule=schedule,
        restarts_all_nodes=bool(schedule._permanently_crashed) and "stays_down" not in kinds,
        retries_inputs="retry" in kinds or kinds.isdisjoint(("crash", "disk")),
        **settings,
    )


def replay(test: Test, word: str, **settings: Any) -> Outcome:
    """Repeat the run of a replay token, which begins with `bloompy1:`."""
    return run_once(test, plan_of(word, **settings))


def check_deterministic(test: Test, plan: Plan | None = None, **changes: Any) -> Outcome:
    """Run a test twice with the same seed, and compare the runs.

    Returns:
        the first run. It may have failed.

    Raises:
        NotDeterministic: the runs differ. The message shows the first difference.
    """
    first = run_once(test, plan, **changes)
    with keeping_failure() if first.failed else nullcontext():
        second = run_once(test, plan, **changes)
    difference = first.sim.trace.difference(second.sim.trace)
    if difference is None and first.kind == second.kind and first.schedule == second.schedule:
        return first
    hint = "the test or a program depends on more than the simulation: the real clock, random numbers, the order of a set, or kept state"
    raise NotDeterministic(f"two runs with seed {first.plan.seed} differ: {_describe_difference(first, second, difference)}", hint=hint)


def _describe_difference(first: Outcome, second: Outcome, lines: tuple[str, str] | None) -> str:
    """Return a text that says how two runs differ. `lines` has the first lines in which their traces differ, or None for equal traces."""
    if lines is not None:
        first_line, second_line = lines
        return f"the first has\n  {first_line}\nand the second\n  {second_line}"
    if first.kind != second.kind:
        return f"the first {_describe_result(first)} and the second {_describe_result(second)}"
    return f"the first has the faults\n{first.schedule}\nand the second\n{second.schedule}"


def _describe_result(outcome: Outcome) -> str:
    return f"fails with {type(outcome.error).__name__}" if outcome.failed else "passes"


def _as_json(schedule: Schedule) -> Any:
    """Return the decisions of a schedule as JSON data, in the form that a replay token holds."""
    return decode_token(schedule.encode())

"""`check_log`: measures how fast a log is, runs it under faults of that scale, and reports the first broken clause."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from math import inf
from string import ascii_lowercase
from typing import Any

from attrs import evolve, field, frozen

from bloompy import Bloom
from bloompy.base.progress_line import ProgressLine
from bloompy.errors import UsageError
from bloompy.language.declarations import Param
from bloompy.language.ir.nodes import Parameter
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy.sim.evaluator_pool import EvaluatorPool
from bloompy_paxos.rules.log import Log
from bloompy_paxos.testing.episodes import play
from bloompy_paxos.testing.group import Group, Times
from bloompy_paxos.testing.history import BrokenClause
from bloompy_paxos.testing.liveness import require_decision, require_leader, require_recovery
from bloompy_paxos.testing.log_user import user_of

_START_S = 1_000.0
"""A real clock does not begin at 0, so a decree with the time 0 must stand out."""
_REPORTED_STEPS = 30
_MOST_MEMBERS = 9


def check_log(
    log: type[Log], *, runs: int = 100, seed: int = 0, sizes: Sequence[int] = (3, 5, 3, 4, 3), params: Mapping[str, Any] | None = None
) -> None:
    """Check that a class keeps the clauses of `Log`, in simulated runs with faults.

    In pytest, `check_log(MyLog)` is a whole test.

    The runs lose, delay and duplicate messages, split the network, pause members and cut their power. Clocks may differ, but run at the
    same speed. The check first measures how long the log takes to elect and to decide, so the log may have any timers.
    The same arguments always give the same runs. A pass is not a proof.

    Args:
        log: a subclass of `Log` with the param `members`.
        runs: the number of runs with random faults.
        seed: the seed of the first of them. Each further run has the next seed.
        sizes: the numbers of members, which the runs use in turn. For the log of a single node, give `[1]`.
        params: other params of the log. Small limits let short runs reach its snapshots and batches.

    Raises:
        BrokenClause: the log has broken a clause. The error names it, and lists the last steps of the run.
        UsageError: the class is not such a log, or another argument is wrong.
    """
    __tracebackhide__ = True
    params = params or {}
    _check_arguments(log, runs, sizes, params)
    runner = _Runner(user_of(log, params))
    number = seed
    try:
        with ProgressLine("checking", lambda: f"{number - seed} of {runs} runs have passed, and the next has seed={number}") as progress:
            times = runner.run(_measure, sizes[0], _guess_times(runner.user, sizes[0]), seed=0)
            for number in range(seed, seed + runs):
                progress.update()
                runner.run(play, sizes[number % len(sizes)], times, number)
    except BrokenClause as broken:
        # The frames of the check say nothing about the log.
        raise broken.with_traceback(None) from broken.__cause__


def _check_arguments(log: type[Log], runs: int, sizes: Sequence[int], params: Mapping[str, Any]) -> None:
    if not (isinstance(log, type) and issubclass(log, Log)):
        raise UsageError(f"check_log got {log!r:.80}, which is not a subclass of Log", hint="give the class, as in check_log(MyLog)")
    if "members" in params:
        raise UsageError("check_log chooses the members itself", hint="give their number, as in sizes=[3]")
    if not isinstance(runs, int) or runs < 1:
        raise UsageError(f"check_log got runs={runs!r:.80}", hint="give 1 or more")
    if not (isinstance(sizes, Sequence) and sizes and all(isinstance(size, int) and 1 <= size <= _MOST_MEMBERS for size in sizes)):
        raise UsageError(f"check_log got sizes={sizes!r:.80}", hint=f"give a list of numbers from 1 to {_MOST_MEMBERS}, such as [3, 5]")
    if max(sizes) > 1 and not isinstance(log._declared.get("members"), Param):
        hint = "declare members = param(()), for the addresses of all members; for the log of a single node, give sizes=[1]"
        raise UsageError(f"{log.__name__} has no param `members`", hint=hint)


@frozen
class _Runner:
    """Runs scripts on new groups of one program."""

    user: type[Bloom]
    pool: EvaluatorPool = field(factory=EvaluatorPool)

    def run[Result](self, script: Callable[[Group], Result], size: int, times: Times, seed: int) -> Result:
        """Return the script's result. If it finds a broken clause, add the run to that error."""

        def new_group(**options: Any) -> Group:
            return Group(Simulation(seed, latency_s=times.latency_s, start_s=_START_S, **options), self.user, size, times, seed)

        group = new_group(trace=False, pool=self.pool)
        try:
            with closing(group.sim):
                return script(group)
        except BrokenClause as broken:
            # A trace is slow, so only a repetition of the failing run has one.
            traced = new_group()
            with suppress(BrokenClause):
                script(traced)
            broken.sim = traced.sim
            broken.add_note("\n".join([f"The last steps of the members {', '.join(group.members)}:", *group.story[-_REPORTED_STEPS:]]))
            broken.add_note(f"To repeat this run, give check_log seed={seed}, runs=1. help(Log) states the clauses.")
            raise


def _guess_times(user: type[Bloom], size: int) -> Times:
    """Return generous times for the first run, from the log's timers, the lifetimes of its rows, and its params that end in `_s`."""
    machine = machine_of(user(me="a", members=tuple(ascii_lowercase[:size])))
    values = machine.evaluator.environment.parameters
    settings = [time for collection in machine.program.collections for time in (collection.period, collection.ttl_s)]
    declared = [values[time.name] if isinstance(time, Parameter) else time for time in settings]
    declared += [value for name, value in values.items() if name.endswith("_s")]
    times_s = [time for time in declared if isinstance(time, int | float) and 0 < time < inf] or [1.0]
    shortest_s = min(times_s)
    return Times(min(0.001, shortest_s / 20), shortest_s, shortest_s, patience_s=max(2_000 * shortest_s, 10 * max(times_s)))


def _measure(group: Group) -> Times:
    """Time a few decisions and elections, with no other fault than the crash of a leader."""
    decisions_s = [4 * group.times.latency_s]
    elections_s = [group.times.election_s]
    for attempt in range(3):
        require_recovery(group, group.members)
        began_s = group.sim.now
        # A client that has missed its answer sends the same session and number again.
        remark = "; a session and number that were decided may come again" if attempt else ""
        require_decision(group, group.members, ("eve", 1, ("try", attempt)), remark)
        decisions_s.append(group.sim.now - began_s)
        group.crash(group.leaders())
        if len(group.sim.up) < group.majority:
            group.start(group.members)
        began_s = group.sim.now
        require_leader(group, [node.address for node in group.sim.up])
        elections_s.append(group.sim.now - began_s)
    election_s = max(*elections_s, *decisions_s)
    return evolve(group.times, decision_s=max(decisions_s), election_s=election_s, patience_s=100 * election_s)

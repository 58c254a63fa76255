"""Checks the clauses of `Log` that a single tick can break, against all that was asked and decided before."""

from __future__ import annotations

from typing import Any, NamedTuple

from bloompy.sim import Simulation

type Request = tuple[str, int, Any]
"""A row of `propose`."""


class BrokenClause(AssertionError):
    """`check_log` has found a run in which a log breaks a clause of `Log`.

    Attributes:
        clause: the name of the clause, such as "agreement".
        sim: the simulation of that run, with its trace. Use it for `picture` and `why`.
    """

    sim: Simulation

    def __init__(self, clause: str, problem: str) -> None:
        super().__init__(clause, problem)
        self.clause = clause

    def __str__(self) -> str:
        clause, problem = self.args
        return f'the log breaks the clause "{clause}": {problem}'


class Decree(NamedTuple):
    """A row of `decree`, without its index."""

    slot: int
    session: str
    number: int
    command: Any
    time: float


class History:
    """The requests and decisions of one run.

    Attributes:
        skew_s: the largest error of a member's clock.
        proposed_s: when each request was first proposed.
        reads: for each member and id of a read, how many commands were decided before it.
        decrees: for each index, the first member that received it, and what it received.
        decided: the requests in `decrees`.
        answered: the ids of the reads that have become readable.
    """

    def __init__(self) -> None:
        self.skew_s = 0.0
        self.proposed_s: dict[Request, float] = {}
        self.reads: dict[tuple[str, Any], int] = {}
        self.decrees: dict[int, tuple[str, Decree]] = {}
        self.decided: set[Request] = set()
        self.answered: set[Any] = set()

    def add(self, member: str, outcome: Any, now: float) -> None:
        """Take a row of a member's `outcome`. Raise BrokenClause if it breaks a clause."""
        for expected, (index, *columns) in enumerate(outcome.decrees, outcome.received + 1):
            if index != expected:
                raise BrokenClause("order", f"{member} receives index {index}, but its next index is {expected}")
            self._add_decree(member, index, Decree(*columns), now)
        for read in outcome.readable:
            self._add_answer(member, read, outcome.received + len(outcome.decrees))

    def _add_decree(self, member: str, index: int, decree: Decree, now: float) -> None:
        first_member, first = self.decrees.setdefault(index, (member, decree))
        if decree != first:
            columns = ", ".join(name for name in Decree._fields if getattr(decree, name) != getattr(first, name))
            rows = f"  {first_member} received {first}\n  {member} receives {decree}"
            raise BrokenClause("agreement", f"two decrees with index {index} differ in {columns}\n{rows}")
        request = (decree.session, decree.number, decree.command)
        if request not in self.proposed_s:
            raise BrokenClause("validity", f"{member} receives {decree}, which nobody has proposed")
        slack_s = self.skew_s + 1.0  # A log may round its times.
        if not self.proposed_s[request] - slack_s <= decree.time <= now + slack_s:
            raise BrokenClause("validity", f"{member} receives {decree}, but it was proposed at the time {self.proposed_s[request]:.3f}")
        self.decided.add(request)

    def _add_answer(self, member: str, read: Any, received: int) -> None:
        # A program ignores the ids that it has not asked for.
        needed = self.reads.get((member, read))
        if needed is None:
            return
        if received < needed:
            witness, _ = self.decrees[needed]
            problem = f"{read} is readable at {member}, which has received {received} commands"
            raise BrokenClause("fresh reads", f"{problem}; but {witness} had received index {needed} before that read began")
        self.answered.add(read)

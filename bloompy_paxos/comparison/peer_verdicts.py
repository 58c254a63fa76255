"""Compares the checkpoints of a real replica with those that the other members report, and decides whether the replica must stop."""

from __future__ import annotations

from itertools import islice
from typing import NamedTuple

from msgspec import Struct

from bloompy.runtime.observing.health import Health, listed
from bloompy_paxos.comparison.state_digests import Checkpoint, comparable_tables, differing_tables
from bloompy_paxos.errors import ReplicasDiffer

_KEPT_CHECKPOINTS = 4_000
"""How many of its own checkpoints a replica keeps. They must reach back to the latest report of each member."""
_REPORTED_CHECKPOINTS = 16
"""How many checkpoints a report has. A busy replica does not have one for every slot, so a single one would often find no partner."""
_FRESH_ROUNDS = 2
"""In how many rounds a report counts. So a member that is down cannot outvote another."""
_ROUNDS_TO_STOP = _FRESH_ROUNDS + 1
"""A replica stops when it is outvoted in this many rounds in a row. By then, the majority has confirmed the difference in new reports."""

_CAUSES = (
    "give all members the same class and params, with rules that do not read self.now, self.me, self.rand or a local table "
    "(a simulation shows a row that differs)"
)
_REPLACING = "remove it with `bloompy group remove`, start it with an empty store and `--join`, and add it with `bloompy group add`"


class Report(Struct):
    """What a replica tells each other member in each round.

    Attributes:
        columns: the columns of each of its state tables.
        checkpoints: its latest checkpoints, the newest first.
        agreed: for each member that had the same state at their last comparison, the slot of that comparison.
    """

    sender: str
    columns: dict[str, str]
    checkpoints: list[Checkpoint]
    agreed: dict[str, int]


class _Difference(NamedTuple):
    """A member has had other rows at each comparison since `slot`. At the last one, these tables differed."""

    slot: int
    tables: list[str]


class PeerVerdicts:
    """What one replica knows about the states of the other members. Call `run_round` at regular times.

    Args:
        me: the address of the replica.
        columns: the columns of each of its state tables.
    """

    def __init__(self, me: str, columns: dict[str, str]) -> None:
        self.me = me
        self._columns = columns
        self._members: tuple[str, ...] = ()
        self._checkpoints: dict[int, Checkpoint] = {}  # by slot, the oldest first
        self._outvoted_rounds = 0
        # The remaining attributes are by member.
        self._reports: dict[str, Report] = {}
        self._report_ages: dict[str, int] = {}  # in rounds
        self._agreed: dict[str, int] = {}
        self._differences: dict[str, _Difference] = {}

    @property
    def peers(self) -> list[str]:
        """The other members. A replica that is not a member has none."""
        return [member for member in self._members if member != self.me] if self.me in self._members else []

    @property
    def differing_peers(self) -> list[str]:
        """The members that had other rows at their last comparison."""
        return sorted(self._differences)

    @property
    def must_stop(self) -> bool:
        """Whether a majority has confirmed that it agrees on another state."""
        return self._outvoted_rounds >= _ROUNDS_TO_STOP

    def add_checkpoint(self, checkpoint: Checkpoint) -> None:
        """Keep a checkpoint of this replica."""
        self._members = checkpoint.members
        self._checkpoints[checkpoint.slot] = checkpoint
        if len(self._checkpoints) > _KEPT_CHECKPOINTS:
            del self._checkpoints[next(iter(self._checkpoints))]

    def add_report(self, report: Report) -> None:
        """Keep a report for the next rounds, if it comes from a member."""
        if report.sender in self.peers:
            self._reports[report.sender] = report
            self._report_ages[report.sender] = 0

    def run_round(self) -> Report:
        """Compare this replica with the fresh reports, and return its own report."""
        for by_member in (self._reports, self._report_ages, self._agreed, self._differences):
            for removed in by_member.keys() - self.peers:
                del by_member[removed]
        fresh = {peer: report for peer, report in self._reports.items() if self._report_ages[peer] < _FRESH_ROUNDS}
        for peer, report in fresh.items():
            self._report_ages[peer] += 1
            self._compare(report)
        self._outvoted_rounds = self._outvoted_rounds + 1 if self._is_outvoted(fresh) else 0
        latest = list(islice(reversed(self._checkpoints.values()), _REPORTED_CHECKPOINTS))
        return Report(self.me, self._columns, latest, dict(self._agreed))

    def _compare(self, report: Report) -> None:
        """Compare the newest checkpoint that both replicas have. If there is none, the last verdict stays."""
        peer = report.sender
        for theirs in report.checkpoints:
            own = self._checkpoints.get(theirs.slot)
            if own is None or own.founded != theirs.founded:
                continue
            if tables := differing_tables(comparable_tables(self._columns, report.columns), own, theirs):
                since = self._differences[peer].slot if peer in self._differences else own.slot
                self._differences[peer] = _Difference(since, tables)
                self._agreed.pop(peer, None)
            else:
                self._agreed[peer] = own.slot
                self._differences.pop(peer, None)
            return

    def _is_outvoted(self, fresh: dict[str, Report]) -> bool:
        """Return whether a majority of the members differs from this replica, and has agreed among itself since."""
        opponents = fresh.keys() & self._differences.keys()
        for peer in opponents:
            allies = [ally for ally, slot in fresh[peer].agreed.items() if ally in opponents and slot >= self._differences[peer].slot]
            if self._is_majority(1 + len(allies)):
                return True
        return False

    def _is_majority(self, count: int) -> bool:
        return 2 * count > len(self._members)

    def _is_backed(self) -> bool:
        """Return whether a majority has had this replica's state since the differences began."""
        since = max(difference.slot for difference in self._differences.values())
        return self._is_majority(1 + sum(slot >= since for slot in self._agreed.values()))

    def error(self) -> ReplicasDiffer | None:
        """Return the error that describes the differences, or None if there are none."""
        if not self._differences:
            return None
        tables = dict.fromkeys(table for difference in self._differences.values() for table in difference.tables)
        slot = min(difference.slot for difference in self._differences.values())
        peers = listed(self.differing_peers)
        message = f"the replica at {self.me} has other rows in {', '.join(tables)} than {peers}, seen after log entry {slot}"
        if self._outvoted_rounds:
            remedy = "replace this replica, since a majority agrees on other rows"
        elif self._is_backed():
            remedy = f"replace {peers}, since a majority agrees with this replica"
        else:
            remedy = "replace each replica that stops; if none does, choose a replica to keep, and replace each that differs from it"
        return ReplicasDiffer(message, hint=f"{_CAUSES}; then {remedy}: {_REPLACING}")

    def uncompared(self) -> str:
        """Return a sentence about the state tables that some member lacks, or has with other columns. Return "" if there are none."""
        peers = sorted(peer for peer, report in self._reports.items() if report.columns != self._columns)
        tables = sorted({table for peer in peers for table, _ in self._reports[peer].columns.items() ^ self._columns.items()})
        if not peers:
            return ""
        return f"it cannot compare {', '.join(tables)} with {listed(peers)}, whose state has other tables or columns: give all one class"

    def health(self) -> Health:
        """Return the health. A replica that differs from another is healthy only if a majority agrees with it."""
        error = self.error()
        if error is None:
            return Health(True, self.uncompared())
        return Health(self._is_backed(), f"{error.message}; {error.hint}")

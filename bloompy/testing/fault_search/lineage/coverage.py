"""Summarize what a lineage-driven search covered. Complain if it covered so little that "no counterexample" means nothing."""

from __future__ import annotations

from typing import Final

from attrs import frozen

from bloompy.base.human_readable_text import counted, time_text
from bloompy.sim.vacuity.reporting import VacuityChecks
from bloompy.testing.fault_search.lineage.fault_formulas import CrashFault, Fault, FaultBounds

ALLOWABLE: Final = ("no messages", "no faults", "local rows", "never reached")
"""The names that `lineage_driven(allow=…)` accepts. Each turns off some complaints of `LineageCoverage.check`."""


@frozen(kw_only=True)
class LineageCoverage:
    """The rows, messages and faults that a search has covered. `str` gives a summary in one sentence.

    Attributes:
        bounds: the limits for faults.
        rows: how many different rows the test expected.
        rows_need_messages: whether any expected row was derived from a message of another node.
        frames: how many frames the nodes sent to each other in the run without faults.
        early_frames: how many of these frames were sent before the end of the faults.
        tried: all faults that were injected in any run.
        never_reached: the name of each `sometimes` whose condition was never true.
    """

    bounds: FaultBounds
    rows: int
    rows_need_messages: bool
    frames: int
    early_frames: int
    tried: frozenset[Fault]
    never_reached: tuple[str, ...]

    def __str__(self) -> str:
        crashes = sum(isinstance(fault, CrashFault) for fault in self.tried)
        faults = f"{counted(len(self.tried) - crashes, 'loss', 'losses')} and {counted(crashes, 'crash', 'crashes')}"
        frames = f"{counted(self.frames, 'frame')}, {self.early_frames:,} of them before {time_text(self.bounds.end_s)}"
        return f"Checked {counted(self.rows, 'expected row')} against {faults}; without faults, the nodes send {frames}."

    def check(self, checks: VacuityChecks, *, complete: bool) -> None:
        """Fail if the search had little or no chance of finding a counterexample.

        Call this method only if the search found no counterexample.

        Args:
            checks: raises the complaints, except those that the test allows.
            complete: whether the search covered all faults within its limits.

        Raises:
            NothingChecked: the nodes send no messages, or the limits allow faults but no fault could happen.
        """
        bounds = self.bounds
        end = time_text(self.bounds.end_s)
        if not self.frames:
            remedy = "give the nodes their input, and run the simulation before `expect`"
            checks.fail("no messages", "no node sent a message to another one", remedy)
        elif bounds.end_s == 0 or (not bounds.omissions and bounds.crashes == 0):
            checks.doubt("no faults", "its limits allow no fault", "give an end_of_faults_s above 0, and allow omissions or crashes")
        elif not self._can_inject(complete):
            remedy = "give an end_of_faults_s after the first messages, and do not end the faults before them with `calm` or `must`"
            checks.fail("no faults", f"no fault could happen before {end}", remedy)
        elif bounds.omissions and not self.early_frames:
            remedy = "give a later end_of_faults_s, or omissions=False"
            checks.doubt("no messages", f"it tried only crashes, because no message was sent before {end}", remedy)
        elif not self.rows_need_messages:
            checks.doubt("local rows", "no expected row came from a message", "also expect rows at the nodes that receive")
        if complete:
            for name in self.never_reached:
                checks.doubt("never reached", f"the condition of sometimes({name!r}) was true in no run", "allow faults that lead there")

    def _can_inject(self, complete: bool) -> bool:
        """Return whether any fault could happen.

        A complete search has tried every possible fault. An incomplete search may have skipped some faults, so we check whether the bounds
        allow any.
        """
        if complete:
            return bool(self.tried)
        can_lose = self.bounds.omissions and self.early_frames > 0
        can_crash = self.bounds.crashes > 0 and bool(self.bounds.points)
        return can_lose or can_crash

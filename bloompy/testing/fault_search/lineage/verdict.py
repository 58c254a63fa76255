"""Writes the verdict line of a lineage-driven search that has passed."""

from __future__ import annotations

from bloompy.base.human_readable_text import counted, time_text
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir import nodes
from bloompy.sim.simulation import Simulation
from bloompy.sim.vacuity.verdict_line import Verdict
from bloompy.testing.fault_search.lineage.fault_formulas import FaultBounds


def lineage_verdict(bounds: FaultBounds, sim: Simulation, *, end_s: float, runs: int, is_proof: bool) -> Verdict:
    """Return the line, which says "proved" only if the search has tried every set of faults within its bounds.

    Args:
        bounds: the limits for faults.
        sim: one of the runs.
        end_s: when the test ends without faults.
        runs: how many runs the search has made.
        is_proof: whether it has tried every set of faults, and not only those that lineage suggests.
    """
    crashes = counted(bounds.crashes, "crash", "crashes")
    # The search only loses messages and stops nodes, so even a proof covers just one timing of everything else.
    unchecked = [
        *(() if bounds.omissions else ["lost messages"]),
        "restarts" if bounds.crashes else "crashes",
        "pauses",
        "late or duplicated messages",
        *([f"random choices other than those of seed={sim.seed}"] if _chooses_at_random(sim) else ()),
    ]
    if is_proof:
        limits = [*([crashes] if bounds.crashes else ()), f"faults before {time_text(bounds.end_s)}", f"runs of {time_text(end_s)}"]
        return Verdict("proved", tuple(limits), tuple(unchecked))
    limits = [*([f"more than {crashes}"] if bounds.crashes else ()), f"faults from {time_text(bounds.end_s)} on"]
    return Verdict(f"sampled {counted(runs, 'run')}").without("faults that lineage doesn't suggest (prove=False)", *limits, *unchecked)


def _chooses_at_random(sim: Simulation) -> bool:
    """Return whether the test has drawn a random choice or slowed a node down, or a rule reads `self.rand`."""
    rules = (rule for program in sim.trace.programs.values() for rule in program.rules)
    has_stalls = any(host.slowdowns is not None for host in sim.hosts.values())
    return sim._draw_count > 0 or has_stalls or any(nodes.TickValue("rand") in expressions(rule.query) for rule in rules)

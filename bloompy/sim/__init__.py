"""Run many nodes in one process, with virtual time and injected faults. The same seed always gives the same run.

Begin with `simulation.py`, the public class, and with `core/`, which has most of its methods. Then read by topic:

- Nodes: `node.py` is a node as a test sees it. `node_host.py` runs it, with `clock.py`, `disk.py`, `network.py` and `links/`.
- Coroutines: `coroutines/` is asyncio in virtual time, and `tasks.py` runs clients in it.
- Whole servers: `machines/` gives them threads, byte streams, files and processes.
- Faults: `faults.py` sets their rates. `network.py` and `node_faults.py` draw them at random. `schedule.py` records them for replay.
- Slow nodes: `slowdowns.py` starves a node or slows its disk, and `processor.py` lets its ticks take time.
- Group commits: `node_variations.py` varies what shares a tick or an fsync.
- Checks: `cluster_invariants.py` checks invariants across nodes, and `checks/` has parts of the other checks.
- Looking at a run: `trace.py` holds its events, and `provenance.py` explains its rows. Both use `traces/`.
- Tests that check nothing: `vacuity/` detects them.

The searches for bugs and the model checker are in `bloompy/testing/`.

Nodes run the production code, through `bloompy.runtime.interfaces`. Nothing here uses sockets, threads or the real clock.
See `docs/simulation.md`.

This folder may import any folder except `std`, `inspection`, `testing` and `commands`. The two exceptions are `simulation.py` and
`trace.py`, which import `inspection` to show a run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy.runtime.recording.trace_events import Event
    from bloompy.sim.disk import Disk
    from bloompy.sim.evaluator_pool import EvaluatorPool
    from bloompy.sim.faults import Faults
    from bloompy.sim.node import SimNode
    from bloompy.sim.schedule import Decision, Schedule
    from bloompy.sim.simulation import Simulation
    from bloompy.sim.trace import Trace
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import an exported name at its first use, so that the model checker does not have to load the simulator.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy.runtime.recording.trace_events": ["Event"],
            "bloompy.sim.disk": ["Disk"],
            "bloompy.sim.evaluator_pool": ["EvaluatorPool"],
            "bloompy.sim.faults": ["Faults"],
            "bloompy.sim.node": ["SimNode"],
            "bloompy.sim.schedule": ["Decision", "Schedule"],
            "bloompy.sim.simulation": ["Simulation"],
            "bloompy.sim.trace": ["Trace"],
        },
        with_submodules=True,
    )

__all__ = ["Decision", "Disk", "EvaluatorPool", "Event", "Faults", "Schedule", "SimNode", "Simulation", "Trace"]

"""The runtime, which runs programs as nodes on a network. Import `Node` itself from `bloompy`.

Where to begin:

- `driver.py`: the main loop of a node, from received messages to sent ones. The simulator runs the same code.
  `tick_runner.py` runs its ticks, `durability.py` fsyncs them, `tick_results.py` publishes them, and `tick_coalescing.py` lets some wait.
  `driver_timers.py` has its timers, and `batch_bisection.py` finds the row that made a tick fail.
- `node.py`: `Node`, the public class that connects a driver to a transport, a store and an event loop.
  Its base class in `node_lifecycle.py` starts and stops it, from any thread or task.
  `node_store.py` opens and closes its store, and `node_observers.py` its recorder, monitor and explainer.
- `clients/`: clients, which exchange messages with nodes but run no rules.
- `reply_matching.py` finds the reply to a call. `call_lines.py` lets calls take turns if their replies look the same, with the probes of
  `call_notices.py`. `call_sharing.py` decides which calls share a reply instead, from the verdicts of `reply_verdicts.py`.
- `not_running.py`: what callers get from a node, client or cluster that has not started, or has ended.
- `group_routing.py`, `member_gate.py` and `member_start.py`: how rows reach a group, and what its members do differently.
  `group_calls.py` lets a call to replicas take effect once. `bulk_repeats.py` keeps it from repeating large requests too early.
- `observing/`: how a node collects its own statistics and events, and answers observers such as `bloompy ui`.

This package must not depend on any particular protocol, such as Paxos. The driver uses transports and stores only through
`bloompy.interfaces`. Only `node.py`, `node_store.py` and the clients choose a concrete transport or store.
"""

from bloompy.base.limits import Limits

__all__ = ["Limits"]

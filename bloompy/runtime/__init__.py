"""The runtime, which runs programs as nodes on a network. Import `Node` itself from `bloompy`.

Where to begin:

- `driver.py`: the main loop of a node, from received messages to sent ones. The simulator runs the same code.
  `ticks/` has its parts: they queue input, run ticks, make them durable, and find the cause of a failed one.
- `node.py`: `Node`, the public class that connects a driver to a transport, a store and an event loop.
  Its base class in `node_lifecycle.py` starts and stops it, from any thread or task.
  `node_store.py` opens and closes its store, and `node_observers.py` its recorder, monitor and explainer.
  `missing_store.py` keeps a node without a store from acknowledging durable rows, and `lost_stores.py` refuses a peer that has lost one.
  `exit_handler.py` stops the nodes that a script has left running.
- `clients/`: clients, which exchange messages with nodes but run no rules.
- `calls/`: sends rows to nodes and groups, and finds the reply to each call.
- `not_running.py`: what callers get from a node, client or cluster that has not started, or has ended.
- `shown_errors.py`: keeps private values out of the errors that a node logs, shows or sends.
- `member_gate.py` and `member_start.py`: what the members of a group do differently.
  `param_comparison.py` keeps members from serving with different params.
- `observing/`: how a node collects its own statistics and events, and answers observers such as `bloompy ui`.

Nodes and servers are built from these parts, each of which uses only the earlier ones:

- `groups/`: several nodes behind one address, and `partitioned`.
- `interfaces/`: what a clock, a transport and a store must do.
- `machine/`: what servers and clients see of their computer, which `bloompy/sim/machines/` simulates.
- `recording/`: keeps a node's last minutes in files.
- `transports/`: the network. `stores/`: the disk. `explainer/`: the process that answers questions about a node's past.

`web/`, the HTTP server, and `certificates/` build on all of the above. `gateway/` lets other languages call a service with JSON.

Nothing here depends on a particular protocol, such as Paxos. The driver uses transports and stores only through
`bloompy.runtime.interfaces`. Only `node.py`, `node_store.py` and the clients choose a concrete transport or store.

This folder may import any folder except `std`, `sim`, `inspection`, `testing` and `commands`.
"""

from bloompy.base.limits import Limits

__all__ = ["Limits"]

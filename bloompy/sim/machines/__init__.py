"""Simulated machines, on which the real servers and clients run. `LocalCluster(…, sim=sim)` uses them, and they need `greenlet`.

- `world.py` has all machines of a simulation. `host.py` is one computer, and `machine.py` is the `Machine` that one of its processes sees.
- Running: `process.py` orders the work of a process, `threads.py` lets it block, and `locks.py` and `loops.py` build on that.
  `surroundings.py` gives a child process its own working directory and output.
- Bytes: `streams.py` carries them, and `sockets.py` is their interface. `files.py`, `disk.py` and `unsynced_bytes.py` store them.
- Rows: `endpoints.py` connects clients and servers by the simulation's network.
- Servers: `server_host.py` runs the code of one at each start. That code gets `server_node.py`, and the cluster gets `server.py`.
  `server_disk.py` takes the place of its store.
"""

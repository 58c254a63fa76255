"""Runs asyncio code in the virtual time of a simulation.

- `asyncio_loop.py` is the event loop. Begin here.
- `running_node.py` is the node that a `main` gets.
- `stdlib/` makes clocks and random numbers follow the run, and `unsimulated_io.py` rejects real sockets, files and threads.
"""

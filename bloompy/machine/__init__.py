"""What a process sees of its computer: time, threads, byte streams, files, and the network of nodes.

Servers and clients take their `Machine` when they are made, and ask it for all these things. So the same code runs in production and in
a simulation. `interface.py` says what a machine must do, `real.py` and `files.py` do it with the standard library, and `current.py` finds
the caller's machine. The simulated one is in `bloompy/sim/machines/`.
"""

from __future__ import annotations

from bloompy.machine.current import current_machine, machine_for, running_on
from bloompy.machine.interface import Machine
from bloompy.machine.real import REAL_MACHINE

__all__ = ["REAL_MACHINE", "Machine", "current_machine", "machine_for", "running_on"]

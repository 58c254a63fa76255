"""Measures the CPU, memory and disk usage of this process, and feeds the figures into the `load` table of a `Gather`."""

from __future__ import annotations

import os
import shutil
import time

from bloompy.base.os_compat import own_resident_bytes
from bloompy.errors import UsageError
from bloompy.program import ModuleHandle
from bloompy.std.gather import Gather


def measure_load(program: Gather, directory: str | os.PathLike[str] = ".") -> None:
    """Keep a program's `load` table up to date with the usage of this process. A sample is taken every `beat_s` while the node runs.

        import time

        from bloompy import Node
        from bloompy.std import Gather, measure_load

        program = Gather(beat_s=0.1)
        measure_load(program, directory=".")
        with Node(program, listen="127.0.0.1:0"):
            while not program.total:
                time.sleep(0.01)
            (total,) = program.total
        assert total.nodes == 1 and total.memory_bytes > 1_000_000

    A sample has the CPU time per second since the previous sample, the resident memory, and the used bytes of a file system. If a sample
    fails, the node logs the error, and has no load until a sample succeeds. Do not use this function in simulations, because real
    measurements would make the runs nondeterministic.

    Args:
        program: an instance of `Gather` or of a subclass, or a `module(…)` of such a class in your program.
        directory: a directory on the file system to measure.

    Raises:
        UsageError: `program` is not a `Gather`, or the directory does not exist.
    """
    if not isinstance(program, Gather) and not (isinstance(program, ModuleHandle) and hasattr(program, "least_loaded")):
        raise UsageError(f"measure_load({program!r:.80}): this is not a Gather", hint="give an instance of it, such as node.program")
    if not isinstance(directory, str | os.PathLike) or not os.path.isdir(directory):
        raise UsageError(f"measure_load(directory={directory!r:.200}): there is no such directory", hint="give one on the disk to measure")
    program.beat.on_insert(_Meter(program, os.path.abspath(directory)).sample)


class _Meter:
    """A sampler of this process's load.

    The CPU load is the CPU time between two samples, divided by the real time between them. So it stays right if a beat is late or missed.

    Attributes:
        _load: the program's `load` table.
        _directory: a directory on the file system to measure.
        _cpu_s, _wall_s: the CPU time of the process, and the real time, at the previous sample.
    """

    def __init__(self, program: Gather, directory: str) -> None:
        self._load = program.load
        self._directory = directory
        self._cpu_s = time.process_time()
        self._wall_s = time.perf_counter()

    def sample(self, beat: object) -> None:
        """Replace the program's load by a new sample. This is the callback for each row of `beat`."""
        try:
            self._load.upsert((self._cpu_cores(), own_resident_bytes(), shutil.disk_usage(self._directory).used))
        except OSError:
            # Delete the old sample, or the root would keep counting it as current.
            self._load.delete(*self._load)
            raise

    def _cpu_cores(self) -> float:
        """Return how many cores the process has kept busy, on average, since the previous call."""
        previous_cpu_s = self._cpu_s
        previous_wall_s = self._wall_s
        self._cpu_s = time.process_time()
        self._wall_s = time.perf_counter()
        return (self._cpu_s - previous_cpu_s) / (self._wall_s - previous_wall_s)

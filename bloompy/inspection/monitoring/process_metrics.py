"""The operating system's metrics for this process. They have the same names as in all Prometheus client libraries."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from bloompy.base.os_compat import own_resident_bytes
from bloompy.inspection.monitoring.metrics import Metric, counter, gauge

_SELF = Path("/proc/self")


def process_metrics() -> Iterator[Metric]:
    """Yield the CPU time, start time, memory and open files of this process. Without /proc, yield only the CPU time."""
    yield counter("process_cpu_seconds_total", "CPU time of this process.", time.process_time())
    if not hasattr(os, "sysconf") or not _SELF.exists():
        return
    yield gauge("process_start_time_seconds", "When this process started, in seconds since 1970.", _start_time())
    yield gauge("process_resident_memory_bytes", "Resident memory of this process.", own_resident_bytes())
    yield gauge("process_open_fds", "Open files and connections.", len(os.listdir(_SELF / "fd")))
    yield gauge("process_max_fds", "The limit on open files and connections.", os.sysconf("SC_OPEN_MAX"))


@cache
def _start_time() -> float:
    """Return when this process started, in seconds since 1970."""
    # The name of the process is in parentheses and may contain spaces, so split only what follows it.
    after_name = (_SELF / "stat").read_bytes().rpartition(b")")[2].split()
    # Index 19 is the field `starttime`, in clock ticks since the machine booted.
    since_boot_s = int(after_name[19]) / os.sysconf("SC_CLK_TCK")
    # CLOCK_BOOTTIME exists only on Linux, like /proc/self/stat.
    return time.time() - (time.clock_gettime(time.CLOCK_BOOTTIME) - since_boot_s)  # type: ignore[attr-defined]

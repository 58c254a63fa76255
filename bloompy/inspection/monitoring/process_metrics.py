"""The operating system's metrics for this process. They have the same names as in all Prometheus client libraries."""

from __future__ import annotations

import time
from collections.abc import Iterator

from bloompy.inspection.monitoring.metrics import Metric, counter, gauge

_GAUGES = {
    "process_start_time_seconds": "When this process started, in seconds since 1970.",
    "process_resident_memory_bytes": "Resident memory of this process.",
    "process_open_fds": "Open files and connections.",
    "process_max_fds": "The limit on open files and connections.",
}


def process_metrics() -> Iterator[Metric]:
    """Yield the CPU time, start time, memory and open files of this process. Except on Linux, yield only the CPU time."""
    from prometheus_client import ProcessCollector  # Imported by the first scrape, so that servers start faster.

    yield counter("process_cpu_seconds_total", "CPU time of this process.", time.process_time())
    for family in ProcessCollector(registry=None).collect():
        if family.name in _GAUGES:
            yield gauge(family.name, _GAUGES[family.name], family.samples[0].value)

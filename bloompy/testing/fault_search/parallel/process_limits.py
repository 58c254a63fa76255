"""Decides how many processes a campaign may use on this machine, and whether it is safe to fork them."""

from __future__ import annotations

import math
import os
import sys
from pathlib import Path

from bloompy.base.os_compat import cores
from bloompy.errors import UsageError

LIMIT_VARIABLE = "BLOOMPY_CAMPAIGN_PROCESSES"
"""The environment variable that limits the processes of every campaign. pytest's option `--bloompy-processes` sets it too."""

_CPU_QUOTA = Path("/sys/fs/cgroup/cpu.max")
"""In a Linux container, this file holds the CPU time that the container may use in a period, and the length of the period."""

_MONITORING_TOOLS = 6
"""How many tools `sys.monitoring` can have."""


def configured_limit() -> int | None:
    """Return the limit that the environment sets, or None.

    Raises:
        UsageError: the variable has a wrong value.
    """
    text = os.environ.get(LIMIT_VARIABLE, "").strip()
    if not text:
        return None
    if not text.isdecimal() or int(text) < 1:
        hint = "set it to 1 to keep each campaign in one process, or unset it to use all cores"
        raise UsageError(f"{LIMIT_VARIABLE}={text!r:.80} in the environment must be a whole number, 1 or more", hint=hint)
    return int(text)


def allowed_processes(requested: int | None) -> tuple[int, str]:
    """Return how many processes a campaign may use. If that is 1, also return the reason, and otherwise an empty text.

    Args:
        requested: the campaign's argument `processes`. With a number, the caller vouches that the test can run in a forked process.
    """
    limit = configured_limit()
    if requested == 1:
        return 1, "the test has processes=1"
    if limit == 1:
        return 1, f"{LIMIT_VARIABLE}, --bloompy-processes or --bloompy-coverage allows only one"
    if not hasattr(os, "fork") or sys.platform == "emscripten":  # In a browser, `os.fork` exists, but always fails.
        return 1, "this system cannot fork"
    if limit is None and "PYTEST_XDIST_WORKER" in os.environ:
        return 1, "pytest-xdist uses the other cores"
    if requested is not None:
        return min(requested, limit or requested), ""
    if obstacle := _obstacle_to_forking():
        return 1, obstacle
    if limit is not None:
        return limit, ""
    if sys.platform == "darwin":
        return 1, f"some libraries of macOS crash after a fork; set {LIMIT_VARIABLE} to fork anyway"
    # We do not import multiprocessing. A process that it has started has already imported it.
    if (multiprocessing := sys.modules.get("multiprocessing")) is not None and multiprocessing.parent_process() is not None:
        return 1, "this process is itself a worker of multiprocessing"
    usable = usable_cores()
    return usable, "" if usable > 1 else "this process may use only one core"


def usable_cores() -> int:
    """Return how many cores this process can keep busy. A container often sees all cores of its host, but has a quota of a few."""
    try:
        quota, period = map(int, _CPU_QUOTA.read_text(encoding="ascii").split())
    except OSError, ValueError:  # Without a quota, the file is missing or begins with "max".
        return cores()
    return min(cores(), math.ceil(quota / period))


def _obstacle_to_forking() -> str:
    """Return why a fork could change what the program does, or an empty text."""
    if len(sys._current_frames()) > 1:
        # A lock that another thread holds stays locked in the child. The thread may also change what the test reads.
        return "this process has other threads"
    if (interpreters := sys.modules.get("_interpreters")) is not None and len(interpreters.list_all()) > 1:
        return "this process has other interpreters"  # The child would crash.
    is_monitored = any(map(sys.monitoring.get_tool, range(_MONITORING_TOOLS)))
    if is_monitored or sys.gettrace() is not None or sys.getprofile() is not None:
        return "a debugger, a profiler or a coverage tool watches this process"
    return ""

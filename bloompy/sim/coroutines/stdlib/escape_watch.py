"""Reports when a simulated task reads the real clock, or draws a real random number, although these functions are replaced.

That happens if code has kept the real function, as `def __init__(self, timer=time.monotonic)` does. Only Python's profiling hook sees such
a call. The hook makes code several times slower, so it watches only the first callbacks of an event loop, and only in some runs.
"""

from __future__ import annotations

import random
import sys
import time
from collections.abc import Callable
from datetime import date, datetime
from types import BuiltinFunctionType, FrameType
from typing import Any

from bloompy.base.human_readable_text import short_place
from bloompy.base.user_code.ownership import is_core_frame, is_standard_file
from bloompy.sim.coroutines.stdlib.datetime_and_uuid import TODAY_READS_CLOCK
from bloompy.sim.coroutines.stdlib.replacements import REPLACEMENTS
from bloompy.sim.coroutines.stdlib.sources import running_sources
from bloompy.sim.coroutines.unsimulated_io import frame_to_blame

_WATCHED_CALLBACKS = 200
_SEEDS_FOR_ONE_WATCHED_RUN = 20

_DRAWS = frozenset({random.random, random.getrandbits})
"""All other functions of `random` are written in Python, and call these."""
_CLOCKS = frozenset(
    function
    for function in (*REPLACEMENTS.real_functions, datetime.now, datetime.utcnow, *([date.today] if TODAY_READS_CLOCK else []))
    if isinstance(function, BuiltinFunctionType) and function not in _DRAWS and function is not time.sleep
)
_HINT = "look the function up when you call it, as `lambda: time.monotonic()` does, and give that to the code that keeps it"


def is_watched_run(seed: int, has_trace: bool) -> bool:
    """Return whether a run looks for escapes: each run with a trace does, and every twentieth run of a search."""
    return has_trace or seed % _SEEDS_FOR_ONE_WATCHED_RUN == 0


class EscapeWatch:
    """Watches the callbacks of one event loop.

    Args:
        report: gets a message and a hint for each call of a real function.
    """

    def __init__(self, report: Callable[[str, str], None]) -> None:
        self._report = report
        self._callbacks_left = _WATCHED_CALLBACKS

    def run(self, callback: Callable[[], object]) -> None:
        """Call a function, and watch it, unless enough have been watched, or the hook is in use."""
        if not self._callbacks_left or sys.getprofile() is not None:
            callback()
            return
        self._callbacks_left -= 1
        sys.setprofile(self._on_profile_event)
        try:
            callback()
        finally:
            if sys.getprofile() == self._on_profile_event:  # Otherwise the callback has started a profiler.
                sys.setprofile(None)

    def _on_profile_event(self, frame: FrameType, event: str, function: Any) -> None:
        if event != "c_call" or running_sources() is None:
            return
        caller = frame
        if function in _DRAWS:
            used = "draws a real random number"
            while caller.f_globals is vars(random) and caller.f_back is not None:
                caller = caller.f_back
        elif function in _CLOCKS:
            used = "reads the real clock"
        else:
            return
        if not is_core_frame(caller) and not is_standard_file(caller.f_code.co_filename):
            blamed = frame_to_blame(caller)
            place = short_place(f"{blamed.f_code.co_filename}:{blamed.f_lineno}")
            self._report(f"{place} {used} through a function that was kept before the task began, so the run may not repeat", _HINT)

"""A replica whose recorder is switched off by SIGUSR1, and on again by SIGUSR2. Its recording has holes, but costs the same."""

from __future__ import annotations

import asyncio
import math
import os
import signal
import time
from typing import Any

from bloompy.recording.writer import BUSY
from bloompy.runtime.driver import Driver
from bloompy_paxos.commands import paxos

ONLY_TIMES = "BENCHMARK_ONLY_TIMES"
"""With this environment variable, the replica records as one that is too busy."""


def _switchable() -> None:
    begin = Driver.__init__

    def begin_with_switch(driver: Driver, *arguments: Any) -> None:
        begin(driver, *arguments)
        recorder, loop = driver.recorder, asyncio.get_running_loop()
        assert recorder is not None
        recorder._writer._share = 1.0  # else it would leave rows out, and seem cheap
        if os.environ.get(ONLY_TIMES):
            recorder._writer._leave_out(BUSY, math.inf, time.monotonic())

        def switch(on: bool) -> None:
            recorder.flush()
            driver.recorder = driver.outbox._recorder = recorder if on else None

        loop.add_signal_handler(signal.SIGUSR1, switch, False)
        loop.add_signal_handler(signal.SIGUSR2, switch, True)

    Driver.__init__ = begin_with_switch  # type: ignore[method-assign, assignment]


if __name__ == "__main__":
    _switchable()
    paxos(prog_name="bloompy paxos")

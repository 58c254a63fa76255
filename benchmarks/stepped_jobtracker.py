"""A JobTracker that is stepped by hand, with as many TaskTrackers as a benchmark or test wants. The TaskTrackers are only names."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable
from itertools import count
from typing import Any

from bloompy.engine.rows.tick_types import Tick
from bloompy.program import machine_of
from bloompy_mr.jobs.job_signing import sign
from bloompy_mr.policies import make_jobtracker
from bloompy_mr.rules.task_bitmaps import bitmap_of

SECRET = b"a secret for stepping by hand"


def submission(maps: int, reduces: int, output: str, hosts: int = 0) -> tuple[Any, ...]:
    """Return the values of a signed `submit` for a job without code. Its input is spread over the first `hosts` TaskTrackers."""
    settings = json.dumps({"splits": [0] * maps, "output": output, "reduces": reduces}).encode()
    places = tuple((f"t{taskid % hosts}",) if hosts else () for taskid in range(maps))
    return "job", "user", 0, maps, reduces, places, b"", settings, sign(SECRET, b"", settings)


class SteppedJobTracker:
    """Sends the messages of clients and TaskTrackers to a JobTracker with these `options`. They wait until `settle` is called.

    Attributes:
        program: the JobTracker.
        trackers: the names of the TaskTrackers. Each has two slots of each kind.
        now: the time of the next tick.
        sent: how many rows the JobTracker has sent, by channel.
    """

    def __init__(self, trackers: int, **options: Any) -> None:
        self.program: Any = make_jobtracker(me="jt", secret=SECRET, **{"expiry_s": 1e6, "ahead_s": 0.0, **options})
        self.trackers = [f"t{number}" for number in range(trackers)]
        self.now = 0.0
        self.sent = Counter[str]()
        self._numbers = count(1)

    def tick(self) -> Tick:
        """Run one tick."""
        tick: Tick = self.program.tick(self.now)
        self.sent.update({channel: len(rows) for channel, rows in tick.sent.items()})
        return tick

    def settle(self, after_s: float = 0.0) -> None:
        """Let some time pass, and then tick until nothing changes."""
        self.now += after_s
        self.tick()
        while machine_of(self.program).pending():
            self.tick()

    def ask(self, question: str, *values: Any) -> None:
        """Send the request of a client."""
        getattr(self.program, question).insert(("jt", "client", next(self._numbers), *values))

    def beat(self, *trackers: str, incarnation: str = "first") -> None:
        """Send a heartbeat for each of these TaskTrackers."""
        self.program.heartbeat.insert(*(("jt", name, next(self._numbers), incarnation, name, name, 2, 2) for name in trackers))

    def report(self, attempts: Iterable[Any], state: str, progress: float = 1.0) -> None:
        """Report the state of some rows of `live`."""
        for attempt in attempts:
            self.program.report.insert(("jt", attempt.tracker, *attempt[:3], next(self._numbers), state, "", progress, (), ""))

    def run_into_tail(self, maps: int, reduces: int) -> None:
        """Start job 1, and finish all its maps but the first. Its reduces have then waited for over a minute."""
        self.beat(*self.trackers)
        self.ask("submit", *submission(maps, reduces, "/out"))
        self.settle()
        while finishing := [attempt for attempt in self.program.live(kind="map") if attempt.taskid > 0]:
            self.now += 10
            for start in range(0, len(finishing), 50):
                self.report(finishing[start : start + 50], "DONE")
                self.settle()
        self.report(self.program.live, "RUNNING", 0.25)
        self.settle(60)

    def second_of_tail(self) -> None:
        """Let a second pass. Each TaskTracker has its own ticks for a heartbeat with new progress, and every fifth asks for map 0."""
        attempts_at = {name: list[Any]() for name in self.trackers}
        for attempt in self.program.live:
            attempts_at[attempt.tracker].append(attempt)
        for position, name in enumerate(self.trackers):
            self.beat(name)
            self.report(attempts_at[name], "RUNNING", 0.25 + self.now / 10_000)
            if position % 5 == 0:
                self.program.ask_missing_outputs.insert(("jt", name, 1, bitmap_of([0])))
            self.settle(1 / len(self.trackers))

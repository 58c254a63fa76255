"""JobTracker and TaskTracker as stories in text: `tests.stories` tells them, the methods here are their verbs.

A task of job 1 is called by its number, its second attempt `3.1`, one of another job `2:3`. What comes of a line is what a JobTracker sent until
it came to rest: which tracker runs, commits, drops or forgets what, and its replies to clients.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Any
from unittest.mock import patch

from attrs import evolve

from bloompy.runtime.machine import REAL_MACHINE
from bloompy_mr.examples.wordcount import make
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobtracker import FcfsJobTracker, JobTracker, LateJobTracker
from bloompy_mr.policies import make_jobtracker
from bloompy_mr.rules.slots import Slots
from tests.stories import with_stalls

SECRET = b"secret of the tests"
KINDS = {"fcfs": FcfsJobTracker, "late": LateJobTracker, "default": JobTracker, "made": make_jobtracker}
SENT = {"launch": "runs", "commit": "commits", "release": "drops", "forget_job": "forgets", "cleanup_order": "cleans"}
SILENT = ("job_file", "map_output")
"""What stories ask for by `sent`."""


def called(jobid: int, taskid: int, n: int = 0) -> str:
    return f"{'' if jobid == 1 else f'{jobid}:'}{taskid}{f'.{n}' if n else ''}"


def attempt(name: str) -> tuple[int, int, int]:
    job, _, task = name.rpartition(":")
    taskid, _, n = task.partition(".")
    return int(job or 1), int(taskid), int(n or 0)


class Stage:
    """A JobTracker stepped by hand. It gives no tasks ahead, unless `ahead_s` is given."""

    def __init__(self, kind: str = "fcfs", **parameters: Any) -> None:
        self.make = lambda **more: KINDS[kind](me="jt", secret=SECRET, **{"ahead_s": 0.0, **parameters, **more})
        self.jt: Any = self.make()
        self.now, self.seq = 0.0, 0
        self.slots = (2, 2)
        self.last: dict[str, list[Any]] = defaultdict(list)
        self.told_last = self.last

    def do(self, line: str) -> str:
        """What comes of a line: of verbs, or of what trackers report of attempts: `t1 done 0 1`. ` & ` joins what happens in one tick."""
        self.last = defaultdict(list)
        for part in line.split(" & "):
            verb, *words = part.split()
            if hasattr(self, verb):
                if found := getattr(self, verb)(*words):
                    return str(found)
            else:
                state, *names = words
                for name in names:
                    self.report(verb, name, state.upper())
        return self.told()

    def tick(self, seconds: float = 0.0) -> None:
        self.now += seconds
        with_stalls(self.jt)
        for channel, rows in self.jt.tick(self.now).sent.items():
            self.last[channel] += rows

    def settle(self, ticks: int = 12) -> None:
        """Ticks until nothing changes."""
        for _ in range(ticks):
            self.tick()
            if not self.jt._machine.pending():
                return
        raise AssertionError("the JobTracker does not come to rest")

    def told(self) -> str:
        self.settle()
        self.told_last, found = self.last, defaultdict[str, dict[str, None]](dict)
        for channel, rows in self.last.items():
            for row in sorted(rows):
                if channel in SENT and row[-1] != "SUCCEEDED":
                    found[f"{row[0]} {SENT[channel]}"][str(row[1]) if channel in ("forget_job", "cleanup_order") else called(*row[1:4])] = None
                elif channel not in (*SENT, *SILENT):
                    found[channel][" ".join(str(value) for value in row[3:] if value != "")] = None
        return ", ".join(f"{who} {' '.join(what)}" for who, what in sorted(found.items())) or "nothing"

    def next(self) -> int:
        self.seq += 1
        return self.seq

    # -- what happens

    def slots_are(self, maps: str, reduces: str) -> None:
        """Of the trackers that send heartbeats from now on."""
        self.slots = int(maps), int(reduces)

    def beat(self, *trackers: str, incarnation: str = "i") -> None:
        """Heartbeats; the host of tracker t1 is h1."""
        for name in trackers:
            self.jt.heartbeat.insert(("jt", name, self.next(), incarnation, name.replace("t", "h"), f"{name}:data", *self.slots))

    def crash(self, seconds: str = "0", first_job: str = "0") -> None:
        """The JobTracker starts again so many seconds later, with its durable tables."""
        kept = {one.name: list(map(tuple, getattr(self.jt, one.name))) for one in type(self.jt).program_ir.collections if one.durable}
        self.jt = self.make(first_job=int(first_job))
        self.jt._machine.restore(kept)
        self.now += float(seconds)

    def restart(self, tracker: str) -> None:
        self.beat(tracker, incarnation=f"again {self.next()}")

    def start(self, tracker: str, incarnation: str) -> None:
        """A heartbeat of this incarnation."""
        self.beat(tracker, incarnation=incarnation)

    def job(self, maps: str, reduces: str, *more: str, jobtracker: str = "jt", secret: bytes = SECRET) -> None:
        """A job of so many tasks; more: `user=ann`, `priority=1`, `output=/out`, `request=7`, `client=a`, `early=1`, `hosts=h1,h2/h3` (by map), `far=150`
        (the only map near t1), `maps=3` (as it says), `signed=5` (the time on its client's clock)."""
        given = dict(word.split("=") for word in more)
        splits = tuple(Split(f"/in/{i}", 0, 10) for i in range(int(maps)))
        early = tuple(map(int, given["early"].split(","))) if "early" in given else ()
        output = given["output"] if "output" in given else f"/out/{self.next()}"
        with patch.object(REAL_MACHINE, "time", lambda: float(given.get("signed", self.now))):
            file = jobfile.make(evolve(make(), reduces=int(reduces)), splits, output, secret, early=early)
        hosts = tuple(tuple(one.split(",")) for one in given["hosts"].split("/")) if "hosts" in given else ((),) * len(splits)
        hosts = tuple((("elsewhere", "h1")[i == int(given["far"])],) for i in range(len(splits))) if "far" in given else hosts
        request = int(given.get("request", 0)) or self.next()
        row = ("a job", given.get("user", "me"), int(given.get("priority", 0)), int(given.get("maps", maps)), int(reduces), hosts)
        self.jt.submit.insert((jobtracker, given.get("client", "c"), request, *row, file.code, file.settings, file.signature))

    def finish(self, seconds: str) -> None:
        """All maps that run are done, so many seconds later."""
        self.end_maps(float(seconds), 1000)

    def end_maps(self, seconds: float, most: int) -> int:
        """As `finish`, for so many at most; how many there were."""
        done = [one for one in sorted(self.jt.live) if one.kind == "map"][:most]
        for one in done:
            self.report(one.tracker, called(*one[:3]), "DONE", seen=0)
        self.tick(seconds)
        return len(done)

    def report(self, tracker: str, name: str, state: str = "RUNNING", progress: float = 0.0, phase: str = "MAP", seen: int = 5) -> None:
        """An attempt's state; `waiting`, `answered` and `unserved` are phases, and `0.5` means that it runs and is so far."""
        if state[0].isdigit():
            state, progress = "RUNNING", float(state)
        if state in ("WAITING", "ANSWERED"):
            state, phase = "RUNNING", f"{state} 1" if state == "ANSWERED" else state
        if state == "UNSERVED":
            state, phase = "FAILED", state
        counters = (("seen", seen),) if seen and state in ("DONE", "COMMITTED") else ()
        row = (*attempt(name), self.next(), state, phase, progress, counters, f"error {self.seq}" if state == "FAILED" else "")
        self.jt.report.insert(("jt", tracker, *row))

    def unfetched(self, tracker: str, map_: str, reduce: str) -> None:
        """A reduce task could not fetch the output of a map."""
        self.jt.fetch_failure.insert(("jt", tracker, *attempt(map_), *attempt(reduce)[1:], self.next()))

    def cleaned(self, tracker: str, job: str) -> None:
        """A tracker has removed the workplace of a job."""
        self.jt.cleanup_done.insert(("jt", tracker, int(job)))

    def second(self, tracker: str, name: str, kind: str = "map") -> None:
        """As a speculative policy would: another attempt of a running task."""
        self.jt.attempt.insert((*attempt(name), kind, tracker, "i", self.now, True))

    def seconds(self, count: str, *trackers: str) -> None:
        """So many pass, with heartbeats of some trackers."""
        for _ in range(int(count)):
            self.beat(*trackers)
            self.tick(1.0)

    def later(self, seconds: str, *trackers: str) -> None:
        """As `seconds`, but at once."""
        self.tick(float(seconds))
        self.beat(*trackers)

    def tick_after(self, seconds: str) -> None:
        """As `later`, for messages that were waiting already."""
        self.tick(float(seconds))

    def ask(self, question: str, *values: str, jobtracker: str = "jt") -> None:
        """A client's question."""
        getattr(self.jt, question).insert((jobtracker, "c", self.next(), *map(int, values)))

    # -- what is there

    def live(self) -> str:
        """The attempts that run, by tracker."""
        found = defaultdict(list)
        for one in sorted(self.jt.live):
            found[one.tracker].append(called(*one[:3]))
        return ", ".join(f"{tracker} {' '.join(names)}" for tracker, names in sorted(found.items())) or "nothing"

    def ended(self) -> str:
        return ", ".join(f"{called(*one[:3])} {one.state}" for one in sorted(self.jt.ended)) or "nothing"

    def over(self) -> str:
        return ", ".join(f"{one.jobid} {one.status} {one.error}".strip() for one in sorted(self.jt.over)) or "nothing"

    def sent(self, channel: str) -> str:
        return ", ".join(" ".join(map(str, row)) for row in sorted(self.told_last.get(channel, []))) or "nothing"

    def tables(self) -> str:
        """Those that hold something of jobs."""
        kept = {"last_job", "tracker", "last_seen", "silent", "receipt_horizon"}
        kept |= {"recovering", "_last_awake", "_own_stall", "_silent_incarnation"}
        names = [one.name for one in type(self.jt).program_ir.collections if one.kind == "table" and one.name not in kept]
        return " ".join(name for name in names if len(getattr(self.jt, name))) or "nothing"

    def know(self, collection: str) -> str:
        """The rows of a collection."""
        return ", ".join(" ".join(map(str, row)) for row in sorted(getattr(self.jt, collection))) or "nothing"


class Tracker:
    """The rules of a TaskTracker without its processes; of an attempt of job 1, as above."""

    def __init__(self) -> None:
        self.program: Any = Slots(me="t1", jobtracker="jt", incarnation="i", host="h1", data_address="t1:data", heartbeat_s=1.0, resend_s=5.0)
        self.now, self.seq, self.events = 0.0, 0, list[str]()
        self.program.start.on_insert(lambda row: self.events.append(f"starts {called(*row[:3])}"))
        self.program.feed.on_insert(lambda row: self.events.append(f"{called(*row[:3])} fetches {called(*row[:1], *row[3:5])} from {row[5]}"))
        self.tick()

    def do(self, line: str) -> str:
        verb, *words = line.split()
        return str(getattr(self, verb)(*words) or self.tick())

    def tick(self, seconds: str = "0") -> str:
        """What it started, and what it sent."""
        self.events.clear()
        found = list[str]()
        self.now += float(seconds)
        for _ in range(2):
            for channel, rows in self.program.tick(now=self.now).sent.items():
                found += [f"{channel} {' '.join(str(value) for value in row[2:] if value not in ('', ()))}" for row in sorted(rows)]
        return ", ".join([*self.events, *found]) or "nothing"

    def launch(self, name: str, kind: str = "map") -> None:
        self.program.launch.insert(("t1", *attempt(name), kind, 0, 2))

    def file(self) -> None:
        self.program.job_file.insert(("t1", 1, b"code", b"settings", b"signature"))

    def says(self, name: str, *states: str) -> None:
        """What a process says of its attempt, several things at once."""
        for state in states:
            self.seq += 1
            self.program.says.insert((*attempt(name), self.seq, state.upper(), "MAP", 0.0, (), ""))

    def release(self, name: str, *more: str) -> None:
        """`again`: with another launch of it."""
        self.program.release.insert(("t1", *attempt(name), "KILLED"))
        if more:
            self.launch(name)

    def output(self, *names: str) -> None:
        """The output of a map is at t2."""
        self.program.map_output.insert(*(("t1", *attempt(name), f"t{2 + attempt(name)[2]}:data") for name in names))

    def forget(self) -> None:
        self.program.forget_job.insert(("t1", 1))

    def register(self) -> None:
        self.program.register.insert((-1,))

    def left(self) -> str:
        return " ".join(name for name in ("assigned", "held_file", "said", "known_output") if len(getattr(self.program, name))) or "nothing"


BEGIN: dict[str, Callable[..., Callable[[str], str]]] = {
    "jobtracker": lambda **options: Stage(**options).do,
    "tasktracker": lambda: Tracker().do,
}

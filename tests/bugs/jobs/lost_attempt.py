"""A driver lets the first attempt that asks commit a task's output, even one that it has given up. It then denies the retry for ever.

Needs: an executor with a running task is paused or cut off for more than 0.6 s, and returns before the retry asks to commit.
The repair denies every attempt that the driver has given up.
Source: SPARK-19631, "OutputCommitCoordinator should not allow commits for already failed tasks"
(https://github.com/apache/spark/pull/16959).
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

EXECUTORS = ("e1", "e2")


class Wire(Bloom):
    alive = channel("@to, executor")  # a heartbeat
    launch = channel("@to, task: int, no: int")  # the executor must run this attempt of a task
    may_commit = channel("@to, executor, task: int, no: int")  # the attempt has its output, and asks whether it may commit it
    verdict = channel("@to, task: int, no: int, allowed: bool")  # the driver's answer
    finished = channel("@to, task: int, no: int")  # the attempt has committed its output
    beat = periodic(0.2)


class Executor(Wire):
    work_s = param(0.4)
    running = table("task: int, no: int -> until: float")  # this attempt has its output at that time

    @rule
    def execute(self):
        self.alive <~ (("driver", self.me) for _ in self.beat)
        self.running <+ ((l.task, l.no, self.now + self.work_s) for l in self.launch if (l.task, l.no) not in self.running)
        self.may_commit <~ (("driver", self.me, r.task, r.no) for _ in self.beat for r in self.running if self.now >= r.until)
        self.finished <~ (("driver", v.task, v.no) for v in self.verdict if v.allowed)
        self.running <- ((v.task, v.no) for v in self.verdict)


class Buggy(Wire):
    suspect_s = param(0.6)
    submit = interface.input("task: int")  # a new task
    heard = table("executor -> at: float")  # the time of the last heartbeat
    attempt = table("task: int -> no: int, executor", durable=True)  # the current attempt of a task that is not done
    committer = table("task: int -> no: int", durable=True)  # only this attempt may commit
    succeeded = scratch("task: int")  # the current attempt reports its commit now
    lost = scratch("task: int -> no: int, executor")  # the driver gives this attempt up now
    eligible = scratch("task: int, no: int")  # this attempt may become the committer

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in EXECUTORS)

    @rule
    def schedule(self):
        self.heard <+- ((a.executor, self.now) for a in self.alive)
        self.attempt <+ ((s.task, 0, EXECUTORS[s.task % 2]) for s in self.submit)
        self.launch <~ ((a.executor, a.task, a.no) for _ in self.beat for a in self.attempt if a.task not in self.lost)
        self.succeeded <= (f.task for f in self.finished if self.attempt(task=f.task, no=f.no))
        self.attempt <- self.succeeded
        self.lost <= (a for _ in self.beat for a in self.attempt if self.now - self.heard[a.executor].at > self.suspect_s
                      and not self.alive(executor=a.executor) and a.task not in self.succeeded)
        self.attempt <+- ((l.task, l.no + 1, name) for l in self.lost for name in EXECUTORS if name != l.executor)

    @rule
    def coordinate_commits(self):
        chosen = ((e.task, agg.min(e.no)) for e in self.eligible if e.task not in self.committer)
        self.committer <+ chosen
        self.committer <- (c for l in self.lost for c in self.committer(task=l.task, no=l.no))
        self.verdict <~ ((m.executor, m.task, m.no, (m.task, m.no) in chosen or len(self.committer(task=m.task, no=m.no)) > 0)
                         for m in self.may_commit)

    @rule
    def admit(self):
        self.eligible <= ((m.task, m.no) for m in self.may_commit)


class Repaired(Buggy):
    @rule
    def admit(self):
        self.eligible <= ((m.task, m.no) for m in self.may_commit if self.attempt(task=m.task, no=m.no) and m.task not in self.lost)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjTUiY5WKkgsKsksyczPU9KJNojViTbRM9AxBeJopVQjJSBfKaUosyy1CMgsKSpNjQUCAOtdEX0"


def scenario(sim, program):
    driver = sim.add(program, "driver")
    for name in EXECUTORS:
        sim.add(Executor, name)
    for number in spread(sim, 6, 8):
        if driver.up:
            driver.submit.insert(number)
    sim.must(lambda: not driver.attempt, within_s=15, name="every task is done")

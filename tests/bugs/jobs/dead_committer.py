"""A driver lets one attempt of each task commit its output. It also gives that right to an attempt that it has already declared failed.

Needs: an executor is silent until the driver starts a second attempt elsewhere. It returns, and asks to commit, before the
second attempt does. The driver then ignores the result of the first attempt and denies the second, so the task never ends.
The repair: a failed attempt cannot get the right to commit.
Source: SPARK-19631, https://github.com/apache/spark/pull/16959
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

EXECUTORS = ("e1", "e2")


class Wire(Bloom):
    alive = channel("@to, executor")  # a heartbeat
    launch = channel("@to, task: int, no: int")  # the driver starts this attempt of a task
    can_commit = channel("@to, executor, task: int, no: int")  # the attempt has computed its output
    granted = channel("@to, task: int, no: int")  # it may commit
    committed = channel("@to, task: int, no: int")  # it has done so
    forget = channel("@to, task: int")  # the task is done
    beat = periodic(0.2)


class Executor(Wire):
    work_s = param(0.6)
    running = table("task: int, no: int -> since: float")  # an attempt on this executor

    @rule
    def work(self):
        self.alive <~ (("driver", self.me) for _ in self.beat)
        self.running <+ ((l.task, l.no, self.now) for l in self.launch if (l.task, l.no) not in self.running)
        self.can_commit <~ (("driver", self.me, r.task, r.no) for _ in self.beat for r in self.running if self.now - r.since > self.work_s)
        self.committed <~ (("driver", g.task, g.no) for g in self.granted if (g.task, g.no) in self.running)
        self.running <- (r for f in self.forget for r in self.running(task=f.task))


class Buggy(Wire):
    timeout_s = param(0.6)
    submit = interface.input("task: int, executor")  # a client submits a task, and says where its data is
    attempt = table("task: int -> no: int, executor", durable=True)  # the newest attempt of a task; all earlier ones have failed
    committer = table("task: int -> no: int", durable=True)  # only this attempt may commit
    done = table("task: int", durable=True)  # this task has succeeded
    heard = table("executor -> at: float")  # the last heartbeat of an executor
    failed = scratch("task: int, no: int, next")  # this attempt fails now, and the executor `next` gets a new one
    candidate = scratch("task: int, no: int")  # this attempt gets the right to commit if no other has it

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in EXECUTORS)

    @rule
    def schedule(self):
        self.heard <+- ((a.executor, self.now) for a in self.alive)
        self.attempt <+ ((s.task, 0, s.executor) for s in self.submit)
        unfinished = (a for a in self.attempt if a.task not in self.done)
        self.launch <~ ((a.executor, a.task, a.no) for _ in self.beat for a in unfinished)
        self.failed <= ((a.task, a.no, other.executor) for other in self.alive for a in unfinished
                        if not self.alive(executor=a.executor) and self.now - self.heard[a.executor].at > self.timeout_s)
        self.attempt <+- ((f.task, f.no + 1, f.next) for f in self.failed)
        self.done <= (c.task for c in self.committed if self.attempt(task=c.task, no=c.no))
        self.forget <~ ((c.executor, c.task) for c in self.can_commit if c.task in self.done)

    @rule
    def coordinate(self):
        self.committer <+ ((c.task, agg.min(c.no)) for c in self.candidate if c.task not in self.committer and not self.failed(task=c.task))
        self.committer <- (c for f in self.failed for c in self.committer(task=f.task, no=f.no))
        self.granted <~ ((c.executor, c.task, c.no) for c in self.can_commit
                         if self.committer(task=c.task, no=c.no) and c.task not in self.done)

    @rule
    def admit(self):
        self.candidate <= ((c.task, c.no) for c in self.can_commit)


class Repaired(Buggy):
    @rule
    def admit(self):
        self.candidate <= ((c.task, c.no) for c in self.can_commit if self.attempt(task=c.task, no=c.no))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtWJjlZKLkoszlDSiVZKNVTSUSrJTM5W0jGM1Yk20DPVgUrGAgEAJ3ENDQ"


def scenario(sim, program):
    driver = sim.add(program, "driver")
    for name in EXECUTORS:
        sim.add(Executor, name)
    for number in spread(sim, 8, 6):
        executor = sim.choose(EXECUTORS)
        if driver.up:
            driver.submit.insert((number, executor))
    sim.must(lambda: len(driver.done) == len(driver.attempt), within_s=15, name="all tasks are done")

"""A driver lets only one attempt of a task commit its output. When it loses that attempt's executor, it lets the next attempt commit too.

Needs: the driver loses an executor after it has allowed a commit, and before it hears that the task has finished. The commit takes effect.
The repair fails the task, because the driver cannot know whether the first commit took effect.
Source: Spark, SPARK-39195, https://github.com/apache/spark/pull/36564.
"""

from bloompy import Bloom, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

EXECUTORS = ("e1", "e2")


def executor_of(task, attempt):
    """The attempts of a task take turns on the executors."""
    return EXECUTORS[(task + attempt) % len(EXECUTORS)]


class Wire(Bloom):
    alive = channel("@to, executor")  # a heartbeat
    launch = channel("@to, task: int, attempt: int")  # the executor must run this attempt
    may_commit = channel("@to, task: int, attempt: int")  # the attempt has its output, and asks the driver
    allow = channel("@to, task: int, attempt: int")  # the driver allows the commit
    commit = channel("@to, task: int, attempt: int")  # the attempt moves its file to the output folder
    committed = channel("@to, task: int, attempt: int")  # the storage has moved it
    finished = channel("@to, task: int, attempt: int")  # the attempt has succeeded


class Storage(Wire):
    output = table("task: int, attempt: int", durable=True)  # the output folder has the file of this attempt

    @rule
    def move(self):
        self.output <= ((c.task, c.attempt) for c in self.commit)
        self.committed <~ ((executor_of(c.task, c.attempt), c.task, c.attempt) for c in self.commit)

    @invariant
    def one_file_for_each_task(self):
        (x.task for x in self.output for y in self.output(task=x.task) if x.attempt < y.attempt)


class Executor(Wire):
    beat = periodic(0.2)
    working = table("task: int, attempt: int")  # this attempt computes its output until the next beat

    @rule
    def run(self):
        self.alive <~ (("driver", self.me) for _ in self.beat)
        self.working <+ ((l.task, l.attempt) for l in self.launch)
        self.working <- (w for _ in self.beat for w in self.working)
        self.may_commit <~ (("driver", w.task, w.attempt) for _ in self.beat for w in self.working)
        self.commit <~ (("storage", a.task, a.attempt) for a in self.allow)
        self.finished <~ (("driver", c.task, c.attempt) for c in self.committed)


class Buggy(Wire):
    timeout_s = param(0.8)
    submit = interface.input("task: int")  # the application wants this task to run
    beat = periodic(0.25)
    running = table("task: int -> attempt: int", durable=True)  # the current attempt of a task that has not ended
    allowed = table("task: int, attempt: int", durable=True)  # the driver has allowed this attempt to commit
    heard = table("executor -> at: float")  # the time of the executor's last heartbeat
    lost = scratch("task: int, attempt: int")  # the driver gives up this attempt, because its executor is not responding

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in EXECUTORS)

    @rule
    def schedule(self):
        self.heard <+- ((a.executor, self.now) for a in self.alive)
        self.running <+ ((s.task, 0) for s in self.submit)
        self.launch <~ ((executor_of(r.task, r.attempt), r.task, r.attempt) for _ in self.beat for r in self.running)
        self.running <- (r for r in self.running if self.finished(task=r.task, attempt=r.attempt))
        self.lost <= (r for _ in self.beat for r in self.running for h in self.heard
                      if h.executor == executor_of(r.task, r.attempt) and self.now - h.at > self.timeout_s
                      and not self.finished(task=r.task, attempt=r.attempt))

    @rule
    def coordinate_commits(self):
        current = (m for m in self.may_commit if self.running(task=m.task, attempt=m.attempt) and not self.lost(task=m.task))
        self.allowed <+ ((m.task, m.attempt) for m in current)
        self.allow <~ ((executor_of(m.task, m.attempt), m.task, m.attempt) for m in current)

    @rule
    def retry(self):
        self.running <+- ((l.task, l.attempt + 1) for l in self.lost)


class Repaired(Buggy):
    failed = table("task: int", durable=True)  # this task has failed, and the application must clean up its output

    @rule
    def retry(self):
        self.running <+- ((l.task, l.attempt + 1) for l in self.lost if l not in self.allowed)
        self.running <- (l for l in self.lost if l in self.allowed)
        self.failed <+ (l.task for l in self.lost if l in self.allowed)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpNyTEKgDAMBdC7ZP6UJjbVu4Q_FOwuinh9O2Z8vKiIkGu8zxSETBVUIqxYVYcW55Kc9_hWK2E92Yi9JW-EHsnrNNGJ1kn-OsMgIQ"
)


def scenario(sim, program):
    driver = sim.add(program, "driver")
    sim.add(Storage, "storage")
    for name in EXECUTORS:
        sim.add(Executor, name)
    for number in spread(sim, 8, 7):
        if driver.up:
            driver.submit.insert(number)
    sim.run(for_s=1.5)

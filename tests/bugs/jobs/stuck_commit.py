"""A job master lets one attempt of a task commit, and keeps that choice when the attempt fails (Hadoop MapReduce).

No later attempt of the task may commit, so the job hangs.

Needs: a worker crashes, or is out for longer than the timeout, after it has asked to commit and before the master knows that it is done.
The repair withdraws the permission when the master gives up on the attempt.
Source: MAPREDUCE-3858, as the page of FCatch (Liu et al., ASPLOS 2018) describes it, https://haopeng-liu.github.io/FCatch
"""

from bloompy import Bloom, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def worker_of(task, attempt):
    return "ab"[(task + attempt) % 2]


class Wire(Bloom):
    launch = channel("@to, task: int, attempt: int")  # the worker must start this attempt
    status = channel("@to, task: int, attempt: int, phase")  # the attempt is "running", "ready" to commit, or "done"
    commit = channel("@to, task: int, attempt: int")  # the attempt may commit its output
    release = channel("@to, task: int, attempt: int")  # the master no longer needs the attempt
    beat = periodic(0.2)


class Worker(Wire):
    work_s = param(0.5)
    started = table("task: int, attempt: int -> at: float")  # an attempt on this worker, and when it began
    committed = table("task: int, attempt: int")  # the attempt has committed its output
    unfinished = scratch("task: int, attempt: int, phase")  # the phase of an attempt that has not committed

    @rule
    def work(self):
        self.started <+ ((l.task, l.attempt, self.now) for l in self.launch if (l.task, l.attempt) not in self.started)
        self.unfinished <= ((s.task, s.attempt, "running" if self.now - s.at < self.work_s else "ready")
                            for _ in self.beat for s in self.started if (s.task, s.attempt) not in self.committed)
        self.status <~ (("master", u.task, u.attempt, u.phase) for u in self.unfinished)
        self.committed <+ ((c.task, c.attempt) for c in self.commit if (c.task, c.attempt) in self.started)
        self.status <~ (("master", c.task, c.attempt, "done") for _ in self.beat for c in self.committed)
        self.started <- ((r.task, r.attempt) for r in self.release)
        self.committed <- ((r.task, r.attempt) for r in self.release)


class Buggy(Wire):
    timeout_s = param(0.8)
    submit = interface.input("task: int")  # a user submits a task
    running = table("task: int -> attempt: int", durable=True)  # the current attempt of a task that has not finished
    committer = table("task: int -> attempt: int", durable=True)  # the only attempt that may commit the task
    heard = table("task: int -> at: float")  # when the current attempt began or last reported
    report = scratch("task: int, attempt: int, phase")  # the status of a current attempt
    failed = scratch("task: int, attempt: int")  # an attempt on which the master gives up in this tick

    @bootstrap
    def start(self):
        self.heard <+ ((r.task, self.now) for r in self.running)

    @rule
    def schedule(self):
        self.report <= ((s.task, s.attempt, s.phase) for s in self.status if self.running(task=s.task, attempt=s.attempt))
        self.failed <= (r for _ in self.beat for r in self.running for h in self.heard(task=r.task)
                        if self.now - h.at > self.timeout_s and not self.report(task=r.task))
        self.running <+ ((s.task, 0) for s in self.submit)
        self.running <+- ((f.task, f.attempt + 1) for f in self.failed)
        self.launch <~ ((worker_of(s.task, 0), s.task, 0) for s in self.submit)
        self.launch <~ ((worker_of(f.task, f.attempt + 1), f.task, f.attempt + 1) for f in self.failed)
        self.heard <+- ((s.task, self.now) for s in self.submit)
        self.heard <+- ((f.task, self.now) for f in self.failed)
        self.heard <+- ((r.task, self.now) for r in self.report)

    @rule
    def finish(self):
        self.committer <+ ((r.task, r.attempt) for r in self.report(phase="ready") if r.task not in self.committer)
        self.commit <~ ((worker_of(r.task, r.attempt), r.task, r.attempt) for r in self.report(phase="ready")
                        if r.task not in self.committer or self.committer(task=r.task, attempt=r.attempt))
        self.running <- ((r.task, r.attempt) for r in self.report(phase="done"))
        self.release <~ ((worker_of(s.task, s.attempt), s.task, s.attempt) for s in self.status
                         if not self.running(task=s.task, attempt=s.attempt))


class Repaired(Buggy):
    @rule
    def withdraw_permission(self):
        self.committer <- self.failed


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpdyzsOgDAMA9C7ZI6qph_UniXKUEQHBj4qRVyfsFVsfrbM3lqPzHCW1te-HjsgW0Emk8jmOKE3gXKghAwFdICtXL02QJiVvd1VvnZp5dErCaY02Kn9YM1hYPjNUdDFwZPaicgLfdovbg"


def scenario(sim, program):
    master = sim.add(program, "master")
    for name in "ab":
        sim.add(Worker, name)
    for number in spread(sim, 6, 8):
        if master.up:
            master.submit.insert(number)
    sim.must(lambda: len(master.running) == 0, within_s=30, name="all tasks finish")

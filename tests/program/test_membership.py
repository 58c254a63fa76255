"""Outside rules, `in` and the lookups find a key or a whole row in every place, and refuse a value that they could never find."""

import copy
import time
from contextlib import contextmanager

import pytest

from bloompy import Bloom, Node, Row, interface, key, lattice, rule, scratch, table
from bloompy.errors import RowError, UsageError
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated


class Job(Row):
    id: int = key()
    state: str


class Late(Row):
    state: str
    owner: str
    id: int = key()


class Jobs(Bloom):
    add = interface.input("id -> state")
    job = table("id -> state")
    typed = table(Job)
    late = table(Late)
    wide = table("id -> state, owner")
    counted = table("id, state -> n", default=0)
    ids = table("id")
    pairs = table("id, state")
    view = scratch("id -> state")

    @rule
    def keep(self):
        self.job <= self.add
        self.typed <= self.add
        self.late <= ((a.state, "ann", a.id) for a in self.add)
        self.wide <= ((a.id, a.state, "ann") for a in self.add)
        self.counted <= ((a.id, a.state, 7) for a in self.add)
        self.ids <= (a.id for a in self.add)
        self.pairs <= self.add
        self.view <= self.job


class MoreJobs(Jobs):
    """These collections can't be partitioned by the id."""

    phase = table("-> state")
    last = table("-> id, state")
    vote = table("ballot: tuple -> n")
    untyped_vote = table("ballot -> n")
    most = lattice.lmax()

    @rule
    def keep_more(self):
        self.phase <= (a.state for a in self.add)
        self.last <= self.add
        self.vote <= (((a.id, "a"), 5) for a in self.add)
        self.untyped_vote <= self.vote
        self.most <= (a.id for a in self.add)


class Copies:
    def __init__(self, program):
        self._program = program

    def __getattr__(self, name):
        return copy.copy(getattr(self._program, name))


@contextmanager
def places():
    """Yield a program with the job (1, "failed") in each place that can hold one."""
    instance = MoreJobs()
    instance.add.insert((1, "failed"))
    instance.tick()

    sim = Simulation()
    simulated = {
        "simulation": sim.add(MoreJobs, "a"),
        "replicas": sim.add(replicated(MoreJobs), "r"),
        "partitions": sim.add(partitioned(Jobs, by="job.id"), "p"),
    }
    for node in simulated.values():
        node.add.insert((1, "failed"))
    sim.run(for_s=2)

    model = Model(observe=("view",))
    model.add(MoreJobs, "a")
    model.input("a", "add", (1, "failed"))
    [ended] = model.explore().ended()

    with Node(MoreJobs()) as node:
        node.program.add.insert((1, "failed"))
        while not node.program.job:
            time.sleep(0.001)
        yield {"instance": instance, "copy": Copies(instance), "node": node.program, "view": ended["a"], **simulated}


TRUE = """
1 in p.job
(1,) in p.job
(1, "failed") in p.job
(1, "failed") in p.view
(1, "failed") in p.typed
Job(1, "failed") in p.typed
Job(1, "failed") in p.job
Job(1, "done") in p.wide
p.job[1] in p.job
("failed", "ann", 1) in p.late
(1, "failed", "ann") in p.wide
(1, "failed") in p.counted
(1, "failed", 7) in p.counted
(1, "failed") in p.pairs
(1, "failed") in p.job(state="failed")
Job(1, "failed") in p.job(1)
() in p.phase
"failed" in p.phase
("failed",) in p.phase
(1, "failed") in p.last
(1, "a") in p.vote
((1, "a"), 5) in p.vote
p.vote[1, "a"] in p.vote
(1, "a") in p.untyped_vote
((1, "a"), 5) in p.untyped_vote
"""
FALSE = """
2 in p.job
(1, "done") in p.job
(2, "failed") in p.job
Job(2, "failed") in p.typed
(2, "failed") in p.wide
("done", "ann", 1) in p.late
(1, "done") in p.counted
(1, "done", 0) in p.counted
(1, "done") in p.job(state="failed")
None in p.job(state="failed")
"done" in p.phase
(1, "done") in p.last
(2, "a") in p.vote
(1, "a", "b") in p.vote
((1, "a"), 6) in p.vote
(2, "a", "b") in p.untyped_vote
bool(p.counted.get((1, "done")))
"""
REFUSED = """
[1, "failed"] in p.job
[1, "failed"] in p.job(1)
Job(1, "done") in p.job
Job(1, "done") in p.typed
(1, "failed", "ann") in p.job
(2, "failed", "ann") in p.typed
(1, "failed") in p.wide
(1, "failed") in p.ids
1 in p.counted
(1,) in p.counted
(1, "failed", 7, 8) in p.counted
1 in p.pairs
1 in p.job(state="failed")
(1,) in p.job(state="failed")
1 in p.job(state="done")
"failed" in p.last
1 in p.most
p.counted(1)
p.counted.get(1)
p.counted.get((1, "failed", 7))
p.typed.get((1, "failed"))
p.phase in ("failed", "done")
p.phase in ["failed", "done"]
p.phase in {"failed", "done"}
p.phase in {"failed": 1}
p.last in {(1, "failed")}
"""
ANSWERS = {test: answer for answer, tests in ((True, TRUE), (False, FALSE), ("refused", REFUSED)) for test in tests.strip().splitlines()}


def answer_of(test, program):
    try:
        return eval(test, {"p": program, "Job": Job})
    except (UsageError, RowError) as error:
        return "refused" if error.hint else "refused without a hint"


@pytest.mark.slow
def test_each_place_gives_each_answer():
    only_unpartitioned = ("p.phase", "p.last", "vote", "p.most")
    with places() as programs:
        wrong = {
            (place, test): answer
            for place, program in programs.items()
            for test, expected in ANSWERS.items()
            if place != "partitions" or not any(name in test for name in only_unpartitioned)
            if (answer := answer_of(test, program)) != expected
        }
    assert not wrong


def test_a_whole_row_is_found():
    class Small(Bloom):
        job = table("id -> state")

    program = Small()
    program.job.insert((1, "failed"), ((1, 2, 3), "done"))
    program.tick()
    assert ((1, "failed") in program.job, (1, "done") in program.job, (1, 2, 3) in program.job) == (True, False, True)
    with pytest.raises(UsageError, match=r"write `\(key,\) in job`"):
        assert (1, 2, 4) not in program.job
    assert ((1, 2, 4),) not in program.job


def test_in_a_helper_of_a_rule_a_row_is_still_a_key():
    class Seen(Bloom):
        add = interface.input("id -> state")
        job = table("id -> state")
        known = table("id")

        def is_known(self, row):
            while True:  # The loop keeps the helper from being inlined.
                return row in self.job

        @rule
        def note(self):
            self.known <= (a.id for a in self.add if self.is_known(a))

    program = Seen()
    program.job.insert((1, "failed"))
    program.add.insert((1, "done"))
    program.tick()
    assert program.known == {(1,)}

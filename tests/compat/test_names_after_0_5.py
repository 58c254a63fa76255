"""A user's member never replaces a private one that is newer than 0.5.0 unless it says so, and it causes no warning."""

from contextlib import closing
from typing import override

import pytest

from bloompy import Bloom, exec_source, rule, scratch, table
from bloompy.sim import Simulation
from bloompy_fs.boom import BoomNameNode, BoomReplicas
from bloompy_mr.boom import BoomJobTracker, LatePolicy
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, simulate
from tests.boom.namenode_shapes import DATA, files_on

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error::SyntaxWarning")]

OF_JOBTRACKER = ["_compared_rate", "_consult_mixins", "_eligible", "_judged_job", "_offer", "_work_of"]
OF_NAMENODE = ["_choose_sites_for", "_forget_finished_proposals", "_forwarded", "_needs_entry", "_proposed", "_send_status"]
# These are all names with an underscore that 0.6.0 added to any program. `test_new_names.py` keeps later ones from joining them.

FAILS = "raise AssertionError('bloompy has called NAME')"
FORMS = {
    "uncalled helper": (f"def NAME(self, *arguments, **named): {FAILS}", ""),
    "uncalled static method": (f"@staticmethod\n def NAME(*arguments, **named): {FAILS}", ""),
    "uncalled class method": (f"@classmethod\n def NAME(cls, *arguments, **named): {FAILS}", ""),
    "helper": ("def NAME(self, *arguments): return 'NAME'", "self.proof <= [self.NAME()]"),
    "static method": ("@staticmethod\n def NAME(*arguments): return 'NAME'", "self.proof <= [Mine.NAME()]"),
    "empty rule method": ("@rule\n def NAME(self): pass", ""),
    "rule method that reads ours": ("@rule\n def NAME(self):\n  if not self.dead_letter: self.proof <= ['NAME']", "pass"),
    "unread param": ("NAME = param(1)", ""),
    "scratch": ("NAME = scratch('word')", "self.NAME <= ['NAME']; self.proof <= self.NAME"),
}
"""For each form of a user's member, its source, and the statements by which it puts its name into `proof`. Some forms have none."""


def with_names_taken(bases, names, form, extra=""):
    """Return a subclass that has each name in this form, and the words that it should put into `proof`."""
    member, statements = FORMS[form]
    lines = ["from bloompy import *", "class Mine(*bases):", " proof = scratch('word')", extra]
    for name in names:
        lines.append(f" {member}\n @rule\n def prove{name}(self): {statements or 'pass'}".replace("NAME", name))
    return exec_source("\n".join(lines), {"__name__": "mine", "bases": bases})["Mine"], {*names} if statements else set()


def proof_of(program):
    program.tick()
    return {row.word for row in program.proof}


def job_time_s(program):
    cluster = SimulatedCluster(trackers=4, slow=1, slowdown=10, heartbeat_s=10, tick_s=2)
    [job] = simulate(program, [SimulatedJob(maps=12, map_s=30)], cluster)
    return job.took_s


class Late(LatePolicy, BoomJobTracker):
    pass


@pytest.mark.parametrize("form", FORMS)
def test_late_schedules_as_before(form):
    program, words = with_names_taken((LatePolicy, BoomJobTracker), OF_JOBTRACKER, form)
    assert job_time_s(program) == job_time_s(Late) < job_time_s(BoomJobTracker)
    assert proof_of(program()) == words


WITHOUT_HOST = " def choose_sites(self, chunk, sites, excluded): return tuple(sorted(sites))"
WITH_A_TABLE = f" load = table('node', durable=True)\n{WITHOUT_HOST}[len(self.load):]"
NAMENODES = [*((form, "") for form in FORMS), ("uncalled helper", WITHOUT_HOST), ("helper", WITH_A_TABLE)]


@pytest.mark.parametrize(("form", "placement"), NAMENODES)
def test_replicated_namenodes_serve_as_before(form, placement):
    program, words = with_names_taken((BoomReplicas, BoomNameNode), OF_NAMENODE, form, placement)
    with closing(Simulation(trace=False)) as sim, files_on(sim, program) as (cluster, fs):
        fs.put(DATA, "/file")
        assert fs.read("/file") == DATA
        assert cluster.leader() in cluster.namenodes
        assert {row.word for row in cluster.namenodes[cluster.leader()].proof} == words


def test_an_override_that_says_so_still_replaces_ours():
    calls = set()

    class Extended(Late):
        def _work_of(self, attempt):
            return calls.add("super") or super()._work_of(attempt)

    class Marked(Late):
        @override
        def _work_of(self, attempt):
            return calls.add("method") or 1.0

    class Static(Late):
        @staticmethod
        @override
        def _work_of(attempt):
            return calls.add("static method") or 1.0

    for program in Extended, Marked, Static:
        job_time_s(program)
    assert calls == {"super", "method", "static method"}


def test_mangled_members_of_a_later_release_meet_none_of_the_users():
    class Server(Bloom):
        __module__ = "bloompy_mr.of_a_later_release"
        said = table("word")
        __step = scratch("word")

        def __word(self):
            return "ours"

        @rule
        def __say(self):
            self.__step <= [self.__word()]
            self.said <= self.__step

    class Mine(Server):
        __step = scratch("word, n")

        def __word(self):
            return "mine"

        @rule
        def __say(self):
            self.__step <= [(self.__word(), 1)]
            self.said <= (s.word for s in self.__step)
            self.said <= (s.word.upper() for s in self._Server__step)

    program = Mine()
    program.tick()
    assert program.said.rows() == {("ours",), ("mine",), ("OURS",)}

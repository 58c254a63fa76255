"""Reports, counterexamples, printed traces and the page show rows alike, and have one name for each server."""

from __future__ import annotations

import enum
import re

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.base.display_names import add_identity
from bloompy.inspection.ui.run.view import saved_answers
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.sim.node_host import SimHost
from bloompy.testing import run_once
from bloompy.testing.fault_search.pages.outcome_conversion import case_of
from bloompy.testing.model_checker import Model
from bloompy_fs import LocalCluster
from tests.inspection.failures.judge.test_true_reports import true_report
from tests.inspection.failures.judge.verdict import model_objections


class Role(enum.Enum):
    CANDIDATE = 1
    LEADER = 2


class Member(Bloom):
    stand = interface.input("peer")
    vote = channel("@to, term")  # a vote for the receiver
    role = table("-> value: Role")  # what this node is now
    progress = table("peer -> term, motto")

    @rule
    def elect(self):
        self.role <+- ((Role.CANDIDATE,) for s in self.stand if not self.vote)
        self.progress <+- ((s.peer, 0, "same") for s in self.stand if not self.vote)
        self.vote <~ ((s.peer, 1) for s in self.stand)
        self.role <+- ((Role.LEADER,) for v in self.vote if self.role)
        self.progress <+- ((p.peer, v.term, p.motto) for v in self.vote for p in self.progress)


def election(sim):
    a, b = sim.add(Member, "a"), sim.add(Member, "b")
    a.stand.insert("b")
    sim.run(until=1)
    b.send("vote", ("a", 1))
    sim.run(until=2)
    assert not a.role


@pytest.mark.slow
def test_a_report_a_trace_and_a_counterexample_show_the_same_changes():
    model = Model(atomic=True)
    model.add(Member, "a")
    model.add(Member, "b")
    model.input("a", "stand", "b")
    model.input("b", "stand", ("a",))
    model.always("a never leads", lambda view: all(row.value != Role.LEADER for row in view["a"].role))
    counterexample = model.explore().counterexample
    assert model_objections(counterexample) == []
    report = true_report(election)
    for text in (report, str(run_once(election).sim.trace), str(counterexample)):
        for phrase in ("stand(peer=b)", "vote(to=a, term=1)", "role: CANDIDATE → LEADER", "progress(peer=b, term: 0 → 1)"):
            assert phrase in text
    for text in (report, str(counterexample.report())):
        assert "What the rows mean:\n  role: what this node is now\n  vote: a vote for the receiver\n" in text
        assert text.count("what this node is now") == 1


@pytest.mark.slow
def test_each_row_of_send_is_an_input():
    async def main(node):
        node.send("vote", ("a", 1), ("c", 1))

    def test(sim):
        sim.add(Member, "c", main=main)
        election(sim)

    assert "2 inputs: stand(peer=b) at a (0 s), vote(to=a, term=1) at b (1 s)\n" in true_report(election)
    assert re.search(r"4 inputs: .*vote\(to=c, term=1\) at c", true_report(test))


@pytest.mark.slow
def test_the_corrupted_byte_is_the_one_that_differs(monkeypatch):
    arrived = []
    take_frame = SimHost.take_frame
    monkeypatch.setattr(SimHost, "take_frame", lambda host, frame: (arrived.append(frame.data), take_frame(host, frame)))
    fault = Decision("corrupt", ("b", "a", 1), 999)
    run_once(election)
    whole = arrived[-1]
    outcome = run_once(election, schedule=Schedule((fault,)))
    [byte] = [i for i, value in enumerate(arrived[-1]) if value != whole[i]]
    assert f"is corrupted at byte {byte}: vote(term=1)" in true_report(election, fault)
    assert f"vote(term=1) from b to a is corrupted at byte {byte}'" in str(saved_answers(case_of(outcome)))


@pytest.mark.slow
def test_a_datanode_has_one_name_in_output_and_in_questions():
    sim = Simulation()
    with LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as client:
        client.put(b"text", "/f")
        [row] = sim["namenode"].hb_chunk
        assert row[0].startswith("dn-")
        answer = sim.why("namenode", "hb_chunk", ("datanode0", *row[1:]))
        assert answer.root.row == tuple(row)
        for text in (str(answer), answer._repr_html_(), str(sim.trace), sim.trace._repr_html_(), sim.picture().svg()):
            assert "datanode0" in text
            assert row[0] not in text
            assert "127.0.0.1:" not in text


def test_a_new_disk_is_told_from_the_lost_one():
    names = {}
    for identity in ("dn-" + "a" * 12, "dn-" + "a" * 12, "dn-" + "b" * 12, "dn-" + "c" * 12, "job-" + "d" * 12, None):
        add_identity(names, identity, "datanode0")
    assert list(names.values()) == ["datanode0", "datanode0.disk2", "datanode0.disk3"]

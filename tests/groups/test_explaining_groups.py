"""`why`, the pictures, the failure report and the page show the user's rules of a simulated group, and fold its log away."""

from __future__ import annotations

import pytest

from bloompy.errors import UsageError
from bloompy.inspection.pictures.spacetime import spacetime_svg
from bloompy.inspection.ui import save
from bloompy.inspection.ui.run.controls import SimulationControls
from bloompy.sim import Decision, Schedule
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.pages.what_if import WhatIfRuns
from bloompy.testing.fault_search.running import run_once
from tests.groups.shop import SHAPES, Buyer, Shop, as_group, key_of_partition
from tests.pooled_simulations import simulation

SECOND = key_of_partition(1)
BOTH = "replicated partitioned"


def ordered(sim, shape, is_cut=False, **options):
    """Let a buyer send one order. It goes to the first partition, and belongs to the second."""
    shop = sim.add(as_group(Shop, shape), "shop", **options)
    buyer = sim.add(Buyer, "buyer")
    sim.run(for_s=0.5)
    if is_cut:
        sim.partition("buyer")
    buyer.order.insert(("shop", 1, SECOND, 5))
    sim.run(for_s=0.5)
    return shop, buyer


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES[:3])
def test_why_has_the_same_rows_as_on_one_node(shape):
    def rows(shape):
        sim = simulation()
        ordered(sim, shape)
        answers = [sim.why("buyer", "confirmed", 1), sim.why("shop", "stock", SECOND)]
        return [[(fact.collection, fact.row) for fact in answer.facts] for answer in answers]

    assert rows(shape) == rows("single")
    assert ("order", ("shop", 1, SECOND, 5)) in rows(shape)[1]


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES[:3])
def test_why_not_finds_a_message_that_was_lost_on_its_way_to_any_member(shape):
    sim = simulation()
    ordered(sim, shape, is_cut=True)
    assert "and it was lost at 0.5 s: partition" in str(sim.why_not("shop", "put", (..., ..., 1, SECOND)))
    assert "and it was lost at 0.5 s: partition" in str(sim.why_not("buyer", "confirmed", 1))
    with pytest.raises(UsageError, match="there is no stock"):
        sim.why("shop", "stock", SECOND)


def test_a_question_that_does_not_tell_the_partition_goes_to_all():
    sim = simulation()
    ordered(sim, "partitioned")
    with pytest.raises(UsageError, match="is there in tick"):
        sim.why_not("shop", "stock", (..., 5))
    assert sim.why_not("shop", "stock", (..., 6)).node == "shop.2"
    with pytest.raises(UsageError, match="each partition of shop counts its own ticks"):
        sim.why_not("shop", "stock", (..., 6), tick=1)


@pytest.mark.slow
def test_why_goes_across_a_change_of_the_leader():
    sim = simulation()
    shop, buyer = ordered(sim, "replicated")
    old_leader = shop.leader
    old_leader.crash()
    buyer.call("get", ("shop", "buyer", 2, SECOND), reply="answer")
    sim.settle()
    assert "order" in {fact.collection for fact in sim.why("buyer", "answer", ("buyer", 2)).facts}
    assert sim.why(old_leader.address, "stock", SECOND).root.node == "shop"
    assert repr(shop.leader).startswith("<SimReplica ReplicatedShop shop.")


@pytest.mark.slow
@pytest.mark.parametrize("show_log", [False, True])
def test_pictures_and_the_page_show_the_log_only_when_asked(show_log, tmp_path):
    sim = simulation()
    shop, _ = ordered(sim, BOTH, show_log=show_log)
    shop.partitions[1].leader.crash(down_s=0.1)
    sim.partition("shop.1a", for_s=0.1)
    sim.run(for_s=0.2)
    page = save(sim, tmp_path / "run.html").read_text(encoding="utf-8")
    assert ("replica_log" in str(sim.trace)) == ("replica_log" in page) == show_log
    assert ("show_log=True" in page) != show_log
    assert "group:" not in str(sim.trace)
    assert "shop.2" in spacetime_svg(sim.trace)


@pytest.mark.slow
def test_the_report_names_the_lost_message_and_says_how_to_see_the_log():
    def test(sim):
        _, buyer = ordered(sim, "replicated")
        assert (1,) in buyer.confirmed

    answer = next(event for event in run_once(test).sim.trace if event.kind == "send" and "answer" in event.rows)
    faults = Decision("drop", answer.frame_point, True), Decision("duplicate", ("shop.a", "shop.b", 1), 0.001)
    outcome = run_once(test, schedule=Schedule(faults))
    report = str(report_of(outcome, "a run", "test"))
    assert "is lost: answer(no=1, value=None)" in report
    assert ": a message of the replicas' log" in report
    assert "To see each replica of shop and its log, pass show_log=True to sim.add." in report
    assert "shop sent answer(client='buyer', no=1, value=None)" in report
    assert "replica_log" not in report
    forks = WhatIfRuns.of(test, outcome)
    assert [forks.run(fork.name).error is None for fork in forks.undone()].count(True) == 1
    assert forks.run(f"crash/1/{answer.step}/shop").error is not None


def test_the_page_isolates_and_reconnects_a_group():
    sim = simulation()
    ordered(sim, "replicated")
    controls = SimulationControls(sim)
    controls.obey("cut", {"node": "shop"})
    assert controls.can().isolated_nodes == ["shop"]
    controls.obey("mend", {"node": "shop", "peer": "buyer"})
    assert not any(partition.cuts("buyer", member.address, sim.now) for partition in sim.network.partitions for member in sim["shop"].members)

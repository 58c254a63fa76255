"""A test for one node runs against a group by changing the class alone. What cannot work raises a clear error."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from bloompy import rule
from bloompy.errors import InvariantViolation, OutcomeMissing, UsageError
from bloompy.sim import Decision, Faults, Schedule
from bloompy.sim.violation_witnesses import witnesses_of
from bloompy.std import Coordinator, Fence, LeaseHolder, LeaseServer, Participant
from bloompy.testing.fault_search import time_travel
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.lineage.search import expect, lineage_driven
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy.testing.fault_search.running import replay, run_once
from bloompy.testing.histories import linearizable, models
from tests.campaigns.seeds import Seeds
from tests.groups.shop import SHAPES, Buyer, Shop, ShopMessages, WatchedShop, as_group, key_of_partition
from tests.mutants import leases, two_phase_commit
from tests.pooled_simulations import POOL, close_simulations, simulation

FIRST = key_of_partition(0)
SECOND = key_of_partition(1)
BOTH = "replicated partitioned"

every_shape = pytest.mark.parametrize("shape", ["single", *SHAPES])


def passes(test, seeds, faults):
    result = campaign(test, runs=seeds.size, first_seed=seeds.first, faults=faults, shrink_runs=0, options={"trace": False, "pool": POOL})
    assert result.failure is None, str(result)
    return result


# --- existing tests


@pytest.mark.slow
@pytest.mark.campaign(size=4)
@pytest.mark.parametrize("shape", SHAPES)
def test_the_test_of_two_phase_commit_passes(seeds, shape):
    programs = SimpleNamespace(Coordinator=as_group(Coordinator, shape, "submit.tx"), Participant=Participant, voter=VOTER)
    passes(lambda sim: two_phase_commit.test(programs, sim), seeds, two_phase_commit.COMMIT.faults)


VOTER = two_phase_commit.voter(SimpleNamespace(Participant=Participant))


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_the_test_of_leases_passes(seeds):
    programs = SimpleNamespace(LeaseServer=as_group(LeaseServer, BOTH, "request.resource"), LeaseHolder=LeaseHolder, Fence=Fence)
    # The time of a group is its leader's. So leases need replicas whose clocks agree, and this leaves out skew and drift.
    faults = Faults(drop=0.1, duplicate=0.2, delay=0.3, delay_s=(0.0, 0.6), crashes=2, down_s=(0.0, 0.1), pauses=1, pause_s=(0.1, 0.6))
    passes(lambda sim: leases.test(programs, sim), seeds, faults)


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_clients_see_a_linearizable_store_while_members_crash(seeds):
    def ask(client, number, function, argument):
        if function == "put":
            return Ask("put", ("shop", client, number, *argument), "answer")
        return Ask("get", ("shop", client, number, argument), "answer", lambda row: row.value)

    def test(sim):
        sim.add(as_group(Shop, BOTH), "shop")
        clients = Clients(sim, ShopMessages, 2)

        def draw(number):
            key = sim.choose(range(4))
            # A group may repeat a put, so each key gets one value only.
            return sim.choose([("get", key), ("put", (key, key + 10))])

        clients.work(16, draw, ask, pause_s=0.1)
        sim.settle()
        linearizable(clients.history(), models.key_value()).require()

    result = passes(test, seeds, Faults(drop=0.02, crashes=3, down_s=(0.0, 0.5), spare={"client1", "client2"}))
    if seeds.are_fixed:
        assert result.counts["crash"]


# --- the experiment of the design


class Agreeing(Participant):
    @rule
    def agreeing(self):
        self.vote <= ((a.coordinator, a.tx, True) for a in self.ask)


def is_blocked(seed, shape):
    """Crash the coordinator for good when the first participant has prepared. Return whether a participant stays in doubt."""
    sim = simulation(seed, faults=Faults(drop=0.05, duplicate=0.05, delay=0.2), trace=False)
    coordinator = sim.add(as_group(Coordinator, shape), "coordinator")
    participants = [sim.add(Agreeing, name) for name in "ab"]
    sim.run(for_s=1)
    coordinator.submit.insert(*((tx, {"a": "work", "b": "work"}) for tx in range(3)))
    sim.run_until(lambda: any(participant.prepared for participant in participants))
    getattr(coordinator, "leader", coordinator).crash()
    sim.run(for_s=8)  # The cluster invariant of `Participant` fails the run if two of them decide differently.
    if any(participant.prepared for participant in participants):
        return True
    assert [len(participant.decided) for participant in participants] == [3, 3]
    return False


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_a_replicated_coordinator_does_not_block(seeds):
    for seed in seeds:
        assert is_blocked(seed, "single")
        assert not is_blocked(seed, "replicated")
        close_simulations()


# --- the methods of a simulation


@pytest.mark.slow
@every_shape
def test_run_until_sees_a_row_that_exists_for_one_tick(shape):
    sim = simulation()
    shop = sim.add(as_group(Shop, shape), "shop", store=False)  # With a disk, even a single node may run two ticks in one event.
    for value, key in enumerate([FIRST, SECOND, SECOND]):
        shop.restock.insert((key, value))
        sim.run_until(lambda: shop.changed)
        assert set(shop.changed) == {(key,)}
        sim.settle()
        assert not shop.changed
        assert shop.stock[key].value == value
    assert sim.why("shop", "stock", SECOND).root.row == (SECOND, 2)


def test_an_error_of_the_condition_reaches_the_test_and_ends_no_replica():
    sim = simulation()
    shop = sim.add(as_group(Shop, "replicated"), "shop")
    shop.restock.insert((FIRST, 1))
    with pytest.raises(ZeroDivisionError):
        sim.run_until(lambda: 1 / (1 - len(shop.changed)) > 1)
    sim.settle()
    assert set(shop.stock) == {(FIRST, 1)}
    assert all(member.up for member in shop.members)


@pytest.mark.slow
@every_shape
def test_setup_calls_callbacks_and_checks(shape):
    seen = []

    def setup(node):
        node.changed.on_insert(lambda row: seen.append(row.key))
        node.restock.insert((FIRST, 1), (SECOND, 2))

    sim = simulation()
    shop = sim.add(as_group(Shop, shape), "shop", setup=setup)
    buyer = sim.add(ShopMessages, "buyer")
    sim.always(lambda: sim.sometimes("both keys", shop.up and len(shop.stock) == 2) or True)
    sim.settle()
    assert sorted(seen) == sorted([FIRST, SECOND])
    assert sim.reached["both keys"]
    answer = buyer.call("get", ("shop", "buyer", 1, SECOND), reply="answer")
    change = shop.call("restock", ("other", 3), reply="changed")
    sim.settle()
    assert (answer.result().value, change.result().key) == (2, "other")
    assert list(sim) == sim.up == [shop, buyer]
    shop.crash()
    assert sim.up == [buyer]
    shop.restart()
    sim.settle()
    assert shop.stock["other"].value == 3


@pytest.mark.slow
@every_shape
@pytest.mark.parametrize(("rows", "name"), [([(FIRST, 1), (SECOND, 1)], "distinct"), ([(SECOND, -1)], "not_negative")])
def test_a_violated_invariant_names_its_rows(shape, rows, name):
    sim = simulation()
    sim.add(as_group(WatchedShop, shape), "shop").restock.insert(*rows)
    with pytest.raises(InvariantViolation, match=name) as violation:
        sim.settle()
    assert sorted(fact.row for fact in witnesses_of(sim, violation.value)) == sorted(rows)


def test_settle_does_not_wait_for_the_heartbeats_of_replicas():
    sim = simulation()
    shop = sim.add(as_group(Shop, "replicated"), "shop")
    *_, slow = (member for member in shop.members if member is not shop.leader)
    sim.link(shop.leader, slow).latency_s = 0.3
    sim.run(for_s=0.5)
    shop.restock.insert((FIRST, 1))
    sim.settle(limit_s=2)
    assert set(shop.stock) == {(FIRST, 1)}


@pytest.mark.slow
def test_a_sender_can_crash_while_it_resends_to_a_new_leader():
    def run(*faults):
        sim = simulation(schedule=Schedule(faults), trace=False)
        shop = sim.add(as_group(Shop, "replicated"), "shop")
        buyer = sim.add(Buyer, "buyer")
        shop.members[0].crash()
        assert shop.leader.up
        buyer.order.insert(("shop", 1, FIRST, 5))
        sim.settle()
        return buyer

    buyer = run()
    assert 1 in buyer.confirmed
    assert not run(Decision("crash", ("buyer", "send", buyer.send_count), [None, "crash"])).up


def test_a_link_that_was_set_before_its_group_is_refused():
    sim = simulation()
    sim.link("buyer", "shop").drop = 1.0
    with pytest.raises(UsageError, match="before it was known to be a group"):
        sim.add(as_group(Shop, "replicated"), "shop")


# --- searches


def purchase(shape, **options):
    """Return a test in which one lost message is enough to lose an order. The order goes through the first partition to the second."""

    def test(sim):
        sim.add(as_group(Shop, shape), "shop", **options)
        buyer = sim.add(Buyer, "buyer")
        sim.run(for_s=0.5 if "replicated" in shape else 0)
        buyer.order.insert(("shop", 1, SECOND, 5))
        sim.run(for_s=0.5)
        expect(sim, "shop", "stock", (SECOND, 5))
        expect(sim, "shop", "stock", (..., 5))
        expect(sim, "buyer", "confirmed", 1)

    return test


@pytest.mark.slow
def test_a_campaign_shrinks_a_failure_and_its_token_repeats_it_with_the_log_shown():
    result = campaign(purchase("replicated"), runs=30, faults=Faults(drop=0.3), shrink_runs=30, options={"trace": False, "pool": POOL})
    outcome = result.failure.outcome
    assert isinstance(outcome.error, OutcomeMissing)
    assert len(outcome.schedule.faults) == 1
    again = replay(purchase("replicated", show_log=True), outcome.word)
    assert (str(again.error), again.schedule) == (str(outcome.error), outcome.schedule)


@pytest.mark.slow
def test_the_summary_of_a_campaign_counts_the_rules_of_the_user():
    def summary(shape):
        coverage = passes(purchase(shape), Seeds(first=0, size=2), Faults(duplicate=0.1)).coverage
        return coverage[coverage.index("fired") :].partition("; no run had")[0]

    assert summary("replicated") == summary("single")


def test_a_lineage_driven_search_covers_partitions():
    result = lineage_driven(purchase("partitioned"), end_of_faults_s=0.1)
    assert result.found
    assert result.confirmed
    assert isinstance(result.error, OutcomeMissing)


def test_a_lineage_driven_search_tries_all_faults_of_partitions():
    def test(sim):
        sim.add(as_group(Shop, "partitioned"), "shop")
        buyer = sim.add(Buyer, "buyer")
        for _ in range(2):
            buyer.order.insert(("shop", 1, SECOND, 5))
            sim.run(for_s=0.5)
        expect(sim, "buyer", "confirmed", 1)

    result = lineage_driven(test, end_of_faults_s=0.01)
    assert result.complete, result
    assert {(fault.source, fault.target) for trial in result.trials for fault in trial.faults} >= {("shop.1", "shop.2")}


def test_a_lineage_driven_search_refuses_replicas():
    with pytest.raises(UsageError, match="cannot cover the replicas of shop"):
        assert lineage_driven(purchase("replicated"), end_of_faults_s=1)


@pytest.mark.slow
@pytest.mark.parametrize(("shape", "node"), [("replicated", "shop"), ("partitioned", "shop.2")])
def test_travel_goes_to_the_ticks_of_the_user(shape, node):
    test = purchase(shape)
    outcome = run_once(test)
    assert outcome.error is None
    sim = outcome.sim
    step = sim.why("shop", "put", ("shop", "buyer", 1, SECOND)).root.tick
    assert "stock" in str(time_travel.changed(sim, node, step, step + 1))
    assert isinstance(time_travel.fork(test, outcome, time_travel.before(sim, node, step), then=lambda sim: sim.partition(node)).error, OutcomeMissing)
    assert time_travel.fork(test, outcome, (node, step), then=lambda sim: sim.partition(node)).error.asked[0] == "buyer"
    if node != "shop":
        with pytest.raises(UsageError, match="each partition of shop has its own ticks"):
            time_travel.at(sim, "shop")

"""A group warns or refuses where it behaves otherwise than one node would, and stays silent where it does not."""

from __future__ import annotations

import pytest

from bloompy import Bloom, bootstrap, invariant, migration, table
from bloompy.commands.serving.group_directory import GroupDirectory
from bloompy.errors import NotPartitionable, UsageError
from bloompy_paxos.replication.repartitioning import repartition
from bloompy_paxos.replication.replica import LogReplica
from tests.groups.replicated_programs import followers, started
from tests.groups.served_groups import Group
from tests.groups.shared_classes import partitioned, replicated


class Prices(Bloom):
    price = table("item -> cents", durable=True)

    @bootstrap
    def first_prices(self):
        self.price <= [("tea", 3)]


class Taxes(Prices):
    tax = table("item -> cents", durable=True)

    @bootstrap
    def first_taxes(self):
        self.tax <= [("tea", 1)]


class MigratedTaxes(Taxes):
    @migration
    def taxes_for_all(self):
        self.tax <= [("tea", 1)]


@pytest.mark.slow
def test_a_bootstrap_rule_that_comes_too_late_is_refused():
    sim, group = started(replicated(Prices))
    sim.run(for_s=1.5)
    with pytest.raises(UsageError, match=r"Taxes\.first_taxes .* would not fill the new table 'tax'"):
        sim.run_until(group.deploy(replicated(Taxes)).done)


@pytest.mark.slow
def test_a_migration_fills_a_new_table_instead():
    sim, group = started(replicated(Prices))
    sim.run(for_s=1.5)
    sim.run_until(group.deploy(replicated(MigratedTaxes)).done)
    assert list(group.tax) == [("tea", 1)]


@pytest.mark.slow
@pytest.mark.parametrize(("ahead_s", "warns"), [(30, True), (2, False), (-30, False)])
def test_a_new_leader_whose_clock_is_ahead(caplog, ahead_s, warns):
    sim, group = started(replicated(Prices))
    former = group.leader
    for follower in followers(group):
        follower.skew(ahead_s)
    former.crash(down_s=4)
    sim.run(for_s=8)
    assert group.leader not in (None, former)
    assert ("leases may have ended early" in caplog.text) == warns


@pytest.mark.slow
@pytest.mark.parametrize(("work_s", "warns"), [(20, True), (1, False)])
def test_a_leader_that_is_deposed_after_a_long_tick(caplog, monkeypatch, work_s, warns):
    sim, group = started(replicated(Prices))
    propose = LogReplica._propose

    def propose_slowly(replica, *arguments):
        monkeypatch.undo()
        [member] = [member for member in group.members if member.up and member._host.replica is replica]
        proposal = propose(replica, *arguments)
        member.skew(work_s)
        replica.port.stage("resign", ("the others have given up",))
        return proposal

    monkeypatch.setattr(LogReplica, "_propose", propose_slowly)
    group.leader.crash()
    sim.run(for_s=5)
    assert ("was deposed after ticks that took" in caplog.text) == warns


class Homes(Bloom):
    home = table("user -> server, note", durable=True)

    @bootstrap
    def first_home(self):
        self.home <= [("ann", self.me, "")]

    @invariant
    def named(self):
        (h for h in self.home if not h.user)


class DistinctHomes(Homes):
    @invariant
    def distinct_notes(self):
        ((a.user, b.user) for a in self.home for b in self.home if a.note == b.note and a.user < b.user)


@pytest.mark.parametrize("partitions", [1, 2])
def test_an_invariant_over_all_partitions_keeps_a_real_one_from_starting(tmp_path, partitions):
    refusal = pytest.raises(NotPartitionable, match=r"can't check DistinctHomes\.distinct_notes, because")
    with Group.new(tmp_path, partitions=partitions) as group, refusal:
        group.start(partitioned(DistinctHomes, by="home.user"))
    assert not group.store_of(group.members[0]).exists()


@pytest.mark.slow
def test_an_old_address_in_a_row(tmp_path, caplog):
    program = partitioned(Homes, by="home.user")
    with Group.new(tmp_path / "old", partitions=2) as group:
        group.start(program)

    stores = [group.store_of(member) for member in group.members]
    repartition(program, stores, GroupDirectory(tmp_path / "same", group.address))
    assert "old address" not in caplog.text
    repartition(program, stores, Group.new(tmp_path / "new", partitions=3).directory)
    assert "the old address of the group in home.server;" in caplog.text

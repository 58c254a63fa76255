"""The log is bounded in bytes and in time, a replica that lags still catches up, and a full disk stops no group that has room."""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.inspection.monitoring import Monitor
from bloompy.runtime.stores import embedded, secure_erase
from bloompy.runtime.ticks import erasure_and_full_disk
from bloompy.sim import Simulation
from bloompy.sim.node import SimNode
from bloompy_fs.rules.several.replicated import ReplicatedNameNode
from bloompy_paxos import Client, RequestRefused, SimulatedGroup
from bloompy_paxos.cluster import LocalCluster
from bloompy_paxos.common.snapshot_chunks import piece_of
from bloompy_paxos.common.timeouts_and_size_limits import CRAMPED_BYTES, LEARNED_BYTES, SLACK
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from bloompy_paxos.rules.wings import abstention, truncation
from bloompy_paxos.server import replica_server
from tests.campaigns.seeds import Seeds
from tests.pooled_simulations import POOL, simulation
from tests.small_disk import fill, on_small_disk


def simulated(**parameters: Any) -> SimulatedGroup:
    return SimulatedGroup(sim=simulation(3, trace=False), **parameters)


def log_bytes(replica: SimNode) -> int:
    """The size of its votes or of its decided entries, whichever is larger."""
    return max(sum(len(one.value[1]) for one in table) for table in (replica.log.vote, replica.log.decided))


def noted(group: SimulatedGroup, channel: str) -> list[int]:
    """From now on, for each tick that sends log entries on a channel, how many bytes they have."""
    sent: list[int] = []
    ticked = group.sim.ticked

    def note(node: Any, batch: Any, tick: Any) -> None:
        if channel in tick.sent:
            sent.append(sum(len(message[-1][1]) for message in tick.sent[channel]))
        ticked(node, batch, tick)

    group.sim.ticked = note  # type: ignore[method-assign]
    return sent


def has_caught_up(replica: SimNode, leader: SimNode) -> bool:
    return bool(replica.log.applied.rows() == leader.log.applied.rows())


# --- bytes and time ---------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_the_log_has_a_bound_in_bytes_and_keeps_what_fits() -> None:
    group = simulated(keep_bytes=100_000)
    for number in range(60):
        group.put("ann", "one", f"{number}{'v' * 9_000}")
        group.sim.run(for_s=0.1)
        for replica in group.replicas:
            assert min(9_000 * number, 90_000) <= log_bytes(replica) <= SLACK * 100_000 + 10_000


@pytest.mark.slow
def test_an_idle_group_forgets_its_entries_and_a_replica_that_was_down_catches_up() -> None:
    group = simulated(keep_s=2.0)
    group.put("ann", "gone", "secret")
    leader = group.elect()
    down = next(one for one in group.replicas if one is not leader)
    down.crash()
    group.ask("ann", "write", ("delete", "gone"))
    group.put("ann", "stays", 1)
    group.sim.run(for_s=1.9)
    assert len(leader.log.decided) == 3
    group.sim.run(for_s=1)
    down.restart()
    group.sim.run(for_s=1)
    for replica in group.replicas:
        assert (log_bytes(replica), replica.program.kvs.store.rows()) == (0, {("stays", 1)})


@pytest.mark.slow
def test_namenodes_pass_the_bounds_on_to_their_log() -> None:
    sim = simulation(3, trace=False)
    namenode = sim.add(ReplicatedNameNode, "a", members=("a",), keep_s=2.0)
    sim.run_until(lambda: len(namenode.log.decided))
    sim.run_until(lambda: not len(namenode.log.decided), limit_s=5)
    assert namenode.log.truncated[()].slot == namenode.log.applied[()].slot > 0


@pytest.mark.slow
def test_one_fetch_is_answered_with_a_bounded_number_of_bytes() -> None:
    group = simulated()
    leader = group.elect()
    down = next(one for one in group.replicas if one is not leader)
    down.crash()
    for number in range(14):
        group.put("ann", "one", bytes([number]) * 900_000)
    sent = noted(group, "log.learn")
    down.restart()
    group.sim.run_until(lambda: has_caught_up(down, leader), limit_s=5)
    assert LEARNED_BYTES <= max(sent) < LEARNED_BYTES + 1_000_000
    assert down.log.truncated[()].slot == 0, "it needed no snapshot"


@pytest.mark.slow
@pytest.mark.parametrize("value_bytes", [1, 10_000])
@pytest.mark.parametrize("ending", ["catches up", "is needed", "loses its leader"])
def test_a_replica_that_cannot_apply_holds_few_votes(monkeypatch: pytest.MonkeyPatch, value_bytes: int, ending: str) -> None:
    """The replica has missed some slots, and its fetches are lost, so it can vote but can't apply anything."""
    monkeypatch.setattr(abstention, "UNAPPLIED_BYTES", 12 * (value_bytes + abstention.VOTE_BYTES))
    group = simulated()
    leader = group.elect()
    late, other = (one for one in group.replicas if one is not leader)
    links = [group.sim.link(late.address, one.address) for one in (leader, other)]
    late.crash()
    group.put("ann", "missed", 1)
    for link in links:
        link.drop = 1.0
    late.restart()
    for number in range(40):
        group.put("ann", "one", bytes([number]) * value_bytes)
        group.sim.run(for_s=0.03)
    assert 12 <= len(late.log.vote) <= 20

    if ending != "catches up":
        (other if ending == "is needed" else leader).crash()
    for link in links:
        link.drop = 0.0
    group.put("ann", "two", 2)
    group.sim.run(for_s=1)
    group.put("ann", "three", 3)
    group.sim.run(for_s=1)
    assert late.program.kvs.store.rows() == {("missed", 1), ("one", bytes([39]) * value_bytes), ("two", 2), ("three", 3)}
    assert late.log.applied[()].slot in {vote.slot for vote in late.log.vote}, "it votes again"


@pytest.mark.slow
def test_a_replica_that_was_abstaining_when_it_became_the_leader_still_votes() -> None:
    """A leader gets no heartbeats that could end its abstention, so its own votes must not depend on that."""
    group = simulated()
    leader = group.elect()
    leader.log._Abstention__abstaining.insert((0.0,))
    next(one for one in group.replicas if one is not leader).crash()
    group.put("ann", "one", 1)
    assert leader.program.kvs.store.rows() == {("one", 1)}


@pytest.mark.slow
def test_a_large_proposal_is_resent_seldom_but_in_time() -> None:
    group = simulated(election_s=5.0)
    leader, client = group.elect(), group.sim["ann"]
    group.put("bob", "first", 1)
    sent = noted(group, "log.p2a")
    group.sim.partition([leader, "ann"])
    answer = client.call("request", (leader.address, "ann", "ann", 1, 1, "write", ("put", "one", bytes(500_000))), reply="reply")
    group.sim.run(for_s=1)
    assert 2 <= len(sent) <= 3, "it would be resent at each of 25 pulses"
    group.sim.heal()
    group.sim.run_until(answer.done, limit_s=0.5)


@pytest.mark.slow
@pytest.mark.parametrize("stuck", [False, True])
def test_the_log_behind_a_snapshot_may_grow_with_what_was_sent(monkeypatch: pytest.MonkeyPatch, stuck: bool) -> None:
    """So a replica that receives faster than the group writes needs one snapshot. One that stops receiving holds only a bounded log."""
    monkeypatch.setattr(truncation, "HELD_BYTES", 20_000)
    group = SimulatedGroup(sim=simulation(3, trace=False, latency_s=0.005), keep_bytes=20_000, piece_bytes=5_000)
    leader = group.elect()
    late = next(one for one in group.replicas if one is not leader)
    late.crash()
    for key in range(100):
        group.put("ann", key, bytes(5_000))
    late.restart()
    group.sim.run_until(lambda: len(leader.log.kept), limit_s=5)
    stamps, sizes = set[float](), list[int]()
    if stuck:
        late.crash()
    for _ in range(70):
        group.put("ann", "one", bytes(5_000))
        stamps |= {one.stamp for one in leader.log.kept}
        sizes.append(log_bytes(leader))
    if stuck:
        assert max(sizes) < 80_000
        late.restart()
    else:
        assert (max(sizes) > 200_000, len(stamps)) == (True, 1)
    group.sim.run_until(lambda: has_caught_up(late, leader), limit_s=15)
    group.sim.run(for_s=10)
    assert log_bytes(leader) <= SLACK * 20_000


@pytest.mark.slow
def test_a_deleted_value_leaves_the_files_of_all_replicas(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (erasure_and_full_disk, secure_erase):
        monkeypatch.setattr(module, "ERASE_S", 0.2)

    def files_with(value: bytes) -> list[Path]:
        """A process that closed a store's main file would end its lock, but nobody else opens these stores."""
        return [file for file in tmp_path.glob("*/replica.db*") if value in file.read_bytes()]

    with LocalCluster(3, tmp_path, election_s=1.0, keep_s=0.5) as cluster:
        with cluster.client() as store:
            store.put("password", "HUNTER2")
            store.put("large", "x" * 20_000 + "HUNTER2")
            store.put("other", "STAYS")
        wait_for(lambda: sum(file.name == "replica.db" for file in files_with(b"HUNTER2")) == 3, "the value to reach the main files")
        with cluster.client() as store:
            store.delete("password")
            store.put("large", "replaced")
        wait_for(lambda: not files_with(b"HUNTER2"), "the value to leave")
        assert len({file.parent for file in files_with(b"STAYS")}) == 3


# --- full disks -------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.campaign(size=4)
@pytest.mark.parametrize("members", ["abc", pytest.param("abcde", marks=pytest.mark.slow)])
def test_replicas_without_room_leave_the_lead_to_the_others(seeds: Seeds, members: str) -> None:
    """As many lack room as may fail, each from a moment at which it leads."""
    for seed in seeds:
        group = SimulatedGroup(sim=Simulation(seed, trace=False, pool=POOL), members=members)
        short: list[SimNode] = []
        for _ in range(len(members) // 2):
            short.append(group.elect())
            short[-1].log.store_shortage.insert((True,))
            group.sim.run_until(lambda: short[-1] not in group.leaders())  # noqa: B023  # The call ends within this round.
        for number in range(20):
            group.put("ann", "x", number, limit_s=2)
            group.sim.run(for_s=0.1)
            assert not set(short) & set(group.leaders())
        group.sim.close()


@pytest.mark.slow
def test_a_replica_without_room_follows_with_a_short_log() -> None:
    group = simulated()
    group.put("ann", "large", bytes(900_000))
    group.put("ann", "large", bytes(900_001))
    short = group.elect()
    short.log.store_shortage.insert((True,))
    group.put("ann", "x", 1)
    group.sim.run(for_s=1)
    assert has_caught_up(short, group.elect())
    assert log_bytes(short) <= CRAMPED_BYTES < log_bytes(group.elect())


@pytest.mark.slow
@pytest.mark.parametrize("members", ["a", "abc"])
def test_a_group_without_room_reads_and_deletes_and_rejects_puts(members: str) -> None:
    group = simulated(members=members)
    group.put("ann", "x", 1)
    for replica in group.replicas:
        replica.log.store_shortage.insert((True,))
    with pytest.raises(RequestRefused, match="the disk of the leader is full"):
        group.put("ann", "y", 2)
    assert (group.get("bob", "x"), group.get("bob", "y")) == (1, None)
    group.ask("ann", "write", ("delete", "x"))
    for replica in group.replicas:
        replica.log.store_shortage.insert((False,))
    group.put("ann", "y", 3)
    assert (group.get("bob", "x"), group.get("bob", "y")) == (None, 3)


@pytest.mark.slow
def test_a_group_without_room_holds_no_election_until_a_member_has_room() -> None:
    group = simulated()
    leader = group.elect()
    followers = [replica for replica in group.replicas if replica is not leader]
    ballot = list(leader.log.leading)
    for replica in [*followers, leader]:
        replica.log.store_shortage.insert((True,))
        group.sim.run(for_s=0.2)
    followers[0].crash()
    group.sim.run(for_s=4)
    assert list(leader.log.leading) == ballot
    followers[1].log.store_shortage.insert((False,))
    group.sim.run(for_s=2)
    assert group.leaders() == [followers[1]]


def health_of(monitor: Monitor) -> dict[str, Any]:
    try:
        with urlopen(monitor.url + "health") as answer:
            return dict(json.load(answer))
    except HTTPError as error:
        return dict(json.load(error))


def a_replica_fills_its_disk(directory: Path) -> None:
    """It says so, starts again on a disk without a free byte, and has room after deletions."""
    [address], values = free_addresses(1), dict[int, bytes]()
    node = replica_server(directory / "replica", address, [address])
    with node, Monitor(node, "127.0.0.1:0") as monitor, Client([address], timeout_s=60) as store:
        with suppress(RequestRefused):
            while True:
                store.put(len(values), value := os.urandom(200_000))
                values[len(values)] = value
        assert len(values) * 200_000 > 15_000_000
        assert "the disk of the store is full" in health_of(monitor)["why"]
        fill(directory / "ballast")
    fill(directory / "ballast")
    node = replica_server(directory / "replica")
    with node, Monitor(node, "127.0.0.1:0") as monitor, Client([address], timeout_s=60) as store:
        for key in list(values)[20:]:
            assert store.get(key) == values.pop(key)
            store.delete(key)
        wait_for(lambda: health_of(monitor)["healthy"], "room")
        store.put("again", bytes(200_000))
        assert all(store.get(key) == value for key, value in values.items())


def a_leader_s_disk_is_filled(directory: Path) -> None:
    """The others have disks of their own. They go on, and it catches up when it has room."""
    embedded._GENERATION_BYTES = 1_000_000
    addresses, elsewhere = free_addresses(3), directory.with_name("elsewhere")
    places, patience_s = [directory / "0", elsewhere / "1", elsewhere / "2"], [1.0, 2.0, 2.0]
    small, *others = (replica_server(place, address, addresses, election_s=election_s)
                      for place, address, election_s in zip(places, addresses, patience_s, strict=True))
    with others[0], others[1], small, Client(addresses, timeout_s=60) as store:
        store.put("first", 1)
        fill(directory / "ballast")
        for key in range(30):
            store.put(key, bytes(200_000))
        wait_for(lambda: bool(getattr(small.store, "shortage", "")), "the replica to lack room")
        (directory / "ballast").unlink()
        wait_for(lambda: len(small.program.kvs.store) == 31, "the replica to catch up")


@pytest.mark.slow
@pytest.mark.parametrize("story", [a_replica_fills_its_disk, a_leader_s_disk_is_filled])
def test_on_a_disk_that_really_fills_up(tmp_path: Path, story: Any) -> None:
    (tmp_path / "disk").mkdir()
    on_small_disk(story, tmp_path / "disk", 50)


def test_an_entry_that_arrives_with_a_snapshot_does_not_move_the_beginning_of_the_log_back() -> None:
    members = ("a", "b", "c")
    sim = simulation(allow="undeliverable")
    replica = sim.add(ReplicatedKeyValueStore, "a", members=members, keep_s=1.0)
    sim.run(for_s=0.1)
    following, size, data = piece_of((("kvs.store", (("key", 1),)),), 0, 1_000)
    replica.log.piece.on_insert(lambda _: replica.log.learn.insert(("a", 90, (0.05, b"", 0, ()))))  # the next tick restores the snapshot
    replica.log.piece.insert(("a", 5.0, 0, "b", 100, 100, (members, members, 0, 0.01), following, size, data))
    sim.run(for_s=0.5)
    assert [one.slot for one in replica.log.decided] == [90]
    sim.run(for_s=3)
    assert (replica.log.applied[()].slot, replica.log.truncated[()].slot, len(replica.log.decided)) == (100, 100, 0)

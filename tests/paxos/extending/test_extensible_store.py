"""Subclasses of `ExtensibleStore` read, change and watch its keys in the order of the log, alone and together."""

from __future__ import annotations

import random
from decimal import Decimal
from typing import Any

import pytest

from bloompy import periodic, rule
from bloompy.errors import InvariantViolation, ParameterError
from bloompy.runtime.transports.value_codec import encoded
from bloompy.sim import Faults
from bloompy_paxos import ExtensibleStore, ReplicatedKeyValueStore, RequestRefused, SimulatedGroup
from bloompy_paxos.backups.log_replay import replayed
from bloompy_paxos.common.batches import value_of
from bloompy_paxos.common.value_boxes import Boxes
from bloompy_paxos.protocol import Service
from bloompy_paxos.rules.wings.installation import ONE_TICK_ROWS
from tests.paxos.extending.extensions import Change, Everything, Transaction
from tests.paxos.pooled_groups import pooled_group
from tests.pooled_simulations import close_simulations, simulation


@pytest.fixture
def group() -> SimulatedGroup:
    return pooled_group(Everything, keep=4)


def replies_at_once(group: SimulatedGroup, *commands: Any) -> list[tuple[str, Any]]:
    """Send commands in one frame, and return the code and the result of each. A second call sends retries."""
    leader = group.elect()
    client = group.sim.add(Service, f"client at {group.sim.now}")
    requests = [(leader.address, client.address, "eager", number, 0, "write", command) for number, command in enumerate(commands)]
    calls = [client.call("request", request, reply="reply") for request in requests]
    group.sim.run_until(lambda: all(call.done() for call in calls))
    return [(call.result().code, call.result().result) for call in calls]


@pytest.mark.slow
def test_commands_that_arrive_together_see_each_other(group: SimulatedGroup) -> None:
    replies = replies_at_once(group, ("add", "x", 1), ("add", "x", 1), ("put", "x", 10), ("add", "x", 1), ("delete", "x"), ("add", "x", 5))
    values = [1, 2, 10, 11, None, 5]
    assert replies == [("", value) for value in values]
    assert group.ask("ann", "read", ("history", "x")) == tuple(map(Change, [None, *values], values, strict=False))


def test_a_rejected_put_stays_rejected_in_a_retry(group: SimulatedGroup) -> None:
    commands = [("put", "first", "ann"), ("put", "second", "ann"), ("delete", "first")]
    for _ in range(2):
        assert [code for code, _ in replies_at_once(group, *commands)] == ["", "ann is taken", ""]
    assert group.get("ann", "second") is None


@pytest.mark.slow
def test_retries_of_a_waiting_write_take_no_log_entries(group: SimulatedGroup) -> None:
    leader = group.elect()
    client = group.sim.add(Service, "client")
    for _ in range(3):
        client.send("request", *((leader.address, "client", "eager", number, 0, "write", ("add", "x", 1)) for number in range(40)))
        group.sim.run(for_s=0.001)
    group.sim.run(for_s=0.2)
    assert leader.stored["x"].value == leader.log.applied[()].index == 40
    assert not leader.log.undecided


def test_a_rejected_command_changes_no_key_whichever_class_rejects_it(group: SimulatedGroup) -> None:
    group.put("ann", "user", "ann")
    for reason, transaction in {
        "user has changed": Transaction(expected=(("user", "bob"),), puts=(("x", 1),), deletes=("user",)),
        "ann is taken": Transaction(puts=(("x", 1), ("twin", "ann"))),
        "one key several values": Transaction(puts=(("x", 1), ("x", 2))),
        "Change cannot be sent or stored": Transaction(puts=(("x", 1), ("y", Change(1, 2)))),
    }.items():
        with pytest.raises(RequestRefused, match=reason):
            group.ask("ann", "write", transaction)
    assert set(group.elect().stored) == {("user", "ann")}
    assert group.ask("ann", "read", ("history", "x")) == ()


def test_a_put_wins_over_a_delete_and_a_missing_key_does_not_change(group: SimulatedGroup) -> None:
    group.put("ann", "x", 1)
    group.ask("ann", "write", Transaction(puts=(("x", 2),), deletes=("x", "missing")))
    assert group.ask("ann", "read", ("history", "x")) == (Change(None, 1), Change(1, 2))
    assert group.ask("ann", "read", ("history", "missing")) == ()


@pytest.mark.slow
def test_the_program_proposes_commands_that_no_client_may_send(group: SimulatedGroup) -> None:
    group.put("ann", "tmp/x", 1)
    with pytest.raises(RequestRefused, match="do not know this request"):
        group.ask("ann", "write", "expire")
    group.elect().crash()
    group.sim.run(for_s=2)
    assert group.ask("ann", "read", ("history", "tmp/x")) == (Change(None, 1), Change(1, None))


@pytest.mark.slow
def test_a_snapshot_brings_instances_and_views_to_a_replica_that_lags(group: SimulatedGroup) -> None:
    leader = group.elect()
    lagging = next(replica for replica in group.replicas if replica is not leader)
    lagging.crash()
    for number in range(12):
        group.put("ann", number, f"name {number}")
    group.sim.run(for_s=1)
    assert leader.log.truncated[()].slot > 1
    lagging.restart()
    group.sim.run(for_s=1)
    assert Change(None, "name 0") in {row.change for row in lagging.past}
    assert set(lagging.past) == set(leader.past)
    assert len(lagging.holder) == 12


@pytest.mark.slow
def test_rules_never_see_a_part_of_a_large_command_or_snapshot() -> None:
    group = pooled_group(Everything, keep=4, piece_bytes=4_000)
    leader = group.elect()
    lagging = next(replica for replica in group.replicas if replica is not leader)
    lagging.crash()
    keys = range(ONE_TICK_ROWS + 100)
    group.ask("ann", "write", Transaction(puts=tuple((key, f"name {key}") for key in keys)))
    for _ in range(12):
        group.ask("ann", "write", ("add", "x", 1))
    group.sim.run(for_s=1)
    assert leader.log.truncated[()].slot > 1
    lagging.restart()
    group.sim.run_until(lambda: len(lagging.stored) or len(lagging.past))
    assert len(lagging.holder) == len(keys)
    group.sim.run_until(lambda: lagging.stored["x"].value == 12)
    assert set(lagging.past) == set(leader.past)

    leader.crash()
    with pytest.raises(RequestRefused, match="is taken"):
        group.put("ann", "other", f"name {keys[-1]}")
    group.ask("ann", "write", Transaction(deletes=tuple(keys), puts=tuple((f"tmp/{key}", key) for key in keys)))
    assert group.ask("ann", "read", "names") == 0
    group.sim.run_until(lambda: len(lagging.stored) == 1)
    assert len(lagging.past) == 4 * len(keys) + 12


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_each_command_takes_effect_once_while_leaders_crash(seeds) -> None:
    for seed in seeds:
        group = SimulatedGroup(Everything, keep=4, sim=simulation(seed, faults=Faults(drop=0.1, duplicate=0.1)))
        for number in range(1, 16):
            assert group.ask("ann", "write", ("add", "x", 1)) == number
            if number % 4 == 0:
                group.elect().crash(down_s=1)
        assert len(group.ask("bob", "read", ("history", "x"))) == 15
        close_simulations()


@pytest.mark.slow
def test_entries_of_the_plain_store_have_the_same_effect() -> None:
    draw = random.Random(1)
    entries = []
    for slot in range(60):
        keys = draw.choices([slot // 3, (slot // 3,)], k=4)
        commands = [draw.choice([("put", key, draw.choice([None, 1, "a", (2,), Boxes(()).box(Decimal(1))])), ("delete", key)]) for key in keys]
        batch = [(str(slot), number, encoded(("client", 0, "write", command))) for number, command in enumerate(commands)]
        entries.append(value_of(1.0, tuple(batch), ()))
    log = {"log.applied": [(0, 0)], "log.config": [(("a",), ("a",), 0)]}
    plain = replayed(ReplicatedKeyValueStore, log, entries)
    extensible = replayed(ExtensibleStore, log, entries)
    assert plain["kvs.store"]
    assert {name: set(rows) for name, rows in extensible.items()} == {name: set(rows) for name, rows in plain.items()}


@pytest.mark.slow
@pytest.mark.usefixtures("misleading_rules")
def test_a_timer_cannot_change_a_key() -> None:
    class Impatient(ExtensibleStore):
        timer = periodic(0.1)

        @rule
        def clear(self):
            self.to_delete <= ("x" for t in self.timer)

    with pytest.raises(InvariantViolation, match="only_commands_change_keys"):
        SimulatedGroup(Impatient).sim.run(for_s=1)


@pytest.mark.slow
def test_commands_cannot_share_an_entry() -> None:
    with pytest.raises(ParameterError, match="batch_commands=2"):
        Everything(batch_commands=2)

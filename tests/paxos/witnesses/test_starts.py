"""Chosen orders of starts: witnesses stop each store that has forgotten a promise, and no other. `tests/stack` draws random orders."""

from __future__ import annotations

from contextlib import closing

import pytest

from bloompy.sim import Simulation
from bloompy_paxos.common.timeouts_and_size_limits import ROLL_CALL_S
from bloompy_paxos.errors import LostStore
from tests.stack.deployments import Store
from tests.stack.disk_workloads import Operator

pytestmark = pytest.mark.slow

LONG_S = 3 * ROLL_CALL_S


@pytest.fixture
def store(request):
    with closing(Simulation(seed=1, trace=False)) as sim, Store(sim, getattr(request, "param", 3)) as deployment:
        yield deployment


@pytest.fixture
def operator(store):
    return Operator(store)


def start_empty(store, address, joins=False):
    store.cut_power(address)
    store.sim[address].wipe()
    store.start_server(address, joins)


def test_a_founder_that_starts_late_counts_while_another_is_down(store, operator):
    first, _, late = store.members
    store.cut_power(late)
    operator.begin()
    store.cut_power(first)
    start_empty(store, late)
    operator.call(operator.write)
    operator.call(operator.check_reads)


def test_the_error_names_the_witness_and_the_right_disk_starts_again(store, operator):
    absent, unmounted, witness = store.members
    operator.begin()
    store.cut_power(absent, unmounted)
    mount = store.sim[unmounted].disk.undo_point()
    start_empty(store, unmounted)
    operator.wait_until_stopped([unmounted])
    assert f"{witness} knows" in str(store.sim[unmounted].ended_by)
    assert f"bloompy group remove {unmounted}" in store.sim[unmounted].ended_by.hint

    store.cut_power(unmounted)
    mount()
    store.start_server(unmounted)
    operator.call(operator.write)
    operator.call(operator.check_reads)


def test_two_refused_stores_found_no_group_when_their_witness_is_gone(store, operator):
    survivor, *wiped = store.members
    operator.begin()
    for address in wiped:
        start_empty(store, address)
    operator.wait_until_stopped(wiped)
    store.cut_power(survivor, *wiped)
    for address in wiped:
        store.start_server(address)
    store.sim.run(for_s=LONG_S)
    assert not any(len(store.sim[address].log.promised) for address in wiped)


def test_a_second_group_stops_when_the_first_disks_return(store, operator):
    survivor, remounted, empty = store.members
    store.allow_a_split()
    operator.begin()
    store.sim.run(for_s=LONG_S)
    store.cut_power(*store.members)
    mount = store.sim[remounted].disk.undo_point()
    start_empty(store, remounted)
    start_empty(store, empty)
    operator.call(store.write, "of the second group")
    store.sim.run(for_s=1)

    store.cut_power(remounted)
    mount()
    store.start_server(remounted)
    store.sim.run(for_s=ROLL_CALL_S)
    assert not store.is_healthy(empty)
    store.start_server(survivor)
    operator.wait_until_stopped([empty])
    operator.call(operator.check_reads)


@pytest.mark.parametrize("joins", [True, False])
def test_a_store_that_came_too_early_joins_after_the_removal(store, operator, joins):
    lost = store.members[0]
    operator.begin()
    start_empty(store, lost, joins)
    operator.wait_until_stopped([lost])
    operator.call(store.change, "remove", lost)
    store.sim[lost].restart()
    operator.call(store.change, "add", lost)
    operator.check_that_they_count([lost])

    start_empty(store, lost, joins)
    operator.wait_until_stopped([lost])


@pytest.mark.parametrize("store", [5], indirect=True)
def test_a_witness_that_missed_a_replacement_accepts_the_new_store(store, operator):
    replaced, outdated, *others = store.members
    operator.begin()
    store.cut_power(replaced, outdated)
    operator.call(store.change, "remove", replaced)
    start_empty(store, replaced, joins=True)
    operator.call(store.change, "add", replaced)
    store.sim.run(for_s=LONG_S)

    store.cut_power(*others)
    store.start_server(outdated)
    store.sim.run(for_s=LONG_S)
    store.start_server(others[0])
    operator.call(operator.check_reads)


def test_a_replaced_disk_that_returns_stops(store, operator):
    replaced = store.members[0]
    operator.begin()
    store.cut_power(replaced)
    mount_former_disk = store.sim[replaced].disk.undo_point()
    operator.call(store.change, "remove", replaced)
    start_empty(store, replaced, joins=True)
    operator.call(store.change, "add", replaced)
    store.sim.run(for_s=1)

    store.cut_power(replaced)
    mount_former_disk()
    store.start_server(replaced, joins=False)
    store.sim.run(for_s=LONG_S)
    assert isinstance(store.sim[replaced].ended_by, LostStore)


def test_an_older_copy_stops_before_it_votes_and_the_latest_store_starts_again(store, operator):
    absent, copied, witness = store.members
    operator.begin()
    put_back = store.sim[copied].disk.undo_point()
    operator.call(operator.write)
    store.sim.run(for_s=1)
    store.cut_power(absent, copied)
    mount_latest = store.sim[copied].disk.undo_point()
    promised = store.sim[witness].log.promised.rows()
    put_back()
    store.start_server(copied)
    operator.wait_until_stopped([copied])
    assert isinstance(store.sim[copied].ended_by, LostStore)
    assert store.sim[witness].log.promised.rows() == promised

    store.cut_power(copied)
    mount_latest()
    store.start_server(copied)
    operator.call(operator.check_reads)

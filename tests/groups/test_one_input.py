"""Simulated nodes and groups obey `__batch__ = "message"`, and give the same results."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Simulation
from bloompy_paxos import replicated
from tests.groups.shop import SHAPES, as_group, key_of_partition
from tests.pooled_simulations import simulation
from tests.runtime.one_input_programs import BootingJournal, Journal, JournalFromTen, LeaseJournal, Teller, TimedJournal, entries, in_order

alone_and_replicated = pytest.mark.parametrize("shape", ["single", "replicated"])


def started(program, shape, **options):
    sim = simulation(0, **options)
    return sim, sim.add(as_group(program, shape), "journal")


@pytest.mark.slow
@alone_and_replicated
def test_inserts_own_messages_and_a_frame_get_a_tick_for_each_row(shape):
    sim, journal = started(Journal, shape)
    journal.echo.insert("c", "c")
    journal.add.insert("b", "a", "a")
    sim.run(for_s=1)
    assert entries(journal) == in_order(*"baacc")
    sim.add(Teller, "teller").say.insert(*(("journal", what) for what in "xyz"))
    sim.run(for_s=1)
    assert journal.count.n == 8


@pytest.mark.slow
@alone_and_replicated
def test_a_change_of_a_table_keeps_its_place_among_the_inputs(shape):
    sim, journal = started(Journal, shape)
    journal.add.insert("a", "b")
    journal.count.upsert((10,))
    journal.add.insert("c", "d")
    journal.entry.delete((11, "d"))
    sim.run(for_s=1)
    assert entries(journal) == [(0, "a"), (1, "b"), (10, "c")]


@alone_and_replicated
def test_only_the_bad_row_is_a_dead_letter(shape):
    sim, journal = started(Journal, shape, dead_letters="allow")
    journal.divide.insert(1, 0, 2, 3)
    sim.run(for_s=1)
    assert entries(journal) == in_order(12, 6, 4)
    assert [letter.row for letter in journal.dead_letter] == [(0,)]


@pytest.mark.slow
@alone_and_replicated
def test_timers_that_are_due_together_get_a_tick_each(shape):
    sim, journal = started(TimedJournal, shape)
    sim.run_until(lambda: len(journal.entry) >= 4)
    assert entries(journal) == in_order(*"abab")


@pytest.mark.slow
@alone_and_replicated
def test_rows_that_expire_together_get_a_tick_each(shape):
    sim, journal = started(LeaseJournal, shape)
    journal.lease.insert("x", "y", "z")
    journal.cached.insert("x", "y")
    sim.run(for_s=3)
    assert journal.count.n == 3
    assert not journal.cached


@pytest.mark.slow
@alone_and_replicated
@pytest.mark.parametrize("program", [JournalFromTen, BootingJournal])
def test_the_first_input_sees_the_deferred_changes_of_the_start(program, shape):
    sim, journal = started(program, shape)
    journal.add.insert("x", "y")
    sim.run(for_s=1)
    assert entries(journal) == [(10, "x"), (11, "y")]


@pytest.mark.slow
def test_an_idle_group_tries_each_timer_alone():
    class Lonely(Bloom):
        __batch__ = "message"
        tick_a = periodic(1)
        tick_b = periodic(1)
        was_alone = table("timer")

        @rule
        def noting(self):
            self.was_alone <= ("a" for _ in self.tick_a if not self.tick_b)

    sim, group = started(Lonely, "replicated")
    sim.run(for_s=3)
    assert "a" in group.was_alone


@pytest.mark.slow
def test_a_new_leader_goes_on_with_the_waiting_messages():
    sim = simulation(0)
    journal = sim.add(replicated(Journal), "journal")
    journal.echo.insert(*range(150))
    sim.run_until(lambda: journal.entry)
    assert len(journal.entry) < 150
    journal.leader.power_loss()
    sim.run_until(lambda: len(journal.entry) == 150)
    journal.add.insert(150, 151)
    sim.run(for_s=1)
    assert entries(journal) == in_order(*range(152))


class TallyMessages(Bloom):
    hit = channel("@server, client, no, key")
    counted = channel("@client, no -> n")


class Tally(TallyMessages):
    __batch__ = "message"
    add = interface.input("key")
    total = table("key -> n", default=0)

    @rule
    def counting(self):
        self.total <+- ((a.key, self.total[a.key].n + 1) for a in self.add)
        self.total <+- ((h.key, self.total[h.key].n + 1) for h in self.hit)
        self.counted <~ ((h.client, h.no, self.total[h.key].n + 1) for h in self.hit)


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
def test_each_shape_counts_all_inserts_and_calls(shape):
    keys = [key_of_partition(0), key_of_partition(1)]
    sim = simulation(0)
    tally = sim.add(as_group(Tally, shape, by="hit.key"), "tally")
    client = sim.add(TallyMessages, "client")
    tally.add.insert(*keys * 3)
    for no, key in enumerate(keys * 3):
        client.call("hit", ("tally", "client", no, key), reply="counted")
    sim.run(for_s=2)
    assert dict(map(tuple, tally.total)) == dict.fromkeys(keys, 6)


def test_why_names_the_line_that_inserted_a_row_that_had_to_wait():
    async def fill(node):
        node.program.add.insert("x", "y", "z")

    sim = Simulation()
    sim.add(Journal, "journal", main=fill)
    sim.run(for_s=1)
    assert "fill, " in str(sim.why("journal", "entry", (2, "z")))

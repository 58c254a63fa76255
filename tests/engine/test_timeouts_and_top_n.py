"""Rows that are due by the time of the tick, and the first by rank, cost what they are, not the table: lines of Python are counted, never time."""

from __future__ import annotations

import gc
import sys
from random import Random

import pytest

from bloompy.engine.rows.deadlines import SMALL, Deadlines
from bloompy.engine.rows.sorted_partition import Ranking
from bloompy.errors import UnorderableValues
from bloompy.values.aggregates import ranks
from tests.engine.text_programs import after, written

SIZES = (200, 2_000)
LEASES = """
grace_s = param(5)
lease, ask = table("k: int -> holder, expires, since"), interface.input("k")
expired, late, patient, some, held, beaten = (scratch("k") for _ in range(6))
beat = periodic(1)
self.beaten <= (x.k for b in self.beat for x in self.lease if b.time - x.since > self.grace_s + 5)
self.expired <= (x.k for x in self.lease if x.expires <= self.now)
self.late <= (x.k for x in self.lease if x.since + self.grace_s < self.now - 5)
self.patient <= (k for k, holder, expires, since in self.lease if holder is not None and self.now - since > 2 * self.grace_s)
self.some <= (a.k for a in self.ask if any(x.expires < self.now for x in self.lease))
self.held <= (x.k for x in self.lease if x.holder == "a" and not self.now < x.expires)
self.lease <- (x for x in self.lease if self.now >= x.expires + 50)
"""
SCORES = """
podium = param(3)
player, place, best, first = table("name: int -> team, score"), scratch("name, team -> place"), scratch("name"), scratch("name, team")
self.place <= (row(p, place=agg.rank(p.score)) for p in self.player)
self.best <= (p.name for p in self.place if p.place < self.podium)
within = (row(p, place=agg.rank((p.score, p.name), per=p.team)) for p in self.player)
self.first <= (row(w) for w in within if w.place == 0)
"""


def leases(size):
    program = written(LEASES)()
    program.lease.insert(*((k, "a", 1_000.0 + k, 990 + k) for k in range(size)))
    for now in (0, 1):  # functions and indexes are made
        program.ask.insert(1)
        program.tick(now)
    return program


def scores(size):
    program = written(SCORES)()
    program.player.insert(*((name, name % 2, name * 7 % size) for name in range(size)))
    return after(program, "", "player.upsert((0, 0, 1))")


def lines_of(run):
    """How many lines of Python run, turns of a loop included; those of others that are told when garbage is collected are not."""
    count, before = 0, sys.gettrace()

    def trace(frame, event, argument):
        nonlocal count
        count += event == "line"
        return trace

    gc.disable()
    sys.settrace(trace)
    try:
        run()
    finally:
        sys.settrace(before)
        gc.enable()
    return count


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "change", "now", "more"),
    [
        (leases, "", 500, 0),
        (leases, "", 1_001, 0),
        (leases, "", 1_053, 0),
        (leases, "lease.upsert((5, 'a', 5_000.0, 4_000))", 1_009, 0),
        (leases, "lease.upsert((150, 'a', 1_001.5, 900))", 1_009, 0),
        (leases, "lease.insert((-1, 'b', 1_000, 1_000))", 1_009, 0),
        (leases, "lease.delete(1)", 1_009, 0),
        (leases, "ask.insert(1)", 1_009, 0),
        (scores, "player.insert((-1, 0, 50))", 9, 200),  # behind; the search for a place takes some steps more
        (scores, "player.insert((-1, 0, -5))", 9, 200),  # a new first
        (scores, "player.delete(min(player, key=lambda one: one.score).name)", 9, 200),  # the first goes
        (scores, "player.upsert((8, 1, 56))", 9, 200),  # into the other team
    ],
)
def test_a_tick_costs_the_same_whatever_the_size(make, change, now, more):
    lines = []
    for size in SIZES:
        program = make(size)
        exec(change, {name: getattr(program, name) for name in ("lease", "ask", "player") if hasattr(program, name)})
        lines.append(lines_of(lambda program=program: program.tick(now)))
    assert lines[0] <= lines[1] <= lines[0] + more


@pytest.mark.slow
@pytest.mark.parametrize("condition", ["x.due <= b.time", "b.time - x.due > 3", "not x.due + 2 > b.time - 1", "b.time + 5 < x.due"])
def test_the_time_of_a_timer_finds_the_rows_that_a_scan_would(condition):
    cls = written(f"""
    item, beat, due = table("k -> due"), periodic(1), scratch("no, k")
    self.due <= ((b.no, x.k) for b in self.beat for x in self.item if {condition})
    """)
    fast, reference = cls(), cls(evaluator="naive")
    for now in range(0, 60, 4):
        for program in (fast, reference):
            program.item.upsert(*((k, k + now // 2) for k in range(0, 100, now + 1)))
            program.tick(now=now)
        assert fast.due == reference.due
    assert fast.due
    assert ("await x of item" in str(fast.explain())) == (condition != "b.time + 5 < x.due")


@pytest.mark.parametrize("condition", ["x.at + 2 * x.wait < self.now", "x.at / 2 <= self.now", "self.now - x.at > (x.wait if x.wait else 5)"])
def test_a_due_time_that_is_computed_from_columns_gets_an_index(condition):
    cls = written(f"""
    item, due = table("k -> at, wait"), scratch("k")
    self.due <= (x.k for x in self.item if {condition})
    """)
    program = after(cls(), "item.insert(('soon', 4, 1), ('late', 40, 1))")
    assert not program.due
    program.tick(now=10)
    assert program.due.rows() == {("soon",)}
    assert "await x of item" in str(program.explain())


@pytest.mark.slow
def test_deadlines_that_are_put_off_again_and_again_take_no_room():
    held: dict[int, float] = {}
    deadlines = Deadlines(held, lambda time: time)
    random = Random(1)
    for now in range(5_000):
        key = random.randrange(100)
        held[key] = now + random.choice([1.0, 5.0, 300.0, 1e6])
        deadlines.expect(key, held[key])
        due = deadlines.pop(now)
        assert all(held.pop(key) <= now for key in due)
        assert not any(time <= now for time in held.values())
        for key in due:
            held[key] = now + 50.0
            deadlines.expect(key, now + 50.0)
    assert len(deadlines._entries) <= 2 * len(held) + SMALL


def test_an_interrupt_loses_no_deadline(monkeypatch):
    program = leases(SIZES[0])
    pop = Deadlines.pop

    def interrupted(self, now):
        pop(self, now)
        raise KeyboardInterrupt

    monkeypatch.setattr(Deadlines, "pop", interrupted)
    with pytest.raises(KeyboardInterrupt):
        program.tick(1_010)
    monkeypatch.setattr(Deadlines, "pop", pop)
    program.tick(1_010)
    assert len(program.expired) == 11


def test_what_a_tick_changed_in_the_whole_view_is_told_also_after_later_ticks():
    program = after(written(SCORES)(), "player.insert((1, 0, 10), (2, 0, 20), (3, 0, 30), (4, 0, 40))")
    assert "only the first rows by rank are kept; the others are computed when a caller reads them" in str(program.explain())
    program.player.insert((5, 0, 25))
    tick = program.tick()
    after(program, "player.delete(4, 3)")
    assert {tuple(one) for one in tick.inserted["place"]} == {(5, 0, 2), (3, 0, 3), (4, 0, 4)}
    assert {tuple(one) for one in tick.deleted["place"]} == {(3, 0, 2), (4, 0, 3)}
    assert {tuple(one) for one in program.place} == {(1, 0, 0), (2, 0, 1), (5, 0, 2)}


def test_a_tick_that_fails_leaves_the_order_as_it_was():
    program = scores(SIZES[0])
    before = program.best.rows(), program.place.rows()
    with pytest.raises(UnorderableValues, match="cannot order"):
        after(program, "player.upsert((1, 0, -5), (2, 0, 'many'))")
    assert (program.best.rows(), program.place.rows()) == before


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_a_ranking_that_changes_ranks_as_all_its_values_do(seeds):
    for seed in seeds:
        random, ranking, held = Random(1 + seed), Ranking(), []
        for number in range(1_500):
            out = [held.pop(random.randrange(len(held)))] if held and random.random() < 0.4 else []
            into = [((number,), random.choice([random.randrange(50), random.randrange(50) / 2]))] if random.random() < 0.9 else []
            held += into
            before, listed = ranking, list(ranking)
            ranking = ranking.moved(out, into)
            assert list(before) == listed
            if number % 100 == 99:
                expected = dict(zip((plain for plain, _ in held), ranks([order for _, order in held]), strict=True))
                assert dict(ranking.ranked()) == expected
                assert dict(ranking.ranked(5)) == {plain: rank for plain, rank in expected.items() if rank < 5}
        if seeds.are_fixed:
            assert len(held) > 500

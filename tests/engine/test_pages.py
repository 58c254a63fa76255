"""A slice of a sorted query reads only its rows, and gives what the reference gives."""

from __future__ import annotations

import random
from contextlib import suppress
from uuid import UUID

import pytest

from bloompy import Bloom, agg, bootstrap, channel, exec_source, interface, invariant, param, row, rule, scratch, table
from bloompy.engine.rows import ordered_index, packed_pages
from bloompy.errors import InvariantViolation, UnorderableValues
from bloompy.program import machine_of
from bloompy.testing.model_checker import Model
from tests.counted_lines import lines_run_by

FORMS = 16


def weight(value):
    return -value


def paging(packed):
    class Pages(Bloom):
        item = table("group, name -> value", packed=packed)
        hidden = table("name")
        cursor = table("group -> after")
        ask = interface.input("form, group, after, n")
        fail = interface.input("no")
        by_value = scratch("value, group, name")
        mark = scratch("group -> after")
        page = scratch("form, group, after, n -> items")

        @invariant
        def does_not_fail(self):
            return (f for f in self.fail)

        # fmt: off
        @rule
        def pages(self):
            self.by_value <= ((i.value, i.group, i.name) for i in self.item)
            self.mark <= self.cursor
            self.page <= (row(a, items=tuple(sorted(i.name for i in self.item(group=a.group) if i.name > a.after)[:a.n])) for a in self.ask(form=0))
            self.page <= (row(a, items=tuple(sorted(self.item(group=a.group))[0:a.n])) for a in self.ask(form=1))
            self.page <= (row(a, items=tuple(sorted(i.value for i in self.item if 7 > i.value >= a.group)[:a.n])) for a in self.ask(form=2))
            self.page <= (row(a, items=tuple(sorted((g, k) for g, k, _ in self.item if (g, k) > (a.group, a.after))[:a.n]))
                          for a in self.ask(form=3))
            self.page <= (row(a, items=tuple(sorted((i.name for i in self.item(group=a.group) if i.name <= a.after), reverse=True)[:a.n]))
                          for a in self.ask(form=4))
            self.page <= (row(a, items=tuple(sorted(self.item, key=lambda i: i.value)[:a.n])) for a in self.ask(form=5))
            self.page <= (row(a, items=tuple(sorted(self.item, key=lambda i: i.value, reverse=True)[:a.n])) for a in self.ask(form=6))
            self.page <= (row(a, items=tuple(sorted((weight(i.value), i.name) for i in self.item if i.group != 1)[:a.n])) for a in self.ask(form=7))
            self.page <= (row(a, items=tuple(sorted(i.name for i in self.item if a.after < i.name and i.name not in self.hidden)[:a.n]))
                          for a in self.ask(form=8))
            self.page <= (row(a, items=tuple(sorted(i.name for i in self.item if i.name > self.cursor[a.group].after)[:a.n]))
                          for a in self.ask(form=9))
            self.page <= (row(a, items=tuple(sorted(i.name for i in self.item if not a.group or i.name > a.after)[:a.n]))
                          for a in self.ask(form=10))
            self.page <= (row(a, items=tuple(sorted(str(i.name) for i in self.item if str(i.name).startswith(str(a.group)))[:a.n]))
                          for a in self.ask(form=11))
            self.page <= (row(a, items=tuple(sorted(v for v in self.by_value if v.value > a.group)[:a.n])) for a in self.ask(form=12))
            self.page <= (row(a, items=tuple(sorted((i.group, self.mark[i.value].after) for i in self.item
                                                   if i.group >= a.group and i.value in self.mark)[:a.n]))
                          for a in self.ask(form=13))
            self.page <= (row(a, items=()) for a in self.ask(form=14)
                          if any(c.after in sorted(i.name for i in self.item(group=c.group))[:a.n] for c in self.cursor))
            self.page <= (row(a, items=tuple(sorted(i.name for i in self.item if i.name > a.after
                                            and any(o.group == i.group and o.n == a.n for o in self.ask))[:a.n]))
                          for a in self.ask(form=15))
        # fmt: on

    return Pages


PROGRAMS = {packed: paging(packed) for packed in (False, True)}


@pytest.fixture
def small_blocks(monkeypatch):
    for module, name, size in [
        (ordered_index, "BLOCK", 4),
        (ordered_index, "FEW", 2),
        (packed_pages, "LEAST", 16),
        (packed_pages, "ROWS", 4),
        (packed_pages, "OPEN", 2),
    ]:
        monkeypatch.setattr(module, name, size)


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_pages_agree_with_the_reference_through_changes_and_failed_ticks(seeds, small_blocks):
    for seed in seeds:
        draw = random.Random(seed)
        programs = [PROGRAMS[seed % 2 == 0](), PROGRAMS[False](evaluator="naive")]
        names = [*range(20), *([2.5, 7.5] if seed % 4 > 1 else [])]
        for _ in range(30):
            changes = {(draw.randrange(3), draw.choice(names)): draw.randrange(-3, 9) for _ in range(draw.choice([1, 12]))}
            asks = [(form, draw.randrange(4), draw.randrange(-1, 21), draw.choice([0, 1, 2, 5, 99, -2, None])) for form in range(FORMS)]
            cursor = draw.randrange(3), draw.randrange(20)
            fails = draw.random() < 0.2
            for program in programs:
                program.item.upsert(*((*key, value) for key, value in changes.items() if value >= 0))
                program.item.delete(*(key for key, value in changes.items() if value < 0))
                program.cursor.upsert(cursor)
                program.hidden.insert((cursor[1] // 2,))
                program.ask.insert(*asks)
                program.fail.insert(*[(1,)] * fails)
                with suppress(InvariantViolation):
                    program.tick()
            assert set(programs[0].page) == set(programs[1].page), seed


class Names(Bloom):
    item = table("group, name")
    ask = interface.input("group, after")
    page = scratch("name")
    heaviest = scratch("weight")

    @rule
    def pages(self):
        for a in self.ask:
            for name in sorted(i.name for i in self.item(group=a.group) if a.after is None or i.name > a.after)[:2]:
                self.page <= (name,)
        self.heaviest <= (w for a in self.ask(group="weights") for w in sorted(weight(i.name) for i in self.item)[:1])


def asked(program, group, after):
    program.ask.insert((group, after))
    program.tick()
    return sorted(page.name for page in program.page)


def filled(names, **options):
    program = Names(**options)
    program.item.insert(*((None, name) for name in names))
    program.tick()
    return program


@pytest.mark.parametrize("odd", ["text", None, (1,), frozenset({1})])
@pytest.mark.parametrize("place", [0, 50])
def test_a_value_without_an_order_fails_the_pages_of_its_group_while_it_is_there(odd, place):
    program = filled([*range(place), odd, *range(place, 50)])
    program.item.insert(("other", "a"))
    assert asked(program, "other", "") == ["a"]
    with pytest.raises(UnorderableValues):
        asked(program, None, None)
    program.item.delete((None, odd))
    assert asked(program, None, 7) == [8, 9]
    with pytest.raises(TypeError):
        asked(program, None, "7")


def test_an_index_can_sort_uuids():
    assert ordered_index.is_plain(UUID(int=1))
    assert ordered_index.is_plain((1, UUID(int=1)))
    assert not ordered_index.is_plain((UUID(int=1), frozenset()))


def test_rules_from_two_modules_get_indexes_on_their_own_functions_of_the_same_name():
    source = """
from bloompy import rule, scratch

def weight(name):
    return {sign} * name

class P(Base):
    {view} = scratch("weight")

    @rule
    def fill_{view}(self):
        self.{view} <= (w for a in self.ask for w in sorted(weight(i.name) for i in self.item)[:1])
"""
    program_class = Names
    for view, sign in ("rising", 2), ("falling", -2):
        program_class = exec_source(source.format(view=view, sign=sign), {"__name__": view, "Base": program_class})["P"]
    lines = []
    for size in 50, 500:
        program = program_class()
        program.item.insert(*((None, name) for name in range(1, size + 1)))
        asked(program, "weights", None)
        assert [view.rows() for view in (program.heaviest, program.rising, program.falling)] == [{(-size,)}, {(2,)}, {(-2 * size,)}]
        program.item.insert((None, 0))
        program.ask.insert(("weights", None))
        lines.append(lines_run_by(program.tick))
    assert lines[1] < 1.5 * lines[0]


def test_an_index_follows_a_changed_function(monkeypatch):
    program = filled(range(50))
    asked(program, "weights", None)
    assert list(program.heaviest) == [(-49,)]
    monkeypatch.setitem(globals(), "weight", lambda value: value + 1)
    asked(program, "weights", None)
    assert list(program.heaviest) == [(1,)]


@pytest.mark.slow
@pytest.mark.parametrize("packed", [False, True])
def test_even_the_first_page_of_a_large_table_costs_no_more_than_that_of_a_small_one(packed, small_blocks):
    pytest.importorskip("numpy")  # Once it is imported, it may fill even views of this size.

    def lines(size):
        program = PROGRAMS[packed]()
        program.item.insert(*((i % 3, i, i) for i in range(size)))
        program.cursor.insert((1, size // 2))
        program.tick()
        program.ask.insert(*((form, 1, size // 2, 3) for form in range(FORMS) if form != 13))  # That form has a third of all rows in a tie.
        return lines_run_by(program.tick)

    lines(60)  # This compiles the rules.
    assert lines(1200) < 1.5 * lines(60)


def test_a_loaded_table_is_packed_and_indexed_by_the_first_tick(small_blocks):
    program = PROGRAMS[True]()
    evaluator = machine_of(program).evaluator
    evaluator.restore({"item": [(0, i, i) for i in range(20)]})
    program.tick()
    item = evaluator.internals().relations["item"]
    assert isinstance(item.rows, packed_pages.PackedPages)
    assert {name for name, ordering in item.orderings.items() if not ordering().follows_key} == item.indexes.keys()


def test_explain_shows_each_page():
    assert str(PROGRAMS[False]().explain()).count("by ordered index") >= FORMS
    assert "page i of item by ordered index: i.name for one group, within a range, up to 2 items" in str(Names().explain())


def test_why_finds_the_rows_behind_a_page():
    program = filled(range(50), provenance=True)
    asked(program, None, 47)
    assert "item(group=None, name=48)" in str(program.why("page", 48))


class Queue(Bloom):
    """Takes its jobs two at a time, with pages in all kinds of statements."""

    size = param(2)
    job = table("no")
    done = table("no")
    take = interface.input("round")
    even = scratch("no")
    chain = scratch("no")
    total = scratch("round -> sum")
    nested = scratch("items")
    told = channel("@to, no")

    @bootstrap
    def begin(self):
        self.job <= (no for no in range(80))

    @invariant
    def has_no_negative_job(self):
        return (no for t in self.take for no in sorted(j.no for j in self.job)[:1] if no < 0)

    # fmt: off
    @rule
    def work(self):
        self.even <= (j for j in self.job if j.no % 2 == 0)
        for _ in self.take:
            for no in sorted(j.no for j in self.job)[: self.size]:
                self.job <- (no,)
                self.done <= (no,)
                self.told <~ ("boss", no)
        self.total <= ((t.round, agg.sum(no)) for t in self.take for no in sorted(e.no for e in self.even if e.no > t.round)[:3])
        self.chain <= self.take
        self.chain <= (no for c in self.chain for no in sorted(e.no for e in self.even)[:4] if no <= c.no + 2)
        self.nested <= (tuple([tuple(sorted(j.no for j in self.job if j.no > self.step)[:n]) for n in (1, 2)]) for t in self.take)
        self.nested <= (tuple(sorted(j.no for j in self.job if j.no > len(self.done))[: len(self.take)]) for t in self.take)
    # fmt: on


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"profile": True}], ids=["fast path", "general path"])
def test_pages_work_in_all_statements_and_after_a_caller_fills_their_view(options):
    def run(queue):
        for number in range(26):
            queue.take.insert((number,))
            queue.even.insert(*[(25,)] * (number == 24))
            sent = queue.tick().sent
            yield [set(rows) for rows in (sent["told"], queue.job, queue.done, queue.chain, queue.total, queue.nested)]

    assert list(run(Queue(**options))) == list(run(Queue(evaluator="naive")))


def test_the_checker_gets_the_page_of_each_state():
    model = Model(atomic=True)
    model.add(Queue, "boss")
    model.input("boss", "take", (1,))
    model.input("boss", "take", (2,))
    model.always("in order", lambda view: sorted(d.no for d in view["boss"].done) == list(range(len(view["boss"].done))))
    model.always("never four", lambda view: len(view["boss"].done) < 4)
    assert "never four" in model.explore().counterexample.what

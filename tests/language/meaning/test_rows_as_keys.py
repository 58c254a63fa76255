"""A row stands for the key whose columns it has, inside rules and outside; a plain tuple is a key."""

from __future__ import annotations

import itertools
import re

import pytest

from bloompy import Bloom, Row, exec_source, key, lattice, rule, scratch, table
from bloompy.errors import RowError


class Tasks(Bloom):
    """Tables with keys of every width, and rows that have their columns under the same names."""

    attempt = table("job, task, n -> state")
    task = table("job, task -> kind")
    job = table("job -> name")
    only = table("-> n")
    word = table("name")
    late = lattice.lmax()

    started = scratch("job, task, n")
    kinds = scratch("job, task, n, kind")

    @rule
    def rules(self):
        self.started <= ((a.job, a.task, a.n) for a in self.attempt if a in self.task)
        self.kinds <= ((a.job, a.task, a.n, self.task[a].kind) for a in self.attempt)


def tasks(way):
    p = Tasks(evaluator=way)
    p.attempt.insert((1, 1, 1, "done"), (1, 2, 1, "runs"), (2, 1, 1, "runs"))
    p.task.insert((1, 1, "map"), (2, 1, "reduce"))
    p.job.insert((1, "count"))
    p.tick()
    return p


def test_a_row_that_iteration_yields_is_in_its_collection(way):
    p = tasks(way)
    p.only.insert(3)
    p.word.insert("a", ("b", "c"))
    p.late.insert(4)
    p.tick()
    for collection in (p.attempt, p.task, p.job, p.only, p.word, p.late, p.started, p.kinds):
        assert len(collection) > 0
        for row in collection:
            assert row in collection
            assert collection[row] == row
            assert collection.get(row) == row


def test_outside_rules_a_row_is_a_key_as_it_is_inside(way):
    p = tasks(way)
    assert {row for row in p.attempt if row in p.task} == {(1, 1, 1, "done"), (2, 1, 1, "runs")}
    assert [p.task[row].kind for row in p.attempt if row.n == 1 and row in p.task] == ["map", "reduce"]
    assert {row for row in p.attempt if p.job.get(row) is None} == {(2, 1, 1, "runs")}
    p.task.delete(*(row for row in p.attempt if row.state == "done"))
    p.tick()
    assert p.task.rows() == {(2, 1, "reduce")}
    p.job.delete(*p.task, *p.attempt)
    p.tick()
    assert p.job.rows() == set()


def test_a_plain_tuple_is_a_key_or_a_whole_row(way):
    p = tasks(way)
    assert (1, 1) in p.task
    assert (1, 1, "map") in p.task
    assert (1, 1, "reduce") not in p.task
    assert 1 in p.job
    assert (1,) in p.job


def test_a_row_without_the_keys_columns_is_an_error_that_names_them(way):
    p = tasks(way)
    p.word.insert("a")
    p.tick()
    (word,) = p.word
    for use in (lambda: word in p.task, lambda: p.task[word], lambda: p.task.get(word), lambda: p.task.delete(word)):
        with pytest.raises(RowError, match=re.escape("the key of task is (job, task), but Row(name='a') has no job, task")):
            use()


def test_a_row_as_wide_as_the_collection_is_deleted_as_a_whole_row(way):
    p = tasks(way)
    (first, *_) = p.task
    p.task.upsert((*first[:2], "other"))
    p.tick()
    p.task.delete(first)
    p.tick()
    assert p.task[first].kind == "other"


class Edges(Bloom):
    """A key that is a row."""

    edge = table("edge -> weight")


class Link(Row):
    src: str = key()
    dst: str = key()
    cost: int


def test_a_column_without_type_that_holds_rows_finds_them(way):
    p = Edges(evaluator=way)
    p.edge.insert((Link("a", "b", 3), 1))
    p.tick()
    assert Link("a", "b", 3) in p.edge
    assert p.edge[Link("a", "b", 3)].weight == 1


def test_every_row_finds_its_own_key_whatever_the_schema():
    for width, keys in [(1, 0), (1, 1), (2, 0), (2, 1), (2, 2), (3, 1), (3, 2), (3, 3), (4, 2)]:
        names = "abcd"[:width]
        for order in itertools.permutations(names):
            schema = f"{', '.join(order[:keys])}{' -> ' + ', '.join(order[keys:]) if keys < width else ''}"
            program = exec_source(f"from bloompy import *\nclass P(Bloom):\n    c = table({schema!r})\n    every = table({', '.join(names)!r})")["P"]()
            row = tuple(range(width))
            program.c.insert(row)
            program.every.insert(tuple(order.index(name) for name in names))
            program.tick()
            (mine,), (other,) = program.c, program.every
            assert mine in program.c
            if keys < width or tuple(names) == order:
                assert program.c[other] == row, schema

"""`check` predicts a KeyConflict exactly for those inserts that some order of messages makes fail, in a table of guards."""

import linecache
from itertools import count, product

import pytest

from bloompy.errors import KeyConflict
from bloompy.language.analysis.checking import check

PROGRAM = """
from bloompy import *

class P(Bloom):
    {batch}
    a = interface.input("id, v")
    b = interface.input("id, v")
    fed = scratch("id, v")
    job = table({schema!r})

    @rule
    def go(self):
        self.fed <= ((m.id, m.v + n) for m in self.a for n in (0, 1))
        {statements}

class Outer(Bloom):
    inner = module(P)
    a = interface.input("id, v")

    @rule
    def go(self):
        self.inner.a <= ((m.id, m.v + n) for m in self.a for n in (0, 1))
"""
GUARDED = "self.job <+ ((m.id, m.v) for m in self.a if m.id not in self.job)"
CASES = [
    ("id -> v", GUARDED),
    ("id -> v", "self.job <+ ((i, v) for i, v in self.a if i not in self.job)"),
    ("id -> v", "self.job <+ ((m.id, m.v) for m in self.a if not self.job(id=m.id))"),
    ("id -> v", f"{GUARDED}; {GUARDED.replace('self.a', 'self.b')}"),
    ("id -> v", f"{GUARDED}; self.job <- (m.id for m in self.b)"),
    ("id, k -> v", "self.job <+ ((m.id, 0, m.v) for m in self.a if (m.id, 0) not in self.job)"),
    ("-> v", "self.job <+ (m.v for m in self.a if not self.job)"),
    # Each of the following can fail.
    ("id -> v", "self.job <+ self.a"),
    ("id -> v", GUARDED.replace("m.id not in", "m.v not in")),
    ("id -> v", GUARDED.replace("not in self.job", "not in self.job or m.v")),
    ("id -> v", "self.job <+ ((m.id, m.v) for m in self.a if not self.job(id=m.id, v=m.v))"),
    ("id -> v", "self.job <+ ((m.id, m.v + n) for m in self.a for n in (0, 1) if m.id not in self.job)"),
    ("id -> v", GUARDED.replace("self.a", "self.fed")),
    ("id -> v", f"{GUARDED}; {GUARDED.replace('m.v', 'm.v + 1')}"),
    ("id -> v", f"{GUARDED}; self.job <+ self.b"),
    ("id, k -> v", "self.job <+ ((m.id, 0, m.v) for m in self.a if (0, m.id) not in self.job)"),
]
NUMBERS = count()


def classes_of(schema, statements, batch):
    source = PROGRAM.format(schema=schema, statements=statements, batch=f"__batch__ = {batch!r}" if batch else "")
    file = f"<guarded inserts {next(NUMBERS)}>"
    linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
    names = {"__name__": "guarded"}
    exec(compile(source, file, "exec"), names)
    return names["P"], names["Outer"]


def can_conflict(cls):
    inputs = [(name, row) for name in "ab" for row in [(1, 1), (1, 2), (1, 3)] if hasattr(cls, name)]
    for pair in product(inputs, repeat=2):
        program = cls()
        for name, row in pair:
            getattr(program, name).insert(row)
        try:
            for _ in range(3):
                program.tick()
        except KeyConflict:
            return True
    return False


def predicts_conflict(cls):
    return any(point.kind == "key" and point.collection.endswith("job") for point in check(cls).points)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(("schema", "statements"), CASES)
def test_the_prediction_agrees_with_the_runs(schema, statements):
    for batch in ("message", "all"):
        program, _ = classes_of(schema, statements, batch)
        assert predicts_conflict(program) == can_conflict(program), batch
        assert not check(program).confluent


def test_an_input_that_an_outer_class_fills_may_have_several_rows():
    _, outer = classes_of("id -> v", GUARDED, None)
    assert can_conflict(outer)
    assert predicts_conflict(outer)

"""Forms that name things are translations: each rule gives the same IR as the one written out."""

from __future__ import annotations

import pytest

from bloompy import Bloom, agg, row, rule, scratch, table
from bloompy.errors import RowError, UsageError
from tests.errors.case_files import read

PAIRS = [
    ("self.s <= ((l.src, self.load[l.dst].n) for l in self.link)", "self.s <= ((l.src, self.load.get(l.dst, (l.dst, 0)).n) for l in self.link)"),
    ("self.s <= ((1, self.vote.ballot) for l in self.link)", "self.s <= ((1, self.vote.get((), ((),)).ballot) for l in self.link)"),
    ("self.s <= ((l.src, self.leads.who) for l in self.link)", "self.s <= ((l.src, self.leads[()].who) for l in self.link)"),
    ("self.s <= ((a.src, b.dst) for a in self.link for b in self.link(src=a.dst))",
     "self.s <= ((a.src, b.dst) for a in self.link for b in self.link if b.src == a.dst)"),
    ("self.s <= ((a.src, b.cost) for a in self.link for b in self.link((a.dst, a.src)) if b.cost > 1)",
     "self.s <= ((a.src, b.cost) for a in self.link for b in self.link if b.src == a.dst and b.dst == a.src and b.cost > 1)"),
    ("self.s <= ((x.a, k.v) for x in self.other for k in self.kept(x, v=3))",
     "self.s <= ((x.a, k.v) for x in self.other for k in self.kept if k.src == x.src and k.k == x.k and k.v == 3)"),
    ("self.s <= ((a.src, c) for a in self.link for b, c, _ in self.link(src=a.dst))",
     "self.s <= ((a.src, c) for a in self.link for b, c, _ in self.link if b == a.dst)"),
    ("self.link <- self.link(cost=7)", "self.link <- (row for row in self.link if row.cost == 7)"),
    ("self.s <= ((l.src, 1) for l in self.link if self.leads)", "self.s <= ((l.src, 1) for l in self.link if any(True for _ in self.leads))"),
    ("self.s <= ((l.src, 1) for l in self.link if not self.leads or l.cost and self.q)",
     "self.s <= ((l.src, 1) for l in self.link if not any(True for _ in self.leads) or l.cost and any(True for _ in self.q))"),
    ("self.s <= ((l.src, 1 if self.leads else 2) for l in self.link)", "self.s <= ((l.src, 1 if any(True for _ in self.leads) else 2) for l in self.link)"),
    ("self.s <= ((l.src, bool(self.leads)) for l in self.link)", "self.s <= ((l.src, any(True for _ in self.leads)) for l in self.link)"),
    ("self.kept <+- (row(l, k=1, v=l.cost) for l in self.link)", "self.kept <+- ((l.src, 1, l.cost) for l in self.link)"),
    ("self.kept <+- (row(self.kept[l.src, 1], v=2) for l in self.link)",
     "self.kept <+- ((self.kept[l.src, 1].src, self.kept[l.src, 1].k, 2) for l in self.link)"),
    ("self.kept <- (row(x) for x in self.other)", "self.kept <- ((x.src, x.k) for x in self.other)"),
    ("self.load <= (row(l, n=agg.sum(l.cost)) for l in self.link)", "self.load <= ((l.src, agg.sum(l.cost)) for l in self.link)"),
    ("self.over <+- (row(self.over[k.v], at=2.0) for k in self.kept)",
     "self.over <+- ((self.over.get(k.v, (k.v, 'RUNNING', 0.0)).job, self.over.get(k.v, (k.v, 'RUNNING', 0.0)).state, 2.0) for k in self.kept)"),
    ("self.s <= ((l.src, 1) for l in self.link if Link(l.dst, l.src, 0) in self.link)", "self.s <= ((l.src, 1) for l in self.link if (l.dst, l.src) in self.link)"),
    ("self.s <= ((l.src, self.load[Link(cost=1, src=l.dst, dst='')].n) for l in self.link)", "self.s <= ((l.src, self.load[l.dst].n) for l in self.link)"),
    ("self.s <= ((l.src, m.cost) for l in self.link for m in self.link(Link(l.dst, l.src, 0)))",
     "self.s <= ((l.src, m.cost) for l in self.link for m in self.link((l.dst, l.src)))"),
    ("self.kept <+ row(src='a', v=1, k=2)", "self.kept <+ ('a', 2, 1)"),
]  # fmt: skip


@pytest.mark.parametrize(("new", "old"), PAIRS, ids=[new for new, _ in PAIRS])
def test_a_rule_in_a_new_form_is_the_one_written_out(new: str, old: str) -> None:
    assert read(new).program_ir.rules == read(old).program_ir.rules


class Jobs(Bloom):
    """What is read outside rules as inside."""

    task = table("jobid: int, n: int -> state: str")
    over = table("jobid: int -> state: str, at: float", default=("RUNNING", 0))
    ballot = table("-> number: int", default=-1)
    leader = table("-> who: str, kind: str")
    counts = scratch("jobid -> tasks")

    @rule
    def count(self) -> None:
        self.counts <= (row(t, tasks=agg.count()) for t in self.task)


@pytest.fixture
def jobs(evaluator: str) -> Jobs:
    program = Jobs(evaluator=evaluator)
    program.task.insert((1, 1, "done"), (1, 2, "busy"), (2, 1, "busy"))
    program.tick()
    return program


def test_outside_a_key_without_a_row_has_the_default_and_nothing_else_sees_it(jobs: Jobs) -> None:
    assert jobs.over[7] == (7, "RUNNING", 0.0)
    assert jobs.over[7].state == "RUNNING"
    assert (7 in jobs.over, len(jobs.over), list(jobs.over), jobs.over.get(7), jobs.over(jobid=7)) == (False, 0, [], None, [])
    with pytest.raises(KeyError):
        jobs.task[9, 9]


def test_outside_the_columns_of_the_one_row_are_attributes(jobs: Jobs) -> None:
    assert jobs.ballot.number == -1
    with pytest.raises(AttributeError, match="leader has no row and no default, and so no who"):
        jobs.leader.who  # noqa: B018
    jobs.leader.insert(("me", "x"))
    jobs.tick()
    assert (jobs.leader.who, jobs.leader[()].kind) == ("me", "x")
    with pytest.raises(UsageError, match=r"for the column, write leader\[\(\)\].kind"):
        jobs.leader.kind  # noqa: B018
    with pytest.raises(AttributeError, match=r"a row for each \(jobid, n\): write task\[\(jobid, n\)\].state"):
        jobs.task.state  # noqa: B018
    assert not hasattr(jobs.leader, "whom")


def test_outside_a_selection_is_a_list_of_rows(jobs: Jobs) -> None:
    busy = jobs.task(state="busy")
    assert sorted(busy) == [(1, 2, "busy"), (2, 1, "busy")]
    assert [one.n for one in jobs.task(jobid=1, state="busy")] == [2]
    assert jobs.task((1, 1)) == jobs.task(jobid=1, n=1) == [(1, 1, "done")]
    assert jobs.task((1, 1), state="busy") == jobs.task((9, 9)) == []
    assert jobs.counts(busy[0]) == [(busy[0].jobid, 2 if busy[0].jobid == 1 else 1)]
    with pytest.raises(UsageError, match=r"task\(\) needs a key or a column"):
        jobs.task()
    with pytest.raises(UsageError, match="task has no column 'job'"):
        jobs.task(job=1)


class Odd(Bloom):
    """Keys whose values look like keys or rows."""

    value = table("k -> v", default=0)
    pair = table("a, b -> v", default=0)


def test_outside_a_selected_column_holds_the_value_as_it_stands(evaluator: str) -> None:
    odd = Odd(evaluator=evaluator)
    odd.value.insert((("a",), 1), ("a", 2), (("a", 2), 3))
    odd.tick()
    row = odd.value["a"]
    for value in ("a", ("a",), ("a", 2), row, "b", ["a"]):
        assert odd.value(k=value) == [one for one in odd.value if one.k == value]


def test_outside_only_a_key_has_a_default_row(evaluator: str) -> None:
    odd = Odd(evaluator=evaluator)
    assert odd.pair["a", "b"] == ("a", "b", 0)
    for key in ("ab", 7, (), ("a",), ("a", "b", "c")):
        with pytest.raises(RowError, match=r"is not a key of a, b -> v"):
            odd.pair[key]


def test_row_outside_rules_says_where_it_belongs() -> None:
    with pytest.raises(UsageError, match="only in the head of a rule"):
        row(1)

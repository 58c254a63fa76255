"""What `run()` gives is what `tick()` gives, whatever flows, values and instances are like; and what it cannot heed is an error."""

from __future__ import annotations

import dataclasses
import enum
import gzip
import signal
import subprocess
import sys
from collections.abc import Callable
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any

import pytest
from attrs import evolve

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, lattice, module, param, periodic, rule, scratch, table
from bloompy.errors import InvariantViolation, MisleadingRule, ParameterError, UsageError
from bloompy.program import machine_of
from bloompy_mr import Flow, files
from bloompy_mr.errors import FlowRefused, JobError, TooLarge
from bloompy_mr.flows.read_sets import only_splits
from bloompy_mr.flows.work import RuleWork
from bloompy_mr.jobs.crash_breadcrumbs import CrashBreadcrumb
from bloompy_mr.jobs.work_interface import TaskContext
from tests.campaigns.seeds import Seeds
from tests.flows.inprocess import InProcess
from tests.flows.tasks import HappyEndings, PageRank


def compare(directory: Path, made: Callable[[], Any], ticks: int = 1, **options: Any) -> Any:
    """Run two instances, one here and one by jobs, which is returned."""
    here, there = made(), made()
    for _ in range(ticks):
        here.tick(0.0)
    there.run(**{"small": 0, **options}, ticks=ticks, on=InProcess(directory, pickled=True))
    for one in type(here).program_ir.collections:
        if one.kind == "output" and "." not in one.name:
            assert getattr(there, one.name).rows() == getattr(here, one.name).rows() != frozenset()
    return there


class Color(enum.Enum):
    RED = 1
    BLUE = "b"


@dataclasses.dataclass(frozen=True, order=True)
class Point:
    x: int


class Values(Flow):
    data = files("none", "a, b")
    more = files("none", "a, b")
    both = scratch("a, b ->")
    counts = interface.output("a -> n: int")
    sets = interface.output("a -> found: frozenset")
    joined = interface.output("a, b, c ->")
    whole = scratch("a, row ->")
    rows = interface.output("a, row")
    told = interface.output("a, b")

    @rule
    def all_of_it(self):
        self.both <= ((x.a, x.b) for x in self.data)
        self.both <= ((x.b, x.a) for x in self.more)
        self.counts <= ((x.a, agg.count()) for x in self.both)
        self.sets <= ((x.a, agg.collect_set(x.b)) for x in self.both)
        self.joined <= ((x.a, x.b, y.b) for x in self.data for y in self.more if x.a == y.a)
        self.whole <= ((x.a, x) for x in self.data)
        self.rows <= ((x.a, x.row) for x in self.whole)
        self.told <= ((x.a, second(x.row)) for x in self.whole)


def second(row: Any) -> Any:
    return row.b


VALUES: list[list[Any]] = [
    [1, 1.0, True, Decimal(1), 0, -0.0, 2**70], ["a", b"a", None, "", "ä", "\udc80", "x" * 70_000], [(1, (2, "x")), (1, (2, None)), ()],
    [date(2026, 1, 1), datetime(2026, 1, 1)], [Color.RED, Color.BLUE], [Point(1), Point(2)], [frozenset({1, 2}), frozenset({2}), frozenset()],
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("values", VALUES, ids=lambda values: type(values[0]).__name__)
def test_values_of_any_type_are_kept_and_compared_as_here(tmp_path: Path, values: list[Any]) -> None:
    rows = [(one, other) for one in values for other in values[:3]]
    compare(tmp_path, lambda: Values(data=rows, more=rows))


def canonical(url: str) -> str:
    """Another one than that of `tasks`."""
    return url.upper()


class Both(HappyEndings):
    shouted = interface.output("user, url")

    @rule
    def shout(self):
        self.shouted <= ((v.user, p.url) for v in self.visits for p in self.pages if p.url == canonical(v.url))


@pytest.mark.slow
def test_rules_of_two_modules_call_functions_of_the_same_name(tmp_path: Path) -> None:
    found = compare(tmp_path, lambda: Both(visits=[("ann", "/b", 1)], pages=[("/b", 0.5), ("/B", 0.9)]))
    assert (found.happy.rows(), found.shouted.rows()) == ({("ann", ((1, 0.5, "/b"),))}, {("ann", "/B")})


class Unusual(Flow):
    """Names with a middle dot are names in Catalan; constants beside a large input; an instance that differs from its class."""

    col = files("none", "a, b")
    col·lecció = table("a -> n")
    factor = param(1)
    top = lattice.lmax()
    out = interface.output("a, n ->")
    best = interface.output("-> n")
    where = interface.output("a, me ->")

    def __init__(self, factor: int, where: str) -> None:
        super().__init__(where, col=((i, i % 5) for i in range(9)), factor=factor)

    @rule
    def all_of_it(self):
        self.col·lecció <+- ((x.a, x.b * self.factor) for x in self.col)
        self.out <= ((x.a, x.n) for x in self.col·lecció)
        self.out <= ((x.a, y.n) for x in self.col for y in self.col·lecció if x.a == y.a)
        self.out <= ("total", 0)
        self.out <= ((n, -n) for n in range(3))
        self.top <= (x.b for x in self.col)
        self.best <= (self.top.value for _ in [0])
        self.where <= ((x.a, self.me) for x in self.col)


@pytest.mark.slow
def test_names_constants_and_instances_are_those_of_the_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_mr.flows.evaluation.SMALL_BYTES", 100)  # constants need no small inputs
    compare(tmp_path, lambda: Unusual(3, "h7"), ticks=3)


class Ticks(Flow):
    """In each tick a join whose rows stay, one whose rows depend on a table, and one with what is there for that tick alone."""

    data = files("none", "a, b")
    more = files("none", "a, b")
    held = table("a -> b")
    first = table("a, b, c ->")
    second = table("a, b ->")
    once = scratch("a ->")
    sets = table("a -> b: lset")
    out = interface.output("a, b, c ->")
    merged = interface.output("a -> b: lset")

    @bootstrap
    def begin(self):
        self.once <+ [(70,)]

    @rule
    def all_of_it(self):
        self.held <+- ((x.a, x.b + 1) for x in self.more if x.a < 9)
        self.first <+ ((x.a, y.b, h.b) for x in self.data for h in self.held if h.a == x.b for y in self.more if y.a == h.b)
        self.second <+ ((x.a, y.b) for x in self.data for y in self.more if y.a == x.a + 1 and y.b in self.held)
        self.out <= ((x.a, x.b, x.c) for x in self.first)
        self.out <= ((x.a, x.b, 0) for x in self.second)
        self.sets <+ ((x.b, {x.a}) for x in self.data)
        self.merged <= self.sets
        self.once <= ((x.a,) for x in self.data if x.a == 1)
        self.once <+ ((x.b + 50,) for x in self.more if x.a < 3)
        self.out <= ((x.a, y.b, 1) for x in self.once for y in self.more if y.a == x.a)
        self.out <= ((b, y.b, 2) for _, b in self.data for y in self.more if y.a == b)
        self.out <= ((x.a, x.b, 3) for x in self.data if any(a == x.a and a == b for a, b in self.more))


@pytest.mark.slow
def test_joins_of_later_ticks_take_their_own_rows(tmp_path: Path) -> None:
    rows = [(i, i % 7) for i in range(90)]
    compare(tmp_path, lambda: Ticks(data=rows, more=rows[:80]), ticks=3, small=300)


FACTOR = 2


def scaled(x: int) -> int:
    return x * FACTOR


class Counting(Bloom):
    put = interface.input("a, b")
    got = interface.output("a -> n: int")
    least = param(1)

    @rule
    def count(self):
        self.got <= ((p.a, agg.count()) for p in self.put if p.b > self.least)


class Everything(Flow):
    """Modules, params, methods, temporaries, lattices and invariants."""

    data = files("none", "a, b")
    limit = param(3)
    counting = module(Counting, least=limit)
    top = lattice.lmax()
    best = scratch("a -> b: lmax")
    sets = interface.output("a -> found: lset")
    counts = interface.output("a -> n: int")
    pairs = interface.output("a, b")
    highest = interface.output("-> b")

    def raised(self, x):
        return x + self.limit

    @rule
    def all_of_it(self):
        large = {(x.a, x.b) for x in self.data if x.b > 1}
        self.top <= (x.b for x in self.data)
        self.best <= ((x.a, x.b) for x in self.data)
        self.sets <= ((x.a, {x.b}) for x in self.data)
        self.counting.put <= large
        self.counts <= ((g.a, g.n) for g in self.counting.got)
        self.pairs <= ((a, scaled(self.raised(b))) for a, b in large)
        self.pairs <= ((x.a, x.b) for x in self.best)
        self.highest <= (self.top.value for _ in [0])

    @invariant
    def below_a_thousand(self):
        (x for x in self.data if x.b + self.limit >= 1000)


ROWS = [(i % 5, i % 7) for i in range(40)]


@pytest.mark.slow
@pytest.mark.parametrize("small", [0, 1 << 20])
def test_flows_may_use_what_programs_use(tmp_path: Path, small: int) -> None:
    found = compare(tmp_path, lambda: Everything(data=ROWS), small=small)
    assert [row.a for row in found.counts] == [0, 1, 2, 3, 4]  # by key, whoever found them
    assert found.top.value == 6
    with pytest.raises(InvariantViolation, match="below_a_thousand"):
        Everything(data=ROWS, limit=997).run(small=small, on=InProcess(tmp_path / "again", pickled=True))


def test_rows_in_place_of_files_may_pass_once_and_may_have_nan(tmp_path: Path) -> None:
    flow: Any = Values(data=((i, i) for i in range(9)), more=iter([(4, 5)]))
    flow.explain()
    flow.run()
    assert flow.joined.rows() == {(4, 4, 5)}

    class Readings(Flow):
        readings = files("none", "station, celsius: float")
        last = interface.output("station -> celsius: float")

        @rule
        def keep(self):
            self.last <= ((r.station, r.celsius) for r in self.readings)

    for small in (0, 1 << 20):
        flow = Readings(readings=[("a", float("nan")), ("b", 1.5)])
        flow.run(small=small, on=InProcess(tmp_path / f"{small}"))
        assert (repr(flow.last["a"].celsius), flow.last["b"].celsius) == ("nan", 1.5)


# -- rules that only split lines take many at once

SIGNS = ["a", "b", "Σ", "Ας", "ΑΣ", "İ", "ß", "\u0345", "'", " ", "  ", "\t", "\r", "\r\n", "\n", "\n\n", "\x0b", "\x1c", "\x85", "\u2028", "\u3000", "\ufeff", "\n\ufeff"]  # fmt: skip


class Words(Flow):
    lines = files("*.txt")
    counts = interface.output("word -> n: int")
    lower = interface.output("word -> files: frozenset, n: int")
    long = interface.output("size: int -> words: frozenset")

    @rule
    def split(self):
        self.counts <= ((word, agg.count()) for line in self.lines for word in line.text.split())
        self.lower <= ((word, agg.collect_set(line.file), agg.count()) for line in self.lines for word in line.text.lower().split())
        self.long <= ((len(word), agg.collect_set(word)) for line in self.lines for word in line.text.casefold().split() if len(word) > 1)


class Others(Flow):
    lines = files("*.txt")
    pairs = interface.output("one, other -> n: int")
    by_comma = interface.output("part -> n: int")
    first = interface.output("word -> at: int")
    whole = interface.output("word -> line")
    few = interface.output("word -> n: int")

    @rule
    def need_lines(self):
        self.pairs <= ((one, other, agg.count()) for line in self.lines for one in line.text.split() for other in line.text.split())
        self.by_comma <= ((part, agg.count()) for line in self.lines for part in line.text.split(","))
        self.first <= ((word, agg.min(line.at)) for line in self.lines for word in line.text.split())
        self.whole <= ((word, agg.min(line.text)) for line in self.lines for word in line.text.split())
        self.few <= ((word, agg.count()) for line in self.lines for word in line.text.strip().split() if len(line.text) < 9)


@pytest.mark.slow
@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("flow", [Words, Others])
def test_words_are_those_of_the_lines(flow: type[Flow], seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for one in machine_of(flow()).program.rules:
        assert only_splits(one, one.query.body[0]) == (flow is Words), one.query  # type: ignore[arg-type]
    for seed in seeds:
        for name in ("one", "two"):
            Path(f"{name}.txt").write_text("".join(Random(f"{name} {seed}").choices(SIGNS, k=400)), encoding="utf-8", newline="")
        compare(tmp_path / f"{seed}", flow, split_bytes=(50, 300, 5000)[seed % 3])


# -- what is wrong with records, and where


class Lenient(Flow):
    users = files("none", "name -> n: int", bad=0.1)
    visits = files("none", "name, at: int", bad=0.1)
    found = interface.output("name, n ->")

    @rule
    def join(self):
        self.found <= ((v.name, u.n) for v in self.visits for u in self.users if u.name == v.name)


@pytest.mark.slow
@pytest.mark.parametrize("small", [0, 300, 1 << 20])
def test_bad_records_are_allowed_and_counted_wherever_they_are_read(tmp_path: Path, small: int) -> None:
    (tmp_path / "users.csv").write_text("name,n\n" + "".join(f"u{i},{i if i != 3 else 'x'}\n" for i in range(40)))
    (tmp_path / "visits.csv").write_text("name,at\n" + "".join(f"u{i % 40},{i if i != 7 else 'x'}\n" for i in range(80)))
    flow: Any = Lenient(users=tmp_path / "users.csv", visits=tmp_path / "visits.csv")
    report = flow.run(small=small, on=InProcess(tmp_path / "jobs"))
    assert {name: (bad.count, bad.good) for name, bad in report.bad.items()} == {"users": (1, 39), "visits": (1, 79)}
    assert len(flow.found) == 39


class Careful(InProcess):
    """Notes each row, as the second attempt of a task does whose process has crashed."""

    def _task(self, number: int, work: Any) -> TaskContext:
        return evolve(super()._task(number, work), breadcrumb=CrashBreadcrumb(str(self.directory / "trail")))


def ends(n: int) -> int:
    if n == 7:
        raise SystemExit  # no exception that rules see, as the end of a process is none
    return n


class Fragile(Flow):
    data = files("none", "name, n: int")
    total = interface.output("-> n: int")

    @rule
    def add(self):
        self.total <= (agg.sum(ends(d.n)) for d in self.data)


def test_a_careful_task_notes_the_row_that_it_is_at(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(RuleWork, "try_out", lambda *_: None)
    Path("t.csv").write_text("name,n\n" + "".join(f"x{i},{i}\n" for i in range(10)))
    flow: Any = Fragile(data="t.csv")
    with pytest.raises(SystemExit):
        flow.run(small=0, on=Careful(tmp_path / "jobs"))
    noted = (tmp_path / "jobs" / "trail").read_text().rstrip("\0")
    assert noted.startswith("in rule Fragile.add at ")
    assert noted.endswith("\n  d = Row(name='x7', n=7, file='t.csv', at=42)")


CRASHING = """
import ctypes, sys
from bloompy import interface, rule
from bloompy_mr import Flow, files

def read(n):
    return ctypes.string_at(n)

class Crashing(Flow):
    data = files("none", "n: int")
    found = interface.output("n ->")

    @rule
    def take(self):
        self.found <= (read(d.n) for d in self.data)

Crashing(data=[(0,)]).run()
"""


@pytest.mark.slow
def test_a_crash_of_the_process_that_runs_a_flow_shows_the_line(tmp_path: Path) -> None:
    (tmp_path / "crashing.py").write_text(CRASHING)
    done = subprocess.run([sys.executable, tmp_path / "crashing.py"], capture_output=True, text=True, timeout=120)
    assert -done.returncode in (signal.SIGSEGV, signal.SIGBUS)
    assert 'crashing.py", line 7 in read' in done.stderr


# -- what is refused


@pytest.mark.parametrize(("declared", "message"), [
    (lambda: channel("@to, what"), "cannot have channels, such as one"), (lambda: periodic(1), "cannot have timers"),
    (lambda: table("@node, to"), "rows of one cannot be at one node"), (lambda: table("node", ttl_s=3), "rows of one cannot expire"),
], ids=["channel", "timer", "place", "time"])  # fmt: skip
def test_what_follows_from_more_than_files_is_refused(declared: Callable[[], Any], message: str) -> None:
    with pytest.raises(FlowRefused, match=message):

        class Refused(Flow):
            one = declared()


def test_rules_are_refused_that_ask_for_the_time_or_count_what_sets_merged() -> None:
    with pytest.raises(FlowRefused, match="no self.now"):

        class Asks(Flow):
            data = files("none")
            out = interface.output("text, time")

            @rule
            def ask(self):
                self.out <= ((x.text, self.now) for x in self.data)

    with pytest.raises(MisleadingRule, match='(?s)hits holds equal records of log only once.*fill a scratch with the columns "url, _1 ->"'):

        class Counts(Flow):
            log = files("none", "url, n")
            pages = interface.output("url -> n")

            @rule
            def count(self):
                hits = ((x.url, 1) for x in self.log)
                self.pages <= ((url, agg.count()) for url, _ in hits)


def test_what_run_cannot_heed_is_refused() -> None:
    flow: Any = PageRank(links=[])
    flow.rank.insert(("a", 0.5))
    with pytest.raises(UsageError, match="ignores inserted rows"):
        flow.run()
    for wrong in ({"ticks": 0}, {"workers": 0}, {"split_bytes": 0}, {"ticks": 1.5}):
        with pytest.raises(UsageError, match="at least 1"):
            PageRank(links=[]).run(**wrong)  # type: ignore[arg-type]
    with pytest.raises(ParameterError, match="no data set, output or parameter 'dat'; did you mean 'data'"):
        Everything(dat="a.csv")
    flow = Everything(data=ROWS, provenance=True)
    flow.run()
    with pytest.raises(UsageError, match="does not record where rows come from"):
        flow.why("highest", ())
    with pytest.raises(UsageError, match="keeps only outputs and tables, not best"):
        list(flow.best)
    with pytest.raises(UsageError, match="has already run"):
        flow.tick()


class Far(Flow):
    data = files("none", "a, b")
    reached = scratch("a, b")
    out = interface.output("a, b")

    @rule
    def reach(self):
        self.reached <= ((x.a, x.b) for x in self.data)
        self.reached <= ((x.a, y.b) for x in self.reached for y in self.reached if x.b == y.a)
        self.out <= ((x.a, x.b) for x in self.reached)


def test_recursion_over_large_inputs_is_refused_with_a_way_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    compare(tmp_path, lambda: Far(data=[(1, 2), (2, 3)]))  # small enough for one process, whatever is asked for
    monkeypatch.setattr("bloompy_mr.flows.evaluation.SMALL_BYTES", 0)
    with pytest.raises(TooLarge, match=r"Far.reach .* depends on its own result") as found:
        Far(data=[(1, 2), (2, 3)]).run(small=0, on=InProcess(tmp_path / "again"))
    assert "run(ticks=…)" in str(found.value.hint)


@pytest.mark.slow
def test_packed_files_count_as_long_as_what_is_in_them(tmp_path: Path) -> None:
    with gzip.open(tmp_path / "data.jsonl.gz", "wt") as out:
        out.write('{"a": 1, "b": 2}\n' * 5_000)
    size = (tmp_path / "data.jsonl.gz").stat().st_size
    client = InProcess(tmp_path / "jobs")
    assert any(step.by_job for step in Everything(data=f"{tmp_path}/data.jsonl.gz").run(small=2 * size, on=client).steps)


def given(tmp_path: Path, **outputs: str) -> Flow:
    """A flow without rows whose outputs go there."""
    return Values(data=[], more=[], **{name: tmp_path / path for name, path in outputs.items()})


@pytest.mark.parametrize(("there", "path"), [
    ("out/old.csv", "out/*.csv"), ("out/part-00007.csv", "out/*.csv"), ("out/a-b.csv", "out/a-*.csv"), ("out/sub/x", "out/*"), ("out/x/y.csv", "out/*/y.csv"),
])  # fmt: skip
def test_nothing_else_is_among_the_parts_of_an_output(tmp_path: Path, there: str, path: str) -> None:
    (tmp_path / there).parent.mkdir(parents=True)
    (tmp_path / there).write_text("name\nold\n")
    with pytest.raises(JobError, match="exists already"):
        given(tmp_path, joined=path).run()
    assert [one.name for one in tmp_path.glob("out/**/*") if one.is_file()] == [Path(there).name]


def test_outputs_may_share_a_directory_but_no_pattern(tmp_path: Path) -> None:
    with pytest.raises(JobError, match="have the same path"):
        given(tmp_path, joined="a.csv", told="a.csv").run()
    for told in ("out/b.csv", "out/b-*.csv"):
        with pytest.raises(JobError, match="would look like a part of joined"):
            given(tmp_path, joined="out/*.csv", told=told).run()
    (tmp_path / "out").mkdir()
    for other in (".hidden.csv", "README", "b.csv.gz"):
        (tmp_path / "out" / other).touch()
    given(tmp_path, joined="out/a-*.csv", told="out/b-*.csv").run()
    assert len(list(tmp_path.glob("out/[ab]-*.csv"))) == 2

"""Rules that go by columns give what rows give, to the last bit, whatever stands in the files.

Without columns most of the ten tasks of `benchmarks.flows` take two to four times as much CPU time, such as "join of three files" and "PageRank".
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import warnings
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bloompy_mr.flows import flow
from bloompy_mr.flows.columnar_steps import steps
from bloompy_mr.flows.columns.batches import table_cache
from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.campaigns.seeds import Seeds
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess
from tests.flows.tasks import PageRank
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.

pytest.importorskip("pyarrow")

COLUMNS = {"a": "str", "b": "str", "i": "int", "j": "int", "x": "float", "y": "float"}
USUAL = {
    "str": ["ann", "bob", "é", "/a", "", "0x1F", "a b"],
    "int": ["0", "1", "-7", "42", "007", "123456789012"],
    "float": ["0.1", "0.2", "-0.3", "1e16", "3", "-0.0", "0.0", "1e-9", "12345.678"],
}
ODD = {
    "str": ['"a,b"', '"say ""x"""', 'a"b', " c", "\xa0", "٣", '"a"b', "NaN", "a,b"],
    "int": [" 5", "0 ", "+5", "12.0", "0x1F", "1_0", "9223372036854775807", "99999999999999999999", "٣", "", "x", "1e3", '"8"'],
    "float": [" .5", " 3", "-0", "+1.5", "nan", "inf", "-inf", "1e400", "1_0.5", "", "x", "nan(1)", "0x1p3", "1,5", "٣.٥", '"2.5"', "1e-320", "1e300"],
}


FUNCTIONS = {"a": "first(r.a)", "b": "told(r.b, r.i)", "i": "inverse(r.i)", "j": "halved(r.j)", "x": "rounded(r.x)"}


def first(text: str) -> str:
    return text[:1]


def told(text: str | None, number: int) -> str | None:
    return f"{text}{number % 2}" if text else None


def inverse(number: int) -> int:
    return 100 // number  # not of 0


def halved(number: int) -> int:
    return number // 2 if number != 1 else 0.5  # type: ignore[return-value]  # now and then another type than it says


@cache
def rounded(number: float) -> float:
    return round(number, 1)


class Text:
    """A random program over a random file."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.optional = {name: random.random() < 0.2 for name in COLUMNS}
        self.odd = random.choice([0, 0, 0.002, 0.05])
        self.joins = random.choice(["", "", "for", "[", "in"])
        self.keyed = self.joins != "for" or random.random() < 0.5

    def cell(self, name: str) -> str:
        if self.random.random() < self.odd:
            return self.random.choice(ODD[COLUMNS[name]])
        return "" if self.optional[name] and self.random.random() < 0.3 else self.random.choice(USUAL[COLUMNS[name]])

    def file(self) -> str:
        random, end = self.random, self.random.choice(["\n", "\n", "\r\n"])
        lines = [",".join(COLUMNS)]
        for _ in range(random.choice([0, 3, 60, 200])):
            lines.append(",".join(map(self.cell, COLUMNS)))
            if random.random() < self.odd / 4:
                lines.append(random.choice(["", ",,,,,", lines[0], "a,b", '"', " , ,,,,"]))
        return end.join(lines) + random.choice([end, ""])

    def others(self) -> str:
        """The file with which it joins that, perhaps."""
        count = self.random.choice([0, 1, 6])
        names = self.random.sample(USUAL["str"], count) if self.keyed else self.random.choices(USUAL["str"], k=count)
        return "w,n,s\n" + "".join(f"{name},{self.cell('i')},{self.cell('a')}\n" for name in names)

    def of(self, kind: str) -> str:
        if self.joins in ("for", "[") and kind != "float" and self.random.random() < 0.2:
            return f"{'o' if self.joins == 'for' else 'self.others[r.a]'}.{'n' if kind == 'int' else 's'}"
        return "r." + self.random.choice([name for name, other in COLUMNS.items() if other == kind])

    def number(self, depth: int = 2) -> str:
        random = self.random
        if not depth or random.random() < 0.4:
            return random.choice([self.of("int"), self.of("float"), "3", "0.7", "self.some"])
        sign = random.choice(["+", "-", "*", "/", "//", "%"])
        return f"({self.number(depth - 1)} {sign} {self.number(depth - 1)})" if random.random() < 0.9 else f"{self.of('float')} ** 2"

    def value(self) -> str:
        if self.random.random() < 0.1:
            return self.random.choice(["r.at", "r.file"])
        return self.number(1) if self.random.random() < 0.7 else self.of("str")

    def pair(self) -> str:
        """What `argmin` and `argmax` take."""
        return f"{self.random.choice([self.value(), self.value(), f'(r.b, {self.value()})', '(r.j, r.a, r.b)'])}, {self.value()}"

    def test(self, depth: int = 1) -> str:
        random, text = self.random, self.of("str")
        if depth and random.random() < 0.3:
            return random.choice([f"({self.test(0)} or {self.test(0)})", f"({self.test(0)} and {self.test(0)})", f"not {self.test(0)}"])
        compared = f"{self.number(1)} {random.choice(['<', '<=', '>', '>=', '==', '!='])} {self.number(1)}"
        name = f"r.{random.choice(list(COLUMNS))}"
        return random.choice([compared, f'{text} == "ann"', f'{text} in ("ann", "bob")', f'{text}.startswith("a")', f"{name} is not None", f"{text} < {self.of('str')}", f"-3 < {self.of('int')} < 50"])

    def rule(self) -> tuple[str, str]:
        """The columns of an output, and the rule that fills it."""
        random = self.random
        keys = [random.choice([self.of("str"), self.of("str"), self.of("int"), f"{self.of('int')} % 5", self.of("float")]) for _ in range(random.choice([0, 1, 1, 2]))]
        functions = random.sample(["sum", "avg", "min", "max", "count_distinct", "collect_set", "approx_distinct", "argmin", "argmax"], random.randrange(4))
        values = [f"agg.{one}({self.pair() if one[:3] == 'arg' else self.value()})" for one in functions] + ["agg.count()"]
        if random.random() < 0.2:
            by = random.choice([self.value(), "(r.file, r.at)", "(r.a, r.i)"])
            values.append(f"agg.{'sample' if by[0] == '(' else random.choice(['top', 'sample'])}({random.choice([self.value(), '(r.b, r.j)'])}, {by}, {random.choice([1, 3, 50])})")
        tests = "".join(f" if {self.test()}" for _ in range(random.choice([0, 0, 1, 2])))
        names = [f"k{i}" for i in range(len(keys))], [f"v{i}" for i in range(len(values))]
        joined = {"for": " for o in self.others if o.w == r.a", "in": f" if {self.of('str')} {random.choice(['in', 'not in'])} self.others"}.get(self.joins, "")
        if keys and random.random() < 0.2:  # no aggregates
            return ", ".join(names[0]), f"(({', '.join(keys)},) for r in self.rows{joined}{tests})"
        return f"{', '.join(names[0])} -> {', '.join(names[1])}", f"(({', '.join([*keys, *values])},) for r in self.rows{joined}{tests})"

    def called(self, rule: str) -> str:
        """A rule some columns of which go through functions. It draws by itself, so that all else stays what a seed has had."""
        random = Random(rule)
        if random.random() < 0.2:
            rule = rule.replace("agg.collect_set(", "agg.collect(")
        for name in random.sample(sorted(FUNCTIONS), random.choice([0, 0, 0, 1, 2])):
            rule = re.sub(rf"\br\.{name}\b", FUNCTIONS[name], rule)
        return rule

    def program(self, path: Path) -> str:
        schema = ", ".join(f"{name}: {kind}{' | None' if self.optional[name] else ''}" for name, kind in COLUMNS.items())
        spelled = ["", "", ", bad=0.9", ', null="ann"', ', null=("0", "3")', ', decimal=","', ', thousands="_"']
        schema, rule = f'"{schema}"{self.random.choice(spelled)}', self.rule()
        return f"""
from bloompy import agg, interface, rule, param
from bloompy_mr import Flow, files
from tests.flows.columns.test_same_as_rows import first, halved, inverse, rounded, told

class P(Flow):
    some = param(2)
    rows = files({str(path)!r}, {schema})
    others = files({str(path.with_name("others.csv"))!r}, "w{' ->' if self.keyed else ','} n: int, s")
    out = interface.output("{rule[0]}")

    @rule
    def fill(self):
        self.out <= {self.called(rule[1])}
"""


@pytest.fixture(autouse=True)
def in_process(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """What goes by rows needs no cluster here."""
    monkeypatch.setattr(flow, "_lazy_submitter", lambda stack, on, *rest: FlowJobRunner(InProcess(tmp_path / "jobs"), *rest).run)
    monkeypatch.setattr("bloompy_mr.flows.columns.files.csv_parser.PIECE_BYTES", 500)
    monkeypatch.setattr("bloompy_mr.flows.columns.execution.group_accumulator._MIN_MERGE_THRESHOLD", 20)
    monkeypatch.setattr("bloompy_mr.flows.work.LEAST_BYTES", 0)


def rows(flow: Any, run: Any) -> Any:
    """Each with the types of its values; None for an error."""
    try:
        report = run(flow)
    except Exception:
        return None, 0
    by_columns = sum(not one.by_job for one in getattr(report, "steps", ()))
    return sorted(repr([sorted(map(repr, one)) if isinstance(one, frozenset) else one for one in row]) for row in flow.out), by_columns


def without_signs_of_zeros(texts: list[str] | None) -> list[str] | None:
    return texts and sorted(re.sub(r"-0\.0\b", "0.0", text) for text in texts)


@pytest.mark.campaign(size=40, regressions=[3184, 782832061])
def test_columns_give_what_rows_give(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    went = 0
    for seed in seeds:
        text = Text(Random(seed))
        path = tmp_path / f"{seed}.csv"
        path.write_bytes(text.file().encode())
        (tmp_path / "others.csv").write_bytes(text.others().encode())
        program = tmp_path / f"columns_{seed}.py"
        program.write_text(text.program(path))
        with warnings.catch_warnings(), misleading_rules_accepted():
            warnings.simplefilter("ignore")
            made = imported(program).P
        expected, _ = rows(made(), lambda one: one.tick())
        found, by_columns = rows(made(), lambda one: one.run(small=200, workers=2, split_bytes=3000))
        by_tasks, _ = rows(made(), lambda one: one.run(small=200, on=InProcess(tmp_path / "tasks"), split_bytes=3000))
        if found != expected:  # `tick()` may look at a later condition first, and so miss an error
            with monkeypatch.context() as patch:
                patch.setattr(steps, "in_threads", lambda *_: "is told to")
                expected, _ = rows(made(), lambda one: one.run(small=200, workers=2, split_bytes=3000))
        expected_of_tasks = expected
        if by_tasks != expected and without_signs_of_zeros(by_tasks) == without_signs_of_zeros(expected):
            # Of the equal keys 0.0 and -0.0, a shuffle keeps the one that arrives first. Tasks by rows must then give the same sign.
            with monkeypatch.context() as patch:
                patch.setattr(steps, "in_threads", lambda *_: "is told to")
                patch.setattr("bloompy_mr.flows.work.LEAST_BYTES", 1 << 30)
                expected_of_tasks, _ = rows(made(), lambda one: one.run(small=200, workers=2, split_bytes=3000))
        assert (found, by_tasks) == (expected, expected_of_tasks), f"seed {seed}\n{program.read_text()}"
        went += by_columns
    if seeds.are_fixed:
        assert went >= seeds.size // 5


PIECES = ["a", "b", "A", "ann", "É", "İ", "ΑΣ", "\u2019", " ", " ", "  ", "\n", "\n", "\r\n", "\t"]
RARE = ["\r", "\x0b", "\x0c", "\x1c", "\x1f", "\x85", "\xa0", "\u1680", "\u2003", "\u2028", "\u3000", "\ufeff", "\0"]
"""What separates words or lines, or only looks so."""


def of_words(random: Random, pattern: str, known: str) -> str:
    """A program that takes lines apart."""
    text = random.choice(["line.text", "line.text", "line.text.lower()", "line.text.upper()"])
    key = random.choice(["word", "word", "word.lower()", "word, line.file", "line.file", "len(word)", 'word.strip("aé")', 'word.replace("a", "bb")', "line.text.rstrip()"])
    value = random.choice(["agg.min(1)", "agg.collect_set(line.file)", "agg.collect_set(word)", "len(agg.collect_set(word))"])
    test = random.choice(["", "", "", " for k in self.known if k.text == word", ' if word != "a"', ' if line.text.startswith("a")', ' if line.file.endswith("0.txt") or word > "b"'])
    return f"""
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

class P(Flow):
    lines = files({pattern!r})
    known = files({known!r})
    out = interface.output("{'a, b' if key == 'word, line.file' else 'a'} -> n, value")

    @rule
    def fill(self):
        self.out <= (({key}, agg.count(), {value}) for line in self.lines for word in {text}.split(){test})
"""


@pytest.mark.campaign(size=40)
def test_words_are_those_of_python(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    texts = pytest.importorskip("bloompy_mr.flows.columns.operators.string_methods")
    assert set(texts.WHITESPACE) == {one for one in map(chr, range(0x3100)) if one.isspace()}
    monkeypatch.setattr("bloompy_mr.flows.columns.files.line_reader.PIECE_BYTES", 200)
    (tmp_path / "known.txt").write_text("ann\na\nb\na\n")
    went = 0
    for seed in seeds:
        random, directory = Random(seed), tmp_path / f"{seed}"
        directory.mkdir()
        some = [*PIECES[: random.choice([4, 15])], *PIECES[8:], *random.sample(RARE, random.choice([0, 0, 2]))]
        for number in range(random.choice([1, 3])):
            text = "".join(random.choices(some, k=random.choice([0, 5, 300])))
            (directory / f"{number}.txt").write_text(text, random.choice(["utf-8", "utf-8", "utf-8-sig", "utf-16"]), newline="")
        program = tmp_path / f"words_{seed}.py"
        program.write_text(of_words(random, f"{directory}/*.txt", f"{tmp_path}/known.txt"), "utf-8")
        made = imported(program).P
        expected, _ = rows(made(), lambda one: one.tick())
        found, by_columns = rows(made(), lambda one: one.run(small=0, workers=2, split_bytes=1000))
        assert found == expected, f"seed {seed}\n{program.read_text()}"
        went += by_columns
    if seeds.are_fixed:
        assert went > seeds.size * 0.7


def test_more_groups_than_a_process_should_hold_are_left_to_tasks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "words.txt").write_text(" ".join(f"w{i}" for i in range(900)))
    program = tmp_path / "many.py"
    program.write_text(of_words(Random(0), f"{tmp_path}/words.txt", f"{tmp_path}/words.txt"))
    made = imported(program).P
    found = [rows(made(), lambda one: one.run(small=0))]
    monkeypatch.setattr("bloompy_mr.flows.columnar_steps.job_state.MOST_BYTES", 1000)
    found.append(rows(made(), lambda one: one.run(small=0)))
    assert found[0][0] == found[1][0] != []
    assert [by_columns for _, by_columns in found] == [1, 0]


def test_a_fault_of_ours_is_told_and_costs_only_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Else such a fault would only be seen as slowness, and by no test."""

    def broken(*_: Any) -> Any:
        raise IndexError("a fault")

    (tmp_path / "words.txt").write_text("a rose is a rose")
    program = tmp_path / "faulty.py"
    program.write_text(of_words(Random(0), f"{tmp_path}/words.txt", f"{tmp_path}/words.txt"))
    made = imported(program).P
    expected = rows(made(), lambda one: one.run(small=0))[0]
    monkeypatch.setattr("bloompy_mr.flows.columns.execution.group_accumulator.gather", broken)
    with pytest.warns(RuntimeWarning, match=r"IndexError: a fault\) and goes by rows"):
        assert rows(made(), lambda one: one.run(small=0)) == (expected, 0)


SMALL = """
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

class P(Flow):
    rows = files({path!r}, {schema!r}{more})
    out = interface.output("{head}")

    @rule
    def fill(self):
        self.out <= ({rule} for r in self.rows)
"""


@pytest.mark.campaign(size=24)
def test_numbers_one_a_line_and_lines_that_are_no_records(seeds: Seeds, tmp_path: Path) -> None:
    odd = ["", ",", " , ", '"",""', "a,b", "a", ",b", " ", "\t,", '"', "a,b,c"]
    went = 0
    for seed in seeds:
        random, path = Random(seed), tmp_path / f"{seed}.{'txt' if seed % 2 else 'csv'}"
        if seed % 2:
            lines = random.choices([*USUAL["float"], *random.sample(ODD["float"], random.choice([0, 0, 2]))], k=300)
            given = {"schema": "x: float", "head": "-> n, sum, least, squares", "rule": "(agg.count(), agg.sum(r.x), agg.min(r.x), agg.avg(r.x ** 2))"}
        else:
            lines = ["a,b", *random.choices([f"{one},{other}" for one in "xyz" for other in "uvw"], k=300), *random.sample(odd, random.choice([0, 1, 2]))]
            given = {"schema": "a, b", "head": "a -> n, least", "rule": "(r.a, agg.count(), agg.min(r.at))"}
        path.write_text("\n".join(lines))
        program = tmp_path / f"small_{seed}.py"
        program.write_text(SMALL.format(path=str(path), more=random.choice(["", ", bad=0.9"]), **given))
        made = imported(program).P
        expected, _ = rows(made(), lambda one: one.tick())
        found, by_columns = rows(made(), lambda one: one.run(small=0, workers=2, split_bytes=1000))
        assert found == expected, f"seed {seed}\n{program.read_text()}"
        went += by_columns
    if seeds.are_fixed:
        assert went > seeds.size // 2


def test_the_whole_record_with_the_greatest_value_is_found_by_columns(tmp_path: Path) -> None:
    """By rows, the farthest flight of each month took five times as long."""
    (tmp_path / "flights.csv").write_text("month,carrier,flight,miles\n1,UA,7,900\n1,HA,51,4983\n1,HA,50,4983\n2,AA,3,80\n")
    program = tmp_path / "farthest.py"
    program.write_text(f"""
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

class P(Flow, records=True):
    flights = files({str(tmp_path / "flights.csv")!r}, "month: int, carrier, flight: int, miles: int")
    out = interface.output("month: int -> farthest: tuple")

    @rule
    def find(self):
        self.out <= ((f.month, agg.argmax((f.carrier, f.flight), f.miles)) for f in self.flights)
""")
    assert rows(imported(program).P(), lambda one: one.run(small=0)) == (["[1, ('HA', 50)]", "[2, ('AA', 3)]"], 1)


DRAWING = """
from random import Random, random

DICE = [Random(1)]

def throw():
    return random()

class Dice:
    def throw(self):
        return throw()
"""
CALLED = """
from bloompy import agg, interface, rule
from bloompy_mr import Flow, count, files

CALLS = []

def short(name: str) -> str:
    CALLS.append(name)
    {more}
    return name[:1]

class P(Flow, records=True):
    rows = files({path!r}, "name")
    out = interface.output("name -> n: int")

    @rule
    def fill(self):
        self.out <= ((short(r.name), agg.count()) for r in self.rows)
"""


@pytest.mark.parametrize("more", ["", 'count("short")', "random()", "throw()", "Dice().throw()", "[one.choice(name) for one in DICE]"])
def test_functions_see_each_value_once_unless_they_count_or_draw(tmp_path: Path, more: str) -> None:
    """"sessions ending in the best page" takes three times as long if they see each row."""
    (tmp_path / "rows.csv").write_text("name\n" + "ann\nbob\nabe\n" * 500)
    program = tmp_path / f"called_{len(more)}.py"
    program.write_text(DRAWING + CALLED.format(path=str(tmp_path / "rows.csv"), more=more))
    module = imported(program)
    found, by_columns = rows(module.P(), lambda one: one.run(small=0, workers=1))
    assert found == ["['a', 1000]", "['b', 500]"]
    assert by_columns == ("count" not in more)
    assert (len(module.CALLS) < 3000) == (not more)  # before a job begins, its first rows are tried


def test_what_takes_long_to_load_is_not_loaded(tmp_path: Path) -> None:
    """Each small job by columns would take a tenth more CPU time with `pyarrow.compute`, and twice as much with pandas."""
    (tmp_path / "rows.csv").write_text("a,b\n" + "x,y\n" * 9)
    given = {"schema": "a, b", "more": "", "head": "a -> n, least", "rule": "(r.a, agg.count(), agg.min(r.b))"}
    (tmp_path / "light.py").write_text(SMALL.format(path=str(tmp_path / "rows.csv"), **given))
    code = "import light, sys; p = light.P(); p.run(small=0); print(*p.out, sys.modules.keys() & {'pyarrow.compute', 'pandas'})"
    done = subprocess.run([sys.executable, "-c", code], cwd=tmp_path, env=os.environ | {"PYTHONPATH": os.getcwd()}, capture_output=True, text=True)
    assert done.stdout == "Row(a='x', n=9, least='y') set()\n", done.stderr


def test_ticks_read_files_again_from_memory_while_they_fit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """"PageRank" takes half as long again if each tick reads the links from their files."""
    (tmp_path / "links.csv").write_text("src,dst\n" + "".join(f"n{i % 7},n{i * i % 11}\n" for i in range(400)))
    gathering = pytest.importorskip("bloompy_mr.flows.columns.execution.group_accumulator")
    wanted, read = list[Any](), gathering.tables

    def counted(reader: Any, files: Any, split: Any, columns: Any, bad: Any) -> Any:
        wanted.append(sorted(columns))
        return read(reader, files, split, columns, bad)

    monkeypatch.setattr(gathering, "tables", counted)
    found = []
    for most_bytes in (table_cache.MOST_BYTES, 0):
        monkeypatch.setattr(table_cache, "MOST_BYTES", most_bytes)
        made: Any = PageRank(links=tmp_path / "links.csv")
        made.run(small=1000, ticks=5, workers=1)  # the links are more
        found.append(sorted(made.rank))
    expected: Any = PageRank(links=tmp_path / "links.csv")
    for _ in range(5):
        expected.tick()
    assert found == [sorted(expected.rank)] * 2
    from_files = [one for one in wanted if one == [0, 1]]
    assert len(from_files) == 1 + 4, wanted

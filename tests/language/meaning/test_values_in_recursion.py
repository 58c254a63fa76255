"""A value of a query inside a recursion is the one that Python computes, as long as the query itself reads no recursive collection.

Both evaluators run the same rewritten rules here. So the oracle runs the text of the rule as plain Python, over sorted lists.
"""

from __future__ import annotations

import os
import random
import re
import subprocess
import sys
from collections import Counter, namedtuple
from fractions import Fraction
from functools import cache
from pathlib import Path
from textwrap import dedent, indent
from types import SimpleNamespace
from zlib import crc32

import pytest

from bloompy import exec_source
from bloompy.engine.rule_codegen.disk_cache import MIN_CACHED_RULES, DiskCacheEntry
from bloompy.errors import CounterexampleFound, Misplaced, Unstratifiable
from bloompy.language.analysis.checking import check
from bloompy.language.ir.printer import rule_text
from bloompy.sim import Faults, Simulation
from bloompy.stages import asked, staged, traced
from bloompy.testing import check_global
from bloompy.testing.model_checker import Model
from bloompy.testing.networks import links

ROOT = Path(__file__).parents[3]
COLUMNS = {"train": "src, dst, leaves, arrives", "fare": "dst -> price", "closed": "place", "start": "place, time"}

LATER = "for t in self.train(src=a.place) if t.leaves >= a.time"
VALUES = {
    "len": f"len([t {LATER}])",
    "len with a computed key": "len([t for t in self.train(leaves=a.time // 2) if t.src >= a.place])",
    "len of a set": f"len({{t.arrives {LATER}}})",
    "sum of equal values": f"sum(t.arrives % 2 {LATER})",
    "sum without a selection": "sum(t.arrives for t in self.train if t.leaves <= a.time)",
    "sum of floats": f"sum((0.1, 1e16, -1e16, 0.7)[t.arrives % 4] {LATER})",
    "sum with a start": f"sum((t.arrives {LATER}), 5)",
    "sum of a set": f"sum({{t.arrives {LATER}}})",
    "an outer value only in the item": "sum(t.arrives * a.time for t in self.train(src=a.place))",
    "min": f"min(t.arrives {LATER})",
    "max": f"max(t.arrives {LATER})",
    "min without a selection": "min(t.arrives for t in self.train if t.leaves > a.time)",
    "min with a default": f"min((t.arrives {LATER}), default=None)",
    "max with an outer default": f"max((t.arrives {LATER}), default=-a.time)",
    "a query as the default": f"min((t.arrives {LATER}), default=len([t for t in self.train if t.leaves < a.time]))",
    "min of rows": f"min(t {LATER})",
    "min of rows with a key": f"min((t {LATER}), key=lambda t: t.arrives).dst",
    "max of rows with an outer key": "max(self.train(src=a.place), key=lambda t: (t.leaves - a.time) % 3, default=None)",
    "max of values with a key": f"max((t.arrives {LATER}), key=lambda arrives: arrives % 2)",
    "min of values with a key and a default": f"min((t.dst {LATER}), key=lambda dst: dst == 'a', default='')",
    "sorted": f"sorted(t.arrives {LATER})",
    "sorted in reverse": f"sorted((t.arrives {LATER}), reverse=True)",
    "sorted with a key": f"sorted((t {LATER}), key=lambda t: t.arrives)",
    "a page": f"sorted(t.arrives {LATER})[:2]",
    "dict": f"{{(t.dst, t.leaves, t.arrives): t.leaves - a.time {LATER}}}",
    "set": f"{{t.dst {LATER}}}",
    "frozenset": f"frozenset(t.dst {LATER})",
    "list": f"tuple([t.arrives {LATER}])",
    "next": f"next((t.dst {LATER}), None)",
    "Counter": f"dict(Counter(t.dst {LATER}))",
    "a pattern": "sum(arrives for src, _, leaves, arrives in self.train if leaves >= a.time if src == a.place)",
    "a whole outer row": "len([t for t in self.train if (t.src, t.leaves) < a[:2]])",
    "a join": f"sum(f.price {LATER} for f in self.fare(dst=t.dst))",
    "a self-join": f"len([1 {LATER} for u in self.train(src=t.dst) if u.leaves >= t.arrives])",
    "an unused loop": f"len([1 {LATER} for _ in self.closed])",
    "a loop over a value first": "max(t.arrives for n in range(a.time) for t in self.train(leaves=n))",
    "a loop over a value last": f"sum(n {LATER} for n in range(t.arrives - a.time))",
    "a guard before a computed key": "len([t for t in self.train if a.time != 0 and t.leaves == 6 // a.time])",
    "in": f"len([t {LATER} if t.dst not in self.closed])",
    "get": f"len([t {LATER} if self.fare.get(t.dst)])",
    "any": f"len([t {LATER} if any(u.leaves > a.time for u in self.train(src=t.dst))])",
    "all": f"len([t {LATER} if all(u.dst != a.place or self.closed for u in self.train(src=t.dst))])",
    "a selection as a condition": f"len([t {LATER} if not self.fare(dst=t.dst)])",
    "a nested value by equality": f"sum(len(self.train(src=t.dst)) {LATER})",
    "a nested value of the inner row": "sum(len([u for u in self.train if u.leaves > t.arrives]) for t in self.train(src=a.place))",
    "a nested value of both rows": f"max(sum(u.arrives - a.time for u in self.train(src=t.dst) if u.leaves > t.leaves) {LATER})",
    "a name that hides the outer one": f"sum(sum(a for a in range(t.arrives)) + a.time {LATER})",
    "in a Python comprehension": "[len([t for t in self.train if t.leaves > a.time + n]) for n in range(2)]",
    "in all": "all(f.price > len([t for t in self.train(dst=f.dst) if t.leaves > a.time]) for f in self.fare)",
    # A missing row drops only the binding of the subquery, so Python needs another text.
    "a lookup in the item": (f"sum(self.fare[t.dst].price {LATER})", f"sum(f.price {LATER} for f in self.fare(dst=t.dst))"),
    "a lookup after or": (
        f"len([t {LATER} if t.arrives > 3 or self.fare[t.dst].price == 0])",
        f"len([t {LATER} if t.arrives > 3 or self.fare(dst=t.dst, price=0)])",
    ),
    "a nested min without rows": (
        f"sorted(min(u.arrives for u in self.train(src=t.dst) if u.leaves > t.leaves) {LATER})",
        f"sorted(min(later) {LATER} if (later := [u.arrives for u in self.train(src=t.dst) if u.leaves > t.leaves]))",
    ),
}

STATEMENTS = {
    "comprehension": "self.at <= ((hop(text)[0], hop(text)[1], text) for a in self.at for text in [shown(VALUE)])",
    "head": "self.at <= ((hop(shown(VALUE))[0], hop(shown(VALUE))[1], shown(VALUE)) for a in self.at)",
    "block": """
        for a in self.at:
            value = VALUE
            place, time = hop(shown(value))
            self.at <= (place, time, shown(value))""",
    "helper": "self.at <= ((hop(self.text_of(a))[0], hop(self.text_of(a))[1], self.text_of(a)) for a in self.at)",
    "temporary": """
        texts = (row(text=shown(VALUE)) for a in self.at)
        self.at <= ((hop(n.text)[0], hop(n.text)[1], n.text) for n in texts)""",
}


def shown(value):
    """A text that differs for any two values that a rule can tell apart."""
    if isinstance(value, set | frozenset):
        return f"set {sorted(map(shown, value))}"
    if isinstance(value, dict):
        return f"dict {[*map(shown, value.items())]}"
    if isinstance(value, tuple | list):
        return f"{isinstance(value, list)} {[*map(shown, value)]}"
    return repr(value)


def hop(text):
    """The next place and time. They depend on the whole value, so the recursion branches and has cycles."""
    number = crc32(text.encode())
    return "abc"[number % 3], number // 3 % 6


def texts_of(title):
    value = VALUES[title]
    return value if isinstance(value, tuple) else (value, value)


def source_of(statements, helper="a"):
    declarations = "\n".join(f"    {name} = table({columns!r})" for name, columns in COLUMNS.items())
    return f"""
from collections import Counter
from bloompy import *
from {__name__} import hop, shown

class P(Bloom):
{declarations}
    at = scratch("place, time, text")

    def text_of(self, a):
        return shown({helper})

    @rule
    def go(self):
        self.at <= ((s.place, s.time, "") for s in self.start)
{indent(dedent(statements).strip(), " " * 8)}
"""


@cache
def program_of(title, statement="comprehension"):
    value, _ = texts_of(title)
    return exec_source(source_of(STATEMENTS[statement].replace("VALUE", value), value if statement == "helper" else "a"))["P"]


# --- the oracle


class Rows(list):
    """The sorted rows of a table, whose first column is its key wherever a test needs one."""

    def __call__(self, **columns):
        return [row for row in self if all(getattr(row, name) == value for name, value in columns.items())]

    def __contains__(self, key):
        return self.get(key) is not None

    def get(self, key):
        return next((row for row in self if row[0] == key), None)


class NoItems(Exception):
    pass


def extreme(choose):
    def with_the_least_item_in_a_tie(*arguments, **options):
        items = sorted(arguments if len(arguments) > 1 else arguments[0])
        if not items and "default" not in options:
            raise NoItems
        return choose(items, **options)

    return with_the_least_item_in_a_tie


def exact_sum(items, start=0):
    items = [start, *items]
    return float(sum(map(Fraction, items))) if float in map(type, items) else sum(items)


def sorted_by_key(value):
    return dict(sorted(value.items())) if isinstance(value, dict) and isinstance(next(iter(value), ()), tuple) else value


ROW_CLASSES = {name: namedtuple(name, re.findall(r"\w+", columns)) for name, columns in (COLUMNS | {"at": "place, time, text"}).items()}


def fixpoint(title, tables):
    _, text = texts_of(title)
    collections = SimpleNamespace(**{name: Rows(sorted(ROW_CLASSES[name](*row) for row in rows)) for name, rows in tables.items()})
    names = {"self": collections, "min": extreme(min), "max": extreme(max), "sum": exact_sum, "Counter": Counter}
    value_of = eval(f"lambda a: {text}", names)
    rows = [ROW_CLASSES["at"](*start, "") for start in tables["start"]]
    for a in rows:
        try:
            text = shown(sorted_by_key(value_of(a)))
        except NoItems:
            continue
        if (new := ROW_CLASSES["at"](*hop(text), text)) not in rows:
            rows.append(new)
    return set(map(tuple, rows))


def random_changes(seed, ticks=8):
    """Yield the contents of all tables for each tick. They grow, change and shrink to nothing."""
    draws = random.Random(seed)
    new_row = {
        "train": lambda: (draws.choice("abc"), draws.choice("abc"), draws.randrange(6), draws.randrange(8)),
        "fare": lambda: (draws.choice("abc"), draws.randrange(3)),
        "closed": lambda: (draws.choice("abc"),),
        "start": lambda: (draws.choice("abc"), draws.randrange(6)),
    }
    tables = {name: set() for name in COLUMNS}
    for tick in range(ticks):
        for name in COLUMNS if tick == 0 else draws.sample([*COLUMNS, "train"], 2):
            kept = [row for row in sorted(tables[name]) if draws.random() < 0.75]
            rows = [*kept, *(new_row[name]() for _ in range(draws.randrange(16 if name == "train" else 4) + 2 * (tick == 0)))]
            tables[name] = set(dict(rows).items() if name == "fare" else rows)
        yield dict(tables)
    yield tables | {"train": set()}


def tick_with(program, tables):
    for name, rows in tables.items():
        table = getattr(program, name)
        before = set(map(tuple, table))
        table.delete(*sorted(before - rows))
        table.insert(*sorted(rows - before))
    program.tick()
    return program


def check_against_python(program_class, title, seeds, evaluator="codegen"):
    for seed in seeds:
        program = program_class(evaluator=evaluator)
        for tick, tables in enumerate(random_changes(seed)):
            assert set(map(tuple, tick_with(program, tables).at)) == fixpoint(title, tables), f"seed {seed}, tick {tick}"


@pytest.mark.parametrize("title", VALUES)
def test_a_value_is_the_one_that_python_computes(title):
    assert any(rule.taken for rule in program_of(title).program_ir.rules), "this value does not need the rewrite"
    check_against_python(program_of(title), title, range(2))


@pytest.mark.slow
@pytest.mark.parametrize("statement", STATEMENTS)
@pytest.mark.parametrize("title", VALUES)
def test_in_every_kind_of_statement(title, statement):
    seed = crc32(f"{title} {statement}".encode())
    check_against_python(program_of(title, statement), title, [seed])
    check_against_python(program_of(title, statement), title, [seed + 1], "naive")


@pytest.mark.slow
@pytest.mark.campaign(size=len(VALUES))
def test_random_tables(seeds):
    for seed in seeds:
        title = [*VALUES][seed % len(VALUES)]
        check_against_python(program_of(title, random.Random(seed).choice([*STATEMENTS])), title, [seed + 100])


# --- what users see

HIDDEN = re.compile(r"input of|self\.\w+ by |a\.\w+ for (len|sum|min|max)|Inlined|_subquery|unless_missing|asked")


@cache
def twin_of(title, statement="comprehension"):
    """The same statement without a recursion: it reads the table `at`, and fills `out`."""
    source = source_of(STATEMENTS[statement].replace("VALUE", texts_of(title)[0]))
    source = source.replace("self.at <=", "self.out <=").replace("at = scratch(", 'at = table("place, time, text"); out = scratch(')
    return exec_source(source)["P"]


def reasons(answer, fact):
    """The derivations of a fact as texts, with those of the values that they use."""

    def described(premise):
        is_value = ":" in premise.collection
        return premise.label, reasons(answer, premise) if is_value else None

    return frozenset(
        (frozenset(described(premise) for premise in way.premises if "input of" not in premise.label), frozenset(lack.text for lack in way.absences))
        for way in answer.derivations[fact]
    )


def failed_steps(answer):
    attempt = answer.attempts[0]
    return [attempt.steps[-1].text, attempt.steps[-1].said, *(failed_steps(attempt.below) if attempt.below and attempt.below.attempts else ())]


@pytest.mark.slow
@pytest.mark.parametrize("title", VALUES)
@pytest.mark.usefixtures("lacking_statements")  # Outside a recursion, a nested `min` without rows would fail the tick.
def test_why_gives_the_reasons_that_it_gives_without_a_recursion(title):
    explained = 0
    for tables in random_changes(seed=0, ticks=2):
        rows = fixpoint(title, tables)
        program = tick_with(program_of(title)(provenance=True), tables)
        twin = tick_with(twin_of(title)(provenance=True), tables | {"at": rows})
        for row in sorted(rows):
            answer = program.why("at", row)
            expected = twin.why("out", row)
            # In the recursion, the circular derivations are left out.
            assert frozenset() < reasons(answer, answer.root) <= reasons(expected, expected.root)
            assert not HIDDEN.search(str(answer))
            explained += bool(row[2])
        assert not HIDDEN.search(str(program.why_not("at", ("a", 0, "no such text"))))
    assert explained


@pytest.mark.parametrize("train", [("b", "c", 5, 6), ("a", "c", 1, 6)])
def test_why_not_explains_a_min_without_rows_as_it_does_without_a_recursion(train):
    tables = {"train": {train}, "start": {("a", 2)}}
    answer = tick_with(program_of("min", "head")(provenance=True), tables).why_not("at", (..., ..., "6"))
    expected = tick_with(twin_of("min", "head")(provenance=True), tables | {"at": {("a", 2, "")}}).why_not("out", (..., ..., "6"))
    assert failed_steps(answer) == failed_steps(expected)
    assert failed_steps(answer)[2] == ("if t.leaves >= a.time" if train[0] == "a" else "for t in self.train(src=a.place)")
    assert not HIDDEN.search(str(answer))


@pytest.mark.slow
@pytest.mark.parametrize("title", VALUES)
def test_printed_rules_and_reports_have_the_users_text(title):
    ir = program_of(title).program_ir
    twin = twin_of(title).program_ir
    assert rule_text(ir.rules[-1], ir).partition("<=")[2] == rule_text(twin.rules[-1], twin).partition("<=")[2]
    assert not re.search("Inlined|_subquery|unless_missing", str(program_of(title)().explain()))
    report = check(program_of(title), changing=list(COLUMNS))
    assert "aggregates train" in map(str, report.rules[-1].obstacles)
    assert not HIDDEN.search(f"{report} {[*map(str, report.rules[-1].obstacles)]}")


def test_an_error_names_the_rule_and_only_the_users_variables():
    with pytest.raises(TypeError) as caught:
        tick_with(program_of("min")(), {"train": {("a", "b", None, 3)}, "start": {("a", 0)}})
    assert [note.split()[:3] for note in caught.value.__notes__] == [["in", "rule", "P.go"], ["a", "=", "Row(place='a',"]]


@pytest.mark.parametrize(
    "value",
    [
        "len([b for b in self.at if b.time > a.time])",
        "min(b.time for b in self.at(place=a.place) if b.time > a.time)",
        f"len([t {LATER} if (t.dst, t.arrives, '') in self.at])",
        f"sum(self.at[t.dst, t.arrives, ''].time {LATER})",
        f"len([t {LATER} if self.at(place=t.dst)])",
        f"sum(len([b for b in self.at if b.time > t.arrives]) {LATER})",
    ],
)
def test_a_value_that_reads_the_recursion_is_rejected(value):
    with pytest.raises(Unstratifiable, match="'at' depends on itself through negation, aggregation or get") as caught:
        exec_source(source_of(f"self.at <= ((a.place, 0, shown({value})) for a in self.at)"))
    assert not HIDDEN.search(str(caught.value))
    assert re.findall(r"^  (\S+ <= .*?)   ", str(caught.value), re.MULTILINE) == ["at <= … not at …"]


def test_a_value_that_depends_on_a_growing_lattice_value_is_rejected():
    source = source_of(f"self.at <= ((a.place, min(t.arrives {LATER}), '') for a in self.at)")
    with pytest.raises(Unstratifiable, match="'at' depends on itself through a lattice value") as caught:
        exec_source(source.replace('scratch("place, time, text")', 'scratch("place -> time: lmin, text: lmax")'))
    assert not HIDDEN.search(str(caught.value))


# --- other ways to build and run a program

OPEN = f"""
from bloompy import *

class Step(Bloom):
    train = table("src, dst, leaves, arrives")
    at = interface.input("place, time")
    following = interface.output("place, time")

    @rule
    def step_on(self):
        self.following <= ((d, min(t.arrives {LATER} if t.dst == d)) for a in self.at for d in "abc")

class Closed(Step):
    start = table("place, time")

    @rule
    def close(self):
        self.at <= self.start
        self.at <= self.following

class Outer(Bloom):
    inner = module(Step)
    start = table("place, time")

    @rule
    def close(self):
        self.inner.at <= self.start
        self.inner.at <= self.inner.following

class Outermost(Bloom):
    inner = module(Closed)
"""
TRAINS = {("a", "b", 1, 3), ("a", "b", 5, 8), ("a", "b", 6, 9), ("b", "c", 4, 6), ("b", "c", 9, 12), ("b", "a", 2, 3)}
REACHED = {("b", 8), ("c", 12)}


@cache
def classes():
    return SimpleNamespace(**exec_source(OPEN))


def test_only_the_class_that_closes_the_cycle_is_rewritten():
    assert any(rule.taken for rule in classes().Closed.program_ir.rules)
    assert [len(rule.taken) for rule in classes().Step.program_ir.rules] == [0, 0, 0]


@pytest.mark.parametrize("name", ["Closed", "Outer", "Outermost"])
@pytest.mark.parametrize("stages", [(), (traced,)])
def test_subclasses_modules_and_stages(name, stages):
    program = staged(getattr(classes(), name), *stages)(provenance=True)
    step = getattr(program, "inner", program)
    step.train.insert(*TRAINS)
    (program if name == "Outer" else step).start.insert(("a", 2))
    program.tick()
    assert set(map(tuple, step.following)) == REACHED
    answer = str(program.why("following" if step is program else "inner.following", ("c", 12)))
    assert "train(src='a', dst='b', leaves=5, arrives=8)" in answer
    assert not HIDDEN.search(answer)
    assert "Inlined" not in str(program.explain())


def test_a_subclass_can_break_the_cycle_again():
    source = OPEN + "class Opened(Closed):\n    @rule(override=True)\n    def close(self):\n        self.at <= self.start"
    assert not any(rule.taken for rule in exec_source(source)["Opened"].program_ir.rules)


def test_an_outer_class_cannot_feed_the_recursion_back_into_a_lookup_of_the_value():
    source = source_of(f"self.at <= ((a.place, sum(self.fare[t.dst].price {LATER}) % 5, '') for a in self.at)")
    source += "class Outer(Bloom):\n    p = module(P)\n    @rule\n    def go(self):\n        self.p.fare <= ((a.place, 1) for a in self.p.at)"
    with pytest.raises(Unstratifiable) as caught:
        exec_source(source.replace("fare = table", "fare = interface.input").replace("at = scratch", "at = interface.output"))
    assert not HIDDEN.search(str(caught.value))


def test_a_rule_outside_the_recursion_can_share_the_values_that_a_query_is_asked_for():
    statements = STATEMENTS["comprehension"].replace("VALUE", VALUES["min"]) + f"\nself.most <= ((a.place, max(t.arrives {LATER})) for a in self.at)"
    program = exec_source(source_of(statements).replace("    at = ", '    most = scratch("place, time")\n    at = '))["P"]()
    tables = {"train": TRAINS, "start": {("a", 2), ("b", 0)}}
    rows = fixpoint("min", tables)
    assert set(map(tuple, tick_with(program, tables).at)) == rows
    later = [(place, [t[3] for t in TRAINS if t[0] == place and t[2] >= time]) for place, time, _ in rows]
    assert set(map(tuple, program.most)) == {(place, max(times)) for place, times in later if times}


def test_a_view_on_demand():
    statement = f"self.at <= ((a.place, min(t.arrives {LATER}), '') for a in self.at)"
    lazy = staged(exec_source(source_of(statement))["P"], asked("at", "place"))()
    tick_with(lazy, {"train": TRAINS, "start": {("a", 0), ("b", 0)}})
    assert {row.time for row in lazy.at.ask(place="a")} == {0, 3, 8}
    assert "Inlined" not in str(lazy.explain())


FLOW = """
from bloompy import *
from bloompy_mr import Flow, files

class Budget(Flow, records=True):
    loaded = files("cost.csv", "day: int, amount: int")
    cost = scratch("day, amount")
    funded = interface.output("day: int")

    @rule
    def spend(self):
        self.cost <= ((l.day, l.amount) for l in self.loaded)
        self.funded <= (0,)
        self.funded <= (f.day + 1 for f in self.funded if f.day < 30 if VALUE < 100)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    [
        "sum(c.amount for c in self.cost if c.day <= f.day)",
        "sum(amount for day, amount in self.cost if day <= f.day)",
        "sum(amount for day, amount in self.loaded if day <= f.day)",
        "sum(c.amount for c in sorted(c for c in self.cost if c.day <= f.day))",
        "sum(20 * len([1 for d in self.cost if d.day <= c.day]) for c in self.cost(day=f.day))",
    ],
)
def test_a_flow_counts_equal_records(value, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "cost.csv").write_text("day,amount\n1,40\n2,40\n2,40\n5,40\n")
    budget = exec_source(FLOW.replace("VALUE", value))["Budget"]
    in_memory = budget(loaded=[(1, 40), (2, 40), (2, 40), (5, 40)], provenance=True)
    in_memory.tick()
    on_files = budget()
    on_files.run()
    assert sorted(in_memory.funded) == sorted(on_files.funded) == [(0,), (1,), (2,)]
    assert "loaded(day=1, amount=40" in str(in_memory.why("funded", 2))
    assert "false with" in str(in_memory.why_not("funded", 3))
    assert not HIDDEN.search(f"{in_memory.why('funded', 2)} {in_memory.why_not('funded', 3)}")


def test_a_class_from_the_disk_cache(tmp_path, monkeypatch):
    entries = []

    def entry_of(cls):
        entries.append(DiskCacheEntry(tmp_path / cls.__name__, b"k" * 32, ()))
        return entries[-1]

    # Only bloompy's own classes are cached, and none of them has such a rule.
    monkeypatch.setattr("bloompy.program.bloom.rules_cache_entry", entry_of)
    monkeypatch.setattr("sys.dont_write_bytecode", False)
    source = source_of(STATEMENTS["head"].replace("VALUE", VALUES["any"]))
    exec_source(source)
    monkeypatch.setattr("bloompy.language.compiler.compile.compile_method", None)
    cached = exec_source(source)["P"]
    assert entries[-1].found
    check_against_python(cached, "any", [0])


@pytest.mark.slow
def test_the_second_process_runs_the_cached_code(tmp_path):
    filler = "".join(f"self.closed <+ (s.place for s in self.start if s.time == {100 + i})\n" for i in range(MIN_CACHED_RULES))
    (tmp_path / "trips.py").write_text(source_of(filler + STATEMENTS["head"].replace("VALUE", VALUES["any"])))
    script = f"""
import sys, trips
from bloompy.engine.rule_codegen import prepared_program
from {__name__} import check_against_python
if sys.argv[1] == "second":
    prepared_program._prepare = None
check_against_python(trips.P, "any", [0])"""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    for run in "first", "second":
        subprocess.run([sys.executable, "-c", script, run], cwd=tmp_path, env=environment | {"PYTHONPATH": str(ROOT)}, check=True)


def test_the_rows_are_standing_and_so_are_sent_once():
    statements = STATEMENTS["comprehension"].replace("VALUE", VALUES["min"]) + "\nself.told <~ (('b', a.text) for a in self.at)"
    program = exec_source(source_of(statements).replace("    at = ", '    told = channel("@to, text")\n    at = '))["P"]()
    program.train.insert(*TRAINS)
    program.start.insert(("a", 2))
    assert ("b", "8") in program.tick().sent["told"]
    assert not program.tick().sent


@pytest.mark.slow
def test_the_model_checker():
    def model():
        model = Model(observe=("following",))
        model.add(classes().Closed, "n")
        model.input("n", "start", ("a", 2))
        for train in sorted(TRAINS)[:5]:
            model.input("n", "train", train)
        return model

    passing = model()
    passing.always("the train at 1 has left", lambda view: ("b", 3) not in view["n"].following)
    passing.sometimes("the slow train is the best", lambda view: ("b", 9) in view["n"].following)
    passing.explore().raise_if_failed()
    failing = model()
    failing.always("nobody arrives at 8", lambda view: ("b", 8) not in view["n"].following)
    with pytest.raises(CounterexampleFound, match="nobody arrives at 8") as caught:
        failing.explore().raise_if_failed()
    assert not HIDDEN.search(str(caught.value))


NETWORK = """
from bloompy import *

class P(Bloom):
    link = table("@node, to -> cost: int")
    out = scratch("@node, to, value")

    @rule
    def go(self):
        self.out <= ((l.node, l.to, l.cost) for l in self.link)
        self.out <= ((o.node, o.to, {} % 5) for o in self.out)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    [
        "sum(m.cost for m in self.link(node=o.node) if m.cost > o.value)",
        "min(m.cost for m in self.link(node=o.node) if m.cost > o.value)",
        "sum(m.cost for m in self.link(node=o.to) if m.cost > o.value)",
        "min(m.cost for m in self.link(node=o.to) if m.cost > o.value)",
        "sum(m.cost for m in self.link(to=o.node) if m.cost > o.value)",
        "sum(m.cost for m in self.link(node=o.node) if m.cost > o.value if (o.to, m.node) in self.link)",
        "sum(self.link[o.to, m.node].cost for m in self.link(node=o.node) if m.cost > o.value)",
    ],
)
def test_rules_over_several_nodes(value):
    program = exec_source(NETWORK.format(value))["P"]
    check_global(program, links("link", costs=(0, 3), changes=3, pause_s=0.1), nodes="abc", runs=1, faults=Faults())


@pytest.mark.parametrize(
    "value",
    [
        "sum(m.cost for m in self.link if m.cost > o.value)",
        "sum(n.cost for m in self.link(node=o.node) if m.cost > o.value for n in self.link(node=m.to))",
        "sum(m.cost for m in self.link(node=o.node) if m.cost > o.value if (m.to, m.node) in self.link)",
    ],
)
def test_the_outer_query_must_name_the_nodes_whose_rows_a_value_reads(value):
    with pytest.raises(Misplaced, match="does not say which node"):
        exec_source(NETWORK.format(value))


@pytest.mark.slow
def test_why_follows_a_value_to_another_node():
    program = exec_source(NETWORK.format("min(m.cost for m in self.link(node=o.to) if m.cost > o.value)"))["P"]
    sim = Simulation()
    for name, link in ("a", ("a", "b", 1)), ("b", ("b", "a", 3)):
        sim.add(program, name)
        sim[name].link.insert(link)
    sim.run(for_s=0.1)
    answers = f"{sim.why('a', 'out', ('a', 'b', 3))} {sim.why_not('a', 'out', ('a', 'b', 4))}"
    assert "link(node='b', to='a', cost=3): inserted from outside" in answers
    assert not HIDDEN.search(answers)

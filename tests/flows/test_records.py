"""Flows with `records=True`: collections hold what Python's own comprehensions over lists would."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from random import Random
from typing import Any

import pytest

from bloompy import agg, interface, module, rule, scratch
from bloompy.errors import MisleadingRule
from bloompy_mr import Flow, files
from bloompy_mr.errors import FlowRefused
from tests.campaigns.seeds import Seeds
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

# -- random flows, whose rules are also evaluated as Python

ONE = [
    "((x.k, x.v) for x in self.{a} if x.v > 1)",
    "((x.v % 3, x.k + x.v) for x in self.{a})",
    "((x.k, v) for x in self.{a} for v in range(x.v % 3))",
    "((x.v, halved(x.k)) for x in self.{a})",
    "((total(x), x.v) for x in self.{a} if x.k)",
    "((k, v) for k, v in self.{a} if v != 2)",
    "(x for x in self.{a} if x in self.{scratch})",
    "(x for x in self.{a} if not any(y.v == x.v for y in self.{b}))",
    "[x for x in self.{a}]",
    "{{(x.k, 1) for x in self.{a}}}",
    "[(1, 2), (1, 2)]",
]
SEVERAL = ["((x.k, y.v) for x in self.{a} for y in self.{b} if x.k == y.k)", "((x.k, y.v) for y in self.{b} if y.v for x in self.{a} if x.v == y.k)"]
MADE = """from bloompy import agg, interface, rule, scratch
from bloompy_mr import Flow, files

def halved(x):
    return x // 2

def total(row):
    return row.k + row.v

class P(Flow, records=True):
    d0 = files("none", "k: int, v: int")
    d1 = files("none", "k: int, v: int")
"""


def program(random: Random) -> tuple[str, list[tuple[str, str]]]:
    """A flow, and its statements: each with the collection that it fills."""
    names, text, statements = ["d0", "d1"], MADE, list[tuple[str, str]]()
    for i in range(random.randint(2, 6)):
        name = f"c{i}"
        text += f'    {name} = scratch("k: int, v: int")\n'
        for _ in range(random.choice([1, 1, 2])):
            form = random.choice(SEVERAL if random.random() < 0.2 else ONE if i else ONE[:6])
            statements.append((name, form.format(a=random.choice(names[-3:]), b=random.choice(names), scratch=names[-1])))
        names.append(name)
    for i, (name, query) in enumerate(statements):
        text += f"    @rule\n    def rule{i}(self):\n        self.{name} <= {query}\n"
    for name in names[2:]:
        text += f'    all_{name} = interface.output("k: int, v: int")\n    @rule\n    def see_{name}(self):\n        self.all_{name} <= self.{name}\n'
    return text, statements


def as_lists(module: Any, statements: list[tuple[str, str]], rows: dict[str, list[tuple[int, int]]]) -> dict[str, list[tuple[int, int]]]:
    """What the statements say of lists."""
    make = module.P.program_ir.schemas["d0"].row
    held = type("Lists", (), {name: [make.make(row) for row in own] for name, own in rows.items()})
    for name, query in statements:
        found = eval(query, {**vars(module), "self": held})
        setattr(held, name, [*getattr(held, name, []), *(make.make(tuple(row)) for row in found)])
    return {name: list(map(tuple, getattr(held, name))) for name, _ in statements}


@pytest.mark.slow
@pytest.mark.campaign(size=9, regressions=[67])
def test_collections_are_lists(seeds: Seeds, tmp_path: Path) -> None:
    for seed in seeds:
        random, path = Random(seed), tmp_path / f"records{seed}.py"
        text, statements = program(random)
        path.write_text(text)
        module = imported(path)
        rows = {name: [(random.randint(0, 3), random.randint(0, 3)) for _ in range(random.choice([0, 5, 20]))] for name in ("d0", "d1")}
        expected = as_lists(module, statements, rows)
        ordered = not any(query.startswith("{") or query.count(" for ") > 1 and "range" not in query for _, query in statements)
        joins = any(query.count("self.") > 1 for _, query in statements)  # jobs bring together what has equal values
        for way in ("tick", "here", "jobs"):
            flow = module.P(**rows)
            if way == "tick":
                flow.tick()
            else:
                flow.run(small=1 << 20 if way == "here" else seed % 3 * 60, on=InProcess(tmp_path / f"{seed}-{way}"))
            for name, own in expected.items():
                found = list(map(tuple, getattr(flow, f"all_{name}")))
                assert (found == own) if ordered and not (joins and way == "jobs") else (Counter(found) == Counter(own)), (seed, way, name)


# -- what people see


class Delays(Flow, records=True):
    flights = files("none", "carrier, delay: int | None")
    arrived = scratch("carrier, delay: int")
    carriers = interface.output("carrier ->")
    clean = interface.output("carrier, delay: int")
    delays = interface.output("carrier -> n: int, mean: float")

    @rule
    def add(self):
        self.arrived <= ((f.carrier, f.delay) for f in self.flights if f.delay is not None)
        self.delays <= ((a.carrier, agg.count(), agg.avg(a.delay)) for a in self.arrived)
        self.clean <= (a for a in self.arrived)
        self.carriers <= ((a.carrier,) for a in self.arrived)


FLIGHTS = [("b", 3), ("a", 6), ("b", 3), ("b", None), ("a", 0), ("b", 3)]


@pytest.mark.parametrize("way", [lambda one: one.tick(), lambda one: one.run()], ids=["tick", "run"])
def test_each_record_is_read_by_iteration_and_equal_ones_by_key(way: Any) -> None:
    flow = Delays(flights=FLIGHTS)
    way(flow)
    assert list(map(tuple, flow.clean)) == [("b", 3), ("a", 6), ("b", 3), ("a", 0), ("b", 3)]
    assert len(flow.clean) == 5
    assert flow.clean.rows() == {("a", 0), ("a", 6), ("b", 3)}
    assert ("b", 3) in flow.clean
    assert ("b", 4) not in flow.clean
    assert flow.clean["a", 6].delay == 6
    assert flow.clean(carrier="b", delay=3) == [("b", 3)] * 3
    assert repr(flow.clean) == "<output clean (carrier, delay: int): 5 rows: ('b', 3), ('a', 6), ('b', 3), ('a', 0), ('b', 3)>"
    assert {row.carrier: (row.n, row.mean) for row in flow.delays} == {"a": (2, 3.0), "b": (3, 3.0)}
    assert len(flow.carriers) == 2


def test_why_tells_of_the_rules_as_they_were_written() -> None:
    """The same words as of sets, but with all records."""
    flow = Delays(flights=FLIGHTS, provenance=True)
    flow.tick()
    found = str(flow.why("delays", "b"))
    assert found.startswith("delays(carrier='b', n=3, mean=3.0), tick 1 of local\n  by Delays.add, test_records.py:")
    assert "from 3 bindings\n  └ arrived(carrier='b', delay=3)\n" in found
    assert found.count("or by Delays.add") == 2
    assert flow.why(next(iter(flow.clean))).root.text == "clean('b', 3)"
    assert len(flow.why("clean", ("b", 3)).inputs) == 3
    missing = str(flow.why_not("clean", ("c", 1)))
    assert "there is no arrived(carrier='c', delay=1)\n" in missing
    for text in (found, missing, repr(flow.arrived), str(Delays.dataflow()), str(flow.why("carriers", "a")), str(flow.explain("add"))):
        assert "·" not in text
        assert "'set" not in text


def test_small_steps_tell_their_progress_and_names() -> None:
    flow, told = Delays(flights=FLIGHTS), list[tuple[str, float]]()
    report = flow.run(progress=lambda *one: told.append(one))
    assert told == [("step 1, delays, clean, carriers", 0.0), ("step 1, delays, clean, carriers", 1.0)]
    assert str(report).startswith("delays, clean, carriers: here, ")
    assert "clean      from arrived" in str(flow.explain())


def test_all_classes_of_a_flow_keep_records_or_none_does() -> None:
    class Inherits(Delays):
        """Is of the same kind."""

    assert len(list(Inherits.program_ir.rules)) == 4
    with pytest.raises(FlowRefused, match="Delays keeps each record, but Once keeps equal ones once"):

        class Once(Delays, records=False):
            """Would mean something else by the same rules."""


# -- what is said where equal records become one


def losing(base: type[Flow] = Flow, **options: Any) -> type[Flow]:
    """Counts and puts out records that have passed through sets."""

    class Loses(base, **options):  # type: ignore[misc,valid-type]
        log = files("none", "url, n: int")
        first, second = scratch("url, n: int"), scratch("url, n: int")
        urls, kept, meant = interface.output("url -> n: int"), interface.output("url, n: int"), interface.output("url, n: int ->")
        known, least = scratch("url ->"), interface.output("-> n: int")

        @rule
        def pass_on(self):
            self.first <= self.log
            self.second <= ((x.url, x.n) for x in self.first if x.n)
            self.urls <= ((x.url, agg.count()) for x in self.second)
            self.kept <= (x for x in self.log if x.n)
            self.meant <= self.log
            self.known <= ((x.url,) for x in self.log)
            self.least <= (agg.min(x.n) for x in self.first)

    return Loses


LOG = [("/a", 1), ("/a", 1), ("/a", 0), ("/b", 2), ("/a", 0), ("/a", 1)]


def test_a_flow_that_would_lose_records_is_refused() -> None:
    with pytest.raises(MisleadingRule) as caught:
        losing()
    hint = 'to keep every record, write class Loses(Flow, records=True); to keep equal records once, declare its columns as "url, n: int ->"'
    assert [(error.message, error.hint) for error in (caught.value, *caught.value.others)] == [
        (f"{name} holds equal records of log only once", hint) for name in ("first", "kept")
    ]


@pytest.mark.filterwarnings("error")
def test_nobody_is_told_who_keeps_records() -> None:
    flow = losing(records=True)(log=LOG)
    flow.run()
    assert flow.urls["/a"].n == len(flow.kept) - 1 == 3
    assert len(flow.meant) == 3


def test_a_flow_can_be_a_module_and_is_what_it_was(tmp_path: Path) -> None:
    (tmp_path / "log.csv").write_text("url,n\n/a,1\n/a,1\n")

    class Inner(Flow, records=True):
        log = files(tmp_path / "log.csv", "url, n: int")
        seen = interface.output("url")

        @rule
        def see(self):
            self.seen <= ((x.url,) for x in self.log)

    class Outer(Flow):
        inner = module(Inner)
        seen = interface.output("-> n")

        @rule
        def count(self):
            self.seen <= (agg.count() for _ in self.inner.seen)

    for way in (lambda one: one.tick(), lambda one: one.run()):
        flow = Outer()
        way(flow)
        assert flow.seen.n == 2


class Parsed(Flow, records=True):
    log = files("none", "a, b: int")
    good = scratch("n: int, b: int")
    sums = interface.output("b: int -> n: int")

    @rule
    def parse(self):
        self.good <= ((int(x.a), x.b) for x in self.log)

    @rule
    def add(self):
        self.sums <= ((g.b, agg.sum(g.n)) for g in self.good)


@pytest.mark.parametrize("way", [lambda one, _: one.tick(), lambda one, _: one.run(), lambda one, path: one.run(small=0, on=InProcess(path))], ids=["tick", "here", "job"])
def test_an_error_names_the_rule_that_somebody_wrote_there(way: Any, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="'x'") as raised:
        way(Parsed(log=[("1", 1), ("x", 2)]), tmp_path / "jobs")
    place, row, *more = raised.value.__notes__
    assert place.startswith("in rule Parsed.parse at ")
    assert row.startswith("  x = Row(a='x', b=2, ")
    assert not more


@pytest.mark.slow
def test_steps_that_are_kept_mean_what_their_class_says(tmp_path: Path) -> None:
    """The same rules and files, once as sets and once with records: neither takes the steps of the other."""
    (tmp_path / "log.csv").write_text("url,n\n" + "/a,1\n/a,1\n/b,2\n" * 50)
    for records, expected in (False, 2), (True, 150):
        with misleading_rules_accepted():
            flow = losing(records=records)(log=tmp_path / "log.csv")
        flow.run(small=0, work=tmp_path / "work", on=InProcess(tmp_path / f"{records}"))  # which would refuse a step that is there
        assert len(flow.kept) == expected


@pytest.mark.slow
@pytest.mark.parametrize("way", [lambda one, _: one.tick(), lambda one, _: one.run(), lambda one, path: one.run(small=0, on=InProcess(path))], ids=["tick", "here", "job"])
def test_records_keep_the_order_of_files_in_which_some_lines_have_quotes(way: Any, tmp_path: Path) -> None:
    """Readers take the others apart first, which is quicker."""
    carriers = [f"{'a,b' if i % 5 == 3 else 'c'}{i}" for i in range(100)]
    (tmp_path / "flights.csv").write_text("carrier,delay\n" + "".join(f'"{one}",1\n' if "," in one else f"{one},1\n" for one in carriers))
    flow = Delays(flights=tmp_path / "flights.csv")
    way(flow, tmp_path / "jobs")
    assert [row.carrier for row in flow.clean] == carriers

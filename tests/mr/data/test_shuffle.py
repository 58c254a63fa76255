"""Keys and values from map to reduce: each arrives as what it is or is refused at its record, in one order, and whole or not at all."""

from __future__ import annotations

import enum
import io
import math
import random
import socket
import threading
from collections import Counter, OrderedDict, UserDict, defaultdict, deque, namedtuple
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from ipaddress import ip_address, ip_network
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

import attrs
import msgspec
import numpy as np
import pytest

from bloompy_mr.data import run_merge, serialization, sorted_run_format
from bloompy_mr.data.key_order import MIXED, kind_of, ordered, sort_values_in_place, value_sort_key, with_shared_nans
from bloompy_mr.data.map_output_files import index_path, map_output_path
from bloompy_mr.data.partition import partitions, stable_hash, stable_partition
from bloompy_mr.data.run_merge import RunMerge
from bloompy_mr.data.serialization import pack
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.data.sorted_row_map import SortedRowMap, in_order
from bloompy_mr.errors import DataError, FetchFailed
from bloompy_mr.examples import wordcount
from bloompy_mr.flows.formats.intermediate_rows import read_rows, write_rows
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs.fetched_runs import FetchedRuns
from bloompy_mr.jobs.job import Job
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.worker.map_task import MapOutputBuffer, run_map
from tests.campaigns.seeds import Seeds


@dataclass
class Order:
    number: int
    items: list[Any] = field(default_factory=list)


@dataclass(frozen=True, order=True, slots=True)
class Day:
    year: int
    name: Any


@attrs.define
class Visit:
    page: Any


class Point(NamedTuple):
    x: Any
    y: Any


class Color(enum.Enum):
    RED = 1
    BLUE = "b"


class Rights(enum.Flag):
    READ = 1
    WRITE = 2


class Level(enum.IntEnum):
    LOW = 1


class Name(str):
    pass


class HashedSet(set[int]):
    """It can change all the same."""

    def __hash__(self) -> int:  # type: ignore[override]
        return 0


class Bag(dict[Any, Any]):
    pass


class Money:
    """A class by hand, with `==`."""

    def __init__(self, amount: Any) -> None:
        self.amount = amount

    def __eq__(self, other: object) -> bool:
        return type(other) is Money and self.amount == other.amount

    def __repr__(self) -> str:
        return f"Money({self.amount!r})"

    __hash__ = None


# -- all of it, through map, spill, merge and reduce


def shuffled(
    pairs: list[tuple[Any, Any]], directory: Path, *, spill_every: int = 3, in_memory: bool = False, **functions: Any
) -> Iterator[tuple[Any, list[Any]]]:
    """What reduce gets of pairs that two map tasks emit."""
    functions = {"reduce": lambda key, values: (), "partition": lambda key, reduces: 0, **functions}
    job = Job(map=lambda key, value: [pairs[key]], **functions)
    found = FetchedRuns(directory)
    for task in (0, 1):
        output = MapOutputBuffer(job, 1, directory / f"map{task}")
        mine = range(task, len(pairs), 2)
        for at in range(0, len(mine), spill_every):
            some = mine[at : at + spill_every]
            output.add(some, some)
            output.spill()
        ((offset, length),) = output.finish()
        found.add(sorted_run_format.segment(output.path, offset, length).read())
    found.size = 0 if in_memory else 1 << 40
    return ((key, list(values)) for key, values in found.groups())


SCALARS: list[Any] = [
    None, True, 0, -7, 2**63, -(2**63) - 1, 2**64, -(2**900), 0.0, -0.0, 1.5, math.inf, "", "word", "ü€", "\ud800 alone", b"", b"\x00\xff",
    Decimal("9.50"), Decimal("-0"), Decimal("1E+90"), Decimal("Infinity"), Fraction(1, 3), 1 - 2j, range(3, 9, 2),
    date(2026, 12, 20), datetime(1, 1, 1), datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin")), datetime(2026, 1, 1, tzinfo=UTC),
    datetime(2026, 1, 1, tzinfo=timezone(timedelta(hours=-3, minutes=-30), "here")), time(1, 2, 3, 4), time(1, tzinfo=UTC), timedelta(-1, 5, 7),
    UUID(int=77), ip_address("10.0.0.1"), ip_address("::1"), ip_network("10.0.0.0/8"), PurePosixPath("a/b"), Path("c"), ZoneInfo("Asia/Tokyo"), int,
    Color.RED, Color.BLUE, Rights.READ, Rights.READ | Rights.WRITE, Level.LOW, Name("n"),
]  # fmt: skip
VALUES: list[Any] = [
    *SCALARS, math.nan, Decimal("NaN"), Decimal("sNaN12"), bytearray(b"ab"), [], {}, set(), (), Bag(a=1), UserDict(a=1),
    np.int64(-5), np.longlong(3), np.uint8(200), np.float32(0.1), np.float64(1 / 3), np.bool_(True), np.complex64(1 - 2j), np.str_("ü"), np.str_(""),
    np.bytes_(b"x"), np.datetime64("2026-12-20T01:02:03.000000004"), np.datetime64("NaT", "s"), np.timedelta64(3, "h"), np.longdouble(1) / 3,
    np.arange(6.0).reshape(2, 3).T, np.array(3), np.array(["a", "bc"]), np.array([], ">i4"), np.array([True, False]),
]  # fmt: skip


WITHIN: list[Callable[[Any], Any]] = [
    lambda one: [one], lambda one: (one,), lambda one: ((1, "a"), (one, 2.5)), lambda one: ((1,), one), lambda one: ((((one,),),),),
    lambda one: {"k": one}, lambda one: Bag(k=[one]), lambda one: OrderedDict(k=one), lambda one: defaultdict(list, k=one),
    lambda one: deque([one], 5), lambda one: Order(1, [one]), lambda one: Visit([one]), lambda one: Money(one), lambda one: Point(one, 1),
]  # fmt: skip
AS_KEYS: list[Callable[[Any], Any]] = [
    lambda one: {one}, lambda one: frozenset([one]), lambda one: {one: one}, lambda one: Counter([one, one]), lambda one: Day(1, one),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("in_memory", [False, True])
def test_every_value_arrives_as_what_it_is(tmp_path: Path, in_memory: bool) -> None:
    """By itself and in others; `repr` tells types, and signs of zeros."""
    values = [*VALUES, *(within(one) for within in WITHIN for one in VALUES), *(within(one) for within in AS_KEYS for one in SCALARS)]
    ((key, found),) = shuffled([("k", one) for one in values], tmp_path, spill_every=40, in_memory=in_memory)
    assert key == "k"
    for one, expected in zip(found, values[::2] + values[1::2], strict=True):
        assert (type(one), repr(one)) == (type(expected), repr(expected))


def test_dates_take_less_room_than_their_text() -> None:
    for one in (date(2026, 4, 3), datetime(2026, 4, 3, 12, 30, 5)):
        assert len(serialization.encoded([serialization.pack(one)])) < len(msgspec.msgpack.encode([str(one)]))


def test_a_value_that_is_changed_after_it_was_emitted_arrives_as_it_was(tmp_path: Path):
    def map(key: int, line: str) -> Iterator[tuple[str, list[int]]]:
        row: list[int] = []
        for number in range(3):
            row.append(number)
            yield "k", row

    (tmp_path / "in").write_text("a\n")
    index = run_map(
        Job(map=map, reduce=lambda key, values: ()), LocalFiles(), Split(str(tmp_path / "in"), 0, 2), 1, tmp_path / "map", TaskProgress()
    )
    assert [values for _, values in sorted_run_format.SortedRunReader(sorted_run_format.segment(tmp_path / "map", *index[0]))] == [
        [[0], [0, 1], [0, 1, 2]]
    ]


def test_combine_gets_what_reduce_gets(tmp_path: Path):
    seen = []

    def combine(key: str, values: Iterator[Any]) -> Iterator[tuple[str, Any]]:
        held = list(values)
        seen.extend(held)
        held[0].number += sum(one.number for one in held[1:])
        yield key, held[0]

    orders = [Order(one, [Decimal(one)]) for one in range(20)]
    ((_, found),) = shuffled([("k", one) for one in orders], tmp_path, combine=combine)
    assert {type(one) for one in seen + found} == {Order}
    assert sum(one.number for one in found) == 190
    assert [one.number for one in orders] == list(range(20))  # the map's own objects are not touched


# -- keys


class Parts:
    """Ordered by inclusion, and so only partly."""

    def __init__(self, *parts: int) -> None:
        self.parts = frozenset(parts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Parts) and self.parts == other.parts

    def __lt__(self, other: Parts) -> bool:
        return self.parts < other.parts

    def __hash__(self) -> int:
        return hash(self.parts)

    def __repr__(self) -> str:
        return f"Parts{sorted(self.parts)}"


EQUAL: list[list[Any]] = [
    [1, 1.0, True, Decimal("1.00"), Fraction(1), np.int64(1), np.float32(1), np.True_, Level.LOW],
    [0.5, Decimal("0.5"), np.float64(0.5)], [0.5, Fraction(1, 2)], [0, -0.0, False, Decimal("-0")], [2**80, float(2**80), Decimal(2**80)], [10**5000, Fraction(10**5000)],
    [math.inf, Decimal("Infinity"), np.float32(math.inf)], ["a", Name("a"), np.str_("a")], [b"a", np.bytes_(b"a")], [(1, "a"), (True, Name("a")), Point(1.0, "a")],
    [datetime(2026, 1, 1, 12, tzinfo=UTC), datetime(2026, 1, 1, 13, tzinfo=timezone(timedelta(hours=1)))], [Day(1, "a"), Day(True, Name("a"))],
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("in_memory", [False, True])
def test_equal_keys_are_one_whatever_their_types(tmp_path: Path, in_memory: bool) -> None:
    others = ["b", 7, None, (0,), Decimal("0.1")]
    for number, equal in enumerate(EQUAL):
        (tmp_path / f"{number}").mkdir()
        pairs = [(key, "here") for key in equal] + [(key, "other") for key in others]
        found = list(shuffled(pairs, tmp_path / f"{number}", spill_every=1, in_memory=in_memory))
        assert [len(values) for key, values in found if values[0] == "here"] == [len(equal)], equal
        assert len(found) == 1 + len(others)
        assert len({stable_hash(key) for key in equal}) == len({stable_hash((key, None)) for key in equal}) == 1


def test_the_partition_is_the_same_in_every_process_and_spreads_keys() -> None:
    assert [stable_hash(key) for key in ["word", "ü", 7, 2.5, None, True, b"x", ("a", 1)]] == [
        3287381265, 1675192789, 1297835806, 346163838, 2013832146, 2755183147, 1221386964, 1063684417,
    ]  # fmt: skip
    assert min(Counter(stable_partition(f"word{i}", 4) for i in range(4000)).values()) > 900
    with pytest.raises(DataError, match="does not support keys of type object") as found:
        stable_partition(object(), 2)
    assert "partition function" in (found.value.hint or "")


def test_keys_of_several_kinds_stand_in_a_known_order(tmp_path: Path):
    keys = [("b", None), b"x", date(2026, 1, 1), "b", None, 2.5, ("b", 1), 10, "a", True, datetime(2026, 1, 1), Decimal(3)]
    assert [key for key, _ in shuffled([(key, 1) for key in keys], tmp_path)] == [
        None, True, 2.5, Decimal(3), 10, "a", "b", b"x", ("b", None), ("b", 1), date(2026, 1, 1), datetime(2026, 1, 1),
    ]  # fmt: skip


@pytest.mark.parametrize("in_memory", [False, True])
def test_what_is_not_a_number_is_one_key_after_all_numbers(tmp_path: Path, in_memory: bool):
    def nan() -> float:
        return float("nan")

    kinds: list[Callable[[], Any]] = [
        nan,
        lambda: Decimal("NaN"),
        lambda: (1, nan()),
        lambda: ((nan(),), "x"),
        lambda: np.float64("nan"),
        lambda: np.datetime64("NaT", "s"),
    ]
    keys = [*map(float, range(50)), "text", (1, 2.5), (1, "x")]
    pairs = [(key, "a key") for key in keys] * 3 + [(kind(), number) for _ in range(3) for number, kind in enumerate(kinds)]
    random.Random(1).shuffle(pairs)
    found = list(shuffled(pairs, tmp_path, spill_every=7, in_memory=in_memory, combine=lambda key, values: ((key, one) for one in values)))
    assert [key for key, values in found if values[0] == "a key"] == keys
    assert sorted(values for _, values in found if values[0] != "a key") == [[number] * 3 for number in range(len(kinds))]
    assert [type(key) for key, _ in found][49:54] == [float, Decimal, np.datetime64, float, np.float64]
    assert len({stable_partition(kinds[2](), 97) for _ in range(5)}) == 1


def test_two_keys_without_an_order_are_named(tmp_path: Path):
    keys = [Parts(1), Parts(1, 2), Parts(2), Parts(2, 3)]
    for in_memory in (False, True):
        with pytest.raises(DataError, match=r"Parts\[.*\] and Parts\[.*\] have none"):
            list(shuffled([(key, 1) for key in keys], tmp_path, spill_every=1, in_memory=in_memory))
    assert [key for key, _ in shuffled([(key, 1) for key in keys[:2]], tmp_path)] == keys[:2]


# -- what is refused, where it is emitted


class Plain:
    def __repr__(self) -> str:
        return "Plain()"


def endless() -> list[Any]:
    held: list[Any] = []
    held.append(held)
    return held


WITHOUT_A_WAY: list[tuple[Callable[[], Any], str]] = [
    (Plain, "Plain cannot be sent from map to reduce: it has no =="), (threading.Lock, "type _thread.lock"), (endless, "contains itself"),
    (lambda: lambda: 1, "type function"), (lambda: (1, [print]), "type builtin_function_or_method"),
    (lambda: ValueError("x"), "type ValueError"), (lambda: iter([1]), "type list_iterator"), (lambda: defaultdict(lambda: 0), "type function"),
    (lambda: memoryview(b"x"), "type memoryview"), (lambda: namedtuple("Local", "a")(1), "class that reduce tasks cannot import"),
    (lambda: np.array([object()]), "array of object"), (lambda: np.zeros(1, [("a", "i4")])[0], "numpy"),
]  # fmt: skip
NO_KEYS: list[tuple[Callable[[], Any], str]] = [
    (lambda: Decimal("sNaN"), "has no hash"), (lambda: Day(1, float("nan")), "not equal to a copy of itself"), (lambda: [1], "has no hash"),
    (lambda: Point(1, float("nan")), "cannot be a key"), (lambda: HashedSet([1]), "is a set"), (lambda: ("a", HashedSet([1])), "is a set"),
    (lambda: 1j, "has no order"), (lambda: ("a", {}), "has no hash"), (Plain, "has no =="),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("key", "value", "why"), [
    *((lambda: "k", value, why) for value, why in WITHOUT_A_WAY), *((key, lambda: 1, why) for key, why in NO_KEYS),
], ids=lambda one: "" if callable(one) else one[:30])  # fmt: skip
def test_what_cannot_travel_or_be_a_key_is_refused_at_its_record(tmp_path: Path, key: Any, value: Any, why: str) -> None:
    (tmp_path / "in").write_text("first\nsecond\nthird\n")
    job = Job(map=lambda at, line: [(key(), value())] if line == "second" else [("k", 1)], reduce=lambda key, values: ())
    with pytest.raises(DataError) as found:
        run_map(job, LocalFiles(), Split(str(tmp_path / "in"), 0, 19), 2, tmp_path / "map", TaskProgress())
    assert "hint: " in found.value.__notes__[0]
    assert "record: 'second'" in found.value.__notes__[1]
    assert why in str(found.value)


def test_forged_map_output_makes_no_objects_that_a_map_cannot_emit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    made = ["touch", "made"]
    for unpack, parts in (
        (serialization._unpack_object, ("subprocess:Popen", False, (made,), None, None, None)), (serialization._unpack_object, ("subprocess:Popen", True, (), None, None, None)),
        (serialization._unpack_member, ("subprocess:Popen", False, made)),
    ):  # fmt: skip
        with pytest.raises(DataError, match="refers to the class Popen"):
            unpack(serialization._encode_items(parts))
    assert not (tmp_path / "made").exists()


# -- sorted runs become one


def run_of(groups: dict[Any, list[Any]]) -> sorted_run_format.SortedRunReader:
    out = io.BytesIO()
    kind = kind_of(groups)
    sorted_run_format.write_run(out, [(key, groups[key]) for key in ordered(groups, kind)], kind)
    return sorted_run_format.SortedRunReader(io.BytesIO(out.getvalue()))


ODD = [1, 1.0, True, 0, -0.0, 0.5, "a", "ä", "\ud800", b"a", None, 1 << 70, float("nan"), ()]


def nested(chance: random.Random, parts: list[Any], depth: int) -> Any:
    if not depth or chance.random() < 0.2:
        return chance.choice(parts)
    return tuple([nested(chance, parts, depth - 1) for _ in range(chance.choice([1, 2, 2, 3]))])


@pytest.mark.parametrize("keys", [["b", "a", "c"], [(2, "a"), (1, "b"), (1, "a")], [1, "a", None, 0.5, (1,)], []])
def test_sorted_rows_are_found_as_in_a_dictionary(keys: list[Any]) -> None:
    """`distinct keys` of benchmarks.flows takes a third longer with a dictionary of all rows, which it never asks for a key."""
    key_of = lambda row: row[0]  # noqa: E731
    rows = {key: (key, number) for number, key in enumerate(keys)}
    found, expected = SortedRowMap(in_order(list(rows.values()), key_of), key_of), {key: rows[key] for key in ordered(keys, kind_of(keys))}
    assert [list(found.items()), list(found.values())] == [list(expected.items()), list(expected.values())]
    assert all(found[key] is row and row in found.values() for key, row in rows.items())


@pytest.mark.slow
@pytest.mark.campaign(size=30)
@pytest.mark.parametrize("depth", [2, 6])
def test_keys_in_keys_have_one_order_and_arrive_as_they_are(depth: int, seeds: Seeds):
    nans = dict[type, Any]()
    for seed in seeds:
        chance = random.Random(seed)
        parts = chance.choice([ODD[:6], ODD[6:9], ODD[9:10], chance.sample(ODD, 3)])
        first = chance.choice([1, "ann", (2, "b")])
        keys = dict.fromkeys(with_shared_nans((first, nested(chance, parts, depth)), nans) for _ in range(chance.choice([1, 2, 20])))
        kind = kind_of(keys)
        assert repr(ordered(keys, kind)) == repr(ordered(keys, MIXED))
        assert list(partitions(stable_partition, keys, kind, 97)) == [stable_partition(key, 97) for key in keys]
        for value in (None, (1, (2,))):
            found = [(key, list(held)) for key, held in RunMerge([run_of({key: [pack(value)] for key in keys})])]
            assert repr(found) == repr([(key, [value]) for key in ordered(keys, MIXED)])


PARTS = [
    1,
    "a",
    None,
    2.5,
    True,
    (),
    ("a", 1),
    ((1, "a"), (2, "b")),
    (((1,),),),
    ((((1,),),),),
    b"x",
    2**70,
    "\ud800",
    [1],
    (1, [2]),
    (b"x",),
    ((2**70,),),
]


@pytest.mark.campaign(size=200)
def test_rows_are_read_as_they_were_written(seeds: Seeds) -> None:
    """`sessions ending in the best page` of benchmarks.flows takes a third longer if each tuple in a row is packed by itself."""
    for seed in seeds:
        chance = random.Random(seed)
        some = chance.sample(PARTS[: chance.choice([8, 10, len(PARTS)])], 3)
        rows, file = [tuple(chance.choices(some, k=chance.randrange(4))) for _ in range(chance.randrange(5))], io.BytesIO()
        write_rows(file, rows)
        file.seek(0)
        assert repr([row for block in read_rows(file, "file") for row in block]) == repr(rows)


HELD: dict[str, Any] = {
    "numbers": lambda chance: chance.randrange(50),
    "times": lambda chance: (chance.random(), "x" * chance.randrange(5)),
    "mixed": lambda chance: chance.choice([None, 3, 2.5, "a", b"b", (1, None), float("nan")]),
}


@pytest.mark.slow
@pytest.mark.campaign(size=10)
@pytest.mark.parametrize("in_order", [False, True])
@pytest.mark.parametrize("values", HELD)
def test_keys_of_any_number_of_values(monkeypatch: pytest.MonkeyPatch, values: str, in_order: bool, seeds: Seeds):
    monkeypatch.setattr(sorted_run_format, "BLOCK_BYTES", 64)
    monkeypatch.setattr(sorted_run_format, "LONG_BYTES", 128)
    monkeypatch.setattr(run_merge, "AHEAD_BYTES", 256)
    by = value_sort_key(packed=False)
    for seed in seeds:
        chance = random.Random(f"{values} {seed}")
        sessions = [("ann", ((1, 2.5, "a"),) * count) for count in range(1, 9)]
        kinds: list[Any] = [range(12), ["a", "b", "long" * 9], sessions] + ([[None, 1.5, "a", (1, 2)]] if chance.random() < 0.3 else [])
        keys = chance.choice(kinds)
        parts, expected = [], defaultdict[Any, list[Any]](list)
        for _ in range(chance.randrange(6)):
            groups = {key: [HELD[values](chance) for _ in range(chance.choice([1, 2, 100]))] for key in keys if chance.random() < 0.6}
            for key, held in groups.items():
                expected[key] += held
                if in_order:
                    sort_values_in_place(held, by)
            parts.append(groups)
        wanted = [(key, sorted(expected[key], key=by) if in_order else expected[key]) for key in ordered(expected, MIXED)]
        assert repr([(key, list(found)) for key, found in RunMerge([run_of(one) for one in parts], in_order=in_order)]) == repr(wanted)
        half = [(key, next(found)) for key, found in RunMerge([run_of(one) for one in parts], in_order=in_order)]  # nobody wants the others
        assert repr(half) == repr([(key, held[0]) for key, held in wanted])


@pytest.mark.slow
def test_the_values_of_a_key_pass_as_they_are_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(run_merge, "AHEAD_BYTES", 1)
    shuffled = FetchedRuns(tmp_path, gauge := TaskProgress())
    for task in range(3):
        output = MapOutputBuffer(Job(map=len, reduce=len, partition=lambda key, reduces: 0), 1, tmp_path / f"map{task}")
        output.groups["k"] = [f"{task}{number:06}" for number in range(50_000)]
        output.finish()
        shuffled.add_local(tmp_path / f"map{task}", 0)
    ((key, values),) = ((key, [gauge.read() for _ in values]) for key, values in shuffled.groups())
    assert (key, len(values)) == ("k", 150_000)
    assert values == sorted(values)
    for part in (0, 0.25, 0.5, 0.75):  # of them, and of what has been read by then, beside a few blocks
        assert 2 / 3 + part / 3 <= values[int(part * 150_000)] < 2 / 3 + part / 3 + 0.12


def test_a_map_without_output_gives_nothing_however_much_others_gave(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("bloompy_mr.jobs.fetched_runs.IN_MEMORY_BYTES", 1)
    shuffled = FetchedRuns(tmp_path)
    for task, held in enumerate([[], [1, 2], [], [3]]):
        output = MapOutputBuffer(Job(map=len, reduce=len), 1, tmp_path / f"map{task}")
        output.groups.update({"k": held} if held else {})
        output.finish()
        shuffled.add_local(tmp_path / f"map{task}", 0)
    assert [(key, list(found)) for key, found in shuffled.groups()] == [("k", [1, 2, 3])]


def test_more_runs_than_can_be_open_are_merged_in_passes(tmp_path: Path) -> None:
    def source(number: int) -> Any:
        out = io.BytesIO()
        sorted_run_format.write_run(out, [(key, [number]) for key in range(number % 7, 20)])
        return lambda: io.BytesIO(out.getvalue())

    few = run_merge.limit_fan_in([source(i) for i in range(150)], tmp_path)
    assert len(few) <= run_merge.MERGE_FAN_IN
    found = {key: sorted(numbers) for key, numbers in RunMerge([sorted_run_format.SortedRunReader(one()) for one in few])}
    assert found == {key: [i for i in range(150) if key >= i % 7] for key in range(20)}


def test_a_run_is_whole_or_an_error_wherever_it_is_cut_or_changed() -> None:
    out = io.BytesIO()
    sorted_run_format.write_run(out, [(f"word{i:04}", [i]) for i in range(100)])
    data = out.getvalue()
    assert len(list(sorted_run_format.SortedRunReader(io.BytesIO(data)))) == 100
    for at in range(len(data)):
        for bad in (data[:at], data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]):
            with pytest.raises(DataError):
                list(sorted_run_format.SortedRunReader(io.BytesIO(bad)))


# -- the port of map output


@pytest.fixture
def output(tmp_path: Path) -> Path:
    """The output of map 0 of job 1, for one reduce task."""
    path = map_output_path(tmp_path, 1, 0, 0)
    path.parent.mkdir()
    (tmp_path / "in").write_text("a rose is a rose\n" * 99)
    run_map(wordcount.make(), LocalFiles(), Split(str(tmp_path / "in"), 0, 99 * 17), 1, path, TaskProgress())
    return path


@pytest.fixture
def port(tmp_path: Path) -> Iterator[tuple[ShuffleServer, ShuffleFetcher]]:
    """A server of map output and who fetches it."""
    server, fetcher = ShuffleServer(tmp_path, b"secret"), ShuffleFetcher(b"secret", timeout_s=60)
    yield server, fetcher
    fetcher.close()
    server.close()


def flip(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 0x10
    path.write_bytes(data)


DAMAGES: dict[str, Callable[[Path], Any]] = {
    "flipped": flip, "cut off": lambda path: path.write_bytes(path.read_bytes()[:-8]), "empty": lambda path: path.write_bytes(b""),
    "gone": Path.unlink, "index flipped": lambda path: flip(index_path(path)), "index gone": lambda path: index_path(path).unlink(),
}  # fmt: skip


@pytest.mark.parametrize("damage", DAMAGES)
def test_damage_is_a_failure_to_fetch(output: Path, tmp_path: Path, port: Any, monkeypatch: pytest.MonkeyPatch, damage: str) -> None:
    server, fetcher = port
    FetchedRuns(tmp_path).add_local(output, 0)
    DAMAGES[damage](output)
    for in_memory in (1 << 20, 1):
        monkeypatch.setattr("bloompy_mr.jobs.fetched_runs.IN_MEMORY_BYTES", in_memory)
        with pytest.raises(FetchFailed):
            FetchedRuns(tmp_path).add_local(output, 0)
    with pytest.raises(FetchFailed):
        FetchedRuns(tmp_path).add(fetcher.fetch(server.address, 1, 0, 0, 0))


def test_runs_are_fetched_only_with_the_secret(output: Path, port: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    server, fetcher = port
    answer = server._answer

    def answer_and_lose_patience(*request: Any) -> None:
        """The limit also applies to the first request of a connection, so it must not be short before that has arrived."""
        patch.setattr("bloompy_mr.data.shuffle_transfer.IDLE_TIMEOUT_S", 0.01)
        answer(*request)

    with monkeypatch.context() as patch:
        patch.setattr(server, "_answer", answer_and_lose_patience)
        first = fetcher.fetch(server.address, 1, 0, 0, 0)
        assert fetcher._open[server.address].secure.recv(1) == b""
    assert fetcher.fetch(server.address, 1, 0, 0, 0) == first != b""  # by another connection: the tracker has closed the first one
    for missing in ((1, 0), (0, 7)):
        with pytest.raises(FetchFailed, match="has no output"):
            fetcher.fetch(server.address, 1, 0, *missing)
    with pytest.raises(FetchFailed, match="does not know the secret"):
        ShuffleFetcher(b"guess", timeout_s=60).fetch(server.address, 1, 0, 0, 0)
    server.close()
    with pytest.raises(FetchFailed, match="cannot be fetched"):
        ShuffleFetcher(b"secret", timeout_s=1).fetch(server.address, 1, 0, 0, 0)


def test_announced_runs_are_those_that_are_fetched(output: Path, port: Any) -> None:
    """Also if one is missing, if the order changes, and if the connection breaks."""
    server, fetcher = port
    there, missing = (server.address, 1, 0, 0, 0), (server.address, 1, 0, 0, 7)
    run = fetcher.fetch(*there)
    fetcher.announce([there, missing, there, missing, there])
    assert fetcher.fetch(*there) == run
    with pytest.raises(FetchFailed, match="has no output"):
        fetcher.fetch(*missing)
    assert [fetcher.fetch(*there) for _ in range(2)] == [run, run]
    fetcher._open[server.address].secure.connection.shutdown(socket.SHUT_RDWR)
    fetcher.announce([missing])
    assert fetcher.fetch(*there) == run


@pytest.mark.slow
def test_strangers_that_only_connect_keep_nobody_waiting(port: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_mr.data.shuffle_transfer.IDLE_TIMEOUT_S", 3600.0)  # it is not time that lets others in
    server, fetcher = port
    with ExitStack() as stack:
        for _ in range(300):
            stack.enter_context(socket.create_connection((server.host, server.port), timeout=60))
        with pytest.raises(FetchFailed, match="has no output"):  # an answer
            fetcher.fetch(server.address, 1, 2, 0, 0)


def test_a_server_ends_that_nobody_can_reach(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def unreachable(*arguments: object) -> None:
        raise OSError("its interface is gone, or there are too many open files")

    server = ShuffleServer(tmp_path, b"secret")
    monkeypatch.setattr(socket, "create_connection", unreachable)
    server.close()
    assert not server._port._thread.is_alive()

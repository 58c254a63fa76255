"""Each place that inspects a user's objects understands the objects that are new in Python 3.15."""

import asyncio
import dataclasses
import sys
from contextlib import closing
from datetime import date
from functools import Placeholder, partial
from importlib import import_module

import pytest

from bloompy.base.stable_repr import stable_repr
from bloompy.errors import DoubtfulTest
from bloompy.runtime.groups.program_version import value_checksum
from bloompy.sim import Simulation
from bloompy.sim.coroutines.stdlib.replacements import REPLACEMENTS
from bloompy_mr.data.serialization import pack
from bloompy_mr.errors import DataError
from tests.base.user_code.conftest import without_users_modules  # noqa: F401 - this is a fixture
from tests.language.new_python.new_objects import Idle, bench, cells, edition_with, longest_timeout_s, simulated  # noqa: F401 - `bench` is a fixture

pytestmark = pytest.mark.slow

HOLDERS = {
    "a frozendict": ("HELD = frozendict(key=STEPS)", "HELD['key']"),
    "a key of a frozendict": ("HELD = frozendict({Item: 0})", "next(iter(HELD)).steps"),
    "a method of a frozendict": ("get = frozendict(key=STEPS).get", "get('key')"),
    "a view of a frozendict": ("HELD = frozendict(key=STEPS).values()", "next(iter(HELD))"),
    "a subclass of frozendict": ("class Table(frozendict): pass\nHELD = Table(key=STEPS)", "HELD['key']"),
    "a large frozendict": ("HELD = frozendict({no: (str(no),) for no in range(2000)}, key=STEPS)", "HELD['key']"),
    "a sentinel as a key": ("KEY = sentinel('KEY')\nHELD = {KEY: STEPS}", "HELD[KEY]"),
    "unpacking in a comprehension": ("HELD = [[STEPS]]", "[*part for part in HELD][0]"),
}

VALUES = {
    "a sentinel": """
        UNSET = sentinel("UNSET")
        def scaled(factor=UNSET): return § if factor is UNSET else None
        def work(): return scaled(), UNSET
    """,
    "the repr of a sentinel": "UNSET = sentinel('UNSET', repr='<§>')\ndef work(): return str(UNSET)",
    "a sentinel under another name": "_UNSET = sentinel('unset §')\ndef work(): return _UNSET",
    "a sentinel in a class": "class Order:\n    UNSET = sentinel('Order.UNSET')\ndef work(): return Order.UNSET, §",
    "a sentinel in a closure": """
        def make():
            unset = sentinel("unset")
            return lambda: (unset, §)
        work = make()
    """,
    "two sentinels of one name": """
        FIRST = sentinel("UNSET")
        SECOND = (FIRST, sentinel("UNSET"))[§ - 1]
        def work(): return FIRST is SECOND
    """,
    "a sentinel of a library": """
        from dataclasses import KW_ONLY
        def work(): return KW_ONLY is dataclasses.KW_ONLY and §
    """,
    "a sentinel in a union": """
        UNSET = sentinel("UNSET")
        @dataclasses.dataclass
        class Order:
            amount: int | UNSET = UNSET
        def work(): return Order().amount is UNSET and §
    """,
    "the order of a frozendict": "TABLE = frozendict.fromkeys((§, 3 - §))\ndef work(): return list(TABLE)",
    "the attributes of a frozendict": "class Table(frozendict): pass\nTABLE = Table()\nTABLE.unit = §\ndef work(): return TABLE.unit",
    "a function in its own frozendict": "def work(): return len(TABLE) + §\nTABLE = frozendict(work=work)",
    "a lazy import": """
        lazy from math import floor as round1, ceil as round2
        lazy import xml.dom
        def work(): return round§(0.5), xml.dom.NOT_FOUND_ERR
    """,
    "a lazy import in an annotation": """
        lazy from fractions import Fraction as Amount1
        lazy from decimal import Decimal as Amount2
        class Order(msgspec.Struct):
            amount: Amount§
        def work(): return typing.get_type_hints(Order)["amount"]("1")
    """,
    "a closed TypedDict": """
        class Order(typing.TypedDict, extra_items=(int, float)[§ - 1]):
            name: typing.ReadOnly[str]
        def work(): return Order.__extra_items__("1")
    """,
}


@pytest.mark.parametrize(("check", "case"), cells(VALUES, HOLDERS))
def test_a_place_understands_an_object(check, case, bench):  # noqa: F811
    check(case, bench)


@pytest.mark.parametrize("form", [stable_repr, value_checksum])
@pytest.mark.parametrize(
    "hold",
    [
        lambda members: t"{members}",
        lambda members: frozendict.fromkeys(members),
        lambda members: (sentinel("UNSET"), members),
        lambda members: partial(max, Placeholder, members),
    ],
    ids=["template", "frozendict", "sentinel", "placeholder"],
)
def test_texts_and_checksums_depend_neither_on_addresses_nor_on_the_order_of_a_set(hold, form):
    first, second = hold(frozenset([0, 8])), hold(frozenset([8, 0]))
    assert form(first) == form(second)


def test_the_sentinel_of_a_module_that_workers_import_stays_itself(bench):  # noqa: F811
    module = bench.load("from typing import NoExtraItems\ndef mapper(*arguments): return NoExtraItems is typing.NoExtraItems")
    assert bench.run_job(module.mapper) is True


def test_a_shuffle_refuses_a_sentinel_and_names_the_remedy():
    with pytest.raises(DataError, match="(?s)sentinel.*enum"):
        pack((1, sentinel("UNSET")))


@pytest.mark.filterwarnings("error")
def test_generic_code_may_compare_a_collection_with_a_sentinel():
    assert Idle().note not in (sentinel("UNSET"), dataclasses.MISSING)


def test_the_search_for_faults_finds_a_timeout_in_a_frozendict(bench):  # noqa: F811
    assert longest_timeout_s("LIMITS[s.at_s]", "LIMITS = frozendict({0: 70})", bench) == 70


def test_an_edition_follows_a_frozendict(bench):  # noqa: F811
    source = "LIMITS = frozendict(slow=§)\ndef work(): return LIMITS['slow']"
    assert edition_with(source, 1, bench) == edition_with(source, 1, bench) != edition_with(source, 2, bench)


@pytest.mark.parametrize("first_use", ["before the simulation", "between two steps", "in the task"])
@pytest.mark.parametrize(
    ("statement", "call"),
    [
        ("lazy from time import monotonic", "monotonic()"),
        ("lazy import time", "time.monotonic()"),
        ("lazy from users_clock import now", "now()"),
        ("lazy import users_clock", "users_clock.now()"),
    ],
)
def test_a_lazily_imported_clock_is_simulated(statement, call, first_use, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(REPLACEMENTS, "_seen_modules", {name for name in sys.modules if not name.startswith("users_")})
    monkeypatch.setattr(REPLACEMENTS, "_module_count", 0)
    (tmp_path / "users_clock.py").write_text("from time import monotonic as now")
    (tmp_path / "users_helper.py").write_text(f"{statement}\ndef read(): return {call}")
    read = import_module("users_helper").read

    async def main(node):
        await asyncio.sleep(2)
        return read()

    if first_use == "before the simulation":
        read()
    with closing(Simulation()) as sim:
        node = sim.add(Idle, "a", main=main)
        sim.run(for_s=1)
        if first_use == "between two steps":
            read()
        sim.run(for_s=2)
        assert node.main.result() == 2
    assert read() > 2


def test_a_today_that_was_kept_is_doubtful_like_other_clocks():
    kept = date.today

    async def main(node):
        return kept()

    with pytest.raises(DoubtfulTest, match="reads the real clock"):
        simulated(main)

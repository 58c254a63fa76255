"""Python's `frozendict` works as ours does, and a lazily imported type as a plain one. `tests/values` also draws that frozendict."""

import json
import pickle
from dataclasses import dataclass
from datetime import datetime, time

import pytest

import bloompy
from bloompy import Bloom, Row, param, rule, table
from bloompy.base.stable_repr import stable_repr
from bloompy.runtime.groups.program_version import ProgramVersion
from bloompy.runtime.recording.values import dumps
from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.values.partition_hash import partition_of
from bloompy_mr.data.key_order import place
from bloompy_mr.data.serialization import pack, unpack
from tests.flows.harness import rows, saved
from tests.language.new_python.sent_scripts import result_in_worker
from tests.values.drawn_values import DrawnColumn, DrawnValue
from tests.values.places import Places

SCHEMA = table("value: frozendict").schema
PRICES = frozendict(a=1)


class Priced(Row):
    prices: frozendict[str, int] = PRICES


class Shop(Bloom):
    setting = param(None)
    price = table("name -> cents")
    priced = table(Priced)
    usual = table("prices")

    @rule
    def collect(self):
        self.priced <= [(frozendict((p.name, p.cents) for p in self.price),)]
        self.usual <= ((p.prices | frozendict(b=2),) for p in self.priced if p.prices == PRICES)


FORMS = {
    "itself": lambda value: value,
    "hash": hash,
    "test for Python's class": lambda value: isinstance(value, frozendict),
    "test for our class": lambda value: isinstance(value, bloompy.frozendict),
    "text": stable_repr,
    "message": lambda value: RowCodec("t", SCHEMA).encode([(value,)]),
    "stored key": lambda value: key_bytes("t", SCHEMA, value),
    "partition": lambda value: partition_of(value, 1009),
    "recording": dumps,
    "shuffle": pack,
    "order in a shuffle": place,
    "checksum of a param": lambda value: ProgramVersion.of(Shop(setting=value)),
}


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("items", [{}, {"b": "frozendict()", "a": (None, 0.5)}, dict.fromkeys(range(100), -1)])
def test_both_frozendicts_have_the_same_forms(form, items):
    ours = FORMS[form](bloompy.frozendict(inner=bloompy.frozendict(items)))
    pythons = FORMS[form](frozendict(inner=frozendict(items)))
    assert ours == pythons
    assert pythons == ours


def after_a_restart(value, folder):
    for is_first in (True, False):
        with bloompy.Node(Settings(), store=folder / "store.db") as node:
            if is_first:
                node.program.setting.insert((value,))
    return next(iter(node.program.setting)).value


class Settings(Bloom):
    setting = table("value: frozendict", durable=True)


WAYS = {
    "column": lambda value, folder: SCHEMA.check("t", (dict(value),))[0],
    "message": lambda value, folder: RowCodec("t", SCHEMA).decode(RowCodec("t", SCHEMA).encode([(value,)]), pytest.fail)[0][0],
    "store": after_a_restart,
    "shuffle": lambda value, folder: unpack(pack(value)),
    "pickle": lambda value, folder: pickle.loads(pickle.dumps(value)),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("kind", [frozendict, bloompy.frozendict])
def test_a_frozendict_comes_back_as_the_builtin_class(way, kind, tmp_path):
    """`json` accepts no other frozen mapping, so a rule that had worked would keep its node from restarting."""
    assert json.dumps(WAYS[way](kind(b=kind(c=1), a=2), tmp_path)) == '{"b": {"c": 1}, "a": 2}'


def test_rules_build_and_compare_frozendicts():
    shop = Shop()
    shop.price.insert(("a", 1))
    shop.tick()
    assert list(shop.priced) == [Priced()]
    assert list(shop.usual) == [(frozendict(a=1, b=2),)]


def test_the_builtin_type_freezes_a_dict_and_checks_its_items():
    assert Priced.schema.check("priced", ({"a": 1},)) in {(PRICES,)}
    with pytest.raises(bloompy.errors.RowError):
        Priced.schema.check("priced", (frozendict(a="one"),))


@pytest.mark.parametrize("columns", ["value", "value: tuple", "value: tuple[int, ...]"])
@pytest.mark.parametrize("count", [1, 100])
def test_a_column_that_declares_no_class_refuses_to_send_a_frozendict(columns, count):
    """msgspec itself would write it as a plain dict."""
    with pytest.raises(bloompy.errors.WireError):
        RowCodec("t", table(columns).schema).encode([((PRICES,),)] * count)


LAZY_MODULE = """
lazy import datetime
lazy from datetime import date
from dataclasses import dataclass
from bloompy import Row

type Day = date
"""
DAY = "__import__('datetime').date.max"
"""This expression leaves the lazy names of its module as they are."""


@pytest.mark.parametrize("day_type", ["date", "date | None", "datetime.date", "Day"])
@pytest.mark.parametrize(
    "holder",
    [
        "",
        "class Visit(Row):\n    day: {}",
        "class Visit(Row):\n    day: '{}'",
        "@dataclass(frozen=True)\nclass Visit:\n    day: {}",
        "@dataclass(frozen=True)\nclass Visit:\n    day: '{}'",
    ],
)
def test_a_lazily_imported_type_is_sent_and_stored(day_type, holder, tmp_path):
    value = DrawnValue(f"Visit({DAY})" if holder else DAY, fits=True)
    column = DrawnColumn(LAZY_MODULE + holder.format(day_type), "Visit" if holder else day_type, (value,))
    with column.loaded() as module:
        Places(column, module, tmp_path).channel()


@pytest.mark.slow
def test_a_job_carries_a_frozendict(tmp_path):
    script = """
        PARTS = frozendict(half=2)

        def work():
            return PARTS
    """
    assert result_in_worker(script, tmp_path) == "frozendict({'half': 2})"


@dataclass(frozen=True)
class Stamps:
    by_name: frozendict[str, datetime]
    by_time: frozendict[datetime, tuple[time, ...]]


def test_the_times_in_a_mapping_of_a_file_are_cut_off_and_not_rounded(tmp_path):
    text, last = "2024-12-31T23:59:59.9999999", datetime(2024, 12, 31, 23, 59, 59, 999999)
    path = saved(tmp_path / "a.jsonl", json.dumps({"value": {"by_name": {"end": text}, "by_time": {text: [text[11:]]}}}))
    assert [row[0] for row in rows(path, "value: Stamps", scope={"Stamps": Stamps})] == [
        Stamps(frozendict(end=last), frozendict({last: (last.time(),)}))
    ]

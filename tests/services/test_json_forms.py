"""Each type of a column comes back from JSON as it was, fits its schema, or is refused with a reason."""

import enum
import json
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Annotated, Any, Literal, NamedTuple
from uuid import UUID

import attrs
import msgspec
import pytest

from bloompy import Row, frozendict, key
from bloompy.runtime.gateway.idempotency_keys import call_of, fingerprint_of, key_of
from bloompy.runtime.gateway.json_forms import JsonForms, Mismatch, NoJsonForm


class Colour(enum.Enum):
    RED = "red"
    HALF = 0.5


class Mode(enum.Flag):
    READ = 1
    WRITE = 2


class Link(Row):
    src: str = key()
    cost: float = 1.0


class Point(NamedTuple):
    x: int
    y: int = 0


@dataclass(frozen=True)
class Get:
    name: str


@dataclass(frozen=True)
class GetOld(Get):
    version: int


@attrs.frozen
class Put:
    size: int = attrs.field(validator=attrs.validators.ge(0))


class Tree(msgspec.Struct, frozen=True):
    children: tuple[Tree, ...] = ()


@dataclass(frozen=True)
class Box[T]:
    content: T


CASES = [
    (None, None, "null"),
    (bool, True, "true"),
    (int, -(2**200), str(-(2**200))),
    (float, 0.1, "0.1"),
    (float, float("nan"), '"NaN"'),
    (float | None, float("-inf"), '"-Infinity"'),
    (float | int, 2**70, str(2**70)),
    (float | int, 2.5, "2.5"),
    (float | str, "NaN", '"NaN"'),
    (int | bool, True, "true"),
    (str, "é\n", '"é\\n"'),
    (bytes, b"\xff\x00", '"/wA="'),
    (date, date(2026, 3, 4), '"2026-03-04"'),
    (time, time(17, 30), '"17:30:00"'),
    (datetime | None, datetime(2026, 3, 4, 5, 6, 7, 8, UTC), '"2026-03-04T05:06:07.000008Z"'),
    (timedelta, timedelta(seconds=-90), '"-PT90S"'),
    (Decimal, Decimal("1.50"), '"1.50"'),
    (UUID, UUID(int=1), '"00000000-0000-0000-0000-000000000001"'),
    (Colour, Colour.RED, '"red"'),
    (Colour | None, Colour.HALF, "0.5"),
    (Mode, Mode.READ | Mode.WRITE, "3"),
    (Literal["a", 1, True], True, "true"),
    (Literal["a"] | int, "a", '"a"'),
    (Annotated[int | None, "note"], 1, "1"),
    (tuple[int, bytes], (1, b"a"), '[1,"YQ=="]'),
    (tuple[float, ...] | None, (float("inf"),), '["Infinity"]'),
    (frozenset[str], frozenset("ba"), '["a","b"]'),
    (frozendict[str, date], frozendict(a=date(2026, 3, 4)), '{"a":"2026-03-04"}'),
    (frozendict[int, str], frozendict({1: "a"}), '[[1,"a"]]'),
    (Link, Link("a", 2.0), '{"src":"a","cost":2.0}'),
    (Point | tuple[int, ...], Point(1, 2), '{"x":1,"y":2}'),
    (Point | tuple[int, ...], (1, 2), "[1,2]"),
    (Get, Get("a"), '{"name":"a"}'),
    (Get, GetOld("a", 1), '{"$class":"GetOld","name":"a","version":1}'),
    (Get | Put | None, Put(1), '{"$class":"Put","size":1}'),
    (Tree, Tree((Tree(),)), '{"children":[{"children":[]}]}'),
    (Box[bytes], Box(b"a"), '{"content":"YQ=="}'),
    (Any, (1, b"a", frozenset({float("inf")}), None), '[1,{"base64":"YQ=="},{"set":[{"float":"inf"}]},null]'),
    (tuple, (float("nan"),), '[{"float":"nan"}]'),
]


@pytest.mark.parametrize(("annotation", "value", "text"), CASES)
def test_a_value_comes_back(annotation, value, text):
    form = JsonForms().of(annotation)
    assert msgspec.json.encode(form.write(value)).decode() == text
    back = form.read(msgspec.json.decode(text), "x")
    assert type(back) is type(value)
    assert back == value or "nan" in repr(back) == repr(value)


@pytest.mark.slow
def test_each_value_fits_its_schema():
    jsonschema = pytest.importorskip("jsonschema")
    for annotation, _, text in CASES:
        forms = JsonForms()
        schema = forms.of(annotation).schema
        jsonschema.Draft202012Validator(schema | {"components": {"schemas": forms.components()}}).validate(json.loads(text))


def test_fields_with_defaults_may_be_missing():
    assert JsonForms().of(tuple[Link, Point, Tree]).read([{"src": "a"}, {"x": 1}, {}], "x") == (("a", 1.0), (1, 0), Tree())


@pytest.mark.parametrize(
    ("annotation", "given", "message"),
    [
        (int, 77.5, "x must be an integer"),
        (int, True, "x must be an integer"),
        (int, "77", "x must be an integer"),
        (float, "77", "x must be a number"),
        (float, 77**999, "x must be a number"),
        (bytes, "77!", "x must be a string in base64"),
        (date, "77", "x must be a date"),
        (Decimal, 77.1, "x must be a number in a string"),
        (Colour, "77", 'x must be one of "red", 0.5'),
        (Literal[1], True, "x must be one of 1"),
        (Mode, 77, "x must be an integer of flags"),
        (str | None, 77, "x must be a string or null"),
        (tuple[int, int], [77], "x must be an array of length 2"),
        (tuple[Point, ...], [{"x": "77"}], "x[0].x must be an integer"),
        (frozendict[str, int], {"77": "77"}, "a value of x must be an integer"),
        (frozenset[int], [number * (2**61 - 1) for number in range(5000)], "different hashes"),
        (Point, {"y": 77}, "x needs x"),
        (Point, {"x": 77, "z": 77}, "x has no 'z'; it takes x, y"),
        (Get | Put, {"size": 77}, '"$class" with one of Get, GetOld, Put'),
        (Put, {"size": -77}, "x is not a valid Put"),
        (Any, {"other": 77}, "x must be a scalar"),
    ],
    ids=lambda value: str(value)[:20] if not isinstance(value, int) else "int",
)
def test_an_error_names_the_place_but_not_the_value(annotation, given, message):
    with pytest.raises(Mismatch) as caught:
        JsonForms().of(annotation).read(given, "x")
    assert message in str(caught.value)
    assert "77" not in str(caught.value)


@pytest.mark.parametrize("annotation", [str | bytes, date | str, tuple[int, ...] | frozenset[int], Get | frozendict[str, int], Colour | str])
def test_a_type_whose_values_look_alike_has_no_form(annotation):
    with pytest.raises(NoJsonForm, match="could both be"):
        JsonForms().of(annotation)


def test_nan_is_not_written_as_a_string_that_means_something_else():
    with pytest.raises(NoJsonForm, match="NaN"):
        JsonForms().of(float | str).write(float("nan"))


def test_keys_keep_their_meaning_across_releases():
    fingerprint = fingerprint_of("add", {"name": "a", "amount": 1})
    assert call_of("order-17", fingerprint, 1000.0) == ("key/0effeb52848d0fe5a98139bd4706fc8b", 1, 400.0)
    made_at_999_s = "0000000f-3e58-7000-8000-000000000000"
    assert [call_of(made_at_999_s, fingerprint, now)[2] for now in (1000.0, 2000.0)] == [999.0, 1400.0]
    generated = "k6hjbGllbnQvMQLLQAwAAAAAAAA=.d9f44550f3db1a6f810ecd025478f15b"
    assert key_of(("client/1", 2, 3.5), fingerprint) == generated
    assert call_of(generated, fingerprint, 1000.0) == ("client/1", 2, 3.5)
    assert call_of(generated, fingerprint_of("add", {"name": "b"}), 1000.0)[0].startswith("key/")


def test_a_generated_key_says_nothing_about_private_arguments():
    first, second = (fingerprint_of("unlock", {"pin": pin}, {"pin"}) for pin in (1, 2))
    assert key_of(("client/1", 2, 3.5), first) == key_of(("client/1", 2, 3.5), second)
    assert call_of("chosen", first, 0.0) != call_of("chosen", second, 0.0)

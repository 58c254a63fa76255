"""The values of jobs and calls become the types that a subclass declares, or get an error."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date
from math import inf
from pathlib import Path
from typing import Any

import msgspec
import pytest

from bloompy import frozendict
from bloompy.errors import UsageError
from bloompy_mr import ExtensibleJobTracker
from bloompy_mr.errors import JobError
from bloompy_mr.jobs.jobfile import settings_of
from bloompy_mr.jobs.user_values import TypedValues, call_argument, call_result, encoded, plain_job_values, values_in
from tests.mr.extending.features import Account, Bill, Deadlines


def received(value: Any, declared: Any) -> TypedValues:
    return values_in(msgspec.json.encode({"values": plain_job_values({"x": value})}), {"x": declared})


@pytest.mark.parametrize(("value", "declared"), [
    (Bill(Account("red"), 3), Bill), (date(2030, 1, 2), date), (b"\xff", bytes), ("007", str), (None, None), (frozenset({1}), frozenset[int]),
    (frozendict({1: Account("red")}), frozendict[int, Account]), ((1, ("a",)), Any), ((1, ("a",)), tuple), (frozendict(a=(1,)), dict),
])  # fmt: skip
def test_a_value_arrives_equal(value: Any, declared: Any) -> None:
    assert received(value, declared) == ((("x", value),), ())
    assert call_argument("x", encoded(value), {"x": declared}) == (value, "")
    assert call_result("x", encoded(value), declared) == value


@pytest.mark.parametrize(("text", "declared", "value"), [
    ("60", float, 60.0), ("True", bool, True), ("1.0", tuple[int, ...], (1,)), ("1,2", tuple[int, ...], (1, 2)),
    ("a, b", frozenset[str], {"a", "b"}), ('{"team": "red"}', Account, Account("red")),
])  # fmt: skip
def test_the_text_of_a_command_line_gets_its_type(text: str, declared: Any, value: Any) -> None:
    assert received(text, declared).pairs == (("x", value),)


@pytest.mark.parametrize(("value", "declared", "fault"), [
    ("soon", float, "x='soon' does not fit float"), (1.5, int, "does not fit int"), ('{"team": "a", "numbr": 1}', Account, "no field 'numbr'"),
])  # fmt: skip
def test_a_value_that_does_not_fit_is_named(value: Any, declared: Any, fault: str) -> None:
    pairs, [message] = received(value, declared)
    assert not pairs
    assert fault in message


@pytest.mark.parametrize("values", [5, {1: 2}, {"x": print}, {"x": inf}, {"x": "\udc80"}])
def test_the_client_rejects_what_it_cannot_send(values: Any) -> None:
    with pytest.raises(JobError, match="value"):
        plain_job_values(values)


@dataclass
class Mutable:
    number: int


@pytest.mark.parametrize(("keywords", "message"), [
    ({"values": ["x"]}, "has values="), ({"values": {"x": 5}}, "not a type"), ({"values": {"x": Mutable}}, "not frozen"),
    ({"requests": {"x": Account | Bill}}, "cannot be sent"), ({"values": {"deadline_s": int}}, "two types"),
    ({"requests": {"x": None}, "queries": {"x": None}}, "as a request and as a query"), ({"open_to_users": ["x"]}, "no such call"),
])  # fmt: skip
def test_a_wrong_declaration_fails_with_its_class(keywords: dict[str, Any], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        type("Wrong", (Deadlines, ExtensibleJobTracker), {}, **keywords)


def test_the_stored_values_of_a_job_are_read() -> None:
    settings = (Path(__file__).parents[2] / "compat" / "job_settings" / "values-0.3.0.json").read_bytes()
    assert settings_of(settings).output == "/out"
    assert values_in(settings, {"account": Account, "deadline_s": float}).pairs == (("account", Account("red", 7)), ("deadline_s", 60.0))

"""The JSON that `--json` prints is valid for any value, and has the forms that other programs expect."""

import enum
import json
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from types import MappingProxyType
from uuid import UUID

import pytest

from bloompy.commands.output import write_json

NAN = float("nan")


class Color(enum.Enum):
    RED = "red"


@dataclass(frozen=True)
class Price:
    amount: Decimal
    share: float


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (date(2026, 3, 4), "2026-03-04"),
        (datetime(2026, 3, 4, 5, 6, tzinfo=UTC), "2026-03-04T05:06:00Z"),
        (time(5, 6), "05:06:00"),
        (timedelta(days=1), "P1D"),
        (Decimal("19.90"), "19.90"),
        (UUID(int=1), "00000000-0000-0000-0000-000000000001"),
        (b"\xff", "/w=="),
        (Color.RED, "red"),
        (Price(Decimal(1), NAN), {"amount": "1", "share": "NaN"}),
        ((NAN, float("inf"), float("-inf"), 2**70, None, True), ["NaN", "Infinity", "-Infinity", 2**70, None, True]),
        (frozenset({date(2026, 3, 5), date(2026, 3, 4)}), ["2026-03-04", "2026-03-05"]),
        (MappingProxyType({date(2026, 3, 4): 1, 2: 3, (1, 2): 4}), {"2026-03-04": 1, "2": 3, "[1, 2]": 4}),
        ({"\udcff", "a"}, ["\udcff", "a"]),
        ({range(3), 1}, ["range(0, 3)", 1]),
    ],
)
def test_values_that_json_lacks(capsys, value, expected):
    write_json({"rows": [value]})
    assert json.loads(capsys.readouterr().out) == {"rows": [expected]}

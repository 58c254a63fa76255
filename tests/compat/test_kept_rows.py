"""Today's flows read the `.rows` files that earlier releases wrote. If the format changes, keep a file of the new one:

    python tests/compat/test_kept_rows.py tests/compat/rows/COMMIT.rows tests/compat/rows/objects-VERSION.rows
"""

from __future__ import annotations

import sys
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from bloompy import interface, rule
from bloompy_mr import Flow, files

COLUMNS = "time: datetime, day: date, name: str | None, pieces: int, share: float, price: Decimal"
INSTANTS = [datetime(2024, 10, 27, hour, 30, tzinfo=UTC) for hour in (0, 1)]
"""Berlin's clocks show 02:30 at both of these."""
OTHER_VALUES = [(date(2024, 10, 27), "é", 2**70, 0.00001, Decimal("1.50")), (date.min, None, -1, 1e16, Decimal("-3"))]


class Copy(Flow, records=True):
    readings = files("readings.rows", COLUMNS)
    out = interface.output(COLUMNS)

    @rule
    def rules(self):
        self.out <= ((r.time, r.day, r.name, r.pieces, r.share, r.price) for r in self.readings)


@pytest.mark.parametrize("release", ["681e028", "b161923"])
def test_kept_rows_have_their_values_and_instants(release: str) -> None:
    flow = Copy(readings=Path(__file__).with_name("rows") / f"{release}.rows")
    flow.run()
    assert [tuple(row) for row in flow.out] == [(instant, *values) for instant, values in zip(INSTANTS, OTHER_VALUES, strict=True)]
    assert [row.time.tzname() for row in flow.out] == ["CEST", "CET"]


@dataclass(frozen=True, slots=True)
class Put:
    key: str
    value: int


class CopyCommands(Flow):
    commands = files("commands.rows", "command: Put ->")
    out = interface.output("command: Put ->")

    @rule
    def rules(self):
        self.out <= self.commands


@pytest.mark.parametrize("version", ["0.2.0", "0.3.0"])
def test_kept_rows_have_their_objects(version: str) -> None:
    flow = CopyCommands(commands=Path(__file__).with_name("rows") / f"objects-{version}.rows")
    flow.run()
    assert list(flow.out) == [(Put("x", 1),)]


if __name__ == "__main__":
    times = [instant.astimezone(ZoneInfo("Europe/Berlin")) for instant in INSTANTS]
    Copy(readings=[(time, *values) for time, values in zip(times, OTHER_VALUES, strict=True)], out=sys.argv[1]).run()
    CopyCommands(commands=[(Put("x", 1),)], out=sys.argv[2]).run()

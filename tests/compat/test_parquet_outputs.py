"""A Parquet output notes in its metadata how many places its decimals had."""

from pathlib import Path

import pytest

from tests.flows.harness import rows

pytest.importorskip("pyarrow")


def test_decimals_come_back_with_their_places():
    assert [str(price) for (price,) in rows(Path(__file__).with_name("outputs") / "prices.parquet", "price")] == ["10.50", "-0.01"]

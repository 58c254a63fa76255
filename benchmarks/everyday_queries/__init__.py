"""Ten questions about a food delivery service. `data.sql` makes the tables, and `rules.py` and `queries.sql` answer the questions."""

from __future__ import annotations

import re
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import duckdb

TABLES = ("orders", "customers", "restaurants", "refunds", "rates")
SQL: dict[str, str] = dict(re.findall(r"-- (\w+)\n([^;]+);", Path(__file__).with_name("queries.sql").read_text(encoding="utf-8")))
"""Each query has the name of its function in `rules.py`."""


def connect() -> duckdb.DuckDBPyConnection:
    """Open a DuckDB that has two threads and downloads nothing."""
    import duckdb

    connection = duckdb.connect(config={"threads": 2, "autoinstall_known_extensions": False})
    connection.execute("set enable_progress_bar = false")
    return connection

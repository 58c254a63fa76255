"""Runs one query in the current directory: `python -m benchmarks.tpch_queries rules|cluster|duckdb NUMBER`. It prints JSON."""

import json
import re
import sys
import tempfile
import time
from decimal import Decimal
from pathlib import Path
from typing import Any

from benchmarks.measure import peak_memory_bytes
from benchmarks.tpch_queries import IS_PARQUET, TABLES


def in_rules(number: int, on_cluster: bool) -> tuple[float, list[Any]]:
    """Return the CPU time of the imports, and the rows. The parts of bloompy that a flow loads on demand do not count as imports."""
    import pyarrow.csv
    import pyarrow.parquet  # noqa: F401 - imported here so that its time does not count

    from bloompy_mr import Flow, LocalCluster  # noqa: F401 - the same holds for `Flow`

    imports_s = time.process_time()
    from benchmarks.tpch_queries import rules

    flow = getattr(rules, f"query_{number}")()()
    if on_cluster:
        with tempfile.TemporaryDirectory() as work, LocalCluster() as cluster:
            report = flow.run(on=cluster.client, work=work)
    else:
        report = flow.run(workers=2)
    for remark in report.advice:
        print(remark, file=sys.stderr)
    return imports_s, list(flow.out)


def in_duckdb(number: int) -> tuple[float, list[Any]]:
    """Return the CPU time of the import, and the rows."""
    import duckdb

    imports_s = time.process_time()
    query = Path(__file__).with_name("queries.sql").read_text().split(";")[number - 1]
    duckdb.sql("set enable_progress_bar = false; set threads = 2")
    types = {"int": "bigint", "str": "varchar", "date": "date", "Money": "double"}
    for name, schema in TABLES.items():
        columns = {column: types[kind] for column, kind in re.findall(r"(\w+): (\w+)", schema)} | {"rest": "varchar"}
        source = f"'{name}.parquet'" if IS_PARQUET else f"read_csv('{name}.tbl', delim='|', header=false, auto_detect=false, {columns=})"
        if re.search(rf"\b{name}\b", query):
            duckdb.sql(f"create view {name} as from {source}")
    return imports_s, [row for row in duckdb.sql(query).fetchall() if row != (None,)]  # In rules, a sum of nothing gives no row.


def main(contestant: str, number: int) -> None:
    imports_s, rows = in_duckdb(number) if contestant == "duckdb" else in_rules(number, contestant == "cluster")
    plain_rows = [[float(value) if isinstance(value, int | float | Decimal) else str(value) for value in row] for row in rows]
    print(json.dumps([imports_s, peak_memory_bytes(), sorted(plain_rows)]))


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))

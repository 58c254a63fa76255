"""Runs one query in the current directory: `python -m benchmarks.everyday_queries rules|duckdb NAME ANSWER.parquet`.

It prints the CPU seconds of its imports.
"""

import re
import sys
import time

from benchmarks.everyday_queries import SQL, TABLES, connect


def in_rules(name: str, answer: str) -> float:
    """Write the answer, and return the CPU time of the imports. The parts of bloompy that load on demand do not count as imports."""
    import pyarrow.parquet  # noqa: F401 - imported here so that its time does not count

    from bloompy_mr import Flow  # noqa: F401 - the same holds for `Flow`

    imports_s = time.process_time()
    from benchmarks.everyday_queries import rules

    flow_class = getattr(rules, name)()
    flow_class(out=answer).run(workers=2)
    return imports_s


def in_duckdb(name: str, answer: str) -> float:
    """Write the answer, and return the CPU time of the import."""
    import duckdb  # noqa: F401 - imported here so that its time does not count

    imports_s = time.process_time()
    with connect() as connection:
        for table in TABLES:
            if re.search(rf"\b{table}\b", SQL[name]):
                connection.execute(f"create view {table} as from '{table}.parquet'")
        connection.sql(SQL[name]).write_parquet(answer)
    return imports_s


if __name__ == "__main__":
    print({"rules": in_rules, "duckdb": in_duckdb}[sys.argv[1]](*sys.argv[2:]))

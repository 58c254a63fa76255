"""Rules and SQL as contestants that take tuples and return tuples. Loading the input and fetching the result count."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from benchmarks.measure import Contestant, timed_result
from bloompy import Bloom

type Rows = Sequence[tuple[int, ...]]


def in_rules(make: Callable[[], Bloom], tables: Mapping[str, Rows], result: str) -> Contestant:
    """Return a contestant that fills the tables of a new program, runs one tick, and reads the collection `result`."""

    def evaluate(program: Bloom) -> Rows:
        for name, rows in tables.items():
            getattr(program, name).insert(*rows)
        program.tick()
        return list(getattr(program, result))

    return lambda: timed_result(evaluate, make())


def in_duckdb(tables: Mapping[str, tuple[str, Rows]], query: str) -> Contestant:
    """Return a contestant that runs a query on one thread. Rows travel as numpy columns, the fastest way that we found for integers.

    Args:
        tables: for each table, its column names with spaces between them, and its rows.
    """
    import duckdb
    import numpy as np

    def evaluate(database: duckdb.DuckDBPyConnection) -> Rows:
        for name, (columns, rows) in tables.items():
            array = np.array(rows, dtype=np.int32)
            database.register("source", {column: np.ascontiguousarray(array[:, i]) for i, column in enumerate(columns.split())})
            database.execute(f"CREATE TABLE {name} AS SELECT * FROM source")
            database.unregister("source")
        return list(zip(*(column.tolist() for column in database.execute(query).fetchnumpy().values()), strict=True))

    def contestant() -> tuple[float, Rows]:
        with duckdb.connect(config={"threads": 1}) as database:
            return timed_result(evaluate, database)

    return contestant

"""Single ticks over 100,000 rows: a get by key, a change under a recursive view, and grouping all rows.

The peers are SQLite and DuckDB, both in memory, and dictionaries that plain Python keeps up to date.
"""
# fmt: off

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Any

from benchmarks.figures import Comparison
from benchmarks.inputs import Generator, file_tree, measurements
from benchmarks.measure import WrongResult, command, compare, in_turns, require_packages, timed_result
from bloompy import Bloom, agg, interface, row, rule, scratch, table


class Store(Bloom):
    """A key-value store that answers gets."""

    put = interface.input("key -> value")
    get = interface.input("request -> key")
    answer = interface.output("request -> value")
    store = table("key -> value")

    @rule
    def serve(self):
        self.store <+- self.put
        self.answer <= (row(g, s) for g in self.get for s in self.store(g.key))


class Grouping(Bloom):
    """One rule with three aggregates."""

    source = interface.input("id -> group, value")
    groups = scratch("group -> total, rows, least")

    @rule
    def group(self):
        self.groups <= (row(s, total=agg.sum(s.value), rows=agg.count(), least=agg.min(s.value)) for s in self.source)


class Files(Bloom):
    """The path of a file is that of its directory and its name."""

    file = table("id -> parent, name")
    path = scratch("id -> path")

    @rule
    def paths(self):
        self.path <= ((f.id, f.name) for f in self.file(parent=None))
        self.path <= ((f.id, p.path + "/" + f.name) for p in self.path for f in self.file(parent=p.id))


class Tree:
    """The same tree in dictionaries, with its paths: what a programmer would keep by hand."""

    def __init__(self, rows: list[tuple[int, int | None, str]]) -> None:
        self.files: dict[int, tuple[int | None, str]] = {}
        self.children: dict[int | None, set[int]] = defaultdict(set)
        self.paths: dict[int, str] = {}
        for id, parent, name in rows:
            self.insert(id, parent, name)

    def insert(self, id: int, parent: int | None, name: str) -> None:
        self.files[id] = parent, name
        self.children[parent].add(id)
        self.paths[id] = name if parent is None else f"{self.paths[parent]}/{name}"

    def delete(self, id: int) -> None:
        parent, _ = self.files.pop(id)
        self.children[parent].remove(id)
        del self.paths[id]

    def rename(self, id: int, name: str) -> None:
        parent, _ = self.files[id]
        self.files[id] = parent, name
        todo = [id]
        while todo:
            at = todo.pop()
            parent, name = self.files[at]
            self.paths[at] = name if parent is None else f"{self.paths[parent]}/{name}"
            todo += self.children.get(at, ())


def mean_us(operation: Callable[..., object], calls: Sequence[tuple[Any, ...]]) -> float:
    """Call an operation with each tuple of arguments, and return the mean CPU time in microseconds."""
    cpu_s, _ = timed_result(lambda: [operation(*arguments) for arguments in calls])
    return cpu_s / len(calls) * 1e6


def gets(size: int, rounds: int) -> Comparison:
    """Compare gets of random keys, one in each tick."""
    rows = [(key, 3 * key) for key in range(size)]
    generator = Generator()
    keys = [(generator.draw(size),) for _ in range(size // 10)]
    program = Store()
    program.put.insert(*rows)
    program.tick()

    def by_rules(key: int) -> int:
        program.get.insert((0, key))
        program.tick()
        return program.answer[0].value

    def by_sql(key: int) -> int:
        return database.execute("SELECT value FROM store WHERE key = ?", (key,)).fetchone()[0]

    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE store(key INTEGER PRIMARY KEY, value INT)")
        database.executemany("INSERT INTO store VALUES (?, ?)", rows)
        if not all(by_rules(key) == by_sql(key) == 3 * key for (key,) in keys):
            raise WrongResult("a get has returned a wrong value")
        ours, theirs = in_turns([lambda: {"get": mean_us(by_rules, keys)}, lambda: {"get": mean_us(by_sql, keys)}], rounds)
    return Comparison("a tick that reads", "get by key", "SQLite", "µs of CPU", ours["get"], theirs["get"])


def changes(size: int, rounds: int) -> list[Comparison]:
    """Compare changes of a tree of files, one in each tick. The paths of all files must follow."""
    rows = file_tree(size)
    generator = Generator()
    new_files = [(size + number, generator.draw(size // 10), f"new{number}") for number in range(size // 50)]
    tree = Tree(rows)
    program = Files()
    program.file.insert(*rows)
    program.tick()

    def tick_after(stage: Callable[[Any], object], change: object) -> None:
        stage(change)
        program.tick()

    def change_both(stage: Callable[[Any], object], staged: list[Any], by_hand: Callable[..., None], calls: list[Any]) -> list[float]:
        costs_us = [mean_us(tick_after, [(stage, change) for change in staged]), mean_us(by_hand, calls)]
        if dict(program.path) != tree.paths:
            raise WrongResult(f"the paths are wrong after {program.step} ticks")
        return costs_us

    costs_us = defaultdict(list)
    ids = [id for id, _, _ in new_files]
    for turn in range(1 + rounds):  # The first round compiles the rules, and does not count.
        renamed = [(id, parent, f"{name}.{turn}") for id, parent, name in rows[10 : size // 10 : 20]]
        new_names = [(id, name) for id, _, name in renamed]
        costs_us["create a file"].append(change_both(program.file.insert, new_files, tree.insert, new_files))
        costs_us["delete a file"].append(change_both(program.file.delete, ids, tree.delete, [(id,) for id in ids]))
        costs_us["rename a directory"].append(change_both(program.file.upsert, renamed, tree.rename, new_names))
    return [
        Comparison("a tick that updates a view", work, "plain Python", "µs of CPU", *zip(*pairs[1:], strict=True))
        for work, pairs in costs_us.items()
    ]


def grouping(size: int, rounds: int) -> Comparison:
    """Compare three aggregates over groups of ten rows. Loading the rows and reading the result do not count."""
    import duckdb

    rows = measurements(size)

    def by_rules() -> tuple[float, list[Any]]:
        program = Grouping()
        program.source.insert(*rows)
        cpu_s, _ = timed_result(program.tick)
        return cpu_s, list(program.groups)

    def by_sql() -> tuple[float, list[Any]]:
        statement = "CREATE OR REPLACE TABLE target AS SELECT grp, sum(amount), count(*), min(amount) FROM source GROUP BY grp"
        cpu_s, _ = timed_result(database.execute, statement)
        return cpu_s, database.execute("FROM target").fetchall()

    with duckdb.connect(config={"threads": 1}) as database:
        _, groups, amounts = map(list, zip(*rows, strict=True))
        database.execute("CREATE TABLE source AS SELECT unnest(?) AS grp, unnest(?) AS amount", [groups, amounts])
        seconds = compare({"bloompy": by_rules, "DuckDB": by_sql}, rounds, len(set(groups)))
    return Comparison("a tick that groups", f"{size:,} rows", "DuckDB", "s of CPU", seconds["bloompy"], seconds["DuckDB"])


def figures(small: bool = False) -> list[Comparison]:
    require_packages("duckdb")
    size, rounds = (2_000, 1) if small else (100_000, 5)
    return [gets(size, rounds), *changes(size, rounds), grouping(size, rounds)]


if __name__ == "__main__":
    command(__doc__, figures)

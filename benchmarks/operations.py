"""Counts the instructions of a NameNode's rules, for `instructions.py` and `tests/engine/test_worth.py`.

Each operation is a request in a tick. That tick also applies the changes of the request before it, as at a busy server.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from benchmarks.counting import Count
from benchmarks.measure import WrongResult
from bloompy.program import machine_of
from bloompy_fs.namenode import NameNode

PER_DIRECTORY = 50
WARM = 20
"""So often each is done before it is measured: rules are compiled when they are first needed."""


class Files:
    """A NameNode that is stepped by hand, with three DataNodes, and files of one chunk."""

    def __init__(self, files: int) -> None:
        self.namenode = NameNode("nn", reserve_bytes=0)
        self.now, self.number = 1_000.0, 0
        self.tick()
        for node in ("a", "b", "c"):
            self.namenode.heartbeat.insert(("nn", node, 1, 1, f"{node}:1", f"{node}:2", node, "", 10**9, 0, ()))
        self.tick()
        self.directories = [f"/d{i}" for i in range(max(1, files // PER_DIRECTORY))]
        for directory in self.directories:
            self.ask("mkdir", directory)
            for i in range(PER_DIRECTORY):
                self.write(f"{directory}/{i}")

    def tick(self) -> list[Any]:
        """The responses of one tick."""
        return self.namenode.tick(self.now).sent.get("response", [])

    def ask(self, op: str, path: str, *args: Any) -> Any:
        """The result of one operation, which must succeed."""
        self.number += 1
        self.namenode.request.insert(("nn", "client", "session", self.number, self.number, op, path, args))
        [(*_, code, result)] = self.tick()
        if code:
            raise WrongResult(f"{op} {path}: {code}")
        return result

    def write(self, path: str) -> None:
        """A file with a chunk."""
        self.ask("create", path, 3)
        chunk, chain = self.ask("addchunk", path, "a", ())
        self.ask("commit", path, chunk, 1_000, tuple(node for node, _ in chain))

    def counts(self) -> dict[str, Count]:
        """What the ticks of a `stat` and of a `mkdir` take."""
        self.ask("mkdir", "/counted")
        everything: dict[str, Callable[[int], Any]] = {
            "stat": lambda i: self.ask("stat", "/counted"),
            "mkdir": lambda i: self.ask("mkdir", f"/counted/{i}"),
        }
        return {name: self.count(operation) for name, operation in everything.items()}

    def count(self, operation: Callable[[int], Any]) -> Count:
        """What the tick of one operation takes."""
        evaluator, count = machine_of(self.namenode).evaluator, Count()
        for i in range(3 * WARM):
            operation(i)
        tick = evaluator.tick
        evaluator.tick = count.of(tick)  # type: ignore[method-assign]
        operation(3 * WARM)
        evaluator.tick = tick  # type: ignore[method-assign]
        return count

"""Scripted servers that answer the roll call of the page, by a clock of the test's own."""

from __future__ import annotations

import json
from collections import Counter
from typing import Any

from bloompy.inspection.ui.cluster.activity_history import ServerHistory
from bloompy.inspection.ui.cluster.failure_detector import PollFailureDetector
from bloompy.inspection.ui.cluster.status_reply_decoding import read_who

START = 1_000_000.0


class Stage:
    """A roll, and the `servers` that answer it: by address, what they say beside the usual, with the figures of `each` half second."""

    def __init__(self, *named: str) -> None:
        self.roll, self.now = PollFailureDetector(named, lambda address: ""), START
        self.servers: dict[str, dict[str, Any]] = {}
        self.asked = Counter[str]()

    def start(self, address: str, kind: str = "Till", **said: Any) -> None:
        self.servers[address] = {"address": address, "kind": kind, "began": self.now, **said}

    def kill(self, address: str) -> None:
        del self.servers[address]
        self.roll.hung_up(address, self.now)

    def run(self, seconds: float) -> None:
        for _ in range(round(2 * seconds)):
            self.now += 0.5
            for address in self.roll.round(self.now):
                self.asked[address] += 1
                if address in self.servers:
                    self.answer(address)

    def answer(self, address: str, late_s: float = 0.0) -> None:
        said = self.servers[address]
        now = self.now - late_s - said.get("behind_s", 0)
        last = int(2 * now) - 1
        numbers = range(max(self.roll.contacts[address].after, last - 8) + 1, last + 1)
        halves = [[number, 1, said.get("frames", {}), 0, said.get("leader") == address] for number in numbers]
        figures = {"figures": [[number, *said["each"]] for number in numbers]} if "each" in said else {}
        wanders = not said.get("identity", "").startswith("store-")  # A server with a store keeps its port.
        answer = {"now": now, "halves": halves, "wanders": wanders, **figures, **said}
        self.roll.record_answer(address, read_who(json.dumps(answer).encode()), self.now)

    @property
    def members(self) -> dict[str, ServerHistory]:
        return {one.name: one for one in self.roll.history.members.values()}

    def downs(self) -> dict[str, Any]:
        return {name: [[time and time - START for time in down] for down in one.downs] for name, one in self.members.items() if one.downs}


def shop(*tills: str) -> Stage:
    """A boss that knows some tills, after five seconds."""
    stage = Stage("boss:1")
    stage.start("boss:1", "Boss", name="boss", leader="boss:1", knows=[[one, "Till", None] for one in tills])
    for one in tills:
        stage.start(one, identity=f"disk{one.rpartition(':')[2]}")
    stage.run(5)
    return stage

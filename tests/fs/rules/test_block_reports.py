"""Block reports bring every NameNode up to date under faults, and no tick of the DataNode grows with its chunks."""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any

import pytest

from bloompy.program.bloom import machine_of
from bloompy.sim.clock import CallQueue
from bloompy.sim.processor import Processor
from bloompy_fs import DataNode
from tests.campaigns.seeds import Seeds


class Reporter:
    """A DataNode, with NameNodes in plain Python.

    Attributes:
        registrations: the registration of each NameNode that answers.
        known: what a NameNode knows under a registration, as (length, state) by chunk.
        in_flight: the rows that have not arrived, each with its channel.
        report_counts: how many reports each NameNode was sent.
    """

    def __init__(self, chunks: int, report_rows: int) -> None:
        self.program = DataNode("dn", namenodes=(("a", "b"),), node="dn", incarnation=1, report_rows=report_rows)
        self.processor = Processor(CallQueue(0), 1)
        self.processor.serve(machine_of(self.program))
        self.registrations = {"a": "a", "b": "b"}
        self.known: dict[str, dict[int, tuple[int, str]]] = {}
        self.in_flight: list[tuple[str, Any]] = []
        self.report_counts = Counter[str]()
        self._newest_reports = Counter[str]()
        self._incarnations = Counter[str]()
        self._now = 0.0
        self.program.local.insert(*((chunk, 1, "ok") for chunk in range(chunks)))
        self.tick()
        self.processor.largest_tick_rows = 0

    def tick(self, after_s: float = 0.0) -> None:
        self._now += after_s
        sent = self.program.tick(self._now).sent
        self.processor.charge()
        self.in_flight += [(channel, row) for channel in ("heartbeat", "report") for row in sent.get(channel, ())]
        self.report_counts.update(row[0] for row in sent.get("report", ()))

    def deliver(self, channel: str, row: Any) -> None:
        if channel.endswith("_ack"):
            getattr(self.program, channel).insert(row)
            return
        nn, _, incarnation, no, *rest = row
        if nn not in self.registrations or incarnation < self._incarnations[nn]:
            return
        self._incarnations[nn] = incarnation
        current = self._registration(nn)
        if channel == "heartbeat":
            self.in_flight.append(("heartbeat_ack", ("dn", nn, "dn", incarnation, no, current, "cluster", ())))
            return
        chunk, _, registration, length, state = rest
        if registration == current and no >= self._newest_reports[current]:
            self._newest_reports[current] = no
            self.known.setdefault(current, {})[chunk] = length, state
            self.in_flight.append(("report_ack", ("dn", nn, "dn", chunk, no, current, length, state)))

    def _registration(self, nn: str) -> str:
        return f"{self.registrations[nn]}.{self._incarnations[nn]}"

    def settle(self, after_s: float = 3.0) -> None:
        """Let a heartbeat pass, and deliver all messages until the DataNode is idle."""
        self.tick(after_s)
        while self.in_flight or machine_of(self.program).pending():
            while self.in_flight:
                self.deliver(*self.in_flight.pop(0))
            self.tick()

    def check(self) -> None:
        on_disk = {x.chunk: (x.length, x.state) for x in self.program.local}
        for nn in self.registrations:
            known = self.known.get(self._registration(nn), {})
            assert {chunk: replica for chunk, replica in known.items() if replica != (0, "gone")} == on_disk
        assert not [*self.program.said, *self.program.report_due, *self.program.gone]


def largest_tick_rows(chunks: int) -> int:
    """Return the largest tick through a start, a NameNode's restart, a new member, and the loss of a NameNode."""
    reporter = Reporter(chunks, report_rows=10)
    reporter.settle()
    reporter.registrations["a"] = "restarted"
    reporter.settle()
    reporter.registrations["c"] = "c"
    reporter.program.fellows.insert(("dn", "a", ("c",)))
    reporter.settle()
    del reporter.registrations["b"]
    for _ in range(chunks // 10 + 3):
        reporter.settle(25.0)
    reporter.check()
    assert reporter.report_counts == {"a": 2 * chunks, "b": chunks, "c": chunks}
    assert {a.nn for a in reporter.program.acked} == {"a", "c"}
    return reporter.processor.largest_tick_rows


@pytest.mark.slow
def test_no_tick_grows_with_the_chunks_and_each_is_reported_once() -> None:
    assert largest_tick_rows(600) <= 1.2 * largest_tick_rows(60)


def test_a_few_new_chunks_do_not_make_numpy_read_all_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """A tick whose rows are counted never uses numpy, so the test above cannot see this."""
    datanode = DataNode("dn", namenodes=(("a",),), report_rows=10)
    datanode.local.insert(*((chunk, 1, "ok") for chunk in range(2_000)))
    datanode.tick(0.0)
    monkeypatch.setattr("bloompy.engine.views.numpy_threshold.BackendChoice.fill", lambda *_: pytest.fail("numpy fills a view"))
    datanode.heartbeat_ack.insert(("dn", "a", "", 0, 1, "registration", "cluster", ()))
    datanode.tick(0.0)
    assert len(datanode.tick(0.0).sent["report"]) == 10


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_namenodes_end_up_knowing_what_is_on_the_disk(seeds: Seeds) -> None:
    for seed in seeds:
        random = Random(seed)
        reporter = Reporter(5, report_rows=random.choice((1, 2, 10)))
        for step in range(random.randrange(20, 150)):
            chunk = random.randrange(7)
            draw = random.random()
            if draw < 0.2:
                reporter.program.local.upsert((chunk, 1, random.choice(("ok", "ok", "corrupt"))))
            elif draw < 0.35:
                reporter.program.local.delete(chunk)
                reporter.program.vanished.insert((chunk,))
            elif draw < 0.38:
                reporter.registrations[random.choice("ab")] = str(step)
            for _ in range(random.randrange(6)):
                if reporter.in_flight:
                    message = reporter.in_flight.pop(random.randrange(len(reporter.in_flight)))
                    for _ in range(random.choice((0, 1, 1, 1, 1, 2))):
                        reporter.deliver(*message)
            reporter.tick(*random.choices((0.0, 3.0, 70.0), (40, 15, 1)))
        for _ in range(12):
            reporter.settle(9.0)
        reporter.check()

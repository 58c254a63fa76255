"""A node saves an incident by itself: when, where, and how many."""

from __future__ import annotations

import errno
import os
import signal
import tempfile
import time
from pathlib import Path

import pytest

from bloompy import Bloom, Node, interface, invariant, rule, table
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import BloomError
from bloompy.inspection.incidents import Incident
from bloompy.inspection.ui.incident.view import IncidentView
from bloompy.runtime.observing import incident_triggers
from bloompy.runtime.recording.incident_autosave import FILES, KEPT_S, save_incident, saved_incidents, trim
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.stores import MemoryStore
from tests.inspection.incidents.shops import Trader, trader


def kinds(directory: Path) -> list[str]:
    return [path.stem.partition("-")[2] for path in saved_incidents(directory)]


def poison(node: Node, times: int) -> None:
    for pieces in range(times):
        node.program.want.insert((node.address, "poison", pieces), (node.address, f"after {pieces}", 1))
        wait_for(lambda pieces=pieces: (f"after {pieces}",) in node.program.got, "the next order")


@pytest.mark.slow
def test_another_process_saves_once_for_many_violations(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    monkeypatch.setattr(incident_triggers, "AFTER_S", 0.0)
    monkeypatch.setattr(incident_triggers, "save_incident", lambda *arguments: pytest.fail("the node itself wrote the file"))
    with trader(tmp_path, "shop") as shop:
        poison(shop, 5)
        wait_for(lambda: "saved an incident" in caplog.text, "the file")
    [path] = saved_incidents(tmp_path / "shop-db.recording")
    assert f"because the invariant Trader.no_poison was violated. Open it: bloompy ui {path}" in caplog.text
    assert Incident.read(path).windows[0].failures


@pytest.mark.slow
@pytest.mark.parametrize("trouble", ["no process", "killed", "no processor time"])
def test_a_starved_machine_only_delays_the_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trouble: str) -> None:
    start, savers = incident_triggers.start_interpreter, []

    def troubled(*arguments, **options):
        savers.append(None)
        if len(savers) == 1 and trouble == "no process":
            raise OSError(errno.EAGAIN, "Resource temporarily unavailable")
        savers[-1] = start(*arguments, **options)
        if len(savers) == 1:
            savers[0].send_signal(signal.SIGKILL if trouble == "killed" else signal.SIGSTOP)
        return savers[-1]

    monkeypatch.setattr(incident_triggers, "start_interpreter", troubled)
    monkeypatch.setattr(incident_triggers, "AFTER_S", 0.0)
    monkeypatch.setattr(incident_triggers, "RETRY_S", 0.0)
    ahead_s = [0.0]
    with Node(Trader(clock=lambda: time.time() + ahead_s[0]), "127.0.0.1:0", recording=tmp_path, store=MemoryStore()) as shop:
        poison(shop, 1)
        if trouble == "no processor time":
            wait_for(lambda: shop._observers.alarms._savers, "the process")
            ahead_s[0], looked = 100.0, shop._observers.alarms._timers["invariant"]
            wait_for(lambda: shop._observers.alarms._timers["invariant"] is not looked, "the node to look at it again")
            savers[0].send_signal(signal.SIGCONT)
        wait_for(lambda: saved_incidents(tmp_path), "the file")
    assert len(savers) == (1 if trouble == "no processor time" else 2)
    [path] = saved_incidents(tmp_path)
    assert Incident.read(path).windows[0].failures
    assert path.stat().st_mode & 0o777 == 0o600


def test_old_files_and_unfinished_ones_go(tmp_path: Path) -> None:
    ages_s = {
        "20010101T000000Z-leader.run": KEPT_S + 60,
        "20010102T000000Z-leader.run": KEPT_S - 60,
        ".20010103T000000Z-leader.run-abandoned": 3_600,
        ".20010104T000000Z-leader.run-inwork": 0,
        "mine.run": 2 * KEPT_S,
    }
    for name, age_s in ages_s.items():
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (0, time.time() - age_s))
    trim(tmp_path)
    assert set(os.listdir(tmp_path)) == {"20010102T000000Z-leader.run", ".20010104T000000Z-leader.run-inwork", "mine.run"}


def test_a_node_that_stops_first_saves_then_and_not_again_in_its_next_life(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incident_triggers, "AFTER_S", 600.0)
    written = []
    for _ in range(2):
        with trader(tmp_path, "shop", on_invariant="log") as shop:
            shop.program.booked.upsert(("poison", 1))
            wait_for(lambda shop=shop: shop.program.step and len(shop.program.booked), "the tick")
        written += [path.stat().st_ino for path in saved_incidents(tmp_path / "shop-db.recording")]
    assert written == written[:1] * 2


@pytest.mark.parametrize(("last", "election_s", "saves"), [("b:1", 0.0, False), ("a:1", 0.0, True), ("a:1", 600.0, False)])
def test_two_changes_of_the_leader_are_saved(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, last: str, election_s: float, saves: bool) -> None:
    monkeypatch.setattr(incident_triggers, "ELECTION_S", election_s)
    monkeypatch.setattr(incident_triggers, "AFTER_S", 600.0)
    seen, follows = [], incident_triggers.IncidentTriggers.follows
    monkeypatch.setattr(incident_triggers.IncidentTriggers, "follows", lambda self, leader: (follows(self, leader), seen.append(leader)))
    with trader(tmp_path, "shop") as shop:
        for leader in ("a:1", "b:1", "", last):
            shop.program.boss.upsert((leader,))
            wait_for(lambda leader=leader: seen[-1:] == [leader], "the node to notice")
    assert kinds(tmp_path / "shop-db.recording") == ["leader"] * saves


class Doomed(Bloom):
    go = interface.input("n: int")
    count = table("n: int", durable=True)

    @rule
    def rules(self):
        self.count <+ self.go
        self.count <+ ((one.n + 1,) for one in self.count)

    @invariant
    def small(self):
        (one for one in self.count if one.n > 20)  # further than a node looks ahead


def test_a_node_that_an_error_ends_saves_it(tmp_path: Path) -> None:
    with pytest.raises(BloomError), Node(Doomed(), store=tmp_path / "a.db", name="doomed") as node:  # noqa: PT012
        node.program.go.insert((3,))
        wait_for(lambda: "running" not in repr(node), "its end")
    assert kinds(tmp_path / "a-db.recording") == ["error"]
    told = IncidentView(Incident.read(saved_incidents(tmp_path / "a-db.recording")[0])).saved()["run/story"]
    assert "ended by an error" in told["headline"]["failure"]
    assert ["Doomed.small" in one["error"] for one in told["moments"] if one["kind"] == "failure"] == [True]


def test_a_node_without_a_directory_leaves_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(incident_triggers, "AFTER_S", 0.0)
    with Node(Trader(), "127.0.0.1:0", store=MemoryStore()) as shop:
        poison(shop, 1)
        assert shop._observers.alarms is None
    assert os.listdir(tmp_path) == []


@pytest.mark.parametrize(("most_bytes", "left"), [(10**6, FILES), (3_500, 4), (1, 1)])
def test_the_oldest_files_go(tmp_path: Path, most_bytes: int, left: int) -> None:
    for name in [*(f"200101{day:02}T000000Z-leader.run" for day in range(1, 13)), "mine.run"]:
        (tmp_path / name).write_bytes(bytes(1_000))
    new = save_incident(RecordingReader(tmp_path), "error", "", 0.0, most_bytes)
    assert [path.name[6:8] for path in saved_incidents(tmp_path)[:-1]] == [f"{day:02}" for day in range(14 - left, 13)]
    assert (saved_incidents(tmp_path)[-1], (tmp_path / "mine.run").exists()) == (new, True)

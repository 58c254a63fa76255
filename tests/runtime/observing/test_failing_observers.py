"""Whatever the parts that only watch a node run out of, the node does all its work, exactly once."""
# mypy: disable-error-code="operator"

from __future__ import annotations

import asyncio
import errno
import logging
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from types import FrameType
from typing import Any
from urllib.error import URLError
from urllib.request import urlopen

import pytest

import bloompy
from bloompy import Bloom, Node, channel, invariant, rule, table
from bloompy.base.limits import Limits
from bloompy.commands.serving.log_setup import ServerLog
from bloompy.inspection.monitoring import Monitor
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.explainer.observer_protocol import ASK, MESSAGES
from bloompy.runtime.observing import incident_triggers, self_monitor
from bloompy.runtime.recording import recorder
from bloompy.runtime.transports.tcp import TcpTransport
from tests.campaigns.seeds import Seeds
from tests.runtime.explainer.sample_node import asking

PACKAGE = Path(bloompy.__file__).parent
OBSERVERS = ["incident_triggers", "event_log", "usage_history", "introspection", "event_detection", "tick_rates", "request_timing", "self_monitor"]
SPARED = {
    "runtime/recording/gc_pauses.py": "Python itself ignores the errors of a collector's callback.",
    "runtime/explainer/observer_protocol.py": "All frames pass through it, also those of the test's own client. A failure there loses the frame.",
}
WATCHERS = {
    str(path)
    for path in [*PACKAGE.glob("runtime/recording/*.py"), *PACKAGE.glob("runtime/explainer/*.py"), *(PACKAGE / f"runtime/observing/{name}.py" for name in OBSERVERS)]
    if str(path.relative_to(PACKAGE)) not in SPARED
}
assert all(Path(file).exists() for file in WATCHERS)
CHANNELS = {"pay": "@till: str, client: str, no: int -> amount: int", "paid": "@client: str, no: int -> step: int"}
QUESTIONS = [("who", {"stories": "0"}), ("tables", {}), ("find", {"table": "booked", "text": "1"}), ("counts", {})]


class Till(Bloom):
    """A payment that ran twice is booked with two steps."""

    __leader__, __known__, __requests__ = "boss", {"": "boss"}, {"pay": "paid"}

    boss = table("-> address: str")
    booked = table("no: int, step: int", durable=True)
    pay = channel(CHANNELS["pay"])
    paid = channel(CHANNELS["paid"])

    @rule
    def book(self):
        self.booked <+ ((one.no, self.step) for one in self.pay)
        self.paid <~ ((one.client, one.no, self.step) for one in self.pay)

    @invariant
    def positive(self):
        (one for one in self.pay if one.amount < 0)


class Saboteur:
    """Fails each call that a watcher makes in this thread, once: of the operating system, of Python, and of other watchers."""

    def __init__(self) -> None:
        self.failed: set[tuple[str, int, str]] = set()  # file, line, and the function that it calls

    def arm(self) -> None:
        """Python removes the hook when it raises."""
        sys.setprofile(self._called)

    def _called(self, frame: FrameType, event: str, function: Any) -> None:
        if event == "call" and frame.f_back is not None:
            caller, name = frame.f_back, frame.f_code.co_qualname
        elif event == "c_call":
            caller, name = frame, function.__qualname__
        else:
            return
        place = caller.f_code.co_filename, caller.f_lineno, name
        if place[0] not in WATCHERS or place in self.failed or "GcPauseMonitor." in name or "_collected" in caller.f_code.co_name:
            return
        self.failed.add(place)
        if name == "Thread.start":
            raise RuntimeError("can't start new thread")
        if name in ("open", "write", "Popen.__init__", "Path.mkdir"):
            raise OSError(errno.ENOSPC if name == "write" else errno.EMFILE, "it has run out")
        raise MemoryError


async def sabotaged_life(directory: Path, saboteur: Saboteur) -> None:
    """Pay, ask and cause alarms, until the saboteur has found nothing new for a while."""
    numbers, steps, quiet = count(), {}, 0
    node = Node(Till(), "127.0.0.1:0", store=directory / "till.db", limits=Limits(recorded_bytes=100_000, recorded_share=1.0))
    async with node, ProtocolPeer(CHANNELS | MESSAGES, TcpTransport("127.0.0.1:0")) as peer:
        try:
            while quiet < 40:
                before, number = len(saboteur.failed), next(numbers)
                saboteur.arm()
                node.program.boss.upsert((f"boss:{number % 2}",))
                peer.send(ASK, (node.address, peer.address, number, *[(name, (*given.items(),)) for name, given in QUESTIONS][number % 4]))
                await asyncio.sleep(0)  # a question needs a frame of its own
                if number % 10 == 0:
                    peer.send("pay", (node.address, peer.address, -number - 1, -1))
                steps[number] = (await peer.call("pay", (node.address, peer.address, number, 1), reply="paid", timeout_s=30)).step
                await asyncio.sleep(0.002)
                quiet = quiet + 1 if len(saboteur.failed) == before else 0
        finally:
            sys.setprofile(None)
        await peer.call("pay", (node.address, peer.address, 10**6, 1), reply="paid", timeout_s=30)
        assert sorted(tuple(one) for one in node.program.booked if one.no < 10**6) == sorted(steps.items())
        assert all(one.row[3] < 0 for one in node.program.dead_letter)
        assert node.state == "running"


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_each_call_of_a_watcher_may_fail(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, seeds: Seeds) -> None:
    caplog.set_level(logging.CRITICAL + 1)
    for module, names in ((recorder, ("FLUSH_S", "TRIM_S", "RETRY_S")), (incident_triggers, ("AFTER_S", "TRIM_S", "RETRY_S")), (self_monitor, ("BEAT_S",))):
        for name in names:
            monkeypatch.setattr(module, name, 0.004)
    monkeypatch.setattr(incident_triggers, "start_interpreter", lambda *arguments, stdout: subprocess.Popen(["true"], stdout=stdout))  # starts sooner
    for lives in seeds.cases([1, 20]):
        saboteur = Saboteur()
        for life in range(lives):  # a timer that could not be set stays unset, so only a new node gets beyond it
            (directory := tmp_path / f"{life} of {lives}").mkdir()
            asyncio.run(sabotaged_life(directory, saboteur))
        assert {"recorder", "incident_triggers", "self_monitor", "introspection", "tick_rates"} <= {Path(file).stem for file, _, _ in saboteur.failed}
        assert lives == 1 or {"open", "write", "disk_status"} <= {name for _, _, name in saboteur.failed}


@contextmanager
def without(what: str) -> Iterator[None]:
    def no_thread(thread: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    def no_process(*arguments: Any, **options: Any) -> None:
        raise OSError(errno.EAGAIN, "Resource temporarily unavailable")

    with pytest.MonkeyPatch.context() as patch:
        if what == "threads":
            patch.setattr(threading.Thread, "start", no_thread)
        else:
            patch.setattr(os, "fork", no_process)
            patch.setattr(subprocess, "Popen", no_process)
        yield


@pytest.mark.slow
@pytest.mark.parametrize(("what", "told"), [("threads", "no thread left"), ("processes", "cannot start its explainer")])
def test_a_question_gets_the_reason_and_later_an_answer(tmp_path: Path, what: str, told: str) -> None:
    async def story() -> None:
        async with Node(Till(), "127.0.0.1:0", store=tmp_path / "till.db") as node, asking(node.address) as ask:
            with without(what):
                assert told in (await ask("window", {}))["error"]
                assert "error" not in await ask("tables", {})
            assert "parcel" in await ask("window", {})

    asyncio.run(story())


@pytest.mark.parametrize("what", ["threads", "processes"])
def test_a_node_starts_and_saves_its_incident_without(tmp_path: Path, what: str) -> None:
    class Local(Till):
        """No other process can import it, so a server would fork its explainer."""

    async def story() -> None:
        node = Node(Local(), "127.0.0.1:0", store=tmp_path / "till.db")
        node._begin_explainer(serves=True)
        async with node:
            node.program.pay.insert((node.address, node.address, 1, -1))
            while not len(node.program.dead_letter):
                await asyncio.sleep(0.01)

    with without(what):
        asyncio.run(story())
    assert len(list(tmp_path.glob("*.recording/*-invariant.run"))) == 1


@pytest.mark.slow
@pytest.mark.parametrize("path", ["metrics", "health", "api/nodes/all"])
def test_the_web_port_outlives_a_lack_of_threads(tmp_path: Path, path: str) -> None:
    with Node(Till(), "127.0.0.1:0", store=tmp_path / "till.db") as node, Monitor(node, "127.0.0.1:0") as monitor:
        with without("threads"), suppress(URLError, ConnectionError):
            urlopen(monitor.url + path, timeout=60).close()
        with urlopen(monitor.url + path, timeout=60) as response:
            assert response.status == 200
        assert node.state == "running"


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="only Linux has a device that is always full")
def test_a_log_on_a_full_disk_ends_no_server(monkeypatch: pytest.MonkeyPatch) -> None:
    with suppress(OSError), open("/dev/full", "w") as full, monkeypatch.context() as patch:  # closing it fails, too
        patch.setattr(sys, "stdout", full)
        patch.setattr(sys, "stderr", full)
        patch.setattr(logging.root, "handlers", [])
        went_on = False
        ServerLog().begin("it listens", "h:1")
        logging.getLogger("bloompy.node").error("nobody will read this")
        went_on = True
    assert went_on

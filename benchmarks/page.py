"""The page of 100 nodes, one of which holds 100,000 rows: until it is there, to draw it anew, and what it costs to be watched."""
# fmt: off

from __future__ import annotations

import asyncio
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing

from benchmarks.measure import Figure, WrongResult, command
from bloompy import Bloom, Node, channel, param, periodic, row, rule, table
from bloompy.ui.cluster.site import cluster_site
from bloompy.web.background_server import BackgroundServer
from bloompy.web.server import WebServer

_THERE = """() => new Promise((done) => { const look = () => (document.querySelectorAll(".river").length
  ? done() : requestAnimationFrame(look)); look(); })"""
_ANEW = "async () => { await view.load(true); redraw(); }"


class Worker(Bloom):
    """Says every second that it is there."""

    master = param("")
    beat = periodic(1.0)
    here = channel("@master: str, worker: str -> no: int")
    heard = channel("@worker: str, no: int")

    @rule
    def report(self):
        self.here <~ ((self.master, self.me, b.no) for b in self.beat if self.master)


class Master(Worker):
    """Hears them, and holds many rows, of which some change all the time."""

    __known__ = {"Worker": "worker"}

    worker = table("address: str -> no: int")
    held = table("chunk: int -> node: str, length: int, state: str")

    @rule
    def listen(self):
        self.worker <+- ((h.worker, h.no) for h in self.here)
        self.heard <~ ((h.worker, h.no) for h in self.here)
        self.held <+- (row(c, length=h.no) for h in self.here for c in self.held(h.no))


async def serve_master(rows: int) -> None:
    program = Master()
    program.held.insert(*((chunk, f"d{chunk % 97}", 64 << 20, "ok") for chunk in range(rows)))
    async with Node(program, listen="127.0.0.1:0") as node:
        print(node.address, flush=True)
        while await asyncio.to_thread(sys.stdin.readline):
            print(time.process_time(), flush=True)


async def serve_workers(count: int, master: str) -> None:
    async with asyncio.TaskGroup() as group:
        async def serve() -> None:
            async with Node(Worker(master=master), listen="127.0.0.1:0"):
                await asyncio.Event().wait()

        for _ in range(count):
            group.create_task(serve())


class _Process:
    def __init__(self, *arguments: object) -> None:
        line = [sys.executable, "-m", "benchmarks.page", *map(str, arguments)]
        self._recordings = tempfile.TemporaryDirectory()  # nodes that are killed leave theirs behind
        environment = os.environ | {"TMPDIR": self._recordings.name}
        self._process = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)

    def line(self) -> str:
        assert self._process.stdout is not None
        return self._process.stdout.readline().strip()

    def cpu_s(self) -> float:
        assert self._process.stdin is not None
        self._process.stdin.write("\n")
        self._process.stdin.flush()
        return float(self.line())

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        self._recordings.cleanup()


class _Page:
    """A page in a browser, and the CPU seconds that it took so far: of its own thread, and of this process, which serves it."""

    def __init__(self, url: str) -> None:
        from playwright.sync_api import sync_playwright

        self._playwright = sync_playwright().start()
        path = os.environ.get("BLOOMPY_CHROMIUM") or shutil.which("chromium") or shutil.which("google-chrome")
        self._browser = self._playwright.chromium.launch(executable_path=path, args=["--disable-gpu"])
        self.page = self._browser.new_page(viewport={"width": 1440, "height": 900})
        self.page.goto(url)
        self._session = self.page.context.new_cdp_session(self.page)
        self._session.send("Performance.enable")

    def cpu_s(self) -> float:
        metrics = {one["name"]: one["value"] for one in self._session.send("Performance.getMetrics")["metrics"]}
        return float(metrics["ThreadTime"]) + time.process_time()

    def close(self) -> None:
        self._browser.close()
        self._playwright.stop()


def _shares(for_s: float, *clocks: Callable[[], float]) -> list[float]:
    """Wait, and return the share of a core that each of some clocks of CPU time has counted meanwhile."""
    before = [clock() for clock in clocks]
    time.sleep(for_s)
    return [(clock() - earlier) / for_s for clock, earlier in zip(clocks, before, strict=True)]


def figures(small: bool = False) -> list[Figure]:
    nodes, rows, watched_s, times = (4, 1_000, 0.1, 1) if small else (100, 100_000, 15.0, 15)
    with ExitStack() as stack:
        master = stack.enter_context(closing(_Process("master", rows)))
        address = master.line()
        stack.enter_context(closing(_Process("workers", nodes - 1, address)))
        site = stack.enter_context(closing(cluster_site([address])))
        while len(site.cluster.overview(0)["nodes"]) < nodes:
            time.sleep(0.5)  # until all nodes have been found
        server = stack.enter_context(BackgroundServer(WebServer(site)))
        shown = stack.enter_context(closing(_Page(server.url)))
        page, first = shown.page, []
        for _ in range(times):
            before = time.process_time()  # the browser counts its own time anew for each document
            page.reload()
            page.evaluate(_THERE)
            first.append(shown.cpu_s() - before)
        gathering, watched = _shares(watched_s, time.process_time, master.cpu_s)
        page.get_by_role("button", name=re.compile(f", {address}$")).click()
        page.locator("button.act", has_text="held").click()
        page.locator("caption", has_text=f"of {rows:,} rows").wait_for()
        (selected,) = _shares(watched_s, master.cpu_s)
        page.evaluate("about.live = false")  # it asks no more by itself
        time.sleep(watched_s / 10)
        (meanwhile,) = _shares(watched_s / 3, shown.cpu_s)
        start, before = time.monotonic(), shown.cpu_s()
        for _ in range(times):
            page.evaluate(_ANEW)
        # The cost of the idle page is an estimate. On a busy machine, it can exceed all that was measured.
        anew = max(0.0, shown.cpu_s() - before - meanwhile * (time.monotonic() - start)) / times
        if page.locator(".river").count() < 2 or page.locator(".aside b").first.text_content() != str(nodes):
            raise WrongResult(f"the page does not show {nodes} servers that are up")
        page.goto("about:blank")
        site.close()
        time.sleep(0 if small else 11)  # until the node no longer notes what changes
        (alone,) = _shares(watched_s, master.cpu_s)
    return [
        Figure(f"first paint, {nodes} nodes, {rows:,} rows", statistics.median(first), "s of CPU", 1.0),
        Figure("drawn anew", 1000 * anew, "ms of CPU", 100.0),
        Figure("to gather from all nodes and serve the open page", 100 * gathering, "% of a core", 5.0),
        Figure("of the time of the node that knows all others, while the page is open", max(0.0, 100 * (watched - alone)), "%", 0.6),
        Figure("the same, while its tables are shown", max(0.0, 100 * (selected - alone)), "%", 2.0),
    ]


if __name__ == "__main__":
    if sys.argv[1:2] == ["master"]:
        asyncio.run(serve_master(int(sys.argv[2])))
    elif sys.argv[1:2] == ["workers"]:
        asyncio.run(serve_workers(int(sys.argv[2]), sys.argv[3]))
    else:
        command(__doc__, figures)

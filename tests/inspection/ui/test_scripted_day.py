"""A day of failures with real processes. Each headline and count of the page must agree with what the commands print.

With BLOOMPY_SCREENSHOTS=DIRECTORY, the tests leave a picture of each state there.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

import bloompy_fs
import bloompy_mr
from bloompy.commands.serving.launchers import ProcessServer, free_addresses, wait_for
from bloompy.runtime.recording.file_ring import files_of
from bloompy.runtime.transports.credentials import Secret, credentials_of
from tests.inspection.ui.browser import Browser, Page, chromium, expect, new_page
from tests.runtime.certificates.issuing import Certificates

pytestmark = pytest.mark.slow

SECRET = "the secret of the cluster"
PASSWORD = "the password of the page"
ATTACK = b"<script>localStorage.ran = 1</script>" + bytes(range(256)) * 5_000


class Day:
    """Starts servers as processes, and runs commands."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory = directory
        self.stack = stack
        self.credentials: Secret = SECRET
        self.client_options = ["--secret", SECRET]
        self.servers: dict[str, ProcessServer] = {}
        self._arguments: dict[str, list[str]] = {}

    def launch(self, name: str, *arguments: object) -> ProcessServer:
        """Start a command in the background. Without arguments, repeat the last one of this name."""
        self._arguments[name] = [*map(str, arguments)] or self._arguments[name]
        server = self.servers[name] = ProcessServer("bloompy", self._arguments[name], self.credentials, name, self.directory)
        self.stack.callback(server.stop)
        return server

    def start(self, name: str, *arguments: object) -> None:
        self.launch(name, *arguments, *(["--name", name] if arguments else [])).wait_until_listening()

    def output(self, name: str, pattern: str) -> re.Match[str]:
        """Wait until a background command has printed something."""
        server = self.servers[name]
        wait_for(lambda: server.check() or bool(re.search(pattern, server.log.read_text())), f"{pattern} from {name}")
        match = re.search(pattern, server.log.read_text())
        assert match is not None
        return match

    def crash_and_restart(self, name: str, store: Path) -> None:
        """Kill a server, once it has the recording from which its successor learns of that."""
        recording = store.with_name(store.name.replace(".", "-") + ".recording")
        wait_for(lambda: any(file.stat().st_size for file in files_of(recording)), f"the recording of {name}")
        self.servers[name].kill()
        stay_down()
        self.start(name)

    def run(self, *arguments: object) -> str:
        """Return the output of a command. Some report bad news by their exit status, so only a missing output is an error."""
        command = [sys.executable, "-m", "bloompy", *map(str, arguments), *self.client_options]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
        assert done.returncode == 0 or done.stdout, done.stderr
        return done.stdout

    def ask(self, *arguments: object) -> Any:
        return json.loads(self.run(*arguments, "--json"))


@pytest.fixture(scope="module")
def started() -> Iterator[Browser]:
    with chromium() as browser:
        yield browser


@pytest.fixture
def day(tmp_path: Path) -> Iterator[Day]:
    with ExitStack() as stack:
        yield Day(tmp_path, stack)


def stay_down() -> None:
    """Make an outage last for at least two moments of the page, which are half a second each, so that the slider can reach it."""
    time.sleep(1.0)


def screenshot(page: Page, name: str) -> None:
    if directory := os.environ.get("BLOOMPY_SCREENSHOTS"):
        page.screenshot(path=Path(directory, f"{name}.png"))


def figure(page: Page, label: str) -> Any:
    return page.locator(".aside div", has=page.get_by_text(label, exact=True)).locator("b")


_SHOWS_PAST_OUTAGE = """(name) => {
  // On a busy machine, stories of stalls and slow requests push others out of the short list.
  document.querySelector("[data-key=stories]")?.click();
  const story = (title) => [...document.querySelectorAll(".story b")].find((one) => one.textContent.match(`^${name}${title}$`));
  const wentDown = story("(, the leader,)? went down");
  if (!wentDown || !story(" is back")) return false;
  const isShown =
    wentDown.closest("li").ariaCurrent === "true" &&
    document.querySelector(".verdict").textContent.includes(`${name} is down for`) &&
    document.querySelector(".aside b").textContent.includes(" of ") &&
    document.querySelector(`.head.down[title^='${name},']`) &&
    document.querySelector(".rivers .cross");
  if (!isShown) wentDown.click();
  return Boolean(isShown);
}"""


def expect_past_outage(page: Page, name: str) -> None:
    """Check that the list, the headline, the count and the chart all know an outage that ended before the page opened.

    The time of the outage gets more exact as the servers answer. So we keep selecting its story until all agree in a single drawing.
    """
    page.wait_for_function(_SHOWS_PAST_OUTAGE, arg=name, polling=200)
    screenshot(page, f"outage-{name}")


def downloaded(page: Page, path: str) -> bytes:
    page.locator(f".row[data-key='file:{path}']").press("Enter")
    expect(page.locator(".who h2")).to_have_text(path)
    with page.expect_download() as download:
        page.get_by_role("button", name="Download").click()
    assert download.value.suggested_filename == path.rpartition("/")[2]
    return Path(download.value.path()).read_bytes()


def test_a_file_system_over_tls(day: Day, started: Browser, tmp_path: Path) -> None:
    tls = Certificates(tmp_path / "certificates").server()
    day.credentials = credentials_of(SECRET, tls)
    namenode, web = free_addresses(2)
    day.client_options += ["--tls", str(tls), "--namenode", namenode]
    (password := tmp_path / "password").write_text(PASSWORD)
    store = tmp_path / "names.db"
    day.start("namenode", "fs", "namenode", "--listen", namenode, "--store", store, "--web", web, "--web-secret-file", password)
    day.start("datanode", "fs", "datanode", "--namenode", namenode, "--data-dir", tmp_path / "chunks")
    url = f"https://{web}/"

    def expect_counts() -> None:
        (counted,), health = day.ask("fs", "count", "/"), day.ask("fs", "health")
        for label, number in (("files", counted["files"]), ("chunks", health["chunks"]), ("missing", health["lost"])):
            expect(figure(page, label)).to_have_text(str(number))

    with new_page(started, ignore_https_errors=True, http_credentials={"username": "me", "password": SECRET}) as page:
        assert page.request.get(url).status == page.request.post(f"{url}api/download?node={namenode}&path=/").status == 401

    with new_page(started, ignore_https_errors=True, http_credentials={"username": "me", "password": PASSWORD}) as page:
        headline = page.locator("h1")
        page.goto(f"{url}#files")
        expect(headline).to_have_text("There are no files yet")
        day.run("fs", "touch", "/empty.txt")
        expect(headline).to_have_text("There is 1 file, with no data yet")
        expect_counts()
        screenshot(page, "empty-file")

        with bloompy_fs.Client(namenode, SECRET, tls=tls, replication=1) as fs:
            wait_for(lambda: bool(fs.datanodes()), "the DataNode")
            for name in (*(f"/d{number}" for number in range(45)), "/z & #", "/z & #/inner"):
                fs.mkdir(name)
            fs.put(ATTACK, "/z & #/inner/page.html")
        expect(headline).to_have_text("All chunks have enough replicas")
        expect_counts()

        # Every directory can be reached, even an empty one, and the address remembers it.
        directories = page.locator("table", has_text="directories").locator("tbody tr[tabindex]")
        page.get_by_role("button", name="all directories").click()
        expect(directories).to_have_count(46)
        directories.last.click()
        expect(page.locator(".row")).to_contain_text(["↑ /d44"])
        page.go_back()
        directories.filter(has_text="/z & #").click()
        expect(directories).to_have_text([re.compile("^/z & #/inner")])
        page.reload()
        expect(directories).to_have_text([re.compile("^/z & #/inner")])

        assert downloaded(page, "/z & #/inner/page.html") == ATTACK
        screenshot(page, "directory")
        address = f"{url}api/download?node={namenode}&path=/empty.txt"
        response = page.request.post(address)
        assert (response.body(), response.headers["content-type"]) == (b"", "application/octet-stream")
        assert (response.headers["content-disposition"], response.headers["x-content-type-options"]) == ("attachment", "nosniff")
        assert page.request.get(address).status == 405
        assert page.request.post(address, headers={"Origin": "https://other.invalid"}).status == 403
        assert page.request.post(address.replace(f"node={namenode}", f"node={web}")).status == 400
        assert "/gone" in page.request.post(address.replace("/empty.txt", "/gone")).json()["error"]
        assert page.evaluate("localStorage.ran") is None

        day.servers["datanode"].kill()
        expect(headline).to_have_text("1 of 1 chunks is missing")
        expect_counts()
        screenshot(page, "missing-chunk")
        day.start("datanode")
        expect(headline).to_have_text("All chunks have enough replicas")
        expect_counts()

        page.goto("about:blank")
        day.crash_and_restart("namenode", store)
        page.goto(f"{url}#nodes")
        expect_past_outage(page, "namenode")


def test_files_of_all_partitions_are_counted_and_downloaded(day: Day, started: Browser) -> None:
    with bloompy_fs.LocalCluster(1, partitions=2, secret=SECRET) as cluster, cluster.client(replication=1) as fs, new_page(started) as page:
        paths = [f"/{name}/file.txt" for name in "abcd"]
        for path in paths:
            fs.mkdir(path.rpartition("/")[0])
            fs.put(path.encode(), path)
        day.launch("ui", "ui", "--no-browser", *(f"--connect={address}" for address in re.split("[;,]", cluster.namenode)))
        url, key = day.output("ui", r"(http://\S+/)#key=(\S+)\n").groups()
        assert page.request.post(f"{url}api/download").status == 401
        page.goto(f"{url}#key={key}")
        page.get_by_role("link", name="Files").click()
        expect(figure(page, "files")).to_have_text(str(len(paths)))
        assert [downloaded(page, path).decode() for path in paths] == paths


def parse(key: int, line: str) -> Iterator[tuple[str, int]]:
    yield json.loads(line), 1


def hang(key: int, line: str) -> Iterator[tuple[str, int]]:
    Path(line).touch()
    time.sleep(3_600)
    yield line, 1


def test_jobs_that_fail_or_are_killed(day: Day, started: Browser, tmp_path: Path) -> None:
    jobtracker, web = free_addresses(2)
    day.client_options += ["--jobtracker", jobtracker]
    store = tmp_path / "jobs.db"
    day.start("jobtracker", "mr", "jobtracker", "--listen", jobtracker, "--store", store, "--web", web, "--expiry-s", 20)
    day.start("tasktracker", "mr", "tasktracker", "--jobtracker", jobtracker, "--data-dir", tmp_path / "work", "--map-slots", 1)
    has_begun = tmp_path / "begun"
    (lines := tmp_path / "lines.txt").write_text(f"{has_begun}\n")

    def submit(name: str, function: Callable[..., Any]) -> int:
        with bloompy_mr.Client(jobtracker, secret=SECRET) as client:
            return int(client.submit(bloompy_mr.Job(map=function, name=name), str(lines), str(tmp_path / name), reduces=0))

    def expect_attempts(job: int) -> None:
        wait_for(lambda: all(attempt["state"] != "RUNNING" for attempt in day.ask("mr", "attempts", job)), "the end of all attempts")
        states = [attempt["state"].lower() for attempt in day.ask("mr", "attempts", job)]
        expect(page.locator("table", has_text="attempts").locator("tbody td:nth-child(6)")).to_have_text(states)
        status = day.ask("mr", "status", job)
        expect(figure(page, "tasks")).to_have_text(str(status["maps"] + status["reduces"]))

    with new_page(started, http_credentials={"username": "me", "password": SECRET}) as page:
        headline = page.locator("h1")
        page.goto(f"http://{web}/#jobs")
        expect(headline).to_have_text("There are no jobs yet")
        failed = submit("parse", parse)
        expect(headline).to_contain_text("parse on lines.txt failed after")
        error = day.ask("mr", "status", failed)["error"].partition("one error was:\n")[2]
        (exception,) = re.findall(r"^json.*JSONDecodeError: .*", error, re.MULTILINE)
        assert error.index(exception) > 500
        expect(page.locator(".said p strong")).to_have_text(exception)
        expect(page.locator(".said p")).to_contain_text(f"(line 1 of {lines})")
        expect(page.locator(".panel pre")).to_have_text(error)
        expect_attempts(failed)
        screenshot(page, "failed-job")

        killed = submit("hang", hang)
        wait_for(has_begun.exists, "the task")
        expect(headline).to_contain_text("hang on lines.txt: 0 of 1 task done")
        day.run("mr", "kill", killed)
        expect(headline).to_contain_text("hang on lines.txt was killed after")
        expect_attempts(killed)
        expect(page.locator("#panel")).to_contain_text("killed")
        screenshot(page, "killed-job")

        menu = [f"{job['jobid']} {job['name']}, {job['status'].lower()}" for job in reversed(day.ask("mr", "jobs"))]
        expect(page.locator("option")).to_have_text(menu)
        page.get_by_label("Job", exact=True).select_option(str(failed))
        expect(headline).to_contain_text("failed after")
        page.get_by_role("link", name="Nodes").click()
        page.get_by_role("link", name="Jobs").click()
        page.reload()
        expect(headline).to_contain_text("failed after")
        page.evaluate("history.go(-3)")
        expect(headline).to_contain_text("was killed after")
        page.goto(f"http://{web}/#jobs/job=7")
        expect(page.locator(".said p")).to_contain_text("There is no job 7")

        page.get_by_role("link", name="Nodes").click()
        expect(page.locator(".head[title^='tasktracker,']")).to_be_visible()
        day.servers["tasktracker"].kill()
        expect(page.locator(".verdict")).to_contain_text("tasktracker is down for")
        wait_for(lambda: day.ask("mr", "trackers") == [], "the JobTracker to notice")
        expect(figure(page, "servers")).to_have_text("1 of 2")
        day.start("tasktracker")
        expect(figure(page, "servers")).to_have_text("2")

        page.goto("about:blank")
        day.crash_and_restart("jobtracker", store)
        page.goto(f"http://{web}/#nodes")
        expect_past_outage(page, "jobtracker")


def test_a_local_store_whose_leader_was_killed(day: Day, started: Browser, tmp_path: Path) -> None:
    day.credentials = None  # The group makes up a secret, and keeps it in its directory.
    store = tmp_path / "store"
    day.client_options = ["--replicas", str(store)]
    day.launch("serve", "paxos", "serve", store, "--local", 3, "--web", "127.0.0.1:0")
    secret_file = day.output("serve", r'(?s)is the "secret" in (\S+), .*Ctrl-C')[1]
    replicas = {
        address: (int(pid), url) for address, pid, url in re.findall(r"(\S+)  process (\d+)  (\S+)", day.servers["serve"].log.read_text())
    }
    secret = json.loads(Path(secret_file).read_text())["secret"]
    day.run("paxos", "put", "x", 1)
    leaders: list[str] = []
    wait_for(lambda: leaders.append(day.ask("paxos", "status")["leader"]) or bool(leaders[-1]), "a leader")
    pid, url = replicas[leaders[-1]]

    with new_page(started, http_credentials={"username": "me", "password": secret}) as page:
        page.goto(url)
        expect(figure(page, "servers")).to_have_text("3")
        name = (page.locator(f".head[title$=' {leaders[-1]}']").get_attribute("title") or "").partition(",")[0]
    os.kill(pid, signal.SIGKILL)
    restart = shlex.split(day.output("serve", r"To restart it: bloompy (.*)\n")[1])
    stay_down()
    day.start(name, *restart)
    day.run("paxos", "put", "x", 2)

    day.launch("ui", "ui", "--connect", store, "--no-browser")
    address, key = day.output("ui", r"(http://\S+/)#key=(\S+)\n").groups()
    with new_page(started) as page:
        page.goto(address)
        expect(page.locator("h1")).to_have_text("This page opens only with its key.")
        screenshot(page, "no-key")
        page.goto(f"{address}#key={key}")
        expect(figure(page, "servers")).to_have_text(str(len(day.ask("paxos", "status")["replicas"])))
        expect_past_outage(page, name)
        assert page.request.get(f"{url}health").status in (200, 503)  # The restarted replica has its port again.


def test_a_secret_from_the_environment_locks_the_page_of_a_run(day: Day, started: Browser, tmp_path: Path) -> None:
    (tmp_path / "run.py").write_text("from bloompy.sim import Simulation\nsim = Simulation()\n")
    day.launch("ui", "ui", f"{tmp_path / 'run.py'}:sim", "--no-browser")
    address = day.output("ui", r"(http://\S+/)\S*\n")[1]
    with new_page(started) as page:
        page.goto(address)
        expect(page.locator("h1")).to_have_text("This page opens only with its key.")

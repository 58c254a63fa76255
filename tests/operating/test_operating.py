"""A cluster as `docs/operating` starts it: each server is watched, every metric is on the page, and what is missing is noticed."""

from __future__ import annotations

import re
import shutil
import subprocess
import tempfile
import textwrap
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from bloompy.commands.serving.launchers import wait_for
from bloompy_fs.blocking import Client
from tests.fs.http import asked
from tests.operating.servers import FILES, SECRET, Servers, composed, service_manager, unit

PAGE = FILES.with_suffix(".md")
METRICS_PAGE = FILES / "metrics.md"
MEMBERS = "namenode1:8001,namenode2:8001,namenode3:8001"


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    """Those of files: one DataNode, and one NameNode, which is its own majority."""
    with _started(["namenode1", "datanode1"], members="namenode1:8001") as found:
        yield found


@contextmanager
def _started(names: Sequence[str], members: str = MEMBERS) -> Iterator[Servers]:
    """Servers of some services, until the end."""
    directory = Path(tempfile.mkdtemp(prefix="bloompy-ops-"))  # short: the name of a socket has at most 107 characters
    found = Servers(directory)
    try:
        _start(found, *names, members=members)
        yield found
    finally:
        found.stop()
        shutil.rmtree(directory)


@pytest.fixture(scope="module")
def all_servers(servers: Servers) -> Servers:
    """And those of jobs, and a replica of a store."""
    _start_by_unit(servers)
    _start(servers, "jobtracker", "tasktracker")
    return servers


def _start(found: Servers, *names: str, members: str = MEMBERS) -> None:
    for name, (command, environment) in composed(names).items():
        given = {variable: value.replace(MEMBERS, members) for variable, value in environment.items()}
        found.start(name, [word.replace(MEMBERS, members) for word in command], **given | {"BLOOMPY_SECRET": SECRET})
    for server in found.running.values():
        server.until(healthy=True)


@pytest.mark.slow
def test_the_page_of_docker_opens_with_the_address_in_its_log(servers: Servers) -> None:
    command, _ = composed(["page"])["page"]
    others = Servers(servers.directory, dict(servers.places))
    page = others.start("page", command, BLOOMPY_SECRET=SECRET)
    try:
        wait_for(lambda: "#key=" in page.log.read_text(), "the address of the page")
        [key] = re.findall(r"#key=(\S+)", page.log.read_text())
        assert [asked(page.web, "GET", "/api/about", Authorization=f"Bearer {given}").status for given in (key, "")] == [200, 401]
    finally:
        others.stop()


@pytest.mark.skipif(shutil.which("openssl") is None, reason="the manual's commands need the program openssl")
def test_docker_gets_a_secret_in_a_private_file(tmp_path: Path) -> None:
    [command] = re.findall(r"^cd docs/operating\n(.*?)\ndocker ", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    assert textwrap.indent(command, "#   ") in (FILES / "compose.yaml").read_text()
    subprocess.run(["bash", "-ec", f"umask 022\n{command}"], cwd=tmp_path, check=True)
    assert (tmp_path / ".env").stat().st_mode & 0o777 == 0o600
    variables = dict(line.split("=") for line in (tmp_path / ".env").read_text().splitlines())
    assert list(variables) == ["BLOOMPY_SECRET"]
    assert len(variables["BLOOMPY_SECRET"]) == 64


def _start_by_unit(found: Servers) -> None:
    """The replica of the page, as systemd would start it."""
    credentials = found.directory / "credentials"
    credentials.mkdir()
    (credentials / "secret").write_text(SECRET)
    [lines] = re.findall(r"```ini\n(SERVER=paxos .*?)\n```", PAGE.read_text(), re.DOTALL)
    given = dict(line.split("=", 1) for line in lines.splitlines())
    given["BLOOMPY_MEMBERS"] = given["BLOOMPY_LISTEN"]  # the others do not run
    start = unit()["ExecStart"].replace("$SERVER", given.pop("SERVER"))
    program, *words = start.replace("${CREDENTIALS_DIRECTORY}", str(credentials)).split()
    assert program.endswith("/bloompy")
    with service_manager(found.directory) as manager:
        server = found.start("store", words, NOTIFY_SOCKET=str(found.directory / "notify"), **given)
        assert manager.recv(100) == b"READY=1"
        assert server.asked("health")[0]


def served(servers: Servers) -> dict[str, tuple[str, str]]:
    """Of every metric of all servers the labels, "" as long as it has no value, and what it says."""
    found = {}
    for server in servers.running.values():
        for one in text_string_to_metric_families(server.metrics()):
            name = f"{one.name}_total" if one.type == "counter" else one.name
            labels = ", ".join(f"`{label}`" for label in sorted(one.samples[0].labels if one.samples else ()))
            found[name] = (labels or found.get(name, ("",))[0], one.documentation)
    return found


def shown() -> dict[str, tuple[str, str]]:
    """The same as the page has it."""
    rows = re.findall(r"^\| `(\w+)` \| (.*?) ?\| (.*?) \|$", METRICS_PAGE.read_text(), re.MULTILINE)
    assert len({name for name, *_ in rows}) == len(rows)
    return {name: (", ".join(sorted(labels.split(", "))), about) for name, labels, about in rows}


@pytest.mark.slow
def test_metrics_are_on_the_page(servers: Servers) -> None:
    page = shown()
    missing = [(name, *one) for name, one in served(servers).items() if one not in (page.get(name), ("", page.get(name, ("", ""))[1]))]
    assert not missing, "\n".join(f"| `{name}` | {labels} | {about} |" for name, labels, about in sorted(missing))


@pytest.mark.slow
def test_the_page_has_the_metrics_of_all_servers_and_no_others(all_servers: Servers) -> None:
    # These servers have no certificates. `test_certificate_life.py` reads that metric.
    assert served(all_servers) == {name: row for name, row in shown().items() if name != "bloompy_certificate_expiry_time_seconds"}


@pytest.mark.slow
def test_a_tasktracker_without_its_jobtracker_says_so(all_servers: Servers) -> None:
    all_servers.running["jobtracker"].process.kill()
    all_servers.running["tasktracker"].until(healthy=False, because="JobTracker")


def test_alerts_are_about_metrics_that_there_are() -> None:
    for rule in yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"][0]["rules"]:
        for name in re.findall(r"bloompy_\w+", rule["expr"]):
            assert re.sub(r"_(sum|count)$", "", name) in shown(), rule


@pytest.mark.slow
def test_a_file_is_counted(servers: Servers) -> None:
    with Client(servers.here("namenode1:8001"), SECRET) as fs:
        fs.put(b"some words", "/notes.txt", replication=2)  # there is one DataNode
    namenode = ["fs_inodes 1", "fs_chunks 1", "fs_chunks_short 1", "fs_chunks_lost 0"]
    for name, lines in {"namenode1": namenode, "datanode1": ["fs_datanode_chunks 1"]}.items():
        wanted = {f"bloompy_{line}" for line in lines}
        wait_for(lambda name=name, wanted=wanted: wanted <= set(servers.running[name].metrics().splitlines()), f"{lines} at {name}")


@pytest.mark.slow
def test_a_majority_that_is_gone_is_noticed() -> None:
    with _started(["namenode1", "namenode2"]) as found:  # of three: so both are needed
        first, last = found.running.values()
        first.process.kill()
        last.until(healthy=False, because="majority")

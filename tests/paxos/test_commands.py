"""The command line, against replicas that are threads; and once with all of them processes of their own."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest
from click.testing import CliRunner, Result

from bloompy.commands.serving.launchers import wait_for
from bloompy_paxos.addresses.replica_address_file import NAME, GroupAddresses, find
from bloompy_paxos.cluster import LocalCluster
from bloompy_paxos.commands import leader_of, paxos
from bloompy_paxos.status import Status
from tests.paxos.patience import patient_statuses, steady_leaders

Run = Callable[..., Result]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalCluster]:
    # Threads keep each other waiting: elections would be called for no reason.
    with LocalCluster(3, tmp_path_factory.mktemp("store"), election_s=1.0) as cluster:
        yield cluster


@pytest.fixture
def run(cluster: LocalCluster) -> Run:
    def invoke(*arguments: str, **options: object) -> Result:
        return CliRunner().invoke(paxos, arguments, env={"BLOOMPY_REPLICAS": str(cluster.directory)}, **options)  # type: ignore[arg-type]

    return invoke


def wait_until_all_agree(cluster: LocalCluster) -> None:
    """Wait until all replicas have the same leader and the same entries, and the leader has heard from each."""

    def all_agree() -> bool:
        statuses = store.status(60)
        heard = {peer.address for status in statuses if status.role == "leader" for peer in status.peers}
        followers = {status.address for status in statuses if status.role != "leader"}
        return len({(status.leader, status.applied) for status in statuses}) == 1 and followers <= heard

    with cluster.client() as store:
        wait_for(all_agree, "all replicas")


@pytest.mark.slow
def test_what_is_put_is_printed_until_it_is_deleted(run: Run, cluster: LocalCluster) -> None:
    assert run("put", "a key", "-5").output == ""
    assert run("get", "a key").output == "-5\n"
    wait_until_all_agree(cluster)  # A stale read goes to any replica.
    assert run("get", "--stale", "a key").output == "-5\n"
    assert run("delete", "a key").exit_code == 0
    gone = run("get", "a key")
    assert (gone.exit_code, gone.stdout, gone.stderr) == (1, "", "Error: 'a key' has no value\n")
    with cluster.client() as store:
        store.put("t", (1, "one"))
        store.put("b", b"bytes")
    assert (run("get", "t").output, run("get", "b").output) == ("(1, 'one')\n", "bytes\n")


def test_addresses_do_as_well_with_the_secret(run: Run, cluster: LocalCluster) -> None:
    where = ",".join(cluster.addresses)
    assert run("--at", where, "--secret", cluster.secret, "put", "x", "1").exit_code == 0
    assert run("get", "--at", where, "--secret", cluster.secret, "x").output == "1\n"
    refused = run("--at", where, "--secret", "another secret, as long", "get", "x")
    assert refused.exit_code == 1
    assert "and this client have different secrets" in refused.stderr
    assert refused.stderr.count("hint: use the secret of the replicas") == 1


@pytest.mark.slow
@steady_leaders()
@patient_statuses()
def test_status_says_who_leads_and_how_far_all_are(run: Run, cluster: LocalCluster) -> None:
    wait_until_all_agree(cluster)
    leader, everyone = cluster.leader(), sorted(cluster.addresses)
    *table, members = run("status").output.splitlines()
    assert members == f"members: {', '.join(everyone)}"
    lines = [line.split() for line in table]
    assert lines[0] == ["replica", "role", "follows", "ballot", "decided", "applied", "lag", "log", "from", "version", "heard"]
    assert sorted(line[0] for line in lines[1:]) == everyone
    assert [line[:3] for line in lines[1:] if line[1] == "leader"] == [[leader, "leader", leader]]
    assert [line[-1] for line in lines[1:]].count("ago") == 2
    found = json.loads(run("status", "--json").output)
    assert found["leader"] == leader
    roles = {one["address"]: one["role"] for one in found["replicas"]}
    assert roles == {one: "leader" if one == leader else "follower" for one in everyone}
    assert run("members").output.split() == json.loads(run("members", "--json").output) == everyone


@pytest.mark.slow
def test_members_are_added_and_removed_and_without_a_majority_status_fails(tmp_path: Path) -> None:
    def run(*arguments: str) -> Result:
        return CliRunner().invoke(paxos, ["--at", str(tmp_path), *arguments])

    with LocalCluster(2, tmp_path, election_s=1.0) as cluster:
        follower = min(set(cluster.addresses) - {cluster.leader()})
        assert run("members", "remove", follower).exit_code == 0
        with patient_statuses():
            assert set(run("members").output.split()) == set(cluster.addresses) - {follower}
        cluster.stop(follower)
        added = cluster.add()
        with cluster.client() as store:
            store.put("x", "1")
            assert added in store.status(60, [cluster.leader()])[0].members
        for address in set(cluster.addresses) - {added, follower}:
            cluster.stop(address)
        deadline = time.monotonic() + 60
        # On a busy machine, the last replica may miss the command's timeout, and look silent too.
        while (said := run("status")).exit_code == 0 or said.stdout.count("silent") > 2:
            assert time.monotonic() < deadline
        *troubles, verdict = said.stderr.splitlines()
        assert (said.exit_code, verdict) == (1, "no majority follows a leader")
        assert all(line.endswith("cannot be reached: Connection refused") for line in troubles)
        assert sum(line.split()[1] == "silent" for line in said.stdout.splitlines()) == 2


def test_a_leader_is_one_that_a_majority_of_its_members_follows() -> None:
    members = ("a", "b", "c")
    led = [Status(one, "leader" if one == "a" else "follower", "a", members=members) for one in "ab"]
    assert leader_of([*led, Status("c")]) == "a"
    assert leader_of([led[0], Status("b"), Status("c")]) is None
    assert leader_of([led[0], Status("b", "follower", "c", members=members), Status("c")]) is None
    assert leader_of([led[0], Status("d", "follower", "a", members=members)]) is None  # d is no member
    assert leader_of([]) is None


def test_it_asks_where_the_replicas_are(tmp_path: Path) -> None:
    asked = CliRunner().invoke(paxos, ["get", "x"], env={"BLOOMPY_REPLICAS": ""})
    assert asked.exit_code == 2
    assert "give --replicas host:port,host:port,… or --replicas DIRECTORY, or set BLOOMPY_REPLICAS" in asked.stderr
    empty = CliRunner().invoke(paxos, ["--at", str(tmp_path), "get", "x"])
    assert (empty.exit_code, "has no cluster.json" in empty.stderr) == (1, True)
    (tmp_path / NAME).write_text("{}")
    broken = CliRunner().invoke(paxos, ["--at", str(tmp_path), "get", "x"])
    assert (broken.exit_code, "does not say where replicas are" in broken.stderr) == (1, True)


def test_the_file_of_a_group_is_for_its_owner_only(tmp_path: Path) -> None:
    GroupAddresses(("127.0.0.1:4001",), "secret").save(tmp_path)
    assert (tmp_path / NAME).stat().st_mode & 0o777 == 0o600
    assert find(str(tmp_path)) == GroupAddresses(("127.0.0.1:4001",), "secret")
    assert find("a:1, b:2,") == GroupAddresses(("a:1", "b:2"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "status", "match"),
    [
        (["--local", "3", "--listen", "HERE"], 2, "--local cannot be used with --listen"),
        (["--members", "HERE", "--join"], 2, "not both"),
        ([], 1, "first start of a replica needs its address"),
        (["--local", "3", "--set", "windo=3"], 1, "did you mean 'window'"),
        (["--set", "pulse_s"], 2, "write it as NAME=VALUE"),
        (["--listen", "HERE", "--join", "--set", "nothing=1"], 1, "nothing"),
        (["--listen", "HERE", "--join", "--set", "election_s=soon"], 1, "election_s"),
        (["--listen", "HERE", "--join", "--set", "window=0"], 1, "at least 1"),
        (["--listen", "HERE", "--join", "--set", "pulse_s=0.2"], 1, "at least three times pulse_s"),
        (["--listen", "HERE", "--join"], 1, "choose another port"),
    ],
)
def test_a_server_that_cannot_start_says_why_and_its_directory_belongs_to_nobody(
    tmp_path: Path, nobody: str, arguments: list[str], status: int, match: str
) -> None:
    said = CliRunner().invoke(paxos, ["serve", str(tmp_path / "replica"), *(nobody if one == "HERE" else one for one in arguments)])
    assert (said.exit_code, match in said.stderr) == (status, True), said.stderr
    assert not (tmp_path / "replica").exists()


@pytest.mark.parametrize(
    ("where", "match"),
    [("nowhere", "neither a directory nor an address"), ("nohost.invalid:77", "nohost.invalid:77 cannot be reached"), ("a:b", "is not an address")],
)
def test_a_group_that_cannot_be_found_is_named(monkeypatch: pytest.MonkeyPatch, where: str, match: str) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror("Name or service not known")))  # no name server is asked
    said = CliRunner().invoke(paxos, ["--at", where, "get", "x"])
    assert (said.exit_code, match in said.stderr, "hint:" in said.stderr) == (1, True, True), said.stderr


@pytest.mark.slow
def test_a_local_group_of_processes_from_its_start_to_its_end(tmp_path: Path) -> None:
    """As a user would: start, put, kill one, start it again, Ctrl-C."""
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}

    def bloompy(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "bloompy", "paxos", *arguments]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)

    group = subprocess.Popen(
        [sys.executable, "-m", "bloompy", "paxos", "serve", str(tmp_path), "--local", "3"],
        env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True,
    )  # fmt: skip
    try:
        assert group.stdout is not None
        said = []
        while not said or "Ctrl-C" not in said[-1]:
            said.append(group.stdout.readline())
        assert said[0] == f"3 replicas, with data in {tmp_path}:\n"
        address, _, process = said[1].split()
        assert bloompy("--at", str(tmp_path), "put", "x", "1").stderr == ""
        os.kill(int(process), signal.SIGKILL)
        gone = group.stdout.readline()
        assert gone.startswith(f"{address} ended with exit status -9. To restart it: bloompy paxos serve {tmp_path}")
        assert bloompy("--at", str(tmp_path), "get", "x").stdout == "1\n"
        with subprocess.Popen(
            [sys.executable, "-m", "bloompy", *gone.rpartition("it: bloompy ")[2].split()],
            env=environment, stdout=subprocess.PIPE, text=True,
        ) as again:
            assert again.stdout is not None
            assert again.stdout.readline() == f"replica listening on {address}\n"
            again.send_signal(signal.SIGTERM)
        group.send_signal(signal.SIGINT)
        assert group.stdout.read() == "stopping the replicas\n"
        assert group.wait(60) == 0
        assert not any(Path(f"/proc/{line.split()[2]}").exists() for line in said[1:4]) or not Path("/proc").exists()
    finally:
        group.kill()
        group.wait()

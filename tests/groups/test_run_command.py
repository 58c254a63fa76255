"""`bloompy run`, as a user types it: a single server, a local group, and histories of real processes under kill -9."""

from __future__ import annotations

import json
import os
import random
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest

from bloompy import Node
from bloompy.commands.serving.launchers import are_free, free_addresses, wait_for
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.testing.histories import Recorder, linearizable, models
from tests.campaigns.seeds import Seeds
from tests.groups import served_programs as programs
from tests.groups.served_groups import ITEMS, PROGRAMS, UNRECORDED, Group, client_of, refused, status_of
from tests.paxos.backups.disasters import done
from tests.runtime.certificates.issuing import Certificates

ROOT = Path(__file__).parents[2]
FILE = str(Path(__file__).with_name("served_programs.py"))


@contextmanager
def running(directory: Path, *words: object) -> Iterator[subprocess.Popen[bytes]]:
    """Run `bloompy run` in a directory. Its output goes to the file `output` there."""
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTHONUNBUFFERED": "1"}
    with open(directory / "output", "wb") as output:
        command = [sys.executable, "-m", "bloompy", "run", *map(str, words)]
        process = subprocess.Popen(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def printed(directory: Path, process: subprocess.Popen[bytes], pattern: str, times: int = 1) -> list[Any]:
    """Wait until the output of a command matches a pattern so many times, and return the matches."""

    def matches() -> list[Any]:
        output = (directory / "output").read_text()
        assert process.poll() is None, output
        return re.findall(pattern, output, re.MULTILINE)

    wait_for(lambda: len(matches()) >= times, pattern, timeout_s=120)
    return matches()


def is_healthy(web: str) -> bool:
    try:
        with urlopen(f"http://{web}/health", timeout=60) as response:
            return response.status == 200
    except HTTPError as error:
        error.close()
        return False


# --- a single node ----------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_server_with_a_configuration_from_its_start_to_sigterm(tmp_path: Path) -> None:
    listen, web = free_addresses(2)
    (tmp_path / "secret").write_text("a secret of the tests\n")
    (tmp_path / "secret").chmod(0o600)
    (tmp_path / "bloompy.toml").write_text(
        f'secret_file = "secret"\n[run]\nlisten = "{listen}"\nstore = "state.db"\nlog_format = "json"\n[run.set]\noffset = 100\n'
    )
    with running(tmp_path, f"{FILE}:Store", "--web", web) as process:
        [line] = printed(tmp_path, process, "^.*listening on.*$")
        assert json.loads(line)["node"] == listen
        with client_of(listen, secret="a secret of the tests") as client:
            client.put("key", 1)
            assert client.get("key") == 101
        wait_for(lambda: is_healthy(web), "the server to be healthy")
        process.terminate()
        assert process.wait(60) == 0
    assert re.search(r"item +1 row", done("store", "check", tmp_path / "state.db"))


@pytest.mark.slow
def test_a_server_over_tls_keeps_its_rows_after_kill_9(tmp_path: Path) -> None:
    server = Certificates(tmp_path).server()
    for number in (signal.SIGKILL, signal.SIGINT):
        with running(tmp_path, f"{FILE}:Store", "--store", "state.db", "--tls", server) as process:
            [address] = printed(tmp_path, process, r"listening on (\S+)")
            with client_of(address, tls=server) as client:
                if number == signal.SIGKILL:
                    client.fill()
                assert client.items() == ITEMS
            process.send_signal(number)
            assert process.wait(60) == (0 if number == signal.SIGINT else -number)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("Stor", "did you mean Store"),
        ("Store --set ofset=1", "did you mean 'offset'"),
        ("Store --set offset=many", "pass a number"),
        ("Store --set me=a:1", "--set cannot change `me`"),
        ("Store --listen 4001", "is not an address"),
        ("Store --address somewhere", "is not an address"),
        ("Store --store .", "it is a directory"),
        ("Store --local", "no group to start"),
        ("Store --group 127.0.0.1:1,127.0.0.1:2", "runs on a single node"),
        ("Store", "declares item, latest as durable, but the node has no store"),
        ("Both --local", "would be lost when this command ends: give --store"),
        ("Both", "give --local, or give --group"),
        ("Both --local --listen 127.0.0.1:1", "chooses the addresses itself"),
        ("Both --local --set offset=many", "pass a number"),
        ("Replicated --group 127.0.0.1:1,127.0.0.1:2 --listen 127.0.0.1:1", "give --store"),
        ("Replicated --group 127.0.0.1:1;127.0.0.1:2 --listen 127.0.0.1:1 --store a.db", "separate replicas by commas"),
        ("Replicated --group 127.0.0.1:0,127.0.0.1:2 --listen 127.0.0.1:0 --store a.db", "no fixed port"),
        ("Replicated --group 127.0.0.1:1,127.0.0.1:1 --listen 127.0.0.1:1 --store a.db", "names a member twice"),
        ("Replicated --group 127.0.0.1:1,127.0.0.1:2 --listen 127.0.0.1:3 --store a.db", "is not a member"),
        ("Replicated --group 127.0.0.1:1 --listen 127.0.0.1:3 --store a.db", "is not a member"),
        ("Replicated --group 127.0.0.1:1,127.0.0.1:2 --listen 127.0.0.1:3 --joins 2 --store a.db", "has no partition 2"),
        ("Replicated --group 127.0.0.1:1/127.0.0.1:2 --listen 127.0.0.1:1 --store a.db", "is not partitioned"),
        ("Split --group 127.0.0.1:1,127.0.0.1:2 --listen 127.0.0.1:1", "is not replicated"),
    ],
)
def test_wrong_options_get_an_error_and_create_no_files(words: str, message: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert message in refused("run", *f"{PROGRAMS}:{words}".split())
    assert not list(tmp_path.iterdir())


def test_adopt_accepts_the_store_of_another_class(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def start_and_stop(node: Node[Any], started: Any) -> None:
        with node:
            started(node)

    monkeypatch.setattr(Node, "run", start_and_stop)
    store = ("--store", tmp_path / "state.db", "--set", "record=0")
    with Node(programs.Store(), store=tmp_path / "state.db", limits=UNRECORDED) as node:
        node.program.item.insert(("key", 1))
    assert "--adopt" in refused("run", f"{PROGRAMS}:Unrelated", *store)
    assert "listening on" in done("run", f"{PROGRAMS}:Unrelated", *store, "--adopt")


@pytest.mark.slow
def test_a_replica_with_another_address_than_it_listens_on_and_its_health(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    listen, other, web = free_addresses(3)
    member = listen.replace("127.0.0.1", "localhost")
    group = f"{member},{other}"

    def serve(node: Node[Any], started: Any) -> None:
        with node:
            assert not is_healthy(web)  # It has no majority.
            with Node(programs.Replicated(me=group), other, store=tmp_path / "other.db", limits=UNRECORDED), client_of(group) as client:
                client.put("key", 1)
                wait_for(lambda: is_healthy(web), "the replica to know its leader")
                assert set(status_of(group)) == {member, other}

    monkeypatch.setattr(Node, "run", serve)
    options = ("--group", group, "--listen", listen, "--address", member, "--web", web, "--set", "record=0")
    done("run", f"{PROGRAMS}:Replicated", "--store", tmp_path / "state.db", *options)


# --- a local group ----------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(("name", "number"), [("Split", signal.SIGTERM), ("SplitForgetful", signal.SIGKILL)])
def test_a_local_group_restarts_a_killed_member_and_ends_with_its_command(tmp_path: Path, name: str, number: int) -> None:
    with running(tmp_path, f"{FILE}:{name}", "--local", "--store", "group", "--secret", "a secret of the tests", "--log-format", "json") as process:
        printed(tmp_path, process, "^group ")
        group = Group(tmp_path / "group", secret="a secret of the tests")
        if name == "Split":
            group.fill()
        [pid] = printed(tmp_path, process, r"^partition2 \S+ pid (\d+)")
        os.kill(int(pid), signal.SIGKILL)
        printed(tmp_path, process, r"^partition2 \S+ pid", times=2)
        assert group.items() == (ITEMS if name == "Split" else {key: key for key in ITEMS})
        assert "listening on" in json.loads((tmp_path / "group" / "partition1.log").read_text().splitlines()[0])["message"]
        process.send_signal(number)
        assert process.wait(60) == (0 if number == signal.SIGTERM else -number)
        wait_for(lambda: are_free(group.members), "the members to end")


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_histories_are_linearizable_under_kill_9_and_a_deploy(seeds: Seeds, tmp_path: Path) -> None:
    for seed in seeds:
        name = ("Replicated", "Split", "Both")[seed % 3]
        check_history_under_kill_9(name, tmp_path / str(seed), seed)


def check_history_under_kill_9(name: str, directory: Path, seed: int) -> None:
    """Kill a leader twice, deploy other tables, and kill all members, while four clients put and get. Their history must be linearizable."""
    keys = list(ITEMS)[:5]
    recorder = Recorder()
    values = count(1)
    answers: list[str] = []
    has_ended = threading.Event()

    def work(client_name: str) -> None:
        draws = random.Random(f"{seed} {client_name}")
        with client_of(address) as client:
            while not has_ended.wait(0.005):
                key = draws.choice(keys)
                if draws.random() < 0.5:
                    with recorder.operation(client_name, "put", (key, value := next(values))) as operation:
                        client.put(key, value)
                        operation.ok()
                else:
                    with recorder.operation(client_name, "get", key) as operation:
                        operation.ok(client.get(key))
                answers.append(client_name)

    def wait_for_answers() -> None:
        goal = len(answers) + 100
        wait_for(lambda: len(answers) >= goal or any(client.done() for client in clients), "answers")

    def wait_for_leaders() -> list[str]:
        leaders: list[str] = []

        def has_leader() -> bool:
            leaders.extend(member for member, status in status_of(address).items() if status["leads"])
            return bool(leaders)

        wait_for(has_leader, "a leader")
        return leaders

    def kill_and_restart(victims: list[str]) -> None:
        for member in victims:
            local.servers[member].kill()
        if name != "Split" and len(victims) < len(local.servers):
            wait_for_answers()  # The other replicas go on.
        for server in [local.launch(member) for member in victims]:
            server.wait_until_listening()
        wait_for_answers()

    with LocalGroup(f"{FILE}:{name}", directory) as local, ThreadPoolExecutor() as pool:
        address = local.group.address
        clients = [pool.submit(work, f"client{number}") for number in range(4)]
        try:
            wait_for_answers()
            for round_number in range(2):
                kill_and_restart([wait_for_leaders()[-round_number]])
            local.target += "Auditing"
            for member in sorted(local.servers, key=wait_for_leaders().__contains__):
                kill_and_restart([member])
            assert not any(status["would_switch"] for status in status_of(address).values() if status["leads"])
            kill_and_restart(list(local.servers))
        finally:
            has_ended.set()
        for client in clients:
            client.result()
        with client_of(address) as reader:
            for key in keys:
                with recorder.operation("afterwards", "get", key) as operation:
                    operation.ok(reader.get(key))
    assert len(answers) >= 600
    linearizable(recorder.history(), models.key_value()).require()

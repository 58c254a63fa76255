"""Whole clusters work if each server and each client has a network of its own, and only the servers' planned ports are forwarded."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import AuthenticationError, UsageError
from bloompy.runtime.transports.side_ports import SidePort
from bloompy_paxos import Client
from bloompy_paxos.server import replica_server
from tests.operating import forwarding

PORTS = list(range(4001, 4020))
THREE = "127.0.0.1:4001,127.0.0.1:4002,127.0.0.1:4003"
WORDS = """
class Words:
    def map(self, offset, line):
        return [(word, 1) for word in line.split()]

    def reduce(self, word, ones):
        yield word, sum(ones)
"""
SHOPS = """
from bloompy_paxos import replicated
from tests.groups.shop import Shop

ForgetfulShop = replicated(Shop, keep=2, keep_s=0.001, election_s=0.5)
"""
BUYER = f"""
from bloompy import Node
from tests.groups.shop import ShopMessages

with Node(ShopMessages(), secret="the secret of our side") as client:
    print(client.call_sync("get", ("{THREE}", client.address, 1, "tea"), reply="answer", timeout_s=120).value)
    client.call_sync("put", ("{THREE}", client.address, 2, "tea", 7), reply="answer", timeout_s=120)
"""


class Machines:
    def __init__(self, directory):
        self.directory = directory
        self.servers = {}
        settings = {"BLOOMPY_SECRET": "the secret of our side", "BLOOMPY_TIMEOUT_S": "120", "PYTHONPATH": str(Path(__file__).parents[2])}
        self._options = {"cwd": directory, "env": os.environ | settings}

    def _command(self, ports, *words):
        port_lists = [",".join(map(str, listed)) for listed in (PORTS, ports)]
        return ["unshare", "-rn", sys.executable, "-P", forwarding.__file__, ".", *port_lists, sys.executable, *words]

    def serve(self, command, *ports):
        """Start a server with its main port, and perhaps a data port and a web port."""
        words = command.split()
        for port, (listen, address) in zip(ports, [("listen", "address"), ("data-listen", "data-address"), ("web", "web-address")], strict=False):
            words += [f"--{listen}=0.0.0.0:{port + forwarding.INSIDE}", f"--{address}=127.0.0.1:{port}"]
        process = subprocess.Popen(self._command(ports, "-m", "bloompy", *words), start_new_session=True, **self._options)
        self.servers[f"127.0.0.1:{ports[0]}"] = process

    def python(self, *words, check=True):
        assert all(process.poll() is None for process in self.servers.values())
        return subprocess.run(self._command([], *words), stdout=subprocess.PIPE, text=True, check=check, timeout=300, **self._options).stdout

    def run(self, command, check=True):
        return self.python("-m", "bloompy", *command.split(), check=check)

    def kill(self, address):
        process = self.servers.pop(address)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def kill_leader(self, status_command):
        def kill():
            for words in map(str.split, self.run(status_command, check=False).splitlines()):
                if "leader" in words[1:3] and (address := words[words.index("leader") - 1]) in self.servers:
                    self.kill(address)
                    return True
            return False

        wait_for(kill, "a leader", 120)


@pytest.fixture
def machines(tmp_path):
    if subprocess.run("unshare -rn true", shell=True, capture_output=True, check=False).returncode:
        pytest.skip("it takes network namespaces")
    started = Machines(tmp_path)
    yield started
    for address in list(started.servers):
        started.kill(address)


@pytest.mark.slow
def test_files_and_jobs_go_on_after_the_loss_of_a_leader(machines, tmp_path):
    for port in (4001, 4002, 4003):
        machines.serve(f"fs namenode --store {port}.db --members {THREE}", port)
    for port in (4004, 4007):
        machines.serve(f"fs datanode --data-dir chunks{port} --namenode {THREE}", port, port + 1, port + 2)
    machines.serve("mr jobtracker", 4010)
    # The map output must travel from one TaskTracker to the other.
    machines.serve("mr tasktracker --jobtracker 127.0.0.1:4010 --data-dir . --reduce-slots 0", 4011, 4012)
    machines.serve("mr tasktracker --jobtracker 127.0.0.1:4010 --data-dir . --map-slots 0", 4013, 4014)
    (tmp_path / "text").write_text("a b a\n")
    (tmp_path / "words.py").write_text(WORDS)
    fs = f"fs --namenode {THREE}"
    wait_for(lambda: all(f"127.0.0.1:{port}" in machines.run(f"{fs} datanodes --json") for port in (4006, 4009)), "the DataNodes", 120)
    machines.run(f"{fs} put text /text")
    machines.kill_leader(f"{fs} namenodes")
    assert machines.run(f"{fs} cat /text") == "a b a\n"
    machines.run(f"mr run words.py:Words --jobtracker 127.0.0.1:4010 --input fs://{THREE}/text --output fs://{THREE}/out --quiet")
    assert sorted(machines.run(f"{fs} cat /out/part-*").replace('"', "").splitlines()) == ["a\t2", "b\t1"]


@pytest.mark.slow
def test_a_client_that_knows_only_a_follower_gets_the_answer_of_the_leader(machines):
    for port in (4001, 4002, 4003):
        machines.serve(f"paxos serve store{port} --members {THREE}", port)
    for address in machines.servers:
        machines.run(f"paxos --replicas {address} put key {address}")
    machines.kill_leader(f"paxos --replicas {THREE} status")
    assert machines.run(f"paxos --replicas {THREE} get key").strip() == "127.0.0.1:4003"


@pytest.mark.slow
def test_a_node_calls_a_group_through_the_loss_of_its_leader(machines, tmp_path):
    (tmp_path / "shops.py").write_text(SHOPS)
    for port in (4001, 4002, 4003):
        machines.serve(f"run shops:ForgetfulShop --store {port}.db --group {THREE}", port)
    assert machines.python("-c", BUYER) == "None\n"
    machines.kill_leader(f"group status --group {THREE}")
    assert machines.python("-c", BUYER) == "7\n"


@pytest.mark.parametrize(
    ("main", "side", "listens", "tells"),
    [
        (("h1:1", None), (None, None), "h1:0", "h1:9"),
        (("0.0.0.0:1", "out:2"), (None, None), "0.0.0.0:0", "out:9"),
        (("h1:1", "out:2"), ("h1:9", None), "h1:9", "out:9"),
        (("h1:1", None), ("fast:9", None), "fast:9", "fast:9"),
        (("[::1]:1", None), ("[::]:9", None), "[::]:9", "[::1]:9"),
        (("h1:1", None), ("h1:9", "out:3"), "h1:9", "out:3"),
    ],
)
def test_the_address_of_a_side_port(main, side, listens, tells):
    port = SidePort.planned(*side, "--data-address", *main)
    assert (port.listen, port.address(9)) == (listens, tells)


@pytest.mark.parametrize("side", [(None, "out:3"), ("h1:9", "out:0"), ("h1:9", "0.0.0.0:9")])
def test_an_address_that_cannot_work_names_its_option(side):
    with pytest.raises(UsageError, match="--data-address"):
        SidePort.planned(*side, "--data-address", "h1:1", None)


def test_a_side_port_is_not_open_to_other_machines_without_a_secret():
    with pytest.raises(AuthenticationError):
        SidePort.planned("0.0.0.0:9", None, "--data-address", "127.0.0.1:1", None).check_guarded(authenticates=False)


@pytest.mark.slow
def test_a_replica_answers_under_another_name(tmp_path):
    inner, outer = free_addresses(2)
    with replica_server(tmp_path, inner, [outer], address=outer), Client([inner], timeout_s=120) as keys:
        keys.put("key", 1)
        assert keys._client._requests.target == inner
        assert [(status.address, status.role) for status in keys.status(60)] == [(outer, "leader")]

"""Real servers of the previous release have a secret that is now too short. A rolling upgrade replaces it, as the manual says.

Clients use the servers after each restart. Run it with `-m slow --seeds 0:3` to cover all systems.
"""

from __future__ import annotations

import subprocess
from contextlib import closing
from itertools import count

import pytest

import bloompy_fs
import bloompy_mr
from bloompy import Node
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.runtime.groups.addresses import group_address
from tests.compat.counting_groups import Messages
from tests.compat.releases import ROOT, previous_sources, python_for, running
from tests.compat.test_rolling_upgrade import PATIENCE_S, Servers
from tests.mr.common import counts_of

pytestmark = pytest.mark.slow

SHORT, LONG = "short", "a secret that is long enough"
PROGRAMS = ROOT / "tests/compat/counting_groups.py"

STEPS = [
    # The options of the servers, and the secrets of a client meanwhile.
    (["--secret", SHORT, "--second-secret", LONG], [SHORT, LONG]),
    (["--secret", LONG, "--second-secret", SHORT], LONG),
    (["--secret", LONG], LONG),
]

SUBMIT = """
import os, sys, time
from bloompy_mr import Client, Job

address, secret, directory = sys.argv[1:]

def count_when_allowed(_, line):
    while not os.path.exists(f"{directory}/go"):
        time.sleep(0.1)
    yield line, 1

with Client(address, secret=secret, timeout_s=120) as client:
    job = Job(map=count_when_allowed, reduce=lambda line, ones: [(line, sum(ones))])
    print(client.submit(job, f"{directory}/input", f"{directory}/output"))
"""


def replace_secret(servers, use):
    """Restart the servers for each step, in the order in which they were added. After each restart, call `use` with a client's secret."""
    commands = {address: words[: words.index("--secret")] for address, words in servers.words.items()}
    for options, secret in STEPS:
        for address, command in commands.items():
            servers.words[address] = [*command, *options]
            servers.restart(address, ROOT)
            use(secret)


def check_mapreduce(servers, old):
    """A job has only the signature of the short secret, and runs until that secret is gone."""
    jobtracker, tasktracker = free_addresses(2)
    directory = servers.directory
    (directory / "input").write_text("a\nb\na\n")
    servers.add(tasktracker, old, "mr", "tasktracker", "--jobtracker", jobtracker, "--listen", tasktracker, "--map-slots", 1, secret=SHORT)
    servers.add(jobtracker, old, "mr", "jobtracker", "--listen", jobtracker, "--store", directory / "jobs.db", secret=SHORT)
    job = int(subprocess.run([python_for(old), "-c", SUBMIT, jobtracker, SHORT, directory], check=True, **running(old)).stdout)

    def check_job_runs(secret):
        with bloompy_mr.Client(jobtracker, secret=secret, timeout_s=PATIENCE_S) as client:
            assert client.status(job).status == "RUNNING"

    replace_secret(servers, check_job_runs)
    (directory / "go").touch()
    with bloompy_mr.Client(jobtracker, secret=LONG, timeout_s=PATIENCE_S) as client:
        client.wait(job, timeout_s=PATIENCE_S)
    assert counts_of(directory / "output") == {"a": 2, "b": 1}


def check_file_system(servers, old):
    namenode, *datanodes = free_addresses(3)
    for address in datanodes:
        options = ["--namenode", namenode, "--listen", address, "--data-dir", servers.directory / address]
        servers.add(address, old, "fs", "datanode", *options, secret=SHORT)
    servers.add(namenode, old, "fs", "namenode", "--listen", namenode, "--store", servers.directory / "names.db", secret=SHORT)
    paths = []

    def write_and_read(secret):
        with bloompy_fs.Client(namenode, secret, replication=2, timeout_s=PATIENCE_S) as files:
            wait_for(lambda: len(files.datanodes()) == len(datanodes), "the DataNodes", PATIENCE_S)
            paths.append(f"/{len(paths)}")
            files.put(paths[-1].encode(), paths[-1])
            assert [files.read(path).decode() for path in paths] == paths

    write_and_read([SHORT, LONG])
    replace_secret(servers, write_and_read)


def check_group(servers, old):
    members = free_addresses(3)
    group = group_address([members])
    for member in members:
        options = ["--group", group, "--listen", member, "--store", servers.directory / f"{member}.db"]
        servers.add(member, old, "run", f"{PROGRAMS}:Replicated", *options, secret=SHORT)
    totals = count(1)

    def add_one(secret):
        with Node(Messages(), secret=secret) as client:
            assert client.call_sync("add", (group, client.address, 0, "key", 1), reply="added", timeout_s=PATIENCE_S).total == next(totals)

    add_one([SHORT, LONG])
    replace_secret(servers, add_one)


@pytest.mark.campaign(size=1)
def test_a_rolling_upgrade_replaces_a_short_secret(tmp_path_factory, seeds):
    old = previous_sources(tmp_path_factory)
    for check in seeds.cases([check_mapreduce, check_file_system, check_group]):
        with closing(Servers(tmp_path_factory.mktemp("servers"))) as servers:
            check(servers, old)

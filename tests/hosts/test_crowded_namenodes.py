"""Starved NameNodes keep serving a hundred clients while a hundred DataNodes are connected. This is `separate_hosts` in miniature."""

import json

import pytest

from tests.hosts.crowd import WRITES_PER_CLIENT
from tests.hosts.groups import NAMENODES, Group
from tests.hosts.lab import Lab
from tests.hosts.starvation import starved
from tests.hosts.waiting import wait_until

pytestmark = pytest.mark.foreign

CROWD = 100
NAMENODE_HOSTS = ["h1", "h2", "h3"]


def test_answers_for_clients_that_have_gone_never_reach_the_datanodes(lab_directory):
    with Lab(lab_directory, [*NAMENODE_HOSTS, "workers", "clients"]) as lab:
        lab.share_secret()
        namenodes = Group(lab, NAMENODES, NAMENODE_HOSTS).start()
        lab.environment["BLOOMPY_NAMENODE"] = namenodes.address
        clients = lab["clients"]
        datanodes = lab["workers"].start(f"python -m tests.hosts.crowd datanodes {CROWD}", "datanodes")
        datanodes.wait_for_output("started")
        wait_until(lambda: len(json.loads(clients.run("bloompy fs datanodes --json").stdout)) == CROWD, "all DataNodes have joined")

        with starved(namenodes.servers.values(), share=0.1, stall_s=0.5):
            writers = clients.start(f"python -m tests.hosts.crowd clients {CROWD}", "clients")
            wait_until(lambda: writers.status is not None or "invited" in datanodes.stdout, "all clients have ended")
        assert "invited" not in datanodes.stdout
        assert writers.status == 0, writers.report()
        assert clients.run("bloompy fs ls /").stdout.count("kept-") == CROWD * WRITES_PER_CLIENT

"""The commands that start NameNodes or open their stores take a user's class."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import contextmanager

import pytest

from bloompy.commands.serving.launchers import free_addresses
from bloompy_fs import Client, namenode_server
from bloompy_fs.cluster import LocalCluster
from tests.fs.subclasses import extensions
from tests.fs.subclasses.extensions import Graveyard
from tests.fs.subclasses.helpers import bury, epitaph_of
from tests.paxos.backups.disasters import CALM, done, run

pytestmark = pytest.mark.slow

PROGRAM = f"--program={extensions.__name__}:Graveyard"


@pytest.fixture(scope="module")
def backups(tmp_path_factory):
    """A directory with three backups of a grave at /a: of a single NameNode, of a running group, and of the store of a replica."""
    directory = tmp_path_factory.mktemp("backups")
    for namenodes in (1, 2):
        with LocalCluster(0, namenodes=namenodes, secret="", program=Graveyard, epitaph="007") as cluster, cluster.client() as fs:
            bury(fs, "/a")
            from_store = ["--from", min(cluster.directory.glob("*.db"))]
            sources = {"single": from_store} if namenodes == 1 else {"replica": from_store, "group": ["--namenode", cluster.namenode]}
            for name, source in sources.items():
                assert "Graveyard" in run("fs", "backup", directory / name, *source).stderr
                done("fs", "backup", directory / name, *source, PROGRAM, "--set", "epitaph=007")
    return directory


@contextmanager
def restored(source, store, replicated, program, *options):
    """Restore a single NameNode or a group of one. Yield a client of it."""
    [address] = free_addresses(1)
    done("fs", "restore", source, store, *options, *(["--listen", address, "--members", address] if replicated else []))
    params = {"epitaph": "007"} if program else {}
    with namenode_server(address, store, members=address if replicated else (), program=program, **params), Client(address) as fs:
        yield fs


@pytest.mark.parametrize(("source", "replicated"), [("single", True), ("group", False), ("replica", True)])
def test_a_restore_keeps_the_rows_of_a_class_unless_it_retires(backups, source, replicated, tmp_path):
    assert "Graveyard" in run("fs", "restore", backups / source, tmp_path / "kept.db").stderr
    with restored(backups / source, tmp_path / "kept.db", replicated, Graveyard, PROGRAM) as fs:
        assert epitaph_of(fs, "/a") == "007"
    with restored(backups / source, tmp_path / "retired.db", replicated, None, "--retire", "Graveyard") as fs:
        assert epitaph_of(fs, "/a") is None


def test_a_restored_and_moved_store_still_needs_its_class(backups, tmp_path):
    store = tmp_path / "names.db"
    done("fs", "restore", backups / "group", store, PROGRAM)
    done("fs", "move", store)
    assert "--retire Graveyard" in run("fs", "namenode", "--listen", "127.0.0.1:0", "--store", store).stderr
    with namenode_server("127.0.0.1:0", store, program=Graveyard) as node, Client(node.address) as fs:
        assert epitaph_of(fs, "/a") == "007"


def test_replicated_partitions_run_a_class_but_one_of_them_is_no_backup(tmp_path):
    with LocalCluster(0, namenodes=2, partitions=2, secret="", program=Graveyard, **CALM) as cluster, cluster.client() as fs:
        bury(fs, "/a")
        assert epitaph_of(fs, "/a") == "gone"
        refused = run("fs", "backup", tmp_path / "backup", "--namenode", cluster.namenode.split(";")[0], PROGRAM)
    assert "is one of several partitions" in refused.stderr


def test_serve_takes_both_classes_and_their_params_from_the_configuration(tmp_path):
    configuration = tmp_path / "bloompy.toml"
    configuration.write_text(
        f"""
        [fs.serve]
        datanodes = 1
        program = "{extensions.__file__}:Both"
        datanode_program = "{extensions.__file__}:LabelledDataNode"
        [fs.serve.set]
        epitaph = "007"
        medium = "ssd"
        """
    )
    command = [sys.executable, "-m", "bloompy", "fs", "serve", tmp_path / "files"]
    with subprocess.Popen(command, env=os.environ | {"BLOOMPY_CONFIG": str(configuration)}, stdout=subprocess.PIPE, text=True) as server:
        try:
            with Client(server.stdout.readline().strip()) as fs:
                bury(fs, "/a")
                assert epitaph_of(fs, "/a") == "007"
                fs.mkdir("/hot")
                fs.put(b"needs an SSD", "/hot/data")
        finally:
            server.terminate()


@pytest.mark.parametrize("section", ["fs.namenode", "fs.serve"])
def test_restore_and_backup_take_the_class_from_the_section_of_a_server(backups, section, tmp_path):
    configuration = tmp_path / "bloompy.toml"
    configuration.write_text(f'[{section}]\nprogram = "{extensions.__name__}:Graveyard"')
    done("--config", configuration, "fs", "restore", backups / "single", tmp_path / "names.db")
    done("--config", configuration, "fs", "backup", tmp_path / "backup", "--from", tmp_path / "names.db")


def test_the_error_for_a_missing_class_names_none_of_ours(backups, tmp_path):
    refused = run("fs", "restore", backups / "group", tmp_path / "names.db")
    assert "holds the state of Graveyard, but no class of yours was given" in refused.stderr

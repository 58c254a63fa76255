"""Against small NameNodes, each command of `bloompy fs` and `bloompy group` works, or refuses in one line that names the full server."""

import subprocess
import sys
from pathlib import Path

import click
import pytest

from bloompy_fs import Client, LocalCluster
from bloompy_fs.boom import BoomNameNode
from bloompy_fs.commands import fs as fs_commands
from tests.paxos.backups.disasters import run

pytestmark = pytest.mark.slow

PROGRAM = "--program bloompy_fs.boom:BoomNameNode"
WORKING = [
    "mkdir -p /d/e", "put local /d/f", "cat /d/f", "checksum /d/f", "cp /d/f /d/g", "datanodes", "df",
    "distcp fs://{all}/d fs://{all}/copy", "expunge", "find /d", "get /d got", "getmerge /d merged", "head /d/f", "health", "ls -R /",
    "members", "mv /d/g /d/h", "namenodes", "rm -r /copy", "rmdir /d/e", "safemode", "stat /d/f", "tail /d/f", "test -e /d", "text /d/f",
    "touch /new", "group status --group {all}",
]
REFUSED = [
    "append local /d/f", "backup saved", "backup saved --from {store}", "balance", "chgrp staff /d/f", "chmod 700 /d/f", "chown ann /d/f",
    "concat /d/f /d/h", "count /d", "decommission {datanode}", "du -s /d", "fsck", "members add {one}", "members remove {one}",
    "move {store}", "orphans", "quota show /d", "recover /d/f", "restore {store} new.db", "rm --trash /d/f", "safemode enter",
    "setrep 1 /d/f", "touch /new", "truncate 1 /d/f", "--user ann ls /",
    f"move local {PROGRAM}",
    f"namenode --listen 127.0.0.1:0 --store new.db --join {PROGRAM}",
    f"serve served --web 127.0.0.1:0 {PROGRAM}",
    "group add --group {all} {one}", "group remove --group {all} {one}", "group backup --group {all} saved",
]
ONLY_FOR_DATANODES = {"attach", "datanode"}


def test_the_lists_have_all_commands():
    listed = {line.split()[0] for line in (*WORKING, *REFUSED)}
    assert set(fs_commands.list_commands(click.Context(fs_commands))) <= listed | ONLY_FOR_DATANODES


@pytest.mark.parametrize(("namenodes", "partitions"), [(1, 1), (3, 2)])
def test_each_command_works_or_refuses(tmp_path, monkeypatch, namenodes, partitions):
    monkeypatch.chdir(tmp_path)
    Path("local").write_text("text\n")
    with LocalCluster(1, namenodes=namenodes, partitions=partitions, program=BoomNameNode, retention_s=600) as cluster:
        with cluster.client() as fs:
            [datanode] = fs.datanodes()
        store = next(cluster.directory.glob("namenode*.db"))
        names = {"all": cluster.namenode, "one": cluster.leader(), "store": store, "datanode": datanode.node}
        wrong = {}
        for line, must_work in (*((line, True) for line in WORKING), *((line, False) for line in REFUSED)):
            words = [word.format(**names) for word in (line if line.startswith("group") else f"fs {line}").split()]
            result = run(*words, env={"BLOOMPY_NAMENODE": cluster.namenode, "BLOOMPY_SECRET": cluster.secret})
            is_refused = result.exit_code != 0 and "the full " in result.stderr.strip().rpartition("\n")[2]
            if not (result.exit_code == 0 if must_work else is_refused):
                wrong[line] = result.output
    assert not wrong, "\n".join(f"{line}: {output}" for line, output in wrong.items())


def test_serve_runs_a_small_namenode_and_says_that_it_is_for_study(tmp_path):
    command = [sys.executable, "-m", "bloompy_fs", "serve", tmp_path, "--datanodes", "1", *PROGRAM.split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as server:
        try:
            with Client(server.stdout.readline().strip().removeprefix("fs://")) as fs:
                fs.put(b"text", "/a")
                assert fs.read("/a") == b"text"
        finally:
            server.terminate()
        assert server.communicate()[1].count("for study") == 1

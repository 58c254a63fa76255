"""The command line: `commands.txt` has what it prints; here is what files, other writers and signals have to do with it."""

from __future__ import annotations

import gzip
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from bloompy_fs import AsyncClient, Client
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.common.argument_checks import WrongArgument
from bloompy_fs.common.chmod_modes import mode_of
from tests.fs.patience import await_deaths
from tests.fs.transcripts import differing, stories

CLUSTER = {"datanodes": 2}
CLIENT = {"replication": 1}
STORIES = stories(Path(__file__).with_name("commands.txt"))


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A working directory with a few files."""
    monkeypatch.chdir(tmp_path)
    for name, count in {"logs/a.txt": 3, "logs/b.txt": 12, "logs/old/c.log": 1}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("".join(f"{name[-5]}{i}\n" for i in range(count)))
    os.utime("logs/a.txt", (1.5, 1e9))
    return tmp_path


@pytest.mark.slow
@pytest.mark.parametrize("title", STORIES)
def test_commands_print_what_is_written(run: Callable[..., Result], cluster: LocalCluster, title: str) -> None:
    assert differing(run, [line.replace("NAMENODE", cluster.namenode) for line in STORIES[title]]) == []


@pytest.mark.slow
def test_a_user_without_a_name_is_not_the_superuser(run: Callable[..., Result], cluster: LocalCluster, fs: Client) -> None:
    """As scripts have it in which a variable is not set."""
    for named in (["--user", "", "mkdir", "/x"], ["mkdir", "--user", ":staff", "/x"], ["mkdir", "/x"]):
        asked = run(*named, env={"BLOOMPY_NAMENODE": cluster.namenode, "BLOOMPY_SECRET": cluster.secret, "BLOOMPY_USER": ""})
        assert (asked.exit_code, "the user name is empty" in asked.stderr) == (1, True), named
    with pytest.raises(WrongArgument, match="the user name is empty"):
        cluster.client(user="")
    assert fs.ls("/") == []


def test_help_is_asked_for_as_in_hdfs(run: Callable[..., Result]) -> None:
    assert run("-usage", "-ls").output == run("ls", "--help").output
    assert run("-help").output == run("--help").output
    assert "use --namenode HOST:PORT, set BLOOMPY_NAMENODE" in run("ls", env={"BLOOMPY_NAMENODE": ""}).output


@pytest.mark.slow
def test_silence_is_no_answer(run: Callable[..., Result]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        asked = run("--namenode", f"127.0.0.1:{silent.getsockname()[1]}", "--timeout-s", "0.1", "test", "-e", "/x")
    assert (asked.exit_code, "did not answer" in asked.stderr) == (2, True)


def test_names_are_written_in_utf8_whatever_the_terminal_has(run: Callable[..., Result], cluster: LocalCluster) -> None:
    run("mkdir", "/caf\u00e9 \u20ac")
    environment = {"BLOOMPY_NAMENODE": cluster.namenode, "BLOOMPY_SECRET": cluster.secret}
    assert CliRunner(charset="latin-1").invoke(commands, ["ls", "-C"], env=environment).stdout_bytes == "/café €\n".encode()


@pytest.mark.slow
def test_what_changes_while_it_is_moved_here_stays_there(run: Callable[..., Result], fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    fs.put(b"some words", "/f")
    get_tree = AsyncClient.get_tree

    async def overtaken(client: AsyncClient, *paths: Any, **how: Any) -> int:
        copied = await get_tree(client, *paths, **how)
        await client.append(b"more", "/f")
        return copied

    monkeypatch.setattr(AsyncClient, "get_tree", overtaken)
    assert "it changed during the copy, so it was not removed" in run("moveToLocal", "/f", "f").stderr
    assert run("tail", "-c", "4", "/f").output == "more"


@pytest.mark.slow
def test_packed_files_are_shown_as_text(run: Callable[..., Result]) -> None:
    Path("packed").write_bytes(gzip.compress(b"packed\n"))
    Path("damaged").write_bytes(gzip.compress(b"packed\n")[:-9])
    run("put", "packed", "damaged", "logs/a.txt", "/")
    assert run("text", "/packed", "/a.txt").output == "packed\na0\na1\na2\n"
    assert "Error: /damaged: it is corrupt, or not a gzip file" in run("text", "/damaged").stderr


@pytest.mark.slow
def test_programs_are_told_in_json(run: Callable[..., Result], cluster: LocalCluster, fs: Client) -> None:
    def told(*arguments: str) -> Any:
        return json.loads(run(*arguments, "--json").stdout)

    fs.put(b"abc" * 400, "/f")
    [listed], [known] = told("ls", "-h"), told("stat", "/f")
    assert (listed["path"], listed["size_bytes"], listed["is_dir"]) == ("/f", 1_200, False)
    assert known.items() >= listed.items()
    assert [(chunk["length_bytes"], len(chunk["holders"])) for chunk in known["chunks"]] == [(1_200, 1)]
    assert [one["path"] for one in told("find", "/", "-iname", "F*")] == ["/f"]
    assert run("find", "/", "--print0").stdout_bytes == b"/\0/f\0"
    assert told("count", "/")[0]["names_quota"] == -1
    assert 0 < told("df", "/")["size_bytes"] <= shutil.disk_usage(cluster.directory).total, "the two DataNodes share this disk"
    assert [one["address"] for one in told("namenodes")] == [cluster.namenode]
    health = told("health")
    assert (health["lost"], health["datanodes"][0]["free_bytes"] > 0, len(health["datanodes"])) == (0, True, 2)


@pytest.mark.slow
def test_datanodes_leave_and_are_missed(run: Callable[..., Result], cluster: LocalCluster, fs: Client) -> None:
    node = fs.datanodes()[0].node
    assert run("decommission", node).exit_code == 0
    assert re.search(f"^{node}  .*  (leaving|left)  ", run("datanodes").output, re.MULTILINE)
    assert run("decommission", "--undo", node).exit_code == 0
    assert run("datanodes").output.count("  live  ") == 2
    assert run("health").output.splitlines()[1].split()[1:3] == ["alone", "-"]
    cluster.kill_datanode("datanode0")
    await_deaths(cluster, fs)
    [silent] = json.loads(run("health", "--json").output)["dead_datanodes"]
    assert re.search(rf"^{silent['node']}  .*  DEAD since \d", run("health").output, re.MULTILINE)


MODES = ["0", "644", "1777", "u+x", "go-w", "a=r", "u=rwX,go=", "a+X", "ug+rw,o-rwx", "u-w+x", "g=r-x", "a+t", "a-t,o=w", "u+t", "=rx"]


@pytest.mark.slow
@pytest.mark.parametrize("text", MODES)
def test_a_permission_means_what_it_means_to_the_chmod_of_this_machine(text: str, tmp_path: Path) -> None:
    (file := tmp_path / "file").touch()
    (directory := tmp_path / "directory").mkdir()
    for now in (0o000, 0o644, 0o711, 0o1777):
        for path in (file, directory):
            path.chmod(now)
        subprocess.run(["chmod", text, file, directory], check=True)
        for path in (file, directory):
            assert mode_of(text, now, path is directory) == path.stat().st_mode & 0o1777, (now, path)


def test_what_is_no_permission_is_said() -> None:
    for text in ("", "8", "u", "x", "u+q", "u+r,", "77777", "+-z"):
        with pytest.raises(ValueError, match="write a number such as 644"):
            mode_of(text, 0, False)


# --- as processes ------------------------------------------------------------------------------------------------


def begun(cluster: LocalCluster, *arguments: str) -> subprocess.Popen[bytes]:
    environment = {**os.environ, "BLOOMPY_NAMENODE": cluster.namenode, "BLOOMPY_SECRET": cluster.secret}
    command = [sys.executable, "-m", "bloompy_fs", *arguments]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment)


def ended(process: subprocess.Popen[bytes], number: signal.Signals) -> tuple[int, bytes]:
    """The exit status after a signal, and what it said, but for how long it waited: that depends on what else this machine does."""
    process.send_signal(number)
    status = process.wait(60)  # though standard input is still open
    assert process.stderr is not None
    return status, b"".join(line for line in process.stderr if b"no answer yet" not in line)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "status", "said"),
    [(signal.SIGINT, 130, b"interrupted\n"), pytest.param(signal.SIGTERM, 143, b"terminated\n", marks=pytest.mark.slow)],
)
def test_a_signal_ends_a_copy_and_removes_what_was_copied(
    cluster: LocalCluster, fs: Client, number: signal.Signals, status: int, said: bytes
) -> None:
    with begun(cluster, "put", "-", "/endless") as process:
        try:
            cluster.wait_for(lambda: fs.summary("/").unfinished > 0, "the copy to begin")
            assert ended(process, number) == (status, said)
        finally:
            process.kill()
    assert fs.summary("/").unfinished == 0
    assert not fs.exists("/endless")


@pytest.mark.slow
def test_tail_follows_a_file_that_grows_and_one_that_takes_its_place(cluster: LocalCluster, fs: Client) -> None:
    fs.put(b"old\nlast\n", "/log")
    with begun(cluster, "tail", "-f", "-n", "1", "/log") as process:
        assert process.stdout is not None
        try:
            assert process.stdout.readline() == b"last\n"
            fs.append(b"more\n", "/log")
            assert process.stdout.readline() == b"more\n"
            fs.put(b"new\n", "/log", replace=True)
            assert process.stdout.readline() == b"new\n"
            assert ended(process, signal.SIGINT) == (130, b"/log was replaced; here it is from the beginning:\ninterrupted\n")
        finally:
            process.kill()

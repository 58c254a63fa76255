"""Servers as processes of their own: what their starter hears of those that fail, and that nothing of them is left."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from bloompy.commands.serving.launchers import ProcessServer, wait_for


@pytest.mark.slow
def test_a_server_that_does_not_come_up_shows_its_log(tmp_path: Path) -> None:
    server = ProcessServer("bloompy", ["fs", "namenode", "--no-such-option"], "a secret of the tests", "namenode", tmp_path)
    with pytest.raises(RuntimeError, match=r"(?s)namenode ended with exit status 2\n.*No such option"):
        server.wait_until_listening()


def test_a_server_that_says_nothing_is_given_up(tmp_path: Path) -> None:
    server = ProcessServer("bloompy", ["fs", "--help"], "a secret of the tests", "sleeper", tmp_path)
    with pytest.raises(TimeoutError, match="sleeper did not start within 0 s"):
        server.wait_until_listening(timeout_s=0)
    assert server.process.returncode is not None


def has_ended(process: psutil.Process) -> bool:
    """Return whether a process is a zombie or gone. It may turn from one into the other between two questions."""
    try:
        return not process.is_running() or process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


PARENT = """
import subprocess, sys, time
child = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(1000)"])
print("listening on 127.0.0.1:1", flush=True)
print(child.pid, flush=True)
time.sleep(1000)
"""


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "kill"])
def test_what_a_server_started_ends_with_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, end: str) -> None:
    (tmp_path / "parent.py").write_text(PARENT)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    server = ProcessServer("parent", [], "a secret of the tests", "parent", tmp_path)
    assert server.wait_until_listening() == "127.0.0.1:1"
    wait_for(lambda: len(server.log.read_text().splitlines()) == 2, "the child's number")
    child = psutil.Process(int(server.log.read_text().split()[-1]))
    getattr(server, end)()
    wait_for(lambda: has_ended(child), "the end of the child")


STARTER = """
import pathlib, sys, time
from bloompy.commands.serving.launchers import ProcessServer
server = ProcessServer("parent", [], "a secret of the tests", "parent", pathlib.Path("."))
server.wait_until_listening()
print(server.process.pid, flush=True)
time.sleep(1000)
"""


@pytest.mark.slow
def test_a_server_ends_with_whoever_started_it_also_after_kill_9(tmp_path: Path) -> None:
    (tmp_path / "parent.py").write_text(PARENT)
    environment = {**os.environ, "PYTHONPATH": f"{tmp_path}{os.pathsep}{Path(__file__).parents[3]}"}
    with subprocess.Popen([sys.executable, "-c", STARTER], cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True) as starter:
        assert starter.stdout is not None
        server = psutil.Process(int(starter.stdout.readline()))
        wait_for(lambda: len(server.children()) == 1, "what it starts")
        family = [server, *server.children()]
        starter.send_signal(signal.SIGKILL)
    wait_for(lambda: all(map(has_ended, family)), "the end of the server")

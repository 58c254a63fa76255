"""The command line: jobs of one's own, what is shown of them, and servers."""

from __future__ import annotations

import json
import re
import socket
import subprocess
import time
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import psutil
import pytest
from click.testing import CliRunner

from bloompy.commands.credential_options import read_secret
from bloompy_mr import Job, LocalCluster
from bloompy_mr.commands import mr
from tests.mr.common import SECRET, lines_of, tasktracker, until

JOB = '''
import beside

class Initials:
    """Words by their first letter."""

    reduces = 3

    def map(self, key, line):
        print("at", key)
        for word in line.split():
            yield beside.first(word), word

    def reduce(self, letter, words):
        yield letter, " ".join(sorted(set(words)))

class Broken:
    def map(self, key, line):
        yield int(line), 1
'''


def invoke(*arguments: object, status: int = 0) -> Any:
    result = CliRunner().invoke(mr, [str(one) for one in arguments])
    assert result.exit_code == status, result.output
    assert "Traceback" not in result.output or "FAILED" in result.output
    return result


@pytest.fixture
def there(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """Commands ask the cluster of all tests."""
    monkeypatch.setenv("BLOOMPY_SECRET", SECRET.decode())
    monkeypatch.setenv("BLOOMPY_JOBTRACKER", cluster.address)


@pytest.mark.slow
@pytest.mark.usefixtures("there")
def test_a_job_of_ones_own_may_use_a_module_beside_it_and_is_shown(text: Path, tmp_path: Path) -> None:
    (tmp_path / "initials.py").write_text(JOB)
    (tmp_path / "beside.py").write_text("def first(word):\n    return word[0]\n")
    told = json.loads(invoke("run", f"{tmp_path / 'initials.py'}:Initials", "--input", text, "--output", tmp_path / "out", "--quiet", "--json").stdout)
    assert sorted(lines_of(tmp_path / "out")) == ["1\t12", "a\ta alles", "i\tis", "r\trose", "ü\tüber"]
    broken = invoke("run", f"{tmp_path / 'initials.py'}:Broken", "--input", text, "--output", tmp_path / "none", "--quiet", status=1).output
    for words in ("FAILED: task 0 failed 4 times", "yield int(line), 1", "record: 'a rose is a rose'"):
        assert words in broken
    assert not (tmp_path / "none").exists()
    job = told["jobid"]
    assert re.search(rf" {job}  SUCCEEDED .*Initials\n", invoke("jobs").output)
    assert re.match(r"Initials: SUCCEEDED, \d+ of \d+ maps?, 3 of 3 reduces\n  map 0.0  SUCCEEDED", invoke("status", job).output)
    assert re.match(r"==> map 0\.0 on .*\nat 0\nat 17\n", invoke("logs", job, "--task", 0, "--follow").output)
    status = json.loads(invoke("status", job, "--json").stdout)
    assert (status["status"], status["finish_s"] > status["submit_s"], status["obstacle"]) == ("SUCCEEDED", True, "")
    assert "SUCCEEDED" in {one["state"] for one in json.loads(invoke("attempts", job, "--json").stdout)}
    assert [one["map_slots"] for one in json.loads(invoke("trackers", "--json").stdout)] == [2, 2]
    assert "has no job 999" in invoke("kill", 999, status=1).output


RUN = ("--input", "x", "--output", "y")


@pytest.mark.parametrize(("arguments", "message"), [
    (("run", "wordcont", *RUN), "there is no job 'wordcont'"), (("run", "grep", *RUN), "grep takes 1 argument, not 0"),
    (("run", "no_such_module:Job", *RUN), "module 'no_such_module' cannot be imported"), (("run", "os:path_of_nothing", *RUN), "module 'os' has no "),
    (("jobs", "--jobtracker", "127.0.0.1:1"), "no secret given"), (("jobtracker", "--speculative-cap", "5"), "5.0 is not in the range"),
], ids=lambda one: one[1] if isinstance(one, tuple) else "")  # fmt: skip
def test_mistakes_are_told_without_a_traceback(arguments: tuple[str, ...], message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("BLOOMPY_SECRET", raising=False)
    assert message in invoke(*arguments, status=2 if "jobs" in arguments or "jobtracker" in arguments else 1).output


def test_a_wrong_job_leaves_no_fork_server_running(monkeypatch: pytest.MonkeyPatch) -> None:
    fork_server = Mock()
    monkeypatch.setattr("bloompy_mr.tracker.fork_server_launcher.start_fork_servers", lambda count, may_be_copies: [fork_server])
    invoke("run", "wordcont", *RUN, status=1)
    fork_server.end.assert_called_once()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_secret_is_the_same_however_its_file_was_saved(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "secret"
    path.write_bytes("5ecret\r\n".encode(encoding))
    path.chmod(0o600)
    assert read_secret(path) == b"5ecret"
    path.write_bytes(b"\xff\xfe\x00\xd8\x01")  # bytes that are no text
    assert read_secret(path) == b"\xff\xfe\x00\xd8\x01"


@pytest.mark.slow
def test_a_tasktracker_stops_on_a_signal_with_its_workers_and_nothing_is_left_of_their_job(text: Path, tmp_path: Path) -> None:
    with LocalCluster(0, map_slots=1, reduce_slots=1, secret=SECRET) as made, tasktracker(made.address) as process:
        made.client.submit(Job(map=lambda at, line: [time.sleep(1000)]), str(text), str(tmp_path / "out"))
        workers = until(lambda: psutil.Process(process.pid).children(recursive=True)[1:])  # the first one makes them
        process.terminate()
        assert process.wait(60) == 0
        assert not any(worker.is_running() for worker in workers)
    assert list(tmp_path.iterdir()) == [text]


@pytest.mark.slow
def test_a_tasktracker_says_after_a_second_whom_it_waits_for() -> None:
    with socket.socket() as held:  # nobody listens at this test's own address
        held.bind(("127.0.0.1", 0))
        nobody = f"127.0.0.1:{held.getsockname()[1]}"
        with tasktracker(nobody, stderr=subprocess.PIPE) as process:
            assert process.stderr is not None
            assert re.search(rf"cannot reach the JobTracker at {nobody} \(Connection refused\)", process.stderr.readline())
            assert process.poll() is None

"""Jobs on an imitation of macOS, where a forked process may crash, and disks ignore case."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from bloompy_mr import LocalCluster
from bloompy_mr.errors import DataError, InputError
from bloompy_mr.io.output_commit import JobOutput
from bloompy_mr.jobs.sidefiles import SideFileCache, sent
from bloompy_mr.jobs.work_interface import RenamedSideFile
from tests.mr.common import PATIENT

FORK_SERVER_ON_MACOS = """
import os, sys
if "bloompy_mr.worker.fork_server" in sys.orig_argv:
    sys.platform = "darwin"
    del os.fork
"""


@pytest.mark.slow
def test_workers_are_not_forked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "sitecustomize.py").write_text(FORK_SERVER_ON_MACOS)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    (tmp_path / "in").write_text("line\n")
    has_crashed = tmp_path / "crashed"

    class CrashesOnce:
        def map(self, offset, line):
            import sys

            if not has_crashed.exists():
                has_crashed.touch()
                os._exit(3)
            assert "bloompy_mr.worker.fork_server" not in sys.orig_argv
            assert os.getpgrp() == os.getpid()
            yield line, 1

        def reduce(self, line, counts):
            yield line, sum(counts)

    with LocalCluster(**PATIENT) as cluster:
        cluster.client.wait(cluster.client.submit(CrashesOnce, str(tmp_path / "in"), str(tmp_path / "out"), reduces=1))
    assert (tmp_path / "out/part-00000").read_text() == "line\t1\n"


def test_two_named_outputs_share_no_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    output = JobOutput(str(tmp_path / "out"), str(tmp_path / "work"))
    output.begin("first", "Paris")
    monkeypatch.setattr(type(output.files), "make_directory", lambda files, path: None)  # The disk says that it exists.
    output.begin("second", "Paris")
    with pytest.raises(DataError, match="cannot tell the output 'paris' from 'Paris'"):
        output.begin("third", "paris")


def test_a_task_does_not_get_the_wrong_side_file(tmp_path: Path) -> None:
    given = []
    for number, name in enumerate(["Words", "words"]):
        (tmp_path / str(number)).write_text(name)
        given.append(RenamedSideFile(path=str(tmp_path / str(number)), name=name))
    (tmp_path / "task").mkdir()
    if not (tmp_path / "TASK").exists():
        (tmp_path / "task/words").symlink_to("Words")
    cache = SideFileCache(tmp_path / "cache", lambda: None)
    with pytest.raises(InputError, match="cannot tell the side file words from Words"):
        cache.lay_out(sent(given, str(tmp_path / "work"), b""), tmp_path / "task", b"")

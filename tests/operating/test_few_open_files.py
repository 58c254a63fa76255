"""A shell of macOS allows 256 open files. Nodes and local clusters raise that limit, or say at once that they cannot."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

HEAD = """
from contextlib import ExitStack
import bloompy_fs, bloompy_mr, bloompy_paxos
from bloompy import Bloom, Node, table
from bloompy.sim import Simulation
"""
PROGRAMS = {
    "nodes": """
class Shop(Bloom):
    item = table("name", durable=True)
with ExitStack() as stack:
    for number in range(16):
        stack.enter_context(Node(Shop(), "127.0.0.1:0", store=f"{number}.db"))
""",
    "files": "with bloompy_fs.LocalCluster(4) as cluster, cluster.client() as fs: fs.put(b'text', '/file')",
    "log": "with bloompy_paxos.LocalCluster(3) as cluster, cluster.client() as store: store.put('key', 1)",
    "jobs": "with bloompy_mr.LocalCluster(3): pass",
    "simulation": "with bloompy_fs.LocalCluster(32, sim=Simulation()): pass",
}


def run_with_64_files(program: str, option: str, folder: Path) -> subprocess.CompletedProcess[str]:
    command = ["sh", "-c", f'ulimit {option} 64 && exec "$@"', "sh", sys.executable, "-c", HEAD + PROGRAMS[program]]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("program", PROGRAMS)
def test_a_low_soft_limit_does_no_harm(program: str, tmp_path: Path) -> None:
    done = run_with_64_files(program, "-Sn", tmp_path)
    assert done.returncode == 0, done.stderr
    assert "too many" not in done.stderr.lower()


@pytest.mark.parametrize("program", PROGRAMS)
def test_a_low_hard_limit_is_named(program: str, tmp_path: Path) -> None:
    errors = run_with_64_files(program, "-n", tmp_path).stderr
    *_, message, hint = errors.splitlines()
    assert "TooFewOpenFiles: [BLM415]" in message
    assert "ulimit -n 1024" in hint
    assert "too many" not in errors.lower()

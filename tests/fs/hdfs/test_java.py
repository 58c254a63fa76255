"""Hadoop's own client in Java while DataNodes fail.

    .ci/foreign tests/fs/hdfs/test_java.py
"""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from benchmarks import hdfs
from bloompy_fs.commands.supervisor import LOOPBACK, ServedDirectory

pytestmark = [pytest.mark.foreign, pytest.mark.skipif(not hdfs.installed(), reason="a Java, or the jars of HDFS")]


@pytest.mark.parametrize("policy", ["NEVER", "ALWAYS"])
def test_a_writer_goes_on_when_a_datanode_is_killed(tmp_path: Path, policy: str) -> None:
    """Java continues the block with the DataNodes that are left, or also with another one that gets a copy."""
    with ServedDirectory(tmp_path / "fs", datanodes=4, hdfs=LOOPBACK) as served:
        command = hdfs.program(tmp_path, Path(__file__).with_name("Flushing.java"), served.urls[-1], policy)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:
            assert writer.stdin is not None
            assert writer.stdout is not None
            for line in writer.stdout:
                if line == "5\n":
                    served.datanodes[next((tmp_path / "fs").glob("datanode*/*.part")).parent.name].kill()
                    writer.stdin.close()  # The writer has waited for this.
            assert line == "all there\n"

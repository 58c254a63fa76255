"""Simulated jobs take local paths with a drive and backslashes."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from bloompy.sim import Simulation
from bloompy_mr import LocalCluster


class WordCount:
    def map(self, offset, line):
        for word in line.split():
            yield word, 1

    def reduce(self, word, counts):
        yield word, sum(counts)


def test_a_simulated_job_reads_and_writes_local_files(tmp_path: Path) -> None:
    for name in ("a.txt", "b.txt"):
        (tmp_path / name).write_bytes("Łódź is\r\nŁódź\r\n".encode())
    (tmp_path / "out").mkdir()
    with closing(Simulation()) as sim, LocalCluster(1, sim=sim) as cluster:
        cluster.client.run(WordCount, tmp_path / "*.txt", tmp_path / "out", reduces=1)
    assert (tmp_path / "out/part-00000").read_bytes() == "is\t2\nŁódź\t4\n".encode()

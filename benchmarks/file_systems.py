"""Starts our file system and the real HDFS side by side."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks import hdfs
from benchmarks.measure import Unavailable, require_packages
from bloompy_fs.commands.supervisor import LOOPBACK, ServedDirectory


def require_hdfs() -> None:
    """Raise Unavailable unless HDFS and its client can run here."""
    if not hdfs.installed():
        raise Unavailable(f"HDFS needs Java, and its jars in {hdfs.VARIABLE}. `benchmarks/hdfs.py` says where to get them.")
    require_packages("hdfs_native")


@contextmanager
def both_file_systems() -> Iterator[tuple[ServedDirectory, str]]:
    """Yield our servers, as `bloompy fs serve` starts them, and the URL of HDFS. Each has one NameNode and one DataNode."""
    require_hdfs()
    with (
        TemporaryDirectory() as our_directory,
        TemporaryDirectory() as their_directory,
        ServedDirectory(Path(our_directory), datanodes=1, hdfs=LOOPBACK) as ours,
        hdfs.cluster(Path(their_directory)) as theirs,
    ):
        yield ours, theirs.address

"""Java's shell and Spark while the leading NameNode is killed. The job and the configuration are those of `docs/hdfs.md`.

    .ci/foreign tests/fs/hdfs/test_failover.py
"""

from __future__ import annotations

import io
import random
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from bloompy_fs import Client
from bloompy_fs.commands.supervisor import LOOPBACK, ServedDirectory
from tests.docs.pages import ROOT, blocks
from tests.fs.hdfs import hadoop

pytestmark = pytest.mark.foreign

PAGE = (ROOT / "docs" / "hdfs.md").read_text(encoding="utf-8")


@contextmanager
def three_namenodes(folder: Path) -> Iterator[tuple[ServedDirectory, Client]]:
    """They are `hdfs://files` for Java's clients that have the configuration in this folder."""
    with ServedDirectory(folder / "fs", namenodes=3, hdfs=LOOPBACK) as served, served.client() as fs:
        hadoop.configure_namenodes(folder, served.hdfs)
        yield served, fs


def kill_leader(served: ServedDirectory, client: subprocess.Popen[str], when: Callable[[], object]) -> None:
    """Kill the leader as soon as something is so, and start it again once another one leads."""
    leader = served.leader()
    while not when():
        assert client.poll() is None, "the client has ended too early"
        time.sleep(0.05)  # Without a pause, this loop and the leader would take as much CPU as the client.
    served.kill_namenode(leader)
    assert client.poll() is None, "the client has ended before the leader"
    served.leader()
    # The client waits while the NameNode starts. It could otherwise pass the moment at which the test wants to kill the next leader.
    client.send_signal(signal.SIGSTOP)
    try:
        served.start_namenode(leader)
    finally:
        client.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("version", hadoop.JAVAS)
def test_the_shell_copies_150_files_while_the_leader_is_killed_twice(tmp_path: Path, version: str) -> None:
    draw, java = random.Random(34), hadoop.java(version, tmp_path)
    files = {f"{number:03}": draw.randbytes(draw.choice([0, 100, 70_000, 1_200_000])) for number in range(150)}
    (tmp_path / "many").mkdir()
    for name, data in files.items():
        (tmp_path / "many" / name).write_bytes(data)
    command = [*java, "org.apache.hadoop.fs.FsShell", "-D", f"dfs.blocksize={2**20}", "-put", "many", "hdfs://files/"]
    with three_namenodes(tmp_path) as (served, fs), hadoop.ended(subprocess.Popen(command, cwd=tmp_path, text=True)) as shell:
        for count in (30, 100):
            kill_leader(served, shell, lambda count=count: len(fs.glob("/many/*")) >= count)
        assert shell.wait(hadoop.LIMIT_S) == 0
        assert [(one.name, one.is_open) for one in fs.ls("/many")] == [(name, False) for name in files]
        assert [name for name, data in files.items() if fs.read(f"/many/{name}") != data] == []


def submit(folder: Path, fs: Client, books: list[str], url: str) -> subprocess.Popen[str]:
    """Start the job of the guide."""
    [job] = [one.text for one in blocks(PAGE) if one.text.startswith("# words.py")]
    (folder / "words.py").write_text(job, encoding="utf-8")
    fs.mkdir("/books")
    for number, book in enumerate(books):
        fs.put(book.encode(), f"/books/{number}.txt")
    return hadoop.spark_submit(folder, "words.py", url)


def check_output(fs: Client, books: list[str]) -> None:
    """Both outputs have each word once, and nothing is left of the committer's work."""
    from pyarrow import parquet

    wanted = sorted(Counter(" ".join(books).split()).items())
    lines = b"".join(fs.read(one.path) for one in fs.glob("/counts/part-*")).decode().splitlines()
    assert sorted((word, int(n)) for word, n in map(str.split, lines)) == wanted
    rows = [row for one in fs.glob("/table/part-*") for row in parquet.read_table(io.BytesIO(fs.read(one.path))).to_pylist()]
    assert sorted((row["word"], row["n"]) for row in rows) == wanted
    for output in ("/counts", "/table"):
        assert [one.name for one in fs.ls(output) if not one.name.startswith("part-")] == ["_SUCCESS"]


def test_spark_does_what_the_guide_says(tmp_path: Path) -> None:
    hadoop.spark_home()
    books = ["some words\n", "more words\n"]
    with ServedDirectory(tmp_path / "fs", hdfs=LOOPBACK) as served, served.client() as fs:
        with hadoop.ended(submit(tmp_path, fs, books, served.urls[-1])) as job:
            printed, _ = job.communicate(timeout=hadoop.LIMIT_S)
        assert job.returncode == 0
        assert f"# prints {printed}" in PAGE
        check_output(fs, books)


def test_spark_completes_its_output_while_the_leader_is_killed_three_times(tmp_path: Path) -> None:
    hadoop.spark_home()
    draw = random.Random(34)
    books = [" ".join(f"w{draw.randrange(3_000)}" for _ in range(2_000)) for _ in range(16)]
    with three_namenodes(tmp_path) as (served, fs), hadoop.ended(submit(tmp_path, fs, books, "hdfs://files")) as job:
        for path in ("/counts/_temporary/0/task*", "/counts/part-*", "/table/_temporary/0/task*"):
            kill_leader(served, job, lambda path=path: fs.glob(path))
        job.communicate(timeout=hadoop.LIMIT_S)
        assert job.returncode == 0
        check_output(fs, books)

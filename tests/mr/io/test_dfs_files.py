"""MapReduce over bloompy_fs: chunks are splits, tasks go to where the chunks are, output is in the file system."""

from __future__ import annotations

import gzip
import random
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from attrs import evolve

import bloompy_fs
from bloompy.schema import Column
from bloompy_mr import Job, LocalCluster
from bloompy_mr.errors import JobError
from bloompy_mr.examples import wordcount
from bloompy_mr.flows.formats.file_discovery import find_files
from bloompy_mr.flows.formats.options import FileOptions
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.io.dfs_files import FsFiles
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.line_reader import batches_of
from bloompy_mr.io.splits import splits_of
from tests.mr.common import SECRET, TEXT

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def fs(root: str) -> Iterator[bloompy_fs.Client]:
    with bloompy_fs.Client(root.removeprefix("fs://"), SECRET, chunk_size=5000, replication=1) as client:
        client.mkdir("/in")
        for i in range(2):
            client.put(TEXT.encode(), f"/in/{i}.txt")
        yield client


def test_splits_are_chunks_with_their_machines(root: str, fs: bloompy_fs.Client) -> None:
    found = splits_of([root + "/in"], secret=SECRET)
    assert sum(one.split.length for one in found) == 2 * len(TEXT.encode())
    assert {(one.split.path, one.split.start) for one in found} == {(f"{root}/in/{i}.txt", start) for i in range(2) for start in (0, 5000)}
    assert {one.hosts for one in found} <= {("m0",), ("m1",)}
    for path in ("/nothing", "/in/*.log", "/no*/where"):
        with pytest.raises(JobError, match="no file at 'fs://"):
            splits_of([root + path], secret=SECRET)
    with pytest.raises(JobError, match="is not a path in a bloompy file system"):
        splits_of(["fs://somewhere"], secret=SECRET)


def test_files_that_are_replaced_and_committed(root: str, fs: bloompy_fs.Client) -> None:
    files = FsFiles(SECRET)
    fs.put(b"one", "/state")
    before = files.state(root + "/state")
    assert files.state(root + "/state") == before
    fs.put(b"two", "/state", replace=True)
    assert files.state(root + "/state") != before
    for text in ("first", "second"):  # output of another attempt stays
        with files.create(f"{root}/commit/{text}") as out:
            out.write(text.encode())
        files.commit(f"{root}/commit/{text}", f"{root}/commit/part")
    assert [(one.name, fs.read(one.path)) for one in fs.ls("/commit")] == [("part", b"first")]


def test_jobs_from_and_to_the_file_system(root: str, fs: bloompy_fs.Client, cluster: LocalCluster, tmp_path: Path) -> None:
    """Lines across chunks are read once; side files and named outputs may be there, too."""

    def map(offset: int, line: str) -> Iterator[tuple[Any, ...]]:
        if offset == 0:
            yield Path("there").read_text(), len(Path("here").read_bytes()), "read"
        yield from wordcount.map(offset, line)

    fs.put(b"in the file system", "/there")
    (tmp_path / "here").write_bytes(bytes(3_000_000))
    job = evolve(wordcount.make(), map=map, side_files=[root + "/there", str(tmp_path / "here")])
    assert cluster.client.run(job, root + "/in/0.txt", root + "/out/deep").maps >= 2
    assert [one.name for one in fs.ls("/out/deep")] == ["_SUCCESS", "part-00000", "part-00001", "read"]
    text = "".join(fs.read(f"/out/deep/part-0000{i}").decode() for i in range(2))
    assert {word: int(number) for word, number in (line.split("\t") for line in text.splitlines())} == Counter(TEXT.split())
    assert b"".join(fs.read(one.path) for one in fs.ls("/out/deep/read")) == b"in the file system\t3000000\n"
    cluster.client.run(Job(map=lambda offset, line: [(offset, line)]), root + "/in/0.txt", root + "/copy")
    lines = sorted((int(line.split("\t")[0]), line.split("\t")[1]) for one in fs.ls("/copy") for line in fs.read(one.path).decode().splitlines())
    assert [line for _, line in lines] == TEXT.splitlines()
    assert not [one.name for one in fs.ls("/") if one.name.startswith(".")]


def test_text_is_read_there_as_it_is_here(root: str, fs: bloompy_fs.Client, tmp_path: Path) -> None:
    """Larger than a chunk, in subdirectories, compressed or in UTF-16, whose characters the ends of chunks cut."""
    texts = {"a.gz": gzip.compress(random.Random(1).randbytes(3000).hex().encode()), "deep/er/b.txt": TEXT[:1500].encode("utf-16"),
             "deep/_c": b"no\n", "deep/d[1].txt": b"one\rtwo\r" * 300, "done/_SUCCESS": b"", "done/part-00000": b"no\n"}  # fmt: skip
    with bloompy_fs.Client(root.removeprefix("fs://"), SECRET, chunk_size=1999, replication=1) as client:
        for name, data in texts.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_bytes(data)
            client.mkdir(f"/text/{name}".rpartition("/")[0], parents=True)
            client.put(data, f"/text/{name}")
    found: dict[str, Any] = {}
    for directory, files in ((str(tmp_path), LocalFiles()), (root + "/text", FsFiles(SECRET))):
        for pattern in ("", "/*", "/**/*.txt", "/d*/*r", "/deep/d[1].txt", "/deep/_c"):
            splits = [placed.split for placed in splits_of([directory + pattern], secret=SECRET, split_bytes=1501)]
            batches = [(split.path.removeprefix(directory), batch) for split in splits for batch in batches_of(files, split)]
            lines = sorted((path, key, line) for path, batch in batches for key, line in zip(batch.keys, batch.values, strict=False))
            assert lines
            assert found.setdefault(pattern, lines) == lines
    assert [line for name, _, line in found["/**/*.txt"] if name == "/deep/er/b.txt"] == TEXT[:1500].splitlines()


def test_a_flow_reads_the_partitions_that_it_needs_and_no_table_with_a_log(root: str, fs: bloompy_fs.Client) -> None:
    contents = {"day=1/a.csv": b"PK\x03\x04", "day=2/a.csv": b"n\n7\n", "day=2/_SUCCESS": b"", "_old/d/a.parquet": b"", "_old/_delta_log/0": b""}
    for name, content in contents.items():
        with FsFiles(SECRET).create(f"{root}/table/{name}") as file:
            file.write(content)
    columns = [Column("day", int), Column("n", int)]
    for pattern in ("table", "table/day=*/*"):
        data_set = find_files(f"{root}/{pattern}", FileOptions(), columns, SECRET, 1000, is_needed=lambda values: values[0] == 2)
        (placed,) = data_set.splits
        assert [batch.rows for batch in data_set.reader.read(FsFiles(SECRET), placed.split, frozenset({0, 1}), Bad())] == [[(2, 7)]]
    with pytest.raises(JobError, match="a Delta table"):
        find_files(f"{root}/table/_old/d", FileOptions(), columns, SECRET, 1000)

"""`bloompy://` as fsspec wants it: its own tests for file systems, and what it leaves open."""

from __future__ import annotations

import gc
import io
import os
import pickle
import random
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any
from uuid import uuid4

import fsspec
import pytest
from fsspec.tests.abstract import (
    AbstractCopyTests,
    AbstractFixtures,
    AbstractGetTests,
    AbstractOpenTests,
    AbstractPipeTests,
    AbstractPutTests,
)

from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import UsageError
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_fs.fsspec_files import AdaptiveReadAhead


@pytest.fixture
def fs(cluster: LocalCluster) -> BloompyFileSystem:
    return BloompyFileSystem(cluster.namenode, secret=cluster.secret, replication=1)


@pytest.fixture
def url(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> str:
    """Of a directory that is not there yet."""
    monkeypatch.setenv("BLOOMPY_SECRET", cluster.secret)
    fsspec.register_implementation("bloompy", BloompyFileSystem, clobber=True)  # the tree may be newer than what is installed
    return f"bloompy://{cluster.namenode}/{uuid4()}"


class Fixtures(AbstractFixtures):
    """What fsspec's own tests need."""

    @pytest.fixture
    def fs(self, cluster: LocalCluster) -> BloompyFileSystem:
        return BloompyFileSystem(cluster.namenode, secret=cluster.secret, replication=1)

    @pytest.fixture
    def fs_path(self) -> str:
        return "/"


class TestSome(AbstractOpenTests, AbstractPipeTests, Fixtures):
    """Few that take little, and one of each kind of the following."""

    test_copy = AbstractCopyTests.test_copy_directory_to_existing_directory
    test_get = AbstractGetTests.test_get_directory_to_existing_directory
    test_put = AbstractPutTests.test_put_directory_to_existing_directory


@pytest.mark.slow
class TestCopyAndGet(AbstractCopyTests, AbstractGetTests, Fixtures):
    pass


@pytest.mark.slow
class TestPut(AbstractPutTests, Fixtures):
    pass


@pytest.mark.slow
def test_a_file_is_known_by_what_fsspec_calls_it(fs: BloompyFileSystem) -> None:
    fs.pipe_file("/known/a.txt", b"some words")
    [found] = fs.ls("/known")
    assert found == fs.info("/known/a.txt") == fs.ls("/known/a.txt")[0]
    assert (found["name"], found["size"], found["type"], found["replication"]) == ("/known/a.txt", 10, "file", 1)
    assert fs.created("/known/a.txt") <= fs.modified("/known/a.txt")
    before = fs.checksum("/known/a.txt")
    assert fs.checksum("/known/a.txt") == before
    fs.pipe_file("/known/a.txt", b"more words")
    assert fs.checksum("/known/a.txt") != before
    assert [fs.cat_file("/known/a.txt", *stretch) for stretch in ((5,), (-5, -1), (2, 1))] == [b"words", b"word", b""]
    assert fs.unstrip_protocol("/known/a.txt") == f"bloompy://{fs.namenode}/known/a.txt"


def test_silence_is_not_absence_and_another_file_system_not_this_one(fs: BloompyFileSystem) -> None:
    silent = BloompyFileSystem(free_addresses(1)[0], timeout_s=0.1, skip_instance_cache=True)
    with silent.client, pytest.raises(TimeoutError):  # An open client would go on connecting, and would log during later tests.
        silent.exists("/errors")
    with pytest.raises(UsageError, match=r"bloompy://h1:8001/a is not in the file system at"):
        fs.open("bloompy://h1:8001/a")
    with pytest.raises(UsageError, match="replicatoin is not a storage option"):
        BloompyFileSystem("h1:8001", replicatoin=1)


@pytest.mark.slow
def test_what_is_written_appears_whole_or_never(fs: BloompyFileSystem) -> None:
    with pytest.raises(ZeroDivisionError), fs.transaction:
        fs.pipe_file("/whole/b", b"b")
        raise ZeroDivisionError
    with fs.transaction:
        fs.pipe_file("/whole/c", b"c")
        fs.pipe_file("/whole/d", b"d")
        assert fs.ls("/whole") == []
    assert fs.cat("/whole/*") == {"/whole/c": b"c", "/whole/d": b"d"}
    pickle.dump("left open", fs.open("/whole/e", "wb"))
    assert pickle.load(fs.open("/whole/e")) == "left open"
    with fs.open("/whole/c", "a") as file:
        file.write("dd")
        file.flush()
        assert fs.cat("/whole/c") == b"cdd"  # what is added is seen at once
        file.write("e")
    assert fs.read_text("/whole/c") == "cdde"


@pytest.mark.slow
@pytest.mark.parametrize(("mode", "compression"), [("ab", None), ("a", None), ("a", "gzip")])
@pytest.mark.parametrize("size", [3, 5_000_000])
def test_an_append_in_a_transaction_waits_for_the_commit(fs: BloompyFileSystem, mode: str, compression: str | None, size: int) -> None:
    def append_to_both() -> None:
        for path in "/held/old", "/held/new":
            with fs.open(path, mode, compression=compression) as file:
                file.write(b"x" * size if "b" in mode else "x" * size)
                file.flush()

    fs.write_text("/held/old", "old", compression=compression)
    before = fs.cat("/held", recursive=True)
    with suppress(ZeroDivisionError), fs.transaction:
        append_to_both()
        assert fs.cat("/held", recursive=True) == before
        raise ZeroDivisionError
    assert fs.cat("/held", recursive=True) == before
    with fs.transaction:
        append_to_both()
    assert fs.read_text("/held/old", compression=compression) == "old" + "x" * size
    assert fs.read_text("/held/new", compression=compression) == "x" * size
    fs.rm("/held", recursive=True)


@pytest.mark.slow
@pytest.mark.parametrize(("mode", "compression"), [("wb", None), ("w", None), ("w", "gzip")])
def test_an_exception_leaves_the_old_file_whatever_wraps_it(fs: BloompyFileSystem, url: str, mode: str, compression: str | None) -> None:
    path, old = f"{url}/a", b"old" if "b" in mode else "old"
    ways: list[Callable[[], Any]] = [
        lambda: fs.open(path, mode, compression=compression), lambda: fsspec.open(path, mode, compression=compression, replication=1),
    ]  # fmt: skip
    for opened in ways:
        with opened() as file:
            file.write(old)
        with pytest.raises(ZeroDivisionError), ExitStack() as handed_on:
            file = handed_on.enter_context(opened())
            file.write(old * 2)
            raise ZeroDivisionError
        gc.collect()
        with fs.open(path, mode.replace("w", "r"), compression=compression) as file:
            assert file.read() == old


def test_a_file_that_is_closed_while_an_exception_is_handled_is_whole(fs: BloompyFileSystem) -> None:
    file = fs.open("/handled", "w")
    file.write("some words")
    try:
        next(iter(()))
    except StopIteration:
        file.close()
    with pytest.raises(ZeroDivisionError), io.TextIOWrapper(fs.client.open("/handled", "wb")) as file:
        file.write("half")
        raise ZeroDivisionError
    assert fs.cat("/handled") == b"some words"

    @contextmanager
    def noting() -> Iterator[None]:
        """Writes down what has gone wrong in its block."""
        try:
            yield
        finally:
            with fs.open("/handled", "w") as file:
                file.write(repr(sys.exception()))

    with pytest.raises(ZeroDivisionError), noting():
        raise ZeroDivisionError
    assert fs.cat("/handled") == b"ZeroDivisionError()"


@pytest.mark.slow
def test_names_are_moved_and_removed_in_one_step(fs: BloompyFileSystem) -> None:
    fs.pipe({"/names/a": b"a", "/names/b": b"b", "/names/c/d": b"d"})
    fs.mv("/names/a", "/names/b")  # in the place of a file
    fs.mv("/names/b", "/names/c")  # into a directory
    fs.mv("/names/c", "/names/new/c")
    assert fs.cat(fs.find("/names")) == {"/names/new/c/b": b"a", "/names/new/c/d": b"d"}
    with pytest.raises(FileNotFoundError):
        fs.mv("/names/missing", "/elsewhere/a")
    assert not fs.exists("/elsewhere")
    fs.rm(["/names/new/c/*"])
    fs.rm("/names", recursive=True)
    assert not fs.exists("/names")


def test_readers_fetch_what_they_ask_for_and_ahead_only_where_they_read_on() -> None:
    data, asked = random.Random(1).randbytes(1_000_000), []

    def fetch(start: int, end: int) -> bytes:
        asked.append((start, end))
        return data[start:end]

    ahead = AdaptiveReadAhead(200_000, fetch, len(data))
    assert ahead._fetch(999_000, 2_000_000) == data[999_000:]
    assert ahead._fetch(5_000, 6_000) == data[5_000:6_000]
    assert asked == [(999_000, 1_000_000), (5_000, 6_000)]
    for start in range(6_000, 900_000, 1_000):
        assert ahead._fetch(start, start + 1_000) == data[start : start + 1_000]
    assert len(asked) < 12
    assert sum(end - start for start, end in asked) < len(data)
    assert ahead._fetch(None, None) == data


@pytest.mark.slow
def test_other_processes_open_it_again_and_end_nothing_of_this_one(fs: BloompyFileSystem) -> None:
    fs.pipe_file("/forked/a", b"some words")
    file, read = fs.open("/forked/b", "wb"), fs.open("/forked/a")
    assert pickle.loads(pickle.dumps(fs)) is fs
    assert pickle.loads(pickle.dumps(read)).read() == b"some words"
    file.write(b"more ")
    with read._lock.get():  # as another thread has it
        if not (child := os.fork()):
            signal.alarm(60)
            try:
                del file
                fs._client._by_pid[os.getppid()].exists("/")
            except ValueError:
                fs._client._by_pid[os.getppid()].close()
                os._exit(0 if fs.cat("/forked/a") == read.read() == b"some words" else 1)
            finally:
                os._exit(2)
    assert os.waitpid(child, 0)[1] == 0
    file.write(b"words")
    file.close()
    assert fs.cat("/forked/b") == b"more words"


@pytest.mark.slow
def test_pandas_and_pyarrow_read_and_write_it(fs: BloompyFileSystem, url: str) -> None:
    import pandas
    from pyarrow import dataset
    from pyarrow.fs import FSSpecHandler, PyFileSystem

    table = pandas.DataFrame({"word": ["some", "words"], "count": [1, 2]})
    table.to_csv(f"{url}/a.csv", index=False, storage_options={"replication": 1})
    assert pandas.read_csv(f"{url}/a.csv").equals(table)
    table.to_parquet(f"{url}/a.parquet")
    assert pandas.read_parquet(f"{url}/a.parquet", columns=["count"]).equals(table[["count"]])
    arrow = PyFileSystem(FSSpecHandler(fs))
    path = fs._strip_protocol(url)
    read = dataset.dataset(f"{path}/a.parquet", filesystem=arrow)
    dataset.write_dataset(read, f"{path}/by", filesystem=arrow, format="csv", partitioning=["count"])
    assert fs.cat(f"{path}/by/2/part-0.csv") == b'"word"\n"words"\n'


@pytest.mark.slow
def test_dask_and_duckdb_read_and_write_many_files(fs: BloompyFileSystem, url: str) -> None:
    import duckdb
    from dask import dataframe

    fs.pipe({f"{url}/{i}.csv": f"a,b\n{i},x\n{i},y\n".encode() for i in range(4)})
    table = dataframe.read_csv(f"{url}/*.csv")
    assert (table.npartitions, table.a.sum().compute(scheduler="synchronous")) == (4, 12)
    table.to_parquet(f"{url}/parts", compute_kwargs={"scheduler": "synchronous"})
    with duckdb.connect() as database:
        database.register_filesystem(fs)
        assert database.sql(f"select sum(a) from '{url}/*.csv'").fetchall() == [(12,)]
        database.sql(f"copy (select a from '{url}/parts/*.parquet' where b = 'x') to '{url}/x.parquet'")
    assert len(dataframe.read_parquet(f"{url}/x.parquet")) == 4

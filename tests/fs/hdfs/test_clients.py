"""Clients of HDFS, unmodified, do all that they can do. `.ci/foreign` gives a real HDFS 2.7.3 the same tests, so they expect what it does.

| client | how to get it |
| hdfs-native | pip install -e '.[clients]' |
| hdfs-cli, in Go | apt-get install hdfs-cli |
| snakebite | pip install snakebite-py3 'protobuf<3.21' in an environment of its own, with its command on PATH |
| Java 2.7.3, and the real HDFS | HDFS_JARS, see `benchmarks/hdfs.py` |
| Java 3.5.0, Spark | Java 17 and pip install 'pyspark==4.3.*', or SPARK_HOME |

    .ci/foreign tests/fs/hdfs/test_clients.py
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from benchmarks import hdfs
from bloompy.commands.serving.launchers import wait_for
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.testing.contract import contract_steps
from tests.fs.hdfs import hadoop
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.http import HERE, served
from tests.fs.transcripts import differing, stories

hdfs_native = pytest.importorskip("hdfs_native")
HdfsError = pytest.importorskip("hdfs_native.error").HdfsError

STORIES = stories(Path(__file__).with_name("clients.txt"))
WORDS, LARGE = b"some words\nmore words\n", random.Random(0).randbytes(2_500_000)


@pytest.fixture(scope="module", params=["bloompy", pytest.param("HDFS", marks=pytest.mark.foreign)])
def address(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Of a NameNode with one DataNode."""
    directory = tmp_path_factory.mktemp("fs")
    if request.param == "bloompy":
        with served(directory, secret="a secret of the tests", hdfs=HdfsSettings(HERE)) as ours:
            yield next(iter(ours.namenodes.values())).served.hdfs
    elif hdfs.installed():
        with hdfs.cluster(directory) as real:
            # A new DataNode is slow to report its first block, and only Java's client is patient with that. Closing a file waits for it.
            client = hdfs_native.Client(real.address)
            write(client, "/first", b"block")
            client.delete("/first")
            yield real.address.removeprefix("hdfs://")
    else:
        hadoop.lacking(f"a Java and {hdfs.VARIABLE}")


@pytest.fixture
def native(address: str) -> Iterator[Any]:
    """hdfs-native, which removes all files in the end."""
    client = hdfs_native.Client(f"hdfs://{address}")
    yield client
    for one in list(client.list_status("/")):
        client.delete(one.path, True)


@pytest.fixture
def folder(tmp_path: Path, native: Any) -> Path:
    """Where commands run, with the files that they copy."""
    (tmp_path / "words.txt").write_bytes(WORDS)
    (tmp_path / "large.bin").write_bytes(LARGE)
    return tmp_path


def write(native: Any, path: str, data: bytes, **options: Any) -> None:
    # The real HDFS refuses a block until a DataNode has reported the last but one. Java's client then waits, but hdfs-native gives up.
    for tries_left in reversed(range(5)):
        try:
            with native.create(path, hdfs_native.WriteOptions(replication=1, **options)) as file:
                file.write(data)
            return
        except HdfsError as error:
            if not tries_left or "NotReplicatedYetException" not in f"{error} {error.__context__}":
                raise
            native.delete(path)


# --- commands


@pytest.mark.slow
def test_go(address: str, folder: Path, native: Any, request: pytest.FixtureRequest) -> None:
    write(native, "/large.bin", LARGE, block_size=2**20)
    assert differing(hadoop.go(folder, address), STORIES["Go"]) == []
    # On a busy machine, a file that this client has put can stay open in the real HDFS.
    if not request.node.get_closest_marker("foreign"):
        assert differing(hadoop.go(folder, address), STORIES["Go closes its file"]) == []
    assert (folder / "back.bin").read_bytes() == LARGE


@pytest.mark.slow
def test_snakebite(address: str, folder: Path, native: Any) -> None:
    """It cannot write data."""
    write(native, "/given/words.txt", WORDS)
    write(native, "/given/large.bin", LARGE, block_size=2**20)
    with hadoop.snakebite(folder, address) as run:
        assert differing(run, STORIES["snakebite"]) == []
    assert (folder / "back.bin").read_bytes() == LARGE


@pytest.mark.foreign
@pytest.mark.parametrize("version", hadoop.JAVAS)
def test_java(address: str, folder: Path, version: str) -> None:
    with hadoop.java_shell(version, folder, address) as run:
        assert differing(run, STORIES["Java"] + (STORIES["Java 3"] if version >= "3" else [])) == []
    assert (folder / "back.bin").read_bytes() == LARGE


# --- hdfs-native

NOT_FOUND, EXISTS, NOT_EMPTY = "FileNotFoundException", "FileAlreadyExistsException", "PathIsNotEmptyDirectoryException"
EXCEPTIONS = {
    "ENOENT": NOT_FOUND, "EISDIR": NOT_FOUND, "EEXIST": EXISTS, "ENOTEMPTY": NOT_EMPTY, "ENOTDIR": "ParentNotDirectoryException",
    "EINVAL": "IOException", "EBUSY": "IOException",
}  # fmt: skip
"""What HDFS calls the errors of the contract."""
OTHERWISE = {
    "mkdir /a": "", "mkdir /": "", "ls /a/f": "f", "is /a/f/g": NOT_FOUND, "rm /none": "false", "rm /": NOT_EMPTY, "write /a/b x": EXISTS,
    "move /a /a/b": "false", "move /a/h /a/f": "false", "truncate /a/f 4": "IllegalArgumentException",
    "replace /a/f /a/b": "IOException", "replace /a/b /a/f": "IOException", "replace /a/b /d": "IOException",
}  # fmt: skip
"""Requests of the contract to which HDFS has another answer."""

Calls = dict[str, Callable[..., Any]]


def put(file: Any, words: tuple[str, ...] = ()) -> None:
    with file:
        file.write(" ".join(words).encode())


def by_hand(address: str) -> Calls:
    """The two requests of the contract that hdfs-native lacks."""
    numbers = count()

    def call(method: str, **said: Any) -> bool:
        hand = ByHand(address)
        with hand.socket:
            found = hand.call(next(numbers), method, **said)
        if "exception" in found:
            raise RuntimeError(found["exception"])
        return bool(found["result"])

    def truncate(path: str, length: str) -> None:
        call("truncate", src=path, length=int(length), client="c")
        wait_for(lambda: call("isFileClosed", src=path), "the DataNodes of a real HDFS to cut the block")

    return {"move": lambda path, target: call("rename", src=path, dst=target), "truncate": truncate}


def by_native(address: str, native: Any) -> Calls:
    def create(path: str, overwrite: bool) -> Any:
        return native.create(path, hdfs_native.WriteOptions(replication=1, overwrite=overwrite, create_parent=False))

    return by_hand(address) | {
        "mkdir": lambda path: native.mkdirs(path, 0o755, False),
        "create": lambda path: put(create(path, False)),
        "rm": native.delete,
        "rmall": lambda path: native.delete(path, True),
        "ls": lambda path: " ".join(one.path.rpartition("/")[2] for one in native.list_status(path)),
        "is": lambda path: "directory" if native.get_file_info(path).isdir else "file",
        "exists": lambda path: "no" if outcome(native.get_file_info, path) == NOT_FOUND else "yes",
        "size": lambda path: str(native.get_file_info(path).length),
        "rename": native.rename,
        "replace": lambda path, target: native.rename(path, target, True),
        "write": lambda path, *words: put(create(path, True), words),
        "append": lambda path, *words: put(native.append(path), words),
        "read": lambda path: native.read(path).read().decode(),
    }


def by_fsspec(address: str) -> Calls:
    host, _, port = address.partition(":")
    files = pytest.importorskip("hdfs_native.fsspec").HdfsFileSystem(host, int(port), skip_instance_cache=True)
    return by_hand(address) | {
        "mkdir": lambda path: files.mkdir(path, create_parents=False),
        "create": lambda path: put(files.open(path, "wb", overwrite=False, replication=1)),
        "rm": files.rm_file,
        "rmall": lambda path: files.rm(path, recursive=True),
        "ls": lambda path: " ".join(one.rpartition("/")[2] for one in files.ls(path, detail=False)),
        "is": lambda path: files.info(path)["type"],
        "exists": lambda path: "yes" if files.exists(path) else "no",
        "size": lambda path: str(files.size(path)),
        "rename": lambda path, target: files.mv(path, target, overwrite=False),
        "replace": lambda path, target: files.mv(path, target, overwrite=True),
        "write": lambda path, *words: put(files.open(path, "wb", replication=1), words),
        "append": lambda path, *words: put(files.open(path, "ab"), words),
        "read": lambda path: files.cat_file(path).decode(),
    }


def outcome(call: Callable[..., Any], *words: str) -> str:
    """What a call finds, or the name of Java's exception."""
    try:
        found = call(*words)
    except (FileNotFoundError, FileExistsError) as error:
        return NOT_FOUND if isinstance(error, FileNotFoundError) else EXISTS
    except (RuntimeError, HdfsError) as error:
        return str(re.findall(r"\.(?:Hadoop)?(\w+Exception)", str(error))[0])
    return "false" if found is False else found if isinstance(found, str) else ""


def broken(calls: Calls, otherwise: dict[str, str | None]) -> list[str]:
    """The lines of the contract that get other answers than those of HDFS. A request whose answer is None is left out."""
    wrong = []
    for _, request, words, said in contract_steps():
        line = " ".join((request, *words))
        wanted = {**OTHERWISE, **otherwise}.get(line, EXCEPTIONS.get(said, said))
        if wanted is not None and (found := outcome(calls[request], *words)) != wanted:
            wrong.append(f"{line} | {found}, and not {wanted}")
    return wrong


@pytest.mark.slow
def test_hdfs_native_keeps_the_contract(address: str, native: Any) -> None:
    assert broken(by_native(address, native), {}) == []


@pytest.mark.slow
def test_its_class_for_fsspec_keeps_the_contract(address: str, native: Any) -> None:
    """It always makes the directory of a new file, so three requests mean something else. It does not tell if it has removed a file."""
    assert broken(by_fsspec(address), {"create /none/f": None, "write /none/f x": None, "rm /none": "", "create /a/f/g": None}) == []


def test_a_writer_that_has_flushed_goes_on_alone(address: str, native: Any) -> None:
    with native.create("/log", hdfs_native.WriteOptions(replication=1)) as file:
        file.write(WORDS)
        file.hsync()
        assert outcome(hdfs_native.Client(f"hdfs://{address}").append, "/log") == EXISTS
        file.write(LARGE)
    assert native.recover_lease("/log")
    assert native.read("/log").read_range(10, 2_000_000) == (WORDS + LARGE)[10:2_000_010]


@pytest.mark.slow
def test_a_writer_follows_its_file_when_that_is_renamed(native: Any) -> None:
    """Logs are rotated so. The writer still names the old path, where there is a new file by now."""
    options = hdfs_native.WriteOptions(replication=1, block_size=2**20)
    with native.create("/log", options) as old:
        native.rename("/log", "/log.1")
        with native.create("/log", options) as new:
            old.write(LARGE)
            old.hsync()
            new.write(WORDS)
        native.rename("/log.1", "/log.2")
    assert (native.read("/log").read(), native.read("/log.2").read() == LARGE) == (WORDS, True)

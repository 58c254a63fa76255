"""One contract for all ways into the file system: `contract.txt` is played against each, and each has to answer alike."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterator
from functools import partial
from getpass import getuser
from typing import Any

import pyhdfs
import pytest
from click.testing import CliRunner

from bloompy.sim import Simulation
from bloompy_fs.blocking import Client
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_fs.testing.contract import contract_steps, outcome_of
from tests.fs.http import Served, served
from tests.fs.rules.model import Model, shown
from tests.fs.rules.ticks import Stepped

pytestmark = pytest.mark.slow

type Way = Callable[..., Any]
"""Carries out a request, of an operation, a path and maybe more; returns what is found, or the name of an error, or None if it has no such."""


@pytest.fixture(scope="module")
def there(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    with served(tmp_path_factory.mktemp("fs")) as running:
        yield running


@pytest.fixture(scope="module")
def fs(there: Served) -> Iterator[Client]:
    with Client(there.address, replication=1) as fs:
        yield fs


# --- rules, and what they must amount to -------------------------------------------------------------------------

REQUESTS: dict[str, tuple[str, tuple[Any, ...]]] = {
    "mkdir": ("mkdir", ()), "create": ("create", (1,)), "rm": ("rm", (False,)), "rmall": ("rm", (True,)), "ls": ("ls", ("", 9)), "is": ("stat", ()),
    "move": ("rename", (True, False)), "rename": ("rename", (False, False)), "replace": ("rename", (False, True)),
}  # fmt: skip
"""Operations of the NameNode, and what is said after the paths. Data does not go through it."""


def by_rules(ask: Callable[..., tuple[str, Any]]) -> Way:
    """By requests, as a NameNode gets them."""

    def way(request: str, path: str, *target: str) -> Any:
        if request not in REQUESTS:
            return None
        op, more = REQUESTS[request]
        code, found = ask(op, path, *target, *more)
        if code or op not in ("ls", "stat"):
            return code
        return " ".join(one[0] for one in found) if op == "ls" else "directory" if found[0] else "file"

    return way


def by_model(there: Served, fs: Client) -> Way:
    model = Model()
    return by_rules(lambda op, path, *args: model.outcome(op, path, args))


def by_namenode(there: Served, fs: Client) -> Way:
    stepped = Stepped()

    def ask(op: str, path: str, *args: Any) -> tuple[str, Any]:
        code, found = stepped.outcome(op, path, *args)
        return code, found if code else shown(op, found)

    return by_rules(ask)


# --- what people use ---------------------------------------------------------------------------------------------


def by_calls(calls: dict[str, Callable[..., Any]], client: Way | None = None, otherwise: tuple[str, ...] = ()) -> Way:
    """By functions that return what is found or raise OSErrors.

    Args:
        calls: by request.
        client: carries out the requests that this way lacks, so that the files are those of the contract.
        otherwise: requests that have another meaning there; the same holds for them.
    """

    def way(request: str, *words: str) -> Any:
        if client and (request not in calls or " ".join((request, *words)) in otherwise):
            client(request, *words)
            return None
        try:
            return calls[request](*words) or ""
        except OSError as error:
            return errno.errorcode.get(error.errno or 0, str(error))

    return way


def by_client(there: Served, fs: Client) -> Way:
    return partial(outcome_of, fs)


def by_fsspec(there: Served, fs: Client) -> Way:
    files = BloompyFileSystem(there.address, replication=1)
    return by_calls({
        "mkdir": lambda path: files.mkdir(path, create_parents=False),
        "rm": files.rm_file,
        "rmall": lambda path: files.rm(path, recursive=True),
        "ls": lambda path: " ".join(one.rpartition("/")[2] for one in files.ls(path, detail=False)),
        "is": lambda path: files.info(path)["type"],
        "write": lambda path, *words: files.pipe_file(path, " ".join(words).encode()),
        "read": lambda path: files.cat_file(path).decode(),
    }, by_client(there, fs), otherwise=("ls /a/f", "write /none/f x"))  # fmt: skip


def by_commands(there: Served, fs: Client) -> Way:
    said = {os.strerror(number): name for number, name in errno.errorcode.items()}
    said |= {"the root directory cannot be moved or removed": "EBUSY", "a directory cannot be moved into itself": "EINVAL"}

    def run(*arguments: str, given: str | None = None) -> str:
        done = CliRunner().invoke(commands, ["--namenode", there.address, *arguments], input=given)
        if done.exit_code:
            return next((name for words, name in said.items() if f": {words}" in done.stderr), done.stderr)
        return " ".join(line.rpartition("/")[2] for line in done.stdout.splitlines())

    return by_calls({
        "mkdir": partial(run, "mkdir"),
        "rm": partial(run, "rm"),
        "rmall": partial(run, "rm", "-r"),
        "ls": partial(run, "ls", "-C"),
        "is": lambda path: run("stat", "%F", path).removeprefix("regular "),
        "move": partial(run, "mv"),
        "write": lambda path, *words: run("put", "-f", "--replication", "1", "-", path, given=" ".join(words)),
        "append": lambda path, *words: run("append", "-", path, given=" ".join(words)),
        "read": partial(run, "cat"),
        "truncate": lambda path, length: run("truncate", length, path),
    }, by_client(there, fs), otherwise=("ls /a/f", "write /none/f x", "append /none x"))  # fmt: skip


HDFS = {
    "FileNotFoundException": ("ENOENT", "ENOTDIR", "EISDIR"), "FileAlreadyExistsException": ("EEXIST", "EISDIR"),
    "PathIsNotEmptyDirectoryException": ("ENOTEMPTY",),
}  # fmt: skip
"""What exceptions of HDFS stand for: there are fewer of them."""


def of_hdfs(call: Callable[..., Any]) -> Callable[..., Any]:
    """The same call, whose exceptions are those of a client of HDFS; that it returns False says less."""

    def ask(*words: str) -> Any:
        try:
            found = call(*words)
        except pyhdfs.HdfsException as error:
            return HDFS[type(error).__name__.removeprefix("Hdfs")]
        return ("ENOENT", "EBUSY", "EEXIST", "EINVAL") if found is False else found if isinstance(found, str) else ""

    return ask


def by_pyhdfs(there: Served, fs: Client) -> Way:
    client = pyhdfs.HdfsClient(hosts=there.web, user_name=getuser())
    calls: dict[str, Callable[..., Any]] = {
        "rm": client.delete,
        "rmall": partial(client.delete, recursive=True),
        "ls": lambda path: " ".join(client.listdir(path)),
        "is": lambda path: client.get_file_status(path).type.lower(),
        "move": client.rename,
        "write": lambda path, *words: client.create(path, " ".join(words).encode(), overwrite=True, replication=1),
        "append": lambda path, *words: client.append(path, " ".join(words).encode()),
        "read": lambda path: client.open(path).read().decode(),
    }
    return by_calls({name: of_hdfs(call) for name, call in calls.items()}, by_client(there, fs), otherwise=("ls /a/f", "write /none/f x"))


@pytest.mark.parametrize("by", [by_model, by_namenode, by_client, by_fsspec, by_commands, by_pyhdfs])
def test_all_ways_into_the_file_system_keep_one_contract(there: Served, fs: Client, by: Callable[[Served, Client], Way]) -> None:
    check_contract(by(there, fs))


def test_partitions_keep_the_contract(there: Served, plain_sim: Simulation) -> None:
    with LocalCluster(1, partitions=2, sim=plain_sim) as cluster, cluster.client(replication=1) as fs:
        check_contract(by_client(there, fs))


def check_contract(way: Way) -> None:
    wrong = []
    for step in contract_steps():
        found = way(step.operation, *step.words)
        if found is not None and (step.outcome not in found if isinstance(found, tuple) else step.outcome != found):
            wrong.append((step, found))
    assert wrong == []

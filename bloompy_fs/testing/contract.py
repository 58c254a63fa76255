"""`check_files` plays the requests of `contract.txt` against a running file system."""

from __future__ import annotations

import errno
from collections.abc import Collection
from contextlib import suppress
from importlib.resources import files
from itertools import count
from typing import NamedTuple

from bloompy.errors import UsageError
from bloompy_fs.blocking import Client
from bloompy_fs.common.paths import join
from bloompy_fs.errors import FsError, FsTimeout

_OPTIONAL = ("append", "truncate")
"""The operations that a NameNode may lack. No other clause depends on theirs."""
_CHUNK_BYTES = 4
"""With such small chunks, a few words make a file of several."""


class Step(NamedTuple):
    """One line of the contract.

    Attributes:
        clause: the sentence that it tests.
        operation, words: the request.
        outcome: the name of an errno, or what the request must find.
    """

    clause: str
    operation: str
    words: tuple[str, ...]
    outcome: str


def contract_steps() -> list[Step]:
    """Return the lines of the contract, in their order."""
    steps = []
    clause = ""
    for line in files("bloompy_fs.testing").joinpath("contract.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith("#"):
            clause = line.removeprefix("# ")
        elif line:
            request, _, outcome = line.partition("|")
            operation, *words = request.split()
            steps.append(Step(clause, operation, tuple(words), outcome.strip()))
    return steps


def check_files(client: Client, *, without: str | Collection[str] = (), under: str = "/") -> None:
    """Check that a file system creates, lists, renames, removes, writes and reads files as our clients expect.

    The check works in a new directory, and removes it afterwards. It also tries to remove and to rename the root, but only if that holds
    nothing else than empty directories. It sends one request at a time, and causes no faults. For faults, call it under `random_faults`.

    Args:
        client: a client of the file system, real or simulated.
        without: the operations that the NameNode lacks: "append", "truncate" or both. A `BoomNameNode` lacks both.
        under: the directory in which to work. With `BoomPartitions`, give a mount to check its partition.

    Raises:
        AssertionError: an answer is wrong. The message names the broken clause, the request, and both answers.
        FsError: the check cannot create its directory, or the file system does not answer in time.
        UsageError: `without` names another operation.

    Example:
        from bloompy.sim import Simulation
        from bloompy_fs import LocalCluster
        from bloompy_fs.boom import BoomNameNode
        from bloompy_fs.testing import check_files

        with LocalCluster(3, program=BoomNameNode, sim=Simulation()) as cluster, cluster.client() as fs:
            check_files(fs, without=("append", "truncate"))
    """
    lacking = {without} if isinstance(without, str) else set(without)
    if unknown := sorted(lacking.difference(_OPTIONAL)):
        raise UsageError(f"the contract cannot do without {unknown[0]!r}", hint=f"without= takes only {' and '.join(map(repr, _OPTIONAL))}")
    steps = contract_steps()
    left_out = {step.clause for step in steps if step.operation in lacking}
    if _has_contents(client):  # A wrong NameNode would carry these requests out.
        left_out |= {step.clause for step in steps if (step.operation, step.words) == ("rm", ("/",))}
    directory = _new_directory(client, under)
    try:
        for step in steps:
            if step.clause not in left_out:
                _check_step(client, step, directory)
    finally:
        with suppress(FsError):  # This error must not hide the broken clause.
            client.rm(directory, recursive=True)


def _has_contents(client: Client) -> bool:
    """Return whether the root may hold more than empty directories."""
    try:
        return any(not entry.is_dir or client.ls(join("/", entry.name)) for entry in client.ls("/"))
    except FsError:
        return True


def _new_directory(client: Client, under: str) -> str:
    """Create a directory with an unused name, and return its path. A wrong `mkdir` may replace what exists, so look first."""
    taken = {entry.name for entry in client.ls(under)}
    name = next(name for number in count(1) if (name := f"check-files-{number}") not in taken)
    directory = join(under.rstrip("/") or "/", name)
    client.mkdir(directory)
    return directory


def _check_step(client: Client, step: Step, directory: str) -> None:
    words = [_placed(word, step.operation, directory) for word in step.words]
    outcome = outcome_of(client, step.operation, *words)
    if outcome != step.outcome:
        request = " ".join((step.operation, *words))
        message = f'the clause "{step.clause}" is broken: `{request}` gave {_shown(outcome)}, but must give {_shown(step.outcome)}'
        if step.operation in _OPTIONAL and outcome in ("ENOSYS", errno.errorcode[errno.ENOTSUP]):
            message += f"; if the NameNode lacks this operation, add {step.operation!r} to without="
        raise AssertionError(message)


def _placed(word: str, operation: str, directory: str) -> str:
    """Move a path of the contract into the directory. The root stays the root, unless the request lists it."""
    if word == "/":
        return directory if operation == "ls" else word
    return directory + word if word.startswith("/") else word


def _shown(outcome: str) -> str:
    return repr(outcome) if outcome else "no error and no result"


def outcome_of(client: Client, operation: str, path: str, *words: str) -> str:
    """Carry out a request of the contract. Return what it finds, or the name of its errno."""
    try:
        return _carry_out(client, operation, path, " ".join(words))
    except FsTimeout:  # A timeout is no answer, so it breaks no clause.
        raise
    except OSError as error:
        return errno.errorcode.get(error.errno or 0, str(error))


def _carry_out(client: Client, operation: str, path: str, argument: str) -> str:
    match operation:
        case "mkdir":
            client.mkdir(path)
        case "create":
            client.create(path)
        case "rm" | "rmall":
            client.rm(path, recursive=operation == "rmall")
        case "move" | "rename" | "replace":
            client.mv(path, argument, into=operation == "move", replace=operation == "replace")
        case "write":
            client.put(argument.encode(), path, replace=True, chunk_size=_CHUNK_BYTES)
        case "append":
            client.append(argument.encode(), path)
        case "truncate":
            client.truncate(path, int(argument))
        case _:
            return _look(client, operation, path)
    return ""


def _look(client: Client, operation: str, path: str) -> str:
    match operation:
        case "ls":
            return " ".join(entry.name for entry in client.ls(path))
        case "is":
            return "directory" if client.stat(path).is_dir else "file"
        case "exists":
            return "yes" if client.exists(path) else "no"
        case "size":
            return str(client.stat(path).size)
    assert operation == "read", operation
    return client.read(path).decode(errors="replace")

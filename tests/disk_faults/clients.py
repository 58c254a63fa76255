"""A client for each kind of server, which writes numbered values and reads them back. Each is a `contract.Session`."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import Node
from bloompy_mr.examples import wordcount
from tests.disk_faults.contract import Session
from tests.disk_faults.programs import Messages

SECRET = "5e" * 32


def value(number: int) -> bytes:
    """Twelve of these values fill more than one generation of a store's log, so they cause a checkpoint."""
    return hashlib.shake_128(b"%d" % number).digest(600_000)


@contextmanager
def of_notes(address: str, timeout_s: float) -> Iterator[Session]:
    with Node(Messages(), secret=SECRET, recording=False) as node:

        def call(channel: str, *row: object) -> bytes:
            return node.call_sync(channel, (address, node.address, *row), reply="got", timeout_s=timeout_s).text

        yield SimpleNamespace(write=lambda number: call("put", number, value(number)), has=lambda number: call("get", number) == value(number))


@contextmanager
def of_keys(address: str, timeout_s: float) -> Iterator[Session]:
    with bloompy_paxos.Client(address.split(","), secret=SECRET, timeout_s=timeout_s) as store:
        yield SimpleNamespace(write=lambda number: store.put(number, value(number)), has=lambda number: store.get(number) == value(number))


@contextmanager
def of_directories(address: str, timeout_s: float) -> Iterator[Session]:
    with bloompy_fs.Client(address, secret=SECRET, timeout_s=timeout_s) as fs:
        yield SimpleNamespace(write=lambda number: fs.mkdir(f"/{number}"), has=lambda number: fs.exists(f"/{number}"))


@contextmanager
def of_files(address: str, timeout_s: float) -> Iterator[Session]:
    with bloompy_fs.Client(address, secret=SECRET, timeout_s=timeout_s) as fs:

        def write(number: int) -> None:
            fs.put(value(number)[:1000], f"/{number}", replication=1)
            fs.append(value(number)[1000:], f"/{number}")

        yield SimpleNamespace(write=write, has=lambda number: fs.read(f"/{number}") == value(number))


@contextmanager
def of_waiting_jobs(address: str, timeout_s: float) -> Iterator[Session]:
    """A value is a submitted job, which no TaskTracker runs. Its priority is its number."""
    with bloompy_mr.Client(address, secret=SECRET, timeout_s=timeout_s) as cluster:
        yield SimpleNamespace(
            write=lambda number: cluster.submit(wordcount.make(), _job_input(number), f"counts-{number}", priority=number),
            has=lambda number: any(job.priority == number for job in cluster.jobs()),
        )


@contextmanager
def of_finished_jobs(address: str, timeout_s: float) -> Iterator[Session]:
    """A value is the output of a job, which is written outside the failing disk."""
    with bloompy_mr.Client(address, secret=SECRET) as cluster:

        def has(number: int) -> bool:
            lines = [line for part in Path(f"counts-{number}").glob("part-*") for line in part.read_text().splitlines()]
            return sorted(lines) == [f"{number}\t1", "words\t2"]

        yield SimpleNamespace(write=lambda number: cluster.run(wordcount.make(), _job_input(number), f"counts-{number}"), has=has)


def _job_input(number: int) -> Path:
    path = Path(f"words-{number}.txt")
    path.write_text(f"words {number}\nwords\n")
    return path

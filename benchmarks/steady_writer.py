"""The client of `silent_leader.py` and `starved_group.py`, for a host of the lab: `python -m benchmarks.steady_writer SYSTEM ADDRESS`.

It writes one new key after the other, and prints the times of each write. Once `STOP_FILE` exists, it reads all keys back.
"""

from __future__ import annotations

import sys
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from http.client import HTTPException
from pathlib import Path
from typing import NamedTuple

from tests.hosts.connections import DirectoryConnection, EtcdConnection, StoreConnection
from tests.hosts.waiting import PATIENCE_S

STOP_FILE = "stop-writing"
_BETWEEN_WRITES_S = 0.01
_LIFETIME_S = 5 * PATIENCE_S


class Write(NamedTuple):
    """The times of an acknowledged write, by the monotonic clock that all hosts share."""

    began_s: float
    acknowledged_s: float


class ImpatientEtcdConnection(EtcdConnection):
    """A request that a follower has forwarded to the silent leader just hangs, so a long timeout would be added to etcd's pause."""

    TIMEOUT_S = 0.1


class PatientEtcdConnection(EtcdConnection):
    """A starved member needs seconds for a request, so this waits as long as our own clients do."""

    TIMEOUT_S = 30.0


_CONNECTIONS = {
    "store": StoreConnection,
    "namenode": DirectoryConnection,
    "etcd": ImpatientEtcdConnection,
    "patient-etcd": PatientEtcdConnection,
}


def acknowledged_writes(output: str) -> list[Write]:
    """Parse what a writer has printed so far."""
    *complete_lines, _ = output.split("\n")
    return [Write(*map(float, line.split())) for line in complete_lines]


def _retried[T](request: Callable[[], T]) -> T:
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        with suppress(OSError, HTTPException):
            return request()
        time.sleep(_BETWEEN_WRITES_S)
    raise TimeoutError(f"the store has not answered for {PATIENCE_S} s")


def main(system: str, address: str) -> None:
    connection = _CONNECTIONS[system](address)
    deadline = time.monotonic() + _LIFETIME_S
    written = {}
    while not Path(STOP_FILE).exists() and time.monotonic() < deadline:
        key = uuid.uuid4().hex
        written[key] = uuid.uuid4().hex
        began_s = time.monotonic()
        _retried(partial(connection.put, key, written[key]))
        print(began_s, time.monotonic(), flush=True)
        time.sleep(_BETWEEN_WRITES_S)
    if lost := [key for key, value in written.items() if _retried(partial(connection.get, key)) != value]:
        sys.exit(f"{len(lost)} of {len(written)} acknowledged writes are lost")


if __name__ == "__main__":
    main(*sys.argv[1:])

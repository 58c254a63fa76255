"""One large file, written and read in pieces, beside the real HDFS. Both have one NameNode and one DataNode, and keep one replica.

The client of HDFS is hdfs-native. Our servers get the same client, and also their own. The reader checks each piece.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable
from functools import partial
from typing import BinaryIO

from benchmarks.figures import Comparison
from benchmarks.file_systems import both_file_systems
from benchmarks.measure import WrongResult, command, in_turns
from bloompy_fs import Client

PATH = "/large"
PIECE_BYTES = 8 * 1024 * 1024
BLOCK_BYTES = 128 * 1024 * 1024

type Opener = Callable[[str], BinaryIO]
"""Opens the file in the mode "wb" or "rb"."""


def native_opener(url: str) -> Opener:
    """Connect hdfs-native to a file system."""
    import hdfs_native

    client = hdfs_native.Client(url)
    options = hdfs_native.WriteOptions(replication=1, overwrite=True, block_size=BLOCK_BYTES)
    return lambda mode: client.create(PATH, options) if mode == "wb" else client.read(PATH)


def write(open_file: Opener, pieces: list[bytes]) -> None:
    """Write the file."""
    with open_file("wb") as file:
        for piece in pieces:
            file.write(piece)


def read(open_file: Opener, pieces: list[bytes]) -> None:
    """Read the file, and raise WrongResult unless it holds the pieces."""
    with open_file("rb") as file:
        if any(file.read(PIECE_BYTES) != piece for piece in pieces) or file.read(1):
            raise WrongResult(f"{PATH} holds other bytes")


def rates(open_file: Opener, pieces: list[bytes]) -> dict[str, float]:
    """Return the MB a second for writing the file, and for reading it."""
    measured = {}
    for work in (write, read):
        began_s = time.perf_counter()
        work(open_file, pieces)
        measured[work.__name__] = len(pieces) * PIECE_BYTES / 1e6 / (time.perf_counter() - began_s)
    return measured


def figures(small: bool = False) -> list[Comparison]:
    rounds, count = (1, 2) if small else (3, 32)
    block = hashlib.shake_128(b"files").digest(PIECE_BYTES)
    pieces = [block[shift:] + block[:shift] for shift in range(count)]
    with both_file_systems() as (served, hdfs_url), Client(served.namenode, replication=1) as fs:
        openers = [partial(fs.open, PATH), native_opener(served.urls[-1]), native_opener(hdfs_url)]
        own, native, theirs = in_turns([partial(rates, opener, pieces) for opener in openers], rounds, warm_up=1)
    return [
        Comparison("a large file", f"{work}, with {client}", "HDFS", "MB/s", ours[work], theirs[work])
        for client, ours in {"our client": own, "hdfs-native": native}.items()
        for work in ours
    ]


if __name__ == "__main__":
    command(__doc__, figures)

"""Checksums of 512 bytes, made and checked together, are those that are made one by one.

That many are checked by one (`sum_of_sums`) makes the large file of `benchmarks/files.py` quicker to read.
"""

from __future__ import annotations

import os
import random
import signal

import pytest
from google_crc32c import value

from bloompy_fs.chunks import checksums as made
from bloompy_fs.chunks.checksums import matches_checksums, sums_of, wrong_piece

PIECE = 512


@pytest.mark.slow
@pytest.mark.parametrize("length", [0, 1, 511, 512, 513, 1024, 5_000, 2**20 - 5, 2**20])
def test_they_are_right_and_one_wrong_bit_is_found(length: int) -> None:
    draw = random.Random(length)
    data = draw.randbytes(length)
    sums = sums_of(data)
    assert sums == b"".join(value(data[start : start + PIECE]).to_bytes(4, "big") for start in range(0, length, PIECE))
    assert matches_checksums(data, sums)
    assert wrong_piece(data, sums) is None
    assert not matches_checksums(data, sums + b"1234")
    for _ in range(10 if length else 0):
        for whole in (data, sums):
            damaged, place = bytearray(whole), draw.randrange(len(whole))
            damaged[place] ^= 1 << draw.randrange(8)
            if whole is data:
                assert wrong_piece(bytes(damaged), sums) == place // PIECE
            else:
                assert wrong_piece(data, bytes(damaged)) == place // 4


def test_a_process_that_is_forked_while_some_are_made_makes_its_own() -> None:
    with made._buffer.lock:  # as another thread has it
        if not (child := os.fork()):
            signal.alarm(30)
            os._exit(0 if matches_checksums(b"a" * 1000, sums_of(b"a" * 1000)) else 1)
        assert os.waitpid(child, 0)[1] == 0

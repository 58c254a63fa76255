"""Scans a DataNode's chunks in the background, so that lost or damaged replicas are repaired before a client needs them.

There are two scans:

- `watch` compares file metadata, such as size and change time. This is cheap, so it runs often.
  It detects changes that people or other programs have made.
- `scrub` reads all data, continuously but slowly. Only this scan detects corruption that the disk itself caused.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import anyio
from attrs import define, field

from bloompy.errors import ParameterError
from bloompy.runtime.machine import Machine
from bloompy_fs.chunks.background_error_handling import BackgroundTask
from bloompy_fs.chunks.file_format import ChunkDamaged, ChunkUnreadable
from bloompy_fs.chunks.store import ChunkFileStamp
from bloompy_fs.dataport.server import DataPortServer

log = logging.getLogger("bloompy_fs.chunks.scanner")  # Operators filter their logs by this name.

_SEEK_BYTES = 64 * 1024
"""The rate limit counts every read as at least this many bytes, to account for the seek."""
_BURST_S = 0.1
"""Reading may get this many seconds ahead of the rate limit, because one long pause is cheaper than many short ones."""
_LOOKED_FILES_PER_S = 1_000
"""On average, `watch` looks at no more files than this in a second, which takes about a hundredth of a core."""
_SCRUB_BATCH_CHUNKS = 32
"""The scrub verifies up to this many small chunks in one call of a thread, because the call costs more than a small chunk."""


@define
class ChunkScanner:
    """Checks the chunks of one DataNode, and reports its findings to the DataNode's rules.

    Args:
        plane: the DataNode's data port server, which verifies chunks and reports the results.
        known: a live view of the chunks that the rules believe to be stored. It maps chunk numbers to lengths in bytes.
        bytes_per_s: the rate limit for reading chunks.
    """

    plane: DataPortServer
    known: Mapping[int, int]
    bytes_per_s: float
    _seen: dict[int, ChunkFileStamp] = field(factory=dict)  # each chunk file's metadata at the last scan, or after our own write
    _invalid_files: dict[int, ChunkFileStamp] = field(factory=dict)  # files that are named like a chunk, but failed verification
    _ahead_s: float = 0.0  # how far reading was ahead of the rate limit at the time `_paced`
    _paced: float = 0.0  # the time of the last call of `_pace`

    @property
    def _machine(self) -> Machine:
        return self.plane.store.machine

    async def watch(self, period_s: float) -> None:
        """Call `look` forever, with a pause of at least `period_s` seconds before each call. The start has just listed all chunks."""
        task = BackgroundTask("look at its chunks")
        while True:
            await anyio.sleep(max(period_s, len(self.known) / _LOOKED_FILES_PER_S))
            await task.do(self.look)

    async def look(self) -> None:
        """Compare the files on disk with the known chunks.

        Verify a chunk if its file is missing, if the rules do not know it, if its file has changed since the last scan, or if it
        couldn't be read earlier.
        """
        store = self.plane.store
        await self._machine.run_in_thread(store.clean)
        growing = store.growing()
        # The store's own writes change the metadata too, and must not count as outside changes.
        written, store.written = store.written, {}
        stamps, missing, changed = await self._machine.run_in_thread(self._compare_files, written)
        for chunk in sorted(store.unreadable):
            await self.plane.verify(chunk, self._pace)
        for chunk in missing:
            if not store.has(chunk):  # If the store has the chunk, it is still being written or has just appeared.
                await self.plane.verify(chunk)
        for chunk in changed:
            stamp = stamps[chunk]
            if chunk not in self.known:
                await self._check_unknown_file(chunk, stamp)
            elif self._seen.get(chunk, stamp) != stamp and stamp.inode not in growing:
                await self.plane.verify(chunk, self._pace)
        self._seen = stamps  # This comes last: if this scan fails, the next scan must find the same changes again.

    def _compare_files(self, written: Mapping[int, ChunkFileStamp]) -> tuple[dict[int, ChunkFileStamp], list[int], list[int]]:
        """Return the stamps of all files, the known chunks without a file, and the chunks whose files are unknown or have changed.

        This runs in a worker thread, so that heartbeats go on. `known` may change meanwhile, so the caller checks each finding again.
        """
        self._seen.update(written)
        stamps = self.plane.store.stamps()
        missing = [chunk for chunk in list(self.known) if chunk not in stamps]
        changed = [chunk for chunk, stamp in stamps.items() if chunk not in self.known or self._seen.get(chunk, stamp) != stamp]
        return stamps, missing, changed

    async def _check_unknown_file(self, chunk: int, stamp: ChunkFileStamp) -> None:
        """Verify an unknown file that is named like a chunk, and report it as stored if it is valid.

        An invalid file might belong to someone else, so it is left alone. It is logged once, and not read again until it changes.
        """
        if self._invalid_files.get(chunk) == stamp:
            return
        try:
            length = await self._machine.run_in_thread(self.plane.store.verify, chunk)
        except FileNotFoundError:
            return
        except ChunkUnreadable as error:  # The file may be valid, so the next scan reads it again.
            log.warning("DataNode %s: %s", self.plane.node, error)
        except ChunkDamaged as error:
            self._invalid_files[chunk] = stamp
            path = self.plane.store.directory / str(chunk)
            log.warning(
                "DataNode %s: %s does not contain the chunk with this number, so it is left alone: %s", self.plane.node, path, error
            )
        else:
            if chunk not in self.known:
                self.plane.events.stored(chunk, length)

    async def scrub(self, pause_s: float) -> None:
        """Read and verify every chunk, in endless rounds with a pause of `pause_s` seconds between them."""
        task = BackgroundTask("check its chunks")
        while True:
            chunks = list(self.known)
            while chunks:
                batch = [self._pop_random(chunks) for _ in range(min(_SCRUB_BATCH_CHUNKS, len(chunks)))]
                intact: set[int] = set()
                await task.do(self._scrub_small_chunks, batch, intact)
                for chunk in batch:
                    if chunk in intact:
                        await self._pace(_SEEK_BYTES)
                    elif chunk in self.known:
                        await task.do(self.plane.verify, chunk, self._pace)
            await anyio.sleep(pause_s)

    def _pop_random(self, chunks: list[int]) -> int:
        """Remove and return any chunk. In a fixed order, a DataNode that never stays up for a whole round would never check the last."""
        position = self._machine.random.randrange(len(chunks))
        chunks[position], chunks[-1] = chunks[-1], chunks[position]
        return chunks.pop()

    async def _scrub_small_chunks(self, batch: list[int], intact: set[int]) -> None:
        """Verify the small chunks of a batch. Add to `intact` those that are as the rules know them."""
        small = [chunk for chunk in batch if self.known.get(chunk, 0) <= _SEEK_BYTES]
        lengths = await self._machine.run_in_thread(self._verified_lengths, small)
        for chunk, length in lengths.items():
            if self.known.get(chunk) == length:
                self.plane.events.checked(chunk, length)
                intact.add(chunk)

    def _verified_lengths(self, chunks: list[int]) -> dict[int, int]:
        """Return the lengths of the chunks that pass verification. This runs in a worker thread."""
        lengths = {}
        for chunk in chunks:
            with suppress(ChunkDamaged, FileNotFoundError):  # The scrub then verifies the chunk on its own, and reports it.
                lengths[chunk] = self.plane.store.verify(chunk)
        return lengths

    async def _pace(self, read_bytes: int) -> None:
        """Count `read_bytes` against the rate limit, and sleep if reading is too far ahead."""
        now = self._machine.monotonic()
        elapsed_s = now - self._paced
        cost_s = max(read_bytes, _SEEK_BYTES) / self.bytes_per_s
        self._ahead_s = max(0.0, self._ahead_s - elapsed_s) + cost_s
        self._paced = now
        if self._ahead_s > _BURST_S:
            await anyio.sleep(self._ahead_s)


_MIN_BY_SETTING = {"look_s": 0.01, "scrub_s": 0.01, "scrub_bytes_per_s": 1.0, "timeout_s": 0.01}
_MAX_SETTING = 1e9


def check_scanner_settings(**settings: Any) -> None:
    """Validate the settings that a user gives for a DataNode's scans and its timeout.

    Raises:
        ParameterError: a setting is unknown, or its value is not a number in the allowed range.
    """
    for name, value in settings.items():
        if name not in _MIN_BY_SETTING:
            raise ParameterError(f"a DataNode has no parameter {name!r}", hint=f"its parameters are {', '.join(_MIN_BY_SETTING)}")
        if isinstance(value, bool) or not isinstance(value, int | float) or not _MIN_BY_SETTING[name] <= value <= _MAX_SETTING:
            raise ParameterError(f"{name}={value!r}", hint=f"{name} must be a number from {_MIN_BY_SETTING[name]:g} to {_MAX_SETTING:g}")

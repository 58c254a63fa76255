"""Runs on a DataNode, and answers a NameNode's requests about chunks that are open for writing.

A NameNode asks for the visible length of an open replica, or asks the DataNode to recover the replica during lease recovery.
Each kind of request has its own queue, so these requests never wait behind orders to copy or delete chunks.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import anyio

from bloompy.base.traceback_logger import traceback_logger
from bloompy_fs.chunks.background_error_handling import BackgroundTask
from bloompy_fs.chunks.disk_file_writer import ChunkTaken
from bloompy_fs.chunks.file_format import ChunkDamaged
from bloompy_fs.dataport.server import DataPortServer
from bloompy_fs.rules.datanode import DataNode

log = traceback_logger(__name__)
_MAX_WAITING_REQUESTS = 10_000
_FENCE_SWEEP_S = 3_600.0
"""The time between two deletions of old fences.

A *fence* is a marker that keeps the former writer of a recovered chunk from writing again.
"""


class _ReplicaRequestQueue:
    """A bounded queue of requests, without duplicates. A request is a tuple that begins with the NameNode and the chunk.

    Dropping a request is safe, because the NameNode repeats each request until it gets an answer.
    """

    def __init__(self) -> None:
        self._queue: asyncio.Queue[tuple[Any, ...]] = asyncio.Queue()
        self._waiting: set[tuple[Any, ...]] = set()  # the requests that are queued or being answered

    def add(self, row: Any) -> None:
        """Queue a request, unless the same request is already waiting or the queue is full."""
        if tuple(row) not in self._waiting and len(self._waiting) < _MAX_WAITING_REQUESTS:
            self._waiting.add(tuple(row))
            self._queue.put_nowait(tuple(row))

    async def serve(self, answer: Callable[..., Awaitable[None]]) -> None:
        """Call `answer` with the fields of each request in turn, until cancelled. Log any errors, and go on."""
        while True:
            request = await self._queue.get()
            try:
                await answer(*request)
            except (ChunkDamaged, ChunkTaken, OSError) as error:
                log.error("this DataNode cannot tell the NameNode how long chunk %d is: %s", request[1], error)
            except Exception:  # a bug must fail only this request, and not stop the DataNode
                log.exception("this DataNode failed to answer the NameNode about chunk %d", request[1])
            finally:
                self._waiting.discard(request)


class ReplicaService:
    """Does the disk work that a DataNode's rules request in `to_measure` and `to_recover`.

    It inserts the results, and the rules send them to the NameNode.

    Create the service before the rules start, so that it misses no row. Then run `serve`.
    """

    def __init__(self, program: DataNode) -> None:
        self._program = program
        self._lengths = _ReplicaRequestQueue()
        self._recoveries = _ReplicaRequestQueue()
        program.to_measure.on_insert(self._lengths.add)
        program.to_recover.on_insert(self._recoveries.add)

    async def serve(self, plane: DataPortServer) -> None:
        """Answer requests, and delete old fences periodically, until cancelled."""
        machine = plane.store.machine

        async def measure(nn: str, chunk: int, probe: str) -> None:
            state = await machine.run_in_thread(plane.replicas.visible, chunk)
            self._program.measured.insert((nn, chunk, probe, *state))

        async def recover(nn: str, chunk: int, generation: int) -> None:
            state = await machine.run_in_thread(plane.replicas.recover, chunk, generation)
            # Recovery stores the replica under the new chunk id `generation`. Report the old id and the new id, if they have a file on
            # disk.
            for chunk_id in (chunk, generation):
                if plane.store.stamp(chunk_id) is not None:
                    plane.events.stored(chunk_id, state.length)
            self._program.recovered.insert((nn, generation, *state))

        async with anyio.create_task_group() as group:
            group.start_soon(self._lengths.serve, measure)
            group.start_soon(self._recoveries.serve, recover)
            task = BackgroundTask("delete its old fences")
            while True:
                await task.do(machine.run_in_thread, plane.replicas.expire_fences)
                await anyio.sleep(_FENCE_SWEEP_S)

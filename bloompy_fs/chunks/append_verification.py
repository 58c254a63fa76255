"""Verifies a chunk before an append, if the append may leave out one of the chunk's replicas.

A replica that misses an append becomes outdated. If the others have unnoticed damage, the chunk is then lost.
But verifying the chunk at every append would make many small appends quadratic. So a DataNode remembers how many DataNodes the
last append went to. If the next one goes to as many, it outdates no replica, and needs no verification.

The counts are only in memory. Forgetting one is always safe, and costs one verification.
"""

from __future__ import annotations

from collections import OrderedDict

from bloompy_fs.chunks.store import ChunkStore

_MAX_COUNTS = 100_000


class AppendVerifier:
    """Decides which appends to the chunks of one store must verify the old bytes. The methods are thread-safe."""

    def __init__(self, store: ChunkStore) -> None:
        self._store = store
        self._lock = store.machine.lock()
        # For each chunk that an append has produced: the size of the planned pipeline.
        # DataNodes that failed count too, because they may have stored all bytes and lost only their acknowledgement.
        self._replica_counts: OrderedDict[int, int] = OrderedDict()

    def check(self, chunk: int, base: int, length: int, pipeline_size: int) -> None:
        """Call this before `pipeline_size` DataNodes continue the first `length` bytes of `base` under the number `chunk`.

        Raises:
            ChunkDamaged: the bytes needed verification, and failed it.
            FileNotFoundError: the bytes needed verification, and `base` does not exist.
        """
        with self._lock:
            replica_count = self._replica_counts.pop(base, None)
        if replica_count is None or pipeline_size < replica_count:
            self._store.verify(base, length)
        with self._lock:
            self._replica_counts[chunk] = pipeline_size
            if len(self._replica_counts) > _MAX_COUNTS:
                self._replica_counts.popitem(last=False)

    def forget(self, chunk: int) -> None:
        """Call this at the source and at the target of a copy, which gives the chunk one more replica.

        The other holders may keep their count: a pipeline of that size must include the source or the target, which will verify.
        """
        with self._lock:
            self._replica_counts.pop(chunk, None)

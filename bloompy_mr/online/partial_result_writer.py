"""Lets a reduce task write partial results while it waits for the remaining map tasks. This code runs in worker processes.

A partial result is a file in the format of an output part, with a trailer. The trailer begins with a MessagePack list
of the map tasks that the result covers. Its last 4 bytes hold the size of that list in bytes.
"""

from __future__ import annotations

import os
import struct
import sys
from collections.abc import Collection
from contextlib import suppress
from typing import TYPE_CHECKING, BinaryIO

import msgspec
from attrs import evolve

from bloompy_mr.io.output_commit import JobOutput
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.client_protocol import ANSWERED
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.jobs.work_interface import TaskContext, Work

if TYPE_CHECKING:
    from bloompy_mr.jobs.fetched_runs import FetchedRuns

_LENGTH = struct.Struct(">I")


class EarlyReducer:
    """Writes the partial results of one attempt of a reduce task.

    Args:
        after: thresholds, in ascending order. A partial result is due when the task has fetched that many map outputs.
        attempt: the unique name of the attempt.

    Attributes:
        phase: the phase that the attempt reports while it fetches. It includes how many map tasks the latest partial result covers.
    """

    def __init__(self, after: Collection[int], work: Work, task: TaskContext, output: JobOutput, attempt: str) -> None:
        self.phase = "SHUFFLE"
        self._after = list(after)
        self._work = work
        self._task = task
        self._output = output
        self._attempt = attempt

    def answer(self, shuffled: FetchedRuns, count: int, missing: set[int]) -> None:
        """Write a partial result if enough map output has been fetched.

        Args:
            count: the number of map tasks of the job.
            missing: the map tasks whose output has not been fetched yet.
        """
        due = [after for after in self._after if after <= count - len(missing)]
        if not due:
            return
        del self._after[: len(due)]
        maps = [taskid for taskid in range(count) if taskid not in missing]
        progress = self._task.progress
        partial_progress = TaskProgress()
        done = progress.read()
        # Count the partial reduce as a thousandth of the task. That barely changes the reported progress, but shows that the task is alive.
        progress.follow(lambda: done + partial_progress.read() / 1000, self.phase)
        try:
            self._write(maps, shuffled.so_far(partial_progress), partial_progress)
            self.phase = f"{ANSWERED} {len(maps)}"
        except Exception as error:
            # The error may be due to the incomplete input. If it is real, the final reduce will raise it again.
            print(f"no partial result from {len(maps)} maps: {type(error).__name__}: {error}", file=sys.stderr)
        progress.set(done, self.phase)
        # Discard what the partial reduce has counted, because the final reduce will count it again.
        task_context.forget()

    def _write(self, maps: list[int], shuffled: FetchedRuns, progress: TaskProgress) -> None:
        """Run the reduce over the output of the given map tasks, and commit the result with its trailer."""
        files = self._output.files
        # Named outputs have no partial results.
        nowhere = lambda name: open(os.devnull, "wb")  # noqa: E731, SIM115
        temporary, final = self._output.begin_early(self._attempt, self._task.partition, len(maps))
        try:
            with files.create(temporary) as out:
                self._work.reduce(shuffled, out, evolve(self._task, progress=progress, named=nowhere))
                basis = msgspec.msgpack.encode(maps)
                out.write(basis + _LENGTH.pack(len(basis)))
            files.commit(temporary, final)
        except BaseException:
            with suppress(Exception):
                files.remove(temporary)
            raise


def read_basis(source: BinaryIO, size: int) -> tuple[list[int], int]:
    """Read the trailer of a partial result of `size` bytes. Return the map tasks that it covers, and its size without the trailer."""
    source.seek(size - _LENGTH.size)
    (length,) = _LENGTH.unpack(source.read(_LENGTH.size))
    end = size - _LENGTH.size - length
    source.seek(end)
    return msgspec.msgpack.decode(source.read(length), type=list[int]), end

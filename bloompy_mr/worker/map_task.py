"""Runs a map task: read records, map, combine, partition, and write sorted runs to the local disk (OSDI'04 §3.1, §4.3).

A run is a sequence of keys with their values, sorted by key. The output file holds one run for each reduce task.
Each run has a `kind`: a label that names the type of its keys, or says that the keys have mixed types. Values are stored in "packed" form.
Packing leaves scalars and flat tuples unchanged, and encodes all other values as bytes. Begin with `run_map`.
It collects the pairs in a `MapOutputBuffer`, which spills them to temporary files when memory is short.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import batched, islice
from pathlib import Path
from sys import getsizeof
from typing import Any, BinaryIO

from msgspec.msgpack import Ext

from bloompy_mr.data.key_order import (
    MIXED,
    check_hashable,
    check_key,
    common,
    is_simple,
    kind_of,
    ordered,
    sort_values_in_place,
    value_sort_key,
    with_shared_nans,
)
from bloompy_mr.data.map_output_files import Index, write_index
from bloompy_mr.data.partition import partitions
from bloompy_mr.data.private_files import create_private
from bloompy_mr.data.run_merge import RunMerge, pieces
from bloompy_mr.data.serialization import SCALARS, are_scalars, pack, size_of, unpack
from bloompy_mr.data.sorted_run_format import Entry, SortedRunReader, segment, write_run
from bloompy_mr.errors import DataError
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import CHUNK_BYTES
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.crash_breadcrumbs import CrashBreadcrumb, records_of
from bloompy_mr.jobs.failure_messages import name_record
from bloompy_mr.jobs.job import Job, Moment, Pair
from bloompy_mr.jobs.task_progress import TaskProgress
from bloompy_mr.worker.output_pairs import SideOutputs, checked_pairs, yielding

# These two limits bound the values that a `MapOutputBuffer` holds in memory: by their number and by their estimated size.
BUFFERED_VALUES = 4_000_000
BUFFERED_BYTES = 128 << 20
EMITTED_AT_ONCE = 100_000
"""The memory limit is checked each time a `begin_map` or `end_map` hook has emitted this many pairs."""

_value_sort_key = value_sort_key(packed=True)


def pairs_of(
    job: Job, files: TaskFileSystem, split: Split, progress: TaskProgress, breadcrumb: CrashBreadcrumb | None = None
) -> Iterator[Pair]:
    """Yield the map function's output for a split. Jobs without reduce tasks use this function."""
    task_context.reads(split.path)
    yield from emitted(job.begin_map)
    done_before = 0.0
    for batch in records_of(files, split, job.input_format == "files", breadcrumb):
        unread_values = iter(batch.values)
        # `progress` computes the progress within the batch from the position of the iterator. So the loop below need not count records.
        progress.within(done_before, batch.done, batch.values, unread_values)
        task_context.reads(batch.piece.path)
        done_before = batch.done
        key = value = yielded = None
        try:
            for key, value in zip(batch.keys, unread_values, strict=False):
                yielded = job.map(key, value)
                yield from yielded
        except Exception as error:
            name_record(error, job.map, yielded, files, batch.piece, key, value)
            raise
    yield from emitted(job.end_map)


def emitted(moment: Moment | None) -> Iterator[Pair]:
    """Yield the pairs of a `begin_map` or `end_map` hook. The hook may be None, or may return None."""
    if moment is not None:
        yield from checked_pairs(moment, moment() or ())


def run_map(
    job: Job,
    files: TaskFileSystem,
    split: Split,
    reduces: int,
    path: Path,
    progress: TaskProgress,
    opened: Callable[[str], BinaryIO] | None = None,
    breadcrumb: CrashBreadcrumb | None = None,
) -> Index:
    """Run a map task whose output goes to reduce tasks. Return the offset and length of each reduce task's run.

    Args:
        reduces: the number of reduce tasks, at least 1.
        path: the output file. Its index is written last, to `path` + ".index".
        progress: receives the task's progress.
        opened: a function that returns the file of a named output.
        breadcrumb: if given, each record is written to this breadcrumb file before it is mapped.
    """
    task_context.reads(split.path)
    output = MapOutputBuffer(job, reduces, path, opened)
    done_before = 0.0
    output.emit(job.begin_map)
    for batch in records_of(files, split, job.input_format == "files", breadcrumb):
        unread_values = iter(batch.values)
        # Reading counts for 90 % of the progress. The rest is left for sorting and writing the output.
        progress.within(0.9 * done_before, 0.9 * batch.done, batch.values, unread_values)
        task_context.reads(batch.piece.path)
        done_before = batch.done
        try:
            output.add(batch.keys, unread_values)
        except Exception as error:
            name_record(error, job.map, output.yielded, files, batch.piece, *output.record)
            raise
        output.tidy(batch.size)
    output.emit(job.end_map)
    output.named_outputs.write()
    return output.finish()


class ValuesByKey(dict[Any, list[Any]]):
    """A dict from keys to lists of values. Like a `defaultdict`, it creates missing lists, but it validates each new key first.

    Attributes:
        nans: one shared NaN object for each type. NaN is not equal to itself, so NaN keys form a group only if they are the same object.
    """

    def __init__(self) -> None:
        super().__init__()
        self.nans: dict[type, Any] = {}

    def __missing__(self, key: Any) -> list[Any]:
        if type(key) is not str and type(key) is not int and not is_simple(key):
            check_key(key)
            key = with_shared_nans(key, self.nans)
            if key in self:
                return self[key]
        values = self[key] = []
        return values

    def put(self, keys: Collection[Any], values: Iterable[Any]) -> None:
        """Add one packed value to each of many distinct keys. If the keys are all of one kind, they need not be validated one by one."""
        if kind_of(keys) == MIXED:
            for key, value in zip(keys, values, strict=False):
                self[key].append(value)
        elif self:
            for key, value in zip(keys, values, strict=False):
                self.setdefault(key, []).append(value)
        else:
            self.update(zip(keys, [[value] for _, value in zip(keys, values, strict=False)], strict=True))


class MapOutputBuffer:
    """Collects map output in bounded memory. When the buffer grows too large, it combines the values, and spills them if necessary.

    For each batch of records, call `add` and then `tidy`. At the end, call `finish` to write the output file.
    To append to an open file instead, call `write`.

    Attributes:
        groups: the packed values that have not been spilled yet, by key.
        spills: the path and index of each spill file.
        extended: whether any value is more complex than a scalar or a flat tuple, and therefore needs unpacking.
        named_outputs: the writer for pairs that go to named outputs.
        record: the input key and value at which `add` raised an exception.
        yielded: the map function's return value for `record`.
    """

    def __init__(self, job: Job, reduces: int, path: Path, opened: Callable[[str], BinaryIO] | None = None) -> None:
        self.job = job
        self.reduces = reduces
        self.path = path
        self.named_outputs = SideOutputs(job, opened)
        self.groups = ValuesByKey()
        self.spills: list[tuple[Path, Index]] = []
        self.extended = False
        self._first_batch_checked = False
        self.record: tuple[Any, Any] = (None, None)
        self.yielded: Any = None
        self._next_measure_bytes = CHUNK_BYTES  # `tidy` measures again when this much input has been read
        self._last_measure_bytes = 0  # how much input had been read at the last measurement
        self._last_value_count = 0  # how many values stayed in memory after the last measurement

    def add(self, keys: Iterable[Any], values: Iterable[Any]) -> None:
        """Map some records, and buffer the resulting pairs. This is the job's hot loop, so it does not count or measure anything."""
        mapper = self.job.map if self._first_batch_checked else self._checked_map
        groups = self.groups
        scalar_type = last_scalar = key = value = out_key = yielded = None
        try:
            for key, value in zip(keys, values, strict=False):
                for pair in (yielded := mapper(key, value)):
                    try:
                        out_key, out_value = pair
                    except ValueError:
                        # In a triple, the third item is the name of an output. If the name is None, the triple counts as an ordinary pair.
                        if self.named_outputs.takes(pair):
                            continue
                        out_key, out_value, _ = pair  # type: ignore[misc]
                    # Scalars and flat tuples need no packing. Two quick tests recognize most scalars.
                    # Either the value is the same object as an earlier scalar (often the number 1), or it has the same type.
                    if out_value is last_scalar:
                        pass
                    elif type(out_value) is scalar_type:
                        last_scalar = out_value
                    else:
                        if type(out_value) in SCALARS:
                            scalar_type = type(out_value)
                        elif type(out_value) is not tuple or not are_scalars(map(type, out_value)):
                            out_value = self.packed(out_value)
                    groups[out_key].append(out_value)
        except Exception as error:
            self.record = key, value
            # During the first batch, `_checked_map` has already stored the map function's own return value.
            if self._first_batch_checked:
                self.yielded = yielded
            if isinstance(error, TypeError):
                # If an unhashable key caused the error, raise a clearer error instead.
                check_hashable(out_key)
            raise
        self._first_batch_checked = True

    def _checked_map(self, key: Any, value: Any) -> Iterator[Pair]:
        """Call the map function and validate its output. Only the first batch of records goes through this wrapper."""
        self.yielded = self.job.map(key, value)
        return checked_pairs(self.job.map, self.yielded)

    def emit(self, moment: Moment | None) -> None:
        """Add the pairs of a `begin_map` or `end_map` hook. They are added in chunks, so that memory stays bounded."""
        for chunk in batched(emitted(moment), EMITTED_AT_ONCE, strict=False):
            for pair in chunk:
                if len(pair) != 2 and self.named_outputs.takes(pair):
                    continue
                key, value, *_ = pair
                check_hashable(key)
                self.groups[key].append(self.packed(value))
            self._shrink(self._value_limit(), self._count_values())

    def packed(self, value: Any) -> Any:
        """Pack a value for `groups`, and record whether it will need unpacking."""
        packed_value = pack(value)
        self.extended |= type(packed_value) is Ext
        return packed_value

    def tidy(self, read_bytes: int) -> None:
        """Combine or spill the groups if they are too large. `read_bytes` is the amount of input read so far.

        Measuring the groups is slow, so this method uses their growth rate to decide when to measure next.
        """
        if read_bytes < self._next_measure_bytes:
            return
        limit = self._value_limit()
        value_count = self._count_values()
        new_values = max(value_count - self._last_value_count, 1)
        new_bytes = max(read_bytes - self._last_measure_bytes, 1)
        values_per_byte = new_values / new_bytes
        value_count = self._shrink(limit, value_count)
        self._last_value_count = value_count
        self._last_measure_bytes = read_bytes
        # Measure again when about half of the free space is expected to be used. Wait for at least 1 chunk of input, and at most 64.
        bytes_until_half_used = int((limit - value_count) / values_per_byte / 2)
        self._next_measure_bytes = read_bytes + min(max(bytes_until_half_used, CHUNK_BYTES), 64 * CHUNK_BYTES)

    def _shrink(self, limit: int, value_count: int) -> int:
        """Combine the groups if they are large, and spill them if that is not enough. Return how many values remain in memory."""
        if value_count > limit // 2 and self.job.combine is not None:
            self.combine()
            value_count = self._count_values()
        if value_count > limit // 2:
            self.spill()
            value_count = 0
        return value_count

    def _count_values(self) -> int:
        return sum(map(len, self.groups.values()))

    def _value_limit(self) -> int:
        """Estimate how many values fit in memory, from a sample of up to 64 keys."""
        sizes = [size_of(values[-1]) + getsizeof(key) // len(values) for key, values in islice(self.groups.items(), 64) if values]
        if not sizes:
            return BUFFERED_VALUES
        bytes_per_value = 16 + sum(sizes) / len(sizes)
        return int(min(BUFFERED_VALUES, BUFFERED_BYTES / bytes_per_value))

    def combine(self) -> None:
        """Run the combine function over every key that has several values."""
        groups = self.groups
        for key, values in groups.items():
            if len(values) > 1:
                groups[key] = self._combined(key, map(unpack, values) if self.extended else iter(values))

    def _combined(self, key: Any, values: Iterator[Any]) -> list[Any]:
        """Call the combine function for one key, and return the packed values that it yields.

        Raise `DataError` if the function yields a different key.
        """
        combine = self.job.combine
        combined = []
        assert combine is not None
        try:
            for out_key, value in yielding(combine, combine(key, values)):
                # The identity test is needed because NaN is not equal to itself.
                if out_key is not key and out_key != key:
                    raise DataError(
                        f"combine got the key {key!r}, but yielded {out_key!r}", hint="a combine function must yield the key that it gets"
                    )
                combined.append(value if type(value) in SCALARS else self.packed(value))
        except Exception as error:
            error.add_note(f"combine of the key {key!r:.300}")
            raise
        return combined

    def spill(self) -> None:
        """Write the groups to a new spill file, as one sorted run for each reduce task. Then clear the groups."""
        path = self.path.with_name(f"{self.path.name}.spill{len(self.spills)}")
        with create_private(path) as out:
            self.spills.append((path, [write_at(out, *run) for run in self._partitions()]))
        self.groups.clear()

    def finish(self) -> Index:
        """Write the output file and its index, and return the index. A task without output writes only the index."""
        index = _empty_index(self.reduces)
        if self.spills or self.groups:
            with create_private(self.path) as out:
                index = self.write(out)
        write_index(self.path, index)
        return index

    def write(self, out: BinaryIO) -> Index:
        """Append one run for each reduce task to `out`, and return their index. Spills are merged, combined again and deleted."""
        if not self.spills and not self.groups:
            return _empty_index(self.reduces)
        if self.job.combine is not None:
            self.combine()
        # The merge reads only spill files, so the groups that are still in memory must be spilled too.
        if self.spills and self.groups:
            self.spill()
        runs = map(self._merged, range(self.reduces)) if self.spills else self._partitions()
        index = [write_at(out, *run) for run in runs]
        for path, _ in self.spills:
            path.unlink()
        return index

    def _merged(self, partition: int) -> tuple[Iterator[Entry], str]:
        """Merge all spills of one partition. Return the entries and the kind of their keys."""
        combine = self.job.combine
        runs = [SortedRunReader(segment(path, *index[partition]), packed=combine is None) for path, index in self.spills]
        groups = RunMerge(runs, in_order=self.job.sort_values)
        entries = pieces(groups) if combine is None else ((key, self._sorted(self._combined(key, values))) for key, values in groups)
        return entries, common(run.kind for run in runs)

    def _sorted(self, values: list[Any]) -> list[Any]:
        """Return the values, sorted in place if the job asks for sorted values."""
        return sort_values_in_place(values, _value_sort_key) if self.job.sort_values else values

    def _partitions(self) -> Iterator[tuple[Iterable[Entry], str]]:
        """Yield (entries, kind of the keys) for each reduce task. The entries are sorted by key."""
        keys_by_partition: list[list[Any]] = [[] for _ in range(self.reduces)]
        partition = self.job.partition
        reduces = self.reduces
        groups = self.groups
        kind = kind_of(groups)
        for key, number in zip(groups, partitions(partition, groups, kind, reduces), strict=True):
            if not 0 <= number < reduces:
                raise DataError(
                    f"the partition function returned {number!r} for {key!r}", hint=f"it must return a number from 0 to {reduces - 1}"
                )
            keys_by_partition[number].append(key)
        if self.job.sort_values:
            for values in groups.values():
                self._sorted(values)
        for keys in keys_by_partition:
            keys = ordered(keys, kind)
            yield zip(keys, map(groups.__getitem__, keys), strict=True), kind


def _empty_index(reduces: int) -> Index:
    """Return the index of a map task that emitted nothing."""
    return [(0, 0)] * reduces


def write_at(out: BinaryIO, entries: Iterable[Entry], kind: str) -> tuple[int, int]:
    """Append a run to `out`, and return its offset and length."""
    return out.tell(), write_run(out, entries, kind)

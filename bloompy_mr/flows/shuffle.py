"""Defines how a job shuffles the rows that rules derive, and reduces them into a collection.

Each strategy is a subclass of `Emission`. An emission's `Collector` buffers and combines rows in a map task, and its `rows` method is the
reducer.

- `GroupEmission` shuffles partial aggregates by group.
- `DistinctEmission` shuffles rows by key, and keeps one row for each key.
- `RepartitionEmission` shuffles rows by join key, and keeps all of them.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import repeat
from pathlib import Path
from sys import getsizeof
from typing import Any, BinaryIO

from attrs import evolve, frozen

from bloompy.engine.split_evaluation import PartitionedRule
from bloompy.errors import KeyConflict
from bloompy.language.ir import nodes
from bloompy.schema import Column, PlainRow, schema_of
from bloompy_mr.data.map_output_files import Index
from bloompy_mr.data.serialization import SCALARS
from bloompy_mr.flows.formats.intermediate_rows import write_rows
from bloompy_mr.jobs.job import Job, Pair
from bloompy_mr.worker.map_task import MapOutputBuffer

type KeyGroups = Iterator[tuple[Any, Iterator[Any]]]
"""The input of a reducer: each key with its values from all map tasks."""

LOOKED_AT = 200_000
"""A map task buffers the arguments of aggregates. It checks the size of that buffer each time it has read this many rows."""
HELD_BYTES = 64 << 20
"""Buffered aggregate arguments are folded into partial states when they take this many bytes."""
COUNTED = 1_000_000
"""A map task moves its counts to the output buffer when it has this many groups."""
ROW_BYTES = 64
"""The estimated size of an input row, in bytes. `MapOutputBuffer` uses the number of bytes read to decide when to check its own size."""


class Collector:
    """Buffers the output of one map task for one collection, and spills to disk when memory is short.

    Args:
        path: the prefix of the spill files.
        combine: a combiner, which reduces the values of a key to fewer values.

    Attributes:
        part: the number of the map task within its input.
    """

    part = 0

    def __init__(self, path: Path, reduces: int, combine: Callable[[Any, Iterator[Any]], Iterable[Pair]] | None = None) -> None:
        self.output = MapOutputBuffer(Job(map=_nothing, combine=combine, reduce=_nothing), reduces, path)
        self._read = 0

    def add(self, piece: PartitionedRule, driven: Sequence[PlainRow]) -> None:
        """Apply the compiled rule `piece` to the input rows `driven`, and buffer the results."""
        self._keep(piece, driven)
        self._read += len(driven)
        self.output.tidy(self._read * ROW_BYTES)

    def _keep(self, piece: PartitionedRule, driven: Sequence[PlainRow]) -> None:
        """Do the work of `add`. A subclass must override this method if it collects the output of rules."""
        raise NotImplementedError

    def put(self, keys: Collection[Any], states: Iterable[Any]) -> None:
        """Buffer one partial state for each of the distinct group `keys`."""
        packed = self.output.packed
        self.output.groups.put(keys, [state if type(state) in SCALARS else packed(state) for state in states])

    def keep_all(self, rows: Collection[PlainRow]) -> None:
        """Buffer rows that the columnar engine has derived. Only collectors of distinct rows support this."""
        raise NotImplementedError

    def write(self, out: BinaryIO) -> Index:
        """Append a sorted run for each reduce task to `out`, and return the index of these runs."""
        return self.output.write(out)


@frozen
class Emission(ABC):
    """Says how a job shuffles and reduces the rows of one collection.

    Attributes:
        first: the number of the collection's first reduce task.
        reduces: the number of its reduce tasks, which are numbered consecutively.
    """

    collection: nodes.Collection
    first: int
    reduces: int

    @property
    def head(self) -> nodes.Collection:
        """The declaration of the rows that the rules derive in a map task."""
        return evolve(self.collection, kind="scratch")

    @property
    def keys(self) -> tuple[int, ...] | None:
        """The columns by which the output files are partitioned, or None if they are not partitioned by output columns."""
        return self.collection.schema.key_indexes

    @abstractmethod
    def collector(self, path: Path, pieces: Sequence[PartitionedRule]) -> Collector:
        """Return a new collector for a map task.

        Args:
            path: the prefix of the spill files.
            pieces: the compiled rules of the job.
        """

    @abstractmethod
    def rows(self, groups: KeyGroups, pieces: Sequence[PartitionedRule]) -> Iterator[PlainRow]:
        """Reduce the shuffled `groups` of one reduce task, and yield the resulting rows."""

    def write(self, out: BinaryIO, groups: KeyGroups, pieces: Sequence[PartitionedRule]) -> None:
        """Reduce `groups`, and write the resulting rows to `out`."""
        write_rows(out, self.rows(groups, pieces))


# -- groups


@frozen
class GroupEmission(Emission):
    """Fills a collection from a single aggregating rule.

    Map tasks send a partial state for each group, such as the sum of the values that they have read.

    Attributes:
        rule: the number of the rule in the job.
        groups: the positions of the columns by which the rule groups.
    """

    rule: int
    groups: tuple[int, ...]

    @property
    def keys(self) -> tuple[int, ...]:
        """The grouping columns."""
        return self.groups

    def collector(self, path: Path, pieces: Sequence[PartitionedRule]) -> Collector:
        """Return a collector of partial aggregates. A rule that only counts gets a faster collector."""
        piece = pieces[self.rule]
        return (_CountCollector if piece.counts else _StateCollector)(piece, path, self.reduces)

    def rows(self, groups: KeyGroups, pieces: Sequence[PartitionedRule]) -> Iterator[PlainRow]:
        """Merge the partial states of each group, and yield the group's result."""
        piece = pieces[self.rule]
        if piece.counts and piece.plain:
            yield from piece.counted(groups)
            return
        for key, states in groups:
            partials = list(states)
            yield from piece.finished(key, partials[0] if len(partials) == 1 else piece.merged(partials))


class _StateCollector(Collector):
    """Gathers the arguments of aggregates in lists by group, and folds them into partial states when they grow large."""

    def __init__(self, piece: PartitionedRule, path: Path, reduces: int) -> None:
        super().__init__(path, reduces, lambda key, states: [(key, piece.merged(list(states)))])
        self._piece = piece
        self._gathered = piece.lists()
        self._rows_at_last_check = 0

    def _keep(self, piece: PartitionedRule, driven: Sequence[PlainRow]) -> None:
        piece.gather(driven, self._gathered)
        if self._read - self._rows_at_last_check >= LOOKED_AT:
            self._rows_at_last_check = self._read
            if _size(self._gathered.values()) >= HELD_BYTES:
                self._fold()

    def write(self, out: BinaryIO) -> Index:
        self._fold()
        return super().write(out)

    def _fold(self) -> None:
        """Move a partial state for each group to the output buffer, and start with empty lists."""
        piece = self._piece
        packed = self.output.packed
        states = {}
        for group, lists in self._gathered.items():
            # A group has one list of arguments, or a tuple of lists. A rule without grouping columns may have an empty group.
            has_arguments = lists if type(lists) is list else lists[0]
            if has_arguments:
                state = piece.state(lists)
                states[group] = state if type(state) in SCALARS else packed(state)
        self.output.groups.put(states, states.values())
        self._gathered = piece.lists()


def _size(gathered: Collection[Any]) -> int:
    """Estimate the bytes of memory that the gathered arguments take, from a sample of the first 64 groups."""
    groups = [lists if type(lists) is tuple else (lists,) for lists in gathered]
    sample = [values[-1] for lists in groups[:64] for values in lists if values]
    sample_bytes = sum(getsizeof(value) + (sum(map(getsizeof, value)) if type(value) is tuple else 0) + _POINTER_BYTES for value in sample)
    return sample_bytes * sum(len(values) for lists in groups for values in lists) // max(len(sample), 1)


_POINTER_BYTES = 8


class _CountCollector(Collector):
    """Counts the rows of each group in a `Counter`."""

    def __init__(self, piece: PartitionedRule, path: Path, reduces: int) -> None:
        super().__init__(path, reduces, lambda key, counts: [(key, sum(counts))])
        self._counts: Counter[Any] = Counter()

    def _keep(self, piece: PartitionedRule, driven: Sequence[PlainRow]) -> None:
        group_keys: list[Any] = []
        piece.gather(driven, group_keys)
        self._counts.update(group_keys)
        if len(self._counts) >= COUNTED:
            self._fold()

    def write(self, out: BinaryIO) -> Index:
        self._fold()
        return super().write(out)

    def _fold(self) -> None:
        """Move the counts to the output buffer."""
        self.output.groups.put(self._counts, self._counts.values())
        self._counts.clear()


# -- distinct rows


@frozen
class DistinctEmission(Emission):
    """Fills a collection from rules without aggregates, and keeps one row for each key."""

    def collector(self, path: Path, pieces: Sequence[PartitionedRule]) -> Collector:
        """Return a collector that buffers rows by key."""
        return _DistinctCollector(self, path)

    def rows(self, groups: KeyGroups, pieces: Sequence[PartitionedRule]) -> Iterator[PlainRow]:
        """Yield one row for each key."""
        if self.collection.schema.all_key:
            # The key is the whole row. A key of one column is shuffled as a bare value.
            bare = self.collection.schema.width == 1
            for key, _ in groups:
                yield (key,) if bare else key
            return
        for _, rows in groups:
            yield self.one_of(list(rows))

    def one_of(self, rows: list[PlainRow]) -> PlainRow:
        """Return the single row for a key, given all rows that were derived for that key. Lattice columns are merged.

        Raises:
            KeyConflict: the rows differ, and cannot be merged.
        """
        schema = self.collection.schema
        first = rows[0]
        if schema.lattices:
            return schema.merged_all(self.collection.name, rows) if len(rows) > 1 else first
        for row in rows:
            if row != first:
                raise KeyConflict(self.collection.name, (schema.row.make(first), schema.row.make(row)), ("a rule", "a rule"))
        return first


class _DistinctCollector(Collector):
    """Buffers rows by key. If all columns are keys, it buffers only the keys, with None as their value."""

    def __init__(self, emission: DistinctEmission, path: Path) -> None:
        schema = emission.collection.schema
        name = emission.collection.name.partition("'")[0]
        self._key_of = schema.key_of
        self._all_key = schema.all_key
        self._check = partial(schema.check, name)
        combine = (lambda key, _: [(key, None)]) if self._all_key else lambda key, rows: [(key, emission.one_of(list(rows)))]
        super().__init__(path, emission.reduces, combine)

    def _keep(self, piece: PartitionedRule, driven: Sequence[PlainRow]) -> None:
        self.keep_all(piece.rows(driven))

    def keep_all(self, rows: Collection[PlainRow]) -> None:
        """Buffer rows, and drop the duplicates that are cheap to find. The reducer drops the rest."""
        groups = self.output.groups
        packed = self.output.packed
        key_of = self._key_of
        if self._all_key:
            try:
                keys = dict.fromkeys(map(key_of, rows))
            except TypeError:
                # A value is unhashable. The schema check converts it to its column's type, or raises an error that names the column.
                keys = dict.fromkeys(map(key_of, map(self._check, rows)))
            groups.put([key for key in keys if key not in groups], repeat(None))
        else:
            for row in _without_duplicates(rows):
                groups[key_of(row)].append(packed(row))


def _without_duplicates(rows: Iterable[PlainRow]) -> Iterable[PlainRow]:
    """Return the rows without duplicates, or unchanged if a row is unhashable."""
    try:
        return dict.fromkeys(rows)
    except TypeError:
        return rows


# -- repartitioning for joins


@frozen
class RepartitionEmission(Emission):
    """Partitions rows by their join key, and keeps duplicates. A derived row consists of the join key followed by the payload.

    Attributes:
        values: the number of leading columns that form the join key. Only the payload is written to the output.
        whole: True if the payload is a single column that holds a whole row.
    """

    values: int
    whole: bool

    @property
    def keys(self) -> None:
        """None, because the join key is not part of the output."""
        return None

    @property
    def head(self) -> nodes.Collection:
        """The declaration of the derived rows: the join key, and then the payload. It has no key, so duplicates are kept."""
        width = self.values + (1 if self.whole else self.collection.schema.width)
        return evolve(self.collection, schema=schema_of([Column(f"c{i}", key=False) for i in range(width)]))

    def collector(self, path: Path, pieces: Sequence[PartitionedRule]) -> Collector:
        """Return a collector that buffers payloads by join key."""
        return _RepartitionCollector(self, path)

    def rows(self, groups: KeyGroups, pieces: Sequence[PartitionedRule]) -> Iterator[PlainRow]:
        """Yield all payloads."""
        for _, rows in groups:
            yield from rows


class _RepartitionCollector(Collector):
    """Buffers the payload of each derived row under its join key."""

    def __init__(self, emission: RepartitionEmission, path: Path) -> None:
        super().__init__(path, emission.reduces)
        self._keys = emission.values
        self._whole = emission.whole

    def _keep(self, piece: PartitionedRule, driven: Sequence[PlainRow]) -> None:
        groups = self.output.groups
        packed = self.output.packed
        keys = self._keys
        whole = self._whole
        for row in piece.rows(driven):
            groups[row[0] if keys == 1 else row[:keys]].append(packed(row[keys] if whole else row[keys:]))


def _nothing(key: Any, value: Any) -> Iterable[Pair]:
    """Stand in for the map and reduce functions that `Job` requires. `MapOutputBuffer` never calls them."""
    return ()

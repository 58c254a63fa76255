"""The interpreter for pipelines. It runs scans, joins and filters on batches of variable bindings.

A join can produce far more bindings than it receives. So its output is cut into chunks, and each chunk passes through the rest
of the pipeline before the next chunk is made. Duplicate bindings are removed between joins, before the next join multiplies them.
They are removed by a projection step, called `Narrow`. A *slot* is a numbered array that holds one variable for the whole batch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
from attrs import define

from bloompy.engine.columnar.bindings import Binding, ColumnExpressions, ReadableRelation
from bloompy.engine.columnar.dictionary_encoding import Array
from bloompy.engine.columnar.distinct import KeySet
from bloompy.engine.columnar.encoding_choice import AttributeEncodings
from bloompy.engine.columnar.key_packing import KeyPacking
from bloompy.engine.columnar.pipeline_steps import ColumnJoin, ColumnScan, ExistsTest, Filter, Literal, Narrow, Step
from bloompy.engine.columnar.relations import SortedIndex
from bloompy.engine.columnar.unsupported import ColumnarUnsupported

CHUNK = 1 << 18
"""The number of bindings that are processed at a time. Arrays of this size stay in the processor's caches."""
_TRIAL_BINDINGS = 1 << 13
"""A `Narrow` step removes duplicates from at least this many bindings before it decides whether the removal is worth its cost."""
_MAX_NEW_SHARE = 0.9
"""A `Narrow` step stops removing duplicates if more than this share of its bindings turn out to be new."""

type Sink = Callable[[Binding], None]
"""A callback that receives each chunk of bindings that reaches the end of a pipeline."""


@define
class _SeenBindings:
    """The bindings that have passed one `Narrow` step, in this round or an earlier one. The step drops them if they arrive again.

    Dropping them is safe, even if a relation later in the pipeline has grown in the meantime. Semi-naive evaluation runs a separate
    pipeline for the new rows of that relation, and that pipeline finds the additional matches.

    Attributes:
        packing: packs a binding into one key.
        known: the keys of the bindings that have passed.
        offered: the number of bindings that have arrived at the step.
        passed: the number of bindings that were new.
    """

    packing: KeyPacking
    known: KeySet
    offered: int = 0
    passed: int = 0


class PipelineRunner(ColumnExpressions):
    """Runs pipelines over the relations of one evaluation.

    Attributes:
        candidates: the number of bindings that scans and joins have produced so far. It measures the work done.
    """

    def __init__(
        self, encodings: AttributeEncodings, literal_value: Callable[[Literal], Any], relations: Mapping[str, ReadableRelation]
    ) -> None:
        super().__init__(encodings, literal_value, relations)
        # The keys are the ids of `Narrow` steps. None means that the step does not remove duplicates.
        self._seen_by_step: dict[int, _SeenBindings | None] = {}
        self.candidates = 0

    def run(self, steps: Sequence[Step], delta_of: Callable[[str], tuple[Callable[[int], Array], int]], sink: Sink) -> None:
        """Run a pipeline, and pass the resulting bindings to `sink`, chunk by chunk.

        `delta_of(relation)` describes the rows that the relation gained in the last round. It returns a pair: a function that reads a
        column of these rows, and the number of rows.
        """
        if not steps or not isinstance(steps[0], ColumnScan):
            # Without a leading scan, the pipeline starts from a single binding that has no variables.
            self._run_steps(steps, Binding({}, 1), sink)
            return
        scan = steps[0]
        if scan.driven:
            read_column, length = delta_of(scan.relation)
        else:
            read_column = self._relations[scan.relation].column
            length = self._relations[scan.relation].length
        scanned = Binding({slot: read_column(column) for column, slot in scan.loads}, length)
        self.candidates += length
        for start in range(0, length, CHUNK):
            self._run_steps(steps[1:], scanned.part(start, min(start + CHUNK, length)), sink)

    def _run_steps(self, steps: Sequence[Step], binding: Binding, sink: Sink) -> None:
        """Pass a batch of bindings through `steps`, and hand the resulting bindings to `sink`."""
        for i, step in enumerate(steps):
            if not binding.length:
                return
            match step:
                case Filter(test):
                    binding = binding.where(self.mask(test, binding))
                case Narrow():
                    binding = self._narrow(step, binding)
                case ColumnJoin():
                    if step.is_semi_join:
                        binding = self._semi_join(step, binding)
                        continue
                    # The recursive calls run the remaining steps, once for each chunk of the join's output.
                    for chunk in self._join(step, binding, _slots_kept_by_next(steps[i + 1 :])):
                        self._run_steps(steps[i + 1 :], chunk, sink)
                    return
        if binding.length:
            sink(binding)

    # -- joins

    def _semi_join(self, step: ColumnJoin, binding: Binding) -> Binding:
        """Return the bindings that have at least one matching row in the step's relation."""
        relation = self._relations[step.relation]
        if not step.columns:
            return binding if relation.length else Binding({}, 0)
        key = [self.array(operand, binding) for operand in step.key]
        return binding.where(relation.contains(step.columns, key, binding.length))

    def _join(self, step: ColumnJoin, binding: Binding, keep: frozenset[int] | None) -> Iterator[Binding]:
        """Join each binding with its matching rows, and yield the result in chunks of about `CHUNK` bindings.

        Only the slots in `keep` are copied from the input to the result. If `keep` is None, all slots are copied.
        """
        key = [self.array(operand, binding) for operand in step.key]
        if keep is not None:
            binding = Binding({slot: values for slot, values in binding.slots.items() if slot in keep}, binding.length)
        for index in self._relations[step.relation].indexes(step.columns):
            starts, counts = index.probe(key, binding.length)
            total = int(counts.sum())
            self.candidates += total
            if not total:
                continue
            if total <= 2 * CHUNK:
                yield _expand(step, index, binding, starts, counts, total)
                continue
            # Cut the input wherever the running total of matches passes a multiple of CHUNK.
            running_totals = np.cumsum(counts)
            cuts = np.searchsorted(running_totals, np.arange(CHUNK, total, CHUNK), side="right")
            for start, stop in _ranges_between(cuts, binding.length):
                size = int(counts[start:stop].sum())
                if size:
                    yield _expand(step, index, binding.part(start, stop), starts[start:stop], counts[start:stop], size)

    # -- duplicates

    def _narrow(self, step: Narrow, binding: Binding) -> Binding:
        """Keep only the slots that the step names. If the step allows it, also drop the bindings that the step has seen before."""
        narrowed = Binding({slot.number: binding.slots[slot.number] for slot in step.keep}, binding.length)
        if not step.distinct:
            return narrowed
        if not step.keep:
            # Without any slots, all bindings are equal.
            return Binding({}, 1)
        seen = self._seen_at(step)
        if seen is None:
            return narrowed
        keys = seen.packing.pack(list(narrowed.slots.values()), narrowed.length)
        new_keys = seen.known.add(keys)
        seen.offered += len(keys)
        seen.passed += len(new_keys)
        if seen.offered > _TRIAL_BINDINGS and seen.passed > _MAX_NEW_SHARE * seen.offered:
            # Duplicates are rare at this step, so stop looking for them. Keeping a few duplicates only costs time, and never changes the
            # result.
            self._seen_by_step[id(step)] = None
        return Binding({slot.number: seen.packing.unpack(new_keys, i) for i, slot in enumerate(step.keep)}, len(new_keys))

    def _seen_at(self, step: Narrow) -> _SeenBindings | None:
        """Return the set of bindings that have passed `step`, or None if the step does not remove duplicates."""
        if id(step) not in self._seen_by_step:
            self._seen_by_step[id(step)] = self._new_seen_set(step)
        return self._seen_by_step[id(step)]

    def _new_seen_set(self, step: Narrow) -> _SeenBindings | None:
        """Return an empty set for the bindings of `step`. Return None if a slot's range is unknown, or a binding needs too many bits."""
        ranges = [self._encodings[slot.attribute].range for slot in step.keep]
        if None in ranges:
            return None
        try:
            packing = KeyPacking.of([bounds for bounds in ranges if bounds is not None])
        except ColumnarUnsupported:
            return None
        return _SeenBindings(packing, KeySet(packing.size))

    # -- any(…)

    def exists_mask(self, test: ExistsTest, binding: Binding) -> Array:
        """Return a mask that says, for each binding, whether the test's subquery has a result. A negated test inverts the mask."""
        has_result = np.zeros(binding.length, bool)
        # Slot 0 carries the position of each binding through the subquery, so that every result can be traced back to its binding.
        slots = {slot: binding.slots[slot] for slot in test.needs}
        slots[0] = np.arange(binding.length)

        def mark(results: Binding) -> None:
            has_result[results.slots[0]] = True

        self._run_steps(test.steps, Binding(slots, binding.length), mark)
        return ~has_result if test.negated else has_result


def _expand(step: ColumnJoin, index: SortedIndex, binding: Binding, starts: Array, counts: Array, total: int) -> Binding:
    """Return one binding for each pair of an input binding and a matching row.

    Input binding `i` matches `counts[i]` consecutive rows of the index, beginning at `starts[i]`. `total` is the sum of `counts`.
    """
    if total == binding.length and bool(np.all(counts == 1)):
        # Every binding has exactly one match, so the arrays need no copying.
        slots = dict(binding.slots)
        positions = starts
    else:
        slots = {slot: np.repeat(values, counts) for slot, values in binding.slots.items()}
        # For each input binding, the offset is the distance from its first position in the output to its first row in the index.
        offsets = starts - (np.cumsum(counts) - counts)
        positions = np.repeat(offsets, counts)
        positions += np.arange(total)
    for column, slot in step.loads:
        slots[slot] = index.column(column)[positions]
    return Binding(slots, total)


def _slots_kept_by_next(later: Sequence[Step]) -> frozenset[int] | None:
    """If the first step of `later` is a `Narrow`, return the slots that it keeps. Otherwise return None.

    The join before that step uses the answer to avoid copying slots that would be dropped at once.
    """
    if later and isinstance(later[0], Narrow):
        return frozenset(slot.number for slot in later[0].keep)
    return None


def _ranges_between(cuts: Array, length: int) -> Iterator[tuple[int, int]]:
    """Cut `range(length)` at the positions `cuts`, and yield `(start, stop)` for each piece that is not empty."""
    start = 0
    for stop in [*np.unique(cuts).tolist(), length]:
        if stop > start:
            yield start, stop
            start = stop

"""Partial results of a flow: its outputs, computed from the input that has been read so far (MapReduce Online, NSDI'10 §4).

While a job runs, its reduce tasks write preliminary rows for the collections that the job fills. The client evaluates the flow's remaining
rules on these rows, except the rules that would need another job. The client passes the outputs to the user as a `Snapshot`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from bloompy.base.forwarded_names import dir_of_proxy
from bloompy.errors import UsageError
from bloompy.language.ir.nodes import Collection
from bloompy_mr.flows.collection_data import CollectionData
from bloompy_mr.flows.formats.intermediate_rows import EMPTY_BYTES, IntermediateReader
from bloompy_mr.flows.input_file_collections import DataSetFiles
from bloompy_mr.flows.records.order_preserving_shuffle import RecordEmission
from bloompy_mr.flows.rule_normalization import READ
from bloompy_mr.flows.shuffle import DistinctEmission, GroupEmission
from bloompy_mr.flows.work import RuleWork
from bloompy_mr.io.splits import PlacedSplit
from bloompy_mr.online.early import EarlyOutputWatcher, GroupAnswers, ReduceGroup

if TYPE_CHECKING:
    from bloompy.program import Bloom
    from bloompy_mr.flows.run_context import UnfinishedEvaluation

_log = logging.getLogger("bloompy.client")


class Snapshot:
    """A partial result of a `Flow`. Read its outputs like those of the flow: `early.top["de"].urls`.

    Each output is computed from the input that has been read so far. Counts and sums are not scaled up.

    Attributes:
        share: for each output, the fraction of the input's bytes that has been read, from 0 to 1.
    """

    def __init__(self, flow: Bloom, share: Mapping[str, float]) -> None:
        self._flow = flow
        self.share = share

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if self._lacks_result(name):
            hint = "early.share lists the outputs that have one; this one needs a second large job, or its reduce tasks had no free slots"
            raise UsageError(f"{name} has no partial result", hint=hint)
        return getattr(self._flow, name)

    def _lacks_result(self, name: str) -> bool:
        return getattr(getattr(self._flow, name, None), "_kind", "") == "output" and name not in self.share

    def __dir__(self) -> list[str]:
        return [name for name in dir_of_proxy(self, self._flow) if not self._lacks_result(name)]

    def __repr__(self) -> str:
        shares = (f"{name} from {share:.0%}".replace("%", " %") for name, share in self.share.items())
        return f"<{type(self._flow).__name__}, {', '.join(shares)}>"


class SnapshotPublisher:
    """Passes snapshots to the user during one run of a flow. The run calls `watch` for each job, and `end` when it has finished.

    Args:
        outputs: the names of the outputs that the user wants.
        data_sets: the names of the input data sets. Only rules that read these directly get partial results.
        show: builds a snapshot from the rows of the outputs, and from the fraction of the input that each output covers.
        tell: the user's callback, which gets each snapshot.
    """

    def __init__(
        self,
        outputs: frozenset[str],
        data_sets: frozenset[str],
        show: Callable[[dict[str, CollectionData], dict[str, float]], Snapshot],
        tell: Callable[[Snapshot], object],
    ) -> None:
        self._outputs = outputs
        self._show = show
        self._callback = tell
        self._sources = data_sets | {name + READ for name in data_sets}
        self._watchers = list[EarlyOutputWatcher]()
        # For each output in the latest snapshot, the fraction of the input that it covered.
        self._shown = dict[str, float]()

    def watch(self, work: RuleWork, placed: Sequence[PlacedSplit], evaluation: UnfinishedEvaluation) -> EarlyOutputWatcher | None:
        """Return a watcher for the partial results of a job, or None if these results cannot contribute to the wanted outputs.

        Args:
            work: what the job does.
            placed: the job's splits.
            evaluation: the evaluation of which the job is a step.
        """
        # Each input of the job has a consecutive range of splits, which ends at the first split of the next input.
        ends = [*(source.first for source in work.inputs[1:]), len(placed)]
        groups = dict[str, ReduceGroup]()
        # An emission is the shuffle that fills one collection. Its reduce tasks form a group if all its rules scan input data sets.
        for number, emission in enumerate(work.emissions):
            scanned_by_rule = {i: rule.driver.collection for i, rule in enumerate(work.rules) if rule.emission == number}
            is_supported = isinstance(emission, GroupEmission | DistinctEmission | RecordEmission)
            if is_supported and self._sources.issuperset(scanned_by_rule.values()):
                splits = list[int]()
                for source, end in zip(work.inputs, ends, strict=True):
                    if not scanned_by_rule.keys().isdisjoint(source.rules):
                        splits += range(source.first, end)
                groups[emission.collection.name] = ReduceGroup(range(emission.first, emission.first + emission.reduces), splits)
        if not groups or self._outputs.isdisjoint(evaluation.waiting):
            return None
        collections = {emission.collection.name: emission.collection for emission in work.emissions}

        def read(answers_by_name: Mapping[str, GroupAnswers]) -> Snapshot | None:
            partial_rows = {name: _collection_data(collections[name], answers) for name, answers in answers_by_name.items()}
            return self._snapshot(evaluation, partial_rows, {name: answers.share for name, answers in answers_by_name.items()})

        self._watchers.append(EarlyOutputWatcher(placed, groups, read, self._callback))
        return self._watchers[-1]

    def end(self) -> None:
        """Note that the run has ended. If it had no snapshots, log why, unless the watcher of a job has already done so."""
        if not self._shown and not any(watcher.silent for watcher in self._watchers):
            _log.warning("there were no partial results: no job was needed, or every output needs a second large job")

    def _snapshot(
        self, evaluation: UnfinishedEvaluation, partial_rows: dict[str, CollectionData], shares: dict[str, float]
    ) -> Snapshot | None:
        """Evaluate the flow on the partial rows of some collections, and return a snapshot. Return None if it would show nothing new."""
        derived = evaluation.foreseen(partial_rows)
        # Finished collections cover all input. A derived collection covers as much as the least complete of its inputs.
        shares = dict.fromkeys(evaluation.held, 1.0) | shares
        for name, inputs in evaluation.waiting.items():
            shares.setdefault(name, min((shares.get(source, 1.0) for source in inputs), default=1.0))
        output_shares = {name: shares[name] for name in sorted(self._outputs) if name in derived and shares[name]}
        if output_shares.keys() <= evaluation.held.keys() or output_shares == self._shown:
            return None
        self._shown = output_shares
        return self._show({name: derived[name] for name in output_shares}, output_shares)


def _collection_data(collection: Collection, answers: GroupAnswers) -> CollectionData:
    """Wrap the partial results of a group as the data of a collection. The files are read only when the rows are needed."""
    size = sum(part.length - EMPTY_BYTES for part in answers.parts)
    return CollectionData(collection, size, DataSetFiles(IntermediateReader(), tuple(map(PlacedSplit, answers.parts))))

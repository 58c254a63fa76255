"""The settings and services that all steps of one run of a flow share."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Any, Protocol

from attrs import field, frozen

from bloompy.engine.rows.tick_types import Environment
from bloompy.program import Bloom
from bloompy_mr.data.default_sizes import SMALL_BYTES
from bloompy_mr.flows.collection_data import CollectionData, WorkDirectory
from bloompy_mr.flows.columns.batches.table_cache import TableCache
from bloompy_mr.flows.report import Run
from bloompy_mr.flows.work import RuleWork
from bloompy_mr.io.splits import PlacedSplit
from bloompy_mr.jobs.work_interface import Work

if TYPE_CHECKING:
    from bloompy_mr.online.early import EarlyOutputWatcher


@frozen
class FinishedFlowJob:
    """The result of a job that has succeeded.

    Attributes:
        parts: the output files, one for each reduce task.
        counters: the counters, summed over all tasks.
        reused: True if the output already existed, so that the job did not run.
        slowest: (task number, seconds) for the slowest reduce task. The time counts from the end of the last map task.
    """

    parts: list[PlacedSplit]
    counters: Mapping[str, int] = field(factory=dict)
    reused: bool = False
    slowest: tuple[int, float] | None = None


class UnfinishedEvaluation(Protocol):
    """What partial results need of a `FlowEvaluation` whose job is still running."""

    @property
    def held(self) -> Mapping[str, CollectionData]: ...
    @property
    def waiting(self) -> Mapping[str, Collection[str]]: ...
    def foreseen(self, partial_rows: dict[str, CollectionData], /) -> Mapping[str, CollectionData]: ...


type Submit = Callable[[Work, list[PlacedSplit], EarlyOutputWatcher | None], FinishedFlowJob]
"""A function that runs a job over some splits, with an optional watcher for partial results."""
type Early = Callable[[RuleWork, list[PlacedSplit], UnfinishedEvaluation], EarlyOutputWatcher | None]
"""A function that returns the watcher for a job's partial results. It returns None if the job has no partial results."""


@frozen
class FlowRunContext:
    """The settings and services that all steps of one run share.

    Attributes:
        flow, parameters: the flow's class, and the address and params of its instance. Tasks rebuild the instance from them.
        work_directory: the directory for intermediate files.
        small: inputs of up to this many bytes in total are evaluated in this process.
        reduces: the number of reduce tasks for each collection that a job fills.
        threads: how many threads of this process may run a fully columnar job. With 0, jobs go to a cluster,
            and this process only filters their smaller inputs.
        input_cache: a cache of the input that earlier ticks have read by columns. None if the run has only one tick.
        single_files: the outputs that this process writes to one file each.
    """

    flow: type[Bloom]
    parameters: dict[str, Any]
    environment: Environment
    work_directory: WorkDirectory
    submit: Submit
    small: int = SMALL_BYTES
    reduces: int = 2
    report: Run = field(factory=Run)
    early: Early | None = None
    threads: int = 0
    input_cache: TableCache | None = None
    single_files: frozenset[str] = frozenset()

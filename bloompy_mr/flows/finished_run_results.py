"""The results of a finished run.

`FlowResults` has the interface of an evaluator, so users can read a flow's outputs as they would in any Bloom program.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from itertools import chain
from operator import itemgetter
from typing import Any

from bloompy.base.gc_pause import gc_paused
from bloompy.engine.rows.tick_types import Commit, Environment, PlainRow, Tick, TickBatch
from bloompy.errors import InvariantViolation, UsageError
from bloompy.schema import Key
from bloompy_mr.data.sorted_row_map import SortedRowMap, in_order
from bloompy_mr.errors import DataError
from bloompy_mr.flows.collection_data import CollectionData, WorkDirectory
from bloompy_mr.flows.records.origin_key_hiding import RecordsView
from bloompy_mr.flows.records.set_rewrite import holds_records

_ROW_BYTES = 32
"""The approximate size of a row in a file. It is used to estimate the number of rows."""


class FlowResults:
    """A read-only replacement for a flow's evaluator (`bloompy.engine.evaluator_protocols`).

    Args:
        held: the data of the outputs and tables, by name.
        written: the paths of the outputs that were written to files. Their rows cannot be read here.
    """

    def __init__(
        self, environment: Environment, held: Mapping[str, CollectionData], place: WorkDirectory, written: Mapping[str, str]
    ) -> None:
        self.environment = environment
        self.on_violation: Callable[[InvariantViolation], None] | None = None
        self._held = held
        self._place = place
        self._written = written
        self._rows: dict[str, Mapping[Key, PlainRow]] = {}

    @property
    def names(self) -> frozenset[str]:
        """The names of the collections that can be read."""
        return frozenset(self._held.keys() - self._written.keys())

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the rows of a collection by key. The first call loads them into memory.

        Raises:
            UsageError: `run()` does not keep this collection.
        """
        if collection == "dead_letter":
            return {}
        if collection not in self._held:
            raise UsageError(
                f"run() keeps only outputs and tables, not {collection}", hint="read it after tick(), or declare it as an output"
            )
        if collection in self._written:
            hint = f'read {self._written[collection]}, or leave out {collection}="…"'
            raise UsageError(f"run() has written {collection} to files, and does not keep its rows", hint=hint)
        if collection not in self._rows:
            held = self._held[collection]
            with gc_paused(held.size // _ROW_BYTES):
                self._rows[collection] = self._read(held)
        return self._rows[collection]

    def _read(self, held: CollectionData) -> Mapping[Key, PlainRow]:
        """Load the rows of a collection. Records stay in input order, and other rows are sorted by key."""
        key_of = held.collection.schema.key_of
        rows = list(chain.from_iterable(held.parts(self._place)))
        if holds_records(held.collection.schema):
            return RecordsView(SortedRowMap(rows, itemgetter(-1)))
        # Sorting makes the order independent of how the rows were computed. If the keys cannot be sorted, the rows keep their order.
        with suppress(DataError):
            rows = in_order(rows, key_of)
        return SortedRowMap(rows, key_of)

    def restore(self, tables: Mapping[str, list[PlainRow]]) -> None:
        """Raise UsageError, because a finished run takes no more rows."""
        raise self._already_run_error()

    def tick(self, batch: TickBatch, commit: Commit | None = None) -> Tick:
        """Raise UsageError, because a finished run has no more ticks."""
        raise self._already_run_error()

    def pending(self) -> bool:
        """Return False, because a finished run has no pending changes."""
        return False

    def internals(self) -> Any:
        """Raise UsageError, because a finished run has no query plans to show."""
        raise self._already_run_error()

    @staticmethod
    def _already_run_error() -> UsageError:
        return UsageError("this flow has already run", hint="create a new instance to run it again")

"""Decides what a new group keeps of the tables that serve clients, when it is made from the stores or the backup of another.

A record doesn't say which arguments its call had, so nobody can tell which new partition a copy of that call would reach. Each therefore
gets the last record of every caller, and the latest horizon. Waiting calls come back by themselves, because their callers repeat them.
Watches end, since a change that the old group has sent may not be part of the new group's history.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bloompy.runtime.services.protocol import CALL_RECORDS, PREFIX
from bloompy.schema import PlainRow

_HORIZON = f"{PREFIX}.horizon"
_OTHERS = ("growth", "waiter", "watcher", "poll", "answered", "told", "change", "last_change", "trimmed")

SERVING_TABLES = frozenset({CALL_RECORDS, _HORIZON, *(f"{PREFIX}.{name}" for name in _OTHERS)})
"""The names of all tables of `rules/call_records.py` and `rules/watches.py`."""


class MergedRecords:
    """Collects the records of several partitions."""

    def __init__(self) -> None:
        self._records: dict[str, PlainRow] = {}  # by caller
        self._horizons: list[PlainRow] = []

    def add(self, tables: Mapping[str, Sequence[PlainRow]]) -> None:
        """Take the tables of one partition."""
        self._horizons += tables.get(_HORIZON, ())
        for record in tables.get(CALL_RECORDS, ()):
            caller, number, at, *_ = record
            other = self._records.get(caller, record)
            _, other_number, other_at, *_ = other
            # The time must cover all calls of the caller, even if the clock of one partition was ahead.
            _, last_number, _, *answer = record if number > other_number else other
            self._records[caller] = caller, last_number, max(at, other_at), *answer

    def tables(self) -> dict[str, list[PlainRow]]:
        """Return the rows for each new partition, by table."""
        tables = {CALL_RECORDS: [*self._records.values()], _HORIZON: sorted(self._horizons)[-1:]}
        return {name: rows for name, rows in tables.items() if rows}

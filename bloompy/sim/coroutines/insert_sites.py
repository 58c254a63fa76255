"""Remembers which line of a coroutine has inserted or sent a row, so that `why` can end at that line."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from contextlib import suppress
from types import FrameType
from typing import Any, NamedTuple

from bloompy.base.human_readable_text import short_place
from bloompy.base.user_code.ownership import is_core_frame
from bloompy.engine.provenance.answers import Fact, Message
from bloompy.errors import RowError
from bloompy.schema import PlainRow, Schema
from bloompy.sim.coroutines.asyncio_loop import SimulatedLoop
from bloompy.sim.vacuity.failure_comparison import is_asyncio_frame


class _Insert(NamedTuple):
    """One call of `insert`, `upsert`, `send` or `call`. `rows` are as the caller gave them."""

    rows: Sequence[Any]
    function: str
    file: str
    line: int

    def site_of(self, collection: str, row: PlainRow, schema: Schema) -> str:
        """Return a text such as "work, worker.py:48" if the row was among the rows of this call, and otherwise ""."""
        with suppress(RowError):  # The rows were wrong, or the caller has changed a list since then.
            if row in schema.check_all(collection, tuple(self.rows)):
                return f"{self.function}, {short_place(f'{self.file}:{self.line}')}"
        return ""


class InsertSites:
    """The inserts that coroutines have made at one node, and the messages that its `main` has sent."""

    def __init__(self) -> None:
        self._inserts: dict[tuple[int, int, str], list[_Insert]] = {}  # by (incarnation, the tick that got the rows, collection)
        self._sends: dict[tuple[int, str], list[tuple[float, _Insert]]] = {}  # by (incarnation, channel), each with its time

    def note(self, incarnation: int, step: int, collection: str, rows: Sequence[Any]) -> None:
        """Remember the line that is inserting these rows, if it runs in a task of the simulation. `step` is the node's last tick."""
        if not isinstance(asyncio._get_running_loop(), SimulatedLoop) or asyncio.current_task() is None:
            return
        frame: FrameType | None = sys._getframe(1)
        while frame is not None and is_core_frame(frame) and frame.f_code is not SimulatedLoop.run_inside.__code__:
            frame = frame.f_back
        # If only our own frames lie between here and the loop, one of our clients has inserted the rows.
        if frame is not None and not is_core_frame(frame) and not is_asyncio_frame(frame):
            insert = _Insert(rows, frame.f_code.co_name, frame.f_code.co_filename, frame.f_lineno)
            self._inserts.setdefault((incarnation, step + 1, collection), []).append(insert)

    def site_of(self, fact: Fact, schema: Schema) -> str:
        """Return who inserted a row for the fact's tick, such as "work, worker.py:48". Return "" if no coroutine did."""
        for insert in self._inserts.get((fact.incarnation, fact.tick, fact.collection), ()):
            if site := insert.site_of(fact.collection, fact.row, schema):
                return site
        return ""

    def queued_site_of(self, fact: Fact, schema: Schema) -> str:
        """Do the work of `site_of` for a node at which inserted rows can wait for several ticks. Return "" if several lines fit."""
        sites = {
            insert.site_of(collection, fact.row, schema)
            for (incarnation, step, collection), inserts in self._inserts.items()
            if (incarnation, collection) == (fact.incarnation, fact.collection) and step <= fact.tick
            for insert in inserts
        } - {""}
        return sites.pop() if len(sites) == 1 else ""

    def note_send(self, incarnation: int, time: float, channel: str, rows: Sequence[Any], caller: FrameType) -> None:
        """Remember the line that is sending these rows."""
        if not is_asyncio_frame(caller):
            send = _Insert(rows, caller.f_code.co_name, caller.f_code.co_filename, caller.f_lineno)
            self._sends.setdefault((incarnation, channel), []).append((time, send))

    def sender_of(self, channel: str, message: Message, schema: Schema) -> str:
        """Return the line that sent this row last before the message left, as `site_of` does. `schema` is that of the sender."""
        if message.row is None:
            return ""
        sends = self._sends.get((message.incarnation, channel), [])
        sites = (send.site_of(channel, message.row, schema) for time, send in reversed(sends) if time <= message.sent)
        return next(filter(None, sites), "")

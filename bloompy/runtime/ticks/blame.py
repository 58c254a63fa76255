"""Finds the log entry or the read that made a tick fail, so that only its request fails.

A server with a log applies an entry in the tick of the last vote, and answers a read in the tick of a heartbeat's answer. Those messages
are innocent. So the program and its modules may declare an input `blamed_work(what -> error)`, with which the driver separates the work:

    ("entry", "")       Apply no log entry in this tick.
    ("entry", error)    The next entry has failed when it was alone.
    ("trouble", error)  It has failed with an error that other replicas may not get. This row comes together with ("entry", "").
    ("later", "")       The entry has failed only because a later tick could not bear its rows.
    ("reads", "")       Answer no read in this tick, but keep the reads.
    ("read", "")        Answer one of the kept reads nevertheless.
    ("read", error)     That read has failed.

The program names that read, or the failed entry, in its scratch `suspect_work(what -> request)`. The request becomes a dead letter.
A row "acknowledged" there says that the entry must not fail. Its error then ends the node.
A row "snapshot" says that a snapshot waits in place of an entry.
If a message itself is at fault, the program gets it in the input `blamed_message(channel, row -> error)`, and can tell the sender.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property

from bloompy.engine.machine import Machine
from bloompy.engine.rows.next_state_errors import is_from_next_state
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.errors import IncompatibleVersion, StoreError
from bloompy.errors.private_values import WITHHELD
from bloompy.language.ir.nodes import Program
from bloompy.runtime.shown_errors import ShownErrors

BLAMED_WORK = "blamed_work"
BLAMED_MESSAGE = "blamed_message"
SUSPECT_WORK = "suspect_work"

LOCAL_ERRORS = (IncompatibleVersion, StoreError, MemoryError, OSError, ImportError, RecursionError)
"""Another replica may not get these errors for the same entry, so they never decide its outcome."""

_HELD = {"entry": "", "reads": ""}


def error_text(error: BaseException, machine: Machine) -> str:
    """Return a short text for the client of a failed request. Any store and any frame can hold it.

    Log entries and recordings keep this text. So if the user's class has private values, it names only the type of the error.
    """
    if ShownErrors.of(machine).hides_values:
        return f"{type(error).__name__}: {WITHHELD}"
    try:
        message = str(error)
    except Exception:  # The user's class of errors may have a mistake, too.
        message = ""
    return f"{type(error).__name__}: {message:.500}".encode(errors="backslashreplace").decode()


def held_work(program: Program) -> dict[str, list[PlainRow]]:
    """Return the input with which a program applies no entry and answers no read. It is empty for a program that cannot do that."""
    return {name: [*_HELD.items()] for name in _collections_named(program, BLAMED_WORK) if program.by_name[name].kind == "input"}


def _collections_named(program: Program, name: str) -> list[str]:
    return [full_name for full_name in program.by_name if full_name.rpartition(".")[2] == name]


class Blame:
    """Runs the input of a failed tick, the waiting reads and the next log entry in separate ticks. `Bisection` has the same arguments."""

    def __init__(
        self,
        machine: Machine,
        tick: Callable[[TickBatch], Tick],
        queue_results: Callable[[Tick], None],
        set_aside: Callable[[str, PlainRow, Exception], None],
    ) -> None:
        self._machine = machine
        self._tick = tick
        self._queue_results = queue_results
        self._set_aside = set_aside

    @cached_property
    def _inputs(self) -> list[str]:
        return [*held_work(self._machine.program)]

    def holding(self, batch: TickBatch) -> TickBatch:
        """Return a batch with the same input, in whose tick entries and reads wait. Call `catch_up` after that tick."""
        return self._with_orders(batch, _HELD)

    def takes_over(self, batch: TickBatch) -> bool:
        """Run the input of a failed tick while entries and reads wait, and then those. Return False if the input itself is at fault."""
        if not self._inputs or self._error_of(self.holding(batch)) is not None:
            return False
        self.catch_up(batch.now)
        return True

    def report_message(self, channel: str, row: PlainRow, error: Exception, now: float) -> None:
        """Tell the program that a message has become a dead letter. After a local error, the sender should rather retry."""
        if self._inputs and BLAMED_MESSAGE in self._machine.program.by_name and not isinstance(error, LOCAL_ERRORS):
            report = (channel, row, error_text(error, self._machine))
            self._error_of(self.holding(self._machine.batch({BLAMED_MESSAGE: [report]}, now)))

    def catch_up(self, now: float) -> None:
        """Run the work that has waited. The entry comes last, because its pending changes make the driver go on with the next entry."""
        if self._inputs:
            self._answer_reads(now)
            self._apply_entry(now)

    def _answer_reads(self, now: float) -> None:
        while True:
            if (error := self._attempt({**_HELD, "read": ""}, now)) is not None:
                self._fail("read", error, {**_HELD, "read": error_text(error, self._machine)}, now)
            if not self._suspects("read"):
                return

    def _apply_entry(self, now: float) -> None:
        """Run the next entry without any input, so that its outcome depends only on the log, the state and the code."""
        error = self._install_snapshot(now) if self._suspects("snapshot") else self._attempt({"reads": ""}, now)
        if error is not None:
            what = "trouble" if isinstance(error, LOCAL_ERRORS) else "entry"
            timing = {"later": ""} if is_from_next_state(error) else {}
            self._fail("entry", error, {**_HELD, **timing, what: error_text(error, self._machine)}, now)

    def _install_snapshot(self, now: float) -> Exception | None:
        """Let a waiting snapshot take effect. The group has committed its rows, even if one of the user's views lacks a row among them."""
        with self._machine.excuses.granting() as letters:
            error = self._attempt({"reads": ""}, now)
        for letter in letters:
            self._set_aside(*letter)
        return error

    def _fail(self, what: str, error: Exception, orders: dict[str, str], now: float) -> None:
        """Let the program fail a request, and make a dead letter of it. If the tick fails even so, the error ends the node."""
        if self._attempt(orders, now) is not None or self._suspects("acknowledged"):
            raise error
        for request in self._suspects(what):
            self._set_aside(what, request, error)

    def _suspects(self, what: str) -> list[PlainRow]:
        """Return the requests of this kind that the last tick has named."""
        names = _collections_named(self._machine.program, SUSPECT_WORK)
        return [request for name in names for kind, request in self._machine.evaluator.read(name).values() if kind == what]

    def _with_orders(self, batch: TickBatch, orders: dict[str, str]) -> TickBatch:
        events = {**batch.events, **dict.fromkeys(self._inputs, tuple(orders.items()))}
        return TickBatch(batch.step, batch.now, batch.rand, batch.changes, events)

    def _attempt(self, orders: dict[str, str], now: float) -> Exception | None:
        return self._error_of(self._with_orders(self._machine.batch({}, now), orders))

    def _error_of(self, batch: TickBatch) -> Exception | None:
        """Run a tick, and return its error. The driver itself handles a deliberate stop, and an error of the store."""
        try:
            tick = self._tick(batch)
        except IncompatibleVersion, StoreError:
            raise
        except Exception as error:  # The user's rules and classes may raise anything.
            return error
        self._queue_results(tick)
        return None

"""Sends the puts that a client begins in one turn of its event loop as one write. `common/bundles.py` explains the protocol."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any

from attrs import Factory, define

from bloompy.errors import BloomError
from bloompy.runtime.transports.value_codec import is_plain
from bloompy_paxos.clients.client_session import ReplicaSession, reworded
from bloompy_paxos.common.bundles import BUNDLE_BYTES, BUNDLES, DECLINED, MOST_PUTS, PUTS, QUESTION
from bloompy_paxos.common.entry_sizes import TEXTS, weight_of
from bloompy_paxos.errors import CommandNotSendable, RequestRefused

_PUT_BYTES = 4_000
"""A larger put travels alone, since sharing a request would save little."""
_FULL_BYTES = BUNDLE_BYTES - 2 * _PUT_BYTES
"""A bundle of this size takes no further put. Its last put and its header then still fit into `BUNDLE_BYTES`."""
_DEPTH = 8
"""A put with deeper tuples travels alone. The codec limits the depth, and a bundle adds a level."""
_MOST_SOLITARY = 8
"""After this many bundles in a row with only one put, the client stops bundling, because such a put is cheaper by itself."""
_FIRST_PAUSE_S = 0.02
LONGEST_PAUSE_S = 2.0
"""The pause between two questions whether the group takes bundles doubles up to this length."""


@define(eq=False)
class _Bundle:
    """Some puts that travel together.

    Attributes:
        outcomes: a future for the caller of each put. It gets True for success, False if the put must travel alone, or an error.
        sender: the task that sends the bundle, and waits for its answer.
    """

    keys: list[Any] = Factory(list)
    values: list[Any] = Factory(list)
    outcomes: list[asyncio.Future[bool | Exception]] = Factory(list)
    size_bytes: float = 0.0
    sender: asyncio.Task[None] | None = None

    @property
    def command(self) -> tuple[Any, ...]:
        return PUTS, tuple(self.keys), tuple(self.values)

    def drop_cancelled_puts(self) -> None:
        for position in reversed(range(len(self.outcomes))):
            if self.outcomes[position].cancelled():
                del self.keys[position], self.values[position], self.outcomes[position]


class PutBundles:
    """Sends the puts of one session, in bundles if the group takes those.

    A put that could be refused for its own key or value never joins a bundle, so it can't make others fail.
    """

    def __init__(self, session: ReplicaSession) -> None:
        self._session = session
        self._is_bundling = False
        self._open: _Bundle | None = None  # the bundle that the next put joins
        self._solitary = 0  # how many of the latest bundles had only one put
        self._lone_puts = 0  # how many are in flight
        self._ask_at = 0.0  # when we may next ask whether the group takes bundles, by the clock of the event loop
        self._pause_s = _FIRST_PAUSE_S
        self._tasks: set[asyncio.Task[None]] = set()

    async def put(self, key: Any, value: Any) -> None:
        """Store a value under a key. Raise the errors of `ReplicaSession.ask`."""
        if self._is_bundling:
            size_bytes = len(key) + len(value) if type(key) in TEXTS and type(value) in TEXTS else _size_of(key, value)
            if size_bytes <= _PUT_BYTES:
                bundle = self._open or self._begin_bundle()
                pending: asyncio.Future[bool | Exception] = asyncio.Future()
                bundle.keys.append(key)
                bundle.values.append(value)
                bundle.outcomes.append(pending)
                bundle.size_bytes += size_bytes
                if len(bundle.keys) == MOST_PUTS or bundle.size_bytes >= _FULL_BYTES:
                    self._open = None
                try:
                    outcome = await pending
                except asyncio.CancelledError:
                    self._note_cancellation(bundle)
                    raise
                if outcome is True:
                    return
                if outcome is not False:
                    raise reworded(outcome, "write", bundle.command, ("put", key, value))
        elif self._lone_puts:
            self._ask_if_due()
        self._lone_puts += 1
        try:
            await self._session.ask("write", ("put", key, value))
        finally:
            self._lone_puts -= 1

    async def wait_closed(self) -> None:
        """Wait until the callers of all bundles have their errors. The session must be closed."""
        loop = asyncio.get_running_loop()
        if tasks := [task for task in self._tasks if task.get_loop() is loop]:  # A forked child also has its parent's tasks.
            await asyncio.wait(tasks)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    # -- bundles

    def _begin_bundle(self) -> _Bundle:
        self._session.check_running()
        bundle = self._open = _Bundle()
        bundle.sender = self._spawn(self._send(bundle))
        return bundle

    def _note_cancellation(self, bundle: _Bundle) -> None:
        """Stop resending a bundle that nobody waits for, as with a lone put. Otherwise it could overwrite its callers' later puts."""
        if bundle.sender is not None and all(pending.done() for pending in bundle.outcomes):
            bundle.sender.cancel()
            if self._open is bundle:
                self._open = None

    async def _send(self, bundle: _Bundle) -> None:
        if not bundle.outcomes:
            await asyncio.sleep(0)  # An eager task factory has started us before the puts of this turn.
        if self._open is bundle:
            self._open = None
        if any(map(asyncio.Future.cancelled, bundle.outcomes)):
            bundle.drop_cancelled_puts()
        self._note_size(len(bundle.keys))
        outcome: bool | Exception
        try:
            outcome = await self._session.ask("write", bundle.command) != DECLINED
            if not outcome:
                self._stop_bundling()
        except CommandNotSendable:
            outcome = False  # No replica has received the bundle. Only the put that is at fault will fail alone, too.
        except Exception as error:  # An earlier copy may have taken effect, even after a refusal, so the puts must not be sent again.
            outcome = error
            if isinstance(error, RequestRefused):
                self._stop_bundling()  # The replicas may have been restored from a backup, or have another size limit.
        for pending in bundle.outcomes:
            if not pending.done():
                pending.set_result(outcome)

    # -- whether the group takes bundles

    def _note_size(self, puts: int) -> None:
        if puts > 1:
            self._solitary = 0
            self._pause_s = _FIRST_PAUSE_S
        else:
            self._solitary += 1
            if self._solitary >= _MOST_SOLITARY:
                self._stop_bundling()

    def _stop_bundling(self) -> None:
        if self._is_bundling:
            self._is_bundling = False
            self._solitary = 0
            self._ask_after_pause()

    def _ask_after_pause(self) -> None:
        self._ask_at = asyncio.get_running_loop().time() + self._pause_s
        self._pause_s = min(2 * self._pause_s, LONGEST_PAUSE_S)

    def _ask_if_due(self) -> None:
        """Ask in the background, so that no put waits for the answer. Other programs than the key-value store get no question."""
        if asyncio.get_running_loop().time() >= self._ask_at:
            greeting = self._session.greeting_of(self._session.target)
            if greeting is not None and BUNDLES in greeting.features:
                self._ask_at = float("inf")
                self._spawn(self._ask())

    async def _ask(self) -> None:
        try:
            answer = await self._session.ask("read", QUESTION)
        except BloomError:  # A leader of release 0.8.0 refuses the question.
            answer = False
        if answer is True:
            self._is_bundling = True
        elif answer is False:
            self._ask_after_pause()


def _size_of(key: Any, value: Any) -> float:
    """Return the size of a put. It is infinite or NaN, and thus not within any limit, unless the put is sure to be accepted."""
    return weight_of((key, value)) if is_plain((key, value), _DEPTH) else float("inf")

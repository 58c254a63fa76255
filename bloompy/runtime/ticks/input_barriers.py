"""`InputBarriers`: the functions that wait in `Driver.after_input` until ticks have read the input that came before them."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable
from operator import itemgetter

from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.runtime.ticks.mailbox import Mailbox

MAX_WAITING_BARRIERS = 10_000
"""At most this many functions wait. A caller repeats a probe that gets no answer."""


class InputBarriers:
    """Follows the queue of a node's input: its mailbox, or the queue of `one_input` if each tick takes one input.

    Attributes:
        waiting: pairs of a number and a function, which waits until `taken_input` has reached that number.
    """

    def __init__(self, mailbox: Mailbox, one_input: OneInputMachine | None) -> None:
        self._mailbox = mailbox
        self._one_input = one_input
        self.waiting: list[tuple[int, Callable[[], None]]] = []

    def add(self, callback: Callable[[], None]) -> None:
        """Let a function wait behind all input that the node has by now."""
        if len(self.waiting) < MAX_WAITING_BARRIERS:
            self.waiting.append((self._end_of_input(), callback))

    def call_due(self) -> None:
        """Call the functions whose input has left the queue. The results of that input must have been released."""
        due = self.waiting[: bisect_right(self.waiting, self.taken_input, key=itemgetter(0))]
        del self.waiting[: len(due)]
        for _, callback in due:
            callback()

    def remove_all(self) -> list[Callable[[], None]]:
        """Remove and return all functions, because their input has left the queue without a tick."""
        waiting, self.waiting = self.waiting, []
        return [callback for _, callback in waiting]

    def move_to_end(self) -> None:
        """Let all functions wait behind the input that the node has by now. A full disk has changed the order of that input."""
        if self.waiting:
            end = self._end_of_input()
            self.waiting = [(end, callback) for _, callback in self.waiting]

    def delay(self, count: int) -> None:
        """Let all functions wait for `count` more inputs, which have moved to the front of the queue from anywhere in it."""
        if self.waiting:
            end = self._end_of_input()
            self.waiting = [(min(number + count, end), callback) for number, callback in self.waiting]

    def _end_of_input(self) -> int:
        """Return the value that `taken_input` has when ticks have read all input that this node has by now."""
        if self._one_input is None:
            return self._mailbox.taken + self._mailbox.size
        self._one_input.note_messages(self._mailbox.size)
        return self._one_input.end_of_queue()

    @property
    def taken_input(self) -> int:
        """How far the ticks have read the queue in which input can wait for more than one tick."""
        return self._mailbox.taken if self._one_input is None else self._one_input.taken

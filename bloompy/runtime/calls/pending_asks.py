"""Tracks the callers of `Node.ask` that wait for a tick to answer their question."""

from __future__ import annotations

from typing import Any

from bloompy.engine.machine import Machine
from bloompy.engine.questions import ViewQuestion
from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.runtime.calls.pending_call import ReplyFuture


class PendingAsks:
    """The unanswered questions to a node's on-demand views. An on-demand view derives only the rows that a caller asks for.

    `ask` stages a question as a row of a scratch. The driver calls `read` right after the tick that had this row, while the view still
    holds the answer. The driver calls `release` when that tick is durable.

    Attributes:
        waiting: the questions whose tick has not run yet, with their futures. The key is the scratch and the staged row.
        answered: futures with their answers, held back until the tick is durable.
    """

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.waiting: dict[tuple[str, PlainRow], list[tuple[ViewQuestion, ReplyFuture]]] = {}
        self.answered: list[tuple[ReplyFuture, frozenset[Any]]] = []

    def ask(self, question: ViewQuestion, answer: ReplyFuture) -> None:
        """Stage a question for the next tick. The future `answer` will get the matching rows."""
        self._machine.stage(question.scratch, "insert", (question.row,))
        self.expect(question, answer)

    def expect(self, question: ViewQuestion, answer: ReplyFuture) -> None:
        """Wait for the answer to a question that is staged already."""
        self.waiting.setdefault((question.scratch, question.row), []).append((question, answer))

    def read(self, batch: TickBatch) -> None:
        """Read the answers to the questions in `batch`, whose tick has just run, and keep them for `release`."""
        by_view: dict[str, list[tuple[ViewQuestion, ReplyFuture]]] = {}
        for scratch, rows in batch.events.items():
            for row in rows:
                for question, future in self.waiting.pop((scratch, row), ()):
                    by_view.setdefault(question.view, []).append((question, future))
        for view, asked in by_view.items():
            futures = [future for _, future in asked]
            answers = self._machine.answers(view, [question for question, _ in asked])
            self.answered += zip(futures, answers, strict=True)

    def answer(self, scratch: str, row: PlainRow, rows: list[PlainRow]) -> None:
        """Answer the questions with this row of a scratch at once, from the rows that the leader of a group has derived for it."""
        for question, future in self.waiting.pop((scratch, row), ()):
            matching = (derived for derived in rows if tuple([derived[column] for column in question.columns]) == question.values)
            self.answered.append((future, frozenset(map(self._machine.program.schemas[question.view].row.make, matching))))
        self.release()

    def release(self) -> None:
        """Give the answers to their callers. Call this only when the ticks are durable."""
        answered, self.answered = self.answered, []
        for answer, rows in answered:
            if not answer.done():
                answer.set_result(rows)

    def fail(self, scratch: str, row: PlainRow, error: Exception) -> None:
        """Raise the error in all callers whose question was this row of this scratch."""
        # Compare the keys one by one. A dict lookup could fail, because a row that made its tick fail may be unhashable.
        for key in [key for key in self.waiting if key == (scratch, row)]:
            for _, answer in self.waiting.pop(key):
                if not answer.done():
                    answer.set_exception(error)

    def close(self, error: Exception) -> None:
        """Raise the error in all callers that still wait."""
        futures = [future for asked in self.waiting.values() for _, future in asked]
        futures += [future for future, _ in self.answered]
        for answer in futures:
            if not answer.done():
                answer.set_exception(error)
        self.waiting = {}
        self.answered = []

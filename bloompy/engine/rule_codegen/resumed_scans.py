"""Runs an existence test on a long bucket, without the rows that the test has rejected before.

The test is the ordinary generated function, and it reads the remaining rows in their usual order. It therefore stops at the same row as a
full scan would, whether that row passes or raises an error.
"""

from __future__ import annotations

import builtins
from collections.abc import Callable, Hashable, Iterable
from functools import partial
from itertools import islice
from operator import length_hint
from typing import Any

from bloompy.base.user_code.objects import SCALARS
from bloompy.engine.planning.join_paths import rows_along
from bloompy.engine.rows.packed_pages import PackedPages
from bloompy.engine.rows.relation import RelationBefore
from bloompy.engine.rows.scan_progress import ChangedRows, ScanLog, ScanProgress
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen.resumable_scans import ResumableScan
from bloompy.engine.rule_codegen.shared_closure_factories import InstanceContext

FEW = 32
"""A test simply reads a bucket that has at most this many rows."""
_SPARE = 1_000
"""A test may remember this many questions and changed rows, however small the relations are."""

type Test = Callable[[Iterable[PlainRow]], bool]
"""An existence test for one question, which takes the rows for its first loop."""


def few_rows(_: InstanceContext) -> int:
    """Return `FEW`, as a closure variable of a generated function."""
    return FEW


class ScanResumer:
    """Answers one existence test of one generated function."""

    def __init__(self, instance: InstanceContext, scan: ResumableScan) -> None:
        self._scan = scan
        self._relations = instance.workspace.relations
        self._relation = self._relations[scan.relation]
        self._max_questions = _SPARE

    def answer(
        self, test: Callable[..., bool], arguments: tuple[Any, ...], rows: Iterable[PlainRow], value: Any, question: tuple[Any, ...],
        constants: Callable[[], tuple[Any, ...]] | None, answers: dict[Hashable, bool], before: bool,
    ) -> bool:  # fmt: skip
        """Return `test(*arguments, rows)`.

        Args:
            test: the generated function.
            arguments: its other arguments.
            rows: the bucket.
            value: the value that selects the bucket.
            question: the values of `ResumableScan.question`.
            constants: returns the values of `ResumableScan.constants`, if there are any.
            answers: the results so far in this run of the rule.
            before: whether the rule reads the state in which the tick began.
        """
        try:
            # Equal values can still behave differently, as 1 and 1.0 do in `str`.
            asked: Hashable = question and (question, repr(question))
            if (value, asked) in answers:
                return answers[value, asked]
            lasting = asked if constants is None else _with_constants(asked, constants())
        except Exception:  # A value is unhashable, or a name is undefined. The test itself decides whether that is an error.
            return test(*arguments, rows)
        if lasting is None or not self._scan.is_lasting:
            result = test(*arguments, rows)
        elif before:
            result = test(*arguments, self._unrejected_before(rows, value, lasting))
        else:
            result = self._resume(partial(test, *arguments), rows, value, lasting, len(answers))
        answers[value, asked] = result
        return result

    def _resume(self, test: Test, rows: Iterable[PlainRow], value: Any, question: Hashable, questions_in_run: int) -> bool:
        """Run the test on the current state, and move the cursor of its question."""
        scan = self._scan
        progress = self._progress()
        log = None if progress is None else progress.logs.get(value)
        if log is None and test(islice(rows, FEW)) != scan.negated:
            return not scan.negated  # Most tests find a row at once, and need no log.
        progress = progress or self._new_progress()
        # A full log would unpack the rows of a packed relation permanently, which only pays if many questions share it.
        is_partial = isinstance(self._relation.rows, PackedPages) and not (scan.is_standing and scan.question and questions_in_run > FEW)
        if log is None or (log.is_partial and not is_partial):
            progress.drop(value)
            log = progress.logs[value] = ScanLog(() if is_partial else rows, is_partial)
        cursors = progress.cursors.get(value)
        if cursors is None:
            cursors = progress.cursors[value] = {}
            progress.retest_from[value] = 0  # The new cursors say nothing about the old state of the other relations.

        start = cursors.get(question, 0)
        end = len(log.rows)
        if log.is_partial and question not in cursors:
            if test(rows) != scan.negated:
                return not scan.negated
            start = end
            progress.rejected += self._relation.size
        positions = iter(range(start, end))
        result = test(filter(None, map(log.rows.__getitem__, positions)))
        cursor = end if result == scan.negated else end - length_hint(positions) - 1
        progress.rejected += cursor - start
        progress.questions += question not in cursors
        if log.is_partial and cursor == end and cursors.keys() <= {question}:
            progress.logs[value] = ScanLog((), is_partial=True)
            cursor = 0
        cursors[question] = cursor
        if progress.questions > self._max_questions:
            self._forget_if_too_many(progress)
        return result

    def _forget_if_too_many(self, progress: ScanProgress) -> None:
        """Forget the cursors if there are more than the rule's bindings are likely to need, because most questions are then outdated."""
        needed = sum(relation.size for relation in self._relations.values()) if self._scan.is_standing else len(progress.logs)
        self._max_questions = _SPARE + 2 * needed
        if progress.questions > self._max_questions:
            progress.restart()

    def _unrejected_before(self, rows: Iterable[PlainRow], value: Any, question: Hashable) -> Iterable[PlainRow]:
        """Return those `rows` of the old state that might have passed the test."""
        progress = self._progress()
        start = None if progress is None else progress.cursors.get(value, {}).get(question)
        if progress is None or start is None:
            return rows
        log = progress.logs[value]
        if any(self._relations[name].inserted or self._relations[name].deleted for name, _ in self._scan.others):
            if log.is_partial:
                return rows
            # A row that this tick's changes of other relations have affected may have passed before, even if it is rejected now.
            start = min(start, progress.retest_from.get(value, start))
        current = filter(None, map(log.rows.__getitem__, range(start, len(log.rows))))
        state = self._relation.before()
        return state.restored(current, self._scan.columns, value) if isinstance(state, RelationBefore) else current

    def _new_progress(self) -> ScanProgress:
        """Give the relation a `ScanProgress` for this test."""
        indexes: dict[Any, Any] = self._relation.indexes
        progress = indexes[self._scan.name] = ScanProgress(self._relation.rows, self._scan.columns)
        self._follow_others(progress)
        return progress

    def _progress(self) -> ScanProgress | None:
        """Return the `ScanProgress` of this test, unless the relation has none or has dropped its indexes."""
        indexes: dict[Any, Any] = self._relation.indexes
        progress: ScanProgress | None = indexes.get(self._scan.name)
        if progress is not None and self._scan.others:
            self._follow_others(progress)
        return progress

    def _follow_others(self, progress: ScanProgress) -> None:
        """Withdraw the rejections that the changes of the test's other relations may have overturned."""
        affected: list[PlainRow] = []
        has_changes = is_unknown = False
        for number, (name, path) in enumerate(self._scan.others):
            indexes: dict[Any, Any] = self._relations[name].indexes
            index_name = f"{self._scan.name} {number}"
            # If the other relation has dropped its indexes, its changes are unknown.
            is_watched = number in progress.watched and indexes.get(index_name) is progress.watched[number]
            rows = progress.watched[number].rows if is_watched else None
            if rows == []:
                continue
            has_changes = True
            if rows is None or path is None:
                is_unknown = True
            else:
                affected += islice(rows_along(path, rows, self._relations), progress.rejected + 1)
            indexes[index_name] = progress.watched[number] = ChangedRows(_SPARE + self._relation.size // 8)
        if is_unknown or len(affected) > progress.rejected:  # Starting again is then the cheaper way.
            progress.restart()
        elif has_changes:
            progress.retest(affected)


def _with_constants(question: Hashable, constants: tuple[Any, ...]) -> Hashable:
    """Return a question that includes the constants of a transient rule, or None if one of them could change without being replaced."""
    are_fixed = all(type(value) in SCALARS or value is getattr(builtins, getattr(value, "__name__", ""), None) for value in constants)
    return (question, repr(constants)) if are_fixed else None

"""Decides whether the rows that a statement lacks fail the tick. Both evaluators use this.

They nearly always do. But a node may start with tables in which a view already lacks a row, for example because only one of two tables is
durable. It then has no input to reject, and if it stopped, nobody could insert the row. So it reports the error and *excuses* the
statement, which skips such bindings until it no longer lacks any row. See "Conditions and lookups" in docs/meaning.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Literal, NamedTuple

from bloompy.base.source_span import Span
from bloompy.base.stable_repr import stable_repr
from bloompy.errors import MissingRow
from bloompy.schema import Key, PlainRow

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Requirement, Rule

type Ignored = Literal["nothing", "standing", "all"]
"""The statements whose missing rows don't count. A check never changes a result, so a tick that has committed once needs none."""

type Letter = tuple[str, PlainRow, Exception]
"""The collection, the row and the error of a dead letter."""


class Miss(NamedTuple):
    """A lookup that has found no row. `is_waived` says whether a test of `Requirement.waived_if` holds."""

    collection: str
    key: Key
    span: Span
    is_waived: bool = False


def _error_for(misses: Iterable[Miss]) -> MissingRow:
    """Return the error for one of some misses. The choice is the same in each process."""
    miss = min(misses, key=lambda miss: (miss.span.line, miss.span.column, stable_repr(miss.key)))
    return MissingRow(miss.collection, miss.key, miss.span)


class Excuses:
    """The excused statements of one instance. Its evaluator shares them with the one that looks ahead."""

    def __init__(self, ignored: Ignored = "nothing") -> None:
        self.ignored = ignored
        self._excused: set[tuple[str, int]] = set()  # the scope and the number of each statement
        self._letters: list[Letter] | None = None  # a list while `granting`

    def check(self, statement: Rule, requirement: Requirement, misses: Iterator[Miss]) -> None:
        """Raise MissingRow for one of all the misses of a statement, unless it is excused. Call this also when its last miss has gone."""
        if self.ignored == "all" or (self.ignored == "standing" and requirement.is_standing):
            return
        name = statement.scope, statement.statement
        first = next(misses, None)
        if not requirement.is_standing:
            if first and not first.is_waived:
                raise _error_for([first, *misses])
        elif first is None:
            self._excused.discard(name)
        elif first.is_waived:
            self._excused.add(name)  # Otherwise these misses would fail the entry that ends the waiver.
        elif name not in self._excused:
            error = _error_for([first, *misses])
            if self._letters is None:
                raise error
            self._excused.add(name)
            self._letters.append(("rule", (statement.place,), error))

    @contextmanager
    def granting(self) -> Iterator[list[Letter]]:
        """Excuse each standing statement that lacks a row in this block, and collect a dead letter for it. An error undoes that."""
        excused_before = set(self._excused)
        outer_letters = self._letters
        letters = self._letters = []
        try:
            yield letters
        except BaseException:
            self._excused = excused_before
            raise
        finally:
            self._letters = outer_letters

    @contextmanager
    def ignoring(self, ignored: Ignored) -> Iterator[None]:
        """Let the missing rows of some statements fail no tick in this block."""
        before, self.ignored = self.ignored, ignored
        try:
            yield
        finally:
            self.ignored = before

    def reset(self) -> None:
        """Withdraw all excuses, and let every missing row count."""
        self.ignored = "nothing"
        self._excused.clear()

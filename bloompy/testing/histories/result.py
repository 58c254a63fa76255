"""Defines what a checker returns: a `Result`, with a `Violation` for each mistake in the history.

A history is *weak* if it passes only because it could not reveal any mistake, for example because it has no reads.
Reading the verdict of a weak history raises an error. `weak_history_detection.py` decides which histories are weak.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import printable
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.sim.argument_checks import allowed
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation
from bloompy.testing.histories.weak_history_detection import ALLOWABLE, CheckerCoverage

if TYPE_CHECKING:
    from typing import Self

    from bloompy.testing.histories.timeline import Timeline

SHOWN = 10
"""A result prints at most this many violations."""


class HistoryViolation(AssertionError):
    """A checker found a mistake in a history, or could not decide.

    Attributes:
        result: what the checker found.
    """

    def __init__(self, result: Result) -> None:
        self.result = result
        super().__init__(str(result))


@frozen
class Violation:
    """One mistake in a history.

    Attributes:
        kind: the name of the mistake, such as "lost" or "G1c".
        text: the explanation.
        operations: the operations that show the mistake.
    """

    kind: str
    text: str
    operations: tuple[Operation, ...] = ()

    def __str__(self) -> str:
        """Return the kind and the explanation."""
        return f"{self.kind}: {printable(self.text)}"


@frozen(repr=False)
class Result:
    """The verdict of a checker. It is true only if the history is correct, so you can write `assert checker(history)`.

    A history without answers is trivially correct, and proves nothing. So both `assert result` and `result.require()` raise
    `NothingChecked` for such a history. If the checker could not decide, `assert result` and `assert not result` both fail.

    Attributes:
        checker: the property that was checked, such as "linearizable".
        unknown: why the checker could not decide, or "".
        counts: statistics of the check, such as the number of elements added.
        history: the history that was checked.
        scope: what the checker looked at. None for a result that you made yourself.
    """

    checker: str
    _valid: bool | None
    _violations: tuple[Violation, ...] = ()
    unknown: str = ""
    counts: Mapping[str, int] = field(factory=dict)
    history: History = field(factory=History)
    scope: CheckerCoverage | None = field(default=None, kw_only=True, eq=False)

    @property
    def valid(self) -> bool | None:
        """True, False, or None if the checker could not decide.

        If the history passed only because it could not reveal any mistake, reading this property raises the same error as `require`.
        """
        self._record_use()
        return self._valid

    @property
    def checked(self) -> str:
        """What the checker looked at, in one sentence, such as "Checked 3 operations (2 put, 1 get): 3 answered."."""
        return "" if self.scope is None else self.scope.summary

    @property
    def violations(self) -> tuple[Violation, ...]:
        """The mistakes in the history. If the checker could not decide, this raises `HistoryViolation`, since there may be some."""
        if self._valid is None:
            raise HistoryViolation(self)
        return self._violations

    @property
    def kinds(self) -> tuple[str, ...]:
        """The kinds of the `violations`, each once."""
        return tuple(dict.fromkeys(violation.kind for violation in self.violations))

    def require(self, *, allow: str | Iterable[str] = ()) -> Self:
        """Return the result if the history is correct, and raise otherwise. In pytest, the error shows the whole explanation.

        A correct history may still show little. These weaknesses have names:

        - "no answers": it is empty, no operation was answered, or none has a name that the checker knows. `check_unique_ids` needs two
          answers.
        - "no reads": no answer could have been wrong. Only writes were answered, or the model never returns `INCONSISTENT`.
        - "no effects": no answer shows the effect of a write. For example, the clients read other keys than they write.
        - "other operations": the checker skipped operations whose names no checker knows.

        A weakness fails the test unless you allow it. Under faults, one run may rightly get no answer, so a search objects only after
        all its runs have passed, and to the first three weaknesses only if every run has them. For a loop of your own, use
        `bloompy.sim.vacuity.evidence.gathering`.

        Args:
            allow: the weaknesses of the history that you accept. Pass one or several of "no answers",
                "no reads", "no effects" and "other operations".

        Raises:
            HistoryViolation: if the history is wrong, or the checker could not decide.
            NothingChecked: if no operation was answered, or if the history has no read and the checker does not use a model.
            DoubtfulTest: for any other weakness.
            UsageError: for an unknown name in `allow`.
        """
        intended = allowed("require", allow, ALLOWABLE)
        if not self._valid:
            self._record_use()
            raise HistoryViolation(self)
        # The returned result remembers `allow`, so that a later `assert result` does not complain either.
        result = evolve(self, scope=evolve(self.scope, allow=intended)) if intended and self.scope is not None else self
        result._record_use()
        return result

    def __bool__(self) -> bool:
        """Return whether the history is correct.

        Raises:
            HistoryViolation: if the checker could not decide. False would let a test pass that expects a violation.
        """
        if self.valid is None:
            raise HistoryViolation(self)
        return self._valid is True

    def _record_use(self) -> None:
        """Record that a test relies on the verdict, and complain if the history is too weak to support it.

        A weak history matters only if it passed, so there is no complaint for other verdicts.
        """
        if self.scope is not None:
            scope = self.scope if self._valid else evolve(self.scope, allow=frozenset(ALLOWABLE))
            scope.note()

    @property
    def verdict(self) -> str:
        """The result in a few words, such as "not linearizable". Like `valid`, this property raises for a weak history."""
        return self._verdict_text(self.valid)

    def _verdict_text(self, valid: bool | None) -> str:
        return {True: self.checker, False: f"not {self.checker}", None: f"unknown whether {self.checker}"}[valid]

    @fitted_to_stdout
    def __str__(self) -> str:
        """Return the verdict and the violations. If there are no violations, say what the checker looked at."""
        return "\n".join([self._headline(), *self._detail_lines()])

    def _headline(self) -> str:
        """Return the verdict and the counts in one line."""
        counts = ", ".join(f"{count:,} {_singular(noun) if count == 1 else noun}" for noun, count in self.counts.items())
        return self._verdict_text(self._valid) + (f": {self.unknown}" if self.unknown else "") + (f" ({counts})" if counts else "")

    def _detail_lines(self) -> list[str]:
        """Return the lines below the headline: the first violations, or else what the checker looked at."""
        if not self._violations and self.scope is not None:
            gap = self.scope.gap if self._valid else None
            return [self.checked, f"This shows little: {gap.missing}."] if gap else [self.checked]
        lines = [f"- {violation}" for violation in self._violations[:SHOWN]]
        omitted = len(self._violations) - len(lines)
        return [*lines, f"- and {omitted:,} more"] if omitted > 0 else lines

    def __repr__(self) -> str:
        return str(self)

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        from bloompy.base.markup import html_markup, size_limit  # Imported here, because only notebooks need them.

        css_class = " class='wrong'" if self._violations else ""
        lines = size_limit.abridged(self._detail_lines())
        paragraphs = "".join(f"<p{css_class}>{html_markup.safe(line.removeprefix('- '))}</p>" for line in lines)
        picture = html_markup.scrollable(self.timeline()._displayed().svg()) if self._violations else ""
        return html_markup.framed(html_markup.bold_paragraph(self._headline()), paragraphs, picture)

    def timeline(self) -> Timeline:
        """Draw the operations that matter for the printed violations, and mark the offending ones. Without violations, draw them all."""
        from bloompy.testing.histories.timeline import ROWS

        marked = [operation for violation in self._violations[:SHOWN] for operation in violation.operations[:ROWS]]
        return self.history.timeline(marked).around(marked)


def _singular(plural: str) -> str:
    """Return the singular of a noun, such as "delivery" for "deliveries"."""
    return f"{plural[:-3]}y" if plural.endswith("ies") else plural.removesuffix("s")


def result_of(
    checker: str,
    violations: list[Violation],
    history: History,
    counts: Mapping[str, int] | None = None,
    scope: CheckerCoverage | None = None,
    unknown: str = "",
) -> Result:
    """Build the result of a checker. `unknown` says what it could not decide, which matters only if it has found no violation."""
    if unknown and not violations:
        return Result(checker, None, (), unknown, counts or {}, history, scope=scope)
    return Result(checker, not violations, tuple(violations), "", counts or {}, history, scope=scope)

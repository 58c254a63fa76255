"""Draws the work of one run from the menu of a model: how much, of which kinds, and from whom.

Each run has its own size and its own mix, and some leave out whole kinds, as in Groce et al., "Swarm testing" (ISSTA 2012).
Everything follows from one seed, which is all that a replay token has. A change of these draws therefore changes the meaning of saved runs.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from random import Random

from attrs import frozen

from bloompy.testing.model_checker.description.menus import MenuEntry
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput
from bloompy.testing.model_checker.description.templates import Choices

_PLAIN_TIMES = 5
"""How often each entry comes in a run without a seed, such as the first run of a campaign."""

_SIZES = (6, 16, 32, 32, 40)
"""About how many pieces of work each source gets in a run."""

LARGEST_SIZE = 60
"""The most that one source can draw."""

_WEIGHTS = (0, 1, 1, 1, 4, 4)
"""How likely an entry is in a run, compared with the others of its source."""

_IDLE_CHANCE = 0.05
"""The chance that a source has nothing to do in a run."""

_VOLLEY_CHANCE = 0.75
"""The chance that the work of a run comes in volleys. Otherwise it follows the timetable, like fixed work."""


def is_generated(stimulus: ExternalInput) -> bool:
    """Return whether an input or an operation is from the menu."""
    return stimulus.no > 0 or (stimulus.times is None and not isinstance(stimulus, ClientOperation))


def plain_times(stimulus: ExternalInput) -> int:
    """Return how often an input or an operation comes in a run without a seed."""
    return _PLAIN_TIMES if is_generated(stimulus) else stimulus.times or 1


@frozen
class Piece:
    """One input or operation of a run. Its values are drawn only if shrinking hasn't left it out.

    Attributes:
        entry: the entry of the menu. Fixed work has a constant entry of its own.
        number: its unique number.
        run_seed: the seed of the run's work.
    """

    entry: MenuEntry
    number: int = 0
    run_seed: int = 0

    @property
    def example(self) -> ExternalInput:
        """A stimulus with the same node, collection and options."""
        return self.entry.example

    def drawn(self) -> ExternalInput:
        """Return the input or operation."""
        __tracebackhide__ = True
        return self.example if self.entry.make is None else self.entry.make(Choices.of(self.number, self.run_seed))


class GeneratedWork:
    """The work of one run.

    Args:
        menu: the entries of the model.
        seed: the seed, or 0 for a plain run.
        numbers_used: the fixed work has the unique numbers up to this one.
        has_goals: whether the model has goals. These may count on every input that a plain run has, so a run then only adds to those.

    Attributes:
        comes_in_volleys: whether they wait for cues.
    """

    def __init__(self, menu: Sequence[MenuEntry], seed: int, numbers_used: int, *, has_goals: bool) -> None:
        # Of the methods of `Random`, only this one gives the same numbers in all versions of Python.
        self._random = Random(f"{seed} work").random
        self._has_goals = has_goals
        self._size = self._choose(_SIZES)
        self.comes_in_volleys = bool(seed) and self._random() < _VOLLEY_CHANCE
        sources: defaultdict[tuple[int, str], list[MenuEntry]] = defaultdict(list)
        for entry in menu:
            sources[entry.example.node, "" if entry.is_operation else entry.example.collection].append(entry)
        entries = [entry for source in sources.values() for entry in (self._work_of(source) if seed else source * _PLAIN_TIMES)]
        self._pieces = [Piece(entry, number, seed) for number, entry in enumerate(entries, numbers_used + 1)]
        self._seed = seed

    def with_fixed(self, declared: Sequence[ExternalInput]) -> list[Piece]:
        """Return all the work of the run, given what its model has declared. That of each source is in the order in which it comes."""
        # In a plain run, a constant input keeps its place among the fixed ones, because a token names the steps that it skips by position.
        in_place = [stimulus for stimulus in declared if not is_generated(stimulus) or (stimulus.no < 0 and not self._seed)]
        fixed = [Piece(MenuEntry(stimulus, None)) for stimulus in in_place for _ in range(plain_times(stimulus))]
        return [*fixed, *(piece for piece in self._pieces if self._seed or piece.entry.make is not None)]

    def _work_of(self, source: Sequence[MenuEntry]) -> list[MenuEntry]:
        """Draw the work of a client, or of one collection of a node."""
        work = [entry for entry in source if self._has_goals or entry.example.optional is False] * _PLAIN_TIMES
        count = 0 if self._random() < _IDLE_CHANCE else 1 + int(self._size * (0.5 + self._random()))
        candidates = source if self._has_goals else self._agreeing(source)
        weighted = [entry for entry in candidates for _ in range(self._choose(_WEIGHTS))] or candidates
        work += [self._choose(weighted) for _ in range(count - len(work))]
        return sorted(work, key=lambda _: self._random())

    def _agreeing(self, source: Sequence[MenuEntry]) -> Sequence[MenuEntry]:
        """Keep only one value in some columns of constant inputs, so that the inputs of a run agree with each other, as good lies do."""
        if any(entry.make is not None or type(entry.example.rows[0]) is not tuple for entry in source):
            return source
        chosen = self._choose(source).example.rows[0]
        fixed = [slice(column, column + 1) for column in range(len(chosen)) if self._random() < 0.5]
        kept = [entry for entry in source if all(entry.example.rows[0][column] == chosen[column] for column in fixed)]
        return kept if len(kept) > 1 else source

    def _choose[T](self, options: Sequence[T]) -> T:
        return options[int(self._random() * len(options))]

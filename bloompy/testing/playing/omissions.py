"""Chooses the inputs that a run leaves out, and says what their absence means for its goals. Shrinking leaves out work, too."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from random import Random

from bloompy.base.human_readable_text import as_sentence, counted
from bloompy.sim.simulation import Simulation
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput
from bloompy.testing.playing.description import PlayedModel
from bloompy.testing.playing.generated_work import is_generated, plain_times
from bloompy.testing.playing.input_coverage import Key, key_of, name_of


class Omissions:
    """The work that one run lacks. `inputs` are all that it would have otherwise, in the order of their steps."""

    def __init__(self, sim: Simulation, model: PlayedModel, inputs: Sequence[ExternalInput]) -> None:
        self._sim = sim
        self._model = model
        self._inputs = inputs
        self._missing: list[ExternalInput] = []

    @property
    def plain_input_count(self) -> int:
        """How many inputs a run has without a seed for its generated work, if none is left out."""
        return sum(plain_times(stimulus) for stimulus in self._model._declared_work() if not isinstance(stimulus, ClientOperation))

    @property
    def plain_step_count(self) -> int:
        """The same with the operations of clients."""
        return sum(map(plain_times, self._model._declared_work()))

    @property
    def has_optional_inputs(self) -> bool:
        """Whether the test has marked any input as optional."""
        return any(stimulus.optional for stimulus in self._inputs)

    @property
    def has_unmarked_inputs(self) -> bool:
        """Whether the test leaves `optional` unset for any input."""
        return any(stimulus.optional is None for stimulus in self._inputs)

    @property
    def missing_inputs(self) -> list[ExternalInput]:
        """The inputs that the run has left out."""
        return [stimulus for stimulus in self._missing if not isinstance(stimulus, ClientOperation)]

    @property
    def lacks_generated_work(self) -> bool:
        """Whether the run has left out work whose amount the test leaves to the search."""
        return any(map(_is_spare, self._missing))

    def omit_inputs(self, share: float) -> None:
        """Leave out some optional inputs, or about this share of the unmarked ones if none is optional. At least one is left out.

        Call this before the workload starts. A replay follows its schedule instead.
        """
        random = Random(f"{self._sim.seed} omitted inputs")
        unmarked = [position for position, stimulus in enumerate(self._inputs) if stimulus.optional is None]
        positions = self._draw_optional(random) or random.sample(unmarked, max(1, round(share * len(unmarked))))
        for position in positions:
            self._sim._decisions.prescribe("skip", (self._sim.operation_count + 1 + position,), True)

    def _draw_optional(self, random: Random) -> list[int]:
        """Choose the positions of some optional inputs. Any number is equally likely, since a bug may need all of them to be missing."""
        copies: defaultdict[Key, list[int]] = defaultdict(list)
        for position, stimulus in enumerate(self._inputs):
            if stimulus.optional:
                copies[key_of(stimulus)].append(position)
        chosen: list[int] = []
        for positions in random.sample(list(copies.values()), random.randint(1, len(copies))) if copies else ():
            # An input with `times` either never comes, or stops early.
            chosen += positions if random.random() < 0.5 else random.sample(positions, random.randint(1, len(positions)))
        return chosen

    def add(self, missing: Iterable[ExternalInput]) -> None:
        """Take note of work that the run has left out."""
        self._set([*self._missing, *missing])

    def forget_generated_work(self) -> None:
        """Treat the run as if it had drawn only the generated work that it has kept."""
        self._set([stimulus for stimulus in self._missing if not _is_spare(stimulus)])

    def _set(self, missing: list[ExternalInput]) -> None:
        self._missing = missing
        self._sim._missing_input_kinds = frozenset(
            "required" if stimulus.optional is False or isinstance(stimulus, ClientOperation) else "unmarked"
            for stimulus in missing
            if not stimulus.optional
        )

    def note(self, given: Collection[Key]) -> str:
        """Return a sentence for the error of a goal if an input was left out, and otherwise ""."""
        missing = self.missing_inputs
        if unmarked := [stimulus for stimulus in missing if stimulus.optional is None]:
            return f"{self._absence_of(unmarked, given)} If an input always comes, mark it optional=False."
        if optional := [stimulus for stimulus in missing if stimulus.optional]:
            return f"{self._absence_of(optional, given)} If an input always comes, mark it optional=False instead of optional=True."
        return self._absence_of(missing, given) if missing else ""

    def _absence_of(self, skipped: Sequence[ExternalInput], given: Collection[Key]) -> str:
        absent = [stimulus for stimulus in skipped if key_of(stimulus) not in given]
        if not absent:
            return as_sentence(f"{name_of(self._model, skipped[0])} came less often in this run than its times= allows")
        other_count = len(set(map(key_of, absent))) - 1
        others = f" and {counted(other_count, 'other')}" if other_count else ""
        return as_sentence(f"{name_of(self._model, absent[0])}{others} never came in this run")


def _is_spare(stimulus: ExternalInput) -> bool:
    return is_generated(stimulus) and stimulus.optional is not False

"""`RandomChoices`: random values for a test.

A replay repeats these values, and shrinking simplifies them. Shrinking is the search for a simpler run that still fails.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from random import Random

from bloompy.sim.core.cluster_state import VirtualCluster

PAUSE_STEPS = 1000
"""The pause of a client is a multiple of its longest pause divided by this number."""


class RandomChoices(VirtualCluster):
    """The methods of a simulation that choose at random. Like a fault, each choice is recorded in the run's schedule."""

    def integer(self, low: int, high: int) -> int:
        """Choose a random integer from `low` to `high`, both included. Shrinking tries `low`."""
        offset = self._draw(lambda random: int(random.random() * (high - low + 1)))
        # A replayed value can be out of range, because a shrunk run may reach this draw with other limits.
        return low + max(0, min(int(offset), high - low))

    def chance(self, share: float) -> bool:
        """Return True with probability `share`, and False otherwise.

        The outcome is recorded, so it is the same when you replay the run. When bloompy shrinks a failing run, it tries changing the
        outcome to False.
        """
        return bool(self._draw(lambda random: int(random.random() < share)))

    def choose[T](self, options: Sequence[T]) -> T:
        """Return a random element of `options`.

        The choice is recorded, so it is the same when you replay the run. When bloompy shrinks a failing run, it tries the first element
        instead, so put the simplest option first.
        """
        return options[self.integer(0, len(options) - 1)]

    def operations[T](self, count: int, make: Callable[[int], T]) -> Iterator[T]:
        """Yield `make(0)` to `make(count - 1)`, as the steps of a test. Shrinking tries to skip some of these steps."""
        for number in range(count):
            self.operation_count += 1
            if self._decisions.decide("skip", (self.operation_count,)) is None:
                yield make(number)

    def _work_began(self, number: int, source: str) -> None:
        """Take note that a step of `operations` has begun, long after it was made. Shrinking overrides this, to learn their order.

        Args:
            number: the `operation_count` of the step.
            source: the name of the client, or of the node and the collection that get an input.
        """

    def _listen_for_cues(self, listener: Callable[[str, str], None]) -> bool:
        """Return whether `listener(kind, address)` will hear of good moments for work. Only a run that chooses its faults knows them."""
        return False

    def _client_pause_s(self, client: str, longest_s: float) -> float:
        """Choose how long one of the `Clients` waits before its next operation. Shrinking overrides this, to keep operations in place."""
        return self.integer(0, PAUSE_STEPS) / PAUSE_STEPS * longest_s

    def _draw(self, draw: Callable[[Random], int]) -> int:
        """Return the next random choice of the test. A replay takes it from the schedule, and any other run calls `draw`."""
        self._draw_count += 1
        # The default choice is 0. We turn it into None, so that the schedule does not store it.
        value = self._decisions.decide("draw", (self._draw_count,), lambda random: draw(random) or None)
        return 0 if value is None else int(value)

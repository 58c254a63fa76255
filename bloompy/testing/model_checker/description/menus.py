"""A *menu* holds the work that a test leaves to the search, with `times=None`.

Each random run draws its own work from the menus (`playing/generated_work.py`). The model checker needs fixed work, so it gets a *sample*:
the first few pieces of an order in which the sources take turns.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence

from attrs import frozen

from bloompy.base.human_readable_text import counted
from bloompy.runtime.recording.trace_events import shown
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput
from bloompy.testing.model_checker.description.templates import Choices

_LEAST_ROUNDS = 2
"""Even a menu with one entry appears so often in the largest sample, because many bugs need a second request."""


@frozen(eq=False)
class MenuEntry:
    """An input or an operation that may come any number of times.

    Attributes:
        example: one occurrence. All others have the same `no`, node and options. Unless the entry is a constant input, which is also
            among the inputs of its node, that `no` is positive.
        make: returns an occurrence, or is None if all equal the example and the model checker repeats them by itself.
    """

    example: ExternalInput
    make: Callable[[Choices], ExternalInput] | None

    @property
    def is_operation(self) -> bool:
        """Whether the entry belongs to a client."""
        return isinstance(self.example, ClientOperation)


def samples_of(entries: Sequence[MenuEntry], numbers_used: int) -> Iterator[list[ExternalInput]]:
    """Yield samples for the model checker, each one piece longer than the last. The first has one piece from each source.

    A source is a client, or one call of `Model.input`. Each client begins at another entry, so that a small sample has all kinds.
    The unique numbers of the pieces follow `numbers_used`.
    """
    menus: defaultdict[tuple[int, int], list[MenuEntry]] = defaultdict(list)
    for entry in entries:
        if entry.make is not None:
            menus[entry.example.node, 0 if entry.is_operation else entry.example.no].append(entry)
    clients = [source for source, menu in menus.items() if menu[0].is_operation]
    sample: list[ExternalInput] = []
    for round_number in range(max([_LEAST_ROUNDS, *map(len, menus.values())])):
        for source, menu in menus.items():
            if round_number < max(_LEAST_ROUNDS, len(menu)):
                first = clients.index(source) if source in clients else 0
                make = menu[(first + round_number) % len(menu)].make
                assert make is not None
                sample.append(make(Choices.of(numbers_used + len(sample) + 1)))
                if len(sample) >= len(menus):
                    yield list(sample)


def sample_text(sample: Sequence[ExternalInput], addresses: Sequence[str]) -> str:
    """Describe a sample, as in "3 operations (ann: write 1, read; bob: read)"."""
    texts: defaultdict[str, list[str]] = defaultdict(list)
    for piece in sample:
        texts[addresses[piece.node]].append(_piece_text(piece))
    listing = "; ".join(f"{address}: {', '.join(pieces)}" for address, pieces in texts.items())
    return f"{size_text(sample)} ({listing})"


def size_text(work: Sequence[ExternalInput]) -> str:
    """Count some work, as in "3 operations and 1 input"."""
    operation_count = sum(isinstance(piece, ClientOperation) for piece in work)
    counts = {"operation": operation_count, "input": len(work) - operation_count}
    return " and ".join(counted(count, noun) for noun, count in counts.items() if count)


def _piece_text(piece: ExternalInput) -> str:
    if not isinstance(piece, ClientOperation):
        return str(piece)
    return piece.text or (piece.function if piece.argument is None else f"{piece.function} {shown(piece.argument)}")

"""Tells a campaign what the work of a run has covered, for its verdict line and for its doubts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

from bloompy.sim.vacuity.evidence import note_case, note_check, note_gap
from bloompy.sim.vacuity.reporting import hint_for
from bloompy.testing.model_checker.description.menus import size_text
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput
from bloompy.testing.playing.description import PlayedModel
from bloompy.testing.playing.generated_work import LARGEST_SIZE

UNUSED_INPUT = "unused input"

_SMALL_WORK = 24
"""Fixed work is small if no node has this many inputs and operations. Some bugs need about so many to show in 100 runs."""

type Key = tuple[int, int]
"""The node and the `no` of an input or an operation. All occurrences of an entry of the menu have the same key."""


def key_of(stimulus: ExternalInput) -> Key:
    """Return the key of an input or an operation."""
    return stimulus.node, stimulus.no


def name_of(model: PlayedModel, stimulus: ExternalInput) -> str:
    """Return how the verdict line and errors name an input."""
    address = model.members[stimulus.node].address
    return f"the input {stimulus} at {address}" if stimulus.no < 0 else f"the generated input {stimulus.collection} at {address}"


def note_work(model: PlayedModel, enabled: Collection[Key], given: Collection[Key], allow: Collection[str]) -> None:
    """Record which inputs could have come in a run, and which did. A campaign fails if one comes in no run, unless the test allows that."""
    work = model._declared_work()
    inputs = [stimulus for stimulus in work if not isinstance(stimulus, ClientOperation)]
    # A lying node has dozens of inputs for one collection, so the verdict counts those.
    conditional = Counter((stimulus.node, stimulus.collection) for stimulus in inputs if stimulus.when is not None)
    hint = hint_for(UNUSED_INPUT, "correct its when=, or raise for_s")
    for stimulus in inputs:
        name = name_of(model, stimulus)
        if stimulus.when is not None:
            is_enabled = key_of(stimulus) in enabled
            if UNUSED_INPUT in allow:
                note_case(name, is_covered=is_enabled)
            else:
                note_check(name, applied=int(is_enabled), missing="its `when` was never true", hint=hint, may_be_intended=True)
            count = conditional[stimulus.node, stimulus.collection]
            summary = f"any of {count} inputs of {model.members[stimulus.node].address}.{stimulus.collection}"
            note_gap(name if count == 1 else summary, "coming while its when= is false")
        if stimulus.optional:
            note_case(f"a run without {name}", is_covered=key_of(stimulus) not in given)
    _note_size(model, work)


def _note_size(model: PlayedModel, work: Sequence[ExternalInput]) -> None:
    """Record how much work a run can have. Nothing else would tell the author of a test that this matters."""
    if model.menu:
        nouns = dict.fromkeys("operations" if entry.is_operation else "inputs" for entry in model.menu)
        note_gap(f"more than {LARGEST_SIZE} {' or '.join(nouns)}", "from one source")
        return
    pieces = [stimulus for stimulus in work for _ in range(stimulus.times or 1)]
    if pieces and max(Counter(piece.node for piece in pieces).values()) < _SMALL_WORK:
        note_gap(f"more than {size_text(pieces)}", "(pass times=None to let the search choose)")

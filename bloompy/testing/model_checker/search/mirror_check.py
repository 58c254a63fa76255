"""After a search with interchangeable nodes has passed, checks that the rules and the properties did treat these nodes alike.

A failure needs no such check, because the search keeps real states and real steps. But a pass holds only if each state stands for its
mirror images. If `asymmetry_signs.py` finds a sign of trouble, we check all ticks and properties under all renamings, which settles the
question. That evaluates as many ticks as a search without symmetry. So without a sign, we check only the nearest ones.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NoReturn

from bloompy.errors import DoubtfulTest, UsageError
from bloompy.testing.model_checker.reductions.asymmetry_signs import has_sign_in_properties, sign_in_nodes
from bloompy.testing.model_checker.reductions.mirrored_ticks import Asymmetry, Mirror
from bloompy.testing.model_checker.reductions.node_permutations import NodePermutation
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.search.state_packing import OBSERVED
from bloompy.testing.model_checker.semantics.state import State

SHORT_CHECK_TICKS = 800
"""A check without a sign of trouble compares about this many ticks, and half as many as the search has evaluated."""

SHORT_CHECK_STATES = 300
"""Such a check asks the properties about this many mirror images of states, and as many of final states."""


class MirrorCheck:
    """The check of one complete search.

    Args:
        search: the search.
        deadline: the value of `time.monotonic()` at which the check gives up.
    """

    def __init__(self, search: BreadthFirstSearch, deadline: float) -> None:
        self._search = search
        self._deadline = deadline
        self._space = space = search.packing.space
        renamings = []
        nodes = {node: node for group in space.model.groups for node in group}
        for group in space.model.groups:
            # Every renaming of a group is a sequence of these two: a swap of the first two nodes, and a rotation.
            for order in dict.fromkeys([(group[1], group[0], *group[2:]), (*group[1:], group[0])]):
                renamings.append(NodePermutation(space.model, nodes | dict(zip(group, order, strict=True))))
        self._sign = sign_in_nodes(space, renamings)
        self._doubts_properties = has_sign_in_properties(space, renamings, search.checker.examples)
        self._is_thorough = self._sign is not None or self._doubts_properties
        max_work = math.inf if self._is_thorough else (SHORT_CHECK_TICKS + space.tick_count() / 2) / len(renamings)
        self._mirrors = [Mirror(space, renaming, max_work) for renaming in renamings]
        self._is_out_of_time = False
        self._doubts: list[DoubtfulTest] = []

    def check_ticks(self) -> None:
        """Compare the ticks with their mirror images. If they differ, raise UsageError where a sign explains that, or add a doubt."""
        try:
            while sum(mirror.extend() for mirror in self._mirrors) and self._has_time():
                pass
        except Asymmetry as asymmetry:
            if self._sign is not None:
                message = f"the nodes are not interchangeable: {self._sign}. So {asymmetry}"
                raise UsageError(message, hint="name only nodes that everything treats alike, or leave out interchangeable") from None
            if "asymmetry" not in self._space.model.allow:
                message = f"the rules tell interchangeable nodes apart, so the search may have missed states: {asymmetry}"
                hint = 'leave out interchangeable; if you intend this, write Model(allow="asymmetry")'
                self._doubts.append(DoubtfulTest(message, hint=hint))

    def properties_agree(self) -> bool:
        """Return whether the properties and limits give the same answers for the mirror images of the states. Call `check_ticks` first."""
        search = self._search
        packing = search.packing
        checked = (tuple(map(packing.unpack, codes)) for codes in search.checked_codes)
        final = ((state,) for state in search.states(search.final)) if search.checker.at_end else ()
        try:
            agree = self._all_images(checked, self._agrees, lambda state: packing.pack(state) & packing.masks[OBSERVED])
            agree = agree and self._all_images(
                final, lambda _, images: search.checker.check_final_state(*images) is None, lambda state: state
            )
        except Exception:  # A predicate has raised an error, or a `sometimes` is true only in an image.
            return False
        # A state stands for all states with the same observed bits only as long as the properties read nothing else.
        return agree and not (self._doubts_properties and not all(reads <= packing.reads for reads in search.checker.read_sets()))

    def doubts(self) -> Iterator[DoubtfulTest]:
        """Yield an error if the rules tell the nodes apart, or if the check has given up although there was a sign of trouble."""
        yield from self._doubts
        if self._is_out_of_time:
            sign = self._sign or "a property names one of them"
            message = f"the time ran out before the search could check that the nodes are interchangeable, although {sign}"
            yield DoubtfulTest(message, hint="raise limit_s, or leave out interchangeable")

    def _all_images(
        self,
        originals: Iterable[Sequence[State]],
        agrees: Callable[[Sequence[State], Sequence[State]], bool],
        identify: Callable[[State], object],
    ) -> bool:
        """Return whether `agrees` is true for some states or steps and their images, and for the images of those images, and so on."""
        seen = set()
        remaining = math.inf if self._doubts_properties else SHORT_CHECK_STATES
        for original in originals:
            seen.add(tuple(map(identify, original)))
            waiting = [original]
            while waiting and remaining > 0:
                states = waiting.pop()
                for mirror in self._mirrors:
                    remaining -= 1
                    images = [image for state in states if (image := mirror.image_of(state)) is not None]
                    if len(images) == len(states) and (identity := tuple(map(identify, images))) not in seen:
                        if not agrees(states, images):
                            return False
                        seen.add(identity)
                        waiting.append(images)
            if remaining <= 0 or not self._has_time():
                break
        return True

    def _agrees(self, states: Sequence[State], images: Sequence[State]) -> bool:
        """Return whether the image of a state or a step passes, and is within the same limits."""
        checker = self._search.checker
        if len(images) == 2:
            return checker.check_step(*images) is None
        return checker.check_state(images[0], _no_run) is None and checker.exceeded_limits(*images) == checker.exceeded_limits(*states)

    def _has_time(self) -> bool:
        has_time = time.monotonic() < self._deadline
        self._is_out_of_time |= self._is_thorough and not has_time
        return has_time


def _no_run() -> NoReturn:
    """Stand in for the run to a mirror image, which the search does not know."""
    raise LookupError("the search has no run to this state")

"""`FaultLimits`: keeps shrinking within the faults that the test allows.

A correct program may fail, too, if a node never restarts or a partition never ends. Such a run is simple, but no longer shows the bug.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence

from bloompy.errors import ClusterViolation, InvariantViolation
from bloompy.sim.faults import Faults, Range
from bloompy.sim.schedule import SLOWDOWNS
from bloompy.testing.fault_search.nemesis.fault_durations import RANGE_OF
from bloompy.testing.fault_search.nemesis.fault_plan import limits_of
from bloompy.testing.fault_search.running import Outcome
from bloompy.testing.fault_search.shrink_drafts import Draft, Fault

_RANGE_NAMES = {str(kind): name for kind, name in RANGE_OF.items() if kind != "drop"}
"""For each kind of fault that has a length, the attribute of `Faults` with its range."""


class FaultLimits:
    """Allows what the `Faults` of a failing run allow, and what that run itself had. If it has no `Faults`, every fault is allowed."""

    def __init__(self, original: Outcome, faults: Sequence[Fault]) -> None:
        self._original = original
        self._mix = original.plan.faults
        self._originals: dict[str, list[Fault]] = {}
        for fault in faults:
            self._originals.setdefault(fault.kind, []).append(fault)
        self._ranges = {kind: self._range_of(kind) for kind in _RANGE_NAMES}

    def fitted(self, draft: Draft) -> Draft:
        """Return a draft in which each fault that is too short or too long has the nearest allowed length."""
        return draft.with_faults(map(self._with_allowed_length, draft.faults))

    def allow(self, draft: Draft) -> bool:
        """Return whether all faults of a draft are within the limits."""
        if self._mix is None:
            return True
        counts = Counter(fault.kind for fault in draft.faults)
        if any(counts[kind] > max(limit, len(self._originals.get(kind, ()))) for kind, limit in limits_of(self._mix).items()):
            return False
        if not all(self._allows_victim(fault, self._mix) for fault in draft.faults):
            return False
        return all(
            self._allows_length(fault) and self._allows_start(fault) and self._allows_mode(fault, self._mix) for fault in draft.faults
        )

    def _range_of(self, kind: str) -> Range:
        if self._mix is None:
            return 0.0, math.inf
        low, high = getattr(self._mix, _RANGE_NAMES[kind])
        high = max([high, *(fault.length_s or 0.0 for fault in self._originals.get(kind, ()))])
        # An overlong fault must not be the reason of the failure. It cannot be if the test ends it, or if an invariant is violated.
        is_ended_by_test = self._original.sim.is_calm and kind in ("partition", "crash")
        is_harmless = is_ended_by_test or isinstance(self._original.error, InvariantViolation | ClusterViolation)
        if is_harmless and _RANGE_NAMES[kind] in self._mix.long_tail:
            high = max(high, self._original.sim.now)
        return low, high

    def _with_allowed_length(self, fault: Fault) -> Fault:
        if fault.start_s is None or fault.length_s is None or self._allows_length(fault):
            return fault
        low, high = self._ranges[fault.kind]
        return fault.during(fault.start_s, float(max(low, min(fault.length_s, high))))

    def _allows_length(self, fault: Fault) -> bool:
        if fault.kind not in self._ranges:
            return True
        if fault.length_s is None:
            is_in_range = self._mix is None or (fault.kind == "crash" and self._mix.forever > 0)
        else:
            low, high = self._ranges[fault.kind]
            is_in_range = low <= fault.length_s <= high
        return is_in_range or any(original.length_s == fault.length_s for original in self._originals.get(fault.kind, ()))

    def _allows_start(self, fault: Fault) -> bool:
        start_s = fault.start_s
        if self._mix is None or self._mix.until_s is None or start_s is None or start_s <= self._mix.until_s:
            return True
        return any(start_s <= (original.start_s or 0.0) for original in self._originals.get(fault.kind, ()))

    def _allows_victim(self, fault: Fault, mix: Faults) -> bool:
        """Return whether the test allows a fault at this node or link. It may spare nodes, or make only one link lossy."""
        at = fault.decision.at
        originals = (original.decision.at for original in self._originals.get(fault.kind, ()))
        if fault.kind in ("drop", "duplicate"):
            return bool(getattr(mix, fault.kind)) or any(original[:2] == at[:2] for original in originals)
        if fault.kind in ("crash", "disk", "pause", "jump", *SLOWDOWNS):
            return not self._original.sim.is_spared(str(at[0]), mix.spare) or any(original[0] == at[0] for original in originals)
        return True

    def _allows_mode(self, fault: Fault, mix: Faults) -> bool:
        """Return whether the test allows this direction of a partition, this way to crash, or this speed of a clock."""
        value = fault.decision.value
        original_values = (original.decision.value for original in self._originals.get(fault.kind, ()))
        match fault.kind:
            case "partition":
                share = mix.one_way if value[-1] else 1 - mix.one_way
            case "crash" if value[-1] == "crash":
                share = 1 - mix.power_loss - mix.wipe
            case "drift":
                return bool(round(abs(value - 1), 9) <= mix.drift or value in original_values)
            case _:
                return True
        return share > 0 or any(original[-1] == value[-1] for original in original_values)

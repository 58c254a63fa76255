"""Gives each tick a weight, which says how likely a fault is at this tick.

Most ticks of a protocol are heartbeats, but most bugs need a fault at one of the few other ticks: a vote, a commit, a deletion.
So we sort ticks into *kinds*, and give all kinds about the same total weight. The kind of a tick is its rarest feature, such as
the rarest rule that it fired. A tick that occurs once in a run then weighs as much as a hundred heartbeats.
Kinds that occur only after a fault, such as the steps of an election, get their share too.

The weights of all ticks of an average run add up to 1. A planned fault has a threshold. While the fault waits, the weights of the passing
ticks are added up. The fault begins when the sum reaches the threshold. So thresholds that are uniform from 0 to 1 spread faults over the
whole run, however long the run is.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Literal

from bloompy.testing.fault_search.nemesis.campaign_statistics import CampaignStatistics
from bloompy.testing.fault_search.nemesis.tick_signatures import EXTENSION, RESTART, START, TickFeature, TickSignature

type Scale = Literal["crash", "outage", "frame", "amnesia"]
"""A way to weigh ticks. Each group of faults has its own.

"crash" is for crashes and disk errors, "outage" for pauses and partitions, and "frame" for faults of frames.
"amnesia" is for crashes that aim to lose rows that the node has just stored in memory.
"""

SCALES: tuple[Scale, ...] = ("crash", "outage", "frame", "amnesia")

_RARITY_EXPONENT = 0.25
"""All ticks of a kind together weigh `count ** -_RARITY_EXPONENT`. So rare kinds get somewhat more faults than frequent kinds."""

_MIN_TICKS_PER_RUN = 1.5
"""The lower limit for the number of ticks per run that we assume for a kind.

Without this limit, one very rare tick would attract all faults of a run.
"""

_IDLE_FACTOR = 0.15
"""The weight factor for a tick that fires no rule, or only starts its node. Such a tick may be rare, but it does nothing."""

_NOTHING_FRESH_FACTOR = 0.05
"""The weight factor on the scale "amnesia" for a tick that does not both receive a message and store a row in memory."""

_NOTHING_TO_LOSE_FACTOR = 0.4
"""The weight factor for a crash of a node that keeps all its state on disk. Such a crash is hardly more than a pause."""

_EXTENSION_FACTOR = 8.0
"""The weight factor for a tick in which a server fires a rule of the user. The test is about these few among hundreds of rules."""


class TickWeights:
    """The weight of each tick, computed from a snapshot of a campaign's statistics. Later runs do not change these weights.

    Attributes:
        unit: for each scale, the approximate total weight of all ticks of one kind in a run.
    """

    def __init__(self, statistics: CampaignStatistics) -> None:
        # How many ticks of all runs had each feature.
        self._feature_counts: Counter[TickFeature] = Counter()
        for signature, ticks in statistics.ticks.items():
            for feature in signature.features:
                self._feature_counts[feature] += ticks
        per_run_by_signature = {signature: ticks / statistics.runs for signature, ticks in statistics.ticks.items()}
        self._kinds = {signature: self._kind_of(signature) for signature in per_run_by_signature}
        # How many ticks of each kind an average run has.
        self._per_run_by_kind: dict[TickFeature | None, float] = {}
        for signature, ticks_per_run in per_run_by_signature.items():
            kind = self._kinds[signature]
            self._per_run_by_kind[kind] = self._per_run_by_kind.get(kind, 0.0) + ticks_per_run
        # The sum of the raw weights of an average run, on each scale. Dividing by this sum makes the weights add up to 1.
        self._run_totals = {
            scale: sum(ticks * self._raw_weight(signature, scale) for signature, ticks in per_run_by_signature.items()) or 1.0
            for scale in SCALES
        }
        if statistics.first.length_from != "test":
            # Early faults shorten the average run of a model. The thresholds must still reach the last ticks of a run without faults.
            for scale in SCALES:
                first_total = sum(ticks * self._raw_weight(signature, scale) for signature, ticks in statistics.first.ticks.items())
                self._run_totals[scale] = max(self._run_totals[scale], first_total)
        self._cache: dict[TickSignature, dict[Scale, float]] = {}
        self.unit = dict.fromkeys(SCALES, self._weight_per_kind(per_run_by_signature))
        self.unit["frame"] = self._weight_per_kind(signature for signature in per_run_by_signature if signature.sends)
        self.unit["amnesia"] = self._weight_per_kind(signature for signature in per_run_by_signature if signature.remembers)

    def _weight_per_kind(self, signatures: Iterable[TickSignature]) -> float:
        """Return 1 divided by the number of kinds among these signatures. A kind that occurs less than once a run counts only in part."""
        kinds = dict.fromkeys(self._kinds[signature] for signature in signatures)
        return 1 / max(1.0, sum(min(1.0, self._per_run_by_kind[kind]) for kind in kinds))

    def _kind_of(self, signature: TickSignature) -> TickFeature | None:
        """Return the rarest feature of a tick. Return None if the tick has no feature, because it only applies pending changes."""
        if signature.idle_start == START:
            # This is a node's first tick, and it has no input. Its last feature is the start itself.
            # We use that feature, so that all such ticks of a class have one kind, whatever rules they fire.
            return signature.features[-1]
        return min(signature.features, key=self._feature_counts.__getitem__, default=None)

    def kind_and_frequency(self, signature: TickSignature) -> tuple[TickFeature | None, float]:
        """Return the kind of a tick, and how many ticks of this kind an average run has."""
        if signature not in self._kinds:  # No earlier run had this signature.
            self._kinds[signature] = self._kind_of(signature)
        kind = self._kinds[signature]
        return kind, self._per_run_by_kind.get(kind, 0.0)

    def rarest_channel(self, signature: TickSignature) -> str | None:
        """Find the rarest sending rule that a tick fired, and return its channel. Return None if the tick sends nothing."""
        sending = [feature for feature in signature.features if feature.operator == "<~"]
        return min(sending, key=self._feature_counts.__getitem__).collection if sending else None

    def weights_of(self, signature: TickSignature) -> dict[Scale, float]:
        """Return the weight of one tick on each scale."""
        weights = self._cache.get(signature)
        if weights is None:
            weights = self._cache[signature] = {scale: self._raw_weight(signature, scale) / self._run_totals[scale] for scale in SCALES}
        return weights

    def _raw_weight(self, signature: TickSignature, scale: Scale) -> float:
        """Return the weight of one tick, before the weights of a run are scaled to a sum of 1."""
        if scale == "frame" and not signature.sends:
            return 0.0
        _, ticks_per_run = self.kind_and_frequency(signature)
        count = max(ticks_per_run, _MIN_TICKS_PER_RUN)
        weight: float = count ** -(1 + _RARITY_EXPONENT)
        crashes_again = scale in ("crash", "amnesia") and signature.idle_start == RESTART
        only_starts = not signature.sends and (signature.idle_start == START or crashes_again)
        fires_no_rule = not signature.idle_start and not signature.acts
        if only_starts or fires_no_rule:
            weight *= _IDLE_FACTOR
        if scale == "amnesia" and not signature.remembers:
            weight *= _NOTHING_FRESH_FACTOR
        if scale in ("crash", "amnesia") and not signature.forgets:
            weight *= _NOTHING_TO_LOSE_FACTOR
        if EXTENSION in {feature.operator for feature in signature.features}:
            weight *= _EXTENSION_FACTOR
        return weight

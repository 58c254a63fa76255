"""Estimates one shared time for all nodes of an incident, from the messages between them.

No message arrives before it was sent. So the fastest message in each direction bounds the offset between two clocks.
The midpoint of these bounds is wrong by at most half of the fastest round trip.
Clocks may drift, so this module estimates a separate offset for each *span* of about ten seconds.

Sources: Cristian, "Probabilistic clock synchronization", 1989; RFC 5905, section 8.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import NamedTuple

from attrs import evolve, frozen

SPAN_S = 10.0
"""The offset between two clocks is estimated once for each span of about this length."""


@frozen
class ClockCorrection:
    """Converts the times of one node to the shared time.

    Attributes:
        times, offsets: at the node's time `times[i]`, add `offsets[i]`. Other times are interpolated or extrapolated linearly.
        group: two clocks have the same group if messages in both directions link their nodes, directly or through other nodes.
            The delay of a message can be measured only within a group.
    """

    times: tuple[float, ...] = (0.0,)
    offsets: tuple[float, ...] = (0.0,)
    group: int = 0

    def __call__(self, time: float) -> float:
        """Return the shared time for a time by the node's clock."""
        times = self.times
        offsets = self.offsets
        if len(times) == 1:
            return time + offsets[0]
        # Use the two points around `time`, or the two nearest points if `time` is outside their range.
        right = min(max(bisect_left(times, time), 1), len(times) - 1)
        left = right - 1
        return time + offsets[left] + (offsets[right] - offsets[left]) * (time - times[left]) / (times[right] - times[left])

    def from_zero(self, zero: float) -> ClockCorrection:
        """Return a correction that counts seconds from the shared time `zero`."""
        return evolve(self, offsets=tuple(offset - zero for offset in self.offsets))


class MessageTrip(NamedTuple):
    """One message: when it left by the sender's clock, and when it arrived by the receiver's."""

    sent: float
    arrived: float


class _OffsetSample(NamedTuple):
    """One comparison of two clocks: when the reference clock showed `known`, the other clock showed `other`.

    `error_s` is the largest possible error. It is infinite if messages went in only one direction.
    """

    known: float
    other: float
    error_s: float


def clocks_of[NodeKey: Hashable](
    nodes: Sequence[NodeKey], trips: Mapping[tuple[NodeKey, NodeKey], Sequence[MessageTrip]]
) -> dict[NodeKey, ClockCorrection]:
    """Return the clock correction of each node.

    This builds a minimum spanning tree, as Prim's algorithm does. The first node keeps its own clock.
    Each step then compares the remaining nodes with the corrected ones, and corrects the node whose offset is known most precisely.
    If no remaining node has exchanged a message with a corrected node, the first remaining node also keeps its own clock.

    Args:
        nodes: all nodes, beginning with the one whose clock is trusted most.
        trips: the messages, by `(sender, receiver)`.
    """
    clocks: dict[NodeKey, ClockCorrection] = {}
    # For each uncorrected node, the best (error in seconds, correction) found so far by comparing it with corrected nodes.
    candidates: dict[NodeKey, tuple[float, ClockCorrection]] = {}
    while len(clocks) < len(nodes):
        if candidates:
            node = min(candidates, key=lambda other: _error_of(candidates[other]))
        else:
            node = next(other for other in nodes if other not in clocks)
        error_s, clock = candidates.pop(node, (math.inf, ClockCorrection()))
        # A clock whose error is unbounded begins a new group.
        clocks[node] = evolve(clock, group=len(clocks)) if error_s == math.inf else clock
        for other in nodes:
            if other not in clocks and (samples := _samples(trips.get((node, other), ()), trips.get((other, node), ()))):
                candidate = min(sample.error_s for sample in samples), _correction_from(clocks[node], samples)
                candidates[other] = min(candidates.get(other, candidate), candidate, key=_error_of)
    return clocks


def _error_of(candidate: tuple[float, ClockCorrection]) -> float:
    error_s, _ = candidate
    return error_s


def _correction_from(reference: ClockCorrection, samples: Sequence[_OffsetSample]) -> ClockCorrection:
    """Return the correction for the `other` clock of the samples. `reference` is the correction for their reference clock."""
    times = tuple(sample.other for sample in samples)
    offsets = tuple(reference(sample.known) - sample.other for sample in samples)
    return ClockCorrection(times, offsets, reference.group)


def _samples(outbound: Sequence[MessageTrip], inbound: Sequence[MessageTrip]) -> list[_OffsetSample]:
    """Compare two clocks, given the messages that the reference node sent to the other node and received from it.

    Return a sample for each span that has messages in both directions. If there is no such span, return one sample for the whole time.
    Without any message, return an empty list.
    """
    if not outbound or not inbound:
        return [_one_way_sample(outbound, inbound)] if outbound or inbound else []
    # Spans are measured by the reference clock.
    times = [*(trip.sent for trip in outbound), *(trip.arrived for trip in inbound)]
    start = min(times)
    length_s = max(times) - start
    # The extra millisecond keeps the last message inside the last span, and the width above zero.
    width_s = (length_s + 1e-3) / max(1, round(length_s / SPAN_S))
    fastest_out = _fastest_by_span((int((trip.sent - start) // width_s), trip) for trip in outbound)
    fastest_in = _fastest_by_span((int((trip.arrived - start) // width_s), trip) for trip in inbound)
    samples = [_round_trip_sample(fastest_out[span], fastest_in[span]) for span in sorted(fastest_out.keys() & fastest_in.keys())]
    return _reliable(samples) or [_round_trip_sample(min(outbound, key=_apparent_delay_s), min(inbound, key=_apparent_delay_s))]


def _reliable(samples: list[_OffsetSample]) -> list[_OffsetSample]:
    """Filter out the samples that would distort the correction.

    A sample is dropped if its error is much larger than the smallest error, as happens when a node has paused.
    It is also dropped if it comes very soon after the previous sample. Over so short a time, the errors of the two samples would look like
    a large drift.
    """
    smallest_error_s = min((sample.error_s for sample in samples), default=0.0)
    reliable: list[_OffsetSample] = []
    for sample in samples:
        if sample.error_s <= 4 * smallest_error_s + 0.005 and (not reliable or sample.other - reliable[-1].other >= SPAN_S / 5):
            reliable.append(sample)
    return reliable


def _fastest_by_span(trips: Iterable[tuple[int, MessageTrip]]) -> dict[int, MessageTrip]:
    """Return the fastest message of each span, given pairs of `(span number, message)`."""
    fastest: dict[int, MessageTrip] = {}
    for span, trip in trips:
        if span not in fastest or _apparent_delay_s(trip) < _apparent_delay_s(fastest[span]):
            fastest[span] = trip
    return fastest


def _round_trip_sample(outbound: MessageTrip, inbound: MessageTrip) -> _OffsetSample:
    """Compare two clocks by one message in each direction, assuming that both messages took equally long."""
    # The offset between the clocks cancels out in this sum.
    round_trip_s = abs(_apparent_delay_s(outbound) + _apparent_delay_s(inbound))
    return _OffsetSample((outbound.sent + inbound.arrived) / 2, (outbound.arrived + inbound.sent) / 2, round_trip_s / 2)


def _one_way_sample(outbound: Sequence[MessageTrip], inbound: Sequence[MessageTrip]) -> _OffsetSample:
    """Compare two clocks when all messages went in one direction, assuming that the fastest message took no time."""
    fastest = min(outbound or inbound, key=_apparent_delay_s)
    if outbound:
        return _OffsetSample(fastest.sent, fastest.arrived, math.inf)
    return _OffsetSample(fastest.arrived, fastest.sent, math.inf)


def _apparent_delay_s(trip: MessageTrip) -> float:
    """Return the delay of a message plus the offset between the two clocks. The result may be negative."""
    return trip.arrived - trip.sent

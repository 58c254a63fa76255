"""Counts the ticks, frames and faults of a campaign's runs.

A campaign is a series of runs of one test. The *nemesis* injects the faults, and uses these statistics to choose their times.
The coverage summary of a test also reports the statistics. A run is *exposed* from its start until the test ends the faults.
New faults can begin only during this time. The *signature* of a tick says which rules fired and which rows arrived.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict

from attrs import define, field

from bloompy.testing.fault_search.nemesis.declared_timeouts import Timeout
from bloompy.testing.fault_search.nemesis.tick_signatures import TickFeature, TickSignature, TickSignatureTable

PARTS = ("first", "second", "last")
"""The names of the three parts of a run. Each part has a third of the ticks that happen before the test ends the faults."""

_LEAST_LEADER_TICKS = 5
"""A leader fires one of its sending rules in at least so many ticks of the first run, and so many times as often as all its peers."""


@define(kw_only=True)
class RunStatistics:
    """The statistics of one run.

    Attributes:
        programs: the signature table of each class that ran. The dict serves as an ordered set.
        ticks: the number of ticks with each signature while the run was exposed.
        ticks_by_node: the same by address and signature. Only the first run counts these.
        broadcasts: for each channel, how many of those ticks have sent on it to several nodes. Only the first run counts these, too.
        later: the signatures of the ticks after the test ended the faults.
        frames: the number of frames on each channel while the run was exposed.
        faults: for each crash, pause, partition, disk error and jump, its kind and the number of ticks before this fault.
        ticks_until_calm: the number of ticks until the test ended the faults, or the run ended.
        exposed_s: for how many seconds the run was exposed.
        length_s: how many virtual seconds the run took.
        client_steps: for each client, how many ticks and sent frames it has had up to its last request.
        fragile_clients: the clients that deserve restarts of their own. They have a `main`, or have used an id again after a restart.
        is_outlasting: whether the run had faults that were planned to outlast a long timeout.
        timeouts: the likely timeouts of the user's programs, with the shortest first. Only the first run notes this and the following.
        has_our_servers: whether the run has one of bloompy's servers or a replicated group. These are too slow for long runs.
        length_from: as in `Overtime`.
        overtime_room_s: the `room_s` of `Overtime`.
        ends_faults: whether the test has called `calm` or `must`.
        node_count: how many nodes the run has. Each member of a group counts.
        has_disks: whether any of them has a store.
        lingering_frames: how many frames were sent while the run only waited for a long timeout. Later runs have no such frames.
    """

    programs: dict[TickSignatureTable, None] = field(factory=dict)
    ticks: Counter[TickSignature] = field(factory=Counter)
    ticks_by_node: Counter[tuple[str, TickSignature]] = field(factory=Counter)
    broadcasts: Counter[str] = field(factory=Counter)
    later: set[TickSignature] = field(factory=set)
    frames: Counter[str] = field(factory=Counter)
    faults: list[tuple[str, int]] = field(factory=list)
    ticks_until_calm: int = 0
    exposed_s: float = 0.0
    length_s: float = 0.0
    client_steps: dict[str, int] = field(factory=dict)
    fragile_clients: set[str] = field(factory=set)
    is_outlasting: bool = False
    timeouts: list[Timeout] = field(factory=list)
    has_our_servers: bool = False
    length_from: str = "test"
    overtime_room_s: float = 0.0
    ends_faults: bool = False
    node_count: int = 0
    has_disks: bool = False
    lingering_frames: int = 0


@define
class CampaignStatistics:
    """The statistics of all runs so far. The first run has no faults.

    Attributes:
        runs: the number of runs.
        first: the statistics of the first run.
        ticks, frames, fragile_clients: as in `RunStatistics`, added up over all runs.
        struck: the pairs `(kind of fault, part)` of all faults so far. The part is the third of the run in which the fault began.
        longest_s: the length of the longest run.
        longest_exposed_s: the longest time for which a run was exposed, including its overtime.
    """

    runs: int = 0
    first: RunStatistics = field(factory=RunStatistics)
    ticks: Counter[TickSignature] = field(factory=Counter)
    frames: Counter[str] = field(factory=Counter)
    struck: set[tuple[str, str]] = field(factory=set)
    longest_s: float = 0.0
    longest_exposed_s: float = 0.0
    fragile_clients: set[str] = field(factory=set)
    _rules: dict[str, None] = field(factory=dict)  # The rules of all classes that ran, as an ordered set.
    _channels: dict[str, None] = field(factory=dict)  # The channels of these classes, as an ordered set.
    _later: set[TickSignature] = field(factory=set)  # The union of `RunStatistics.later`.
    _least_exposed_s: float = math.inf
    _most_exposed_s: float = 0.0

    def add(self, run: RunStatistics) -> None:
        """Add the statistics of a finished run."""
        if not self.runs:
            self.first = run
        self.runs += 1
        # The many heartbeats of an outlasting run would spoil the averages by which the usual runs are planned.
        usual = self.first if run.is_outlasting else run
        if run.is_outlasting:
            self._later.update(run.ticks)
        self.ticks.update(usual.ticks)
        self.frames.update(usual.frames)
        for signature_table in run.programs:
            self._rules |= dict.fromkeys(feature.rule for feature in signature_table.rules if feature is not None)
            self._channels |= dict.fromkeys(signature_table.channels)
        self._later |= run.later
        self.fragile_clients |= run.fragile_clients
        self.longest_s = max(self.longest_s, run.length_s)
        self.longest_exposed_s = max(self.longest_exposed_s, run.exposed_s)
        self._least_exposed_s = min(self._least_exposed_s, usual.exposed_s)
        self._most_exposed_s = max(self._most_exposed_s, usual.exposed_s)
        for kind, ticks_before in run.faults:
            # The `max` keeps the index below `len(PARTS)`, and prevents a division by zero.
            part = len(PARTS) * ticks_before // max(run.ticks_until_calm, ticks_before + 1)
            self.struck.add((kind, PARTS[part]))

    @property
    def has_timetable(self) -> bool:
        """Whether all runs are exposed for about equally long, so that the length of the next run is predictable.

        This is false if a test waits with `settle`, because faults then make its runs many times longer.
        """
        return self.runs > 2 and 0 < self._most_exposed_s <= 1.5 * self._least_exposed_s

    @property
    def has_leader(self) -> bool:
        """Whether one of several nodes of a class seems to lead: in the first run, it kept sending what its peers hardly sent."""
        addresses_by_class: defaultdict[str, set[str]] = defaultdict(set)
        ticks_by_rule: defaultdict[TickFeature, Counter[str]] = defaultdict(Counter)
        for (address, signature), ticks in self.first.ticks_by_node.items():
            for feature in signature.features:
                addresses_by_class[feature.program].add(address)
                if feature.operator == "<~":
                    ticks_by_rule[feature][address] += ticks
        for feature, ticks_by_address in ticks_by_rule.items():
            most_ticks = max(ticks_by_address.values())
            ticks_of_peers = ticks_by_address.total() - most_ticks
            if len(addresses_by_class[feature.program]) > 1 and most_ticks >= _LEAST_LEADER_TICKS * max(ticks_of_peers, 1):
                return True
        return False

    def rules(self) -> dict[str, bool]:
        """Return a dict that says, for each rule, whether it has fired in any run. The keys look like "Raft.vote (raft.py:31)"."""
        fired = {feature.rule for feature in self._all_features()}
        return {rule: rule in fired for rule in self._rules}

    def channels(self) -> dict[str, bool]:
        """Return a dict that says, for each channel name, whether any node has received a message on the channel."""
        # A feature without an operator stands for rows that arrived from outside the node.
        received = {feature.collection for feature in self._all_features() if not feature.operator}
        return {channel: channel in received for channel in self._channels}

    def _all_features(self) -> set[TickFeature]:
        """Return the features of all ticks so far, including the ticks after the faults ended."""
        return {feature for signature in (*self.ticks, *self._later) for feature in signature.features}

"""Finds what a campaign without a failure has not checked, for its verdict line. `coverage_summary.py` writes the details."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from bloompy.base.human_readable_text import counted, time_text
from bloompy.sim.faults import NO_FAULTS, Faults
from bloompy.testing.fault_search.coverage_summary import FAULT_NOUNS, USUAL_FAULTS, lacks_wrong_clocks
from bloompy.testing.fault_search.nemesis.campaign_statistics import CampaignStatistics
from bloompy.testing.fault_search.nemesis.timeout_lengths import names_of

_NETWORK_FAULTS = frozenset({"partition", "drop", "delay", "duplicate"})

_NOUNS = {kind: plural for kind, (_, plural) in FAULT_NOUNS.items()} | {
    "drop": "lost messages",
    "delay": "late messages",
    "duplicate": "duplicated messages",
    "corrupt": "corrupted messages",
    "starve": "CPU shortages",
    "rot": "flipped bits on disks",
    "jump": "clock jumps",
}
"""The noun for each kind of fault. Everybody reads the verdict line, so it avoids terms of the simulator such as "frame"."""

_SPARED_FAULTS = {
    "crash": "crashes",
    "pause": "pauses",
    "starve": "CPU shortages",
    "slow_disk": "slow disks",
    "disk": "disk errors",
    **dict.fromkeys(("skew", "drift", "jump"), "wrong clocks"),
}
"""The kinds of faults from which `Faults.spare` protects a node, with their nouns."""

_RANGES = {"partition": "partition_s", "crash": "down_s", "pause": "pause_s", "delay": "delay_s"}


def unchecked_faults(statistics: CampaignStatistics, counts: Mapping[str, int], mix: Faults) -> Iterator[str]:
    """Yield a phrase for each way in which the faults of a campaign were narrower than the usual ones, or than it asked for.

    Args:
        statistics: the statistics of the runs.
        counts: how often each kind of fault happened.
        mix: the faults that the test allows.
    """
    first = statistics.first
    expected = [kind for kind in dict.fromkeys((*USUAL_FAULTS, *mix.kinds)) if first.node_count > 1 or kind not in _NETWORK_FAULTS]
    yield from (_NOUNS[kind] for kind in expected if not counts.get(kind))
    if lacks_wrong_clocks(statistics, mix.kinds):
        yield "wrong clocks"
    if counts.get("crash") and first.has_disks and not mix.power_loss:
        yield "power losses"
    if counts.get("partition") and mix.one_way in (0, 1):
        yield "two-way partitions" if mix.one_way else "one-way partitions"
    if mix.spare and (nouns := dict.fromkeys(noun for kind, noun in _SPARED_FAULTS.items() if counts.get(kind))):
        yield f"{' and '.join(nouns)} of {' and '.join(sorted(mix.spare))}"
    if mix.until_s is not None and statistics.longest_s > statistics.longest_exposed_s and mix.kinds:
        yield f"faults after {time_text(mix.until_s)}"
    for kind, name in _RANGES.items():
        if kind in mix.kinds and counts.get(kind) and name not in mix.long_tail:
            _, longest_s = getattr(mix, name)
            _, default_s = getattr(NO_FAULTS, name)
            if longest_s < default_s or any(longest_s < timeout.length_s <= statistics.longest_exposed_s for timeout in first.timeouts):
                yield f"{'delays' if kind == 'delay' else _NOUNS[kind]} longer than {time_text(longest_s)}"


def unchecked_timeouts(statistics: CampaignStatistics, counts: Mapping[str, int]) -> Iterator[str]:
    """Yield phrases for the timeouts that ended only after the faults, and for those that ended in no run."""
    timeouts = statistics.first.timeouts
    after_faults = (timeout for timeout in timeouts if statistics.longest_exposed_s < timeout.length_s <= statistics.longest_s)
    if any(counts.values()) and (names := names_of(after_faults)):
        yield f"faults that outlast a possible timeout of {names}"
    if names := names_of(timeout for timeout in timeouts if timeout.length_s > statistics.longest_s):
        yield f"a possible timeout of {names}"


def unchecked_rules(statistics: CampaignStatistics) -> Iterator[str]:
    """Yield a phrase for the rules that never fired, if there are any."""
    unfired = [name for name, has_fired in statistics.rules().items() if not has_fired]
    if unfired:
        yield f"the rule {unfired[0]}" if len(unfired) == 1 else f"{counted(len(unfired), 'rule')} that never fired"

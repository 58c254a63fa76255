"""Writes `Campaign.coverage`: one sentence that says what the runs of a campaign covered, and what never happened in them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from bloompy.base.human_readable_text import counted, time_text
from bloompy.testing.fault_search.nemesis.campaign_statistics import PARTS, CampaignStatistics
from bloompy.testing.fault_search.nemesis.timeout_lengths import names_of

_MAX_NAMED = 3
"""The sentence names at most this many unused rules or channels. It only counts the others."""

FAULT_NOUNS = {
    "crash": ("crash", "crashes"),
    "partition": ("partition", "partitions"),
    "pause": ("pause", "pauses"),
    "starve": ("starved node", "starved nodes"),
    "slow_disk": ("slow disk", "slow disks"),
    "drop": ("lost frame", "lost frames"),
    "delay": ("late frame", "late frames"),
    "duplicate": ("duplicate", "duplicates"),
    "corrupt": ("corrupted frame", "corrupted frames"),
    "disk": ("disk error", "disk errors"),
    "rot": ("flipped bit", "flipped bits"),
    "skew": ("skewed clock", "skewed clocks"),
    "drift": ("drifting clock", "drifting clocks"),
    "jump": ("jump of a clock", "jumps of clocks"),
}
"""The singular and the plural noun for each kind of fault."""

USUAL_FAULTS = ("crash", "partition", "pause", "drop", "delay", "duplicate")
"""If one of these kinds of faults never happened, the sentence says so, even if the test did not ask for this kind."""

_CLOCK_FAULTS = frozenset({"skew", "drift", "jump"})
"""The kinds of faults that make a clock wrong."""


def coverage_sentence(statistics: CampaignStatistics, counts: Mapping[str, int], allowed: Sequence[str]) -> str:
    """Return a sentence that counts the runs, faults, rules and channels of a campaign, and then lists what never happened.

    Args:
        statistics: the statistics of the runs.
        counts: how often each kind of fault happened.
        allowed: the kinds of faults that the test asked for.
    """
    rules = statistics.rules()
    channels = statistics.channels()
    faults = [counted(counts[kind], *nouns) for kind, nouns in FAULT_NOUNS.items() if counts.get(kind)]
    covered = (
        f"{counted(statistics.runs, 'run')} of up to {time_text(statistics.longest_s)} had {_listed(faults, 'and') or 'no random faults'}, "
        f"fired {sum(rules.values())} of {counted(len(rules), 'rule')}, "
        f"and used {sum(channels.values())} of {counted(len(channels), 'channel')}"
    )
    gaps = []
    if unfired := [name for name, fired in rules.items() if not fired]:
        gaps.append(f"no run fired {_first_names(unfired, 'other rule')}")
    if unused := [name for name, used in channels.items() if not used]:
        gaps.append(f"no message arrived on {_first_names(unused, 'other channel')}")
    # If there were no faults at all, the first clause already says so.
    if faults and (absent := [_singular(kind) for kind in dict.fromkeys((*USUAL_FAULTS, *allowed)) if not counts.get(kind)]):
        gaps.append(f"no run had a {_listed(absent, 'or')}")
    if "skew" in allowed and "jump" not in allowed:
        gaps.append("no clock jumped, because the faults have no clock_jumps")
    if lacks_wrong_clocks(statistics, allowed):
        gaps.append("rules read the clock, but no random fault disturbed it, because the faults have no skew_s, drift or clock_jumps")
    if timeouts := timeouts_beyond_faults(statistics):
        gaps.append(timeouts)
    gaps += _spared_parts(statistics)
    return "; ".join([covered, *gaps]) + "."


def lacks_wrong_clocks(statistics: CampaignStatistics, allowed: Sequence[str]) -> bool:
    """Return whether rules read the clock, although none of the allowed kinds of faults makes it wrong."""
    return _CLOCK_FAULTS.isdisjoint(allowed) and any(program.reads_clock for program in statistics.first.programs)


def timeouts_beyond_faults(statistics: CampaignStatistics) -> str:
    """Return a clause that names the timeouts which are longer than the faults of every run, or "" if there are none."""
    exposed_s = statistics.longest_exposed_s
    names = names_of(timeout for timeout in statistics.first.timeouts if timeout.length_s > exposed_s)
    return names and f"the faults of every run ended within {time_text(exposed_s)}, too early for a possible timeout of {names}"


def _spared_parts(statistics: CampaignStatistics) -> Iterator[str]:
    """Yield clauses such as "no crash came in the last third of a run".

    Each run is divided into a first, a second and a last third. A kind of fault gets a clause if it happened, but never in one of these
    parts.
    """
    nouns_by_parts: dict[tuple[str, ...], list[str]] = {}
    for kind in FAULT_NOUNS:
        parts = tuple(part for part in PARTS if (kind, part) not in statistics.struck)
        if 0 < len(parts) < len(PARTS):
            nouns_by_parts.setdefault(parts, []).append(_singular(kind))
    for parts, nouns in nouns_by_parts.items():
        yield f"no {_listed(nouns, 'or')} occurred in the {_listed(parts, 'or')} third of a run"


def _singular(kind: str) -> str:
    """Return the singular noun for a kind of fault."""
    singular, _ = FAULT_NOUNS[kind]
    return singular


def _first_names(names: Sequence[str], noun: str) -> str:
    """Return the first few names and the number of the others, as in "a, b, c or 2 other rules"."""
    if len(names) <= _MAX_NAMED:
        return _listed(names, "or")
    return _listed([*names[:_MAX_NAMED], counted(len(names) - _MAX_NAMED, noun)], "or")


def _listed(words: Sequence[str], conjunction: str) -> str:
    """Join words as in "a, b and c". Without any words, return an empty text."""
    return f"{', '.join(words[:-1])} {conjunction} {words[-1]}" if len(words) > 1 else "".join(words)

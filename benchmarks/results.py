"""Saves measurements in `results.json`, and writes `results.md` from them and from the text in `results.template.md`.

After you have edited that text, run `python -m benchmarks.results`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from statistics import geometric_mean
from string import Template

import msgspec
from attrs import frozen

from benchmarks.catalog import COMPARISONS
from benchmarks.figures import Comparison, verdict, with_range

SAVED = Path(__file__).with_name("results.json")
TEMPLATE = Path(__file__).with_name("results.template.md")


@frozen
class Measurement:
    """One run of a benchmark.

    Attributes:
        date: the day on which the run began.
        setting: the commit and the machine.
        versions: the names and versions of the peers.
        comparisons: what the benchmark returned.
    """

    date: str
    setting: str
    versions: list[str]
    comparisons: list[Comparison]


def load() -> dict[str, Measurement]:
    """Return the saved measurement of each benchmark."""
    return msgspec.json.decode(SAVED.read_bytes(), type=dict[str, Measurement]) if SAVED.exists() else {}


def save(new: Mapping[str, Measurement]) -> None:
    """Replace the measurements of some benchmarks, keep the others, and write the page."""
    known = {**load(), **new}
    measurements = {name: known[name] for name in COMPARISONS if name in known}
    # Each comparison gets one line, so that people can read the file and its diffs.
    SAVED.write_bytes(msgspec.json.encode(measurements).replace(b'{"topic":', b'\n  {"topic":').replace(b"}]},", b"}]},\n") + b"\n")
    SAVED.with_suffix(".md").write_text(page(measurements), encoding="utf-8")


def page(measurements: Mapping[str, Measurement]) -> str:
    """Return the text of `results.md`."""
    parts = {name: _section(name, measurement) for name, measurement in measurements.items()}
    parts |= {"setting": _settings(measurements), "summary": _summary(measurements)}
    texts = dict.fromkeys(COMPARISONS, "This benchmark has no saved figures.") | {name: "\n".join(lines) for name, lines in parts.items()}
    return Template(TEMPLATE.read_text(encoding="utf-8")).substitute(texts)


def _settings(measurements: Mapping[str, Measurement]) -> Iterator[str]:
    """Yield a sentence for each commit and machine. The most common comes last, so it needs no list of names."""
    names_by_setting = defaultdict(list)
    for name, measurement in measurements.items():
        names_by_setting[measurement.setting].append(name)
    groups = sorted(names_by_setting.items(), key=lambda group: len(group[1]))
    for number, (setting, names) in enumerate(groups, 1):
        if number < len(groups):
            subject = f"The figures of {', '.join(names)}"
        else:
            subject = "All comparisons" if len(groups) == 1 else "All other comparisons"
        dates = " and ".join(sorted({measurements[name].date for name in names}))
        yield f"{subject} were measured on {dates} with bloompy at {setting}."


def _summary(measurements: Mapping[str, Measurement]) -> Iterator[str]:
    """Yield a table with the mean and the worst ratio of every topic. Nobody chooses its rows, so it cannot leave out a bad result."""
    yield _row("what", "peer", "cases", "bloompy on average", "at worst")
    yield "|---|---|---:|---|---|"
    for name, measurement in measurements.items():
        for ranked in _by_topic(measurement.comparisons):
            worst = ranked[-1]
            costs = [geometric_mean(comparison.cost for comparison in ranked), worst.cost]
            yield _row(f"[{worst.topic}](#{name})", worst.peer, str(len(ranked)), *map(_marked_verdict, costs))


def _section(name: str, measurement: Measurement) -> Iterator[str]:
    """Yield the command of a benchmark, the versions of its peers, and its table."""
    versions = f", with {', '.join(measurement.versions)}" if measurement.versions else ""
    yield f"Measured by `python -m benchmarks {name}`{versions}.\n"
    yield _row("what", "case", "unit", "bloompy", "peer", "bloompy is")
    yield "|---|---|---|---:|---:|---|"
    for ranked in _by_topic(measurement.comparisons):
        heading = f"{ranked[0].topic}, beside {ranked[0].peer}"
        shown = ranked
        if ranked[0].is_brief and len(ranked) > 2:
            heading += f": the best and the worst of {len(ranked)}"
            shown = [ranked[0], ranked[-1]]
        for comparison in shown:
            values = map(with_range, (comparison.ours, comparison.theirs))
            yield _row(heading, comparison.work, comparison.unit, *values, _marked_verdict(comparison.cost))
            heading = ""


def _by_topic(comparisons: Iterable[Comparison]) -> list[list[Comparison]]:
    """Group comparisons by their topic and peer, and sort each group from bloompy's best to its worst."""
    groups = defaultdict(list)
    for comparison in comparisons:
        groups[comparison.topic, comparison.peer].append(comparison)
    return [sorted(group, key=lambda comparison: comparison.cost) for group in groups.values()]


def _marked_verdict(cost: float) -> str:
    text = verdict(cost)
    return f"**{text}**" if text.endswith("worse") else text


def _row(*cells: str) -> str:
    return f"| {' | '.join(cells)} |"


if __name__ == "__main__":
    save({})

"""Saved figures: `results.md` has those of today, with their commit and machine."""

from __future__ import annotations

import os
import platform
import re
import subprocess
import sysconfig
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from benchmarks.asked import answers
from benchmarks.measure import Figure, number

RESULTS = Path(__file__).with_name("results.md")

HEADER = """# Results: how fast is it?

<!-- setting -->
Measured on {setting}.

A ratio compares contestants that did the same work in turns, in one run. Trust the ratios more than the seconds, which depend on the
machine. A Python that was built without optimisations, as pyenv builds it by default, slows bloompy down, but not etcd, HDFS or DuckDB.
So the build changes these comparisons, and not the product.

{answers}

All figures follow, also those that miss their goal. A *baseline* is an earlier bloompy, which the benchmark takes from git.
The `--help` of each command describes its method. To measure on your machine, run `pip install -e '.[bench,fast]'` in a clone, and then
`python -m benchmarks --compare`.
"""

_SECTION = re.compile(r"^## (\S+)\n.*?(?=^## |\Z)", re.MULTILINE | re.DOTALL)
_SETTING = re.compile(r"^<!-- setting -->\nMeasured on (.*)\.$", re.MULTILINE)


def setting() -> str:
    """Return the date, the machine, the versions and the commit of a measurement that begins now."""
    parts = [f"{_processor()}, {os.cpu_count()} cores, {_memory_gb()}", platform.system()]
    parts.append(f"Python {platform.python_version()} {'with' if is_optimised() else 'without'} `--enable-optimizations`")
    for package in ("uvloop", "numpy", "pyarrow", "duckdb"):
        try:
            parts.append(f"{package} {version(package)}")
        except PackageNotFoundError:
            parts.append(f"no {package}")
    return f"{datetime.now(UTC):%Y-%m-%d} with bloompy at {_commit()}: {', '.join(parts)}"


def is_optimised() -> bool:
    """Return whether this Python says that it was built with profile-guided optimisation. Debian's has it, but does not say so."""
    return "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or "")


def save(measured: Mapping[str, Sequence[Figure]], path: Path = RESULTS, measured_on: str = "") -> None:
    """Put figures, by benchmark, in the place of those that the file has of the same benchmarks.

    The file names its setting once, at the top. A section from another setting names its own. Text below a section's table stays.
    """
    measured_on = measured_on or setting()
    text = path.read_text(encoding="utf-8") if path.exists() else ""
    common_setting = match[1] if (match := _SETTING.search(text)) else measured_on
    remark = "" if measured_on == common_setting else f", measured on {measured_on}"
    sections = {match[1]: match[0].strip() for match in _SECTION.finditer(text)}
    sections |= {name: _section(name, figures, remark) + _below_table(sections.get(name, "")) for name, figures in measured.items()}
    everything = "\n\n".join(sections.values())
    header = HEADER.format(setting=common_setting, answers=answers(_figures(everything)))
    path.write_text(f"{header}\n{everything}\n", encoding="utf-8")


def _section(name: str, figures: Sequence[Figure], remark: str) -> str:
    lines = [f"## {name}\n", f"`python -m benchmarks.{name}`{remark}\n"]
    lines += ["| what | value | goal |", "|---|---:|---|"]
    lines += [f"| {figure.what.replace('|', '/')} | {number(figure.value)} {figure.unit} | {figure.verdict} |" for figure in figures]
    return "\n".join(lines)


def _below_table(section: str) -> str:
    """Return what somebody has written below the table of a section."""
    _, _, text = section.partition("|\n\n")
    return f"\n\n{text}" if text else ""


def newest(path: Path = RESULTS) -> dict[tuple[str, str], float]:
    """By what was measured and its unit, the saved value; empty where none is saved."""
    return _figures(path.read_text(encoding="utf-8") if path.exists() else "")


def _figures(text: str) -> dict[tuple[str, str], float]:
    found: dict[tuple[str, str], float] = {}
    for what, value, unit in re.findall(r"^\| (.+?) \| ([-\d.,e+]+) ?(.*?) \|", text, re.MULTILINE):
        found.setdefault((what, unit), float(value.replace(",", "")))
    return found


def compare(figures: Sequence[Figure], saved: Mapping[tuple[str, str], float]) -> None:
    """Print figures beside the saved ones."""
    width = max((len(figure.what) for figure in figures), default=0)
    for figure in figures:
        before = saved.get((figure.what.replace("|", "/"), figure.unit))
        if before is not None:
            change = f"  {figure.value / before:6.2f} of it" if before else ""
            print(f"{figure.what:<{width}}  {number(figure.value):>10} {figure.unit:<14}  was {number(before):>10}{change}")


def _processor() -> str:
    info = Path("/proc/cpuinfo")
    found = re.search(r"^model name\s*: (.+)$", info.read_text(), re.MULTILINE) if info.exists() else None
    return found[1] if found else platform.processor() or platform.machine()


def _memory_gb() -> str:
    return f"{os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') / 2**30:.0f} GB" if hasattr(os, "sysconf") else "memory unknown"


def _commit() -> str:
    """The commit, with a mark where any file but the results differs from it."""
    try:
        commit = subprocess.check_output(["git", "rev-parse", "--short=10", "HEAD"], cwd=RESULTS.parent, text=True).strip()
        changes = subprocess.check_output(["git", "status", "--porcelain", "--", ":/", f":!{RESULTS.name}"], cwd=RESULTS.parent)
        return f"{commit}-dirty" if changes else commit
    except (OSError, subprocess.CalledProcessError):
        return f"version {version('bloompy')}"

"""Describes where a measurement runs: the commit, the machine, and the versions of the peers."""

from __future__ import annotations

import os
import platform
import re
import sqlite3
import subprocess
import sys
import sysconfig
from importlib import metadata
from pathlib import Path

from benchmarks import hdfs
from benchmarks.measure import ROOT


def setting() -> str:
    """Return the commit, the machine, the Python, and the packages that make bloompy faster."""
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    machine = f"{_processor()}, {os.cpu_count()} cores, {memory_gb:.0f} GB, {platform.system()}"
    packages = ", ".join(map(with_version, ("uvloop", "numpy", "pyarrow")))
    return f"{_commit()}: {machine}, Python {platform.python_version()} ({_python_build()}), {packages}"


def with_version(program: str) -> str:
    """Return the name of a program or package, followed by its version."""
    try:
        match = re.search(r"\d+(\.\d+)+", _version_text(program))
    except OSError, metadata.PackageNotFoundError:
        return f"no {program}"
    return f"{program} {match[0] if match else 'of an unknown version'}"


def _version_text(program: str) -> str:
    """Return a text whose first dotted number is the version of a program."""
    commands = {
        "etcd": ["etcd", "--version"],
        "gcc": ["gcc", "-dumpfullversion"],
        "Java": ["java", "--version"],
        "Spin": ["spin", "-V"],
        "TLC": ["java", "-cp", os.environ.get("TLA2TOOLS", ""), "tlc2.TLC"],
    }
    if program in commands:
        return subprocess.run(commands[program], check=False, capture_output=True, text=True).stdout
    if program == "HDFS":
        return " ".join(jar.name for jar in hdfs.jars() if jar.name.startswith("hadoop-hdfs-"))
    return sqlite3.sqlite_version if program == "SQLite" else metadata.version(program)


def _python_build() -> str:
    if "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or ""):
        return "an optimised build"
    # Debian optimises its Python with its own rules, so the option is not among the arguments.
    if sys.base_prefix == "/usr" and Path("/etc/debian_version").exists():
        return "Debian's optimised build"
    return "built without `--enable-optimizations`"


def _processor() -> str:
    info = Path("/proc/cpuinfo")
    match = re.search(r"^model name\s*: (.+)$", info.read_text(), re.MULTILINE) if info.exists() else None
    return match[1] if match else platform.processor() or platform.machine()


def _commit() -> str:
    """Return the commit, with a mark if any file but the results differs from it."""
    sources = [".", ":!benchmarks/results.md", ":!benchmarks/results.json"]
    try:
        commit = subprocess.check_output(["git", "rev-parse", "--short=10", "HEAD"], cwd=ROOT, text=True).strip()
        changes = subprocess.check_output(["git", "status", "--porcelain", "--", *sources], cwd=ROOT)
    except OSError, subprocess.CalledProcessError:
        return f"version {metadata.version('bloompy')}"
    return f"{commit}-dirty" if changes else commit

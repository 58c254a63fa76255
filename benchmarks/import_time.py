"""Importing bloompy, with the language, and the clients of the systems, each in a new Python."""

from __future__ import annotations

import json
import statistics
import subprocess
import sys

from benchmarks.measure import Figure, WrongResult, command

OPTIONAL = ["IPython", "ipykernel", "nbclient", "hypothesis", "pytest", "duckdb", "psutil", "mypy", "numpy", "click", "bloompy_fs"]
CODE = "import time, sys, json; s = time.process_time(); {}; print(json.dumps([time.process_time() - s, sorted(sys.modules)]))"
LANGUAGE = "from bloompy import Bloom"
GOALS_S = {
    LANGUAGE: 0.2,
    "from bloompy_fs import Client": 0.25,
    "from bloompy_paxos import Client": 0.25,
    "import attrs, anyio, msgspec": None,
    "import sqlite3, asyncio": None,
}


def seconds(statement: str) -> float:
    """CPU seconds of the imports in a new interpreter."""
    out = subprocess.run([sys.executable, "-c", CODE.format(statement)], check=True, capture_output=True, text=True).stdout
    took, loaded = json.loads(out)
    if statement == LANGUAGE and (extra := [name for name in OPTIONAL if name in loaded]):
        raise WrongResult(f"importing bloompy imported {extra}")
    return float(took)


def figures(small: bool = False) -> list[Figure]:
    rounds = [{statement: seconds(statement) for statement in GOALS_S} for _ in range(1 if small else 11)]
    return [
        Figure(statement, statistics.median(times_s[statement] for times_s in rounds), "s of CPU", goal_s)
        for statement, goal_s in GOALS_S.items()
    ]


if __name__ == "__main__":
    command(__doc__, figures)

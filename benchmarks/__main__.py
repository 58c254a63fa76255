"""`python -m benchmarks`: every benchmark in turn, each in a process of its own, then all figures with their goals."""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks import results
from benchmarks.measure import Figure, add_small, show

NAMES = [
    "import_time", "tick_cost", "chain", "get_by_key", "many_rules", "projection", "grouping", "tracing", "join_order",  # one tick
    "incremental", "fqpath", "reachability", "operations", "questions",  # changes one a tick
    "closure", "tc", "sg", "apsp", "points_to", "triangles",  # bulk fixpoints
    "memory", "file_memory", "replayed_leader", "store", "row_codec", "looking", "page",
    "requests", "group_commit", "wordcount", "flows", "joins", "cliffs", "tpch", "everyday",
    "empty_tasks", "stored_jobs", "tls_jobs", "hanging_task",
    "explaining", "local_jobs", "replicated_log", "large_values", "recording", "least_log", "replicated_namenode",  # processes
    "groups",
    "deploys",
    "silent_links",
    "call_costs",
    "data_path",
    "own_classes",
    "instructions",
    "slow_links",
    "servers",
    "files", "hdfs_file", "hdfs_names", "hdfs_fixture", "appended_lines", "formats", "tls", "backups",
    "linearizability", "exploration", "model_checkers", "provenance", "lineage", "schedules", "campaign_speed", "campaign_cores",
    "simulated_stack", "asyncio_workers", "playground",
    "policies", "large_cluster",  # in simulated time
    "networks", "inference",  # of many nodes
]  # fmt: skip


def run(name: str, small: bool) -> list[Figure] | None:
    """The figures of one benchmark, which prints them as well; None where it fails."""
    print(f"\n== {name}", flush=True)
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "figures.json")
        options = ["--small"] if small else []
        done = subprocess.run([sys.executable, "-m", f"benchmarks.{name}", *options, "--json", str(file)], check=False)
        if done.returncode != 0 or not file.exists():
            print(f"{name} failed", file=sys.stderr, flush=True)
            return None
        return [Figure(**each) for each in json.loads(file.read_text(encoding="utf-8"))]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"only these: {', '.join(NAMES)}")
    add_small(parser)
    parser.add_argument("--save", action="store_true", help=f"put the figures, with machine and date, into {results.RESULTS.name}")
    parser.add_argument("--compare", action="store_true", help="show the figures beside the saved ones")
    given = parser.parse_args()
    if unknown := [name for name in given.names if name not in NAMES]:
        parser.error(f"there is no benchmark {unknown[0]!r}; there are {', '.join(NAMES)}")
    if given.save and given.small:
        parser.error("figures of small inputs are not worth saving")
    saved = results.newest()
    if not results.is_optimised():
        print("This Python may be built without optimisations, which slows bloompy but not its peers. Use conda-forge's.", file=sys.stderr)
    names = given.names or NAMES
    setting = results.setting()
    measured: dict[str, list[Figure]] = {}
    for name in names:
        figures = run(name, given.small)
        if figures is None:
            continue
        # A whole run takes more than an hour, so each benchmark is saved at once. The first one replaces all earlier figures.
        if given.save:
            if not given.names and not measured:
                results.RESULTS.unlink(missing_ok=True)
            results.save({name: figures}, measured_on=setting)
        measured[name] = figures
    everything = [figure for figures in measured.values() for figure in figures]
    print("\n== all figures with goals")
    show([figure for figure in everything if figure.goal is not None])
    if given.compare:
        print("\n== beside the saved")
        results.compare(everything, saved)
    return 0 if set(measured) == set(names) else 1


if __name__ == "__main__":
    sys.exit(main())

"""Chooses the calls to fail, runs the workloads, and prints the breaches. This process must have loaded the injector."""

from __future__ import annotations

import argparse
import gc
import os
import random
import shutil
import textwrap
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import chdir
from importlib import import_module
from pathlib import Path

from tests.disk_faults.clients import SECRET
from tests.disk_faults.contract import Run, Workload
from tests.disk_faults.injection import FAULTS, Call, Fault
from tests.disk_faults.workloads import WORKLOADS

_SHARED_MODULES = (
    "bloompy.inspection.monitoring.http_endpoints",
    "bloompy_fs.blocking",
    "bloompy_fs.commands",
    "bloompy_fs.servers.datanode",
    "bloompy_fs.servers.namenode",
    "bloompy_fs.webhdfs.http_server",
    "bloompy_mr.cluster",
    "bloompy_paxos.commands",
    "bloompy_paxos.node",
)
"""The sweep imports these modules once, so that the processes that it forks need not."""


def sweep(options: argparse.Namespace, root: Path) -> int:
    """Run what the command's options ask for, in the empty directory `root`. Return the exit status."""
    os.environ["BLOOMPY_SECRET"] = SECRET
    for module in _SHARED_MODULES:
        import_module(module)
    gc.freeze()
    names = options.workloads or list(WORKLOADS)
    if options.seeds:
        names = list(dict.fromkeys(map(workload_of, options.seeds)))
    totals = Counter[str]()
    for name in names:
        began = time.monotonic()
        counts = _sweep_workload(name, options, root)
        print(f"{name}: {counts['broken']} of {counts['runs']} runs break the contract ({time.monotonic() - began:.0f} s)", flush=True)
        totals += counts
    runs = totals.pop("runs")
    broken = totals.pop("broken", 0)
    print(f"{broken} of {runs} runs break the contract", *(f"{kind}: {count}" for kind, count in totals.most_common()), sep="; ")
    return int(broken > 0)


def workload_of(seed: int) -> str:
    return list(WORKLOADS)[seed % len(WORKLOADS)]


def _sweep_workload(name: str, options: argparse.Namespace, root: Path) -> Counter[str]:
    """Return the number of runs, of broken runs, and of each kind of breach."""
    workload = WORKLOADS[name]
    counts = Counter[str]()
    shutil.rmtree(root / "start", ignore_errors=True)
    (root / "start/disk/tmp").mkdir(parents=True)
    with chdir(root / "start"), workload.prepared():
        sound = _run(workload, root, FAULTS["eio"], 0)
        calls = [call for call in sound.journal.calls() if call.number]
        if options.calls:
            print(*(f"{call.number} {call.outline()}" for call in calls), sep="\n")
        _report(name, sound, "on a sound disk", counts, options)
        for fault, number in _chosen_faults(name, calls, options):
            trial = _run(workload, root, FAULTS[fault], number)
            failed_call = next((call.outline() for call in trial.journal.injected()), "no call failed")
            _report(name, trial, f"--faults {fault} --at {number} ({failed_call})", counts, options)
    return counts


def _run(workload: Workload, root: Path, fault: Fault, number: int) -> Run:
    shutil.rmtree(root / "run", ignore_errors=True)
    # Running servers of the preparation may be changing their own files, which the run doesn't need.
    shutil.copytree(root / "start", root / "run", ignore=lambda directory, names: _files_of_servers(workload, root, directory, names))
    with chdir(root / "run"):
        trial = Run(fault, number)
        workload.judge(trial)
    return trial


def _files_of_servers(workload: Workload, root: Path, directory: str, names: list[str]) -> list[str]:
    has_servers = bool(getattr(workload, "servers", ()))
    return [name for name in names if name != "disk"] if has_servers and Path(directory) == root / "start" else []


def _report(name: str, trial: Run, description: str, counts: Counter[str], options: argparse.Namespace) -> None:
    counts.update({breach.partition(":")[0] for breach in trial.breaches}, runs=1, broken=int(bool(trial.breaches)))
    if trial.breaches or options.at and trial.number:
        print(f"{name} {description}: {'; '.join(trial.breaches) or 'right'}")
        printed = trial.printed.replace(f"{trial.disk.parent}/", "…/")
        print(textwrap.indent(printed if options.at else printed[-700:], "    | ").rstrip(), flush=True)


def _chosen_faults(name: str, calls: Sequence[Call], options: argparse.Namespace) -> Iterator[tuple[str, int]]:
    """Yield the name of each fault to inject, with the number of the call at which it begins."""
    faults = [fault for fault in options.faults if fault != "kill" or WORKLOADS[name].can_be_killed]
    numbers = {fault: _distinct_calls(calls, FAULTS[fault]) for fault in faults}
    if options.seeds:
        for generator in (random.Random(seed) for seed in options.seeds if workload_of(seed) == name):
            fault = generator.choice([fault for fault in faults if numbers[fault]])
            yield fault, generator.choice(numbers[fault])
    elif options.at:
        yield from ((fault, options.at) for fault in faults)
    elif not options.calls:
        for fault in faults:
            sample = random.Random(f"{options.seed} {name} {fault}").sample(numbers[fault], min(options.most, len(numbers[fault])))
            yield from ((fault, number) for number in sorted(sample))


def _distinct_calls(calls: Sequence[Call], fault: Fault) -> list[int]:
    """Return the numbers of the calls at which a fault can begin. Of similar calls with similar neighbours, keep only the first."""
    outlines = ["", *(call.outline() for call in calls), ""]
    first_numbers: dict[tuple[str, ...], int] = {}
    for index, call in enumerate(calls):
        if fault.can_begin_at(call):
            first_numbers.setdefault(tuple(outlines[index : index + 3]), call.number)
    return list(first_numbers.values())

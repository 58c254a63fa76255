"""The exhaustive search on large models, beside Spin, TLC and an earlier bloompy.

Each contestant runs as a whole process, one after the other. All must count the same states. Times are CPU times.

parts:
  plain     two-phase commit with 7 managers, and Paxos with 3 ballots: the search alone, without numpy, against commit 681e0285
  spin      two-phase commit with 9 managers, and Paxos with 3 ballots: time and memory, with numpy, against Spin and its compiling
  features  models with "fifo" links, crashes, `leads_to`, time, symmetry and histories: time, with numpy, against Spin and its compiling
  tlc       the models of `plain`, without numpy, against TLC with one worker; set TLA2TOOLS to the path of a tla2tools.jar
  raft      all 5,804,321 states of the repaired Raft in `docs/bugs`, with numpy
  raft_bug  the mean time to Raft's bug over 10 seeds, if any server may time out or remove another

Spin runs in two builds: we compare time with the faster one, and memory with the smaller one.
A part is skipped if this machine lacks its contestant. The peers' models are in `benchmarks/checker_models`.
They are written by hand for each checker, and check only the invariant or the `leads_to`. bloompy runs the rules, also checks each
`sometimes`, and makes its second searches. Spin has no reduction by symmetry, so it always searches all states.
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from importlib.util import find_spec
from pathlib import Path

import attrs

from benchmarks.checker_processes import (
    ROOT,
    SPIN_BUILDS,
    Problem,
    Search,
    SpinSettings,
    Unavailable,
    compile_bloompy,
    extract_bloompy,
    require_spin,
    require_tlc,
    run_bloompy,
    run_spin,
    run_tlc,
)
from benchmarks.measure import Figure, WrongResult, add_small, finished, show

EARLIER_COMMIT = "681e0285"
ROUNDS = 3
SEEDS = 10
BUG_LIMIT_S = 120
"""A search for Raft's bug gives up after this time, and then the part has no figure."""

SMALL = [Problem("two-phase commit, 5 managers", "two_phase", 5, 8_832), Problem("Paxos, 2 ballots", "paxos", 2, 15_120)]
COMMIT_7 = Problem("two-phase commit, 7 managers", "two_phase", 7, 296_448)
COMMIT_9 = Problem("two-phase commit, 9 managers", "two_phase", 9, 10_340_352)
PAXOS_3 = Problem("Paxos, 3 ballots", "paxos", 3, 1_461_600)
REPAIRED_RAFT = Problem("the repaired Raft", "repaired_raft", states=5_804_321)
RAFT_BUG_OPEN = Problem("Raft's bug with open inputs", "broken_raft_open")
RAFT_BUG_CHOSEN = Problem("Raft's bug with chosen inputs", "broken_raft")

MUTEX = Problem("Lamport's mutex", "lamport_mutex")
MUTEX_WITH_CRASH = Problem("Lamport's mutex with a crash", "lamport_mutex_with_crash", spin=SpinSettings("lamport_mutex", ("CRASH",)))
RING = Problem("token ring with leads_to", "token_ring", spin=SpinSettings(depth=400_000, has_claim=True))
DETECTOR = Problem("timed failure detector", "failure_detector", spin=SpinSettings(depth=50_000))
CACHES = Problem("cache coherence", "cache_coherence", spin=SpinSettings(depth=100_000))
EQUAL_CACHES = Problem("cache coherence with interchangeable caches", "interchangeable_caches")
REGISTER = Problem("linearizable register", "replicated_register")
GO_BACK_N = Problem("timed Go-Back-N", "go_back_n")
BROADCAST = Problem("reliable broadcast", "reliable_broadcast")
REDUCED_BROADCAST = Problem("reliable broadcast with reduce=True", "reliable_broadcast", reduce=True)


def sized(problem: Problem, size: int, states: int, reduced: Problem | None = None) -> Problem:
    """Return a problem at one size."""
    return attrs.evolve(problem, title=f"{problem.title}, size {size}", size=size, states=states, reduced=reduced)


SMALL_FEATURES = [
    sized(MUTEX, 2, 1_354),
    sized(MUTEX_WITH_CRASH, 2, 39_737),
    sized(RING, 4, 96),
    sized(DETECTOR, 2, 154),
    sized(CACHES, 3, 1_956, reduced=sized(EQUAL_CACHES, 3, 378)),
    sized(REGISTER, 3, 440),
    sized(GO_BACK_N, 1, 317),
    sized(BROADCAST, 3, 231, reduced=sized(REDUCED_BROADCAST, 3, 231)),
]
FEATURES = [
    sized(MUTEX, 6, 869_742),
    sized(MUTEX_WITH_CRASH, 3, 596_263),
    sized(RING, 15, 737_280),
    sized(DETECTOR, 4, 4_586_218),
    sized(CACHES, 6, 2_539_350, reduced=sized(EQUAL_CACHES, 6, 9_184)),
    sized(REGISTER, 7, 1_176_453),
    sized(GO_BACK_N, 6, 275_643),
    sized(BROADCAST, 6, 1_075_359, reduced=sized(REDUCED_BROADCAST, 6, 1_075_359)),
]

Checker = Callable[[Problem], Search]


def contest(problem: Problem, checkers: Mapping[str, Checker], rounds: int) -> list[Search]:
    """Let the checkers take turns in each round. Return the median costs of each, in the order of `checkers`.

    Raises:
        WrongResult: if a checker counts other states than the problem has, or does not prove its properties.
    """
    searches: dict[str, list[Search]] = {name: [] for name in checkers}
    for _ in range(rounds):
        for name, checker in checkers.items():
            search = checker(problem)
            if search.failed:
                raise WrongResult(f"{problem.title}: {name} found a counterexample")
            if search.states != problem.states:
                raise WrongResult(f"{problem.title}: {name} counted {search.states:,} states, not {problem.states:,}")
            if not search.proved:
                raise WrongResult(f"{problem.title}: {name} did not prove all properties")
            searches[name].append(search)
    return [median_costs(repeats) for repeats in searches.values()]


def median_costs(repeats: Sequence[Search]) -> Search:
    """Return the common result of several searches, with the median of each cost."""
    return attrs.evolve(
        repeats[0],
        search_s=statistics.median(search.search_s for search in repeats),
        total_s=statistics.median(search.total_s for search in repeats),
        peak_bytes=round(statistics.median(search.peak_bytes for search in repeats)),
    )


def require_numpy() -> None:
    """Raise Unavailable unless numpy is installed."""
    if not find_spec("numpy"):
        raise Unavailable("This part measures the search with numpy. Install it with `pip install numpy`.")


def against_earlier_commit(small: bool, rounds: int) -> list[Figure]:
    """Measure the search alone in plain Python, today and at the earlier commit."""
    measured = []
    with tempfile.TemporaryDirectory() as directory:
        sources = Path(directory)
        extract_bloompy(EARLIER_COMMIT, sources)
        compile_bloompy(sources)
        checkers = {"bloompy": partial(run_bloompy, numpy=False), EARLIER_COMMIT: partial(run_bloompy, numpy=False, sources=sources)}
        for problem in SMALL if small else [COMMIT_7, PAXOS_3]:
            today, earlier = contest(problem, checkers, rounds)
            measured += [
                Figure(f"{problem.title}: search in plain Python / the baseline", today.search_s / earlier.search_s, "times", 0.15),
                Figure(f"{problem.title}: search in plain Python", today.search_s, "s of CPU"),
                Figure(f"{problem.title}: search of the baseline", earlier.search_s, "s of CPU"),
            ]
    return measured


def bloompy_and_spin() -> dict[str, Checker]:
    """Return bloompy with numpy, and then each build of Spin. Raise Unavailable unless all can run here."""
    require_spin()
    require_numpy()
    builds = {f"Spin's {build} build": partial(run_spin, build=build) for build in SPIN_BUILDS}
    return {"bloompy": partial(run_bloompy, numpy=True), **builds}


def against_spin(small: bool, rounds: int) -> list[Figure]:
    """Measure the time and the memory of bloompy with numpy, and of Spin. For each cost, Spin's best build counts."""
    checkers = bloompy_and_spin()
    measured = []
    for problem in SMALL if small else [COMMIT_9, PAXOS_3]:
        ours, *builds = contest(problem, checkers, rounds)
        fastest = min(builds, key=lambda search: search.total_s)
        smallest = min(builds, key=lambda search: search.peak_bytes)
        measured += [
            Figure(f"{problem.title}: time with numpy / Spin", ours.total_s / fastest.total_s, "times", 1),
            Figure(f"{problem.title}: memory with numpy / Spin", ours.peak_bytes / smallest.peak_bytes, "times", 1),
            Figure(f"{problem.title}: time with numpy", ours.total_s, "s of CPU"),
            Figure(f"{problem.title}: time with numpy, the search alone", ours.search_s, "s of CPU"),
            Figure(f"{problem.title}: time of Spin", fastest.total_s, "s of CPU"),
            Figure(f"{problem.title}: time of Spin, the search alone", fastest.search_s, "s of CPU"),
            Figure(f"{problem.title}: memory with numpy", ours.peak_bytes / 1e6, "MB"),
            Figure(f"{problem.title}: memory of Spin", smallest.peak_bytes / 1e6, "MB"),
        ]
    return measured


def features_against_spin(small: bool, rounds: int) -> list[Figure]:
    """Measure the time of bloompy with numpy, and of Spin's faster build, on models that use the further features of the search."""
    checkers = bloompy_and_spin()
    measured = []
    for problem in SMALL_FEATURES if small else FEATURES:
        ours, *builds = contest(problem, checkers, rounds)
        spin_s = min(search.total_s for search in builds)
        times_s = {problem.title: ours.total_s}
        if problem.reduced is not None:
            (reduced,) = contest(problem.reduced, {"bloompy": checkers["bloompy"]}, rounds)
            times_s[problem.reduced.title] = reduced.total_s
        for title, time_s in times_s.items():
            measured += [Figure(f"{title}: time / Spin", time_s / spin_s, "times", 1.5), Figure(f"{title}: time", time_s, "s of CPU")]
        measured.append(Figure(f"{problem.title}: time of Spin", spin_s, "s of CPU"))
    return measured


def against_tlc(small: bool, rounds: int) -> list[Figure]:
    """Measure the time of bloompy in plain Python, and of TLC. TLC's memory says little, because Java fills the heap that it gets."""
    checkers = {"bloompy": partial(run_bloompy, numpy=False), "TLC": partial(run_tlc, jar=require_tlc())}
    measured = []
    for problem in SMALL if small else [COMMIT_7, PAXOS_3]:
        ours, tlc = contest(problem, checkers, rounds)
        measured += [
            Figure(f"{problem.title}: time in plain Python / TLC", ours.total_s / tlc.total_s, "times", 0.5),
            Figure(f"{problem.title}: time in plain Python", ours.total_s, "s of CPU"),
            Figure(f"{problem.title}: time of TLC", tlc.total_s, "s of CPU"),
        ]
    return measured


def repaired_raft(small: bool, rounds: int) -> list[Figure]:
    """Measure the complete search of the repaired Raft. The small form stops after the first states."""
    require_numpy()
    if small:
        search = run_bloompy(REPAIRED_RAFT, numpy=True, max_states=500)
        if search.failed:
            raise WrongResult(f"{REPAIRED_RAFT.title}: bloompy found a counterexample")
    else:
        (search,) = contest(REPAIRED_RAFT, {"bloompy": partial(run_bloompy, numpy=True)}, rounds)
    return [
        Figure(f"{REPAIRED_RAFT.title}, {search.states:,} states: time", search.total_s, "s of CPU", 30),
        Figure(f"{REPAIRED_RAFT.title}, {search.states:,} states: memory", search.peak_bytes / 1e6, "MB"),
    ]


def raft_bug(small: bool, rounds: int) -> list[Figure]:
    """Measure the time to the counterexample. Each seed runs once, whatever `rounds` is. The small form has the inputs of `docs/bugs`."""
    require_numpy()
    problem = RAFT_BUG_CHOSEN if small else RAFT_BUG_OPEN
    times_s = []
    for seed in range(1 if small else SEEDS):
        search = run_bloompy(problem, numpy=True, seed=seed, limit_s=BUG_LIMIT_S)
        # A mean of only the lucky seeds would be too low.
        if not search.failed:
            raise WrongResult(f"{problem.title}: seed {seed} found no counterexample in {search.total_s:.0f} s of CPU")
        times_s.append(search.total_s)
    return [
        Figure(f"{problem.title}: mean time", statistics.mean(times_s), "s of CPU", 5),
        Figure(f"{problem.title}: shortest time", min(times_s), "s of CPU"),
        Figure(f"{problem.title}: longest time", max(times_s), "s of CPU"),
    ]


PARTS = {
    "plain": against_earlier_commit,
    "spin": against_spin,
    "features": features_against_spin,
    "tlc": against_tlc,
    "raft": repaired_raft,
    "raft_bug": raft_bug,
}


def measure_or_skip(part: str, small: bool, rounds: int) -> list[Figure]:
    """Return the figures of a part. If this machine lacks a contestant, say so and return none."""
    try:
        return PARTS[part](small, rounds)
    except Unavailable as reason:
        print(f"The part `{part}` is skipped. {reason}", file=sys.stderr)
        return []


def figures(small: bool = False, parts: Sequence[str] = tuple(PARTS), rounds: int = ROUNDS) -> list[Figure]:
    compile_bloompy(ROOT)
    return finished({part: partial(measure_or_skip, part, small, 1 if small else rounds) for part in parts})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help="run only these parts")
    add_small(parser)
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="take the median of this many runs (default: %(default)s)")
    parser.add_argument("--json", metavar="FILE", help="also write the figures there, for a program to read")
    given = parser.parse_args()
    if unknown := [part for part in given.parts if part not in PARTS]:
        parser.error(f"there is no part {unknown[0]!r}; choose from {', '.join(PARTS)}")
    if given.rounds < 1:
        parser.error(f"--rounds must be at least 1, not {given.rounds}")
    measured = figures(given.small, given.parts or tuple(PARTS), given.rounds)
    show(measured)
    if given.json:
        Path(given.json).write_text(json.dumps([attrs.asdict(figure) for figure in measured]), encoding="utf-8")


if __name__ == "__main__":
    main()

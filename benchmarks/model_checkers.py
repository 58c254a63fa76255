"""The exhaustive search on large models, beside Spin and TLC. Set TLA2TOOLS to the path of a tla2tools.jar.

Each contestant runs once, as a whole process. All must count the same states. Times are CPU times.

Spin runs in two builds: we compare time with the faster one, and memory with the smaller one.
The peers' models are in `benchmarks/checker_models`.
They are written for each checker, and check only the invariant or the `leads_to`. bloompy runs the rules, also checks each
`sometimes`, and makes its second searches. Spin has no reduction by symmetry, so it always searches all states.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

import attrs

from benchmarks.checker_processes import (
    SPIN_BUILDS,
    Problem,
    Search,
    SpinSettings,
    compile_bloompy,
    require_spin,
    require_tlc,
    run_bloompy,
    run_spin,
    run_tlc,
)
from benchmarks.figures import Comparison
from benchmarks.measure import WrongResult, command, require_packages

SMALL = [Problem("two-phase commit, 5 managers", "two_phase", 5, 8_832), Problem("Paxos, 2 ballots", "paxos", 2, 15_120)]
COMMIT_7 = Problem("two-phase commit, 7 managers", "two_phase", 7, 296_448)
COMMIT_8 = Problem("two-phase commit, 8 managers", "two_phase", 8, 1_745_408)
PAXOS_3 = Problem("Paxos, 3 ballots", "paxos", 3, 1_461_600)

MUTEX = Problem("Lamport's mutex", "lamport_mutex")
MUTEX_WITH_CRASH = Problem("Lamport's mutex with a crash", "lamport_mutex_with_crash", spin=SpinSettings("lamport_mutex", ("CRASH",)))
RING = Problem("token ring with leads_to", "token_ring", spin=SpinSettings(depth=400_000, has_claim=True))
DETECTOR = Problem("timed failure detector", "failure_detector", spin=SpinSettings(depth=50_000))
CACHES = Problem("cache coherence", "cache_coherence", spin=SpinSettings(depth=100_000))
EQUAL_CACHES = Problem("cache coherence with interchangeable caches", "interchangeable_caches")
REGISTER = Problem("linearizable register", "replicated_register")
GO_BACK_N = Problem("timed Go-Back-N", "go_back_n")
BROADCAST = Problem("reliable broadcast", "reliable_broadcast")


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
    sized(BROADCAST, 3, 231),
]
FEATURES = [
    sized(MUTEX, 6, 869_742),
    sized(MUTEX_WITH_CRASH, 3, 596_263),
    sized(RING, 15, 737_280),
    sized(DETECTOR, 4, 4_586_218),
    sized(CACHES, 6, 2_539_350, reduced=sized(EQUAL_CACHES, 6, 9_184)),
    sized(REGISTER, 7, 1_176_453),
    sized(GO_BACK_N, 6, 275_643),
    sized(BROADCAST, 6, 1_075_359),
]

type Checker = Callable[[Problem], Search]


def checked_search(problem: Problem, name: str, checker: Checker) -> Search:
    """Run a checker. Raise WrongResult if it counts other states than the problem has, or does not prove its properties."""
    search = checker(problem)
    if search.failed:
        raise WrongResult(f"{problem.title}: {name} found a counterexample")
    if search.states != problem.states:
        raise WrongResult(f"{problem.title}: {name} counted {search.states:,} states, not {problem.states:,}")
    if not search.proved:
        raise WrongResult(f"{problem.title}: {name} did not prove all properties")
    return search


def against_spin(problem: Problem) -> list[Comparison]:
    """Compare bloompy with numpy and Spin. For each cost, Spin's best build counts."""
    with_numpy = partial(run_bloompy, numpy=True)
    ours = checked_search(problem, "bloompy", with_numpy)
    builds = [checked_search(problem, f"Spin's {build} build", partial(run_spin, build=build)) for build in SPIN_BUILDS]
    total_s = [min(build.total_s for build in builds)]
    search_s = [min(build.search_s for build in builds)]
    megabytes = [min(build.peak_bytes for build in builds) / 1e6]
    comparisons = [
        Comparison("checking a model", problem.title, "Spin with its compiler", "s of CPU", [ours.total_s], total_s),
        Comparison("the search alone", problem.title, "Spin", "s of CPU", [ours.search_s], search_s, is_brief=True),
        Comparison("memory of the search", problem.title, "Spin", "MB", [ours.peak_bytes / 1e6], megabytes, is_brief=True),
    ]
    if reduced := problem.reduced:
        reduced_s = [checked_search(reduced, "bloompy", with_numpy).total_s]
        comparisons.append(Comparison("checking with a reduction", reduced.title, "Spin without one", "s of CPU", reduced_s, total_s))
    return comparisons


def against_tlc(problem: Problem, jar: Path) -> Comparison:
    """Compare the time of bloompy without numpy, and of TLC. TLC's memory says little, because Java fills the heap that it gets."""
    ours = checked_search(problem, "bloompy", partial(run_bloompy, numpy=False))
    theirs = checked_search(problem, "TLC", partial(run_tlc, jar=jar))
    return Comparison("checking without numpy", problem.title, "TLC with one worker", "s of CPU", [ours.total_s], [theirs.total_s])


def figures(small: bool = False) -> list[Comparison]:
    require_spin()
    jar = require_tlc()
    require_packages("numpy")
    compile_bloompy()
    for_spin = [*SMALL, *SMALL_FEATURES] if small else [COMMIT_8, PAXOS_3, *FEATURES]
    for_tlc = SMALL if small else [COMMIT_7, PAXOS_3]
    comparisons = [comparison for problem in for_spin for comparison in against_spin(problem)]
    return comparisons + [against_tlc(problem, jar) for problem in for_tlc]


if __name__ == "__main__":
    command(__doc__, figures)

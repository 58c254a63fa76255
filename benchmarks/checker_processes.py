"""Runs bloompy, Spin or TLC on a model, each in processes of its own, and reads the number of states and the costs."""

from __future__ import annotations

import compileall
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from attrs import evolve, frozen

from benchmarks.measure import ROOT, Unavailable, WrongResult

PEER_MODELS = ROOT / "benchmarks" / "checker_models"

SPIN_BUILDS = {"usual": ["-O2"], "uncompressed": ["-O1", "-DNOCOMP"]}
"""Options for compiling Spin's verifier. The usual build needs less memory. The other compiles sooner, and copies states as they are."""


@frozen
class SpinSettings:
    """What Spin needs to know about a model, beside its size.

    Attributes:
        file: the name of the Promela file without its ending, if that is not the name of the model.
        defines: the macros that select a variant of that file.
        depth: a limit above the depth of the search. Spin clears a stack of that size, so a much higher limit costs time.
        has_claim: whether the file has a formula of temporal logic, for which Spin must search for cycles.
    """

    file: str | None = None
    defines: tuple[str, ...] = ()
    depth: int = 10_000
    has_claim: bool = False


@frozen
class Problem:
    """A model that the contestants search.

    Attributes:
        title: the model's name in the figures.
        model: the model's name in `explore_once.py`, and the name of its files in `checker_models`.
        size: the argument of the model, such as the number of resource managers or ballots.
        states: how many states a complete search must count, if that is known.
        spin: how Spin searches the model.
        reduced: the same problem with a reduction that only bloompy has, or None.
    """

    title: str
    model: str
    size: int | None = None
    states: int | None = None
    spin: SpinSettings = SpinSettings()
    reduced: Problem | None = None

    @property
    def promela_file(self) -> str:
        """The name of Spin's model in `checker_models`."""
        return f"{self.spin.file or self.model}.pml"


@frozen
class Search:
    """The result and the costs of one search.

    Attributes:
        states: the number of different states.
        proved: whether the search was complete, and all properties held.
        failed: whether the search found a counterexample.
        search_s: the CPU seconds of the search alone. For TLC, they include starting Java.
        total_s: the CPU seconds of all processes, with starting, importing and compiling.
        peak_bytes: the most resident memory of the process that searched. On Linux it is at least that of this process, about 30 MB.
    """

    states: int
    proved: bool
    failed: bool
    search_s: float
    total_s: float
    peak_bytes: int


class Finished(NamedTuple):
    """What a process printed, and what it and its children cost."""

    output: str
    cpu_s: float
    peak_bytes: int


def run_process(command: Sequence[str], directory: Path) -> Finished:
    """Run a command to its end.

    Linux never reports a lower peak for a child than the memory of its parent. So this module must not import bloompy or numpy.

    Raises:
        WrongResult: if the command fails.
    """
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(command, cwd=directory, stdout=output, stderr=errors) as child:
            # Unlike `Popen.wait`, `wait4` returns the costs of this one child.
            _, status, usage = os.wait4(child.pid, 0)
            child.returncode = os.waitstatus_to_exitcode(status)
        output.seek(0)
        errors.seek(0)
        if child.returncode != 0:
            raise WrongResult(f"`{' '.join(command)}` ended with status {child.returncode}:\n{output.read()}{errors.read()}")
        unit_bytes = 1 if sys.platform == "darwin" else 1024
        return Finished(output.read(), usage.ru_utime + usage.ru_stime, usage.ru_maxrss * unit_bytes)


def compile_bloompy() -> None:
    """Write the bytecode of `bloompy`, as pip does when it installs a package. Otherwise the first search would pay for that."""
    compileall.compile_dir(ROOT / "bloompy", quiet=1)


def run_bloompy(problem: Problem, *, numpy: bool) -> Search:
    """Search with `Model.explore`. The search may import numpy only if `numpy` is true."""
    request = {"model": problem.model, "size": problem.size, "numpy": numpy}
    process = run_process([sys.executable, "-m", "benchmarks.explore_once", json.dumps(request)], ROOT)
    report = json.loads(process.output.splitlines()[-1])
    return Search(
        states=report["states"],
        proved=report["proved"],
        failed=report["failed"],
        search_s=report["search_s"],
        total_s=process.cpu_s,
        peak_bytes=process.peak_bytes,
    )


def require_spin() -> None:
    """Raise Unavailable unless Spin can run here."""
    if not shutil.which("spin"):
        raise Unavailable("Spin is not on the PATH. Install it with `apt-get install spin` or `brew install spin`.")
    if not shutil.which("gcc"):
        raise Unavailable("Spin needs a C compiler, and `gcc` is not on the PATH. Install gcc.")


def run_spin(problem: Problem, build: str = "usual", models: Path = PEER_MODELS) -> Search:
    """Let Spin generate its verifier from a Promela file in `models`, compile it as one of `SPIN_BUILDS`, and run it.

    A search for cycles counts pairs of a state and a state of the claim. So a further search counts the states, and its costs are left out.
    """
    if not problem.spin.has_claim:
        return _run_verifier(problem, models, [*SPIN_BUILDS[build], "-DSAFETY"], [])
    # Spin cannot search for cycles with -DNOCOMP. The builds then differ only in how much the compiler optimizes.
    cycle_search = _run_verifier(problem, models, [option for option in SPIN_BUILDS[build] if option != "-DNOCOMP"], ["-a"])
    count = _run_verifier(problem, models, [*SPIN_BUILDS["uncompressed"], "-DSAFETY", "-DNOCLAIM"], [])
    return evolve(cycle_search, states=count.states, proved=cycle_search.proved and count.proved)


def _run_verifier(problem: Problem, models: Path, compiler_options: Sequence[str], verifier_options: Sequence[str]) -> Search:
    """Generate, compile and run one verifier of Spin."""
    assert problem.states is not None
    defines = [f"-D{macro}" for macro in (f"N={problem.size}", *problem.spin.defines)]
    # -o2 keeps variables that no step reads. Spin would otherwise leave them out, and could count fewer states.
    generate = ["spin", *defines, "-o2", "-a", problem.promela_file]
    # These options remove work that the models do not need: fairness, checks of array bounds, and partial-order reduction.
    # The reduction has nothing to skip in a model with one process.
    compile_verifier = ["gcc", *compiler_options, "-w", "-DNOFAIR", "-DNOBOUNDCHECK", "-DNOREDUCE", "-o", "pan", "pan.c"]
    # -w gives the hash table the lowest power of two of slots that is above the number of states. Fewer cost time, and more cost memory.
    verify = ["./pan", *verifier_options, "-n", f"-w{problem.states.bit_length()}", f"-m{problem.spin.depth}"]
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        shutil.copy(models / problem.promela_file, directory)
        generator = run_process(generate, directory)
        compiler = run_process(compile_verifier, directory)
        verifier = run_process(verify, directory)
    failed = _last_count(r"errors: (\d+)", verifier.output, "Spin") > 0
    # The verifier ends with status 0 even if it has run out of memory or depth.
    stopped_early = "Search not completed" in verifier.output or "max search depth too small" in verifier.output
    return Search(
        states=_last_count(r"(\d+) states, stored", verifier.output, "Spin"),
        proved=not failed and not stopped_early,
        failed=failed,
        search_s=verifier.cpu_s,
        total_s=generator.cpu_s + compiler.cpu_s + verifier.cpu_s,
        peak_bytes=verifier.peak_bytes,
    )


def require_tlc() -> Path:
    """Return the jar of TLC, which the environment variable TLA2TOOLS names. Raise Unavailable unless TLC can run here."""
    if not os.environ.get("TLA2TOOLS"):
        raise Unavailable("TLC runs only if you set TLA2TOOLS to the path of a tla2tools.jar.")
    jar = Path(os.environ["TLA2TOOLS"]).resolve()
    if not jar.is_file():
        raise Unavailable(f"TLA2TOOLS names {jar}, which is not a file. Set it to the path of a tla2tools.jar.")
    if not shutil.which("java"):
        raise Unavailable("TLC needs Java, and `java` is not on the PATH. Install Java 11 or later.")
    return jar


def run_tlc(problem: Problem, jar: Path, models: Path = PEER_MODELS) -> Search:
    """Run TLC with one worker on a TLA+ file in `models`.

    Raises:
        WrongResult: if TLC finds a counterexample, because it then ends with an error status.
    """
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        shutil.copy(models / f"{problem.model}.tla", directory)
        configuration = f"CONSTANT N = {problem.size}\nINIT Init\nNEXT Next\nINVARIANT Invariant\n"
        (directory / f"{problem.model}.cfg").write_text(configuration, encoding="utf-8")
        # TLC asks for the parallel garbage collector. It also unpacks its standard modules into Java's temporary directory.
        java = ["java", "-XX:+UseParallelGC", f"-Djava.io.tmpdir={directory}", "-cp", str(jar)]
        # -deadlock allows states without a step.
        process = run_process([*java, "tlc2.TLC", "-workers", "1", "-deadlock", problem.model], directory)
    return Search(
        states=_last_count(r"([\d,]+) distinct states found", process.output, "TLC"),
        proved="No error has been found" in process.output,
        failed=False,
        search_s=process.cpu_s,
        total_s=process.cpu_s,
        peak_bytes=process.peak_bytes,
    )


def _last_count(pattern: str, output: str, checker: str) -> int:
    """Return the number in the last match of a pattern. Earlier matches are reports of progress."""
    counts = re.findall(pattern, output)
    if not counts:
        raise WrongResult(f"{checker} printed nothing that matches `{pattern}`:\n{output}")
    return int(counts[-1].replace(",", ""))

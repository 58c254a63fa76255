"""Measures how far the failures of clusters shrink: `python -m tests.stack.cluster_bugs [FOLDER | FILE | FILE:FUNCTION …]`.

A bug is a function of a simulation whose name begins with `test`. It passes without faults. Its faults are the usual ones, unless the function
has an attribute `faults`, or its module has `FAULTS`. Without arguments, the command measures the bugs in this folder.
Shrinking was tuned on these. A language model wrote those in `unseen/` without knowing how it works.
"""

from __future__ import annotations

import argparse
import tempfile
from contextlib import chdir
from pathlib import Path

from bloompy.testing.fault_search.campaign import suppress_node_logs
from bloompy.testing.fault_search.running import replay
from bloompy.testing.fault_search.shrinking import FEW_FAULTS, RUNS, fault_count, shrink
from tests.pooled_simulations import POOL
from tests.stack.shrunk_failures import bugs_in, first_failure


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=[str(Path(__file__).parent)])
    parser.add_argument("--runs", type=int, default=RUNS, help="let shrinking make at most this many runs")
    parser.add_argument("--failures", type=int, default=1, help="how many failures of each bug to shrink, each from a campaign of its own")
    parser.add_argument("--tokens", type=lambda text: Path(text).resolve(), help="a folder that keeps the failures for the next measurement")
    arguments = parser.parse_args()
    bugs = [bug for place in arguments.bugs for bug in bugs_in(place)]
    counts = []
    with tempfile.TemporaryDirectory() as folder, chdir(folder), suppress_node_logs():
        for bug in bugs:
            for number in range(arguments.failures):
                failure = first_failure(bug, 1000 * number, arguments.tokens)
                if failure is None or not fault_count(failure):
                    print(f"{bug.name}: {'no run fails' if failure is None else 'fails without faults'}", flush=True)
                    continue
                shrunk = shrink(bug.test, failure, runs=arguments.runs)
                assert replay(bug.test, shrunk.outcome.word, options={"pool": POOL}).kind == failure.kind, bug.name
                counts.append(fault_count(shrunk.outcome))
                kinds = ", ".join(sorted({decision.kind for decision in shrunk.outcome.schedule.decisions}))
                print(f"{bug.name}: {fault_count(failure)} faults to {counts[-1]} ({kinds}) in {shrunk.runs} runs, {shrunk.seconds:.0f} s", flush=True)
    print(f"{sum(count <= FEW_FAULTS for count in counts)} of {len(counts)} failures shrink to {FEW_FAULTS} faults or fewer")


if __name__ == "__main__":
    main()

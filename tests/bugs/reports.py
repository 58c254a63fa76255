"""Writes the reports of realistic bugs, and counts their lines: `python -m tests.bugs.reports FOLDER NAME…`.

For each bug, FOLDER gets NAME.txt with the report of its shrunk WITNESS as pytest shows it, and NAME.html with the page of that run.
A bug without a WITNESS is searched for.
"""

from __future__ import annotations

import statistics
import sys
from pathlib import Path

from bloompy.search.campaign import campaign
from bloompy.search.failure_report import REPORT
from bloompy.search.running import replay
from bloompy.search.shrinking import shrink
from bloompy.testing.decorators import _reported_error
from bloompy.testing.runner_session import Session
from bloompy.ui import save
from tests.bugs.measuring import NAMES, load, scenario_of


def write_report(folder, name):
    """Write the report and the page of a bug, and return the report's number of lines."""
    bug = load(name)
    test = scenario_of(bug)
    if hasattr(bug, "WITNESS"):
        shrunk = shrink(test, replay(test, bug.WITNESS, faults=bug.FAULTS))
    else:
        shrunk = campaign(test, runs=1000, faults=bug.FAULTS, processes=1).failure

    def write_page(test, outcome, report, shrunk):
        return str(save(shrunk, folder / f"{name}.html", test=test, forks=0, title=name, again=report.again))

    session = Session(under_pytest=True, save=False, show=write_page)
    error = _reported_error(test, shrunk.outcome, session, "test_bug.py::test_bug", "a run failed", shrunk)
    report = str(getattr(error, REPORT))
    (folder / f"{name}.txt").write_text(f"{report}\n", encoding="utf-8")
    return len(report.splitlines())


def main(folder, *names):
    Path(folder).mkdir(parents=True, exist_ok=True)
    lengths = []
    for name in names or NAMES:
        lengths.append(write_report(Path(folder), name))
        print(f"{name}: {lengths[-1]} lines", flush=True)
    print(f"median {statistics.median(lengths):g} lines, worst {max(lengths)}")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])

"""Writes the reports of realistic bugs, counts their lines, and judges them: `python -m tests.bugs.reports FOLDER NAME…`.

For each bug, FOLDER gets NAME.txt with the report of its shrunk WITNESS as pytest shows it, and NAME.html with the page of that run.
A bug without a WITNESS is searched for. The command fails if `tests/inspection/failures/judge` objects to a line.
"""

from __future__ import annotations

import statistics
import sys
from pathlib import Path

from bloompy.inspection.ui import save
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import REPORT, plan_of, replay
from bloompy.testing.fault_search.shrinking import shrink
from bloompy.testing.runner_session import Session
from bloompy.testing.simulation_runs import reported_error
from tests.bugs.measuring import NAMES, load, scenario_of
from tests.inspection.failures.judge.verdict import objections, recorded_run, whole_text


def judged_report(name, folder=None):
    """Return the report of a bug, and the objections to its lines. With a folder, write the report and the page."""
    bug = load(name)
    test = scenario_of(bug)
    if hasattr(bug, "WITNESS"):
        shrunk = shrink(test, replay(test, bug.WITNESS, faults=bug.FAULTS))
    else:
        shrunk = campaign(test, runs=1000, faults=bug.FAULTS, processes=1).failure

    def write_page(test, outcome, report, shrunk):
        if folder is None:
            return ""
        return str(save(shrunk, folder / f"{name}.html", test=test, forks=0, title=name, again=report.again))

    session = Session(under_pytest=True, save=False, show=write_page)
    error = reported_error(test, shrunk.outcome, session, "test_bug.py::test_bug", "a run failed", shrunk)
    report = getattr(error, REPORT)
    if folder is not None:
        (folder / f"{name}.txt").write_text(f"{report}\n", encoding="utf-8")
    _, record = recorded_run(test, plan_of(report.word, faults=bug.FAULTS))
    return str(report), objections(whole_text(report), record)


def main(folder, *names):
    Path(folder).mkdir(parents=True, exist_ok=True)
    lengths = []
    false_count = 0
    for name in names or NAMES:
        report, false_lines = judged_report(name, Path(folder))
        lengths.append(len(report.splitlines()))
        false_count += len(false_lines)
        print(f"{name}: {lengths[-1]} lines", *false_lines, sep="\n", flush=True)
    print(f"median {statistics.median(lengths):g} lines, worst {max(lengths)}; {false_count} of {sum(lengths)} are false or unknown")
    sys.exit(false_count > 0)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    main(*sys.argv[1:])

"""Makes the final checks of the simulations that a test has created itself, once that test has passed.

These simulations count as the runs of one search, because a test often loops over seeds. So it is enough that a check has applied to
something, or that a `sometimes` has been true, in one of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from bloompy.errors import NeverReached
from bloompy.sim.vacuity.audit import VacuityAudit
from bloompy.sim.vacuity.evidence import gathering


def finish_own_simulations(audits: Sequence[VacuityAudit]) -> None:
    """Fail the test if one of its simulations still holds an error, or if it has passed without making all its checks.

    Raises:
        NeverReached: the condition of a `sometimes` was never true.
        NothingChecked: a check never ran.
        Exception: the error of a task or callback that has not reached the test.
    """
    __tracebackhide__ = True
    # If a run has failed, the test has caught an expected error, which ended that run early.
    passed = [audit for audit in audits if not audit.has_failed]
    for audit in passed:
        audit.raise_unseen_errors()
    reached: Counter[str] = Counter()
    for audit in audits:
        reached.update(audit.reached)
    if never := [name for name, times in reached.items() if not times]:
        raise NeverReached(never, len(audits))
    with gathering() as ledger:
        for audit in passed:
            audit.note_own_checks(ledger)
    ledger.raise_if_vacuous(runs=len(audits))

"""Lineage-driven fault injection (Alvaro, Rosen and Hellerstein, SIGMOD 2015): break what a good result depends on.

- `search.py` has the loop. Begin here.
- `derivations.py` turns the derivations of a row into a formula of `fault_formulas.py`, and `hypotheses.py` chooses the next faults.
- `detours.py` looks for failures that need the program to react to earlier faults.
- `fault_enumeration.py` tries every set of faults within the bounds, which proves that none breaks the test.
- `coverage.py` and `verdict.py` say what a search without a counterexample has shown.
"""

from bloompy.testing.fault_search.lineage.coverage import ALLOWABLE
from bloompy.testing.fault_search.lineage.search import LineageResult, Test, Trial, expect, lineage_driven, schedule_of

__all__ = ["ALLOWABLE", "LineageResult", "Test", "Trial", "expect", "lineage_driven", "schedule_of"]

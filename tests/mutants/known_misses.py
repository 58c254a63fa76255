"""The mutants that the default search is known to miss. Any other miss fails the campaign in `test_mutants.py`."""

from __future__ import annotations

KNOWN_MISSES: dict[str, str] = {}
"""For the title of each such mutant, why the search misses it. `python -m tests.mutants` ends with the titles to add or to remove."""

MAX_MISSED_SHARE = 0.05
"""The known misses must stay below this share of all mutants."""

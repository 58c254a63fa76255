"""Make a failing run smaller, so that it is easier to understand.

This module only exports. The code is in `bloompy/search/shrinking.py`.
"""

from bloompy.search.shrinking import ORDER, RUNS, TIME_LIMIT_S, Shrunk, Weight, fault_count, shrink, weight
from bloompy.sim.schedule import is_change

__all__ = ["ORDER", "RUNS", "Shrunk", "TIME_LIMIT_S", "Weight", "fault_count", "is_change", "shrink", "weight"]

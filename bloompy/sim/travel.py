"""Time travel: see the tables of a node at any tick, or repeat a run with a different ending.

This module only exports. The code is in `bloompy/search/time_travel.py`.
"""

from bloompy.search.time_travel import Before, Moment, at, before, changed, fork

__all__ = ["Before", "Moment", "at", "before", "changed", "fork"]

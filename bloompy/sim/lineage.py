"""Lineage-driven search: find the messages and nodes that a good result depends on, and inject the faults that remove them.

This module only exports. The code is in `bloompy/search/lineage/search.py`.
"""

from bloompy.search.lineage.coverage import ALLOWABLE
from bloompy.search.lineage.search import LineageResult, Test, Trial, expect, lineage_driven, schedule_of

__all__ = ["ALLOWABLE", "LineageResult", "Test", "Trial", "expect", "lineage_driven", "schedule_of"]

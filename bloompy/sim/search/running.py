"""Run a test once, repeat a run, or check that two runs are equal.

This module only exports. The code is in `bloompy/search/running.py`.
"""

from bloompy.search.running import DECORATED, NoTrace, Outcome, Plan, Test, check_deterministic, plan_of, replay, run_once, traced

__all__ = ["DECORATED", "NoTrace", "Outcome", "Plan", "Test", "check_deterministic", "plan_of", "replay", "run_once", "traced"]

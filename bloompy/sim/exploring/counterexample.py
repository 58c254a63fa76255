"""Counterexamples: the steps that lead to a failure, and their description in words.

This module only exports. The code is in `bloompy/checker/reports/counterexample.py`.
"""

from bloompy.checker.reports.counterexample import Counterexample, StepTaken, build_counterexample, describe_action

__all__ = ["Counterexample", "StepTaken", "build_counterexample", "describe_action"]

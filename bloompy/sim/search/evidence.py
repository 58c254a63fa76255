"""Detect checks that pass only because they had nothing to check.

This module only exports. The code is in `bloompy/sim/vacuity/evidence.py`.
"""

from bloompy.sim.vacuity.evidence import Ledger, Tally, gathering, is_example_of_hypothesis, is_gathering, note_check, note_doubt

__all__ = ["Ledger", "Tally", "gathering", "is_example_of_hypothesis", "is_gathering", "note_check", "note_doubt"]

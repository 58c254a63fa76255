"""Defines `Recorder`, which records a history while clients work.

This module only exports. The code is in `bloompy/histories/recorder.py`.
"""

from bloompy.histories.recorder import Recorder, Recording

__all__ = ["Recorder", "Recording"]

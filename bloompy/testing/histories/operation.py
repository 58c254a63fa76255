"""Defines operations and events: what a client asked for, when, and how it ended.

This module only exports. The code is in `bloompy/histories/operation.py`.
"""

from bloompy.histories.operation import Event, Key, Kind, Operation, Process, Status, end_of, freeze, literal, seconds, with_answer

__all__ = ["Event", "Key", "Kind", "Operation", "Process", "Status", "end_of", "freeze", "literal", "seconds", "with_answer"]

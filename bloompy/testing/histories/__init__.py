"""Checks the replies that clients received: whether they are linearizable or serializable, and whether data was lost.

This module only exports. The code is in `bloompy/histories/`.
"""

from bloompy.base.lazy_imports import lazy_submodules
from bloompy.histories import (
    INCONSISTENT,
    LEVELS,
    Event,
    History,
    HistoryError,
    HistoryViolation,
    Isolation,
    Linearizability,
    Model,
    Operation,
    Recorder,
    Result,
    SequentialConsistency,
    Timeline,
    Violation,
    check_bank,
    check_broadcast,
    check_counter,
    check_final_set,
    check_long_fork,
    check_queue,
    check_set,
    check_unique_ids,
    isolated,
    linearizable,
    sequentially_consistent,
)
from bloompy.testing.histories import models

__all__ = [
    "INCONSISTENT",
    "LEVELS",
    "Event",
    "History",
    "HistoryError",
    "HistoryViolation",
    "Isolation",
    "Linearizability",
    "Model",
    "Operation",
    "Recorder",
    "Result",
    "SequentialConsistency",
    "Timeline",
    "Violation",
    "check_bank",
    "check_broadcast",
    "check_counter",
    "check_final_set",
    "check_long_fork",
    "check_queue",
    "check_set",
    "check_unique_ids",
    "isolated",
    "linearizable",
    "models",
    "sequentially_consistent",
]

__getattr__, __dir__ = lazy_submodules(__name__)

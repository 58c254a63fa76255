"""Defines models: sequential specifications of what a correct system does.

This module only exports. The code is in `bloompy/histories/models.py`.
"""

from bloompy.histories.models import (
    DONE,
    INCONSISTENT,
    Inconsistent,
    Model,
    append_list,
    cas_register,
    counter,
    elements,
    independent,
    key_value,
    lock,
    performed,
    queue,
    register,
)

__all__ = [
    "DONE",
    "INCONSISTENT",
    "Inconsistent",
    "Model",
    "append_list",
    "cas_register",
    "counter",
    "elements",
    "independent",
    "key_value",
    "lock",
    "performed",
    "queue",
    "register",
]

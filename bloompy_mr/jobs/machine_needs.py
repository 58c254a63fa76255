"""Finds the environment variables that a job's functions read, since they don't get those from the caller.

The client lists these needs, and a worker that lacks one fails. Only the names of variables travel, never their values.
"""

from __future__ import annotations

import os
import time
from typing import TYPE_CHECKING, Any

import msgspec

from bloompy_mr.jobs.caller_state import lack

if TYPE_CHECKING:
    from bloompy.base.user_code.walk import Walk


class MachineNeeds(msgspec.Struct, frozen=True):
    """The field `needs` of `jobfile.JobSettings`.

    Attributes:
        variables: the environment variables that the functions name, and that the caller has.
        zone_offsets_s: only in the jobs of 0.7.0 and earlier that use local time without sending their zone: the caller's offsets.
    """

    variables: tuple[str, ...] = ()
    zone_offsets_s: tuple[int, int] | None = None

    def check(self) -> None:
        """Raise JobError if this process doesn't meet a need."""
        for name in self.variables:
            if name not in os.environ:
                raise lack(f"environment variable {name:.100}", "pass its value as an argument or param, or give it to all TaskTrackers")
        if self.zone_offsets_s not in (None, (time.timezone, time.altzone)):
            raise lack("time zone", "name your zone in the environment variable TZ, and submit again")


def need_settings(walk: Walk) -> dict[str, Any]:
    """Return the field `needs` for the code in a walk. If it needs nothing, return no field."""
    used = [reached for reached in walk.run().reached if not reached.is_internal]
    constants = [key for _, names in walk.code if names.mentions("environ") or names.mentions("getenv") for key in names.constants]
    for reached in used:  # Rules are not in `walk.code`.
        if reached.use is not None and {"environ", "getenv"}.intersection(reached.use.path):
            constants += reached.use.arguments or ()
    variables = tuple(sorted({key for key in constants if isinstance(key, str)}.intersection(os.environ)))
    return {"needs": MachineNeeds(variables)} if variables else {}

"""Finds what a job's functions read from their machine and do not get from the caller: environment variables, and the machine's zone.

The client lists these needs, and each worker compares them with what it has. Only the names of variables travel, never their values.
"""

from __future__ import annotations

import os
import time
from datetime import tzinfo
from typing import TYPE_CHECKING, Any

import msgspec

if TYPE_CHECKING:
    from bloompy.base.user_code.walk import Walk

_ALWAYS_LOCAL = frozenset({
    "time.localtime", "time.mktime", "time.ctime", "datetime.date.fromtimestamp", "datetime.date.today", "datetime.datetime.today",
})  # fmt: skip
_LOCAL_BY_DEFAULT = frozenset({"datetime.datetime.fromtimestamp"})
"""These functions may get a zone. The walk does not see their arguments, so they count only if the code has no zone at all."""


class MachineNeeds(msgspec.Struct, frozen=True):
    """The field `needs` of `jobfile.JobSettings`.

    Attributes:
        variables: the environment variables that the functions name, and that the caller has.
        zone_offsets_s: the caller's offsets of winter and summer time, or None if the functions name no function of local time.
    """

    variables: tuple[str, ...] = ()
    zone_offsets_s: tuple[int, int] | None = None

    def lacking(self) -> list[str]:
        """Describe each need that this process does not meet."""
        lacking = [f"environment variable {name:.100}" for name in self.variables if name not in os.environ]
        return lacking if self.zone_offsets_s in (None, (time.timezone, time.altzone)) else [*lacking, "time zone"]


def need_settings(walk: Walk, sends_zone: bool) -> dict[str, Any]:
    """Return the field `needs` for the code in a walk. If it needs nothing, return no field."""
    from bloompy.base.user_code.impure_functions import full_name

    used = [reached for reached in walk.run().reached if not reached.is_internal]
    constants = [key for _, names in walk.code if names.mentions("environ") or names.mentions("getenv") for key in names.constants]
    for reached in used:  # Rules are not in `walk.code`.
        if reached.use is not None and {"environ", "getenv"}.intersection(reached.use.path):
            constants += reached.use.arguments or ()
    variables = tuple(sorted({key for key in constants if isinstance(key, str)}.intersection(os.environ)))
    classes = (reached.value if issubclass(type(reached.value), type) else type(reached.value) for reached in used)
    local_functions = _ALWAYS_LOCAL if any(issubclass(cls, tzinfo) for cls in classes) else _ALWAYS_LOCAL | _LOCAL_BY_DEFAULT
    # Once a simulation has replaced `date.today`, only the name in the library identifies it.
    functions = (name for reached in used for name in (full_name(reached.value), reached.library_name))
    needs_zone = not sends_zone and not local_functions.isdisjoint(functions)
    needs = MachineNeeds(variables, (time.timezone, time.altzone) if needs_zone else None)
    return {"needs": needs} if variables or needs_zone else {}

"""Validates the params of a replica. With values out of range, a group would stall or lose data."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

from bloompy.errors import ParameterError

_MINIMUMS: dict[str, float] = {
    "window": 1,
    "keep": 0,
    "keep_bytes": 0,
    "batch_commands": 1,
    "piece_bytes": 1,
    "command_bytes": 1,
    "lease_s": 0,
    "session_retention_s": 1,
    "drift": 0,
}
_POSITIVE = ("pulse_s", "election_s", "sweep_s", "keep_s")
_DEFAULTS = {"pulse_s": 0.04, "election_s": 0.12}


def check_parameters(parameters: Mapping[str, Any], defaults: Mapping[str, float] = _DEFAULTS) -> None:
    """Check the params that will be passed to the program of a replica.

    Args:
        parameters: the values by name. Values that are not numbers are ignored.
        defaults: the program's default `pulse_s` and `election_s`.

    Raises:
        ParameterError: for a value with which a group could not work.
    """
    numbers = {name: value for name, value in parameters.items() if isinstance(value, int | float)}
    for name, value in numbers.items():
        minimum = _MINIMUMS.get(name)
        if (minimum is not None and not value >= minimum) or (name in _POSITIVE and not value > 0) or not math.isfinite(value):
            bound = f"at least {minimum:g}" if minimum is not None else "more than 0"
            raise ParameterError(f"{name}={value}", hint=f"{name} must be a finite number, {bound}")
    times = {**defaults, **{name: value for name, value in numbers.items() if name in defaults}}
    if not times["election_s"] > 2 * times["pulse_s"]:
        message = f"election_s={times['election_s']} is too short for a heartbeat every pulse_s={times['pulse_s']}"
        raise ParameterError(message, hint="make election_s at least three times pulse_s")
    if numbers.get("drift", 0) >= 1:
        raise ParameterError(f"drift={numbers['drift']}", hint="it is the error of a clock per second, such as 0.01")

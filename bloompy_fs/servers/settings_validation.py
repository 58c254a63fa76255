"""Checks the settings that a user gives to a NameNode or a DataNode."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

from bloompy.commands.serving.connection_limit import pop_max_connections
from bloompy.commands.serving.program_option import own_defaults
from bloompy.errors import ParameterError, UsageError
from bloompy_fs.common.operations import TEXT_LIMIT
from bloompy_fs.common.paths import path_fault
from bloompy_fs.common.session_names import is_user_name

STRUCTURE = (
    *("listen", "address", "me", "store", "secret", "members", "partition", "partitions", "join_partition"),
    *("program", "retire", "deploy"),
)
"""The names that `--set` rejects, because they describe the cluster's structure and come from other options."""
LOG_DEFAULTS = {"pulse_s": 0.05, "election_s": 0.25}
"""The default heartbeat interval and election timeout of a NameNode's log. The valid range of one depends on the other."""

_TIMES_S = ("retention_s", "sweep_s", "session_retention_s", "session_sweep_s", "repair_s", "order_timeout_s", "retry_s", "tend_s")
# The smallest and largest valid value of each numeric parameter.
_BOUNDS: dict[str, tuple[float, float]] = {
    **dict.fromkeys((*_TIMES_S, "transaction_timeout_s", "reading_s"), (1e-6, sys.float_info.max)),
    **dict.fromkeys(("claim_s", "propagation_s", "safe_timeout_s", "settle_s", "reserve_bytes", "access_s"), (0, sys.float_info.max)),
    **dict.fromkeys(("soft_limit_s", "hard_limit_s", "unfinished_s", "pipeline_patience_s"), (0, sys.float_info.max)),
    **dict.fromkeys(("streams_per_source", "most_replicas", "moves_per_round"), (1, sys.maxsize)),
    "safe_share": (0, 1),
    "leap": (0, 2**40),
}


def rack_of(text: str) -> str:
    """Return `text` if it is a valid rack name, which is a path such as "/hall/rack3". Otherwise raise UsageError."""
    if text == "/" or path_fault(text) or len(text) > TEXT_LIMIT:
        raise UsageError(f"{text!r} is not a rack", hint='write racks as paths, such as "/rack3" or "/hall/rack3"')
    return text


def check_settings(settings: Mapping[str, Any]) -> None:
    """Check a user's settings before they become the parameters of a NameNode.

    Raises:
        UsageError: if a setting has one of the names in `STRUCTURE`.
        ParameterError: if a number is out of range, or `founder` is not a user name.
    """
    if structural := [name for name in STRUCTURE if name in settings]:
        hint = "addresses, members and classes have options of their own, such as --listen, --members and --program"
        raise UsageError(f"{structural[0]} is not a parameter for --set", hint=hint)
    founder = settings.get("founder", "superuser")
    if not isinstance(founder, str) or not founder or not is_user_name(founder):
        raise ParameterError(f"founder={founder!r:.200}", hint='founder must be a user name: printable text without ":" and ","')
    for name, (minimum, maximum) in _BOUNDS.items():
        value = settings.get(name, minimum)
        if isinstance(value, int | float) and not minimum <= value <= maximum:
            bound = f"from {minimum:g} to {maximum:g}" if maximum <= 1 else f"of at least {minimum:g}, not infinite"
            raise ParameterError(f"{name}={value}", hint=f"{name} must be a number {bound}")


def check_datanode_settings(program: type[Any] | None, settings: Mapping[str, Any]) -> None:
    """Raise ParameterError unless each setting is a valid limit of a DataNode, or a param that the user's `program` adds."""
    from bloompy_fs.dataport.scanner import check_scanner_settings  # A NameNode does not load the data port.

    settings = dict(settings)
    pop_max_connections(program, settings)
    own_params = own_defaults(program)
    try:
        check_scanner_settings(**{name: value for name, value in settings.items() if name not in own_params})
    except ParameterError as error:
        if program is None or not own_params:
            raise
        raise ParameterError(error.message, hint=f"{error.hint}; {program.__name__} adds {', '.join(own_params)}") from None

"""The health check of a replica whose log is not `MultiPaxos`. It knows only what `LogAdapter` sees."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bloompy.runtime.observing.health import Health, cannot_reach, listed

_SILENT_S = 3.0
"""A member counts as unreachable after this long without a report."""
_MOST_LAG = 1_000
"""A replica that lacks more entries than this is catching up."""


def adapted_health(program: Any, trouble: Callable[[str], str]) -> Health:
    """Return whether a replica can serve. `trouble` returns why an address cannot be reached, or ""."""
    log = program.log
    heard = {peer.node: peer for peer in log.peer if program.now - peer.heard < _SILENT_S}
    silent = {node: trouble(node) or "it does not answer" for node in log.members if node not in (program.me, *heard)}
    remarks = [cannot_reach(silent)] if silent else []
    lag = max((peer.applied for peer in heard.values()), default=0) - log.applied[()].slot
    if errors := [failure.error for failure in log._failure if failure.must_wait]:
        problem = f"it cannot apply the next log entry: {errors[0]}"
    elif strangers := sorted(node for node, peer in heard.items() if set(peer.members) != set(log.members)):
        problem = f"it has other members than {listed(strangers)}; all need the same"
    elif not (log.leading or any(leader.address in heard for leader in log.leader)):
        problem = "no leader"
    elif any(program.now - proposal.since > _SILENT_S for proposal in log.undecided):
        problem = f"its log has left a command undecided for more than {_SILENT_S:g} s"
    elif 2 * len(silent) >= len(log.members):
        problem = f"it hears no majority of the {len(log.members)} members"
    elif lag > _MOST_LAG:
        problem = f"it is catching up: it is {lag:,} log entries behind"
    else:
        return Health(True, "; ".join(remarks))
    return Health(False, "; ".join([problem, *remarks]))

"""Tells groups on `MultiPaxos` from groups on another `Log`, and refuses what the latter cannot do.

A replica on another log names that log as a feature, in its greeting and among the adopted features of its store. So clients and
commands notice it without the user's class. `MultiPaxos` and all its subclasses have the name "", and no such feature.
"""

from __future__ import annotations

from collections.abc import Iterable

from bloompy.errors import UsageError

LOG = "log:"
"""The feature that stands for a log has this prefix, followed by the name of its class."""
BACK_UP = "make or restore a backup"
CHANGE_MEMBERS = "add or remove members"
SAME_LOG_HINT = "start it with the log that it had; another log needs a new group, with new stores"
SAME_MEMBERS_HINT = "give the members of the first start, in the same order; only a group on MultiPaxos can change them"


def log_in(features: Iterable[str]) -> str:
    """Return the name of the log among these features."""
    return next((feature.removeprefix(LOG) for feature in features if feature.startswith(LOG)), "")


def require_multipaxos(log: str, action: str) -> None:
    """Raise UsageError unless the log with this name is `MultiPaxos`. `action` is a phrase such as `BACK_UP`."""
    if log:
        raise UsageError(f"a group on the log {log:.80} cannot {action}; only a group on MultiPaxos can")


def other_log_text(source: str, stored: str, given: str) -> str:
    """Say that the store `source` belongs to the log with the name `stored`."""
    return f"{source} belongs to the log {stored or 'MultiPaxos'}, but the program has the log {given or 'MultiPaxos'}"


def other_members_text(source: str, stored: Iterable[str], given: Iterable[str]) -> str:
    """Say that the store `source` belongs to a group with the members `stored`."""
    return f"{source} belongs to a group with the members {', '.join(stored) or 'none'}, not {', '.join(given) or 'none'}"

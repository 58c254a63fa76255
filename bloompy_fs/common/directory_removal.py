"""An `rm` that removes only a directory. Without it, `rmdir` could delete a file that another client has just renamed to its path.

It is the same operation as any other `rm`, so a user's subclass that refuses or watches removals sees it, and with the same arguments.
The condition therefore travels in the place of `by`, which only the shares of a transaction need, and which is hidden from subclasses.

Shares don't carry the condition, because the coordinator begins a transaction only for a directory, and locks its path in the same tick.
"""

from typing import Any

ONLY_DIRECTORY = "only-directory"
"""The last argument of such an `rm`. It can't be taken for the session of a user, because it has no colon."""


def removes_only_directory(op: str, args: tuple[Any, ...]) -> bool:
    """Return whether a request or a log entry is an `rm` with the condition."""
    return op == "rm" and args[1:] == (ONLY_DIRECTORY,)


def without_condition(op: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the arguments of a log entry in the form that it has until the group adopts `RMDIR`."""
    return (args[0], "") if removes_only_directory(op, args) else args


def keeping_condition(asked_op: str, asked_args: tuple[Any, ...], op: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the arguments of a rewritten request, with the condition of the original request if both are an `rm`."""
    return (args[0], ONLY_DIRECTORY) if op == "rm" and args and removes_only_directory(asked_op, asked_args) else args

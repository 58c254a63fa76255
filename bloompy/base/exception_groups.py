"""Takes a single error out of the groups in which task groups have wrapped it."""

from __future__ import annotations


def sole_error(error: BaseException) -> BaseException:
    """Return the only error in some nested groups. A group of several errors, and any other error, stays as it is."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error

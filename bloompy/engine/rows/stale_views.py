"""Says which errors the engine may answer with a second attempt, and which are its own bugs."""

from __future__ import annotations

import traceback

from bloompy.errors import MissingRow

_BOOKKEEPING_PACKAGES = ("bloompy.engine.rows.", "bloompy.engine.views.", "bloompy.engine.incremental.")
"""These packages evaluate no expression of a rule, and look up none of the user's names."""


class StaleViews(Exception):
    """A view cannot be updated from its old rows. The evaluator rolls the tick back, and repeats it with all views recomputed.

    To learn what a deleted row had contributed, the engine runs the rule on that row again. This gives another result if a function is
    impure, or if a value has changed in a way that the `NameWatch` cannot detect. The engine then tries to remove something that it has
    never stored.

    Raise this error only at the place that finds such a mismatch. Relations must still be able to roll back, because the second attempt
    reports its difference from their old rows. Other state, such as the groups of an aggregate, may stay half changed: no tick commits
    until one has recomputed it.
    """


def is_engine_bug(error: Exception) -> bool:
    """Return whether an error was raised by the engine's own code, and no rule or value of the user explains it.

    A rule can raise anything. So code that tries another way after a rule has failed must catch every `Exception`.
    It must raise these errors again or warn of them. Otherwise the other way would hide the bug.
    """
    if isinstance(error, MissingRow):
        return False
    *_, (innermost_frame, _) = traceback.walk_tb(error.__traceback__)
    module = str(innermost_frame.f_globals.get("__name__"))
    if isinstance(error, AssertionError):
        return module.startswith("bloompy.engine.")
    # A TypeError or ValueError proves nothing. Hashing or comparing the user's values can raise these without a frame of its own.
    return isinstance(error, LookupError | AttributeError | NameError | StopIteration) and module.startswith(_BOOKKEEPING_PACKAGES)

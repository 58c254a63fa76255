"""Recognises well-known impure functions, which rules must not call, and suggests a replacement for each.

A function is impure if it has side effects, like `print`, or can return a different value each time, like `time.time`.
"""

from __future__ import annotations

from typing import Any

_CLOCK_HINT = "write self.now, the time of the tick in seconds"
_RANDOM_HINT = "write self.rand, a random number in [0, 1) for each tick; for more numbers, hash it with a key"
_UNIQUE_NAME_HINT = "make names from self.me, self.step and a key"
_HASH_HINT = "its result differs between processes: use zlib.crc32(…) or hashlib"

_CLOCK_FUNCTIONS = (
    "time",
    "time_ns",
    "monotonic",
    "monotonic_ns",
    "perf_counter",
    "perf_counter_ns",
    "process_time",
    "localtime",
    "gmtime",
)

# The hint for each impure function, by its qualified name.
_HINTS = {
    **{f"time.{name}": _CLOCK_HINT for name in _CLOCK_FUNCTIONS},
    **dict.fromkeys(("datetime.now", "datetime.utcnow", "datetime.today", "date.today"), _CLOCK_HINT),
    **dict.fromkeys(("uuid.uuid1", "uuid.uuid4"), _UNIQUE_NAME_HINT),
    **dict.fromkeys(("posix.urandom", "nt.urandom"), _RANDOM_HINT),
    "builtins.id": _UNIQUE_NAME_HINT,
    "builtins.hash": _HASH_HINT,
    "builtins.print": "declare out = stdio(), and write self.out <~ query",
    "builtins.input": "declare a stdio(): each typed line is one of its rows",
    "builtins.open": "read the file outside the rules, and .insert(…) its content",
    "builtins.eval": "write the expression into the rule",
    "builtins.exec": "write the expression into the rule",
}


def hint_against(function: Any) -> str | None:
    """Return a hint that says what to write instead of an impure function. Return None if the function is not known to be impure."""
    module = getattr(function, "__module__", None)
    name = getattr(function, "__qualname__", "")
    if module in ("random", "secrets") and not isinstance(function, type):
        return _RANDOM_HINT
    # `random.random` is a C method of a hidden `Random` instance, and has no module of its own.
    if module is None and type(getattr(function, "__self__", None)).__module__ == "random":
        return _RANDOM_HINT
    return _HINTS.get(f"{module}.{name}" if module else name)

"""Fail a test that calls a checker and throws its result away.

Some checkers return their verdict and raise nothing. A test that forgets the `assert` before such a call passes whatever the verdict is.
"""

from __future__ import annotations

import dis
import inspect
import sys
from collections.abc import Callable
from functools import wraps
from types import FrameType

from bloompy.errors import DoubtfulTest

_CACHE, _POP_TOP, _RETURN_VALUE = (dis.opmap[name] for name in ("CACHE", "POP_TOP", "RETURN_VALUE"))
_RESUMABLE = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
"""The flags of generators and coroutines. Their return value does not go straight to the frame that resumed them."""


def must_use[**P, R](checker: Callable[P, R]) -> Callable[P, R]:
    """Decorate a checker that returns its verdict. The checker then raises DoubtfulTest if its caller drops the result."""

    @wraps(checker)
    def checking(*arguments: P.args, **keywords: P.kwargs) -> R:
        result = checker(*arguments, **keywords)
        raise_if_discarded(checker.__name__)
        return result

    return checking


def raise_if_discarded(checker: str, *, remedy: str = "write `assert` before the call") -> None:
    """Raise DoubtfulTest if a checker's result is about to be discarded. The checker calls this function before it returns.

    This inspects the bytecode that runs after the checker returns. It detects a call that stands alone as a statement.
    The detection also works through wrappers that just return the result. It misses a result that is assigned to a variable and never read.
    The interactive prompt and notebooks print the result, so nothing is raised there.

    Args:
        checker: the name of the checker, for the message.
        remedy: what to write instead.
    """
    # Begin at the caller of the checker, and skip the frames that only pass the result on.
    frame: FrameType | None = sys._getframe(1).f_back
    while frame is not None and _next_instruction(frame) == _RETURN_VALUE and not frame.f_code.co_flags & _RESUMABLE:
        frame = frame.f_back
    if frame is not None and _next_instruction(frame) == _POP_TOP:
        message = f"nobody looks at the result of {checker}, so the test passes whatever it finds"
        raise DoubtfulTest(message, hint=f"{remedy}; if you intend to drop the result, assign it to `_`")


def _next_instruction(frame: FrameType) -> int | None:
    """Return the opcode that a frame will run when its current call returns."""
    # Each instruction has two bytes, and the opcode is the first. CACHE entries hold only data.
    following = frame.f_code.co_code[frame.f_lasti + 2 :: 2]
    return next((opcode for opcode in following if opcode != _CACHE), None)

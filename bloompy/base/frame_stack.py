"""Gives a thread one large block for its frames, so that calls need no system calls.

CPython keeps frames in blocks of 16 KiB. It maps a new block for a frame that does not fit, and unmaps it when that call returns.
The frame of a large program's tick nearly fills a block. So a loop over rows may cross the border with each call, which makes it
several times slower.
"""

from __future__ import annotations

from collections.abc import Callable

_RESERVED_SLOTS = 2**14
"""CPython rounds the size of a block up to a power of two. So a frame with this many slots leaves about as many for further frames."""


def with_large_frame_stack[T](function: Callable[[], T]) -> T:
    """Call a function, with 128 KiB of room for its frames and those that it calls. Unused room takes no physical memory."""
    return function()


with_large_frame_stack.__code__ = with_large_frame_stack.__code__.replace(co_stacksize=_RESERVED_SLOTS)

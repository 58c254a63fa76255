"""Gives code in other threads the context variables of its caller. They hold the `decimal` context, among others.

A new thread starts without them. So the user's functions would round in another way there than in the thread that called bloompy.
"""

from __future__ import annotations

import sys
from contextvars import Context, copy_context


def callers_context() -> Context:
    """Return a copy of the current context variables. Only one thread at a time can run in it."""
    if decimal := sys.modules.get("decimal"):
        # This creates the decimal context if there is none. The copy then shares it, and follows a later `getcontext().prec = 6`.
        decimal.getcontext()
    context = copy_context()
    if sniffio := sys.modules.get("sniffio"):
        # anyio reads here which kind of event loop runs. The caller's loop may be trio's, but ours never is.
        context.run(sniffio.current_async_library_cvar.set, None)
    return context

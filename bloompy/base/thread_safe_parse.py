"""An `ast.parse` that neither fails because of other threads nor makes their parses fail.

CPython 3.11.0 to 3.11.7 has one recursion counter for all syntax trees under construction. During a parse, the garbage collector may run
Python code, which lets another thread run. If that thread also parses, it overwrites the counter. The first `ast.parse` then raises a
SystemError ("AST constructor recursion depth mismatch", gh-106905) or a false RecursionError.
Compiling a text or a tree to code with `compile` does not use that counter.

A lock cannot protect the user's parses, because they do not take it. But only a garbage collection can pause a parse.
So a background thread parses only at a moment when no collection is in progress.
"""

from __future__ import annotations

import ast
import gc
import sys
import threading
import time
from itertools import compress, starmap
from typing import Any, Literal, overload

SHARES_COUNTER = sys.version_info < (3, 11, 8)
"""Whether the parses of this Python can disturb each other."""
PAUSE_S = 0.001
"""The time between two checks whether a garbage collection has ended."""
PATIENCE_S = 2.0
"""How long a parse waits for one garbage collection. The limit prevents a deadlock with a finalizer that waits for the parsing thread."""

_retry_lock = threading.RLock()
# The number of finished collections at the time when a parse last ran out of patience.
_overdue_collection = -1


@overload
def syntax_tree(text: str | bytes, file: str = "<unknown>", mode: Literal["exec"] = "exec") -> ast.Module: ...
@overload
def syntax_tree(text: str | bytes, file: str = "<unknown>", *, mode: Literal["eval"]) -> ast.Expression: ...
def syntax_tree(text: str | bytes, file: str = "<unknown>", mode: Literal["exec", "eval"] = "exec") -> ast.mod:
    """Parse Python source like `ast.parse`. Any thread may call this function.

    Args:
        text: the source.
        file: the file name to show in errors.
        mode: "exec" for statements, "eval" for one expression.

    Raises:
        SyntaxError, ValueError: the text is not valid Python.
    """
    parse = _parse_between_collections if may_disturb_parses() else ast.parse
    try:
        return parse(text, file, mode)
    except SystemError, RecursionError:
        # Another thread may have caused the error. Retry with the collector off, so that no thread can interrupt the parse.
        with _retry_lock:
            gc_was_enabled = gc.isenabled()
            gc.disable()
            try:
                return parse(text, file, mode)
            finally:
                if gc_was_enabled:
                    gc.enable()


def literal_value(text: str) -> Any:
    """Evaluate a text like `ast.literal_eval`, with the same errors. Any thread may call this function."""
    node = syntax_tree(text.lstrip(" \t"), mode="eval")
    return ast.literal_eval(node)  # Given a tree, it does not parse.


def may_disturb_parses() -> bool:
    """Return whether this is a background thread, in a Python where its `ast.parse` could make the user's `ast.parse` fail."""
    return SHARES_COUNTER and threading.current_thread() is not threading.main_thread()


def _parse_between_collections(text: str | bytes, file: str, mode: str) -> ast.mod:
    """Wait until no garbage collection is in progress, and parse at that moment."""
    global _overdue_collection
    awaited_collection = -1
    deadline = 0.0
    while (tree := _parse_unless_collecting(text, file, mode)) is None:
        collection = sum(generation["collections"] for generation in gc.get_stats())
        if collection != awaited_collection:
            awaited_collection = collection
            deadline = time.monotonic() + PATIENCE_S
        if collection == _overdue_collection or time.monotonic() > deadline:
            _overdue_collection = collection
            tree = ast.parse(text, file, mode)
            break
        time.sleep(PAUSE_S)  # Another thread is collecting, and it needs the GIL to finish.
    assert isinstance(tree, ast.mod)
    return tree


def _parse_unless_collecting(text: str | bytes, file: str, mode: str) -> Any:
    """Return the syntax tree of a text, or None if a garbage collection may be in progress."""
    # While a collection is in progress, `gc.collect` returns 0 at once. Otherwise it finds this cycle, and returns a positive number.
    # It looks only at the youngest objects, which takes microseconds.
    cycle: list[object] = []
    cycle.append(cycle)
    del cycle
    is_safe = map(gc.collect, [0])
    # Threads switch only between bytecodes. These iterators run the check and the parse without a bytecode between them.
    trees = starmap(compile, compress([(text, file, mode, ast.PyCF_ONLY_AST, True)], is_safe))
    return next(trees, None)

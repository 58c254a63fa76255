"""Counts instructions and calls of Python: exact on a busy machine, where times are not."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable
from types import FrameType
from typing import Any

from attrs import define


@define(order=True)
class Count:
    """What some functions took.

    Attributes:
        bytecodes: instructions of Python.
        calls: of functions that are written in Python.
    """

    bytecodes: int = 0
    calls: int = 0

    def of[T](self, function: Callable[..., T]) -> Callable[..., T]:
        """The same function, whose calls are counted from now on. It runs fifty times slower."""

        def trace(frame: FrameType, event: str, _: Any) -> Any:
            if event == "opcode":
                self.bytecodes += 1
            elif event == "call":
                self.calls += 1
                report_instructions(frame, trace)
            return trace

        def counted(*arguments: Any) -> T:
            before, collecting = sys.gettrace(), gc.isenabled()
            gc.disable()  # others' functions may run when garbage is collected
            sys.settrace(trace)
            try:
                return function(*arguments)
            finally:
                sys.settrace(before)
                if collecting:
                    gc.enable()

        return counted


def report_instructions(frame: FrameType, trace: Callable[..., Any]) -> None:
    """Let a frame report each instruction to `trace`, and no lines."""
    frame.f_trace = trace  # Without this, Python leaves out the first call of a function.
    frame.f_trace_opcodes = True
    frame.f_trace_lines = False

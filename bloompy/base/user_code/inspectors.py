"""Tells whether a tool is only looking at the user's objects, as pytest does to explain a failure, or a debugger to list variables.

Such tools compare unrelated values and read every attribute. An error that is meant for a mistaken assertion must not reach them.
"""

from __future__ import annotations

from types import FrameType

from bloompy.base.user_code.ownership import is_core_frame, is_standard_file

_INSPECTORS = (
    *("_pytest._code", "_pytest._io", "_pytest.assertion", "_pytest.fixtures", "hypothesis"),
    *("bdb", "pdb", "debugpy", "pydevd", "_pydevd_bundle", "_pydev_bundle"),
    *("IPython", "ipykernel", "jedi", "traitlets"),
    *("inspect", "pydoc", "rlcompleter", "_pyrepl"),
)
"""The modules and packages of these tools. Code that the user types into one of them runs in a frame of its own, so it does not count."""


def is_inspecting(frame: FrameType | None) -> bool:
    """Return whether a frame works for such a tool. bloompy and the standard library work for whoever has called them."""
    while frame is not None:
        module = f"{frame.f_globals.get('__name__')}."
        if any(module.startswith(f"{inspector}.") for inspector in _INSPECTORS):
            return True
        if not is_core_frame(frame) and not is_standard_file(frame.f_code.co_filename):
            return False
        frame = frame.f_back
    return False

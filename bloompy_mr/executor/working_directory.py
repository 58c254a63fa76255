"""Gives a call the working directory of its caller, so that relative paths mean the same in both processes."""

from __future__ import annotations

import os
import shutil
import socket
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bloompy_mr.errors import CallFailed


def run_in(callers_directory: str, trackers_directory: Path, call: Callable[[], Any]) -> Any:
    """Run a call in the caller's directory, and return its result. Afterwards, change to the TaskTracker's directory.

    If this machine cannot enter the caller's directory, the call runs in an empty temporary directory.

    Raises:
        CallFailed: the call has left files in that temporary directory, so they are lost.
    """
    process = os.getpid()
    substitute = problem = ""
    try:
        os.chdir(callers_directory)
    except OSError as error:
        problem = f"the worker on {socket.gethostname()} cannot enter your working directory {callers_directory!r} ({error.strerror})"
        substitute = tempfile.mkdtemp(prefix="call-", dir=trackers_directory)
        os.chdir(substitute)
    try:
        result = call()
        if substitute and (lost_names := sorted(os.listdir(substitute))):
            hint = "return the data, or write it to an absolute path that all machines share; for temporary files, use tempfile"
            raise CallFailed(f"the call wrote {lost_names[0]!r} to a relative path, and it is lost: {problem}", hint=hint)
        return result
    except FileNotFoundError as error:
        if substitute:
            error.add_note(f"the call ran in an empty directory, because {problem}")
        raise
    finally:
        os.chdir(trackers_directory)
        # If the call has forked, its child gets here too, while the parent may still use the directory.
        if substitute and os.getpid() == process:
            shutil.rmtree(substitute, ignore_errors=True)

"""Creates the directory in which the workers of a pool keep their map output and logs."""

from __future__ import annotations

import shutil
import tempfile
from contextlib import ExitStack
from pathlib import Path

from bloompy.commands.serving.private_directories import private_directory
from bloompy.runtime.machine import current_machine
from bloompy_mr.io.temp_directories import own, remove_orphans

_PREFIX = "bloompy-tracker-"


def create_work_directory(parent: Path | None, stack: ExitStack) -> Path:
    """Create a work directory that is removed when `stack` closes. Also remove the directories that killed processes left behind.

    The default for `parent` is the directory for temporary files.
    """
    parent = parent or Path(tempfile.gettempdir())
    private_directory(parent)
    remove_orphans(parent, f"{_PREFIX}*")
    # No later start reads this directory. So it does not matter what a crash does to the files in it, and plain Python writes them.
    work_directory = current_machine().files.temporary_directory(parent, _PREFIX)
    stack.callback(shutil.rmtree, work_directory, ignore_errors=True)
    stack.enter_context(own(work_directory))
    return work_directory

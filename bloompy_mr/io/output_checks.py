"""Checks the output directory of a job before the job starts, and removes what dead jobs have left there."""

from __future__ import annotations

import logging
import os
from pathlib import Path

from bloompy.base.os_compat.paths import real_path, with_slashes
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import FS_SCHEME, files_of, join
from bloompy_mr.io.input_listing import SUCCESS
from bloompy_mr.io.output_commit import complete, existing_output_name, leftovers
from bloompy_mr.io.temp_directories import is_orphan

_log = logging.getLogger("bloompy.client")


def absolute_output(path: str) -> str:
    """Return an absolute path for an output directory, so that all machines mean the same directory.

    A symbolic link is resolved, because the job publishes its output by a rename, which cannot put a directory in place of a link.
    """
    if path.startswith(FS_SCHEME):
        return path
    return real_path(path) if os.path.islink(path) else with_slashes(Path(path).absolute())


def check_output(output: str, secret: FsSecret) -> list[str]:
    """Raise JobError if a job cannot write to the directory `output`, or if the directory already contains output.

    Otherwise, return the workplaces of other jobs for this directory. A workplace is the temporary directory in which a job collects its
    output. It stays behind if the job is interrupted.
    """
    file_system = files_of(output, secret)
    if not output.startswith(FS_SCHEME):
        _check_writable(Path(output))
    # An earlier job may have died while it moved its files into the directory. Finish that move first.
    complete(file_system, output)
    if output_file := existing_output_name(file_system, output):
        if file_system.exists(join(output, SUCCESS)):
            _remove_orphans(leftovers(file_system, output))
            problem = "already contains output"
        else:
            problem = f"already contains output, perhaps incomplete: it has {output_file}, but no {SUCCESS}"
        raise JobError(f"{output} {problem}", hint="choose another directory, or remove this one")
    return leftovers(file_system, output)


def prepare_output(output: str, secret: FsSecret) -> str:
    """Prepare an output directory for `Client.submit_work`, and return its absolute path.

    This also removes the temporary directories that dead clusters have left for this output.

    Raises:
        JobError: the directory already contains output, or cannot be written.
    """
    output = absolute_output(output)
    clean_up_workplaces(check_output(output, secret))
    return output


def clean_up_workplaces(workplaces: list[str]) -> None:
    """Remove the temporary directories whose owning processes have died. Log a warning for each directory that remains."""
    for workplace in _remove_orphans(workplaces):
        _log.warning("%s belongs to a job that was interrupted, or still runs elsewhere; if none runs, remove it", workplace)


def _remove_orphans(workplaces: list[str]) -> list[str]:
    """Remove the temporary directories whose owning processes are known to have died. Return the remaining directories."""
    orphans = [workplace for workplace in workplaces if is_orphan(Path(workplace))]
    for orphan in orphans:
        files_of(orphan).remove(orphan)
    return [workplace for workplace in workplaces if workplace not in orphans]


def _check_writable(output: Path) -> None:
    """Raise JobError if the local directory `output` cannot be created or written.

    Without this check, a job could fail after hours of work.
    """
    nearest_existing = next(path for path in (output, *output.parents) if path.exists())
    if not nearest_existing.is_dir():
        raise JobError(f"{output} cannot be a directory: {nearest_existing} is a file", hint="choose another directory")
    if not os.access(nearest_existing, os.W_OK | os.X_OK):
        hint = "choose another directory, or change its permissions"
        raise JobError(f"cannot write output to {output}: you have no permission to write to {nearest_existing}", hint=hint)

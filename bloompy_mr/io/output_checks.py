"""Checks the output directory of a job before the job starts, and removes what dead jobs have left there."""

from __future__ import annotations

import logging
import os
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from zlib import crc32

from bloompy.base.file_errors import is_directory
from bloompy.base.os_compat.paths import real_path, with_slashes
from bloompy.base.os_compat.processes import is_running
from bloompy.errors import BloomError
from bloompy.runtime.groups.addresses import members_of
from bloompy.runtime.machine import current_machine
from bloompy.runtime.transports.addresses import is_loopback, split_address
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
            remove_abandoned(leftovers(file_system, output), secret)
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
    clean_up_workplaces(check_output(output, secret), secret)
    return output


def cluster_mark_of(jobtracker: str, output: str) -> str:
    """Return the end of the names of all workplaces that the jobs of this JobTracker have for this output."""
    host, _ = split_address(members_of(jobtracker)[0])
    # A loopback address means another JobTracker on each machine.
    machine = current_machine().host_name() if is_loopback(host) else ""
    return f"-{_checksum(machine, jobtracker, output)}"


def process_mark() -> str:
    """Return what precedes the cluster's mark if the JobTracker ends with this process. Unlike a lock, that also works in a bloompy_fs."""
    machine = current_machine()
    return f"-pid{machine.pid()}-{_checksum(machine.host_name())}"


def remove_superseded(workplaces: list[str], jobtracker: str, output: str, secret: FsSecret) -> None:
    """Clean up the workplaces that `check_output` has found, after the JobTracker has accepted a new job for this output.

    It accepts no job while another of its jobs writes there. So none of its jobs needs these workplaces. That also holds for one that
    it has never heard of, because the client crashed while it copied side files. Those of other clusters go if their owners have died.
    """
    mark = cluster_mark_of(jobtracker, output)
    remaining = _remove_if(lambda workplace: workplace.endswith(mark), workplaces, secret)
    clean_up_workplaces(remaining, secret)


def clean_up_workplaces(workplaces: list[str], secret: FsSecret = b"") -> None:
    """Remove the temporary directories whose owning processes have died. Log a warning for each directory that remains."""
    for workplace in remove_abandoned(workplaces, secret):
        _log.warning("%s belongs to a job that was interrupted, or still runs elsewhere; if none runs, remove it", workplace)


def remove_abandoned(workplaces: list[str], secret: FsSecret) -> list[str]:
    """Remove the temporary directories whose owning processes are known to have died. Return the remaining directories."""
    return _remove_if(lambda workplace: is_orphan(Path(workplace)) or _has_lost_its_process(workplace), workplaces, secret)


def _has_lost_its_process(workplace: str) -> bool:
    """Return whether the name of a workplace has the `process_mark` of a process of this machine that has ended."""
    marked = re.search(rf"-pid(\d{{1,9}})-{_checksum(current_machine().host_name())}-\w+$", workplace)
    return marked is not None and not is_running(int(marked[1]))


def _remove_if(is_unused: Callable[[str], bool], workplaces: list[str], secret: FsSecret) -> list[str]:
    """Remove the unused workplaces, and return those that remain."""
    remaining = list(workplaces)
    for workplace in workplaces:
        with suppress(BloomError, OSError):  # The workplace or its process may belong to another user. That must not fail the new job.
            if is_unused(workplace):
                files_of(workplace, secret).remove(workplace)
                remaining.remove(workplace)
    return remaining


def _checksum(*texts: str) -> str:
    return f"{crc32(ascii(texts).encode()):08x}"


def _check_writable(output: Path) -> None:
    """Raise JobError if the local directory `output` cannot be created or written.

    Without this check, a job could fail after hours of work.
    """
    nearest_existing = next(path for path in (output, *output.parents) if path.exists())
    if not is_directory(nearest_existing):
        raise JobError(f"{output} cannot be a directory: {nearest_existing} is a file", hint="choose another directory")
    if not os.access(nearest_existing, os.W_OK | os.X_OK):
        hint = "choose another directory, or change its permissions"
        raise JobError(f"cannot write output to {output}: you have no permission to write to {nearest_existing}", hint=hint)

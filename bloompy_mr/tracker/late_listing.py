"""Lists the input of a job that has waited for other jobs, as its client would have done. None of the job's code runs for that."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

import msgspec

from bloompy.base.limits import Limits
from bloompy.errors import BloomError
from bloompy_mr.credentials import ClusterSecret, FsSecret
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.io.input_listing import SUCCESS
from bloompy_mr.io.job_input import JobInput
from bloompy_mr.io.splits import input_errors
from bloompy_mr.io.streaming_input import StreamingInput
from bloompy_mr.jobs.failure_messages import reason, shortened
from bloompy_mr.jobs.jobfile import settings_of
from bloompy_mr.jobs.listing_orders import LateInput

MOST_JOB_BYTES = Limits().frame_bytes - (64 << 10)
"""The code and the splits of a job must fit into one message, with room for its other settings."""


class Listing(NamedTuple):
    """The splits of a job as JSON, and the hosts of each. If the input cannot be listed, there is only an error."""

    splits: bytes = b""
    hosts: tuple[tuple[str, ...], ...] = ()
    error: str = ""


def list_late_input(settings: bytes, own_secret: ClusterSecret, slots: int, running: Collection[int]) -> Listing:
    """Carry out an order of the JobTracker, with the permissions of the job's user.

    Args:
        settings: the settings in the order. The caller must have verified their signature.
        own_secret: the TaskTracker's credentials for file systems.
        slots: the number of map slots in the cluster.
        running: the numbers of those jobs that write some of the input, and have not ended.
    """
    try:
        job = settings_of(settings)
        assert isinstance(job.late_input, LateInput)
        return _listing(job.late_input, job.fs_secret(own_secret), slots)
    except Exception as error:  # Whatever has failed, the job must not wait for a reply.
        text = str(error) if isinstance(error, BloomError | OSError) else reason(error)
        remarks = [f"job {jobid} is still writing some of the input, but this job does not wait for it" for jobid in running]
        return Listing(error=shortened("\n".join([f"its input cannot be listed: {text}", *remarks])))


def _listing(late: LateInput, secret: FsSecret, slots: int) -> Listing:
    job_input: JobInput = msgspec.convert(late.unlisted, JobInput | StreamingInput)
    for jobid, directory in late.writers:
        with input_errors(directory):
            names = files_of(directory, secret).names(directory)
        if SUCCESS not in names:
            raise JobError(f"{directory} does not have the complete output of job {jobid}", hint="submit this job again when it has")
    placed = job_input.tasks(secret, slots)
    listing = Listing(msgspec.json.encode([task.split for task in placed]), tuple(task.hosts for task in placed))
    if late.code_bytes + len(msgspec.msgpack.encode(listing)) > MOST_JOB_BYTES:
        raise JobError(f"the job is too large with its {len(placed):,} map tasks", hint="use larger splits, or fewer files")
    return listing

"""The exceptions of MapReduce, one for each cause.

The manual prints their docstrings. The first paragraph says what went wrong, and the second says what to do.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from bloompy.errors import BloomError, RuleError

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Rule


class JobError(BloomError):
    """The job cannot be submitted, for example because it lacks a function or input, or because its output exists already.

    Follow the hint in the message. It says what to change.
    """

    code = "BMR101"


class JobFailed(BloomError):
    """A job has failed, or somebody killed it.

    Read the traceback in the message. It begins with your own code, and shows the record that caused the error.

    Attributes:
        jobid: the number of the job.
        status: FAILED or KILLED.
    """

    code = "BMR102"

    def __init__(self, message: str, *, jobid: int, status: str) -> None:
        self.jobid = jobid
        self.status = status
        super().__init__(message)


class SignatureRefused(BloomError):
    """A job is not signed with the secret of the cluster, so its code is never loaded.

    Give the client, the JobTracker and the TaskTrackers the same secret.
    """

    code = "BMR103"


class DataError(BloomError):
    """A key or value of a job cannot be stored, hashed or sorted, or map output is damaged.

    Emit one of the types that the reference of `Job` lists. If map output is damaged, its map task runs again automatically.
    """

    code = "BMR104"


class FetchFailed(BloomError):
    """A reduce task could not get map output from another TaskTracker.

    You need not do anything: the map task runs again. If the error keeps occurring, check that the machines can reach each other's data
    ports.
    """

    code = "BMR105"


class UnknownJob(BloomError):
    """The JobTracker has no job with this number.

    Look for the job with `bloompy mr jobs`. A JobTracker without a store forgets its jobs when it restarts. With the certificate of a
    user, you see only that user's jobs.
    """

    code = "BMR106"


class ClusterError(BloomError):
    """A cluster does not start, or does not answer.

    The message shows the last output of the servers. Check that the servers are running, and that the address and the secret are right.
    """

    code = "BMR107"


class InputError(JobError):
    """An input file is unreadable, damaged or not text, has another encoding, or has records that do not fit their declaration.

    Follow the hint. For text, name its encoding, or replace invalid bytes with `--encoding utf-8:replace` (in Python `encoding=…`).
    For records, change the declaration, or allow a share of bad records with `bad=`.
    """

    code = "BMR108"


class OutputFailed(BloomError, OSError):
    """A task could not write its output. The message names the directory, the machine and the cause.

    Free some space, or choose a directory that all TaskTrackers can write to.
    """

    code = "BMR109"


class FlowRefused(RuleError):
    """A `Flow` uses something that does not work over files, such as channels, timers or the current time.

    Remove what the message names. The result of a flow can depend only on its files and params.
    """

    code = "BMR110"


class TooLarge(BloomError):
    """A rule cannot run as a job, and its inputs are too large for one process.

    Rewrite the rule. The hint in the message lists the ways to do that.

    Args:
        rules: the rules that cannot be evaluated.
        why: the reason, such as "depends on its own result".
        sizes: the sizes of their inputs, in bytes.
    """

    code = "BMR111"

    def __init__(self, rules: Iterable[Rule], why: str, sizes: Mapping[str, int]) -> None:
        inputs = ", ".join(f"{name} ({size / 1e6:,.1f} MB)" for name, size in sizes.items())
        places = ", ".join(rule.place for rule in rules)
        hint = (
            "join large inputs by equal columns, repeat steps with <+- and run(ticks=…) or --ticks, "
            "or allow larger inputs with run(small=…) or --small-mb"
        )
        super().__init__(f"{places} {why}, so it cannot run as a job, and its inputs are too large for one process: {inputs}", hint=hint)


class CallFailed(BloomError):
    """An executor cannot send a call to the cluster, or cannot bring its result back.

    Use functions, arguments, results and exceptions that can be pickled. Keep the client open until all calls are done.
    If the workers do not have your working directory, do not write to relative paths.
    If the executor's background thread has failed, create a new executor.
    """

    code = "BMR112"


class CommandFailed(BloomError):
    """A command of a streaming job or an mrjob job did not start, ended with an error, or did not read all its input.

    The message shows what the command wrote to standard error. Try the command in a shell: `cat input | mapper | sort | reducer`.
    """

    code = "BMR113"

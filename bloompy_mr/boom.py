"""A JobTracker of the paper's size, for study. It serves the ordinary clients and TaskTrackers. Its rules are in `rules/boom/`."""

from __future__ import annotations

from typing import Any

from bloompy import channel, row, rule
from bloompy.errors import UsageError
from bloompy_mr.jobs.boom_limits import lacks
from bloompy_mr.jobs.client_protocol import QUESTIONS, REQUESTS
from bloompy_mr.rules.boom.attempts import BoomAttempts
from bloompy_mr.rules.boom.scheduler import BoomScheduler
from bloompy_mr.rules.boom.status import BoomStatus
from bloompy_mr.rules.late import LatePolicy
from bloompy_mr.rules.relations import Relations

__all__ = ["BoomJobTracker", "BoomScheduler", "LatePolicy"]

_NO_CALLS = lacks("calls", "ExtensibleJobTracker")


class BoomJobTracker(BoomAttempts, BoomStatus):
    """A small JobTracker, which runs jobs first come, first served. Give it or a subclass as `program=` or `--program`.

    With a store, its jobs survive a crash. It forgets no job, and refuses what only the full `JobTracker` can do.

    A policy replaces the rule method `policy`. That reads `option(tracker, jobid, taskid -> kind)`, and fills
    `ranked(tracker, jobid, taskid -> rank)`. The option with the lowest rank starts. For speculative attempts, also inherit `LatePolicy`.
    To write policies that combine with each other, derive mixins from `BoomScheduler`.

    Args:
        secret: the secret of the cluster. The JobTracker rejects jobs that are not signed with it.
        first_job: the job numbers of a new store begin after this number.
        max_attempts: a job fails when one of its tasks has failed this often.
        launch_s: an attempt fails if its TaskTracker has not reported it after this time.
        fetch_notices: a map runs again after this many failed fetches of its output.
        expiry_s, check_s: a TaskTracker is lost after `expiry_s` without a heartbeat. The JobTracker checks that every `check_s`.
    """

    # It may run without a store. It refuses a store that was last used with a user's class that is missing now.
    __needs_store__ = False
    __misses_subclasses__ = True
    __refused_stores__ = {"FcfsJobTracker": "the full server, bloompy_mr.JobTracker: run that, or give BoomJobTracker a new store"}
    # With standbys, the server replicates the class.
    __replicated_by_server__ = True
    # For the cluster page.
    __views__ = {"jobs": "bloompy_mr.ui.jobs_view:small_jobs"}
    __requests__ = REQUESTS
    __known__ = {"TaskTracker": "tracker"}

    # A client calls a request or query of an `ExtensibleJobTracker`.
    extension_call = channel(QUESTIONS["extension_call"])
    # The refusal. Without it, the client would wait until its timeout.
    extension_reply = channel(QUESTIONS["extension_reply"])

    def __init_subclass__(cls, **keywords: Any) -> None:
        if full_parts := [base.__name__ for base in cls.__bases__ if issubclass(base, Relations)]:
            raise UsageError(lacks(f"place for the rules of {full_parts[0]}, which {cls.__name__} inherits"))
        if declared := keywords.keys() & {"values", "requests", "queries"}:
            raise UsageError(lacks(f"class keyword {min(declared)}=", "ExtensibleJobTracker"))
        if cls.__batch__ != "message":
            raise UsageError(lacks(f"rules for several messages in a tick, which {cls.__name__}.__batch__ asks for"))
        super().__init_subclass__(**keywords)

    @rule
    def refuse_calls(self) -> None:
        for call in self.extension_call:
            self.extension_reply <~ row(call, result=b"", error=_NO_CALLS)  # fmt: skip  # noqa: B015

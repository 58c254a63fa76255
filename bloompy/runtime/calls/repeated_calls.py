"""Refuses a call that repeats a request after a timeout, if the receiver's rules count each copy.

Neither a node nor a group can drop that copy, because an equal row may be a new request: a second deposit, or a read that must be fresh.
Only the rules know which column identifies a request. So the call waits unsent for the receiver's verdict on its rules.
"""

from __future__ import annotations

from collections.abc import Callable

from bloompy.errors import UsageError
from bloompy.runtime.calls.pending_call import RequestSummary
from bloompy.runtime.calls.reply_verdicts import Verdict

MAX_UNANSWERED = 1_000
"""A caller remembers this many requests whose calls have ended without a reply."""


class RepeatedCalls:
    """Watches the calls of one node or client, from its first timeout on.

    Args:
        verdict_on: returns the verdict of the receiver of a request. If that is not known yet, it asks, and returns None.
    """

    def __init__(self, verdict_on: Callable[[RequestSummary], Verdict | None]) -> None:
        self._verdict_on = verdict_on
        self._unanswered: dict[RequestSummary, None] = {}  # oldest first

    def note_unanswered(self, request: RequestSummary) -> None:
        """Remember a request that may have taken effect, although its call has ended without a reply."""
        self._unanswered[request] = None
        if len(self._unanswered) > MAX_UNANSWERED:
            del self._unanswered[next(iter(self._unanswered))]

    def is_repeated(self, request: RequestSummary) -> bool:
        """Return whether a request equals an unanswered one."""
        return request in self._unanswered

    def may_leave(self, request: RequestSummary) -> bool:
        """Return whether a request may be sent, or False if it needs a verdict first. Raise UsageError if it could count twice."""
        if not self.is_repeated(request):
            return True
        if (verdict := self._verdict_on(request)) is None:
            return False
        if verdict.counts_copies_in:
            raise UsageError(
                f"{request.text} was not sent, because it may count twice: an equal request has got no reply, "
                f"and the rules at {request.address or 'this node'} add to {verdict.counts_copies_in!r:.200} for each copy",
                hint="give each request an id, and let the rules skip the ids that they have stored",
            )
        del self._unanswered[request]
        return True

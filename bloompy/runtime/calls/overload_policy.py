"""The policy for overload, which all clients and servers share.

A server that answers in the order of arrival ends up answering only those who have given up. To prevent that, the excess waits in the
clients, which know the deadlines:

1. A server with more than `BACKLOG_S` of work waiting serves its senders in turn, and tells them that it is busy.
2. A client that is told so keeps only as many requests in flight as it can expect to have answered soon (`SendLimit`).
3. Its other requests wait unsent, so they cost the server nothing if they time out. Newer ones go first if the old ones are about to
   time out (`WaitingRequests`).
4. The server drops the requests that it still holds when their callers have given up.

| service | in the client | in the server |
|---|---|---|
| a node, or a partition without replicas | `node_calls.py` | `ticks/backlog.py`, `batch_backlog.py` and `insert_bursts.py` |
| a replicated group | `group_calls.py` | `leading/inputs.py` in `bloompy_paxos` |
| the store and the NameNode | `clients/session.py` | `ticks/request_queue.py` |
"""

from __future__ import annotations

from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterator
from math import inf

BACKLOG_S = 0.25
"""A node or a group is overloaded if its waiting input needs more time than this."""
LOOK_S = 0.1
"""How often an overloaded node sends its replies, and decides what goes next."""
FEW_WAITING = 16
"""So many waiting messages are no overload, however long they take."""
FEW_REQUESTS = 4
"""A client may always have this many requests in flight, and even a full server takes them. So no burst can lock out a modest client."""
CALM_S = 1.5
"""An overload is over if the server hasn't said for this long that it is busy."""
_FLIGHT_SHARE = 0.25
"""Under overload, a request should be in flight for this share of its timeout. It may have waited for half of it before."""
_LONGEST_FLIGHT_S = 5.0


class SendLimit:
    """How many requests a client may have in flight to a busy server: as many as it has had answered in the last quarter of a timeout.

    By Little's law, each request is then in flight for about a quarter of its timeout. If the server answers sooner, the limit grows.
    `FEW_REQUESTS` come on top, so that it also grows from 0.

    Attributes:
        is_active: whether the limit applies. If not, the client needn't call any method but `note_busy`.
    """

    def __init__(self) -> None:
        self.is_active = False
        self._busy_at = -inf
        self._answered_at: list[float] = []  # the times of recent answers, in order

    def note_busy(self, now: float) -> None:
        """Take note that the server has said that it is busy."""
        self.is_active = True
        self._busy_at = now

    def note_answer(self, now: float) -> None:
        """Take note that the server has finished a request."""
        times = self._answered_at
        if times and now < times[-1]:  # The clock has been set back.
            times.clear()
        elif times and now - times[0] > 2 * _LONGEST_FLIGHT_S:
            del times[: bisect_right(times, now - _LONGEST_FLIGHT_S)]
        times.append(now)

    def is_calm(self, now: float) -> bool:
        """Return whether the server has stopped saying that it is busy."""
        return not 0 <= now - self._busy_at < CALM_S

    def has_answered_lately(self, now: float) -> bool:
        """Return whether the server has finished a request within the last `CALM_S`."""
        return bool(self._answered_at) and 0 <= now - self._answered_at[-1] < CALM_S

    def allowed(self, now: float, timeout_s: float) -> int:
        """Return how many requests may be in flight, if the next one has this timeout."""
        since = now - min(_FLIGHT_SHARE * timeout_s, _LONGEST_FLIGHT_S)
        return len(self._answered_at) - bisect_right(self._answered_at, since) + FEW_REQUESTS

    def start_again(self) -> None:
        """Forget all answers, so that the limit grows from its minimum."""
        self._answered_at.clear()

    def lift_if_calm(self, now: float) -> None:
        """Stop limiting if the overload is over. Call this only if no request waits, since those would overload the server again."""
        if self.is_calm(now):
            self.is_active = False
            self.start_again()


class WaitingRequests[Request]:
    """The requests that wait in a client, oldest first. The client must `discard` a request when its caller stops waiting."""

    def __init__(self) -> None:
        self._times: OrderedDict[Request, tuple[float, float]] = OrderedDict()  # when half of the timeout is over, and that timeout

    def __len__(self) -> int:
        return len(self._times)

    def __contains__(self, request: Request) -> bool:
        return request in self._times

    def __iter__(self) -> Iterator[Request]:
        return iter(self._times)

    @property
    def timeout_s(self) -> float:
        """The timeout of the newest request, or infinity if none waits."""
        _, timeout_s = next(reversed(self._times.values()), (inf, inf))
        return timeout_s

    def add(self, request: Request, began_at: float, timeout_s: float, is_oldest: bool = False) -> None:
        """Let a request wait behind the others, or with `is_oldest` ahead of them."""
        self._times[request] = (began_at + timeout_s / 2, timeout_s)
        if is_oldest:
            self._times.move_to_end(request, last=False)

    def discard(self, request: Request) -> None:
        """Remove a request if it waits here."""
        self._times.pop(request, None)

    def pop(self, now: float) -> Request:
        """Remove and return the request to send next, which is usually the oldest.

        In a lasting overload, the oldest is always about to time out, so no answer would come in time. The newest then goes first.
        The requests of one burst have about the same deadline, and keep their order.
        """
        oldest_half_time, timeout_s = next(iter(self._times.values()))
        newest_half_time, _ = next(reversed(self._times.values()))
        is_backlog_old = oldest_half_time < now and newest_half_time - oldest_half_time > timeout_s / 4
        request, _ = self._times.popitem(last=is_backlog_old)
        return request


def overload_text(server: str, was_sent: bool) -> str:
    """Return the reason for the timeout of a call to an overloaded server."""
    return f"{server} is overloaded, " + ("and may still run the request" if was_sent else "so the request was never sent")

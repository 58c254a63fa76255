"""A client's session with one NameNode, or with one group of replicated NameNodes.

The base class `ClientSession` finds the leader and retries requests. This module adds the file system's requests and error messages.
"""

from __future__ import annotations

import errno
import math
from collections.abc import Sequence
from functools import partial
from typing import Any

from bloompy.runtime.clients.blocking_client import THREAD, LoopThread
from bloompy.runtime.clients.session import ClientRetryPolicy, ClientSession, SessionRequest
from bloompy.runtime.machine import machine_for
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy.runtime.transports.credentials import Secret
from bloompy_fs.common.client_namenode_schemas import ALL_PARTITIONS, MESSAGES
from bloompy_fs.common.session_names import session_name
from bloompy_fs.common.tickets import WANTS_TICKETS
from bloompy_fs.dataport.certificate_user import certified_user
from bloompy_fs.errors import FsError, FsPermissionDenied, FsTimeout, error_of
from bloompy_paxos.common.entry_sizes import size_of
from bloompy_paxos.common.timeouts_and_size_limits import COMMITTED_BYTES_PER_S

PATIENCE = ClientRetryPolicy(silent_s=0.2, search_s=0.1, searches=20, slow_search_s=0.5, repeat_s=0.5, longest_repeat_s=4.0, watch_s=0.025)

LOOK_S = 5.0
"""The client asks for the current list of NameNodes at most once in this many seconds. An idle client does not ask."""
_LOST_S = 5.0
"""If a partition is silent for this long, the client asks the other partitions where it is."""
_LOST_REPEAT_S = 0.5
"""The time between two such questions."""
_LARGE_BYTES = 100_000
"""The retry of a request with at least this size waits longer."""


class _Read(tuple[Any, ...]):
    """The content of a request that changes nothing."""


class NameNodeSession(ClientSession):
    """Sends requests to the NameNodes of one partition of the namespace. Use it in an `async with` block.

    Args:
        namenodes: their addresses, as "host:port".
        secret: the secret of the cluster, or None.
        timeout_s: the time limit for one request with all its retries.
        others: the NameNodes of the other partitions. They matter if no host name in `namenodes` resolves: the client can still start if a
            host name in `others` resolves.
        user, groups: the user who sends the requests; "" is the superuser.

    Attributes:
        replicas: the addresses in `namenodes`, and the members that the session has discovered.
        all_sessions: the client's sessions with all partitions, in the order of their numbers. `PartitionRouter` sets it.
        answered_by: the address of the NameNode that answered last, even if it is not in `namenodes`; "" before the first answer.
    """

    def __init__(
        self,
        namenodes: Sequence[str],
        secret: Secret,
        timeout_s: float,
        others: Sequence[str] = (),
        user: str = "",
        groups: Sequence[str] = (),
    ) -> None:
        transport = machine_for(namenodes).client_transport(ClientTransport, [*namenodes, *others], secret=secret)
        transport.watch_transfers()
        super().__init__(MESSAGES, ["response"], namenodes, secret, timeout_s, PATIENCE, transport=transport)
        # A client with a user's certificate needs tickets (access tokens for chunks). It asks the NameNode for them with a prefix in its
        # session name.
        nonce = self._session if certified_user(secret) is None else WANTS_TICKETS + self._session[len(WANTS_TICKETS) :]
        self._session = session_name(nonce, user, groups)
        self.answered_by = ""
        self._configured = tuple(namenodes)
        self._is_only_partition = set(others) <= set(namenodes)
        self._looked = -math.inf
        self.all_sessions: Sequence[NameNodeSession] = (self,)
        self._asked_others_at = -math.inf
        self._peer.listen("status", self._on_status)
        self._peer.listen("roster_reply", self._on_roster)

    async def ask(self, op: str, path: str, *args: Any, writes: bool = True) -> Any:
        """Send an operation, and return its result. The NameNode applies the operation once, however often it is retried.

        If the operation `writes`, the error for a timeout says that it may have been applied.

        Raises:
            FsError: the NameNode answered with an error, or did not answer in time (FsTimeout). The errno is EACCES if no NameNode accepts
                this client's secret.
        """
        code, result = await self.answer(op, path, args, writes=writes)
        if code:
            raise error_of(code, path, None, result)
        return result

    async def answer(
        self, op: str, path: str, args: tuple[Any, ...], timeout_s: float | None = None, *, writes: bool = True
    ) -> tuple[str, Any]:
        """Like `ask`, but return (error code, result) instead of raising the NameNode's error. The code is "" on success."""
        content = (op, path, args)
        answer = await self.converse(content if writes else _Read(content), timeout_s=timeout_s)
        return answer.code, answer.result

    # -- hooks that `ClientSession` calls

    def transfer_time_s(self, request: SessionRequest) -> float:
        """Return how long a large request needs, such as a `concat` of many files. Its copies would only add to an overload."""
        size_bytes = size_of(request.content)
        return size_bytes / COMMITTED_BYTES_PER_S if size_bytes >= _LARGE_BYTES else 0.0

    def note_leader(self, replica: str) -> None:
        """Record which NameNode has answered, and occasionally ask it for the current members of its group.

        If the user has mixed up the addresses, the answer may come from a NameNode that was listed under another partition.
        `PartitionRouter` detects this mistake by reading `answered_by`.
        """
        self.answered_by = replica
        super().note_leader(replica)
        if self._is_only_partition and self._loop.time() - self._looked >= LOOK_S:
            self._looked = self._loop.time()
            self._peer.send("status_request", (replica, self._peer.address, 0))

    def _on_status(self, row: Any) -> None:
        """Handle a NameNode's status message: use the members that it lists, in addition to the configured addresses."""
        if row.no != ALL_PARTITIONS:  # Otherwise the status is that of another partition.
            self.replicas = list(dict.fromkeys((*self._configured, *row.members)))

    def _try_next_replica(self) -> None:
        """Continue the search. If all known members may have been replaced, also ask the other partitions for the new ones."""
        super()._try_next_replica()
        now = self._loop.time()
        if self._is_only_partition or not self._waiting or now - self._asked_others_at < _LOST_REPEAT_S:
            return
        if now - self._last_answer_at >= _LOST_S or all(map(self.trouble, self.replicas)):
            self._asked_others_at = now
            others = [address for session in self.all_sessions if session is not self for address in session.replicas]
            self._peer.send("status_request", *((address, self._peer.address, ALL_PARTITIONS) for address in others))

    def _on_roster(self, row: Any) -> None:
        """Add the members that another partition knows. Its answer may be outdated, so it removes no address."""
        for number, members in row.partitions:
            # If the sender is among the members, the user has listed the partitions in a wrong order.
            if number == self.all_sessions.index(self) and row.nn not in members:
                self.replicas = list(dict.fromkeys((*self.replicas, *members)))

    def unanswered(self, request: SessionRequest) -> Exception:
        """Return the error for a request that timed out. For a write, the message says that the write may have been applied."""
        _, path, _ = request.content
        outcome = "" if isinstance(request.content, _Read) else "; it may or may not have been done"
        troubles = self.troubles()
        problem = f"the NameNode at {self.named()} did not answer in {self.timeout_s:g} s{troubles}"
        remedy = "use its fs:// address, not its http:// address" if "HTTP" in troubles else "is it running there, with the same secret?"
        message = f"{problem}{outcome}; {remedy}"
        return FsTimeout(errno.ETIMEDOUT, message, path)

    def unsendable(self, request: SessionRequest, error: str) -> Exception:
        """Return the error for a request that could not be encoded, and so was never sent."""
        return FsError(errno.EINVAL, f"this request does not fit into a message: {error}", request.content[1])

    def without_secret(self, request: SessionRequest) -> Exception:
        """Return the error to raise when no NameNode accepts this client's secret.

        The same error applies if only one side has a secret. A retry would not help.
        """
        message = f"the NameNode at {self.named()} has another secret than this client; give both the same secret"
        return FsPermissionDenied(errno.EACCES, message, request.content[1])


def leader_of(namenodes: Sequence[str], secret: Secret, timeout_s: float = 30.0) -> str:
    """Return the address of the leader among these NameNodes. Block until it answers, or raise FsTimeout."""
    session = NameNodeSession(namenodes, secret, timeout_s)
    thread = LoopThread(session, THREAD, machine=session.machine)
    try:
        thread.do(partial(session.ask, "health", "/", writes=False))
        return session.target
    finally:
        thread.end()

"""The messages between a campaign and one of its worker processes, and the connection that carries them."""

from __future__ import annotations

import copyreg
import io
import math
import pickle
from multiprocessing.connection import Connection
from typing import Any, Literal, NamedTuple

from attrs import astuple, define

from bloompy.testing.fault_search.nemesis.tick_signatures import _BY_CONTENT, TickSignature
from bloompy.testing.fault_search.run_summary import RunSummary

_MESSAGES_PER_MEMO = 256
"""After this many messages, both ends forget the objects that were sent. Otherwise they would keep all of them alive."""

type Verdict = Literal["passed", "failed", "repeat", "side effect"]
"""How a run in a worker ended. With any verdict but "passed", the campaign's own process makes the run again.

- "passed": the summary says all about the run.
- "failed": the test failed.
- "repeat": the run did something that only the campaign's process can do properly. It gave a warning, logged, or called `pytest.skip`.
- "side effect": the run changed something that outlives it, or was about to. The worker is no longer a true copy of its parent, and exits.
"""


@define
class ObservedShare:
    """Stands in for a share in `FaultPlan.focus`, and finds out which other shares would give the same run.

    A run only asks whether a random number is below the share. Any other use of this object raises TypeError.

    Attributes:
        share: the share of a channel's frames that a fault hits.
        highest_hit: the highest random number that was below the share.
        lowest_miss: the lowest random number that was not.
    """

    share: float
    highest_hit: float = -math.inf
    lowest_miss: float = math.inf

    def __gt__(self, number: float) -> bool:
        if number < self.share:
            self.highest_hit = max(self.highest_hit, number)
            return True
        self.lowest_miss = min(self.lowest_miss, number)
        return False

    def acts_like(self, share: float) -> bool:
        """Return whether another share would have hit the same frames."""
        return self.highest_hit < share <= self.lowest_miss


class Reply(NamedTuple):
    """A worker's report of one run.

    Attributes:
        verdict: how the run ended.
        detail: the error of a failed run, the kind of side effect, or the note that names a run which a timeout has ended.
        summary: the counts of a run that passed.
        focus: the shares of the plan's `focus`, by kind of fault and then by channel.
        stdout, stderr: the text that the run printed.
        cpu_s: the CPU time of a run that passed.
    """

    verdict: Verdict
    detail: str = ""
    summary: RunSummary | None = None
    focus: dict[str, dict[str, ObservedShare]] = {}  # noqa: RUF012
    stdout: str = ""
    stderr: str = ""
    cpu_s: float = 0.0


class Channel:
    """One end of a connection between a campaign and a worker.

    Most messages repeat large objects of earlier ones: the weights and the signatures of ticks. So each end keeps its pickler and its
    unpickler, whose memos then replace such an object with a number. After an error, the channel is unusable.
    """

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._sent = 0
        self._received = 0
        self._outgoing = io.BytesIO()
        self._incoming = io.BytesIO()

    def send(self, message: object) -> None:
        """Send a message. Do not change its objects afterwards: a later message would still deliver their old state."""
        if self._sent % _MESSAGES_PER_MEMO == 0:
            self._pickler = pickle.Pickler(self._outgoing, pickle.HIGHEST_PROTOCOL)
            self._pickler.dispatch_table = {**copyreg.dispatch_table, TickSignature: _reduce_signature}
        self._sent += 1
        self._outgoing.seek(0)
        self._outgoing.truncate()
        self._pickler.dump(message)
        self.connection.send_bytes(self._outgoing.getvalue())

    def receive(self) -> Any:
        """Wait for the next message, and return it. Raise EOFError or OSError if the other process has ended."""
        if self._received % _MESSAGES_PER_MEMO == 0:
            self._unpickler = pickle.Unpickler(self._incoming)
        self._received += 1
        self._incoming.seek(0)
        self._incoming.truncate()
        self._incoming.write(self.connection.recv_bytes())
        self._incoming.seek(0)
        return self._unpickler.load()


def _reduce_signature(signature: TickSignature) -> tuple[Any, ...]:
    return _shared_signature, astuple(signature, recurse=False)


def _shared_signature(*content: Any) -> TickSignature:
    """Return this process's signature with this content. Signatures compare by identity, so a copy would be counted apart."""
    return _BY_CONTENT.setdefault(content, TickSignature(*content))

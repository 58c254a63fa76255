"""The failure detector's state for one address."""

from __future__ import annotations

from attrs import define, field

from bloompy.runtime.observing.tick_rates import HALF_S
from bloompy.ui.cluster.status_reply_decoding import PeerStatus

_MAX_LATE_ANSWERS = 4
"""A node's clock counts as behind once more than this many answers in a row suggest it."""


@define
class PolledAddress:
    """An address that is polled.

    Polls are sent in rounds, one round every half second. In the attributes below, "it" is the node at this address.

    Attributes:
        number: the request number that all polls of this address carry.
        due: the round of the next poll, or 0 if it was never polled.
        asked: the round of the poll in flight, or None.
        missed: how many polls in a row have timed out.
        refusal: why the last answer was unusable, or "".
        passive: whether polling has stopped for this address. This happens for a client, and for a second address of a known server.
        eager: whether the server should be polled in every round.
        began: when its process started, by its own clock.
        after: the number of the last half second that it has reported.
        shift: how many half seconds its clock is behind the poller's.
        kind, identity: the kind of its program and the identity of its data, as other servers report them.
        heard: when it last answered, or 0.
        lost: when its connection ended after that answer, or 0.
        met: when another server last sent to it or listed it as a peer.
        since: when other servers began to send to it or list it. This time is reset if they stop for more than two seconds.
        misses: the peers that it considers gone, by address.
    """

    number: int
    due: int = 0
    asked: int | None = None
    missed: int = 0
    refusal: str = ""
    passive: bool = False
    eager: bool = False
    began: float = 0.0
    after: int = 0
    shift: int = 0
    kind: str = ""
    identity: str = ""
    heard: float = 0.0
    lost: float = 0.0
    met: float = 0.0
    since: float = 0.0
    misses: dict[str, PeerStatus] = field(factory=dict)
    _late_answers: int = 0

    def compare_clocks(self, behind_s: float) -> None:
        """Update `shift` from an answer. `behind_s` is the answer's arrival time minus its timestamp.

        A delayed answer looks like a clock that is behind. So after the first answer, it takes several late answers in a row to increase
        `shift`.
        """
        off_s = behind_s - self.shift * HALF_S
        self._late_answers = self._late_answers + 1 if off_s > HALF_S else 0
        if off_s < -HALF_S or self._late_answers > (_MAX_LATE_ANSWERS if self.heard else 0):
            self.shift = round(behind_s / HALF_S)
            self._late_answers = 0

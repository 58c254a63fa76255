"""How long a handshake may take. That time grows after one has timed out, or a starved node or peer would never get through."""

from __future__ import annotations

from math import inf

from bloompy.base.stalls import lengthened_timeout_s

LONGEST_S = 60.0
"""The timeout grows to at most this."""
REMEMBERED_S = 120.0
"""The timeout returns to normal once no handshake has been slow for this long."""


class HandshakeTimeout:
    """The timeout for the handshakes of one port, or for those that one node begins.

    A stranger can lengthen a port's timeout by staying silent. That gains it nothing, because `connection_admission.py` limits the number
    of unproved connections, however old they are.
    """

    def __init__(self, usual_s: float) -> None:
        self._usual_s = usual_s
        self._slowest_s = 0.0
        self._slow_at = -inf

    def seconds(self, now: float) -> float:
        """Return the timeout for a handshake that begins now."""
        return lengthened_timeout_s(self._usual_s, self._recent_s(now), LONGEST_S)

    def note(self, waited_s: float, now: float) -> None:
        """Record that a handshake has succeeded or timed out after `waited_s`."""
        if waited_s >= self._usual_s:
            self._slowest_s = max(self._recent_s(now), waited_s)
            self._slow_at = now

    def _recent_s(self, now: float) -> float:
        return self._slowest_s if now - self._slow_at < REMEMBERED_S else 0.0

"""Defines `Health`, the result of a server's health check. Helper functions combine results, and format their reasons."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence

from attrs import frozen

from bloompy.runtime.shown_errors import ShownErrors

_ADDRESS = re.compile(r"(?:\[[\w:.%]+\]|[\w.-]+):\d{1,5}\b")
_MAX_LISTED = 5
"""A sentence lists at most this many addresses that have the same problem."""


@frozen
class Health:
    """Whether a server can take requests, and if not, why.

    Attributes:
        healthy: whether the server can take requests.
        why: the problem, or something worth knowing, in one sentence. Anyone can read it, so do not include data. Other accounts and
            machines see "HOST:PORT" in place of each address, unless they give the password.
        private: further details, only for the server's own account, and for readers with the password.
    """

    healthy: bool = True
    why: str = ""
    private: str = ""

    def told(self, is_trusted: bool) -> str:
        """Return the reason to show to a reader. An untrusted reader gets neither addresses nor the private details."""
        if not is_trusted:
            return _ADDRESS.sub("HOST:PORT", self.why)
        return f"{self.why}: {self.private}" if self.private else self.why


HEALTHY = Health()


def run_checks(checks: Iterable[Callable[[], Health]], shown: ShownErrors) -> Health:
    """Run health checks, and return the first unhealthy result. A check that raises counts as unhealthy.

    If all checks pass, return a healthy result that joins all their remarks.
    """
    remarks: list[str] = []
    for check in checks:
        try:
            health = check()
            if not health.healthy:
                return health
        except Exception as error:  # a check may be a user's function, and must not end the node
            return Health(False, f"its health check raised {type(error).__name__}", str(shown(error))[:500])
        if health.why and health.why not in remarks:
            remarks.append(health.why)
    return Health(True, "; ".join(remarks))


def cannot_reach(troubles: Mapping[str, str]) -> str:
    """Return a text such as "it cannot reach h2:1 and h3:1 (Connection refused)". `troubles` has the reason for each address."""
    by_reason: dict[str, list[str]] = {}
    for address, trouble in sorted(troubles.items()):
        by_reason.setdefault(one_line(trouble), []).append(address)
    return "it cannot reach " + ", nor ".join(f"{listed(addresses)} ({reason})" for reason, addresses in by_reason.items())


def listed(addresses: Sequence[str]) -> str:
    """Join addresses into a text such as "a, b and c". A long list ends with "and 3 more"."""
    if len(addresses) > _MAX_LISTED:
        addresses = [*addresses[: _MAX_LISTED - 1], f"{len(addresses) - _MAX_LISTED + 1} more"]
    *first, last = addresses
    return f"{', '.join(first)} and {last}" if first else last


def one_line(error: str) -> str:
    """Return the text of an error and its hint as a single line."""
    return "; ".join(line.strip().removeprefix("hint: ") for line in error.splitlines() if line.strip())

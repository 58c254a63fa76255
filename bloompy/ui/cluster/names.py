"""The names of servers on the page."""

from __future__ import annotations

from collections.abc import Container
from itertools import count

_LOOPBACK = ("127.", "localhost:", "[::1]:")


def new_name(given: str, kind: str, host: str, address: str, taken: Container[str]) -> str:
    """The name that a server was `given`, or else its host and kind with a number, such as "rack7-datanode1". Never one that is `taken`.

    A server that only this machine can reach gets no host in its name.
    """
    if given:
        names = (given if number == 1 else f"{given}#{number}" for number in count(1))
    else:
        place = "" if address.startswith(_LOOPBACK) else f"{_short(host or address.rpartition(':')[0])}-"
        names = (f"{place}{kind.lower()}{number}" for number in count(1))
    return next(name for name in names if name not in taken)


def _short(host: str) -> str:
    """A host without its domain."""
    return host if host.replace(".", "").isdigit() else host.partition(".")[0]

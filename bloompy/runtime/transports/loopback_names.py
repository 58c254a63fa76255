"""Recognises host names that stand for a loopback address on this machine, although they do not say so. Their lookup may block."""

from __future__ import annotations

import socket

from bloompy.runtime.machine.name_lookup import ip_addresses_of, is_ip_address, is_loopback_address

_LOCALHOST_ADDRESSES = frozenset({"127.0.0.1", "::1"})
_CONVENTIONAL_NAMES = frozenset({"localhost", "localhost4", "localhost6", "ip6-localhost", "ip6-loopback"})


def is_own_name_on_loopback(host: str) -> bool:
    """Return whether a host is a name of this machine that has a loopback address here, such as Debian's 127.0.1.1.

    Other machines know the same name by a real address. That is not so for an alias of localhost, which therefore does not count.
    """
    if _says_what_it_is(host):
        return False
    loopback_addresses = set(filter(is_loopback_address, _addresses_if_known(host)))
    if not loopback_addresses:
        return False
    own_name = socket.gethostname()
    shared_addresses = loopback_addresses.intersection(_addresses_if_known(own_name))
    # Every name on the line of 127.0.1.1 is the machine's. But if its name is on the line of localhost, only the spelling tells them apart.
    is_spelled_alike = _first_label(host) == _first_label(own_name)
    return bool(shared_addresses if is_spelled_alike else shared_addresses - _LOCALHOST_ADDRESSES)


def is_loopback_in_disguise(host: str) -> bool:
    """Return whether a name has only loopback addresses here, although a user might expect other machines to reach it."""
    addresses = [] if _says_what_it_is(host) else _addresses_if_known(host)
    return bool(addresses) and all(map(is_loopback_address, addresses))


def _says_what_it_is(host: str) -> bool:
    """Return whether a host is an IP address, or one of the conventional names of localhost."""
    labels = host.lower().rstrip(".").split(".")
    return is_ip_address(host) or labels[-1] == "localhost" or labels[0] in _CONVENTIONAL_NAMES


def _addresses_if_known(host: str) -> list[str]:
    try:
        return ip_addresses_of(host)
    except OSError, UnicodeError:  # Whoever uses the name next gets the same error, and can say what it was needed for.
        return []


def _first_label(name: str) -> str:
    return name.lower().partition(".")[0]

"""Decides on which interfaces a port listens when its host is given by name, and opens such ports for asyncio.

Debian and Ubuntu map a machine's own name to 127.0.1.1 in /etc/hosts. A server that simply listened on that name would refuse all its
peers, to which the same name means one of the machine's real interfaces. We cannot know which one, so such a port listens on all of them.
It does so only if its clients must authenticate.
"""

from __future__ import annotations

import asyncio
import errno
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from bloompy.errors import CertificateError
from bloompy.runtime.machine.interface import ALL_INTERFACES
from bloompy.runtime.machine.name_lookup import addresses_to_bind
from bloompy.runtime.transports.addresses import join_address, local_host_towards, own_address, split_address
from bloompy.runtime.transports.credentials import Secret, credentials_of
from bloompy.runtime.transports.loopback_names import is_loopback_in_disguise, is_own_name_on_loopback

_LOG = logging.getLogger("bloompy.transports")
_ATTEMPTS_FOR_A_COMMON_PORT = 10


def worker_address(masters: Sequence[str], secret: Secret) -> str:
    """Return where a DataNode or TaskTracker listens if the user has not said so: usually `own_address(masters)`.

    Beside its master, a worker whose certificate lacks the machine's name could not start under that name. It stays on loopback instead,
    which is enough for a cluster on one machine.
    """
    address = own_address(masters)
    host = split_address(address)[0]
    if (tls := credentials_of(secret or None).tls) is None or not is_own_name_on_loopback(host):
        return address
    try:
        tls.check_serves(host)
    except CertificateError as error:
        _LOG.warning("this server stays on loopback, where other machines cannot reach it: %s (%s)", error.message, error.hint)
        return join_address(local_host_towards(masters), 0)
    return address


def host_to_bind(host: str, port: int, *, authenticates: bool, option: str, address_option: str = "") -> str:
    """Return the host on which a port must listen so that other machines reach it under `host`, or warn if they will not.

    Args:
        host, port: where the user has asked the port to listen.
        authenticates: whether the port requires a secret or a certificate from its clients.
        option: the command's option for this port, such as "--listen", for the warning.
        address_option: the option that sets the address which the port announces, if it announces one.
    """
    is_own_name = is_own_name_on_loopback(host)
    if is_own_name and authenticates:
        _LOG.info("%s is a loopback address on this machine, so %s listens on all interfaces", host, join_address(host, port))
        return ALL_INTERFACES
    if is_loopback_in_disguise(host):
        reason = "a port without authentication listens only where you ask" if is_own_name else "it is not this machine's own name"
        remedy = f"{option} 0.0.0.0:{port or 'PORT'}"
        if address_option:
            remedy += f" {address_option} {host}:{port or 'PORT'}"
        _LOG.warning(
            "other machines cannot reach %s, because %s is a loopback address here (see /etc/hosts) and %s. To serve them, pass %s",
            join_address(host, port),
            host,
            reason,
            remedy,
        )
    return host


async def create_server(protocol: Callable[[], asyncio.BaseProtocol], host: str, port: int, **options: Any) -> asyncio.Server:
    """Do what asyncio's `create_server` does, but only at `addresses_to_bind`, and with the same port for all even if `port` is 0."""
    ip_addresses = None if host == ALL_INTERFACES else addresses_to_bind(host)
    listen = partial(asyncio.get_running_loop().create_server, protocol, ip_addresses, **options)
    for _ in range(_ATTEMPTS_FOR_A_COMMON_PORT):
        server = await listen(port)
        ports = {listener.getsockname()[1] for listener in server.sockets}
        if len(ports) == 1:
            return server
        server.close()
        with suppress(OSError):  # Another program may have this port in the other family.
            return await listen(min(ports))
    raise OSError(errno.EADDRINUSE, "no port is free for both IPv4 and IPv6")

"""Parses, builds and checks the addresses of nodes.

An address is "host:port". With certificates, the address of a client also names the owner of its certificate: "ann@host:port".
A client without a port has a *return address*, such as "client:9f86d081884c7d659a2f" or "ann@client:9f86d081884c7d659a2f".
"""

from __future__ import annotations

import errno
import ipaddress
import re
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from hashlib import sha256
from urllib.parse import quote, unquote

from bloompy.errors import AuthenticationError, TransportError
from bloompy.runtime.groups.addresses import members_of
from bloompy.runtime.machine.name_lookup import addresses_to_try, family_of, ip_addresses_of, socket_address_of
from bloompy.runtime.transports.loopback_names import is_own_name_on_loopback

_RETURN_ADDRESS = re.compile(r"([^@]{0,250}@)?client:[0-9a-f]{20}")


def split_address(address: str) -> tuple[str, int]:
    """Return the host and the port of "host:port" or "[IPv6]:port". An owner before an "@" is ignored.

    Raises:
        TransportError: if the text is not such an address.
    """
    host, colon, port = address.rpartition(":") if isinstance(address, str) else ("", "", "")
    host = host.rpartition("@")[2]
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    # A peer may have chosen this address. So check it fully here. Otherwise `int` or a socket function would later raise an error that is
    # not a TransportError.
    is_port = port.isascii() and port.isdigit() and len(port) <= 5 and int(port) < 65_536
    if not (colon and _is_host(host) and is_port):
        raise TransportError(f"{address!r:.200} is not an address", hint='write "host:port", for example "127.0.0.1:4000"')
    return host, int(port)


def check_listen_type(listen: object, option: str = "listen") -> None:
    """Raise TransportError unless an address to listen on is a text or None. The hint converts a port or a pair of `socket`."""
    match listen:
        case None | str():
            return
        case (str() as host, int() as port):
            example = join_address(host or "0.0.0.0", port)
        case int() if not isinstance(listen, bool):
            example = join_address("127.0.0.1", listen)
        case _:
            example = "127.0.0.1:4000"
    raise TransportError(f"{option}={listen!r:.200} is not an address", hint=f'write "host:port", as in {option}="{example}"')


def check_single_address(address: str) -> None:
    """Raise TransportError unless a text is the address of one node. For the address of a group, the error lists its members."""
    members = members_of(address)
    if len(members) > 1:
        raise TransportError(f"{address} is a group, but only one node can answer this", hint=f"name one of {', '.join(members)}")
    split_address(address)


def _is_host(host: str) -> bool:
    """Return whether the socket functions would accept this text as a host name."""
    try:
        return b"\0" not in host.encode("idna") and host != ""
    except UnicodeError:
        return False


def join_address(host: str, port: int) -> str:
    """Return "host:port", with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def client_address(owner: str, address: str) -> str:
    """Return the address of a client that has a certificate: "owner@host:port". The owner is a user's name, or "" for a server.

    A client can run on any machine, so its certificate does not name a host. When a server connects back to the client, it checks the
    certificate's owner instead of the host. That way, answers never reach another user who later listens at the same port.
    """
    return f"{quote(owner, safe='')}@{address}"


def return_address(key: bytes) -> str:
    """Return the address of the client that has this random key. Anybody may see the address, but nobody can find the key from it."""
    return f"client:{sha256(key).hexdigest()[:20]}"


def is_return_address(address: str) -> bool:
    """Return whether an address is that of a client without a port."""
    return _RETURN_ADDRESS.fullmatch(address) is not None


def owner_of(address: str) -> str | None:
    """Return the owner in the address of a client, or None if the address has none."""
    owner, mark, _ = address.rpartition("@")
    return unquote(owner) if mark else None


def check_listen_address(listen: str, proved: bool, address: str) -> tuple[str, int]:
    """Check that a node may listen on an address, and return its host and port.

    Args:
        listen: "host:port".
        proved: whether peers must authenticate.
        address: the address at which peers reach this node; "" if that is `listen`.

    Raises:
        AuthenticationError: if other machines could send to the node without authentication.
        TransportError: if peers would not know where to send.
    """
    host, port = split_address(listen)
    if not is_loopback(host) and not proved:
        raise AuthenticationError(
            f"{listen} can be reached from other machines, and anybody could send to it",
            hint="give all nodes the same secret, or certificates for TLS, or listen on 127.0.0.1",
        )
    if is_unspecified(host) and not address:
        raise TransportError(
            f"{listen} means all interfaces, so peers do not know where to send",
            hint='name the address of this node for its peers: --address HOST:PORT, or Program(me="host:port")',
        )
    return host, port


def cannot_listen(address: str, error: OSError) -> TransportError:
    """Return the error to raise when the operating system does not let a node listen on an address."""
    if error.errno == errno.EADDRINUSE:
        hint = "choose another port, or port 0 for any free one"
        return TransportError(f"cannot listen on {address}: the port is already in use", hint=hint)
    is_foreign_host = error.errno == errno.EADDRNOTAVAIL or isinstance(error, socket.gaierror)
    return TransportError(f"cannot listen on {address}: {error}", hint="listen on an address of this machine" if is_foreign_host else None)


def is_loopback(host: str) -> bool:
    """Return whether the host is a loopback address, which only this machine can reach."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def is_unspecified(host: str) -> bool:
    """Return whether the host means "all interfaces", such as 0.0.0.0. Peers cannot send to such an address."""
    try:
        return ipaddress.ip_address(host).is_unspecified
    except ValueError:
        return False


def own_address(peers: Sequence[str]) -> str:
    """Return an address on which this process can listen for some peers, and which they can pass on to other machines.

    The port is 0, which means any free port. The host is the local interface that leads to the first peer that can be resolved and reached.
    If that peer is this machine, under a name that has a loopback address here, the host is that name.

    Args:
        peers: at least one address, as "host:port", or of a group.

    Raises:
        TransportError: if no peer has a host that can be resolved and reached from here.
    """
    return join_address(_towards_first_reachable(peers, _host_to_announce), 0)


def local_host_towards(peers: Sequence[str]) -> str:
    """Return the local IP address from which this machine would send to some peers. Unlike `own_address`, this contacts none of them.

    The argument and the errors are those of `own_address`.
    """
    return _towards_first_reachable(peers, lambda host, port: _source_address(ip_addresses_of(host), port))


def _towards_first_reachable(peers: Sequence[str], own_host_towards: Callable[[str, int], str]) -> str:
    """Return the result of `own_host_towards` for the first peer for which it raises no OSError."""

    def towards(peer: str) -> str:
        host, port = split_address(peer)
        if is_loopback(host):
            return "127.0.0.1" if host == "localhost" else host
        try:
            return own_host_towards(host, port)
        except OSError as error:
            hint = "check the name, and the network of this machine"
            raise TransportError(f"{peer} cannot be reached: {error}", hint=hint) from error

    peers = [member for peer in peers for member in (members_of(peer) if isinstance(peer, str) else [peer])]
    for peer in peers[:-1]:
        with suppress(TransportError):
            return towards(peer)
    return towards(peers[-1])


def _host_to_announce(peer_host: str, port: int) -> str:
    if is_own_name_on_loopback(peer_host):
        return peer_host
    # If the peer has both an IPv6 and an IPv4 address, we announce ours of the family that gets through.
    return _source_address(addresses_to_try(peer_host, port), port)


def _source_address(ip_addresses: list[str], port: int) -> str:
    """Return the local IP address from which this machine would send to the first of these addresses that has a route."""

    def source_towards(ip_address: str) -> str:
        with socket.socket(family_of(ip_address), socket.SOCK_DGRAM) as probe:
            probe.connect(socket_address_of(ip_address, port))  # Connecting a UDP socket sends nothing; it only selects the route.
            return str(probe.getsockname()[0])

    for ip_address in ip_addresses[:-1]:
        with suppress(OSError):
            return source_towards(ip_address)
    return source_towards(ip_addresses[-1])


def address_of_peer(peer: str) -> str:
    """Return the address in the name of a peer. TCP adds the remote end of its socket, which changes if the peer connects again."""
    return peer.partition(" (")[0]

"""Gives each member of a group on this machine a `--web` port of its own."""

from __future__ import annotations

from pathlib import Path

from bloompy.commands.serving.launchers import free_addresses, listener_at
from bloompy.runtime.transports.addresses import cannot_listen, join_address, split_address


class MemberWebPorts:
    """The first member gets the address that the user has given, and the others get free ports on its host.

    Args:
        first: the value of --web. Port 0 means a free port.
        secret_file: the value of --web-secret-file, or None.

    Attributes:
        addresses: the address of each member's port, by the member's own address. A member keeps it when it restarts.

    Raises:
        TransportError: no server can listen at `first`.
    """

    def __init__(self, first: str, secret_file: Path | None) -> None:
        self._host, self._port = split_address(first)
        self._secret_options = ["--web-secret-file", str(secret_file)] if secret_file else []
        self.addresses: dict[str, str] = {}
        try:
            listener_at(first).close()  # On a host that is not this machine, the search for a free port would never end.
        except OSError as error:
            raise cannot_listen(first, error) from error

    def options(self, member: str, group: list[str]) -> list[str]:
        """Return the command-line options of a member. `group` has the addresses of all members, which may not listen yet."""
        if member not in self.addresses:
            taken = [*self.addresses.values(), *(join_address(self._host, split_address(other)[1]) for other in group)]
            is_given = self._port and not self.addresses
            self.addresses[member] = join_address(self._host, self._port) if is_given else free_addresses(1, taken, self._host)[0]
        return ["--web", self.addresses[member], *self._secret_options]

"""Who a server is: its name, its identity, its machine, and how much data it keeps."""

from __future__ import annotations

import hashlib
import os
import socket
from collections.abc import Callable
from typing import Any

from attrs import define, field

from bloompy.errors import UsageError

LONGEST_NAME = 64


def checked_name(name: Any) -> str:
    """The name of a server; "" for none.

    Raises:
        UsageError: if it is not a short text of printable characters.
    """
    if not isinstance(name, str) or len(name) > LONGEST_NAME or not name.isprintable() or name != name.strip():
        hint = f'give a text of at most {LONGEST_NAME} printable characters, with no space at either end, such as "datanode1"'
        raise UsageError(f"{name!r:.80} cannot be the name of a server", hint=hint)
    return name


def _unknown() -> None:
    return None


@define
class About:
    """What a node tells the cluster's page about itself. A server that knows better sets the attributes before it starts the node.

    Attributes:
        name: what people call it; "" if nobody named it.
        identity: the same after a restart with the same data, at any port; "" if it keeps no data.
        host: the name of its machine.
        data_bytes: a function that returns the size of its data on disk, or None.
    """

    name: str = field(default="", converter=checked_name)
    identity: str = ""
    host: str = field(factory=socket.gethostname)
    data_bytes: Callable[[], int | None] = _unknown

    def keeps(self, store: Any, address: str = "") -> None:
        """Take identity and size from a store, if it is a file.

        Args:
            store: any `Store`, or None.
            address: that of a replica, which keeps it for good. It tells apart containers that have the same host name and path.
        """
        path = getattr(store, "path", None)
        if isinstance(path, str | os.PathLike):
            place = os.fsencode(f"{self.host}\0{os.path.realpath(path)}\0{address}")
            self.identity = f"store-{hashlib.sha256(place).hexdigest()[:12]}"
            self.data_bytes = lambda: getattr(store, "size_bytes", None)

"""`ServerInfo`, which describes a server to observers: its name, identity, machine, data size and health."""

from __future__ import annotations

import hashlib
import os
import socket
from collections.abc import Callable, Mapping
from typing import Any

from attrs import define, field

from bloompy.base.display_names import default_name
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.runtime.observing.health import Health, run_checks
from bloompy.runtime.observing.lengthened_timeouts import LengthenedTimeouts
from bloompy.runtime.shown_errors import ShownErrors

LONGEST_NAME = 64


def checked_name(name: Any) -> str:
    """Validate the name of a server, and return it. The empty name is valid, and means that the server has none.

    Raises:
        UsageError: if the name is not a short text of printable characters.
    """
    if not isinstance(name, str) or len(name) > LONGEST_NAME or not name.isprintable() or name != name.strip():
        hint = f'give a text of at most {LONGEST_NAME} printable characters, with no space at either end, such as "datanode1"'
        raise UsageError(f"{name!r:.80} cannot be the name of a server", hint=hint)
    return name


def _unknown() -> None:
    return None


@define
class ServerInfo:
    """What a node tells the cluster's page about itself. A server can replace the defaults before it starts its node.

    Attributes:
        name: the name that the operator gave the server, or "".
        identity: an id that stays the same when the server restarts with the same data, even at another port; "" if it keeps no data.
        host: the name of its machine.
        data_bytes: a function that returns the size of its data on disk, or None if that is unknown.
        may_change_port: whether the server may restart at another port. Observers then recognize it by its identity instead of its port.
        shortage: a function that returns a text if the store has run out of a resource, such as disk space. Otherwise it returns "".
        disk_fault: a function that returns why the store cannot be written any more, or "".
        checks: health checks, which report whether the server can take requests. They are called between two ticks.
        row_observers: maps a channel to a function that gets the arriving rows, so that health checks can use them.
            Unlike an `on_insert` callback, the function does not change how the node ticks. While the node has many requests, the function
            gets only the rows of some ticks.
        members: a function that returns the addresses of all members, if the server is in a group.
        leader: for a replica of such a group, a function that returns the address of its leader, or "".
        replicas: for such a replica, a function that returns the members of its own partition.
        heartbeat: the id of the node's thread, and the monotonic time at which that thread was last responsive; None until the node runs.
        group_layout: the first members of each partition, if the server is in a group.
        lengthened_timeouts: the timeouts that the server has lengthened because of stalls.
        compare_params: answers the question "params" of another member, or is None if the server compares none.
        shown: takes the private values of the server's program out of the error of a check.
    """

    name: str = field(default="", converter=checked_name)
    identity: str = ""
    host: str = field(factory=socket.gethostname)
    data_bytes: Callable[[], int | None] = _unknown
    may_change_port: bool = False
    shortage: Callable[[], str] = str
    checks: list[Callable[[], Health]] = field(factory=list)
    row_observers: dict[str, Callable[[PlainRow], None]] = field(factory=dict)
    members: Callable[[], list[str]] = list
    leader: Callable[[], str] | None = None
    replicas: Callable[[], tuple[str, ...]] = tuple
    heartbeat: tuple[int, float] | None = None
    disk_fault: Callable[[], str] = str
    group_layout: tuple[tuple[str, ...], ...] = ()
    lengthened_timeouts: LengthenedTimeouts = field(factory=LengthenedTimeouts, init=False)
    compare_params: Callable[[Mapping[str, str]], object] | None = None
    shown: ShownErrors = field(factory=ShownErrors)

    def called(self, program: type, address: str) -> str:
        """Return the name that pages and recordings show for the server: its given name, or else a `default_name`."""
        kind = getattr(program, "__kind__", program.__name__)
        return self.name or default_name(kind, address, self.identity if self.may_change_port else "")

    def health(self) -> Health:
        """Return the combined result of the health checks.

        If the store reports a `shortage`, return only the shortage. The checks would fail too, but only as a consequence.
        """
        if shortage := self.shortage():
            return Health(False, f"{shortage}, so it stores no new data")
        if fault := self.disk_fault():
            return Health(False, f"it cannot write to its disk ({fault})")
        return run_checks(tuple(self.checks), self.shown)

    def keeps(self, store: Any, address: str = "") -> None:
        """Set `identity`, `data_bytes`, `shortage` and `disk_fault` from the server's store. Do nothing unless the store is a file.

        Args:
            store: any `Store`, or None.
            address: the permanent address of a replica. It distinguishes containers that have the same host name and store path.
        """
        path = getattr(store, "path", None)
        if isinstance(path, str | os.PathLike):
            place = os.fsencode(f"{self.host}\0{os.path.realpath(path)}\0{address}")
            self.identity = f"store-{hashlib.sha256(place).hexdigest()[:12]}"
            self.data_bytes = lambda: getattr(store, "size_bytes", None)
            self.shortage = lambda: getattr(store, "shortage", "")
            self.disk_fault = lambda: getattr(store, "fault", "")

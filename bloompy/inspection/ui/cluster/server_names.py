"""Chooses the names of servers on the page. The order in which servers were discovered does not matter, so all pages agree."""

from __future__ import annotations

from collections.abc import Iterable

from bloompy.base.display_names import default_name
from bloompy.inspection.ui.cluster.activity_history import ServerHistory
from bloompy.inspection.ui.cluster.status_reply_decoding import WhoReply


def own_name(who: WhoReply, address: str) -> str:
    """Return a server's configured name, or else its default name. Its recording uses the same name."""
    # The default name includes the identity only if the server may restart on another port.
    return who.name or default_name(who.kind, address, who.identity if who.wanders else "")


def assign_unique_names(members: Iterable[ServerHistory]) -> None:
    """Set each server's `name`.

    Servers that share a name get their address appended. But if only one of them is running, that server keeps the plain name.
    """
    by_name: dict[str, list[ServerHistory]] = {}
    for server in members:
        by_name.setdefault(server.own_name or server.address, []).append(server)
    for name, namesakes in by_name.items():
        running = [server for server in namesakes if server.up]
        for server in namesakes:
            server.name = name if [server] in (namesakes, running) else f"{name}@{server.address}"

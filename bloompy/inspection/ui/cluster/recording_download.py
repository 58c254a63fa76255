"""Fetches what the servers of a running cluster have recorded."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from bloompy.errors import BloomError, CallTimeout, UsageError
from bloompy.runtime.explainer.window_transfer import windows_of_node
from bloompy.runtime.recording.incident import NOT_RECORDING, Incident
from bloompy.runtime.recording.window import Window

_WINDOW_S = 25.0
"""The timeout for fetching a recording.

On the node, a separate process reads the recording, and that process times out a little earlier.
"""
_DOWN_S = 1.0
"""The timeout for a server that counts as down. The server is asked anyway, since it may just have restarted."""
_AT_ONCE = 8
"""How many servers are asked at once.

The number is limited because each server starts a process for the request, and several servers may share a machine.
"""

type Ask = Callable[[str, str, Mapping[str, str], float], Awaitable[Any]]
"""Sends a question to a node. The arguments are the address, the question, its parameters, and the timeout in seconds."""


class DownloadTarget(NamedTuple):
    """A server to ask.

    Attributes:
        former: its earlier addresses.
        behind_s: how far its clock is behind that of this machine, roughly.
    """

    address: str
    name: str
    former: Sequence[str]
    behind_s: float
    up: bool


async def fetch_incident(servers: Sequence[DownloadTarget], ask: Ask, since: float, until: float) -> Incident:
    """Fetch all servers' recordings between two times on this machine's clock.

    The returned `Incident` also lists the servers without a recording, with reasons.
    """
    slots = asyncio.Semaphore(_AT_ONCE)
    names: dict[str, str] = {}
    missing: dict[str, str] = {}

    async def download(server: DownloadTarget) -> list[Window]:
        """Fetch one server's windows. Store its name in `names`, and any failure in `missing`."""
        try:
            async with slots:
                windows = await _windows(server, ask, since - server.behind_s, until - server.behind_s)
        except BloomError as error:
            windows = []
            missing[server.address] = "it does not answer" if isinstance(error, CallTimeout) else error.message
        if server.name != server.address:
            names.update(dict.fromkeys([*server.former, *(window.header.address for window in windows), server.address], server.name))
        return windows

    windows = [window for server_windows in await asyncio.gather(*map(download, servers)) for window in server_windows]
    return Incident(windows, names, dict(sorted(missing.items())), since, until, asked=True)


async def _windows(server: DownloadTarget, ask: Ask, since: float, until: float) -> list[Window]:
    """Fetch one server's recording between two times of its own clock. Raise BloomError if that fails, or if the server does not record."""
    # A huge value for "after" asks for the status without any activity history.
    status = await ask(server.address, "who", {"after": str(2**62)}, _WINDOW_S / 5 if server.up else _DOWN_S)
    began = status.get("began", 0.0)
    why_not_recording = (status.get("recording") or {}).get("why")
    try:
        windows = await windows_of_node(lambda question, params: ask(server.address, question, params, _WINDOW_S), since, until)
    except BloomError as error:
        if not why_not_recording or isinstance(error, CallTimeout):
            raise
        windows = []
    if why_not_recording and not windows:
        raise UsageError(f"{NOT_RECORDING} ({why_not_recording})")
    # The last window may come from the process that has just answered. If so, mark that process as still
    # running, even if its last tick is old.
    for last in windows[-1:]:
        last.goes_on |= last.ended is None and last.header.address == server.address and last.header.began > began - 0.1
    return windows

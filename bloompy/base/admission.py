"""Defines `Admission`, with which one of our servers asks for `bloompy/runtime/ticks/request_queue.py`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from attrs import frozen


@frozen
class Admission:
    """Says how many requests the rules of a server may work on at once. A class declares it as `__admission__`.

    Attributes:
        channels: the channels of requests. Each has a column `client`, with the address for the reply. Clients must retry.
            A column `acked`, if there is one, has the lowest number of the session for which the client still waits.
        session, number: the two columns that identify a request. The numbers of a session grow.
        open_in: the tables that have a row for each request on which the rules are still working.
        limit: the number of such requests, or a function that computes it from the program's params.
        reply: the channel of the replies, if they can be large. The server then sends few of them in one frame.
        weight: gets the columns `op` and `args` of a request, and returns for how many requests it counts, because its reply may be large.
            Nobody has checked these values yet. With None, each request counts once.
        weighed_in: those of `open_in` in which such requests can wait. They have the same two columns.
        shorten: gets the row of a large request as it arrives. If the rules will refuse it for its size, it returns a smaller row that
            they refuse too, and otherwise the same one. It also returns how many bytes that saves.
    """

    channels: tuple[str, ...]
    session: str
    number: str
    open_in: tuple[str, ...]
    limit: int | Callable[[Mapping[str, Any]], int]
    reply: str = ""
    weight: Callable[[Any, Any], int] | None = None
    weighed_in: tuple[str, ...] = ()
    shorten: Callable[[tuple[Any, ...]], tuple[tuple[Any, ...], int]] | None = None

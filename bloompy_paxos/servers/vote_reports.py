"""`VoteReporter` stops a replica that starts with an older copy of its store, which has the right name but lacks votes.

Members tell each other the last slot in which they have voted, and repeat what they have heard in their greetings.
That slot is durable and never decreases. So a store that is behind what a witness has heard of it must be a copy.

A witness forgets all this when it stops. So an operator can still put back the stores of all members together.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Any, NoReturn
from zlib import crc32

from attrs import evolve
from msgspec import Struct

from bloompy.engine.machine import Machine
from bloompy.runtime.transports.greeting import Greeting
from bloompy.runtime.transports.peer_reports import PeerReports

_MOST_WITNESSED = 8
"""A greeting has little room, so it names at most this many stores."""


class VoteReport(Struct, frozen=True):
    """The member `sender` has voted up to `slot`. `store` is the checksum of the name of its store."""

    sender: str
    store: int
    slot: int


class VoteReporter(ABC):
    """The `Reporter` of votes. The constructor adds it to `reports`. The caller must add `check` to the transport's greeting checks.

    `machine` runs a `MultiPaxos`, as the module with the name `log`.
    """

    channel = "replica:votes"
    report_class: type[Any] = VoteReport

    def __init__(self, machine: Machine, log: str, reports: PeerReports) -> None:
        self._machine = machine
        self._log = log
        self._reports = reports
        self._sent: dict[str, VoteReport] = {}  # the last report to each member
        self._heard: dict[str, VoteReport] = {}  # the last report from each member
        reports.add(self)

    def announce(self, greeting: Greeting) -> Greeting:
        """Repeat what the other members have reported."""
        heard = [self._heard[peer] for peer in self._peers() if peer in self._heard]
        witnessed = tuple((report.store, report.slot) for report in heard[:_MOST_WITNESSED])
        return greeting if witnessed == greeting.witnessed else evolve(greeting, witnessed=witnessed)

    def run_round(self) -> None:
        """Report new votes to the members that are connected."""
        own = self._own_report()
        for peer in self._peers():
            if own is not None and own.slot and self._sent.get(peer) != own and self._reports.greeting_of(peer) is not None:
                self._sent[peer] = own
                self._reports.send(peer, self, own)

    def take(self, report: VoteReport) -> None:
        """Remember a member's report, unless it has reported later votes of that store."""
        last = self._heard.get(report.sender, report)
        if report.sender in self._peers() and (report.store != last.store or report.slot >= last.slot):
            self._heard[report.sender] = report

    def check(self, address: str, greeting: Greeting) -> None:
        """Stop the replica and reject the connection if a member knows of later votes of this store."""
        self._sent.pop(address, None)  # It may have restarted.
        own = self._own_report() if greeting.witnessed and address in self._peers() else None
        if own is not None and dict(greeting.witnessed).get(own.store, 0) > own.slot:
            self._stop(address)

    @abstractmethod
    def _store_name(self) -> str | None:
        """Return a text that only this replica's store and its copies have, or None if there is none yet."""

    @abstractmethod
    def _stop(self, witness: str) -> NoReturn:
        """Stop the replica, and raise the error that rejects the connection with the member `witness`."""

    def _read(self, table: str) -> Any:
        return self._machine.evaluator.read(f"{self._log}.{table}")

    def _peers(self) -> list[str]:
        _, members, _ = self._read("config").get((), ((), (), 0))
        return [member for member in members if member != self._machine.me]

    def _own_report(self) -> VoteReport | None:
        """Return how far this replica has voted, or None while its store has no name."""
        if (store := self._store_name()) is None:
            return None
        # The log deletes votes only in the tick that raises `truncated` to their slot.
        (truncated,) = self._read("truncated").get((), (0,))
        return VoteReport(self._machine.me, crc32(store.encode()), max(truncated, max(self._read("vote"), default=0)))

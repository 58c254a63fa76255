"""`OlderStoreCheck` stops the member of a replicated group that starts with an older copy of its store."""

from __future__ import annotations

from typing import NoReturn

from bloompy.runtime.driver import Driver
from bloompy.runtime.transports.peer_reports import PeerReports
from bloompy_paxos.replication.admission import OwnStore
from bloompy_paxos.rules.sequencer import LOG
from bloompy_paxos.servers.vote_reports import VoteReporter


class OlderStoreCheck(VoteReporter):
    """The `VoteReporter` of a member. The log alone shows an older copy only if the member has given it input since."""

    def __init__(self, log_driver: Driver, store: OwnStore, reports: PeerReports) -> None:
        super().__init__(log_driver.machine, LOG, reports)
        self._store = store
        self._log_driver = log_driver

    def _store_name(self) -> str:
        return self._store.name

    def _stop(self, witness: str) -> NoReturn:
        self._log_driver.run_guarded(self._store.reject)  # This ends the node.
        self._store.reject()

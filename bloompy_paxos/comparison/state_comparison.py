"""`StateComparison` lets a replica that runs a user's class exchange digests of its state with the other members.

A replica sends its reports only to members whose greeting asks for them. Our own classes get none.
"""

from __future__ import annotations

import logging
from typing import Any

from attrs import evolve

from bloompy.runtime.node import Node
from bloompy.runtime.transports.greeting import Greeting
from bloompy_paxos.comparison.peer_verdicts import PeerVerdicts, Report
from bloompy_paxos.comparison.state_digests import StateDigests

_LOG = logging.getLogger("bloompy.node")

FEATURE = "state digests"
"""A replica that takes reports names this among the features of its greeting."""


class StateComparison:
    """The `Reporter` that compares states. The constructor adds it to the reports and health checks of a node that has not started.

    It stops the node with ReplicasDiffer if a majority agrees on another state.
    """

    channel = "replica:digests"
    report_class: type[Any] = Report

    def __init__(self, node: Node[Any]) -> None:
        self._node = node
        digests = StateDigests(node.program, lambda checkpoint: self._verdicts.add_checkpoint(checkpoint))
        self._verdicts: PeerVerdicts = PeerVerdicts(node.program.me, digests.columns)
        self._has_adapter = digests.has_adapter
        self._logged_peers: list[str] = []
        self._logged_remark = ""
        node.peer_reports.add(self)
        node.about.checks.append(self._verdicts.health)

    def announce(self, greeting: Greeting) -> Greeting:
        """Ask the other members for their reports. Without a `LogComparison`, also tell the status commands of failed entries."""
        if self._has_adapter:
            greeting = evolve(greeting, failed_commands=self._node.program.log.verdict_count[()].total)
        return greeting if FEATURE in greeting.features else evolve(greeting, features=(*greeting.features, FEATURE))

    def take(self, report: Report) -> None:
        """Keep a report for the next rounds."""
        self._verdicts.add_report(report)

    def run_round(self) -> None:
        """Compare, and send this replica's report."""
        self._verdicts.me = self._node.program.me  # A program may get its address only when its node opens.
        reports = self._node.peer_reports
        report = self._verdicts.run_round()
        for peer in self._verdicts.peers:
            greeting = reports.greeting_of(peer)
            if greeting is not None and FEATURE in greeting.features:
                reports.send(peer, self, report)
        self._act_on_verdicts()

    def _act_on_verdicts(self) -> None:
        """Log what is new, and stop the node if it is outvoted."""
        verdicts = self._verdicts
        if (error := verdicts.error()) is not None:
            if verdicts.must_stop:
                self._node.abort(error)
            elif not set(verdicts.differing_peers).issubset(self._logged_peers):
                _LOG.error("%s; %s", error, error.hint)
        self._logged_peers = verdicts.differing_peers
        remark = verdicts.uncompared()
        if remark and remark != self._logged_remark:
            _LOG.warning("%s: %s", verdicts.me, remark)
        self._logged_remark = remark

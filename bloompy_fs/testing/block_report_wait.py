"""Wait until the NameNodes have received the block reports of all DataNodes.

A server that has just started accepts connections before the reports are complete, and a client cannot ask whether they are complete.
So this module counts rows in the tables of the servers, as `bloompy ui` does. That works for servers in threads and in processes.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import count

from bloompy.errors import CallTimeout, UsageError
from bloompy.explainer.observer_protocol import ANSWER, ASK, MESSAGES
from bloompy.runtime.clients.blocking_client import BlockingClient
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.tools.serving.launchers import wait_for
from bloompy.transports.client_transport import ClientTransport
from bloompy.transports.credentials import Secret

_ANSWER_S = 2.0
"""The timeout of one query to a server. After a timeout, the query is retried."""


def wait_for_reports(namenodes: Sequence[str], datanodes: Mapping[str, str], secret: Secret) -> None:
    """Wait until each NameNode knows each DataNode, with all of its chunks.

    Args:
        namenodes: the addresses of the running NameNodes.
        datanodes: the addresses of the running DataNodes, by the names that the NameNodes use for them.
        secret: the credentials of the servers.

    Raises:
        TimeoutError: a NameNode still lacks a report after a minute.
    """
    if not namenodes:
        return
    with _ServerTableReader(ProtocolPeer(MESSAGES, ClientTransport(namenodes, secret=secret))) as tables:
        for namenode in namenodes:
            for node, address in datanodes.items():
                description = f"the DataNode at {address} to report its chunks to the NameNode at {namenode}"
                wait_for(partial(tables.has_reported, namenode, node, address), description)


class _ServerTableReader(BlockingClient[ProtocolPeer]):
    """Reads the tables of running servers. Use it in a `with` block."""

    _request_ids = count()

    def has_reported(self, namenode: str, node: str, address: str) -> bool:
        """Return whether a NameNode has a DataNode's block report.

        The NameNode must know the DataNode's current address, and at least as many chunks as the DataNode has.
        """
        try:
            # Check the address first. A NameNode forgets the chunks of a restarted DataNode in the tick in which it learns the new
            # address, so the count below cannot come from before the restart.
            if not self._count(namenode, "datanode", address):
                return False
            return self._count(address, "local", "") <= self._count(namenode, "hb_chunk", node)
        except CallTimeout:
            return False

    def _count(self, server: str, table: str, text: str) -> int:
        """Return how many rows in a table of a server contain a text."""
        question = server, self._client.address, next(self._request_ids), "find", (("table", table), ("text", text))
        answer = json.loads(self._run(partial(self._client.call, ASK, question, reply=ANSWER, timeout_s=_ANSWER_S)).answer)
        if "error" in answer:
            raise UsageError(f"the server at {server} cannot count the rows of {table}: {answer['error']}", hint=answer.get("hint"))
        return int(answer["total"])

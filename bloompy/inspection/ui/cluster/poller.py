"""Polls the servers of a real cluster while a page is open, and forwards the page's questions to them.

Polling starts with the addresses that the user named, and extends to all servers that the polled servers know. `ClusterPoller` is
asynchronous. `LiveClusterSource` wraps it for the views, which run in threads.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Iterable, Mapping, Sequence
from itertools import count
from typing import Any, Self

from attrs import evolve

from bloompy.errors import AuthenticationError, CallTimeout, IncompatibleVersion, UsageError
from bloompy.inspection.ui.cluster.activity_history import Stretch
from bloompy.inspection.ui.cluster.event_log.collector import EventLogCollector, PollAnswer
from bloompy.inspection.ui.cluster.explainer_warmup import LEADERS, ExplainerWarmup
from bloompy.inspection.ui.cluster.failure_detector import PATIENCE, REFUSED, PollFailureDetector
from bloompy.inspection.ui.cluster.nodes_json import LinkTraffic
from bloompy.inspection.ui.cluster.recording_download import DownloadTarget, fetch_incident
from bloompy.inspection.ui.cluster.status_reply_decoding import WhoReply, read_who
from bloompy.inspection.ui.query_params import number
from bloompy.program import Bloom
from bloompy.runtime.clients.blocking_client import BlockingClient
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.explainer.observer_protocol import ANSWER, ASK, MESSAGES
from bloompy.runtime.groups.addresses import members_of
from bloompy.runtime.observing.tick_rates import HALF_S
from bloompy.runtime.recording.incident import Incident
from bloompy.runtime.transports.client_transport import ClientTransport
from bloompy.runtime.transports.credentials import Secret, credentials_of

_ANSWER_S = 5.0
"""The timeout of an ordinary question."""
EXPLAINED_S = 120.0
"""The timeout of a question to a node's explainer, the process that answers questions about the node's past.

One question takes 20 s at most, but others may be queued before it.
"""
_KEEP_POLLING_S = 75.0
"""Polling continues for this long after a page's last request. Browsers let a hidden page ask only once a minute."""
_AFTER_S = 0.03
"""Servers report their activity per half second. A poll round begins this long after a half second has ended, so that its data is ready."""
_NO_ANSWER = "it is there, but does not answer questions. Is it overloaded or suspended?"


class ClusterPoller:
    """Tracks what the servers of a cluster do. Use it with `async with`.

    A single timer starts the poll rounds, and a `PollFailureDetector` chooses the addresses for each round.

    Args:
        addresses: "host:port" of some servers, or the address of a group.
        secret: the cluster's secret, or None.
        programs: the user's program classes, which are passed on to each fetched `Incident`.

    Entering the `async with` block raises TransportError if none of the addresses can be reached from this machine.
    """

    def __init__(self, addresses: Sequence[str], secret: Secret, programs: Sequence[type[Bloom]] = ()) -> None:
        if not addresses:
            raise UsageError("there is no node to ask", hint='name one, as "127.0.0.1:7070"')
        tls = credentials_of(secret).tls
        if tls is not None and tls.subject is not None and not tls.subject.is_server:
            hint = "give --tls a directory with the certificate of a server"
            raise UsageError(f"servers show their tables only to servers, and this is the certificate of {tls.subject}", hint=hint)
        self.named = tuple(dict.fromkeys(member for address in addresses for member in members_of(address)))
        # The lambda is needed because the transport does not exist until `__aenter__`.
        self._detector = PollFailureDetector(self.named, lambda address: self._transport.trouble(address))  # noqa: PLW0108
        self.history = self._detector.history
        self._secret = secret
        self._programs = programs
        self._event_log = EventLogCollector()
        self._numbers = count(-1, -1)  # request numbers for `ask`; polls use the positive ones
        self._timer: asyncio.TimerHandle | None = None
        self._last_request_at = 0.0
        self._warmup = ExplainerWarmup(lambda address: self.ask(address, "prepare", {}, EXPLAINED_S))

    async def __aenter__(self) -> Self:
        self._transport = ClientTransport(self.named, secret=self._secret, is_operator=True)
        self._transport.on_hang_up = self._hung_up
        self._peer = ProtocolPeer(MESSAGES, self._transport)
        self._peer.listen(ANSWER, self._answered)
        await self._peer.__aenter__()
        self._patient_until = time.monotonic() + PATIENCE * HALF_S
        return self

    async def __aexit__(self, *exception: Any) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        self._warmup.close()
        await self._peer.__aexit__(*exception)

    # -- for the views

    async def overview(self, after: int) -> dict[str, Any]:
        """Return what has changed since the history's revision number `after`, as the JSON of a `ClusterOverview`."""
        self._keep_polling()
        now = time.time()
        for address in [server.address for server in self.history.members.values() if server.leading][:LEADERS]:
            self._warmup.want(address, time.monotonic())
        self._add_logged_outages(now)
        return self.history.overview_json(after, now, self._silent(), self._detector.missing(now))

    def _add_logged_outages(self, now: float) -> None:
        """Give the history the outages of the event log, which also knows those from times when nobody polled."""
        outages = self._event_log.outages(now)

        def periods(server_id: str, kind: str) -> list[Stretch]:
            return [[outage.at, outage.until] for outage in outages.get(server_id, ()) if outage.kind == kind]

        for server in self.history.members.values():
            server.logged_downs = periods(server.id, "down")
            server.logged_stalls = periods(server.id, "still")

    async def stories(self) -> list[dict[str, Any]]:
        """Return the event log as JSON, newest story first."""
        self._keep_polling()
        return self._event_log.stories_json(time.time())

    async def links(self, moment: int) -> list[LinkTraffic]:
        """Return the traffic on each link at a moment."""
        return self.history.links(moment)

    async def silent(self) -> list[tuple[str, str]]:
        """Return the addresses that the user gave but that have never answered, each with the reason.

        Just after the start, wait briefly for answers.
        """
        self._keep_polling()
        while not all(why for _, why in self._silent()) and time.monotonic() < self._patient_until:
            await asyncio.sleep(0.02)
        return self._silent()

    async def answers(self) -> bool:
        """Return whether any server is up."""
        await self.silent()
        return any(server.up for server in self.history.members.values())

    async def servers(self) -> list[DownloadTarget]:
        """Return all servers, including those that we know only through their peers.

        If some addresses have not answered their first poll yet, wait up to a few seconds for them.
        """
        await self.silent()
        detector = self._detector
        until = time.monotonic() + 2 * PATIENCE * HALF_S
        while time.monotonic() < until and not all(map(self._has_poll_result, detector.contacts)):
            await asyncio.sleep(0.02)
        behind_s = {address: contact.shift * HALF_S for address, contact in detector.contacts.items()}
        with_column = [
            DownloadTarget(server.address, server.name, server.former, behind_s.get(server.address, 0.0), server.up)
            for server in self.history.members.values()
        ]
        server_addresses = [
            address for address, contact in detector.contacts.items() if (contact.kind or address in self.named) and not contact.passive
        ]
        return with_column + [
            DownloadTarget(address, address, (), 0.0, False) for address in server_addresses if detector.member(address) is None
        ]

    def _has_poll_result(self, address: str) -> bool:
        """Return whether the first poll of an address has had a result: an answer, a timeout or an error. Clients get no poll."""
        contact = self._detector.contacts[address]
        return bool(contact.passive or contact.answered_at or contact.missed or contact.refusal or self._transport.trouble(address))

    async def incident(self, since: float, until: float) -> Incident:
        """Fetch what all servers recorded between two times, given by this machine's clock."""
        return evolve(await fetch_incident(await self.servers(), self.ask, since, until), programs=self._programs)

    async def incident_at(self, address: str, since: float, until: float) -> Incident:
        """Fetch what all servers recorded between two times, given by the clock of the server at `address`."""
        behind_s = next((server.behind_s for server in await self.servers() if address in (server.address, *server.former)), 0.0)
        return await self.incident(since + behind_s, until + behind_s)

    async def ask(self, address: str, question: str, params: Mapping[str, str], timeout_s: float = _ANSWER_S) -> Any:
        """Send a question to one node, and return its decoded answer.

        Raises:
            BloomError: the node rejects the question, or does not answer in time.
        """
        # The page asks for tables when the user selects a server. So this question tells us which server is selected.
        if question == "tables":
            self._detector.watched = address
            self._warmup.want(address, time.monotonic())
        # A moment is a numbered half second on the page's clock. The node does not know these numbers, so we send it the end of the moment,
        # as a time on its own clock.
        if "past" in params and "moment" in params and (contact := self._detector.contacts.get(address)) is not None:
            params = {**params, "at": repr((number(params, "moment") + 1 - contact.shift) * HALF_S)}
        row = (address, self._peer.address, next(self._numbers), question, tuple(params.items()))
        try:
            answer = await self._call(address, row, timeout_s)
        except CallTimeout, IncompatibleVersion, AuthenticationError:
            raise CallTimeout(f"{address} does not answer", hint=self._transport.trouble(address) or None) from None
        decoded = json.loads(answer.answer)
        if isinstance(decoded, dict) and "error" in decoded:
            raise UsageError(decoded["error"], hint=decoded.get("hint"))
        return decoded

    async def _call(self, address: str, row: tuple[Any, ...], timeout_s: float) -> Any:
        """Return a node's answer to a row, or raise CallTimeout.

        A long timeout is for a node that works on the question. A node whose port is closed gets only the ordinary one.
        """
        call = asyncio.ensure_future(self._peer.call(ASK, row, reply=ANSWER, timeout_s=timeout_s))
        try:
            while True:
                await asyncio.wait([call], timeout=_ANSWER_S)
                if call.done():
                    return call.result()
                if self._transport.trouble(address) == REFUSED:
                    raise CallTimeout(f"{address} is not running")
        finally:
            call.cancel()

    async def has_view(self, name: str) -> bool:
        """Return whether the program of any known server declares this view."""
        self._keep_polling()
        return any(name in server.views for server in self.history.members.values())

    async def providers(self, name: str) -> list[str]:
        """Return the addresses of the servers that answer for a view."""
        return self.history.viewed(name)

    async def view(self, name: str, params: Mapping[str, str]) -> list[dict[str, Any]]:
        """Ask each server that provides a view, and return one entry per server.

        An entry has the server's address in "node". It also has either "lost", after a timeout, or the "answer".
        An entry with an answer has two more keys. "down" lists the addresses of the servers that are down, and "servers" has each server's
        name and downtime.
        """
        cluster_state = {"down": self.history.down(), "servers": self.history.servers(time.time())}

        async def ask_server(address: str) -> dict[str, Any]:
            try:
                return {"node": address, "answer": await self.ask(address, "view", {**params, "view": name}), **cluster_state}
            except CallTimeout:
                return {"node": address, "lost": True}

        return list(await asyncio.gather(*map(ask_server, self.history.viewed(name))))

    def _silent(self) -> list[tuple[str, str]]:
        """Return the result of `silent` without waiting. A reason is "" until it is known."""
        unknown = [address for address in self.named if address in self._detector.contacts and self._detector.member(address) is None]
        return [(address, self._why_silent(address)) for address in unknown]

    def _why_silent(self, address: str) -> str:
        trouble = self._transport.trouble(address)
        contact = self._detector.contacts[address]
        if trouble == REFUSED:
            return f"{trouble}. Is it running, and is this its port?"
        return trouble or contact.refusal or (_NO_ANSWER if contact.missed else "")

    # -- the rounds

    def _keep_polling(self) -> None:
        """Record that a page is open, and start the poll rounds if they have stopped."""
        self._last_request_at = time.monotonic()
        if self._timer is None:
            self._round()

    def _round(self) -> None:
        """Run one poll round and schedule the next. Stop if no page has asked for a long time."""
        if time.monotonic() - self._last_request_at > _KEEP_POLLING_S:
            self._timer = None
            return
        now = time.time()
        pause_s = HALF_S - (now - _AFTER_S) % HALF_S
        # If the next half second is very near, skip it, so that two rounds never follow each other closely.
        self._timer = asyncio.get_running_loop().call_later(pause_s if pause_s > HALF_S / 2 else pause_s + HALF_S, self._round)
        self._send_polls(self._detector.round(now))
        silent = (address for address, contact in self._detector.contacts.items() if contact.missed or contact.lost)
        self._event_log.round(now, {address: self._transport.trouble(address) == REFUSED for address in silent})

    def _hung_up(self, address: str) -> None:
        self._detector.hung_up(address, time.time())
        self._event_log.hung_up(address, time.time())

    def _send_polls(self, addresses: Iterable[str]) -> None:
        """Send the status poll to these addresses."""
        me = self._peer.address
        contacts = self._detector.contacts
        rows = [(address, me, contacts[address].number, "who", self._poll_params(address)) for address in addresses]
        if rows:
            self._peer.send(ASK, *rows)

    def _poll_params(self, address: str) -> tuple[tuple[str, str], ...]:
        """Return the parameters of a poll.

        They tell the node which half second and which event log version we received last, so that it sends only newer data.
        """
        return ("after", str(self._detector.contacts[address].after)), ("stories", str(self._event_log.version(address)))

    def _answered(self, row: Any) -> None:
        """Handle an answer to a poll, and immediately poll any new addresses in it. Answers to `ask` are ignored here."""
        detector = self._detector
        address = detector.addresses.get(row.no)
        contact_count = len(detector.contacts)
        if address is None or self._timer is None:
            return
        try:
            reply = read_who(row.answer)
        except UsageError as error:
            detector.refused(address, error.message)
            return
        detector.record_answer(address, reply, time.time())
        self._feed_event_log(address, reply)
        if len(detector.contacts) > contact_count:
            self._send_polls(detector.newcomers())

    def _feed_event_log(self, address: str, reply: WhoReply) -> None:
        """Pass a server's reply to the event log.

        Skip the reply if it came from a client, or if the server reports an address other than the polled one.
        """
        if reply.address == address and (server := self.history.at(address)) is not None:
            fellows = frozenset(reply.replicas) or frozenset(other.address for other in reply.knows if other.kind == reply.kind)
            answer = PollAnswer(server.id, server.name, address, reply.kind, reply.identity, reply.began, reply.now, fellows, reply.stories)
            self._event_log.record_answer(answer, time.time())


class LiveClusterSource(BlockingClient[ClusterPoller]):
    """A real cluster as a `ClusterSource`. It wraps a `ClusterPoller` in blocking methods, and connects on first use."""

    def overview(self, after: int) -> dict[str, Any]:
        """Return what has changed since the revision `after`, as the JSON of a `ClusterOverview`."""
        return self._run(self._client.overview, after)

    def silent(self) -> list[tuple[str, str]]:
        """Return the addresses that the user gave but that have never answered, each with the reason."""
        return self._run(self._client.silent)

    def answers(self) -> bool:
        """Return whether any server is up."""
        return self._run(self._client.answers)

    def stories(self) -> list[dict[str, Any]]:
        """Return the event log as JSON, newest story first."""
        return self._run(self._client.stories)

    def incident(self, since: float, until: float) -> Incident:
        """Fetch what all servers recorded between two times, given by this machine's clock."""
        return self._run(self._client.incident, since, until)

    def incident_at(self, address: str, since: float, until: float) -> Incident:
        """Fetch what all servers recorded between two times, given by the clock of the server at `address`."""
        return self._run(self._client.incident_at, address, since, until)

    def links(self, moment: int) -> list[LinkTraffic]:
        """Return the traffic on each link at a moment."""
        return self._run(self._client.links, moment)

    def ask(self, node: str, question: str, params: Mapping[str, str]) -> Any:
        """Send a question to one node, and return its answer. Questions about the past or about "why" get the longer timeout."""
        return self._run(self._client.ask, node, question, params, EXPLAINED_S if "past" in params or "why" in question else _ANSWER_S)

    def view(self, name: str, question: str, params: Mapping[str, str]) -> Any:
        """Return the servers' answers for a view that their programs declare. The only valid question is "now"."""
        if question != "now":
            raise UsageError("a running cluster only shows the present")
        return self._run(self._client.view, name, params)

    def providers(self, name: str) -> list[str]:
        """Return the addresses of the servers that answer for a view."""
        return self._run(self._client.providers, name)

    def has_view(self, name: str) -> bool:
        """Return whether the program of any known server declares this view."""
        return self._run(self._client.has_view, name)

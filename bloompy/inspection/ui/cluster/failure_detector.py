"""The failure detector for a real cluster. It decides which addresses to poll, and uses answers and timeouts to tell which servers are up.

The detector starts with the addresses that the user named, and learns others from the answers. For each address it keeps a `PolledAddress`,
called a contact. For each server it keeps a `ServerHistory`, which the web page shows as a column. Addresses and servers are kept apart,
because a server may restart at another address, and an address may belong to a client. Polls are sent in rounds, one round every half
second. Each half second is called a moment, and a server reports its activity per moment.

This module does no I/O and reads no clock. `poller.py` sends the polls, and passes in the time.
"""

from __future__ import annotations

import errno
import math
from collections.abc import Callable, Iterable
from itertools import count

from attrs import define, field

from bloompy.base.display_names import default_name
from bloompy.base.os_compat import portable_os
from bloompy.inspection.ui.cluster.activity_history import REMEMBERED_S, ClusterHistory, ServerHistory
from bloompy.inspection.ui.cluster.membership import MembershipCache
from bloompy.inspection.ui.cluster.server_names import assign_unique_names, own_name
from bloompy.inspection.ui.cluster.status_reply_decoding import PeerStatus, WhoReply
from bloompy.runtime.observing.tick_rates import HALF_S
from bloompy.runtime.transports.addresses import is_return_address, owner_of

PATIENCE = 4
"""A server is down if a poll stays unanswered for this many rounds.

We count rounds instead of seconds, so that a pause of this process does not cause timeouts.
"""
FORGOTTEN_S = 600.0
"""A server that is down for this long is removed from the page.

It stays on the page if it is a member of a replica group, or if another server reports it as missing.
"""
REFUSED = portable_os.strerror(errno.ECONNREFUSED)
"""The error text for an address at which no process listens."""

_MAX_EAGER = 16
"""Servers that elect a leader or list peers are polled in every round. At most this many servers are polled so often."""
_OTHERS_PER_ROUND = 25
"""Servers that are not polled in every round take turns. About this many of them are polled per round."""
_MAX_INTERVAL = 10
"""The maximum number of rounds between two polls of a server."""
_MAX_BACKOFF = 60
"""The maximum number of rounds between two polls of an address that has never answered."""
_LAG_MOMENTS = 2
"""The page lags this many moments behind the present, because the servers have not reported the newest ones yet."""
_PAUSED_S = 2.0
"""If no round ran for this long, the poller was paused, and does not know what happened meanwhile."""
_PRESUMED_SERVER_S = 3.0
"""If servers keep sending to a silent address for this long, we assume that it belongs to a server that is down, not to a departed client.
"""
_MENTIONED_S = 10.0
"""How long we keep an address that belongs to no known server. The time counts from when a server last sent to the address or listed it."""
_TRIM_INTERVAL = 20
"""Old data is dropped once in this many rounds."""

_MAX_LATE_ANSWERS = 4
"""A node's clock counts as behind once more than this many answers in a row suggest it."""


@define
class PolledAddress:
    """An address that is polled.

    Polls are sent in rounds, one round every half second. In the attributes below, "it" is the node at this address.

    Attributes:
        number: the request number that all polls of this address carry.
        due: the round of the next poll, or 0 if it was never polled.
        asked: the round of the poll in flight, or None.
        missed: how many polls in a row have timed out.
        refusal: why the last answer was unusable, or "".
        passive: whether polling has stopped for this address. This happens for a client, and for a second address of a known server.
        eager: whether the server should be polled in every round.
        began: when its process started, by its own clock.
        after: the number of the last half second that it has reported.
        shift: how many half seconds its clock is behind the poller's.
        kind, identity: the kind of its program and the identity of its data, as other servers report them.
        answered_at: when it last answered, or 0.
        lost: when its connection ended after that answer, or 0.
        mentioned_at: when another server last sent to it or listed it as a peer.
        since: when other servers began to send to it or list it. This time is reset if they stop for more than two seconds.
        lost_peers: the peers that it considers gone, by address.
    """

    number: int
    due: int = 0
    asked: int | None = None
    missed: int = 0
    refusal: str = ""
    passive: bool = False
    eager: bool = False
    began: float = 0.0
    after: int = 0
    shift: int = 0
    kind: str = ""
    identity: str = ""
    answered_at: float = 0.0
    lost: float = 0.0
    mentioned_at: float = 0.0
    since: float = 0.0
    lost_peers: dict[str, PeerStatus] = field(factory=dict)
    _late_answers: int = 0

    def compare_clocks(self, behind_s: float) -> None:
        """Update `shift` from an answer. `behind_s` is the answer's arrival time minus its timestamp.

        A delayed answer looks like a clock that is behind. So after the first answer, it takes several late answers in a row to increase
        `shift`.
        """
        off_s = behind_s - self.shift * HALF_S
        self._late_answers = self._late_answers + 1 if off_s > HALF_S else 0
        if off_s < -HALF_S or self._late_answers > (_MAX_LATE_ANSWERS if self.answered_at else 0):
            self.shift = round(behind_s / HALF_S)
            self._late_answers = 0


class PollFailureDetector:
    """Keeps the `history` of a cluster up to date.

    Call `round` every half second, and poll the addresses that it returns.
    Report the results with `record_answer`, `refused` and `hung_up`.

    Args:
        named: the addresses that the user gave. They are never forgotten.
        trouble: returns why an address cannot be reached, or "".

    Attributes:
        contacts: the polling state of each known address.
        addresses: maps the request number of a poll to the polled address. All polls of one address use the same number.
        watched: the address of the server that the user has selected.
    """

    def __init__(self, named: Iterable[str], trouble: Callable[[str], str]) -> None:
        self.history = ClusterHistory(HALF_S, live=True)
        self.contacts: dict[str, PolledAddress] = {}
        self.addresses: dict[int, str] = {}
        self.watched = ""
        self._named = set(named)
        self._trouble = trouble
        self._numbers = count(1)
        self._aliases: dict[str, str] = {}  # maps a polled address to the server's self-reported address, if the two differ
        self._membership = MembershipCache()
        self._round = 0
        self._last_round_at = 0.0
        self._polling_since = 0.0
        for address in named:
            self._contact(address)

    def member(self, address: str) -> ServerHistory | None:
        """Return the server at an address, or None if no server is known there.

        The address may be an alias, which differs from the address that the server reports.
        """
        return self.history.at(self._aliases.get(address, address))

    def missing(self, now: float) -> list[tuple[str, str, float]]:
        """Return the missing servers that have lost their address to another server.

        Each is a tuple of name, kind and seconds of downtime.
        """
        replaced = {
            default_name(peer.kind, peer.address, peer.identity): (peer.kind, now - (peer.seen or 0.0) - contact.shift * HALF_S)
            for contact in self.contacts.values()
            for peer in contact.lost_peers.values()
            if self._is_replaced(peer)
        }
        return [(name, kind, down_s) for name, (kind, down_s) in replaced.items() if not self._has_column(name)]

    def _is_replaced(self, other: PeerStatus) -> bool:
        """Return whether a server with a different identity now has this peer's address."""
        server = self.history.at(other.address)
        return server is not None and bool(other.identity and server.identity) and other.identity != server.identity

    def _has_column(self, name: str) -> bool:
        return any(server.own_name == name for server in self.history.members.values())

    # -- polling

    def round(self, now: float) -> list[str]:
        """Begin a round: handle timeouts, drop old data, and return the addresses to poll."""
        if self._was_paused(now):
            self._resume(now)
        self._round = self._round + 1
        self._last_round_at = now
        self.history.advance_to(int(now / HALF_S) - _LAG_MOMENTS)
        for address, contact in self.contacts.items():
            if contact.asked is not None and self._round - contact.asked >= PATIENCE:
                self._handle_timeout(address, contact)
        if self._round % _TRIM_INTERVAL == 0:
            self._trim(now)
        assign_unique_names(self.history.members.values())
        return self._due()

    def newcomers(self) -> list[str]:
        """Return the addresses that were never polled. The caller polls them at once, without waiting for the next round."""
        return [self._begin_poll(address, contact, 1) for address, contact in self.contacts.items() if not (contact.due or contact.passive)]

    def _due(self) -> list[str]:
        """Return the addresses to poll in this round.

        In a small cluster, every address is polled in every round. In a large one, most addresses take turns.
        """
        eager = [address for address, contact in self.contacts.items() if contact.eager and not contact.missed][:_MAX_EAGER]
        every_round = {*eager, self.watched}
        interval = min(_MAX_INTERVAL, math.ceil((len(self.history.members) - len(eager)) / _OTHERS_PER_ROUND) or 1)
        return [
            self._begin_poll(address, contact, 1 if address in every_round else interval)
            for address, contact in self.contacts.items()
            if contact.due <= self._round and contact.asked is None and not contact.passive
        ]

    def _begin_poll(self, address: str, contact: PolledAddress, interval: int) -> str:
        """Mark a poll as in flight, schedule the next one within `interval` rounds, and return the address."""
        contact.asked = self._round
        # Offsetting by the contact's number spreads the polls evenly over the rounds.
        contact.due = self._round + interval - (self._round + contact.number) % interval
        return address

    def _was_paused(self, now: float) -> bool:
        """Return whether the rounds were interrupted, or the clock was set back."""
        return not 0 <= now - self._last_round_at <= _PAUSED_S

    def _resume(self, now: float) -> None:
        """Resume polling after a pause.

        Polling pauses while no page is open, or while this process is stalled. Every address gets a new poll with a full timeout.
        """
        if self._last_round_at and now - self._last_round_at > REMEMBERED_S:
            self.history.unseen.append([self._last_round_at, now - REMEMBERED_S])
        self._polling_since = now
        for contact in self.contacts.values():
            contact.asked = None
            contact.due = self._round

    # -- timeouts and lost connections

    def hung_up(self, address: str, now: float) -> None:
        """Record that the connection to an address has ended, and poll it again.

        Normally the server counts as down at once. It does not if the poller was just paused, because the pause may have ended the
        connection.
        """
        contact = self.contacts.get(address)
        server = self._current(address)
        if contact is None or server is None:
            return
        contact.lost = contact.lost or now
        contact.asked = None
        contact.due = self._round
        if not self._was_paused(now) and now - self._polling_since > _PAUSED_S:
            server.goes_down(now)
            server.is_unresponsive = False

    def _handle_timeout(self, address: str, contact: PolledAddress) -> None:
        """Handle a poll that has timed out.

        If the address belongs to a known server, mark the server as down. Otherwise poll the address less often.
        """
        contact.asked = None
        contact.missed += 1
        # An unknown address counts as a server only if other servers keep sending to it. Otherwise it may be a client that left before
        # polling began.
        is_wanted = (
            contact.mentioned_at - contact.since > _PRESUMED_SERVER_S and self._last_round_at - contact.mentioned_at < PATIENCE * HALF_S
        )
        if self.history.at(address) is None and address not in self._named and is_wanted and not self._was_removed(address):
            self._add_unheard(address)
        if (server := self._current(address)) is not None:
            server.goes_down(self._down_since(contact) if contact.answered_at else contact.since)
            server.trouble = self._trouble(address) or server.trouble
            server.is_unresponsive = not contact.lost and server.trouble != REFUSED
        elif not (address in self._named and self._trouble(address)):
            contact.due = self._round + min(2**contact.missed, _MAX_BACKOFF)

    def _add_unheard(self, address: str) -> None:
        """Add a column for a server that has never answered, and that we know only through other servers.

        The server gets the default name that it would report itself.
        """
        contact = self.contacts[address]
        server = self.history.add(address)
        server.kind = contact.kind
        server.identity = contact.identity
        server.name = server.own_name = default_name(contact.kind, address, contact.identity)

    def _was_removed(self, address: str) -> bool:
        """Return whether the server at this address was removed from the cluster on purpose."""
        server = self._current(address)
        return self._membership.was_removed(address, (server.identity if server else self.contacts[address].identity) or address)

    def _down_since(self, contact: PolledAddress) -> float:
        """Return when a server's downtime began. Time in which the poller was paused is not counted as downtime."""
        return contact.lost or max(contact.answered_at, self._polling_since)

    def _current(self, address: str) -> ServerHistory | None:
        """Return the server that currently has this address, or None."""
        server = self.history.at(address)
        return server if server is not None and server.address == address else None

    def _trim(self, now: float) -> None:
        """Forget old moments, clients that have left, and servers that are no longer expected back."""
        self.history.trim()
        missed = {address for contact in self.contacts.values() for address in contact.lost_peers}
        for address, contact in list(self.contacts.items()):
            if address in self._named or not (contact.passive or contact.missed or contact.refusal):
                continue
            has_column = self._current(address) is not None
            is_awaited = has_column and (address in missed or self._membership.is_member(address))
            unknown_s = now - max(contact.answered_at, contact.mentioned_at, self._polling_since)
            if (has_column and self._was_removed(address)) or (
                not is_awaited and unknown_s > (FORGOTTEN_S if has_column else _MENTIONED_S)
            ):
                self._drop(address)
        for server in list(self.history.members.values()):
            if self._current(server.address) is not server and now - server.until * HALF_S > FORGOTTEN_S:
                self.history.forget(server)  # another server has taken its address

    def _drop(self, address: str) -> None:
        """Forget an address, and the server that has it."""
        del self.addresses[self.contacts.pop(address).number]
        self._aliases.pop(address, None)
        if (server := self._current(address)) is not None:
            self.history.forget(server)

    # -- answers

    def refused(self, address: str, why: str) -> None:
        """Record that a node answered with an error, for example because its store has failed. It is polled again in two rounds."""
        contact = self.contacts[address]
        contact.asked = None
        contact.refusal = why
        contact.due = self._round + 2
        if (server := self._current(address)) is not None:
            server.trouble = why

    def record_answer(self, address: str, reply: WhoReply, now: float) -> None:
        """Process an answer to a poll, even one that has timed out."""
        contact = self.contacts[address]
        if reply.address not in ("", address):
            self._alias(address, reply.address, now)
        elif reply.client:
            contact.passive = address not in self._named
            contact.refusal = "it is a client, not a server"
            self._learn_receivers(reply, now - reply.now, now)
        else:
            contact.compare_clocks(now - reply.now)
            self._apply_reply(self._recognise(address, reply, now), contact, reply, now)
            contact.refusal = ""
        contact.asked = None
        contact.missed = 0
        contact.answered_at = now
        contact.lost = 0.0

    def _alias(self, address: str, own_address: str, now: float) -> None:
        """Record that the server polled at `address` reports `own_address` as its address. From now on, only `own_address` is polled."""
        self._aliases[address] = own_address
        self.contacts[address].passive = True
        if address in self._named:
            self._named.add(own_address)
        if (server := self._current(address)) is not None:  # the server was listed as down under the alias
            self.history.forget(server)
        self._note_mention(own_address, now, self.contacts[address].kind)

    def _recognise(self, address: str, reply: WhoReply, now: float) -> ServerHistory:
        """Return the server that sent this reply.

        It may be the known server at this address, a known server that has moved here, or a new server.
        """
        contact = self.contacts[address]
        occupant = self._current(address)
        # An unchanged start time shows that this is the same process as before.
        if occupant is not None and contact.answered_at and reply.began == contact.began:
            self._withdraw_downtime(occupant, contact, now)
            return occupant
        began = reply.began + contact.shift * HALF_S
        server = self._find_by_identity(reply, began) or (
            occupant if occupant is not None and _is_successor(occupant, reply) else self.history.add(address)
        )
        if occupant is not None and occupant is not server:
            self._displace(occupant, contact, began)
        self._note_restart(server, self.contacts.get(server.address, contact), began)
        if server.address != address:
            self._move(server, address)
        server.own_name = own_name(reply, address)
        assign_unique_names(self.history.members.values())
        contact.began = reply.began
        contact.after = 0
        return server

    def _find_by_identity(self, reply: WhoReply, began: float) -> ServerHistory | None:
        """Return the known server with the identity or name in this reply, or None.

        A server is skipped if it still answered at another address after the new process `began`.
        In that case the new process is a different server, which runs on a copy of the known server's data.
        """
        for server in sorted(self.history.members.values(), key=lambda server: server.address != reply.address):
            if server.kind == reply.kind and (server.identity or server.configured_name) == (reply.identity or reply.name) != "":
                contact = self.contacts.get(server.address)
                if contact is None or not server.up or server.address == reply.address or contact.answered_at <= began:
                    return server
        return None

    def _move(self, server: ServerHistory, address: str) -> None:
        """Give a server its new address. If the user named the old address, the new address now counts as named by the user."""
        if (old := self.contacts.get(server.address)) is not None and self._current(server.address) is server:
            old.lost_peers = {}
            old.eager = False
        if server.address in self._named:
            self._named = self._named - {server.address} | {address}
        self.history.move(server, address)

    def _displace(self, server: ServerHistory, contact: PolledAddress, began: float) -> None:
        """Handle a server that has lost its address to another server. Mark the old server as down, or forget it if it never answered."""
        if contact.answered_at:
            server.goes_down(min(self._down_since(contact), began))
        else:
            self.history.forget(server)

    def _note_restart(self, server: ServerHistory, contact: PolledAddress, began: float) -> None:
        """Update a server's downtime after a restart. The new process started at `began`."""
        # If an earlier process has answered, that process must have ended.
        if server.until:
            server.goes_down(min(self._down_since(contact), began))
        if not server.up:
            since = server.downs[-1][0] or 0.0
            if server.until or began > since:
                server.comes_up(max(began, since))
            else:
                # The process was running already when it was presumed down, so the downtime was a mistake.
                server.downs.pop()

    def _withdraw_downtime(self, server: ServerHistory, contact: PolledAddress, now: float) -> None:
        """Delete a server's current period of downtime, because the same process has answered again.

        If polls timed out, record the period as a silence instead: the process was alive but did not answer.
        """
        if not server.up:
            since, _ = server.downs.pop()
            if contact.missed:
                server.silences.append([since, now])
            elif server.leads and server.leads[-1][1] == since:  # only its connection had ended, so it never stopped being the leader
                server.leads[-1][1] = None

    def _apply_reply(self, server: ServerHistory, contact: PolledAddress, reply: WhoReply, now: float) -> None:
        """Copy a server's reply into its history, and learn about the other addresses in the reply."""
        server.kind = reply.kind
        server.views = reply.views
        server.configured_name = reply.name
        server.identity = reply.identity
        server.trouble = ""
        server.version = reply.version
        server.healthy = reply.healthy
        server.why = reply.why
        server.has_leader = reply.leader is not None
        server.measures = True
        server.recording = _shifted(reply.recording, contact.shift * HALF_S)
        self._learn_receivers(reply, contact.shift * HALF_S, now)
        self._note_moments(server, contact, reply)
        server.record_leader_claim(reply.leader == server.address, now)
        self._learn_peers(server, contact, reply.knows, now)
        self._note_membership(server, reply)
        contact.eager = server.has_leader or bool(reply.knows)

    def _note_membership(self, server: ServerHistory, reply: WhoReply) -> None:
        """Update the membership cache with the group members and the removed servers that a reply lists."""
        if server.has_leader:
            members = frozenset(other.address for other in reply.knows if other.kind == reply.kind and other.seen is None)
            self._membership.hear_members(members, server.leading)
        if server.leading or not server.has_leader:
            self._membership.hear_removed(server.kind, reply.removed)

    def _note_moments(self, server: ServerHistory, contact: PolledAddress, reply: WhoReply) -> None:
        """Copy the new moments of a reply into the history, oldest first. Their numbers are converted to the poller's clock."""
        halves = {half.number: half for half in reply.halves if half.number > contact.after}
        figures = {costs.number: costs for costs in reply.figures if costs.number > contact.after}
        for number in sorted(halves.keys() | figures.keys()):
            moment = self.history.moment(server, number + contact.shift)
            if (half := halves.get(number)) is not None:
                moment.ticks = half.ticks
                moment.sent = half.frames or None
                server.record_leader_claim(half.leads, (number + contact.shift + 0.5) * HALF_S)
            if (costs := figures.get(number)) is not None:
                moment.cpu_s = costs.cpu_s
                moment.disk_s = costs.disk_s
                moment.memory_bytes = costs.memory_bytes
                moment.requests = costs.requests
                moment.took_s = costs.took_s or None
                moment.slowest = costs.slowest
            contact.after = number
        contact.after = min(contact.after, int(reply.now / HALF_S))  # its clock may have been set back
        server.until = int(reply.now / HALF_S) - 1 + contact.shift
        if reply.memory_bytes is not None or reply.data_bytes is not None:
            moment = self.history.moment(server, server.until)
            moment.memory_bytes = reply.memory_bytes
            moment.data_bytes = reply.data_bytes

    # -- discovering addresses

    def _contact(self, address: str) -> PolledAddress:
        """Return the contact for an address, and create it if the address is new."""
        if (contact := self.contacts.get(address)) is None:
            contact = self.contacts[address] = PolledAddress(next(self._numbers))
            self.addresses[contact.number] = address
            # Only clients have such addresses. Nobody can connect to the first kind, and the second would warn of our certificate.
            contact.passive = (is_return_address(address) or owner_of(address) is not None) and address not in self._named
        return contact

    def _note_mention(self, address: str, at: float, kind: str = "") -> None:
        """Record that a server sent to this address, or listed it as a peer, at the time `at`. `kind` is set for a listed peer."""
        contact = self._contact(address)
        if kind:
            contact.kind = kind
            # If the address belonged to a client, a server may now have taken over the port. So poll the address again, unless it is an
            # alias.
            contact.passive = address in self._aliases
        if at - contact.mentioned_at > 4 * HALF_S:
            contact.since = at
        contact.mentioned_at = max(contact.mentioned_at, at)

    def _learn_receivers(self, reply: WhoReply, shift_s: float, now: float) -> None:
        """Learn the addresses to which a node has recently sent frames.

        Adding `shift_s` converts the node's times to the poller's clock.
        """
        for half in reply.halves:
            if now - (sent := half.number * HALF_S + shift_s) < _MENTIONED_S:
                for address in half.frames:
                    self._note_mention(address, sent)

    def _learn_peers(self, server: ServerHistory, contact: PolledAddress, knows: list[PeerStatus], now: float) -> None:
        """Record the peers that a server lists, including the peers that it considers gone.

        We believe that a peer is gone only if the reporting server is the leader, such as the leading NameNode.
        If the server's program has no leader, we always believe the report.
        """
        missed_before = contact.lost_peers
        has_authority = server.leading or not server.has_leader
        contact.lost_peers = {other.address: other for other in knows if other.seen is not None and has_authority}
        for other in knows:
            if other.seen is None:
                self._note_mention(other.address, now, other.kind)
                self.contacts[other.address].identity = other.identity
                if has_authority and (back := self.history.at(other.address)) is not None:
                    back.gone = None
            elif has_authority and not self._is_replaced(other):
                self._mark_gone(other, other.seen + contact.shift * HALF_S, (server.name, now if contact.answered_at else None))
        if has_authority:
            for address in missed_before.keys() - contact.lost_peers.keys():
                self._no_longer_missed(address)

    def _mark_gone(self, other: PeerStatus, seen: float, gone: tuple[str, float | None]) -> None:
        """Record that a server considers the peer `other` gone, and last heard from it at `seen`.

        `gone` is a pair: the name of the reporting server, and the time of the report.
        """
        if self.history.at(other.address) is None and other.address not in self._aliases:
            contact = self._contact(other.address)
            contact.kind = other.kind
            contact.identity = other.identity
            contact.mentioned_at = seen
            self._add_unheard(other.address)
        if (server := self._current(other.address)) is not None:
            server.gone = server.gone or gone
            if not server.until:  # it never answered a poll, so the reporting server knows better when it went down
                server.goes_down(seen)
                server.downs[-1][0] = min(seen, server.downs[-1][0] or seen)

    def _no_longer_missed(self, address: str) -> None:
        """Record that a server is no longer reported as gone.

        The server may have come back at another address. We assume so if it never answered here, and no peer lists this address now.
        In that case, drop the old entry.
        """
        if (server := self._current(address)) is not None:
            server.gone = None
            if not server.until and address not in self._named and self._last_round_at - self.contacts[address].mentioned_at > _PAUSED_S:
                self._drop(address)


def _is_successor(server: ServerHistory, reply: WhoReply) -> bool:
    """Return whether a new process at a server's address counts as that server.

    The process can count as that server even if it has a new disk.
    """
    return not server.until or (server.kind == reply.kind and server.configured_name == reply.name)


def _shifted(recording: dict[str, object] | None, shift_s: float) -> dict[str, object] | None:
    """Return a recorder's state with the times of its gaps moved by `shift_s`."""
    gaps = (recording or {}).get("gaps")
    if recording is None or not shift_s or not isinstance(gaps, list):
        return recording
    return {**recording, "gaps": [[since + shift_s, until and until + shift_s, *why] for since, until, *why in gaps]}

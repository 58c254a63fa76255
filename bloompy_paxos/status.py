"""The status that a replica reports to clients, and functions that interpret the statuses of a group."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import printable
from bloompy.runtime.transports.greeting import Greeting
from bloompy_paxos.common.log_names import log_in
from bloompy_paxos.quorums import Quorums

SPLIT_REMEDY = (
    "a member has run with an empty store or an older copy, and each side may have acknowledged writes that the other lacks; "
    "to keep the majority's side, replace the other members with `bloompy group remove` and `bloompy group add`; "
    "to keep another side, restore the group from one of its stores"
)
"""The cause and the remedy of a split log, for health checks and status commands."""


@frozen
class Peer:
    """What the leader knows about another replica.

    Attributes:
        address: the replica's address.
        applied: the last slot that it has applied, as far as the leader knows.
        heard_s: seconds since its last message.
    """

    address: str
    applied: int
    heard_s: float


@frozen
class Status:
    """The status of a replica.

    Attributes:
        address: the replica's address.
        role: for example "leader" or "follower". "silent" means that the replica did not answer. All fields except `address` and `trouble`
            are then empty.
        leader: the replica that it believes to be the leader.
        ballot: the highest ballot that it knows: (round, node).
        decided: the last slot that it knows to be decided.
        applied: the last slot that it has applied to its state.
        first: the first slot that is still in its log. Earlier ones are only in snapshots. It is 0 if the log is not `MultiPaxos`.
        members: the members of the group, according to the log entries that it has applied.
        peers: what the leader knows about the other replicas. Only the leader reports peers.
        version: its version of bloompy; "" if it is not known.
        features: the features that it supports. A feature is something that earlier versions of its program lack.
        group: the name of its group. Only a group that was restored from a backup has a name.
        trouble: why the client could not connect to a silent replica, if the reason is known.
        custom_quorum: how many members must vote for a log entry, or 0 if a majority must.
        split_at: the slot at which it has seen that another member has applied other entries, or 0.
        failed_commands: how many log entries had failed with an error of your rules, from its start until the client connected.
    """

    address: str
    role: str = "silent"
    leader: str = ""
    ballot: tuple[Any, ...] = ()
    decided: int = 0
    applied: int = 0
    first: int = 0
    members: tuple[str, ...] = ()
    peers: tuple[Peer, ...] = ()
    # The remaining fields come from the connection, and not from the replica's answer, so they are left out of `==`.
    version: str = field(default="", eq=False)
    features: tuple[str, ...] = field(default=(), eq=False)
    group: str = field(default="", eq=False)
    trouble: str = field(default="", eq=False)
    custom_quorum: int = field(default=0, eq=False)
    split_at: int = field(default=0, eq=False)
    failed_commands: int = field(default=0, eq=False)

    @property
    def quorums(self) -> Quorums:
        """How many members this replica's group needs: `quorums.write` for a write or read, and `quorums.election` for a new leader."""
        return Quorums(len(self.members), self.custom_quorum)


def has_taken_part(address: str, statuses: Iterable[Status]) -> bool:
    """Return whether a leader remembers that this replica has applied commands.

    If so, the replica is not new, even if its directory is empty. The commands ask this before a first start, so that they can refuse it
    before they create a store. Otherwise the witnesses would stop the replica later (`rules/wings/witnesses.py`).
    """
    return any(peer.address == address and peer.applied > 0 for status in statuses if address in status.members for peer in status.peers)


def troubles_of(statuses: Iterable[Status]) -> list[str]:
    """Return a sentence for each replica that the client could not connect to."""
    return [
        f"{status.address} cannot be reached: {printable(status.trouble)}"
        for status in statuses
        if status.role == "silent" and status.trouble
    ]


def split_warning(split_at: Mapping[str, int]) -> str:
    """Return a warning if the log of a group has split, otherwise "". The argument has `Status.split_at` for each address."""
    slots = {address: slot for address, slot in split_at.items() if slot}
    if not slots:
        return ""
    witnesses = f"the health checks and logs of {', '.join(slots)} name the members that differ"
    return f"the log has split, at entry {min(slots.values())} or before ({witnesses}): {SPLIT_REMEDY}"


def different_groups(statuses: Iterable[Status]) -> str:
    """Return a warning if the replicas that answered belong to several groups, or if their log has split. Otherwise return ""."""
    statuses = list(statuses)
    groups: dict[str, list[str]] = {}
    for status in statuses:
        if status.members:
            groups.setdefault(status.group, []).append(status.address)
    if len(groups) < 2:
        return split_warning({status.address: status.split_at for status in statuses})
    parts = [
        f"{', '.join(addresses)} of {f'the restored group {name}' if name else 'the original group'}" for name, addresses in groups.items()
    ]
    return f"these replicas belong to different groups, so clients may see different data: {'; '.join(parts)}; stop the old members"


def class_lines(statuses: Iterable[Status]) -> list[str]:
    """Return lines that say which of the user's classes the replicas run. If they differ, there is a line for each set of classes."""
    from bloompy_paxos.common.class_features import CLASS  # imported late, because clients do not load the language

    replicas_by_classes: dict[str, list[str]] = {}
    for status in statuses:
        if status.role != "silent":
            names = sorted(feature.removeprefix(CLASS) for feature in status.features if feature.startswith(CLASS))
            log = f" (on the log {name})" if (name := log_in(status.features)) else ""
            replicas_by_classes.setdefault(printable(", ".join(names) + log), []).append(status.address)
    if len(replicas_by_classes) == 1:
        return [f"classes: {classes}" for classes in replicas_by_classes if classes]
    return [f"classes at {', '.join(addresses)}: {classes or 'none'}" for classes, addresses in replicas_by_classes.items()]


def failure_lines(statuses: Iterable[Status]) -> list[str]:
    """Return a line with the number of failed commands, if there are any."""
    failed = max((status.failed_commands for status in statuses), default=0)
    return [f"failed commands: {failed}; the leader's log and its table dead_letter have the errors"] if failed else []


def status_of(address: str, row: Any, greeting: Greeting | None = None, trouble: str = "") -> Status:
    """Build a `Status` from a row of the channel `status`, and from the replica's `greeting` in the handshake.

    If `row` is None, the replica did not answer, and the result has the role "silent".
    """
    if row is None:
        return Status(address, trouble=trouble)
    peers = tuple(sorted((Peer(*peer) for peer in row.peers), key=lambda peer: peer.address))
    status = Status(address, row.role, row.leader, row.ballot, row.decided, row.applied, row.first, row.members, peers)
    if greeting is None:
        return status
    return evolve(
        status,
        version=greeting.version,
        features=greeting.features,
        group=greeting.group,
        custom_quorum=greeting.custom_quorum,
        split_at=greeting.split_at or 0,
        failed_commands=greeting.failed_commands,
    )

"""Decides which store speaks for an address. So a machine with a new disk can join again, but its forgotten votes never count.

The log records the store of each address in `Progress.sessions`, with the first input that the store has sent.
A store that joins a running group takes these steps, whether its address is new or not:

1. It starts *muted*. It fetches the log and offers its first input, but sends no promise and no vote (`OwnStore`).
2. The leader *admits* it, by taking that input. It does so only while an operator adds the address, and the address is not a member.
3. The store applies that entry, makes it durable, and begins to answer. Its promises now show that all slots of the former store are over.
4. The leader *clears* it when it answers a heartbeat. Only then does the log propose the addition (`rules/admission.py`).

So the store of an address never changes while the address is a member. And each replica counts only the store that its own log names.
A replica that lags ignores the new store until it has fetched the entry of step 2. A replica that has this entry ignores the former store.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, NoReturn

from bloompy.engine.machine import Machine
from bloompy.errors import StoreError
from bloompy_paxos.quorums import Ballot
from bloompy_paxos.replication.fencing import has_joined
from bloompy_paxos.replication.leading.inputs import Input
from bloompy_paxos.replication.log_port import LogPort
from bloompy_paxos.replication.log_reader import LogReader
from bloompy_paxos.replication.state.entries import Notice, Session, Taken


def is_application(session: Session, last: Session | None) -> bool:
    """Return whether an input comes from a joining store that the group has not admitted. `last` is the last input of its address."""
    return has_joined(session.created) and (last is None or last.created != session.created)


class OwnStore:
    """Compares a replica's own store with the one that the log names for its address.

    Args:
        member, group: the addresses of the replica and of its group.
        port: the replica's log.
        session: the first session of this start.
        last: the last input of the address, according to the store.

    Attributes:
        name: a text that only this store and its copies have.
        is_muted: whether the log must not send promises and votes yet.
    """

    def __init__(self, member: str, group: str, port: LogPort, session: Session, last: Session | None) -> None:
        self.name = f"{member} {session.created!r}"
        self._member = member
        self._group = group
        self._port = port
        self._created = session.created
        self._starts = session.starts
        self._is_admitted = not is_application(session, last)
        self.is_muted = not self._is_admitted

    def check(self, session: Session, last: Session | None) -> None:
        """Raise StoreError if the log shows that the address has had another store, or a later state of this one.

        `session` is this replica's last input, and `last` is the last input of its address that the log has.
        """
        if not self._is_admitted:
            if is_application(session, last):
                return
            self._is_admitted = True
            # The log writes its entries only with the next durable change. If a crash lost this one, a member would be muted again.
            self._port.stage("life", (self._created, self._starts + 1), "upsert")
        if last is not None and (last.created != session.created or last[:3] > session[:3]):
            self.reject()

    def reject(self) -> NoReturn:
        """Raise StoreError, because this store lacks votes of its member."""
        member = self._member
        message = f"{member} has lost its store, or has an older copy of it, so it has forgotten its votes"
        hint = (
            f"give it its latest store; if that is lost, run `bloompy group remove {member} --group {self._group}`, "
            f"start it with an empty store, and run `bloompy group add {member} --group {self._group}`"
        )
        raise StoreError(message, hint=hint)

    def unmute_if_admitted(self) -> None:
        """Unmute the log once its admission is durable. Call this only when all ticks of the log are durable."""
        if self._is_admitted and self._port.value("life", 0, column=1) > self._starts:
            self.is_muted = False


class _Answer(NamedTuple):
    """The store that was `created` at this time has answered a heartbeat of the leader of `ballot`."""

    ballot: Ballot | None
    member: str
    created: float


class Admission:
    """The leader's part: it admits and clears the store at the address that an operator adds.

    Attributes:
        awaited: the address whose answer the leader waits for, or "".
    """

    def __init__(self, log: Machine, port: LogPort, reader: LogReader) -> None:
        self.awaited = ""
        self._log = log
        self._port = port
        self._reader = reader
        self._answer: _Answer | None = None
        self._answer_step = 0  # the log's last tick before that answer first came
        self._cleared_in: dict[str, Ballot] = {}  # the last ballot in which this replica has cleared each address

    def _address_to_add(self, ballot: Ballot) -> str:
        """Return the address that an operator is adding and that is not a member yet, or "". The log must still lead in this ballot."""
        port = self._port
        operation, address = port.value("reconfiguring", ("", ""), column=2)
        is_member = address in port.value("config", ()) or address in port.value("config", (), column=1)
        return address if operation == "add" and not is_member and port.value("leading", None) == ballot else ""

    def takes(self, given: Input, ballot: Ballot) -> bool:
        """Return whether the leader of a ballot may put an input into its next entry."""
        last = self._reader.progress.sessions.get(given.member)
        if not is_application(given.session, last):
            return given.session.follows(last)
        # The first input of a start has no rows. A later one may be a late copy from a former store, and may have taken effect already.
        if given.session.number != 1 or given.member != self._address_to_add(ballot):
            return False
        if self._cleared_in.get(given.member) == ballot:
            # The log may be about to add the address with the store that we have cleared. The next leader knows whether it has.
            self._port.stage("resign", ("a member has another store",))
            return False
        return True

    def note_answer(self, created: float) -> None:
        """Take note that the store which the log names for `awaited` has answered a heartbeat."""
        answer = _Answer(self._port.value("leading", None), self.awaited, created)
        if answer != self._answer:
            self._answer = answer
            self._answer_step = self._log.step

    def clear(self, ballot: Ballot, uncommitted: Sequence[Notice]) -> None:
        """Let the log add the address that waits, if its admitted store has answered. `uncommitted` has the entry that is in flight."""
        member = self.awaited = self._address_to_add(ballot)
        last = self._reader.progress.sessions.get(member)
        if last is None or any(isinstance(notice, Taken) and notice.member == member for notice in uncommitted):
            return
        # Each frame of a former store has come before the answer. One tick later, none of them waits in the log's mailbox any more.
        if self._answer == (ballot, member, last.created) and self._log.step > self._answer_step:
            self._cleared_in[member] = ballot
            self._port.stage("clear", (ballot, member))
            self._answer = None
            self.awaited = ""

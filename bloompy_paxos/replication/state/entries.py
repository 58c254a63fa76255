"""The entries in the log of a replicated program. Stores hold these bytes, so they must stay readable.

A new leader first commits `Begin`. From then on, the entries of earlier terms have no effect. It then runs ticks, and proposes what they
did as `Effects`, one entry at a time. The log has such an entry as one or more `Piece`s, and the entry takes effect with the last one.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

import msgspec
from msgspec.msgpack import Decoder, Encoder

from bloompy_paxos.common.batches import EFFECTS_SESSION
from bloompy_paxos.replication.state.catalog import Catalog
from bloompy_paxos.replication.state.row_codecs import Rows

SESSION = EFFECTS_SESSION
"""The log wants a session for each command. This one tells our entries from changes of the members, and from entries of input."""


class Term(NamedTuple):
    """One unbroken time in which a replica leads. Later terms are greater.

    Attributes:
        round, leader: its ballot.
        attempt: counts the leader's terms since its start. During a change of the members, it may lose and regain the same ballot.
    """

    round: int = 0
    leader: str = ""
    attempt: int = 0


class Change(NamedTuple):
    """Some changes of one table: first the deletions, and then the rows to write.

    Attributes:
        table: the number of the table in the catalog.
        deleted, rows: the encoded keys and rows, or b"" for none.
        store_keys: the canonical bytes of all these keys. They are needed only if the table's `Layout` has no `key`.
    """

    table: int
    deleted: bytes
    rows: bytes
    store_keys: tuple[bytes, ...] = ()


class TickState(msgspec.Struct, array_like=True):
    """What the next tick depends on, beside the tables. The last three fields are empty if the program is at rest.

    Attributes:
        step: the number of the last tick.
        now: the group's time, which never goes back.
        timers: (next firing, number of firings) for each periodic collection.
        staged_views: the views into which a caller has ever inserted rows.
        pending: how the `<+`, `<-` and `<+-` of the last tick will change the tables.
        carried: the rows that `<+` will put into scratches.
        mailbox: the messages that no tick has read yet.
    """

    step: int = 0
    now: float = float("-inf")
    timers: dict[str, tuple[float, int]] = {}
    staged_views: list[str] = []
    pending: list[Change] = []
    carried: list[Rows] = []
    mailbox: list[Rows] = []


class Session(NamedTuple):
    """Identifies one input of a member. A later input of the same store is greater.

    Attributes:
        created: when the member's store was created. It is negative if the store has joined a running group.
        starts: how often the member had started.
        number: the number of the input since that start.
        awaited: the collections in which the member's callers wait for replies.
    """

    created: float
    starts: int
    number: int
    awaited: tuple[str, ...] = ()

    def follows(self, last: Session | None) -> bool:
        """Return whether this input is new, given the member's last one. Input from another store never is."""
        return last is None or (self.created == last.created and self[:3] > last[:3])


class Taken(msgspec.Struct, tag=0, array_like=True):
    """The leader takes an input of a member. The notices up to the next `Taken` follow from it."""

    member: str
    session: Session


class Shown(msgspec.Struct, tag=1, array_like=True):
    """The new rows of one tick, for the callers and callbacks of followers."""

    rows: list[Rows]


class Failed(msgspec.Struct, tag=2, array_like=True):
    """Some rows of a follower's input have no effect. The other fields describe the error: its class, and its text."""

    rows: Rows
    module: str
    name: str
    text: str


class Answered(msgspec.Struct, tag=3, array_like=True):
    """The rows of an on-demand view for one question of a follower."""

    question: Rows
    rows: Rows


type Notice = Taken | Shown | Failed | Answered


class Start(msgspec.Struct, array_like=True):
    """A leader has run its first tick. That also opens a group that is new or sealed.

    Attributes:
        version: the `ProgramVersion.summary` of the leader.
        seed: the seed for `self.rand`.
        catalog: the group's tables from now on, or None if they stay. The entry has all rows of each table with a new number.
    """

    version: tuple[int, ...]
    seed: float
    catalog: Catalog | None


class Forgetting(NamedTuple):
    """Which calls a group no longer remembers.

    Attributes:
        horizon: the group may have forgotten calls that ran up to this tick, but no later ones.
        swept_step, swept_at: the tick and the time at which it last looked for idle callers.
    """

    horizon: int = 0
    swept_step: int = 0
    swept_at: float = float("-inf")


class Effects(msgspec.Struct, array_like=True):
    """What some ticks of the leader have done.

    Attributes:
        ticks: the state after the last of them.
        changes: turn the tables of the previous entry into those after the last tick, in this order.
        notices: what followers must know about their input, in the order in which it happened.
        previous: the term of the previous entry, if that is another one. So the votes of a single store show which entries fit together.
        forgetting: the new value of `Progress.forgetting`, or None.
        seals: whether the group takes no input after this entry.
        checksums: in the first entry after a log of input, a checksum of each table that the leader has computed from that log.
    """

    ticks: TickState
    changes: list[Change] = []
    notices: list[Notice] = []
    previous: Term | None = None
    start: Start | None = None
    forgetting: Forgetting | None = None
    seals: bool = False
    checksums: dict[str, int] | None = None


class Begin(msgspec.Struct, tag=0, array_like=True):
    """A term begins, unless a later one has begun already."""

    term: Term


class Piece(msgspec.Struct, tag=1, array_like=True):
    """The piece `place` of `count` pieces of encoded `Effects`. It counts only in its term, and as entry `number` of the history."""

    term: Term
    number: int
    place: int
    count: int
    data: bytes


encode = Encoder().encode
decode_command = Decoder(Begin | Piece).decode
decode_effects = Decoder(Effects).decode


def pieces_of(effects: Effects, term: Term, number: int, piece_bytes: int) -> Iterator[Piece]:
    """Cut an entry into pieces, since a command must fit into a frame."""
    data = encode(effects)
    starts = range(0, len(data), piece_bytes)
    return (Piece(term, number, place, len(starts), data[start : start + piece_bytes]) for place, start in enumerate(starts))

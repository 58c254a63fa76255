"""Lets a subclass choose how many members must vote for a value, and keeps a group to one such size. Safety depends on this file.

Paxos does not need majorities. It only needs each quorum that elects a leader to share a member with each quorum that decides a value.
This is known as Flexible Paxos.

A leader with another size could overlook a decided value. So a group never changes its size:

- Messages name the size in their column `group`, and members ignore those with another size (`Messages.is_own`).
- A member stores its size with its first promise, and never runs with another one.
- An election needs at least a majority. So the members of at most one size can ever elect a leader.
- The members can change only if a majority decides both before and after the change.

For a majority, neither the messages nor the store name a size. So the stores of earlier releases count as majorities.
"""

from typing import Any

from bloompy import invariant, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy_paxos.common.quorum_checks import custom_size, has_promised, stop_at_leader, stop_at_store
from bloompy_paxos.quorums import changed, majority_of, size_in
from bloompy_paxos.rules.wings.reads import Reads


class QuorumSize(Reads):
    """Fills `custom_quorum` of `messages.py` from the method `write_quorum`, and stops a member whose size is not that of its group."""

    # The row that `custom_quorum` had when this member made its first promise.
    stored_quorum = table("-> size: int", durable=True, default=0)

    # The waiting membership change, if the quorums before or after it are not majorities.
    impossible_change = scratch("session, number, change, command, since")

    @hook
    def write_quorum(self, members: int) -> int:
        """Return how many members, the leader included, must have a command on disk before it is decided. The default is a majority.

            from bloompy_paxos import MultiPaxos

            class Flexible(MultiPaxos):
                def write_quorum(self, members):
                    return min(2, members)

        The leader needs as many members to confirm a read, to hold a lease, and to stay the leader.
        An election needs `members - write_quorum + 1` members, and at least a majority.

        The result may depend on params. It must be a whole number from 1 to `members`, or the replica stops with `BadQuorum`.
        It must be the same at all members and at each start, or the replica stops with `OtherQuorum`.
        The group rejects a membership change unless the result is a majority both before and after the change.

        Args:
            members: the number of members in the group.
        """
        return majority_of(members)

    def has_other_quorum(self, group: tuple[Any, ...]) -> bool:
        """Return whether the column `group` of a message has another size than this member, and may otherwise be of its group."""
        return size_in(group) != self.custom_quorum.size and (not self.founded or group[0] == self.founded.time)

    @rule
    def sizing_the_quorum(self) -> None:
        # A new member's `config` gets its row only in the second tick, but messages can arrive in the first.
        self.custom_quorum <= (size for members in [self.config.coming or self.members] if self.me in members
                               for size in [custom_size(self.write_quorum(len(members)), len(members))] if size)
        # The size reaches the disk together with the first promise. Until then, the operator can still correct a wrong class.
        self.stored_quorum <+ (q for q in self.custom_quorum if not self.stored_quorum
                               for f in self.floor if f.ballot != self.promised.ballot)

    @rule
    def keeping_the_members(self) -> None:
        # A change to no members at all is never carried out, so `write_quorum` need not handle 0.
        self.impossible_change <= (r for r in self.reconfiguring for count in [len(changed(self.config.coming, r.change))]
                                   if self.custom_quorum or count and self.write_quorum(count) != majority_of(count))
        self.barred <= (r.change[1] for r in self.impossible_change)
        self.declined <= (row(r, code="EDOM") for r in self.impossible_change if not self.late)
        self.reconfiguring <- self.impossible_change

    @invariant
    def quorum_is_the_stored_one(self) -> None:
        """A member that has made a promise has the size with which it made its first one. Otherwise it stops."""
        (p for p in self.promised if self.custom_quorum.size != self.stored_quorum.size and has_promised(p.ballot, self.founded.time)
         and stop_at_store(self.me, self.custom_quorum.size, self.stored_quorum.size))

    @invariant
    def quorum_is_that_of_the_leader(self) -> None:
        """A new member stops if the others have elected a leader with another size, because it could never take part."""
        (m for m in self.heartbeat if not has_promised(self.promised.ballot, self.founded.time) and m.leader in self.config.coming
         and self.has_other_quorum(m.group) and stop_at_leader(self.me, self.custom_quorum.size, m.leader, size_in(m.group)))

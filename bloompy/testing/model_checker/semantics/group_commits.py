"""The ticks that share one fsync, after which a crash keeps some of their messages from leaving.

A real node sends the messages of a tick before it runs the next one, unless it has to fsync first. In that case it runs further ticks,
fsyncs once for all of them, and only then sends one frame to each receiver (see `Driver._run_group_commit`). A crash at that moment loses
the messages of several ticks whose rows are all on disk. It follows that:

- Only a tick that changes a durable table, other than a delayed one, begins a group.
- Each receiver gets all the messages of the group, or none.
- No tick of the group can take a reply to one of these messages.

A model decides whether a receiver gets its frame when the group first sends to it, and puts such messages into the network at once. To
rule out replies, the node from then on takes only the messages that were already in flight to it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable
from typing import NamedTuple

from bloompy.testing.model_checker.description.message_numbering import ModelMessage


class GroupCommit(NamedTuple):
    """What a node remembers from the first tick of a group until its crash. It has only tuples and sets, so symmetry can rename it.

    Attributes:
        unheard: the addresses that get none of the group's messages.
        heard: the addresses that get all of them.
        takeable: once there is an address in `heard`, each message that the node may still take, with its number of copies.
    """

    unheard: frozenset[str] = frozenset()
    heard: frozenset[str] = frozenset()
    takeable: frozenset[tuple[Hashable, int]] = frozenset()

    def may_take(self, messages: Iterable[ModelMessage]) -> bool:
        """Return whether a further tick of the group can take these messages, of which some may be equal."""
        return not self.heard or _counted(messages) <= Counter(dict(self.takeable))

    def after(
        self, taken: Iterable[ModelMessage], reached: Iterable[str], unreached: Iterable[str], waiting: Iterable[ModelMessage]
    ) -> GroupCommit:
        """Return the group after a step of its node.

        Args:
            taken: the messages that the step has removed from the network.
            reached, unreached: the receivers that get the step's messages, and those that don't.
            waiting: the messages that are in flight to the node after the step.
        """
        heard = self.heard.union(reached)
        takeable = Counter(dict(self.takeable)) - _counted(taken) if self.heard else _counted(waiting if heard else ())
        return GroupCommit(self.unheard.union(unreached), heard, frozenset(takeable.items()))


def _counted(messages: Iterable[ModelMessage]) -> Counter[Hashable]:
    # The channel is bytes, so that no renaming takes it for a node.
    return Counter((message.channel.encode(), message.row) for message in messages)

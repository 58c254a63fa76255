"""Takes states apart into *facts*, and renames the interchangeable nodes in them.

A fact is a statement such as "node a has this row in this table", or "two copies of this message are in flight". It names nodes by their
addresses, and no two facts of a state are equal. A *part* of a state is a local state, a slot of the network with its content, or the
clocks. Many states share a part, and many parts share a fact, so this module caches the results for both.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping
from typing import Any

from attrs import define, field

from bloompy.base.memo_dict import Memo
from bloompy.runtime.transports.value_forms import form_of
from bloompy.testing.model_checker.reductions.node_permutations import renamed
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from bloompy.values.stable_order import content_text

MAX_CACHED_PARTS = 200_000

SCALAR_TYPES = (str, bytes, int, float, type(None))
"""Values of these types have no name inside them."""

type Part = tuple[str, Any, Any]
"""("node", its number, the number of its local state), ("slot", the slot, its content), or ("clocks", None, all clocks)."""


@define(eq=False)
class Fact:
    """One fact.

    Attributes:
        content: the fact, as nested tuples and frozensets.
        mentioned: the addresses of the interchangeable nodes in this content, in sorted order.
        hides_names: whether such an address may be inside a value that cannot be renamed, such as a map lattice.
        renamings: the number of the renamed fact, by the new names of `mentioned`.
    """

    content: Hashable
    mentioned: tuple[str, ...]
    hides_names: bool
    renamings: dict[tuple[Any, ...], int] = field(factory=dict)


class StateFacts:
    """The facts of the states of one model.

    Args:
        space: the state space.
        addresses: the addresses of the interchangeable nodes.

    Attributes:
        of_part: the facts of each part.
    """

    def __init__(self, space: StateSpace, addresses: Iterable[str]) -> None:
        self._space = space
        self._addresses = frozenset(addresses)
        self._facts: Memo[Hashable, Fact] = Memo(self._new_fact)
        self._numbers: Memo[Hashable, int] = Memo(lambda content: len(self._numbers))
        self.of_part: Memo[Part, list[Fact]] = Memo(
            lambda part: [self._facts[content] for content in self._contents(part)], MAX_CACHED_PARTS
        )

    def parts_of(self, state: State) -> list[Part]:
        """Return all parts of a state."""
        parts: list[Part] = [("node", node, local_no) for node, local_no in enumerate(state.locals)]
        return [*parts, *self.slot_parts(state), ("clocks", None, state.clocks)]

    def slot_parts(self, state: State) -> list[Part]:
        """Return the parts for the messages of a state."""
        return [("slot", slot, content) for slot, content in self._space.network.slots(state.net)]

    def number_after(self, fact: Fact, new_names: Mapping[str, Any]) -> int:
        """Rename the nodes in a fact, and return a number for the result. Equal results have equal numbers."""
        key = tuple(map(new_names.__getitem__, fact.mentioned))
        number = fact.renamings.get(key)
        if number is None:
            number = fact.renamings[key] = self._numbers[renamed(fact.content, new_names) if key != fact.mentioned else fact.content]
        return number

    def _new_fact(self, content: Hashable) -> Fact:
        leaves = list(leaves_of(content))
        mentioned = {leaf for leaf in leaves if isinstance(leaf, str) and leaf in self._addresses}
        opaque_texts = [searchable_text(leaf) for leaf in leaves if not isinstance(leaf, SCALAR_TYPES)]
        hides_names = any(repr(address) in text for text in opaque_texts for address in self._addresses)
        return Fact(content, tuple(sorted(mentioned)), hides_names)

    def _contents(self, part: Part) -> Iterable[Hashable]:
        """Return the content of each fact of a part. The first item of a content says which sort of fact it is."""
        space = self._space
        kind, place, content = part
        if kind == "clocks":
            return [(0, space.address_of(node), clock) for node, clock in enumerate(content)]
        if kind == "node":
            local = space.automata[place].local_states[content]
            address = space.address_of(place)
            tables = enumerate(local.program_state.tables)
            rows: list[tuple[Any, ...]] = [(1, address, table, row) for table, table_rows in tables for row in table_rows]
            if local.program_state.table_forms:
                rows = [(*fact, form) if (form := form_of(tuple(fact[-1]))) else fact for fact in rows]
            return [*rows, (2, address, local.beside_tables())]
        info = space.network.slot_info(place)
        receiver = space.address_of(info.receiver)
        if info.message is not None:
            return [(3, receiver, info.age, self._message_content(info.message), content)]
        assert info.sender is not None
        return [(4, receiver, info.age, space.address_of(info.sender), tuple(map(self._message_content, content)))]

    def _message_content(self, no: int) -> Hashable:
        """Return the channel, the row and the form of a message. The channel is bytes, so that no renaming takes it for a node."""
        message = self._space.messages[no]
        return message.channel.encode(), message.row, form_of(message.row)


def searchable_text(value: Any) -> str:
    """Return a text in which to look for the addresses inside an object. Its `repr` alone may leave out a field."""
    return f"{value!r} {content_text(value)}"


def leaves_of(value: Any) -> Iterator[Any]:
    """Yield everything in a value that is neither a tuple nor a frozenset."""
    if isinstance(value, tuple | frozenset):
        for item in value:
            yield from leaves_of(item)
    else:
        yield value

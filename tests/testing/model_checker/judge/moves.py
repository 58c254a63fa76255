"""A simulated run as a list of *moves*. A move is what one node did between two states that the model must also have."""

from __future__ import annotations

from collections import Counter

from attrs import define, evolve, field

from bloompy.testing.histories import History

type Message = tuple[str, tuple]
"""A channel and a row. The first column of the row is the receiver."""

type Tables = dict[str, frozenset[tuple]]
"""The rows of those tables that are not empty."""


@define
class Move:
    """A tick, a crash or a lost message. It can also be several of these, if the model may skip the states between them.

    Attributes:
        address: the node.
        clocks: the clocks of all nodes, in seconds.
        up, tables: the node after the move.
        taken: the messages that are no longer in flight. A message is in flight until a tick takes it, or it is lost.
        sent: the new messages in flight.
        unsent: the messages that a crash has kept from being sent.
        inputs: the positions in `Scenario.inputs` of the inputs that the ticks have taken.
        steps: the most steps that a model may need for this move.
        leaves: the names of the model's assumptions that this move does not keep.
        is_first: whether this is the first tick in the node's life.
        is_part: whether this tick takes a part of the input of a tick that has failed.
        is_busy: whether the node has pending changes, or messages to itself, after the move.
        has_stimuli: whether a tick took a message or an input.
        raised: whether a tick raised an error. The node may have recovered from it.
        failure: the error that failed the simulation in this move, or None.
        fails_in_tick: whether the tick itself fails. A cluster invariant fails in the state after the tick instead.
    """

    address: str
    clocks: tuple[float, ...]
    up: bool
    tables: Tables
    taken: Counter[Message] = field(factory=Counter)
    sent: Counter[Message] = field(factory=Counter)
    unsent: Counter[Message] = field(factory=Counter)
    inputs: tuple[int, ...] = ()
    steps: int = 1
    leaves: frozenset[str] = frozenset()
    is_first: bool = False
    is_part: bool = False
    is_busy: bool = False
    has_stimuli: bool = False
    raised: bool = False
    failure: BaseException | None = None
    fails_in_tick: bool = False

    def then(self, later: Move) -> Move:
        """Return one move that does what this move does, and then what a later move of the same node does."""
        return evolve(
            later,
            clocks=self.clocks,
            taken=self.taken + later.taken,
            sent=self.sent + later.sent,
            unsent=self.unsent + later.unsent,
            inputs=self.inputs + later.inputs,
            steps=self.steps + later.steps,
            leaves=self.leaves | later.leaves,
            is_first=self.is_first,
            is_part=self.is_part,
            has_stimuli=self.has_stimuli or later.has_stimuli,
            raised=self.raised or later.raised,
        )

    def __str__(self) -> str:
        details = {
            "inputs": self.inputs,
            "takes": list(self.taken.elements()),
            "sends": list(self.sent.elements()),
            "does not send": list(self.unsent.elements()),
            "leaves": sorted(self.leaves),
            "a tick raised": self.raised,
            "fails": self.failure and repr(self.failure),
        }
        tables = {name: sorted(rows, key=repr) for name, rows in self.tables.items()}
        texts = [f"{name} {value}" for name, value in details.items() if value]
        return f"{self.clocks} {self.address}: " + "; ".join([*texts, f"{'has' if self.up else 'is down with'} {tables}"])


@define
class SimulatedRun:
    """The moves of a run. It is final if all inputs have happened, and nothing more can happen but a fault."""

    moves: list[Move]
    is_final: bool
    history: History = field(factory=History)
    has_failed_call: bool = False


def joined_parts(moves: list[Move]) -> list[Move]:
    """Join each failed tick with the ticks for its parts. The joined move stands where the failed tick stood."""
    joined: list[Move] = []
    positions: dict[str, int] = {}  # For each node, the position of its latest move in `joined`.
    for move in moves:
        if move.is_part:
            joined[positions[move.address]] = joined[positions[move.address]].then(move)
        else:
            positions[move.address] = len(joined)
            joined.append(move)
    return joined


def atomic_moves(moves: list[Move]) -> list[Move]:
    """Join each tick with the ticks that finish its pending work. A node that is disturbed in between leaves the assumption "atomic".

    The joined move stands where its first tick stood. That is a valid order, too: the later ticks take nothing from other nodes.
    """
    joined: list[Move] = []
    unfinished: dict[str, int] = {}  # For each busy node, the position of its move in `joined`.
    for move in moves:
        position = unfinished.pop(move.address, None)
        if position is None:
            position = len(joined)
            joined.append(move)
        else:
            is_disturbed = move.has_stimuli or not move.up
            joined[position] = joined[position].then(evolve(move, leaves=move.leaves | {"atomic"}) if is_disturbed else move)
        if move.is_busy and not move.fails_in_tick:
            unfinished[move.address] = position
    for position in unfinished.values():
        joined[position] = evolve(joined[position], leaves=joined[position].leaves | {"atomic"})
    return joined


def kept_prefix(moves: list[Move], relaxed: frozenset[str]) -> list[Move]:
    """Return the moves before the first one that leaves an assumption. The assumptions in `relaxed` do not count."""
    for position, move in enumerate(moves):
        if not move.leaves <= relaxed:
            return moves[:position]
    return moves

"""The real simulator, with hooks that write down what its nodes do. Nothing here knows how the model checker works."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from copy import copy
from functools import partial
from random import Random
from types import SimpleNamespace

from attrs import define, field

from bloompy.runtime.ticks.batch_bisection import split_into_units
from bloompy.sim import EvaluatorPool, Simulation
from bloompy.sim.network import SimFrame
from tests.testing.model_checker.judge.moves import Message, Move, Tables, joined_parts
from tests.testing.model_checker.judge.random_programs import SOFT_TABLES
from tests.testing.model_checker.judge.scenarios import Scenario

MAX_RELAXED_BATCH = 3
"""Without the assumption "batch", a model lets this many stimuli share a tick, or one more than its own `batch`."""
MAX_SPLIT_ROWS = 4
"""The manual promises every order of a split tick for up to this many messages, and this many other rows."""

# No model claims to have a move with one of these, so the judge cuts a run there.
TOO_LARGE_TICK = "a tick of too many stimuli"
TOO_LARGE_SPLIT = "a split tick of too many rows"
UNDONE_START = "a crash before the very first fsync"
UNFINISHED_SPLIT = "a crash or an end in the middle of a split tick"
MIXED_FRAME = "a frame of several ticks and channels that arrives row by row"
SPREAD_ARRIVALS = "stimuli that arrive between the follow-up ticks for which they all wait"


def _is_too_large_to_split(program, batch) -> bool:
    """Return whether a model tries only some orders of the rows of a failed tick."""
    are_messages = [program.by_name[unit.collection].kind in ("channel", "loopback") for unit in split_into_units(batch)]
    return max(are_messages.count(True), are_messages.count(False)) > MAX_SPLIT_ROWS


@define
class Waiting:
    """What has reached a node since its last tick.

    Attributes:
        arrived: the number of messages in the mailbox.
        taken: the messages that leave the network with the next tick. A duplicate does not, since its other copy is still in flight.
        lost: how many of the messages in `taken` were lost, and not delivered.
        inputs: the positions in `Scenario.inputs` of the staged inputs.
        held_back: how many stimuli there were at the first follow-up tick that went ahead of any.
    """

    arrived: int = 0
    taken: Counter[Message] = field(factory=Counter)
    lost: int = 0
    inputs: list[int] = field(factory=list)
    held_back: int = 0

    @property
    def stimuli(self) -> int:
        return self.arrived + len(self.inputs)


class ObservedSimulation(Simulation):
    """A simulation of a scenario. Call `advance` to run one event; `moves` then has all that has happened.

    Args:
        scenario: the cluster.
        draw: returns the `self.rand` of the next tick.
        pool: shares compiled rules between the simulations of one scenario.

    Attributes:
        moves: the run so far. If it has failed, its last move has the failure.
        waiting: for each node, the stimuli of its next tick.
    """

    def __init__(self, scenario: Scenario, draw: Callable[[], float], pool: EvaluatorPool, **options) -> None:
        dead_letters = "allow" if scenario.dead_letters == "drop" else "fail"
        super().__init__(trace=False, pool=pool, dead_letters=dead_letters, allow=("separate classes", *scenario.allow), **options)
        self.audit.has_end = True  # A model treats invariants as a test does, and not as a script.
        self.scenario = scenario
        self.moves: list[Move] = []
        self.has_failed = False
        self.waiting = {address: Waiting() for address in scenario.addresses}
        self._draw = draw
        self._tables = scenario.programs.tables
        self._latest: dict[str, Move] = {}  # The last move of each node.
        self._taken: Waiting | None = None  # The stimuli of the tick that is about to run, unless it is a part of a failed tick.
        self._is_follow_up = False  # Whether that tick goes ahead of the waiting stimuli.
        self._turn: list[tuple[int, Move]] = []  # The ticks of the current event, each with its number.
        self._checked: Move | None = None  # The tick after which the cluster invariants are being checked.
        self._sent_in_turn: Counter[Message] = Counter()
        self.network.on_send = self.note_sending

    # -- what the judge does to the cluster

    def start(self, address: str) -> None:
        """Start or restart a node. Its first tick is an event of its own."""
        if address in self.hosts:
            self[address].restart()
        else:
            node = self.scenario.nodes[self.scenario.addresses.index(address)]
            self.add(node.program, address, setup=self._observe, **node.params)

    def is_up(self, address: str) -> bool:
        return address in self.hosts and self.hosts[address].up

    def is_splitting(self, address: str) -> bool:
        """Return whether a node has still to run some parts of a tick that has failed."""
        return self.is_up(address) and bool(self.hosts[address].driver._bisection.parts)

    def is_timer_queued(self, address: str) -> bool:
        """Return whether a timer is due, and waits behind other inputs that get a tick each."""
        return self.scenario.programs.takes_one_input and bool(self.hosts[address].machine._queued_timers)

    def give(self, position: int, shuffle: Random | None = None) -> None:
        """Stage the input at this position of `Scenario.inputs`, or make its timer due. `shuffle` chooses another order for its rows."""
        address, collection, operation, rows, *_ = self.scenario.inputs[position]
        host = self.hosts[address]
        self.waiting[address].inputs.append(position)
        if operation == "fire":
            host.machine.timetable.timers[collection].due = host.own_clock.now()
        else:
            getattr(getattr(host.program, collection), operation)(*(rows if shuffle is None else shuffle.sample(rows, len(rows))))

    def note_arrival(self, message: Message, is_duplicate: bool) -> None:
        """Note that a message is in its receiver's mailbox."""
        waiting = self.waiting[message[1][0]]
        waiting.arrived += 1
        waiting.taken[message] += not is_duplicate

    def note_loss(self, *messages: Message) -> None:
        """Note that some messages to one node are lost, in the network or because that node is down."""
        address = messages[0][1][0]
        waiting = self.waiting[address]
        if waiting.arrived or self.is_splitting(address):
            # Earlier messages still wait in the mailbox. A "fifo" link cannot lose these before they are taken.
            waiting.taken.update(messages)
            waiting.lost += len(messages)
        else:
            latest = self._latest[address]
            self._record(Move(address, self.clocks(), latest.up, latest.tables, Counter(messages), steps=len(messages), is_busy=latest.is_busy))

    def advance(self) -> None:
        """Run the next event."""
        try:
            self.step()
        except Exception as error:
            if error is not self.failure:
                raise
        self._end_turn()
        assert self.has_failed == (self.failure is not None), self.failure

    # -- what the judge reads

    def finished_moves(self) -> list[Move]:
        """Return the run. A failed tick and the ticks for its parts are one move."""
        for address, latest in self._latest.items():
            if self.is_splitting(address) and not latest.fails_in_tick:
                latest.leaves |= {UNFINISHED_SPLIT}
        return joined_parts(self.moves)

    def clocks(self) -> tuple[float, ...]:
        return tuple(self.hosts[address].own_clock.now() if address in self.hosts else self.now for address in self.scenario.addresses)

    def messages_of(self, frame: SimFrame) -> list[Message]:
        return [(channel, row) for channel, rows in self.hosts[frame.source].driver.decoded(frame.data) for row in rows]

    def tables_of(self, address: str) -> Tables:
        """Return the tables of a node. If it is down, return those on its disk."""
        host = self.hosts[address]
        if not host.up:
            return {name: frozenset(rows) for name, rows in (host.on_disk() or {}).items() if rows}
        return {name: frozenset(rows.values()) for name in self._tables if (rows := host.machine.evaluator.read(name))}

    # -- hooks

    def note_sending(self, frame: SimFrame, link) -> None:
        self._sent_in_turn.update(self.messages_of(frame))

    def note_row_by_row(self, frame: SimFrame) -> None:
        """Note that the rows of a frame that is being sent may reach different ticks."""
        # A frame orders its rows by channel. A model has them in the order of their ticks, as a node takes a whole frame at once.
        ticks = [move for _, move in self._turn if any(row[0] == frame.destination for _, row in move.sent)]
        if self.scenario.network == "fifo" and len(ticks) > 1 and len(frame.channels) > 1:
            ticks[0].leaves |= {MIXED_FRAME}

    def _observe(self, node) -> None:
        """Hook into the machine of a node that has just started."""
        machine = node._host.machine
        machine._random = SimpleNamespace(random=self._draw)
        if self.scenario.programs.takes_one_input:
            # A model has a step for each message, also where no rule could notice a shared tick. `tests/random/test_bursts.py` checks that.
            machine.rules = copy(machine.rules)
            machine.rules.sharing_groups = {}
        method = "take_next" if self.scenario.programs.takes_one_input else "take"
        setattr(machine, method, partial(self._take, node.address, getattr(machine, method)))
        machine.run = partial(self._run_tick, node.address, machine.run)

    def _take(self, address: str, take, *arguments):
        """Note that a node collects new input. It does not do so while it splits a failed tick."""
        self._is_follow_up = self.scenario.programs.takes_one_input and self.hosts[address].machine.needs_follow_up()
        waiting = self.waiting[address]
        if self._is_follow_up:
            self._taken = Waiting()
            waiting.held_back = waiting.held_back or waiting.stimuli
        else:
            self._taken = waiting
            self.waiting[address] = Waiting()
        return take(*arguments)

    def _run_tick(self, address: str, run, batch, commit):
        """Run a tick, and add its move to the current turn, even if it raises."""
        host = self.hosts[address]
        is_part = self._taken is None
        taken, self._taken = self._taken or Waiting(), None
        move = Move(address, self.clocks(), True, {})
        move.is_part = is_part
        self._add_stimuli(move, batch, taken)
        # A model may take the stimuli of a node's first tick in a further step, if that has the same result.
        move.steps += batch.step == 1 and move.has_stimuli
        move.is_first = host.incarnation == 1 and batch.step == 1
        self._turn.append((batch.step, move))
        try:
            tick = run(batch, commit)
        except Exception:
            move.raised = True
            if self.scenario.dead_letters == "drop" and _is_too_large_to_split(host.machine.program, batch):
                move.leaves |= {TOO_LARGE_SPLIT}
            raise
        finally:
            move.tables = self.tables_of(address)
            move.is_busy = host.machine.pending() or host.driver.mailbox.size > self.waiting[address].arrived
            move.is_busy |= self.scenario.programs.takes_one_input and host.machine.waiting_count > 0
        rows = [(channel, row) for channel, channel_rows in tick.sent.items() for row in channel_rows]
        move.sent = Counter((channel, row) for channel, row in rows if channel != "again" and row[0] != address)
        if move.sent.total() < len(rows):
            move.is_busy = True
            # The waiting stimuli are ahead of the node's messages to itself, so they count as taken although no tick has read them.
            if self._is_follow_up and not is_part:
                self._add_stimuli(move, batch, self.waiting[address])
                self.waiting[address] = Waiting()
        # The order of a tick's rows in one channel depends on the order in which the node has stored them.
        if self.scenario.network == "fifo" and len({(channel, row[0]) for channel, row in move.sent}) < len(move.sent):
            move.leaves |= {"row order"}
        return tick

    def _add_stimuli(self, move: Move, batch, taken: Waiting) -> None:
        move.taken = +taken.taken
        move.inputs = tuple(taken.inputs)
        move.steps = 1 + taken.lost
        move.has_stimuli = taken.stimuli > 0
        move.leaves = frozenset(self._assumptions_left(batch, taken))

    def _assumptions_left(self, batch, taken: Waiting):
        """Yield the names of the assumptions that the input of a tick does not keep."""
        scenario = self.scenario
        if taken.stimuli > (scenario.batch if batch.step > 1 else 0):
            yield "batch" if taken.stimuli <= max(MAX_RELAXED_BATCH, scenario.batch + 1) else TOO_LARGE_TICK
        if 0 < taken.held_back < taken.stimuli:
            yield SPREAD_ARRIVALS
        # In a model without time, the simulation's clock matters as soon as a timer fires or a row expires by itself.
        if scenario.until_s is None and batch.now > 0 and ("beat" in batch.events or SOFT_TABLES & batch.changes.keys()):
            yield "no timers"
        if scenario.until_s is not None and any(clock % scenario.step_s for clock in self.clocks()):
            yield "whole steps"

    def check_tick(self, node, batch, tick) -> None:
        """Check the cluster invariants, and blame a violation on the right tick of a group commit."""
        [self._checked] = [move for step, move in self._turn if step == batch.step and not move.raised]
        super().check_tick(node, batch, tick)
        self._checked = None

    def fail(self, error: BaseException, node) -> None:
        if self._failure is None:
            move = self._checked or self._turn[-1][1]
            move.failure = error
            move.fails_in_tick = self._checked is None
        super().fail(error, node)

    def ended(self, node, kind, text: str) -> None:
        """Turn a crash into moves. It can undo the ticks of the current event, or keep some of their messages from being sent."""
        super().ended(node, kind, text)
        if self._failure is not None:
            return
        address = node.address
        waiting, self.waiting[address] = self.waiting[address], Waiting()
        crash = Move(address, self.clocks(), False, self.tables_of(address), +waiting.taken, steps=1 + waiting.taken.total())
        if node.driver._bisection.parts or any(move.is_part or move.raised for _, move in self._turn):
            # The failed tick ran in this event, or else it is a part of the node's latest move.
            split = next((move for _, move in self._turn if move.raised and not move.is_part), None) or self._latest[address]
            split.leaves |= {UNFINISHED_SPLIT}
        for step, undone in self._turn:
            if step > node.safe_step:
                crash.taken += undone.taken
                crash.steps += undone.taken.total()
                crash.is_first |= undone.is_first
        if crash.is_first:
            crash.leaves |= {UNDONE_START}
        committed = [(step, move) for step, move in self._turn if step <= node.safe_step]
        unsent = sum((move.sent for _, move in committed), Counter()) - self._sent_in_turn
        # From the first tick with an unsent message on, no other node has seen a state of this node.
        first_unsent = next((position for position, (_, move) in enumerate(committed) if move.sent & unsent), len(committed))
        cut_short = [move for _, move in committed[first_unsent:]]
        for move in reversed(cut_short):
            crash = move.then(crash)
        crash.sent -= unsent
        crash.unsent = unsent
        if len(cut_short) > 1:
            crash.leaves |= {"no group commit"}
        if self.scenario.atomic and any(move.is_busy for move in cut_short):
            crash.leaves |= {"atomic"}
        self._turn = [*committed[:first_unsent], (0, crash)]
        self._end_turn()

    def _end_turn(self) -> None:
        turn, self._turn = self._turn, []
        self._sent_in_turn.clear()
        for _, move in turn:
            if not self.has_failed:
                self._record(move)

    def _record(self, move: Move) -> None:
        self._latest[move.address] = move
        self.has_failed = move.failure is not None
        self.moves.append(move)

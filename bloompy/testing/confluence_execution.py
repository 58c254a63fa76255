"""Makes one run for `check_confluence`: delivers the inputs in one order, lets the nodes settle, and collects the outcome."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from random import Random
from typing import Any

from attrs import define, field, frozen

from bloompy.base.memo_dict import Memo
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.language.analysis.generated_collections import belongs_to_mirror
from bloompy.language.ir.nodes import Parameter
from bloompy.program import Bloom, machine_of
from bloompy.runtime.ticks.batch_bisection import BatchPart, batch_of, dead_letter_changes, split_into_units
from bloompy.runtime.transports.round_trips import RoundTrip

_MAX_TICKS = 300
"""The limit on the random ticks of a run, and also on the rounds that a run may take to settle."""
_MAX_ARRIVALS = 3
"""Once a message has arrived this often, further sends of it are dropped. Otherwise a program that resends would never stop."""
_QUIET_ROUNDS = 3
"""A run has settled after this many rounds without a change. Every timer fires in each round."""


@frozen
class Item:
    """An input row or a message, with the node and the collection that receive it."""

    node: str
    collection: str
    row: PlainRow

    def __str__(self) -> str:
        return f"{self.collection}{row_text(self.row)}"


@frozen
class Outcome:
    """The result of a run.

    Attributes:
        tables: the rows at the end, by (node, table).
        sent: the rows that were sent, by channel, and the rows of outputs, by (node, output). If value columns are lattices, rows with the
            same key are merged.
        errors: the errors, with the input that caused each.
        settled: whether the run settled within the tick limit.
    """

    tables: Mapping[tuple[str, str], frozenset[PlainRow]]
    sent: Mapping[tuple[str, str], frozenset[PlainRow]]
    errors: frozenset[str]
    settled: bool = field(eq=False)


@frozen
class Run:
    """One run.

    Attributes:
        ticks: the input of each tick that had any.
        outcome: the result.
    """

    ticks: tuple[tuple[Item, ...], ...]
    outcome: Outcome

    def __str__(self) -> str:
        return "\n".join(f"  tick {i}: {', '.join(map(str, items))}" for i, items in enumerate(self.ticks, 1))


@define
class ConfluenceExecution:
    """The nodes of one run, and the messages in flight between them.

    Call either `follow` or `deliver_randomly` once, and then `run` to get the result.

    This class cannot reuse the nodes of `bloompy.testing.model_checker`. There, no time passes, rows with a `ttl_s` never expire, and a
    message from a node to itself arrives at once.

    Attributes:
        program, nodes, given, evaluator, parameters: the arguments of `check_confluence`.
        machines: the running program of each node, by address.
        under_way: the inputs and messages in flight.
        arrived: how often each input or message has been delivered.
        ticks: the input of each tick that had any.
        now: the virtual time, in seconds.
        errors: a description of each error that a tick raised.
        settled: False if the run did not settle.
        _sent: all rows sent or output so far, by (node, collection) and then by key. The node is "" for a channel.
        _round_trips: by channel, gives a message the values with which it arrives at another node.
    """

    program: type[Bloom]
    nodes: tuple[str, ...]
    given: Mapping[str, Iterable[Any]]
    evaluator: str
    parameters: Mapping[str, Any]
    machines: dict[str, Machine] = field(init=False)
    under_way: list[Item] = field(factory=list)
    arrived: dict[Item, int] = field(factory=dict)
    ticks: list[tuple[Item, ...]] = field(factory=list)
    now: float = 0.0
    errors: set[str] = field(factory=set)
    settled: bool = True
    _sent: dict[tuple[str, str], dict[Any, PlainRow]] = field(factory=dict)
    _round_trips: Memo[str, RoundTrip] = field(init=False)

    def __attrs_post_init__(self) -> None:
        schemas = self.program.program_ir.schemas
        self._round_trips = Memo(lambda channel: RoundTrip(channel, schemas[channel]))
        self.machines = {me: machine_of(self.program(me, evaluator=self.evaluator, **self.parameters)) for me in self.nodes}
        for machine in self.machines.values():
            for name, rows in self.given.items():
                machine.stage(name, "insert", tuple(rows))
            self._record_tick(machine, machine.run(machine.take(self.now)))
            self._run_waiting_input(machine)

    def follow(self, plan: Iterable[tuple[Item, ...]]) -> None:
        """Deliver the inputs that `plan` has for each tick, and each message in the tick after it was sent. Then let the run settle."""
        for batch in plan:
            waiting, self.under_way = self.under_way, []
            self.deliver((*batch, *waiting))
        self.settle()

    def deliver_randomly(self, items: tuple[Item, ...], random: Random) -> None:
        """Deliver the inputs and messages in random batches, some of them twice, while time passes. Then let the run settle."""
        self.under_way += items
        while self.under_way and len(self.ticks) < _MAX_TICKS:
            if random.random() < 0.3:
                self.now += random.choice([0.1, 1.0, 5.0])
            if random.random() < 0.15:
                self.tick(random.choice(self.nodes), ())
            size = min(random.choice([1, 1, 1, 2, 2, 3, 5, 100]), len(self.under_way))
            batch = random.sample(self.under_way, size)
            for item in batch:
                self.under_way.remove(item)
            duplicates = [item for item in batch if item not in self.arrived and random.random() < 0.3]
            self.deliver(batch)
            self.under_way += duplicates
        self.settle()

    def settle(self) -> None:
        """Deliver new messages and fire all timers, until nothing changes any more. Clear `settled` if that takes too long."""
        longest_period = max((_longest_period(machine) for machine in self.machines.values()), default=0.0)
        quiet_rounds = 0
        previous_state = None
        for _ in range(_MAX_TICKS):
            undelivered = [item for item in dict.fromkeys(self.under_way) if item not in self.arrived]
            self.under_way = []
            self.now += longest_period
            self.deliver(undelivered)
            for node in self.nodes:
                self.tick(node, ())
            state = (self._tables(), {name: set(rows.values()) for name, rows in self._sent.items()})
            is_quiet = state == previous_state and not any(item not in self.arrived for item in self.under_way)
            quiet_rounds = quiet_rounds + 1 if is_quiet else 0
            previous_state = state
            if quiet_rounds >= _QUIET_ROUNDS:
                return
        self.settled = False

    def deliver(self, items: Iterable[Item]) -> None:
        """Give each node its share of the items, in a single tick. Drop items for addresses without a node."""
        by_node: dict[str, list[Item]] = {}
        for item in items:
            by_node.setdefault(item.node, []).append(item)
        for node, batch in by_node.items():
            if node in self.machines:
                for item in batch:
                    self.arrived[item] = self.arrived.get(item, 0) + 1
                self.ticks.append(tuple(batch))
                self.tick(node, batch)

    def tick(self, node: str, items: Iterable[Item]) -> None:
        """Run one tick of `node`, with these items as its input. If its class takes one input in each tick, run as many as it needs."""
        machine = self.machines[node]
        for item in items:
            if machine.program.by_name[item.collection].kind == "table":
                machine.stage(item.collection, "insert", (item.row,))
            else:
                machine.deliver(item.collection, item.row)
        self._run_batch(machine, machine.take_next(self.now))
        self._run_waiting_input(machine)

    def _run_waiting_input(self, machine: Machine) -> None:
        while machine.has_input():
            self._run_batch(machine, machine.take_next(self.now))

    def _run_batch(self, machine: Machine, batch: TickBatch, is_last_try: bool = False) -> None:
        """Run a tick. If it raises, retry each half of its input, until the row that causes the error is found. Real nodes do the same.

        Args:
            machine: the node that ticks.
            batch: the input of the tick.
            is_last_try: True if the batch is a single row that is being retried. If the tick fails again, that row is the cause.
        """
        try:
            tick = machine.run(batch)
        except Exception as error:
            inputs = split_into_units(batch)
            if is_last_try or not inputs:
                cause = f"{inputs[0].collection}{row_text(inputs[0].row)}" if inputs else "a tick without input"
                self.errors.add(f"{type(error).__name__}: {cause}")
                return
            # With a single row, the first half is empty. That tick shows whether the error also occurs without the row.
            middle = len(inputs) // 2
            self._run_batch(machine, batch_of(machine, BatchPart(inputs[:middle], dead_letter_changes(batch), self.now)))
            self._run_batch(machine, batch_of(machine, BatchPart(inputs[middle:], {}, self.now)), is_last_try=len(inputs) == 1)
        else:
            self._record_tick(machine, tick)

    def _record_tick(self, machine: Machine, tick: Tick) -> None:
        """Record what a tick has sent and output, and put its messages in flight."""
        for name, rows in tick.sent.items():
            collection = machine.program.by_name[name]
            address = collection.schema.address
            for row in rows:
                # Rows of a channel are compared without regard to their sender.
                sender = machine.me if collection.kind in ("loopback", "stdio") else ""
                self._record_row((sender, name), machine, row)
                item = Item(machine.me if address is None else row[address], name, row)
                if collection.kind != "stdio" and item.node in self.machines and self.arrived.get(item, 0) < _MAX_ARRIVALS:
                    is_encoded = item.node != machine.me
                    self.under_way.append(Item(item.node, name, self._round_trips[name](row)) if is_encoded else item)
        for collection in machine.program.collections:
            # A name with a dot belongs to an inner module, whose outputs are not visible from outside.
            if collection.kind == "output" and "." not in collection.name:
                for row in machine.evaluator.read(collection.name).values():
                    self._record_row((machine.me, collection.name), machine, row)

    def _record_row(self, source: tuple[str, str], machine: Machine, row: PlainRow) -> None:
        """Add a row to `_sent` under `source`, which is (node, collection). Rows with lattice columns are merged by key.

        Mirror collections are skipped. bloompy generates them to copy rows between nodes, so they are not a result of the program.
        """
        _, collection = source
        if belongs_to_mirror(machine.program.by_name[collection]):
            return
        schema = machine.program.by_name[collection].schema
        rows_by_key = self._sent.setdefault(source, {})
        key = schema.key_of(row) if schema.lattices else row
        if schema.lattices and key in rows_by_key:
            row = schema.merged(collection, rows_by_key[key], row)
        rows_by_key[key] = row

    def _tables(self) -> dict[tuple[str, str], frozenset[PlainRow]]:
        """Return the rows of all tables, by (node, table). Leave out dead letters, and the mirror tables that copy rows between nodes."""
        return {
            (me, declared.name): frozenset(machine.evaluator.read(declared.name).values())
            for me, machine in self.machines.items()
            for declared in machine.program.collections
            if declared.kind == "table" and declared.name != "dead_letter" and not belongs_to_mirror(declared)
        }

    def run(self) -> Run:
        """Return the inputs and the outcome of this execution."""
        sent = {name: frozenset(rows.values()) for name, rows in self._sent.items()}
        return Run(tuple(self.ticks), Outcome(self._tables(), sent, frozenset(self.errors), self.settled))


def _longest_period(machine: Machine) -> float:
    """Return the longest period of any timer of the node, in seconds. Return 0 if it has no timer."""
    parameters = machine.evaluator.environment.parameters
    periods = (declared.period for declared in machine.program.collections if declared.kind == "periodic")
    return max((float(parameters[period.name] if isinstance(period, Parameter) else period or 0) for period in periods), default=0.0)


def row_text(row: PlainRow) -> str:
    """Format a row in parentheses, without the comma that Python puts after a single value."""
    return f"({', '.join(map(repr, row))})"

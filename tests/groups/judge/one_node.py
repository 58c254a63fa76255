"""The judge of a group: one node with the reference evaluator, which never crashes, and restarts only for another version.

It gets the input of each committed tick. It has its own pending changes, timers, lifetimes and messages to itself.
"""

from __future__ import annotations

from collections import Counter

from bloompy.engine.rows.tick_types import Expiry, TickBatch
from bloompy.program import machine_of
from bloompy.program.batching import says_message
from bloompy.runtime.ticks.batch_bisection import split_into_units
from tests.groups.judge.programs import ME, converted


def as_sets(rows_by_collection):
    return {name: set(rows) for name, rows in rows_by_collection.items() if rows}


def differences(ours, theirs):
    """Describe how two results of `as_sets` differ, or return ""."""
    pairs = {name: (ours.get(name, set()), theirs.get(name, set())) for name in {**ours, **theirs}}
    return "; ".join(f"{name} has {left - right or ''} and lacks {right - left or ''}" for name, (left, right) in pairs.items() if left != right)


class OneNode:
    """Call `tick` for each committed tick. It raises AssertionError if one node would not have run that tick, or would have sent other rows.

    Attributes:
        states: (class, rows by collection) after each tick, by its number.
        expiries: when each row of `probe.hold` will expire, after each tick.
        taken: how often the ticks have had each (collection, operation, key, row), except for timers and expiries.
        to_itself: how often the node has sent each of those to itself.
        sent: (channel, row) for all other messages.
    """

    def __init__(self, program):
        self.program = program
        self.machine = machine_of(program(ME, evaluator="naive"))
        self.states = {0: (program, {})}
        self.expiries = {0: {}}
        self.taken = Counter()
        self.to_itself = Counter()
        self.sent = set()
        self.failed_collections = set()
        self._due = []  # the timers and expiries that this node has fired, and that no tick has had yet

    def tick(self, led, program):
        """Run a `LeaderTick` of a replica whose class is `program`."""
        batch = led.batch
        assert batch.now >= self.machine.now or batch.step == 1, f"the time goes back in tick {batch.step}"
        has_restarted = program is not self.program
        tick = self.run(batch, program)
        assert not self.machine.evaluator.waiting().get("probe.unbearable"), f"the next tick cannot bear the rows of tick {batch.step}"
        # A restart sends all standing rows in its first tick. A new leader sends them right after it.
        if not has_restarted and (difference := differences(as_sets(led.tick.sent), as_sets(tick.sent))):
            raise AssertionError(f"tick {batch.step} at {led.member} has sent other rows than one node: {difference}")
        collections = self.machine.program.by_name
        for name, rows in tick.sent.items():
            address = collections[name].schema.address
            for row in rows:
                if collections[name].kind == "loopback" or (address is not None and row[address] == ME):
                    self.to_itself[name, "insert", None, row] += 1
                else:
                    self.sent.add((name, row))
        self.states[batch.step] = program, as_sets({name: self.machine.read(name).values() for name in collections})
        self.expiries[batch.step] = dict(self.machine.timetable.dues().get("probe.hold", {}))

    def run(self, batch, program, looks_ahead=False):
        """Check the timers and expiries in a batch, and run it. Looking ahead takes the reference evaluator twice as long."""
        events = dict(batch.events)
        if program is not self.program:
            events |= self._restart(program, batch.now)
        elif batch.step == 1:
            self.machine.take(batch.now)  # This starts the timers.
        self._check_input(batch)
        self.machine.look_ahead(looks_ahead)
        return self.machine.run(TickBatch(batch.step, batch.now, batch.rand, batch.changes, events))

    def _restart(self, program, now):
        """Go on with another version, and return the rows that `<+` has left for its scratches."""
        old = self.machine
        tables = {collection.name: dict(old.read(collection.name)) for collection in old.program.collections if collection.kind == "table"}
        carried = {}
        filled = {rule.head for rule in program.program_ir.rules if rule.operator in ("<+", "<+-")}
        for name, changes in old.evaluator.waiting().items():
            if name in tables:
                tables[name] |= {key: change.after for key, change in changes.items()}
            elif name in filled:
                carried[name] = tuple(change.row for change in changes.values())
        self.program = program
        self.machine = new = machine_of(program(ME, evaluator="naive"))
        new.restore(converted({name: [row for row in rows.values() if row is not None] for name, rows in tables.items()}, program))
        new.step = old.step
        new.take(now)
        new.timetable.timers.update(old.timetable.timers)
        new.timetable.restore_lifetimes(old.timetable.dues(), now)
        return carried

    def _check_input(self, batch):
        collections = self.machine.program.by_name
        units = split_into_units(batch)
        timed = [unit for unit in units if isinstance(unit.change, Expiry) or collections[unit.collection].kind == "periodic"]
        others = [unit for unit in units if unit not in timed]
        if says_message(self.program):
            inputs = [unit for unit in units if unit.change is None or (isinstance(unit.change, Expiry) and unit.change.lost)]
            assert len(inputs) <= 1, f"tick {batch.step} has several inputs: {inputs}"
        is_from_outside = any(unit.change is not None or collections[unit.collection].kind == "input" for unit in others)
        # The search for a bad row may spread the timers of one moment over several ticks.
        if (timed or is_from_outside) and not self._due:
            self._due = [(unit.collection, unit.row) for unit in split_into_units(self.machine.take_timers(batch.now))]
        for unit in timed:
            assert (unit.collection, unit.row) in self._due, f"tick {batch.step} has {unit}, but on one node, {self._due} is due"
            self._due.remove((unit.collection, unit.row))
        assert not (is_from_outside and self._due), f"the input of tick {batch.step} overtakes {self._due}"
        for unit in others:
            operations = [("insert", unit.row)] if unit.change is None else unit.change.operations
            self.taken.update((unit.collection, operation, unit.key, row) for operation, row in operations)
        for change in batch.changes.get("dead_letter", {}).values():
            for _, name, row, _, _ in filter(None, (letter for _, letter in change.operations)):
                self.failed_collections.add(name)
                if (name, row) in self._due:
                    self._due.remove((name, row))
                    if collections[name].kind == "table":
                        self.machine.timetable.keep(name, row[0] if len(row) == 1 else row, batch.now)

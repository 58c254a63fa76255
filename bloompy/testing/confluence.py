"""Run one program with the same inputs in many orders, and see whether the results differ.

A program is *confluent* if its results do not depend on that order. `bloompy.analysis.checking` predicts this from the rules alone.
The functions here test the prediction by running the program.

A point of order is a place in a program where the order of messages can change the result. If a program has no such points, all its runs
must end with the same tables, and must send the same messages. For other programs, `check_confluence` searches for two runs that differ,
and shows them with as few inputs as possible. `docs/lattices.md` explains which results count as equal.
A run *settles* when its tables stop changing and no new messages are sent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, permutations
from random import Random
from typing import Any, TypeAlias

from attrs import define, field, frozen

from bloompy.analysis.generated_collections import SourceProgram, belongs_to_mirror
from bloompy.analysis.order import OrderAnalysis, order
from bloompy.base.human_readable_text import counted, did_you_mean
from bloompy.base.markup import result_cards
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.progress_line import ProgressLine
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.errors import UsageError
from bloompy.ir.nodes import Parameter
from bloompy.program import Bloom, machine_of
from bloompy.runtime.batch_bisection import BatchPart, batch_of, dead_letter_changes, split_into_units
from bloompy.sim.vacuity.discarded_verdicts import warn_if_discarded
from bloompy.sim.vacuity.evidence import is_example_of_hypothesis
from bloompy.sim.vacuity.reporting import VacuityChecks

_ALLOWABLE = ("no inputs", "other addresses", "few runs", "errors", "no results")
"""The names that `allow=` accepts.

`check_confluence` complains if it could hardly have found a difference, for example because there were no inputs.
Each name turns off one such complaint.
"""

Inputs: TypeAlias = "Mapping[str, Iterable[Any]]"
"""Rows by collection. The collections are inputs, channels, loopbacks, stdio, and tables that get rows from outside."""


@frozen
class Item:
    """An input row or a message, with the node and the collection that receive it."""

    node: str
    collection: str
    row: PlainRow

    def __str__(self) -> str:
        return f"{self.collection}{_row_text(self.row)}"


Plan: TypeAlias = "tuple[tuple[Item, ...], ...]"
"""The inputs of each tick. Messages between the nodes arrive one tick after they were sent."""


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


@frozen
class Difference:
    """Two runs with the same inputs and different results.

    Attributes:
        program: the name of the program.
        inputs: the inputs, as few as possible.
        first, second: the runs.
    """

    program: str
    inputs: tuple[Item, ...]
    first: Run
    second: Run

    def __str__(self) -> str:
        lines = [f"two runs of {self.program} with the same {counted(len(self.inputs), 'input')} end differently"]
        lines += ["first run:", str(self.first), "second run:", str(self.second)]
        for heading, first_rows, second_rows in self._sections():
            for name in {**first_rows, **second_rows}:
                in_first = first_rows.get(name, frozenset())
                in_second = second_rows.get(name, frozenset())
                if in_first != in_second:
                    lines.append(f"{heading} {_source_text(name)}:")
                    lines += _row_lines("in both runs", in_first & in_second)
                    lines += [
                        *_row_lines("in the first only", in_first - in_second),
                        *_row_lines("in the second only", in_second - in_first),
                    ]
        if self.first.outcome.errors != self.second.outcome.errors:
            lines += ["raised:", *_error_lines("in the first only", self.first.outcome.errors - self.second.outcome.errors)]
            lines += _error_lines("in the second only", self.second.outcome.errors - self.first.outcome.errors)
        return "\n".join(lines)

    _repr_pretty_ = print_as_text

    def _sections(self) -> Iterator[tuple[str, Mapping[Any, Any], Mapping[Any, Any]]]:
        """Yield a heading and the rows of both runs: first for the tables, then for the messages and outputs."""
        yield "table", self.first.outcome.tables, self.second.outcome.tables
        yield "sent or shown", self.first.outcome.sent, self.second.outcome.sent


@frozen
class Confluence:
    """The result of `check_confluence`. It is true if no two runs differed.

    Attributes:
        order: the result of the static analysis, with the points of order.
        runs: the number of runs.
        difference: two runs that differ, or None.
        unsettled: how many runs did not settle. They were not compared.
        first: the first settled run, or None if no run settled. The other runs were compared with this run.
    """

    order: OrderAnalysis
    runs: int
    difference: Difference | None
    unsettled: int = 0
    first: Run | None = field(default=None, repr=False, eq=False)

    def __bool__(self) -> bool:
        return self.difference is None

    def __str__(self) -> str:
        points = len(self.order.points)
        analysis = f"the analysis finds {counted(points, 'point')} of order" if points else "the analysis finds no point of order"
        if self.difference is not None:
            return f"{analysis}; {self.difference}"
        if not self.unsettled:
            return f"{analysis}; {counted(self.runs, 'run')} ended alike"
        alike = f"{counted(self.compared, 'run')} ended alike" if self.compared else "nothing was compared"
        return f"{analysis}; {alike}; {counted(self.unsettled, 'run')} did not settle"

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        if self.difference is not None:
            return result_cards.card("failed", str(self))
        return result_cards.card("passed" if self.compared > 1 else "undecided", str(self), result_cards.remarks(self.checked))

    @property
    def compared(self) -> int:
        """How many runs were compared."""
        return self.runs - self.unsettled

    @property
    def checked(self) -> str:
        """What was compared, in one sentence."""
        if self.first is None:
            return "Compared no run."
        received = {item for tick in self.first.ticks for item in tick}
        rows = sum(map(len, (*self.first.outcome.tables.values(), *self.first.outcome.sent.values())))
        first = f"the nodes received {counted(len(received), 'row')}, and stored, sent or showed {rows:,}"
        return f"Compared {counted(self.compared, 'run')}; in the first, {first}."


def check_confluence(
    program: type[Bloom],
    inputs: Inputs,
    *,
    given: Inputs | None = None,
    nodes: Sequence[str] = ("local",),
    runs: int = 100,
    seed: int = 0,
    evaluator: str = "codegen",
    changing: Sequence[str] = (),
    confluent: bool | None = None,
    **parameters: Any,
) -> Confluence:
    """Run a program with the same inputs in many orders, and compare the results. Some inputs share a tick, and some arrive twice.

        result = check_confluence(Cart, {"add": [("ann", "milk")], "checkout": [("ann",)]})
        assert result.difference is None, result

    Args:
        program: the class. Every node runs it.
        inputs: rows that may come from outside at any time, by collection. Rows of a channel go to the node in their address column, others
            to the first node.
        given: rows of tables that every node has before the first input.
        nodes: the addresses. Messages to other addresses count as sent, but are not delivered.
        runs: how many runs to make.
        seed: the seed for the orders.
        evaluator: the name of the evaluator that runs the rules, as for `Bloom`.
        changing: tables that also get rows at any time, besides those in `inputs`. The analysis needs to know them.
        confluent: what you expect. With True, the check fails if two runs differ, or if no run settled.
            With False, it fails if no runs differ. With None, a difference fails the check only if the analysis found no point of order.
        **parameters: params of the program. You can also pass `allow=`, unless the program has a param of that name.
            The check complains if it could hardly have found a difference, and `allow=` turns such complaints off.
            Give one name or several. "no inputs" accepts that no node received a row, and "other addresses" accepts inputs for a node
            that is not in `nodes`. "few runs" accepts that no two runs settled, and "errors" that every run raised an error.
            "no results" accepts that no run stored, sent or showed a row.

    Raises:
        AssertionError: the result is not what you expect. The message shows the smallest difference.
        NothingChecked: no node received a row, or there were no two runs to compare.
        UsageError: the program has no collection with the name of an input.
    """
    vacuity = VacuityChecks.taken_from(parameters, program, "check_confluence", _ALLOWABLE)
    source = SourceProgram.of(program.program_ir)
    # The analysis must know which tables can change during a run. A table with `ttl_s` counts if it has rows in `given`, because those rows
    # expire.
    soft = (declared.name for declared in source.program.collections if declared.ttl_s is not None and declared.name in (given or ()))
    tables = {declared.name for declared in source.program.collections if declared.kind == "table"}
    analysed = order(source.program, {*changing, *soft, *tables.intersection(inputs)}, source.remote)
    search = _ConfluenceSearch(program, _checked_items(program, inputs, nodes), given or {}, tuple(nodes), evaluator, parameters)
    result = search.explore(analysed, runs, Random(seed))
    expected = confluent
    if expected is None and not analysed.points:
        expected = True
    if expected is True and result.difference is not None:
        raise AssertionError(str(result))
    if confluent and not result.compared:
        raise AssertionError(f"{program.__qualname__}: {result}, though it was expected to be confluent")
    if expected is False and result.difference is None:
        raise AssertionError(f"{program.__qualname__}: {result}, though order was expected to matter")
    if result.difference is None:
        _complain_if_weak(result, search, vacuity)
    if expected is None:
        warn_if_discarded("check_confluence", remedy="give confluent=True or confluent=False, since the program has points of order")
    return result


def _complain_if_weak(result: Confluence, search: _ConfluenceSearch, vacuity: VacuityChecks) -> None:
    """Fail or warn if the runs could hardly have differed, for example because they had no input. Call this if no runs differed."""
    if result.runs < 2:
        vacuity.fail("few runs", "it needs two runs to compare", "give more runs")
    elif result.compared < 2:
        vacuity.warn("few runs", f"{result.unsettled:,} of {result.runs:,} runs did not settle", "give inputs after which the rules stop")
    if result.first is None:
        return
    unknown_addresses = ", ".join(sorted({repr(item.node) for item in search.items if item.node not in search.nodes}))
    address_remedy = f"address the inputs to {' or '.join(map(repr, search.nodes))}, or give nodes=(…)"
    if not result.first.ticks:
        if unknown_addresses:
            vacuity.fail("other addresses", f"all inputs are addressed to {unknown_addresses}, where there is no node", address_remedy)
        elif not is_example_of_hypothesis():  # hypothesis always tries empty inputs, among others
            vacuity.fail("no inputs", "no node received a row, so there is no order to vary", "give rows in `inputs`")
        return
    if unknown_addresses:
        vacuity.warn("other addresses", f"it left out the inputs addressed to {unknown_addresses}, where there is no node", address_remedy)
    outcome = result.first.outcome
    filled = {name for (_, name), rows in outcome.tables.items() if rows} - _constant_tables(search)
    if outcome.errors:
        vacuity.warn("errors", f"every run raised {min(outcome.errors)}", "correct the rule or the input")
    elif not filled and not any(outcome.sent.values()) and not is_example_of_hypothesis():
        vacuity.warn("no results", "no run stored, sent or showed a row", "give inputs that make the rules derive rows")


def _constant_tables(search: _ConfluenceSearch) -> set[str]:
    """Return the tables that got their rows from `given`, and that no rule changes."""
    return set(search.given) - {rule.head for rule in search.program.program_ir.rules}


def runs_of(
    program: type[Bloom],
    inputs: Inputs,
    *,
    given: Inputs | None = None,
    nodes: Sequence[str] = ("local",),
    runs: int = 100,
    seed: int = 0,
    evaluator: str = "codegen",
    **parameters: Any,
) -> Iterator[Run]:
    """Make the runs that `check_confluence` compares, for your own checks. The arguments are the same."""
    search = _ConfluenceSearch(program, _checked_items(program, inputs, nodes), given or {}, tuple(nodes), evaluator, parameters)
    yield from search.runs(search.items, runs, Random(seed))


# --- searching --------------------------------------------------------------------------------------------------


@frozen
class _ConfluenceSearch:
    """Runs a program in many orders, and shrinks the inputs if two runs differ.

    `items` holds the input rows. The other attributes are the arguments of `check_confluence`.
    """

    program: type[Bloom]
    items: tuple[Item, ...]
    given: Inputs
    nodes: tuple[str, ...]
    evaluator: str
    parameters: Mapping[str, Any]

    def explore(self, analysed: OrderAnalysis, runs: int, random: Random) -> Confluence:
        """Compare each settled run with the first settled run. Stop at the first difference, and shrink its inputs."""
        run_count = 0
        unsettled = 0
        first: Run | None = None
        with ProgressLine("comparing orders", lambda: f"{run_count:,} of {counted(runs, 'run')}") as line:
            for run in self.runs(self.items, runs, random):
                run_count += 1
                line.update()
                if not run.outcome.settled:
                    unsettled += 1
                elif first is None:
                    first = run
                elif run.outcome != first.outcome:
                    return Confluence(analysed, run_count, self._shrink(first, run, random), unsettled, first)
        return Confluence(analysed, run_count, None, unsettled, first)

    def runs(self, items: tuple[Item, ...], number: int, random: Random) -> Iterator[Run]:
        """Yield up to `number` runs with these inputs.

        The first run gets the inputs one by one, the second all at once, and the third in reverse. The other runs use random orders.
        """
        plans = [tuple((item,) for item in items), (items,), tuple((item,) for item in reversed(items))]
        for plan in plans[: number if items else 1]:
            yield self.follow(plan)
        for _ in range(max(number - len(plans), 0)):
            execution = self._new_execution()
            execution.deliver_randomly(items, Random(random.getrandbits(64)))
            yield execution.run()

    def _shrink(self, first: Run, second: Run, random: Random) -> Difference:
        """Remove inputs one at a time, as long as two runs with the remaining inputs still differ."""
        best = Difference(self.program.__qualname__, self.items, first, second)
        shrunk = True
        with ProgressLine("shrinking two runs that differ", lambda: f"{counted(len(best.inputs), 'input')} left") as line:
            while shrunk:
                shrunk = False
                for i in range(len(best.inputs)):
                    line.update()
                    fewer = best.inputs[:i] + best.inputs[i + 1 :]
                    pair = self._find_differing_runs(fewer, random)
                    if pair is not None:
                        best = Difference(best.program, fewer, *pair)
                        shrunk = True
                        break
        # Search once more, because `_find_differing_runs` tries simple plans first. These are easier to read than a random run.
        pair = self._find_differing_runs(best.inputs, random)
        return Difference(best.program, best.inputs, *pair) if pair is not None else best

    def _find_differing_runs(self, items: tuple[Item, ...], random: Random) -> tuple[Run, Run] | None:
        """Search for two settled runs with these inputs and different outcomes. Return None if all runs agree.

        With up to three inputs, first try every order, and every way to group the inputs into ticks.
        Then make 60 more runs, most of them random.
        """
        reference: Run | None = None
        all_plans = _all_plans(items) if len(items) <= 3 else ()
        for run in chain(map(self.follow, all_plans), self.runs(items, 60, random)):
            if not run.outcome.settled:
                continue
            if reference is None:
                reference = run
            elif reference.outcome != run.outcome:
                return reference, run
        return None

    def follow(self, plan: Plan) -> Run:
        """Make a run in which each tick gets the inputs that `plan` gives it."""
        execution = self._new_execution()
        execution.follow(plan)
        return execution.run()

    def _new_execution(self) -> _ConfluenceExecution:
        return _ConfluenceExecution(self.program, self.nodes, self.given, self.evaluator, self.parameters)


def _all_plans(items: tuple[Item, ...]) -> Iterator[Plan]:
    """Yield every order of the items, split into ticks in every way.

    After each plan, also yield its variants in which one item arrives again in an extra tick.
    """
    for ordered in dict.fromkeys(permutations(items)):
        # Bit i of `cuts` says whether a new tick begins after item i.
        for cuts in range(2 ** max(len(items) - 1, 0)):
            plan: list[list[Item]] = [[]]
            for i, item in enumerate(ordered):
                plan[-1].append(item)
                if i + 1 < len(items) and cuts >> i & 1:
                    plan.append([])
            batches = tuple(map(tuple, plan))
            yield batches
            for item in items:
                yield (*batches, (item,))


def _checked_items(program: type[Bloom], inputs: Inputs, nodes: Sequence[str]) -> tuple[Item, ...]:
    """Check the input rows against their schemas, and return each with the node that receives it."""
    items = []
    for name, rows in inputs.items():
        declared = program.program_ir.by_name
        if name not in declared:
            hint = did_you_mean(name, declared, "name an input, a channel or a table of the program")
            raise UsageError(f"{program.__qualname__} has no collection {name!r:.80}", hint=hint)
        schema = declared[name].schema
        for unchecked_row in rows:
            row = schema.check(name, unchecked_row)
            items.append(Item(nodes[0] if schema.address is None else row[schema.address], name, row))
    return tuple(items)


# --- running ----------------------------------------------------------------------------------------------------


_MAX_TICKS = 300
"""The limit on the random ticks of a run, and also on the rounds that a run may take to settle."""
_MAX_ARRIVALS = 3
"""Once a message has arrived this often, further sends of it are dropped. Otherwise a program that resends would never stop."""
_QUIET_ROUNDS = 3
"""A run has settled after this many rounds without a change. Every timer fires in each round."""


@define
class _ConfluenceExecution:
    """The nodes of one run, and the messages in flight between them.

    Call either `follow` or `deliver_randomly` once, and then `run` to get the result.

    This class cannot reuse the nodes of `bloompy.checker`. There, no time passes, rows with a `ttl_s` never expire, and a message
    from a node to itself arrives at once.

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
    """

    program: type[Bloom]
    nodes: tuple[str, ...]
    given: Inputs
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

    def __attrs_post_init__(self) -> None:
        self.machines = {me: machine_of(self.program(me, evaluator=self.evaluator, **self.parameters)) for me in self.nodes}
        for machine in self.machines.values():
            for name, rows in self.given.items():
                machine.stage(name, "insert", tuple(rows))
            self._record_tick(machine, machine.run(machine.take(self.now)))

    def follow(self, plan: Plan) -> None:
        """Deliver the inputs as `plan` says, and each message in the tick after it was sent. Then let the run settle."""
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
        """Run one tick of `node`, with these items as its input."""
        machine = self.machines[node]
        for item in items:
            if machine.program.by_name[item.collection].kind == "table":
                machine.stage(item.collection, "insert", (item.row,))
            else:
                machine.deliver(item.collection, item.row)
        self._run_batch(machine, machine.take(self.now))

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
                cause = f"{inputs[0].collection}{_row_text(inputs[0].row)}" if inputs else "a tick without input"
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
                    self.under_way.append(item)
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


# --- showing ----------------------------------------------------------------------------------------------------


def _row_text(row: PlainRow) -> str:
    return f"({', '.join(map(repr, row))})"


def _source_text(source: tuple[str, str]) -> str:
    """Format (node, collection). Leave out the node if there is none, or if it has the default address."""
    node, collection = source
    return f"{collection} of {node}" if node not in ("", "local") else collection


def _row_lines(label: str, rows: Iterable[PlainRow]) -> list[str]:
    """Return a list with one line that shows up to eight of the rows, or an empty list if there are no rows."""
    texts = sorted(map(_row_text, rows))
    return [f"  {label}: {', '.join(texts[:8])}{', …' if len(texts) > 8 else ''}"] if texts else []


def _error_lines(label: str, errors: Iterable[str]) -> list[str]:
    return [f"  {label}: {error}" for error in sorted(errors)]

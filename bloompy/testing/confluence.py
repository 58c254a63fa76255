"""Run one program with the same inputs in many orders, and see whether the results differ.

A program is *confluent* if its results do not depend on that order. `bloompy.language.analysis.checking` predicts this from the rules
alone. The functions here test the prediction by running the program.

A point of order is a place in a program where the order of messages can change the result. If a program has no such points, all its runs
must end with the same tables, and must send the same messages. For other programs, `check_confluence` searches for two runs that differ,
and shows them with as few inputs as possible. `docs/lattices.md` explains which results count as equal.
A run *settles* when its tables stop changing and no new messages are sent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, permutations
from random import Random
from typing import Any

from attrs import field, frozen

from bloompy.base.human_readable_text import counted, did_you_mean
from bloompy.base.interrupts import stopping_point
from bloompy.base.markup import result_cards
from bloompy.base.notebook_cells import html_if_long, print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.progress_line import ProgressLine
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import UsageError
from bloompy.language.analysis.generated_collections import SourceProgram
from bloompy.language.analysis.order import OrderAnalysis, order
from bloompy.program import Bloom
from bloompy.sim.vacuity.discarded_verdicts import raise_if_discarded
from bloompy.sim.vacuity.evidence import is_example_of_hypothesis
from bloompy.sim.vacuity.reporting import VacuityChecks
from bloompy.testing.confluence_execution import ConfluenceExecution, Item, Outcome, Run, row_text

__all__ = ["Confluence", "Difference", "Inputs", "Item", "Outcome", "Plan", "Run", "check_confluence", "runs_of"]

_ALLOWABLE = ("no inputs", "other addresses", "few runs", "errors", "no results")
"""The names that `allow=` accepts.

`check_confluence` complains if it could hardly have found a difference, for example because there were no inputs.
Each name turns off one such complaint.
"""

type Inputs = Mapping[str, Iterable[Any]]
"""Rows by collection. The collections are inputs, channels, loopbacks, stdio, and tables that get rows from outside."""


type Plan = tuple[tuple[Item, ...], ...]
"""The inputs of each tick. Messages between the nodes arrive one tick after they were sent."""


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

    @fitted_to_stdout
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
    _repr_html_ = html_if_long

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

    @fitted_to_stdout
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
        raise_if_discarded("check_confluence", remedy="give confluent=True or confluent=False, since the program has points of order")
    return result


def _complain_if_weak(result: Confluence, search: _ConfluenceSearch, vacuity: VacuityChecks) -> None:
    """Fail if the runs could hardly have differed, for example because they had no input. Call this if no runs differed."""
    if result.runs < 2:
        vacuity.fail("few runs", "it needs two runs to compare", "give more runs")
    elif result.compared < 2:
        vacuity.doubt("few runs", f"{result.unsettled:,} of {result.runs:,} runs did not settle", "give inputs after which the rules stop")
    if result.first is None:
        return
    unknown_addresses = ", ".join(sorted({repr(item.node) for item in search.items if item.node not in search.nodes}))
    address_remedy = f"address the inputs to {' or '.join(map(repr, search.nodes))}, or give nodes=(…)"
    if not result.first.ticks:
        if unknown_addresses:
            vacuity.fail("other addresses", f"all inputs are addressed to {unknown_addresses}, where there is no node", address_remedy)
        elif not is_example_of_hypothesis():  # hypothesis always tries empty inputs, among others
            vacuity.fail("no inputs", "no node received a row, so there is no order to vary", "pass some rows in `inputs`")
        return
    if unknown_addresses:
        vacuity.doubt("other addresses", f"it left out the inputs addressed to {unknown_addresses}, where there is no node", address_remedy)
    outcome = result.first.outcome
    filled = {name for (_, name), rows in outcome.tables.items() if rows} - _constant_tables(search)
    if outcome.errors:
        vacuity.doubt("errors", f"every run raised {min(outcome.errors)}", "correct the rule or the input")
    elif not filled and not any(outcome.sent.values()) and not is_example_of_hypothesis():
        vacuity.doubt("no results", "no run stored, sent or showed a row", "give inputs that make the rules derive rows")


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
                if not run.outcome.settled:
                    unsettled += 1
                elif first is None:
                    first = run
                elif run.outcome != first.outcome:
                    return Confluence(analysed, run_count, self._shrink(first, run, random, line), unsettled, first)
                line.update()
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

    def _shrink(self, first: Run, second: Run, random: Random, comparing: ProgressLine) -> Difference:
        """Remove inputs one at a time, as long as two runs with the remaining inputs still differ. `comparing` is the search's line."""
        best = Difference(self.program.__qualname__, self.items, first, second)
        comparing.failure_text = lambda: str(best)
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
            stopping_point()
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

    def _new_execution(self) -> ConfluenceExecution:
        return ConfluenceExecution(self.program, self.nodes, self.given, self.evaluator, self.parameters)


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
            hint = did_you_mean(name, program.program_ir.suggestible_names, "name an input, a channel or a table of the program")
            raise UsageError(f"{program.__qualname__} has no collection {name!r:.80}", hint=hint)
        schema = declared[name].schema
        for unchecked_row in rows:
            row = schema.check(name, unchecked_row)
            items.append(Item(nodes[0] if schema.address is None else row[schema.address], name, row))
    return tuple(items)


# --- showing ----------------------------------------------------------------------------------------------------


def _source_text(source: tuple[str, str]) -> str:
    """Format (node, collection). Leave out the node if there is none, or if it has the default address."""
    node, collection = source
    return f"{collection} of {node}" if node not in ("", "local") else collection


def _row_lines(label: str, rows: Iterable[PlainRow]) -> list[str]:
    """Return a list with one line that shows up to eight of the rows, or an empty list if there are no rows."""
    texts = sorted(map(row_text, rows))
    return [f"  {label}: {', '.join(texts[:8])}{', …' if len(texts) > 8 else ''}"] if texts else []


def _error_lines(label: str, errors: Iterable[str]) -> list[str]:
    return [f"  {label}: {error}" for error in sorted(errors)]

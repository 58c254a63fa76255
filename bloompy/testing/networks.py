"""Tests for rules that span several nodes. The tests run on random networks.

    def test_routes():
        check_global(Routing, links("wire"))

Each run changes the tables of the nodes while faults happen. Then it waits until the network is *at rest*, which means that no rows change
any more. At that point the views (the derived collections) of all nodes must be right. The right answer comes from
`bloompy.testing.together`, which evaluates the same rules with all rows in one place.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from typing import Any

from attrs import frozen

from bloompy.base.human_readable_text import time_text
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import DoubtfulTest, NoProgress, UsageError, ViewsDiffer
from bloompy.language.ir.nodes import Parameter
from bloompy.language.ir.program import places_of
from bloompy.program import Bloom, machine_of
from bloompy.schema import Key
from bloompy.sim.argument_checks import allowed
from bloompy.sim.faults import Faults
from bloompy.sim.node import SimNode
from bloompy.sim.simulation import Simulation
from bloompy.sim.vacuity.evidence import note_check
from bloompy.sim.vacuity.reporting import VacuityChecks, hint_for
from bloompy.testing.centralized_evaluation import global_rules, local_part_name, local_rules_by_view, together, with_local_parts
from bloompy.testing.decorators import random_faults
from bloompy.testing.empty_view_causes import EmptyTableFinder
from bloompy.testing.passed_test_display import showing_pass

type Changes = Callable[[Network], object]
"""A function that changes a `Network` while it runs: it inserts and deletes rows, and lets time pass."""

_ALLOWABLE = ("no views", "empty views", "one node", "undeliverable")
"""The names that `allow=` accepts.

A check complains if its runs were too trivial to reveal a bug. Each name turns off one such complaint.
"""

_SAMPLES_PER_QUIET_PERIOD = 7
"""How often `rest` samples the views within `quiet_s`.

The samples should not line up with the program's timers, or they could miss rows that appear and disappear periodically.
"""


@frozen
class Difference:
    """A view of a node that has the wrong rows.

    Attributes:
        node, view: the address of the node, and the name of the view.
        missing: the rows that the view should have, but lacks.
        surplus: the rows that the view has, but should not have.
    """

    node: str
    view: str
    missing: tuple[PlainRow, ...]
    surplus: tuple[PlainRow, ...]


class Network:
    """A set of simulated nodes that all run the same program.

    The network remembers the rows that you give a node, and inserts them again after a crash.

        network = Network(Simulation(), Routing, "abc")
        network.upsert("a", "wire", ("b", 1))
        network.upsert("b", "wire", ("a", 1))
        network.rest()
        network.check()

    Args:
        sim: the simulation.
        program: the Bloom class that every node runs.
        nodes: the addresses of the nodes.
        quiet_s: the network is at rest when nothing has changed for this long. By default, this is longer than any timer or `ttl_s` of
            the program.
        **parameters: params of the program.

    Attributes:
        sim, nodes: the simulation, and the addresses of the nodes.
        lost: nodes that stay down when the faults end.
    """

    def __init__(
        self, sim: Simulation, program: type[Bloom], nodes: Sequence[str], *, quiet_s: float | None = None, **parameters: Any
    ) -> None:
        self.sim = sim
        self.program = program
        self.nodes = tuple(nodes)
        self._parameters = parameters
        # The rows that the test gave to each node: by address, table and key. None marks a deleted row.
        self._given_rows: dict[str, dict[str, dict[Key, PlainRow | None]]] = {address: {} for address in self.nodes}
        source = program.global_ir
        # The index of the `@` column, for each collection that has one.
        self._address_columns = places_of(source)
        derived = {rule.head for rule in global_rules(source)}
        # The views that are compared with the right answer.
        self._views = {name for name in self._address_columns if name in derived and source.by_name[name].kind != "table"}
        # The collections that are read from the nodes: the views, and everything that is needed to compute the right answer.
        self._watched = (*self._address_columns, *map(local_part_name, local_rules_by_view(source)))
        self.lost: set[str] = set()
        for address in self.nodes:
            sim.add(with_local_parts(program), address, setup=self._restore_rows, **parameters)
        self.quiet_s = _default_quiet_s(sim[self.nodes[0]].program) if quiet_s is None else quiet_s

    # -- changing the nodes

    def upsert(self, node: str, collection: str, *rows: tuple[Any, ...]) -> None:
        """Insert rows into a table of a node, or replace rows with the same key. The rows are inserted again whenever the node restarts."""
        self._change(node, collection, rows, is_deletion=False)

    def delete(self, node: str, collection: str, *rows: tuple[Any, ...]) -> None:
        """Delete rows of a node."""
        self._change(node, collection, rows, is_deletion=True)

    def lose(self, node: str) -> None:
        """Crash a node, and keep it down."""
        self.lost.add(node)
        if self.sim[node].up:
            self.sim[node].crash()

    def _change(self, node: str, collection: str, rows: tuple[tuple[Any, ...], ...], is_deletion: bool) -> None:
        """Remember an upsert or a deletion for later restarts of the node, and apply it now if the node is up."""
        if node not in self._given_rows:
            raise UsageError(f"there is no node {node!r:.80}", hint=f"there are {', '.join(self.nodes)}")
        declared = self.program.program_ir.by_name.get(collection)
        if declared is None or declared.kind != "table":
            hint = "only rows of tables stay, so that nodes can be told them again after a crash"
            raise UsageError(f"{self.program.__qualname__} has no table {collection!r:.80}", hint=hint)
        rows_by_key = self._given_rows[node].setdefault(collection, {})
        checked = [declared.schema.check(collection, row) for row in rows]
        rows_by_key.update({declared.schema.key_of(row): None if is_deletion else row for row in checked})
        if self.sim[node].up:
            machine_of(self.sim[node].program).stage(collection, "delete" if is_deletion else "upsert", tuple(checked))

    def _restore_rows(self, node: SimNode) -> None:
        """Apply all remembered changes to a node. The simulation calls this at each start of the node."""
        machine = machine_of(node.program)
        for collection, rows_by_key in self._given_rows[node.address].items():
            # Deletions are repeated too, because a durable table may still have the rows.
            machine.stage(collection, "delete", tuple(key for key, row in rows_by_key.items() if row is None))
            machine.stage(collection, "upsert", tuple(row for row in rows_by_key.values() if row is not None))

    # -- running, and checking the views

    def run(self, for_s: float) -> None:
        """Run the simulation for some seconds."""
        self.sim.run(for_s=for_s)

    def rest(self, limit_s: float | None = None) -> None:
        """End all faults, restart the nodes that are down but not lost, and run until the views no longer change.

        Args:
            limit_s: the longest time to wait, in virtual seconds. By default, 50 times `quiet_s`.

        Raises:
            NoProgress: the network did not come to rest. The message names the views that still change.
        """
        self.sim.calm(restart=[address for address in self.nodes if not self.sim[address].up and address not in self.lost])
        limit_s = 50 * self.quiet_s if limit_s is None else limit_s
        deadline = self.sim.now + limit_s
        last_change = self.sim.now
        changed = set[tuple[str, str]]()
        previous_rows = self._current_rows()
        while self.sim.now - last_change < self.quiet_s:
            if self.sim.now >= deadline:
                still_changing = ", ".join(f"{view} of {node}" for node, view in sorted(changed))
                raise NoProgress(
                    "all views at rest", limit_s, f"an end of the changes in {still_changing}", f"at {time_text(self.sim.now)}"
                )
            self.sim.run(for_s=self.quiet_s / _SAMPLES_PER_QUIET_PERIOD)
            current_rows = self._current_rows()
            if current_rows != previous_rows:
                changed = {key for key in previous_rows.keys() | current_rows.keys() if previous_rows.get(key) != current_rows.get(key)}
                previous_rows = current_rows
                last_change = self.sim.now

    def differences(self) -> list[Difference]:
        """Compare the views of all running nodes with the right answer, and return the views that differ."""
        expected = self._expected()
        differences = []
        for (node, view), rows in self._current_rows().items():
            if view in self._views and rows != (expected_rows := expected.get((node, view), frozenset())):
                differences.append(Difference(node, view, _sorted(expected_rows - rows), _sorted(rows - expected_rows)))
        return differences

    def check(self, *, allow: str | Iterable[str] = ()) -> None:
        """Compare the views of all running nodes with the right answer, and fail if they differ.

        Args:
            allow: "no views" accepts a check that has no view to compare.

        Raises:
            ViewsDiffer: a view has the wrong rows.
            NothingChecked: the program has no view over several nodes, or all nodes are down. A search such as `random_faults` runs the
                test many times, and fails only if every run has this problem.
        """
        if not allowed("Network.check", allow, ["no views"]):
            if self._views:
                missing = "all nodes were down"
                remedy = "keep a node up"
            else:
                missing = "it has no view over several nodes"
                remedy = "derive a scratch with an `@` column from rows of other nodes"
            compared = len(self._views) * sum(self.sim[address].up for address in self.nodes)
            note_check(f"the test of {self.program.__qualname__}", applied=compared, missing=missing, hint=hint_for("no views", remedy))
        if differences := self.differences():
            raise ViewsDiffer(
                [(difference.node, difference.view, difference.missing, difference.surplus) for difference in differences], self.sim.now
            )

    def filled(self) -> set[str]:
        """Return the names of the collections that are in use.

        A collection is in use if it has rows at some node now, or if the test has called `upsert` or `delete` on it.
        """
        machines = [machine_of(node.program) for node in self.sim.up if node.address in self._given_rows]
        declared = [collection.name for collection in self.program.global_ir.collections]
        with_rows = {name for machine in machines for name in declared if name in machine.program.by_name and len(machine.rows(name))}
        return with_rows | {name for tables in self._given_rows.values() for name in tables}

    @property
    def views(self) -> frozenset[str]:
        """The views that are compared."""
        return frozenset(self._views)

    def _current_rows(self) -> dict[tuple[str, str], frozenset[PlainRow]]:
        """Return the current rows of all running nodes, by (node, collection)."""
        machines = [(node.address, machine_of(node.program)) for node in self.sim.up if node.address in self._given_rows]
        return {(address, name): frozenset(map(tuple, machine.rows(name))) for address, machine in machines for name in self._watched}

    def _expected(self) -> Mapping[tuple[str, str], frozenset[PlainRow]]:
        """Compute the rows that the views should have, by (node, view).

        The rows of all nodes, except those of the views, go into a single instance of `together(program)`. One tick then derives the views.
        """
        machine = machine_of(together(self.program)(**self._parameters))
        # The pool reuses evaluators between the runs of a search.
        if self.sim.pool is not None:
            self.sim.pool.serve(machine)
        for (_, name), rows in self._current_rows().items():
            if name not in self._views:
                machine.stage(name, "insert", tuple(rows))
        machine.run(machine.take(self.sim.now))
        expected: dict[tuple[str, str], set[PlainRow]] = {}
        for name in self._views:
            for row in machine.rows(name):
                expected.setdefault((row[self._address_columns[name]], name), set()).add(tuple(row))
        if self.sim.pool is not None:
            self.sim.pool.take_back(machine, "the views are compared")
        return {key: frozenset(rows) for key, rows in expected.items()}


def _sorted(rows: frozenset[PlainRow]) -> tuple[PlainRow, ...]:
    return tuple(sorted(rows, key=repr))


def _default_quiet_s(program: Bloom) -> float:
    """Return the default for `quiet_s`: the longest `ttl_s` plus twice the longest timer period, or 1 s if the program has neither.

    If nothing has changed for that long, no timer or expiry will change anything later.
    """
    machine = machine_of(program)
    parameters = machine.environment.parameters

    def longest(seconds: Sequence[float | Parameter | None]) -> float:
        return max((float(parameters[value.name] if isinstance(value, Parameter) else value or 0) for value in seconds), default=0.0)

    declared = machine.program.collections
    longest_ttl_s = longest([collection.ttl_s for collection in declared])
    longest_period_s = longest([collection.period for collection in declared])
    return longest_ttl_s + 2 * longest_period_s or 1.0


# --- random changes ---------------------------------------------------------------------------------------------


def links(
    collection: str,
    row: Callable[[str, str, int], tuple[Any, ...]] | None = None,
    *,
    more: float = 1.0,
    costs: tuple[int, int] = (0, 9),
    changes: int = 8,
    pause_s: float = 2.0,
    losses: int = 1,
) -> Changes:
    """Build a connected network, and then change its links at random.

    Links are added, cut and given new costs while messages are in flight.

    The simulation makes all random choices, so bloompy can shrink a failing run to just a few links and changes.

    Args:
        collection: the table of links. Both ends of a link get a row.
        row: a function of a node, its neighbour and the cost, which returns the row. By default, the columns are: the node (if there is an
            `@` column), the neighbour, and the cost (if there is a third column).
        more: how many extra links to add per node, after all nodes are connected.
        costs: the lowest and the highest cost.
        changes: how many changes to make.
        pause_s: the longest time between two changes.
        losses: how many nodes may go down permanently.

    Returns:
        a function to pass to `check_global` as `changes`. You can also call it with a `Network` of your own.
    """

    def change(network: Network) -> None:
        """Build the links of `network`, and then change them at random."""
        sim = network.sim
        nodes = network.nodes
        make_row = row or _default_link_row(network.program, collection)
        cost_by_link: dict[tuple[str, str], int] = {}

        def link(node: str, neighbour: str) -> None:
            cost_by_link[node, neighbour] = cost = sim.integer(*costs)
            network.upsert(node, collection, make_row(node, neighbour, cost))
            network.upsert(neighbour, collection, make_row(neighbour, node, cost))

        def cut(node: str, neighbour: str) -> None:
            cost = cost_by_link.pop((node, neighbour))
            network.delete(node, collection, make_row(node, neighbour, cost))
            network.delete(neighbour, collection, make_row(neighbour, node, cost))

        def random_pair() -> tuple[str, str]:
            """Choose two different nodes. They are in the order of `nodes`, so that a link always has the same key."""
            second = sim.integer(1, len(nodes) - 1)
            return nodes[sim.integer(0, second - 1)], nodes[second]

        # Link each node to an earlier node. This spanning tree makes the network connected.
        for number, node in enumerate(nodes[1:], 1):
            link(nodes[sim.integer(0, number - 1)], node)
        # Shrinking can leave out single steps of `sim.operations`, which it could not do with `range`.
        for _ in sim.operations(round(more * len(nodes)) if len(nodes) > 1 else 0, lambda number: number):
            link(*random_pair())
        for _ in sim.operations(changes if len(nodes) > 1 else 0, lambda number: number):
            network.run(sim.choose(_PAUSES) * pause_s)
            if cost_by_link and sim.chance(0.5):
                cut(*sim.choose(sorted(cost_by_link)))
            elif len(network.lost) < losses and sim.chance(0.1):
                network.lose(sim.choose(nodes))
            else:
                link(*random_pair())

    return change


_PAUSES = (0.0, 0.0005, 0.002, 0.01, 0.1, 1.0)
"""The pauses between changes, as fractions of `pause_s`.

The shortest pauses are shorter than a message delay. The longest gives the network time to come to rest.
"""


def _default_link_row(program: type[Bloom], collection: str) -> Callable[[str, str, int], tuple[Any, ...]]:
    """Return the default for the argument `row` of `links`. Raise UsageError if the table's columns do not look like a link."""
    declared = program.program_ir.by_name.get(collection)
    if declared is None:
        raise UsageError(f"{program.__qualname__} has no table {collection!r:.80}", hint="name the one that holds links")
    has_address = declared.schema.address is not None
    width = declared.schema.width
    if not 1 <= width - has_address <= 2 or (has_address and declared.schema.address != 0):
        raise UsageError(f"a link as a row of {collection}: {declared.schema}", hint="say how: row=lambda node, to, cost: (…)")
    return lambda node, to, cost: ((node, to, cost) if has_address else (to, cost))[:width]


# --- the test ---------------------------------------------------------------------------------------------------


def check_global(
    program: type[Bloom],
    changes: Changes,
    *,
    nodes: int | Sequence[str] = 6,
    runs: int = 20,
    faults: Faults | None = None,
    first_seed: int = 0,
    time_limit_s: float | None = None,
    quiet_s: float | None = None,
    **parameters: Any,
) -> None:
    """Run a program on random networks with faults, and compare the views of the nodes with the right answer.

        def changes(network):
            for node in network.nodes:
                network.upsert(node, "var", (node, network.sim.integer(0, 3)))
            links("wire")(network)

        check_global(Trees, changes, nodes=4, runs=5)

    In each run, all nodes start, and the changes happen under faults. Then the faults end, and the network comes to rest.
    A failure is shrunk and reported in the same way as in `random_faults`.

    Args:
        program: a class whose rules span several nodes. An `@` column says which node stores a row.
        changes: a function that inserts and deletes rows of a `Network`, such as `links(…)`. It makes random choices with `network.sim`.
        nodes: the addresses, or the maximum number of nodes. With a number, each run picks a random size.
        runs, faults, first_seed, time_limit_s: the number of runs, the faults to inject, the seed of the first run, and the time after
            which no new run begins. They are passed to `random_faults`.
        quiet_s: the network is at rest when nothing has changed for this long. See `Network` for the default.
        **parameters: params of the program. You can also pass `allow=`, unless the program has a param of that name.
            `allow=` turns off the complaints that the runs were too trivial to reveal a bug. Give one or several of "no views", "empty
            views", "one node" and "undeliverable".

    Raises:
        ViewsDiffer: a view has the wrong rows. The message names the node, the view and the rows.
        NothingChecked: the program has no view over several nodes, or all nodes were down at the end of every run.
        NoProgress: a network did not come to rest.
        UsageError: `together` cannot evaluate this class.
        DoubtfulTest: views stayed empty in all runs, or no network had more than one node.
    """
    # Raise UsageError before the first run if the right answer cannot be computed.
    together(program)
    vacuity = VacuityChecks.taken_from(parameters, program, "check_global", _ALLOWABLE)
    # These collections soon stop growing. A campaign can use several processes only while its runs change nothing.
    first_sizes: list[int] = []
    sizes: set[int] = set()
    views: set[str] = set()
    filled: set[str] = set()

    def test(sim: Simulation) -> None:
        network = _network_at_rest(sim, program, changes, nodes, quiet_s, parameters)
        network.check(allow=vacuity.allow & {"no views"})
        if len(first_sizes) < 2:
            first_sizes.append(len(network.nodes))
        sizes.add(len(network.nodes))
        views.update(network.views)
        filled.update(network.filled())

    test.__qualname__ = test.__name__ = _test_name(program)
    allow = vacuity.allow & {"undeliverable"}
    campaign = random_faults(runs=runs, faults=faults, first_seed=first_seed, time_limit_s=time_limit_s, allow=allow)
    with showing_pass(f"check_global({program.__qualname__}, …)"):
        campaign(test)()  # type: ignore[call-arg]  # The decorator supplies `sim`.
        # Skip these complaints under --bloompy-replay. It makes only one run, which cannot show that the whole test is too weak.
        if len(first_sizes) >= min(runs, 2):
            if "empty views" not in vacuity.allow:
                _complain_of_empty_views(program, views, filled, vacuity)
            if max(sizes) < 2:
                vacuity.doubt("one node", "no network had more than one node", "give more nodes, or more runs")


def network_test(
    program: type[Bloom], changes: Changes, *, nodes: int | Sequence[str] = 6, quiet_s: float | None = None, **parameters: Any
) -> Callable[[Simulation], None]:
    """Return a test function that performs a single run of `check_global`.

    Pass it to `replay`, or apply your own decorators to it. The arguments mean the same as in `check_global`.
    """
    allow = VacuityChecks.taken_from(parameters, program, "network_test", _ALLOWABLE).allow

    def test(sim: Simulation) -> None:
        _network_at_rest(sim, program, changes, nodes, quiet_s, parameters).check(allow=allow & {"no views"})

    test.__qualname__ = test.__name__ = _test_name(program)
    return test


def _test_name(program: type[Bloom]) -> str:
    return f"network_test({program.__qualname__}, …)"


def _network_at_rest(
    sim: Simulation,
    program: type[Bloom],
    changes: Changes,
    nodes: int | Sequence[str],
    quiet_s: float | None,
    parameters: Mapping[str, Any],
) -> Network:
    """Create a network, apply the changes, and return the network when it is at rest. If `nodes` is a number, the size is random."""
    addresses = list(_addresses(sim.integer(1, nodes))) if isinstance(nodes, int) else nodes
    network = Network(sim, program, addresses, quiet_s=quiet_s, **parameters)
    changes(network)
    network.rest()
    return network


def _complain_of_empty_views(program: type[Bloom], views: Set[str], filled: Set[str], vacuity: VacuityChecks) -> None:
    """Raise DoubtfulTest if all views were empty in all runs, or if an empty table kept some empty. `filled` names those with rows."""
    finder = EmptyTableFinder(program.global_ir, filled)
    empty_table_by_view = {view: table for view in sorted(views - filled) if (table := finder.table(view))}
    if not empty_table_by_view:
        if views and views.isdisjoint(filled):
            vacuity.doubt("empty views", "all views were empty at the end of every run", "insert rows from which the rules derive some")
        return
    tables = sorted(set(empty_table_by_view.values()))
    message = (
        f"check_global did not test {', '.join(empty_table_by_view)} of {program.__qualname__}: no node had a row in {' or '.join(tables)}"
    )
    hint = hint_for("empty views", f'add some in the function that changes the network: network.upsert(node, "{tables[0]}", row)')
    raise DoubtfulTest(message, hint=hint)


def _addresses(count: int) -> Iterator[str]:
    """Yield `count` addresses: a, b, …, z, a1, b1, …"""
    return (chr(ord("a") + i % 26) + (str(i // 26) if i >= 26 else "") for i in range(count))

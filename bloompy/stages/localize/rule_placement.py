"""Chooses the node at which each global rule runs, and finds the rows that the rule must fetch from other nodes.

The *place* of a row is the node that its `@` column names. A collection with such a column is *placed*.
A rule is *local* if it is tied to the node that runs it: it uses a timer, a message, `self.me`, or a collection that is not placed.
The code calls a local rule an "own" rule. `check_own` verifies that a local rule touches no rows of other nodes.
All other rules are *global*, and `plan_global_rule` plans them.

The `for` clauses (*scans*) of a global rule can read rows at several places. The rule runs at one of these places, its *home*.
The rows at the home must say where all the other rows are. For example, `for l in self.link for d in self.dist if d.node == l.to` runs at
`l.node`, since `l.to` says where `d` is. As the home, the planner prefers the place of the derived row (the *head*), so that the results
need not be sent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from attrs import evolve, field, frozen

from bloompy.engine.planning.lookups_to_joins import desugared
from bloompy.errors import Misplaced
from bloompy.language.analysis.dependencies import expressions, reads_tick, references
from bloompy.language.compiler.hidden_temporaries import ASKED
from bloompy.language.ir.equality_condition_classes import EquivalenceClasses, column, equal, equalities, is_plain
from bloompy.language.ir.lookup_key_expressions import columns_of
from bloompy.language.ir.nodes import (
    Clause,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Iterate,
    Lookup,
    Member,
    Parameter,
    Program,
    RowVariable,
    Rule,
    Scan,
    Select,
    TickValue,
)
from bloompy.language.ir.printer import expression_text
from bloompy.language.ir.program import plain_name
from bloompy.language.ir.rewrite import replaced
from bloompy.language.ir.walk import free_names, parts, target_names, walk
from bloompy.schema import Schema

type Places = Mapping[str, int]
"""For each collection whose rows have places, the index of the column that names the node."""


class Unreached(Misplaced):
    """No node can find all the rows that a rule reads with `for`. `subquery_placement` catches this, and tries another address column."""


@frozen
class RemoteRead:
    """One read of rows that are stored at another node.

    Attributes:
        collection: the collection that is read.
        location: an expression for the node that has the rows.
        columns: the other key columns whose values are known before the read, as pairs of an index and an expression.
        clauses: the clauses of the rule that bind the variables in `location` and `columns`.
    """

    collection: str
    location: Expression
    columns: tuple[tuple[int, Expression], ...]
    clauses: tuple[Clause, ...]


@frozen
class PlacementPlan:
    """What a global rule needs from other nodes, and whether it sends its results to them.

    Attributes:
        rule: the rule to run. If the plan crosses nodes, its lookups are rewritten as joins.
        remote_reads: the rule's reads of rows at other nodes.
        remote: the `id` of each clause or expression in `rule` that performs such a read.
        sends: whether the derived rows must be sent to another node.
        kept: objects that must stay alive, so that Python does not reuse their `id`s.
    """

    rule: Rule
    remote_reads: tuple[RemoteRead, ...] = ()
    remote: frozenset[int] = frozenset()
    sends: bool = False
    kept: tuple[object, ...] = field(default=(), eq=False, repr=False)

    @property
    def crosses(self) -> bool:
        """Whether the rule exchanges any rows with other nodes."""
        return self.sends or bool(self.remote_reads)


def reads_nothing(expression: Expression) -> bool:
    """Return whether an expression reads no collection."""
    return not any(isinstance(node, Exists | Get | Lookup | Member) for node in walk(expression))


def equivalences_of(body: Iterable[Clause], outer: EquivalenceClasses | None = None) -> EquivalenceClasses:
    """Return the groups of expressions that the `==` conditions of a query make equal. Conditions that read collections are ignored.

    `outer` has the equivalence classes of the enclosing query. The result includes these classes too.
    """
    return EquivalenceClasses(((left, right) for left, right in equalities(body) if reads_nothing(left) and reads_nothing(right)), outer)


def plan_global_rule(rule: Rule, program: Program, places: Places) -> tuple[PlacementPlan, int | None]:
    """Plan a global rule.

    Return the plan, and the index of the head's address column. The index is None for a temporary without an address column.

    Raises:
        Misplaced: no node can run the rule.
    """
    planner = _GlobalRulePlanner(rule, program, places)
    plan = planner.plan()
    _check_head_can_cross(plan, planner, program)
    return plan, planner.address


def check_own(rule: Rule, program: Program, places: Places) -> None:
    """Check that a local rule reads and fills only the rows of the node that runs it.

    Raises:
        Misplaced: the rule refers to rows of another node.
    """
    collections = (rule.head, *(reference.collection for reference in references(rule, program.schemas)))
    if not places.keys().isdisjoint(collections):
        _LocalRuleCheck(rule, program, places).check()


def is_own(rule: Rule, program: Program, places: Places) -> bool:
    """Return whether a rule is local, and not global.

    Bootstrap rules and invariants are local. So are rules that use `self.me`, a value of the tick such as `self.now`, or a collection
    without an address column. If the rule fills a temporary, that temporary does not count, because planning may still give it an address
    column.
    """
    if rule.kind != "rule" or reads_tick(rule) or _uses_tick_value(rule) or (rule.operator != "=" and rule.head not in places):
        return True
    return any(reference.collection not in places for reference in references(rule, program.schemas))


def _uses_tick_value(rule: Rule) -> bool:
    """Return whether a rule uses `self.me`, `self.now`, `self.step` or `self.rand`."""
    return any(isinstance(node, TickValue) for node in expressions(rule.query))


@frozen
class _ReadContext:
    """What a rule knows at the point where it reads a collection.

    Attributes:
        equivalences: the expressions that are equal there.
        bound: the variables that are bound there.
        body: all clauses of the rule and of any enclosing `any(…)`. They include the clauses that bind these variables.
    """

    equivalences: EquivalenceClasses
    bound: frozenset[str]
    body: tuple[Clause, ...]


class _GlobalRulePlanner:
    """The planner for one global rule. Call `plan` once; after that, `address` is final.

    Attributes:
        program: the program that the rule belongs to.
        places: the address column of each placed collection.
        written: the rule as it was given.
        rule, query: the rule and its query, with lookups rewritten as joins.
        equivalences: the expressions that the query's conditions make equal.
        scans: the query's `for` clauses over collections.
        home: an expression for the node at which the rule runs, once it is chosen.
        address: the index of the head's address column, or None if the head has none.
        remote_reads: the reads of other nodes' rows that have been found so far.
        remote_ids: the `id` of the clause or expression of each such read.
        bound_before_scans: for each scan, in the order in which rows are fetched, the variables that are bound before it.
        place_joins: maps the `id` of each remote read to two expressions that the rule equates, such as `d.node` and `l.to`.
            The first is the address column of the remote rows, and the second says which node to ask.
    """

    def __init__(self, rule: Rule, program: Program, places: Places) -> None:
        self.program = program
        self.places = places
        self.written = rule
        self.rule = evolve(rule, query=desugared(rule.query, program.schemas))
        self.query = self.rule.query
        self.equivalences = equivalences_of(self.query.body)
        self.scans = [clause for clause in self.query.body if isinstance(clause, Scan)]
        self.home: Expression | None = None
        self.address: int | None = places.get(rule.head)
        self.remote_reads: list[RemoteRead] = []
        self.remote_ids: set[int] = set()
        self.bound_before_scans: list[frozenset[str]] = []
        self.place_joins: dict[int, tuple[Expression, Expression]] = {}

    def plan(self) -> PlacementPlan:
        """Choose the rule's home, find its remote reads, and return the plan. Raise `Misplaced` if no node can run the rule."""
        if not self.scans:
            raise self.error(
                "nothing in the rule determines which node it runs on", "write self.me as the address, or insert the rows from outside"
            )
        # A temporary declares no `@` column. Use the first column of its head that names a node at which the rule can run.
        if self.written.operator == "=" and not self._fills_placed_subquery():
            self.address = next((i for i, value in enumerate(self.query.head) if self._can_run_at(value)), None)
        head_place = self.query.head[self._address_index_in_head()] if self.address is not None else None
        candidates = [self._place_of(scan) for scan in self.scans]
        if head_place is not None:
            candidates.insert(0, head_place)  # preferred, because the results then need not be sent
        self.home = next((place for place in candidates if self._can_run_at(place)), None)
        if self.home is None:
            raise self._unreached_error()
        self._find_remote_reads()
        sends = head_place is not None and not self.equivalences.same(self.home, head_place)
        if not (sends or self.remote_reads):
            return PlacementPlan(self.written)
        return PlacementPlan(self.rule, tuple(self.remote_reads), frozenset(self.remote_ids), sends, (self.rule, self.query))

    def _fills_placed_subquery(self) -> bool:
        """Return whether the rule computes a subquery for which `subquery_placement` has already chosen an address column."""
        return self.address is not None and bool(self.program.by_name[self.rule.head].form)

    def error(self, message: str, hint: str) -> Misplaced:
        """Return an error that points at the rule."""
        return Misplaced(f"{self.written.label}: {message}", self.written.span, hint=hint)

    def _place_of(self, scan: Scan) -> Expression:
        """Return the expression for the address column of a scan's row."""
        return column(scan, self.places[scan.collection], self._schema(scan.collection))

    def _schema(self, collection: str) -> Schema:
        return self.program.schemas[collection]

    def _address_index_in_head(self) -> int:
        """Return the position of the address among the head's expressions. The head of a deletion by key has only the key columns."""
        assert self.address is not None
        return self._schema(self.rule.head).key_indexes.index(self.address) if self.rule.by_key else self.address

    # -- choosing the home

    def _reachable_scans(self, home: Expression) -> list[Scan]:
        """Return the scans whose rows a rule at `home` can locate.

        They are ordered so that the earlier scans determine the place of each later scan.
        """
        reached: list[Scan] = []
        bound: frozenset[str] = frozenset()
        while True:
            next_scans = [scan for scan in self.scans if scan not in reached and self._is_place_known(self._place_of(scan), home, bound)]
            if not next_scans:
                return reached
            reached += next_scans
            bound = self._bound_by(reached)

    def _is_place_known(self, place: Expression, home: Expression, bound: frozenset[str]) -> bool:
        """Return whether a place is `home` itself, or can be computed from the `bound` variables."""
        return self.equivalences.same(place, home) or self.equivalences.known(place, bound) is not None

    def _can_run_at(self, home: Expression) -> bool:
        """Return whether the rule can run at `home`.

        The rule must scan some rows there, and these rows must determine the places of all other scans.
        """
        scans_rows_there = any(self.equivalences.same(self._place_of(scan), home) for scan in self.scans)
        return scans_rows_there and len(self._reachable_scans(home)) == len(self.scans)

    def _bound_by(self, scans: Iterable[Scan]) -> frozenset[str]:
        """Return the variables that are known after these scans.

        This includes the variable of a `for` over a Python value, if the value depends only on known variables.
        """
        names = {name for scan in scans for name in target_names(scan.target)}
        for clause in self.query.body:
            if isinstance(clause, Iterate) and names.issuperset(free_names(clause.source)):
                names |= set(target_names(clause.target))
        return frozenset(names)

    def _unreached_error(self) -> Unreached:
        """Return the error for a rule without a home.

        The error names a scan that cannot be located even from the best candidate for the home. Its hint suggests a join.
        """
        reached = max((self._reachable_scans(self._place_of(scan)) for scan in self.scans), key=len)
        unreached = next(scan for scan in self.scans if scan not in reached)
        # That scan may read a hidden collection, which the compiler generated for a subquery. The user would not recognize that name.
        # The user's scan that supplies the subquery's key cannot be located either, so name that scan instead.
        if self.program.by_name[unreached.collection].form:
            user_scans = (scan for scan in self.scans if scan not in reached and not self.program.by_name[scan.collection].form)
            unreached = next(user_scans, unreached)
        if isinstance(unreached.target, str):
            name = unreached.target
            address_text = _source_text(self._place_of(unreached), self.written, self.program)
        else:
            name = plain_name(unreached.collection)
            address_text = "its address column"
        suggestion = next((text for scan in reached for text in self._possible_addresses(scan)), "x.to")
        hint = f"join {address_text} with a column, as in `if {address_text} == {suggestion}`"
        return Unreached(f"{self.written.label}: the rule does not say which node holds the rows of {name}", self.written.span, hint=hint)

    def _possible_addresses(self, scan: Scan) -> Iterator[str]:
        """Yield the source text of each key column of a scan's row that could hold the address of another node, such as `l.to`."""
        schema = self._schema(scan.collection)
        for i in schema.key_indexes:
            if i != self.places[scan.collection] and isinstance(scan.target, str) and schema.columns[i].type in (str, Any):
                yield _source_text(column(scan, i, schema), self.written, self.program)

    # -- finding the remote reads

    def _find_remote_reads(self) -> None:
        """Record every read of rows outside the home: first in the scans, then in the other clauses, and then in the head."""
        assert self.home is not None
        scans = self._reachable_scans(self.home)
        for i, scan in enumerate(scans):
            bound = self._bound_by(scans[:i])
            self.bound_before_scans.append(bound)
            self._record_read(scan, scan.collection, self._key_columns(scan), _ReadContext(self.equivalences, bound, self.query.body))
        after_all_scans = _ReadContext(self.equivalences, self._bound_by(scans), self.query.body)
        for clause in self.query.body:
            if isinstance(clause, Condition | Iterate):
                self._find_reads_in(clause.test if isinstance(clause, Condition) else clause.source, after_all_scans)
        for value in self.query.head:
            self._find_reads_in(value, after_all_scans)

    def _find_reads_in(self, expression: Expression, context: _ReadContext) -> None:
        """Record the remote reads that use `any`, `in`, `[…]` and `get` within an expression."""
        match expression:
            case Exists(inner_body):
                context = _ReadContext(equivalences_of(inner_body, context.equivalences), context.bound, (*context.body, *inner_body))
                for clause in inner_body:
                    if isinstance(clause, Scan):
                        self._record_read(clause, clause.collection, self._key_columns(clause), context)
                    else:
                        self._find_reads_in(clause.test if isinstance(clause, Condition) else clause.source, context)
                    if not isinstance(clause, Condition):
                        context = evolve(context, bound=context.bound.union(target_names(clause.target)))
                return
            case Member(collection, key) | Lookup(collection, key) | Get(collection, key):
                indexes = self._schema(collection).key_indexes
                columns = columns_of(key, len(indexes))
                if columns is None:
                    raise self.error(f"the key for {collection} does not show its columns", "write the columns one by one, as a tuple")
                self._record_read(expression, collection, dict(zip(indexes, columns, strict=True)), context)
        for part in parts(expression):
            self._find_reads_in(part, context)

    def _key_columns(self, scan: Scan) -> dict[int, Expression]:
        """Return an expression for each key column of a scan's row, by index."""
        schema = self._schema(scan.collection)
        return {i: column(scan, i, schema) for i in schema.key_indexes}

    def _record_read(self, reader: object, collection: str, key_columns: Mapping[int, Expression], context: _ReadContext) -> None:
        """Record a `RemoteRead` for the clause or expression `reader`, unless the rows that it reads are at the rule's home.

        Raises:
            Misplaced: the rule cannot compute which node to ask before it has the rows from that node.
        """
        assert self.home is not None
        address = self.places[collection]
        equivalences = context.equivalences
        if equivalences.same(key_columns[address], self.home):
            return
        # Express the place by the earliest scans that determine it, so that the request does not wait for later scans.
        candidates = (equivalences.known(key_columns[address], bound) for bound in (*self.bound_before_scans, context.bound))
        place = next(filter(None, candidates), None)
        if place is None or not reads_nothing(place):
            raise self.error(
                f"a condition reads rows of {plain_name(collection)}, but the rule does not say which node holds them",
                f"take {self._schema(collection).names[address]} from a row that a `for` clause binds",
            )
        # If other key columns are known, the request asks only for the matching rows. But the request may lack a condition that protects a
        # computed value from an error. So use only plain values, such as constants and columns, which never raise.
        other_keys = ((i, equivalences.known(key, context.bound)) for i, key in key_columns.items() if i != address)
        known_keys = tuple((i, value) for i, value in other_keys if value is not None and is_plain(value))
        clauses = self._request_clauses(context.body, (place, *(value for _, value in known_keys)))
        if not is_plain(place) and not _keeps_conditions_before(context.body, place, clauses):
            text = _source_text(place, self.written, self.program)
            message = (
                f"{text} determines which node holds {plain_name(collection)}, but comes after conditions that need rows from that node"
            )
            raise self.error(message, "move it before the other conditions, or derive it in a view")
        self.remote_ids.add(id(reader))
        self.place_joins[id(reader)] = key_columns[address], place
        self.remote_reads.append(RemoteRead(collection, place, known_keys, clauses))

    def _request_clauses(self, body: tuple[Clause, ...], values: Iterable[Expression]) -> tuple[Clause, ...]:
        """Return the body of a request for remote rows: the clauses of `body` that are needed to compute `values`.

        The result has the `for` clauses that bind the variables of `values`, and the leading conditions that need no other variables.
        """
        needed_names = {name for value in values for name in free_names(value)}
        chosen: dict[int, Scan | Iterate] = {}
        while new_clauses := [
            clause
            for clause in body
            if not isinstance(clause, Condition) and id(clause) not in chosen and needed_names & {*target_names(clause.target)}
        ]:
            chosen |= {id(clause): clause for clause in new_clauses}
            needed_names.update(name for clause in new_clauses for value in self._prerequisites(clause) for name in free_names(value))
        binding_clauses = [clause for clause in body if id(clause) in chosen]
        bound = {name for clause in chosen.values() for name in target_names(clause.target)}
        conditions: list[Condition] = []
        for clause in body:
            if isinstance(clause, Condition):
                # Stop at the first condition that the request cannot test. Without that condition, the later conditions might raise errors.
                if not reads_nothing(clause.test) or not bound.issuperset(free_names(clause.test)):
                    break
                conditions.append(clause)
        # Join each remote scan with the rows that requested it. Otherwise, the node's copies of remote rows could keep a request alive
        # forever, even after the requesting rows are gone.
        already_tested = equivalences_of(conditions)
        joins = [
            equal(*self.place_joins[clause_id], clause.span)
            for clause_id, clause in chosen.items()
            if clause_id in self.place_joins and not already_tested.same(*self.place_joins[clause_id])
        ]
        return (*binding_clauses, *joins, *conditions)

    def _prerequisites(self, clause: Scan | Iterate) -> Iterable[Expression]:
        """Return the expressions that must be known before a `for` can run: the value to iterate, or the place of a remote scan."""
        if isinstance(clause, Iterate):
            return (clause.source,)
        if id(clause) not in self.place_joins:
            return ()
        _, place = self.place_joins[id(clause)]
        return (place,)


def _keeps_conditions_before(body: tuple[Clause, ...], place: Expression, request_clauses: tuple[Clause, ...]) -> bool:
    """Return whether a request has all the conditions that the rule tests before it computes `place`.

    This is true if the request omits no condition, or if the first omitted condition computes `place` itself.
    """
    for clause in body:
        if isinstance(clause, Condition) and not any(clause is included for included in request_clauses):
            return place in expressions(Select((), (clause,)))
    return True


# --- rejected rules ---------------------------------------------------------------------------------------------


def _check_head_can_cross(plan: PlacementPlan, planner: _GlobalRulePlanner, program: Program) -> None:
    """Check that a rule that involves other nodes derives a view with an address column. Raise `Misplaced` if it does not."""
    rule = planner.written
    if not plan.crosses:
        return
    kind = program.by_name[rule.head].kind
    if rule.operator not in ("<=", "=") or kind == "table":
        message = f"the {kind} {rule.head} cannot be filled from several nodes with {rule.operator}"
        raise planner.error(message, "collect the rows in a scratch with <=, and read that scratch in a local rule")
    if rule.operator == "=" and planner.address is None:
        # This subquery must be in a local rule, because `subquery_placement` gives an address column to each subquery of a global rule.
        if program.by_name[rule.head].form:
            message = f"{plain_name(rule.head)} reads rows of other nodes, but the rule is local to this node"
            raise planner.error(message, "derive a view with an @ column first, and read that here")
        raise planner.error("no column of the temporary says which node holds each row", "add the node as a column")


def _source_text(expression: Expression, rule: Rule, program: Program) -> str:
    """Return an expression of a rule as text for an error message, without the variables that bloompy has generated."""
    return expression_text(_as_written(expression, rule, program), rule, program)


def _as_written(expression: Expression, rule: Rule, program: Program) -> Expression:
    """Return an expression in which generated variables are replaced by terms that the user wrote in `rule`."""
    user_variables = {clause.target for clause in rule.query.body if isinstance(clause, Scan)}
    user_variables |= {node.name for node in expressions(rule.query) if isinstance(node, RowVariable)}

    def replacement(node: Any) -> Any:
        """Return the term to show for a node, or None to keep the node and look at its parts."""
        match node:
            # This is a key that the outer rule passes to a subquery. Show the outer rule's expression instead.
            case Field(RowVariable(_, collection), _, index) if program.by_name[collection].form == ASKED:
                outer_rule = next(other for other in program.rules if other.head == collection)
                return _as_written(outer_rule.query.head[index], outer_rule, program)
            # For the row of a lookup that became a join, show the name of its collection.
            case RowVariable(name, collection) if name not in user_variables:
                return evolve(node, name=plain_name(collection))
        return None

    return replaced(expression, replacement)


class _LocalRuleCheck:
    """Checks that a local rule reads and fills only the rows of the node that runs it. `check` is the entry point.

    A local rule scans only this node's rows, so their address columns all name this node. The methods pass these columns around as
    `local_addresses`. A rule that equates the address of a row with anything else probably expects rows of another node.

    Attributes:
        rule, program, places: the rule to check, its program, and the address column of each placed collection.
        query: the rule's query, with lookups rewritten as joins.
        equivalences: the expressions that the query's conditions make equal.
        my_addresses: `self.me`, and the address columns of the messages that the rule reads.
    """

    def __init__(self, rule: Rule, program: Program, places: Places) -> None:
        self.rule = rule
        self.program = program
        self.places = places
        self.query: Select = desugared(rule.query, program.schemas)
        self.equivalences = equivalences_of(self.query.body)
        # A message arrives at the node that its address column names, so that column equals `self.me`.
        destinations = [self._address(clause) for clause in self.query.body if isinstance(clause, Scan) and clause.collection not in places]
        self.my_addresses = [TickValue("me"), *(address for address in destinations if address is not None)]

    def check(self) -> None:
        """Raise `Misplaced` if the rule reads or fills rows of another node."""
        local_addresses = self._check_body(self.query.body, self.equivalences, ())
        for value in self.query.head:
            self._check_expression(value, self.equivalences, local_addresses)
        if self.rule.kind != "invariant" and self.rule.head in self.places:
            self._check_head([*self.my_addresses, *local_addresses])

    def _address(self, scan: Scan) -> Expression | None:
        """Return the expression for the address column of a scan's row, or None if its collection has no such column."""
        schema = self.program.schemas[scan.collection]
        address = self.places.get(scan.collection, schema.address)
        return None if address is None else column(scan, address, schema)

    def _check_body(
        self, body: tuple[Clause, ...], equivalences: EquivalenceClasses, local_addresses: Sequence[Expression]
    ) -> Sequence[Expression]:
        """Check the reads in the clauses of a query, or of an `any(…)`.

        Args:
            body: the clauses.
            equivalences: the expressions that are equal within these clauses.
            local_addresses: the address columns of the rows that enclosing queries scan.

        Returns:
            `local_addresses`, followed by the address columns of the rows that `body` scans.
        """
        address_by_scan = {id(clause): self._address(clause) for clause in body if isinstance(clause, Scan)}
        local_addresses = [*local_addresses, *(address for address in address_by_scan.values() if address is not None)]
        for clause in body:
            match clause:
                case Scan(target, collection):
                    place = address_by_scan[id(clause)]
                    if place is not None and collection in self.places:
                        self._check_read(equivalences.equal(place), target if isinstance(target, str) else collection, local_addresses)
                case Iterate(_, expression) | Condition(expression):
                    self._check_expression(expression, equivalences, local_addresses)
        return local_addresses

    def _check_expression(self, expression: Expression, equivalences: EquivalenceClasses, local_addresses: Sequence[Expression]) -> None:
        """Check the reads that use `any`, `in`, `[…]` and `get` within an expression. Like scans, they see only local rows."""
        match expression:
            case Exists(body):
                self._check_body(body, equivalences_of(body, equivalences), local_addresses)
            case Member(collection, key) | Lookup(collection, key) | Get(collection, key) if collection in self.places:
                indexes = self.program.schemas[collection].key_indexes
                columns = columns_of(key, len(indexes))
                if columns is not None:
                    place = columns[indexes.index(self.places[collection])]
                    self._check_read(equivalences.equal(place), collection, local_addresses)
        for part in parts(expression):
            self._check_expression(part, equivalences, local_addresses)

    def _check_read(self, equal_places: Sequence[Expression], name: str, local_addresses: Sequence[Expression]) -> None:
        """Raise `Misplaced` if a read expects rows of another node.

        `equal_places` has all expressions that equal the address of the rows. The read passes if one of these expressions is this node's
        address. It also passes if all of them are local addresses, constants or params. `name` is the variable or collection to mention in
        the error.
        """
        foreign = next((place for place in equal_places if place not in local_addresses and not isinstance(place, Const | Parameter)), None)
        if foreign is None or any(address in equal_places for address in self.my_addresses):
            return
        # For the message, find the reason why the rule is local: a collection without an address column, `self.me`, or else its head.
        sources = (reference.collection for reference in references(self.rule, self.program.schemas))
        unplaced_sources = (source for source in sources if source not in self.places and self.program.by_name[source].form != ASKED)
        reason = next(unplaced_sources, "self.me" if _uses_tick_value(self.rule) else self.rule.head)
        if reason == self.rule.head and self.program.by_name[reason].form:
            reason = "the rule"
        place_text = _source_text(foreign, self.rule, self.program)
        hint = "derive a view with an @ column first, and read that here"
        if reason == "self.me":
            hint = f"instead of self.me, write the column that says where this rule runs, or {hint}"
        message = f"{self.rule.label}: {plain_name(reason)} is local to this node, but {plain_name(name)} is stored at {place_text}"
        raise Misplaced(message, self.rule.span, hint=hint)

    def _check_head(self, allowed_addresses: Sequence[Expression]) -> None:
        """Raise `Misplaced` unless the address of the derived row equals one of `allowed_addresses`, which all name this node."""
        schema = self.program.schemas[self.rule.head]
        address = self.places[self.rule.head]
        index = schema.key_indexes.index(address) if self.rule.by_key else address
        place = self.query.head[index]
        if not any(self.equivalences.same(place, allowed) for allowed in allowed_addresses):
            raise Misplaced(
                f"{self.rule.label}: the rule is local to one node, "
                f"but fills {self.rule.head} at {expression_text(place, self.rule, self.program)}",
                self.rule.span,
                hint=f"write self.me for {schema.names[address]}, or send a message to that node",
            )

"""Generates the rules that each node runs in place of the global rules.

A global rule treats the rows of all nodes as one database. The generated rules exchange rows through the module `Mirror`.
When a node *shows* a row to another node, the row appears in that node's `mirror.seen`.

If a rule reads a collection `dist` at other nodes, its node subscribes to those rows and keeps a copy:

    self.mirror.show <= ((l.to, "dist?", ()) for l in self.link)                        # request rows from the nodes that have them
    self.dist_asked <= ((s.sender,) for s in self.mirror.seen if s.view == "dist?")     # collect the requests of other nodes
    self.mirror.show <= ((a.asker, "dist", (d.node, d.to, d.cost)) for a in self.dist_asked for d in self.dist)
    self.dist_copy <= ((s.row[0], s.row[1], s.row[2]) for s in self.mirror.seen if s.view == "dist")

The user's rule then reads `dist_copy` instead of `dist`. If a rule derives rows of `dist` for another node, they are shown to that node
under the name "dist<".

A view in a *cycle* depends on itself through other nodes. Each of its rows carries a *way* (a path vector): the rows of the cycle that it
was derived from (see `cyclic_derivation_guard.py`).

For a collection `dist`, this module may add these helper scratches:

- `dist_asked`: the requests of other nodes. `dist_copy`: the rows that other nodes have sent in reply to this node's requests.
- `dist_parts_…`: the inputs of an aggregate that another node computes. Each input has a count of how often it was found.
- `dist_merged`: rows with lattice values, merged here before they are sent.
- `dist_ways`: all derivations of a view in a cycle, each with its way. `dist_best`: the best derivation of each row.
- `dist_given`: rows of a view in a cycle that come from aggregates, or from rules that see only one node.
  The way of such a row holds only the row itself.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from typing import Any

from attrs import evolve

from bloompy.base.source_span import UNKNOWN
from bloompy.errors import Misplaced
from bloompy.language.analysis.dependencies import aggregates, expressions
from bloompy.language.ir.equality_condition_classes import column, equal
from bloompy.language.ir.lookup_key_expressions import parts_of, row_of
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Collection,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Global,
    Iterate,
    Lookup,
    Member,
    Program,
    Python,
    RowVariable,
    Rule,
    Scan,
    Select,
    Variable,
)
from bloompy.language.ir.program import as_identifier, plain_name
from bloompy.language.ir.walk import free_names, has_aggregate, parts, target_names
from bloompy.lattices import is_lattice
from bloompy.schema import Column, Schema, schema_of
from bloompy.stages.generated_rule_helper_calls import calling
from bloompy.stages.localize.cross_node_recursion import ViewCycle, cycles
from bloompy.stages.localize.cyclic_derivation_guard import extended, times
from bloompy.stages.localize.rule_placement import PlacementPlan, Places, RemoteRead, reads_nothing
from bloompy.stages.localize.sent_row_schema_checks import first_unsendable_column, is_address, is_misfit, schema_text

# The collections of the program's mirror.
SHOW = "mirror.show"
SEEN = "mirror.seen"
CAME = "mirror.came"

_MARK = "localized"
"""The entry in `Rule.made` that marks the rewritten version of a user's rule.

Helper rules, which only move rows, get a numbered mark such as "localized 2/3".
"""


def with_message_rules(program: Program, plans: Mapping[int, PlacementPlan], places: Places) -> Program:
    """Return the program with its global rules replaced by rules that each node can run.

    Args:
        program: the whole program.
        plans: the plan of each global rule, by `id(rule)`. At least one plan must cross nodes.
        places: for each collection with an `@` column, the index of that column.

    Raises:
        Misplaced: a view cannot be maintained across nodes, or the program has no mirror.
    """
    return _ProgramLocalizer(program, plans, places).localized_program()


class _ProgramLocalizer:
    """The state that is shared while the rules of one program are localized. Call `localized_program` once.

    Attributes:
        program: the program before localization.
        location_columns: for each collection with an `@` column, the index of that column.
        cycles: the cycle of each view that depends on itself through other nodes.
        plans: the plan of each global rule, by `id(rule)`, adjusted for the cycles.
        helpers: the helper scratches that have been added, by name.
        helper_names: the name of each helper scratch, by the collection that it serves and its suffix.
        rules: the rules of the new program so far.
        show_queries: the (query, scope) of each generated rule that fills `mirror.show`.
        schema_texts: for each view that nodes show each other, the columns that a received row must have.
    """

    def __init__(self, program: Program, plans: Mapping[int, PlacementPlan], location_columns: Places) -> None:
        self.program = program
        self.location_columns = location_columns
        if SHOW not in program.by_name:
            rule = next(plan.rule for plan in plans.values() if plan.crosses)
            message = f"{rule.label} reads rows of other nodes, but {program.name} has no table or view with an @ column of its own"
            raise Misplaced(message, rule.span, hint="declare `mirror = module(Mirror)`, which lets nodes share their rows with each other")
        self.cycles, self.plans = cycles(program, plans, location_columns)
        self.helpers: dict[str, Collection] = {}
        self.helper_names: dict[tuple[str, str], str] = {}
        self.rules: list[Rule] = []
        self.show_queries: set[tuple[Select, str]] = set()
        self.schema_texts: dict[str, str] = {}

    def localized_program(self) -> Program:
        """Localize every rule that crosses nodes or fills a view in a cycle, and return the new program. Other rules stay as they are."""
        for rule in self.program.rules:
            plan = self.plans.get(id(rule), PlacementPlan(rule))
            if plan.crosses or rule.head in self.cycles:
                self._add_rules(_RuleLocalizer(self, plan, is_own=id(rule) not in self.plans).rules())
            else:
                self.rules.append(rule)
        # This comes last, because it needs the columns of all views that the rules above show.
        first_crossing_rule = next(plan.rule for plan in self.plans.values() if plan.crosses)
        self._add_rules([self._schema_check_rule(first_crossing_rule)])
        return evolve(self.program, collections=(*self.program.collections, *self.helpers.values()), rules=tuple(self.rules))

    def _add_rules(self, rules: Iterable[Rule]) -> None:
        """Add the rules that were generated for one of the user's rules, and number the helper rules among them.

        A rule for `mirror.show` is left out if an equal one exists. So two rules that need the same rows send only one request.
        """
        new_rules = [rule for rule in rules if rule.head != SHOW or self._register_show_rule(rule)]
        helper_rules = [rule for rule in new_rules if rule.made[-1:] != (_MARK,)]
        marks = {id(rule): f"{_MARK} {i}/{len(helper_rules)}" for i, rule in enumerate(helper_rules, 1)}
        self.rules += [evolve(rule, made=(*rule.made, marks[id(rule)])) if id(rule) in marks else rule for rule in new_rules]

    def _register_show_rule(self, rule: Rule) -> bool:
        """Remember a rule for `mirror.show`, and return whether it is the first with this query and scope."""
        key = rule.query, rule.scope
        is_duplicate = key in self.show_queries
        self.show_queries.add(key)
        return not is_duplicate

    def _schema_check_rule(self, template: Rule) -> Rule:
        """Return a rule that checks the columns of every received row. It has the label and the line of `template`.

        The rule never derives a row. `is_misfit` raises for a bad row, which moves its message to the dead-letter table.
        """
        name, _ = self.add_helper("mirror", "misfits", [Column("sender"), Column("view")])
        received = RowVariable("c", CAME)
        sender, view, row = (Field(received, column, i) for i, column in enumerate(("sender", "view", "row")))
        schema_texts = Const(tuple(self.schema_texts.items()))
        body = (Scan("c", CAME), Condition(calling(is_misfit, view, row, schema_texts)))
        return evolve(template, head=name, operator="<=", query=Select((sender, view), body, template.span), scope="")

    def add_helper(self, collection: str, suffix: str, columns: Sequence[Column]) -> tuple[str, bool]:
        """Declare the helper scratch `<collection>_<suffix>`, unless it exists. Return its name, and whether this call declared it."""
        existing = self.helper_names.get((collection, suffix))
        if existing is not None:
            return existing, False
        name = f"{as_identifier(collection).replace('.', '_')}_{suffix}"
        while name in self.program.by_name or name in self.helpers:
            name += "_"
        self.helper_names[collection, suffix] = name
        original = self.program.by_name.get(collection)
        self.helpers[name] = Collection(name, "scratch", schema_of(list(columns)), span=original.span if original is not None else UNKNOWN)
        return name, True

    def has_checked_types(self, name: str) -> bool:
        """Return whether a collection is a table that no rule fills. All its rows come from outside, so their types were checked."""
        return self.program.by_name[name].kind == "table" and not any(rule.head == name for rule in self.program.rules)

    def schema(self, name: str) -> Schema:
        """Return the schema of a collection of the program, or of a helper scratch."""
        return self.helpers[name].schema if name in self.helpers else self.program.schemas[name]


class _RuleLocalizer:
    """Generates the rules that replace one of the user's rules. Call `rules` once.

    Helper scratches are shared between the user's rules. The first rule that needs a helper also generates the rules that fill it.

    Attributes:
        localizer: the state of the whole program's localization.
        plan, rule, span: the plan, its rule, and the rule's position in the source.
        shared_rules: the rules for the helper scratches that this rule was the first to need.
        cycle: the cycle to which the head belongs. None if this rule need not compute the ways of its rows.
        target: the collection that gets the rule's rows if `cycle` is None: the head itself, or its `…_given` helper.
    """

    def __init__(self, localizer: _ProgramLocalizer, plan: PlacementPlan, *, is_own: bool) -> None:
        self.localizer = localizer
        self.plan = plan
        self.rule = plan.rule
        self.span = plan.rule.span
        self.shared_rules: list[Rule] = []
        self.cycle = localizer.cycles.get(plan.rule.head)
        self.target = plan.rule.head
        # We cannot add a column for the way to an aggregate, or to a rule that sees only its own node.
        # Such a rule needs no way, because it does not read the cycle's views.
        if self.cycle is not None and (is_own or aggregates(plan.rule.query)):
            self.cycle = None
            self.target = self._given_helper(plan.rule.head)

    def rules(self) -> Iterator[Rule]:
        """Yield the requests for remote rows, the rules for new helpers, the rewritten rule, and the rules that deliver its results."""
        for read in self.plan.remote_reads:
            yield self._request_rule(read)
        # Rewriting the rule adds to `shared_rules`, so it must finish before we yield the shared rules.
        main_rule, *delivery_rules = self._main_rules()
        yield from self.shared_rules
        yield evolve(main_rule, made=(*main_rule.made, _MARK))
        yield from delivery_rules

    def _new_rule(self, head: str, columns: Sequence[Expression], body: Sequence[Clause], scope: str = "") -> Rule:
        """Return a `<=` rule with the label and the line of the user's rule.

        If the new rule contains expressions of the user's rule, pass the `scope` of the user's rule.
        """
        query = Select(tuple(columns), tuple(body), self.span)
        return evolve(self.rule, head=head, operator="<=", by_key=False, query=query, scope=scope)

    # -- fetching rows of other nodes

    def _request_rule(self, read: RemoteRead) -> Rule:
        """Return the rule that requests the rows for a remote read.

        The request is shown under a name such as "dist?to", which lists the known key columns. Its row has their values.
        """
        key_names = [self.localizer.program.schemas[read.collection].names[i] for i, _ in read.columns]
        view = f"{read.collection}?{','.join(key_names)}"
        self._add_reply_rules(read, key_names, view)
        collection_by_variable: dict[str, str] = {}
        body = [self._rewrite_clause(clause, collection_by_variable) for clause in read.clauses]
        row = row_of([self._rewrite_expression(value, collection_by_variable) for _, value in read.columns], self.span)
        return self._show_rule(self._rewrite_expression(read.location, collection_by_variable), view, row, body, self.rule.scope)

    def _show_rule(self, place: Expression, view: str, row: Expression, body: Sequence[Clause], scope: str) -> Rule:
        """Return a rule that shows `row` to the node `place`, under the name `view`.

        The rule skips values of `place` that are not addresses, such as None.
        """
        test = Condition(calling(is_address, place, span=self.span), self.span)
        return self._new_rule(SHOW, (place, Const(view), row), (*body, test), scope)

    def _add_reply_rules(self, read: RemoteRead, key_names: list[str], view: str) -> None:
        """Add the rules that answer the requests named `view`, unless these rules exist.

        One rule collects the requests, and another shows the matching rows to each requester.
        """
        asker_column = "asker" if "asker" not in key_names else "asker_"
        columns = [Column(asker_column), *(Column(name) for name in key_names)]
        requests, is_new = self.localizer.add_helper(read.collection, "_".join(["asked", *key_names]), columns)
        if not is_new:
            return
        declared_schema = self.localizer.program.schemas[read.collection]
        self.localizer.schema_texts[view] = schema_text([declared_schema.columns[i] for i, _ in read.columns])
        self.shared_rules.append(self._receive_rule(requests, view, len(key_names), with_sender=True))
        source = self._collection_to_send(read.collection)
        schema = self.localizer.schema(source)
        request = RowVariable("a", requests)
        row = RowVariable("x", source)
        # Column 0 of a request is the asker, so its key values start at column 1.
        tests = [
            equal(Field(row, schema.names[index], index), Field(request, name, request_index), self.span)
            for request_index, (name, (index, _)) in enumerate(zip(key_names, read.columns, strict=True), 1)
        ]
        reply = row_of([Field(row, name, i) for i, name in enumerate(schema.names)], self.span)
        body: list[Clause] = [Scan("a", requests, self.span), Scan("x", source, self.span), *tests]
        self.shared_rules.append(self._new_rule(SHOW, (Field(request, asker_column, 0), Const(read.collection), reply), body))

    def _receive_rule(self, head: str, view: str, width: int, *, with_sender: bool = False, address: int | None = None) -> Rule:
        """Return a rule that fills a collection with the rows that other nodes show to this node.

        Args:
            head: the collection to fill.
            view: the name under which the rows are shown.
            width: the number of columns in a shown row.
            with_sender: whether `head` has the sender as an extra first column.
            address: the index of a column that must equal the sender, since a node may supply only its own rows. None for no such test.
        """
        seen = RowVariable("s", SEEN)
        row = Field(seen, "row", 2, self.span)
        sender = Field(seen, "sender", 0, self.span)
        columns = [Python(f"_0[{i}]", (row,), self.span) for i in range(width)]
        body: list[Clause] = [Scan("s", SEEN, self.span), equal(Field(seen, "view", 1, self.span), Const(view), self.span)]
        if address is not None:
            body.append(equal(columns[address], sender, self.span))
        return self._new_rule(head, [sender, *columns] if with_sender else columns, body)

    def _collection_to_send(self, collection: str) -> str:
        """Return the collection from which requests are answered. For a view in a cycle this is `…_best`, which includes the ways."""
        return self._best_helper(collection) if collection in self.localizer.cycles else collection

    def _copy_helper(self, collection: str) -> str:
        """Return the name of the scratch with the rows of `collection` that this node has fetched from others. Add it if it is new."""
        self._check_sendable(collection)
        schema = self.localizer.schema(self._collection_to_send(collection))
        name, is_new = self.localizer.add_helper(collection, "copy", [_plain_column(declared) for declared in schema.columns])
        if is_new:
            address = self.localizer.location_columns[collection]
            self.localizer.schema_texts[collection] = schema_text(schema.columns, typed=self.localizer.has_checked_types(collection))
            self.shared_rules.append(self._receive_rule(name, collection, schema.width, address=address))
        return name

    def _check_sendable(self, collection: str) -> None:
        """Raise `Misplaced` if a collection has a column whose type cannot be sent to other nodes."""
        column = first_unsendable_column(self.localizer.program.schemas[collection].columns)
        if column is not None:
            message = (
                f"{self.rule.label}: {plain_name(collection)}.{column.name} is of type {column.text}, which cannot be sent to other nodes"
            )
            raise Misplaced(message, self.span, hint="store it as a string or a number, as in day.isoformat()")

    # -- the user's rule, and the delivery of its results

    def _main_rules(self) -> Iterator[Rule]:
        """Yield the user's rule, rewritten to read copies. If its results belong to other nodes, also yield the rules that deliver them."""
        collection_by_variable: dict[str, str] = {}
        source_ways: list[Expression] = []
        body = [self._rewrite_clause(clause, collection_by_variable, source_ways) for clause in self.rule.query.body]
        head = [self._rewrite_expression(value, collection_by_variable) for value in self.rule.query.head]
        target = self.target
        head_name = self.rule.head
        if self.cycle is not None:
            # Add the way as a last column. `extended` yields nothing if the row would depend on itself, which drops that derivation.
            target = self._ways_helper(head_name)
            schema = self.localizer.program.schemas[head_name]
            key = row_of([head[i] for i in schema.key_indexes], self.span)
            way = Variable(self._unused_variable("way"))
            body.append(Iterate(way.name, calling(extended, Const(head_name), key, *source_ways, span=self.span), self.span))
            head.append(way)
        if not self.plan.sends:
            yield evolve(self.rule, head=target, query=evolve(self.rule.query, head=tuple(head), body=tuple(body), names=()))
            return
        self._check_sendable(head_name)
        place = head[self.localizer.location_columns[head_name]]
        if aggregates(self.rule.query):
            yield from self._remote_aggregate_rules(head, place, body)
            return
        scope = self.rule.scope
        if self.cycle is None and self.localizer.program.schemas[head_name].lattices:
            head, place, body = yield from self._merge_before_sending(head, body)
            scope = ""  # the user's expressions are now in the merging rule
        view = f"{head_name}<"
        yield self._show_rule(place, view, row_of(head, self.span), body, scope)
        # All rules for one head share this view, so only the first of them adds the receiving rule.
        if view not in self.localizer.schema_texts:
            self.localizer.schema_texts[view] = schema_text(self.localizer.schema(target).columns)
            yield self._receive_rule(target, view, len(head))

    def _merge_before_sending(
        self, head: list[Expression], body: list[Clause]
    ) -> Generator[Rule, None, tuple[list[Expression], Expression, list[Clause]]]:
        """Yield a rule that derives the results into the local scratch `…_merged`. Return the (head, place, body) that read that scratch.

        The lattice columns of the scratch merge all values for one row, and convert them into a form that can be sent.
        """
        schema = self.localizer.program.schemas[self.rule.head]
        name, _ = self.localizer.add_helper(self.rule.head, "merged", [evolve(declared, address=False) for declared in schema.columns])
        yield self._new_rule(name, head, body, self.rule.scope)
        row = RowVariable("m", name)
        fields: list[Expression] = [Field(row, column_name, i, self.span) for i, column_name in enumerate(schema.names)]
        return fields, fields[self.localizer.location_columns[self.rule.head]], [Scan("m", name, self.span)]

    def _remote_aggregate_rules(self, head: list[Expression], place: Expression, body: list[Clause]) -> Iterator[Rule]:
        """Yield three rules for an aggregate that another node computes.

        The first collects the inputs, the second sends them, and the third aggregates them.

        Each input is sent with the number of times that it was found. Otherwise equal inputs would collapse into one row, and count once.
        """
        if has_aggregate(place):
            message = f"{self.rule.label}: the address of {self.rule.head} is itself an aggregate over several nodes"
            raise Misplaced(message, self.span, hint="derive the address in a view of its own first")

        # The sender counts how often it finds each combination of inputs. The count is the last column.
        inputs = list(dict.fromkeys(part for value in head for part in _aggregate_inputs(value)))
        columns = [Column(f"_{i}") for i in range(len(inputs) + 1)]
        statement_id = f"{self.rule.label.rpartition('.')[2]}_{self.rule.statement}"
        # An earlier stage may have turned one statement into several rules, and each needs its own scratch.
        while (self.rule.head, f"parts_{statement_id}") in self.localizer.helper_names:
            statement_id += "_"
        name, _ = self.localizer.add_helper(self.rule.head, f"parts_{statement_id}", columns)
        yield self._new_rule(name, (*inputs, Aggregate("count", ())), body, self.rule.scope)

        # The sender shows these rows to the node that stores the result. That node's address is either one of the inputs, or a value that
        # is the same for all rows.
        counted = RowVariable("p", name)
        fields = [Field(counted, declared.name, i) for i, declared in enumerate(columns)]
        view = f"{self.rule.head}<{statement_id}"
        self.localizer.schema_texts[view] = schema_text(columns)
        receiver = fields[inputs.index(place)] if place in inputs else place
        yield self._show_rule(receiver, view, row_of(fields, self.span), (Scan("p", name, self.span),), "")

        # The receiver repeats each row as often as its count says, and evaluates the user's head over the received values.
        seen = RowVariable(self._unused_variable("s"), SEEN)
        row = Field(seen, "row", 2, self.span)
        received: dict[Expression, Expression] = {part: Python(f"_0[{i}]", (row,), self.span) for i, part in enumerate(inputs)}
        is_this_view = equal(Field(seen, "view", 1, self.span), Const(view), self.span)
        repeat = Iterate("_", calling(times, Python(f"_0[{len(inputs)}]", (row,), self.span)), self.span)
        receiver_body = (Scan(seen.name, SEEN, self.span), is_this_view, repeat)
        yield self._new_rule(self.target, [_substituted(value, received) for value in head], receiver_body, self.rule.scope)

    # -- views in a cycle

    def _given_helper(self, view: str) -> str:
        """Return the name of a view's `…_given` scratch, and add the scratch if it is new.

        It holds the rows from rules that compute no ways.

        A shared rule copies these rows into `…_ways`, each with a way that holds only the row itself.
        """
        columns = [evolve(_plain_column(declared), key=True) for declared in self.localizer.program.schemas[view].columns]
        name, is_new = self.localizer.add_helper(view, "given", columns)
        if is_new:
            row = RowVariable("g", name)
            fields: list[Expression] = [Field(row, declared.name, i) for i, declared in enumerate(columns)]
            key = row_of([fields[i] for i in self.localizer.program.schemas[view].key_indexes], self.span)
            body = (Scan("g", name, self.span), Iterate("way", calling(extended, Const(view), key, span=self.span), self.span))
            self.shared_rules.append(self._new_rule(self._ways_helper(view), (*fields, Variable("way")), body))
        return name

    def _ways_helper(self, view: str) -> str:
        """Return the name of the scratch with all derivations of a view's rows, each with its way. Add it and `…_best` if they are new."""
        # All columns are keys, because one row of the view can have many derivations with different values.
        columns = [evolve(_plain_column(declared), key=True) for declared in self.localizer.program.schemas[view].columns]
        name, is_new = self.localizer.add_helper(view, "ways", [*columns, Column(_way_column_name(columns))])
        if is_new:
            self._best_helper(view)
        return name

    def _best_helper(self, view: str) -> str:
        """Return the name of the scratch with the best derivation of each row of a view. Add it if it is new.

        Other nodes get the rows of this scratch, with their ways. The view itself gets the same rows without the ways.
        """
        schema = self.localizer.program.schemas[view]
        columns = [_plain_column(declared) for declared in schema.columns]
        way_column = Column(_way_column_name(columns), key=False, hidden=True)
        name, is_new = self.localizer.add_helper(view, "best", [*columns, way_column])
        if is_new:
            ways = self._ways_helper(view)
            head = self._best_derivation_head(ways, schema, self.localizer.cycles[view])
            self.shared_rules.append(self._new_rule(name, head, (Scan("w", ways, self.span),)))
            best = RowVariable("b", name)
            fields = [Field(best, declared.name, i) for i, declared in enumerate(columns)]
            self.shared_rules.append(self._new_rule(view, fields, (Scan("b", name, self.span),)))
        return name

    def _best_derivation_head(self, ways: str, schema: Schema, cycle: ViewCycle) -> list[Expression]:
        """Return a head that picks one derivation for each key from the scratch `ways`: the best value, and then the shortest way."""
        row = RowVariable("w", ways)
        fields: list[Expression] = [Field(row, declared.name, i) for i, declared in enumerate(self.localizer.schema(ways).columns)]
        way = fields[-1]
        length = Python("_0(_1)", (Global("len"), way), self.span)
        values = [fields[i] for i in range(schema.width) if i not in schema.key_indexes]
        # With argmax the length is negated, so that the shorter way still wins. The way itself breaks the remaining ties.
        length_order = Python("-_0", (length,), self.span) if cycle.greatest else length
        order = row_of([*values, length_order, way], self.span)
        function = "argmax" if cycle.greatest else "argmin"
        return [field if i in schema.key_indexes else Aggregate(function, (field, order), span=self.span) for i, field in enumerate(fields)]

    # -- rewriting clauses and expressions to read the helpers

    def _unused_variable(self, name: str) -> str:
        """Return `name`, with as many underscores appended as are needed to differ from all names in the rule."""
        query = self.rule.query
        clauses = [*query.body, *(clause for node in expressions(query) if isinstance(node, Exists) for clause in node.body)]
        used = {variable for clause in clauses if not isinstance(clause, Condition) for variable in target_names(clause.target)}
        used |= {node.name for node in expressions(query) if isinstance(node, Global | Variable)}
        while name in used:
            name += "_"
        return name

    def _collection_to_read(self, reader: object, collection: str) -> str:
        """Return the collection that the clause or expression `reader` must read in place of `collection`.

        A remote read uses the copy. A local read of the rule's own cycle uses `…_best`, which has the ways. Other reads stay the same.
        """
        if id(reader) in self.plan.remote:
            return self._copy_helper(collection)
        if self.cycle is not None and collection in self.cycle.views:
            return self._best_helper(collection)
        return collection

    def _rewrite_clause(self, clause: Clause, collection_by_variable: dict[str, str], ways: list[Expression] | None = None) -> Clause:
        """Return a copy of a clause that reads the helper scratches where needed.

        Args:
            clause: a clause of the user's rule.
            collection_by_variable: the new collection of each row variable so far. A scan adds its variable.
            ways: an optional list. If the clause scans a view of the rule's cycle, the expression for the way of the scanned row is
                appended.
        """
        match clause:
            case Scan(target, collection):
                replacement = self._collection_to_read(clause, collection)
                if isinstance(target, str):
                    collection_by_variable[target] = replacement
                needs_way = ways is not None and self.cycle is not None and collection in self.cycle.views
                schema = self.localizer.schema(replacement)
                # A pattern that unpacks the row must also cover the extra column for the way.
                if isinstance(target, tuple) and len(target) < schema.width:
                    way_variable = self._unused_variable(f"way_{len(ways)}") if needs_way and ways is not None else "_"
                    target = (*target, way_variable)
                scan = Scan(target, replacement, clause.span)
                if needs_way and ways is not None:
                    ways.append(column(scan, schema.width - 1, schema))
                return scan
            case Iterate(target, source):
                return Iterate(target, self._rewrite_expression(source, collection_by_variable), clause.span)
            case Condition(test):
                return Condition(self._rewrite_expression(test, collection_by_variable), clause.span)

    def _rewrite_expression(self, node: Any, collection_by_variable: Mapping[str, str]) -> Any:
        """Return a copy of an expression that reads the helper scratches where needed.

        `collection_by_variable` has the new collection of each row variable.
        """

        def rewrite(part: Expression) -> Any:
            return self._rewrite_expression(part, collection_by_variable)

        match node:
            case RowVariable(name, collection):
                return evolve(node, collection=collection_by_variable.get(name, collection))
            case Field(row):
                return evolve(node, row=rewrite(row))
            case Member(collection, key) | Lookup(collection, key):
                return evolve(node, collection=self._collection_to_read(node, collection), key=rewrite(key))
            case Get(collection, key, default):
                return evolve(node, collection=self._collection_to_read(node, collection), key=rewrite(key), default=rewrite(default))
            case Exists(body):
                inner_variables = dict(collection_by_variable)  # a copy, since the variables of an `any` are not visible outside it
                return evolve(node, body=tuple([self._rewrite_clause(clause, inner_variables) for clause in body]))
            case Python(_, parts):
                return evolve(node, parts=tuple([rewrite(part) for part in parts]))
            case Aggregate(_, arguments):
                return evolve(node, arguments=tuple([rewrite(argument) for argument in arguments]))
        return node


def _plain_column(declared: Column) -> Column:
    """Return a column for a helper scratch that holds rows unchanged. It is not a lattice, so nothing merges, and it has no `@`."""
    return Column(declared.name, Any, "", declared.key) if is_lattice(declared.type) else evolve(declared, address=False)


def _way_column_name(columns: Sequence[Column]) -> str:
    """Return a name for the column that holds the way. The name differs from all names in `columns`."""
    name = "way"
    while any(declared.name == name for declared in columns):
        name += "_"
    return name


def _aggregate_inputs(expression: Expression) -> Iterator[Expression]:
    """Yield the parts of a head expression that the sender must evaluate: the group keys, and the arguments of the aggregates.

    Tuples are split into their items. Parts that use no variable and no collection are left out, since the receiver can evaluate them.
    """
    if isinstance(expression, Aggregate) or has_aggregate(expression) or parts_of(expression) is not None:
        for part in parts(expression):
            yield from _aggregate_inputs(part)
    elif free_names(expression) or not reads_nothing(expression):
        yield expression


def _substituted(expression: Any, replacements: Mapping[Expression, Expression]) -> Any:
    """Return an expression in which each part that is a key of `replacements` is replaced by its value."""
    if expression in replacements:
        return replacements[expression]
    if isinstance(expression, Python):
        return evolve(expression, parts=tuple([_substituted(part, replacements) for part in expression.parts]))
    if isinstance(expression, Aggregate):
        return evolve(expression, arguments=tuple([_substituted(part, replacements) for part in expression.arguments]))
    return expression

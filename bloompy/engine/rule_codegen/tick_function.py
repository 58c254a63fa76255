"""Generates the tick function: one Python function that runs all rules of a program for one tick.

The evaluator has two ways to run a tick. Its *general path* runs the *updates* of the `TickAgenda` one by one.
An update is one step of a tick, such as updating a view or sending on a channel. The tick function is the fast path.
It skips rules that have no input, and keeps the rows of transient relations in local variables. A *transient* row lasts for one tick.
*Standing* rows are derived from tables alone, and are kept between ticks. A *component* is a group of relations that are computed together.
A *sink* is an internal relation that collects the rows of an invariant, a pending change or a message.
For this program:

    ```
    self.data <+- ((p.key, p.value) for p in self.put)
    self.ack <~ ((p.client, p.key) for p in self.put)
    self.big <= (d.key for d in self.data if d.value > 9)
    ```

the generated code is, slightly shortened:

    t4 = _tables['data']
    def _tick(_sent, _asked, _moves, _shown, _on, r3=_none, r7=_none, r8=_none, …):
        if _on & 3:                             # Has any input arrived?
         if r3:                                 # r3 holds the rows of `put`.
          _shown['put'] = r3
          _rule1((r7 := {}), r3)
          _rule2((r8 := {}), r3)
         if r7:
          …                                     # Compute `_moved`, the change of `data` (deferred_updates.py).
          if _moved: _moves['data'] = _moved
         if r8:
          _sent['ack'] = [*r8.values()]
        if _woken[0]:                           # Has `data` changed?
            …                                   # Update the view `big`.

The generated code uses these names. `engine/incremental/tick_binding.py` supplies the globals.

- `rN` is the dict of the rows of transient relation number N. Without rows, it is the shared dict `_none`, which must never be changed.
- `tN` is the `Relation` object of relation number N, and `_ruleN` is the function of rule number N.
- `_on` has a bit for each *cause* in this tick: an event that may make rules fire, such as the arrival of an input (`statement_guards.py`).
- `_woken[n]` is set if an input of update number n has changed. `_updates[n]` runs that update as the general path would.
- `_sent`, `_asked`, `_moves` and `_shown` get the results: messages, pending changes, their effect on tables, and rows for callers.
- `raise _Unusual` abandons the fast path, for example at a key conflict. The evaluator then rolls back, and repeats the tick on the general
  path.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache, reduce
from types import CodeType

from attrs import astuple

from bloompy.engine.planning.rule_lowering import TICK, Component, DeclaredRelation, LoweredProgram, LoweredRule, taken
from bloompy.engine.rows.endless_recursion_check import FIRST
from bloompy.engine.rows.relation import RelationKind
from bloompy.engine.rule_codegen.deferred_updates import deferred_update_lines
from bloompy.engine.rule_codegen.selection_dispatch import Column, SelectionTest, selections
from bloompy.engine.rule_codegen.statement_guards import GuardedStatement, arranged, woken_checks
from bloompy.language.ir.nodes import Field, RowVariable, Rule

_SENT = "·sent"
"""A dummy name in the `writes` of every statement that sends.

Statements that write the same name are never swapped, so the sends keep their order.
"""

_MIN_SELECTION_TESTS = 3
"""Selection tests, such as `r.op == "rm"`, get cause bits only if their column has at least this many different tests."""

_MANY_READERS = 3
"""A relation with unknown causes gets a cause bit of its own if more than this many rules require its rows."""


def _can_be_variable(component: Component, relations: Mapping[str, DeclaredRelation]) -> bool:
    """Return whether the tick function can keep the rows of a component in a local variable.

    The component must be a single transient relation without lattice columns. Each of its rules may read that relation at most once, and
    only by a scan.
    """
    kinds = [(relations[name].kind, bool(relations[name].schema.lattices)) for name in component.relations]
    rules = component.derivations
    if kinds != [(RelationKind.TRANSIENT, False)]:
        return False
    if component.recursive and any(rule.standing or rule.overlays for rule in rules):
        return False
    # This list has a flag for each place where a rule reads its own head. The flag is True if the read is a scan.
    reads_of_head = [[read.scanned for read in rule.references if read.collection == rule.head] for rule in rules]
    return all(scanned in ([], [True]) for scanned in reads_of_head) and not any(rule.standing for rule in rules)


def _is_persistent_with_transient_rules(component: Component, relations: Mapping[str, DeclaredRelation]) -> bool:
    """Return whether a component is a single table or overlay, and some of its rules derive transient rows.

    The component must not have lattices or recursion.

    An overlay is a scratch that holds both standing and transient rows.
    """
    return (
        len(component.relations) == 1
        and relations[component.relations[0]].kind in (RelationKind.OVERLAY, RelationKind.TABLE)
        and not relations[component.relations[0]].schema.lattices
        and not component.recursive
        and any(not rule.standing for rule in component.derivations)
    )


@lru_cache(maxsize=32)
def _compiled(source: str) -> CodeType:
    """Compile a tick function. Programs have the same source if they differ only in params, methods or expressions of rules."""
    return compile(source, "<a tick of bloompy>", "exec", dont_inherit=True)


class TickFunctionWriter:
    """Writes the tick function of a program. The constructor chooses variables and cause bits; call `generate` once, and then `compile`.

    The writer numbers updates as the evaluator's agenda does: first the components, then the sinks of checks and invariants, then the
    targets of `<+`, `<-` and `<+-`, and then the channels.

    Args:
        lowered: the program.
        counting: whether the function also adds the number of each rule's new rows to the dict `_tally` (see `rows/rule_tally.py`).

    Attributes:
        names: the variable of each transient relation that has one. All other relations keep their rows in a `Relation`.
        input_relations: the relations in `names` that get rows from outside, or from a `<+` of the previous tick.
        accepted_inputs: the relations for which a tick may have transient input.
        input_bits: the cause bit of each relation in `input_relations`, by the name of its variable.
        variable_components: the numbers of the components whose relation is a variable.
        filled: the relations that are computed by rules, each with its component.
        shared: the relations in `names` that updates of the general path also read. Their rows must be stored in their `Relation` too.
        derivations: all lowered rules. The function calls the rule at position N as `_ruleN`.
        rule_places: for each of these rules, the number of its component, and its position in that component.
        targets: for each collection that `<+`, `<-` or `<+-` changes, the statements that change it.
            A statement is listed once for each of its sinks.
        test_bits: the cause bit of each selection test (such as `r.op == "rm"`), by column and test.
    """

    def __init__(self, lowered: LoweredProgram, counting: bool = False) -> None:
        self.lowered = lowered
        self.relations = lowered.relations
        self.counting = counting
        self.targets = {name: [rule for rule, parts in rules for _ in parts] for name, rules in lowered.pending.items()}
        self.derivations = [derivation for component in lowered.components for derivation in component.derivations]
        self.rule_numbers = {id(derivation): i for i, derivation in enumerate(self.derivations)}
        self.rule_places = [(number, i) for number, component in enumerate(lowered.components) for i in range(len(component.derivations))]
        self.relation_numbers = {name: i for i, name in enumerate(self.relations)}

        # `generate` fills these five.
        self.implications: dict[str, tuple[str, ...]] = {}  # for a variable, the conditions that all its rules need
        self.statements: list[GuardedStatement] = []
        self.final_statements: list[GuardedStatement] = []  # updates that nothing depends on, which run at the end
        self.extra_variables: list[str] = []  # variables that hold transient rows until they are inserted into a table or an overlay
        self.tables: dict[str, str] = {}  # by relation, the global variable that holds its `Relation`

        # Choose the relations that become variables.
        components = [*enumerate(lowered.components)]
        self.variable_components = frozenset(number for number, component in components if _can_be_variable(component, lowered.relations))
        self.filled = {name: component for _, component in components for name in component.relations}
        not_variables = {name for number, component in components if number not in self.variable_components for name in component.relations}
        transient = {name: f"r{i}" for name, i in self.relation_numbers.items() if self.relations[name].kind is RelationKind.TRANSIENT}
        # The variables are passed as keywords. Python finds an interned keyword among the parameters without comparing texts.
        self.names = {name: sys.intern(variable) for name, variable in transient.items() if name not in not_variables}
        self.input_relations = frozenset(name for name in self.names if name not in self.filled or name in lowered.pending)
        not_standing = {name for name, relation in self.relations.items() if relation.kind is not RelationKind.STANDING}
        self.accepted_inputs = self.input_relations | not_standing.difference(self.names)
        self.shared = self._shared()
        self.reader_counts = Counter(
            name for derivation in self.derivations for name in {read.collection for read in derivation.references if read.required}
        )

        # Assign the cause bits: first one for each relation that gets rows from outside, then one for each selection test.
        self.input_bits = {self.names[name]: 1 << number for number, name in enumerate(sorted(self.input_relations))}
        # Maps a condition's source text to a mask of causes. The condition can only be true if one of these causes is set. 0 means unknown.
        self.causes = {**self.input_bits}
        self.bit_count = len(self.input_bits)
        self.test_bits: dict[Column, dict[SelectionTest, int]] = {}
        for derivation in self.derivations:
            for column, test in selections(derivation):
                relation, _ = column
                if relation in self.names:
                    self.test_bits.setdefault(self._origin(column), {}).setdefault(test, self._new_bit())
        self.selection_bits = {bit for tests in self.test_bits.values() for bit in tests.values()}
        self.test_bits = {column: tests for column, tests in self.test_bits.items() if len(tests) >= _MIN_SELECTION_TESTS}

    def generate(self) -> None:
        """Collect the statements of the function."""
        for name in self.names:
            if name not in self.filled:
                self._set_causes(name)
                self._publish(name)
        for number, component in enumerate(self.lowered.components):
            if number in self.variable_components:
                self._fill_variable(component)
            elif component.derivations[0].small_inputs is not None:
                self._recompute_view(number, component)
            elif _is_persistent_with_transient_rules(component, self.relations):
                self._fill_table_or_overlay(number, component)
            else:
                self._general_update(number, component.inputs, component.relations, self._may_change(component))
        self._process_sinks(len(self.lowered.components))

    def outline(self) -> str:
        """Return a text with all that `compile` reads. It takes a small part of the time of that method."""
        statements = [
            [sorted(value) if type(value) is frozenset else value for value in astuple(statement, recurse=False)]
            for statement in (*self.statements, *self.final_statements)
        ]
        return repr((statements, len(self.statements), self.implications, self.names, self.extra_variables, [*self.test_bits], self.tables))

    def compile(self) -> CodeType:
        """Assemble the collected statements into the function, and compile it. Executing the code defines `_tick`."""
        # All variables are parameters, so each starts as `_none` unless the caller passes rows for it.
        parameters = [f"{name}=_none" for name in [*self.names.values(), *self.extra_variables]]
        lines = [
            *(f"{self.names[name]}_{position} = _passed({name!r}, {position})" for name, position in self.test_bits),
            *(f"{variable} = _tables[{name!r}]" for name, variable in self.tables.items()),
            f"def _tick(_sent, _asked, _moves, _shown, _on, {', '.join(parameters)}):",
            *(f"    {line}" for line in arranged(self.statements, self.implications)),
            *(f"    {line}" for line in woken_checks(self.final_statements)),
            "    return",  # Without this line, a program without rules would have an empty body.
        ]
        return _compiled("\n".join(lines))

    def _add(self, reads: Iterable[str], writes: Iterable[str], needed: Sequence[str], *lines: str) -> None:
        """Add a statement that runs if all conditions in `needed` are true. `reads` and `writes` restrict how it may be reordered."""
        causes = self._causes_of(needed)
        implied = self._implied_by(needed)
        self.statements.append(GuardedStatement(lines, tuple(needed), frozenset(reads), frozenset(writes), causes, implied=implied))

    def _implied_by(self, needed: Sequence[str]) -> tuple[str, ...]:
        """Return the variables and selection tests among some conditions, followed by all that these imply."""
        # Tables are left out, because most of them always have rows.
        direct = [condition for condition in needed if "." not in condition]
        return tuple(dict.fromkeys([*direct, *(other for condition in direct for other in self.implications.get(condition, ()))]))

    def _if_woken(self, number: int, reads: Iterable[str], writes: Iterable[str], line: str, *lines: str) -> None:
        """Add the statement `if _woken[number]: line`, followed by `lines`. If it writes nothing, it runs at the end of the tick."""
        lines = (f"if _woken[{number}]: {line}", *lines)
        statements = self.statements if writes else self.final_statements
        statements.append(GuardedStatement(lines, (), frozenset(reads), frozenset(writes), number=number))

    # -- causes

    def _new_bit(self) -> int:
        """Allocate the next cause bit, and return it as a mask."""
        self.bit_count += 1
        return 1 << (self.bit_count - 1)

    def _causes_of(self, needed: Iterable[str]) -> int:
        """Return the mask of causes for a statement with the conditions `needed`, or 0 if the causes are unknown.

        If none of the returned bits is set in `_on`, at least one of the conditions is false.
        """
        masks = [self.causes[condition] for condition in needed if self.causes.get(condition)]
        # The mask of any one condition would be correct. We take the mask with the fewest bits, because it skips the statement most often.
        # In a tie, we prefer a selection test.
        return min(masks, key=lambda mask: (mask.bit_count(), mask not in self.selection_bits), default=0)

    def _origin(self, column: Column) -> Column:
        """Return the column from which the values of `column` originally come. We follow it back through rules that copy it unchanged.

        The selection tests on all copies can then share one pass over the original column.
        """
        name, position = column
        if name in self.input_relations or name not in self.filled:
            return column
        sources = {_copied_column(derivation, position) for derivation in self.filled[name].derivations if derivation.head == name}
        if len(sources) != 1:
            return column
        source = sources.pop()
        if source is None:
            return column
        source_relation, _ = source
        return self._origin(source) if source_relation in self.names else column

    def _set_causes(self, name: str) -> None:
        """Add the statement that sets bits in `_on` once all rows of a relation have been computed.

        It sets the bits of the selection tests that the rows pass. If the relation's own causes are unknown, it may also set a new bit,
        which means "this relation has rows".
        """
        variable = self.names[name]
        lines = []
        tested_columns = [position for relation, position in self.test_bits if relation == name]
        if not self.causes.get(variable) and (tested_columns or self.reader_counts[name] > _MANY_READERS):
            self.causes[variable] = self._new_bit()
            lines.append(f"_on |= {self.causes[variable]}")
        lines += [f"for _row in {variable}.values(): _on |= {variable}_{position}[_row[{position}]]" for position in tested_columns]
        if lines:
            # The statement claims to write the relation, so that all readers of the relation come after it.
            relation = frozenset((name,))
            self.statements.append(GuardedStatement(tuple(lines), (variable,), reads=relation, writes=relation, sets_bits=True))

    # -- components

    def _fill_variable(self, component: Component) -> None:
        """Add the statements that compute a component whose relation is a variable."""
        (name,) = component.relations
        recursive = [derivation for derivation in component.derivations if _is_recursive(derivation)]
        others = [derivation for derivation in component.derivations if not _is_recursive(derivation)]
        self._call_rules(self.names[name], name, others, starts_empty=name not in self.input_relations)
        if recursive:
            self._recursion_loop(name, recursive)
        self._set_causes(name)
        self._publish(name)

    def _call_rules(self, variable: str, head: str, derivations: Sequence[LoweredRule], starts_empty: bool, ends: str = "") -> None:
        """Add a guarded call for each of the given rules. All of them add their rows to one variable.

        Args:
            variable: the variable that gets the rows.
            head: the name under which other statements read these rows.
            derivations: the rules.
            starts_empty: whether the variable is certain to have no rows before the first of these rules.
            ends: a variable to which each rule that runs appends its position in the program, and the size of `variable`.
        """
        causes = [] if starts_empty else [self.causes[variable]]
        is_empty = starts_empty
        implied_by_rule = []
        for derivation in derivations:
            # An empty variable is the shared dict `_none`, so it gets a dict of its own before a rule writes into it.
            rows = f"{variable} := {{}}" if is_empty else f"{variable} := {variable} or {{}}"
            arguments = [f"({rows})", *map(self._rows, taken(derivation, lambda name: self.relations[name].kind))]
            if derivation.driven_by is not None:
                # For a rule that scans one overlay, `_ruleN` is `RuleRunner.put`, and gets the overlay's transient rows.
                position, overlay = derivation.driven_by
                arguments = [f"{position}, {self._table(overlay)}.transient, ({rows}), [], []"]
            needed = [*self._input_conditions(derivation), *self._selection_conditions(derivation)]
            causes.append(self._causes_of(needed))
            implied_by_rule.append(self._implied_by(needed))
            call = f"_rule{self.rule_numbers[id(derivation)]}({', '.join(arguments)})"
            reads = [reference.collection for reference in derivation.references]
            lines = self._with_tally(derivation, call, variable, is_empty)
            if ends:
                lines.append(f"if {variable}: {ends} = (*{ends}, ({derivation.number}, len({variable})))")
            self._add(reads, [head], needed, *lines)
            is_empty = False
        self.causes[variable] = _either(causes)
        if starts_empty and implied_by_rule:
            self.implications[variable] = tuple(gate for gate in implied_by_rule[0] if all(gate in gates for gates in implied_by_rule))

    def _with_tally(self, derivation: LoweredRule, call: str, variable: str, is_empty: bool) -> list[str]:
        """Return the line `call`. If `counting` is set, also return the lines that add the variable's new rows to the tally."""
        # A rule that reads overlays runs through `RuleRunner.put`, which does its own counting.
        if not self.counting or derivation.overlays:
            return [call]
        count = f"_tally[{derivation.number}] += len({variable})"
        if is_empty:
            return [call, f"if {variable}: {count}"]
        return [f"_had = len({variable}) if {variable} else 0", call, f"if {variable}: {count} - _had"]

    def _record_size(self, derivation: LoweredRule, rows: str) -> list[str]:
        """Return the line that records the size of the dict `rows` after a rule has run. Return no line unless `counting` is set."""
        return [f"_end{self.rule_numbers[id(derivation)]} = len({rows})"] if self.counting else []

    def _count_new(self, derivations: Sequence[LoweredRule], old_rows: str, rows: str) -> list[str]:
        """Return the line that tallies the rows in `rows` that are not in `old_rows`. Return no line unless `counting` is set.

        The rules have filled `rows` one after the other, so the sizes from `_record_size` show which rule added which row.
        """
        sizes = "".join(f"({derivation.number}, _end{self.rule_numbers[id(derivation)]}), " for derivation in derivations)
        twins = [f"({twin}, len({rows})), " for derivation in derivations for twin in derivation.twins]
        return [f"_count_new(_tally, {old_rows}, {rows}, ({ends}))" for ends in (sizes, *twins)] if self.counting else []

    def _recursion_loop(self, name: str, derivations: Sequence[LoweredRule]) -> None:
        """Add a semi-naive loop over the recursive rules of a variable. In each round, `_fresh` holds the new rows of the last round."""
        variable = self.names[name]
        reads = {name}
        calls = list[str]()
        # The rules' other transient inputs do not change during the loop. They are copied into objects that cache their indexes.
        copies = dict[str, str]()
        conditions_by_rule = [
            [variable, *(condition for condition in self._input_conditions(derivation) if condition != variable)]
            for derivation in derivations
        ]
        common = [condition for condition in conditions_by_rule[0] if all(condition in others for others in conditions_by_rule)]
        for derivation, conditions in zip(derivations, conditions_by_rule, strict=True):
            inputs = [self._rows(relation) for relation in taken(derivation, lambda name: self.relations[name].kind)]
            # The copy of `r3` is called `_r3`, and that of `t4.rows` is called `_t4`.
            copies |= {rows: f"_{rows.removesuffix('.rows')}" for rows in inputs if rows != variable}
            reads |= {reference.collection for reference in derivation.references}
            arguments = ["_found", *(copies.get(rows, "_fresh") for rows in inputs)]
            call = f"_rule{self.rule_numbers[id(derivation)]}({', '.join(arguments)})"
            calls.append(f"    {_guarded([condition for condition in conditions if condition not in common], call)}")
            calls += [f"    {line}" for line in self._record_size(derivation, "_found")]
        # The loop gives up at a key conflict, and after `FIRST` rounds. The general path then checks whether the recursion is endless.
        self._add(
            reads, [name], common,
            *(f"{copy} = _Lasting({rows})" for rows, copy in copies.items()),
            f"_fresh = {variable}",
            f"for _ in range({FIRST}):",
            "    _found = {}",
            *calls,
            f"    _fresh = _found and {{_key: _row for _key, _row in _found.items() if {variable}.get(_key) != _row}}",
            "    if not _fresh: break",
            f"    if not _fresh.keys().isdisjoint({variable}): raise _Unusual",
            *(f"    {line}" for line in self._count_new(derivations, variable, "_found")),
            f"    {variable}.update(_fresh)",
            "else: raise _Unusual",
        )  # fmt: skip

    def _input_conditions(self, derivation: LoweredRule) -> list[str]:
        """Return the conditions that test whether a rule's required inputs have rows.

        The conditions that are most often false come first.
        """
        required = dict.fromkeys(read.collection for read in derivation.references if read.required and read.collection != TICK)
        has_transient_rows = " or ".join(f"{self._table(name)}.transient" for name in sorted(derivation.overlays))
        # Variables such as `r3` are empty in most ticks, so they are sorted before tables such as `t4.rows`.
        conditions = sorted(map(self._rows, required), key=lambda rows: "." in rows)
        return [f"({has_transient_rows})", *conditions] if has_transient_rows else conditions

    def _selection_conditions(self, derivation: LoweredRule) -> Iterator[str]:
        """Yield a condition such as `_on & 32` for each of a rule's selection tests, and record its bit in `self.causes`.

        Tests without a cause bit are skipped.
        """
        for column, test in selections(derivation):
            if (origin := self._origin(column)) in self.test_bits:
                bit = self.test_bits[origin][test]
                self.causes[f"_on & {bit}"] = bit
                yield f"_on & {bit}"

    def _recompute_view(self, number: int, component: Component) -> None:
        """Add the statement that recomputes a small view if an input has changed. It is an inlined `CountedView.update`."""
        view = self._table(component.relations[0])
        lines = ["_new = {}"]
        for derivation in component.derivations:
            lines.append(_guarded(self._input_conditions(derivation), f"_rule{self.rule_numbers[id(derivation)]}(_new)"))
            lines += self._record_size(derivation, "_new")
        renew = [*self._count_new(component.derivations, f"{view}.rows", "_new"), f"_renew({view}, _new)"]
        lines.append(f"if _new != {view}.rows: {'; '.join(renew)}")
        if small_inputs := component.derivations[0].small_inputs:
            # If one of these relations has grown too large, the view is updated incrementally instead.
            too_large = " or ".join(f"len({self._rows(name)}) > _few" for name in small_inputs)
            lines = [f"    {line}" for line in [*lines, f"{view}.extra_derivations = _uncounted"]]
            lines = [f"if {too_large}: _components[{number}].parts[0].follow(False)", "else:", *lines]
        self._if_woken(number, component.inputs, component.relations, "", *(f"    {line}" for line in [*lines, f"_woken[{number}] = 0"]))

    def _fill_table_or_overlay(self, number: int, component: Component) -> None:
        """Add the statements that update the standing rows of a table or overlay, and then insert the rows of its transient rules."""
        (name,) = component.relations
        variable = f"n{number}"
        self._if_woken(number, component.inputs, [name], f"_components[{number}].update_standing(False); _woken[{number}] = 0")
        if transient_rules := [derivation for derivation in component.derivations if not derivation.standing]:
            self.extra_variables.append(variable)
            ends = f"e{number}" if self.counting else ""
            self._call_rules(variable, variable, transient_rules, starts_empty=True, ends=ends)
            head = self._table(name)
            # Inserting the rows sets the component's own `_woken` flag. The component has nothing more to do, so we clear the flag again.
            lines = [f"_put({head}, {variable}); _woken[{number}] = 0"]
            if self.counting:
                # The rules have counted each row that was new to the variable, but the head may have had it already.
                self.extra_variables.append(ends)
                lines.insert(0, f"if {head}.rows: _discount_old(_tally, {head}.rows, {variable}, {ends})")
            self._add([variable], [name], [variable], *lines)

    def _rows(self, name: str) -> str:
        """Return the source text for the rows of a relation.

        That is its variable, such as `r3`, or else an expression such as `t4.rows`.
        """
        return self.names[name] if name in self.names else f"{self._table(name)}.rows"

    def _table(self, name: str) -> str:
        """Return the name of the global variable that holds a relation's `Relation` object, and make sure that it is defined."""
        return self.tables.setdefault(name, f"t{self.relation_numbers[name]}")

    def _publish(self, name: str) -> None:
        """Add the statement that makes the rows of a variable visible outside the tick function.

        If an update of the general path reads the rows, they go into the `Relation`. Otherwise they go into `_shown`, for callers.
        """
        variable = self.names[name]
        if name in self.shared:
            self._add([name], [f"{name} shared"], [variable], f"_share({name!r}, {variable})")
        elif self.relations[name].collection is not None:
            self._add([name], [], [variable], f"_shown[{name!r}] = {variable}")

    def _general_update(self, number: int, reads: Iterable[str], writes: Iterable[str], condition: str = "") -> None:
        """Add the statement that runs an update of the general path, if that update was woken and the optional `condition` holds."""
        # The statement from `_publish` writes "<name> shared". Reading that name places our statement after it.
        all_reads = [read for name in reads for read in (name, f"{name} shared")]
        guard = f"({condition}) and " if condition else ""
        self._if_woken(number, all_reads, writes, f"{guard}_updates[{number}](False); _woken[{number}] = 0")

    def _may_change(self, component: Component) -> str:
        """Return a condition that is true whenever a component of standing views may have changed. Return "" if there is no such condition.

        The condition is true if, for at least one rule, all required inputs have rows. Rows that this tick has deleted count too.
        This also works for a recursive component, because its first row comes from a rule that requires no relation of the component.
        """
        if any(self.relations[name].kind is not RelationKind.STANDING for name in component.relations):
            return ""
        conditions = []
        for derivation in component.derivations:
            required = dict.fromkeys(read.collection for read in derivation.references if read.required)
            # A view may still be in numpy columns. Reading its `rows` would convert it, but reading its `size` does not.
            member = {name: "rows" if self.relations[name].kind is RelationKind.TABLE else "size" for name in required}
            conditions.append(" and ".join(f"({self._table(name)}.{member[name]} or {self._table(name)}.deleted)" for name in required))
        return " or ".join(conditions) if all(conditions) else ""

    # -- sinks: the relations that hold the rows of invariants, pending changes and messages

    def _process_sinks(self, number: int) -> None:
        """Add the statements that check invariants, compute pending changes and send messages.

        `number` is the number of the first of their updates.
        """
        for _, parts in (*self.lowered.row_checks, *self.lowered.invariants):
            for part in parts:
                if part in self.names:
                    # Any row is an error, which the general path will report.
                    self._add([part], [], [self.names[part]], "raise _Unusual")
                else:
                    self._general_update(number, [part], [])
                number += 1
        for name, rules in self.lowered.pending.items():
            self._pending(number, name, rules)
            number += 1
        for channel, pairs in self.lowered.sends.items():
            standing = [sink for sink, _ in pairs if sink is not None]
            transient = [sink for _, sink in pairs if sink is not None]
            if all(sink in self.names for sink in transient):
                self._send(number, channel, standing, transient)
            else:
                self._general_update(number, [*standing, *transient], [_SENT])
            number += 1

    def _send(self, number: int, channel: str, standing: Sequence[str], transient: Sequence[str]) -> None:
        """Add the statement that sends on a channel, given the names of its standing and transient sinks.

        The transient sinks must be variables.
        """
        variables = {sink: self.names[sink] for sink in transient}
        if not variables:
            self._general_update(number, standing, [_SENT])
            return
        rows = ", ".join(f"*{variable}.values()" for variable in variables.values())
        if len(variables) > 1:
            # Several statements may derive the same message, which is sent only once. In a sink with several columns, each row is its
            # own key, so merging the sinks drops the duplicates without hashing any row again.
            merged_sinks = ", ".join(f"**{variable}" for variable in variables.values())
            rows = f"*{{{merged_sinks}}}" if self.lowered.relations[transient[0]].schema.width > 1 else f"*dict.fromkeys([{rows}])"
        send = f"_sent[{channel!r}] = [{rows}]"
        if not standing:
            self._add(transient, [_SENT], [self._any_has_rows([*variables.values()])], send)
            return
        # A standing row is only sent when it appears. So when standing rows are involved, the general path must decide which messages are
        # new.
        has_transient = " or ".join(variables.values())
        has_standing = " or ".join(f"{self._table(sink)}.rows" for sink in standing)
        if_general = f"if _woken[{number}] or ({has_transient}) and ({has_standing}):"
        share = [f"    _share({sink!r}, {variable})" for sink, variable in variables.items()]
        update = f"    _updates[{number}](False); _woken[{number}] = 0"
        self._add([*standing, *transient], [_SENT], [], if_general, *share, update, f"elif {has_transient}: {send}")

    def _any_has_rows(self, variables: Sequence[str]) -> str:
        """Return the condition that at least one of the variables has rows, and record its causes in `self.causes`."""
        if len(variables) == 1:
            return variables[0]
        condition = f"({' or '.join(variables)})"
        self.causes[condition] = _either([self.causes[variable] for variable in variables])
        return condition

    def _pending(self, number: int, name: str, rules: Sequence[tuple[Rule, tuple[str, ...]]]) -> None:
        """Add the statements that compute what `<+`, `<-` and `<+-` will change in the collection `name`.

        The change is computed inline if the collection is a table without lattices, and all rows come from variables. In every other
        case, the generated code calls `_gather`, which does the work as the general path does.
        """
        sinks = [(rule, sink) for rule, parts in rules for sink in parts]
        variable_sinks = [(rule, self.names[sink]) for rule, sink in sinks if sink in self.names]
        variables_have_rows = self._any_has_rows([variable for _, variable in variable_sinks]) if variable_sinks else "False"
        others_have_rows = " or ".join(f"{self._table(sink)}.rows" for _, sink in sinks if sink not in self.names)
        declared = self.relations[name]
        reads = [name, *(sink for _, sink in sinks)]
        rows = " ".join(f"{self._rows(sink)}," for _, sink in sinks)
        gather = f"_gather({number}, {name!r}, ({rows}), {variables_have_rows})"
        if variable_sinks and (declared.kind is not RelationKind.TABLE or declared.schema.lattices):
            self._add(reads, [], [variables_have_rows], gather)
        elif variable_sinks:
            compute_moved = deferred_update_lines(self._table(name), declared.schema, variable_sinks, name in self.lowered.exact_tables)
            right_sides = [self.names.get(sink, "_none") for _, sink in sinks]
            lines = [
                # `_replace` discards the pending changes that the general path computed in an earlier tick.
                f"if _woken[{number}]: _replace({number}, {name!r})",
                *compute_moved,
                f"_asked[{name!r}] = (_moved, {', '.join(right_sides)})",
                f"if _moved: _moves[{name!r}] = _moved",
            ]
            if others_have_rows:
                lines = [f"if {others_have_rows}: {gather}", "else:", *(f"    {line}" for line in lines)]
            self._add(reads, [], [variables_have_rows], *lines)
        # Both `_gather` and `_replace` clear the flag. So this statement runs only if none of the statements above has run.
        self._if_woken(number, reads, [], gather)

    def _shared(self) -> list[str]:
        """Return the relations in `names` that are also read by updates of the general path."""
        general_components = (
            component
            for number, component in enumerate(self.lowered.components)
            if number not in self.variable_components and not _is_persistent_with_transient_rules(component, self.relations)
        )
        read = {reference.collection for component in general_components for rule in component.derivations for reference in rule.references}
        # If one transient sink of a channel is not a variable, the general path sends on that channel, and reads all its sinks.
        for pairs in self.lowered.sends.values():
            if any(transient is not None and transient not in self.names for _, transient in pairs):
                read.update(transient for _, transient in pairs if transient is not None)
        return [name for name in self.names if name in read]


def _guarded(conditions: Sequence[str], line: str) -> str:
    """Return the source that runs `line` if all conditions are true."""
    return f"if {' and '.join(conditions)}: {line}" if conditions else line


def _is_recursive(derivation: LoweredRule) -> bool:
    """Return whether a rule reads its own head."""
    return any(reference.collection == derivation.head for reference in derivation.references)


def _copied_column(derivation: LoweredRule, position: int) -> Column | None:
    """Return the column that a rule copies unchanged into column `position` of its head, or None if the rule computes that value."""
    match derivation.query.head[position]:
        case Field(RowVariable(_, str(collection)), index=index):
            return collection, index
    return None


def _either(causes: Sequence[int]) -> int:
    """Return the causes of an `or` of conditions, given the mask of each. That is their union, or 0 (unknown) if any mask is unknown."""
    return 0 if 0 in causes else reduce(int.__or__, causes, 0)

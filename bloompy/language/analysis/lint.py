"""The linter, which finds likely mistakes in a valid program.

Examples are unused collections, rules that never fire, tables that only grow, and messages that are never resent.
`lint` runs all checks, and returns a `Finding` for each hit. The larger checks have their own modules in this package.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from attrs import field, frozen

from bloompy.base.source_span import UNKNOWN, Span
from bloompy.base.user_code.ownership import is_our_file
from bloompy.language.analysis.collection_behavior import CONSTANT, TRANSIENT_TRAITS, CollectionBehaviors
from bloompy.language.analysis.dependencies import Reference, references
from bloompy.language.analysis.interfaces import abstract_modules, fed_inputs
from bloompy.language.analysis.lost_duplicates import LostDuplicates, find_lost_duplicates
from bloompy.language.analysis.missing_timers import REMEDY, describe_unwoken, unwoken_timeouts
from bloompy.language.analysis.nonmonotone_reasons import clocks
from bloompy.language.analysis.null_joins import find_null_joins
from bloompy.language.analysis.private_data_flow import PrivacyAnalysis, has_private
from bloompy.language.analysis.reclaimable_rows import DeadRows, find_dead_rows
from bloompy.language.analysis.stratification import closure_of
from bloompy.language.analysis.transient_collections import derives_persistent_rows, persistent_collections, transient
from bloompy.language.analysis.unbounded_recursion import endless
from bloompy.language.compiler.symbol_table import shown
from bloompy.language.ir.aggregate_kinds import OF_SETS
from bloompy.language.ir.nodes import Aggregate, Collection, Condition, Const, Program, Rule, Scan
from bloompy.language.ir.program import MIRROR
from bloompy.language.ir.walk import walk

type Level = Literal["warning", "note"]


@frozen
class Finding:
    """Something in a program that looks like a mistake.

    Attributes:
        level: "warning" for something that is probably a mistake, "note" for something worth knowing.
        kind: a stable name of the check: "never-read", "never-filled", "unused", "never-fires", "never-violated", "stays", "only-grows",
            "sent-once", "never-rests", "no-timer", "elsewhere", "endless", "counted-once", "none-joined", "not-replayed", "private-sent",
            "abstract".
        collection: the collection that the finding is about.
        message: what is wrong.
        hint: what to do.
        span: the place in the source.
        rule: the rule that the finding is about, if any: "Class.method".
    """

    level: Level
    kind: str
    collection: str
    message: str
    hint: str
    span: Span = UNKNOWN
    rule: str = ""


def lint(program: Program, behaviors: CollectionBehaviors | None = None, cls: type | None = None) -> list[Finding]:
    """Return the findings for a program, warnings first. Inner modules are skipped, since their classes can be checked separately.

    Args:
        program: the program to check.
        behaviors: how each collection's contents behave during a run. Pass this if you have already computed it.
        cls: the program's class, which is needed to find private params.
    """
    linter = _Linter(program, behaviors or CollectionBehaviors(program))
    findings = [*linter.reading_and_filling(), *linter.firing(), *linter.tables(), *linter.sends(), *linter.recursion()]
    findings += [*linter.resting(), *linter.timeouts(), *linter.counts()]
    findings += _privacy_findings(PrivacyAnalysis(program, cls)) if has_private(program, cls) else ()
    for module in abstract_modules(program):
        findings.append(Finding("warning", "abstract", module.name, module.message, module.hint, module.interface.span))
    for join in find_null_joins(program):
        findings.append(Finding("warning", "none-joined", join.rule.head, join.message, join.hint, join.span, join.rule.label))
    return sorted(findings, key=lambda finding: (finding.level == "note", finding.span.file, finding.span.line, finding.kind))


def counted_once(program: Program) -> list[Finding]:
    """Return only the "counted-once" findings. They say that equal records of a log collapse into one row."""
    return list(_Linter(program, CollectionBehaviors(program)).counts())


@frozen
class _Linter:
    """Runs the checks on one program. Each check is a method that yields findings."""

    program: Program
    behaviors: CollectionBehaviors
    _reads: dict[int, list[Reference]] = field(factory=dict)  # Maps `id(rule)` to everything that the rule reads.
    _read_collections: set[str] = field(factory=set)  # The names of the collections that any rule reads.
    _fills: dict[str, list[Rule]] = field(factory=dict)  # Maps a collection to the written rules that have it as their head.

    def __attrs_post_init__(self) -> None:
        for rule in self.program.rules:
            self._reads[id(rule)] = references(rule, self.program.schemas)
            self._read_collections.update(read.collection for read in self._reads[id(rule)])
            if rule.head and rule.statement >= 0:
                self._fills.setdefault(rule.head, []).append(rule)

    def own(self) -> Iterator[Collection]:
        """Yield the collections that the user declared in this class. Skip built-in collections and the collections of inner modules."""
        for collection in self.program.collections:
            if "." not in collection.name and collection.span != UNKNOWN:
                yield collection

    # -- collections

    def reading_and_filling(self) -> Iterator[Finding]:
        """Yield a finding for each collection that no rule reads, or that no rule fills."""
        for collection in self.own():
            if collection.optional and collection.kind != "periodic":
                continue
            filled = collection.name in self._fills or collection.counts
            read = collection.name in self._read_collections or collection.public
            if not filled and not read and collection.name.startswith("_") and is_our_file(collection.span.file):
                continue  # A subclass has replaced the rules that use this private collection, and can't remove it.
            level: Level
            if collection.kind == "table":
                if not read and not filled:
                    yield _collection_finding(
                        collection, "note", "unused", "no rule reads or fills it", "ignore this if code outside the rules uses it"
                    )
            elif collection.kind == "output" and not filled and self._fills:
                yield _collection_finding(
                    collection, "warning", "never-filled", "no rule fills it", "add a rule that fills it, or remove it"
                )
            elif collection.kind == "expired" and not read:
                yield _collection_finding(
                    collection, "note", "never-read", "no rule reads it", "ignore this if code outside the rules uses it"
                )
            elif not filled and not read and collection.kind != "stdio":
                # A base class that defines a protocol may declare interfaces and channels only for its subclasses.
                level = "note" if collection.kind in ("input", "output", "channel") else "warning"
                yield _collection_finding(
                    collection, level, "unused", "no rule reads or fills it", "remove it, unless a subclass has rules for it"
                )
            elif collection.kind in ("scratch", "temporary") and not filled:
                yield _collection_finding(
                    collection, "warning", "never-filled", "no rule fills it", "add a rule that fills it, or make it an interface.input"
                )
            elif collection.kind in ("scratch", "temporary", "input", "periodic", "loopback") and not read:
                hint = "; if other code reads it, make it an interface.output" if collection.kind == "scratch" else ", or read it"
                level = "note" if collection.kind == "scratch" else "warning"
                yield _collection_finding(collection, level, "never-read", "no rule reads it", f"remove it{hint}")
            elif collection.kind == "loopback" and not filled:
                yield _collection_finding(collection, "warning", "never-filled", "no rule sends to it", "add a rule with <~")
            elif collection.kind == "channel" and not read:
                yield _collection_finding(
                    collection,
                    "note",
                    "elsewhere",
                    "this program sends it, but does not receive it",
                    "check that another program receives it",
                )
            elif collection.kind == "channel" and not filled:
                yield _collection_finding(
                    collection, "note", "elsewhere", "this program receives it, but does not send it", "check that another program sends it"
                )

    # -- rules that do nothing

    def firing(self) -> Iterator[Finding]:
        """Yield a warning for each rule that can never fire, and for each invariant that can never be violated."""
        possible = self._possibly_filled()
        for rule in self.program.rules:
            if rule.module or rule.statement < 0:
                continue
            reads = self._reads[id(rule)]
            empty = next((read for read in reads if read.required and read.collection not in possible), None)
            never = next((clause for clause in rule.query.body if isinstance(clause, Condition) and _is_false(clause)), None)
            if empty is not None:
                span = empty.span
                cause = f"{empty.collection} is always empty"
                name = empty.collection
            elif never is not None:
                span = never.span
                cause = "its condition is never true"
                name = rule.head
            else:
                continue
            if rule.kind == "invariant":
                hint = "give it something to check, or remove it"
                yield Finding("warning", "never-violated", name, f"this invariant cannot be violated: {cause}", hint, span, rule.label)
            else:
                hint = f"fill {name}, or remove the rule" if empty is not None else "remove the rule"
                yield Finding("warning", "never-fires", name, f"this rule never fires: {cause}", hint, span, rule.label)

    def _possibly_filled(self) -> set[str]:
        """Return the names of the collections that can ever have rows. Rows come from outside, or from a rule that can fire."""
        filled_from_outside = ("table", "input", "channel", "periodic", "expired", "stdio")
        sources = {collection.name for collection in self.program.collections if collection.kind in filled_from_outside}
        sources -= fed_inputs(self.program)
        sources |= {collection.name for collection in self.program.collections if collection.owner == MIRROR or collection.counts}
        sources |= {collection.name for collection in self.program.collections if collection.optional}
        rules = [rule for rule in self.program.rules if rule.head]
        return closure_of(sources, lambda reached: (rule.head for rule in rules if self._can_fire(rule, reached)))

    def _can_fire(self, rule: Rule, possible: set[str]) -> bool:
        """Return whether the rule can derive a row if only the collections in `possible` have rows."""
        has_false_condition = any(isinstance(clause, Condition) and _is_false(clause) for clause in rule.query.body)
        return not has_false_condition and all(read.collection in possible for read in self._reads[id(rule)] if read.required)

    # -- tables

    def tables(self) -> Iterator[Finding]:
        """Yield findings about tables.

        One check finds derived rows that stay after their source rows are deleted. The other finds tables that only grow.
        """
        kinds = {collection.name: collection.kind for collection in self.program.collections}
        for rule in self.program.rules:
            if rule.operator != "<=" or rule.kind == "bootstrap" or kinds.get(rule.head) != "table" or rule.module or rule.statement < 0:
                continue
            table_reads = [read for read in self._reads[id(rule)] if kinds[read.collection] == "table" and read.collection != rule.head]
            for source in table_reads[:1]:  # One finding for each rule is enough.
                shrinks = any(writer.operator in ("<-", "<+-") for writer in self._fills.get(source.collection, ()))
                message = f"rows of {rule.head} remain even if the rows of {source.collection} that they were derived from are deleted"
                hint = f"make {rule.head} a scratch if they should be deleted too, or use <+ to show that they are meant to remain"
                yield Finding("warning" if shrinks else "note", "stays", rule.head, message, hint, source.span, rule.label)
        dead_rows = {rows.table: rows for rows in find_dead_rows(self.program)}
        for table in self.own():
            rules = self._fills.get(table.name, [])
            # A table without key columns has at most one row.
            grows = self.behaviors.of[table.name] != CONSTANT and bool(table.schema.key_indexes)
            if table.kind == "table" and table.ttl_s is None and grows and rules and not any(rule.operator == "<-" for rule in rules):
                message = "no rule deletes from it, so its memory use can grow without limit"
                yield _collection_finding(table, "note", "only-grows", message, _deletion_hint(dead_rows.get(table.name)))

    # -- sends

    def sends(self) -> Iterator[Finding]:
        """Yield a note for each rule that sends persistent rows only once.

        The rule is not reported if a timer-driven rule sends on the same channel.
        """
        repeated = {rule.head for rule in self.program.rules if rule.operator == "<~" and "repeats" in self.behaviors.derived(rule)}
        for rule in self.program.rules:
            if rule.operator != "<~" or rule.module or self.program.by_name[rule.head].kind != "channel" or rule.head in repeated:
                continue
            if not self.behaviors.derived(rule) & TRANSIENT_TRAITS and rule.kind != "bootstrap" and not any(clocks(rule, self.program)):
                message = f"this rule sends each row on {rule.head} only once, so a lost message is never resent"
                hint = "to resend it, add a rule that joins with a periodic"
                yield Finding("note", "sent-once", rule.head, message, hint, rule.span, rule.label)

    # -- ticks

    def resting(self) -> Iterator[Finding]:
        """Yield a warning for each `<+` rule that puts persistent rows into a collection other than a table.

        Each tick would then request another tick, so the node would never become idle.
        """
        rules = [rule for rule in self.program.rules if rule.operator == "<+" and not rule.module and rule.kind == "rule"]
        rules = [rule for rule in rules if self.program.by_name[rule.head].kind != "table"]
        if rules:
            transient_names = transient(self.program)
            persistent_names = persistent_collections(self.program)
            for rule in rules:
                if derives_persistent_rows(rule, self.program, transient_names, persistent_names):
                    message = (
                        f"these rows persist, so every tick schedules another one to insert them into {rule.head}, "
                        "and the node is never idle"
                    )
                    hint = f"use <= to keep the rows for as long as they can be derived, or make {rule.head} a table"
                    yield Finding("warning", "never-rests", rule.head, message, hint, rule.span, rule.label)

    def timeouts(self) -> Iterator[Finding]:
        """Yield a note for each timeout that nothing wakes. It is no warning, because the program may be a module, or be ticked by hand."""
        for rule in unwoken_timeouts(self.program):
            if not rule.module:
                yield Finding("note", "no-timer", rule.head, describe_unwoken(rule), REMEDY, rule.span, rule.label)

    # -- recursion

    def recursion(self) -> Iterator[Finding]:
        """Yield a warning for each recursive rule that may produce ever larger values. Its tick would never end."""
        for flow in endless(self.program):
            if flow.rule.module:
                continue
            name, i = flow.target
            column = self.program.schemas[name].names[i]
            message = f"this recursion adds to {column} of {shown(name)} without a limit, so the tick never ends if the rows form a cycle"
            hint = (
                f"keep only the smallest value for each key with `-> {column}: lmin`, "
                f"or add a condition such as `… < 100` or `… not in row.{column}`"
            )
            yield Finding("warning", "endless", name, message, hint, flow.expression.span, flow.rule.label)

    # -- sets of records

    def counts(self) -> Iterator[Finding]:
        """Yield a warning for each collection that collapses equal records of a log into one row.

        The loss is reported only if it affects an output, or an aggregate such as a count or a sum.
        """
        merged = find_lost_duplicates(self.program)
        reported = set[str]()
        for rule in self.program.rules:
            head_nodes = (node for column in rule.query.head for node in walk(column))
            functions = [node.function for node in head_nodes if isinstance(node, Aggregate) and not node.user]
            needs_duplicates = any(function not in OF_SETS for function in functions)
            aggregated = [clause.collection for clause in rule.query.body if isinstance(clause, Scan)] if needs_duplicates else []
            outputs = [rule.head] if rule.head in merged and self.program.by_name[rule.head].kind == "output" else []
            for loss in (merged[name] for name in (*aggregated, *outputs) if name in merged and not rule.module):
                if loss.collection not in reported:
                    reported.add(loss.collection)
                    yield self._lost_duplicates_finding(loss, rule)

    def _lost_duplicates_finding(self, loss: LostDuplicates, rule: Rule) -> Finding:
        """Return the "counted-once" warning for a collection that loses duplicates. `rule` is the rule whose result shows the loss."""
        collection = self.program.by_name[loss.collection]
        if collection.kind == "table" or any(other.records for other in self.program.collections):
            to_keep = f"read {loss.log} itself"
        else:
            to_keep = f"write class {self.program.name.rpartition('.')[2]}(Flow, records=True)"
        declaration = "fill a scratch with the columns" if collection.kind == "temporary" else "declare its columns as"
        hints = [f"to keep every record, {to_keep}", f'to keep equal records once, {declaration} "{collection.schema} ->"']
        message = f"{shown(collection.name)} holds equal records of {loss.log} only once"
        return Finding("warning", "counted-once", collection.name, message, "; ".join(hints), collection.span, rule.label)


def _privacy_findings(privacy: PrivacyAnalysis) -> Iterator[Finding]:
    """Yield findings about private values. When a run is recorded for replay, these values are replaced by hashes.

    One check finds rules that cannot be replayed with hashes. The other finds channel columns that carry private values but are not marked
    private.
    """
    for rule, span, reason in privacy.unreplayable():
        message = f"this rule {reason}, so a recording cannot replay it"
        hint = (
            "a recording stores only hashes of private values, so rules should only copy them or test them for equality with other columns"
        )
        yield Finding("note", "not-replayed", rule.head, message, hint, span if span.line else rule.span, rule.label)
    for channel, column, source in privacy.unmarked():
        message = f"its column {column} carries private values from {source}, which a receiver with different rules would record"
        yield _collection_finding(channel, "warning", "private-sent", message, f'mark the column in the channel, too: "{column} = private"')


def _collection_finding(collection: Collection, level: Level, kind: str, message: str, hint: str) -> Finding:
    """Return a finding about a collection. Its message begins with the collection's name and kind."""
    return Finding(level, kind, collection.name, f"{shown(collection.name)} ({collection.kind}): {message}", hint, collection.span)


def _deletion_hint(rows: DeadRows | None) -> str:
    """Return the hint for a table that only grows.

    If the table has rows that no rule can read any more, the hint includes the statement that deletes them.
    """
    if rows is None:
        return "delete rows once they are no longer needed"
    if rows.hides_conflicts:
        return f"if a key is never reused with different values, you can delete the rows that no rule can read any more: {rows.statement}"
    return f"to delete the rows that no rule can read any more, use the `reclaimed` stage or add this line: {rows.statement}"


def _is_false(clause: Condition) -> bool:
    """Return whether a condition is a constant that is false."""
    return isinstance(clause.test, Const) and not clause.test.value

"""Finds out which collections can hold transient rows, and which can hold persistent rows.

A *persistent* row follows from tables alone, so it stays as long as the tables do not change. A *transient* row depends on something in
the current tick, such as a message, a timer or `self.now`. A view (a derived collection) can hold rows of both sorts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection as Names

from bloompy.errors import IllegalOperator
from bloompy.language.analysis.dependencies import expressions, reads_tick, references
from bloompy.language.ir.nodes import Aggregate, Program, Rule, Scan, TickValue
from bloompy.language.ir.walk import walk

EVENTS = frozenset({"input", "channel", "loopback", "periodic", "expired", "stdio"})
"""The kinds of collections that get their rows only from events. Events are messages, inputs, timers and expiry."""


def transient(program: Program, staged: Names[str] = ()) -> frozenset[str]:
    """Return the names of the collections that can hold transient rows. The tables alone do not determine their contents.

    Args:
        program: the program to analyse.
        staged: further collections into which outside code inserts rows. You need not list the kinds in `EVENTS`, or collections that no
            rule fills.
    """
    tables = {collection.name for collection in program.collections if collection.kind == "table"}
    rules = [rule for rule in program.rules if rule.operator in ("<=", "=") and rule.head]
    filled = {rule.head for rule in rules}
    transient_names = {
        collection.name for collection in program.collections if collection.kind in EVENTS or collection.name not in filled
    } | set(staged)
    transient_names |= {rule.head for rule in program.rules if rule.operator == "<+"}
    transient_names |= {rule.head for rule in rules if _depends_on_tick(rule)}
    readers = defaultdict[str, set[str]](set)
    for rule in rules:
        for reference in references(rule, {}):
            readers[reference.collection].add(rule.head)
    # A view that reads transient rows is transient too. A table stores its rows, so the search stops there.
    transient_names -= tables
    worklist = [*transient_names]
    while worklist:
        new = readers[worklist.pop()] - transient_names - tables
        transient_names |= new
        worklist += new
    return frozenset(transient_names)


def _depends_on_tick(rule: Rule) -> bool:
    """Return whether the rule's rows are transient, no matter which collections it reads.

    This is the case for a bootstrap rule, and for a rule that uses `self.now`, `self.step` or `self.rand`.
    """
    return rule.kind == "bootstrap" or reads_tick(rule)


def reads(program: Program, value: str) -> bool:
    """Return whether any rule of the program reads `self.<value>`, where `value` is "me", "now", "step" or "rand"."""
    nodes = (node for rule in program.rules for node in expressions(rule.query))
    return any(isinstance(node, TickValue) and node.name == value for node in nodes)


def persistent_collections(program: Program) -> frozenset[str]:
    """Return the names of the collections that can hold persistent rows. Some of them can hold transient rows as well."""
    return _persistent_collections(program, transient(program))


def _persistent_collections(program: Program, transient_names: Names[str]) -> frozenset[str]:
    persistent_names = {collection.name for collection in program.collections if collection.kind == "table"}
    view_rules = [rule for rule in program.rules if rule.operator in ("<=", "=") and rule.head and rule.head not in persistent_names]
    heads = [(rule.head, _needs(rule, program, transient_names)) for rule in view_rules]
    while new := {head for head, needs in heads if needs is not None and head not in persistent_names and needs <= persistent_names}:
        persistent_names |= new
    return frozenset(persistent_names)


def derives_persistent_rows(rule: Rule, program: Program, transient_names: Names[str], persistent_names: Names[str]) -> bool:
    """Return whether a rule can derive persistent rows, which follow from tables alone.

    Args:
        rule: a rule of the program.
        program: the program.
        transient_names: the result of `transient(program)`.
        persistent_names: the result of `persistent_collections(program)`.
    """
    needs = _needs(rule, program, transient_names)
    return needs is not None and all(name in persistent_names for name in needs)


def _needs(rule: Rule, program: Program, transient_names: Names[str]) -> set[str] | None:
    """Return the transient collections that the rule reads.

    The rule can derive a persistent row only if all these collections can hold persistent rows too.

    Return None if the rule can never derive a persistent row.
    """
    rule_reads = references(rule, program.schemas)
    if _depends_on_tick(rule) or any(not read.monotone and read.collection in transient_names for read in rule_reads):
        return None
    return {read.collection for read in rule_reads if read.collection in transient_names}


def _answers_its_call(rule: Rule, program: Program) -> bool:
    """Return whether each binding of a rule has a waiting call that the same tick answers. The binding then lasts for only that tick."""
    waiting = [clause.collection for clause in rule.query.body if isinstance(clause, Scan) and clause.collection.endswith(".waiting")]
    replies = {f"{name.removesuffix('.waiting')}.reply" for name in waiting}
    return any(other.head in replies and other.query.body == rule.query.body for other in program.rules)


def check_soft(program: Program) -> None:
    """Check the rules that fill soft tables, whose rows expire unless a rule refreshes them.

    Raises:
        IllegalOperator: a rule aggregates a key column, or derives persistent rows. Persistent rows do not depend on any event, so nothing
            says when to refresh them. The rule would refresh them either all the time or never.
    """
    soft = {collection.name: collection.schema for collection in program.collections if collection.ttl_s is not None}
    rules = [rule for rule in program.rules if rule.head in soft and rule.operator != "<-"]
    if not rules:
        return
    transient_names = transient(program)
    persistent_names = _persistent_collections(program, transient_names)
    for rule in rules:
        if derives_persistent_rows(rule, program, transient_names, persistent_names) and not _answers_its_call(rule, program):
            message = f"{rule.head} is a soft table, but this rule derives persistent rows, so it is unclear when they should expire"
            raise IllegalOperator(message, rule.span, hint="join with a timer or a message, as in `for b in self.beat`")
        if any(isinstance(node, Aggregate) for i in soft[rule.head].key_indexes for node in walk(rule.query.head[i])):
            message = f"this rule aggregates a key column of the soft table {rule.head}, so it is not clear which row it refreshes"
            raise IllegalOperator(message, rule.span, hint="aggregate into a scratch, and fill the table from that")

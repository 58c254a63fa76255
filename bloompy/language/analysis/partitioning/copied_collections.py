"""Finds the collections of which each partition has a whole copy, and those whose rows come from outside."""

from __future__ import annotations

from collections.abc import Iterable

from bloompy.language.analysis.dependencies import expressions, reads_tick, references
from bloompy.language.analysis.timer_reads import timer_columns_read
from bloompy.language.ir.nodes import Collection, Program, Rule, TickValue
from bloompy.language.ir.program import is_operation

FROM_OUTSIDE = ("channel", "stdio")
"""The kinds of collections that only other nodes, or a terminal, can fill."""


def is_filled_by_node(collection: Collection) -> bool:
    """Return whether each partition fills a collection with reports about itself: its dead letters, or the counts of `traced`."""
    # `traced` may run after this analysis, and has then not yet marked the scratch that the class declares for it.
    has_counts = collection.counts or (collection.name == "fired" and collection.schema.names == ("rule", "statement", "rows"))
    return has_counts or collection.name == "dead_letter"


def entrances_of(program: Program) -> list[str]:
    """Return the collections whose rows come from other nodes or from the caller, in the order of their declarations."""
    filled = {rule.head for rule in program.rules if rule.operator != "<-"}

    def is_entrance(collection: Collection) -> bool:
        # Clients also call the operations of inner modules.
        if collection.kind in FROM_OUTSIDE or is_operation(collection.name, program.by_name):
            return True
        if "." in collection.name or collection.kind in ("periodic", "expired") or is_filled_by_node(collection):
            return False
        return collection.kind == "input" or collection.name not in filled

    return [collection.name for collection in program.collections if is_entrance(collection)]


def copied_collections(program: Program, broadcast: frozenset[str], partitioned: frozenset[str]) -> frozenset[str]:
    """Return the collections that follow from params, timers, constants and `broadcast` alone. Those in `partitioned` do not count."""
    of_node = [collection.name for collection in program.collections if is_filled_by_node(collection)]
    from_outside = set(entrances_of(program)) - broadcast
    return frozenset(program.by_name) - _dependents(program, [*of_node, *from_outside, *partitioned, *_keeping_draws(program)])


def varying_copies(program: Program, everywhere: frozenset[str]) -> frozenset[str]:
    """Return the collections of `everywhere` whose copies can differ: each partition has its own timers, clock and random numbers."""
    timers = {collection.name for collection in program.collections if collection.kind == "periodic"}
    soft_tables = {collection.name for collection in program.collections if collection.ttl_s is not None}
    timed = _dependents(program, timers)

    def varies(rule: Rule) -> bool:
        # Rows that depend on a timer only for their moment, as in `for _ in self.beat`, are the same everywhere, sooner or later.
        # But a rule that changes the next tick can count these moments, and the counts of two partitions can differ.
        can_count = _is_deferred(rule) and any(reference.collection in timed for reference in references(rule, {}))
        return can_count or reads_tick(rule) or bool(timer_columns_read(program, rule))

    heads = {rule.head for rule in program.rules if rule.head in everywhere and varies(rule)}
    return everywhere & (timers | _dependents(program, heads | (soft_tables & everywhere)))


def _keeping_draws(program: Program) -> set[str]:
    """Return the collections that keep something of `self.rand` beyond its tick.

    They cannot be copies. One node would use the same number for all keys, but each partition would draw its own.
    """
    drawn = _dependents(program, [rule.head for rule in program.rules if TickValue("rand") in expressions(rule.query)])
    return {rule.head for rule in program.rules if rule.head and rule.head in drawn and _outlasts_tick(program, rule)}


def _outlasts_tick(program: Program, rule: Rule) -> bool:
    return _is_deferred(rule) or program.by_name[rule.head].kind == "table"


def _is_deferred(rule: Rule) -> bool:
    return rule.operator not in ("<=", "=")


def _dependents(program: Program, names: Iterable[str]) -> set[str]:
    """Return these collections, and all that depend on them."""
    derived: dict[str, list[str]] = {}
    for collection in program.collections:
        if collection.kind == "expired":
            derived.setdefault(collection.of, []).append(collection.name)
    for rule in program.rules:
        for reference in references(rule, {}):
            derived.setdefault(reference.collection, []).append(rule.head)
    reached: set[str] = set()
    worklist = list(names)
    while worklist:
        name = worklist.pop()
        if name not in reached:
            reached.add(name)
            worklist += derived.get(name, ())
    return reached

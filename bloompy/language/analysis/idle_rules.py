"""Finds the rules that act without any input, and the collections whose changes can set them off.

If such a rule fires in the tick of an unrelated input, both see the same old rows, and one of their updates may be lost. A node therefore
lets these rules finish before it takes the next input. See "Batching" in docs/meaning.md.

bloompy's own rules are written to fire beside any input. They therefore matter only if a rule of the user can see what they change.
The analysis may err on the safe side, since an unnecessary tick only costs time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence, Set

from attrs import frozen

from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.rule_authors import is_servers_file, is_written_by_user
from bloompy.language.analysis.transient_collections import persistent_collections
from bloompy.language.analysis.waiting_rules import is_waiting
from bloompy.language.ir.nodes import Program, Rule

_DEFERRED = ("<+", "<-", "<+-")


@frozen
class IdleRules:
    """When the rules of a program can act in a tick without input. To *act* is to change a table, or to send or leave a row.

    Attributes:
        watched: the tables after whose change a rule may act, and the scratches that `<+` fills.
        act_at_start: whether a rule may act in the first tick of a node that has no stored rows.
    """

    watched: frozenset[str]
    act_at_start: bool


def idle_rules(program: Program, is_of_server: Callable[[Rule], bool], handed_over: Iterable[str]) -> IdleRules:
    """Analyse the rules of a program.

    Args:
        program: the program.
        is_of_server: returns whether a rule belongs to one of our servers. No input waits for these, since they need their batches.
        handed_over: the scratches in which a server hands requests to its subclasses.
    """
    tables = {collection.name for collection in program.collections if collection.kind == "table"}
    counted = _noticeable_rules(program, is_of_server)
    carried = {rule.head for rule in counted if rule.operator == "<+"} - tables
    requests = _servers_requests(program, handed_over) - tables
    immediate = [rule for rule in program.rules if _is_immediate(rule) and rule.head not in requests]
    in_every_tick = [rule for rule in immediate if rule.kind == "rule"]

    nonempty = _filled_from(tables | carried, in_every_tick)
    acting = [rule for rule in counted if rule.kind == "rule" and _has_effect(rule, program) and _can_fire(rule, nonempty)]
    # A deferred statement also acts again if its own table changes, for example because a request has deleted the row that it inserts.
    used = {name for rule in acting for name in _reads(rule)} | {rule.head for rule in acting if rule.operator in _DEFERRED}
    sources = _with_sources(used, [rule for rule in in_every_tick if _can_fire(rule, nonempty)])

    nonempty_at_start = _filled_from(set(), immediate) if acting else set()
    return IdleRules(frozenset(sources & tables | carried), any(_can_fire(rule, nonempty_at_start) for rule in acting))


def _noticeable_rules(program: Program, is_of_server: Callable[[Rule], bool]) -> list[Rule]:
    """Return the rules of the user, and those of the library whose results can reach a rule of the user that has an effect."""
    users_reads = {name for rule in program.rules if is_written_by_user(rule) and _has_effect(rule, program) for name in _reads(rule)}
    if not users_reads:
        return list(filter(is_written_by_user, program.rules))
    local = [rule for rule in program.rules if rule.operator != "<~" and not is_of_server(rule)]
    seen = _with_sources(users_reads, local)
    return [*filter(is_written_by_user, program.rules), *(rule for rule in local if rule.head in seen and not is_written_by_user(rule))]


def _servers_requests(program: Program, handed_over: Iterable[str]) -> set[str]:
    """Return the views in which a server shows what it does in one tick. To the rules of a subclass, their rows are input."""
    filled = {rule.head for rule in program.rules if _is_immediate(rule) and is_servers_file(rule.span.file)}
    return {*handed_over, *(filled - persistent_collections(program))} if filled else set()


def _is_immediate(rule: Rule) -> bool:
    return rule.operator in ("<=", "=") and bool(rule.head)


def _has_effect(rule: Rule, program: Program) -> bool:
    """Return whether the rows of a rule outlast their tick, or go to a module. A `<=` that reads nothing only sets something up."""
    if rule.operator in ("<~", *_DEFERRED):
        return True
    return bool(rule.head) and program.by_name[rule.head].kind in ("table", "input") and bool(_reads(rule))


def _reads(rule: Rule) -> set[str]:
    return {reference.collection for reference in references(rule, {})}


def _can_fire(rule: Rule, nonempty: Set[str]) -> bool:
    """Return False if a rule certainly derives nothing while only these collections have rows."""
    needed = (reference.collection for reference in references(rule, {}) if reference.required)
    return all(name in nonempty for name in needed) and not is_waiting(rule.query.body, nonempty)


def _filled_from(start: Set[str], rules: Sequence[Rule]) -> set[str]:
    """Return the collections that can have rows after the `rules` have run, if only those in `start` had any before."""
    nonempty = set(start)
    while new := {rule.head for rule in rules if rule.head not in nonempty and _can_fire(rule, nonempty)}:
        nonempty |= new
    return nonempty


def _with_sources(collections: Set[str], rules: Sequence[Rule]) -> set[str]:
    """Return these collections, and all from which the rules derive them."""
    reached = set(collections)
    newest = collections
    while newest:
        newest = {name for rule in rules if rule.head in newest for name in _reads(rule)} - reached
        reached |= newest
    return reached

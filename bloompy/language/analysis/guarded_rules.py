"""Finds the rules that a node evaluates on its next state, before it commits a tick. See "A node looks ahead" in docs/meaning.md.

An *idle tick* is a tick without input. If it fails, the node has no message to blame, and must end. So the node tries its idle ticks in
advance. It runs only the *guards*, which are the rules that a user's mistake can make fail there, and the rules that these depend on.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable, Sequence, Set

from attrs import evolve, frozen

from bloompy.language.analysis.dependencies import Reference, reads_tick, references
from bloompy.language.analysis.rule_authors import READING, is_servers_file, is_written_by_user
from bloompy.language.analysis.transient_collections import EVENTS
from bloompy.language.analysis.waiting_rules import is_waiting
from bloompy.language.ir.nodes import Program, Rule, Select

MOST_TICKS_AHEAD = 8
"""A node follows a chain of pending changes for at most this many idle ticks, because such a chain may never end."""


@frozen
class GuardedRules:
    """The part of a program that a node runs ahead.

    Attributes:
        program: these rules and their collections.
        tables: the *guarded* tables, which these rules read or change.
        scratches: the other collections of `program` that `<+` fills.
        stored_tables: the durable tables that these rules change.
        reads_clock: whether one of the rules reads `self.now`, `self.step` or `self.rand`.
        ticks_after_input: how many idle ticks the node tries at most, after a tick with input.
        ticks_after_idle: the same after an idle tick.
        feeding_rules: the rules of the user whose rows one of bloompy's rules in `program` reads.
    """

    program: Program
    tables: frozenset[str]
    scratches: frozenset[str]
    stored_tables: frozenset[str]
    reads_clock: bool
    ticks_after_input: int
    ticks_after_idle: int
    feeding_rules: tuple[Rule, ...]


_GUARDED: dict[tuple[int, frozenset[str]], GuardedRules | None] = {}
"""The results of `guarded_rules`, by its arguments, with an id for the program. An entry is removed when that is garbage collected."""


def guarded_rules(program: Program, unfilled: frozenset[str] = frozenset()) -> GuardedRules | None:
    """Return the part of a program that a node runs ahead, or None if no rule of a user can make an idle tick fail.

    `unfilled` has the hidden temporaries that the evaluator never fills, such as the sort behind a page. Their rules can't fail a tick.
    """
    key = id(program), unfilled
    if key not in _GUARDED:
        _GUARDED[key] = _IdleTick(program).guarded_rules(unfilled) if any(map(is_written_by_user, program.rules)) else None
        weakref.finalize(program, _GUARDED.pop, key, None)
    return _GUARDED[key]


class _IdleTick:
    """What the rules of a program can do in a tick without input.

    Some of that is *uncertain*. A row in a loopback may arrive in that tick, or later. A server may take its next request from a queue,
    and the errors of that request must not count against the one before it. A *foreseen* rule derives its rows in any case.
    """

    def __init__(self, program: Program) -> None:
        self._program = program
        self._rules = [rule for rule in program.rules if rule.kind != "bootstrap" and READING not in rule.made]
        self._references = {id(rule): references(rule, program.schemas) for rule in self._rules}
        self._read_names = {key: {read.collection for read in reads} for key, reads in self._references.items()}
        self._required_names = {key: {read.collection for read in reads if read.required} for key, reads in self._references.items()}
        self._tables = {collection.name for collection in program.collections if collection.kind == "table"}
        views = [rule for rule in self._rules if _is_immediate(rule) and rule.head not in self._tables]

        # The collections that `<+` fills for one tick, and those that a node sends to itself.
        carriers = [rule for rule in program.rules if rule.operator == "<+" and rule.head not in self._tables]
        senders = [rule for rule in program.rules if rule.operator == "<~" and program.by_name[rule.head].kind == "loopback"]
        self._carried = _heads(carriers) - _heads(filter(_is_servers, carriers))
        delayed = _heads(carriers) | _heads(senders)

        filled = self._tables | self._carried | _heads(views)
        inputs = {collection.name for collection in program.collections if collection.kind in EVENTS or collection.name not in filled}
        self._from_input = self._downstream(inputs, views)

        nonempty = _closure(self._tables | delayed, views, self._can_fire)
        self._active = [rule for rule in self._rules if self._can_fire(rule, nonempty)]
        immediate = [*filter(_is_immediate, self._active)]
        active_views = [rule for rule in immediate if rule.head not in self._tables]
        self._from_loopbacks = self._downstream(_heads(rule for rule in senders if not _is_servers(rule)), immediate)
        from_servers = (delayed - self._carried) | _heads(filter(self._is_servers_choice, active_views))
        self._uncertain = self._downstream(from_servers, active_views) | self._from_loopbacks

        with_certain_rows = _closure(self._tables | self._carried, active_views, self._is_foreseen)
        foreseen = [rule for rule in self._active if self._is_foreseen(rule, with_certain_rows)]
        self._foreseen = [rule for rule in foreseen if _is_servers(rule) or not is_waiting(rule.query.body, nonempty)]

    def guarded_rules(self, unfilled: Set[str]) -> GuardedRules | None:
        """Return the guards with the rules that they depend on, or None if there is no guard."""
        # A server's invariants stop it on purpose, and its pending changes and messages need all of its rules.
        runnable = [rule for rule in self._foreseen if _is_immediate(rule) or not _is_servers(rule)]
        guards = [rule for rule in self._guards(runnable) if rule.head not in unfilled]
        if not guards:
            return None
        rules, names = self._with_sources(guards, runnable)
        ticks = MOST_TICKS_AHEAD
        if not names.isdisjoint(self._changed_unseen()):
            # Only the next state is known. An error in a later one might never happen.
            rules, names = self._with_sources(guards, [*filter(_is_immediate, runnable)])
            ticks = 1
        program = self._program
        collections = tuple(collection for collection in program.collections if collection.name in names)
        read_by_us = {read.collection for rule in rules if not is_written_by_user(rule) for read in self._reads(rule)}
        return GuardedRules(
            # The name keeps the two programs apart in the disk cache. `whole` would keep the user's class alive.
            evolve(program, name=f"{program.name} (ahead)", collections=collections, rules=tuple(rules), whole=None),
            tables=frozenset(names & self._tables),
            scratches=frozenset(names & self._carried),
            stored_tables=frozenset(name for name in _heads(rules) if program.by_name[name].durable),
            reads_clock=any(map(reads_tick, rules)),
            ticks_after_input=ticks,
            # An idle tick only continues a chain that was followed when it began, unless a server takes a request from its queue.
            ticks_after_idle=ticks if any(map(_is_servers, self._rules)) else 1,
            feeding_rules=tuple(rule for rule in self._rules if is_written_by_user(rule) and rule.head in read_by_us),
        )

    def _guards(self, runnable: Sequence[Rule]) -> list[Rule]:
        """Return the rules that handle a user's rows, and can meet other rows in the next tick than in this one."""
        immediate = [*filter(_is_immediate, runnable)]
        from_user = self._downstream(
            _heads(filter(self._brings_users_rows, self._rules)) | _heads(filter(is_written_by_user, immediate)), immediate
        )
        pending = _heads(filter(_is_pending, self._program.rules))
        changing = self._downstream(pending | _heads(filter(self._notices_missing_input, immediate)), immediate)
        return [
            rule
            for rule in runnable
            if is_written_by_user(rule) or self._reads_any(rule, from_user)
            if self._reads_any(rule, changing) or self._notices_missing_input(rule) or rule.head in changing
        ]

    def _brings_users_rows(self, rule: Rule) -> bool:
        """Return whether a rule of the user leaves rows for the next tick."""
        return is_written_by_user(rule) and (_is_pending(rule) or rule.head in self._tables)

    def _with_sources(self, guards: Sequence[Rule], candidates: Sequence[Rule]) -> tuple[list[Rule], set[str]]:
        """Return the guards and all candidates that they depend on, in the order of the program, with the names of their collections."""
        chosen: set[int] = set()
        names: set[str] = set()
        added = guards
        while added:
            chosen.update(map(id, added))
            names |= _heads(added) | {read.collection for rule in added for read in self._reads(rule)}
            names |= {name for rule in added for name in _read_by_requirement(rule)}
            added = [rule for rule in candidates if rule.head in names and rule.operator != "<~" and id(rule) not in chosen]
        return [rule for rule in self._rules if id(rule) in chosen], names

    def _changed_unseen(self) -> set[str]:
        """Return the collections that can get pending changes without a further request, from rules that do not run ahead."""
        after_loopbacks = [rule for rule in self._active if self._reads_any(rule, self._from_loopbacks)]
        return _heads(filter(_is_pending, [*after_loopbacks, *filter(_is_servers, self._foreseen)]))

    def _can_fire(self, rule: Rule, nonempty: Set[str]) -> bool:
        return self._required_names[id(rule)] <= nonempty

    def _is_foreseen(self, rule: Rule, with_certain_rows: Set[str]) -> bool:
        """Return whether a rule can derive rows from certain rows, and no uncertain row can take these away."""
        uncertain_reads = [read for read in self._reads(rule) if read.collection in self._uncertain]
        is_safe = all(read.monotone and read.collection in with_certain_rows for read in uncertain_reads)
        return is_safe and self._can_fire(rule, with_certain_rows) and not self._is_servers_choice(rule)

    def _is_servers_choice(self, rule: Rule) -> bool:
        """Return whether a server decides with this rule what it does in one tick, such as which log entry it applies."""
        return _is_servers(rule) and (reads_tick(rule) or self._notices_missing_input(rule))

    def _notices_missing_input(self, rule: Rule) -> bool:
        return any(not read.monotone and read.collection in self._from_input for read in self._reads(rule))

    def _downstream(self, names: Set[str], rules: Sequence[Rule]) -> set[str]:
        """Return these names, and those of all collections that the rules derive from them."""
        return _closure(names, rules, self._reads_any)

    def _reads_any(self, rule: Rule, names: Set[str]) -> bool:
        return not self._read_names[id(rule)].isdisjoint(names)

    def _reads(self, rule: Rule) -> list[Reference]:
        return self._references[id(rule)]


def _closure(start: Set[str], rules: Sequence[Rule], passes: Callable[[Rule, Set[str]], bool]) -> set[str]:
    """Return the least set that has the names in `start`, and the head of each rule that passes the test with this set."""
    names = set(start)
    size = -1
    while len(names) > size:
        size = len(names)
        for rule in rules:
            if rule.head not in names and passes(rule, names):
                names.add(rule.head)
    return names


def _read_by_requirement(rule: Rule) -> set[str]:
    """Return the collections that decide whether a rule may lack a row in a tick."""
    if rule.requirement is None:
        return set()
    tests = tuple(test for requirement in rule.requirement.in_force() for test in (*requirement.tests, *requirement.waived_if))
    return {read.collection for read in references(evolve(rule, query=Select(tests, ())), {})}


def _heads(rules: Iterable[Rule]) -> set[str]:
    return {rule.head for rule in rules if rule.head}


def _is_immediate(rule: Rule) -> bool:
    return rule.operator in ("<=", "=") and bool(rule.head)


def _is_pending(rule: Rule) -> bool:
    return rule.operator in ("<+", "<-", "<+-")


def _is_servers(rule: Rule) -> bool:
    return is_servers_file(rule.span.file)

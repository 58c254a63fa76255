"""Lists the ways to partition a program, turns one of them into a plan, and explains why there is none."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from itertools import combinations, islice

from attrs import frozen

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import NotPartitionable
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.partitioning.copied_collections import copied_collections, entrances_of, is_filled_by_node
from bloompy.language.analysis.partitioning.key_search import KeySearch
from bloompy.language.analysis.partitioning.plan import OwnerGuard, PartitionPlan, key_text
from bloompy.language.analysis.partitioning.refusals import check_shared_state, contradiction, keyless_collections, reader_of_step
from bloompy.language.analysis.partitioning.solver import Domains, by_collection, independent_parts, solutions, solve
from bloompy.language.analysis.rule_authors import is_input_guard
from bloompy.language.ir.migration_rules import is_once
from bloompy.language.ir.nodes import Const, Program
from bloompy.values.partition_hash import PartitionKey

MAX_CHOICES = 12
"""We list at most this many choices for one part of a program."""

_MAX_SOLUTIONS = 8 * MAX_CHOICES
"""We look at no more solutions for one part. Most of them usually differ from a choice only in taking an item of its key."""

_MAX_SETTINGS = 4
"""`partition_choices` tries at most this many collections for `everywhere=`, alone and in pairs."""

_KEY_TEXT = re.compile(r"(?P<collection>[\w.]+)\.(?P<column>\w+)(?P<path>(?:\[\d+\])*)")


@frozen
class PartitionChoices:
    """The ways to partition a program.

    Attributes:
        parts: for each part of the program that shares no partitioned collection with the others, its choices.
            A choice is a tuple of the keys that `by=` must name, such as ("request.resource",).
        everywhere: the collections that `everywhere=` must name.
        refusal: why the program cannot be partitioned, or None. `parts` is then empty.
    """

    parts: tuple[tuple[tuple[str, ...], ...], ...] = ()
    everywhere: tuple[str, ...] = ()
    refusal: NotPartitionable | None = None


@frozen
class _Part:
    """The choices for a part of a program that shares no partitioned collection with the others.

    Attributes:
        choices: the key of each collection of the part, for each choice.
        is_complete: whether the part has no further choices.
    """

    choices: Sequence[Domains]
    is_complete: bool


def partition_choices(program: Program) -> PartitionChoices:
    """Return the ways to partition a program. If there are none, try again with a copy of its settings at each partition."""
    search = KeySearch(program)
    try:
        return PartitionChoices(_listed_choices(search))
    except NotPartitionable as refusal:
        return _choices_with_settings(search) or PartitionChoices(refusal=refusal)


def _choices_with_settings(refused: KeySearch) -> PartitionChoices | None:
    """Return the choices with the first `everywhere=` that helps a refused program, or None."""
    program = refused.program
    keyless = keyless_collections(refused)
    settings = [] if reader_of_step(refused) else _settings(program)[:_MAX_SETTINGS]
    for names in (*combinations(settings, 1), *combinations(settings, 2)):
        # Both tests only save time. A search is slow for a large program, and so is the explanation of a refusal.
        if copied_collections(program, frozenset(names), frozenset()).issuperset(keyless):
            search = KeySearch(program, frozenset(names))
            if solve(search.domains, search.constraints) is not None:
                with suppress(NotPartitionable):
                    return PartitionChoices(_listed_choices(search), names)
    return None


def partition_plan(program: Program, by: Sequence[str] = (), everywhere: Sequence[str] = ()) -> PartitionPlan:
    """Return the plan in which the collections have the keys `by`.

    Args:
        program: the program.
        by: keys such as "request.resource". They must leave exactly one choice.
        everywhere: inputs or tables into which the caller inserts the same rows at every partition.

    Raises:
        NotPartitionable: no choice is left, several are left, or an argument does not fit the program.
    """
    given = _given_keys(program, by)
    broadcast = frozenset(_checked_broadcast(program, name) for name in everywhere)
    search = KeySearch(program, broadcast, frozenset(given))
    if lost := sorted(broadcast - search.everywhere):
        reason = "by= names it too" if lost[0] in given else "a rule changes it from partitioned rows or from self.rand"
        message = f"{lost[0]} cannot be at every partition, because {reason}"
        raise NotPartitionable(message, program.by_name[lost[0]].span, hint="take it out of everywhere=")
    domains = search.domains | {name: [_checked_key(search, name, key)] for name, key in given.items()}
    try:
        parts = _choices(search, domains)
    except NotPartitionable as refusal:
        raise _with_alternatives(refusal, program) from None
    for part in parts:
        if len(part.choices) > 1:
            listed = " or ".join(_argument_text("by", dict.fromkeys((*by, *keys))) for keys in _distinguishing_keys(search, part))
            raise NotPartitionable(f"{program.name} can be partitioned in several ways", hint=f"choose one: {listed}")
        domains |= part.choices[0]
    return _plan(search, domains, broadcast)


def _argument_text(name: str, texts: Collection[str]) -> str:
    """Return a keyword argument with one text or several, as source text."""
    listed = ", ".join(f'"{text}"' for text in texts)
    return f"{name}={listed}" if len(texts) == 1 else f"{name}=[{listed}]"


def choices_text(choices: PartitionChoices) -> list[str]:
    """Return the arguments that `partitioned` accepts: a line of alternatives for each independent part, and one for `everywhere=`."""
    lines = [" or ".join(_argument_text("by", keys) for keys in part) for part in choices.parts]
    return [*lines, _argument_text("everywhere", choices.everywhere)] if choices.everywhere else lines


# --- choices ----------------------------------------------------------------------------------------------------


def _choices(search: KeySearch, domains: Domains) -> list[_Part]:
    """Return the choices for each independent part of the program. Raise NotPartitionable if a part has none."""
    check_shared_state(search)
    parts = []
    for constraints in independent_parts(search.constraints, domains):
        names = by_collection(constraints)
        entrances = [name for name in search.entrances if name in names]
        solved = list(islice(solutions(domains, constraints, entrances), _MAX_SOLUTIONS))
        if not solved:
            raise contradiction(search.program, domains, constraints)
        solved.sort(key=lambda solution: [domains[name].index(solution[name][0]) for name in entrances])
        # If whole values work, then so does each of their items. That would only make the partitions less even.
        finest = [solution for solution in solved if not any(_is_item_of(solution, other, entrances) for other in solved)]
        choices = [{name: solution[name] for name in domains if name in names} for solution in finest[:MAX_CHOICES]]
        parts.append(_Part(choices, len(solved) < _MAX_SOLUTIONS and len(finest) <= MAX_CHOICES))
    if not parts:
        message = f"no rule of {search.program.name} reads rows from outside, so there is nothing to partition"
        raise NotPartitionable(message, hint="run it on one node")
    return parts


def _is_item_of(solution: Domains, other: Domains, entrances: Sequence[str]) -> bool:
    """Return whether each key of a solution is the other solution's key, or an item of it."""
    pairs = ((solution[name][0], other[name][0]) for name in entrances)
    return solution is not other and all(key.column == whole.column and key.path[: len(whole.path)] == whole.path for key, whole in pairs)


def _listed_choices(search: KeySearch) -> tuple[tuple[tuple[str, ...], ...], ...]:
    return tuple(tuple(_distinguishing_keys(search, part)) for part in _choices(search, search.domains))


def _distinguishing_keys(search: KeySearch, part: _Part) -> list[tuple[str, ...]]:
    """Return, for each choice, a few keys that no other choice has all of."""
    program = search.program
    choices = part.choices
    names = [name for name in search.entrances if name in choices[0]]
    names = names or [name for name in choices[0] if program.by_name[name].kind != "temporary"]
    # Users know the collections of their own class best, so these come before those of inner modules.
    names.sort(key=lambda name: "." in name)
    if not part.is_complete:
        # We have not seen all rivals. Only all keys together certainly tell a choice from these.
        return [tuple(key_text(program, name, choice[name][0]) for name in names) for choice in choices]
    results = []
    for choice in choices:
        rivals = [other for other in choices if other is not choice]
        chosen: list[str] = []
        while rivals or not chosen:
            name = min(names, key=lambda name: sum(other[name] == choice[name] for other in rivals))
            rivals = [other for other in rivals if other[name] == choice[name]]
            chosen.append(key_text(program, name, choice[name][0]))
        results.append(tuple(chosen))
    return results


def _settings(program: Program) -> list[str]:
    """Return the inputs and tables that the caller might fill with settings, such as a list of peers: they only change tables."""
    names = [name for name in entrances_of(program) if program.by_name[name].kind in ("input", "table")]
    filled_kinds: dict[str, set[str]] = {name: set() for name in names}  # the kinds of the collections that its readers fill
    for rule in program.rules:
        for reference in references(rule, {}):
            if rule.head and reference.collection in filled_kinds:
                filled_kinds[reference.collection].add(program.by_name[rule.head].kind)
    names = [name for name, kinds in filled_kinds.items() if kinds and (program.by_name[name].kind == "table" or kinds == {"table"})]
    # A copy of the program's main input would also work, but would leave little to partition. So those that copy least come first.
    return sorted(names, key=lambda name: len(copied_collections(program, frozenset([name]), frozenset())))


# --- the plan ---------------------------------------------------------------------------------------------------


def _plan(search: KeySearch, domains: Domains, broadcast: frozenset[str]) -> PartitionPlan:
    """Build the plan for a solution. An invariant stays at the partitions if it is local, too."""
    program = search.program
    domains = domains | search.watched
    constraints = {constraint.position: constraint for constraint in search.constraints}
    spanning: set[int] = set()
    for invariant in search.invariants:
        if is_input_guard(invariant[0].reading.rule):  # It is about the ticks of one node, so each partition checks its own.
            continue
        needed = [*search.feeders_of(invariant), *invariant]
        if (solution := solve(domains, needed)) is None:
            spanning |= {constraint.position for constraint in invariant}
        else:
            domains = solution
            constraints |= {constraint.position: constraint for constraint in needed}
    guards = {}
    for constraint in constraints.values():
        rule = constraint.reading.rule
        if constraint.accesses and constraint.needs_guard:
            source = constraint.reading.source_of(min(constraint.homes(domains)))
            assert source is not None
            # The guard comes before the first read of partitioned rows. At other partitions, that read would find the wrong rows.
            first_read = min(access.position for access in constraint.accesses)
            guards[constraint.position] = OwnerGuard(source.expression, source.path, max(first_read, source.bound_after, is_once(rule)))
        elif not constraint.accesses and rule.head and (rule.head not in search.everywhere):
            # The rule reads only copies, and sends its rows or shows them to the caller. One partition does that for all.
            guards[constraint.position] = OwnerGuard(Const(None), (), is_once(rule))
    keyed = search.domains.keys() | by_collection(list(constraints.values())).keys()
    keys = {name: candidates[0] for name, candidates in domains.items() if candidates and name in keyed}
    expired = [collection for collection in program.collections if collection.kind == "expired" and collection.of in keys]
    keys |= {collection.name: keys[collection.of] for collection in expired}
    return PartitionPlan(keys, search.everywhere, broadcast, guards, frozenset(spanning))


# --- arguments --------------------------------------------------------------------------------------------------


def _given_keys(program: Program, by: Sequence[str]) -> dict[str, PartitionKey]:
    """Return the keys that `by=` names, by collection. Raise NotPartitionable if it names two for one collection."""
    given: dict[str, PartitionKey] = {}
    for text in by:
        name, key = _parsed_key(program, text)
        if given.setdefault(name, key) != key:
            message = f"by= names both {key_text(program, name, given[name])} and {text}, but only one value of a row can decide"
            raise NotPartitionable(message, hint="keep one of them; to partition by both, put them into one column, as a tuple")
    return given


def _parsed_key(program: Program, text: str) -> tuple[str, PartitionKey]:
    """Parse "collection.column" or "collection.column[0]". Raise NotPartitionable if the program has no such column."""
    match = _KEY_TEXT.fullmatch(text) if isinstance(text, str) else None
    if match is None:
        raise _with_alternatives(NotPartitionable(f'by={text!r:.80} is not of the form "collection.column"'), program)
    name = match["collection"]
    if name not in program.by_name:
        hint = did_you_mean(name, program.suggestible_names, "`bloompy check` lists the choices")
        raise NotPartitionable(f"by={text!r}: {program.name} has no collection {name!r}", hint=hint)
    schema = program.schemas[name]
    if match["column"] not in schema.index:
        raise NotPartitionable(f"by={text!r}: {name} has no column {match['column']!r}", hint=f"its columns are {', '.join(schema.names)}")
    collection = program.by_name[name]
    if collection.kind in ("periodic", "stdio") or is_filled_by_node(collection):
        raise _with_alternatives(NotPartitionable(f"by={text!r}: each partition has its own {name}", collection.span), program)
    key = PartitionKey(schema.index[match["column"]], tuple(map(int, re.findall(r"\d+", match["path"]))))
    return collection.of if collection.kind == "expired" else name, key


def _checked_key(search: KeySearch, name: str, key: PartitionKey) -> PartitionKey:
    """Return a key that the user has named. Raise NotPartitionable if it is not a candidate."""
    if key in search.domains[name]:
        return key
    program = search.program
    column = program.schemas[name].columns[key.column]
    if column.address:
        reason = "it has the group's address in every row"
    elif PartitionKey(key.column) in search.domains[name]:
        reason = "no rule takes this item out of the column"
    else:
        reason = f"it is not part of the key of {name}, so two rows with the same key could end up in different partitions"
    refusal = NotPartitionable(
        f"{program.name} cannot be partitioned by {key_text(program, name, key)}: {reason}", program.by_name[name].span
    )
    raise _with_alternatives(refusal, program)


def _checked_broadcast(program: Program, name: str) -> str:
    """Return a name from `everywhere=`. Raise NotPartitionable unless the caller can fill this collection."""
    if not isinstance(name, str) or name not in program.by_name:
        hint = did_you_mean(str(name), program.suggestible_names, "name an input or a table")
        raise NotPartitionable(f"everywhere={name!r:.80}: {program.name} has no such collection", hint=hint)
    collection = program.by_name[name]
    if collection.kind not in ("input", "table", "scratch") or is_filled_by_node(collection):
        message = f"the {collection.kind} {name} cannot be at every partition: only rows that your own code inserts can"
        raise NotPartitionable(message, collection.span, hint="take it out of everywhere=")
    return name


def _with_alternatives(refusal: NotPartitionable, program: Program) -> NotPartitionable:
    """Return the refusal. If other arguments would work, list them in its hint."""
    choices = partition_choices(program)
    if choices.refusal is not None:
        return refusal if refusal.hint else choices.refusal
    hint = f"this works: {'; together with '.join(choices_text(choices))}"
    if choices.everywhere:
        hint += f". You must then insert the rows of {' and '.join(choices.everywhere)} at each partition"
    return NotPartitionable(refusal.message, refusal.span, hint=hint)

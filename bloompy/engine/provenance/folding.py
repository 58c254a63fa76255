"""Shortens the answers of `why` and `why_not` to the steps that their reader knows. Text, HTML and pictures all show this form.

The steps of the user's classes stay, and so do those of the class that derived the row. A chain through bloompy's other classes becomes
one line. So does the history of a table's earlier value. The answer itself keeps every derivation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any, TypeAlias

from attrs import evolve, field, frozen

from bloompy.engine.provenance.answers import Attempt, Derivation, Fact, RuleText, Why, WhyNot

_NAMED_CLASSES = 3
"""A folded line names at most this many classes."""

_SMALL_NUMBER = 1_000
"""Unrelated rows often share a number below this one."""

_ID_LENGTH = 8
"""A text of this length is not found by chance inside an encoded log entry."""

_Place: TypeAlias = tuple[str, RuleText] | tuple[str, str, tuple[Any, ...] | None]
"""Something that a history can pass again and again: (node, rule), or (node, table, key)."""


@frozen
class FoldedDerivation(Derivation):
    """One line in place of a chain of derivations. Its premises are the rows that the user's rules gave to the chain."""

    line: str = field(kw_only=True)

    @property
    def summary(self) -> str:
        """The classes of the chain, and the request or event that began it."""
        return self.line


@frozen
class FoldedAttempt(Attempt):
    """One line in place of the attempts of bloompy's own rules. `below` is the missing row at which they stopped."""

    line: str = field(kw_only=True)

    @property
    def title(self) -> str:
        """The classes whose rules were tried."""
        return self.line


def _class_of(rule: RuleText) -> str:
    return rule.label.rpartition(".")[0] or rule.label


def _through(rules: Iterable[RuleText]) -> str:
    """Return the start of a folded line, such as "through Sessions, Turns"."""
    names = list(dict.fromkeys(map(_class_of, rules)))
    rest = f" and {len(names) - _NAMED_CLASSES} more" if len(names) > _NAMED_CLASSES else ""
    return f"through {', '.join(names[:_NAMED_CLASSES])}{rest}"


# --- why --------------------------------------------------------------------------------------------------------


def folded_why(why: Why) -> Why:
    """Return the form of an answer that people see. If nothing folds, this is the answer itself."""
    if why.unfold:
        return why
    derivations = _WhyFolder(why).derivations()
    if not any(isinstance(derivation, FoldedDerivation) for alternatives in derivations.values() for derivation in alternatives):
        return why
    # The legend relies on the order of the search, which has the nearest rows first.
    return evolve(why, derivations={fact: derivations[fact] for fact in why.derivations if fact in derivations}, unfold=True)


class _WhyFolder:
    """Folds one answer of `why`."""

    def __init__(self, why: Why) -> None:
        self._why = why
        self._root_classes = {_class_of(rule) for rule in self._rules_of(why.root) if rule.is_ours}
        self._addresses = {fact.node for fact in why.derivations}
        self._quoted: set[Fact] = set()  # the inputs whose values a line has shown already

    def derivations(self) -> dict[Fact, tuple[Derivation, ...]]:
        """Return the derivations to show. The search is depth first, like the text, and remembers the places above each fact."""
        shown: dict[Fact, tuple[Derivation, ...]] = {}
        stack: list[tuple[Fact, frozenset[_Place]]] = [(self._why.root, frozenset())]
        while stack:
            fact, above = stack.pop()
            if fact in shown or fact not in self._why.derivations:
                continue
            fold = self._earlier_value(fact, above) or self._chain(fact, above)
            shown[fact] = (fold,) if fold else self._why.derivations[fact]
            for derivation in reversed(shown[fact]):
                places = above
                if derivation.rule is not None:
                    places |= {(fact.node, derivation.rule)}
                if derivation.how in ("rule", "next") and fact.key is not None:
                    places |= {_slot(fact)}
                stack += [(premise, places) for premise in reversed(derivation.premises)]
        return shown

    def _earlier_value(self, fact: Fact, above: frozenset[_Place]) -> Derivation | None:
        """Fold the history of a value that a row above has replaced. A first value has no history, so it stays."""
        if _slot(fact) not in above or fact.partial:
            return None
        copies = self._copies(fact)
        inside, older = self._walk(fact, lambda other: _slot(other) == _slot(fact) and other not in copies)
        if not older:
            return None
        line = f"an earlier value, {self._classes_text(inside)}{self._origin_text(self._origin(fact, inside, []))}"
        return FoldedDerivation(fact, "rule", line=line)

    def _chain(self, fact: Fact, above: frozenset[_Place]) -> Derivation | None:
        """Fold the steps of bloompy's classes below a fact, down to the inputs and to the steps of the user's classes."""
        rules = self._rules_of(fact)
        if not rules or any(not rule.is_ours or _class_of(rule) in self._root_classes for rule in rules):
            return None
        # A rule that is shown above appears here only for its earlier work, which belongs to the history.
        inside, steps = self._walk(fact, lambda other: not self._users_places(other) <= above)
        origin = self._origin(fact, inside, steps)
        latest = {self._users_places(step): step.time for step in sorted(steps, key=lambda step: (step == origin, step.time))}
        premises = tuple(step for step in steps if step.time == latest[self._users_places(step)])
        line = self._classes_text(inside) + ("" if origin in premises else self._origin_text(origin))
        return FoldedDerivation(fact, "rule", premises=premises, line=line)

    def _walk(self, start: Fact, is_end: Callable[[Fact], bool]) -> tuple[list[Fact], list[Fact]]:
        """Follow premises, breadth first. Return the facts that the walk has passed, and those at which `is_end` has stopped it."""
        inside = [start]
        ends: list[Fact] = []
        seen = {start}
        for fact in inside:
            for derivation in self._why.derivations.get(fact, ()):
                for premise in derivation.premises[: derivation.decisive or None]:
                    if premise not in seen:
                        seen.add(premise)
                        (ends if is_end(premise) else inside).append(premise)
        return inside, ends

    def _own_rules(self, fact: Fact) -> list[RuleText]:
        return [derivation.rule for derivation in self._why.derivations.get(fact, ()) if derivation.rule is not None]

    def _users_places(self, fact: Fact) -> frozenset[_Place]:
        return frozenset((fact.node, rule) for rule in self._own_rules(fact) if not rule.is_ours)

    def _copies(self, fact: Fact) -> list[Fact]:
        """Return a fact, and those from which it came without a rule: by staying in its table, from the disk, or by a merge."""
        if self._own_rules(fact):
            return [fact]
        inside, ends = self._walk(fact, lambda other: bool(self._own_rules(other)))
        return inside + ends

    def _rules_of(self, fact: Fact) -> list[RuleText]:
        """Return the rules that derived a row, in whichever tick."""
        return [rule for copy in self._copies(fact) for rule in self._own_rules(copy)]

    def _input(self, fact: Fact) -> Derivation | None:
        """Return how a fact came from outside the rules, or None if it did not."""
        return next((way for way in self._why.derivations.get(fact, ()) if way.rule is None and not way.premises), None)

    def _origin(self, fact: Fact, inside: list[Fact], steps: list[Fact]) -> Fact | None:
        """Choose the input or the user's step that began a chain. If the search has reached none, choose a fact at which it stopped.

        A row of a server depends on most earlier requests, and on the timers that resent them. So the values that an input shares with
        the row count first, and only then how recent it is.
        """
        values = set(_plain_values(fact.row)) - self._addresses
        encoded = b"".join(value for value in _plain_values(fact.row) if isinstance(value, bytes))

        def is_in_row(value: str | bytes | int) -> bool:
            is_id = isinstance(value, str) and len(value) >= _ID_LENGTH and value not in self._addresses
            return value in values or (is_id and str(value).encode(errors="replace") in encoded)

        def shared(other: Fact) -> set[str | bytes | int]:
            way = self._input(other)
            return set() if way and way.how == "timer" else set(filter(is_in_row, _plain_values(other.row)))

        def rare_count(other: Fact) -> int:
            return sum(map(_is_rare, shared(other)))

        def rank(other: Fact) -> tuple[int, bool, bool, float, int]:
            way = self._input(other)
            is_from_user = way is None or way.how == "inserted"
            # A follower may learn of a decision with the next request. So a request that another line has named beats a later one.
            is_named = other in self._quoted and rare_count(other) > 0
            return rare_count(other), is_named, is_from_user and bool(shared(other)), other.time, len(shared(other))

        untraced = max((other for other in inside if other not in self._why.derivations), key=rank, default=None)
        origin = max([*steps, *filter(self._input, inside)], key=rank, default=untraced)
        # If the row's values lead beyond the limit of the search, an input without any of them is not where they came from.
        return untraced if origin and untraced and rare_count(untraced) and not rare_count(origin) else origin

    def _classes_text(self, inside: list[Fact]) -> str:
        return _through(rule for fact in inside for rule in self._own_rules(fact))

    def _origin_text(self, origin: Fact | None) -> str:
        """Return the end of a folded line. Only the first line that names an input shows its values."""
        if origin is None:
            return ""
        way = self._input(origin)
        if way is None:
            return " (not traced further)"
        label = f"{origin.collection}(…)" if origin in self._quoted else origin.label
        self._quoted.add(origin)
        return f", from {label}, {origin.where}: {way.summary}"


def carrying_values_of(root: Fact, facts: Iterable[Fact]) -> Iterator[Fact]:
    """Yield the facts that have a rare value of `root`. A text also counts inside bytes, because a log entry is encoded."""
    values = set(filter(_is_rare, _plain_values(root.row))) - {root.node}
    encoded = [value.encode(errors="replace") for value in values if isinstance(value, str)]
    for fact in facts:
        own_values = list(_plain_values(fact.row))
        if values.intersection(own_values) or any(text in value for value in own_values if isinstance(value, bytes) for text in encoded):
            yield fact


def _is_rare(value: str | bytes | int) -> bool:
    return not isinstance(value, int) or value >= _SMALL_NUMBER


def _slot(fact: Fact) -> _Place:
    return fact.node, fact.collection, fact.key


def _plain_values(values: Iterable[Any]) -> Iterator[str | bytes | int]:
    """Yield the strings, bytes and integers of a row, also from nested tuples. Empty values and flags identify nothing."""
    for value in values:
        if isinstance(value, tuple | frozenset):
            yield from _plain_values(value)
        elif type(value) in (str, bytes, int) and value:
            yield value


# --- why not ----------------------------------------------------------------------------------------------------


def folded_why_not(answer: WhyNot) -> WhyNot:
    """Return the form of an answer that people see. If nothing folds, this is the answer itself."""
    if answer.unfold or answer.nearest is None:
        return answer
    folded = _fold_attempts(answer, "" if _has_users_rule(answer) else _class_of(answer.nearest.rule))
    return answer if folded == answer else evolve(folded, unfold=True)


def _has_users_rule(answer: WhyNot) -> bool:
    return any(not attempt.rule.is_ours and attempt.is_possible for attempt in answer.attempts)


def _fold_attempts(answer: WhyNot, root_class: str) -> WhyNot:
    """Replace the attempts of bloompy's other classes by one. An attempt without a nested answer is no chain, so it stays."""
    attempts: list[Attempt] = []
    chains: list[Attempt] = []
    for attempt in answer.attempts:
        if attempt.below is None:
            attempts.append(attempt)
        elif not attempt.rule.is_ours or _class_of(attempt.rule) == root_class:
            attempts.append(evolve(attempt, below=_fold_attempts(attempt.below, root_class)))
        else:
            chains.append(attempt)
    if chains:
        position = answer.attempts.index(chains[0])
        attempts.insert(position, _folded_attempt(chains, is_closest=position == 0))
    return evolve(answer, attempts=tuple(attempts))


def _folded_attempt(chains: list[Attempt], *, is_closest: bool) -> Attempt:
    """Fold attempts down to the missing row that says most.

    That is a row with a history, such as a lost message, or one that a user's rule could derive. Otherwise the closest chain shows its end.
    """
    paths = list(_paths(chains, ()))
    telling = [(rules, row) for rules, row in paths if _has_users_rule(row) or (is_closest and _has_lost_message(row))]
    ends = [(rules, row) for rules, row in paths if row.reasons or row.nearest is None or row.nearest.below is None]
    rules, end = (telling or ends)[0]
    first = chains[0]
    below = _fold_attempts(end, "") if telling or is_closest else None
    line = _through(rules) if below else f"{_through(rules)}: there is no {end.label}"
    return FoldedAttempt(evolve(first.rule, text=""), first.how, "", (), first.reached, below=below, line=line)


def _has_lost_message(answer: WhyNot) -> bool:
    """Return whether some node sent the missing row."""
    return any(f" sent {answer.collection}(" in reason for reason in answer.reasons)


def _paths(attempts: Iterable[Attempt], rules: tuple[RuleText, ...]) -> Iterator[tuple[tuple[RuleText, ...], WhyNot]]:
    """Yield each nested answer with the rules that lead to it, depth first. So the closest chain comes first."""
    for attempt in attempts:
        if attempt.below is not None:
            path = (*rules, attempt.rule)
            yield path, attempt.below
            yield from _paths(attempt.below.attempts, path)

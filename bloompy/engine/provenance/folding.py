"""Shortens the answers of `why` and `why_not` to the steps that their reader knows. Text, HTML and pictures all show this form.

The steps of the user's classes stay, and so do those of the class that derived the row. A chain through bloompy's other classes becomes
one line. So does the history of a table's earlier value. The answer itself keeps every derivation.

A row of a server depends on most earlier requests, and the derivation does not say which of them the row is "about". So a folded chain
never singles out one of its inputs: it either lists all of them or counts them. Only the firings of timers may be counted while the
other inputs are listed, because a server depends on many of them whatever it is asked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.engine.provenance.answers import Attempt, Derivation, Fact, RuleText, Why, WhyNot

_MAX_PARTS = 8
"""A folded line names at most this many parts. A class that no `__parts__` lists is a part of its own."""

_MAX_COLLECTIONS = 3
"""A folded line names at most this many collections."""

_MAX_LISTED_INPUTS = 3
"""If a chain depends on more inputs than this, its line counts them instead of listing them."""

type _Place = tuple[str, RuleText] | tuple[str, str, tuple[Any, ...] | None]
"""Something that a history can pass again and again: (node, rule), or (node, table, key)."""


@frozen
class FoldedDerivation(Derivation):
    """One line in place of a chain of derivations.

    Its premises are the rows that the user's rules passed to the chain, and all inputs of the chain unless the line counts them.
    """

    line: str = field(kw_only=True)

    @property
    def summary(self) -> str:
        """The parts of the chain, and a count of the inputs that are not listed as premises."""
        return self.line


@frozen
class FoldedAttempt(Attempt):
    """One line in place of the attempts of bloompy's own rules. `below` is the missing row at which they stopped."""

    line: str = field(kw_only=True)

    @property
    def title(self) -> str:
        """The parts whose rules were tried."""
        return self.line


def _class_of(rule: RuleText) -> str:
    return rule.label.rpartition(".")[0] or rule.label


def _through(rules: Iterable[RuleText]) -> str:
    """Return the start of a folded line, such as "through Requests, Files"."""
    return f"through {_first_names((rule.part or _class_of(rule) for rule in rules), _MAX_PARTS)}"


def _first_names(names: Iterable[str], limit: int) -> str:
    distinct = list(dict.fromkeys(names))
    rest = f" and {len(distinct) - limit} more" if len(distinct) > limit else ""
    return ", ".join(distinct[:limit]) + rest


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
        inputs, remark = self._inputs(inside)
        line = f"an earlier value, {self._classes_text(inside)}{remark}; older values are not shown"
        return FoldedDerivation(fact, "rule", premises=inputs, line=line)

    def _chain(self, fact: Fact, above: frozenset[_Place]) -> Derivation | None:
        """Fold the steps of bloompy's classes below a fact, down to the inputs and to the steps of the user's classes."""
        rules = self._rules_of(fact)
        if not rules or any(not rule.is_ours or _class_of(rule) in self._root_classes for rule in rules):
            return None
        # A rule that is shown above appears here only for its earlier work, which belongs to the history.
        inside, steps = self._walk(fact, lambda other: not self._users_places(other) <= above)
        inputs, remark = self._inputs(inside)
        return FoldedDerivation(fact, "rule", premises=(*steps, *inputs), line=self._classes_text(inside) + remark)

    def _walk(self, start: Fact, is_end: Callable[[Fact], bool]) -> tuple[list[Fact], list[Fact]]:
        """Follow premises, breadth first. Return the facts that the walk has passed, and those at which `is_end` has stopped it."""
        inside = [start]
        ends: list[Fact] = []
        seen = {start}
        for fact in inside:
            for derivation in self._why.derivations.get(fact, ()):
                for premise in derivation.premises:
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

    def _is_input(self, fact: Fact) -> bool:
        """Return whether a fact came from outside the rules."""
        return any(way.rule is None and not way.premises for way in self._why.derivations.get(fact, ()))

    def _inputs(self, chain: list[Fact]) -> tuple[tuple[Fact, ...], str]:
        """Return the inputs to list below the first fact of a chain, and the remark on its line that stands for those not listed."""
        inputs = tuple(filter(self._is_input, chain))
        # Beyond the limit of the search there may be further inputs, so listing the known ones would single them out.
        is_complete = all(fact in self._why.derivations for fact in chain)
        if is_complete and chain[0] not in inputs:
            if len(inputs) <= _MAX_LISTED_INPUTS:
                return inputs, ""
            others = tuple(fact for fact in inputs if self._why.derivations[fact][0].how != "timer")
            if 0 < len(others) <= _MAX_LISTED_INPUTS:
                return others, f", depending also on {counted(len(inputs) - len(others), 'timer event')}"
        if not inputs:
            return (), " (not traced further)"
        count = f"{'' if is_complete else 'at least '}{counted(len(inputs), 'input')}"
        return (), f", depending on {count} ({_first_names((fact.written_name or fact.collection for fact in inputs), _MAX_COLLECTIONS)})"

    def _classes_text(self, inside: list[Fact]) -> str:
        return _through(rule for fact in inside for rule in self._own_rules(fact))


def _slot(fact: Fact) -> _Place:
    return fact.node, fact.collection, fact.key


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
    That an event occurred in some earlier tick does not end a chain, because the same holds for each of its links.
    """
    paths = list(_paths(chains, ()))
    telling = [(rules, row) for rules, row in paths if _has_users_rule(row) or (is_closest and _has_lost_message(row))]
    ends = [(rules, row) for rules, row in paths if (row.reasons and not row.is_event) or row.nearest is None or row.nearest.below is None]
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

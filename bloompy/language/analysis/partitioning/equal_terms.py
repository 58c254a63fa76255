"""Works out which values of a rule are certainly equal, also inside tuples.

A *term* is a number that stands for one value in a binding of the rule: a column of a row, a constant, a tuple of terms, or an item of a
term. Equal tuples have equal items, and tuples of equal items are equal. This is congruence closure (Nelson and Oppen, "Fast Decision
Procedures Based on Congruence Closure", 1980).

Other functions get no such treatment. In Python 1 == 1.0, but str(1) != str(1.0).
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence

from attrs import frozen

from bloompy.language.ir.nodes import Expression

type Term = int


@frozen
class TermSource:
    """Says how a rule can compute a term outside all its subqueries.

    Attributes:
        expression: computes the term, or the tuple that contains it.
        bound_after: how many clauses of the rule's body must come first. They bind the expression's variables, or keep it from failing.
        path: the indexes that lead from the value of the expression to the term.
    """

    expression: Expression
    bound_after: int
    path: tuple[int, ...] = ()


class Terms:
    """The terms of one rule.

    Attributes:
        outer: the terms whose values do not depend on a variable of a subquery.
        sources: how to compute a term, for those terms that a guard may use.
        items: the term for each item that the rule, or the analysis, has taken from a term. The key is (term, index).
        tuples: the term for each tuple, by the terms of its items.
    """

    def __init__(self) -> None:
        self.count = 0
        self.outer: set[Term] = set()
        self.sources: dict[Term, TermSource] = {}
        self.items: dict[tuple[Term, int], Term] = {}
        self.tuples: dict[tuple[Term, ...], Term] = {}
        self._by_identity: dict[Hashable, Term] = {}

    def new(self, is_outer: bool, source: TermSource | None = None) -> Term:
        """Return a term that is not known to equal any other."""
        term = self.count
        self.count += 1
        if is_outer:
            self.outer.add(term)
            if source is not None:
                self.sources[term] = source
        return term

    def named(self, identity: Hashable, is_outer: bool, source: TermSource | None) -> Term:
        """Return the term with this identity, and create it on first use."""
        if identity not in self._by_identity:
            self._by_identity[identity] = self.new(is_outer)
        term = self._by_identity[identity]
        if source is not None and term in self.outer:
            self.sources.setdefault(term, source)
        return term

    def item(self, term: Term, *path: int) -> Term:
        """Return the term for `term[path[0]][path[1]]…`."""
        for index in path:
            if (term, index) not in self.items:
                whole = self.sources.get(term)
                source = whole and TermSource(whole.expression, whole.bound_after, (*whole.path, index))
                self.items[term, index] = self.new(term in self.outer, source)
            term = self.items[term, index]
        return term

    def tuple_of(self, parts: Sequence[Term], source: TermSource | None = None) -> Term:
        """Return the term for the tuple of these terms."""
        key = tuple(parts)
        if key not in self.tuples:
            self.tuples[key] = self.new(self.outer.issuperset(parts), source)
            for index in range(len(parts)):
                self.item(self.tuples[key], index)
        return self.tuples[key]


class EqualTerms:
    """Divides the terms that exist now into classes of equal ones.

    Args:
        terms: the terms of a rule.
        equations: pairs of terms that the rule's conditions make equal.
    """

    def __init__(self, terms: Terms, equations: Iterable[tuple[Term, Term]]) -> None:
        self._parents = list(range(terms.count))
        for left, right in equations:
            self._merge(left, right)
        for parts, whole in terms.tuples.items():
            for index, part in enumerate(parts):
                self._merge(terms.items[whole, index], part)
        while self._merge_congruent(terms):
            pass
        # For each class, the indexes at which the rule takes items from its terms, each with one term for that item.
        self._items: dict[Term, dict[int, Term]] = {}
        for (whole, index), item in terms.items.items():
            self._items.setdefault(self.class_of(whole), {})[index] = item

    def class_of(self, term: Term) -> Term:
        """Return the term that represents the class of this term."""
        while self._parents[term] != term:
            term = self._parents[term]
        return term

    def items_of(self, term: Term) -> dict[int, Term]:
        """Return the known items of a term, by index. They include the items of all equal terms."""
        return self._items.get(self.class_of(term), {})

    def _merge(self, left: Term, right: Term) -> bool:
        """Merge two classes. Return whether they were different."""
        first, second = sorted((self.class_of(left), self.class_of(right)))
        self._parents[second] = first
        return first != second

    def _merge_congruent(self, terms: Terms) -> bool:
        """Merge the same items of equal terms, and the tuples of equal items. Return whether that changed anything."""
        changed = False
        items: dict[tuple[Term, int], Term] = {}
        for (whole, index), item in terms.items.items():
            changed |= self._merge(items.setdefault((self.class_of(whole), index), item), item)
        tuples: dict[tuple[Term, ...], Term] = {}
        for parts, whole in terms.tuples.items():
            changed |= self._merge(tuples.setdefault(tuple(map(self.class_of, parts)), whole), whole)
        return changed

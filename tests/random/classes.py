"""Random programs whose columns hold instances of the user's classes: as keys, values, join columns, group keys and defaults.

Such a column has the type "u". Each program takes one of the types in `user_classes.py` for it.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from attrs import evolve

from tests.random.programs import Writer, written
from tests.random.queries import Scope
from tests.random.source import Declared, Source
from tests.random.streams import DOMAIN
from tests.random.user_classes import VALUE_TYPES


def random_classes(random: Random) -> Source:
    """Return a program with rules of every kind, most of which read or derive the user's values."""
    value_type = random.choice(VALUE_TYPES)
    source = written(_ClassWriter(random), (1, 2, 2, 3), 0.5, (0, 1, 2, 3))
    return evolve(source, header=value_type.header, user_values=value_type.values)


class _ClassWriter(Writer):
    def tables(self) -> None:
        self._declare("e", "table", "ii")
        self._declare("links", "table", "uu")
        self._declare("t0", "table", *self.random.choice([("ui", 1), ("ui", 2), ("iu", 1), ("uiu", 2), ("u", 1), ("uf", 1)]))
        self.setting = self._declare("setting", "table", *self.random.choice([("iu", 1), ("uu", 1), ("u", 0)]))
        self.collections[-1] = evolve(self.setting, default=self._constant("u"))
        self._declare("c0", "channel", self.random.choice(["siu", "siuu"]))
        self._declare("l0", "loopback", "ui")

    def layer(self) -> None:
        if self._often(0.3):
            super().layer()
            return
        self.level += 1
        self.random.choice([self._view_of_values, self._view_of_values, self._groups_by_value, self._closure, self._sets_of_values])()

    def _view_of_values(self) -> None:
        head = self._view(self.random.choice(["u", "uu", "ui", "iu"]))
        for _ in range(self.random.choice([1, 1, 2])):
            self._rule(head, self._below())

    def _groups_by_value(self) -> None:
        scope, clauses = self._body(self._below())
        group = self._expression("u", scope, 1)
        value = self._expression("u", scope, 0)
        aggregates = [
            self._aggregate(scope),
            ("i", f"agg.count_distinct({value})"),
            ("u", f"agg.argmax({value}, number_of({value}))"),
            ("o", f"agg.collect_set({value})"),
        ]
        type_, aggregate = self.random.choice(aggregates)
        self._add(self._view("u" + type_, 1), self._brackets(self._row([group, aggregate]), clauses))

    def _closure(self) -> None:
        head = self._view("uu")
        self._add(head, "self.links")
        self._add(head, f"((x.a, y.b) for x in self.{head.name} for y in self.links if x.b == y.a)")

    def _sets_of_values(self) -> None:
        """Collect values in sets, and loop over these. The order of that loop must not depend on the hash seed."""
        sets = self._declare(f"v{len(self.collections)}", "scratch", "uo", 1)
        self._add(sets, "((x.a, agg.collect_set(x.b)) for x in self.links)")
        self.level += 1
        members = self.random.choice(["x.b", "frozenset(VALUES) - x.b"])
        self._add(self._view("uu"), f"((x.a, member) for x in self.{sets.name} for member in {members})")

    def _equality(self, scope: Scope) -> str | None:
        values = scope.values["u"]
        if len(values) > 1 and self._often(0.7):
            return f"{self.random.choice(values[:-1])} == {values[-1]}"
        return super()._equality(scope)

    def _condition(self, scope: Scope, readable: Sequence[Declared], depth: int) -> str:
        if not scope.values["u"] or self._often(0.6):
            return super()._condition(scope, readable, depth)
        value = self._expression("u", scope, 0)
        other = self._expression("u", scope, 1)
        tests = [f"{value} == {other}", f"{value} != {other}", f"{value} in VALUES[1:]", f"not isinstance({value}, (Get, ReadLock, Size))"]
        return self.random.choice(tests)

    def _expression(self, type_: str, scope: Scope, depth: int) -> str:
        if type_ == "i" and scope.values["u"] and self._often(0.1 if scope.values["i"] else 0.7):
            return f"(number_of({self._expression('u', scope, 0)}) % {DOMAIN})"
        if type_ != "u" or depth == 0 or self._often(0.6):
            return super()._expression(type_, scope, depth)
        setting = f"self.setting[{self._key(self.setting, scope)}].b" if self.setting.keys else "self.setting.a"
        return self.random.choice([setting, setting, f"value_of({self._expression('i', scope, 0)})", self._constant("u")])

    def _constant(self, type_: str) -> str:
        return f"VALUES[{self.random.randrange(5)}]" if type_ == "u" else super()._constant(type_)

    def _closed(self, type_: str, scope: Scope) -> str:
        return self._expression("u", scope, 1) if type_ == "u" else super()._closed(type_, scope)

"""Random programs: views over small tables, which a maintained view can get wrong, and rules for what comes, goes and is left for the next tick.

There are rows with several derivations, views over views, groups that empty, negation over recursion, rows that a deletion takes and
another path gives back, keys that change hands within a tick. Values come from domains of three to five, so that rows collide.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random

from tests.random.queries import KEY_TYPES, Scope
from tests.random.recursions import Recursions
from tests.random.source import Declared, Source, Statement
from tests.random.streams import DOMAIN

OUTSIDE = {"i0": ("input", "i", "ii", "is"), "c0": ("channel", "si", "sii"), "l0": ("loopback", "ii"), "p0": ("periodic", "if"), "io": ("stdio", "s")}
"""By name, the kinds of collections by which rows come and go, with the types that they may have."""


def random_source(random: Random) -> Source:
    """A program with rules of every kind, to be run for a few ticks."""
    return written(Writer(random), (0, 1, 1, 2, 2, 3), 0.8, (1, 2, 3, 4))


def random_views(random: Random) -> Source:
    """A program that is views for the most part, to be run for many ticks."""
    return written(Writer(random), (1, 1, 2, 2, 3, 4, 5), 0.45, (0, 0, 0, 1, 1, 2))


def written(writer: Writer, layers: Sequence[int], events: float, effects: Sequence[int]) -> Source:
    """A program with one of some numbers of layers and of effects; `events` is the chance that rows come and go."""
    random = writer.random
    writer.tables()
    for _ in range(random.choice(layers)):
        writer.layer()
    if random.random() < events:
        writer.events()
    for _ in range(random.choice(effects)):
        writer.effect()
    return writer.source


class Writer(Recursions):
    """Writes a program layer by layer: what a layer negates or aggregates lies below it."""

    inner: Source | None = None

    @property
    def source(self) -> Source:
        """What is written."""
        return Source(tuple(self.collections), tuple(self.statements), self.inner)

    def tables(self) -> None:
        """Two to four tables that the outside changes: an edge relation, and others of any shape."""
        self._declare("e", "table", "ii")
        shapes = [("ii", 1), ("ii", 2), ("iii", 2), ("iii", 1), ("i", 1), ("is", 1), ("im", 1), ("if", 1), ("iif", 2), ("ii", 0), ("iim", 2), ("in", 1)]
        for number in range(self.random.choice([1, 2, 2, 3])):
            self._declare(f"t{number}", "table", *self.random.choice(shapes))

    def layer(self) -> None:
        """One view, or a few that recur through each other, over what is below."""
        self.level += 1
        forms: dict[Callable[[], None], float] = {
            self._set_view: 4, self._keyed_view: 1.5, self._grouped: 3, self._ranked: 0.8, self._recursive: 2.5, self._classic: 2.5,
            self._diamond: 0.7, self._negation_of_recent: 1.2, self._module: 0.4,
        }  # fmt: skip
        self.random.choices(list(forms), list(forms.values()))[0]()

    # -- layers

    def _set_view(self) -> None:
        """One to three rules for one set."""
        there = "".join(one.types for one in self._below())
        types = [type_ for type_ in "iiiiiismfn" if type_ in there or self._often(0.1)]
        shape = "".join(self.random.choice(types) for _ in range(self.random.choice([1, 1, 2, 2, 2, 3])))
        head = self._view(shape) if self._often(0.95) else self._declare(f"o{len(self.collections)}", "output", shape)
        for _ in range(self.random.choice([1, 1, 1, 2, 3])):
            self._rule(head, self._below())

    def _keyed_view(self) -> None:
        """A view that is a function of its key, most of the time: sometimes two rules may conflict."""
        source = self._pick([one for one in self._below() if one.keys and set(one.types[: one.keys]) <= KEY_TYPES])
        if source is None:
            self._set_view()
            return
        values = "".join(self.random.choice("iiism") for _ in range(self.random.choice([1, 1, 2])))
        head = self._view(source.types[: source.keys] + values, source.keys)
        for _ in range(1 if self._often(0.8) else 2):
            scope = Scope()
            clauses = [self._scan(scope, source, name := self._fresh())]
            if self._often(0.5):
                clauses.append(f"if {self._condition(scope, self._below(), 2)}")
            keys = [f"{name}.{column}" for column in source.columns[: source.keys]]
            self._add(head, self._brackets(self._row([*keys, *(self._expression(type_, scope, 2) for type_ in values)]), clauses))

    def _grouped(self) -> None:
        """Groups, whose keys are columns or computed, with one to three aggregates."""
        scope, clauses = self._body(self._below())
        width = self.random.choice([0, 1, 1, 1, 2])
        keys = "".join("s" if self._often(0.12) and scope.values["s"] else "i" for _ in range(width))
        made = [self._aggregate(scope) for _ in range(self.random.choice([1, 1, 1, 2, 3]))]
        values = "".join(type_ for type_, _ in made)
        plain = set(values) <= {"i", "s", "f"}
        head = self._view(keys + values, len(keys + values) if plain and self._often(0.2) else width)
        group = [self._expression(type_, scope, self.random.choice([1, 1, 2])) for type_ in keys]
        self._add(head, self._brackets(self._row([*group, *(text for _, text in made)]), clauses))

    def _ranked(self) -> None:
        """Positions by one or two orders, with and without partitions."""
        scope, clauses = self._body(self._below(), self.random.choice([1, 1, 2]))
        columns = [self._expression("i", scope, 1) for _ in range(self.random.choice([1, 1, 2]))]
        for _ in range(self.random.choice([1, 1, 2])):
            order = self._expression(self.random.choice("iiisf"), scope, self.random.choice([1, 1, 2]))
            per = self._expression("i", scope, 1)
            partition = self.random.choice(["", "", f", per={per}", f", per=({per}, {self._expression('i', scope, 0)})"])
            columns.append(f"agg.rank({order}{partition})")
        self._add(self._view("i" * len(columns)), self._brackets(self._row(columns), clauses))

    def _diamond(self) -> None:
        """Two views of one collection, and one of both."""
        source = self._below()
        heads = []
        for _ in range(2):
            heads.append(self._view("ii"[: self.random.choice([1, 2])]))
            self._rule(heads[-1], source, 1)
        self.level += 1
        top = self._view("ii"[: self.random.choice([1, 2])])
        scope = Scope()
        clauses = [self._scan(scope, heads[0])]
        if self._often(0.5):
            clauses += [self._scan(scope, heads[1]), f"if {self._equality(scope)}"]
        else:
            clauses.append(f"if {self._member(scope, heads[1], self._often(0.6))}")
        self._add(top, self._brackets(self._row([self._expression("i", scope, 0) for _ in top.types]), clauses))

    def _negation_of_recent(self) -> None:
        """What is in one collection and not in a recent one."""
        below = self._below()
        inner = self._pick([one for one in below if one.level > 0 and one.keys] or [one for one in below if one.keys])
        outer = self._pick([one for one in below if "i" in one.types]) or self.collections[0]
        scope = Scope()
        clauses = [self._scan(scope, outer)]
        if self._often(0.3):
            clauses += [self._scan(scope, self._pick(below, "i") or outer)]
        assert inner is not None
        negated = self._member(scope, inner, True) if self._often(0.5) else self._exists(scope, [inner, *below], "not any", inner)
        head = self._view("i" * self.random.choice([1, 2]))
        self._add(head, self._brackets(self._row([self._expression("i", scope, 0) for _ in head.types]), [*clauses, f"if {negated}"]))

    def _module(self) -> None:
        """A program inside: a rule fills its input, and its output is read above."""
        if self.inner is not None:
            return self._set_view()
        writer = Writer(self.random)
        writer.inner = self.source  # it has none of its own
        given, held = writer._declare("i0", "input", "ii"), writer._declare("e", "table", "ii")
        writer._add(held, f"self.{given.name}")
        for _ in range(self.random.choice([1, 1, 2])):
            writer.layer()
        writer.level += 1
        writer._rule(writer._declare("o0", "output", "ii"), writer._below())
        self.inner = Source(tuple(writer.collections), tuple(writer.statements))
        self._rule(self._declare("m.i0", "inner input", "ii"), self._below())
        self._declare("m.o0", "inner output", "ii")
        return None

    # -- what comes and goes within a tick, and what changes the next one

    def _outside(self, *names: str) -> Declared:
        """One of some collections of `OUTSIDE`."""
        name = self.random.choice(names)
        kind, *types = OUTSIDE[name]
        known = next((one for one in self.collections if one.name == name), None)
        return known or self._declare(name, kind, self.random.choice(types), 1 if kind == "periodic" or self._often(0.1) else None, 0)

    def _sets(self) -> list[Declared]:
        """Collections into which any rule may put rows, since no two have one key."""
        return [one for one in self.collections if one.kind in ("table", "scratch") and set(one.types) <= KEY_TYPES and one.keys == len(one.types)]

    def events(self) -> None:
        """Rows of one tick joined with views, into a scratch of its own or one that views fill too."""
        self.level += 1
        event = self._outside("i0", "i0", "i0", "c0", "l0", "p0", "io")
        mixed = [one for one in self._sets() if one.level > 0]
        if mixed and self._often(0.4):
            self._more(self.random.choice(mixed), [event])
        self._rule(self._view("ii"), self._below(), 2, among=[event])
        for form, often in ((self._grouped, 0.5), (self._negation_of_recent, 0.3), (self._recursive, 0.2)):
            if self._often(often):
                form()

    def _more(self, head: Declared, among: Sequence[Declared]) -> None:
        """Another rule for a view, which may read it as well."""
        level, self.level = self.level, head.level
        self._rule(head, self._below(), self.random.choice([1, 2]), among=among)
        self.level = level

    def effect(self) -> None:
        """A rule whose right side is for the next tick, a send, an invariant, or for the first tick; or one more for a view."""
        self.level += 1
        forms = [self._upsert, self._later, self._delete, self._send]
        self.random.choice([*forms, *forms, self._upsert, self._invariant, self._literal, self._again])()

    def _again(self) -> None:
        heads = [one for one in self._sets() if one.level > 0]
        if heads:
            head = self.random.choice(heads)
            self._more(head, [head] * self._often(0.3))

    def _literal(self) -> None:
        """Rows that are there from the beginning, or for the first tick."""
        head = self.random.choice(self._sets())
        rows = [self._row([self._constant(type_) for type_ in head.types]) for _ in range(self.random.choice([1, 1, 2]))]
        query = rows[0] if len(rows) == 1 and len(head.types) > 1 else f"[{', '.join(rows)}]"
        self._add(head, query, self.random.choice(["<=", "<=", "<+"]), self.random.choice(["bootstrap", "bootstrap", "rule"]))

    def _upsert(self) -> None:
        heads = [one for one in self.collections if one.kind == "table" and 0 < one.keys < len(one.types) and set(one.types) <= KEY_TYPES]
        if not heads:
            self._later()
            return
        head = self.random.choice(heads)
        scope = Scope()
        name = self._fresh()
        clauses = [self._scan(scope, head, name), f"if {self._condition(scope, self._below(), 2)}"]
        keys = [f"{name}.{column}" for column in head.columns[: head.keys]]
        values = [self._closed(type_, scope) for type_ in head.types[head.keys :]]
        self._add(head, self._brackets(self._row([*keys, *values]), clauses), self.random.choice(["<+-", "<+-", "<+-", "<+"]))

    def _later(self) -> None:
        head = self.random.choice(self._sets())
        scope, clauses = self._body(self._below(), self.random.choice([1, 1, 2]))
        kind = "migration" if self._often(0.1) else "rule"
        self._add(head, self._brackets(self._row([self._closed(type_, scope) for type_ in head.types]), clauses), "<+", kind)

    def _delete(self) -> None:
        head = self.random.choice([one for one in self.collections if one.kind == "table"])
        scope, name = Scope(), self._fresh()
        clauses = [self._scan(scope, head, name), f"if {self._condition(scope, self._below(), 2)}"]
        by_key = 0 < head.keys < len(head.types) and self._often(0.5)
        row = self._row([f"{name}.{column}" for column in head.columns[: head.keys]]) if by_key else name
        self._add(head, self._brackets(row, clauses), "<-")

    def _send(self) -> None:
        head = self._outside("c0", "c0", "c0", "l0", "io")
        scope, clauses = self._body(self._below(), self.random.choice([1, 1, 2]))
        columns = [self._closed(type_, scope) for type_ in head.types]
        if head.kind == "channel":
            columns[0] = self.random.choice(['"n1"', '"n2"', f'("n1" if {self._comparison(scope)} else "n2")'])
        self._add(head, self._brackets(self._row(columns), clauses), "<~")
        if head.kind == "channel" and self._often(0.3):
            self._add(self.collections[0], f"((x.b, x.b) for x in self.{head.name})", self.random.choice(["<+", "<-"]))

    def _invariant(self) -> None:
        scope, clauses = self._body(self._below(), 1)
        rare = f"if {self._expression('i', scope, 0)} == {self._expression('i', scope, 0)} == {self.random.randrange(DOMAIN)}"
        self.statements.append(Statement((self._brackets(self._row([self._expression("i", scope, 0)]), [*clauses, rare]),), "invariant"))

    def _closed(self, type_: str, scope: Scope) -> str:
        """An expression whose value lies in the domain, so that what feeds back does not grow."""
        return f"({self._expression(type_, scope, 1)}) % {DOMAIN}" if type_ == "i" else self.random.choice(['"a"', '"b a"', '"c"'])

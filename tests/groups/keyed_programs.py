"""Random programs that can mostly be partitioned, and random input for them.

Each collection has a secret home: a column, or an item of its pair. A rule usually ties its rows together by their homes, and now and then
by something else. The generator knows nothing of the analysis, so it also writes programs that can be partitioned in ways it did not intend.
"""

from __future__ import annotations

from copy import deepcopy
from random import Random
from typing import NamedTuple

from bloompy import exec_source, frozendict
from tests.random.user_classes import VALUE_TYPES

VALUES = 5
SLIP = 0.03
"""The chance that a rule uses another value where it should use the home."""


class Declared(NamedTuple):
    name: str
    kind: str
    columns: tuple[str, ...]  # "p" holds a pair, and all others hold a number.
    keys: int
    home: str  # such as "a" or "p[1]"
    level: int = 0  # A rule with `<=` reads only lower levels.
    unbounded: str = ""  # The column that holds a rank or a count, if there is one.

    def text(self, columns):
        """Return the declaration, given the text of each column."""
        names = ", ".join(columns[: self.keys]) + (f" -> {', '.join(columns[self.keys :])}" if self.keys < len(columns) else "")
        return {
            "input": f'interface.input("{names}")',
            "output": f'interface.output("{names}")',
            "channel": f'channel("@to, {names}")',
            "soft": f'table("{names}", ttl_s=1.5)',
            "counter": f'table("{names}", default=0)',
            "register": f'table("{names}")',
            "greatest": f'table("{names}: lmax")',
            "watched": f'scratch("{names}")',
            "expired": "expired(soft)",
        }.get(self.kind, f'{self.kind}("{names}")')


class Generator:
    def __init__(self, random: Random, with_tick_values: bool = False):
        self.random = random
        self.with_tick_values = with_tick_values
        self.collections = [self.declare("request", "input"), self.declare("note", "channel"), self.declare("seen", "table")]
        for name, kind in [("fact", "table"), ("soft", "soft"), ("again", "loopback"), ("later", "scratch")]:
            if random.random() < 0.5:
                self.collections.append(self.declare(name, kind))
        for name, kind in [("count", "counter"), ("top", "greatest")]:
            if random.random() < 0.5:
                self.collections.append(Declared(name, kind, ("a", "n"), 1, "a"))
        self.collections += [soft._replace(name="gone", kind="expired") for soft in self.collections if soft.kind == "soft"]
        self.statements = []
        for level in range(1, random.randint(1, 4)):
            self.view(level)
        for _ in range(random.randint(2, 6)):
            self.effect()

    def declare(self, name, kind, level=0):
        columns = tuple(self.random.sample("abp", self.random.randint(1, 3)))
        return Declared(name, kind, columns, len(columns), self.random.choice(self.places(columns)), level)

    @staticmethod
    def places(columns):
        return [place for column in columns for place in (("p[0]", "p[1]") if column == "p" else (column,))]

    def pick(self, *kinds, below=99):
        fitting = [declared for declared in self.collections if (not kinds or declared.kind in kinds) and declared.level < below]
        return self.random.choice([declared for declared in fitting if declared.kind not in ("output", "watched")] or [None])

    # -- one query

    def value(self):
        first, second = self.random.choice(self.values), self.random.choice(self.values)
        options = [first, first, first, f"({first} + {second}) % {VALUES}", str(self.random.randrange(VALUES))]
        if self.with_tick_values:
            options += [f"self.step % {VALUES}", f"int(self.rand * {VALUES})", f"int(self.now) % {VALUES}"]
        return self.random.choice(options)

    def as_home(self, number):
        """Return the expression for the home that a number stands for."""
        return number

    def home_value(self):
        return self.as_home(self.value()) if self.random.random() < SLIP else self.home

    def row(self, declared, columns=None):
        def at(place):
            return self.home_value() if place == declared.home else self.value()

        return [f"({at('p[0]')}, {at('p[1]')})" if column == "p" else at(column) for column in columns or declared.columns]

    def key(self, declared):
        return f"({', '.join(self.row(declared, declared.columns[: declared.keys]))})"

    def scan(self, declared, name):
        """Return the clause, the names of the numbers that it binds, and the one that is the home."""
        places = self.places(declared.columns)
        if self.random.random() < 0.25:
            names = {place: f"{name}_{place.replace('[', '').replace(']', '')}" for place in places}
            targets = [f"({name}_p0, {name}_p1)" if column == "p" else names[column] for column in declared.columns]
            clause = f"for ({'_, ' * (declared.kind == 'channel')}{', '.join(targets)},) in self.{declared.name}"
        elif "p" in declared.columns and self.random.random() < 0.3:
            names = {place: f"{name}.{place}" for place in places} | {"p[0]": f"{name}_first", "p[1]": f"{name}_second"}
            clause = f"for {name} in self.{declared.name} for {name}_first, {name}_second in [{name}.p]"
        else:
            names = {place: f"{name}.{place}" for place in places}
            clause = f"for {name} in self.{declared.name}"
        if declared.unbounded:
            # If ranks flowed back into a table as they are, they could multiply its rows in each tick, without end.
            names[declared.unbounded] = f"({names[declared.unbounded]} % {VALUES})"
        return clause, [names[place] for place in places if place != "n"], names[declared.home]

    def body(self, below=99, driver=None):
        random = self.random
        if driver is None and random.random() < 0.2:
            # Nothing but constants drives this rule, so it needs a guard.
            clause = random.choice(["for k in self.known", f"for k in self.known for j in range({VALUES})"])
            self.values = ["k.a", "j"] if "j in" in clause else ["k.a"]
            self.home = random.choice([*self.values, "2", f"(k.a + 1) % {VALUES}", "self.limit"])
            clauses = [random.choice(["for b in self.beat", "for b in self.beat", ""]), clause]
            if clauses[0] and random.random() < 0.1:
                self.home = random.choice([f"b.no % {VALUES}", f"int(self.now) % {VALUES}", f"int(self.rand * {VALUES})"])
            self.home = self.as_home(self.home)
        else:
            clause, self.values, self.home = self.scan(driver or self.pick(below=below), "x")
            clauses = [clause]
        for name in "yz"[: random.choice([0, 1, 1, 2])]:
            clauses.append(self.further_clause(self.pick(below=below), name))
        return " ".join(clauses)

    def further_clause(self, other, name):
        random = self.random
        form = random.choice(["join", "join", "any", "not any", "member", "length", "lookup", "test", "constant"])
        if form == "constant":
            return f"if {self.value()} {random.choice(['in', 'not in'])} self.known"
        if form == "test":
            return f"if {self.value()} <= {self.value()}"
        if form == "member" and other.kind != "channel":
            return f"if {self.key(other)} {random.choice(['in', 'not in'])} self.{other.name}"
        if form == "lookup" and other.kind in ("counter", "greatest"):
            return f"if self.{other.name}[{self.home_value()}].n <= {self.value()}"
        clause, values, home = self.scan(other, name)
        tie = f"if {home} == {self.home_value()}"
        if random.random() < 0.15:
            tie = f"if ({home}, {random.choice(values)}) == ({self.home_value()}, {self.value()})"
        if form == "length":
            return f"if len([1 {clause} {tie}]) < {random.randint(1, 3)}"
        if form in ("any", "not any"):
            return f"if {form}({random.choice(values)} >= {self.value()} {clause} {tie})"
        self.values += values
        return f"{clause} {tie}"

    def add(self, head, operator, columns, body, kind="rule"):
        self.statements.append((kind, f"self.{head.name} {operator} (({', '.join(columns)},) {body})"))

    # -- statements

    def view(self, level):
        random = self.random
        form = random.choice(["set", "set", "group", "rank"])
        kind = "output" if random.random() < 0.2 else "scratch"
        if form == "set":
            head = self.declare(f"view{level}", kind, level)
            for _ in range(random.randint(1, 2)):
                body = self.body(level)
                self.add(head, "<=", self.row(head), body)
        else:
            body = self.body(level)
            head = Declared(f"view{level}", kind, ("a", "b"), 2, "a", level, unbounded="b")
            rank = f"agg.rank({self.value()}, per={self.home_value()})"
            total = random.choice(["agg.count()", f"agg.max({self.value()})", f"agg.sum({self.value()}) % {VALUES}"])
            self.add(head, "<=", [self.home_value(), total if form == "group" else rank], body)
        self.collections.append(head)

    def effect(self):
        random = self.random
        head = self.pick("table", "soft", "counter", "greatest", "loopback", "channel")
        if random.random() < 0.15:
            head = next((declared for declared in self.collections if declared.name == "later"), head)
        # A soft table needs an event. Rows that come back in the next tick begin at one, too, or most programs would never rest.
        needs_event = head.kind == "soft" or (head.kind != "table" and random.random() < 0.9)
        body = self.body(driver=self.pick("input", *(["channel"] * (head.kind != "channel"))) if needs_event else None)
        if head.kind == "channel":
            self.add(head, "<~", [random.choice(["self.me", '"other"']), *self.row(head)], body)
        elif head.kind == "counter":
            self.add(head, "<+-", [self.home, f"(self.count[{self.home}].n + 1) % {VALUES}"], body)
        elif head.kind == "table":
            self.add(head, random.choice(["<+", "<+", "<-"]), self.row(head), body, "bootstrap" if random.random() < 0.1 else "rule")
        else:
            self.add(head, "<~" if head.kind == "loopback" else "<+", self.row(head), body)

    def column_texts(self, declared):
        return declared.columns

    @property
    def text(self):
        lines = ["from bloompy import *", "from bloompy.lattices import lmax", "class P(Bloom):", '    __batch__ = "all"', "    limit = param(3)"]
        lines += ["    beat = periodic(1.0)", '    known = table("a")']
        lines += [f"    {declared.name} = {declared.text(self.column_texts(declared))}" for declared in self.collections]
        for number, (kind, statement) in enumerate([("bootstrap", "self.known <= [(0,), (1,), (4,)]"), *self.statements]):
            lines += [f"    @{kind}", f"    def r{number}(self):", f"        {statement}"]
        return "\n".join(lines) + "\n"

    def program(self):
        return exec_source(self.text, name="<random program>")["P"]

    def given_row(self, declared):
        def number():
            value = self.random.randrange(VALUES)
            return float(value) if self.random.random() < 0.1 else value  # Equal values must have the same owner.

        return tuple((number(), number()) if column == "p" else number() for column in declared.columns)

    def operations(self, me):
        """Return what a caller does before one tick, as (operation, collection, rows)."""
        random = self.random
        operations = []
        for _ in range(random.choice([0, 1, 1, 2, 3])):
            declared = self.pick("input", "channel", "table", "soft")
            rows = [self.given_row(declared) for _ in range(random.randint(1, 3))]
            rows = [(me, *row) for row in rows] if declared.kind == "channel" else rows
            operations.append(("delete" if declared.kind == "table" and random.random() < 0.3 else "insert", declared.name, tuple(rows)))
        return operations


class ClassGenerator(Generator):
    """Each home is an instance of one of the user's classes. All other places still hold numbers."""

    def __init__(self, random: Random):
        self.value_type = random.choice(VALUE_TYPES)
        super().__init__(random)

    def as_home(self, number):
        return f"value_of({number})"

    def scan(self, declared, name):
        clause, numbers, home = super().scan(declared, name)
        return clause, [f"number_of({home})" if number == home else number for number in numbers], home

    def column_texts(self, declared):
        annotation = {"p[0]": "tuple[Value, int]", "p[1]": "tuple[int, Value]"}.get(declared.home, "Value")
        return [f"{column}: {annotation}" if column == declared.home[0] else column for column in declared.columns]

    @property
    def text(self):
        return self.value_type.header + super().text

    def given_row(self, declared):
        def at(place):
            number = self.random.randrange(VALUES)
            if place != declared.home:
                return number
            value = self.value_type.values[number]
            # Equal values must have the same owner, also if they are other objects, or have their items in another order.
            return frozendict(reversed([*value.items()])) if isinstance(value, frozendict) else deepcopy(value)

        return tuple((at("p[0]"), at("p[1]")) if column == "p" else at(column) for column in declared.columns)


class WideGenerator(Generator):
    """Also writes the rarer forms of the language: values of queries, nested and lazy conditions, upserts, migrations and invariants."""

    def __init__(self, random: Random):
        self.latest = Declared("latest", "register", ("a", "n"), 1, "a")
        super().__init__(random)
        self.collections.append(self.latest)
        for _ in range(random.randint(1, 3)):
            random.choice([self.upsert, self.summary, self.migration, self.careful_message, self.watched_scratch, self.invariant])()

    def further_clause(self, other, name):
        random = self.random
        if random.random() < 0.5:
            return super().further_clause(other, name)
        clause, values, home = self.scan(other, name)
        tie = f"{home} == {self.home_value()}"
        if random.random() < 2 * SLIP:
            tie = random.choice([f"{tie} or {self.value()} == 1", f"{home} <= {self.home}", f"not {tie}", "True"])
        query = f"{random.choice(values)} {clause} if {tie}"
        default_key = self.home_value()
        forms = [
            f"all({self.value()} > {query})",
            f"sum({query}) < 4",
            f"min(({query}), default=1) <= {self.value()}",
            f"max({query}) >= {self.value()}",
            f"{self.value()} in {{{query}}}",
            f"({self.value()} == 2 or any(2 > {query}))",
            f"not any({home if random.random() < 0.9 else random.choice(values)} not in self.latest {clause} if {tie})",
            f"self.latest.get({default_key}, ({default_key}, 2)).n <= {self.value()}",
            f"{random.choice(['', 'not '])}self.latest(a={self.home_value()})",
        ]
        if random.random() < 2 * SLIP:
            forms = ["not self.latest", "len(self.latest) < 2", f"not self.latest(n={self.home})"]
        return f"if {random.choice(forms)}"

    def upsert(self):
        body = self.body(driver=self.pick("input", "channel"))
        columns = [self.home_value(), f"agg.max({self.value()})"]
        self.add(self.latest, "<+-", columns[::-1] if self.random.random() < 0.1 else columns, body)

    def summary(self):
        """Add an aggregate that no rule reads. So only its groups can keep the analysis from accepting it."""
        output = Declared(f"summary{len(self.statements)}", "output", ("a", "b"), 2, "a")
        body = self.body(driver=self.pick("table"))
        group = self.random.choice([self.home, self.value()])
        self.add(output, "<=", [group, self.random.choice(["agg.count()", f"agg.rank({self.value()}, per={group})"])], body)
        self.collections.append(output)

    def migration(self):
        head = self.pick("table")
        body = self.body()
        self.add(head, "<+", self.row(head), body, "migration")

    def careful_message(self):
        """Add a rule that needs a guard, and that must not divide by 0."""
        test = self.random.choice(["k.a == 0 or 4 // k.a not in self.latest", "k.a if 4 // k.a not in self.latest"])
        self.values = ["k.a"]
        self.home = "k.a"
        note = self.pick("channel")
        self.add(note, "<~", ['"other"', *self.row(note)], f"for _ in self.beat for k in self.known if {test}")

    def watched_scratch(self):
        """Add a scratch that only an invariant reads. Its rows need not arise where the invariant would look for them."""
        watched = self.declare(f"watched{len(self.statements)}", "scratch")
        body = self.body()
        self.home = self.random.choice([self.home, self.value()])
        self.add(watched, "<=", self.row(watched), body)
        self.collections.append(watched._replace(kind="watched"))
        self.invariant(watched)

    def invariant(self, driver=None):
        body = self.body(driver=driver)
        self.statements.append(("invariant", f"(({self.value()},) {body})"))

    def operations(self, me):
        def with_bools(row):
            return tuple(True if value == 1 and self.random.random() < 0.2 else value for value in row)

        return [(operation, name, tuple(map(with_bools, rows))) for operation, name, rows in super().operations(me)]

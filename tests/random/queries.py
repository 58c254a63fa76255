"""Random queries over the collections of a program: scans, joins, conditions, expressions, aggregates."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from attrs import define, field

from tests.random.source import Declared, Statement
from tests.random.streams import DOMAIN, PRIMES

READ = ("table", "scratch", "input", "channel", "loopback", "periodic", "stdio", "inner output")
"""The kinds of collections that rules read."""

KEY_TYPES = frozenset("isu")
"""The types of the columns by which rules look rows up."""


@define
class Scope:
    """What a query has bound so far: expressions by type, and row variables with their collections."""

    values: dict[str, list[str]] = field(factory=lambda: {type_: [] for type_ in "isfmnou"})
    rows: list[tuple[str, Declared]] = field(factory=list)

    def copied(self, without: str | None = None) -> Scope:
        """The same, less a name that is bound anew."""
        values = {type_: [one for one in known if one.split(".")[0] != without] for type_, known in self.values.items()}
        return Scope(values, [(name, declared) for name, declared in self.rows if name != without])


class Queries:
    """Writes queries and rules; what a rule negates or aggregates lies below its head's level."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.collections: list[Declared] = []
        self.statements: list[Statement] = []
        self.level = 0
        self.names = 0

    def _often(self, share: float) -> bool:
        return self.random.random() < share

    def _declare(self, name: str, kind: str, types: str, keys: int | None = None, level: int | None = None) -> Declared:
        durable = kind == "table" and not set(types) & set("mno") and self._often(0.3)
        keys = len(types) if keys is None else keys
        made = Declared(name, kind, types, keys, self.level if level is None else level, durable, kind == "table" and self._often(0.4))
        self.collections.append(made)
        return made

    def _view(self, types: str, keys: int | None = None) -> Declared:
        return self._declare(f"v{len(self.collections)}", "table" if self._often(0.06) else "scratch", types, keys)

    def _add(self, head: Declared, query: str, operator: str = "<=", kind: str = "rule") -> None:
        self.statements.append(Statement((f"self.{head.name} {operator} {query}",), kind))

    # -- choosing

    def _below(self) -> list[Declared]:
        return [one for one in self.collections if one.level < self.level and one.kind in READ]

    def _pick(self, readable: Sequence[Declared], least: str = "") -> Declared | None:
        """A collection with at least some columns of some types; recent ones more often."""
        fit = [one for one in readable if all(one.types.count(type_) >= least.count(type_) for type_ in set(least))]
        if not fit:
            return None
        newest = max(one.level for one in fit)
        return self.random.choices(fit, [3 if one.level == newest else 1 for one in fit])[0]

    def _pair(self, readable: Sequence[Declared]) -> tuple[Declared, str, str]:
        """A binary relation: a collection with two integer columns, and their names."""
        found = self._pick(readable, "ii") or self.collections[0]
        columns = [name for name, type_ in zip(found.columns, found.types, strict=True) if type_ == "i"]
        first, second = self.random.sample(columns, 2) if self._often(0.3) else columns[:2]
        return found, first, second

    def _fresh(self) -> str:
        self.names += 1
        return f"{'xyzuvwpq'[self.names % 8]}{self.names // 8 or ''}"

    # -- rules

    def _rule(self, head: Declared, readable: Sequence[Declared], scans: int | None = None, among: Sequence[Declared] = (), operator: str = "<=") -> None:
        """A rule that scans `among`, which may be of the head's own level, and others."""
        same = [one for one in among or readable if one.types == head.types and one.keys == len(one.types) and one.kind != "channel"]
        if same and scans is None and self._often(0.1):
            self._add(head, f"self.{self.random.choice(same).name}", operator)
            return
        scope, clauses = self._body(readable, scans, among)
        columns = self._columns(head.types, scope)
        if len(columns) > 1 and operator == "<=" and self._often(0.08):
            # Only parentheses make a temporary. We draw brackets all the same, so that each seed keeps its program.
            self._through_temporary(head, f"({self._brackets(self._row(columns), clauses)[1:-1]})", readable)
            return
        whole = [name for name, one in scope.rows if one.types == head.types and one.kind != "channel"]
        if whole and self._often(0.3):
            self._add(head, self._brackets(self.random.choice(whole), clauses), operator)
            return
        if "i" in head.types and self._often(0.03) and not any("self." in one or one[0] == "*" for one in columns):
            # It raises for some rows; which ones a guard or a join lets through is the same for all evaluators. It stands alone in its head:
            # whether a row that a lookup beside it drops still raises is left open.
            columns[head.types.index("i")] = f"6 // {self._expression('i', scope, 0)} % {DOMAIN}"
        self._add(head, self._brackets(self._row(columns), clauses), operator)

    def _columns(self, types: str, scope: Scope) -> list[str]:
        """An expression for each column of a head; some may be those of one row."""
        for name, one in scope.rows:
            if (at := types.find(one.types)) >= 0 and one.kind != "channel" and self._often(0.1):
                after = types[at + len(one.types) :]
                return [*(self._expression(type_, scope, 1) for type_ in types[:at]), f"*{name}", *(self._expression(type_, scope, 1) for type_ in after)]
        return [self._expression(type_, scope, 2) for type_ in types]

    def _through_temporary(self, head: Declared, query: str, readable: Sequence[Declared]) -> None:
        """A query by a name, read by one rule or by two."""
        names = [f"m{number}" for number in range(len(head.types))]
        row, target = self._row(names), ", ".join(names)
        scope = Scope()
        for name, type_ in zip(names, head.types, strict=True):
            scope.values[type_].append(name)
        condition = f" if {self._condition(scope, readable, 1)}" if self._often(0.5) else ""
        lines = [f"tmp = {query}", f"self.{head.name} <= " + self.random.choice(["tmp", *[f"({row} for {target} in tmp{condition})"] * 4])]
        if set(head.types) == {"i"} and self._often(0.4):
            lines.append(f"self.{head.name} <= ({self._row(names[::-1])} for {target} in tmp if {self._comparison(scope)})")
        self.statements.append(Statement(tuple(lines)))

    # -- queries

    def _brackets(self, row: str, clauses: Sequence[str]) -> str:
        opening, closing = self.random.choice(["()", "()", "()", "()", "[]", "{}"])
        return f"{opening}{row} {' '.join(clauses)}{closing}"

    @staticmethod
    def _row(columns: Sequence[str]) -> str:
        return f"({', '.join(columns)}{',' if len(columns) == 1 else ''})"

    def _body(self, readable: Sequence[Declared], scans: int | None = None, among: Sequence[Declared] = ()) -> tuple[Scope, list[str]]:
        """Scans (those of `among` first, last or in between), flat maps, and conditions, which read what is `readable`."""
        scope, clauses = Scope(), []
        count = scans if scans is not None else self.random.choice([1, 1, 1, 2, 2, 2, 3])
        chosen: list[Declared] = list(among)
        while len(chosen) < count:
            chosen.append(self._pick(readable) or self.collections[0])
        if count > 1 and not among and self._often(0.3):
            chosen[1] = chosen[0]  # a self-join
        self.random.shuffle(chosen)
        for number, one in enumerate(chosen):
            clauses.append(self._scan(scope, one))
            if number and self._often(0.85) and (joined := self._equality(scope)):
                clauses.append(f"if {joined}")
        if self._often(0.1):
            clauses.append(self._flat_map(scope))
        for _ in range(self.random.choice([0, 0, 1, 1, 2])):
            clauses.append(f"if {self._condition(scope, readable, 2)}")
        return scope, clauses

    def _scan(self, scope: Scope, declared: Declared, name: str | None = None) -> str:
        if name is not None or self._often(0.75):
            name = name or self._fresh()
            scope.rows.append((name, declared))
            names, target = [f"{name}.{column}" for column in declared.columns], name
        else:
            name = self._fresh()
            names = ["_" if self._often(0.2) else f"{name}{column}" for column in declared.columns]
            target = self._row(names)[1:-1]
        for one, type_ in zip(names, declared.types, strict=True):
            if one != "_":
                scope.values[type_].append(one)
        return f"for {target} in self.{declared.name}"

    def _flat_map(self, scope: Scope) -> str:
        name, texts = self._fresh(), scope.values["s"]
        if texts and self._often(0.7):
            text = self.random.choice(texts)
            texts.append(name)
            return f"for {name} in {text}.split()"
        one, other = self._expression("i", scope, 0), self._expression("i", scope, self.random.choice([1, 1, 2]))
        scope.values["i"].append(name)
        return f"for {name} in {self.random.choice([f'({one}, {other})', f'({one}, {other})', f'range({one} % 6)', f'{{{one}, 7}}'])}"

    def _equality(self, scope: Scope) -> str | None:
        """The newest variable joined with an older one."""
        for type_ in self.random.sample("iiismn", 6):
            values = scope.values[type_]
            if len(values) > 1:
                newest = values[-1].split(".")[0]
                mine = [one for one in values if one.split(".")[0] == newest]
                others = [one for one in values if one not in mine]
                if others:
                    return " == ".join(self.random.sample([self.random.choice(mine), self.random.choice(others)], 2))
        return None

    # -- conditions

    def _condition(self, scope: Scope, readable: Sequence[Declared], depth: int) -> str:
        pick = self.random.random()
        keyed = [one for one in readable if one.keys and set(one.types[: one.keys]) <= KEY_TYPES]
        if pick < 0.24 or depth == 0 or not readable:
            return self._comparison(scope)
        if pick < 0.45 and keyed:
            return self._member(scope, self._pick(keyed), self._often(0.55))
        if pick < 0.70:
            return self._exists(scope, readable, self.random.choice(["any", "not any", "not any", "all"]))
        if pick < 0.80:
            return f"({self._condition(scope, readable, depth - 1)} or {self._condition(scope, readable, depth - 1)})"
        if pick < 0.84:
            return f"not ({self._condition(scope, readable, depth - 1)})"
        if pick < 0.88:
            return f"{self._condition(scope, readable, depth - 1)} and {self._condition(scope, readable, depth - 1)}"
        if pick < 0.95 and (looked := self._lookup(scope, readable)):
            if self._often(0.5):
                return f"({self._comparison(scope)} or {looked} > 1)"
            return f"{looked} == {self._expression('i', scope, 0)}"
        if odd := scope.values["m"] + scope.values["n"]:
            return f"{self.random.choice(odd)} is {self.random.choice(['', 'not '])}None"
        return self._rarely(scope)

    def _rarely(self, scope: Scope) -> str:
        """A guard of what may raise, whole rows compared, or what only a tick knows."""
        divisor = self._expression("i", scope, 0)
        if self._often(0.1):  # seldom, since views then last a tick
            return self.random.choice(["self.step % 2 == 0", "self.rand < 0.5", "self.now > 3"])
        forms = [f"{divisor} != 0 and 4 // {divisor} > 1", f"0 <= {divisor} < 2", "self.limit > 2"]
        wide = [(name, one.types) for name, one in scope.rows if len(one.types) > 1 and one.kind != "channel"]
        if wide:
            row, types = self.random.choice(wide)
            constants = self._row([self._constant(type_) for type_ in types])
            other = self.random.choice([name for name, known in wide if len(known) == len(types)])
            forms += [f"{row} == {other}", f"{row} != {constants}", f"{row} in ({constants}, {other})", f"len({row}) == 2"]
        return self.random.choice(forms)

    def _comparison(self, scope: Scope) -> str:
        if scope.values["m"] and self._often(0.2):
            return f"{self.random.choice(scope.values['m'])} {self.random.choice(['==', '!='])} {self.random.randint(0, 1)}"
        left, right = self._two(scope, 1)
        return f"{left} {self.random.choice(['==', '!=', '<', '>', '<=', '>='])} {right}"

    def _member(self, scope: Scope, declared: Declared | None, negated: bool) -> str:
        if declared is None:
            return self._comparison(scope)
        return f"{self._key(declared, scope)} {'not in' if negated else 'in'} self.{declared.name}"

    def _key(self, declared: Declared, scope: Scope) -> str:
        whole = [name for name, one in scope.rows if declared.keys > 1 and one.types == declared.types[: declared.keys] and one.kind != "channel"]
        if whole and declared.kind != "channel" and self._often(0.3):
            return self.random.choice(whole)
        columns = [self._expression(type_, scope, 2 if self._often(0.08) else 0) for type_ in declared.types[: declared.keys]]
        return columns[0] if len(columns) == 1 else self._row(columns)

    def _exists(self, scope: Scope, readable: Sequence[Declared], form: str, first: Declared | None = None) -> str:
        shadowed = self.random.choice(scope.rows)[0] if scope.rows and self._often(0.08) else None
        inner = scope.copied(without=shadowed)
        scan = self._scan(inner, first or self._pick(readable) or self.collections[0], shadowed)
        test = self._equality(inner) or self._comparison(inner)
        more = f" {self._flat_map(inner)}" if self._often(0.1) else ""
        if self._often(0.35):
            more += f" {self._scan(inner, self._pick(readable) or self.collections[0])}"
            more += f" if {self._equality(inner) or self._comparison(inner)}"
        if self._often(0.25):
            more += f" if {self._condition(inner, readable, self.random.choice([0, 0, 1]))}"
        return f"{form}({test} {scan}{more})"

    # -- expressions

    def _lookup(self, scope: Scope, readable: Sequence[Declared]) -> str | None:
        """A value of the row of a key, strict or with a default."""
        found = self._pick([one for one in readable if one.keys and "i" in one.types and set(one.types[: one.keys]) <= KEY_TYPES])
        if found is None:
            return None
        column = self.random.choice([name for name, type_ in zip(found.columns, found.types, strict=True) if type_ == "i"])
        if self._often(0.5):
            return f"self.{found.name}[{self._key(found, scope)}].{column}"
        return f"self.{found.name}.get({self._key(found, scope)}, {self._row([self._constant(type_) for type_ in found.types])}).{column}"

    def _total(self, scope: Scope, readable: Sequence[Declared]) -> str:
        """A value of a query, which may use names of the one around, by equalities alone or in any other way."""
        shadowed = self.random.choice(scope.rows)[0] if scope.rows and self._often(0.1) else None
        inner = scope.copied(without=shadowed)
        scan = self._scan(inner, self._pick(readable) or self.collections[0], shadowed)
        test = self._equality(inner) if self._often(0.7) else self._comparison(inner)
        rows = f"{scan} if {test}" if test else scan
        x = self._expression("i", inner, 0)
        forms = [f"len([1 {rows}]) % {DOMAIN}", f"len({{{x} {rows}}}) % {DOMAIN}", f"sum({x} {rows}) % 7", f"max(({x} {rows}), default=0)"]
        return self.random.choice([*forms, f"min({x} {rows})", f"int(1 in {{{x} {rows}}})", f"len(sorted({x} {rows})) % {DOMAIN}"])

    def _expression(self, type_: str, scope: Scope, depth: int) -> str:
        values = scope.values[type_]
        if values and (depth == 0 or self._often(0.7)):
            return self.random.choice(values)
        if depth == 0 or type_ not in "isf":
            return self.random.choice(values) if values else self._constant(type_)
        a, b = self._two(scope, depth - 1)
        match type_:
            case "i":
                return self._integer(a, b, scope, depth)
            case "s":
                return self.random.choice([f'"ab"[{b} % 2]', self._constant("s"), "self.me", f"({self._constant('s')} if {a} > {b} else {self._constant('s')})"])
        return self.random.choice([f"{a} / 2", self._constant("f")])

    def _integer(self, a: str, b: str, scope: Scope, depth: int) -> str:
        forms = [
            *[f"({a} + {b}) % {DOMAIN}", f"abs({a} - {b})", f"max({a}, {b})", f"int({a} > 1)", self._constant("i")] * 2,
            *[f"({a} if {self._comparison(Scope(scope.values)) if depth > 1 else f'{a} > {b}'} else {b})"] * 2,
            *[f"add({a}, {b})", f"self.shift({a})", f"self.twice({a})", f"({a} and 4 // {a})", f"sum(h % 3 for h in ({a}, {b})) % {DOMAIN}", "self.limit"],
        ]
        if scope.values["s"]:
            forms += [f"len({self.random.choice(scope.values['s'])}) % {DOMAIN}"] * 2
        if scope.values["o"]:
            forms += [f"len({self.random.choice(scope.values['o'])}) % {DOMAIN}"] * 6
        if depth > 1 and self._often(0.35):
            below = [one for one in self._below() if one.kind in ("table", "scratch")]
            keyed = [one for one in below if one.keys and set(one.types[: one.keys]) <= KEY_TYPES]
            if keyed and self._often(0.25):
                return f"({a} if {self._member(scope, self._pick(keyed), self._often(0.5))} else {b})"
            if below and self._often(0.4):
                return self._total(scope, below)
            if looked := self._lookup(scope, below):
                forms = [looked, f"({looked} if {a} > {b} else {b})", f"({a} and {looked})"]
        return self.random.choice(forms)

    def _two(self, scope: Scope, depth: int) -> tuple[str, str]:
        """Two integers, different as texts."""
        first, second = self._expression("i", scope, depth), self._expression("i", scope, 0)
        others = [one for one in scope.values["i"] if one != first]
        return first, second if second != first else self.random.choice(others) if others else self._constant("i")

    def _constant(self, type_: str) -> str:
        match type_:
            case "i":
                return str(self.random.randrange(DOMAIN))
            case "s":
                return f'"{self.random.choice(["a", "b", "b a b", "a a", "n1"])}"'
            case "f":
                return self.random.choice(PRIMES)
            case "m" | "n":
                return self.random.choice(["None", "1", "1.0", "True", "0"])
        return "()"

    def _aggregate(self, scope: Scope) -> tuple[str, str]:
        """The type of an aggregate's value, and the aggregate."""
        x, y = self._two(scope, self.random.choice([1, 1, 2]))
        s, f, m, n = (self._expression(type_, scope, 0) for type_ in "sfmn")
        any_of = self.random.choice([x, s, m])
        forms = {
            "i": [
                *["agg.count()", f"agg.min({x})", f"agg.max({x})"] * 2,
                *[f"agg.count_distinct({any_of})", f"agg.count_distinct({n})", f"agg.approx_distinct({any_of})", f"agg.choose({x})"],
                *[f"agg.sum({x}) % 7", f"(agg.max({x}) - agg.min({y})) % 7", f"len(agg.collect({x})) % 7", f"spread({x})"],
                *[f"int(agg.any({x} > 1))", f"int(agg.all({x} > 0))", f"agg.percentile({x}, {self.random.choice([0, 25, 50, 90, 100])})"],
                *[f"agg.argmin({x}, {y})", f"agg.argmax({x}, {y})", f"agg.argmin({x}, ({y}, {s}))"],
                *[f"agg.top({x}, {y}, {self.random.choice([1, 2, 9])})[-1]", f"agg.sample({x}, ({x}, {s}), 2)[-1]"],
            ],
            "s": [f"agg.min({s})", f"agg.argmax({s}, {x})"],
            "f": [f"agg.sum({f})", f"agg.avg({self.random.choice([x, f])})", f"agg.approx_percentile({x}, {self.random.choice([0, 50, 100])})"],
            "n": [f"agg.argmax({n}, {x})", f"agg.{self.random.choice(['min', 'max', 'choose'])}({n})"],
            "m": [self.random.choice([f"agg.max({m})", f"agg.argmin({m}, {x})", f"agg.max({x})", f"agg.max({x})"])],
            "o": [f"agg.collect({self.random.choice([x, s])})", f"agg.collect_set({any_of})"] if self.level < 3 else [],
        }
        constants = {one for one, type_ in ((s, "s"), (f, "f"), (m, "m"), (n, "n")) if not scope.values[type_]}
        found = [(type_, text) for type_, texts in forms.items() for text in texts if not any(f"({one}" in text for one in constants)]
        return self.random.choice(found)

"""Random programs whose statements handle requests or read only tables, and look up values in every place where a missing row fails the tick or doesn't."""

from __future__ import annotations

from random import Random

from tests.random.programs import Writer
from tests.random.queries import Scope
from tests.random.source import Declared, Source
from tests.random.streams import DOMAIN


def random_requests(random: Random) -> Source:
    """Return a program with a few views, and one to three statements, most of which need a request."""
    writer = _RequestWriter(random)
    writer.request_tables()
    for _ in range(random.choice([1, 1, 2, 3])):
        writer.handler()
    return writer.source


class _RequestWriter(Writer):
    """Writes expressions that can't raise any other error, so that the evaluators must agree on `MissingRow` itself."""

    def request_tables(self) -> None:
        """Declare the tables, a view of one, and the collections of requests."""
        self._edges = self._declare("e", "table", "ii")
        self._keyed = [self._declare("t0", "table", "ii", 1), self._declare("t1", "table", "iii", 2), self._declare("t2", "table", "i", 0)]
        self._requests = [self._declare("i0", "input", "ii"), self._declare("l0", "loopback", "ii")]
        self._keyed.append(view := self._declare("v0", "scratch", "ii", 1))
        self._add(view, "((x.a, agg.max(x.b)) for x in self.e)")
        if self._often(0.15):  # An input that a table fills has standing rows.
            self._add(self._requests[0], "(x for x in self.e if x.a == x.b)")
        if self._often(0.2):  # The row that a request lacks may still come in the same tick.
            self._add(self._keyed[0], "((x.a, 1) for x in self.i0 if x.a > 3)")

    def handler(self) -> None:
        """Add a statement whose loop over requests stands anywhere among its loops, and whose guards may come last."""
        scope = Scope()
        request = self._edges if self._often(0.25) else self.random.choice([self._requests[0], *self._requests])
        sources = [request, *self.random.sample([self._edges, *self._keyed], self.random.choice([0, 0, 1]))]
        self.random.shuffle(sources)
        self._guards: list[str] = []
        clauses = []
        for source in sources:
            clauses.append(self._scan(scope, source, self._fresh()))
            if self._often(0.2):
                name = self._fresh()
                clauses.append(f"for {name} in range({self._value(scope, 1)} % 3)")
                scope.values["i"].append(name)
        group, value = self._value(scope, 1), self._value(scope, 2)
        conditions = [*self._guards, *(self._comparison_of_values(scope) for _ in range(self.random.choice([0, 1, 1, 2])))]
        self.random.shuffle(conditions)
        clauses += (f"if {condition}" for condition in conditions)
        form = self.random.choice(["view", "view", "recursion", "aggregate", "mixed aggregate", "<+", "<-", "<~"])
        value = {"aggregate": f"agg.sum({value})", "mixed aggregate": f"{value} + agg.count()"}.get(form, f"({value}) % {DOMAIN}")
        query = self._brackets(f"({group}, {value})", clauses)
        if form in ("<+", "<-"):
            self._add(self._edges, query, form)
        elif form == "<~":
            self._add(self._requests[1], query, form)
        else:
            self._requests.append(view := self._declare(f"v{len(self.collections)}", "scratch", "ii"))
            self._add(view, query)
            if form == "recursion":
                self._add(view, f"((x.b, self.t0[x.b].b) for x in self.{view.name} if x.a < x.b)")

    def _comparison_of_values(self, scope: Scope) -> str:
        return f"{self._value(scope, 1)} {self.random.choice(['<=', '!=', '>='])} {self._value(scope, 0)}"

    def _value(self, scope: Scope, depth: int) -> str:
        """Return an integer expression."""
        if depth == 0 or self._often(0.25):
            return self.random.choice([*scope.values["i"], *scope.values["i"], self._constant("i")])
        first, second = self._value(scope, depth - 1), self._value(scope, 0)
        match self.random.choice(["lookup", "lookup", "lookup", "lazy", "lazy", "sum of two", "query", "query"]):
            case "lookup":
                return self._looked_up(scope, depth, guard_share=0.5)
            case "sum of two":
                return f"({self._looked_up(scope, depth, 0.5)} + {self._looked_up(scope, depth, 0.5)}) % {DOMAIN}"
            case "query":
                return self._query(scope, depth)
        looked_up = self._looked_up(scope, depth, guard_share=0.2)
        return self.random.choice([
            f"({looked_up} if {first} > {second} else {second})",
            f"({first} if {looked_up} > 1 else {second})",
            f"({first} and {looked_up})",
            f"(self.t0[{second}].b if {second} in self.t0 else {first})",
            f"(self.t0[{second}].b if {second} not in self.t0 else {first})" if self._often(0.2) else f"({first} or {looked_up})",
            f"sum(self.t0[h].b for h in ({second}, {first})) % {DOMAIN}",
            f"self.t0.get({second}, (0, {looked_up})).b",
            f"int(any(h.a in self.t0 and self.t0[h.a].b > {second} for h in self.e))",
        ])  # fmt: skip

    def _looked_up(self, scope: Scope, depth: int, guard_share: float) -> str:
        source: Declared = self.random.choice([self._keyed[0], *self._keyed])
        key_columns = [self._value(scope, depth - 1) for _ in range(source.keys)]
        key = key_columns[0] if source.keys == 1 else f"({', '.join(key_columns)})"
        if self._often(guard_share):
            self._guards.append(self.random.choice([f"{key} in self.{source.name}", f"self.{source.name}[{key}].a >= 0"]))
        return f"self.{source.name}[{key}].{source.columns[-1]}"

    def _query(self, scope: Scope, depth: int) -> str:
        """Return the value of a query whose items may have lookups."""
        inner = scope.copied()
        name = self._fresh()
        loop = self._scan(inner, self.random.choice([self._edges, self._edges, self._keyed[0], self._requests[0]]), name)
        loop += self.random.choice(["", *(f" if {name}.a {operator} {self._value(scope, 0)}" for operator in ("==", "==", ">"))])
        outer_guards, self._guards = self._guards, []
        item = self.random.choice([f"{name}.b", f"self.t0[{name}.b].b", self._value(inner, depth - 1)])
        rows = " if ".join([f"{item} {loop}", *self._guards])
        self._guards = outer_guards
        forms = [f"sum({rows})", f"min({rows})", f"max({rows})", f"max(({rows}), default=0)", f"len({{{rows}}})", f"sum(sorted({rows})[:2])"]
        return f"{self.random.choice(forms)} % {DOMAIN}"

"""The forms of query that the sweep measures, each under its row of the table in docs/evaluation.md, "What a change costs".

Each form continues the query `((a.k, VALUE) for a in self.a …)`. It has to behave alike at all sizes, so compare `k` only with small
constants. The function `f` returns its argument, and `size` returns its length, but the planner can't know that.
"""

from attrs import evolve, frozen


@frozen
class Form:
    """A part of a query.

    Attributes:
        clauses: the `for` and `if` clauses after the loop over `a`.
        value: a number that the query yields for each binding.
        members: further declarations and methods of the class.
        covers: the entries of the cheat sheet that this form stands for.
        cost: the form's row in the manual's table.
    """

    name: str
    clauses: tuple
    value: str
    members: str
    covers: tuple
    cost: str = ""

    @property
    def text(self):
        return " ".join([self.value, *self.clauses, self.members])


def form(name, *clauses, value="0", members="", covers=()):
    return Form(name, clauses, value, members, (covers,) if isinstance(covers, str) else covers)


def filled(declaration, *queries):
    """Return the members that declare the collection `d`, and fill it from queries."""
    return f"d = {declaration}\n@rule\ndef fill(self):" + "".join(f"\n    self.d <= {query}" for query in queries)


def adds_to_b(query):
    return f"@rule\ndef fill(self):\n    self.b <= {query}"


def head(name, expression, schema, covers):
    """Return a form that looks up the rows which a head makes of those of `b`."""
    return form(name, "if a.k in self.d", members=filled(f"scratch({schema!r})", f"({expression} for b in self.b)"), covers=covers)


def aggregate(call, value="d.v"):
    """Return a form that reads an aggregate of each group of `b`."""
    name = f"agg.{call.partition('(')[0]}"
    members = filled("scratch('g -> v')", f"((b.g, agg.{call}) for b in self.b)")
    return form(name, "for d in self.d(a.g)", value=value, members=members, covers=name)


_COUNTS = filled("scratch('g -> n')", "((b.g, agg.count()) for b in self.b)")

_BY_COST = {
    "one `for`, with conditions on its row": [
        form("loop", covers=("for x in self.c", "(x.a, f(x.b))")),
        form("condition", "if f(a.k) >= 0 and a.k not in (1, 2)", covers="if f(x.a) > 3 and x.b in (1, 2)"),
        form("items", "for w in str(a.k % 2).split()", value="int(w)", covers="for w in x.text.split()"),
        form("constant", "if a.k >= self.LIMIT and self.me != ''", covers=("self.LIMIT", "self.me")),
        head("whole row", "b", "k -> g", "x"),
        head("one column", "b.k", "k", "x.a"),
        head("row()", "row(b, g=f(b.g))", "k -> g", "row(x, y, b=f(x.b))"),
    ],
    "a join on equalities": [
        form("join by key", "for b in self.b(a.k)", value="b.g", covers="self.d(x.k)"),
        form("join by row", "for b in self.b(a)", value="b.g", covers="self.d(x)"),
        form("join by column", "for b in self.b(g=a.g)", value="b.k", covers="for y in self.d(k=x.k, b=3)"),
        form("join by ==", "for k, g in self.b", "if k == a.k", value="g", covers="for a, b, _ in self.c"),
        form("join of three", "for b in self.b(a.k)", "for c in self.c(b.k)", value="b.g + c.g"),
    ],
    "a lookup by key": [
        form("in", "if a.k in self.b", covers="x in self.d"),
        form("row in", "if a in self.b"),
        form("not in", "if a.k not in self.b", covers="x.k not in self.d"),
        form("pair in", "if (a.k, a.g) in self.d", members=filled("scratch('k, g')", "self.b"), covers="(x.a, x.b) in self.d"),
        form("[]", value="self.b[a.k].g", covers="self.d[x.k].v"),
        form("[row]", value="self.b[a].g", covers="self.d[x].v"),
        form("[] of a shared row", value="self.b[a.g].g"),
        form("[] with default", value="self.d[a.k].g", members=filled("scratch('k -> g', default=-1)", "self.b")),
        form("get", "if self.b.get(a.k)", covers="self.d.get(x.k)"),
        form("get with default", value="self.b.get(a.g, (0, -1)).g"),
        form("single row", value="self.d.v", members=filled("scratch('-> v')", "(agg.count() for b in self.b)"), covers="self.d.v"),
        form("single row with default", value="self.d.get((), (0,)).v", members=filled("scratch('-> v')", "(agg.count() for b in self.b)")),
        form("method", "if self.has(a.k)", members="def has(self, k):\n    return k in self.b", covers="self.is_leader()"),
    ],
    "an existence test on equalities": [
        form("if", "if self.b", covers="if self.d"),
        form("if not", "if not self.b"),
        form("two tests", "if self.b", "if self.c"),
        form("selection", "if self.b(g=a.g)"),
        form("not selection", "if not self.b(g=a.g)", covers="if not self.d(k=x.k)"),
        form("constant selection", "if self.b(g=0)"),
        form("or", "if a.k < 0 or self.b(g=a.g)"),
        form("if else", value="(1 if self.b(g=a.g) else 2)"),
        form("any", "if any(b.k > 1 for b in self.b)"),
        form("any of a group", "if any(b.g == a.g and b.k > 1 for b in self.b)"),
        form("not any", "if not any(b.k > 1 for b in self.b(g=a.g))", covers="not any(…)"),
        form("any of a join", "if any(c.k == b.k for b in self.b(g=a.g) for c in self.c)"),
        form("all", "if all(b.k >= 0 for b in self.b)"),
        form("all of a group", "if all(b.k >= 0 for b in self.b(g=a.g))", covers="all(…)"),
        form("all in", "if all(b.k in self.c for b in self.b(g=a.g))"),
        form("all any", "if all(self.c(g=b.g) for b in self.b(g=a.g))"),
        form("in a row that is replaced", "if a.g in self.d", members=_COUNTS),
        form("in list", "if a.g in [b.g for b in self.b]", covers="x.v in [… for …]"),
        form("in set", "if a.g in {b.g for b in self.b}"),
        form("in large set", "if a.k in {b.k for b in self.b}"),
        form("not in set", "if a.g not in {b.g for b in self.b}"),
        form("unused loop", "for _ in self.b"),
        form("unused loop over a group", "for _ in self.b(g=a.g)"),
        form("unused join", "for b in self.b", "for _ in self.c(k=b.k)"),
        form("loop that only filters", "for b in self.b(g=a.g)", "if b.k != 1"),
        form("all with a default", "if all(self.c.get(b.k, (0, 0)).g >= 0 for b in self.b(g=a.g))"),
        form("all with a lookup", "if all(self.c[b.k].g >= 0 for b in self.b(g=a.g))"),
    ],
    "a value that is compared with a constant": [
        form("threshold", "if len(self.b(g=a.g)) >= 2"),
        form("threshold of a table", "if len(self.b) > 0"),
        form("threshold of a sum", "if sum(b.k for b in self.b(g=a.g)) > 0"),
        form("threshold of a max", "if max(b.k for b in self.b(g=a.g)) > 1"),
    ],
    "a loop that only filters, by a condition that could raise": [
        form("loop that only filters and could raise", "for b in self.b(g=a.g)", "if b.k > 1"),
    ],
    "a test without an equality on columns": [
        form("any greater", "if any(b.k > a.k for b in self.b)", covers="any(y.b > x.b for y in self.d)"),
        form("in list of f", "if a.g in [f(b.g) for b in self.b]"),
    ],
    "a test with an equality and an inequality": [
        form("none greater in a group", "if not any(b.k > a.k for b in self.b(g=a.g))"),
    ],
    "a join or test on a computed key": [
        form("join by f", "for b in self.b(f(a.k))", value="b.g"),
        form("f not in", "if f(a.k) not in self.b"),
        form("selection by f", "if self.b(g=f(a.g))"),
    ],
    "a running total or an extreme": [
        form("len", value="len(self.b(g=a.g))", covers="len(self.d(k=x.k))"),
        form("len of a table", value="len(self.b)"),
        form("len of a set", value="len({b.k for b in self.b(g=a.g)})"),
        form("sum", value="sum(b.k for b in self.b(g=a.g))", covers="sum(y.v for y in self.d)"),
        form("max", value="max((b.k for b in self.b), default=0)", covers="max((y.v for y in self.d), default=0)"),
        form("min of a group", value="min(b.k for b in self.b(g=a.g))"),
        form("min with key", value="min(self.b(g=a.g), key=lambda b: -b.k).k", covers="min(self.d, key=lambda y: y.v)"),
        form("min of nested tuples", value="min((b.k, (b.g,)) for b in self.b(g=a.g))[0]"),
        form("property", value="self.most", members="@property\ndef most(self):\n    return len(self.b)", covers="self.majority"),
        *map(aggregate, ["count()", "count_distinct(b.k)", "sum(b.k)", "avg(b.k)", "min(b.k)", "max(b.k)", "choose(b.k)"]),
        *map(aggregate, ["argmin(b.k, -b.k)", "argmax(b.k, -b.k)", "any(b.k > 1)", "all(b.k > 1)"]),
    ],
    "a changing value in a condition": [
        form("compared with max", "if a.k <= max((b.k for b in self.b), default=0)"),
        form("compared with a shared row", "if self.d[a.g].n + a.k > 0", members=_COUNTS),
        form("compared with sum", "if sum(b.k for b in self.b(g=a.g)) > -a.k"),
    ],
    "any other aggregate, or a set": [
        form("sum of mixed numbers", value="int(sum(b.k if b.k % 4 < 2 else b.k / 1 for b in self.b(g=a.g)))"),
        form("set", value="size({b.k for b in self.b(g=a.g)})", covers="{… for …}"),
        aggregate("collect(b.k)", value="len(d.v)"),
        aggregate("collect_set(b.k)", value="len(d.v)"),
        aggregate("top(b.k, b.k, 2)", value="d.v[0]"),
        aggregate("sample(b.k, b.k, 2)", value="len(d.v)"),
        *map(aggregate, ["percentile(b.k, 50)", "approx_distinct(b.k)", "approx_percentile(b.k, 50)"]),
        form("own aggregate", "for d in self.d(a.g)", value="d.v", members=filled("scratch('g -> v')", "((b.g, spread(b.k)) for b in self.b)")),
        form(
            "agg.rank",
            "for d in self.d(a.k)",
            value="d.rank",
            members=filled("scratch('k -> rank')", "((b.k, agg.rank(b.k, per=b.g)) for b in self.b)"),
            covers="agg.rank",
        ),
    ],
    "the position of a row": [
        form(
            "enumerate",
            "for d in self.d(a.k)",
            value="d.i",
            members=filled("scratch('k -> i')", "((b.k, i) for i, b in enumerate(self.b))"),
            covers="enumerate(self.d)",
        ),
    ],
    "a list or a dict": [
        form("sorted", value="size(sorted(b.k for b in self.b(g=a.g)))", covers="sorted(…)"),
        form("dict", value="size({b.k: b.g for b in self.b(g=a.g)})", covers="{y.k: y.v for …}"),
        form("list", value="size([b.k for b in self.b(g=a.g)])", covers="f([… for …])"),
        form("tuple", value="size(tuple(b.k for b in self.b(g=a.g)))", covers="tuple(…)"),
        form("next", value="next((b.k for b in self.b(g=a.g)), -1)", covers="next(…)"),
    ],
    "the top ranks": [
        form(
            "top ranks",
            "for d in self.d(a.k)",
            "if d.rank < 3",
            value="d.rank",
            members=filled("scratch('k -> rank')", "((b.k, agg.rank(b.k)) for b in self.b)"),
        ),
    ],
    "a lattice column": [
        form("lmin", "for d in self.d(a.g)", value="d.v", members=filled("scratch('g -> v: lmin')", "((b.g, b.k) for b in self.b)")),
        form("lset", "for d in self.d(a.g)", value="len(d.v)", members=filled("scratch('g -> v: lset')", "((b.g, b.k) for b in self.b)")),
    ],
    "recursion": [
        form(
            "recursion",
            "if a.k in self.d",
            members=filled("scratch('k')", "[(0,), (1,)]", "(b.k for d in self.d for b in self.b(g=d.k))"),
        ),
    ],
    "the value of a query that compares with a recursive row": [
        form(
            "value in a recursion",
            "if a.k in self.d",
            members=filled(
                "scratch('k')", "[(0,), (1,)]", "(min(b.k for b in self.b(g=0) if b.k > d.k) for d in self.d if d.k < 6)"
            ),
        ),
    ],
    "recursion through a lattice": [
        form(
            "recursion with lmin",
            "for d in self.d(a.k)",
            value="d.hops",
            members=filled(
                "scratch('k -> hops: lmin')",
                "((seed.k, 0) for seed in self.c if seed.k < 2)",
                "((b.k, d.hops + 1) for d in self.d for b in self.b(g=d.k))",
            ),
        ),
    ],
    "a deadline": [
        form("deadline", "if a.k + 10**12 < self.now"),
    ],
    "transient rows without an event": [
        form("now", "if f(self.now) < a.k - 10**12", covers="self.now"),
        form("step", "if f(self.step) < -a.k", covers="self.step"),
        form("rand", "if f(self.rand) < -a.k", covers="self.rand"),
        form("not in an input", "if a.k not in self.d", members="d = interface.input('k')"),
    ],
    "a table whose rows `<=` computes": [
        form("table of computed rows", "if a.k in self.b", members=adds_to_b("((f(-1 - c.k), f(c.g)) for c in self.c)")),
        form("table of aggregates", "if a.k in self.b", members=adds_to_b("((-1 - c.k, agg.count()) for c in self.c)")),
    ],
}

FORMS = {form.name: evolve(form, cost=cost) for cost, forms in _BY_COST.items() for form in forms}
assert len(FORMS) == sum(map(len, _BY_COST.values())), "two forms have the same name"

"""The kinds of statements in which the sweep tries each form of query, and the programs that result."""

from textwrap import indent

from attrs import frozen

from bloompy import exec_source
from tests.misleading import misleading_rules_accepted


@frozen
class Statement:
    """A way to use a query.

    Attributes:
        text: the body of a method. `{query}` stands for the comprehension's clauses, which begin with the loop over `a`, `{clauses}` for
            those after that loop, `{blocks}` for all of them as nested blocks, and `{value}` for the form's value.
        out: the declaration of the collection that the statement fills.
        covers: the entries of the cheat sheet that this statement stands for.
        cost: the row of the manual's table that applies to this statement, whatever the query is.
    """

    name: str
    text: str
    out: str = "scratch('k, v')"
    covers: tuple = ()
    cost: str | None = None
    decorator: str = "rule"
    a_is_input: bool = False
    members: str = ""

    @property
    def is_deferred(self):
        """Whether the statement takes effect only in the next tick, which then counts as part of the change."""
        return "<+" in self.text or "<-" in self.text


VIEW = Statement("view", "self.out <= ((a.k, {value}) {query})", covers=("self.c <= query", "@rule"))

_TABLE = "table('k, v')"
_DEFERRED = "a standing `<+`, `<-` or `<+-` into a table"

_STATEMENTS = (
    VIEW,
    Statement("table", VIEW.text, _TABLE),
    Statement("insert", "self.out <+ ((a.k, {value}) {query})", _TABLE, ("self.c <+ query",), _DEFERRED),
    Statement("delete", "self.out <- ((a.k, {value}) {query})", _TABLE, ("self.c <- query",), _DEFERRED),
    Statement("upsert", "self.out <+- ((a.k, {value}) {query})", _TABLE, ("self.c <+- query",), _DEFERRED),
    Statement("insert what is missing", "self.out <+ ((a.k, 0) {query} if {value} >= -1 if a.k not in self.out)", "table('k -> v')"),
    Statement("insert into a scratch", "self.out <+ ((a.k, {value}) {query})", cost="a standing `<+` into a scratch"),
    Statement("send", "self.out <~ (('elsewhere', a.k, {value}) {query})", "channel('@to, k, v')", ("self.c <~ query",)),
    Statement("temporary", "rows = ((a.k, {value}) {query})\nself.out <= rows", covers=("name = (… for …)",)),
    Statement("block", "{blocks}v = {value}; self.out <= (a.k, v)", covers=("name = value", "for m in self.c:", "if")),
    Statement(
        "branches",
        "{blocks}if a.k < 0: continue\n{inside}elif a.k == 0: self.out <= (0, {value})\n{inside}else: self.out <= (a.k, {value})",
        covers=("elif", "else", "continue"),
    ),
    Statement("match", "{blocks}match a.k:\n{inside}    case 0: pass\n{inside}    case _: self.out <= (a.k, {value})", covers=("match",)),
    Statement(
        "helper",
        "{blocks}self.keep(a.k, {value})",
        covers=("self.step_down(m.term)", "return"),
        members="def keep(self, k, v):\n    if k < 0:\n        return\n    self.out <= (k, v)",
    ),
    Statement("assert", "{blocks}assert not never(a.k, {value})", covers=("assert",)),
    Statement("raise", "{blocks}if never(a.k, {value}): raise ValueError(a.k)", covers=("raise",)),
    Statement("invariant", "(a.k {query} if never(a.k, {value}))", covers=("@invariant",), decorator="invariant"),
    Statement("aggregate", "self.out <= (agg.max(a.k + {value}) {query})", "scratch('-> v')"),
    Statement("lattice", "self.out <= (a.k + {value} {query})", "lattice.lmax()"),
    Statement(
        "recursion",
        "self.out <= ((seed.k, 0, 0) for seed in self.seed)\n"
        "self.out <= ((o.k, 1, {value}) for o in self.out(level=0) for a in self.a(k=o.k) {clauses})",
        "scratch('k, level, v')",
    ),
    Statement("request", VIEW.text, a_is_input=True),
    Statement("request that writes", "self.out <+- ((a.k, {value}) {query})", _TABLE, a_is_input=True),
)
STATEMENTS = {statement.name: statement for statement in _STATEMENTS}

_PROGRAM = """
import bloompy
from bloompy import Bloom, agg, interface, invariant, lattice, channel, row, rule, scratch, table

def never(*values):
    return False

def f(value):
    return value

def size(values):
    return len(values)

@bloompy.aggregate
def spread(values):
    return max(values) - min(values)

class Program(Bloom):
    LIMIT = 0
    a = {a}('k -> g')
    b = table('k -> g')
    c = table('k -> g')
    other = table('k')
    seed = table('k')
    out = {out}
{members}

    @{decorator}
    def statement(self):
{body}
"""


def source_of(form, statement):
    """Return the source of a program that uses a form in a statement."""
    clauses = ["for a in self.a", *form.clauses]
    inside = "    " * len(clauses)
    blocks = "".join(f"{'    ' * depth}{clause}:\n" for depth, clause in enumerate(clauses)) + inside
    body = statement.text.format(query=" ".join(clauses), clauses=" ".join(form.clauses), blocks=blocks, inside=inside, value=form.value)
    return _PROGRAM.format(
        a="interface.input" if statement.a_is_input else "table",
        out=statement.out,
        members=indent(f"{form.members}\n{statement.members}", " " * 4),
        decorator=statement.decorator,
        body=indent(body, " " * 8),
    )


def program_of(form, statement):
    with misleading_rules_accepted():  # Some forms have a lookup or a `min` without a default.
        return exec_source(source_of(form, statement))["Program"]

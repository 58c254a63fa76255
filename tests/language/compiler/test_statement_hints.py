"""A hint that recommends a statement or an operator recommends one that compiles, for every kind of member and of method."""

import linecache
import re
from functools import cache
from itertools import count, product

import pytest

from bloompy.errors import BloomError

pytestmark = pytest.mark.slow

PROGRAM = """
from bloompy import *

class Inner(Bloom):
    i = interface.input("a, b")
    o = interface.output("a, b")
    t = table("a, b")

class P(Bloom):
    pairs = table("a, b")
    numbers = table("n")
    soft = table("a, b", ttl_s=1)
    inner = module(Inner)
    x = {declaration}

    @{method}
    def go(self):
        {statement}
"""

# (the declaration of x, the member, a query that fits the member)
MEMBERS = [
    *((kind, "self.x", "self.pairs") for kind in [
        'table("a -> b", durable=True)', 'scratch("a -> b")', 'interface.input("a, b")', 'interface.output("a, b")', 'channel("@a, b")',
        'loopback("a, b")', "periodic(1)", "expired(soft)", "param(0)", "3", "lambda self: 0", 'table("a -> b: lmax")',
    ]),
    *((kind, "self.x", "(n.n for n in self.numbers)") for kind in ['table("-> b")', "lattice.lmax()", "stdio()"]),
    *(("None", f"self.{name}", "self.pairs") for name in ["inner", "inner.i", "inner.o", "inner.t", "dead_letter", "now", "unknown"]),
]
MISTAKES = [
    *(f"M {operator} Q" for operator in ["<=", "<+", "<-", "<+-", "<~", "=", "+=", "-=", "|=", "<", "<<", "==", ">=", "<=+", "<=-"]),
    *(f"M.{method}(Q)" for method in ["insert", "delete", "upsert", "append", "remove"]),
    "M.clear()", "M <+ (-1)", "M[1] = 2", "M[1].b += 2", "M.b = 2", "del M[1]", "self.pairs <= (M.insert(p) for p in self.pairs)",
]
OPERATOR = r"(?:<\+-|<=|<\+|<-|<~)"
NUMBERS = count()


@cache
def error_of(declaration, method, statement):
    source = PROGRAM.format(declaration=declaration, method=method, statement=statement)
    file = f"<statement hints {next(NUMBERS)}>"
    linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
    try:
        exec(compile(source, file, "exec"), {"__name__": "hinted"})
    except BloomError as error:
        return error
    return None


def recommended(hint, member, query):
    """Yield the statements about a member that a hint tells the reader to write."""
    if whole := re.search(rf"write ({re.escape(member)} <\+- .*), which replaces", hint):
        yield whole[1]
    lists = re.findall(rf"(?:write|one of|takes|or|{re.escape(member)})((?: {OPERATOR})+)", hint)
    if "only in a @rule method" not in hint:
        yield from (f"{member} {operator} {query}" for operators in lists for operator in operators.split())


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("method", ["rule", "bootstrap", "migration"])
def test_what_a_hint_recommends_compiles(method):
    wrong = []
    tried = set()
    for (declaration, member, query), mistake in product(MEMBERS, MISTAKES):
        statement = mistake.replace("M", member).replace("Q", query)
        error = error_of(declaration, method, statement)
        hint = (error.hint or "") if error else ""
        # A general hint, such as "write self.table <+- row(…)", is about no particular member.
        for advice in recommended(hint, member, query) if "self.table" not in hint and "self.collection" not in hint else ():
            tried.add((declaration, advice))
            if (second := error_of(declaration, method, advice)) is not None:
                wrong.append(f"x = {declaration}; {statement}: {hint!r}, but {advice}: {second.message}")
    assert not wrong, "\n".join(wrong)
    assert len(tried) >= 14

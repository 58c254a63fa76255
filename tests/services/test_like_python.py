"""The body of an operation does what Python does with the same lines, or else it is refused, or the call fails."""

import random
import re
import textwrap
from collections import Counter, namedtuple

import pytest

from bloompy import exec_source
from bloompy.errors import KeyConflict, MissingRow, Refused, RuleError, UsageError

pytestmark = pytest.mark.slow

SOURCE = """
class No(Exception):
    pass

def check(n):
    if n == 3:
        raise No("three")
    if n > 3:
        raise No(f"large {{n}}")
    return n

class Service(Bloom):
    t = table("k: int -> v: int")
    d = table("k: int -> v: int", default=0)

    def need(self, k):
        if k not in self.t:
            raise No(f"missing {{k}}")
        return self.t[k].v

    def pick(self, wanted, n):
        value = check(n)
        if wanted:
            return value + self.d[0].v
        return 0

    def guard(self, k):
        if k == 0:
            return
        if self.d[k].v > 1:
            raise No(f"guarded {{k}}")

    def bump(self, k):
        self.d <+- (k, self.d[k].v + 1)

    @operation
    def other(self) -> None:
        self.bump(0)

    @operation
    def op(self, a: int, b: int, xs: tuple[int, ...]) -> int | None:
{body}
"""


def source_of(body):
    return SOURCE.format(body=textwrap.indent(body, " " * 8))


# --- the oracle: plain Python on dicts ---

Row = namedtuple("Row", "k v")


class Undecided(Exception):
    """The body reads a change of its own, whose delay is documented. The changes of a loop's earlier rounds don't count."""


class Table:
    def __init__(self, owner, rows, default=None):
        self.owner = owner
        self.rows = dict(rows)
        self.default = default
        self.pending = {}  # the loop and the round that has changed each key

    def _read(self, *keys):
        loop, position = self.owner.round
        for changed_loop, changed_position in (self.pending[key] for key in keys if key in self.pending):
            if loop is None or changed_loop != loop or changed_position == position:
                raise Undecided

    def __contains__(self, key):
        self._read(key)
        return key in self.rows

    def __getitem__(self, key):
        return Row(key, self.rows[key] if key in self or self.default is None else self.default)

    def __iter__(self):
        self._read(*self.pending)
        return iter([Row(*item) for item in sorted(self.rows.items())])

    def __len__(self):
        return len([*iter(self)])

    def change(self, operator, row):
        key, *values = row
        if operator == "<-":
            self.rows.pop(key, None)
        elif operator != "<+-" and self.rows.get(key, values[0]) != values[0]:
            raise Undecided  # A dict has no such conflict.
        else:
            self.rows[key] = values[0]
        if operator != "<=":
            self.pending[key] = self.owner.round


class Plain:
    round = None, None

    def rounds(self, items):
        if self.round[0] is not None:
            yield from items
            return
        loop = object()
        for position, item in enumerate(items):
            self.round = loop, position
            yield item
        self.round = None, None


def plain_class(body):
    source = re.sub(r"(self\.\w) (<\+-|<\+|<-|<=) (.*)", r"\1.change('\2', \3)", source_of(body))
    source = re.sub(r"(?m)^( *for [\w, ]+ in )(.*):$", r"\1self.rounds(\2):", source)
    names = {"Bloom": Plain, "table": lambda *_, **__: None, "operation": lambda method: method, "Counter": Counter}
    exec(source, names)
    return names["Service"]


def expected(cls, t, d, arguments):
    service = cls()
    service.t, service.d = Table(service, t), Table(service, d, default=0)
    try:
        return service.op(*arguments), service.t.rows, service.d.rows
    except KeyError, ZeroDivisionError:
        return "fails", t, d
    except Undecided:
        return None
    except Exception as error:
        return f"{type(error).__name__}: {error}", t, d


# --- the operation ---


def service_class(body):
    names = {"__name__": "example"}
    exec_source(f"from collections import Counter\nfrom bloompy import Bloom, operation, table\n{source_of(body)}", names)
    return names["Service"]


def actual(cls, t, d, arguments, evaluator="codegen"):
    service = cls(evaluator=evaluator)
    service.t.insert(*t.items())
    service.d.insert(*d.items())
    service.tick()
    try:
        result = service.op(*arguments)
    except Refused as error:
        result = f"No: {error}"
    except MissingRow, ZeroDivisionError:
        result = "fails"
    except KeyConflict, UsageError:
        result = "clashes"
    return result, dict(service.t.rows()), dict(service.d.rows())


# --- random bodies ---


def value(rng, names, depth=1):
    if depth == 0 or rng.random() < 0.45:
        return rng.choice([*names, *names[-1:], "1"])
    forms = ["{} + 1", "check({})", "self.need({})", "self.t[{}].v", "self.d[{}].v", "self.d[{}].v + 1", "self.pick({}, {})", "6 // {}"]
    forms += ["len(self.t)", "sum(r.v for r in self.t if r.k > {})", "sum(check(i) for i in xs)", "max((r.v for r in self.d), default={})"]
    forms += ["sum(check(r.v + 1) for r in self.t)", "len([self.need(r.v) for r in self.d if r.k == {}])"]
    return rng.choice(forms).format(value(rng, names, depth - 1), value(rng, names, depth - 1))


def condition(rng, names):
    forms = ["{} > {}", "{} > 1", "{} == {}", "{} in self.t", "{} not in self.t", "{} > 0 and {} < 3", "any(r.v > {} for r in self.t)"]
    forms += ["any(self.t[r.k].v > {} for r in self.d)", "all(self.t[i].v for i in xs)"]
    return rng.choice(forms).format(value(rng, names), value(rng, names))


def block(rng, names, depth, in_loop=False):
    """Return some lines. Each name is new, because a loop can't change a name from outside."""
    names = [*names]
    lines = []
    for _ in range(rng.randint(1, 2 + depth)):
        kind = rng.choice(["name", "write", "write", "call", "exit", *(["if", "loop"] if depth else [])])
        new = f"n{len(names)}"
        if kind == "name":
            lines.append(f"{new} = {value(rng, names, 2)}")
            names.append(new)
        elif kind == "write" and in_loop and rng.random() < 0.4:
            key = names[-1]
            lines += rng.choice([[f"self.bump({key})"], [f"if {key} not in self.t:", f"    self.t <+ ({key}, a)"]])
        elif kind == "write":
            operator = rng.choice(["<+-", "<+-", "<+", "<-", "<="])
            column = "" if operator == "<-" else value(rng, names)
            lines.append(f"self.{rng.choice('td')} {operator} ({value(rng, names, 0)}, {column})")
        elif kind == "call":
            lines.append(f"{rng.choice(['check', 'self.need', 'self.guard', 'self.bump'])}({value(rng, names)})")
        elif kind == "exit":
            leave = "continue" if in_loop else f"return {value(rng, names)}"
            refuse = f"raise No(f'{rng.randrange(99)} {{{value(rng, names, 0)}}}')"
            lines += [f"if {condition(rng, names)}:", f"    {rng.choice([leave, refuse])}"]
        elif kind == "if":
            lines += [f"if {condition(rng, names)}:", *indented(block(rng, names, depth - 1, in_loop))]
            lines += ["else:", *indented(block(rng, names, depth - 1, in_loop))] if rng.random() < 0.5 else []
        else:
            new = f"x{rng.randrange(10**6)}"
            source, item = rng.choice([("xs", new), ("xs", new), ("range(a)", new), ("self.t", f"{new}.k"), ("self.d", f"{new}.v")])
            body = block(rng, [*names, item], depth - 1, in_loop=True)
            if not in_loop and rng.random() < 0.2:
                body = [f"if {condition(rng, [*names, item])}:", f"    return {item}"]
            lines += [f"for {new} in {source}:", *indented(body)]
    return lines


def indented(lines):
    return [f"    {line}" for line in lines]


def random_call(rng):
    t, d = ({k: rng.randrange(4) for k in range(5) if rng.random() < 0.7} for _ in "td")
    return t, d, (rng.randrange(4), rng.randrange(5), tuple(rng.choices(range(5), k=rng.randrange(4))))


def outcomes(body, rng, calls=8):
    """Compare some calls of a body, and count what has happened."""
    try:
        cls = service_class(body)
    except RuleError:
        return Counter(refused=1)
    plain = plain_class(body)
    counts = Counter(accepted=1)
    for number in range(calls):
        call = random_call(rng)
        if (wanted := expected(plain, *call)) is not None:
            got = actual(cls, *call, evaluator="codegen" if number else "naive")
            # A missing row shows only at the end of the tick, so a later `raise` can refuse the call first.
            is_refused_instead = wanted[0] == "fails" and str(got[0]).startswith("No:") and got[1:] == call[:2]
            assert is_refused_instead or got in (wanted, ("clashes", *call[:2]), ("fails", *call[:2])), f"{call}\n{body}"
            counts["equal" if got == wanted else got[0]] += 1
    return counts


def random_body(rng):
    return "\n".join([*block(rng, ["a", "b"], 2), f"return {value(rng, ['a', 'b'])}"])


@pytest.mark.parametrize("seed", range(1, 3))
def test_random_bodies_behave_like_python(seed):
    rng = random.Random(seed)
    counts = sum((outcomes(random_body(rng), rng) for _ in range(20)), Counter())
    assert counts["accepted"] >= 8
    assert counts["equal"] > 5 * (counts["clashes"] + counts["fails"])


LIKE_PYTHON = [
    "n = self.need(a)\nif b > 2:\n    self.d <+- (0, n)\nelse:\n    self.d <+- (0, 1)",
    "check(a)\nself.need(b)\nself.guard(a)\nif b < 2:\n    raise No('last')",
    "_ = check(a)\np, _ = b, check(b)\nreturn p",
    "return self.pick(a, b)",
    "if self.t[a].v > 0:\n    self.d <+- (0, 1)\nreturn 1",
    "if self.t[a].v > 0:\n    n = 1\nelse:\n    n = 2",
    "return len([r for r in self.d if self.t[r.k].v > a])",
    "return len([self.need(r.k) for r in self.d])",
    "ns = [check(r.v) for r in self.t]\nms = {check(x) for x in xs}",
    "if a > 1:\n    return sum(check(r.v) for r in self.t)\nreturn 0 if b else max((check(r.v) for r in self.d), default=0)",
    "for x in xs:\n    if x > 1:\n        raise No(f'bad {x}')",
    "for x in xs:\n    self.need(x)\n    if x == b:\n        raise No('b')\n    self.d <+- (x, check(x))\nif a:\n    raise No('a')",
    "for x in xs:\n    n = sum(r.v for r in self.t if r.k > x)\n    if n > 3:\n        raise No('many')\n    self.d <+- (x, n)",
    "for x in set(xs):\n    self.bump(x)",
    "for x, n in Counter(xs).items():\n    self.d <+- (x, self.d[x].v + n)",
    "for r in self.t:\n    self.t <+- (r.k, self.t[r.k].v + 1)",
    "for x in xs:\n    self.t <+- (x, a)",
    "self.t <- (a,)\nself.t <+- (a, b)",
    "if a:\n    return 1 if b in self.t else 0\nself.t <= (b + 9, 1)\nreturn len(self.t)",
]


@pytest.mark.parametrize("body", LIKE_PYTHON)
def test_a_body_behaves_like_python(body):
    assert outcomes(body, random.Random(0), calls=20).keys() == {"accepted", "equal"}


REPEATS = [
    "for x in xs:\n    self.bump(x)",
    "for x in xs:\n    if x not in self.t:\n        self.t <+ (x, 1)",
    "for x in xs:\n    if x in self.t:\n        raise No('taken')\n    self.t <+ (x, 1)",
    "for x in xs:\n    if self.d[x].v < 0:\n        raise No('sold out')\n    self.d <+- (x, -1)",
    "for x in xs:\n    for y in range(1):\n        self.bump(x + y)",
    "self.d <+- ((x, self.d[x].v + 1) for x in xs)",
    "self.t <+- (a, 1)\nself.t <- (b,)",
    "self.t <+- (a, 1)\nfor x in xs[1:]:\n    self.t <- (x,)",
    "self.t <- (a,)\nself.t <= (b, 1)",
    "self.bump(a)\nself.bump(b)",
]


@pytest.mark.parametrize("body", REPEATS)
def test_only_a_call_in_which_a_key_repeats_fails(body):
    cls = service_class(body)
    assert actual(cls, {}, {}, (1, 1, (1, 1))) == ("clashes", {}, {})
    assert actual(cls, {}, {}, (1, 2, (1, 2)))[0] is None

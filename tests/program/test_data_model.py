"""A table of Python's data model: each object that a user can hold, from each place, under each operation.

The oracle of a cell is the same expression on the plain value that the object stands for. A cell may also raise an error that says what
to write instead, but it must never give another answer. To count the cells of another release, run this file with that release's Python.
"""

import copy
import dataclasses
import math
import pickle  # noqa: F401  # The operations name it.
import time
import warnings
from collections import Counter, defaultdict, namedtuple
from contextlib import contextmanager
from types import MappingProxyType

import pytest

from bloompy import Bloom, KeylessRow, Node, Row, channel, interface, key, lattice, module, param, periodic, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.sim import Simulation
from bloompy.testing import table_text
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated

STOCK = [("lamp", 3), ("vase", 1)]
LOG = [(0, 5), (1, 6), (2, 7)]


class Item(Row):
    item: str = key()
    n: int


class Term(KeylessRow):
    n: int = 0


class Inner(Bloom):
    limit = param(3)
    put = interface.input("item -> n")
    kept = table("item -> n")

    @rule
    def keep(self):
        self.kept <= self.put


class Shop(Bloom):
    limit = param(3)
    inner = module(Inner)
    fill = interface.input("n")
    done = interface.output("item -> n")
    tell = channel("@to, n")
    timer = periodic(3600.0)
    stock = table("item -> n")
    typed = table(Item)
    counted = table("item -> n", default=0)
    log = table("slot -> n", default=0)
    numbers = table("n")
    state = table("-> n")
    unset = table(Term)
    best = table("item -> n: lattice.lmax")
    view = scratch("item -> n")
    no = lattice.lbool()
    yes = lattice.lbool()
    zero = lattice.lmax()
    no_most = lattice.lmax()
    no_least = lattice.lmin()
    most = lattice.lmax()
    least = lattice.lmin()
    nobody = lattice.lset()
    voters = lattice.lset()
    sizes = lattice.lpset()
    bag = lattice.lbag()
    no_votes = lattice.lmap()
    votes = lattice.lmap()

    @rule
    def fill_all(self):
        self.stock <= (pair for _ in self.fill for pair in STOCK)
        self.typed <= self.stock
        self.counted <= self.stock
        self.best <= self.stock
        self.view <= self.stock
        self.inner.put <= (pair for _ in self.fill for pair in STOCK)
        self.log <= (pair for _ in self.fill for pair in LOG)
        self.numbers <= (s.n for s in self.stock)
        self.state <= (3 for _ in self.fill)
        self.yes <= (True for _ in self.fill)
        self.zero <= (0 for _ in self.fill)
        self.most <= (s.n for s in self.stock)
        self.least <= (s.n for s in self.stock)
        self.voters <= ({s.item} for s in self.stock)
        self.sizes <= ({s.n} for s in self.stock)
        self.bag <= (s.item for s in self.stock)
        self.votes <= ({s.item: s.n} for s in self.stock)


# --- the places


@contextmanager
def places():
    """Yield the same state as a plain instance, a real node, a simulated node, a group and a model's view have it."""
    instance = Shop()
    instance.fill.insert(1)
    instance.tick()
    instance.tick()

    sim = Simulation()
    simulated = sim.add(Shop, "a")
    group = sim.add(replicated(Shop), "g")
    simulated.fill.insert(1)
    group.fill.insert(1)
    sim.run(for_s=2)

    model = Model(allow="no timers", observe=("view",))
    model.add(Shop, "a")
    model.input("a", "fill", 1)
    [ended] = model.explore().ended()

    with Node(Shop()) as node:
        node.program.fill.insert(1)
        while not node.program.stock:
            time.sleep(0.001)
        yield {"instance": instance, "node": node.program, "simulation": simulated, "group": group, "view": ended["a"]}


# --- the rows of the table, and their plain values


@dataclasses.dataclass(frozen=True)
class Plain:
    """What an object stands for. A table is a set of rows, and also a mapping from keys to rows."""

    value: object
    by_key: object = None


class WithDefault(dict):
    def __missing__(self, key):
        return (key, 0)


def rows(pairs, mapping=dict):
    return Plain(frozenset(pairs), MappingProxyType(mapping({row[0]: row for row in pairs})))


def only_row(*values):
    return Plain(frozenset(values), MappingProxyType({(): values[0]} if values else {}))


@dataclasses.dataclass(frozen=True, eq=False)
class Members:
    """A program or a module is an object whose members can't be replaced."""

    limit: int = 3


COLLECTIONS = {
    **dict.fromkeys(["stock", "typed", "best", "view", "inner.kept"], rows(STOCK)),
    "counted": rows(STOCK, WithDefault),
    "log": rows(LOG, WithDefault),
    "numbers": rows([(1,), (3,)]),
    "state": only_row((3,)),
    "unset": only_row(),
}
BETWEEN_TICKS = dict.fromkeys(["done", "tell", "timer", "dead_letter"], rows([]))
"""A view refuses to show these collections."""
SCALARS = {"no": False, "yes": True, "zero": 0, "most": 3, "least": 1, "no_most": -math.inf, "no_least": math.inf}
CONTAINERS = {
    "nobody": frozenset(),
    "voters": frozenset({"lamp", "vase"}),
    "sizes": frozenset({1, 3}),
    "bag": lattice.Bag(["lamp", "vase"]),
    "no_votes": MappingProxyType({}),
    "votes": MappingProxyType(dict(STOCK)),
}
LATTICES = {name: Plain(value) for name, value in (SCALARS | CONTAINERS).items()}
OBJECTS = {
    **{f"p.{name}": plain for name, plain in (COLLECTIONS | BETWEEN_TICKS | LATTICES).items()},
    "p.stock(n=3)": Plain([("lamp", 3)]),
    "p.stock(n=9)": Plain([]),
    "p.stock['lamp']": Plain(namedtuple("Pair", "item n")("lamp", 3)),
    "p.typed['lamp']": Plain(namedtuple("Pair", "item n")("lamp", 3)),
    "p.inner": Plain(Members()),
    "p": Plain(Members()),
}

# --- the columns


@dataclasses.dataclass
class Report:
    content: object


READS = """
bool(x)
len(x)
sorted(x)
list(reversed(x))
x == x
x == 3
x != 3
x == False
x == {('lamp', 3), ('vase', 1)}
x == {'lamp', 'vase'}
x == {'lamp': 3, 'vase': 1}
x < 2
x <= 2
x > 2
x >= 2
x >= {'lamp'}
{'lamp'} <= x
{x: 1}[x]
x + 1
x - 1
x * 2
x / 2
x // 2
x % 2
x | {'cup'}
x & {'lamp'}
x ^ {'lamp'}
x - {'lamp'}
+x
-x
~x
""".strip().splitlines()
LOOKUPS = ["('lamp', 3) in x", "'lamp' in x", "'cup' in x", "0 in x", "x['lamp']", "x['cup']", "x[0]"]
COPIES = ["copy.copy(x)", "copy.deepcopy(x)", "pickle.loads(pickle.dumps(x))", "dataclasses.asdict(Report(x))['content']"]
ITEM_CHANGES = ["x['lamp'] = 9", "del x['lamp']"]


def operations_on(name):
    """Return the operations for one object. Those that could damage it come last."""
    if name in ("p", "p.inner"):
        # An object with a lock has no deep copy, so a program hasn't either.
        collection = "x.numbers" if name == "p" else "x.kept"
        changes = [*ITEM_CHANGES, "x.limit = 9", f"{collection} = set()", "del x.limit", f"del {collection}"]
        return [*READS, *LOOKUPS, "copy.copy(x).limit", *changes]
    column = "value" if name[2:] in LATTICES else {"p.timer": "no", "p.dead_letter": "row"}.get(name, "n")
    return [*READS, *LOOKUPS, *(f"{made} == plain" for made in COPIES), *ITEM_CHANGES, f"x.{column} = 9", f"del x.{column}"]


def plain_operand(name, operation):
    """Return the plain value on which the oracle runs an operation."""
    plain = OBJECTS[name]
    if name[2:] in LATTICES:
        # A lattice whose value is no container reads like a table with one row.
        is_scalar = name[2:] in SCALARS
        if is_scalar and operation in ("sorted(x)", "len(x)"):
            return [(plain.value,)]
        if is_scalar and operation == "bool(x)" and math.isinf(plain.value):
            return False
        if is_scalar and " in x" in operation:
            return {(): (plain.value,)}
        if operation == "{x: 1}[x]" and isinstance(plain.value, MappingProxyType):
            return frozenset(plain.value.items())  # An immutable mapping has a hash, which Python's proxy lacks.
    if name == "p.log" and "reversed" in operation:
        return LOG
    if name == "p.unset" and operation.startswith("x["):
        return MappingProxyType({})
    if plain.by_key is not None and operation == "('lamp', 3) in x":
        return plain.value
    if plain.by_key is not None and operation in LOOKUPS:
        return plain.by_key
    if plain.by_key is not None and "reversed" in operation and not plain.value:
        return []
    return plain.value


# --- the cells


def outcome(operation, operand, plain):
    """Return the result of an expression or statement, or the error that it raises."""
    is_statement = " = " in operation or operation.startswith("del ")
    try:
        with warnings.catch_warnings(action="ignore"):
            return (exec if is_statement else eval)(operation, {**globals(), "x": operand, "plain": plain})
    except Exception as error:
        return error


def verdict(came, expected):
    if isinstance(came, Exception):
        says_remedy = isinstance(came, UsageError) and came.hint
        return "refused" if says_remedy or isinstance(expected, Exception) else "refused without a remedy"
    if isinstance(expected, Exception):
        return "silently wrong"
    with warnings.catch_warnings(action="ignore"):
        is_same = isinstance(came, type(expected) | Row)
        return "right" if is_same and came == expected else "silently wrong"


def all_verdicts():
    """Return the verdict of each place, for each object and operation."""
    verdicts = defaultdict(dict)
    with places() as programs:
        for place, program in programs.items():
            for name, plain in OBJECTS.items():
                if place == "view" and name[2:] in BETWEEN_TICKS:
                    continue
                value = dict(plain.value) if isinstance(plain.value, MappingProxyType) else plain.value
                for operation in operations_on(name):
                    came = outcome(operation, eval(name, {"p": program}), value)
                    # Each copy equals its original, even of a mapping proxy, which Python can't copy.
                    expected = True if operation.endswith("== plain") else outcome(operation, plain_operand(name, operation), value)
                    verdicts[name, operation][place] = verdict(came, expected)
    return verdicts


@pytest.fixture(scope="module")
def verdicts():
    return all_verdicts()


@pytest.mark.slow
def test_each_cell_agrees_with_plain_python_or_says_what_to_write(verdicts):
    assert not {cell: by_place for cell, by_place in verdicts.items() if not set(by_place.values()) <= {"right", "refused"}}


def test_the_places_agree(verdicts):
    assert not {cell: by_place for cell, by_place in verdicts.items() if len(set(by_place.values())) > 1}


def test_no_cell_passes_by_refusing_what_must_work(verdicts):
    needed = [(f"p.{name}", operation) for name in COLLECTIONS | LATTICES for operation in ("bool(x)", "len(x)", "sorted(x)")]
    needed += [(f"p.{name}", "x == 3") for name in LATTICES]
    needed += [("p.log", "list(reversed(x))"), ("p.voters", "'lamp' in x"), ("p.votes", "x['lamp']"), ("p.stock", "'lamp' in x")]
    assert not [cell for cell in needed if set(verdicts[cell].values()) != {"right"}]


def test_a_collection_refuses_to_be_compared_with_a_number(verdicts):
    assert {verdict for name in COLLECTIONS for verdict in verdicts[f"p.{name}", "x == 3"].values()} == {"refused"}


@pytest.mark.slow
def test_whatever_shows_a_lattice_still_gets_its_row():
    row = (CONTAINERS["voters"],)
    with places() as programs:
        for place, program in programs.items():
            voters = program.voters
            assert voters.rows() == copy.copy(voters).rows() == set(voters(value=row[0])) == voters.ask(value=row[0]) == {row}, place
            assert table_text(voters).splitlines()[0] == "value", place
        assert "lamp" in programs["instance"].voters._repr_html_() + programs["instance"]._repr_html_()


if __name__ == "__main__":
    found = all_verdicts()
    for cell, by_place in found.items():
        if not set(by_place.values()) <= {"right", "refused"} or len(set(by_place.values())) > 1:
            print(*cell, by_place, sep="\t")
    print(Counter(verdict for by_place in found.values() for verdict in by_place.values()))

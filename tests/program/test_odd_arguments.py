"""Odd names of columns, collections and params, and arguments that cannot be meant: each works, or is an error with a remedy."""

from __future__ import annotations

import copy
import math
import pickle

import pytest

from bloompy import Bloom, Row, exec_source, interface, lattice, param, scratch, table
from bloompy.errors import BloomError, ParameterError, ReservedName, RowError, SchemaError, UsageError
from bloompy.schema.columns import TUPLE_ATTRIBUTES
from bloompy.schema.row_class_columns import CLASS_ONLY_ATTRIBUTES

COLUMNS = ["count", "index", "schema", "make", "make_all", "key", "self", "mro", "_", "_0", "_x", "__x", "__x__", "__name__", "__qualname__"]
COLUMNS += ["__dict__", "__doc__", "__module__", "__slots__", "__bases__", "class", "None", "a-b", "a.b", "1", "ä"]
COLUMNS += sorted(CLASS_ONLY_ATTRIBUTES)


@pytest.mark.slow
@pytest.mark.parametrize("name", COLUMNS)
def test_any_name_of_a_column_works(name, evaluator):
    rule = f"self.s <= (x.{name} for x in self.t)" if name.isidentifier() and name not in ("class", "None") else "self.s <= (x for x, _, _ in self.t)"
    text = f"from bloompy import *\nclass P(Bloom):\n    t = table({name + ', b -> c'!r})\n    s = scratch('v')\n    @rule\n    def r(self):\n        {rule}\n"
    p = exec_source(text)["P"](evaluator=evaluator)
    p.t.insert((1, 2, 3), (0, 2, 4))
    p.tick()
    assert p.s.rows() == {(0,), (1,)}
    row = max(p.t)
    assert row == (1, 2, 3) == tuple(row) == (*row,)
    assert (len(row), hash(row), row[0]) == (3, hash((1, 2, 3)), 1)
    assert repr(row) == f"Row({name}=1, b=2, c=3)"
    assert pickle.loads(pickle.dumps(row)) == copy.copy(row) == row
    assert row in p.t
    if name.isidentifier() and name not in ("class", "None"):
        assert getattr(row, name) == 1
    with pytest.raises(AttributeError):
        row.nothere  # noqa: B018


@pytest.mark.parametrize("name", sorted(TUPLE_ATTRIBUTES))
def test_a_column_cannot_take_what_every_row_has_for_itself(name):
    with pytest.raises(SchemaError, match=f"a column cannot be named '{name}'") as caught:
        table(f"a, {name}")
    assert "choose another" in caught.value.hint


def test_a_row_class_may_have_such_columns_as_well():
    class Reflected(Row):
        schema: str
        make: int

    assert Reflected("a", 1).schema == "a"
    assert Reflected("a", make=1).make == 1
    assert Reflected.schema.names == ("schema", "make")
    assert Reflected.make(("a", 1)) == ("a", 1)


@pytest.mark.parametrize(
    "name", ["tick", "me", "now", "step", "rand", "dead_letter", "_machine", "_compile", "_helper_names", "_declared", "__dict__", "__init__", "__len__", "__bool__", "__name__", "__doc__"]
)
def test_a_name_of_every_instance_is_reserved(name):
    for declared in ("table('a')", "param(3)", "lattice.lset()"):
        with pytest.raises(ReservedName, match=f"'{name}' is a name") as caught:
            exec_source(f"from bloompy import *\nclass P(Bloom):\n    {name} = {declared}\n")
        assert caught.value.hint == "choose another name"


@pytest.mark.usefixtures("misleading_rules")  # The module has no rules.
def test_a_collection_of_a_module_may_be_named_like_its_inner_workings():
    p = exec_source(
        "from bloompy import *\nclass Q(Bloom):\n    _name = interface.input('a')\nclass P(Bloom):\n    q = module(Q)\n"
    )["P"]()
    p.q._name.insert(1)
    p.tick()
    assert p.q._name.rows() == {(1,)}
    assert repr(p.q) == "<module q: dead_letter>"


class P(Bloom):
    t = table("k: int, s -> v: float")
    one = table("x")
    given = interface.input("a")
    kept = scratch("a")
    most = lattice.lmax()
    limit = param(3)


CALLS = [
    (lambda p: p.one.insert(p.t), RowError, "is not a row, but has rows", "insert(*rows)"),
    (lambda p: p.one.insert(iter([1])), RowError, "is not a row, but has rows", "insert(*rows)"),
    (lambda p: p.one.insert(x for x in (1, 2)), RowError, "is not a row, but has rows", "insert(*rows)"),
    (lambda p: p.t.delete((1, ["a"])), RowError, "cannot be a key, since it is not hashable", "write (k, s)"),
    (lambda p: p.t[[1, "a"]], RowError, "cannot be a key, since it is not hashable", "write (k, s)"),
    (lambda p: p.t.get([1, "a"]), RowError, "cannot be a key, since it is not hashable", "write (k, s)"),
    (lambda p: [1] in p.one, RowError, "cannot be a key, since it is not hashable", "write x"),
    (lambda p: p.t.on_insert(None), UsageError, r"t.on_insert\(None\): this cannot be called", "function that takes a row"),
    *((lambda p, now=now: p.tick(now), UsageError, "is not a time", "seconds of the clock") for now in ("1", math.nan, math.inf, True, 10**400)),
    (lambda p: P(3), ParameterError, r"P\(me=3\): an address must be a str", "parameters by name"),
    (lambda p: P(clock=5), ParameterError, "cannot be called", "returns seconds"),
]


@pytest.mark.parametrize(("call", "kind", "message", "hint"), CALLS)
def test_an_argument_that_cannot_be_meant_is_an_error_at_once_and_changes_nothing(call, kind, message, hint):
    p = P()
    p.t.insert((1, "a", 2.0))
    p.tick(now=1.0)
    with pytest.raises(kind, match=message) as caught:
        call(p)
    assert isinstance(caught.value, BloomError)
    assert hint in caught.value.hint
    p.tick(now=2.0)
    assert (p.step, p.t.rows(), p.one.rows()) == (2, {(1, "a", 2.0)}, set())


@pytest.mark.parametrize(("name", "what"), [("given", "an input"), ("kept", "a scratch"), ("most", "a lattice")])
def test_what_has_no_rows_to_delete_says_so(name, what):
    with pytest.raises(AttributeError, match=f"{name} is {what}, and only a table can delete or replace rows"):
        getattr(P(), name).delete(1)
    assert not hasattr(P().t, "remove")

"""The class keyword `state`: which tables become delayed, and the rules that take and restore snapshots."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, interface, lattice, module, rule, scratch, table
from bloompy.errors import DeclarationError
from bloompy.language.ir.printer import rule_text
from bloompy.std.kvs import KeyValueStore
from bloompy_paxos.snapshots import Snapshots
from tests.misleading import misleading_rules_accepted


class FakeLog(Bloom):
    """Asks for a snapshot and restores one when it is told to."""

    image = interface.input("table: str -> rows: frozenset")
    wanted = interface.output("no: int")
    restoring = interface.output("no: int")
    restored = interface.output("table: str, rows: tuple")

    take = interface.input("no: int")
    give = interface.input("table: str, row: tuple")
    began = interface.input("no: int")
    taken = table("table: str, row: tuple")

    @rule
    def work(self):
        self.wanted <= self.take
        self.taken <= ((i.table, row) for i in self.image for row in i.rows)
        self.restoring <= self.began
        self.restored <= ((g.table, (g.row,)) for g in self.give)


with misleading_rules_accepted():  # The tests fill the state directly, without a log.

    class Accounts(Snapshots, state=("kvs", "account", "total", "most", "parts")):
        """State of every shape: a store, tables, one row, lattices, lattice columns; and a durable table that is none."""

        log = module(FakeLog)
        kvs = module(KeyValueStore)
        account = table("name: str -> amount: int", durable=True)
        total = table("-> n: int", durable=True)
        most = lattice.lmax(durable=True)
        parts = table("key: str -> best: lmax, all: lset", durable=True)
        note = table("text: str", durable=True)

        put = interface.input("key, value")
        add = interface.input("n: int")
        take = interface.input("no: int")
        began = interface.input("no: int")
        give = interface.input("table: str, row: tuple")

        @rule
        def glue(self):
            self.kvs.put <= (((p.key, p.value), p.key, p.value) for p in self.put)
            self.total <+- ((a.n,) for a in self.add)
            self.most <= (a.n for a in self.add)
            self.parts <= ((str(a.n % 2), a.n, a.n) for a in self.add)
            self.log.take <= self.take
            self.log.began <= self.began
            self.log.give <= self.give


def delayed(program: type[Bloom]) -> set[str]:
    return {one.name for one in program.program_ir.collections if one.delayed}


def texts(program: type[Bloom]) -> list[str]:
    return [rule_text(one, program.program_ir) for one in program.program_ir.rules if one.label.endswith(".snapshots")]


STATE = ("account", "total", "most", "parts")


def make(numbers: tuple[int, ...] = (1, 4, 3), **options: Any) -> Accounts:
    program = Accounts(**options)
    program.account.insert(("ann", 1), ("bob", 2))
    program.note.insert(("mine",))
    program.put.insert(("k", "v"), ("l", 7))
    for number in numbers:
        program.add.insert((number,))
        program.tick()
    program.tick()
    return program


def state(program: Accounts) -> dict[str, Any]:
    found = {name: getattr(program, name) for name in STATE} | {"kvs.store": program.kvs.store}
    return {name: one.value if hasattr(one, "value") else set(map(tuple, one)) for name, one in found.items()}


# --- what the keyword does to a program -------------------------------------------------------------------------


def test_what_is_named_becomes_delayed_and_gets_rules_where_the_class_is_declared() -> None:
    assert delayed(Accounts) == {"kvs.store", *STATE}
    assert Accounts.program_ir.by_name["note"].durable
    assert not KeyValueStore.program_ir.by_name["store"].delayed
    assert texts(Accounts)[:6] == [
        "self.log.image <= (('kvs.store', agg.collect_set((x.key, x.value))) for w in self.log.wanted for x in self.kvs.store)",
        "self.kvs.store <- ((x.key, x.value) for r in self.log.restoring for x in self.kvs.store)",
        "self.kvs.store <+- ((key, value) for _r in self.log.restored if _r.table == 'kvs.store' for key, value in _r.rows)",
        "self.log.image <= (('account', agg.collect_set((x.name, x.amount))) for w in self.log.wanted for x in self.account)",
        "self.account <- ((x.name, x.amount) for r in self.log.restoring for x in self.account)",
        "self.account <+- ((name, amount) for _r in self.log.restored if _r.table == 'account' for name, amount in _r.rows)",
    ]
    found = [one for one in Accounts.program_ir.rules if one.label == "Accounts.snapshots"]
    assert [one.statement for one in found] == list(range(14))
    assert {Path(one.span.file).name for one in found} == {"test_snapshots.py"}
    assert "class Accounts" in found[0].span.text


with misleading_rules_accepted():

    class Savings(Accounts, state="rate"):
        """Names one more."""

        rate = table("-> percent: float", durable=True)


class Left(Snapshots, state=("a",)):
    a = table("n: int", durable=True)


class Right(Snapshots, state=("b",)):
    b = table("n: int", durable=True)


class Both(Left, Right):
    """From two sides, and without a log."""

    other = table("n: int", durable=True)


def test_subclasses_have_the_state_of_all_their_bases_and_add_to_it() -> None:
    assert delayed(Savings) == delayed(Accounts) | {"rate"}
    assert texts(Savings)[0] == "self.log.image <= (('rate', agg.collect_set((x.percent,))) for w in self.log.wanted for x in self.rate)"
    assert delayed(Both) == {"a", "b"}
    assert texts(Both) == []


class Outer(Bloom):
    """Has the whole thing as a module."""

    accounts = module(Accounts)
    put = interface.input("key, value")
    take = interface.input("no: int")

    @rule
    def glue(self):
        self.accounts.put <= self.put
        self.accounts.take <= self.take


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_rewritten_program_may_be_a_module(evaluator: str) -> None:
    program = Outer(evaluator=evaluator)
    program.put.insert(("k", "v"))
    program.tick()
    program.tick()
    program.take.insert((1,))
    program.tick()
    assert ("kvs.store", ("k", "v")) in set(map(tuple, program.accounts.log.taken))
    assert "accounts.kvs.store" in delayed(Outer)


# --- what the rules do ------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_snapshot_has_all_of_the_state_and_replaces_another_state(evaluator: str) -> None:
    first, second = make(evaluator=evaluator), make((1,), evaluator=evaluator, debug=True)
    first.take.insert((1,))
    first.tick()
    second.account.insert(("eve", 6))
    second.account.upsert(("ann", 5))
    second.put.insert(("m", 0))
    second.note.insert(("stays",))
    second.tick()
    second.tick()
    second.began.insert((1,))
    second.give.insert(*first.log.taken)
    second.tick()
    second.tick()
    assert state(second) == state(first)
    assert set(second.note) == {("mine",), ("stays",)}


# --- what is wrong ----------------------------------------------------------------------------------------------


def wrong(*names: str) -> DeclarationError:
    with pytest.raises(DeclarationError) as caught:

        class Wrong(Snapshots, state=names):
            log = module(FakeLog)
            kvs = module(KeyValueStore)
            empty = module(FakeLog)
            account = table("a", durable=True)
            memory = table("a")
            passing = scratch("a")
            soft = table("a", durable=True, ttl_s=3)

    return caught.value


@pytest.mark.parametrize(
    ("name", "message", "hint"),
    [
        ("acount", "state= names 'acount'", "did you mean account"),
        ("ledger", "state= names 'ledger'", "it has kvs, account, soft"),
        ("memory", "the table 'memory' is not durable", "declare it with durable=True"),
        ("soft", "rows of soft expire by the clock of each replica", "delete them by a command"),
        ("passing", "the scratch 'passing' is not durable", "only tables with durable=True can be state"),
        ("empty", "the module 'empty' has no durable tables", "remove it from state="),
        ("log", "the log 'log' cannot be part of the state", "name the tables that the log's commands change"),
    ],
)
def test_a_name_that_is_no_state_is_told_with_what_there_is(name: str, message: str, hint: str) -> None:
    error = wrong(name)
    assert "Wrong" in str(error)
    assert message in str(error)
    assert hint in str([*error.__notes__, error])
    assert error.filename == __file__
    assert "class Wrong" in (error.text or "")


def test_a_class_without_durable_tables_is_told_how_to_have_some() -> None:
    with pytest.raises(DeclarationError, match="state= names 'a'") as caught:

        class None_(Snapshots, state=("a",)):
            b = table("n")

    assert "declare a table with durable=True" in str([*caught.value.__notes__, caught.value])

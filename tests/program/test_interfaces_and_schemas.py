"""A class uses its own interfaces, takes the schemas of other collections, and learns if a module has no implementation."""

import re
import warnings

import pytest

from bloompy import (
    Bloom,
    Row,
    channel,
    exec_source,
    expired,
    interface,
    key,
    lattice,
    loopback,
    module,
    periodic,
    rule,
    scratch,
    stdio,
    table,
)
from bloompy.errors import ArityError, DeclarationError, MisleadingRule
from bloompy.language.analysis.checking import check
from bloompy.language.analysis.interfaces import abstract_modules
from bloompy.sim import Simulation
from bloompy.testing.centralized_evaluation import together


class Protocol(Bloom):
    ask = interface.input("n: int")
    answer = interface.output("n: int")


class Countdown(Bloom):
    ask = interface.input("n")
    answer = interface.output("n")
    last = table("-> n")

    @rule
    def count(self):
        self.answer <= self.ask
        self.ask <= (a.n - 1 for a in self.answer if a.n > 0)
        self.last <+- (len(self.answer) for _ in self.ask)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_class_reads_its_outputs_and_fills_its_inputs(evaluator):
    node = Countdown(evaluator=evaluator)
    node.ask.insert(2)
    node.tick()
    assert set(node.answer) == {(0,), (1,), (2,)}
    node.tick()
    assert not node.answer
    assert node.last.n == 3


def test_an_input_that_its_own_class_fills_still_gets_rows_from_outside():
    class Outer(Bloom):
        inner = module(Countdown)

    assert not [finding for finding in check(Countdown).findings if finding.level == "warning"]
    assert check(Countdown).points[0].way[0].collection == "ask"
    assert check(Outer).points[0].way[0].collection == "inner.ask"


class Placed(Row):
    at: str = key(at=True)
    n: int


SOURCES = [
    table("a: str -> b: int"),
    scratch("a -> best: lmax"),
    interface.input("a, b = private"),
    interface.output("a -> b"),
    channel("no: int -> @to: str"),
    channel(Placed),
    loopback("a, b"),
    expired(table("a", ttl_s=1)),
    periodic(1),
    stdio(),
]


@pytest.mark.parametrize("declare", [table, scratch, interface.input, interface.output, loopback, channel])
def test_each_kind_takes_the_columns_of_each_kind(declare):
    for source in SOURCES:
        schema = declare(source.schema).schema
        assert schema.with_address(None) == source.schema.with_address(None)
        assert schema.address == ((source.schema.address or 0) if declare is channel else None)


def test_the_place_of_a_row_stays_where_the_kind_allows_one():
    placed = table(Placed)
    assert [declare(placed.schema).schema.address for declare in (channel, scratch, table, interface.input)] == [0, 0, 0, None]


def test_a_table_with_the_columns_of_a_channel_is_a_buffer_at_the_sender():
    class Sender(Bloom):
        pipe = channel("@to, no -> text: str")
        send = interface.input(pipe.schema)
        buffer = table(pipe.schema, durable=True)
        got = table(buffer.schema)

        @rule
        def deliver(self):
            self.buffer <= self.send
            self.pipe <~ self.buffer
            self.got <= self.pipe

    sim = Simulation()
    a = sim.add(Sender, "a")
    b = sim.add(Sender, "b")
    a.send.insert(("b", 1, "hi"))
    sim.run(for_s=1)
    assert set(a.buffer) == set(b.got) == {("b", 1, "hi")}
    assert not b.buffer


class Asker(Bloom):
    service = module(Protocol)
    answers = table(service.answer.schema)

    @rule
    def keep(self):
        self.answers <= self.service.answer


def test_lattices_modules_and_bases_have_schemas():
    class Borrower(Protocol):
        top = lattice.lmax()
        asker = module(Asker)
        of_lattice = scratch(top.schema)
        of_module = table(asker.service.ask.schema)
        of_base = table(Protocol.ask.schema)

    assert Borrower.of_lattice.schema == Borrower.top.schema
    assert Borrower.of_module.schema == Borrower.of_base.schema == Protocol.ask.schema


def test_mistakes_with_schemas_are_explained():
    with pytest.raises(DeclarationError, match=r"write \.schema"):
        table(Protocol.ask)
    with pytest.raises(DeclarationError, match="needs an address column"):
        channel(lattice.lmax().schema)
    with pytest.raises(AttributeError, match=r"module\(Protocol\) has no collection 'aks'"):
        table(module(Protocol).aks.schema)


def test_a_class_with_an_abstract_module_gets_no_instance():
    class Outer(Bloom):
        asker = module(Asker)

    for _ in range(2):
        with pytest.raises(MisleadingRule, match=r"(?s)asker\.service is abstract.*subclass of Protocol") as caught:
            Outer()
        assert caught.value.filename == __file__
    assert "abstract" in [finding.kind for finding in check(Outer).findings]


def test_a_subclass_may_choose_the_implementation():
    class Echo(Protocol):
        @rule
        def echo(self):
            self.answer <= self.ask

    with warnings.catch_warnings(action="error"):

        class Complete(Asker):
            service = module(Echo)

        Complete()
    assert "abstract" not in [finding.kind for finding in check(Complete).findings]


@pytest.mark.slow
def test_the_placeholder_in_a_log_adapter_is_not_abstract():
    from tests.boom.other_logs import OnBoomPaxos  # Compiling it takes a while.

    assert not [*abstract_modules(OnBoomPaxos.program_ir)]


def test_a_stage_may_take_out_the_rules_of_a_module():
    class Network(Bloom):
        countdown = module(Countdown)
        link = table("@src, dst")
        back = scratch(link.schema)

        @rule
        def reverse(self):
            self.back <= ((x.dst, x.src) for x in self.link)

    with warnings.catch_warnings(action="error"):
        together(Network)()
    assert "abstract" not in [finding.kind for finding in check(Network).findings]


LOG = """
from bloompy import Bloom, interface, param, rule, table

class Log(Bloom):
    first = param(("tea", 2))
    got = interface.input("payload, payloads")
    entry = table("item, amount")

    @rule
    def keep(self):
        self.entry {}
"""


def hinted_form(statement, case):
    with pytest.raises(ArityError) as caught:
        exec_source(LOG.format(statement))
    return re.search(f"{case}, write ([^;]+)", caught.value.hint)[1]


def entries_after(statement, *entries):
    node = exec_source(LOG.format(statement))["Log"]()
    node.entry.insert(*entries)
    node.got.insert((("tea", 2), (("tea", 2),)))
    node.tick()
    node.tick()
    return set(node.entry)


@pytest.mark.parametrize(
    ("statement", "value"),
    [
        ("<= ({} for g in self.got)", "g.payload"),
        ("<+ [{} for g in self.got]", "g.payloads[0]"),
        ("<+- ({} for g in self.got)", "g.payload or self.first"),
        ("<= ({} for payload, _ in self.got)", "payload"),
        ("<= {}", "self.first"),
    ],
)
def test_the_hint_for_a_value_that_is_one_row_runs(statement, value):
    assert entries_after(statement.format(hinted_form(statement.format(value), "one row"))) == {("tea", 2)}


def test_the_hint_for_a_deleted_value_runs():
    form = hinted_form("<- (g.payload for g in self.got)", "one row")
    assert entries_after(f"<- ({form} for g in self.got)", ("tea", 2), ("jam", 1)) == {("jam", 1)}


def test_the_hint_for_a_value_with_several_rows_runs():
    form = hinted_form("<= (g.payloads for g in self.got)", "holds rows")
    assert entries_after(f"<= {form.replace('…', 'g in self.got')}") == {("tea", 2)}

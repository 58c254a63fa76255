"""Single promises about the user's classes, which the random judge of `test_round_trips.py` does not draw."""

import enum
import math
import pickle
import sys
from abc import ABC
from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import InitVar, dataclass, field, make_dataclass
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, Generic, NamedTuple, NewType, TypeVar

import attrs
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.msgpack import Ext

from bloompy import Bloom, Node, Row, channel, frozendict, interface, lattice, rule, scratch, table
from bloompy.errors import (
    DoubtfulTest,
    GroupMismatch,
    MisleadingRule,
    NotPartitionable,
    RowError,
    RuleError,
    StoreError,
    UsageError,
    WireError,
)
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Column, schema_of
from bloompy.stages import partitioned
from bloompy.testing.model_checker import Model
from bloompy.values.partition_hash import partition_of
from bloompy_paxos import replicated
from tests.pooled_simulations import simulation
from tests.texts import any_text

T = TypeVar("T")
UserId = NewType("UserId", int)


@dataclass(frozen=True)
class Command:
    key: str


@dataclass(frozen=True)
class Get(Command):
    pass


@dataclass(frozen=True)
class Put(Command):
    value: float


@dataclass(frozen=True)
class Box(Generic[T]):  # noqa: UP046  # Users write this form too, and `new_python` tests the other.
    content: T


@attrs.frozen
class Payment:
    user: UserId
    cents: int = attrs.field(validator=attrs.validators.gt(0))
    note: Annotated[str, msgspec.Meta(max_length=3)] = None


@dataclass(frozen=True)
class Interval:
    start: int
    end: int

    def __post_init__(self):
        assert self.start <= self.end, "it ends too early"
        object.__setattr__(self, "length", self.end - self.start)


class Role(enum.Enum):
    FOLLOWER = 1
    LEADER = 2


class Point(NamedTuple):
    x: int
    y: int


class Link(Row):
    source: str
    role: Role


class Settings(Mapping):
    """A frozen mapping of the user's own."""

    def __init__(self, items):
        self._items = dict(items)

    def __getitem__(self, key):
        return self._items[key]

    def __iter__(self):
        return iter(self._items)

    def __len__(self):
        return len(self._items)

    def __hash__(self):
        return hash(frozenset(self._items.items()))


def codec_of(annotation):
    return RowCodec("t", schema_of([Column("value", annotation, str(annotation), key=False)]), guarded=True)


def received(codec, data):
    """Return the only value in some bytes, or raise the error for which it is rejected."""
    errors = []
    rows = codec.decode(data, errors.append)
    if errors:
        raise errors[0]
    return rows[0][0]


def sent(annotation, value):
    return received(codec_of(annotation), codec_of(annotation).encode([(value,)]))


def tagged(tree):
    return msgspec.msgpack.encode([[Ext(6, msgspec.msgpack.encode(tree))]])


def keeper(Key):
    class Keeper(Bloom):
        kept = table("key: Key -> no: int", durable=True)

    return Keeper


# --- what comes back


@pytest.mark.parametrize("note", ["metres", ["metres"], make_dataclass("Unit", ["name"])("metres")], ids=["text", "list", "data class"])
def test_a_type_may_have_notes_for_other_tools(note):
    length = Annotated[int, note]
    for annotation, value in [(length, 3), (tuple[length, ...], (3,)), (tuple[length, ...] | None, None), (Box[length], Box(3))]:
        assert sent(annotation, value) == value
        sim = simulation()
        node = sim.add(keeper(annotation), "a")
        with pytest.raises(RowError):
            node.program.kept.insert(("far", 1))
        node.program.kept.insert((value, 1))
        sim.run(1)
        node.crash()
        node.restart()
        sim.run(1)
        assert set(node.program.kept) == {(value, 1)}


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Box[Command], Box(Put("x", 1))),
        (Box[date], Box(date.min)),
        (Box, Box(Box(frozendict(a=1)))),
        (Payment, Payment(UserId(1), 5)),
        (Link, Link("a", Role.LEADER)),
        (Settings, Settings({"a": (1, 2)})),
        (Settings[str, Role], Settings({"a": Role.LEADER})),
        (Command, Put("x", 2**53 + 1)),
        (Put, Put("x", 2**53 + 1)),
        (Box[Decimal], Box(5)),
    ],
)
def test_a_value_comes_back_with_its_class(annotation, value):
    assert (sent(annotation, value), type(sent(annotation, value))) == (value, type(value))


def test_attributes_that_post_init_derives_are_there_in_both_forms():
    assert sent(Interval, Interval(1, 4)).length == sent(Interval | Get, Interval(1, 4)).length == 3


def test_a_subclass_may_be_defined_after_the_node_has_started():
    class Event(ABC):  # noqa: B024
        pass

    sender = codec_of(Event)
    receiver = codec_of(Event)
    for name in ("Joined", "Left"):
        event = make_dataclass(name, [("who", str)], bases=(Event,), frozen=True, slots=True)("a")
        assert received(receiver, sender.encode([(event,)])) == event


def test_a_receiver_may_declare_a_wider_type():
    for wider in (Get | Put, Command):
        assert received(codec_of(wider), codec_of(Put).encode([(Put("x", 1.5),)])) == Put("x", 1.5)


def test_a_column_freezes_a_dict_and_checks_its_items():
    class Shards(Bloom):
        config = table("no -> shards: frozendict[int, frozendict[str, Role]]")
        point = table("at: Point")

    shards = Shards()
    shards.config.insert((1, {1: {"a": Role.LEADER}}))
    shards.point.insert(Point(1, 2))
    shards.tick()
    assert repr(shards.config[1].shards) == "frozendict({1: frozendict({'a': <Role.LEADER: 2>})})"
    assert [row.at.y for row in shards.point] == [2]
    with pytest.raises(RowError, match="config.shards"):
        shards.config.insert((2, {"one": {}}))


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_rule_may_put_a_dict_into_a_frozendict_column(evaluator):
    class Shards(Bloom):
        join = interface.input("shard, owner")
        config = table("-> owners: frozendict[int, str]", default={})
        inverse = scratch("shards: frozendict[str, int]")

        @rule
        def joining(self):
            self.config <+- (({**self.config.owners, j.shard: j.owner},) for j in self.join)
            self.inverse <= (({owner: shard for shard, owner in c.owners.items()},) for c in self.config)

    shards = Shards(evaluator=evaluator)
    for shard in range(100):
        shards.join.insert((shard % 2, str(shard)))
        shards.tick()
    shards.tick()
    assert set(shards.inverse) == {(frozendict({"98": 0, "99": 1}),)}


@pytest.mark.slow
@given(st.dictionaries(any_text() | st.integers(), st.integers()))
def test_a_frozendict_keeps_its_order_but_does_not_compare_it(items):
    forwards = frozendict(items)
    backwards = frozendict(reversed(items.items()))
    assert forwards == backwards == items == pickle.loads(pickle.dumps(forwards))
    assert (hash(forwards), partition_of(forwards, 101)) == (hash(backwards), partition_of(backwards, 101))
    assert list(sent(frozendict, backwards)) == list(backwards)
    assert (forwards | {0: 1}, {0: 1} | forwards) == (items | {0: 1}, {0: 1} | items)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
@pytest.mark.parametrize("default", [Role.FOLLOWER, Put("x", 1), Point(1, 2), frozendict(a=1), (date.min, 1), frozenset(Role)])
def test_any_value_can_be_a_default(default, evaluator):
    class Server(Bloom):
        asked = table("name")
        state = table("name -> value", default=default)
        answer = scratch("name -> value")

        @rule
        def answering(self):
            self.answer <= ((a.name, self.state[a.name].value) for a in self.asked)

    server = Server(evaluator=evaluator)
    server.asked.insert("a")
    server.tick()
    assert repr(server.answer["a"].value) == repr(server.state["a"].value) == repr(default)


# --- what is refused


def test_two_classes_of_one_name_are_refused():
    base = make_dataclass("Base", [], frozen=True)
    twins = [make_dataclass("Twin", [], bases=(base,), frozen=True) for _ in range(2)]
    twins[0].__module__ = "elsewhere"
    for twin in twins:
        with pytest.raises(WireError, match=r"(?s)elsewhere.Twin and .*Twin have the same name.*rename one"):
            sent(base, twin())


def test_data_outside_the_fields_is_not_dropped():
    base = make_dataclass("Base", [], frozen=True)

    class Undecorated(base):
        def __init__(self, amount):
            self.amount = amount

    with pytest.raises(WireError, match="would lose its attribute 'amount'"):
        sent(base, Undecorated(5))


def test_a_class_that_needs_its_constructor_is_refused_each_time():
    failure = make_dataclass("Failure", [("code", int)], bases=(Exception,), frozen=True)
    codec = codec_of(failure | Get)
    for _ in range(2):
        with pytest.raises(WireError, match="Failure"):
            codec.encode([(failure(1),)])


def test_a_tuple_that_equals_no_plain_one_needs_its_type():
    class Strict(Point):
        __hash__ = tuple.__hash__

        def __eq__(self, other):
            return type(other) is Strict and self[:] == other[:]

    assert sent(Point, Strict(1, 2)) == Strict(1, 2)
    with pytest.raises(WireError, match="Strict would come back as a plain tuple"):
        sent(Any, Strict(1, 2))


def test_the_items_of_any_mapping_must_fit_to_be_sent():
    with pytest.raises(WireError, match="is not of type"):
        sent(Settings[str, int], Settings({"a": "one"}))


def test_a_lattice_has_the_values_that_it_declares():
    class lcount(lattice.Lattice):
        bottom = 0
        values = int
        merge = staticmethod(max)

    assert sent(lcount, 2**70) == 2**70
    with pytest.raises(WireError, match="2.5 is not of type int"):
        codec_of(lcount).encode([(2.5,)])


@pytest.mark.parametrize(
    ("tree", "message"),
    [
        (["this", {}], "declares no class 'this'"),
        (["Link", {}], "declares no class 'Link'"),
        ([6, ["2024-01-01", "this/zone", 0]], "no time zone"),
        (["Payment", {"user": "ann", "cents": 1}], "Payment.user is 'ann', which is not of type int"),
        (["Payment", {"user": 1, "cents": 0}], "'cents' must be > 0"),
        (["Payment", {"user": 1, "cents": 1, "note": "long"}], "Payment.note is 'long'"),
        (["Payment", {"user": 1}], "no value for its field 'cents'"),
        (["Interval", {"start": 2, "end": 1}], "it ends too early"),
        (["Box", {"content": [1, [Ext(2, (n * (2**61 - 1)).to_bytes(12)) for n in range(200)]]}], "different hashes"),
        (["Box", {"content": msgspec.Raw(b"\x92\x00\x91" * 40 + b"\x01")}], "nested deeper"),
        ("text", "is not of type"),
    ],
)
def test_the_value_of_a_peer_is_checked_and_imports_nothing(tree, message):
    with pytest.raises(WireError, match=message):
        received(codec_of(Payment | Interval | Box), tagged(tree))
    assert "this" not in sys.modules


_ATOMS = st.integers(-1, 12) | st.sampled_from([None, "Box", "Role", "Point", "Settings", "LEADER", "sNaN", 0.5, Ext(6, b"")])
_NAMES = st.sampled_from(["content", "x", "y", "key"])


@pytest.mark.slow
@given(st.recursive(_ATOMS, lambda inner: st.tuples(_ATOMS, inner) | st.lists(inner) | st.dictionaries(_NAMES, inner)))
def test_a_malformed_value_costs_only_its_own_row(tree):
    rows = [[Ext(6, msgspec.msgpack.encode(tree))], [tree], [{"key": "last"}]]
    errors = []
    decoded = codec_of(Box | Role | Point | Settings | Get).decode(msgspec.msgpack.encode(rows), errors.append)
    assert decoded[-1] == (Get("last"),)
    assert len(decoded) + len(errors) == 3


class Sender(Bloom):
    order = interface.input("to, key")
    request = channel("@to, command: Command")
    ordered = table("to, key")

    @rule
    def sending(self):
        self.ordered <= self.order
        self.request <~ ((o.to, Get(o.key)) for o in self.order)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_message_with_a_wrong_field_fails_its_tick_unless_it_stays_at_the_node(evaluator):
    with Node(Sender(), listen="127.0.0.1:0") as other, Node(Sender(evaluator=evaluator), listen="127.0.0.1:0") as node:
        node.call_sync("order", (node.address, None), reply="ordered")
        with pytest.raises(WireError, match=r"(?s)request.command: the field Get.key is None.*`key: str \| None`"):
            node.call_sync("order", (other.address, None), reply="ordered")
        assert set(node.program.ordered) == {(node.address, None)}


@pytest.mark.slow
def test_a_group_commits_no_tick_with_such_a_message():
    sim = simulation(dead_letters="allow")
    group = sim.add(replicated(Sender), "g")
    sim.add(Sender, "b")
    group.order.insert(("b", None), ("b", "x"))
    sim.run(for_s=1)
    assert set(group.ordered) == {("b", "x")}


def test_a_model_objects_to_such_a_message():
    model = Model(allow="no properties")
    model.add(Sender, "a")
    model.add(Sender, "b")
    model.input("a", "order", ("b", None))
    with pytest.raises(DoubtfulTest, match='(?s)would refuse a row of .request.*Get.key is None.*allow="refused values"'):
        model.explore(progress=False).raise_if_failed()


@pytest.mark.slow
@pytest.mark.parametrize("as_group", [False, True])
@pytest.mark.parametrize(("annotation", "key"), [(Command, Put("x", math.nan)), (Any, (1, math.nan))])
def test_no_part_of_a_stored_key_is_nan(annotation, key, as_group):
    sim = simulation(dead_letters="allow")
    node = sim.add(replicated(keeper(annotation)) if as_group else keeper(annotation), "a")
    node.kept.insert((key, 1))
    sim.run(for_s=1)
    assert not node.kept
    assert ["has NaN in it" in letter.error for letter in node.dead_letter] == [True]


@pytest.mark.parametrize(
    ("annotation", "message"),
    [
        (make_dataclass("Loose", ["x"]), "Loose cannot be hashed: make it frozen"),
        (make_dataclass("Listed", [("x", list[int])], frozen=True), "can be changed in place"),
        (make_dataclass("Seeded", [("x", InitVar[int])], frozen=True), "Seeded has an InitVar"),
        (complex, "complex is not known"),
    ],
)
def test_a_node_refuses_a_type_that_it_cannot_encode(annotation, message, tmp_path):
    with pytest.raises(UsageError, match=f"column 'key' of 'kept'.*{message}"), Node(keeper(annotation)(), store=tmp_path / "store"):
        pass


@pytest.mark.parametrize(
    ("annotation", "message"),
    [
        (make_dataclass("Unique", ["x"], frozen=True, eq=False), "a Unique equals only itself"),
        (make_dataclass("Vague", ["x"], frozen=True, namespace={"__eq__": lambda self, other: True}), "Vague has its own __eq__"),
    ],
)
def test_a_type_that_would_not_come_back_equal_is_refused_when_the_class_is_defined(annotation, message):
    with pytest.raises(MisleadingRule, match=f"column 'key' of 'kept'.*{message}") as caught:
        keeper(annotation)
    assert caught.value.filename == __file__


# --- classes that change


def versions(change):
    """Return the type of a key and two values, once before a change and once after it."""
    for is_later in (False, True):
        added = [("added", int, 7)] if is_later and change == "field" else []
        base = make_dataclass("Base", [("key", str)], frozen=True)
        first = make_dataclass("First", added, bases=(base,), frozen=True)
        second = make_dataclass("Second", [("day", date | str if is_later else date)], bases=(base,), frozen=True)
        yield base if is_later or change != "base class" else first | second, first("x"), second("x", date.min)


@pytest.mark.slow
@pytest.mark.parametrize("place", ["node", "simulation", "group"])
@pytest.mark.parametrize("change", ["field", "annotation", "base class"])
def test_a_deleted_key_stays_deleted_after_its_class_has_changed(change, place, tmp_path):
    (old_type, *old_keys), (new_type, first, second) = versions(change)
    earlier = keeper(old_type)
    later = keeper(new_type)
    if place == "node":
        with Node(earlier(), store=tmp_path / "s.db") as node:
            node.program.kept.insert(*[(key, 1) for key in old_keys])
        for key, expected in ((first, {first, second}), (second, {second}), (second, set())):
            with Node(later(), store=tmp_path / "s.db") as node:
                assert {row.key for row in node.program.kept} == expected
                node.program.kept.delete(key)
        return
    if place == "group":
        earlier = replicated(earlier, keep=0)
        later = replicated(later, keep=0)
    sim = simulation(trace=False)
    node = sim.add(earlier, "a")
    node.kept.insert(*[(key, 1) for key in old_keys])
    for key, expected in ((first, {first, second}), (second, {second}), (second, set())):
        sim.run(for_s=0.5)
        node.restart(later)
        sim.run(for_s=2)
        for member in node.members if place == "group" else [node]:
            assert {row.key for row in member.kept} == expected
        node.kept.delete(key)


@pytest.mark.slow
def test_a_store_names_the_subclass_that_the_program_lacks_and_stays_whole(tmp_path):
    (base, first, _), _ = versions("field")
    with Node(keeper(base)(), store=tmp_path / "s.db") as node:
        node.program.kept.insert((first, 1))
    with pytest.raises(StoreError, match="(?s)declares no class 'First'.*define or import that class"):
        Node(keeper(make_dataclass("Base", [("key", str)], frozen=True))(), store=tmp_path / "s.db").start()
    with Node(keeper(base)(), store=tmp_path / "s.db") as node:
        assert set(node.program.kept) == {(first, 1)}


def test_the_class_of_a_column_may_be_renamed():
    earlier, later = (make_dataclass(name, [("backup", str, None)], frozen=True) for name in ("View", "Epoch"))
    data = codec_of(earlier).encode([(earlier(),)])
    assert received(codec_of(later), data) == later()
    assert received(codec_of(later | earlier), data) == earlier()


def test_a_store_refuses_a_class_under_which_two_keys_are_equal(tmp_path):
    earlier, later = (make_dataclass("Seat", fields, frozen=True) for fields in ([("row", int), ("place", int)], [("row", int)]))
    with Node(keeper(earlier)(), store=tmp_path / "s.db") as node:
        node.program.kept.insert((earlier(1, 1), 1), (earlier(1, 2), 2))
    with pytest.raises(StoreError, match=r"two rows of 'kept' have the key Seat\(row=1\)"):
        Node(keeper(later)(), store=tmp_path / "s.db").start()
    with Node(keeper(earlier)(), store=tmp_path / "s.db") as node:
        assert len(node.program.kept) == 2


def seat_classes(change):
    """Return a class of keys, and a later version whose `==` no longer sees the field `place`."""
    remaining = [] if change == "removed" else [("place", int, field(compare=False))]
    return [make_dataclass("Seat", [("row", int), *fields], frozen=True) for fields in ([("place", int)], remaining)]


@pytest.mark.slow
@pytest.mark.parametrize("keep", [0, 1000], ids=["from a checkpoint", "from the log"])
@pytest.mark.parametrize("change", ["removed", "not compared"])
def test_a_replica_refuses_a_class_under_which_two_keys_are_equal(change, keep):
    earlier, later = seat_classes(change)
    sim = simulation(trace=False)
    group = sim.add(replicated(keeper(earlier), keep=keep), "g")
    for place in (1, 2):
        group.kept.insert((earlier(1, place), place))
        sim.run(for_s=0.5)
    with pytest.raises(GroupMismatch, match=r"(?s)'kept'.*two rows have the key Seat\(row=1"):
        group.restart(replicated(keeper(later), keep=keep))
        sim.run(for_s=2)


@pytest.mark.slow
@pytest.mark.parametrize("change", ["removed", "not compared"])
def test_a_replica_takes_a_changed_class_if_the_keys_stay_apart(change):
    earlier, later = seat_classes(change)
    sim = simulation(trace=False)
    group = sim.add(replicated(keeper(earlier)), "g")
    group.kept.insert((earlier(1, 1), 1), (earlier(2, 1), 2))
    sim.run(for_s=0.5)
    group.kept.delete(earlier(1, 1))
    group.kept.insert((earlier(1, 2), 3))
    sim.run(for_s=0.5)
    group.restart(replicated(keeper(later)))
    sim.run(for_s=2)
    for member in group.members:
        assert {(row.key.row, row.no) for row in member.kept} == {(1, 3), (2, 2)}


@pytest.mark.parametrize("is_compared", [True, False])
def test_partitioned_refuses_equal_keys_that_get_different_partitions(is_compared):
    base = make_dataclass("Account", [("name", str)], frozen=True)
    noted = make_dataclass("Noted", [("note", int, field(compare=is_compared))], bases=(base,), frozen=True, eq=False)

    class Bank(Bloom):
        pay = channel("@to, account: base")
        known = table("account: base")

        @rule
        def remember(self):
            self.known <= (p.account for p in self.pay)

    with pytest.raises(NotPartitionable, match="Noted has eq=False") if is_compared else nullcontext():
        partitioned(Bank)
    owners = {partition_of(noted("x", note), 7) for note in range(20)}
    assert (len(owners) > 1) == is_compared


@pytest.mark.parametrize("as_group", [partitioned, replicated])
@pytest.mark.parametrize("is_in_key", [True, False])
def test_a_group_refuses_a_key_with_its_own_equality(as_group, is_in_key):
    vague = make_dataclass("Vague", [("name", str)], frozen=True, namespace={"__eq__": lambda self, other: True})
    key = vague if is_in_key else make_dataclass("Exact", [("name", str)], frozen=True)  # noqa: F841 - the schemas name it

    class Bank(Bloom):
        pay = channel("@to, account: key, payer: vague")
        known = table("account: key -> payer: vague")

        @rule
        def remember(self):
            self.known <= ((p.account, p.payer) for p in self.pay)

    with pytest.raises(RuleError, match="Vague has its own __eq__") if is_in_key else nullcontext():
        as_group(Bank)

"""Sender and receiver may declare the columns of a channel differently. Values reach the right columns, or the receiver says why not."""

from __future__ import annotations

import random
from datetime import date
from itertools import permutations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy import Bloom, Node, channel, row, rule, table
from bloompy.errors import WireError
from bloompy.language.ir.program import Collection, Program
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports import MemoryNetwork, TcpTransport
from bloompy.runtime.transports.column_names import attach, detach
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.schema import parse_schema
from bloompy.schema.column_matching import column_order
from tests.runtime.transports.test_transports import joining
from tests.runtime.waiting import PATIENCE_S, until
from tests.texts import any_text

pytestmark = pytest.mark.anyio

# --- the rule ---------------------------------------------------------------------------------------------------


def order_of(sent, declared):
    try:
        return column_order(sent, declared)
    except WireError:
        return None


@pytest.mark.parametrize(
    ("sent", "declared", "order"),
    [
        ("@to, payer, payee", "@to, payee, payer", (0, 2, 1)),
        ("@to, a, b, c", "b, c, @to, a", (2, 3, 0, 1)),
        ("@to, payer, payee", "@me, payee, payer", (0, 2, 1)),
        ("@to, x", "x, @me", (1, 0)),
        ("@to, x", "@me, x", (0, 1)),
        ("@to, x", "@me, y", (0, 1)),
        ("@to, no, text", "@to, no, body", (0, 1, 2)),
        ("@server, client", "server, @client", (0, 1)),
        ("@to, me", "@me, sender", (0, 1)),
        ("@server, client, no", "@me, server, no", (0, 1, 2)),
    ],
)
def test_columns_that_match(sent, declared, order):
    assert column_order(sent.split(", "), declared.split(", ")) == order


@pytest.mark.parametrize(
    ("sent", "declared", "why"),
    [
        ("@to, payer, payee", "@to, payee, receiver", "'payee' is at another position"),
        ("@to, a, b, sum", "@to, b, a, amount", "'a' is at another position"),
        ("@payer, payee", "@payee, payer", "'payer' is at another position"),
        ("@to, me, a", "@me, a, sender", "'me' is at another position"),
        ("@to, a, a", "@to, a, b", "'a' is at another position"),
        ("@to, a", "@to, a, b", "numbers of columns differ"),
        ("@to, a, b", "@to, a", "numbers of columns differ"),
    ],
)
def test_columns_that_do_not_match(sent, declared, why):
    with pytest.raises(WireError, match=f"sender declares '{sent}', and the receiver declares '{declared}': .*{why}"):
        column_order(sent.split(", "), declared.split(", "))


def test_no_value_reaches_another_column_than_that_of_its_name():
    """For all pairs of declarations with three of five names."""
    declarations = [
        [f"@{name}" if at == address else name for at, name in enumerate(names)] for names in permutations("abcde", 3) for address in range(3)
    ]
    matched = 0
    for sent in (one for one in declarations if [name[-1] for name in one] == ["a", "b", "c"]):
        for declared in declarations:
            order = order_of(sent, declared)
            ours, theirs = [name[-1] for name in sent], [name[-1] for name in declared]
            if all(ours.index(name) == theirs.index(name) for name in set(ours) & set(theirs)):
                assert order == (0, 1, 2), "this was right by position, and must stay so"
            if set(sent) == set(declared):
                assert order is not None
            if order is None:
                assert order_of(declared, sent) is None
                continue
            matched += 1
            misplaced = [name for name, source in zip(theirs, order, strict=True) if name in ours and ours[source] != name]
            if misplaced:  # the one exception: a single name, which one side gives to the address
                [name] = misplaced
                assert order == (0, 1, 2)
                assert f"@{name}" in (*sent, *declared)
            assert [order[at] for at in column_order(declared, sent)] == [0, 1, 2], "the way back undoes it"
    assert matched > 100


# --- frames -----------------------------------------------------------------------------------------------------


def codec(count_names=True, **channels):
    schemas = {name: parse_schema(text, lambda kind: eval(kind, {"date": date})) for name, text in channels.items()}
    program = Program("test", tuple(Collection(name, "channel", schema) for name, schema in schemas.items()), ())
    return FrameCodec(program, 10_000, count_names=count_names)


def frames_of(sender, frame_bytes=10_000, **letters):
    return list(sender.encode(letters, frame_bytes, lambda *given: pytest.fail(f"not sent: {given}")))


def taken(receiver, frames):
    """The rows that a receiver takes, by channel, and what it says of the others."""
    rows, refused = {}, []
    for frame in frames:
        for name, some in receiver.decode(frame, lambda reason, error: refused.append(f"{reason}: {error}")):
            rows.setdefault(name, []).extend(some)
    return rows, refused


PAYER, BANK = codec(pay="@to, payer, payee", ping="@to, no"), codec(pay="@to, payee, payer", ping="@me, number")


@pytest.mark.slow
@pytest.mark.parametrize("frame_bytes", [150, 400, 100_000])
def test_values_of_all_kinds_follow_their_names_in_frames_of_any_size(frame_bytes):
    columns = {"@to: str": "b", "day: date": date(2020, 1, 2), "big: int": 2**80, "tags": frozenset({1, (2, "x")}), "no: int": 0}
    orders = random.Random(1).sample(list(permutations(columns)), 6)
    for ours, theirs in zip(orders, orders[1:], strict=False):
        sent, wanted = ([tuple({**columns, "no: int": no}[name] for name in names) for no in range(40)] for names in (ours, theirs))
        frames = frames_of(codec(a=", ".join(ours), b="@to, x"), frame_bytes, a=sent, b=[("b", 1)])
        assert max(map(len, frames)) <= frame_bytes
        assert taken(codec(a=", ".join(theirs), b="x, @to"), frames) == ({"a": wanted, "b": [(1, "b")]}, [])


def test_each_frame_stands_alone():
    """So it does not matter which frames were lost, in which order they come, or which version of the sender made them."""
    senders = {PAYER: ("b", "ann", "bob"), BANK: ("b", "bob", "ann"), codec(pay="payee, @at, payer"): ("bob", "b", "ann")}
    frames = [frame for sender, sent in senders.items() for frame in frames_of(sender, pay=[sent])]
    assert taken(BANK, random.Random(1).choices(frames, k=30)) == ({"pay": [("b", "bob", "ann")] * 30}, [])


@pytest.mark.parametrize("declared", ["@to, payee, receiver", "@to, payer", "@to, payee: int, payer", "@me, x: int, y"])
def test_each_refused_row_is_reported_with_both_declarations_and_other_channels_pass(declared):
    frames = frames_of(PAYER, pay=[("b", "ann", "bob"), ("b", "eve", "bob")], ping=[("b", 1)])
    rows, refused = taken(codec(pay=declared, ping="@to, no"), frames)
    both = f"channel 'pay': the sender declares '@to, payer, payee', and the receiver declares '{declared.replace(': int', '')}'"
    assert rows == {"ping": [("b", 1)]}
    assert [one.startswith(f"unfit: [BLM406] {both}") for one in refused] == [True, True]


def test_an_undeclared_channel_is_reported_with_the_senders_declaration():
    assert taken(codec(ping="@to, no"), frames_of(PAYER, pay=[("b", "ann", "bob")])) == (
        {},
        ["undeclared: [BLM406] this program has no channel 'pay', which the sender declares as '@to, payer, payee'"],
    )


@pytest.mark.parametrize("name", ["pay", "p" * 40, "p" * 300])
def test_the_names_never_keep_a_row_from_being_sent(name):
    """A row has the room that it would have without names. If they do not fit beside it, only the same declaration takes it."""
    sender, other = codec(**{name: "@to, a_long_name, another_one"}), codec(**{name: "@to, another_one, a_long_name"})
    largest = 1000 - len(name) - 16 - len(msgspec.msgpack.encode([("b", "x" * 300, 1)])) + 300
    outcomes = set()
    for size in range(largest - 50, largest + 1):
        (frame,) = frames_of(sender, 1000, **{name: [("b", "x" * size, 1)]})
        assert len(frame) <= 1000
        assert taken(sender, [frame]) == ({name: [("b", "x" * size, 1)]}, [])
        rows, refused = taken(other, [frame])
        assert rows == {name: [("b", 1, "x" * size)]} or (not rows and "no room for their names" in refused[0])
        outcomes.add(bool(rows))
    assert outcomes == {True, False}


def test_names_may_have_any_characters_that_a_schema_allows():
    frames = frames_of(codec(a="#no, a;b, größe, @to"), a=[(1, 2, 3, "b")])
    assert taken(codec(a="@to, größe, a;b, #no"), frames) == ({"a": [("b", 3, 2, 1)]}, [])


@pytest.mark.parametrize(
    ("names", "reason"),
    [
        *[(names, "malformed") for names in (None, 7, ["@to payer payee"], b"@to payer payee", "@to payer payee\n@to no", "\n" * 10**6)],
        (msgspec.Raw(b"\xa2\xff\xff"), "malformed"),
        *[(names, "unfit") for names in ("@to payer payer", "@to @payer @payee", " 000000", "x " * 10**6, "@to payer " + "\x1b[2J" * 10**5)],
        ("@to payer __import__('os').abort()", "unfit"),
    ],
    ids=lambda value: repr(value)[:30] if not isinstance(value, msgspec.Raw) else "not UTF-8",
)
def test_wrong_names_are_refused_with_a_short_and_printable_error(names, reason):
    rows, (refused,) = taken(BANK, [msgspec.msgpack.encode([("pay", [("b", "ann", "bob")]), ("@", names)])])
    assert (rows, refused.partition(":")[0]) == ({}, reason)
    assert refused.isprintable()
    assert len(refused) < 500


def test_what_is_not_a_row_is_refused_and_the_others_are_reordered():
    pairs = [("pay", [("b", "ann"), 7, "abc", {1: 1, 2: 2, 3: 3}, ("b", "ann", "bob")]), ("pay", 7), ("@", "@to payer payee\n@to payer payee")]
    rows, refused = taken(BANK, [msgspec.msgpack.encode(pairs)])
    assert (rows, [one.partition(":")[0] for one in refused]) == ({"pay": [("b", "bob", "ann")]}, ["unfit"] * 5)


@pytest.mark.slow
@given(st.binary(max_size=40), any_text(min_size=1, max_size=20))
def test_transports_can_take_the_names_out_of_any_bytes(data, text):
    (frame,) = frames_of(PAYER, pay=[("b", "ann", "bob")], ping=[("b", 1)])
    assert attach(*detach(frame)) == frame
    assert detach(attach(data, text))[1] in (text, "")
    assert taken(BANK, [attach(detach(frame)[0], text)])[0].keys() <= {"pay", "ping"}


# --- nodes and peers --------------------------------------------------------------------------------------------

CLIENT = {"pay": "@to, client, no -> payer, payee", "receipt": "@client, no -> payer, payee"}


class Client(Bloom):
    pay = channel(CLIENT["pay"])
    receipt = channel(CLIENT["receipt"])


def bank_with(pay_columns, receipt_columns):
    class Bank(Bloom):
        pay = channel(pay_columns)
        receipt = channel(receipt_columns)
        paid = table("payer, payee")

        @rule
        def rules(self):
            self.paid <= (row(p) for p in self.pay)
            self.receipt <~ (row(p) for p in self.pay)

    return Bank


Bank = bank_with("no, @me, client -> payee, payer", "no, @client -> payee, payer")
LaterBank = bank_with("client, no, @to -> payer, payee", "@client, no -> payee, payer")
SameBank = bank_with("@me, client, no -> payer, payee", CLIENT["receipt"])


class OtherBank(Bloom):
    pay = channel("@to, client, no -> payee, account")


async def pay(client, bank, no=1):
    receipt = await client.call("pay", (bank.address, client.address, no, "ann", "bob"), reply="receipt", timeout_s=PATIENCE_S)
    return receipt.payer, receipt.payee


@pytest.mark.parametrize("client_is", ["node", "peer"])
@pytest.mark.parametrize("transport", ["tcp", "udp", "memory"])
async def test_requests_and_replies_match_by_name(transport, client_is):
    join = joining(transport)
    given = join()
    asking = Node(Client(), **given) if client_is == "node" else ProtocolPeer(CLIENT, given.get("transport") or TcpTransport(given["listen"]))
    async with Node(Bank(), **join()) as bank, asking as client:
        assert await pay(client, bank) == ("ann", "bob")
        assert list(bank.program.paid) == [("ann", "bob")]
        assert not bank.counters.refused + client.counters.refused


@pytest.mark.parametrize("transport", ["tcp", "udp", "memory"])
async def test_a_node_logs_both_declarations(transport, caplog):
    join = joining(transport)
    async with Node(OtherBank(), **join()) as bank, Node(Client(), **join()) as client:
        client.send("pay", (bank.address, client.address, 1, "ann", "bob"))
        await until(lambda: bank.counters.refused == {"unfit": 1})
        assert bank.counters.rows_received == 0
    assert "'@to, client, no, payer, payee', and the receiver declares '@to, client, no, payee, account'" in caplog.text


async def test_a_server_restarts_with_another_version():
    network = MemoryNetwork()
    async with Node(Client(), transport=network.join("client")) as client:
        for no, version in enumerate([Bank, LaterBank, Bank]):
            async with Node(version(), transport=network.join("bank")) as bank:
                assert await pay(client, bank, no) == ("ann", "bob")


@pytest.mark.parametrize("same_order", [False, True])
async def test_a_peer_in_the_loop_of_its_node_needs_frames_only_for_another_order(same_order):
    network = MemoryNetwork()
    async with Node(SameBank() if same_order else Bank(), transport=network.join("bank")) as bank, ProtocolPeer(CLIENT, network.join("c")) as client:
        client.connect_directly(bank)
        assert await pay(client, bank) == ("ann", "bob")
        assert list(bank.program.paid) == [("ann", "bob")]
        assert client.counters.frames_sent == (0 if same_order else 1)

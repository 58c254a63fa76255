"""A call never ends with the reply to another call, whether it goes to one node, to a group, or to the caller's own program."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from bloompy import Bloom, Node, channel, interface, periodic, row, rule, scratch, table
from bloompy.errors import AmbiguousReply, CallTimeout, RequestFailed, UsageError
from bloompy.runtime import Limits
from bloompy.runtime.calls import call_lines
from bloompy.runtime.transports import UdpTransport
from bloompy_paxos.replication.leading import call_records
from tests.groups.shared_classes import partitioned, replicated
from tests.pooled_simulations import simulation


class Wire(Bloom):
    """The reply names the account, but not the request."""

    pay = channel("@bank, client, account, amount")
    paid = channel("@client, account, share")


class Prompt(Wire):
    """Answers at once. A payment of 0 is a dead letter, and a negative one is ignored."""

    @rule
    def answering(self):
        self.paid <~ ((p.client, p.account, 100 // p.amount) for p in self.pay if p.amount >= 0)


class Late(Wire):
    """Answers two to three seconds later."""

    beat = periodic(1.0)
    due = table("client, account, share, at")
    ripe = scratch("client, account, share, at")

    @rule
    def answering(self):
        self.due <+ ((p.client, p.account, 100 // p.amount, self.now + 2) for p in self.pay if p.amount >= 0)
        self.ripe <= (d for b in self.beat for d in self.due if d.at <= self.now)
        self.paid <~ (row(r) for r in self.ripe)
        self.due <- self.ripe


RARE_HEARTBEATS = {"pulse_s": 1.0, "election_s": 3.0}
"""For tests in which no replica fails. Their groups would spend most ticks on heartbeats while a call waits."""
SHAPES = {
    "one node": lambda program: program,
    "replicas": lambda program: replicated(program, **RARE_HEARTBEATS),
    "partitions": lambda program: partitioned(program, by="pay.account"),
    "both": lambda program: partitioned(replicated(program, **RARE_HEARTBEATS), by="pay.account"),
}
in_each_shape = pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
prompt_and_late = pytest.mark.parametrize("program", [Prompt, Late])


class Site:
    """A simulated bank and one client."""

    def __init__(self, program, client=Wire, **options):
        self.sim = simulation(trace=False, dead_letters="allow", **options)
        self.bank = self.sim.add(program, "bank")
        self.client = self.sim.add(client, "client")
        self.sim.run(for_s=1)

    def pay(self, amount, timeout_s=30, to="bank", **options):
        return self.client.call("pay", (to, "client", "ann", amount), reply="paid", timeout_s=timeout_s, **options)

    def outcomes(self, *answers):
        """Return the share of each call, or the class of its error."""
        self.sim.run_until(lambda: all(answer.done() for answer in answers), 1_000)
        return [outcome_of(answer) for answer in answers]

    def lose_requests(self, drop):
        for member in getattr(self.bank, "members", [self.bank]):
            self.sim.link("client", member.address).drop = drop


def outcome_of(answer):
    try:
        return answer.result().share
    except (CallTimeout, UsageError) as error:
        return type(error)


# --- several calls at once


@pytest.mark.slow
@in_each_shape
@prompt_and_late
def test_calls_at_once_get_their_own_replies(shape, program):
    site = Site(shape(program))
    assert site.outcomes(*[site.pay(amount) for amount in (1, 2, 4, 5)]) == [100, 50, 25, 20]


@pytest.mark.slow
@in_each_shape
@prompt_and_late
@pytest.mark.parametrize("amount", [0, -1], ids=["dead letter", "ignored"])
def test_a_request_without_a_reply_does_not_get_that_of_another(shape, program, amount):
    site = Site(shape(program))
    first, failed, last = site.outcomes(site.pay(1), site.pay(amount, timeout_s=10), site.pay(2))
    assert (first, last) == (100, 50) or (program, amount, first, last) == (Late, -1, 100, AmbiguousReply)
    assert issubclass(failed, CallTimeout)


def test_a_call_that_never_gets_its_turn_names_the_other_one_and_the_remedy():
    site = Site(Prompt)
    site.pay(-1)
    with pytest.raises(AmbiguousReply, match=r"was not sent within 2 s.*'ann', -1\).*same client, account") as caught:
        site.client.call_sync("pay", ("bank", "client", "ann", 1), reply="paid", timeout_s=2)
    assert "key column such as `no`" in caught.value.hint


def test_requests_with_another_order_of_columns_take_turns_too():
    class Both(Wire):
        refund = channel("@bank, account, client")

    class Bank(Both, Prompt):
        @rule
        def refunding(self):
            self.paid <~ ((r.client, r.account, "refunded") for r in self.refund)

    site = Site(Bank, Both)
    assert site.outcomes(site.pay(1), site.client.call("refund", ("bank", "ann", "client"), reply="paid")) == [100, "refunded"]


def test_one_request_to_several_nodes_gets_the_reply_of_each():
    class Named(Wire):
        @rule
        def answering(self):
            self.paid <~ ((p.client, p.account, self.me) for p in self.pay)

    site = Site(Named)
    site.sim.add(Named, "other")
    assert site.outcomes(site.pay(1), site.pay(1, to="other")) == ["bank", "other"]


@pytest.mark.slow
@in_each_shape
def test_equal_requests_share_a_late_reply_only_if_they_ask_for_that(shape):
    site = Site(shape(Late))
    assert site.outcomes(*[site.pay(1, timeout_s=3.5) for _ in range(3)]) == [100, CallTimeout, AmbiguousReply]
    site = Site(shape(Late))
    assert site.outcomes(*[site.pay(1, timeout_s=3.5, share_reply=True) for _ in range(5)]) == [100] * 5


@pytest.mark.slow
@pytest.mark.parametrize(("shape", "share_reply"), [(SHAPES["one node"], None), (replicated, None), (replicated, True)])
def test_equal_calls_at_once_each_take_effect(shape, share_reply):
    class Counting(Wire):
        __batch__ = "all"
        count = table("account -> times", default=0)

        @rule
        def counting(self):
            self.count <+- ((p.account, self.count[p.account].times + len(self.pay)) for p in self.pay)
            self.paid <~ ((p.client, p.account, self.count[p.account].times + 1) for p in self.pay)

    class Keyed(Bloom):
        pay = channel("@bank, client, account, amount")
        paid = channel("@client, account -> share")

    site = Site(shape(Counting), Keyed)
    assert site.outcomes(*[site.pay(1, share_reply=share_reply) for _ in range(20)]) == list(range(1, 21))


@pytest.mark.slow
@pytest.mark.parametrize("shape", [SHAPES["one node"], replicated], ids=["one node", "replicas"])
@pytest.mark.parametrize("columns", ["account, amount", "account -> amount"])
def test_inserted_requests_get_their_own_replies(shape, columns):
    class Local(Bloom):
        pay = interface.input(columns)
        paid = interface.output("account, share")

        @rule
        def answering(self):
            self.paid <= ((p.account, 100 // p.amount) for p in self.pay if p.amount > 0)

    site = Site(shape(Local))
    calls = [site.bank.call("pay", ("ann", amount), reply="paid", timeout_s=timeout_s) for amount, timeout_s in [(1, 2), (-1, 1), (2, 2)]]
    assert site.outcomes(*calls) == [100, CallTimeout, 50]


@pytest.mark.parametrize(("share_reply", "expected"), [(True, "done"), (None, UsageError), (False, CallTimeout)])
def test_a_row_of_a_table_answers_several_calls_only_if_they_share_it(share_reply, expected):
    class Deciding(Bloom):
        propose = interface.input("slot, value")
        decided = table("slot -> share")

        @rule
        def deciding(self):
            self.decided <= ((p.slot, "done") for p in self.propose)

    site = Site(Deciding)
    calls = [site.bank.call("propose", (1, value), reply="decided", share_reply=share_reply) for value in "ab"]
    assert site.outcomes(*calls) == ["done", expected]


# --- after a timeout


@pytest.mark.slow
@in_each_shape
def test_a_late_reply_does_not_answer_the_next_call(shape):
    site = Site(shape(Late))
    assert site.outcomes(site.pay(1, timeout_s=0.5)) == [CallTimeout]
    assert site.outcomes(site.pay(2, timeout_s=7)) == [50]


@pytest.mark.slow
@in_each_shape
def test_the_reply_to_a_retry_does_not_answer_the_next_call(shape):
    site = Site(shape(Late))
    assert site.outcomes(site.pay(1, timeout_s=1.5)) == [CallTimeout]
    assert site.outcomes(site.pay(1)) == [100]
    assert site.outcomes(site.pay(2)) == [50]


@pytest.mark.slow
@in_each_shape
def test_a_lost_request_does_not_hold_up_the_next_call_to_a_prompt_program(shape):
    site = Site(shape(Prompt))
    site.outcomes(site.pay(5))
    site.lose_requests(1.0)
    assert issubclass(site.outcomes(site.pay(1, timeout_s=0.5))[0], CallTimeout)
    site.lose_requests(0.0)
    assert site.outcomes(site.pay(2, timeout_s=0.5)) == [50]


def test_a_lost_request_to_a_late_program_holds_up_all_calls_but_retries_and_those_that_share():
    site = Site(Late)
    site.lose_requests(1.0)
    site.outcomes(site.pay(1, timeout_s=0.5))
    site.lose_requests(0.0)
    assert site.outcomes(site.pay(2, timeout_s=300)) == [AmbiguousReply]
    assert site.outcomes(site.pay(1)) == [100]
    assert site.outcomes(site.pay(2, share_reply=True)) == [50]


def test_a_retry_at_another_node_leaves_at_once():
    site = Site(Prompt, allow="undeliverable")
    assert site.outcomes(site.pay(1, timeout_s=0.5, to="nobody")) == [CallTimeout]
    assert site.outcomes(site.pay(1, timeout_s=0.1)) == [100]
    assert site.outcomes(site.pay(2, timeout_s=300)) == [AmbiguousReply]
    site.sim.add(Prompt, "nobody")
    assert site.outcomes(site.pay(2, timeout_s=2)) == [50]


@pytest.mark.slow
def test_a_request_that_never_left_for_a_group_holds_up_nothing():
    site = Site(replicated(Late, **RARE_HEARTBEATS))
    site.lose_requests(1.0)
    assert issubclass(site.outcomes(site.pay(1, timeout_s=0.5))[0], CallTimeout)
    site.lose_requests(0.0)
    assert site.outcomes(site.pay(2)) == [50]


class KeyedWire(Bloom):
    pay = channel("@bank, client, account -> amount")
    paid = channel("@client, account, share")


@pytest.mark.parametrize(("share_reply", "expected"), [(None, AmbiguousReply), (True, 50)])
def test_a_request_with_the_same_key_and_other_values_is_no_retry(share_reply, expected):
    site = Site(Late, KeyedWire)
    site.lose_requests(1.0)
    site.outcomes(site.pay(1, timeout_s=0.5))
    site.lose_requests(0.0)
    assert site.outcomes(site.pay(2, timeout_s=7, share_reply=share_reply)) == [expected]


@pytest.mark.slow
@in_each_shape
def test_a_request_with_the_same_key_still_waits_for_the_late_reply(shape):
    site = Site(shape(Late), KeyedWire)
    assert site.outcomes(site.pay(1, timeout_s=0.5)) == [CallTimeout]
    assert site.outcomes(site.pay(2, timeout_s=7)) == [50]


@pytest.mark.parametrize(("share_reply", "expected"), [(None, [AmbiguousReply, CallTimeout]), (True, [100, 100])])
def test_an_inserted_request_for_another_server_answers_the_waiting_call_only_if_they_share(share_reply, expected):
    class Asking(Wire):
        ask = interface.input("account -> bank")
        told = interface.output("account, share")

        @rule
        def asking(self):
            self.pay <~ ((a.bank, self.me, a.account, 1) for a in self.ask)
            self.told <= (row(p) for p in self.paid)

    site = Site(Prompt, Asking, allow="undeliverable")
    ask = partial(site.client.call, "ask", reply="told", share_reply=share_reply)
    stuck = ask(("ann", "nobody"), timeout_s=5)
    assert site.outcomes(ask(("ann", "bank"), timeout_s=0.1), stuck) == expected


def test_a_node_that_is_far_behind_gives_no_call_the_reply_to_an_earlier_one():
    site = Site(Prompt)
    site.sim.link("client", "bank").latency_s = 25.0
    came = [site.outcomes(site.pay(amount, timeout_s=timeout_s))[0] for amount, timeout_s in [(1, 10), (2, 10), (4, 40)]]
    assert came == [CallTimeout, AmbiguousReply, 25]


@pytest.mark.slow
def test_a_group_refuses_a_reply_that_may_belong_to_a_much_older_call(monkeypatch):
    monkeypatch.setattr(call_lines, "MAX_IDLE_LINES", 0)  # The client forgets the first call.
    site = Site(replicated(Late))
    assert site.outcomes(site.pay(1, timeout_s=0.2)) == [CallTimeout]
    second = site.pay(2)
    site.sim.run(for_s=0.5)
    site.bank.leader.crash()
    with pytest.raises(AmbiguousReply, match="the request has run"):
        site.client._wait_for(second)


@pytest.mark.slow
def test_a_request_that_reaches_a_group_late_does_not_answer_a_later_call():
    site = Site(replicated(Prompt, **RARE_HEARTBEATS))
    site.client._host.transport.track_frames = None  # A real client cannot know what is left in its connection to another member.
    site.outcomes(site.pay(5))
    link = site.sim.link("client", site.bank.leader.address)
    link.latency_s = 3.0
    # The next calls reuse the record of the call that ends last, so the group will still run the other request.
    other = site.client.call("pay", ("bank", "client", "bob", 1), reply="paid", timeout_s=0.06)
    assert site.outcomes(site.pay(1, timeout_s=0.05), other) == [CallTimeout, CallTimeout]
    link.latency_s = 0.001
    assert site.outcomes(site.pay(2, timeout_s=1), site.pay(-1, timeout_s=5)) == [50, CallTimeout]


def test_ended_calls_take_bounded_memory(monkeypatch):
    monkeypatch.setattr(call_lines, "MAX_IDLE_LINES", 10)
    site = Site(Wire)
    site.outcomes(*[site.client.call("pay", ("bank", "client", account, "x" * 5_000), reply="paid", timeout_s=1) for account in range(50)])
    lines = site.client._host.front.calls.lines.all()
    assert len(lines) == 10
    assert len(repr(lines)) < 10 * 1_000


# --- what a group keeps


def stored_replies(bank):
    return [data for *_, data in bank.leader._host.replica.state.tables.read(call_records.CALLS).values() if data]


@pytest.mark.slow
@pytest.mark.parametrize("has_new_leader", [False, True])
def test_an_idle_group_erases_replies_and_ignored_requests_and_then_rests(has_new_leader):
    site = Site(replicated(Prompt, keep_s=10.0))
    site.outcomes(site.pay(1), site.client.call("pay", ("bank", "client", "bob", -1), reply="paid", timeout_s=1))
    assert len(stored_replies(site.bank)) == 2
    if has_new_leader:
        site.bank.leader.crash()
    site.sim.run(for_s=25)
    assert not stored_replies(site.bank)
    assert site.bank.leader._host.replica.leader.next_entry_at(site.sim.now) is None


@pytest.mark.slow
@pytest.mark.parametrize(("cut", "expected"), [("replies", 100), ("both ways", RequestFailed)])
def test_a_group_keeps_a_reply_while_its_client_asks_and_never_runs_the_request_again(cut, expected):
    class Logged(Prompt):
        seen = table("at")

        @rule
        def logging(self):
            self.seen <+ ((self.now,) for p in self.pay if p.amount == 1)

    site = Site(replicated(Logged, keep_s=10.0))
    site.outcomes(site.pay(2))
    ways_back = [site.sim.link(member.address, "client") for member in site.bank.members]
    for link in ways_back:
        link.drop = 1.0
    answer = site.pay(1, timeout_s=100)
    site.sim.run(for_s=1)
    site.lose_requests(1.0 if cut == "both ways" else 0.0)
    site.sim.run(for_s=25)
    site.lose_requests(0.0)
    for link in ways_back:
        link.drop = 0.0
    assert site.outcomes(answer) == [expected]
    assert len(site.bank.seen) == 1


# --- real sockets


def test_handlers_that_share_a_real_client_get_their_own_replies():
    async def run():
        async with Node(Prompt(), listen="127.0.0.1:0") as bank, Node(Wire()) as client:

            async def pay(amount, timeout_s=60):
                return (await client.call("pay", (bank.address, client.address, "ann", amount), reply="paid", timeout_s=timeout_s)).share

            cancelled = asyncio.ensure_future(pay(10))
            await asyncio.sleep(0)
            cancelled.cancel()
            return await asyncio.gather(pay(1), pay(0, timeout_s=0.5), pay(2), return_exceptions=True)

    first, failed, last = asyncio.run(run())
    assert (first, last) == (100, 50)
    assert isinstance(failed, CallTimeout)


def test_over_udp_any_reply_may_come_twice():
    with Node(Prompt(), transport=UdpTransport("127.0.0.1:0")) as bank, Node(Wire(), transport=UdpTransport("127.0.0.1:0")) as client:

        def pay(account, amount, timeout_s=60):
            return client.call_sync("pay", (bank.address, client.address, account, amount), reply="paid", timeout_s=timeout_s).share

        assert [pay("ann", 1), pay("ann", 1), pay("bob", 2)] == [100, 100, 50]
        with pytest.raises(AmbiguousReply, match="was not sent"):
            pay("ann", 2, timeout_s=0.1)


class Padding(Wire):
    @rule
    def answering(self):
        self.paid <~ ((p.client, p.account, "x" * p.amount) for p in self.pay)


@pytest.mark.parametrize("listen", [None, "127.0.0.1:0"], ids=["without a port", "with a port"])
def test_a_node_says_that_a_reply_is_too_large(listen):
    with Node(Padding(), listen="127.0.0.1:0", limits=Limits(frame_bytes=100_000)) as bank, Node(Wire(), listen=listen) as client:
        with pytest.raises(RequestFailed, match=r"its reply cannot be sent: .*a frame holds"):
            client.call_sync("pay", (bank.address, client.address, "ann", 110_000), reply="paid", timeout_s=60)
        assert client.call_sync("pay", (bank.address, client.address, "ann", 1), reply="paid", timeout_s=60).share == "x"


@pytest.mark.slow
@pytest.mark.parametrize("listen", [None, "127.0.0.1:0"], ids=["without a port", "with a port"])
def test_a_timeout_names_a_reply_that_was_too_large_for_the_client(listen):
    with Node(Padding(), listen="127.0.0.1:0") as bank, Node(Wire(), listen=listen, limits=Limits(frame_bytes=100_000)) as client:
        client.call_sync("pay", (bank.address, client.address, "ann", 1), reply="paid", timeout_s=60)
        with pytest.raises(CallTimeout, match=r"was rejected here: .*frame of"):
            client.call_sync("pay", (bank.address, client.address, "ann", 110_000), reply="paid", timeout_s=3)


# --- replies that pass the group by


@pytest.mark.slow
@pytest.mark.parametrize("timeout_s", [0.5, 30])
def test_a_group_stops_waiting_for_a_reply_that_a_backend_has_sent(timeout_s):
    class Front(Wire):
        @rule
        def answering(self):
            self.pay <~ (row(p, bank="backend") for p in self.pay if p.amount == 1)
            self.paid <~ ((p.client, p.account, 100 // p.amount) for p in self.pay if p.amount > 1)

    site = Site(replicated(Front, **RARE_HEARTBEATS))
    site.sim.add(Late, "backend")
    site.outcomes(site.pay(1, timeout_s))
    assert site.outcomes(site.pay(2)) == [50]

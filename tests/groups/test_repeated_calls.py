"""A caller that repeats a request after a timeout is refused if the rules would count it twice, and not if they ignore the copy."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import pytest

from bloompy import Bloom, Node, channel, row, rule, scratch, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import CallTimeout, RequestFailed, UsageError
from bloompy.language.compiler.mistakes.doubled_requests import table_that_counts_copies
from bloompy.sim import Simulation
from tests.groups.shared_classes import replicated
from tests.runtime.waiting import until


class Wire(Bloom):
    pay = channel("@bank, client, id -> amount")
    paid = channel("@client, id")


class Adding(Wire):
    __batch__ = "message"
    balance = table("-> cents", default=0)

    @rule
    def booking(self):
        self.balance <+- (self.balance.cents + p.amount for p in self.pay)

    @rule
    def answering(self):
        self.paid <~ (row(p) for p in self.pay)


class Summing(Adding):
    @rule
    def booking(self):
        if self.pay:
            self.balance <+- [(self.balance.cents + sum(p.amount for p in self.pay),)]


class Remembering(Adding):
    done = table("id")
    new = scratch("id -> amount")

    @rule
    def booking(self):
        self.new <= (row(p) for p in self.pay if p.id not in self.done)
        self.done <+ (n.id for n in self.new)
        self.balance <+- (self.balance.cents + n.amount for n in self.new)


class Setting(Adding):
    @rule
    def booking(self):
        self.balance <+- (p.amount for p in self.pay)


class Comparing(Adding):
    @rule
    def booking(self):
        self.balance <+- (self.balance.cents + p.amount for p in self.pay if p.id == self.balance.cents)


def test_only_rules_that_cannot_recognize_a_copy_count_it():
    programs = [Adding, Summing, Remembering, Setting, Comparing, Wire]
    assert [program for program in programs if table_that_counts_copies(program.program_ir, "pay")] == [Adding, Summing]


@pytest.mark.slow
@pytest.mark.parametrize("is_group", [False, True], ids=["node", "group"])
@pytest.mark.parametrize(("program", "ids", "cents", "refused"), [(Adding, "aaa", 5, 2), (Adding, "abc", 15, 0), (Remembering, "aaa", 5, 0)])
def test_nodes_and_groups_treat_a_repeated_call_alike(is_group, program, ids, cents, refused):
    sim = Simulation(latency_s=0.01)
    bank = sim.add(replicated(program) if is_group else program, "bank")
    client = sim.add(Wire, "client")
    sim.run_until(client.call("pay", ("bank", "client", "first", 0), reply="paid").done)
    errors = []
    for request_id in ids:
        answer = client.call("pay", ("bank", "client", request_id, 5), reply="paid", timeout_s=0.005)
        sim.run(for_s=0.2)
        with pytest.raises((CallTimeout, UsageError)) as raised:
            answer.result()
        errors.append(raised.value)
    assert set(bank.balance) == {(cents,)}
    assert "call again only if its rules ignore a repeated request" in errors[0].hint
    assert sum("may count twice" in error.message for error in errors) == refused


@pytest.mark.anyio
async def test_a_safe_retry_times_out_while_the_receiver_is_down_and_then_gets_its_reply():
    [address] = free_addresses(1)
    async with Node(Wire()) as client:
        request = (address, client.address, "a", 5)
        for _ in range(2):
            with pytest.raises(CallTimeout, match="no answer to 'pay'"):
                await client.call("pay", request, reply="paid", timeout_s=0.01)
        async with Node(Remembering(), listen=address):
            assert (await client.call("pay", request, reply="paid", timeout_s=60)).id == "a"


@pytest.mark.anyio
async def test_a_real_client_without_rules_is_refused_too():
    async with Node(Adding(), listen="127.0.0.1:0") as bank, Node(Wire()) as client:
        request = (bank.address, client.address, "a", 5)
        with pytest.raises(CallTimeout):
            await client.call("pay", request, reply="paid", timeout_s=0)
        with pytest.raises(UsageError, match=f"the rules at {bank.address} add to 'balance'"):
            await client.call("pay", request, reply="paid", timeout_s=60)
        await client.call("pay", (bank.address, client.address, "b", 1), reply="paid", timeout_s=60)
        await until(lambda: bank.program.balance.cents == 6)


@pytest.mark.slow
@pytest.mark.parametrize(("program", "cents"), [(Adding, 0), (Remembering, 5)])
def test_a_replica_refuses_calls_to_its_own_address_that_could_count_twice(program, cents):
    sim = Simulation(allow="undeliverable")
    bank = sim.add(replicated(program), "bank")
    client = sim.add(Wire, "client")
    answer = client.call("pay", (bank.members[0].address, "client", "a", 5), reply="paid")
    sim.run_until(answer.done)
    if not cents:
        with pytest.raises(RequestFailed, match="could count twice in 'balance'"):
            answer.result()
    sim.run(for_s=2)
    assert bank.balance.cents == cents

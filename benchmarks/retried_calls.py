"""A user's protocol for `whole_processes`: clients repeat their deposits until a bank answers. The previous release runs it, too."""
# fmt: off

from contextlib import suppress

from bloompy import Bloom, bootstrap, channel, rule, scratch, table
from bloompy.errors import CallTimeout
from bloompy.sim import Faults

CLIENTS = ("ann", "bob")
DEPOSITS = 10


class Wire(Bloom):
    """The messages between the bank and its clients."""

    # A client pays into its account.
    deposit = channel("@bank, client, id, cents")
    # The bank has booked this deposit.
    receipt = channel("@client, bank, id")


class Bank(Wire):
    """Books each deposit once."""

    # The money of each client.
    balance = table("client -> cents")
    # The deposits so far.
    booked = table("client, id")
    # A deposit of this tick that is not a copy.
    fresh = scratch("client, id, cents")

    @bootstrap
    def open_accounts(self):
        self.balance <= ((client, 0) for client in CLIENTS)

    @rule
    def book(self):
        self.fresh <= ((d.client, d.id, d.cents) for d in self.deposit if (d.client, d.id) not in self.booked)
        self.booked <+ ((f.client, f.id) for f in self.fresh)
        self.balance <+- ((f.client, self.balance[f.client].cents + f.cents) for f in self.fresh)
        self.receipt <~ ((d.client, self.me, d.id) for d in self.deposit)


REPAIRED = Bank
FAULTS = Faults(drop=0.2)


async def pay(node):
    """Make all deposits of one client."""
    number = 0
    while number < DEPOSITS:
        with suppress(CallTimeout):
            await node.call("deposit", ("bank", node.address, number, 1), reply="receipt", timeout_s=0.3)
            number += 1


def scenario(sim, program):
    """Let all clients pay, and check their balances."""
    bank = sim.add(program, "bank")
    clients = [sim.add(Wire, name, main=pay) for name in CLIENTS]
    sim.run(for_s=3)
    sim.calm()
    sim.run_until(lambda: all(client.main.done() for client in clients), limit_s=60)
    assert all(account.cents == DEPOSITS for account in bank.balance)

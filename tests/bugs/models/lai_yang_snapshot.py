"""Lai and Yang's snapshot of a bank, for links that reorder. Messages are neither lost nor repeated, and no node crashes.

A branch is white until it records its balance, and red afterwards. A transfer has the colour of its sender. A white branch records
its balance when a marker or a red transfer arrives. White transfers that reach a red branch are recorded as "in transit".

The bug: a white branch that gets a red transfer credits it first, and then records its balance.

The run: a records its 100, sends markers, and pays 10 to b. The transfer overtakes the markers. b records 110, so the
snapshot has 10 more than the bank.
"""
from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.sim import Faults


class Buggy(Bloom):
    __batch__ = "message"
    peers = param(())
    pay = interface.input("id, to, amount")             # a customer sends money to another branch
    audit = interface.input("id")                       # the auditor starts the snapshot here
    transfer = channel("@to, id, amount, red: bool")    # money on its way; red if the sender had recorded its balance
    marker = channel("@to, sender")                     # the sender has recorded its balance
    account = table("-> balance", default=100)          # the money at this branch
    recorded = table("-> balance")                      # this branch's part of the snapshot; with this row, it is red
    in_transit = table("id -> amount")                  # a transfer that was on its way here in the snapshot

    def record(self, balance):
        self.recorded <+ (balance,)
        self.marker <~ ((p, self.me) for p in self.peers)

    def balance_to_record(self, t):
        return self.account.balance + t.amount

    @rule
    def bank(self):
        for p in self.pay:
            self.account <+- (self.account.balance - p.amount,)
            self.transfer <~ (p.to, p.id, p.amount, len(self.recorded) > 0)
        for t in self.transfer:
            self.account <+- (self.account.balance + t.amount,)

    @rule
    def snapshot(self):
        if (self.audit or self.marker) and not self.recorded:
            self.record(self.account.balance)
        for t in self.transfer:
            if t.red and not self.recorded:
                self.record(self.balance_to_record(t))
            elif self.recorded and not t.red:
                self.in_transit <+ (t.id, t.amount)


class Repaired(Buggy):
    def balance_to_record(self, t):
        return self.account.balance


def describe(model, program):
    for name in "abc":
        model.add(program, name, peers=tuple(p for p in "abc" if p != name))
    model.input("a", "pay", (1, "b", 10), optional=True)
    model.input("b", "pay", (2, "c", 20), optional=True)
    model.input("c", "pay", (3, "a", 40), optional=True)
    model.input("a", "audit", (1,), optional=True)

    def adds_up(view):
        balances = [row.balance for _, row in view.all("recorded")]
        return not balances or sum(balances) + sum(row.amount for _, row in view.all("in_transit")) == 300

    model.eventually_always("a snapshot has all the money", adds_up)


OPTIONS = {"faults": Faults.mix(drop=0, duplicate=0, partitions=0, crashes=0)}

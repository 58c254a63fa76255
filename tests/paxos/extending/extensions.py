"""Extensions of the key-value store, and a state machine of its own, as users write them: apart, and with public names only."""

from dataclasses import dataclass
from decimal import Decimal

from bloompy import agg, module, param, periodic, rule, scratch, table
from bloompy_paxos import ExtensibleStore, MultiPaxos, ReplicatedKeyValueStore, ReplicatedState


class Counters(ExtensibleStore):
    """("add", key, amount) returns the new value."""

    factor = param(1)

    def fits(self, kind, command):
        match kind, command:
            case "write", ("add", str(), int()):
                return True
        return super().fits(kind, command)

    @rule
    def add(self):
        for c in self.command:
            match c.command:
                case ("add", key, amount):
                    old = self.stored[key].value or 0
                    if isinstance(old, int):
                        self.to_put <= (key, old + self.factor * amount)
                        self.result <= (c.request, old + self.factor * amount)
                    else:
                        self.rejected <= (f"{key} is not a number",)


@dataclass(frozen=True)
class Transaction:
    expected: tuple = ()
    puts: tuple = ()
    deletes: tuple = ()


class Transactions(ExtensibleStore, classes=(Transaction,)):
    def fits(self, kind, command):
        return (kind == "write" and isinstance(command, Transaction)) or super().fits(kind, command)

    @rule
    def transact(self):
        for c in self.command:
            if isinstance(c.command, Transaction):
                self.rejected <= (f"{key} has changed" for key, value in c.command.expected if self.stored[key].value != value)
                self.to_put <= ((key, value) for key, value in c.command.puts)
                self.to_delete <= ((key,) for key in c.command.deletes)


@dataclass(frozen=True)
class Change:
    old: object
    new: object


class History(ExtensibleStore, state=("past",), classes=(Change,)):
    """("history", key) returns all changes of a key."""

    past = table("key, request: int -> change: Change", durable=True)

    def fits(self, kind, command):
        match kind, command:
            case "read" | "stale", ("history", _):
                return True
        return super().fits(kind, command)

    @rule
    def keep_history(self):
        self.past <+ ((c.key, c.request, Change(c.old, c.new)) for c in self.changed)
        for q in self.query:
            match q.command:
                case ("history", key):
                    self.result <= (q.request, tuple(change for _, change in sorted((p.request, p.change) for p in self.past(key=key))))


class UniqueNames(ExtensibleStore):
    """No two keys have the same text as their value. The query "names" counts the texts."""

    holder = scratch("name, key")
    name_count = scratch("-> count", default=0)

    def fits(self, kind, command):
        return (kind, command) == ("read", "names") or super().fits(kind, command)

    @rule
    def keep_names_unique(self):
        self.holder <= ((s.value, s.key) for s in self.stored if isinstance(s.value, str))
        self.name_count <= (agg.count() for h in self.holder)
        self.rejected <= (f"{p.value} is taken" for p in self.to_put for h in self.holder(name=p.value) if h.key != p.key)
        self.result <= ((q.request, self.name_count.count) for q in self.query if q.command == "names")


class Expiring(ExtensibleStore, state=("deadline",)):
    """Keys below `temporary` are deleted a second after their last put."""

    temporary = param("tmp/")
    deadline = table("key -> time: float", durable=True)
    expiry_timer = periodic(0.5)

    @rule
    def expire(self):
        self.deadline <+- ((c.key, c.time + 1) for c in self.changed if c.new is not None and str(c.key).startswith(self.temporary))
        self.deadline <- (c.key for c in self.changed if c.new is None)
        self.to_propose <= ("expire" for t in self.expiry_timer if any(d.time <= t.time for d in self.deadline))
        self.to_delete <= (d.key for c in self.command if c.command == "expire" for d in self.deadline if d.time <= c.time)


class Everything(Counters, Transactions, History, UniqueNames, Expiring):
    pass


@dataclass(frozen=True)
class Deposit:
    owner: str
    amount: Decimal


class Bank(ReplicatedState, state=("address",), local=("seen_here",), classes=(Deposit,)):
    """A command is a `Deposit`, and so is a query. It has no `fits`, so any other request would fail its tick."""

    batch_commands = param(1)
    fee = param(0)
    # A NameNode has a table of this name, which its backups leave out.
    address = table("owner: str -> balance: Decimal", durable=True, default=Decimal(0))
    seen_here = table("owner: str", durable=True)

    @rule
    def book(self):
        for c in self.command:
            balance = self.address[c.command.owner].balance + c.command.amount - self.fee
            self.address <+- (c.command.owner, balance)
            self.seen_here <+ (c.command.owner,)
            self.result <= (c.request, Deposit(c.command.owner, balance))
        self.result <= ((q.request, self.address[q.command.owner].balance) for q in self.query)


class TwoWrite(MultiPaxos):
    def write_quorum(self, members):
        return min(2, members)


class FlexibleStore(ReplicatedKeyValueStore):
    log = module(TwoWrite)

"""The services that the tests of this folder call."""

from bloompy import Bloom, operation, rule, table
from bloompy.stages import partitioned
from bloompy_paxos import replicated


class Overdrawn(Exception):
    """The account has too little money."""


class Bank(Bloom):
    """Its payments are not idempotent, and it counts how often each has run."""

    account = table("name: str -> cents: int", durable=True, default=0, public=True)
    payment = table("name: str, tag: str -> runs: int", durable=True, default=0, public=True)

    @operation
    def pay(self, name: str, cents: int, tag: str = "") -> int:
        """Add to an account, and return its balance."""
        balance = self.account[name].cents + cents
        if balance < 0:
            raise Overdrawn(f"{name} lacks {-balance} cents")
        self.account <+- (name, balance)
        self.payment <+- (name, tag, self.payment[name, tag].runs + 1)
        return balance

    @operation
    def balance(self, name: str) -> int:
        return self.account[name].cents


ReplicatedBank = replicated(Bank)
PartitionedBank = partitioned(Bank)
BothBank = partitioned(ReplicatedBank)
BANKS = {"node": Bank, "replicated": ReplicatedBank, "partitioned": PartitionedBank, "both": BothBank}


class NotHeld(Exception):
    """The lock is not held with this token."""


class Locks(Bloom):
    held = table("lock: str -> owner: str, token: int", durable=True, public=True)
    issued = table("lock: str -> token: int", durable=True, default=0)

    @operation(waits=True)
    def acquire(self, lock: str, owner: str) -> int:
        """Wait for a lock, and return its fencing token."""

    @operation
    def release(self, lock: str, token: int) -> None:
        if not self.held(lock=lock, token=token):
            raise NotHeld(f"{lock} is not held with token {token}")
        self.held <- (lock,)

    @rule
    def grant(self):
        for w in self.acquire.waiting:
            if w.lock not in self.held and w == min(self.acquire.waiting(lock=w.lock)):
                token = self.issued[w.lock].token + 1
                self.issued <+- (w.lock, token)
                self.held <+ (w.lock, w.owner, token)
                self.acquire.reply <~ (w.call, token)


LOCKS = {"node": Locks, "replicated": replicated(Locks), "partitioned": partitioned(Locks, by="acquire.lock")}


class Shelf(Bloom):
    """Stores values of any size."""

    item = table("box: int, slot: int -> label: str, data: bytes", durable=True, public=True)

    @operation
    def put(self, box: int, slot: int, label: str = "", data: bytes = b"") -> None:
        self.item <+- (box, slot, label, data)

    @operation
    def take(self, box: int, slot: int) -> bytes | None:
        if (box, slot) in self.item:
            self.item <- (box, slot)
            return self.item[box, slot].data
        return None

    @operation
    def fill(self, box: int, count: int, label: str = "") -> None:
        self.item <+- ((box, slot, label, b"") for slot in range(count))

"""Services that are linearizable, and variants of them with planted bugs."""

from dataclasses import dataclass

from bloompy import Bloom, channel, loopback, operation, param, periodic, rule, table


class NotHeld(Exception):
    pass


class Locks(Bloom):
    held = table("lock: str -> owner: str", durable=True, public=True)

    @operation(waits=True)
    def acquire(self, lock: str, owner: str) -> str:
        """Wait for a lock."""

    @operation
    def release(self, lock: str, owner: str) -> None:
        if not self.held(lock=lock, owner=owner):
            raise NotHeld(lock)
        self.held <- (lock,)

    @rule
    def grant(self):
        for w in self.acquire.waiting:
            if w.lock not in self.held and w == min(self.acquire.waiting(lock=w.lock)):
                self.held <+ (w.lock, w.owner)
                self.acquire.reply <~ (w.call, w.owner)


class Store(Bloom):
    stored = table("key: str -> value: int", default=0, durable=True)

    @operation
    def put(self, key: str, value: int) -> None:
        self.stored <+- (key, value)

    @operation
    def get(self, k: str) -> int:
        return self.stored[k].value


class EarlyAnswer(Store):
    """Answers before it has written."""

    later = loopback("key: str, value: int")

    @operation(override=True)
    def put(self, key: str, value: int) -> None:
        self.later <~ (key, value)

    @rule
    def write(self):
        self.stored <+- ((w.key, w.value) for w in self.later)


class LazyUpdate(Store):
    """Writes only the first value of a key through to its disk."""

    cache = table("key: str -> value: int")

    @operation(override=True)
    def put(self, key: str, value: int) -> None:
        self.cache <+- (key, value)
        if key not in self.stored:
            self.stored <+- (key, value)

    @operation(override=True)
    def get(self, k: str) -> int:
        return self.cache[k].value if k in self.cache else self.stored[k].value


class WriteBehind(Store):
    """Has a timer that its clients can't notice."""

    journal = table("key: str -> value: int", durable=True)
    flush = periodic(0.2)

    @operation(override=True)
    def put(self, key: str, value: int) -> None:
        self.journal <+- (key, value)

    @operation(override=True)
    def get(self, k: str) -> int:
        return self.journal[k].value if k in self.journal else self.stored[k].value

    @rule
    def write(self):
        for _ in self.flush:
            for j in self.journal:
                self.stored <+- j
                self.journal <- j


class BlindWriteBehind(WriteBehind):
    @operation(override=True)
    def get(self, k: str) -> int:
        return self.stored[k].value


class Primary(Store):
    """Copies each write to a peer, but doesn't wait for that, so the peer's reads may be stale."""

    peer = param("")
    copy = channel("@to, key: str, value: int")

    @rule
    def replicate(self):
        self.copy <~ ((self.peer, p.key, p.value) for p in self.put)
        self.stored <+- ((c.key, c.value) for c in self.copy)


class Front(Bloom):
    """Keeps its only value at another node."""

    back = param("back")
    cell = table("-> value: int", default=0, durable=True)
    request = channel("@to, front, call -> amount")
    response = channel("@to, call -> value")

    @operation(waits=True)
    def add(self, amount: int) -> int:
        """Add to the value, and return the sum."""

    @rule
    def forward(self):
        self.request <~ ((self.back, self.me, a.call, a.amount) for a in self.add)
        for r in self.request:
            total = self.cell.value + r.amount
            self.cell <+- (total,)
            self.response <~ (r.front, r.call, total)
        self.add.reply <~ ((r.call, r.value) for r in self.response)


class Sum(Bloom):
    cell = table("-> value: int", default=0)

    @operation
    def add(self, amount: int) -> int:
        total = self.cell.value + amount
        self.cell <+- (total,)
        return total


@dataclass(frozen=True)
class Get:
    key: str


@dataclass(frozen=True)
class Put:
    key: str
    value: int


class Commands(Bloom):
    stored = table("key: str -> value: int", default=0, durable=True)

    @operation
    def run(self, command: Put | Get) -> int:
        old = self.stored[command.key].value
        if isinstance(command, Put):
            self.stored <+- (command.key, command.value)
        return old


class Volatile(Bloom):
    sold = table("seat: int -> owner: str", public=True)

    @operation
    def book(self, seat: int, buyer: str) -> str:
        if seat in self.sold:
            return self.sold[seat].owner
        self.sold <+ (seat, buyer)
        return buyer


class Careless(Bloom):
    """Fails if it is asked for a key that it doesn't have."""

    stored = table("key: str -> value: int", durable=True)

    @operation
    def put(self, key: str, value: int) -> None:
        self.stored <+- (key, value)

    @operation
    def get(self, key: str) -> int:
        return self.stored[key].value


class Line(Bloom):
    """A queue."""

    items = table("-> waiting: tuple[int, ...]", default=(), durable=True)

    @operation
    def push(self, item: int) -> None:
        self.items <+- ((*self.items.waiting, item),)

    @operation
    def pop(self) -> int | None:
        waiting = self.items.waiting
        self.items <+- (waiting[1:],)
        return waiting[0] if waiting else None

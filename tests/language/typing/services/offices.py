"""Services as the manual writes them. With the plugin and this header, the checkers report only the marked lines."""
# pyright: reportUnusedExpression=false, reportOperatorIssue=false

from bloompy import Bloom, KeylessRow, Row, agg, invariant, key, module, operation, private, rule, scratch, table


class Office(Bloom):
    sold = table("show: str, seat: int -> owner: str", durable=True, public=True)

    @operation
    def book(self, show: str, seat: int, buyer: str) -> str:
        if (show, seat) in self.sold:
            return self.sold[show, seat].owner
        self.sold <+ (show, seat, buyer)
        return buyer


class NotHeld(Exception): ...


class Locks(Bloom):
    held = table("lock: str -> owner: str, token: int", durable=True, public=True)
    issued = table("lock: str -> token: int", durable=True, default=0)
    first = scratch("lock -> call, owner")

    @operation
    def release(self, lock: str, token: int) -> None:
        if not self.held(lock=lock, token=token):
            raise NotHeld(lock)
        self.held <- (lock,)

    @operation(waits=True)
    def acquire(self, lock: str, owner: str) -> int:
        """Wait for a lock, and return its fencing token."""
        ...

    @rule
    def grant(self) -> None:
        self.first <= ((w.lock, agg.min(w.call), agg.argmin(w.owner, w.call)) for w in self.acquire.waiting)
        for f in self.first:
            if f.lock not in self.held:
                token = self.issued[f.lock].token + 1
                self.issued <+- (f.lock, token)
                self.held <+ (f.lock, f.owner, token)
                self.acquire.reply <~ (f.call, token)


class Item(Row):
    name: str = key()
    price: int


class Till(KeylessRow):
    cash: int = 0


class Shop(Bloom):
    item = table(Item, public=True)
    till = table(Till, public=True)
    locks = module(Locks)

    @operation
    def sell(self, name: str, pin: int = private(), tip: int = 0) -> Item | None:
        if name not in self.item:
            return None
        self.item <- name
        self.till <+- (self.till.cash + self.item[name].price + tip,)
        return self.item[name]

    @operation
    def stock(self, name: str, price: int) -> None:
        pair = name, price
        match price:
            case 0:
                self.item <- (i for i in self.item if i.name == name)
            case 1:
                self.item <+- pair
            case 2:
                self.item <+- Item(name, price)
            case _:
                self.item <+- [(name, price)]

    @operation
    def audit(self) -> int:
        """Another rule answers in the same tick."""
        ...

    @rule
    def answer(self) -> None:
        self.audit.reply <~ ((a.call, len(self.item)) for a in self.audit)

    @operation(waits=True)
    def await_item(self, name: str) -> int:  # error in pyright: not all paths return
        if name in self.item:
            return self.item[name].price

    @operation(waits=True)
    def bare(self) -> int:  # error in pyright: it needs the dots
        """Wait."""

    @invariant
    def has_prices(self) -> None:
        (i for i in self.item if i.price < 0)


class Outlet(Shop):
    @operation(override=True)
    def stock(self, name: str, price: int) -> None:
        super().stock(name, price)
        self.till <+- (0,)

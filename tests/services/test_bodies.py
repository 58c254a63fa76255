"""What the body of an operation means, on programs that are ticked by hand."""
# ruff: noqa: RET503  # Some operations end without a `return` on purpose.

import enum
from dataclasses import dataclass
from datetime import date
from decimal import Decimal

import pytest

from bloompy import Bloom, Node, Row, channel, frozendict, key, module, operation, private, rule, scratch, table
from bloompy.errors import InvariantViolation, Refused, RowError, UsageError, Withdrawn
from bloompy.runtime.stores import MemoryStore
from tests.services.services import Bank, Locks, NotHeld, Overdrawn

pytestmark = pytest.mark.slow


class TooLarge(ValueError):
    def __init__(self, number, limit):
        super().__init__(f"{number} is above {limit}")


def checked(n):
    if n > 3:
        raise TooLarge(n, 3)
    return n


class Counter(Bloom):
    """Each operation refuses numbers above 3 in another way, and otherwise adds them."""

    total = table("-> n: int", default=0)
    doubled = scratch("n")
    seen = table("n")

    def inlined(self, n):
        if n > 3:
            raise TooLarge(n, 3)
        return n

    def with_statements(self, n):
        if n > 3:
            raise TooLarge(n, 3)
        self.total <+- (self.total.n + n,)

    @operation
    def in_body(self, n: int) -> None:
        if n > 3:
            raise TooLarge(n, 3)
        self.total <+- (self.total.n + n,)

    @operation
    def after_the_change(self, n: int) -> None:
        self.total <+- (self.total.n + n,)
        if n > 3:
            raise TooLarge(n, 3)

    @operation
    def in_inlined_helper(self, n: int) -> None:
        self.total <+- (self.total.n + self.inlined(n),)

    @operation
    def in_helper_with_statements(self, n: int) -> None:
        self.with_statements(n)

    @operation
    def in_function(self, n: int) -> None:
        self.total <+- (self.total.n + checked(n),)

    @operation
    def in_rule(self, n: int) -> None:
        self.total <+- (self.total.n + n,)

    @operation
    def behind_a_scratch(self, n: int) -> None:
        self.total <+- (self.total.n + n,)
        self.doubled <= (2 * n,)

    @rule
    def limit(self):
        for c in self.in_rule:
            if c.n > 3:
                raise TooLarge(c.n, 3)
        for d in self.doubled:
            if d.n > 6:
                raise TooLarge(d.n // 2, 3)

    @rule
    def look(self):
        for calls in (self.in_body, self.after_the_change, self.in_inlined_helper, self.in_function, self.in_rule, self.behind_a_scratch):
            self.seen <= ((c.n,) for c in calls)
        self.seen <= ((c.n,) for c in self.in_helper_with_statements)


WAYS = ["in_body", "after_the_change", "in_inlined_helper", "in_helper_with_statements", "in_function", "in_rule", "behind_a_scratch"]


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
@pytest.mark.parametrize("way", WAYS)
def test_a_raise_refuses_a_call_before_any_rule_sees_it(way, evaluator):
    counter = Counter(evaluator=evaluator)
    add = getattr(counter, way)
    add(2)
    with pytest.raises(TooLarge, match="^4 is above 3$") as caught:
        add(4)
    assert isinstance(caught.value, Refused)
    add(3)
    assert (counter.total.n, counter.seen.rows()) == (5, {(2,), (3,)})


class Account(Bloom):
    balance = table("-> cents: int", default=0)

    @operation
    def add(self, cents: int) -> None:
        self.balance <+- (self.balance.cents + cents,)

    @rule
    def stay_positive(self):
        for b in self.balance:
            if b.cents < 0:
                raise ValueError("overdrawn")


def test_a_raise_on_the_next_state_refuses_the_call_that_leads_there():
    account = Account()
    account.add(5)
    with pytest.raises(ValueError, match="overdrawn"):
        account.add(-6)
    assert account.balance.cents == 5


def classify(numbers, n):
    """The oracle for `Classifier.classify`, as plain Python."""
    if n == 0:
        raise ZeroDivisionError("zero")
    if 12 // n > 5:
        raise ValueError("small")
    if n < 4:
        raise KeyError("three")
    for number in sorted(numbers):
        if number % n == 0:
            return number
    for k in (7, 5, 6):
        if k > n:
            return -k
    return None


class Classifier(Bloom):
    numbers = table("value: int")

    @operation
    def classify(self, n: int) -> int | None:
        if n == 0:
            raise ZeroDivisionError("zero")
        if 12 // n > 5:
            raise ValueError("small")
        if n < 4:
            raise KeyError("three")
        for number in self.numbers:
            if number.value % n == 0:
                return number.value
        for k in (7, 5, 6):
            if k > n:
                return -k


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except (ZeroDivisionError, ValueError, KeyError) as error:
        return type(error).__name__, str(error)


@pytest.mark.parametrize("numbers", [(), (8, 20, 4), (18, 6, 35)])
def test_the_first_return_or_raise_decides_as_in_python(numbers):
    classifier = Classifier()
    classifier.numbers.insert(*numbers)
    assert [outcome(classifier.classify, n) for n in range(9)] == [outcome(classify, numbers, n) for n in range(9)]


class Colour(enum.Enum):
    RED = 1


@dataclass(frozen=True)
class Point:
    x: int
    colour: Colour


class Entry(Row):
    name: str = key()
    size: int


VALUES = [
    (int, 2**70), (float, 1.5), (bytes, b"\xff"), (bool, False), (str | None, None), (Colour, Colour.RED), (Point, Point(1, Colour.RED)),
    (tuple[int, ...], (1, 2)), (tuple[int, str], (1, "a")), (frozenset[str], frozenset("ab")), (date, date(2020, 2, 29)),
    (Decimal, Decimal("1.10")), (frozendict[str, int], frozendict(a=1)), (Entry, Entry("a", 1)),
]


@pytest.mark.parametrize(("kind", "value"), VALUES, ids=[type(value).__name__ for _, value in VALUES])
def test_arguments_defaults_and_results_keep_their_types(kind, value):
    class Echo(Bloom):
        @operation
        def echo(self, given: kind = value) -> kind:
            return given

    for result in (Echo().echo(value), Echo().echo()):
        assert (result, type(result)) == (value, type(value))


class Odd(Bloom):
    note = channel("@to, text")

    @operation
    def forgetful(self, n: int) -> int:
        match n:
            case 1:
                return n

    @operation
    def mistyped(self) -> int:
        return str(self.me)

    @operation
    def names(self, to: str, client: str, no: int, *, call_id: int = 0, password: str = private()) -> str:
        call = to + client
        self.note <~ (to, call)
        return f"{call}{no}{call_id}{len(password)}"


def test_wrong_calls_and_wrong_operations_say_what_is_wrong():
    odd = Odd()
    with pytest.raises(TypeError, match=r"forgetful\(\) missing a required argument: 'n'"):
        odd.forgetful()
    with pytest.raises(TypeError, match="'password'"):
        odd.names("a", "b", 1)
    with pytest.raises(RowError, match="forgetful.*'1'"):
        odd.forgetful("1")
    with pytest.raises(InvariantViolation, match="forgetful has ended without a result"):
        odd.forgetful(0)
    with pytest.raises(RowError, match="the result of mistyped"):
        odd.mistyped()
    with pytest.raises(UsageError, match="call it"):
        odd.forgetful.insert(((0.0, "", 1), 1))
    assert odd.forgetful(1) == 1


def test_arguments_may_have_the_names_of_a_header_and_the_next_tick_reports_messages():
    odd = Odd()
    assert odd.names("a", "b", 1, password="xyz") == "ab103"
    assert odd.tick().sent == {"note": [("a", "ab")]}


def test_a_call_that_would_wait_is_withdrawn():
    locks = Locks()
    token = locks.acquire("printer", "ann")
    with pytest.raises(Withdrawn):
        locks.acquire("printer", "bob")
    assert not locks.acquire.waiting
    with pytest.raises(NotHeld):
        locks.release("printer", token + 1)
    locks.release("printer", token)
    assert locks.acquire("printer", "cy") == token + 1


def test_a_callback_sees_each_call_and_a_node_refuses_calls_by_hand():
    bank = Bank()
    calls = []
    bank.pay.on_insert(calls.append)
    bank.pay("ann", 5)
    assert [(call.name, call.cents) for call in calls] == [("ann", 5)]
    with Node(Bank(), store=MemoryStore()) as node, pytest.raises(UsageError, match="connect"):
        node.program.pay("ann", 5)


class CarefulBank(Bank):
    audit = table("name, cents")

    @operation
    def pay(self, name: str, cents: int, tag: str = "") -> int:
        if abs(cents) > 100:
            raise ValueError("too much")
        self.audit <= (name, cents)
        return super().pay(name, cents, tag=tag)

    @operation
    def balance(self, name: str, unit: int = 1) -> float:
        return self.account[name].cents / unit


def test_a_subclass_extends_or_replaces_an_operation():
    bank = CarefulBank()
    assert bank.pay("ann", 50) == 50
    with pytest.raises(ValueError, match="too much"):
        bank.pay("ann", -200)
    with pytest.raises(Overdrawn):
        bank.pay("ann", -60)
    assert (bank.audit.rows(), bank.balance("ann", 100)) == ({("ann", 50)}, 0.5)


class Town(Bloom):
    north = module(Bank)
    south = module(Bank)
    locks = module(Locks)
    paid = table("name")

    @rule
    def supervise(self):
        for p in self.north.pay:
            if p.name == "eve":
                raise PermissionError("not eve")
            self.paid <= (p.name,)


def test_inner_modules_have_operations_that_the_outer_rules_can_read_and_refuse():
    town = Town()
    assert (town.north.pay("ann", 1), town.south.pay("ann", 2), town.south.pay("eve", 3), town.locks.acquire("a", "ann")) == (1, 2, 3, 1)
    with pytest.raises(PermissionError):
        town.north.pay("eve", 1)
    with pytest.raises(Overdrawn):
        town.south.pay("ann", -3)
    assert (town.paid.rows(), town.north.account.rows()) == ({("ann",)}, {("ann", 1)})

"""`models.service`: the class of a service as the specification of its own histories."""

from random import Random

import pytest
from attrs import evolve

from bloompy import Bloom, bootstrap, channel, expired, interface, loopback, module, operation, param, periodic, rule, scratch, table
from bloompy.errors import DoubtfulTest, UsageError
from bloompy.stages import partitioned
from bloompy.testing.histories import History, HistoryViolation, Operation, Raised, linearizable, lone_service, models
from bloompy_paxos import replicated
from tests.services.linearized import Locks
from tests.services.observed import ForgetfulOffice, Office

UNKNOWN = object()
WITHDRAWN = object()


def history_of(*calls):
    """Return a history of calls (function, argument, result), one after the other. A fourth item says when a call ends."""
    operations = []
    for at, (function, argument, result, *end) in enumerate(calls):
        status = {UNKNOWN: "info", WITHDRAWN: "fail"}.get(result, "ok")
        end_s = end[0] if end else at + 0.5
        operations.append(Operation(f"c{at}", function, argument, result if status == "ok" else None, status, at, end_s))
    return History(operations)


class Bank(Bloom):
    """Has a param, a bootstrap rule, a view, a refusal from a function, a bug, and an effect that takes several ticks."""

    start = param(3)
    balance = table("account: str -> amount: int", default=0, durable=True, public=True)
    rich = scratch("account: str", public=True)
    credit = loopback("account: str, amount: int")

    @bootstrap
    def open(self):
        self.balance <= ("a", self.start)

    @operation
    def move(self, source: str, target: str, amount: int) -> int:
        if self.balance[source].amount < amount:
            raise ValueError("too little")
        left = self.balance[source].amount - positive(amount)
        self.balance <+- (source, left)
        self.credit <~ (target, amount)
        return left

    @operation
    def share(self, account: str) -> int:
        return 6 // self.balance[account].amount

    @rule
    def pay(self):
        self.balance <+- ((c.account, self.balance[c.account].amount + c.amount) for c in self.credit)
        self.rich <= ((b.account,) for b in self.balance if b.amount > 1)


def positive(amount):
    if amount < 1:
        raise KeyError(amount)
    return amount


def random_call(random, balances):
    """Return a call of `Bank` with its result, and apply it to a dict."""
    source, target = random.choice("abc"), random.choice("abc")
    amount = random.randrange(3)
    match random.randrange(5):
        case 0:
            return "rich", None, frozenset((account,) for account in balances if balances[account] > 1)
        case 1:
            return "balance", (("account", source),), frozenset(item for item in balances.items() if item[0] == source)
        case 2:
            return "share", source, 6 // balances[source] if balances.get(source) else UNKNOWN
    if balances.get(source, 0) < amount or amount < 1:
        return "move", (source, target, amount), Raised("ValueError" if amount else "KeyError")
    left = balances[source] = balances[source] - amount
    balances[target] = balances.get(target, 0) + amount
    return "move", (source, target, amount), left


@pytest.mark.slow
def test_each_step_is_that_of_a_dict_in_whatever_order_the_states_come():
    random = Random(1)
    model = models.service(Bank, start=4)
    reached = [(model.initial, {"a": 4})]
    for _ in range(200):
        state, balances = random.choice(reached[-5:])
        balances = dict(balances)
        function, argument, result = random_call(random, balances)
        assert model.step(state, Operation("c", function, argument, "wrong")) is models.INCONSISTENT
        if result is not UNKNOWN:
            after = model.step(state, Operation("c", function, argument, result))
            assert after is not models.INCONSISTENT
            reached.append((after, balances))
    assert len({state for state, _ in reached}) == len({frozenset(balances.items()) for _, balances in reached}) > 5


@pytest.mark.slow
def test_a_call_runs_once_in_each_state(monkeypatch):
    random = Random(2)
    balances = {"a": 3}
    history = history_of(*((*random_call(random, balances), at + 2.5) for at in range(100)))
    runs = []
    run = lone_service.LoneService._run
    monkeypatch.setattr(lone_service.LoneService, "_run", lambda self, *call: runs.append(call) or run(self, *call))
    model = models.service(Bank)
    assert linearizable(history, model)
    assert linearizable(history, model)
    assert len(set(runs)) == len(runs) < 300


@pytest.mark.slow
def test_the_limit_of_a_check_counts_the_calls_that_run():
    unknown = [("book", ("Tosca", seat, "ann"), UNKNOWN) for seat in range(20)]
    history = history_of(*unknown, ("sold", None, frozenset({("Tosca", 1, "bob")})))
    model = models.service(Office)
    steps = []
    counting = evolve(model, step=lambda *arguments: steps.append(arguments) or model.step(*arguments))
    assert linearizable(history, counting, configurations=5_000).valid is None
    assert len(steps) < 1_000


class Theatre(Bloom):
    hall = module(Office)


class Cell(Bloom):
    """The base of the services whose `get` may depend on more than calls."""

    cell = table("-> value: int", default=0, durable=True)

    @operation
    def put(self, value: int) -> None:
        self.cell <+- (value,)

    @operation
    def get(self) -> int:
        return self.cell.value


class Stamped(Cell):
    """Uses the clock, a timer and the network, but in no answer of `get`."""

    stamp = table("-> value: int, at: float", durable=True, public=True)
    beat = periodic(1.0)
    report = channel("@to, value")

    @rule
    def tell(self):
        self.stamp <+- ((p.value, self.now) for p in self.put)
        self.report <~ (("monitor", self.cell.value) for _ in self.beat)

    @operation
    def stamped(self) -> int:
        return sum(s.value for s in self.stamp)


class Clocked(Cell):
    @operation(override=True)
    def get(self) -> int:
        return self.cell.value + int(self.now)


class Closing(Cell):
    @rule
    def close(self):
        for _ in self.put:
            if self.now > 100:
                raise ValueError("closed")


class Lucky(Cell):
    @operation(override=True)
    def put(self, value: int) -> None:
        self.cell <+- (value + int(self.rand > 2),)


class Named(Cell):
    @operation(override=True)
    def get(self) -> int:
        return self.cell.value + (self.me == "big")


class Draining(Cell):
    every_s = param(1.0)
    drain = periodic(every_s, optional=True)

    @rule
    def empty(self):
        self.cell <+- ((0,) for _ in self.drain)


class Fading(Cell):
    fresh = table("value: int", ttl_s=5)
    faded = expired(fresh)

    @rule
    def fade(self):
        self.fresh <+ ((p.value,) for p in self.put)
        self.cell <+- ((0,) for _ in self.faded)


class Listening(Cell):
    news = channel("@to, value")

    @rule
    def hear(self):
        self.cell <+- ((value,) for _, value in self.news)


class Echoing(Listening):
    @operation(override=True)
    def put(self, value: int) -> None:
        self.news <~ (self.me, value)


class Resettable(Cell):
    reset = interface.input("value")

    @rule
    def obey(self):
        self.cell <+- self.reset


class Logging(Cell):
    log = table("id -> value", durable=True)

    @operation(override=True)
    def get(self) -> int:
        return len(self.log)

    @rule
    def note(self):
        self.log <+ ((p.call, p.value) for p in self.put)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cls", "params", "doubt"),
    [
        (Cell, {}, ""),
        (Stamped, {}, ""),
        (Clocked, {}, "get depends on self.now"),
        (Closing, {}, "put depends on self.now"),
        (Lucky, {}, "get depends on self.rand"),
        (Named, {}, "get depends on self.me"),
        (Named, {"me": "small"}, ""),
        (Draining, {}, "get depends on the timer drain"),
        (Draining, {"every_s": 0}, ""),
        (Fading, {}, "get depends on the ttl_s of fresh"),
        (Listening, {}, "get depends on the messages on news"),
        (Echoing, {}, ""),
        (Resettable, {}, "get depends on the rows that are inserted into reset from outside"),
        (Logging, {}, "get depends on the ids of calls"),
    ],
)
def test_an_answer_that_may_have_another_cause_is_no_violation(cls, params, doubt):
    model = models.service(cls, **params)
    assert linearizable(history_of(("put", 1, None), ("get", None, 1)), model)
    result = linearizable(history_of(("put", 1, None), ("get", None, 0)), model)
    assert result.valid is (None if doubt else False)
    assert doubt in result.unknown
    assert ("model.add_client" in str(result)) == bool(doubt)
    with pytest.raises(HistoryViolation, match="impossible answer: c1: get -> 0"):
        result.require()


class Barrier(Bloom):
    @operation(waits=True)
    def arrive(self) -> None:
        """Wait for another caller."""

    @rule
    def release(self):
        self.arrive.reply <~ ((w.call, None) for w in self.arrive.waiting if len(self.arrive.waiting) > 1)


class Knocking(Locks):
    knocked = table("owner: str", durable=True, public=True)

    @rule
    def note(self):
        self.knocked <+ ((a.owner,) for a in self.acquire)


BOOKED = "book", ("Tosca", 7, "ann"), "ann"
LOCKED = "acquire", ("p", "ann"), "ann"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cls", "calls", "valid"),
    [
        (Office, [BOOKED, ("book", ("Tosca", 7, "bob"), "ann")], True),
        (Office, [BOOKED, ("book", ("Tosca", 7, "bob"), "bob")], False),
        (Office, [(*BOOKED[:2], UNKNOWN), ("sold", None, frozenset()), ("book", ("Tosca", 7, "bob"), "ann")], True),
        (Office, [BOOKED, ("sold", (("seat", 7),), frozenset({("Tosca", 7, "ann")})), ("sold", (("seat", 8),), frozenset())], True),
        (Office, [BOOKED, ("sold", None, frozenset())], False),
        (partitioned(replicated(Office), by="book.show"), [BOOKED, ("sold", None, frozenset({("Tosca", 7, "ann")}))], True),
        (Theatre, [("hall.book", *BOOKED[1:]), ("hall.sold", None, frozenset({("Tosca", 7, "ann")}))], True),
        (Stamped, [("put", 1, None), ("stamped", None, 2)], False),
        (Stamped, [("put", 1, None), ("stamp", None, frozenset({(1, 0.5)}))], None),
        (Locks, [LOCKED, ("release", ("p", "bob"), Raised("NotHeld")), ("release", ("p", "ann"), None)], True),
        (Locks, [LOCKED, ("release", ("p", "ann"), Raised("NotHeld"))], False),
        (Locks, [LOCKED, ("acquire", ("p", "bob"), "bob", 9), ("release", ("p", "ann"), None)], True),
        (Locks, [LOCKED, ("acquire", ("p", "bob"), WITHDRAWN), ("held", None, frozenset({("p", "ann")}))], True),
        (Locks, [LOCKED, ("acquire", ("p", "bob"), "bob")], False),
        (Barrier, [("arrive", None, None, 9), ("arrive", None, None)], None),
        (Barrier, [("arrive", None, None)], False),
        (Knocking, [LOCKED, ("acquire", ("p", "bob"), WITHDRAWN), ("knocked", None, frozenset({("ann",), ("bob",)}))], None),
    ],
)
def test_verdicts(cls, calls, valid):
    assert linearizable(history_of(*calls), models.service(cls)).valid is valid


class Hasty(Cell):
    last = table("-> value: int", durable="delayed")


class Reserving(Office):
    @bootstrap
    def reserve(self):
        self.sold <= ("Tosca", 1, "king")

    @operation
    def free(self) -> None:
        self.sold <- ("Tosca", 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cls", "calls", "cause"),
    [
        (ForgetfulOffice, [("book", (7, "ann"), "ann"), ("book", (7, "bob"), "bob")], "if a crash had lost the rows of sold"),
        (ForgetfulOffice, [("book", (7, "ann"), "ann"), ("book", (7, "bob"), "eve")], ""),
        (Office, [BOOKED, ("book", ("Tosca", 7, "bob"), "bob")], ""),
        (Bank, [("move", ("a", "b", 3), 0), ("move", ("a", "b", 3), 0)], ""),  # A restart would fail with a key conflict.
        (Hasty, [("put", 1, None), ("put", 2, None), ("get", None, 1)], 'changes of last, because of durable="delayed"'),
        (Reserving, [("free", None, None), ("sold", None, frozenset({("Tosca", 1, "king")}))], "a restart had changed the rows of sold"),
    ],
)
def test_a_report_says_if_a_crash_explains_the_answers(cls, calls, cause):
    result = linearizable(history_of(*calls), models.service(cls))
    assert result.kinds == (("impossible answer", "possible cause") if cause else ("impossible answer",))
    assert cause in str(result)


def test_a_history_that_shows_no_effect_is_doubtful():
    with pytest.raises(DoubtfulTest, match="no answer shows the effect of a write"):
        linearizable(history_of(("put", 1, None), ("put", 2, None)), models.service(Cell)).require()


class Restless(Cell):
    @rule
    def count(self):
        self.cell <+- ((c.value + 1,) for c in self.cell if not self.put)


@pytest.mark.parametrize(
    ("cls", "call", "message"),
    [
        (Bloom, None, "Bloom offers nothing to clients"),
        ("office", None, "needs the class of a service"),
        (Cell, ("gett", None, 1), "has no operation or public collection 'gett'"),
        (Office, ("book", "Tosca", "ann"), "record a tuple with show, seat, buyer"),
        (Restless, ("put", 1, None), "still busy 50 ticks after put"),
    ],
)
def test_refusals(cls, call, message, monkeypatch):
    monkeypatch.setattr(lone_service, "_MAX_TICKS", 50)
    with pytest.raises(UsageError, match=message):
        linearizable(history_of(call or BOOKED), models.service(cls)).require()

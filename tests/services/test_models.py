"""Services in the model checker, with the clients of `Model.add_client`."""

import pytest

from bloompy import Bloom, operation, rule, table
from bloompy.errors import DoubtfulTest, RowError, UsageError
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.histories import Raised, linearizable, models
from bloompy.testing.model_checker import Model
from tests.services.observed import OURS, ForgetfulOffice, Locks, Office, report_of

pytestmark = pytest.mark.slow


def lock(function, owner):
    return function, {"lock": "p", "owner": owner}


def results_of(model):
    """Explore a model, and return (client, function, status, result) for each ending in any history."""
    seen = set()
    model.every_history("noted", lambda history: not seen.update((o.process, o.function, o.status, o.result) for o in history))
    model.explore().raise_if_failed()
    return seen


class Register(Bloom):
    cell = table("-> value: int", default=0, durable=True)

    @operation
    def write(self, value: int) -> None:
        self.cell <+- (value,)

    @operation
    def read(self) -> int:
        return self.cell.value


@random_faults(runs=4)
@exhaustive(duplication=1, atomic=True)
def test_a_register_is_linearizable(model):
    model.add(Register, "register")
    model.add_client("ann", "register", ("write", {"value": 1}), "read")
    model.add_client("bob", "register", ("write", {"value": 2}))
    model.every_history("atomic", lambda history: linearizable(history, models.register(0)))


class Counter(Bloom):
    total = table("-> n: int", default=0, durable=True)

    @operation
    def add(self) -> int:
        self.total <+- (self.total.n + 1,)
        return self.total.n + 1


@pytest.mark.parametrize("faults", ["loss", "crash first", "crash last"])
def test_a_call_is_repeated_and_counts_once(faults):
    model = Model(loss=int(faults == "loss"))
    model.add(Counter, "counter")
    if faults == "crash first":
        model.crash("counter")
    model.add_client("ann", "counter", "add")
    if faults == "crash last":
        model.crash("counter")
    model.always("once", lambda view: view["counter"].total.n <= 1)
    model.leads_to("answered", lambda view: bool(view["ann"].begun), lambda view: bool(view["ann"].answered) or not view["counter"].up)
    exploration = model.explore()
    exploration.raise_if_failed()
    assert not OURS.search(str(exploration))


def test_histories_have_results_refusals_reads_and_withdrawals():
    model = Model(atomic=True)
    model.add(Locks, "locks")
    model.add_client("ann", "locks", lock("release", "ann"), lock("acquire", "ann"), ("held", {"lock": "p"}))
    assert {ending for ending in results_of(model) if ending[2] == "ok"} == {
        ("ann", "release", "ok", Raised("NotHeld")),
        ("ann", "acquire", "ok", "ann"),
        ("ann", "held", "ok", frozenset({("p", "ann")})),
    }
    model = Model(atomic=True)
    model.add(Locks, "locks")
    model.add_client("bob", "locks", lock("acquire", "bob"), may_time_out=True)
    assert {status for _, _, status, _ in results_of(model)} == {"ok", "fail", "info"}


def test_waiting_calls_are_in_the_order_of_their_arrival():
    model = Model(atomic=True, observe=["first", "acquire.waiting"])
    model.add(Locks, "locks")
    for name in ("ann", "bob", "eve"):
        model.add_client(name, "locks", lock("acquire", name))
    for name in ("ann", "bob"):

        def is_ahead(view, name=name):
            return {w.owner for w in view["locks"]["acquire.waiting"]} == {"ann", "bob"} and bool(view["locks"].first(owner=name))

        model.sometimes(f"{name} is ahead", is_ahead)
    model.explore().raise_if_failed()


def test_a_counterexample_shows_the_calls():
    @exhaustive
    def sells_once(model):
        model.add(ForgetfulOffice, "office")
        model.crash("office")
        for name in ("ann", "bob"):
            model.add_client(name, "office", ("book", {"seat": 7, "buyer": name}))
        model.every_history("one owner", lambda history: len({o.result for o in history if o.result}) < 2)

    report = report_of(sells_once)
    assert "office gets book(7, 'ann'); pending +sold(seat=7, owner=ann); sends book returns 'ann'" in report
    assert "by ForgetfulOffice.book" in report
    assert not OURS.search(report), report


class Expiring(Office):
    offer = table("seat: int", ttl_s=5.0)

    @rule
    def make_offers(self):
        self.offer <+ ((b.seat,) for b in self.book)


class Timed(Office):
    @operation
    def is_open(self) -> bool:
        return self.now < 100


@pytest.mark.parametrize(
    ("cls", "has_property", "doubt"),
    [(Office, True, ""), (Office, False, "no properties"), (Expiring, True, "no expiry"), (Timed, True, "no clock")],
)
def test_only_the_users_rules_raise_doubts(cls, has_property, doubt):
    model = Model()
    model.add(cls, "office")
    model.add_client("ann", "office", ("book", {"show": "Hamlet", "seat": 7, "buyer": "ann"}))
    if has_property:
        model.always("small", lambda view: len(view["office"].sold) < 2)
    exploration = model.explore()
    assert not OURS.search(str(exploration))
    if doubt:
        with pytest.raises(DoubtfulTest, match=doubt):
            exploration.raise_if_failed()
    else:
        exploration.raise_if_failed()


def test_timeouts_only_let_waiting_calls_lapse():
    def states(cls, call, has_timeouts):
        model = Model()
        model.add(cls, "service")
        model.add_client("ann", "service", call)
        if has_timeouts:
            model.timeouts()
        model.always("up", lambda view: view["service"].up)
        return model.explore().states

    book = "book", {"show": "Hamlet", "seat": 7, "buyer": "ann"}
    assert states(Office, book, True) == states(Office, book, False)
    assert states(Locks, lock("acquire", "ann"), True) > states(Locks, lock("acquire", "ann"), False)


@pytest.mark.parametrize(
    ("calls", "error", "message"),
    [
        ((), UsageError, "makes no calls"),
        (("bok",), UsageError, "did you mean.*book"),
        ((("book", 7),), UsageError, "is not a call"),
        ((("book", {"show": "Hamlet"}),), TypeError, "missing a required argument"),
        ((("book", {"show": "Hamlet", "seat": "7", "buyer": "ann"}),), RowError, "seat"),
        ((("sold", {"price": 1}),), UsageError, "no column 'price'"),
        ((("sold", {"seat": "7"}),), RowError, "seat"),
    ],
)
def test_calls_are_checked(calls, error, message):
    model = Model()
    model.add(Office, "office")
    with pytest.raises(error, match=message):
        model.add_client("ann", "office", *calls)

"""`Model.linearizable`: one line that tests a service."""

import pytest

from bloompy import Bloom
from bloompy.errors import BloomError, DoubtfulTest, UsageError
from bloompy.sim import Faults
from bloompy.stages import partitioned
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.fault_search.running import REPORT
from bloompy.testing.histories import models
from bloompy.testing.histories.lone_service import LoneService
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated
from docs.examples import job_queue, locks
from tests.services.linearized import (
    BlindWriteBehind,
    Careless,
    Commands,
    EarlyAnswer,
    Front,
    LazyUpdate,
    Line,
    Locks,
    Primary,
    Store,
    Sum,
    Volatile,
    WriteBehind,
)
from tests.services.observed import ForgetfulOffice, Office

pytestmark = pytest.mark.slow

FEW_RUNS = random_faults(runs=3, processes=1)
CRASHES = random_faults(runs=30, processes=1, faults=Faults(crashes=2, spare=("client1", "client2", "client3")))
CALM = random_faults(runs=4, processes=1, faults=Faults(delay=0.3))


def one_line(service, *, crashes=False, **params):
    def test(model):
        model.add(service, "service", **params)
        if crashes:
            model.crash("service")
        model.linearizable("service")

    return test


def forwarding(model):
    model.add(Front, "front")
    model.add(Front, "back")
    model.linearizable("front", against=Sum)


def impatient(model):
    model.add(Front, "front")
    model.add(Front, "back")
    model.add_client("ann", "front", ("add", {"amount": 1}), ("add", {"amount": 2}), may_time_out=True)
    model.linearizable("front", against=Sum)


def two_copies(model):
    model.add(Primary, "a", peer="b")
    model.add(Primary, "b", peer="a")
    model.linearizable("a", "b", against=Store)


def queue_without_leases(model):
    model.add(job_queue.Queue, "queue")
    model.add_client("ann", "queue", "submit", "look", "count", "done", "finish", times=None)
    model.add_client("bob", "queue", "count", "submit", times=None)
    model.linearizable("queue")


def two_services(model):
    model.add(Office, "office")
    model.add(Store, "store")
    model.linearizable("office")
    model.linearizable("store")
    model.add_client("late", "store", ("put", {"key": "a", "value": lambda n: n}), times=2)


@pytest.mark.parametrize(
    ("search", "test"),
    [
        (FEW_RUNS, one_line(Office)),
        (FEW_RUNS, one_line(replicated(Office))),
        (FEW_RUNS, one_line(partitioned(Office, by="book.seat"))),
        (FEW_RUNS, one_line(Commands)),
        (FEW_RUNS, one_line(WriteBehind)),
        (FEW_RUNS, one_line(Locks)),
        (FEW_RUNS, queue_without_leases),
        (FEW_RUNS, two_services),
        (CALM, forwarding),
        (exhaustive(atomic=True, copies=1, allow="no clock"), impatient),
    ],
    ids=["single", "replicated", "partitioned", "commands", "timer", "waiting", "queue", "two", "forwarding", "impatient"],
)
def test_a_right_service_passes(search, test):
    assert search(test)() is None


@pytest.mark.parametrize("service", [Line, replicated(Line)], ids=["single", "replicated"])
def test_the_order_of_arrivals_makes_a_queue_quick_to_check(service, monkeypatch):
    runs = []
    run = LoneService._run
    monkeypatch.setattr(LoneService, "_run", lambda *arguments: runs.append(arguments) or run(*arguments))

    @random_faults(runs=2, processes=1, faults=Faults(delay=0.5))
    def test(model):
        model.add(service, "line")
        for name in ("ann", "bob", "eve"):
            model.add_client(name, "line", *[("push", {"item": lambda n: n})] * 6, *["pop"] * 6)
        model.linearizable("line")

    test()
    assert len(runs) < 3 * 36 + 20  # The first run is repeated.


def with_input(model):
    model.add(Store, "store")
    model.add_client("ann", "store", "get", times=None)
    model.linearizable("store")
    model.input("store", "stored", ("a", 7))


def with_main(model):
    async def main(node):
        node.program.stored.upsert(("a", 7))

    model.add(Store, "store", main=main)
    model.add_client("ann", "store", ("get", {"k": "a"}), times=2)
    model.linearizable("store")


def half_of_a_service(model):
    model.add(Primary, "a", peer="b")
    model.add(Primary, "b", peer="a")
    model.add_client("ann", "a", ("get", {"k": "a"}))
    model.add_client("bob", "b", ("put", {"key": "a", "value": 1}))
    model.linearizable("a", against=Store)


def front_alone(model):
    model.add(Front, "front")
    model.add(Front, "back")
    model.linearizable("front")


LOST = "if a crash had lost the rows of"
RESTRICT = "the search has chosen this call of get"


@pytest.mark.parametrize(
    ("search", "test", "phrases"),
    [
        (CRASHES, one_line(Volatile), ["not linearizable", f"{LOST} sold", "service crashes"]),
        (exhaustive, one_line(Volatile, crashes=True), ["service is linearizable: not linearizable", f"{LOST} sold"]),
        (exhaustive, one_line(EarlyAnswer, crashes=True), ["not linearizable (2 operations)", "get 'a' -> 0"]),
        (exhaustive, one_line(LazyUpdate, crashes=True), ["not linearizable", f"{LOST} cache"]),
        (exhaustive, two_copies, ["a and b are linearizable: not linearizable (2 operations)"]),
        (CALM, one_line(BlindWriteBehind), ["unknown whether linearizable: get depends on the timer flush", "this is a bug"]),
        (exhaustive, one_line(locks.Locks), ["unknown whether linearizable: acquire depends on self.now and the ttl_s of held"]),
        (CALM, front_alone, ["unknown whether linearizable: add depends on the messages on", "against=…"]),
        (exhaustive, with_input, ["unknown whether linearizable: the history leaves out the inputs of store"]),
        (exhaustive, half_of_a_service, ["unknown whether linearizable: the history leaves out the calls of b"]),
        (CALM, with_main, ["unknown whether linearizable: the history leaves out what the main of store does"]),
        (exhaustive, one_line(Careless), ["service gets get('a')", RESTRICT, "'service', ('get', {'key': …}), times=None)"]),
        (CALM, one_line(partitioned(Careless)), ["moved get(", RESTRICT]),
        (CALM, one_line(ForgetfulOffice), ["moved share(0) to its dead letters", "('share', {'parts': …})"]),
    ],
    ids=["volatile", "volatile-proof", "early", "lazy", "copies", "timer", "clock", "front", "input", "half", "main", "missing", "missing-part", "edge"],
)
def test_a_report_says_what_is_wrong(search, test, phrases):
    with pytest.raises((AssertionError, BloomError)) as caught:
        search(test)()
    report = "\n".join([str(caught.value), *getattr(caught.value, "__notes__", ()), str(getattr(caught.value, REPORT))])
    assert [phrase for phrase in phrases if phrase not in report] == [], report
    assert "the rows are not known" not in report


def test_restricted_arguments_avoid_the_failure():
    @CALM
    def test(model):
        model.add(ForgetfulOffice, "office")
        model.add_client("ann", "office", "book", ("share", {"parts": lambda n: n}), times=None)
        model.linearizable("office")
        assert [member.address for member in model.members] == ["office", "ann"]

    test()


def test_calls_that_show_no_effect_do_not_pass():
    @FEW_RUNS
    def test(model):
        model.add(Store, "store")
        model.add_client("ann", "store", "put", times=None)
        model.linearizable("store")

    with pytest.raises(DoubtfulTest, match="no answer shows the effect of a write"):
        test()


@pytest.mark.parametrize(
    ("services", "against", "message"),
    [
        ((), None, "needs the address of a service"),
        (("stor",), None, "there is no node 'stor'"),
        (("plain",), None, "Bloom offers nothing to clients"),
        (("store", "plain"), None, "Bloom offers nothing to clients"),
        (("store",), Office, "Store has no operation or public collection 'book'"),
        (("store",), Careless, r"Store has the operation get\(k\), but Careless has the operation get\(key\)"),
        (("store",), models.key_value(), "is not a service"),
        (("store",), lambda address: None, "is not a service"),
    ],
)
def test_refusals(services, against, message):
    model = Model()
    model.add(Store, "store")
    model.add(Bloom, "plain")
    with pytest.raises(UsageError, match=message):
        model.linearizable(*services, against=against)

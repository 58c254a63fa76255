"""Delivery and two-phase commit: one test of each serves both the model checker and random faults, and both find a planted bug."""

import pytest

from bloompy import Bloom, bootstrap, rule, scratch, table
from bloompy.errors import ClusterViolation, CounterexampleFound, NoProgress
from bloompy.std import Coordinator, Participant, ReliableDelivery
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.fault_search.campaign import campaign

pytestmark = pytest.mark.slow

ONE_MESSAGE = exhaustive(network="set", loss=1, given={"count": 1})
# No time passes in this model, so only in a simulation does the coordinator give up.
ONE_TRANSACTION = exhaustive(network="set", atomic=True, allow=["no timers", "no clock", "no loss"], given={"count": 1})


class Mail(ReliableDelivery):
    accepted = table("no", durable=True)
    arrived = scratch("no")
    inbox = table("no -> times", default=0, durable=True)

    @rule
    def note(self):
        self.accepted <= (s.no for s in self.send)
        self.arrived <= (r.no for r in self.received)
        self.inbox <+- ((a.no, self.inbox[a.no].times + 1) for a in self.arrived)


@random_faults(runs=10)
@ONE_MESSAGE
def test_delivery(model, program=Mail, count=6):
    for name in "ab":
        model.add(program, name)
        model.timer(name, "retry")
    for no in range(count):
        model.input("a", "send", ("b", no, "text"))
    model.crash()
    model.always("at most once", lambda view: all(row.times == 1 for row in view["b"].inbox))
    model.eventually_always("all arrive", lambda view: len(view["b"].inbox) == len(view["a"].accepted))


def committed(node):
    return {row.tx for row in node.decided if row.commit}


@random_faults(runs=10)
@ONE_TRANSACTION
def test_commit(model, program=Participant, count=4):
    model.add(Coordinator, "c")
    for name in "pq":
        model.add(program, name)
    for tx in range(count):
        model.input("c", "submit", (tx, {"p": "work", "q": "work"}))
        for name in "pq":
            model.input(name, "vote", ("c", tx, True), when=lambda node, tx=tx: bool(node.asked(tx=tx)))
    model.timer("p", "beat")
    model.timer("q", "beat")
    model.crash("c", "p")
    model.always("atomic", lambda view: all(row.commit for _, row in view.all("decided") if row.tx in committed(view["p"]) | committed(view["q"])))
    model.sometimes("both have committed", lambda view: committed(view["p"]) & committed(view["q"]))
    model.eventually_always("both commit or neither", lambda view: committed(view["p"]) == committed(view["q"]))


class Starting(Bloom):
    starting = scratch("yes")

    @bootstrap
    def start(self):
        self.starting <= (True,)


class ForgetfulMail(Mail, Starting):
    @rule
    def forget(self):
        self.delivered <- (r for r in self.delivered if self.starting)


class ForgetfulParticipant(Participant, Starting):
    @rule
    def forget(self):
        self.prepared <- (r for r in self.prepared if self.starting)


@pytest.mark.parametrize(("test", "small", "program"), [
    (test_delivery, ONE_MESSAGE, ForgetfulMail),
    (test_commit, ONE_TRANSACTION, ForgetfulParticipant),
])
def test_both_searches_find_a_table_that_a_restart_empties(test, small, program):
    with pytest.raises(CounterexampleFound):
        small(test.__wrapped__)(program)
    result = campaign(random_faults(given={"program": program})(test.__wrapped__), shrink_runs=0)
    assert isinstance(result.failure.outcome.error, ClusterViolation | NoProgress)

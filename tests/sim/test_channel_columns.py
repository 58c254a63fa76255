"""Simulations, their explanations and incidents follow a message whose receiver has its columns in another order."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, row, rule, table
from bloompy.errors import UsageError
from bloompy.sim import Faults, Simulation
from bloompy.sim.provenance import SimulationProvenance
from bloompy.sim.traces.lost_message_blame import rows_if_delivered
from bloompy.testing.model_checker import Model
from tests.inspection.incidents.simulated import recorded


class Payer(Bloom):
    order = interface.input("payer, payee, no: int")
    pay = channel("@to: str, payer, payee, no: int")

    @rule
    def send(self):
        self.pay <~ (row(o, to="b") for o in self.order if o.payer != "eve")


class Bank(Bloom):
    pay = channel("no: int, @me: str, payee, payer")
    paid = table("payer, payee, no")

    @rule
    def book(self):
        self.paid <= (row(p) for p in self.pay)


class LaterPayer(Bloom):
    order = interface.input("payer, payee, no: int")
    pay = channel("payee, no: int, payer, @to: str")

    @rule
    def send(self):
        self.pay <~ (row(o, to="b") for o in self.order)


class OtherBank(Bloom):
    pay = channel("@to, payee, account, no")


def payment(sim, payer="a", bank=Bank):
    sim.add(Payer, payer)
    sim.add(bank, "b")
    sim.at(0.5, lambda: sim[payer].order.insert(("ann", "bob", 1)))
    sim.run(for_s=1)
    return sim


def test_late_and_repeated_frames_of_two_versions_match_by_name():
    sim = Simulation(1, faults=Faults(duplicate=0.5, delay=0.5))
    a, b = sim.add(Payer, "a"), sim.add(Bank, "b")
    held = sim.hold("a", "b")
    for no in range(6):
        a.restart(LaterPayer if no % 2 else Payer)
        a.order.insert(("ann", "bob", no))
        sim.run(for_s=0.1)
    for frame in reversed(held.frames):
        frame.release()
    sim.run(for_s=10)
    assert set(b.paid) == {("ann", "bob", no) for no in range(6)}


def test_the_driver_gets_the_refusal(monkeypatch):
    refused = []
    monkeypatch.setattr("bloompy.runtime.driver.Driver.refuse", lambda self, *given: refused.append(given))
    payment(Simulation(allow="undeliverable"), bank=OtherBank)
    ((peer, reason, error),) = refused
    assert (peer, reason) == ("a", "unfit")
    assert "'@to, payer, payee, no', and the receiver declares '@to, payee, account, no'" in str(error)


def test_why_reaches_the_input_of_the_sender():
    why = payment(Simulation()).why("b", "paid", ("ann", "bob", 1))
    assert ("a", "order", ("ann", "bob", 1)) in [(fact.node, fact.collection, fact.row) for fact in why.derivations]


def test_why_not_finds_the_lost_message_and_the_condition_of_the_sender():
    sim = Simulation()
    a = sim.add(Payer, "a")
    sim.add(Bank, "b")
    held = sim.hold("a", "b")
    a.order.insert(("ann", "bob", 1), ("eve", "bob", 2))
    sim.run(for_s=1)
    held[0].drop()
    assert "a sent pay(no=1, me='b', payee='bob', payer='ann')" in str(sim.why_not("b", "paid", ("ann", "bob", 1)))
    assert 'o.payer != "eve"' in str(sim.why_not("b", "paid", ("eve", "bob", 2)))
    cluster = SimulationProvenance(sim)
    cluster.read()
    assert rows_if_delivered(cluster, *cluster.frames.values()) == [("paid", ("ann", "bob", 1))]


@pytest.mark.slow
@pytest.mark.parametrize("payer", ["a", "client"])
@pytest.mark.parametrize("at", [0.2, 0.55])
def test_a_resumed_incident_delivers_the_same_row(payer, at, tmp_path):
    """From before the message left, and from a moment at which it was in flight. The incident has no recording of the client."""

    def story(sim):
        sim.add(Payer, "z")  # its declaration is one that the stand-in of the client may get
        payment(sim, payer)

    sim = Simulation.resume(recorded(tmp_path, story, latency_s=0.1)[1], at=at)
    assert not sim["b"].paid
    sim.run(for_s=1)
    assert list(sim["b"].paid) == [("ann", "bob", 1)]


def model_of_payment(bank, **options):
    model = Model(**options)
    model.add(Payer, "a")
    model.add(bank, "b")
    model.input("a", "order", ("ann", "bob", 1))
    return model


def test_a_model_matches_columns_by_name():
    model = model_of_payment(Bank)
    model.at_end("ann pays bob", lambda view: [tuple(one) for one in view["b"].paid] == [("ann", "bob", 1)])
    model.explore().raise_if_failed()
    model.always("nobody pays", lambda view: not view["b"].paid)
    [sent] = [event.rows for event in model.explore().counterexample.trace().events if event.kind == "send"]
    assert sent == {"pay": [("b", "ann", "bob", 1)]}


def test_a_model_names_both_declarations_of_a_channel_that_does_not_match():
    with pytest.raises(UsageError, match="b would reject pay .*'@to, payer, payee, no'.*'@to, payee, account, no'"):
        model_of_payment(OtherBank).explore()
    assert model_of_payment(OtherBank, allow="undeliverable").explore().complete

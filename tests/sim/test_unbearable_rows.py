# ruff: noqa: B015 - rules look like comparisons
# fmt: off
"""Nodes, groups, simulations, models and replays agree on a request that a view, its key or an invariant could not bear."""

from __future__ import annotations

import logging
import traceback

import pytest

from bloompy import Bloom, Node, channel, interface, invariant, row, rule, scratch, table
from bloompy.engine.machine import Machine
from bloompy.errors import DeadLetter, InvariantViolation, KeyConflict, RequestFailed
from bloompy.stages import partitioned
from bloompy.testing import replayed
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated
from tests.inspection.incidents.simulated import recorded
from tests.pooled_simulations import simulation


class Messages(Bloom):
    book = channel("@office, client, show, buyer, seat")
    booked = channel("@to, show, buyer")


class Lax(Messages):
    wish = interface.input("show, buyer, seat")
    sold = table("show, buyer -> seat", durable=True)

    @rule
    def selling(self):
        self.sold <+ (row(b) for b in self.book)
        self.sold <+ self.wish
        self.booked <~ (row(b, to=b.client) for b in self.book)


class Office(Lax):
    price = scratch("show, seat -> buyer, cents")

    @rule
    def pricing(self):
        self.price <= (row(s, cents=100 // s.seat) for s in self.sold)

    @invariant
    def seats_exist(self):
        (s for s in self.sold if s.seat < 0)


SHAPES = {
    "one": lambda program: program,
    "replicated": replicated,
    "partitioned": lambda program: partitioned(program, by="book.show"),
    "both": lambda program: partitioned(replicated(program), by="book.show"),
}
CLASSES = {name: shape(Office) for name, shape in SHAPES.items()}
ERRORS = {0: ZeroDivisionError, 1: KeyConflict, -1: InvariantViolation}
"""The error for each bad seat, once Ann has seat 1."""
LENIENT = {"dead_letters": "allow", "allow": "refusing invariants"}


def book(sim, *bookings):
    """Send (buyer, seat) pairs at once, and return the answers."""
    answers = [sim["client"].call("book", ("office", "client", "Tosca", *booking), reply="booked") for booking in bookings]
    sim.run_until(lambda: all(answer.done() for answer in answers))
    sim.run(for_s=0.05)
    return answers


def opened(sim, program=Office):
    office = sim.add(program, "office")
    sim.add(Messages, "client")
    book(sim, ("ann", 1))
    return office


def book_good_and_bad(sim, seat):
    first, *refused, last = book(sim, (f"fan {seat}", seat), *((f"eve {bad}", bad) for bad in ERRORS), (f"fan {seat + 1}", seat + 1))
    assert first.result() != last.result()
    for answer, error in zip(refused, ERRORS.values(), strict=True):
        with pytest.raises(RequestFailed, match=error.__name__):
            answer.result()


def names_the_rule(text):
    return any(f"Office.{method}" in text for method in ("pricing", "seats_exist")) and "test_unbearable_rows.py:" in text


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
def test_only_the_bad_requests_fail_also_after_a_restart(shape):
    sim = simulation(**LENIENT)
    office = opened(sim, CLASSES[shape])
    book_good_and_bad(sim, 2)
    office.crash(down_s=0.1)
    sim.run(for_s=0.2)
    book_good_and_bad(sim, 4)
    assert sorted(price.seat for price in office.price) == sorted(sold.seat for sold in office.sold) == [1, 2, 3, 4, 5]
    assert "selling" in str(sim.why("office", "sold", ("Tosca", "fan 5", 5)))


@pytest.mark.slow
def test_a_deploy_brings_constraints_that_each_new_leader_keeps():
    sim = simulation(**LENIENT)
    office = opened(sim, replicated(Lax))
    sim.run_until(office.deploy(CLASSES["replicated"]).done)
    for seat in (2, 4):
        book_good_and_bad(sim, seat)
        office.leader.crash(down_s=1)
        sim.run(for_s=2)
    assert [len(member.price) for member in office.members] == [5, 5, 5]


@pytest.mark.slow
def test_a_version_that_cannot_bear_a_stored_row_names_the_remedy():
    sim = simulation(**LENIENT)
    office = opened(sim, replicated(Lax))
    book(sim, ("eve", 0))
    office.deploy(CLASSES["replicated"])
    with pytest.raises(ZeroDivisionError, match=r"(?s)buyer='eve'.*restart with the same store"):
        sim.run(for_s=30)


@pytest.mark.slow
@pytest.mark.parametrize("shape", ["one", "replicated"])
@pytest.mark.parametrize("seat", ERRORS)
def test_a_default_simulation_fails_and_names_the_rule(shape, seat):
    sim = simulation()
    opened(sim, CLASSES[shape])
    with pytest.raises((DeadLetter, InvariantViolation)) as caught:
        book(sim, ("eve", seat))
    assert type(caught.value.__cause__ or caught.value) is ERRORS[seat]
    assert names_the_rule("".join(traceback.format_exception_only(caught.value)))


@pytest.mark.parametrize(("shape", "seat"), [("one", 0), pytest.param("both", 1, marks=pytest.mark.slow)])
def test_the_report_of_a_campaign_names_the_rule_the_request_and_its_sender(shape, seat):
    def campaign(sim):
        opened(sim, CLASSES[shape])
        book(sim, ("eve", seat))

    report = str(report_of(run_once(campaign), "run 1 failed", "campaign"))
    assert names_the_rule(report)
    assert f"fails on book(office=office, client=client, show=Tosca, buyer=eve, seat={seat})" in report
    assert "inserted from outside" not in report


def test_allowing_dead_letters_does_not_silence_an_invariant():
    def story(sim):
        opened(sim).wish.insert(("Tosca", "eve", -1))
        sim.run(for_s=1)

    assert isinstance(run_once(story, options={"dead_letters": "allow"}).error, InvariantViolation)
    assert not run_once(story, options=LENIENT).failed
    with pytest.raises(InvariantViolation, match="Office.seats_exist"):
        story(simulation(dead_letters="allow"))


def test_a_program_may_answer_its_dead_letters_itself():
    class Apologizing(Office):
        @rule
        def apologizing(self):
            self.booked <~ ((d.row[1], d.row[2], d.row[3]) for d in self.dead_letter)

    sim = simulation(**LENIENT)
    opened(sim, Apologizing)
    assert book(sim, ("eve", 0))[0].result().buyer == "eve"


def model_of(seat, **options):
    model = Model(**options)
    model.add(Office, "office")
    model.input("office", "wish", ("Tosca", "ann", 1))
    model.input("office", "wish", ("Tosca", "eve", seat), ("Tosca", "bob", 2), when=lambda office: len(office.sold) > 0)
    return model


@pytest.mark.slow
@pytest.mark.parametrize("seat", ERRORS)
def test_a_model_fails_by_default_and_can_drop_the_request(seat, monkeypatch):
    ends = model_of(seat, dead_letters="drop", allow="refusing invariants").explore().ended()
    assert [{sold.buyer for sold in view["office"].sold} for view in ends] == [{"ann", "bob"}]
    assert names_the_rule(str(model_of(seat).explore().counterexample))
    with monkeypatch.context() as as_in_earlier_release:
        as_in_earlier_release.setattr(Machine, "look_ahead", lambda *arguments: None)
        token = model_of(seat).explore().counterexample.token
    assert model_of(seat).replay(token).summary == "the run still fails"


def test_a_replay_refuses_the_same_requests(tmp_path):
    def story(sim):
        opened(sim)
        book_good_and_bad(sim, 2)

    _, incident = recorded(tmp_path, story, **LENIENT)
    assert {line.split(": ")[1] for line in replayed(incident, Office).still_failing} == {error.__name__ for error in ERRORS.values()}


def test_a_recording_in_which_the_row_was_committed_still_replays(tmp_path, monkeypatch):
    def story(sim):
        opened(sim)
        with pytest.raises(ZeroDivisionError):
            book(sim, ("eve", 0))

    with monkeypatch.context() as as_in_earlier_release:
        as_in_earlier_release.setattr(Machine, "look_ahead", lambda *arguments: None)
        _, incident = recorded(tmp_path, story)
    assert len(replayed(incident, Office).still_failing) == 1


def book_at(node, client, buyer, seat):
    return client.call_sync("book", (node.address, client.address, "Tosca", buyer, seat), reply="booked", timeout_s=60)


def test_a_real_node_tells_a_remote_caller(tmp_path):
    with Node(Office(), listen="127.0.0.1:0", store=tmp_path / "office.db") as node, Node(Messages()) as client:
        book_at(node, client, "ann", 1)
        for seat, error in ERRORS.items():
            with pytest.raises(RequestFailed, match=error.__name__):
                book_at(node, client, "eve", seat)
        assert book_at(node, client, "eve", 2).buyer == "eve"


@pytest.mark.slow
@pytest.mark.parametrize("seat", ERRORS)
def test_a_store_with_such_a_row_names_row_rule_and_remedy(seat, tmp_path, caplog):
    store = tmp_path / "office.db"
    with Node(Lax(), store=store) as node:
        node.program.wish.insert(("Tosca", "ann", 1), ("Tosca", "eve", seat))
    with caplog.at_level(logging.ERROR), pytest.raises(ERRORS[seat]) as caught, Node(Office(), store=store):
        pass
    for text in (caplog.text, "".join(traceback.format_exception_only(caught.value))):
        assert names_the_rule(text)
        assert "buyer='eve'" in text
        assert "restart with the same store" in text
    with Node(Lax(), store=store) as node:
        assert len(node.program.sold) == 2

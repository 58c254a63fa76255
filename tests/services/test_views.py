"""Whatever shows a service to its user shows calls and results, and none of the rules that serve them."""

import pydoc

import pytest
from click.testing import CliRunner

from bloompy import connect
from bloompy.commands.check_command import check as check_command
from bloompy.commands.rule_count_command import RuleLineCount, count_class
from bloompy.errors import UsageError
from bloompy.inspection.ui.run.run_outcome import live_case
from bloompy.inspection.ui.run.view import RunPresenter
from bloompy.language.analysis.became import became
from bloompy.language.analysis.checking import check
from bloompy.sim import Faults, Simulation
from bloompy.stages import partitioned
from bloompy.testing import random_faults
from bloompy.testing.fault_search.lineage import expect, lineage_driven
from bloompy_paxos import replicated
from tests.services.observed import OURS, ForgetfulOffice, Locks, NotHeld, Office, Owners, PickyLocks, report_of

pytestmark = pytest.mark.slow

SHAPES = {
    "alone": lambda: Locks,
    "replicated": lambda: replicated(Locks),
    "partitioned": lambda: partitioned(Locks, by="acquire.lock"),
}


def assert_in_users_words(text, *expected):
    text = " ".join(str(text).split())
    assert not OURS.search(text), text
    assert [part for part in expected if part not in text] == [], text


def test_check_reports_only_the_users_rules():
    report = check(Owners)
    assert report.findings == ()
    assert {point.rule.label for point in report.points} == {"Locks.release", "Locks.grant"}
    assert not any(point.kind == "key" and point.rule.head == "acquire.reply" for point in report.points)
    assert len(report.rules) == 5
    output = CliRunner().invoke(check_command, ["tests.services.observed:Office"]).output
    assert_in_users_words(output, "Office: 3 points of order, 0 warnings", 'by="book.show" or by="book.seat"')


def test_count_has_the_statements_of_operations():
    [counted] = count_class(Office)
    assert counted.count == RuleLineCount(methods=1, rules=3, lines=4, declarations=1, declaration_lines=1)


@pytest.mark.parametrize("shape", SHAPES)
def test_descriptions_of_a_class(shape):
    cls = SHAPES[shape]()
    assert_in_users_words(cls.dataflow().outline(), "6 rules")
    assert_in_users_words(cls.dataflow(), "acquire.waiting", "release")
    assert_in_users_words(pydoc.render_doc(cls, renderer=pydoc.plaintext), "acquire", "Wait for a lock.")


def test_descriptions_of_an_instance():
    locks = Locks(provenance=True)
    locks.acquire("printer", "ann")
    assert_in_users_words(locks._repr_html_(), "printer")
    assert_in_users_words(locks.tick()._repr_html_())
    assert_in_users_words(became(Office), "return self.sold[show, seat].owner")
    assert_in_users_words(Office().explain(), "Office: 3 rules", "return buyer")
    assert "CallRecords.admit" in str(Office().explain("bloompy.call_record"))
    with pytest.raises(UsageError) as error:
        locks.why("hold", "printer")
    assert_in_users_words(error.value.hint, "held", "acquire")


def test_why_by_hand_ends_at_the_call():
    office = Office(provenance=True)
    office.book("Hamlet", 7, "ann")
    answer = office.why("sold", ("Hamlet", 7))
    assert [fact.label for fact in answer.inputs] == ["book(show='Hamlet', seat=7, buyer='ann')"]
    assert_in_users_words(answer)
    assert "CallRecords.admit" in str(office.why("sold", ("Hamlet", 7), made=True, unfold=True))
    assert_in_users_words(office.why_not("sold", ("Hamlet", 8)), "book(show='Hamlet', seat=8, buyer=_)", "no such call has arrived")


@pytest.mark.parametrize("shape", SHAPES)
def test_a_simulation(shape):
    sim = Simulation()
    sim.add(SHAPES[shape](), "locks")
    with connect(Locks, "locks", sim=sim, name="ann") as ann, connect(Locks, "locks", sim=sim, name="bob") as bob:
        changes = ann.held.watch(lock="p")
        next(changes)
        ann.acquire("p", "ann")
        next(changes)
        ann.held(lock="p")
        sim.spawn(bob.acquire.aio("p", "bob"))
        sim.run(for_s=2)
        with pytest.raises(NotHeld):
            ann.release("p", "eve")
        ann.release("p", "ann")
        sim.run(for_s=1)
    assert_in_users_words(
        sim.trace,
        "watch held(lock='p')",
        "held has no such rows",
        "acquire('p', 'ann')",
        "acquire returns 'ann'",
        "held changes by +('p', 'ann')",
        "read held(lock='p') -> held has ('p', 'ann')",
        "release raises NotHeld: p",
    )
    assert_in_users_words(sim.picture(), "acquire('p', 'bob')")
    assert_in_users_words(sim.picture().svg(), "release raises NotHeld")
    assert_in_users_words(sim.why("locks", "held", "p"), "acquire.waiting(lock='p', owner='bob'): sent by bob")
    refusal = sim.why("ann", "bloompy.response", (..., ..., ..., "release", "refused", ...))
    assert_in_users_words(refusal, "by Locks.release", "release(lock='p', owner='eve'): sent by ann")
    assert_in_users_words(sim.why_not("locks", "release", (..., "p", "eve")), "release('p', 'eve') was refused", "raises NotHeld")


@pytest.mark.parametrize("shape", [lambda cls: cls, replicated], ids=["alone", "replicated"])
def test_why_through_a_refusal_by_a_function(shape):
    sim = Simulation()
    sim.add(shape(PickyLocks), "locks")
    with connect(PickyLocks, "locks", sim=sim, name="ann") as locks:
        with pytest.raises(ValueError, match="nobody"):
            locks.label("")
        locks.label("eve")
    assert_in_users_words(sim.why("locks", "held", "label"), "label(user='eve')", "sent by ann")
    assert_in_users_words(sim.why_not("locks", "label", (..., "")), "label('') was refused", "raises ValueError")
    assert_in_users_words(sim.why("ann", "bloompy.response", (..., ..., ..., "label", "refused", ...)), "label raises ValueError")


def test_the_report_of_random_faults():
    @random_faults(runs=40, faults=Faults.mix(spare=("ann",)))
    def sells_once(sim):
        sim.add(ForgetfulOffice, "office")
        with connect(ForgetfulOffice, "office", sim=sim, name="ann", timeout_s=100) as office:
            office.book(7, "ann")
            sim.run(for_s=2)
            assert office.book(7, "bob") == "ann"

    assert_in_users_words(report_of(sells_once), "book(7, 'bob') from ann", "sends book returns 'bob' to ann [book]")


def test_the_report_of_lineage():
    def keeps_the_seat(sim):
        sim.add(ForgetfulOffice, "office")
        sim.spawn(connect(ForgetfulOffice, "office", sim=sim, name="ann").start().book.aio(7, "ann"))
        sim.run(for_s=0.1)
        expect(sim, "office", "sold", (7, "ann"))

    result = lineage_driven(keeps_the_seat, end_of_faults_s=0.05)
    assert_in_users_words(result, "the 1st frame from ann to office is lost")
    assert_in_users_words(result.sim.why_not("office", "sold", (7, "ann")), "ann sent book(7, 'ann')")


def test_the_report_of_a_dead_letter():
    @random_faults(runs=1)
    def shares(sim):
        sim.add(ForgetfulOffice, "office")
        with connect(ForgetfulOffice, "office", sim=sim) as office:
            office.share(0)

    assert_in_users_words(report_of(shares), "office moved share(0) to its dead letters", "office fails on share(0)")


def test_random_faults_and_settle_have_no_doubts():
    @random_faults(runs=3, faults=Faults.mix(spare=("ann",)))
    def takes_turns(sim):
        sim.add(Locks, "locks")
        with connect(Locks, "locks", sim=sim, name="ann", timeout_s=100) as locks:
            locks.acquire("p", "ann")
            locks.release("p", "ann")
            assert not locks.held()
        sim.settle()

    assert_in_users_words(takes_turns())


def test_the_page_of_a_run():
    sim = Simulation()
    sim.add(Office, "office")
    with connect(Office, "office", sim=sim) as office:
        office.book("Hamlet", 7, "ann")
    story = RunPresenter(live_case(sim)).saved()
    assert [row.label for arrow in story.arrows for row in arrow.rows] == ["book('Hamlet', 7, 'ann')", "book returns 'ann'"]
    assert_in_users_words([fact.label for fact in story.facts.values()], "book(show='Hamlet', seat=7, buyer='ann')")
    assert_in_users_words([story.moments, story.rules], "Office.book")

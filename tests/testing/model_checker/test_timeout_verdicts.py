"""A verdict names each timeout that could not end, and the call that lets it end."""

# ruff: noqa: B015
# fmt: off
import pytest
from attrs import evolve

from bloompy import Bloom, channel, expired, interface, module, param, periodic, rule, table
from bloompy.base.human_readable_text import LONG_AGO_S, NOW_S
from bloompy.base.markup.value_format import value_text
from bloompy.errors import CounterexampleFound, IncompleteExploration, NeverReached
from bloompy.std import Timers
from bloompy.testing import exhaustive
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.description.model import MODEL_ALLOWS
from bloompy.testing.runner_session import current, install_session


class Waiter(Bloom):
    wait_s = param(30)
    begin = interface.input("job")  # a job to wait for
    begun = table("job")            # a job that has begun
    ended = table("job")            # a job whose time was up

    @rule
    def keep(self):
        self.begun <= self.begin


class ByPeriod(Waiter):
    wait_s = param(30)
    beat = periodic(wait_s)  # the time is up

    @rule
    def wait(self):
        self.ended <= (b.job for _ in self.beat for b in self.begun)


class ByLifetime(Waiter):
    wait_s = param(30)
    lease = table("job", ttl_s=wait_s)  # a job that still has time
    over = expired(lease)               # a job whose time is up

    @rule
    def wait(self):
        self.lease <= self.begin
        self.ended <= self.over


class ByTimers(Waiter):
    timers = module(Timers, resolution_s=1)

    @rule
    def wait(self):
        self.timers.start <= ((b.job, self.wait_s) for b in self.begin)
        self.timers.start <= (("a short one", 1) for _ in self.begin)
        self.ended <= (e.key for e in self.timers.expired if e.key in self.begun)


class Polling(Waiter):
    beat = periodic(1)  # time to look at the clock


class ByAge(Polling):
    started = table("job -> at")  # when a job began

    @rule
    def wait(self):
        self.started <+- ((b.job, self.now) for b in self.begin)
        self.ended <= (s.job for _ in self.beat for s in self.started if self.now - s.at > 2 * self.wait_s)


class ByClock(Polling):
    @rule
    def wait(self):
        self.ended <= (b.job for _ in self.beat for b in self.begun if self.now > self.wait_s)


class ByCount(Polling):
    @rule
    def wait(self):
        self.ended <= (b.job for t in self.beat for b in self.begun if t.no > self.wait_s)


class Restarting(ByLifetime):
    @rule
    def again(self):
        self.lease <+ (-o.job for o in self.over)


class ByMessage(Waiter):
    offer = channel("@to, job, until")  # a job with the time at which it ends

    @rule
    def wait(self):
        self.offer <~ (("b", b.job, self.now + self.wait_s) for b in self.begin)
        self.ended <= (o.job for o in self.offer if o.until < self.now)


UNDERSTOOD = [(ByPeriod, "a.beat"), (ByLifetime, "a.lease"), (ByTimers, "a.timers.running"), (ByAge, "a.started"), (ByCount, "a.beat")]


def waiting(program, addresses="a", wait_s=30, allow=MODEL_ALLOWS, **options):
    model = Model(atomic=True, allow=allow, **options)
    for address in addresses:
        model.add(program, address, wait_s=wait_s)
        model.input(address, "begin", 1)
    return model


def all_begun(view):
    return all(node.begun for node in view)


def all_ended(view):
    return all(node.ended for node in view)


def summary(model):
    return str(model.explore()).splitlines()[-3]


def assert_all_verdicts_name(model, name, remedy, within_s=None):
    """Check the summary of a pass, the error of a missed `sometimes`, and the notes of a failed goal."""
    assert model.explore().ok
    passed = summary(model)
    assert "; complete except for timeouts; " in passed
    model.sometimes("ended", all_ended)
    with pytest.raises(NeverReached) as missed:
        model.explore().raise_if_failed()
    model.leads_to("ends", all_begun, all_ended, within_s=within_s)
    for text in (passed, missed.value.hint, " ".join(model.explore().counterexample.notes)):
        assert name in text
        assert remedy in text


@pytest.mark.slow
@pytest.mark.parametrize(("program", "name"), UNDERSTOOD)
def test_a_timeout_that_cannot_end_is_named_with_the_call_that_helps(program, name):
    model = waiting(program)
    assert_all_verdicts_name(model, name, "add model.timeouts()")
    model.timeouts()
    assert model.explore().ok
    assert "timeouts" not in summary(model)


@pytest.mark.slow
def test_a_condition_that_is_not_understood_is_named_by_its_rule():
    model = waiting(ByClock)
    model.timeouts()
    assert_all_verdicts_name(model, "ByClock.wait", "until_s")
    assert_all_verdicts_name(waiting(ByClock, until_s=4), "ByClock.wait", "raise until_s", within_s=2)


def test_a_timer_whose_firings_all_have_one_number_is_named():
    model = waiting(ByCount)
    model.timer("a", "beat")
    assert_all_verdicts_name(model, "a.beat", "until_s")


def test_a_step_says_that_its_message_is_late():
    model = waiting(ByMessage)
    model.add(ByMessage, "b")
    model.always("in time", lambda view: not view["b"].ended)
    assert "deadlines that may never pass: a.offer, b.offer" in summary(model)
    model.timeouts(times=1)
    run = model.explore().counterexample
    assert "until=now + 30), so late that the time in offer has passed" in run.steps[-1].text
    assert run.notes[-1].startswith("in this model, a timeout can expire at any moment")


@pytest.mark.slow
@pytest.mark.parametrize(("program", "name"), UNDERSTOOD)
def test_only_a_timeout_beyond_the_horizon_is_named(program, name):
    assert_all_verdicts_name(waiting(program, until_s=4, step_s=1), name, "raise until_s", within_s=2)
    assert "timeouts" not in summary(waiting(program, wait_s=1, until_s=4, step_s=1))


def test_a_node_that_the_call_left_out_is_named():
    model = waiting(ByLifetime, "ab")
    model.timeouts("a")
    assert_all_verdicts_name(model, "b.lease", "add model.timeouts('b')")


def test_a_limit_is_named_only_if_it_holds_a_timeout_back():
    counting = waiting(ByCount)
    counting.timer("a", "beat", times=2)
    assert_all_verdicts_name(counting, "a.beat", "times=None")
    for program in (ByLifetime, Restarting):
        model = waiting(program)
        model.timeouts(times=1)
        assert ("a.lease (times=1)" in summary(model)) == (program is Restarting)


def test_the_doubt_about_a_deadline_names_the_call():
    model = waiting(ByAge, allow=set(MODEL_ALLOWS) - {"no clock"})
    model.within("early", lambda view: not view["a"].begun)
    [doubt] = model.explore(thorough=True, max_states=20, walks=0).doubts
    assert "deadlines that may never pass: a.started" in doubt.message
    assert doubt.hint.startswith("add model.timeouts()")


def test_the_summary_of_a_passing_test_begins_with_its_timeouts():
    @exhaustive(allow=MODEL_ALLOWS)
    def check(model):
        model.add(ByLifetime, "a")

    sentences = []
    previous = install_session(evolve(current(), covered=sentences.append))
    try:
        check()
    finally:
        install_session(previous)
    assert sentences[0] == (
        "The search is complete except for timeouts; soft tables that never expire: a.lease; to let the timeouts end, add model.timeouts()."
    )


def test_equal_notes_become_one():
    model = waiting(ByAge, "ab")
    model.leads_to("ends", all_begun, all_ended)
    assert [note.partition(". ")[0] for note in model.explore().counterexample.notes] == [
        "no time passes in this model, so nothing in a.started and b.started times out",
        "the timers a.beat and b.beat never fire in this model",
    ]


def test_endless_timeouts_suggest_a_limit():
    model = waiting(Restarting, "ab")
    model.timeouts()
    with pytest.raises(IncompleteExploration, match=r"model\.timeouts\(times=1\)"):
        model.explore(max_states=2, walks=0).raise_if_failed()
    model.leads_to("rests", all_begun, lambda view: not view["a"].lease)
    # A goal that fails however long the timeouts are gets no advice that would hide it.
    [repeated] = model.explore().counterexample.notes
    assert "It would end however long it were" in repeated


@pytest.mark.slow
def test_an_aged_time_is_shown_as_long_ago(tmp_path):
    model = waiting(ByAge)
    model.timeouts()
    model.always("waits", lambda view: not all_ended(view))
    run = model.explore().counterexample
    view = run.steps[-1].view
    page = run.save(tmp_path / "run.html").read_text(encoding="utf-8")
    for shown in (run, run.report(), run.trace(), *run.why(), run._repr_html_(), view, view._repr_html_(), page):
        assert "long ago" in str(shown)
        assert str(LONG_AGO_S) not in str(shown)
        assert str(int(NOW_S)) not in str(shown)
    assert "let its timeout end" in str(run.why()[0])
    for number in (-1e9, 1e9, 2e9, 2**31, 10**400, float("nan")):
        assert value_text(number) == repr(number)


def test_a_process_without_such_a_model_shows_all_numbers_as_they_are(monkeypatch):
    monkeypatch.setattr("bloompy.base.human_readable_text._has_model_clock", False)
    assert [value_text(NOW_S), value_text(LONG_AGO_S)] == [repr(NOW_S), repr(LONG_AGO_S)]


def test_an_error_tells_its_run_once():
    model = waiting(Waiter)
    model.always("idle", lambda view: not all_begun(view))
    with pytest.raises(CounterexampleFound) as raised:
        model.explore().raise_if_failed()
    text = "\n".join([str(raised.value), *raised.value.__notes__])
    assert text.count("1. a gets begin") == 1
    assert "Space-time diagram:" not in text


def test_a_state_shows_its_rows_and_messages():
    class Telling(Waiter):
        tell = channel("@to, text")  # says that a job has begun

        @rule
        def send(self):
            self.tell <~ (("b", "<i>") for _ in self.begin)

    model = waiting(Telling)
    model.add(Telling, "b")
    _, sent, _ = model.explore().views()
    assert repr(sent) == "<View a: begun(job=1); b: no rows; in flight: tell(to=b, text='<i>')>"
    assert "a.begun" in sent._repr_html_()
    assert "&lt;i&gt;" in sent._repr_html_()

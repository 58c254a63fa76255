# ruff: noqa: B015
# fmt: off
"""A pass names its assumptions, and second searches try the runs that these leave out."""

from __future__ import annotations

import re
from functools import partial

import pytest

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, loopback, param, periodic, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.testing import exhaustive
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search, second_search
from bloompy.testing.model_checker.semantics.assumptions import relaxed
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.models import small_races as races
from tests.testing.model_checker.models.two_phase import two_phase
from tests.testing.model_checker.test_reports import assert_replays


def test_a_pass_names_its_assumptions_in_one_sentence():
    model = races.broadcast(network="fifo", loss=2, duplication=1, batch=2, atomic=True)
    model.always("few", lambda view: len(view.all("got")) < 3)
    result = model.explore()
    assert str(result).splitlines()[2] == result.assumptions == (
        'The search assumed a "fifo" network, at most 2 lost messages and 1 duplicate and 1 crash of a, pending work that is done at once '
        "(atomic=True), at most 2 messages or inputs per tick (batch=2), and that no time passes."
    )
    assert "; also searched with larger batches" in str(result)


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "set", "fifo"])
@pytest.mark.parametrize("senders", ["ab", "aa", "dd"])
def test_an_invariant_that_breaks_only_in_a_batch_fails_a_default_model(network, senders):
    result = races.desk(races.CheckedDesk, senders, network=network, atomic=True).explore()
    assert "one_seat" in result.counterexample.what
    assert "A second search tried larger batches" in str(result.counterexample)
    assert_replays(result.counterexample, races.desk(races.CheckedDesk, senders, network=network, atomic=True))
    allowed = races.desk(races.CheckedDesk, senders, network=network, atomic=True, allow="batch").explore()
    assert (allowed.ok, allowed.states) == (True, result.states)


class Waiter(Bloom):
    """Gives up its job when the clock enters the next window of two seconds."""

    go = interface.input("id")
    beat = periodic(1.0)
    job = table("id -> window")
    gave_up = table("id")

    @rule
    def wait(self):
        self.job <+ ((g.id, int(self.now // 2)) for g in self.go)
        self.gave_up <= (j.id for _ in self.beat for j in self.job if int(self.now // 2) > j.window)


def waiter(has_timeouts=True, **options):
    model = races.cluster(Waiter, "a", ("a", "go", (1,)), atomic=True, **options)
    if has_timeouts:
        model.timeouts()
    model.always("never gives up", lambda view: not view["a"].gave_up)
    return model


@pytest.mark.slow
@pytest.mark.parametrize(("make", "allow"), [
    (races.desk, '"batch"'),
    (races.tally, '"batch"'),
    (races.offers, '"whole steps"'),
    (races.journal, '"no group commit"'),
    (races.flusher, '"row order"'),
    (races.slow_lock, '"atomic"'),
    (waiter, '"no clock"'),
    (partial(waiter, has_timeouts=False), '["no timers", "no clock"]'),
])
def test_a_property_that_a_second_search_breaks_fails_the_model_and_names_its_allow(make, allow):
    others = [] if allow == '"batch"' else ["batch"]
    counterexample = make(allow=others).explore().counterexample
    assert counterexample.what.partition(":")[0] == make().properties[0].name
    assert counterexample.notes[-1] == f"real nodes can make this run. If your cluster cannot, write Model(allow={allow})"
    assert str(counterexample.report())
    assert_replays(counterexample, make())
    assert make(allow=[*others, *re.findall('"(.*?)"', allow)]).explore().ok


class Recorder(Bloom):
    """Does one thing in each tick, as its plan says: "store" a row, store a "delayed" one, or send a message to "b" or "c", which reply."""

    plan = param(())
    go = interface.input("now")
    turn = loopback("no: int")
    note = channel("@to")
    reply = channel("@to")
    stored = table("no: int", durable=True)
    delayed = table("no: int", durable="delayed")
    replied = table("yes", durable=True)
    noted = table("yes")

    @rule
    def follow(self):
        self.turn <~ (0 for _ in self.go)
        self.turn <~ (t.no + 1 for t in self.turn if t.no + 1 < len(self.plan))
        self.stored <= (t.no for t in self.turn if "store" in self.plan[t.no])
        self.delayed <= (t.no for t in self.turn if "delayed" in self.plan[t.no])
        self.note <~ (name for t in self.turn for name in "bc" if name in self.plan[t.no])
        self.noted <= (True for _ in self.note)
        self.reply <~ ("a" for _ in self.note)
        self.replied <= (True for _ in self.reply)


def last_row_means_c_hears(view):
    return len(view["a"].plan) - 1 not in view["a"].stored or bool(view["c"].noted) or any(note.to == "c" for note in view.sent("note"))


def a_reply_means_c_hears(view):
    return not view["a"].replied or bool(view["c"].noted) or any(note.to == "c" for note in view.sent("note"))


def a_running_node_has_sent(view):
    return not view["a"].up or last_row_means_c_hears(view)


@pytest.mark.slow
@pytest.mark.parametrize(("plan", "predicate", "holds"), [
    ("c store", last_row_means_c_hears, True),
    ("delayed+c store", last_row_means_c_hears, True),
    ("store+c store", last_row_means_c_hears, False),
    ("store c store", last_row_means_c_hears, False),
    ("store+b c store", last_row_means_c_hears, False),
    ("store+b+c", a_reply_means_c_hears, True),
    ("store+c store", a_running_node_has_sent, True),
])
def test_a_crash_loses_the_messages_of_earlier_ticks_only_if_they_wait_for_an_fsync(plan, predicate, holds):
    model = Model(allow=["batch", "no lost writes"])
    for address in "abc":
        model.add(Recorder, address, plan=tuple(tuple(tick.split("+")) for tick in plan.split()))
    model.input("a", "go", (1,))
    model.crash("a", restart=False)
    model.always("the note is sent", predicate)
    result = model.explore(thorough=True)
    assert result.ok == holds
    if not holds:
        assert 'allow="no group commit"' in result.counterexample.notes[-1]
        assert model.replay(result.counterexample.token).summary == "the run still fails"


def one_by_one(model):
    model.every_step("one by one", lambda before, after: len(after["d"].taken) - len(before["d"].taken) < 2)
    return model


def test_an_every_step_that_a_second_search_breaks_fails_the_model():
    model = races.desk(atomic=True)
    model.properties.clear()
    counterexample = one_by_one(model).explore().counterexample
    assert "  3. d gets ask(to=d, who=0) and ask(to=d, who=1)" in str(counterexample)
    assert model.replay(counterexample.token).counterexample.what.startswith("one by one")


class Counter(Bloom):
    """Two inputs in one tick conflict, so a node gives each a tick of its own."""

    __batch__ = "all"

    add = interface.input("who")
    added = table("no -> who")

    @rule
    def count(self):
        self.added <= ((self.step, a.who) for a in self.add)


def test_an_every_step_need_not_hold_across_a_tick_that_is_split():
    model = races.cluster(Counter, "a", ("a", "add", (1,)), ("a", "add", (2,)))
    model.every_step("one by one", lambda before, after: len(after["a"].added) - len(before["a"].added) < 2)
    result = model.explore()
    assert result.ok
    assert "did not check every_step('one by one')" in str(result)


@pytest.mark.slow
def test_a_surprised_predicate_does_not_hide_a_failure():
    def full_house(view):
        return len(view["d"].taken) < 3

    model = races.desk(senders="abc", atomic=True)
    model.properties.clear()
    model.always("expects one", lambda view: {0: True, 1: True}[len(view["d"].taken)])
    model.always("not all three", full_house)
    assert model.explore().counterexample.what == "not all three: it does not hold"


class Crowded(Bloom):
    """Goes wrong only if two inputs and a timer come in one tick."""

    __batch__ = "all"

    put = interface.input("n")
    beat = periodic(1.0)
    crowded = table("yes")

    @rule
    def keep(self):
        self.crowded <= (True for _ in self.beat if len(self.put) == 2)


def test_a_failure_that_needs_two_assumptions_gone_fails_the_model():
    model = races.cluster(Crowded, "a", ("a", "put", (1,)), ("a", "put", (2,)), atomic=True)
    model.always("calm", lambda view: not view["a"].crowded)
    notes = model.explore().counterexample.notes
    assert "A second search tried real timers, larger batches, events between the steps of time and atomic=False" in notes[0]


@pytest.mark.slow
def test_a_crash_may_lose_the_request_of_a_client_to_its_own_node():
    result = races.diary().explore()
    assert result.counterexample.steps[0].text == "a gets the operation write 1 and crashes before the tick"
    assert "no_gap" in str(result.counterexample.report())
    assert_replays(result.counterexample, races.diary())
    allowed = races.diary(allow="no lost requests").explore()
    assert (allowed.ok, allowed.states) == (True, result.states)


class Inverter(Bloom):
    invert = interface.input("n")
    inverse = table("n -> value")

    @rule
    def divide(self):
        self.inverse <= ((i.n, 1 / i.n) for i in self.invert)


class InverterWithQueue(Inverter):
    __batch__ = "message"


@pytest.mark.parametrize("program", [Inverter, InverterWithQueue])
def test_a_client_goes_on_after_its_request_has_become_a_dead_letter(program):
    """The request comes alone, or together with an input."""
    model = races.cluster(program, "a", ("a", "invert", (4,)), batch=2, dead_letters="drop")
    model.client("a", [("invert", 0), ("invert", 2)], lambda client, number, function, n: Ask("invert", (n,), "inverse"))
    model.at_end("both inverses", lambda view: len(view["a"].inverse) == 2)
    relaxed(model, ["no lost requests"]).explore().raise_if_failed()


@pytest.mark.slow
@pytest.mark.parametrize("program", [races.Invoices, races.InvoicesWithQueue])
def test_a_client_goes_on_after_its_request_has_become_a_dead_letter_at_another_node(program):
    counterexample = races.invoices(program).explore().counterexample
    assert counterexample.what.startswith("no gap")
    assert_replays(counterexample, races.invoices(program))


@pytest.mark.parametrize("numbers", [(1, 2), (1, 0)])
def test_clients_never_give_up_unless_a_dead_letter_holds_back_an_operation(numbers):
    """A client that gave up invoice 1 could have invoice 2 filed first."""
    result = races.invoices(numbers=numbers).explore()
    assert result.ok
    assert "give up" not in str(result)


def test_a_client_gives_up_only_the_requests_that_can_become_dead_letters():
    """Invoice 1 never fails, so the client always waits for it, although it may give up invoice 0."""
    result = races.invoices(numbers=(1, 0, 2)).explore()
    assert result.ok
    assert "clients that give up" in str(result)


def test_a_counterexample_never_has_the_row_order_of_another_run():
    counterexample = races.flusher(first=1).explore().counterexample
    assert [step.text.partition(";")[0] for step in counterexample.steps[:2]] == ["a gets put(n=2)", "a gets put(n=1)"]
    assert_replays(counterexample, races.flusher(first=1))


def test_a_property_that_fails_only_within_an_atomic_step_passes():
    model = races.cluster(races.Relayed, "a", ("a", "ask", (1,)), atomic=True)
    model.always("no half steps", lambda view: view["a"].asked.rows() == view["a"].holder.rows())
    reservation = "but checked always('no half steps') only while no work was pending"
    assert f"also searched with larger batches and atomic=False, {reservation}\n" in str(model.explore())


def test_a_second_search_names_the_properties_that_it_leaves_out():
    model = races.cluster(races.Relayed, "a", ("a", "ask", (1,)), atomic=True)
    model.every_step("grows", lambda before, after: len(before["a"].holder) <= len(after["a"].holder))
    remarks = str(model.explore()).splitlines()[1].split("; ")
    assert "also searched with larger batches" in remarks
    assert "also searched with atomic=False, but did not check every_step('grows')" in remarks


def test_a_predicate_that_raises_in_a_second_search_does_not_count_as_checked():
    model = races.cluster(races.Expiring, "a", ("a", "put", (1,)), ("a", "put", (2,)), allow="no expiry")
    model.every_step("one by one", lambda before, after: {0: True, 1: True}[len(after["a"].soft) - len(before["a"].soft)])
    assert "also searched with larger batches, but did not check every_step('one by one')" in str(model.explore())


def test_a_condition_is_not_asked_within_an_atomic_step():
    model = races.cluster(races.Relayed, "a", atomic=True)
    for who in (1, 2):
        model.input("a", "ask", (who,), when=lambda node: not len(node.holder))
    model.always("one holder", lambda view: len(view["a"].holder) < 2)
    assert "also searched with larger batches and atomic=False" in str(model.explore())


class Voter(Bloom):
    vote = interface.input("choice")
    voted = table("choice")

    @rule
    def keep(self):
        self.voted <= self.vote

    @invariant
    def one_vote(self):
        (a for a in self.voted for b in self.voted if a.choice != b.choice)


def test_inputs_that_rule_each_other_out_do_not_share_a_tick_of_a_second_search():
    model = races.cluster(Voter, "a")
    for choice in ("yes", "no"):
        model.input("a", "vote", (choice,), when=lambda node: not len(node.voted))
    model.explore().raise_if_failed()


class Newborn(Bloom):
    """Is ready from its second tick on."""

    __batch__ = "all"

    put = interface.input("n")
    ready = table("yes")

    @bootstrap
    def begin(self):
        self.ready <+ (True,)

    @invariant
    def never_too_early(self):
        (p for p in self.put if not self.ready)


@pytest.mark.parametrize("is_late", [False, True])
def test_an_input_may_come_with_the_first_tick(is_late):
    def make():
        model = races.cluster(Newborn, "a", ("a", "put", (1,)))
        model.starts_late(*["a"] * is_late)
        return model

    counterexample = make().explore().counterexample
    assert "a starts with put(n=1)" in str(counterexample)
    assert "never_too_early" in str(counterexample.report())
    assert make().replay(counterexample.token).failed


class Eager(Bloom):
    """Notes an input that comes with its first tick."""

    __batch__ = "all"

    put = interface.input("n")
    ready = table("yes")
    early = table("n")

    @bootstrap
    def begin(self):
        self.ready <+ (True,)

    @rule
    def note(self):
        self.early <= (p.n for p in self.put if not self.ready)


def eager_nodes(forbidden):
    """Return a model that fails if just these of its three nodes get their input with their first tick."""
    model = races.cluster(Eager, "abc", *((address, "put", (1,)) for address in "abc"))
    model.always("not these", lambda view: {address for address, _ in view.all("early")} != set(forbidden))
    return model


@pytest.mark.slow
@pytest.mark.parametrize("forbidden", ["a", "b", "c", "ab", "abc"])
def test_a_short_search_that_leaves_out_initial_states_proves_nothing_and_its_runs_replay(forbidden, monkeypatch):
    monkeypatch.setattr(model_search, "MAX_LIMITED_BEGINNINGS", 4)
    result = eager_nodes(forbidden).explore()
    if len(forbidden) == 1:
        assert eager_nodes(forbidden).replay(result.counterexample.token).failed
    else:
        assert re.search("not checked: .*larger batches", str(result))
        assert eager_nodes(forbidden).explore(thorough=True).counterexample is not None


@pytest.mark.slow
def test_the_initial_states_of_a_short_search_do_not_grow_exponentially():
    space = StateSpace(relaxed(two_phase(10), ["batch", "atomic"]), max_beginnings=100)
    assert {sum(bool(start.stimuli) for start in starts) for starts in space.beginnings().values()} == {0, 1}


@pytest.mark.slow
def test_a_thorough_search_finds_what_a_short_one_misses(monkeypatch):
    monkeypatch.setattr(second_search, "SHORT_SEARCH_WORK", 1)
    assert "with larger batches and atomic=False, only " in str(races.desk(races.CheckedDesk, atomic=True).explore(walks=0))
    assert races.desk(races.CheckedDesk).explore(walks=0, thorough=True).counterexample is not None
    with pytest.raises(UsageError, match="thorough='yes' must be True or False"):
        races.desk().explore(thorough="yes")

    @exhaustive(thorough=True, walks=0)
    def check(model):
        model.add(races.CheckedDesk, "d")
        model.input("d", "go", (1,))
        model.input("d", "go", (2,))

    with pytest.raises(Exception, match="one_seat"):
        check()


def outlived_in_dense_time(*inputs):
    """Return the pairs of a row that has expired, and a row that was still there. Each item of `inputs` has the rows of one tick."""
    model = Model(until_s=2, allow=["no properties", "short horizon"])
    model.add(races.Expiring, "a")
    for count, rows in enumerate(inputs):
        model.input("a", "put", *((n,) for n in rows), when=lambda node, count=count: len(node.soft) == count)
    return {tuple(row) for view in relaxed(model, ["whole steps"]).explore().views() for row in view["a"].outlived}


def test_rows_expire_in_the_order_of_their_ticks_also_between_two_steps():
    assert outlived_in_dense_time([1], [2]) == {(1, 2)}
    assert outlived_in_dense_time([1, 2]) == set()


class Phases(Bloom):
    """Notes the numbers of its timer."""

    beat = periodic(1.0)
    beats = table("no")

    @rule
    def keep(self):
        self.beats <= (b.no for b in self.beat)


@pytest.mark.parametrize("is_late", [False, True])
def test_only_the_timers_of_a_node_that_starts_later_fire_between_two_steps(is_late):
    model = races.cluster(Phases, "a", until_s=3, allow=["no properties", "short horizon"])
    model.starts_late(*["a"] * is_late)
    model.sometimes("twice", lambda view: len(view["a"].beats) == 2)
    example = relaxed(model, ["whole steps"]).explore().example("twice")
    assert ("timer beat is due at a" in str(example)) == is_late
    assert [event.batch.events["beat"] for event in example.trace().events if event.tick and event.batch.events] == [((1, 1.0),), ((2, 2.0),)]


class TwoBeats(Phases):
    @invariant
    def few(self):
        (b for b in self.beats if b.no > 2)


def test_a_pass_names_the_limit_of_a_timer_and_a_thorough_search_goes_beyond_it():
    model = races.cluster(TwoBeats, "a")
    model.timer("a", "beat", times=2)
    result = model.explore()
    assert result.ok
    assert result.assumptions.endswith("that no time passes, with at most 2 firings of beat at a node.")
    assert "few" in model.explore(thorough=True).counterexample.what


class Greeter(Bloom):
    """In one tick, it sends the row of an input before that of its start."""

    __batch__ = "all"

    put = interface.input("word")
    started = scratch("word")
    tell = channel("@to, word")
    first = table("-> word")

    @bootstrap
    def start(self):
        self.started <= [("start",)]

    @rule
    def greet(self):
        self.tell <~ (("b", p.word) for p in self.put)
        self.tell <~ (("b", s.word) for s in self.started if self.me == "a")
        self.first <+ (agg.min(t.word) for t in self.tell if not self.first)


def test_a_first_tick_with_an_input_may_differ_only_in_the_order_of_its_messages():
    model = races.cluster(Greeter, "ab", ("a", "put", ("word",)), network="fifo", atomic=True, allow="no properties")
    for searched, first_words in ((model, {"start"}), (relaxed(model, ["batch"]), {"start", "word"})):
        views = searched.explore().views()
        assert {row.word for view in views for row in view["b"].first} == first_words


class BatchSizes(Bloom):
    __batch__ = "all"
    put = interface.input("item")
    sizes = table("count")

    @rule
    def measure(self):
        self.sizes <= (len(self.put) for _ in self.put)


def surprised_by_batches(kind):
    """Return a model with a predicate of this kind, which raises a KeyError once two inputs have shared a tick."""
    model = races.cluster(BatchSizes, "a", ("a", "put", (1,)), ("a", "put", (2,)), atomic=True)
    model.at_end("measured", lambda view: len(view["a"].sizes) > 0)
    getattr(model, kind)("small", lambda view: all({1: True}[row.count] for row in view["a"].sizes))
    return model


def test_a_second_search_drops_a_property_that_it_surprises_but_never_a_limit():
    """Without its limit, a model may have infinitely many states."""
    assert "did not check always('small')" in str(surprised_by_batches("always").explore())
    with pytest.raises(KeyError):
        surprised_by_batches("within").explore()

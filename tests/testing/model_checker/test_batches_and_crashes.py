# ruff: noqa: B015
# fmt: off
"""The runs that a model must have if it allows batches, crashes, dead letters or several draws. `judge/` looks for further ones."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, invariant, loopback, periodic, rule, table
from tests.testing.model_checker.models import small_races as races
from tests.testing.model_checker.test_reports import Fragile, assert_replays


def own_counterexample(make):
    """Return the counterexample of a model, which must come from the first search, and must replay."""
    counterexample = make().explore().counterexample
    assert "second search" not in str(counterexample)
    assert str(counterexample.report())
    assert_replays(counterexample, make())
    return counterexample


def contents(model, address, collection):
    return {frozenset(tuple(row) for row in view[address][collection]) for view in model.explore().views()}


# -- batches


@pytest.mark.slow
@pytest.mark.parametrize("dead_letters", ["fail", "drop"])
@pytest.mark.parametrize("atomic", [False, True])
def test_an_invariant_that_breaks_in_a_batch_is_a_failure(atomic, dead_letters):
    assert "one_seat" in own_counterexample(lambda: races.desk(races.CheckedDesk, batch=2, atomic=atomic, dead_letters=dead_letters)).what


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo"])
@pytest.mark.parametrize("senders", ["ab", "aa"])
def test_equal_messages_share_a_tick(network, senders):
    def make():
        return races.tally(senders, network=network, batch=2)

    assert own_counterexample(make).what.startswith("all count")
    assert races.tally(senders, network=network, allow="batch").explore().ok


def test_an_input_may_come_twice_in_one_tick():
    def make():
        model = races.cluster(races.Tally, "s", batch=2)
        model.input("s", "click", (1,), times=2)
        model.at_end("all count", lambda view: view["s"].hits[()].n == 2)
        return model

    assert "s gets click(now=1) and click(now=1)" in str(own_counterexample(make))


class Pairs(Bloom):
    """Sends each number in a tick of its own, and notes which numbers arrive together."""

    __batch__ = "all"

    put = interface.input("n")
    sent = table("n")
    item = channel("@to, n")
    together = table("low, high")

    @rule
    def pair(self):
        self.sent <= self.put
        self.item <~ (("b", p.n) for p in self.put)
        self.together <= ((i.n, j.n) for i in self.item for j in self.item if i.n < j.n)


def pairs(program=Pairs, network="fifo", **options):
    model = races.cluster(program, "ab", network=network, batch=2, **options)
    for n in range(3):
        model.input("a", "put", (n,), when=lambda node, n=n: len(node.sent) == n)
    return model


@pytest.mark.slow
def test_the_neighbours_of_a_lost_message_share_a_tick():
    assert set().union(*contents(pairs(), "b", "together")) == {(0, 1), (1, 2)}
    assert set().union(*contents(pairs(loss=1), "b", "together")) == {(0, 1), (1, 2), (0, 2)}


def test_a_duplicated_message_shares_both_its_ticks():
    assert frozenset({(0, 1), (1, 2)}) not in contents(pairs(), "b", "together")
    assert frozenset({(0, 1), (1, 2)}) in contents(pairs(duplication=1), "b", "together")


class Cell(Bloom):
    value = table("-> n")
    was = table("n")

    @rule
    def remember(self):
        self.was <= self.value


def test_changes_of_one_table_come_in_any_order_within_a_tick():
    model = races.cluster(Cell, "a", batch=2)
    for n in (1, 2):
        model.input("a", "value", (n,), operation="upsert")
    assert {view["a"].was.rows() for view in model.explore().ended()} == {frozenset(rows) for rows in ([(1,)], [(2,)], [(1,), (2,)])}


class Echo(Bloom):
    """Cannot take two numbers in one tick, and notes a number that comes before the echo of the last one."""

    put = interface.input("n")
    last = table("-> n")
    echo = loopback("n")
    echoed = table("n")
    overtook = table("n")

    @rule
    def note(self):
        self.last <+- self.put
        self.echo <~ self.put
        self.echoed <= self.echo
        self.overtook <= (p.n for p in self.put if self.last and not self.echoed)


@pytest.mark.slow
def test_the_parts_of_a_failed_batch_run_before_what_they_send_to_their_node():
    def overtakers(batch):
        return set().union(*contents(races.cluster(Echo, "a", ("a", "put", (1,)), ("a", "put", (2,)), batch=batch), "a", "overtook"))

    assert (overtakers(1), overtakers(2)) == (set(), {(1,), (2,)})


class Latest(Pairs):
    """Cannot take two numbers in one tick."""

    last = table("-> n")

    @rule
    def keep(self):
        self.last <+- (i.n for i in self.item)


@pytest.mark.slow
@pytest.mark.parametrize(("network", "last_numbers"), [("fifo", {2}), ("bag", {0, 1, 2})])
def test_a_failed_batch_is_split_in_the_order_of_arrival(network, last_numbers):
    assert {view["b"].last[()].n for view in pairs(Latest, network).explore().ended()} == last_numbers


# -- crashes


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "set", "fifo"])
@pytest.mark.parametrize("program", [races.Announcer, races.EagerAnnouncer])
def test_a_crash_may_reach_only_some_receivers(program, network):
    def make():
        model = races.broadcast(program, network=network)
        model.at_end("all or none", races.all_or_none)
        return model

    counterexample = own_counterexample(make)
    assert "and crashes after the commit; sends tell(to=c, text=x); tell(to=b, text=x) is not sent" in str(counterexample)
    assert [event.peer for event in counterexample.trace().events if event.kind == "send"] == ["c"]


def test_a_property_that_reads_the_messages_sees_a_partial_broadcast():
    def make():
        model = races.broadcast()
        model.always("all or none", lambda view: len(view.sent("tell")) + len(view.all("got")) != 1)
        return model

    assert own_counterexample(make).what.startswith("all or none")


def test_a_model_that_cannot_tell_unsent_messages_from_slow_ones_keeps_its_count():
    safe = races.broadcast()
    safe.always("few", lambda view: len(view.all("got")) < 3)
    results = [safe.explore(), races.broadcast().explore()]
    assert [result.states for result in results] == [11, 15]
    safe_rows, all_rows = ({view.content()[0] for view in result.views()} for result in results)
    assert safe_rows == all_rows


class Counter(Bloom):
    beat = periodic(1.0)
    numbers = table("no", durable=True)

    @rule
    def count(self):
        self.numbers <= (b.no for b in self.beat)


def test_a_timer_counts_from_one_after_a_restart():
    model = races.cluster(Counter, "a")
    model.timer("a", "beat", times=2)
    model.crash("a")
    assert {len(view["a"].numbers) for view in model.explore().ended()} == {1, 2}


# -- dead letters


class Positive(races.Divider):
    @invariant
    def positive(self):
        (i for i in self.inverse if i.n < 0)


def test_dropping_letters_hides_neither_an_invariant_nor_the_end_of_a_node():
    assert "positive" in own_counterexample(lambda: races.cluster(Positive, "a", ("a", "put", (-1,)), dead_letters="drop")).what
    for atomic in (False, True):
        counterexample = own_counterexample(lambda atomic=atomic: races.cluster(Fragile, "a", ("a", "put", (0,)), dead_letters="drop", atomic=atomic))
        assert counterexample.what.startswith("ZeroDivisionError")


def test_only_the_bad_row_of_an_input_is_dropped():
    model = races.cluster(races.Divider, "a", dead_letters="drop")
    model.input("a", "put", (1,), (0,), (2,))
    assert [view["a"].inverse.rows() for view in model.explore().ended()] == [{(1.0,), (0.5,)}]


class Ratio(Bloom):
    ask = interface.input("now")
    items = table("n")
    ratio = table("n")

    @rule
    def divide(self):
        self.ratio <= (1 / len(self.items) for _ in self.ask)


def test_a_dropped_input_does_not_come_again():
    def make():
        model = races.cluster(Ratio, "a", ("a", "ask", (1,)), ("a", "items", (1,)), dead_letters="drop")
        model.at_end("answered", lambda view: len(view["a"].ratio) == 1)
        return model

    assert own_counterexample(make).what.startswith("answered")


# -- draws


class Dice(Bloom):
    """Throws once in each of three ticks."""

    roll = interface.input("now")
    thrown = table("no -> high")

    @rule
    def throw(self):
        self.thrown <+ ((0, self.rand > 0.5) for _ in self.roll)
        self.thrown <+ ((t.no + 1, self.rand > 0.5) for t in self.thrown if t.no < 2 and t.no + 1 not in self.thrown)


def dice():
    return races.cluster(Dice, "a", ("a", "roll", (1,)), atomic=True, draws=[0.1, 0.9])


@pytest.mark.slow
def test_each_tick_of_an_atomic_step_draws_anew():
    assert dice().explore().ends == 8

    def make():
        model = dice()
        model.always("never low, high, low", lambda view: [row.high for row in view["a"].thrown] != [False, True, False])
        return model

    assert [event.batch.rand for event in own_counterexample(make).trace().events if event.tick][1:4] == [0.1, 0.9, 0.1]

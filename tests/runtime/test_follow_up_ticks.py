"""A node finishes what one input has started before it takes the next, and so do a group and a model.

In most programs here, a handler and a rule without input both count in `serial`. If they share a tick, one of the two counts is lost.
`tests/random/test_bursts.py` sweeps the forms of such rules, and this file the events that set them off.
"""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import pytest

from bloompy import Bloom, Node, bootstrap, channel, expired, interface, loopback, module, periodic, rule, scratch, table
from bloompy.program import machine_of
from bloompy.runtime.stores import MemoryStore
from bloompy.sim import Simulation
from bloompy.std import FifoDelivery
from bloompy.testing.model_checker import Model
from bloompy_paxos import ReplicatedKeyValueStore, replicated
from tests.runtime.one_input_programs import Teller


class Jobs(Bloom):
    """A job takes one number when it is submitted, and one when it is started."""

    submit = interface.input("job")
    tell = channel("@to, what")
    submitted = scratch("job")
    ready = table("job", durable=True)
    serial = table("-> n", default=0, durable=True)

    @rule
    def submitting(self):
        self.submitted <= self.submit
        self.submitted <= (t.what for t in self.tell)
        for s in self.submitted:
            self.ready <+ s
            self.serial <+- (self.serial.n + 1,)

    @rule
    def starting(self):
        for r in self.ready:
            self.serial <+- (self.serial.n + 1,)
            self.ready <- r


class SingleRowJobs(Jobs):
    __batch__ = "message"


class TimedJobs(Jobs):
    first = periodic(1)
    second = periodic(1)

    @rule
    def timing(self):
        self.submitted <= ("x" for _ in self.first)
        self.submitted <= ("y" for _ in self.second)


class ExpiringJobs(Jobs):
    lease = table("job", ttl_s=1)
    ended = expired(lease)

    @rule
    def expiring(self):
        self.submitted <= self.ended


class DelayedJobs(Jobs):
    """A job starts when its lease has expired, which nothing reports. A timer is due at that very moment."""

    hold = interface.input("job")
    beat = periodic(1)
    lease = table("job", ttl_s=1)
    held = table("job")

    @rule
    def holding(self):
        self.lease <= self.hold
        self.held <= self.hold
        self.submitted <= ("x" for _ in self.beat)

    @rule
    def releasing(self):
        for h in self.held:
            if h.job not in self.lease:
                self.serial <+- (self.serial.n + 1,)
                self.held <- h


class BootingJobs(Jobs):
    @bootstrap
    def booting(self):
        self.ready <= ("old",)


class LoopingJobs(Jobs):
    twice = interface.input("job")
    again = loopback("job")

    @rule
    def looping(self):
        self.again <~ (t.job + copy for t in self.twice for copy in "xy")
        self.submitted <= self.again


class ReportingJobs(Jobs):
    count = interface.output("-> n")

    @rule
    def reporting(self):
        self.count <= self.serial


class Office(Bloom):
    submit = interface.input("job")
    jobs = module(ReportingJobs)
    serial = scratch("-> n")

    @rule
    def passing_on(self):
        self.jobs.submit <= self.submit
        self.serial <= self.jobs.count


TWO_JOBS = [("submit", "x"), ("submit", "y")]
EVENTS = {
    "two inserts": (Jobs, TWO_JOBS, 4),
    "two rows": (SingleRowJobs, [("submit", "x", "y")], 4),
    "a change of a table, and an insert": (Jobs, [("ready", "x"), ("submit", "y")], 3),
    "an insert, and a change of a table": (Jobs, [("submit", "x"), ("ready", "y")], 3),
    "two timers": (TimedJobs, [], 4),
    "two expiries": (ExpiringJobs, [("lease", "x", "y")], 4),
    "an unreported expiry, and a timer": (DelayedJobs, [("hold", "y")], 3),
    "the start, and an insert": (BootingJobs, [("submit", "x")], 3),
    "two messages to the node itself": (LoopingJobs, [("twice", "x")], 4),
    "a module": (Office, TWO_JOBS, 4),
}
"""A program, the rows that a caller inserts at once, and the number that `serial` must have after one second."""


@pytest.mark.parametrize("deployed", [lambda program: program, pytest.param(replicated, marks=pytest.mark.slow)], ids=["a node", "a group"])
@pytest.mark.parametrize("events", EVENTS)
def test_no_count_is_lost(events, deployed):
    program, inserts, count = EVENTS[events]
    sim = Simulation()
    node = sim.add(deployed(program), "a")
    for name, *rows in inserts:
        getattr(node, name).insert(*rows)
    sim.run_until(lambda: node.serial.rows() and node.serial[()].n >= count - 1)
    sim.run(for_s=0.2)
    assert node.serial[()].n == count


@pytest.mark.slow
@pytest.mark.parametrize("atomic", [True, False])
@pytest.mark.parametrize("events", EVENTS)
def test_a_model_loses_no_count(events, atomic):
    program, inserts, count = EVENTS[events]
    is_timed = program in (TimedJobs, ExpiringJobs, DelayedJobs)
    model = Model(atomic=atomic, batch=2, until_s=1 if is_timed else None)
    model.add(program, "a")
    for name, *rows in inserts:
        model.input("a", name, *((row,) for row in rows))
    # A run with time has no end. But it only reaches the full count if the events that are due together get a tick each.
    check = model.sometimes if is_timed else model.at_end
    check("all are counted", lambda view: (count,) in view["a"].serial.rows())
    model.explore().raise_if_failed()


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_a_real_node_loses_no_count(evaluator):
    jobs = Jobs(evaluator=evaluator)
    jobs.submit.insert("x")
    jobs.submit.insert("y")
    jobs.submit.insert("z")
    with Node(jobs, store=MemoryStore()):
        pass
    # The node may stop before it has started the last job.
    assert jobs.serial.n >= 5


def test_a_restarted_node_first_finishes_the_work_in_its_store():
    machine = machine_of(jobs := Jobs())
    machine.restore({"ready": [("x",)], "serial": [(1,)]})
    jobs.submit.insert("y")
    while machine.has_input() or machine.pending():
        machine.run(machine.take_next(0.0))
    assert jobs.serial.n == 4


class Lock(Bloom):
    ask = channel("@to, what, who")
    holder = table("who")
    waiter = table("who")

    @rule
    def serving(self):
        for a in self.ask:
            if a.what == "release":
                self.holder <- (a.who,)
            elif self.holder:
                self.waiter <+ (a.who,)
            else:
                self.holder <+ (a.who,)

    @rule
    def handing_over(self):
        for w in self.waiter:
            if not self.holder and w.who == min(other.who for other in self.waiter):
                self.holder <+ w
                self.waiter <- w


@pytest.mark.parametrize("deployed", [lambda program: program, pytest.param(replicated, marks=pytest.mark.slow)], ids=["a node", "a group"])
def test_a_waiter_gets_the_lock_and_a_newcomer_waits(deployed):
    sim = Simulation()
    server = sim.add(deployed(Lock), "server")
    client = sim.add(Lock, "client")
    sim.run(for_s=2)
    client.send("ask", *(("server", what, who) for what, who in [("take", "ann"), ("take", "bob"), ("release", "ann"), ("take", "cat")]))
    sim.run(for_s=2)
    assert (server.holder.rows(), server.waiter.rows()) == ({("bob",)}, {("cat",)})


class Dividing(Bloom):
    """A tick with the row 0 fails, so the node splits it."""

    divide = interface.input("by")
    ready = table("by")
    met = table("by")

    @rule
    def dividing(self):
        self.ready <+ (12 // d.by for d in self.divide)
        self.met <= (d.by for d in self.divide if self.ready)
        self.ready <- self.ready


@pytest.mark.parametrize("deployed", [lambda program: program, pytest.param(replicated, marks=pytest.mark.slow)], ids=["a node", "a group"])
def test_each_part_of_a_failed_tick_is_finished_before_the_next(deployed):
    sim = Simulation(dead_letters="allow")
    node = sim.add(deployed(Dividing), "a")
    node.divide.insert(-1, -2, 0, 1, 2, 3)
    sim.run(for_s=3)
    assert (len(node.dead_letter), node.met.rows()) == (1, set())


@pytest.mark.slow
def test_a_model_finishes_each_part_of_a_failed_tick():
    model = Model(dead_letters="drop")
    model.add(Dividing, "a")
    model.input("a", "divide", (1,), (0,), (2,))
    model.always("no part meets the work of another", lambda view: not view["a"].met)
    model.explore().raise_if_failed()


@pytest.mark.slow
def test_a_subclass_of_a_server_loses_no_count():
    class CountingStore(Jobs, ReplicatedKeyValueStore):
        pass

    machine = machine_of(store := CountingStore(me="a", members=("a",)))
    assert machine.rules.watched == {"ready", "serial"}
    store.submit.insert("x")
    store.submit.insert("y")
    for _ in range(20):
        machine.run(machine.take_next(0.0))
    assert store.serial.n == 4


@pytest.mark.slow
def test_input_waits_for_a_module_of_the_library_only_if_a_rule_acts_on_its_results():
    class Receiving(Bloom):
        pipe = module(FifoDelivery)

    class Counting(Receiving):
        count = table("-> n", default=0)

        @rule
        def counting(self):
            self.count <+- (self.count.n + 1 for _ in self.pipe.received)

    assert not machine_of(Receiving()).rules.watched
    assert {"count", "pipe.next", "pipe.early"} <= machine_of(Counting()).rules.watched


# --- where no follow-up tick goes first


def test_inputs_follow_each_other_directly_if_no_rule_could_notice():
    class Logging(Jobs):
        note = interface.input("text")
        log = table("no -> text")

        @rule
        def logging(self):
            self.log <+ ((len(self.log), n.text) for n in self.note)

    machine = machine_of(logging := Logging())
    for text in "xyz":
        logging.note.insert(text)
    assert [machine.run(batch := machine.take_next(0.0)) and batch.events["note"] for _ in range(3)] == [((text,),) for text in "xyz"]


@pytest.mark.parametrize("program", [Jobs, SingleRowJobs])
def test_a_tick_by_hand_is_one_tick(program):
    jobs = program()
    for job in "xy":
        jobs.submit.insert(job)
        jobs.tick()
        assert list(jobs.submitted) == [(job,)]


class Restless(Bloom):
    submit = interface.input("job")
    phase = table("-> is_even", default=False)
    served = table("job -> step")

    @rule
    def working(self):
        self.phase <+- (not self.phase.is_even,)
        self.served <= ((s.job, self.step) for s in self.submit)


def test_a_program_whose_changes_never_end_gets_its_input():
    machine = machine_of(restless := Restless())
    restless.submit.insert("x")
    restless.submit.insert("y")
    while machine.has_input():
        machine.run(machine.take_next(0.0))
    assert restless.served.rows() == {("x", 102), ("y", 103)}


def test_a_program_that_also_sends_itself_a_message_in_every_tick_keeps_its_queue_short():
    class Chatty(Restless):
        again = loopback("step")

        @rule
        def chatting(self):
            self.again <~ (self.step,)

    machine = machine_of(Chatty())
    for _ in range(500):
        machine.deliver("again", *machine.run(machine.take_next(0.0)).sent["again"])
    assert machine.waiting_count == 101


def test_inputs_wait_again_when_long_work_has_ended():
    class Countdown(Jobs):
        left = table("-> n")

        @rule
        def counting_down(self):
            self.left <+- (c.n - 1 for c in self.left if c.n)

    machine = machine_of(countdown := Countdown())
    for inserts in ([("left", 150)], TWO_JOBS):
        for name, row in inserts:
            getattr(countdown, name).insert(row)
        while machine.has_input() or machine.pending():
            machine.run(machine.take_next(0.0))
    assert countdown.serial.n == 4


def test_rows_that_expire_in_every_tick_do_not_hold_up_the_queue():
    class Flickering(Jobs):
        lease = table("time", ttl_s=0.5)

        @rule
        def renewing(self):
            self.lease <= (self.now,)
            self.ready <- (r for r in self.ready if not self.lease)

    machine = machine_of(flickering := Flickering())
    flickering.submit.insert("x")
    for second in range(110):
        machine.run(machine.take_next(second))
    assert flickering.serial.n == 2


# --- models


@pytest.mark.slow
def test_a_model_gives_input_to_a_program_whose_changes_never_end():
    class Blinking(Restless):
        @rule
        def working(self):
            self.phase <+- (not self.phase.is_even,)
            self.served <= ((s.job, 0) for s in self.submit)

    model = Model()
    model.add(Blinking, "a")
    model.input("a", "submit", ("x",), optional=False)
    model.eventually("served", lambda view: bool(view["a"].served))
    model.explore().raise_if_failed()


class Pacing(Bloom):
    """Each beat needs a follow-up tick, in which no message can be read."""

    beat = periodic(1)
    tell = channel("@to, what")
    busy = table("flag")
    heard = table("what")

    @rule
    def pacing(self):
        self.busy <+ (True for _ in self.beat)
        self.busy <- self.busy
        self.heard <= (t.what for t in self.tell)


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo", "set"])
def test_follow_up_ticks_do_not_excuse_a_fair_run_from_delivering_a_message(network):
    model = Model(network=network, allow="no loss")
    model.add(Pacing, "a")
    model.add(Teller, "b")
    model.timer("a", "beat", times=None)
    model.input("b", "say", ("a", "x"), optional=False)
    model.eventually("heard", lambda view: bool(view["a"].heard))
    model.explore().raise_if_failed()


class Echoing(Bloom):
    """Tells another node at once, and itself only in the follow-up tick."""

    go = interface.input("flag")
    tell = channel("@to, what")
    again = loopback("what")
    busy = table("flag")
    heard = table("no -> what")

    @rule
    def echoing(self):
        self.busy <+ self.go
        self.tell <~ (("b", "ping") for _ in self.go)
        self.tell <~ (("a", "pong") for t in self.tell if t.what == "ping")
        self.again <~ ("own" for _ in self.busy)
        self.busy <- self.busy
        self.heard <+ ((len(self.heard), t.what) for t in self.tell)
        self.heard <+ ((len(self.heard), a.what) for a in self.again)


@pytest.mark.slow
@pytest.mark.parametrize("first", ["own", "pong"])
def test_a_message_may_arrive_before_or_after_one_that_a_follow_up_tick_sends_to_its_node(first):
    model = Model(allow="batch")
    model.add(Echoing, "a")
    model.add(Echoing, "b")
    model.input("a", "go", (True,))
    model.sometimes("it is first", lambda view: (0, first) in view["a"].heard.rows())
    model.explore().raise_if_failed()


def test_an_input_may_arrive_while_its_condition_holds_only_before_a_follow_up_tick():
    model = Model()
    model.add(Jobs, "a")
    model.input("a", "submit", ("x",))
    model.input("a", "submit", ("y",), when=lambda node: bool(node.ready))
    model.sometimes("both are counted", lambda view: (4,) in view["a"].serial.rows())
    model.explore().raise_if_failed()

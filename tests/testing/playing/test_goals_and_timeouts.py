"""A random run waits for a goal as long as the timeouts require, and says so if it cannot."""

import warnings

import pytest

from bloompy import Bloom, bootstrap, channel, expired, interface, module, param, periodic, rule, scratch, table
from bloompy.errors import DoubtfulTest, GoalUndecided, NeverReached, NoProgress
from bloompy.sim import Faults, Simulation
from bloompy.std import Participant, Snowflakes, Timers
from bloompy.testing import random_faults, replay, run_once
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis.timeout_lengths import timeouts_of
from bloompy_paxos import replicated

ONE_RUN = {"runs": 1, "faults": Faults()}
DAY_S = 86_400


class Heart(Bloom):
    """Ticks every `pulse_s`, or never if that is 0. No goal depends on that, nor on the `audit` log."""

    pulse_s = param(0)
    retention_s = param(0.5)
    pulse = periodic(pulse_s, optional=True)
    last_pulse = table("-> no")
    audit = table("what", ttl_s=retention_s)

    @bootstrap
    def log_start(self):
        self.audit <= ("started",)

    @rule
    def beat(self):
        self.last_pulse <+- (p.no for p in self.pulse)


# -- goals that keep becoming false, each after 30 s in which they were true


class WithHeartbeats(Heart):
    again = periodic(45)
    hello = channel("@to")
    ok = table("yes", ttl_s=30)

    @rule
    def watch(self):
        self.hello <~ ((self.me,) for _ in self.again)
        self.ok <= (True for _ in self.hello)


class WithCount(Heart):
    again = periodic(0.5)
    count = table("-> no", default=0)
    ok = table("yes")

    @rule
    def watch(self):
        self.count <+- (0 if self.count.no > 60 else self.count.no + 1 for _ in self.again)
        self.ok <+ (True for _ in self.again if self.count.no == 0)
        self.ok <- (True for _ in self.again if self.count.no == 60)


class WithDeadline(Heart):
    again = periodic(1)
    since = table("-> time", default=0.0)
    ok = table("yes")

    @rule
    def watch(self):
        self.ok <+ (True for _ in self.again if self.now - self.since.time <= 30)
        self.ok <- (True for _ in self.again if self.now - self.since.time > 30)
        self.since <+- (self.now for _ in self.again if self.now - self.since.time > 30)


class Rounds(Heart):
    """Runs a timeout `rounds` times in a row. `ok` is false during every `gap`-th round, and true after the last."""

    round_s = param(10)
    rounds = param(10**9)
    gap = param(4)
    running = table("no", ttl_s=round_s)
    over = expired(running)
    ok = table("yes")

    @bootstrap
    def begin(self):
        self.running <= (1,)
        self.ok <= (True,)

    @rule
    def go_on(self):
        self.running <+ (o.no + 1 for o in self.over if o.no < self.rounds)
        self.ok <- (True for o in self.over if o.no < self.rounds and (o.no + 1) % self.gap == 0)
        self.ok <+ (True for o in self.over if o.no >= self.rounds or (o.no + 1) % self.gap != 0)


def stays_ok(program, **parameters):
    def test(model):
        model.add(program, "a", **parameters)
        model.eventually_always("ok", lambda view: bool(view["a"].ok))

    return test


@pytest.mark.slow
@pytest.mark.parametrize(("program", "parameters"), [
    (WithHeartbeats, {}),
    (WithCount, {}),
    (WithDeadline, {}),
    (Rounds, {}),
    (Rounds, {"round_s": DAY_S}),
    (Rounds, {"retention_s": DAY_S, "pulse_s": 1}),
])
def test_a_goal_that_keeps_becoming_false_fails_however_slowly_it_does(program, parameters):
    error = run_once(random_faults(stays_ok(program, **parameters))).error
    assert type(error) is NoProgress
    assert "it became false again 20 times" in str(error)


@pytest.mark.slow
@pytest.mark.parametrize("round_s", [0.7, 10, 100, DAY_S])
@pytest.mark.parametrize("rounds", [2, 3, 12, 30])
def test_a_goal_may_settle_late(round_s, rounds):
    outcome = run_once(random_faults(stays_ok(Rounds, round_s=round_s, rounds=rounds, gap=3)))
    assert not outcome.failed
    assert not outcome.evidence.doubts


def test_a_goal_that_is_lost_once_and_for_all_fails():
    def test(model):
        model.add(Heart, "a", retention_s=50, pulse_s=1)
        model.eventually_always("kept", lambda view: bool(view["a"].audit))

    error = run_once(random_faults(test)).error
    assert "still not true 297 s" in str(error)  # It is lost 47 s after the faults, and gets 250 s more.
    assert "eventually_always('kept') had been reached, but became false again at 50 s." in error.__notes__


def test_a_timeout_that_cannot_change_a_goal_costs_no_time():
    outcome = run_once(random_faults(stays_ok(Rounds, round_s=0.1, rounds=2, retention_s=100, pulse_s=0.1)))
    assert (outcome.failed, outcome.sim.now, outcome.evidence.doubts) == (False, 4, {})


# -- very long timeouts


class Lender(Heart):
    """Tells b when a lease has ended, unless it is `forgetful`."""

    lease_s = param(300)
    forgetful = param(False)
    take = interface.input("who")
    lease = table("who", ttl_s=lease_s)
    ended = expired(lease)
    release = channel("@to, who")
    taken = table("who")
    released = table("who")

    @rule
    def lend(self):
        self.lease <= self.take
        self.taken <= self.take
        self.release <~ (("b", e.who) for e in self.ended if not self.forgetful)
        self.released <= (r.who for r in self.release)


def is_taken(view):
    return bool(view["a"].taken)


def is_released(view):
    return bool(view["b"].released)


GOALS = {
    "eventually": lambda model: model.eventually("released", is_released),
    "leads_to": lambda model: model.leads_to("released", is_taken, is_released),
    "eventually_always": lambda model: model.eventually_always("released", is_released),
}


def lending(describe, **parameters):
    def test(model):
        for name in "ab":
            model.add(Lender, name, **parameters)
        model.input("a", "take", "ann")
        describe(model)

    return test


@pytest.mark.slow
@pytest.mark.parametrize("goal", GOALS)
@pytest.mark.parametrize(("lease_s", "pulse_s"), [(300, 5), (DAY_S, 0)])
def test_a_very_long_timeout_gets_a_verdict_if_it_is_cheap(goal, lease_s, pulse_s):
    random_faults(**ONE_RUN)(lending(GOALS[goal], lease_s=lease_s, pulse_s=pulse_s))()
    error = run_once(random_faults(lending(GOALS[goal], lease_s=lease_s, pulse_s=pulse_s, forgetful=True))).error
    assert type(error) is NoProgress
    assert f"still not true {5 * lease_s} s" in str(error)


@pytest.mark.slow
@pytest.mark.parametrize("goal", GOALS)
def test_a_goal_that_may_wait_for_a_costly_timeout_neither_passes_nor_blames_the_protocol(goal):
    test = lending(GOALS[goal], lease_s=DAY_S, pulse_s=1)
    outcome = run_once(random_faults(test))
    assert isinstance(outcome.error, GoalUndecided)
    assert "no verdict" in str(outcome.error)
    assert "86400 s (the ttl_s of lease)" in str(outcome.error)
    assert outcome.length < 1_000
    assert replay(random_faults(test), outcome.word).sim.now == outcome.sim.now
    random_faults(allow="long timeouts", **ONE_RUN)(test)()


@pytest.mark.parametrize("allow", [(), "long timeouts"])
def test_a_costly_timeout_does_not_excuse_a_goal_that_it_cannot_change(allow):
    def describe(model):
        model.eventually("b takes", lambda view: bool(view["b"].taken))

    error = run_once(random_faults(allow=allow)(lending(describe, lease_s=DAY_S, pulse_s=1))).error
    assert type(error) is NoProgress


@pytest.mark.slow
def test_a_lasting_goal_that_a_costly_timeout_could_end_is_doubtful():
    test = lending(lambda model: model.eventually_always("held", lambda view: bool(view["a"].lease)), lease_s=DAY_S, pulse_s=1)
    with pytest.raises(DoubtfulTest, match=r"eventually_always\('held'\) could still become false .* 86400 s \(the ttl_s of lease\)"):
        random_faults(**ONE_RUN)(test)()
    with warnings.catch_warnings(action="error"):
        random_faults(allow="long timeouts", **ONE_RUN)(test)()


@pytest.mark.slow
def test_a_flickering_goal_does_not_keep_a_run_going_until_a_costly_timeout():
    def describe(model):
        model.eventually_always("even", lambda view: not view["b"].released and all(p.no % 2 for p in view["a"].last_pulse))

    outcome = run_once(random_faults(lending(describe, lease_s=DAY_S, pulse_s=0.5)))
    assert outcome.failed
    assert outcome.length < 1_000


@pytest.mark.parametrize("length_s", [30, 400])
def test_the_length_of_a_timeout_may_come_with_an_input(length_s):
    class Alarm(Bloom):
        timers = module(Timers, resolution_s=2)
        wind = interface.input("key, seconds")
        rung = table("key")

        @rule
        def ring(self):
            self.timers.start <= self.wind
            self.rung <= (e.key for e in self.timers.expired)

    def test(model):
        model.add(Alarm, "a")
        model.input("a", "wind", ("tea", length_s))
        model.eventually("rings", lambda view: bool(view["a"].rung))

    assert not run_once(random_faults(test)).failed


@pytest.mark.parametrize(("program", "parameters", "longest_s"), [
    (Participant, {}, 0.5),
    (Participant, {"keep_s": 3_600}, 3_600),
    (Snowflakes, {"epoch_s": 1_600_000_000}, 0),
])
def test_neither_a_date_nor_a_default_retention_of_the_library_is_a_timeout(program, parameters, longest_s):
    sim = Simulation()
    sim.add(program, "a", store=True, **parameters)
    assert max((timeout.length_s for timeout in timeouts_of(sim.hosts.values())), default=0) == longest_s


def test_the_factor_in_a_ballot_is_no_timeout():
    class Proposer(Bloom):
        again = periodic(0.5)
        round = table("-> no", default=0)
        ballot = scratch("no")
        ok = table("-> ballot", default=0)

        @rule
        def propose(self):
            self.round <+- (self.round.no + 1 for _ in self.again)
            self.ballot <= (self.round.no * 100_000 + 1 for _ in self.again)
            self.ok <+- (b.no for b in self.ballot if b.no > self.ok.ballot)

    outcome = run_once(random_faults(stays_ok(Proposer)))
    assert (outcome.failed, outcome.evidence.doubts) == (False, {})


def test_something_that_never_happened_names_the_timeout_that_no_run_has_reached():
    with pytest.raises(NeverReached, match=r"No run lasted long enough .* 86400 s \(the ttl_s of lease\)"):
        random_faults(**ONE_RUN)(lending(lambda model: model.sometimes("released", is_released), lease_s=DAY_S, pulse_s=1))()


def test_a_rule_that_reads_the_clock_waits_for_whatever_timer_makes_its_node_tick():
    class Sleeper(Heart):
        done = table("yes")

        @rule
        def wake(self):
            self.done <= (True for _ in [0] if self.now > 5)

    def test(model):
        model.add(Sleeper, "a", pulse_s=1_000, retention_s=DAY_S)
        model.eventually("done", lambda view: bool(view["a"].done))

    assert not run_once(random_faults(test)).failed


@pytest.mark.slow
def test_a_goal_waits_for_the_timeouts_of_a_replicated_class():
    def test(model):
        model.add(replicated(Lender), "a", lease_s=30)
        model.add(Lender, "b", lease_s=1)
        model.input("a", "take", "ann")
        model.leads_to("released", is_taken, is_released)

    result = campaign(random_faults(test), runs=1)
    assert result.failure is None
    assert "too early for a possible timeout of 30 s (the ttl_s of lease)" in result.coverage

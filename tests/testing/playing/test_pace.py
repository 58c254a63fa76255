"""Random runs follow the program's pace: the faults meet slow timers, goals wait during progress, and a long timeout ends once."""

import asyncio

import pytest

from bloompy import Bloom, channel, expired, interface, module, param, periodic, rule, table
from bloompy.errors import ClusterViolation, InjectedNothing, NoProgress
from bloompy.sim import Faults, Simulation
from bloompy.std import Retry, Timers
from bloompy.testing import random_faults, replay, run_once
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.nemesis.timeout_lengths import timeouts_of
from bloompy.testing.fault_search.running import REPORT
from bloompy.testing.fault_search.time_travel import fork

DAY_S = 86_400


class Outbox(Bloom):
    """Sends its orders to b at each poll, either all at once and only once, or one at a time until they are confirmed."""

    poll_s = param(5.0)
    pulse_s = param(0)
    confirms = param(False)
    is_stuck = param(False)
    poll = periodic(poll_s)
    pulse = periodic(pulse_s, optional=True)
    place = interface.input("order")
    publish = channel("@to, order")
    confirm = channel("@to, order")
    placed = table("order", durable=True)
    outbox = table("order", durable=True)
    last_pulse = table("-> no")

    @rule
    def relay(self):
        self.placed <+ self.place
        self.outbox <+ self.place
        if self.poll and not self.confirms:
            self.publish <~ (("b", o.order) for o in self.outbox)
            self.outbox <- self.outbox
        if self.poll and self.confirms and self.outbox:
            self.publish <~ ("b", min(o.order for o in self.outbox))
        self.placed <+ (p.order for p in self.publish)
        self.confirm <~ (("a", p.order) for p in self.publish if not self.is_stuck)
        self.outbox <- (c.order for c in self.confirm)
        self.last_pulse <+- (p.no for p in self.pulse)


def publishing(model, count=3, **parameters):
    for name in "ab":
        model.add(Outbox, name, **parameters)
    model.input("a", "place", *range(count))
    model.eventually_always("published", lambda view: view["a"].placed == view["b"].placed)


async def idle(node):
    await asyncio.sleep(0)


# -- the faults meet a slow timer


@pytest.mark.slow
@pytest.mark.parametrize(("parameters", "options", "window_s"), [
    ({"poll_s": 1}, {}, 3),
    ({"poll_s": 5}, {}, 15),
    ({"poll_s": 120}, {}, 360),
    ({"poll_s": 121}, {}, 3),
    ({"poll_s": 5, "pulse_s": 0.2}, {}, 15),
    ({"poll_s": 5, "pulse_s": 0.1}, {}, 3),
    ({"poll_s": 100, "pulse_s": 2}, {}, 6),
    ({"poll_s": 5, "main": idle}, {}, 3),
    ({"poll_s": 5}, {"for_s": 3}, 3),
    ({"poll_s": 5}, {"faults": Faults(pauses=1)}, 3),
    ({"poll_s": 5}, {"faults": Faults.mix(until_s=50)}, 3),
])
def test_faults_last_three_periods_if_that_is_cheap_and_the_test_can_get_overtime(parameters, options, window_s):
    test = random_faults(**options)(lambda model: publishing(model, 1, confirms=True, **parameters))
    result = campaign(test, runs=2, faults=options.get("faults"))
    assert result.failure is None
    assert result.survey.first.exposed_s == result.survey.longest_exposed_s == window_s


@pytest.mark.slow
def test_a_lost_message_of_a_slow_timer_is_found_shrunk_replayed_and_forked():
    @random_faults(runs=18, faults=Faults.mix(crashes=0, partitions=0, drop=0.3), processes=1)
    def test(model):
        publishing(model)

    with pytest.raises(NoProgress) as caught:
        test()
    report = getattr(caught.value, REPORT)
    assert [fault.kind for fault in report.schedule.faults] == ["drop"]
    assert len(report.faults) == 1
    run = replay(test, report.word)
    assert run.error.name == "published"
    forked = fork(test, run, 0.0)
    assert not forked.failed
    assert [event.time for event in forked.sim.trace if event.text == "the faults end"] == [15]


@pytest.mark.slow
def test_faults_that_end_before_a_slow_timer_suggest_a_time_that_works():
    def search(**options):
        random_faults(runs=8, faults=Faults(drop=0.3), **options)(lambda model: publishing(model, confirms=True))()

    with pytest.raises(InjectedNothing, match="pass for_s=15"):
        search()
    search(for_s=15)


# -- a goal waits while the run makes progress


@pytest.mark.slow
@pytest.mark.parametrize(("count", "poll_s"), [(6, 5), (100, 5), (50, 0.5), (20, 300)])
def test_a_slow_queue_drains(count, poll_s):
    outcome = run_once(random_faults(lambda model: publishing(model, count, confirms=True, poll_s=poll_s)))
    assert not outcome.failed
    assert outcome.sim.now > count * poll_s


@pytest.mark.slow
def test_goals_that_share_a_deadline_all_get_the_time():
    @random_faults
    def test(model):
        for name in "ab":
            model.add(Outbox, name, confirms=True)
        model.input("a", "place", *range(30))
        for count in (5, 6, 11, 30):
            model.eventually(f"{count} published", lambda view, count=count: len(view["b"].placed) >= count)

    assert not run_once(test).failed


def test_heartbeats_that_cannot_affect_a_goal_are_no_progress():
    error = run_once(random_faults(lambda model: publishing(model, confirms=True, is_stuck=True, pulse_s=1))).error
    assert "still not true 25 s" in str(error)
    assert not any("only slow" in note for note in error.__notes__)


@pytest.mark.slow
def test_a_counter_that_only_grows_runs_out_of_ticks_and_the_error_names_it():
    @random_faults
    def test(model):
        model.add(Outbox, "a", pulse_s=1)
        model.eventually("negative", lambda view: any(pulse.no < 0 for pulse in view["a"].last_pulse))

    outcome = run_once(test)
    assert type(outcome.error) is NoProgress
    assert any("The rows of last_pulse changed" in note and "within_s=" in note for note in outcome.error.__notes__)
    assert 2_000 < outcome.length < 2_100


# -- the first run reaches a long timeout


class Sessions(Bloom):
    """A session ends after `session_s`. Only a `tidy` node then empties its cache."""

    session_s = param(300)
    check_s = param(0.5)
    tidy = param(False)
    timers = module(Timers, resolution_s=check_s)
    login = interface.input("user, seconds")
    active = table("user")
    cached = table("user")

    @rule
    def start(self):
        self.timers.start <= ((login.user, self.session_s) for login in self.login)

    @rule
    def keep(self):
        self.active <+ ((login.user,) for login in self.login)
        self.cached <+ ((login.user,) for login in self.login)
        self.active <- (e.key for e in self.timers.expired)
        self.cached <- (e.key for e in self.timers.expired if self.tidy)


class ChosenSessions(Sessions):
    """Takes the length of a session from its login."""

    @rule
    def start(self):
        self.timers.start <= self.login


def only_active_users(model):
    model.always("only active users", lambda view: set(view["a"].cached) <= set(view["a"].active))


def cache_is_emptied(model):
    model.leads_to("emptied", lambda view: bool(view["a"].cached and not view["a"].active), lambda view: not view["a"].cached)


def logging_in(check, length_s, is_input=False, **parameters):
    def test(model):
        model.add(ChosenSessions if is_input else Sessions, "a", **({} if is_input else {"session_s": length_s}), **parameters)
        model.input("a", "login", ("ann", length_s if is_input else None))
        check(model)

    return random_faults(test)


@pytest.mark.slow
@pytest.mark.parametrize(("check", "error"), [(only_active_users, ClusterViolation), (cache_is_emptied, NoProgress)])
@pytest.mark.parametrize(("length_s", "is_input", "faults"), [(400, False, None), (100, True, None), (30, False, Faults(pauses=1))])
def test_the_first_run_reaches_a_timeout_that_no_fault_outlasts(check, error, length_s, is_input, faults):
    test = logging_in(check, length_s, is_input)
    result = campaign(test, runs=1, faults=faults, shrink_runs=3)
    assert type(result.failure.outcome.error) is error
    assert type(replay(test, result.failure.outcome.word).error) is error
    repaired = campaign(logging_in(check, length_s, is_input, tidy=True), runs=1, faults=faults)
    assert repaired.failure is None
    assert repaired.survey.longest_s > length_s


@pytest.mark.slow
@pytest.mark.parametrize("is_input", [False, True])
def test_a_timeout_out_of_reach_costs_little_and_is_named(is_input):
    result = campaign(logging_in(only_active_users, DAY_S, is_input), runs=2)
    assert result.survey.longest_s < 500
    assert "a possible timeout of 86400 s" in str(result).splitlines()[0]


def test_only_the_first_run_lingers():
    lengths_s = []
    test = logging_in(only_active_users, 30, tidy=True)
    campaign(lambda sim: (test.bloompy_test(sim), lengths_s.append(sim.now)), runs=3, faults=Faults())
    assert [length_s > 30 for length_s in lengths_s] == [True, False, False]


@pytest.mark.slow
def test_lingering_blames_no_goal_that_would_need_a_costlier_timeout():
    class Archive(Sessions):
        archived = table("user", ttl_s=DAY_S)
        purged = expired(archived)
        gone = table("user")

        @rule
        def archive(self):
            self.archived <= (e.key for e in self.timers.expired)
            self.gone <= self.purged

    @random_faults
    def test(model):
        model.add(Archive, "a", session_s=400)
        model.input("a", "login", ("ann", None))
        model.leads_to("purged", lambda view: bool(view["a"].archived), lambda view: bool(view["a"].gone))

    result = campaign(test, runs=1)
    assert result.failure is None
    assert "'purged' after a possible timeout of 86400 s" in str(result)


# -- no timeout is invented


def caller_with(retry_class=Retry, **settings):
    class Caller(Bloom):
        tries = module(retry_class, **settings)
        post = interface.input("id")
        failed = table("id, time")

        @rule
        def call(self):
            self.tries.start <= self.post
            self.failed <= ((g.key, self.now) for g in self.tries.gave_up)

    return Caller


def lengths_of(program):
    sim = Simulation()
    sim.add(program, "a")
    return sorted({timeout.length_s for timeout in timeouts_of(sim.hosts.values())})


@pytest.mark.parametrize("settings", [{}, {"first_s": 1.0, "most_s": 30.0}, {"first_s": 1.0, "factor": 50, "most_s": 5.0}])
def test_a_retry_without_a_limit_has_only_the_timeouts_of_its_params(settings):
    assert lengths_of(caller_with(**settings)) == [0.05, settings.get("first_s", 0.1), settings.get("most_s", 10.0)]


@pytest.mark.slow
@pytest.mark.parametrize(("attempts", "first_s", "factor", "most_s"), [(5, 1, 2, 10), (8, 1, 3, 4), (3, 6, 1, 7), (1_200, 0.5, 2, 1)])
def test_a_retry_with_a_limit_declares_the_time_at_which_it_gives_up(attempts, first_s, factor, most_s):
    program = caller_with(attempts=attempts, first_s=first_s, factor=factor, most_s=most_s, jitter=0.0, resolution_s=0.5)
    sim = Simulation(trace=False)
    node = sim.add(program, "a")
    node.post.insert(1)
    sim.run_until(lambda: bool(node.failed), limit_s=2_000)
    assert lengths_of(program) == sorted({0.5, first_s, most_s, sim.now})


def test_a_retry_with_other_gaps_is_read_like_any_program():
    class Slow(Retry):
        def gap_s(self, number, draw, key):
            return 77.0

    assert lengths_of(caller_with(Slow))[-1] == 77

"""The verdict line of a simulated search names everything that has narrowed it, and nothing else."""

import inspect

import attrs
import pytest

from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.errors import UsageError
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.testing import lineage_driven, random_faults, run_once
from bloompy.testing.fault_search import lineage
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.model_checker import Model
from bloompy.testing.runner_session import Session, install_session
from bloompy_paxos import SimulatedGroup


class Post(Bloom):
    """Tells b each number until b confirms it."""

    keep_s = param(0.5)
    again = periodic(0.5)
    say = interface.input("no")
    tell = channel("@to, no")
    confirm = channel("@to, no")
    said = table("no", durable=True)
    confirmed = table("no", durable=True)
    heard = table("no", durable=True)
    recent = table("no", ttl_s=keep_s)

    @rule
    def post(self):
        self.said <= self.say
        self.recent <= self.say
        self.tell <~ (("b", s.no) for _ in self.again for s in self.said if s not in self.confirmed)
        self.heard <= (t.no for t in self.tell)
        self.confirm <~ (("a", t.no) for t in self.tell)
        self.confirmed <= (c.no for c in self.confirm)


def reports_of(test, **settings):
    """Run a decorated test, and return the verdicts and details that it passes to its session, in order."""
    reports = []
    previous = install_session(Session(verdict=reports.append, covered=reports.append, **settings))
    try:
        test()
    finally:
        install_session(previous)
    return reports


def verdict_of(test, **settings):
    verdict, *details = reports_of(test, **settings)
    assert not isinstance(verdict, str)
    assert all(isinstance(detail, str) for detail in details)
    return str(verdict)


def played(describe=lambda model: None, parameters=(), session=(), runs=8, **options):
    def test(model):
        for name in "ab":
            model.add(Post, name, **dict(parameters))
        model.input("a", "say", 1, 2)
        model.eventually_always("heard", lambda view: set(view["a"].said) == set(view["b"].heard))
        describe(model)

    options = {"faults": Faults.mix(drop=0.2, duplicate=0.2), "processes": 1} | options
    return verdict_of(random_faults(runs=runs, **options)(test), **dict(session))


def driven(sim):
    for name in "ab":
        sim.add(Post, name, store=True)
    sim["a"].say.insert(1)
    sim.run(until=3)
    if sim["a"].up:
        lineage.expect(sim, "b", "heard", 1)


def by_lineage(test=driven, **options):
    return verdict_of(lineage_driven(**options)(test))


def mix(**changes):
    return Faults.mix(**{"drop": 0.2, "duplicate": 0.2} | changes)


def has_heard(view):
    return bool(view["b"].heard)


def has_said(view):
    return bool(view["a"].said)


def never(view):
    return False


def with_impatient_main():
    """Return the gaps of one run with overtime, since only few runs of a campaign have both that and a fault that hits the main."""
    async def main(node):
        raise TimeoutError

    test = random_faults(lambda model: model.add(Post, "a", main=main))
    return run_once(test, schedule=Schedule((Decision("overtime", ("faults",), 5),))).evidence.unchecked()


class Divider(Bloom):
    divide = interface.input("by")
    quotient = table("value")

    @rule
    def compute(self):
        self.quotient <= (1 // d.by for d in self.divide)


def with_failing_node(model):
    model.add(Divider, "c")
    model.input("c", "divide", 0)


def with_client(model):
    model.client("a", [("tell", lambda n: n)], lambda client, number, *_: Ask("tell", ("b", number), "confirm"), may_time_out=True, times=2)


FOREVER = {"faults": mix(crashes=2, forever=1.0), "skip": "heard", "allow": "no properties", "runs": 20}

NARROWING = {
    "random_faults.runs": (lambda: played(runs=9), "sampled 9 runs"),
    "random_faults.time_limit_s": (lambda: played(runs=1000, time_limit_s=0, faults=Faults()), "sampled 1 of 1,000 runs before the time limit"),
    "random_faults.faults": (lambda: played(faults=Faults()), "crashes, partitions, pauses, lost messages, late messages, duplicated messages"),
    "random_faults.skip": (lambda: played(lambda model: model.always("false", never), skip="false"), "'false' (skip=)"),
    "random_faults.for_s": (lambda: played(for_s=4), "inputs and faults after 4 s (for_s=)"),
    "Simulation.allow": (
        lambda: played(lambda model: model.leads_to("ends", has_said, lambda view: not view["a"].recent), {"keep_s": 86_400}, runs=1, faults=Faults(), allow="long timeouts"),
        "'ends' after a possible timeout of 86400 s (the ttl_s of recent)",
    ),
    "Simulation.dead_letters": (lambda: played(with_failing_node, runs=1, faults=Faults(), dead_letters="allow"), 'errors in ticks (dead_letters="allow")'),
    "Session.runs": (lambda: played(session={"runs": 2}), "sampled 2 of 8 runs because of --bloompy-runs"),
    "Session.replay": (lambda: played(session={"replay": run_once(lambda sim: None).word}), "sampled 1 run; not checked: any run but that of --bloompy-replay"),
    "Faults.drop": (lambda: played(faults=mix(drop=0)), "lost messages"),
    "Faults.duplicate": (lambda: played(faults=mix(duplicate=0)), "duplicated messages"),
    "Faults.delay": (lambda: played(faults=Faults(crashes=1), runs=2), "late messages"),
    "Faults.partitions": (lambda: played(faults=mix(partitions=0)), "partitions"),
    "Faults.crashes": (lambda: played(faults=mix(crashes=0)), "crashes"),
    "Faults.pauses": (lambda: played(faults=mix(pauses=0)), "pauses"),
    "Faults.power_loss": (lambda: played(faults=mix(power_loss=0)), "power losses"),
    "Faults.one_way": (lambda: played(faults=mix(one_way=0)), "one-way partitions"),
    "Faults.delay_s": (lambda: played(faults=mix(delay_s=(0, 0.1))), "delays longer than 0.1 s"),
    "Faults.partition_s": (lambda: played(faults=mix(partition_s=(0, 1))), "partitions longer than 1 s"),
    "Faults.down_s": (lambda: played(faults=mix(down_s=(0, 1))), "crashes longer than 1 s"),
    "Faults.pause_s": (lambda: played(faults=mix(pause_s=(0, 1))), "pauses longer than 1 s"),
    "Faults.long_tail": (lambda: played(parameters={"keep_s": 10}, faults=mix(long_tail=())), "faults that outlast a possible timeout of 10 s"),
    "Faults.until_s": (lambda: played(faults=mix(until_s=2.9)), "faults after 2.9 s"),
    "Faults.spare": (lambda: played(faults=mix(spare="b")), "crashes and pauses of b"),
    "Faults.forever": (lambda: played(**FOREVER), "a staying down"),
    "add.parameters": (lambda: played(parameters={"keep_s": 86_400}), "a possible timeout of 86400 s (the ttl_s of recent)"),
    "add.program": (with_impatient_main, "goals if a node's main coroutine times out during a long fault"),
    "input.times": (lambda: played(lambda model: model.input("a", "say", 3, times=None)), "more than 60 inputs from one source"),
    "client.times": (lambda: played(with_client, runs=1, faults=Faults()), "more than 2 operations and 1 input (pass times=None to let the search choose)"),
    "input.when": (lambda: played(lambda model: model.input("a", "say", 3, when=never), allow="unused input"), "the input say 3 at a"),
    "input.optional": (
        lambda: played(lambda model: model.input("a", "say", 3, optional=True), runs=1, faults=Faults()),
        "a run without the input say 3 at a",
    ),
    "input.rows": (
        lambda: played(lambda model: (model.input("a", "say", 3), model.eventually("all", lambda view: len(view["b"].heard) == 3)), runs=16),
        "'all' if an input never comes",
    ),
    "crash.restart": (lambda: played(lambda model: model.crash("b", restart=False)), "b staying down"),
    "crash.addresses": (lambda: played(lambda model: model.crash("a", restart=False), **FOREVER), "b staying down"),
    "crash.times": (lambda: played(lambda model: model.crash(restart=False), **FOREVER), "more nodes staying down than model.crash(times=) allows"),
    "eventually.within_s": (lambda: played(lambda model: model.eventually("soon", has_heard, within_s=4)), "'soon' being on time despite faults (within_s=)"),
    "leads_to.within_s": (lambda: played(lambda model: model.leads_to("soon", has_said, has_heard, within_s=4)), "'soon' being on time despite faults (within_s=)"),
    "leads_to.allow": (lambda: played(lambda model: model.leads_to("p", never, never, allow="no cause")), "leads_to('p')"),
    "sometimes.predicate": (lambda: played(lambda model: model.sometimes("p", never), session={"runs": 2}), "sometimes('p')"),
    "lineage_driven.end_of_faults_s": (lambda: by_lineage(end_of_faults_s=0.7), "proved up to faults before 0.7 s and runs of 3 s; not checked: crashes"),
    "lineage_driven.crashes": (lambda: by_lineage(crashes=1), "proved up to 1 crash, faults before 1 s and runs of 3 s; not checked: restarts"),
    "lineage_driven.omissions": (lambda: by_lineage(crashes=1, omissions=False), "not checked: lost messages"),
    "lineage_driven.prove": (lambda: by_lineage(prove=False), " runs; not checked: faults that lineage doesn't suggest (prove=False), faults from 1 s on"),
    "lineage_driven.seed": (lambda: by_lineage(lambda sim: (sim.integer(0, 9), driven(sim)), seed=7), "random choices other than those of seed=7"),
}
"""For each argument that can narrow a search: a search in which it does, and what the verdict must then say."""

NOT_NARROWING = {
    "describes the cluster, its workload or a property, as the test's author wants it": """
        random_faults.function random_faults.given random_faults.options lineage_driven.function lineage_driven.options
        add.address input.address input.collection input.operation client.address client.operations client.ask client.may_time_out
        add_client.address add_client.service add_client.calls add_client.may_time_out add_client.times
        linearizable.services linearizable.against
        always.name always.predicate every_history.name every_history.check sometimes.name eventually.name eventually.predicate
        leads_to.name leads_to.cause leads_to.effect eventually_always.name eventually_always.predicate
        Simulation.latency_s Simulation.limits Simulation.start_s Simulation.row_cost_s
    """,
    "only chooses other runs, or changes how they are made or reported": """
        random_faults.first_seed random_faults.processes Simulation.trace Simulation.pool
        Session.first_seed Session.twice Session.save Session.regressions Session.full_traceback
    """,
    "is set by the search itself": "Simulation.seed Simulation.faults Simulation.schedule Simulation.order Simulation.depth Simulation.frames",
    "adds a kind of fault to the usual ones": """
        Faults.corrupt Faults.wipe Faults.rot Faults.disk_errors Faults.skew_s Faults.drift Faults.clock_jumps
        Faults.starvations Faults.starvation_s Faults.starved_share Faults.stall_s Faults.slow_disks Faults.slow_disk_s Faults.fsync_s
    """,
    "only silences a complaint about a check that is still made": """
        every_history.allow sometimes.allow eventually.allow eventually_always.allow lineage_driven.allow
    """,
    "bounds only the model checker, so that simulations go beyond it": """
        within.* timer.* timeouts.* interchangeable.* always.reads sometimes.reads eventually.reads leads_to.reads eventually_always.reads
    """,
    "fails the test if it has an effect": "lineage_driven.max_runs at_end.* every_step.* starts_late.* outside.* explore.*",
    "is no part of a description": "number.* clusters.* replay.*",
}


def all_arguments():
    methods = {name: method for name, method in inspect.getmembers(Model, inspect.isfunction) if not name.startswith("_")}
    functions = {**methods, "random_faults": random_faults, "lineage_driven": lineage_driven, "Simulation": Simulation, "Faults": Faults}
    for name, function in functions.items():
        yield from (f"{name}.{argument}" for argument in [*(set(inspect.signature(function).parameters) - {"self"})] or ["*"])
    not_options = {"under_pytest", "test", "arguments", "search", "progress"}
    yield from (f"Session.{field.name}" for field in attrs.fields(Session) if not callable(field.default) and field.name not in not_options)


def test_every_argument_is_classified():
    classified = [*NARROWING, *" ".join(NOT_NARROWING.values()).split()]
    arguments = {name if name in classified else f"{name.partition('.')[0]}.*": name for name in all_arguments()}
    assert [name for entry, name in arguments.items() if entry not in classified] == []
    assert sorted(classified) == sorted(arguments)


@pytest.mark.parametrize(("argument", "hint"), [("seed", "first_seed="), ("schedule", "replay"), ("order", "leave it out"), ("depth", "leave it out"), ("frames", "leave it out")])
def test_what_the_search_sets_itself_is_refused(argument, hint):
    with pytest.raises(UsageError, match=f"sets {argument}= itself.*\n.*{hint}"):
        random_faults(**{argument: 7})


@pytest.mark.slow
@pytest.mark.parametrize("argument", NARROWING)
def test_the_verdict_names_what_has_narrowed_the_search(argument):
    search, phrase = NARROWING[argument]
    assert phrase in search()


@pytest.mark.slow
@pytest.mark.parametrize("name", ["different replicas"])
def test_the_verdict_names_a_check_that_allow_switches_off(name):
    def test(sim):
        SimulatedGroup(sim=sim)
        sim.run(for_s=1)
        sim.sometimes("it ran")

    assert f'(allow="{name}")' in verdict_of(random_faults(runs=1, faults=Faults(), allow=name)(test))


class Lottery(Post):
    drawn = table("number")

    @rule
    def draw(self):
        self.drawn <= (self.rand for _ in self.say)


@pytest.mark.slow
@pytest.mark.parametrize(("program", "is_random"), [(Post, False), (Lottery, True)])
def test_a_proof_by_lineage_names_its_seed_only_if_a_rule_draws_a_random_number(program, is_random):
    def test(sim):
        for name in "ab":
            sim.add(program, name)
        sim["a"].say.insert(1)
        sim.run(until=2)
        lineage.expect(sim, "b", "heard", 1)

    assert ("random choices other than those of seed=7" in by_lineage(test, seed=7, end_of_faults_s=0.7)) == is_random


@pytest.mark.slow
def test_a_campaign_that_nothing_narrows_names_nothing():
    def describe(model):
        model.within("few", never)
        model.timer("a", "again", times=1)
        model.timeouts(times=1)
        model.crash()
        much_work(model)

    def much_work(model):
        model.input("a", "say", 1, times=24)

    assert played(describe) == "sampled 8 runs"
    assert played(much_work, session={"runs": 9}) == "sampled 9 runs"


class Stamp(Bloom):
    go = interface.input("no")
    at = table("time")
    late = table("no")

    @rule
    def stamp(self):
        self.at <= (self.now for _ in self.go)

    @rule
    def unused(self):
        self.late <= (g.no for g in self.go if g.no < 0)


def stamping(sim):
    sim.add(Stamp, "a").go.insert(1)
    sim.run(for_s=1)


def test_a_single_node_lacks_no_network_faults_but_its_clock_and_its_rules_count():
    verdict = verdict_of(random_faults(runs=2, faults=Faults())(stamping))
    assert verdict.startswith("sampled 2 runs; not checked: crashes, pauses, wrong clocks, the rule Stamp.unused (")
    assert verdict_of(random_faults(runs=5)(stamping)).startswith("sampled 5 runs; not checked: wrong clocks, ")


@pytest.mark.slow
def test_a_printed_result_begins_with_its_verdict_only_if_it_has_passed():
    passed = campaign(stamping, runs=2, faults=Faults())
    assert str(passed).startswith("sampled 2 runs; not checked: crashes")
    assert "sampled 2 runs; not checked: crashes" in passed._repr_html_()
    failed = campaign(lambda sim: 1 / 0, runs=2, shrink_runs=0)
    assert failed.failure is not None
    assert "sampled" not in str(failed)
    assert str(lineage.lineage_driven(driven, end_of_faults_s=1)).startswith("proved up to faults before 1 s")
    assert "proved" not in str(lineage.lineage_driven(driven, end_of_faults_s=2, max_runs=2))


@pytest.mark.slow
def test_the_verdict_names_an_input_that_only_came_while_its_condition_held():
    verdict = played(lambda model: model.input("a", "say", 3, when=lambda node: node.up))
    assert "the input say 3 at a coming while its when= is false" in str(verdict)

"""With `times=None`, each random run draws its own work, and the model checker takes a sample of it."""

from collections import Counter

import pytest
from hypothesis import strategies as st

from bloompy import Bloom, channel, interface, rule, table
from bloompy.errors import CounterexampleFound, DoubtfulTest, NeverReached, RowError, UsageError
from bloompy.sim import Decision, Faults, Schedule
from bloompy.testing import exhaustive, random_faults, replay, run_once
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.histories import linearizable, models
from bloompy.testing.model_checker import Model
from bloompy.testing.playing.search import PlayedSearch
from tests.testing.playing.programs import Post
from tests.testing.test_simulated_verdicts import verdict_of


class Wire(Bloom):
    request = channel("@server, client, no -> value")  # The value of a read is None.
    reply = channel("@client, no -> value")


class Register(Wire):
    cell = table("-> value", default=0, durable=True)
    answered = table("client, no -> value", durable=True)

    def read(self):
        return self.cell.value

    @rule
    def serve(self):
        for r in self.request:
            if (r.client, r.no) in self.answered:
                self.reply <~ (r.client, r.no, self.answered[r.client, r.no].value)
            else:
                value = self.read() if r.value is None else r.value
                self.reply <~ (r.client, r.no, value)
                self.answered <+ (r.client, r.no, value)
                if r.value is not None:
                    self.cell <+- (r.value,)


class Overflows(Register):
    """Forgets its value once it has answered 25 requests, which is more than a test's author would write down."""

    def read(self):
        return self.cell.value if len(self.answered) < 25 else 0


class ForgetsAtThird(Register):
    def read(self):
        return self.cell.value if len(self.answered) != 2 else 0


MENU = [("write", lambda n: n), ("read", None)]


def ask(client, number, function, argument):
    return Ask("request", ("s", client, number, argument), "reply", lambda reply: reply.value if function == "read" else None)


def register(model, server=Register, times=None, may_time_out=True, check=lambda history: linearizable(history, models.register(0))):
    model.add(server, "s")
    for name in ("ann", "bob"):
        model.add(Wire, name)
        model.client(name, MENU, ask, may_time_out=may_time_out, times=times)
    model.every_history("linearizable", check)


def posting(model, goal=False):
    for name in "ab":
        model.add(Post, name)
    model.input("a", "say", lambda n: n, times=None)
    model.input("a", "say", 0, times=None)
    model.input("b", "say", lambda n: -n, times=None, when=lambda node: len(node.heard) % 3 == 1)
    model.input("b", "say", 0.5)
    if goal:
        model.eventually_always("calm", lambda view: view["a"].up)
    else:
        model.always("few", lambda view: len(view["a"].said) < 100)


def outcomes_of(describe, runs, first_seed, monkeypatch, **options):
    """Return the simulations of a campaign without a failure."""
    sims = []
    play = PlayedSearch._play
    monkeypatch.setattr(PlayedSearch, "_play", lambda self, model, sim, settings: (sims.append(sim), play(self, model, sim, settings)))
    result = campaign(random_faults(describe), runs=runs, first_seed=first_seed, processes=1, options={"trace": True}, **options)
    monkeypatch.undo()
    assert result.failure is None
    return [sim for sim in sims if sim._decisions.draws is not None]


def histories_of(runs, **options):
    histories = []
    test = random_faults(lambda model: register(model, check=lambda history: histories.append(list(history)) or True))
    campaign(test, runs=runs, processes=1, **options)
    return histories


def ticks_of(sim):
    return [(event.time, event.node, event.batch) for event in sim.trace if event.kind == "tick"]


def with_work(seed, *more):
    return Schedule((Decision("play", ("work",), seed), *more))


# -- what a run draws


@pytest.mark.slow
def test_runs_differ_in_size_and_mix_and_every_written_value_is_new():
    histories = histories_of(25, faults=Faults())
    sizes = [len(history) for history in histories]
    shares = {round(sum(op.function == "read" for op in history) / len(history), 1) for history in histories if history}
    assert min(sizes) < 20
    assert max(sizes) > 60
    assert max(sizes) <= 120
    assert min(shares) <= 0.3
    assert max(shares) >= 0.7
    for history in histories:
        assert set(Counter(op.argument for op in history if op.function == "write").values()) <= {1}


@pytest.mark.slow
def test_generated_work_finds_a_bug_that_a_fixed_list_misses():
    assert campaign(random_faults(lambda model: register(model, Overflows, times=2)), runs=10).failure is None
    assert campaign(random_faults(lambda model: register(model, Overflows)), runs=10, shrink_runs=0).failure is not None


def test_leaving_out_an_operation_changes_no_other():
    histories = []
    test = random_faults(lambda model: register(model, check=lambda history: histories.append(list(history)) or True))
    run_once(test, schedule=with_work(5))
    run_once(test, schedule=with_work(5, Decision("skip", (1,), True)))
    whole, shorter = ([(op.function, op.argument) for op in history if op.process == "ann"] for history in histories)
    assert len(whole) > 3
    assert shorter == whole[1:]


@pytest.mark.slow
@pytest.mark.parametrize("options", [{"goal": True}, {"optional": False}])
def test_an_input_on_which_a_test_may_count_comes_at_least_five_times(options):
    def describe(model, goal=False, optional=None):
        model.add(Post, "a")
        model.add(Post, "b")
        model.input("a", "say", lambda n: n, times=None, optional=optional)
        model.input("a", "say", lambda n: -n, times=None, optional=optional)
        (model.eventually_always if goal else model.always)("up", lambda view: view["a"].up)

    for seed in range(12):
        said = run_once(random_faults(lambda model: describe(model, **options)), schedule=with_work(seed)).sim["a"].said
        assert min(sum(row.no > 0 for row in said), sum(row.no < 0 for row in said)) >= 5


@pytest.mark.slow
def test_the_lies_of_some_runs_agree_with_each_other():
    def describe(model):
        model.add(Wire, "s")
        for client in "xyz":
            for no in range(3):
                model.input("s", "request", ("s", client, no, 0), times=None)
        model.always("up", lambda view: view["s"].up)

    clients = []
    for seed in range(1, 15):
        trace = run_once(random_faults(describe), schedule=with_work(seed), options={"trace": True}).sim.trace
        if len(rows := [row for event in trace if event.kind == "tick" for row in event.batch.events.get("request", ())]) > 15:
            clients.append(len({row[1] for row in rows}))
    assert {1, 3} <= set(clients)


@pytest.mark.slow
@pytest.mark.parametrize("assumes_work", [False, True])
def test_a_missed_goal_shrinks_its_work_unless_a_goal_counts_on_some(assumes_work):
    def describe(model):
        model.add(Keeps, "a")
        model.input("a", "put", lambda n: n, times=None)
        model.eventually_always("fits", lambda view: assumes_work <= len(view["a"].kept) < 3)

    outcome = campaign(random_faults(describe), faults=Faults()).failure.outcome
    assert len(outcome.sim["a"].kept) == (5 if assumes_work else 3)
    assert not any("optional=False" in note for note in getattr(outcome.error, "__notes__", ()))


# -- when it comes


@pytest.mark.slow
def test_work_follows_the_beginning_of_faults(monkeypatch):
    """Without cues, a client would begin an operation in a given 30 ms in about a quarter of the runs."""
    sims = outcomes_of(register, 30, 0, monkeypatch, faults=Faults(pauses=1, spare=("ann", "bob")))
    hits = []
    for decisions in (sim.schedule.decisions for sim in sims):
        dues_s = [decision.value for decision in decisions if decision.at[0] == "due"]
        pauses_s = [decision.value[0] for decision in decisions if decision.kind == "pause"]
        hits += [any(0 <= due_s - pause_s < 0.03 for due_s in dues_s) for pause_s in pauses_s if dues_s]
    assert len(hits) > 10
    assert sum(hits) > 0.6 * len(hits)


WORKLOADS = {
    "impatient clients": register,
    "patient clients": lambda model: register(model, may_time_out=False),
    "inputs": posting,
    "inputs and a goal": lambda model: posting(model, goal=True),
}


@pytest.mark.slow
@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("workload", WORKLOADS)
def test_every_run_replays_without_cues(workload, seeds, monkeypatch):
    describe = WORKLOADS[workload]
    for seed in seeds:
        for sim in outcomes_of(describe, 6, 1000 * seed, monkeypatch):
            again = run_once(random_faults(describe), seed=sim.seed, schedule=sim.schedule, options={"trace": True})
            assert not again.failed
            assert ticks_of(again.sim) == ticks_of(sim)


# -- values


@st.composite
def ordered_pairs(draw):
    low = draw(st.integers(0, 5))
    return low, draw(st.integers(low + 1, 9))


class Keeps(Bloom):
    put = interface.input("value")
    kept = table("value")

    @rule
    def keep(self):
        self.kept <= self.put


def values_of(template, seed):
    def describe(model):
        model.add(Keeps, "a")
        model.input("a", "put", (template,), times=None)
        model.always("up", lambda view: view["a"].up)

    outcome = run_once(random_faults(describe), schedule=with_work(seed))
    assert not outcome.failed, outcome
    return {row.value for row in outcome.sim["a"].kept}


STRATEGIES = {
    "integers": (st.integers(), lambda value: type(value) is int),
    "a range": (st.integers(1_000, 10**9), lambda value: 1_000 <= value <= 10**9),
    "floats": (st.floats(0, 1), lambda value: 0 <= value <= 1),
    "large floats": (st.floats(min_value=1e300, allow_infinity=False), lambda value: value >= 1e300),
    "texts": (st.text("xy", min_size=1, max_size=3), lambda value: 1 <= len(value) <= 3 and set(value) <= set("xy")),
    "any text": (st.text(), lambda value: type(value) is str),
    "bytes": (st.binary(max_size=2), lambda value: type(value) is bytes and len(value) <= 2),
    "a choice": (st.sampled_from("abc") | st.none(), lambda value: value in (*"abc", None)),
    "a filter": (st.integers().filter(lambda n: n % 3 == 1), lambda value: value % 3 == 1),
    "lists": (st.lists(st.booleans()).map(tuple), lambda value: set(value) <= {False, True}),
    "composite": (ordered_pairs(), lambda value: value[0] < value[1]),
    "mixed": ((st.just("k"), lambda n: n), lambda value: value[0] == "k" and value[1] > 0),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", STRATEGIES)
def test_a_strategy_gives_its_own_values_and_the_same_in_a_replay(name):
    template, is_allowed = STRATEGIES[name]
    values = values_of(template, 5)
    assert len(values) > 2
    assert all(map(is_allowed, values))
    assert values_of(template, 5) == values


def late_function(model):
    for name in "xy":
        model.input("a", "put", lambda n: (name, n)[:1], times=None)  # noqa: B023


MISTAKES = {
    "a strategy in fixed work": (lambda model: model.input("a", "put", st.integers()), UsageError, "pass times=None"),
    "an empty strategy": (lambda model: model.input("a", "put", st.nothing(), times=None), UsageError, "gave no value"),
    "a wrong row": (lambda model: model.input("ann", "reply", lambda n: ("ann", n), times=None), RowError, "reply"),
    "no pair": (lambda model: model.client("ann", [lambda n: n], ask, times=None), UsageError, "1 is not an operation"),
    "no operations": (lambda model: model.client("ann", [], ask, times=None), UsageError, "has no operations"),
    "wrong times": (lambda model: model.client("ann", MENU, ask, times=0), UsageError, "times=0"),
    "a variable of a loop": (late_function, DoubtfulTest, "name"),
}


@pytest.mark.parametrize("search", [random_faults, exhaustive])
@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_is_named_before_the_search(mistake, search):
    make_mistake, error, text = MISTAKES[mistake]

    def test(model):
        model.add(Keeps, "a")
        model.add(Wire, "ann")
        make_mistake(model)

    with pytest.raises(error, match=text):
        search(test)()


def test_fixed_work_repeats_its_list_with_new_numbers():
    histories = []
    run_once(random_faults(lambda model: register(model, times=2, check=lambda history: histories.append(history) or True)))
    assert [op.argument for op in histories[0] if op.process == "bob"] == [5, None, 7, None]


# -- the verdict


@pytest.mark.slow
@pytest.mark.parametrize(
    ("times", "phrase"),
    [
        (2, "more than 8 operations (pass times=None to let the search choose)"),
        (12, "duplicated messages, the rule"),
        (None, "more than 60 operations from one source"),
    ],
)
def test_the_verdict_says_how_much_work_was_tried(times, phrase):
    assert phrase in verdict_of(random_faults(runs=1, faults=Faults())(lambda model: register(model, times=times)))


def test_the_verdict_counts_the_conditional_inputs_of_one_collection():
    def test(model):
        model.add(Keeps, "a")
        for value in range(9):
            model.input("a", "put", value, when=lambda node: len(node.kept) < 20)
        model.always("up", lambda view: view["a"].up)

    assert " any of 9 inputs of a.put coming while its when= is false," in verdict_of(random_faults(runs=1, faults=Faults())(test))


# -- the model checker


def explored(describe, **limits):
    model = Model(atomic=True, allow=["atomic", "batch"])
    describe(model)
    return model, model.explore(**limits)


@pytest.mark.slow
def test_the_checker_names_the_sample_that_it_has_proved():
    verdict = verdict_of(exhaustive(atomic=True)(lambda model: register(model, may_time_out=False)))
    assert verdict.startswith("proved up to 4 operations (ann: write 1, read; bob: read, write 4);")


@pytest.mark.slow
def test_a_sample_that_is_too_large_leaves_the_proof_of_the_one_before():
    _, result = explored(lambda model: register(model, may_time_out=False), max_states=60, walks=0)
    assert result.ok
    assert "proved up to 2 operations (ann: write 1; bob: read)" in str(result)


@pytest.mark.slow
def test_a_counterexample_has_the_fewest_operations_and_replays():
    test = exhaustive(atomic=True)(lambda model: register(model, ForgetsAtThird, may_time_out=False))
    with pytest.raises(CounterexampleFound) as raised:
        test()
    assert "write 4" not in str(raised.value)
    assert replay(test, raised.value.counterexample.token).failed


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3])
def test_a_sample_grows_for_a_sometimes_or_its_error_names_it(count):
    def describe(model):
        model.add(Keeps, "a")
        model.input("a", "put", lambda n: n, times=None)
        model.sometimes("enough", lambda view: len(view["a"].kept) == count)

    if count == 2:
        explored(describe)[1].raise_if_failed()
    else:
        with pytest.raises(NeverReached, match=r"2 inputs \(a: put 1, put 2\)"):
            exhaustive(describe)()


@pytest.mark.slow
def test_interchangeable_nodes_may_have_generated_inputs():
    def describe(model):
        for name in "ab":
            model.add(Keeps, name)
            model.input(name, "put", lambda n: n, times=None)
        model.interchangeable("a", "b")
        model.always("few", lambda view: len(view.all("kept")) < 4)

    with pytest.raises(CounterexampleFound):
        exhaustive(describe)()

# ruff: noqa: B015
"""`eventually_always`, fairness, and the agreement of all checks of goals with a plain judge."""

from __future__ import annotations

import importlib.util
import math
from collections import Counter
from random import Random

import pytest

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.errors import CounterexampleFound, NothingChecked, UsageError
from bloompy.testing import exhaustive
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.checks.fairness import Fairness
from bloompy.testing.model_checker.reports.counterexample import build_counterexample
from bloompy.testing.model_checker.search import liveness, model_search, timelocks
from bloompy.testing.model_checker.search.model_search import SearchOptions, search_model
from bloompy.testing.model_checker.semantics.assumptions import relaxed
from tests.testing.model_checker.models.token_ring import SkipsFirst, token_ring
from tests.testing.model_checker.plain_liveness import PlainGraph

HAS_NUMPY = importlib.util.find_spec("numpy") is not None

UNTIMED = ("no timers", "no clock", "no loss")


class Machine(Bloom):
    """A finite automaton. A move says: in this mode and on this event, go to that mode, and send a word to that address."""

    __batch__ = "all"

    moves = param(())
    remembers = param(False)
    move = table("mode, event, next, to, word")
    mode = table("-> n: int", default=0)
    visited = table("n: int", durable=True)
    beat = periodic(1)
    poke = interface.input("now: bool")
    say = channel("@to, word")
    event = scratch("name")
    chosen = scratch("next, to, word")
    highest = scratch("-> n: int")

    @bootstrap
    def begin(self):
        self.move <= ((m[0], m[1], m[2], m[3], m[4]) for m in self.moves)
        self.event <= ("start",)

    @rule
    def run(self):
        self.event <= (s.word for s in self.say)
        self.event <= ("beat" for _ in self.beat)
        self.event <= ("poke" for _ in self.poke)
        self.event <= ("both" for _ in self.poke for _ in self.say)
        self.chosen <= ((m.next, m.to, m.word) for e in self.event for m in self.move if m.event == e.name and m.mode == self.mode.n)
        self.highest <= (agg.max(c.next) for c in self.chosen)
        self.mode <+- (h.n for h in self.highest if h.n != self.mode.n)
        self.visited <= (h.n for h in self.highest if h.n == 2 and self.remembers)
        self.say <~ ((c.to, c.word) for c in self.chosen if c.to)


def machines(model, remembers=False, **moves):
    """Add a machine for each address. A move that sends nothing may leave out its last two items."""
    for address, own_moves in moves.items():
        model.add(Machine, address, remembers=remembers, moves=tuple((*move, "", "")[:5] for move in own_moves))
    return model


def mode(view, address):
    return max((row.n for row in view[address].mode), default=0)


def first_failure(model):
    """Return the failure of the model as it is written, without any second search."""
    search = search_model(model, SearchOptions(max_states=1_000, walks=0))
    assert search.complete
    return search.failure


# -- eventually_always


class Candidate(Bloom):
    """Claims the lead at each beat. It steps down for any claim if it is `polite`, and otherwise only for a lower address."""

    peer = param("")
    polite = param(False)
    beat = periodic(1)
    claim = channel("@to, who")
    leader = table("who")
    beaten = table("by")

    @rule
    def elect(self):
        self.claim <~ ((self.peer, self.me) for _ in self.beat if not self.beaten)
        self.leader <+ (self.me for _ in self.beat if not self.beaten)
        self.leader <- (row for c in self.claim for row in self.leader if self.polite or c.who < self.me)
        self.beaten <= (c.who for c in self.claim if not self.polite and c.who < self.me)


def one_leader(view):
    return len(view.all("leader")) == 1


def election(model, polite):
    for name, peer in ("ab", "ba"):
        model.add(Candidate, name, peer=peer, polite=polite)
        if model.until_s is None:
            model.timer(name, "beat", times=None)
    return model


ELECTIONS = [{"network": "set", "allow": UNTIMED}, {"network": "bag", "until_s": math.inf, "delay_s": 1}]


@pytest.mark.slow
@pytest.mark.parametrize("options", ELECTIONS)
def test_a_leader_that_flaps_passes_eventually_but_not_eventually_always(options):
    model = election(Model(atomic=True, **options), polite=True)
    model.eventually("a leader", one_leader)
    assert first_failure(model) is None
    model.eventually_always("a stable leader", one_leader)
    counterexample = model.explore().counterexample
    assert counterexample.what == "a stable leader: it may become false again and again"
    assert 0 < len(counterexample) - counterexample.loop <= 8
    assert not one_leader(counterexample.steps[-1].view)
    assert f"and false again after step {len(counterexample)}" in counterexample.notes[0]
    assert str(model.replay(counterexample.token).counterexample) == str(counterexample)
    assert counterexample.why()
    assert "a stable leader" in str(counterexample.report())


@pytest.mark.parametrize("options", ELECTIONS)
def test_a_stable_leader_passes(options):
    model = election(Model(atomic=True, **options), polite=False)
    model.eventually_always("a stable leader", one_leader)
    assert model.explore().ok


def switch(times):
    """Return a model in which an input toggles `a`, which tells `b` of each change."""
    moves = {"a": [(0, "poke", 1, "b", "on"), (1, "poke", 0, "b", "off")], "b": [(0, "on", 1), (1, "off", 0)]}
    model = machines(Model("fifo", atomic=True, allow=UNTIMED), **moves)
    model.input("a", "poke", (True,), times=times)
    model.within("two in flight", lambda view: len(view.sent("say")) <= 2)
    model.eventually_always("equal", lambda view: mode(view, "a") == mode(view, "b"))
    return model


def test_replicas_converge_only_if_their_inputs_end():
    assert first_failure(switch(times=3)) is None
    failure = first_failure(switch(times=None))
    assert failure.notes[-1] == "the loop repeats the input a.poke. If this input ends at some time, give it a limit with times="


def test_a_run_may_rest_in_a_state_in_which_the_predicate_is_false():
    model = machines(Model("bag", loss=1, atomic=True, allow=UNTIMED), a=[(0, "start", 0, "b", "on")], b=[(0, "on", 1)])
    model.eventually_always("on", lambda view: mode(view, "b") == 1)
    assert str(model.explore().counterexample).splitlines() == [
        "on: it may stay false forever",
        "  1. say(to=b, word=on) to b is lost",
        "  and nothing more has to happen",
    ]


def blinker(predicate, **options):
    model = machines(Model("bag", atomic=True, allow=UNTIMED), a=[(0, "beat", 1), (1, "beat", 2), (2, "beat", 0)])
    model.timer("a", "beat", times=None)
    model.eventually_always("steady", predicate, **options)
    return model


def test_a_replay_ends_where_the_predicate_of_the_changed_model_is_false():
    token = blinker(lambda view: mode(view, "a") != 0).explore().counterexample.token
    counterexample = blinker(lambda view: mode(view, "a") != 2).replay(token).counterexample
    assert [mode(step.view, "a") for step in counterexample.steps[counterexample.loop :]] == [0, 1, 2]
    assert blinker(lambda view: mode(view, "a") != 3).replay(token).counterexample is None


def test_eventually_always_checks_nothing_if_all_fair_runs_leave_the_limits():
    model = blinker(lambda view: False)
    model.within("low", lambda view: mode(view, "a") < 2)
    with pytest.raises(NothingChecked, match=r"eventually_always\('steady'\) checked nothing: every fair run leaves"):
        model.explore().raise_if_failed()
    model = blinker(lambda view: False, allow="no effect")
    model.within("low", lambda view: mode(view, "a") < 2)
    assert model.explore().ok


def test_an_incomplete_search_proves_nothing_about_eventually_always():
    assert "nothing proved about eventually_always('steady')" in str(blinker(lambda view: False).explore(max_states=2))


def test_eventually_always_needs_endless_time():
    with pytest.raises(UsageError, match="may become false after until_s"):
        election(Model(until_s=5), polite=True).eventually_always("stable", one_leader)


@exhaustive(network="bag", until_s=math.inf, delay_s=1, atomic=True)
def test_the_decorator_checks_eventually_always(model):
    election(model, polite=False).eventually_always("a stable leader", one_leader)


def test_the_error_has_the_loop():
    with pytest.raises(CounterexampleFound, match="then this repeats forever"):
        blinker(lambda view: mode(view, "a") != 1).explore().raise_if_failed()


class Mirror(Bloom):
    """Flips a bit at each beat, and copies it one tick later."""

    beat = periodic(1)
    bit = table("-> n: int", default=0)
    copy = table("-> n: int", default=0)

    @rule
    def flip(self):
        self.bit <+- (1 - self.bit.n for _ in self.beat)
        self.copy <+- (b.n for b in self.bit if b.n != self.copy.n)


def is_mirrored(view):
    return view["a"].bit.rows() == view["a"].copy.rows() or not view["a"].copy


def test_a_second_search_does_not_ask_a_goal_within_an_atomic_step():
    for atomic in (True, False):
        model = Model(atomic=atomic)
        model.add(Mirror, "a")
        model.timer("a", "beat", times=None)
        model.eventually_always("mirrored", is_mirrored)
        assert (first_failure(relaxed(model, ["atomic"])) is None) == atomic


# -- fairness


def test_a_message_may_always_arrive_in_a_batch():
    """Alone, the message leads to mode 1. Together with the input it leads to mode 2, from where the input leads back."""
    moves = [(0, "x", 1), (2, "x", 1), (0, "both", 2), (2, "poke", 0)]
    model = machines(Model("set", batch=2, atomic=True), a=[(0, "start", 0, "b", "x")], b=moves)
    model.input("b", "poke", (True,), times=None)
    model.eventually("done", lambda view: mode(view, "b") == 1)
    failure = first_failure(model)
    assert sorted(len(action.stimuli) for action, _ in failure.run.steps[failure.loop :]) == [1, 2]


class Restless(Bloom):
    """Always has pending work. It is done if a tick has nothing else to do."""

    __batch__ = "all"

    poke = interface.input("now: bool")
    flag = table("-> on: bool", default=False)
    done = table("yes: bool")

    @rule
    def work(self):
        self.flag <+- (not self.flag.on,)
        self.done <= (True for f in self.flag if not any(True for _ in self.poke))


def test_a_tick_for_an_input_does_the_pending_work():
    model = Model()
    model.add(Restless, "a")
    model.input("a", "poke", (True,), times=None)
    model.eventually("done", lambda view: len(view["a"].done) == 1)
    failure = first_failure(model)
    assert failure.what == "done: it may never happen"
    assert all(action.stimuli for action, _ in failure.run.steps)


def test_an_equal_message_on_another_link_does_not_make_a_loop_fair():
    """`a` and `c` exchange "x" forever. `b` has sent "x" too, and "stop" behind it."""
    model = machines(
        Model("fifo", atomic=True),
        a=[(0, "start", 0, "c", "x"), (0, "x", 0, "c", "x")],
        b=[(0, "start", 1, "c", "x"), (1, "beat", 2, "c", "stop")],
        c=[(0, "x", 0, "a", "x"), (0, "stop", 1)],
    )
    model.timer("b", "beat", times=1)
    model.eventually("stopped", lambda view: mode(view, "c") == 1)
    assert first_failure(model) is None


def test_a_message_to_a_crashed_node_does_not_stay_in_flight():
    model = machines(Model("bag", atomic=True), a=[(0, "start", 0, "b", "x")], b=[])
    model.crash("b", restart=False)
    model.eventually("quiet", lambda view: not view.sent("say"))
    assert first_failure(model) is None


def test_the_loop_of_a_large_component_is_short():
    failure = first_failure(token_ring(6, SkipsFirst))
    assert 0 < len(failure.run.steps) - failure.loop <= 12


# -- how few states Python looks at


@pytest.fixture(params=["plain", "numpy"])
def graph_kind(request, monkeypatch):
    if request.param == "numpy":
        pytest.importorskip("numpy")
        monkeypatch.setattr(liveness, "NUMPY_FROM_STATES", 0)
        monkeypatch.setattr(liveness, "NUMPY_FROM_WIDTH", 0)
        monkeypatch.setattr("bloompy.testing.model_checker.search.numpy_state_graph.FEW_STATES", 0)


@pytest.mark.slow
@pytest.mark.parametrize("network", ["set", "bag", "fifo"])
def test_loops_that_starve_a_message_or_a_timer_need_no_exact_check(monkeypatch, graph_kind, network):
    """`c` counts in a circle forever, while `a` has yet to send a message, or `b` to take it."""
    monkeypatch.setattr(Fairness, "allows_loop", None)
    counting = [(now, "beat", (now + 1) % 3) for now in range(3)]
    sending = [(0, "beat", 0 if network == "set" else 1, "b", "x")]
    model = machines(Model(network, atomic=True), a=sending, b=[(0, "x", 1)], c=counting)
    model.timer("a", "beat", times=None)
    model.timer("c", "beat", times=None)
    model.eventually("arrived", lambda view: mode(view, "b") == 1)
    assert first_failure(model) is None


@pytest.mark.slow
def test_a_goal_is_asked_once_for_all_states_that_look_the_same_to_it(graph_kind):
    views = []
    model = token_ring(5)
    model.eventually_always("asked", lambda view: views.append(view) or len(view["s2"].inside) < 2)
    assert first_failure(model) is None
    assert len(views) == 2


def test_a_loop_of_two_states_is_found(graph_kind):
    model = machines(Model("bag", atomic=True), a=[(0, "beat", 1), (1, "beat", 0)])
    model.timer("a", "beat", times=None)
    model.eventually_always("steady", lambda view: mode(view, "a") == 0)
    assert first_failure(model).what == "steady: it may become false again and again"


class Deaf(Machine):
    """Ignores a message that comes together with an input."""

    heard = table("word")

    @rule
    def listen(self):
        self.heard <= (s.word for s in self.say if not any(True for _ in self.poke))


def test_a_run_may_rest_if_only_a_batch_changes_nothing(graph_kind):
    model = machines(Model("set", batch=2, atomic=True), a=[(0, "start", 0, "b", "x")])
    model.add(Deaf, "b")
    model.input("b", "poke", (True,), times=None)
    model.eventually("heard", lambda view: len(view["b"].heard) == 1)
    assert first_failure(model).what == "heard: it may never happen"


@pytest.mark.slow
@pytest.mark.parametrize("until_s", [6, math.inf])
@pytest.mark.parametrize("skew_s", [0, 1, 2])
def test_a_deadline_is_exact(graph_kind, until_s, skew_s):
    for within_s, is_late in ((1, True), (2, False)):
        model = machines(Model("bag", atomic=True, until_s=until_s, skew_s=skew_s), a=[(0, "beat", 1), (1, "beat", 2)], b=[], c=[])
        model.eventually("second beat", lambda view: mode(view, "a") == 2, within_s=within_s)
        assert (first_failure(model) is not None) == is_late


@pytest.mark.slow
@pytest.mark.parametrize("until_s", [4, math.inf])
@pytest.mark.parametrize("skew_s", [1, 2])
def test_numpy_knows_which_edges_advance_the_slowest_clock(monkeypatch, until_s, skew_s):
    """A mistake here rarely changes a verdict, because the other clocks advance about as often. So this compares each edge."""
    graph_class = pytest.importorskip("bloompy.testing.model_checker.search.numpy_state_graph").NumpyStateGraph
    graphs = []
    monkeypatch.setattr(liveness, "NUMPY_FROM_STATES", 0)
    monkeypatch.setattr(liveness, "NUMPY_FROM_WIDTH", 0)
    monkeypatch.setattr(graph_class, "may_wait_longer", lambda graph, *_: graphs.append(graph))
    model = machines(Model("bag", atomic=True, until_s=until_s, skew_s=skew_s), a=[(0, "beat", 1), (1, "beat", 2)], b=[], c=[])
    model.eventually("second beat", lambda view: mode(view, "a") == 2, within_s=2)
    first_failure(model)
    (graph,) = graphs
    codes = graph.codes_of(range(len(graph.search.codes)))
    sources = [code for code, count in zip(codes, graph._edges.counts, strict=True) for _ in range(count)]
    edges = zip(sources, graph._edges.targets, graph._moves_slowest_clock(), strict=True)
    # The graph has the edges of only those states in which the goal waits.
    expected = {(code, target) for code in sources for action, target in graph.search.tables.successors(code) if action.moves_slowest}
    assert {(source, codes[target]) for source, target, advances in edges if advances} == expected != set()


def test_a_deadline_passes_although_time_changes_no_state(graph_kind):
    model = machines(Model("bag", atomic=True, until_s=math.inf), a=[])
    model.crash("a", restart=False)
    model.leads_to("back", lambda view: not view["a"].up, lambda view: view["a"].up, within_s=3)
    assert first_failure(model).what == "back: it may take more than 3 s"


@pytest.mark.slow
def test_a_timelock_is_never_ruled_out_wrongly(monkeypatch):
    verdicts = Counter()

    def compare(search):
        verdicts[timelocks._may_answer_without_end(search), timelocks._locked_state(search) is not None] += 1

    monkeypatch.setattr(model_search, "require_time_passes", compare)
    for seed in range(60):
        random = Random(seed)
        model = Model(random.choice(["bag", "fifo"]), until_s=2, delay_s=0, atomic=random.random() < 0.5)
        for address, peer in ("ab", "ba"):
            events = [(now, event) for now in range(2) for event in ("beat", "x", "y") if random.random() < 0.6]
            machines(model, **{address: [(now, event, random.randrange(2), random.choice(["", peer, peer]), random.choice("xy")) for now, event in events]})
        search_model(model, SearchOptions(max_states=300, walks=0))
    assert verdicts.keys() == {(False, False), (True, False), (True, True)}


# -- random machines

MAX_SET_STATES = 120
"""The plain judge records which messages of a "set" are owed, so it has many times as many states as the search."""


def random_machines(seed, network=None, at_end=False):
    """Return a model of two or three random machines, with one goal or one `at_end`. Most have loops."""
    random = Random(seed)
    drawn_network = random.choice(["set", "bag", "fifo"])
    network = network or drawn_network
    options = {"batch": random.choice([1, 1, 2]), "atomic": random.random() < 0.6, "loss": random.choice([0, 0, 0, 1])}
    is_timed = random.random() < 0.3 and not at_end
    if is_timed:
        options |= {"until_s": random.choice([math.inf, math.inf, 4]), "skew_s": random.choice([0, 0, 1])}
        options["delay_s"] = None if network == "set" else random.choice([None, 0, 1])
    model = Model(network, **options)
    addresses = "abc"[: random.choice([2, 2, 3])]
    for address in addresses:
        events = [(now, event) for now in range(3) for event in ("start", "x", "y", "beat", "poke", "both") if random.random() < 0.55]
        moves = [(now, event, random.randrange(3), random.choice(["", *addresses.replace(address, "")]), random.choice("xy")) for now, event in events]
        machines(model, random.random() < 0.2, **{address: moves})
        if random.random() < 0.4:
            model.input(address, "poke", (True,), times=random.choice([1, None, None]))
        if not is_timed and random.random() < 0.6:
            model.timer(address, "beat", times=random.choice([1, None, None]))
    if random.random() < 0.2:
        model.crash(random.choice(addresses), restart=random.random() < 0.5)
    if random.random() < 0.1:
        model.starts_late(random.choice(addresses))
    if network != "set":
        most = random.randint(2, 3)
        model.within("few", lambda view: len(view.sent("say")) <= most)

    def predicate():
        first, second = random.sample(addresses, 2)
        wanted = random.randrange(3)
        return random.choice([
            lambda view: mode(view, first) == wanted,
            lambda view: mode(view, first) != wanted,
            lambda view: mode(view, first) != wanted or mode(view, second) == wanted,
            lambda view: mode(view, first) == wanted or not any(message.word == "x" for message in view.sent("say")),
        ])

    within_s = random.randint(0, 3) if is_timed and (model.until_s != math.inf or random.random() < 0.5) else None
    kind = random.randrange(2 if within_s is not None else 3)
    if at_end:
        model.at_end("goal", predicate())
    elif kind == 0:
        model.eventually("goal", predicate(), within_s=within_s)
    elif kind == 1:
        model.leads_to("goal", predicate(), predicate(), within_s=within_s)
    else:
        model.eventually_always("goal", predicate())
    return relaxed(model, random.choice([[], [], [], [], ["no group commit", "whole steps"], ["no group commit", "whole steps"], ["batch"]]))


def judge(monkeypatch, seed, **kind_of_model):
    """Assert that the check of a random goal agrees with the plain judge, with and without numpy. Return the verdict in a word."""
    monkeypatch.setattr(model_search, "FIRST_COUNTER_BITS", 16 if seed % 2 else 3)  # Wide counters make codes of several words.
    outcomes = set()
    for numpy_from in (math.inf, 0) if HAS_NUMPY else (math.inf,):
        monkeypatch.setattr(liveness, "NUMPY_FROM_STATES", numpy_from)
        model = random_machines(seed, **kind_of_model)
        try:
            search = search_model(model, SearchOptions(max_states=400, walks=0))
        except UsageError as error:
            assert "Time cannot pass" in str(error) or "already outside" in str(error), seed
            return "refused"
        failure = search.failure
        if not search.complete or (model.network == "set" and len(search.breadth_first.codes) > MAX_SET_STATES):
            return "too large"
        steps = failure and tuple((action.kind, action.node, action.stimuli, after) for action, after in failure.run.steps)
        outcomes.add((failure and (failure.what, failure.loop, steps), tuple(error.message for error in search.unchecked)))
    assert len(outcomes) == 1, seed
    graph = PlainGraph(search.space)
    goal = model.properties[-1]
    assert graph.fails(goal) == (failure is not None), seed
    if failure is None:
        return "unchecked" if search.unchecked else "holds"
    if failure.loop is not None:
        assert graph.is_fair(failure.run, failure.loop), seed
        assert not goal.predicate(graph.view(failure.run.states[-1])), seed
    replayed = model.replay(build_counterexample(search.space, failure).token).counterexample
    assert replayed is not None, seed
    if any("need not" in note for note in failure.notes):
        return "fails without repeats"
    return "late" if failure.loop is None else "rests" if failure.loop == len(failure.run.steps) else "loops"


@pytest.fixture
def numpy_for_narrow_graphs(monkeypatch):
    monkeypatch.setattr(liveness, "NUMPY_FROM_WIDTH", 0)
    if HAS_NUMPY:
        monkeypatch.setattr("bloompy.testing.model_checker.search.numpy_state_graph.FEW_STATES", 0)


@pytest.mark.slow
@pytest.mark.campaign(size=100)
def test_goals_agree_with_the_plain_judge(monkeypatch, numpy_for_narrow_graphs, seeds):
    verdicts = Counter(judge(monkeypatch, seed) for seed in seeds)
    if seeds.are_fixed:
        assert min(verdicts[verdict] for verdict in ("holds", "unchecked", "late", "rests", "loops")) >= 2, verdicts


@pytest.mark.slow
@pytest.mark.campaign(size=40)
@pytest.mark.parametrize("at_end", [False, True])
def test_a_set_agrees_with_a_judge_that_records_the_owed_messages(monkeypatch, numpy_for_narrow_graphs, at_end, seeds):
    verdicts = Counter(judge(monkeypatch, seed, network="set", at_end=at_end) for seed in seeds)
    print(verdicts)
    if seeds.are_fixed:
        assert min(verdicts["holds"], verdicts["fails without repeats"]) >= 1, verdicts

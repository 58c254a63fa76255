# ruff: noqa: B015
# fmt: off
"""The search with lazy deliveries sees what the plain search sees, and proves only what the plain search proves."""

from __future__ import annotations

import math
from collections import Counter
from functools import cache, partial
from itertools import product
from operator import attrgetter
from random import Random

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.errors import IncompleteExploration
from bloompy.testing import exhaustive
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.checks.property_checker import PropertyChecker
from bloompy.testing.model_checker.search import guided_turns, model_search
from bloompy.testing.model_checker.search.lazy import bundles, search, turns
from bloompy.testing.model_checker.semantics.assumptions import ASSUMPTIONS
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.models import bracha
from tests.testing.model_checker.planting import plant
from tests.testing.model_checker.random_clusters import random_program
from tests.testing.model_checker.test_clients import asking, register

pytestmark = pytest.mark.slow

MAX_STATES = 500
TABLES = ("seen", "last", "most", "kept")


class Forwarder(Bloom):
    """A relay, unless it is told something or gets a `note`. From then on it lies differently."""

    lie = interface.input("to, a, b")
    note = interface.input("a")
    told = channel("@to, a, b")
    asked = channel("@to, a")
    hello = channel("@to, node")
    noted = table("a")

    @rule
    def forward(self):
        self.told <~ ((lie.to, lie.a, 2 if self.noted else lie.b) for lie in self.lie)
        self.noted <= self.note
        self.noted <= (t.a for t in self.told)


def random_model(seed):
    """Return a model without properties, with any of the features that the lazy search accepts."""
    random = Random(seed)
    network = random.choice(["bag", "bag", "bag", "set"])
    model = Model(
        network, loss=random.choice([0, 0, 1]), duplication=random.choice([0, 0, 0, int(network == "bag")]), batch=random.choice([1, 1, 1, 1, 2]),
        atomic=random.random() < 0.6, draws=random.choice([(0.5,), (0.1, 0.9)]), dead_letters=random.choice(["fail", "drop"]), allow=ASSUMPTIONS,
    )
    for address, peer in random.choice([{"x": "y", "y": "x"}, {"x": "y", "y": "x"}, {"x": "y", "y": "z"}]).items():
        model.add(random_program(seed // 10, False), address, peer=peer)
    model.add(Forwarder, "z")
    for _ in range(random.randint(0, 2)):
        model.input("z", "lie", (random.choice("xy"), random.randint(0, 2), random.randint(0, 1)), times=random.choice([1, 1, 2]),
                    optional=random.choice([None, None, None, False]))
    if random.random() < 0.15:
        model.input("z", "note", 1)
    for _ in range(random.randint(1, 2)):
        model.input(random.choice("xy"), random.choice(["put", "put", "ask"]), (random.randint(0, 2), random.randint(0, 2)),
                    optional=random.choice([None, False]))
    if random.random() < 0.2:
        model.timer("x", "beat", times=1)
    if random.random() < 0.3:
        model.crash(random.choice("xyz"), restart=random.random() < 0.7)
    if random.random() < 0.15:
        model.starts_late("y")
    return model


def scene(seed, view):
    """Return what the properties of a model can see. They read the second table only in some states."""
    first, second = Random(seed).sample(TABLES, 2)
    rows = [frozenset(view[address][name].rows()) if view[address].up else None for address, name in (("y", first), ("x", first))]
    return *rows, frozenset(view["x"][second].rows()) if rows[0] and view["x"].up else None


def lazy_proof(model):
    """Return the lazy search if it proves a model, and otherwise None."""
    space = StateSpace(model)
    checker = PropertyChecker(space)
    if not search.suits_lazy_search(space, checker):
        return None
    lazy = search.LazySearch(space, checker, 4 * MAX_STATES)
    calls = iter(range(10**9))
    try:
        while not lazy.advance(lambda: next(calls) % 97 != 0):  # Pauses come at any point.
            pass
    except bundles.NoProof:
        return None
    return lazy


def watched(seed, seen):
    model = random_model(seed)
    model.always("watch", lambda view: seen.add(scene(seed, view)) is None)
    return model


def with_goal(seed, kind, cause, effect):
    model = random_model(seed)
    predicates = [lambda view: scene(seed, view) == cause] * (kind == "leads_to")
    getattr(model, kind)("goal", *predicates, lambda view: (scene(seed, view) == effect) == (kind != "eventually_always" and cause != effect))
    return model


@cache
def plain_answers(seed):
    """Return the scenes of a model or None if it fails, and whether some goals hold. Return None if the model is too large."""
    result = watched(seed, set()).explore(max_states=MAX_STATES, walks=0)
    if result.counterexample is not None:
        return None, {}
    if not result.complete:
        return None
    scenes = list(dict.fromkeys(scene(seed, view) for view in result.views()))
    random = Random(seed)
    kinds = ("eventually_always", "eventually_always", "leads_to", "eventually") if result.model.network == "bag" else ()
    goals = [(kind, random.choice(scenes), random.choice(scenes)) for kind in kinds]
    return set(scenes), {goal: with_goal(seed, *goal).explore(walks=0).counterexample is None for goal in goals}


def compare(seed, tally):
    """Yield each way in which the lazy search of a model is wrong."""
    if (answers := plain_answers(seed)) is None:
        return
    scenes, goals = answers
    seen = set()
    proof = lazy_proof(watched(seed, seen))
    tally["fails" if scenes is None else "holds"] += 1
    if (None if proof is None else seen) != scenes:
        yield f"seed {seed}: other scenes"
    for goal, holds in goals.items():
        is_proved = lazy_proof(with_goal(seed, *goal)) is not None
        tally[holds, is_proved] += 1
        if is_proved and not holds:
            yield f"seed {seed}: a wrong proof of {goal}"


REVEALING_SEEDS = [35, 71, 74, 83, 88, 148, 171, 180, 183]
"""These models reveal the planted mistakes."""


@pytest.mark.campaign(size=20, regressions=REVEALING_SEEDS)
def test_random_models_have_the_scenes_and_verdicts_of_the_plain_search(seeds):
    tally = Counter()
    assert [problem for seed in seeds for problem in compare(seed, tally)] == []
    if seeds.are_fixed:
        # A goal that holds stays unproved only if runs can go on forever.
        assert min(tally[False, False], tally[True, True]) > 4 * tally[True, False]


class Bouncer(Bloom):
    """Never gets anywhere. It keeps a message going with its peer, or keeps changing a table that no property reads."""

    serve = interface.input("to")
    spin = interface.input("n")
    ball = channel("@to, sender")
    side = table("-> n")
    done = table("n")

    @rule
    def bounce(self):
        self.ball <~ ((s.to, self.me) for s in self.serve)
        self.ball <~ ((b.sender, self.me) for b in self.ball)
        self.side <+ self.spin
        self.side <+- (1 - s.n for s in self.side)


def endless(collection, row):
    model = Model()
    model.add(Bouncer, "a")
    model.add(Bouncer, "b")
    model.input("a", collection, row, optional=False)
    model.eventually("done", lambda view: len(view["a"].done) > 0)
    return model


def reading_messages():
    model = bracha.cluster()
    model.input("z", "lie", ("a", "initial", 0))
    model.always("quiet", lambda view: not view.sent("say"))
    return model


def without_cause():
    model = bracha.cluster()
    model.input("z", "lie", ("a", "initial", 0))
    model.leads_to("spreads", lambda view: len(view.all("delivered")) == 1, lambda view: len(view.all("delivered")) == 3)
    return model


def stale_read():
    return register([("write", 1)], [("read", None)], ask=asking("backup"))


class Tally(Bloom):
    """Tells both of its peers, and counts how often it is told."""

    shout = interface.input("a")
    told = channel("@to, a, b")
    count = table("-> n", default=0)
    last = table("-> b", default=0)

    @rule
    def tally(self):
        self.told <~ ((peer, s.a, 0) for s in self.shout for peer in "xy")
        self.count <+- (self.count.n + 1 for _ in self.told)
        self.last <+- (t.b for t in self.told)


def tallies(sender=Forwarder, **options):
    model = Model(atomic=True, **options)
    model.add(Tally, "x")
    model.add(Tally, "y")
    model.add(sender, "z")
    return model


def repeated_lie():
    model = tallies()
    model.input("z", "lie", ("x", 0, 0), times=2)
    model.always("once", lambda view: view["x"].count.n < 2)
    return model


def changing_liar():
    model = tallies()
    model.input("z", "lie", ("x", 0, 0))
    model.input("z", "note", 1)
    model.always("as at first", lambda view: view["x"].last.b == 0)
    return model


def half_a_broadcast():
    model = tallies(Tally)
    model.input("z", "shout", 0)
    model.crash("z")
    model.eventually_always("both", lambda view: view["x"].count.n == view["y"].count.n)
    return model


def losing(loss):
    model = tallies(Tally, loss=loss)
    model.input("z", "shout", 0, times=2, optional=False)
    model.eventually("told", lambda view: view["x"].count.n > 0)
    return model


FAILING = [
    partial(endless, "serve", "b"), partial(endless, "spin", 0), reading_messages, without_cause, stale_read, repeated_lie, changing_liar,
    half_a_broadcast, partial(losing, 2),
]
PASSING = [partial(losing, 1)]


def wrong_verdicts():
    return [build for build in (*FAILING, *PASSING) if (lazy_proof(build()) is not None) != (build in PASSING)]


def test_only_models_that_pass_get_a_proof():
    assert [build for build in (*FAILING, *PASSING) if build().explore(walks=0).ok] == PASSING
    assert wrong_verdicts() == []


@pytest.mark.parametrize("options", [{}, {"may_time_out": True}, {"loss": 1}])
def test_clients_have_the_same_histories(options):
    def histories(prove):
        seen = set()

        def note(history):
            seen.add(str(history))
            return True

        assert prove(register([("write", 1), ("read", None)], [("write", 2)], check=note, **options))
        return seen

    assert histories(lazy_proof) == histories(lambda model: model.explore(walks=0).complete)


MISTAKES = [
    (bundles.LazyNode, "_steps_from", " or self.appearances[place[0]] != self.appearances[local_no]", ""),
    (bundles.LazyNode, "_steps_from", "if sent or events or", "if events or"),
    (bundles.LazyNode, "_steps_from", " or after.budget != budget", ""),
    (bundles.LazyNode, "_steps_from", "raise NoProof", "continue"),
    (bundles.LazyNode, "_steps_from", "self._has_goals and place[1] == inbox", "False"),
    (bundles.LazyNode, "bundles", "may_rest |= steps.may_rest", "may_rest |= steps.may_rest and current == place"),
    (bundles.LazyNode, "bundles", "(self._has_goals or after[0] != current[0])", "after[0] != current[0]"),
    (bundles.LazyNode, "bundles", "if step not in covered", "if all(step[1] != effects for _, effects in kept)"),
    (bundles.LazyNode, "_must_happen", "no not in self._offers and ", ""),
    (bundles.LazyNode, "_must_happen", " and must_arrive(self._automaton, no)", ""),
    (bundles.LazyNode, "_must_happen", "self._space.local(state, self._node).accepts", "True"),
    (bundles.LazyNode, "_sent_by", " and receiver not in action.unreached", ""),
    (bundles.LazyNode, "_check_relays", "if self._replaced_inputs", "if False"),
    (search.LazySearch, "_checked", "not reads <= self._reads", "False"),
    (search.LazySearch, "_checked", " or reads.channels", ""),
    (search.LazySearch, "_check_goals", "_has_cycle(dict(enumerate(self._successors))) or ", ""),
    (search.LazySearch, "_waiting_states", "waiting.append(successor)", "pass"),
    (search.LazySearch, "_waiting_states", "if not causes and", "if False and"),
    (search.LazySearch, "_index_after", "if move.events else", "if False else"),
    (search, "find_relays", "+= stimulus.times", "= 1"),
]


@pytest.mark.parametrize(("owner", "name", "right", "wrong"), MISTAKES, ids=[f"{name} {n}" for n, (_, name, _, _) in enumerate(MISTAKES)])
def test_a_planted_mistake_is_found(owner, name, right, wrong, monkeypatch):
    plant(monkeypatch, owner, name, right, wrong)
    assert wrong_verdicts() or any(problem for seed in REVEALING_SEEDS for problem in compare(seed, Counter()))


@pytest.fixture
def early_turns(monkeypatch):
    """Give small models the turns of large ones."""
    monkeypatch.setattr(turns, "FIRST_WORK", 0)
    monkeypatch.setattr(turns, "LONG_WORK", 0)
    monkeypatch.setattr(turns, "SHARE", math.inf)
    monkeypatch.setattr(guided_turns, "FIRST_WORK", 0)
    monkeypatch.setattr(model_search, "FIRST_TURN_AT", 16)


def small_bracha(model=None, program=bracha.Bracha):
    model = model or bracha.cluster(program, allow=["batch", "atomic"])
    for lie in [*((address, "initial", 0) for address in bracha.HONEST), ("a", "echo", 0)]:
        model.input("z", "lie", lie)
    model.eventually_always("totality", lambda view: len(view.all("delivered")) in (0, 3))
    return model


@pytest.mark.usefixtures("early_turns")
def test_explore_proves_a_large_model_lazily_with_examples():
    model = small_bracha()
    model.sometimes("all deliver", lambda view: len(view.all("delivered")) == 3)
    result = model.explore()
    assert result.ok
    assert "with lazy deliveries" in str(result)
    assert str(result.example("all deliver")).count("+delivered") == 3


QUESTIONS = [
    *map(attrgetter, ["states", "transitions", "depth", "ends"]),
    lambda result: Counter(map(votes, result.views())),
    lambda result: Counter(map(votes, result.ended())),
]


def votes(view):
    return len(view.all("got")), len(view.all("delivered")), len(view.sent("say"))


def symmetric_tallies():
    model = tallies(allow=["batch", "atomic"])
    for address, value in product("xy", range(3)):
        model.input(address, "told", (address, value, 0))
    model.interchangeable("x", "y")
    model.always("few", lambda view: view["x"].last.b + view["y"].last.b == 0)
    return model


@pytest.mark.usefixtures("early_turns")
def test_a_lazy_proof_has_all_states_on_demand_even_if_the_model_has_changed():
    plain = small_bracha().explore(walks=0)
    model = small_bracha()
    result = model.explore()
    summary = str(result).splitlines()[1]
    model.input("z", "lie", ("b", "echo", 0))
    model.always("later", lambda view: False)
    assert result.is_lazy
    assert [ask(result) for ask in QUESTIONS] == [ask(plain) for ask in QUESTIONS]
    assert str(result).splitlines()[1] == summary


@pytest.mark.usefixtures("early_turns")
def test_the_search_on_demand_keeps_the_limits():
    result = small_bracha().explore(max_states=600)
    assert result.ok
    for ask in QUESTIONS:
        with pytest.raises(IncompleteExploration, match=r"proved with lazy deliveries.* reached the limit after 600 states"):
            ask(result)


@pytest.mark.usefixtures("early_turns")
def test_the_search_on_demand_merges_interchangeable_nodes():
    result = symmetric_tallies().explore()
    assert result.is_lazy
    assert result.states == symmetric_tallies().explore(walks=0).states


@pytest.mark.usefixtures("early_turns")
def test_a_lazy_proof_needs_an_example_for_each_sometimes():
    model = small_bracha()
    model.sometimes("two values", lambda view: len({row.value for _, row in view.all("delivered")}) == 2)
    assert not model.explore(max_states=600).complete


@pytest.mark.usefixtures("early_turns")
def test_a_pinned_number_of_states_is_that_of_the_plain_search():
    plain = small_bracha().explore(walks=0)

    @exhaustive(atomic=True, allow=["batch", "atomic"], states=plain.states)
    def test(model):
        model.add(bracha.Liar, "z")
        for address in bracha.HONEST:
            model.add(bracha.Bracha, address)
        small_bracha(model)

    test()
    assert small_bracha().explore().is_lazy

"""The verdict of a model names everything that has narrowed its search, and nothing that hasn't."""

import inspect

import pytest
from attrs import evolve

from bloompy import Bloom, channel, interface, invariant, param, periodic, rule, table
from bloompy.testing import exhaustive
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.description.model import MODEL_ALLOWS
from tests.testing.model_checker.models import bracha

pytest_plugins = ["pytester"]


class Teller(Bloom):
    peer = param("b")
    say = interface.input("word")
    tell = channel("@to, word")
    heard = table("word")

    @rule
    def talk(self):
        self.tell <~ ((self.peer, s.word) for s in self.say)
        self.heard <+ (t.word for t in self.tell)


class Fussy(Teller):
    @rule
    def refuse(self):
        self.heard <+ (1 // t.word for t in self.tell)


class Strict(Teller):
    @invariant
    def no_zero(self):
        (h for h in self.heard if h.word == 0)


class Lucky(Teller):
    @rule
    def gamble(self):
        self.heard <+ ("luck" for _ in self.say if self.rand < 0.9)


class Waiting(Teller):
    beat = periodic(1.0)
    lease = table("word", ttl_s=3.0)

    @rule
    def wait(self):
        self.lease <+ (0 for _ in self.beat if not self.lease)


class Resending(Teller):
    beat = periodic(1.0)

    @rule
    def resend(self):
        self.tell <~ (("b", 1) for _ in self.beat if self.me == "a")


def call(method, *arguments, **options):
    return lambda model: getattr(model, method)(*arguments, **options)


def verdict(*calls, program=Teller, params=None, word=1, explore=None, **options):
    model = Model(**options)
    for name in "ab":
        model.add(program, name, **(params or {}))
    model.input("a", "say", word)
    model.always("anything", lambda view: len(view["b"].heard) < 9)
    for one in calls:
        one(model)
    found = model.explore(**(explore or {}))
    assert found.counterexample is None, found.counterexample
    return str(evolve(found, doubts=())).splitlines()[0]


TIMEOUTS = call("timeouts")
GOAL = call("leads_to", "heard", lambda view: bool(view.sent("tell")), lambda view: bool(view["b"].heard))
ON_TIME = {"program": Waiting, "until_s": 5}

NARROWING = {
    "Model(network)": ("reordered messages", lambda: verdict(network="fifo"), verdict),
    "Model(loss)": ("up to 2 lost messages", lambda: verdict(loss=2), verdict),
    "Model(loss) by default": ("not checked: lost messages", verdict, lambda: verdict(network="set")),
    "Model(loss) for goals in a set": ("not checked: lost messages", lambda: verdict(GOAL, network="set"), lambda: verdict(network="set")),
    "Model(duplication)": ("up to 1 duplicate", lambda: verdict(duplication=1), verdict),
    "Model(duplication) by default": ("duplicates", verdict, lambda: verdict(network="set")),
    "Model(batch)": ("larger batches", lambda: verdict(allow="batch"), verdict),
    "Model(atomic)": ("atomic=False", lambda: verdict(atomic=True), verdict),
    "Model(draws)": ("draws other than 0.1 or 0.2", lambda: verdict(program=Lucky, draws=[0.1, 0.2]), lambda: verdict(draws=[0.1, 0.2])),
    "Model(dead_letters)": ('dead_letters="drop"', lambda: verdict(program=Fussy, word=0, dead_letters="drop"), lambda: verdict(program=Fussy, dead_letters="drop")),
    "Model(allow) undeliverable": ("undeliverable", lambda: verdict(params={"peer": "c"}, allow="undeliverable"), lambda: verdict(allow="undeliverable")),
    "Model(allow) refusing invariants": (
        "errors in ticks",
        lambda: verdict(program=Strict, word=0, dead_letters="drop", allow="refusing invariants"),
        lambda: verdict(program=Strict, dead_letters="drop", allow="refusing invariants"),
    ),
    "Model(allow) whole steps": ("events between the steps of time", lambda: verdict(**ON_TIME, allow="whole steps"), lambda: verdict(TIMEOUTS, program=Waiting, allow="whole steps")),
    "Model(until_s)": ("until_s=5", lambda: verdict(**ON_TIME), lambda: verdict(program=Waiting, until_s=float("inf"))),
    "Model(until_s) too early": ("timeouts after until_s (a.lease, b.lease)", lambda: verdict(program=Waiting, until_s=2), verdict),
    "Model(skew_s)": ("skew_s=1", lambda: verdict(**ON_TIME, skew_s=1), lambda: verdict(**ON_TIME)),
    "Model(skew_s) by default": ("clock skew", lambda: verdict(**ON_TIME), lambda: verdict(**ON_TIME, skew_s=None)),
    "Model(delay_s)": ("delay_s=1", lambda: verdict(**ON_TIME, delay_s=1), lambda: verdict(**ON_TIME)),
    "Model(step_s)": ("step_s=1", lambda: verdict(**ON_TIME, step_s=1), lambda: verdict(**ON_TIME)),
    "Model(copies)": ("up to copies=2", lambda: verdict(TIMEOUTS, program=Resending, copies=2), lambda: verdict(copies=2)),
    "Model(in_flight)": ("up to in_flight=2", lambda: verdict(TIMEOUTS, program=Resending, in_flight=2), lambda: verdict(in_flight=2)),
    "Model(copies) for goals": ("whether goals are met if a run goes beyond copies=2", lambda: verdict(TIMEOUTS, GOAL, program=Resending, copies=2), lambda: verdict(GOAL, copies=2)),
    "Model(copies) by default": ("whether goals are met if several copies", lambda: verdict(TIMEOUTS, GOAL, program=Resending, explore={"max_states": 200}), lambda: verdict(GOAL)),
    "within": ("up to 'quiet'", lambda: verdict(call("within", "quiet", lambda view: not view.sent("tell"))), lambda: verdict(call("within", "quiet", lambda view: True))),
    "interchangeable": ("renaming", lambda: verdict(call("input", "b", "say", 1), call("interchangeable", "a", "b"), call("outside", "c"), params={"peer": "c"}), verdict),
    "input(times)": ("times=3 (b.say)", lambda: verdict(call("input", "b", "say", 2, times=3)), lambda: verdict(call("input", "b", "say", 2, times=None))),
    "input(when)": ("when= is false (b.say)", lambda: verdict(call("input", "b", "say", 2, when=lambda node: bool(node.heard))), lambda: verdict(call("input", "b", "say", 2, when=lambda node: True))),
    "timeouts": ("any timeout (add model.timeouts())", lambda: verdict(program=Waiting), lambda: verdict(TIMEOUTS, program=Waiting)),
    "timeouts(addresses)": ("timeouts (b.beat, b.lease)", lambda: verdict(call("timeouts", "a"), program=Waiting), lambda: verdict(TIMEOUTS, program=Waiting)),
    "timeouts(times)": ("times=1 (a.lease, b.lease)", lambda: verdict(call("timeouts", times=1), program=Waiting), lambda: verdict(call("timeouts", times=1))),
    "timeouts(eventually_accurate)": (
        "whether goals are met if timeouts keep expiring early",
        lambda: verdict(call("timeouts", eventually_accurate=True), GOAL, program=Waiting),
        lambda: verdict(call("timeouts", eventually_accurate=True), program=Waiting),
    ),
    "timer": ("timeouts (a.lease, b.beat, b.lease)", lambda: verdict(call("timer", "a", "beat"), program=Waiting), verdict),
    "timer(times)": ("times=2 (a.beat)", lambda: verdict(call("timer", "a", "beat", times=2), program=Resending), lambda: verdict(call("timer", "a", "beat"), program=Waiting)),
    "crash": ("crashes", verdict, lambda: verdict(call("crash"))),
    "crash(addresses)": ("1 crash of b", lambda: verdict(call("crash", "b")), lambda: verdict(call("crash"))),
    "crash(times)": ("2 crashes of any node", lambda: verdict(call("crash", times=2)), verdict),
    "crash(restart)": ("restarts (b)", lambda: verdict(call("crash", "b", restart=False)), lambda: verdict(call("crash", "b"))),
    "explore(max_states)": ("up to 1 step; not checked: longer runs", lambda: verdict(explore={"max_states": 2}), lambda: verdict(explore={"max_states": 99})),
    "explore(limit_s)": ("sampled 1 state; not checked: the other states", lambda: verdict(explore={"limit_s": 0}), lambda: verdict(explore={"limit_s": 999})),
    "explore(thorough) by default": (
        "larger batches",
        lambda: verdict(*(call("input", "a", "say", word) for word in range(2, 6))),
        lambda: verdict(*(call("input", "a", "say", word) for word in range(2, 6)), explore={"thorough": True}),
    ),
}
"""For each way to narrow a search: a phrase, a verdict that must have it, and one that must not, because it had no effect there."""

_PROPERTIES = ("always", "every_step", "every_history", "sometimes", "at_end", "eventually", "leads_to", "eventually_always")
HARMLESS = {
    "They describe the scenario, or widen it.": ["add", "outside", "starts_late", "client", "add_client", "linearizable", "input(operation)", "input(optional)"],
    "They change what is checked in each state, but not the states.": [*_PROPERTIES, "within(reads)", "Model(observe)"],
    "They can't change the verdict of a complete search.": ["Model(evaluator)", *(f"explore({name})" for name in ("progress", "walks", "seed"))],
    "They aren't part of a description.": ["number", "clusters", "replay"],
}
"""The methods and arguments that narrow nothing, by the reason. A method stands for all its arguments."""


@pytest.mark.slow
@pytest.mark.parametrize("name", NARROWING)
def test_whatever_narrows_a_search_is_named_if_it_has_had_an_effect(name):
    phrase, narrowed, unaffected = NARROWING[name]
    assert phrase in narrowed()
    assert phrase not in unaffected()


def test_each_argument_of_a_model_is_classified():
    classified = {name.partition(" ")[0] for name in NARROWING}.union(*HARMLESS.values())
    harmless = set().union(*HARMLESS.values())
    methods = {"Model": Model.__init__} | {name: one for name, one in inspect.getmembers(Model, inspect.isfunction) if not name.startswith("_")}
    for method, function in methods.items():
        parameters = inspect.signature(function).parameters.values()
        optional = {f"{method}({one.name})" for one in parameters if one.default is not one.empty or one.name == "addresses"}
        if method not in harmless:
            assert (optional - {"interchangeable(addresses)"} or {method}) <= classified


@pytest.mark.slow
@pytest.mark.parametrize("options", [{"program": Waiting}, {"program": Lucky}, {"program": Waiting, "until_s": 2}, {"atomic": True}])
def test_no_allowed_doubt_leaves_the_verdict(options):
    _, gaps = verdict(**options).split("; not checked: ")
    silenced = verdict(**options, allow=[name for name in MODEL_ALLOWS if name != "undeliverable"])
    assert [gap for gap in gaps.split(", ") if gap not in silenced] == []


def test_a_single_node_has_no_network_faults():
    model = Model()
    model.add(Teller, "b")
    model.input("b", "say", 1)
    model.always("anything", lambda view: True)
    found = model.explore()
    assert str(found).splitlines()[0] == "proved; not checked: crashes"
    assert "proved; not checked: crashes" in found._repr_html_()


@pytest.mark.slow
def test_pytest_prints_one_line_for_each_test_however_many_there_are(pytester):
    pytester.makepyfile(f"""
        import pytest
        from bloompy.testing import exhaustive
        from {__name__} import Teller

        @pytest.mark.parametrize("number", range(25))
        @exhaustive(skip="hard", allow="batch")
        def test_it(model, number):
            model.add(Teller, "b")
            model.input("b", "say", 1, 2)
            model.within("one word", lambda view: len(view["b"].heard) < 1)
            model.always("easy", lambda view: True)
            model.always("hard", lambda view: False)
    """)
    lines = [line.partition("]: ")[2] for line in pytester.runpytest().outlines if "::test_it[" in line]
    assert lines == ["proved up to 'one word'; not checked: crashes, larger batches, 'hard' (skip=)"] * 25


def test_the_decorator_has_no_other_way_to_narrow_a_search():
    own = inspect.signature(exhaustive).parameters.keys() - inspect.signature(Model.explore).parameters.keys()
    assert own == {"function", "states", "given", "skip", "options"}


def test_the_verdict_counts_the_inputs_of_one_collection_that_never_came():
    model = bracha.cluster(allow=["unused input", "no steps", "no properties"])
    for address in bracha.HONEST:
        model.input("z", "lie", (address, "initial", 0), when=lambda node: False)
    assert "3 inputs of z.lie that never came" in str(model.explore()).splitlines()[0]

# fmt: off
"""A model fails if it checks nothing or is doubtful, and says how to state that this is intended."""

from __future__ import annotations

import math
import re

import pytest
from attrs import evolve

from bloompy import Bloom, channel, interface, invariant, lattice, param, periodic, rule, table
from bloompy.errors import CounterexampleFound, DoubtfulTest, NothingChecked, UsageError
from bloompy.testing import exhaustive
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.description.model import MODEL_ALLOWS
from bloompy.testing.model_checker.reports.counterexample_trace import trace_run
from bloompy.testing.model_checker.semantics.state import Failure, Run
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.models import crowded_phase, doubtful
from tests.testing.model_checker.models import small_races as races
from tests.testing.model_checker.random_models import program
from tests.testing.model_checker.test_models import Dice, Endless, Keeper, Switch
from tests.testing.model_checker.test_symmetry import Alphabetical, borrowers


class lmaxpair(lattice.Lattice):
    bottom = (0, 0)

    @staticmethod
    def merge(a, b):
        return max(a, b)


class Once(Bloom):
    """Sends each text to b once."""

    say = interface.input("text")
    said = table("text")
    tell = channel("@to, text")
    got = table("text")
    highest = lmaxpair()

    @rule
    def keep(self):
        self.said <= self.say
        self.got <= (t.text for t in self.tell)

    @rule
    def send(self):
        self.tell <~ (("b", s.text) for s in self.say)


class Retry(Once):
    """Sends each text with every beat."""

    beat = periodic(1.0)

    @rule
    def send(self):
        self.tell <~ (("b", s.text) for _ in self.beat for s in self.said)


class Soft(Keeper):
    life_s = param(1.0)
    heard = table("n: int", ttl_s=life_s)

    @rule
    def hear(self):
        self.heard <= self.put


class Stamping(Keeper):
    stamp = table("time")

    @rule
    def note(self):
        self.stamp <= (self.now for _ in self.put)


class Waiting(Stamping):
    term = param(1.5)

    @rule
    def note(self):
        self.stamp <= (self.now + self.term for _ in self.put)


class Drawing(Stamping):
    @rule
    def note(self):
        self.stamp <= (self.rand for _ in self.put)


class Delayed(Keeper):
    later = table("n: int", durable="delayed")


def talking(network="bag", sender=Once, receiver=Once, when=None, **options):
    """`a` may say "hi" to `b`."""
    model = Model(network, **options)
    model.add(sender, "a")
    if receiver is not None:
        model.add(receiver, "b")
    model.input("a", "say", ("hi",), when=when)
    return model


def keeping(kind, **options):
    model = Model(**options)
    model.add(kind, "a")
    model.input("a", "put", (1,))
    return model


def then(model, method, *arguments, **options):
    """The model after one more call."""
    getattr(model, method)(*arguments, **options)
    return model


def checked(model):
    return then(model, "always", "there are nodes", lambda view: len(view) > 0)


def said(view):
    return len(view["a"].said) > 0


def got(view):
    return len(view["b"].got) > 0


def doubts(model):
    """The doubts about a model that passes otherwise."""
    result = model.explore()
    evolve(result, doubts=()).raise_if_failed()
    assert bool(result) == result.ok == (not result.doubts)
    return [f"{doubt.message}; {doubt.hint}" for doubt in result.doubts]


# -- properties that can only pass


def blinking():
    model = Model(atomic=True)
    model.add(Switch, "a")
    return then(model, "timer", "a", "beat")


def counting():
    return then(keeping(Endless), "within", "few", lambda view: all(row.n < 3 for row in view["a"].most))


def beating():
    """It counts without an input, so every fair run leaves the limit."""
    model = Model(atomic=True)
    model.add(program(["self.last <+- ((0, self.last.get(0, (0, 0)).b + 1) for _ in self.beat)"]), "a")
    model.timer("a", "beat")
    return then(model, "within", "few", lambda view: all(row.b < 3 for row in view["a"].last))


def never(view):
    return False


@pytest.mark.slow
@pytest.mark.parametrize(("make", "method", "predicates", "name", "why"), [
    (blinking, "at_end", [never], "no end", "no run ends, because something can always happen"),
    (counting, "at_end", [never], "no end", "no run ends within the limits"),
    (talking, "leads_to", [lambda view: "Hi" in view["a"].said, never], "no cause", "its cause is never true"),
    (talking, "leads_to", [never, lambda view: True], "no cause", "its cause is never true"),
    (counting, "leads_to", [lambda view: len(view["a"].most), never], "no effect", "every fair run leaves the limits before it comes true"),
    (beating, "eventually", [never], "no effect", "every fair run leaves the limits before it comes true"),
])
def test_a_property_that_can_only_pass_fails_unless_that_is_allowed(make, method, predicates, name, why):
    message = f"{method}('p') checked nothing: {why}"
    found = then(make(), method, "p", *predicates).explore()
    assert (found.ok, found.counterexample) == (False, None)
    assert message in str(found).splitlines()[0]
    with pytest.raises(NothingChecked, match=f'(?s){re.escape(message)}.*allow="{name}"'):
        found.raise_if_failed()
    assert doubts(then(make(), method, "p", *predicates, allow=name)) == []


@pytest.mark.parametrize(("make", "cause", "effect"), [
    (talking, said, got),
    (talking, got, said),  # the effect is true whenever the cause is
    (counting, lambda view: len(view["a"].most), lambda view: any(row.n == 3 for row in view["a"].most)),  # just outside the limit
])
def test_a_run_from_the_cause_to_the_effect_is_enough(make, cause, effect):
    assert doubts(then(make(), "leads_to", "p", cause, effect)) == []


# -- what is doubtful


def allowing(model, allow=()):
    model.allow |= Model(allow=allow).allow
    return model


def idle(**options):
    return checked(then(Model(**options), "add", Once, "a"))


def reading_what_went_outside(**options):
    model = then(talking(receiver=None, **options), "outside", "b")
    return then(model, "always", "silent", lambda view: not view.sent("tell"))


def two_leaders(second, **options):
    model = Model(**options)
    for address, node_class in (("a", Election), ("b", second)):
        model.add(node_class, address)
        model.input(address, "leads", (1,))
    return model


DOUBTFUL = {
    "no timers": (lambda **options: checked(talking(sender=Retry, **options)), "timers that never fire: a.beat; "),
    "no expiry": (lambda **options: checked(keeping(Soft, **options)), "soft tables that never expire: a.heard; "),
    "no clock": (lambda **options: checked(keeping(Stamping, **options)), "clocks that do not show the time: a (stands still); "),
    "one draw": (lambda **options: checked(keeping(Drawing, **options)), "self.rand is 0.5; "),
    "no lost writes": (lambda **options: checked(then(keeping(Delayed, **options), "crash")), "crashes that lose no write"),
    "no loss": (lambda **options: then(talking("set", **options), "at_end", "p", got), "no message is lost when checking at_end('p')"),
    "undeliverable": (lambda **options: checked(talking(receiver=Keeper, dead_letters="drop", **options)), "b has no channel 'tell'"),
    "unseen messages": (reading_what_went_outside, "view.sent('tell'), which never shows the messages to 'b'"),
    "unused input": (lambda **options: checked(talking(when=never, **options)), "no tick ever took the input say ('hi',) at a"),
    "no steps": (idle, "nothing happens in the model"),
    "short horizon": (lambda **options: checked(keeping(Soft, until_s=0.5, step_s=0.5, **options)), "time ends at 0.5 s, before a row of a.heard"),
    "coarse steps": (lambda **options: checked(keeping(Waiting, until_s=2, delay_s=1, **options)), "steps of 1 s, but the rules may compare the clock with term=1.5"),
    "refused values": (lambda **options: checked(then(talking(**options), "input", "a", "say", (1j,))), "would refuse a row of 'tell'"),
    "no properties": (talking, "the model has no property and no invariant"),
    "no dead letters": (lambda **options: checked(keeping(races.WatchingDivider, dead_letters="drop", **options)), "dead_letter stays empty: a"),
    "asymmetry": (lambda **options: allowing(checked(borrowers(lock=Alphabetical)), **options), "the rules tell interchangeable nodes apart"),
    "some orders": (doubtful.fanning_out, "only some orders of the rows of a.part"),
    "cut broadcasts": (lambda **options: checked(races.broadcast(in_flight=1, **options)), "a sends 2 messages at once (tell)"),
    "cut rules": (lambda **options: crowded_phase.model(in_flight=2, **options), "no new row comes from Phases.run"),
    "channel order": (doubtful.ordered_letters, "a row of write can overtake one of commit"),
    "stateful predicate": (doubtful.remembering, "keeps state in most"),
    "separate classes": (lambda **options: two_leaders(NewerElection, **options), "never compares them with those of NewerElection"),
}


FAILING_IN_A_SECOND_SEARCH = {
    "batch": (races.desk, "one seat", "larger batches"),
    "atomic": (races.slow_lock, "one holder", "atomic=False"),
    "whole steps": (races.offers, "never accepted", "events between the steps of time"),
    "row order": (races.flusher, "the expected row is first", "other orders of messages that are sent together"),
    "no group commit": (races.journal, "at most one is lost", "crashes that lose the messages of several ticks"),
    "no lost requests": (races.diary_with_a_property, "no gap", "lost requests"),
    "no failed calls": (races.invoices, "no gap", "clients that give up"),
}


REFUSED_BEFORE_THE_SEARCH = {"changed variables"}


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in MODEL_ALLOWS if name not in {*FAILING_IN_A_SECOND_SEARCH, *REFUSED_BEFORE_THE_SEARCH}])
def test_each_doubt_fails_the_test_and_names_the_way_to_allow_it(name):
    make, words = DOUBTFUL[name]
    [doubt] = doubts(make())
    assert words in doubt
    assert doubt.endswith(f'write Model(allow="{name}")')
    assert doubts(make(allow=name)) == []
    assert doubts(make(allow=set(MODEL_ALLOWS) - {name})) == [doubt]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["no timers", "no expiry"])
def test_a_model_whose_timeouts_never_end_names_all_three_remedies(name):
    make, _ = DOUBTFUL[name]
    result = make().explore()
    assert str(result).startswith("doubtful: the model leaves out")
    with pytest.raises(DoubtfulTest, match=r"(?s)add model\.timeouts\(\).*until_s.*allow="):
        result.raise_if_failed()
    with pytest.raises(DoubtfulTest):
        make().explore()


def test_the_error_names_every_doubt():
    with pytest.raises(DoubtfulTest, match=r'(?s)allow="no expiry".*also, the model has no property'):
        keeping(Soft).explore().raise_if_failed()


@pytest.mark.slow
@pytest.mark.parametrize("name", FAILING_IN_A_SECOND_SEARCH)
def test_each_second_search_fails_the_test_unless_its_own_name_is_allowed(name):
    make, broken_property, variation = FAILING_IN_A_SECOND_SEARCH[name]
    for allowed in (set(), set(MODEL_ALLOWS) - {name}):
        with pytest.raises(CounterexampleFound, match=broken_property) as raised:
            doubts(make(allow=allowed))
        assert f"A second search tried {variation}, and found this run" in str(raised.value)
        assert f'write Model(allow="{name}")' in str(raised.value)
    assert doubts(make(allow=name)) == []


@pytest.mark.parametrize(("make", "method", "name", "words"), [
    (talking, "sometimes", "true at start", "is true before anything has happened"),
    (talking, "eventually", "true at start", "is true before anything has happened"),
    (lambda: then(blinking(), "crash", restart=False), "at_end", "no end", "checked only runs with a fault"),
])
def test_a_doubtful_property_fails_unless_that_is_allowed(make, method, name, words):
    [doubt] = doubts(then(make(), method, "p", lambda view: True))
    assert doubt.startswith(f"{method}('p') {words}")
    assert doubt.endswith(f'allow="{name}"')
    assert doubts(then(make(), method, "p", lambda view: True, allow=name)) == []


@pytest.mark.slow
@pytest.mark.parametrize(("query", "times", "clock"), [
    ("(1, self.now) for _ in self.beat", 4, "1 s for each firing"),
    ("(1, self.now) for _ in self.beat", None, "stands still"),
    ("(1, b.time) for b in self.beat", 2, "1 s for each firing"),
    ("(1, time) for _, time in self.beat", None, "stands still"),
    ("(1, 1) for _ in self.beat if any(time > 9 for _, time in self.beat)", 2, "1 s for each firing"),
    ("(1, b.no) for b in self.beat", None, "stands still"),
    ("(1, b.no) for b in self.beat", 2, None),
    ("(1, 1) for b in self.beat", None, None),
])
def test_every_way_to_read_the_time_is_noticed(query, times, clock):
    model = checked(then(Model(), "add", program([f"self.seen <= ({query})"]), "a"))
    model.timer("a", "beat", times=times)
    assert [re.search(r"a \((.*?)\)", one)[1] for one in doubts(model)] == ([clock] if clock else [])


def test_what_a_program_switches_off_or_a_model_has_chosen_is_not_doubtful():
    class Optional(Keeper):
        beat_s = param(0)
        beat = periodic(beat_s, optional=True)
        unread = periodic(1.0)

        @rule
        def repeat(self):
            self.lost <= (0 for _ in self.beat)

        @invariant
        def small(self):
            (k for k in self.kept if k.n > 9)

    assert doubts(keeping(Optional)) == []
    assert doubts(checked(keeping(lambda me: Soft(me, life_s=math.inf)))) == []
    assert doubts(checked(keeping(Drawing, draws=[0.1, 0.9]))) == []
    assert doubts(checked(keeping(Delayed))) == [], "nothing crashes"
    assert doubts(checked(talking("set"))) == [], "`always` covers lost messages"


def test_an_input_counts_as_used_if_an_interchangeable_node_took_it():
    model = Model()
    for name in "ab":
        model.add(Keeper, name)
        model.input(name, "put", (1,))
    model.within("one", lambda view: not view.all("kept"))
    model.interchangeable("a", "b")
    assert "input" not in model.explore().coverage


def test_a_search_that_fails_or_stops_does_not_doubt_what_it_has_not_seen():
    assert then(talking(sender=Retry), "always", "p", lambda view: not said(view)).explore().counterexample is not None
    assert then(talking(), "at_end", "p", never).explore(max_states=1).unchecked == ()


def test_the_decorator_fails_alike_and_takes_a_number_of_states_for_a_check():
    def endless(model):
        model.add(Switch, "a")
        model.timer("a", "beat")
        model.at_end("p", never)

    def soft(model):
        model.add(Soft, "a")
        model.input("a", "put", (1,))

    with pytest.raises(NothingChecked, match="no run ends"):
        exhaustive(endless)()
    with pytest.raises(DoubtfulTest, match="soft tables that never expire"):
        exhaustive(states=2)(soft)()
    with pytest.raises(DoubtfulTest, match="no property"):
        exhaustive(allow="no expiry")(soft)()
    exhaustive(states=2, allow="no expiry")(soft)()


# -- answers that cannot be false


def forgets_to_return(view):
    len(view) > 0


def yields(view):
    yield False


async def awaits(view):
    return False


def node_of(view):
    """A `when=` gets a node, and a property the whole view."""
    return view["b"] if hasattr(type(view), "sent") else view


PLACES = {
    **{method: lambda given, method=method: then(talking(), method, "p", given)
       for method in ("always", "sometimes", "at_end", "eventually", "within")},
    "cause": lambda given: then(talking(), "leads_to", "p", given, got),
    "effect": lambda given: then(talking(), "leads_to", "p", said, given),
    "when": lambda given: talking(when=given),
}


@pytest.mark.slow
@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize(("given", "words"), [
    (lambda view: (row for row in node_of(view).got), "returned a generator"),
    (yields, "returned a generator"),
    (awaits, "returned something to await"),
    (lambda view: node_of(view).got.rows, "returned the function rows"),
    (node_of, "returned a view"),
    (lambda view: node_of(view).highest, "returned the lattice 'highest'"),  # Its bottom is true.
    (forgets_to_return, "forgets_to_return returns nothing"),
    (True, "True is a value, not a function"),
])
def test_no_predicate_may_be_a_constant_by_mistake(place, given, words):
    with pytest.raises(UsageError, match=words):
        PLACES[place](given).explore()


def test_a_node_that_does_not_exist_is_named():
    with pytest.raises(KeyError, match="the model has no node 'bb'; did you mean 'b'"):
        then(talking(), "always", "p", lambda view: view["bb"].up).explore()


# -- messages that nobody can take


class Tabled(Bloom):
    tell = table("to, text")


@pytest.mark.slow
@pytest.mark.parametrize("network", ["bag", "fifo", "set"])
@pytest.mark.parametrize("receiver", [Keeper, Tabled])
def test_a_message_for_a_channel_that_the_receiver_lacks_is_a_counterexample(network, receiver):
    found = checked(talking(network, receiver=receiver)).explore()
    with pytest.raises(CounterexampleFound, match=f"""(?s)b has no channel 'tell'.*declare it in {receiver.__name__}.*allow="undeliverable\""""):
        found.raise_if_failed()
    assert found.counterexample.steps[-1].text == "b gets tell(to=b, text=hi)"
    assert "fault b#1 b has no channel 'tell'" in str(found.counterexample.trace())
    assert doubts(checked(talking(network, receiver=receiver, allow="undeliverable"))) == []


def test_a_message_to_an_unknown_address_is_an_error_unless_that_is_allowed():
    with pytest.raises(UsageError, match='(?s)which is not a node of the model.*allow="undeliverable"'):
        talking(receiver=None).explore()
    assert doubts(checked(talking(receiver=None, allow="undeliverable"))) == []


# -- messages that are lost for good, and timers that stop


def arrives(model, method):
    return then(model, "leads_to", "arrives", said, got) if method == "leads_to" else then(model, "at_end", "arrives", got)


@pytest.mark.slow
@pytest.mark.parametrize("method", ["leads_to", "at_end"])
def test_a_set_loses_messages_for_good_if_asked_and_only_a_retry_helps(method):
    assert doubts(arrives(talking("set", allow="no loss"), method)) == []
    found = arrives(talking("set", loss=1), method).explore().counterexample
    assert (found.steps[-1].text, found.notes) == ("tell(to=b, text=hi) to b is lost", ())
    assert "drop a#1 -> b frame 1" in str(found.trace())
    assert doubts(arrives(then(talking("set", sender=Retry, loss=2), "timer", "a", "beat"), method)) == []


def test_a_message_that_is_sent_again_after_its_loss_is_drawn_as_a_new_frame():
    """a gets its input and a beat. The message is lost. a gets another beat, and b gets the message."""
    model = then(talking("set", sender=Retry, loss=1), "timer", "a", "beat")
    space = StateSpace(model)
    [(_, state)] = space.initial()
    run = Run(state)
    for kind, node, stimuli in [("tick", 0, (-1,)), ("tick", 0, (-2,)), ("drop", 1, (0,)), ("tick", 0, (-2,)), ("tick", 1, (0,))]:
        step, state = next(one for one in space.successors(state) if (one[0].kind, one[0].node, one[0].stimuli) == (kind, node, stimuli))
        run = run.then((step, state))
    frames = [(event.kind, event.frame) for event in trace_run(space, Failure("end", run)).trace if event.frame]
    assert frames == [("send", 1), ("drop", 1), ("send", 2), ("deliver", 2)]


@pytest.mark.parametrize("method", ["leads_to", "at_end"])
def test_a_counterexample_says_that_the_model_stopped_a_timer(method):
    used_up = arrives(then(talking(sender=Retry), "timer", "a", "beat", times=2), method).explore().counterexample
    assert str(used_up).splitlines()[-1].startswith("note: the timer a.beat has used up its times=2.")
    silent = arrives(talking(sender=Retry), method).explore().counterexample
    assert [note.partition(". ")[0] for note in silent.notes] == ["the timer a.beat never fires in this model"]


def test_a_timer_that_would_change_nothing_is_not_blamed():
    model = then(talking(loss=1, receiver=Retry), "timer", "b", "beat", times=1)
    assert arrives(model, "at_end").explore().counterexample.notes == ()


# -- what the search covered


def without_lines(text):
    return re.sub(r" \(test_\w+\.py:\d+\)", "", text)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_the_result_says_what_was_covered(evaluator):
    found = checked(then(talking(loss=1, duplication=1, evaluator=evaluator), "crash")).explore()
    assert found.coverage == "The search covered 2 nodes, 1 property, 1 of 1 channel, 3 of 3 rules, lost messages, duplicates and crashes."
    assert str(found).splitlines()[2:] == [found.assumptions, found.coverage]


def test_the_result_says_what_never_happened():
    model = checked(talking(sender=Retry, loss=1, allow=["no timers", "unused input"]))
    model.input("b", "say", ("ho",), when=never)
    assert without_lines(model.explore().coverage) == (
        "The search covered 2 nodes, 1 property, 0 of 1 channel and 1 of 4 rules; no message was sent in tell; "
        "no new row came from Once.keep, Retry.send or Once.send; no tick took the input say ('ho',) at b; there were no lost messages."
    )


def test_long_lists_are_cut_and_a_search_that_stopped_says_so():
    model = talking(sender=Retry, allow=MODEL_ALLOWS)
    model.add(Dice, "c")
    assert model.explore().coverage.endswith(" or 2 others.")
    assert model.explore(max_states=1).coverage.startswith("Until it stopped, the search covered 3 nodes")


def test_rules_of_every_operator_count_as_fired():
    rules = [
        "self.seen <+ self.put",
        "self.last <+- ((p.a, len(self.seen)) for p in self.put)",
        "self.seen <- self.seen",
        "self.most <= self.put",
        "self.count <= (agg.count() for s in self.seen)",
        "self.again <~ self.put",
    ]
    assert "6 of 6 rules" in then(then(Model(), "add", program(rules), "a"), "input", "a", "put", (1, 2)).explore().coverage


class Election(Bloom):
    leads = table("term: int")

    @invariant(scope="cluster")
    def one_leader(self):
        (a.term for a in self.leads for b in self.leads(term=a.term) if a.at_node < b.at_node)


class NewerElection(Election):
    note = table("text")


def test_a_cluster_invariant_that_does_not_see_a_subclass_is_doubtful():
    assert "one_leader" in two_leaders(Election).explore().counterexample.what
    with pytest.raises(DoubtfulTest, match="class Election, and never compares them with those of NewerElection"):
        two_leaders(NewerElection).explore().raise_if_failed()
    assert two_leaders(NewerElection, allow="separate classes").explore().ok

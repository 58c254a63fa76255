"""Leaving out orders that make no difference (`explore(reduce=True)`): what is found stays the same, from so many states."""

from __future__ import annotations

from functools import cache
from itertools import product
from random import Random
from typing import Any

import pytest

from bloompy import exec_source
from bloompy.errors import UsageError
from bloompy.testing.model_checker import Exploration, Model
from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.search.model_search import SearchOptions, search_model
from tests.testing.model_checker.random_models import HEAD, RULES, model, program

KEEPS = "self.seen <= ((t.a, t.b) for t in self.told)"
MERGES = "self.most <= ((t.a, t.b) for t in self.told)"
SENDS = "self.told <~ ((self.peer, p.a, p.b) for p in self.put)"
ASKS = "self.asked <~ ((self.peer, q.a) for q in self.ask)"
COUNTS = "self.count <= (agg.count() for s in self.seen)"

CLUSTERS = [
    # What the rules do with messages; states of all orders and of the needed ones, by ticks and at rest; the rules.
    ("kept in a set", (18, 6), (18, 6), KEEPS, SENDS),
    ("merged, and what follows", (18, 6), (18, 6), MERGES, SENDS, "self.seen <= ((m.a, 0) for m in self.most if m.b > 1)"),
    ("joined later, and sent on", (24, 8), (24, 8), KEEPS, SENDS,
     "self.view <= ((s.a, o.b) for s in self.seen for o in self.seen if s.b == o.a)",
     "self.asked <~ ((self.peer, v.a) for v in self.view)"),
    ("counted to be shown", (18, 6), (18, 6), KEEPS, SENDS, COUNTS),
    ("counted and sent", (102, 37), (102, 52), KEEPS, SENDS, COUNTS,
     "self.told <~ ((self.peer, 7, c.number) for c in self.count if c.number < 4)"),
    ("counted and kept", (18, 7), (18, 10), KEEPS, SENDS, "self.last <= ((agg.count(), 0) for s in self.seen)"),
    ("joined with what stays", (18, 6), (18, 6), SENDS, "self.again <~ ((t.a, t.b) for t in self.told for l in self.last)"),
    ("joined with what grows", (33, 15), (33, 33), KEEPS, SENDS, ASKS,
     "self.told <~ ((self.peer, s.a, 9) for q in self.asked for s in self.seen if s.a == q.a)"),
    ("joined with what grows, on the way", (34, 16), (34, 34), SENDS, ASKS, "self.stage <= ((t.a, t.b) for t in self.told)",
     "self.seen <= ((s.a, s.b) for s in self.stage)", "self.most <= ((s.a, 1) for q in self.asked for s in self.seen)"),
    ("joined with what inputs change", (18, 9), (18, 9), SENDS, "self.seen <= ((p.b, p.a) for p in self.put)",
     "self.most <= ((t.a, 1) for t in self.told for s in self.seen if s.a == t.a)"),
    ("deleted", (39, 39), (34, 34), KEEPS, SENDS, ASKS, "self.seen <- ((s.a, s.b) for q in self.asked for s in self.seen)"),
    ("replaced", (32, 32), (20, 11), SENDS, "self.last <+- ((0, t.a) for t in self.told)"),
    ("in each other's way", (16, 6), (16, 9), SENDS, "self.last <= ((0, t.a) for t in self.told)"),
    ("missed", (41, 18), (41, 41), KEEPS, SENDS, ASKS,
     "self.told <~ ((self.peer, 8, q.a) for q in self.asked if not any(True for _ in self.seen))"),
    ("missed by a table", (46, 20), (30, 30), KEEPS, SENDS, ASKS, "self.most <= ((q.a, 1) for q in self.asked)",
     "self.again <~ ((s.a, s.b) for s in self.seen if s.a not in self.most)", "self.last <= ((a.a, 5) for a in self.again)"),
    ("stages of a lattice", (36, 14), (36, 19), "self.most <= ((0, t.a) for t in self.told)", SENDS,
     "self.grown <~ ((self.peer, m.a, m.b) for m in self.most)", "self.seen <= ((g.a, g.b) for g in self.grown)"),
    ("a later tick", (53, 53), (27, 27), SENDS, ASKS, "self.stage <+ ((t.a, t.b) for t in self.told)",
     "self.seen <= ((s.a, q.a) for s in self.stage for q in self.asked)"),
    ("numbers of ticks", (20, 20), (20, 20), SENDS, "self.seen <= ((t.a, self.step) for t in self.told)"),
    ("the first alone", (44, 16), (44, 23), KEEPS, SENDS,
     "self.told <~ ((self.peer, s.a, 3) for s in self.seen if not any(o.a != s.a for o in self.seen))"),
    ("two in one tick", (30, 11), (18, 10), SENDS, "self.again <~ ((t.a, t.b) for t in self.told)",
     "self.seen <= ((a.a, b.a) for a in self.again for b in self.again)"),
    ("with itself", (38, 15), (18, 10), SENDS, "self.seen <= ((t.a, a.a) for t in self.told for a in self.again)",
     "self.again <~ ((t.b, 6) for t in self.told)"),
    ("a tick shared with what a node tells itself", (65, 26), (27, 7), KEEPS, SENDS, ASKS, "self.seen <= ((q.a, 7) for q in self.asked)",
     "self.asked <~ ((self.me, s.b) for s in self.seen)"),
]  # fmt: skip


def explored(rules: Any, seen: Any = (), clock: bool = False, takes_one_input: bool = False, **options: Any) -> tuple[int, int]:
    """The states of all orders, and of those that are needed to find the same.

    A property may look at a table that is `seen`, or with None at any; and a clock may go on.
    """
    kind, found = program(rules, takes_one_input), []
    assert kind is not None
    for reduce in (False, True):
        one = model(kind, [(0, "put", 1, 2), (0, "put", 2, 1), (0, "ask", 1, 1)], **{"network": "bag"} | options)
        if seen != ():
            one.sometimes("y is ahead", lambda view: len(view["y"].seen) > len(view["x"].seen), reads=seen)
            one.sometimes("x is ahead", lambda view: len(view["y"].seen) < len(view["x"].seen), reads=seen)
        if clock:
            one.timer("y", "beat", times=1)
        found.append(one.explore(reduce=reduce))
    assert verdict(found[0]) == verdict(found[1])
    return found[0].states, found[1].states


def verdict(found: Exploration) -> Any:
    if found.counterexample is not None:
        return found.counterexample.what.partition(":")[0]
    return found.missed, {view.content() for view in found.ended()}


@pytest.mark.slow
@pytest.mark.parametrize("cluster", CLUSTERS, ids=lambda cluster: cluster[0])
def test_what_is_found_without_needless_orders_is_the_same(cluster: Any) -> None:
    _, by_ticks, at_rest, *rules = cluster
    assert (explored(rules), explored(rules, atomic=True)) == (by_ticks, at_rest)


@pytest.mark.slow
@pytest.mark.parametrize("cluster", CLUSTERS, ids=lambda cluster: cluster[0])
def test_the_same_is_found_if_each_input_has_a_tick(cluster: Any) -> None:
    _, _, _, *rules = cluster
    if program(rules, takes_one_input=True):
        by_ticks, at_rest = (explored(rules, takes_one_input=True, atomic=atomic) for atomic in (False, True))
        assert cluster is not CLUSTERS[0] or by_ticks == at_rest == (18, 6)


@pytest.mark.slow
def test_what_may_still_be_lost_or_come_together_or_be_seen_keeps_its_orders() -> None:
    def found(**options: Any) -> tuple[int, int]:
        return explored([KEEPS, SENDS], **options)

    assert (found(loss=1), found(duplication=1), found(batch=2)) == ((30, 30), (40, 40), (18, 18))
    assert (found(seen=["seen"]), found(seen=None)) == ((18, 7), (18, 18))
    assert (found(network="fifo"), found(network="set")) == ((20, 6), (18, 6))
    explored([SENDS, "self.seen <= ((t.a, self.now) for t in self.told)"], clock=True, allow="no clock")


@pytest.mark.parametrize(("reads", "states"), [("seen", 10), ("last", 6)])
def test_a_message_keeps_its_orders_if_it_changes_what_the_condition_of_an_input_reads(reads: str, states: int) -> None:
    """If the message always came first, the input that needs an empty table would never come."""
    kind, found = program([KEEPS, SENDS, "self.most <= ((q.a, q.b) for q in self.ask)"]), []
    for reduce in (False, True):
        one = model(kind, [(0, "put", 1, 2), (0, "put", 2, 1)])
        one.input("y", "ask", (1, 1), when=lambda node: not node[reads])
        found.append(one.explore(reduce=reduce))
    assert verdict(found[0]) == verdict(found[1])
    assert any(view["y"].most for view in found[1].ended())
    assert (found[0].states, found[1].states) == (18, states)


# -- orders that matter in ways that a look at one rule does not show

REPLACES = "self.last <+- ((0, t.a) for t in self.told)"
PUTS = [("x", "put", 1, 2), ("x", "put", 2, 1)]
MEETING = [("x", "put", 1, 2), ("x", "ask", 1, 1)]
NOTES = "self.most <= ((q.a, 1) for q in self.asked)"

HIDDEN_ORDERS = {
    "a queue": ({"network": "fifo", "receiver": [REPLACES]}, PUTS, [SENDS]),
    "a queue behind a relay": (
        {"network": "fifo", "receiver": ["self.asked <~ ((self.peer, t.a) for t in self.told)"]}, PUTS,
        [SENDS, "self.last <+- ((0, q.a) for q in self.asked)"],
    ),
    "a queue of two channels": (
        {"network": "fifo"}, MEETING, [SENDS, ASKS, KEEPS, "self.most <= ((q.a, s.b) for q in self.asked for s in self.seen)"],
    ),
    "a queue to a node that crashes": ({"network": "fifo", "crash": "y"}, PUTS, [SENDS, KEEPS]),
    "a rule that waits for a tick without an input": (
        {}, [("x", "put", 1, 2), ("y", "ask", 1, 1)],
        [SENDS, "self.most <= ((q.a, 1) for q in self.ask)", "self.seen <= ((m.a, 0) for m in self.most if not self.ask)"],
    ),
    "a rule that reads the clock": ({"timer": "y"}, PUTS[:1], [SENDS, KEEPS, "self.most <= ((self.now, 1) for s in self.seen)"]),
    "a rule that draws in every tick": (
        {"draws": (0.1, 0.9)}, MEETING, [SENDS, ASKS, NOTES, "self.seen <= ((m.a, self.rand) for m in self.most)"],
    ),
    "a view that raises": (
        {}, PUTS, [SENDS, KEEPS, "self.count <= (agg.sum(s.a) for s in self.seen)", "self.view <= ((1 // (c.number - 2), 0) for c in self.count)"],
    ),
    "rows that fail only together": (
        {"dead_letters": "drop"}, PUTS, [SENDS, KEEPS, "self.view <= ((1 // (s.a - o.b), 0) for s in self.seen for o in self.seen)"],
    ),
    "inputs that fail only together": (
        {"dead_letters": "drop"}, PUTS,
        ["self.seen <= self.put", "self.view <= ((1 // (s.a - o.b), 0) for s in self.seen for o in self.seen)"],
    ),
    "a message with two causes": (
        {"receiver": ["self.last <+- ((0, self.last.get(0, (0, 0)).b + 1) for t in self.told)"]}, [("x", "put", 1, 2), ("x", "ask", 1, 2)],
        [SENDS, "self.most <= self.put", "self.seen <= self.ask", "self.told <~ ((self.peer, s.a, s.b) for s in self.seen if s.a in self.most)"],
    ),
}  # fmt: skip


def cluster(kind: Any, inputs: Any, receiver: Any = None, crash: str = "", timer: str = "", **options: Any) -> Model:
    """Return a model of the nodes "x" and "y". If there are rules for a `receiver`, "y" runs these."""
    one = Model(**options)
    one.add(kind, "x", peer="y")
    one.add(kind if receiver is None else program(receiver), "y", peer="x")
    for address, name, *row in inputs:
        one.input(address, name, tuple(row))
    if crash:
        one.crash(crash)
    if timer:
        one.timer(timer, "beat", times=1)
    return one


def first_search(one: Model, reduce: bool, max_states: int | None = None) -> Any:
    """Return what the first search finds, and its number of states. The result is None if the search is cut short."""
    search = search_model(one, SearchOptions(reduce=reduce, max_states=max_states, walks=0))
    states = len(search.breadth_first.codes)
    if search.failure is not None:
        return "fails", states
    view = StateReader(search.space).view
    ends = {view(state).content() for state in search.breadth_first.states(search.breadth_first.final)}
    return (search.checker.missed(), ends) if search.complete else None, states


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:two rows of told in one tick both see the old last:SyntaxWarning")
@pytest.mark.parametrize("takes_one_input", [False, True])
@pytest.mark.parametrize("name", HIDDEN_ORDERS)
def test_an_order_that_matters_is_kept(name: str, takes_one_input: bool) -> None:
    options, inputs, rules = HIDDEN_ORDERS[name]
    kind = program(rules, takes_one_input)
    whole, reduced = (first_search(cluster(kind, inputs, **options), reduce)[0] for reduce in (False, True))
    assert whole == reduced


def test_an_invariant_keeps_the_orders_of_the_rows_that_pass_through_a_scratch() -> None:
    rules = [SENDS, ASKS, NOTES, "self.stage <= ((t.a, t.b) for t in self.told)"]
    invariant = "\n    @invariant\n    def early(self):\n        (s for s in self.stage for m in self.most)\n"
    kind = exec_source(HEAD.replace("Bloom, ", "Bloom, invariant, ") + "".join(f"        {rule}\n" for rule in rules) + invariant, {})["Cluster"]
    assert first_search(cluster(kind, MEETING), reduce=True)[0] == "fails"


def test_a_property_keeps_the_orders_of_what_follows_from_a_scratch_with_rows_of_both_sorts() -> None:
    rules = [SENDS, KEEPS, "self.stage <= self.seen", "self.stage <= self.ask", "self.most <= self.stage"]
    one = cluster(program(rules), PUTS)
    one.always("in order", lambda view: view["y"].most.rows() != {(2, 1)}, reads=["most"])
    assert first_search(one, reduce=True)[0] == "fails"


def test_a_property_that_reads_more_than_it_names_keeps_its_orders() -> None:
    one = cluster(program([SENDS, KEEPS]), PUTS)
    one.always("in order", lambda view: dict(view["y"].content()).get("seen") != {(2, 1)}, reads=["last"])
    assert first_search(one, reduce=True)[0] == "fails"


def test_an_input_without_a_limit_does_not_keep_the_search_from_a_near_failure() -> None:
    one = cluster(program([SENDS, NOTES, ASKS]), [("x", "ask", 1, 1)])
    one.input("x", "put", (1, 2), times=None)
    one.always("no note", lambda view: not view["y"].most, reads=["most"])
    assert first_search(one, reduce=True, max_states=100)[0] == "fails"


ODD_RULES = [rule for _, _, rules in HIDDEN_ORDERS.values() for rule in rules] + ["self.stage <= self.seen", "self.most <= self.stage"]
QUIET_RULES = [rule for rule in dict.fromkeys([*RULES, *ODD_RULES]) if " <= " in rule or " <~ " in rule]
"""Rules without deferred changes, with which the reduction has the most to do."""


@cache
def quiet_program(number: int) -> Any:
    random = Random(number)
    while True:
        rules = [SENDS, *random.sample([ASKS, KEEPS, NOTES], 2), *random.sample(QUIET_RULES, random.randint(1, 3))]
        if kind := program(dict.fromkeys([*rules, *random.sample(RULES, random.randint(0, 1))]), takes_one_input=number % 4 < 2):
            return kind


def quiet_cluster(seed: int) -> Model:
    """Return a random model of two or three nodes, which often run different programs. Ten seeds in a row share these."""
    random = Random(seed)
    network = random.choice(["set", "bag", "fifo", "fifo"])
    one = Model(
        network,
        atomic=random.random() < 0.6,
        loss=random.choice([0, 0, 0, 1]),
        duplication=0 if network == "set" else random.choice([0, 0, 0, 1]),
        draws=random.choice([(0.5,), (0.1, 0.9)]),
        dead_letters=random.choice(["fail", "drop"]),
    )
    peers = random.choice([{"x": "y", "y": "x"}, {"x": "y", "y": "z", "z": "x"}, {"x": "y", "y": "z", "z": "y"}])
    for address, peer in peers.items():
        one.add(quiet_program(seed // 10 + random.randint(0, 1)), address, peer=peer)
    name, other = random.sample(["seen", "most", "last"], 2)
    for _ in range(random.randint(2, 3)):
        when = random.choice([None, None, None, lambda node: not node[other]])
        one.input(random.choice("xxy"), random.choice(["put", "put", "ask"]), (random.randint(1, 2), random.randint(1, 2)), when=when)
    if random.random() < 0.2:
        one.timer("y", "beat", times=1)
    if random.random() < 0.25:
        one.crash(random.choice("xy"), restart=random.random() < 0.5)
    if random.random() < 0.15:
        one.starts_late(random.choice("xy"))
    if random.random() < 0.4:
        for row in product((1, 2), repeat=2):
            one.sometimes(f"only {row}", lambda view, row=row: view["y"][name].rows() == {row}, reads=[name])
    if random.random() < 0.2:
        one.sometimes("two asks", lambda view: [row.a for row in view.sent("asked")] == [2, 1], reads=["asked"])
    if random.random() < 0.2:
        one.within("small", lambda view: len(view.all(other)) < 3, reads=[other])
    return one


@pytest.mark.slow
@pytest.mark.campaign(size=60)
def test_random_clusters_have_the_same_verdicts_and_ends_with_fewer_orders(seeds: Any) -> None:
    smaller_count = 0
    for seed in seeds:
        try:
            whole, whole_states = first_search(quiet_cluster(seed), reduce=False, max_states=600)
        except UsageError:  # An atomic node never finishes its work.
            continue
        # In a model without end, the reduced search may follow one run for ever.
        if whole is not None and (reduced := first_search(quiet_cluster(seed), reduce=True, max_states=3_000))[0] is not None:
            assert reduced[0] == whole, seed
            smaller_count += reduced[1] < whole_states
    assert not seeds.are_fixed or smaller_count > seeds.size / 5

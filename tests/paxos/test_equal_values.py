"""A key-value store returns the value that was put last, even if it equals the earlier one, as False equals 0."""
# ruff: noqa: B015

from itertools import permutations

import pytest

from bloompy import rule, scratch
from bloompy.lattices import Map
from bloompy.sim import Simulation
from bloompy.std import KeyValueClient, KeyValueServer, KeyValueStore, VersionedStore
from bloompy_paxos import ExtensibleStore, RequestRefused, SimulatedGroup
from bloompy_paxos.protocol import Service

FAMILIES = [
    (0, False, 0.0, -0.0),
    (3, 3.0),
    ((1, "a"), (True, "a")),
    (("a", (2, (0,))), ("a", (2, (0.0,)))),
    (frozenset({1, "a"}), frozenset({1.0, "a"})),
    (frozenset({(1,)}), frozenset({(True,)})),
]
PAIRS = [pair for family in FAMILIES for pair in permutations(family, 2)]


def exactly(value):
    """Return a form of the value in which equal values of different types differ."""
    if isinstance(value, tuple | frozenset):
        return type(value)(map(exactly, value))
    return repr(value)


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
@pytest.mark.parametrize("has_other_changes", [False, True])
def test_a_store_on_one_node(evaluator, has_other_changes):
    sim = Simulation()
    node = sim.add(lambda **given: KeyValueStore(evaluator=evaluator, **given), "a", store=True)
    # The first round is long enough for the fast path, and the second restarts after each put.
    for restarts in (False, True):
        for number, value in enumerate(value for pair in PAIRS * (1 if restarts else 3) for value in pair):
            node.put.insert((number, "k", value))
            if has_other_changes:
                node.store.upsert(("other", number))
            sim.run(for_s=1)
            if restarts:
                node.restart()
                sim.run(for_s=1)
            assert exactly(node.store["k"].value) == exactly(value)


def test_puts_in_consecutive_ticks_with_changes_from_outside():
    for first, second in PAIRS:
        store = KeyValueStore()
        for number, value in enumerate([first, second, first, second]):
            store.put.insert((number, "k", value))
            store.store.upsert(("other", number))
            store.tick()
        store.store.upsert(("other", -1))
        store.get.insert((9, "k"))
        store.tick()
        assert exactly(store.response[9].value) == exactly(second)


@pytest.mark.slow
def test_a_server_whose_requests_come_back_to_back():
    sim = Simulation()
    sim.add(KeyValueServer, "server")
    client = sim.add(KeyValueClient, "client")
    values = [value for pair in PAIRS for value in pair]
    answers = {}
    client.response.on_insert(lambda response: answers.update({response.no: response.value}))
    for number, value in enumerate(values):
        client.request.insert((2 * number, "server", "put", "k", value), (2 * number + 1, "server", "get", "k", None))
    sim.run(for_s=20)
    assert [exactly(answers[2 * number + 1]) for number in range(len(values))] == [*map(exactly, values)]


@pytest.mark.slow
def test_a_versioned_store():
    sim = Simulation()
    node = sim.add(VersionedStore, "a")
    context = Map()
    for number, value in enumerate(value for pair in PAIRS for value in pair):
        answer = node.call("put", (number, "k", value, context), reply="response")
        sim.run(for_s=1)
        context = answer.result().context
        assert exactly(answer.result().values) == exactly((value,))


@pytest.mark.slow
@pytest.mark.parametrize("copies", [1, 4])  # A replica installs a snapshot with many changes over several ticks.
def test_replicas_after_snapshots_and_restarts(copies):
    group = SimulatedGroup(keep=5, keep_s=0.0)
    pairs = dict(enumerate(PAIRS * copies))
    for key, (first, _) in pairs.items():
        group.put("ann", key, first)
    group.sim.run(for_s=2)
    lagging = next(replica for replica in group.replicas if replica is not group.elect())
    lagging.crash()
    for key, (_, second) in pairs.items():
        group.put("ann", key, second)
        assert exactly(group.get("bob", key)) == exactly(second)
    for number in range(30):
        group.put("ann", "filler", number)
    lagging.restart()
    for _ in range(2):
        group.sim.run(for_s=10)
        for replica in group.replicas:
            assert [exactly(replica.kvs.store[key].value) for key in pairs] == [exactly(second) for _, second in pairs.values()]
        for replica in group.replicas:
            replica.restart()


class Copying(ExtensibleStore):
    def fits(self, kind, command):
        return command == "copy" or super().fits(kind, command)

    @rule
    def copying(self):
        self.to_put <= (("k", self.stored["source"].value) for c in self.command if c.command == "copy")


@pytest.mark.slow
def test_an_extensible_store_rejects_what_it_could_not_return():
    group = SimulatedGroup(Copying, members="a")
    for first, second in PAIRS:
        for key, value in (("k", first), ("source", second)):
            group.ask("ann", "write", ("delete", key))
            group.put("ann", key, value)
        for command in (("put", "k", second), "copy"):
            with pytest.raises(RequestRefused, match="equal value of another type"):
                group.ask("ann", "write", command)
        group.put("ann", "k", first)
        assert exactly(group.get("bob", "k")) == exactly(first)


@pytest.mark.slow
def test_a_rejected_put_leaves_the_others_in_its_slot_alone():
    group = SimulatedGroup(ExtensibleStore, members="a", window=1)
    group.put("ann", "k", 0)
    leader = group.elect()
    ticks = []
    leader.entry.on_insert(lambda entry: ticks.append(entry.time))
    client = group.sim.add(Service, "many")
    puts = [("put", "k", False) if number % 2 else ("put", number, number) for number in range(20)]
    answers = [client.call("request", ("a", "many", "many", number, 0, "write", put), reply="reply") for number, put in enumerate(puts)]
    group.sim.run_until(lambda: all(answer.done() for answer in answers))
    assert len(set(ticks)) < len(puts) / 2, "the puts have shared slots"
    assert [bool(answer.result().code) for answer in answers] == [False, True] * 10
    assert [exactly(group.get("bob", key)) for key in ("k", 2, 18)] == ["0", "2", "18"]


class Described(KeyValueStore):
    text = scratch("key -> text")

    @rule
    def describe(self):
        self.text <= ((s.key, repr(s.value)) for s in self.store)


def test_a_view_of_a_subclass_agrees_with_the_table():
    store = Described()
    for number, value in enumerate([0, False, 0.0, 3, 3.0, (1,), (True,)]):
        store.put.insert((number, "k", value))
        store.tick()
        store.tick()
        assert store.text["k"].text == repr(store.store["k"].value)

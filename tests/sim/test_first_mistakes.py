"""What the author of a first test tries: it works as on a real node, or the error says what to write."""

import asyncio

import pytest

from bloompy import Bloom, channel, param, periodic, row, rule, scratch, table
from bloompy.errors import CallTimeout, NodeStopped, SimulationError, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.stages import asked, staged
from bloompy.testing import random_faults
from bloompy.testing.fault_search.running import REPORT


class Api(Bloom):
    put = channel("@to, client, id -> value")
    ok = channel("@client, id")


class Store(Api):
    log = table("client, id -> value")
    value = scratch("id, value")

    @rule
    def serve(self):
        self.log <= (row(p) for p in self.put)
        self.ok <~ (row(p) for p in self.put)
        self.value <= (row(entry) for entry in self.log)


class Gossip(Bloom):
    peer = param("")
    beat = periodic(0.1)
    ping = channel("@to")

    @rule
    def gossip(self):
        self.ping <~ ((self.peer,) for _ in self.beat)


class Echo(Bloom):
    ask = channel("@to, sender")

    @rule
    def answer(self):
        self.ask <~ ((a.sender, self.me) for a in self.ask)


@pytest.mark.parametrize(("restart", "up_count"), [(None, 5), ("all", 5), ("majority", 3), ("none", 1), (["a", "b"], 3), ([], 1), (["a"], 2)])
def test_calm_takes_what_must_takes(restart, up_count):
    sim = Simulation()
    for name in "abcd":
        sim.add(Api, name).crash()
    sim.add(Api, "e")
    sim.calm(restart=restart)
    assert len(sim.up) == up_count


@pytest.mark.parametrize("word", ["most", "a", "ab", ""])
def test_calm_names_a_word_that_it_does_not_know(word):
    sim = Simulation()
    for address in "ab":
        sim.add(Api, address).crash()
    with pytest.raises(UsageError, match=f"restart='{word}' must be 'all', 'majority', 'none' or a list of addresses"):
        sim.calm(restart=word)
    assert not sim.up


def test_settle_names_the_heartbeats_that_keep_it_busy():
    sim = Simulation()
    sim.add(Gossip, "a", peer="b")
    sim.add(Gossip, "b", peer="a")
    sim.link("a", "b").latency_s = 0.5
    sim.run(for_s=1)
    with pytest.raises(SimulationError, match=r"frames in flight with ping \(sent by Gossip.gossip at .*sim.run_until"):
        sim.settle(limit_s=2)


@pytest.mark.parametrize("latency_s", [0.01, 0])
def test_a_storm_of_messages_names_its_rule(latency_s, monkeypatch):
    monkeypatch.setattr("bloompy.sim.core.event_loop._MAX_EVENTS_AT_ONE_TIME", 100)
    sim = Simulation()
    nodes = [sim.add(Echo, name) for name in "ab"]
    sim.link("a", "b").latency_s = sim.link("b", "a").latency_s = latency_s
    nodes[0].call("ask", ("b", "a"), reply="ask", timeout_s=0)
    with pytest.raises(SimulationError, match=r"ask \(sent by Echo.answer"):
        sim.settle(limit_s=1)


@pytest.mark.parametrize("store", [Store, staged(Store, asked("value", "id"))], ids=["plain", "on demand"])
def test_the_node_that_add_returns_sends_calls_and_asks_as_a_real_one(store):
    sim = Simulation()
    server, ann = sim.add(store, "store"), sim.add(Api, "ann")
    ann.send("put", ("store", "ann", 1, "one"))
    assert ann.call_sync("put", ("store", "ann", 2, "two"), reply="ok") == ("ann", 2)
    assert server.ask_sync("value", id=1) == {(1, "one")}

    async def client():
        return await server.ask("value", id=2)

    task = sim.spawn(client)
    sim.settle()
    assert task.result() == {(2, "two")}
    sim.partition("ann")
    with pytest.raises(CallTimeout):
        ann.call_sync("put", ("store", "ann", 3, ""), reply="ok", timeout_s=100)


def test_a_crash_ends_an_open_question():
    sim = Simulation()
    server = sim.add(staged(Store, asked("value", "id")), "store")
    answer = server.ask("value", id=1)
    server.crash()
    for use in (answer.result, lambda: server.ask("value", id=1), lambda: server.send("ok", ("ann", 1))):
        with pytest.raises(NodeStopped):
            use()


def test_a_collection_hides_the_method_of_its_name():
    node = Simulation().add(Echo, "a")
    assert node.ask is node.program.ask


def test_a_real_event_loop_that_awaits_an_answer_learns_what_to_write():
    async def test():
        sim = Simulation()
        sim.add(Store, "store")
        await sim.add(Api, "ann").call("put", ("store", "ann", 1, 0), reply="ok")

    with pytest.raises(UsageError, match=r"call_sync.*sim\.spawn"):
        asyncio.run(test())


@pytest.mark.slow
@pytest.mark.parametrize("faults", [Faults(partitions=1, partition_s=(1, 2)), Faults(pauses=1, pause_s=(1, 2)), Faults(crashes=1, down_s=(1, 2))])
def test_a_report_blames_no_fault_that_it_has_shrunk_away(faults):
    for first_seed in (0, 10, 20):

        @random_faults(runs=30, faults=faults, first_seed=first_seed)
        def test(sim):
            sim.add(Store, "store")
            ann = sim.add(Api, "ann")
            for number in range(3):
                if ann.up:
                    ann.send("put", ("store", "ann", number, 0))
                sim.run(for_s=0.01)
            assert sim.integer(0, 9) < 8

        with pytest.raises(AssertionError) as failed:
            test()
        report = str(getattr(failed.value, REPORT))
        assert "fails without faults" in report
        assert "when the test checked" not in report

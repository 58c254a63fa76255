"""What the views of a cluster are told, without a browser: of a simulation at any time, and of running nodes."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from typing import Any, Self

import pytest

from bloompy import Bloom, Node, table
from bloompy.errors import StoreError, UsageError
from bloompy.inspection.ui.cluster import simulation_source
from bloompy.inspection.ui.cluster.activity_history import ClusterHistory
from bloompy.inspection.ui.cluster.simulation_source import SimulationSource
from bloompy.inspection.ui.cluster.site import ClusterViews, cluster_site
from bloompy.inspection.ui.cluster.views import NodesView
from bloompy.inspection.ui.request_routing import EmptyView
from bloompy.program import machine_of
from bloompy.runtime.clients.blocking_client import BlockingClient
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.observing import introspection
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.sim import Simulation
from tests.inspection.ui.cluster import Clerk, Porter
from tests.runtime.waiting import until_sync


@pytest.fixture(scope="module")
def sim() -> Simulation:
    sim = Simulation(seed=1)
    for kind, name in ((Clerk, "a"), (Clerk, "b"), (Porter, "p")):
        node = sim.add(kind, name)
        node.boss.insert(("a",))
        node.other.insert(*((one,) for one in "abp" if one != name))
    sim.run(until=2)
    sim["a"].crash()
    sim["b"].boss.upsert(("b",))
    sim.run(until=3)
    sim["a"].restart()
    sim.run(until=4)
    return sim


@pytest.mark.slow
def test_a_simulation_tells_who_led_who_was_down_and_who_did_how_much(sim: Simulation) -> None:
    view = NodesView(SimulationSource(sim))
    told = view.answer("all", {"after": "0"})
    nodes = {one["id"]: one for one in told["nodes"]}
    assert [one["kind"] for one in told["nodes"]] == ["Clerk", "Clerk", "Porter"]
    assert nodes["a"]["downs"] == [{"since": 2.0, "until": 3.0}]
    assert [term["until"] for term in nodes["a"]["leads"]] == [2.0]
    assert [(term["since"] >= 2, term["until"]) for term in nodes["b"]["leads"]] == [(True, None)]
    assert not nodes["p"]["elects"]
    assert (told["last"] - told["first"] + 1) * told["moment_s"] == 4.0
    for name, one in nodes.items():
        assert sum(one["moments"]["ticks"]) == sim[name].tick_count
    frames = sum(sum(one["moments"]["frames"]) for one in nodes.values())
    assert frames == len([event for event in sim.trace.events if event.kind == "send"])
    stories = [one["title"] for one in view.answer("stories", {})]
    assert (stories[0], set(stories[1:3]), stories[3:]) == ("a is back", {"b became the leader", "a went down"}, ["a became the leader"])
    at = round(1 / told["moment_s"])
    links = view.answer("links", {"moment": str(at)})
    assert {link["receiver"]: round(link["frames_per_s"]) for link in links if link["sender"] == "b"} == {"a": 20, "p": 20}


@pytest.mark.slow
def test_a_simulated_node_tells_what_it_held_and_why_at_any_time(sim: Simulation) -> None:
    source = SimulationSource(sim)
    view, half = NodesView(source), str(round(1 / source.overview(0)["moment_s"]) - 1)

    def held(**given: str) -> Any:
        return view.answer("node", {"node": "b", "table": "boss", **given})["holds"]["table"]["rows"][0]["cells"]

    assert (held(), held(moment=half)) == (["b"], ["a"])
    assert held(moment="99999") == ["b"]
    why = view.answer("why", {"node": "b", "collection": "note", "key": "[3]"})
    assert why["facts"][why["root"]]["row"][0] == "3"
    views = ClusterViews(source, EmptyView("None."))
    files: Any = views["files"]
    now, before = files.answer("now", {"x": "y"}), files.answer("now", {"at": "1"})
    assert [one["node"] for one in (*now, *before)] == ["b", "p", "a", "p"]  # who leads, and who knows nobody who does
    assert now[0]["answer"] == {"notes": 50, "given": {"x": "y"}}
    assert before[0]["answer"]["notes"] < 50
    moments = files.answer("moments", {})
    assert len(moments) <= 120
    assert moments[-1]["answers"][0]["answer"]["notes"] == 50
    assert isinstance(views["jobs"], EmptyView)
    for question, given in (("node", {"node": "b", "moment": "x"}), ("why", {"node": "zz"}), ("what", {})):
        with pytest.raises(UsageError):
            view.answer(question, given)


def test_questions_that_come_together_are_answered_from_the_whole_run(sim: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    source, read = SimulationSource(sim), simulation_source._history
    with ThreadPoolExecutor(1) as other:
        others = []

        def reading(*run: Any) -> ClusterHistory:
            others.append(other.submit(source.overview, 0))
            wait(others, 0.1)
            return read(*run)

        monkeypatch.setattr(simulation_source, "_history", reading)
        assert len(source.overview(0)["nodes"]) == len(others[0].result()["nodes"]) == 3


@pytest.mark.slow
def test_a_node_that_does_not_know_the_questions_is_named() -> None:
    """A `ProtocolPeer` refuses a message that it does not know, and goes on."""

    class Mute(ProtocolPeer):
        async def __aenter__(self) -> Self:
            await super().__aenter__()
            await self._transport.start(self)  # without what answers questions
            return self

    mute = BlockingClient(Mute({"some": "@to: str, no: int"}, TcpTransport("127.0.0.1:0")))
    with mute, closing(cluster_site([mute._client.address])) as site:
        until_sync(lambda: "does not answer questions" in site.cluster.overview(0)["silent"][0]["why"])
        until_sync(lambda: mute._client.counters.refused["undeclared"] > 0)


def test_who_was_down_before_anybody_looked_is_told_by_those_who_miss_it() -> None:
    class Misses(Porter):
        __silent__ = {"Till": "closed"}
        closed = table("address: str -> seen: float")

    with Node(Misses(), "127.0.0.1:0") as node, closing(cluster_site([node.address])) as site:
        heard = machine_of(node.program).clock()
        node.program.closed.insert(("127.0.0.1:1", heard - 60), ("127.0.0.1:2", heard - 86_400))
        until_sync(lambda: len(site.cluster.overview(0)["nodes"]) == 3)
        downs = {one["name"]: one["downs"] + one["silences"] for one in site.cluster.overview(0)["nodes"] if one["kind"] == "Till"}
        assert downs == {f"till-{port}": [{"since": pytest.approx(time.time() - ago_s, abs=30), "until": None}] for port, ago_s in ((1, 60), (2, 86_400))}


@pytest.mark.slow
def test_whom_a_program_knows_is_found_though_nobody_sends_to_them() -> None:
    class Knows(Bloom):
        __known__ = {"Till": "till", "": "group"}
        till = table("name: str -> open: bool")
        group = table("-> members: tuple")

    class Till(Bloom):
        pass

    with Node(Knows(), "127.0.0.1:0") as node, Node(Till(), "127.0.0.1:0") as idle, closing(cluster_site([node.address])) as site:
        node.program.till.insert((idle.address, True))
        node.program.group.insert(((node.address, "127.0.0.1:1"),))  # one of them went before anybody looked
        # A node whose first answer is late counts as down until then.
        expected = {node.address: ("Knows", False), idle.address: ("Till", False), "127.0.0.1:1": ("Knows", True)}
        until_sync(lambda: {one["id"]: (one["kind"], bool(one["downs"])) for one in site.cluster.overview(0)["nodes"]} == expected)


def test_a_node_that_others_call_by_another_name_is_found() -> None:
    class Knows(Bloom):
        __known__ = {"Till": "till"}
        till = table("name: str")

    class Till(Bloom):
        pass

    with Node(Knows(), "127.0.0.1:0") as node, Node(Till(), "127.0.0.1:0") as idle, closing(cluster_site([node.address])) as site:
        node.program.till.insert((idle.address.replace("127.0.0.1", "localhost"),))
        until_sync(lambda: idle.address in {one["id"] for one in site.cluster.overview(0)["nodes"]})


@pytest.mark.slow
def test_a_node_that_could_not_tell_who_it_is_is_asked_again(monkeypatch: pytest.MonkeyPatch) -> None:
    who, failed = introspection.describe_instance, []

    def failing(*given: Any) -> Any:
        if not failed:
            failed.append(given)
            raise StoreError("the node's store failed")
        return who(*given)

    monkeypatch.setattr(introspection, "describe_instance", failing)
    with Node(Porter(), "127.0.0.1:0") as node, closing(cluster_site([node.address])) as site:
        until_sync(lambda: len(site.cluster.overview(0)["nodes"]) == 1)
    assert failed


def test_a_site_needs_an_address() -> None:
    with pytest.raises(UsageError, match="no node to ask"):
        cluster_site([])

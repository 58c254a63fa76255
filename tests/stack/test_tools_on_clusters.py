"""Reports, pages, searches and checks, as the author of a server's subclass meets them on a simulated cluster."""

from __future__ import annotations

import errno
import json
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

import bloompy_fs
from bloompy import invariant, row, rule, table
from bloompy.errors import DoubtfulTest, InvariantViolation, NoProgress, UsageError
from bloompy.inspection.ui import save
from bloompy.inspection.ui.cluster.simulation_source import SimulationSource
from bloompy.inspection.ui.notebook_requests import answer
from bloompy.sim import Simulation
from bloompy.sim.vacuity.failure_comparison import kind_of
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.failure_report import report_of
from bloompy.testing.fault_search.lineage import lineage_driven
from bloompy.testing.fault_search.running import run_once
from bloompy.testing.model_checker import Model
from bloompy_fs.extending import READ, SOMETHING, WRITE, read, write
from bloompy_paxos import LocalCluster, ReplicatedKeyValueStore
from tests.inspection.ui.browser import browser, expect
from tests.pooled_simulations import pooled_sim_fixture

pytestmark = pooled_sim_fixture


class ForgetfulTags(bloompy_fs.NameNode):
    tag = table("path: str, word: str")  # The mistake: this table is not durable.
    to_tag = write(SOMETHING, needs=WRITE, word=str)
    to_is_red = read(SOMETHING, needs=READ)

    @rule
    def tagging(self):
        self.tag < +((t.path, t.word) for t in self.to_tag if t in self.allowed)
        self.result <= (row(t, value=((t.path, "red") in self.tag,)) for t in self.to_is_red if t in self.allowed)


class NobodyAgrees(ReplicatedKeyValueStore):
    knows = table("slot")

    @rule
    def knowing(self):
        self.knows <= ((d[0],) for d in self.log.decree)

    @invariant(scope="cluster")
    def alone(self):
        ((a.slot,) for a in self.knows for b in self.knows(slot=a.slot) if a.at_node < b.at_node)


class Successor(NobodyAgrees):
    pass


def is_tag_kept(sim, meanwhile=lambda: None):
    with bloompy_fs.LocalCluster(3, program=ForgetfulTags, sim=sim) as cluster, cluster.client() as fs:
        fs.put(b"text", "/a")
        fs.call(ForgetfulTags.to_tag, "/a", word="red")
        meanwhile()
        return fs.call(ForgetfulTags.to_is_red, "/a") == (True,)


@pytest.mark.slow
def test_faults_aim_at_the_rules_of_the_subclass():
    kept = []
    result = campaign(lambda sim: kept.append(is_tag_kept(sim)), runs=24, processes=1)
    assert result.failure is None
    assert kept[0]
    assert kept.count(False) >= 2


@pytest.mark.slow
def test_a_report_shows_names_and_the_tables_of_the_subclass():
    def test(sim):
        assert is_tag_kept(sim, lambda: sim["namenode"].restart())

    report = str(report_of(run_once(test), "it failed", "test"))
    assert "+tag(path='/a', word=red) [tagging" in report
    assert "restarts without tag(path='/a', word=red)\n" in report
    assert "127.81" not in report
    assert "inputs:" not in report


@pytest.mark.slow
def test_the_page_of_a_failure_opens_on_a_server(tmp_path):
    def test(sim):
        assert is_tag_kept(sim, lambda: sim["namenode"].restart())

    saved = tmp_path / "failure.html"
    save(run_once(test), saved)
    with browser() as shown:
        shown.goto(saved.as_uri())
        expect(shown.locator("#panel h2").first).to_contain_text("namenode")


@pytest.mark.slow
def test_a_view_that_still_loads_ignores_keys_and_a_new_size(sim, monkeypatch):
    monkeypatch.setattr("bloompy.inspection.ui.run_page_serving.has_screen", lambda: False)
    with bloompy_fs.LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(b"text", "/letter")
        with sim.ui() as page, browser() as shown:
            shown.route("**/files/**", lambda route: route.abort())
            shown.goto(page.url)
            with shown.expect_request("**/files/**"):
                shown.get_by_role("link", name="Files").click()
            shown.evaluate("dispatchEvent(new Event('resize'))")
            shown.keyboard.press("ArrowRight")
            shown.unroute("**/files/**")
            expect(shown.locator("#stage .row")).to_contain_text("/letter", timeout=60_000)


@pytest.mark.slow
def test_answers_and_errors_name_the_servers(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
        store.put("x", 1)
        replica = sim["replica1"]
        why = sim.why(replica, "log.decided", max(replica.log.decided))
        why_not = sim.why_not(replica, "log.decided", 99)
        assert why.root.node == replica.address
        for text in (str(why), str(why_not), repr(replica), why._repr_html_(), why_not._repr_html_(), sim._repr_html_()):
            assert "replica1" in text
            assert replica.address not in text
        replica.crash()
        with pytest.raises(NoProgress, match="0 of 1 nodes are up, down: replica1"):
            sim.must(lambda: replica.up, within_s=1, restart="none")


@pytest.mark.slow
def test_a_cluster_invariant_of_the_subclass_compares_the_servers():
    def test(sim):
        with LocalCluster(2, program=NobodyAgrees, sim=sim) as cluster, cluster.client() as store:
            store.put("x", 1)
            sim.run(for_s=1)

    with pytest.raises(InvariantViolation, match="at replica"):
        test(Simulation())


@pytest.mark.slow
def test_an_invariant_of_the_subclass_that_misses_servers_is_doubtful():
    sim = Simulation()
    with (
        pytest.raises(DoubtfulTest, match="NobodyAgrees.alone sees only"),
        LocalCluster(1, program=NobodyAgrees, sim=sim),
        LocalCluster(1, program=Successor, sim=sim),
    ):
        sim.run(for_s=0.01)


@pytest.mark.slow
def test_only_a_majority_of_each_cluster_restarts(sim):
    with LocalCluster(1, sim=sim) as small, LocalCluster(3, sim=sim) as large:
        for server in sim:
            server.crash()
        sim.calm(restart="majority")
        assert [sum(server.up for server in cluster.servers.values()) for cluster in (small, large)] == [1, 2]


@pytest.mark.slow
def test_two_clusters_of_one_class_have_their_own_data(sim):
    with LocalCluster(1, sim=sim) as first, LocalCluster(1, sim=sim) as second:
        stores = [first.client(), second.client()]
        for number, store in enumerate(stores):
            store.put("x", number)
        assert [store.get("x") for store in stores] == [0, 1]


def test_the_computer_of_the_test_cannot_crash(sim):
    with LocalCluster(1, sim=sim), pytest.raises(UsageError, match="clients runs the test itself"):
        sim["clients"].power_loss()


def test_the_view_nodes_counts_the_computer_of_the_test_among_the_clients(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
        store.put("x", 1)
        servers = SimulationSource(sim)._current_history().servers(sim.now)
        assert [server["name"] for server in servers.values()] == ["replica1"]


def test_shrinking_tells_the_errors_of_a_server_apart():
    assert kind_of(OSError(errno.EIO, "/a")) == kind_of(OSError(errno.EIO, "/b")) != kind_of(OSError(errno.ENOSPC, "/a"))


def test_another_thread_is_refused_before_its_call_has_an_effect(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store, ThreadPoolExecutor(1) as pool:
        store.put("x", 1)
        with pytest.raises(UsageError, match="only one real thread"):
            pool.submit(store.put, "x", 2).result()
        sim.run(for_s=1)
        assert store.get("x") == 1


@pytest.mark.slow
@pytest.mark.parametrize(("presses", "is_event_finished"), [(1, True), (2, False)])
def test_only_a_second_ctrl_c_interrupts_an_event(sim, request, presses, is_event_finished):
    finished = []

    def press():
        for _ in range(presses):
            signal.raise_signal(signal.SIGINT)
        finished.append(True)

    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores this signal.
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, handler))
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
        sim.at(sim.now, press)
        with pytest.raises(KeyboardInterrupt):
            store.put("x", 1)
        assert bool(finished) == is_event_finished
        store.put("y", 2)
        assert store.get("y") == 2


@pytest.mark.slow
def test_a_page_steps_the_cluster_while_the_script_waits(sim, monkeypatch):
    def order(place, **params):
        return answer(page._site, {"place": place, "order": params})

    def click():
        with page:
            while "ui().wait()" in json.dumps(order("run/step")):
                pass
            return [order("run/restart", node="replica1"), order("map/heal"), order("run/cut", node="replica1")]

    monkeypatch.setattr("bloompy.inspection.ui.run_page_serving.has_screen", lambda: False)
    with LocalCluster(1, sim=sim) as cluster, sim.ui() as page, ThreadPoolExecutor(1) as pool:
        cluster.leader()
        assert "ui().wait()" in pool.submit(order, "run/step").result()["body"]["hint"]
        clicking = pool.submit(click)
        page.wait()
        replies = clicking.result()
        assert all(reply["ok"] for reply in replies)
        assert replies[-1]["body"]["isolated_nodes"] == ["replica1"]
        assert sim["replica1"].incarnation == 2


def test_the_exhaustive_searches_refuse_a_cluster():
    with pytest.raises(UsageError, match="cannot cover a LocalCluster"):
        assert lineage_driven(lambda sim: LocalCluster(1, sim=sim), end_of_faults_s=1)
    with pytest.raises(UsageError, match="is not a simulation"):
        LocalCluster(1, sim=Model())


@pytest.mark.slow
def test_the_cluster_invariant_of_a_user_compares_two_clusters(sim):
    first = LocalCluster(1, program=NobodyAgrees, sim=sim)
    second = LocalCluster(1, program=NobodyAgrees, sim=sim)
    with first:
        first.client().put("key", 1)
        with pytest.raises(InvariantViolation, match="alone"), second:
            second.client().put("key", 1)


@pytest.mark.slow
def test_our_cluster_invariants_do_not_mix_two_file_systems(sim):
    with bloompy_fs.LocalCluster(1, partitions=2, sim=sim) as first, bloompy_fs.LocalCluster(1, partitions=2, sim=sim) as second:
        first.client().mkdir("/first")
        second.client().mkdir("/second")
        assert first.client().exists("/first")
        assert not second.client().exists("/first")

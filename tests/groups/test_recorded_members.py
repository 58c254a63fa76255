"""The recordings, the incidents and the page of real members show the user's rules."""

from __future__ import annotations

import pickle
import time
from contextlib import ExitStack, closing
from datetime import datetime

import pytest
from click.testing import CliRunner

from bloompy import Node
from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import ProcessServer, free_addresses
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.engine.provenance.why_graph_builder import graph
from bloompy.errors import UsageError
from bloompy.inspection.incidents import Incident
from bloompy.inspection.incidents.merged_trace import merge_windows
from bloompy.inspection.incidents.provenance import IncidentProvers
from bloompy.inspection.incidents.recording_merge import merge_incidents
from bloompy.inspection.ui import save
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy.inspection.ui.incident.view import IncidentPresenter
from bloompy.runtime.explainer.program_pickling import ProgramRecipe, pack_program
from bloompy.runtime.recording.file_ring import files_of, recording_directory_of
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.program_lookup import class_of
from bloompy.runtime.recording.reader import RecordingFile
from bloompy.runtime.transports import MemoryNetwork
from bloompy.sim import Simulation
from bloompy.std import LeaseServer
from bloompy.testing import replayed
from bloompy_paxos import replicated
from tests.groups.served_groups import refused
from tests.groups.shop import Buyer, Shop, Shops, key_of_partition
from tests.paxos.patience import steady_leaders

SECOND = key_of_partition(1)
ForgetfulShop = replicated(Shop, keep=2, keep_s=0.001, election_s=0.5)


def wait_for(condition):
    deadline = time.monotonic() + 60
    while not (answer := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return answer


def order(buyer, group, number, key=SECOND):
    """Send an order until it is confirmed."""
    for _ in range(20):
        buyer.program.order.insert((group, number, key, number))
        retry_at = time.monotonic() + 3
        wait_for(lambda retry_at=retry_at: number in buyer.program.confirmed or time.monotonic() > retry_at)
        if number in buyer.program.confirmed:
            return
    pytest.fail(f"the order {number} was never confirmed")


def command(*arguments):
    result = CliRunner().invoke(main, list(map(str, arguments)))
    assert result.exit_code == 0, result.output
    return result.output


def is_about_a_replaced_leader(story):
    return "went down" in story["title"] and "became the leader" in story["text"]


def collections_behind(provers, node, collection, row):
    fact = provers.latest_fact(node, collection, row)
    return {premise.collection for premise in graph(provers.prover(node, fact.incarnation), fact).facts}


@pytest.mark.slow
def test_the_leader_explains_a_row_and_a_follower_names_the_leader(tmp_path):
    group = "a:1,b:1,c:1"
    network = MemoryNetwork()

    def replica(name):
        return Node(ForgetfulShop(group), transport=network.join(f"{name}:1"), store=tmp_path / f"{name}.db", name=name)

    with ExitStack() as stack:
        buyer = stack.enter_context(Node(Buyer(), transport=network.join("buyer"), recording=tmp_path / "buyer.recording"))
        others = [stack.enter_context(replica(name)) for name in "ab"]
        with replica("c") as lagging:
            order(buyer, group, 1, "first")
            wait_for(lambda: "first" in lagging.program.stock)
        for number in range(2, 20):
            order(buyer, group, number, f"missed{number}")
        # A timer truncates the logs. Until then, c would catch up from their entries, and not from a snapshot.
        wait_for(lambda: all(len(node.program.stock) == 19 for node in others))
        replicas = [node._group_start.replica for node in others]
        applied = min(member.port.applied_slot for member in replicas)
        wait_for(lambda: all(any(slot >= applied - 2 for (slot,) in list(member.port.read("truncated").values())) for member in replicas))
        with replica("c") as lagging, steady_leaders():
            wait_for(lambda: len(lagging.program.stock) == 19)
            order(buyer, group, 20, "early")  # A replay begins after this tick.
            # A majority answers the buyer. The third replica must keep up too, or it would get "last" with a snapshot, or not at all.
            wait_for(lambda: all("early" in node.program.stock for node in (*others, lagging)))
            order(buyer, group, 21, "last")
            wait_for(lambda: all("last" in node.program.stock for node in (*others, lagging)))
            [leader] = [node.address for node in (*others, lagging) if node._group_start.replica.leads]
        follower = "a:1" if leader == "c:1" else "c:1"

    question = ("--program", "tests.groups.test_recorded_members:ForgetfulShop", "--why", "stock", "last")
    assert f"of {leader}\n  by Shop.serving" in command("explain", tmp_path / f"{leader[0]}.db", *question)
    assert f"follows the leader {leader}" in refused("explain", tmp_path / f"{follower[0]}.db", *question)

    command("incident", "save", *(tmp_path / name for name in ("a.db", "b.db", "c.db", "buyer.recording")), tmp_path / "shop.run")
    incident = Incident.read(tmp_path / "shop.run", [ForgetfulShop])
    with pytest.warns(UserWarning, match="follows the leader"):
        assert replayed(incident)
    provers = IncidentProvers(merge_windows(incident))
    provers.read()
    assert collections_behind(provers, "buyer", "confirmed", 21) == {"confirmed", "answer", "put", "order"}
    assert collections_behind(provers, leader, "stock", "last") == {"stock", "put", "order"}
    assert {channel for event in provers.joined.events for channel in event.rows} == {"put", "answer"}
    assert "replica_log" not in save(incident, tmp_path / "shop.html").read_text(encoding="utf-8")
    with pytest.raises(UsageError, match="because it is the member of a group"):
        Simulation.resume(incident)


@pytest.mark.slow
@pytest.mark.parametrize("with_stops", [True, False])
def test_an_incident_follows_a_message_that_came_before_there_was_a_leader(with_stops, tmp_path):
    """The member `a` only passes the message on. Without its stop, the frames are all that its recording has."""
    group = "a:1,b:1/c:1,d:1"
    network = MemoryNetwork()

    def replica(name):
        return Node(Shops(group), transport=network.join(f"{name}:1"), store=tmp_path / f"{name}.db", name=name)

    with ExitStack() as stack:
        buyer = stack.enter_context(Node(Buyer(), transport=network.join("buyer"), recording=tmp_path / "buyer.recording"))
        _, alone = [stack.enter_context(replica(name)) for name in "ac"]  # Neither partition has a majority.
        while not alone._group_start.replica.queue:
            buyer.program.order.insert((group, 1, SECOND, 1))
            time.sleep(0.2)
        stack.enter_context(replica("d"))
        wait_for(lambda: 1 in buyer.program.confirmed)
        until = [] if with_stops else ["--until", datetime.now().isoformat()]
    command("incident", "save", *until, *tmp_path.glob("?.db"), tmp_path / "buyer.recording", tmp_path / "shop.run")
    incident = Incident.read(tmp_path / "shop.run", [Shops])
    # What `c` has received before its election stays, whether it then leads or follows. A second copy of a window does not.
    assert any(
        window.received
        for window in incident.windows
        if (window.header.address, window.header.left_out) == ("c:1", "it waits for a leader")
    )
    assert len(merge_incidents([incident, incident]).windows) == len(incident.windows)
    provers = IncidentProvers(merge_windows(incident))
    provers.read()
    assert collections_behind(provers, "buyer", "confirmed", 1) == {"confirmed", "answer", "put", "order"}


def test_other_processes_find_the_class_of_a_member():
    assert pickle.loads(pack_program(ProgramRecipe.of(Shops("a:1/b:1")))).cls is Shops
    made_at_run_time = replicated(LeaseServer)
    header = RecordingHeader.of(made_at_run_time("a:1,b:1"))
    assert RecordingHeader.of(class_of(header)("a:1,b:1")).shapes == header.shapes


@pytest.mark.parametrize("arguments", [("top",), ("explain", "--connect")])
def test_a_command_for_one_node_lists_the_members_of_a_group(arguments):
    result = CliRunner().invoke(main, [*arguments, "127.0.0.1:1,127.0.0.1:2"])
    assert "name one of 127.0.0.1:1, 127.0.0.1:2" in result.output


@pytest.mark.slow
def test_the_page_and_an_incident_follow_the_leader_of_each_partition(tmp_path):
    shops = LocalGroup("tests.groups.steady_shop:Shops", tmp_path / "group")
    with shops as local, Node(Buyer(), "127.0.0.1:0", recording=tmp_path / "b") as buyer:
        group = local.group.address
        members = list(local.servers)
        second_partition = members[3:]
        with closing(cluster_site([group])) as site:
            wait_for(lambda: any("servers started" in story["title"] for story in site.cluster.stories()))
            order(buyer, group, 1)
            leader = wait_for(lambda: site.cluster.ask(second_partition[0], "who", {})["leader"])
            assert "Shop.serving" in command("explain", "--connect", leader, "--why", "stock", SECOND)
            order(buyer, group, 2)
            leader = wait_for(lambda: site.cluster.ask(second_partition[0], "who", {})["leader"])
            wait_for(lambda: any(story["mark"] == "leads" and story["nodes"][0] == leader for story in site.cluster.stories()))
            site.cluster.ask(leader, "sizes", {})  # This flushes its recording.
            local.servers[leader].kill()
            order(buyer, group, 3)
            [story] = wait_for(lambda: list(filter(is_about_a_replaced_leader, site.cluster.stories())))
            assert set(story["nodes"]) <= set(second_partition)
        command("incident", "save", "--last-s=300", "--connect", group, tmp_path / "b", local.group.store_of(leader), tmp_path / "shop.run")
    provers = IncidentProvers(merge_windows(Incident.read(tmp_path / "shop.run")))
    provers.read()
    assert collections_behind(provers, buyer.address, "confirmed", 1) == {"confirmed", "answer", "put", "order"}
    headline = IncidentPresenter(provers).story().headline.text
    assert "leader" in headline
    assert len({member in second_partition for member in members if member in headline}) == 1, headline


@pytest.mark.slow
@pytest.mark.parametrize("victim_leads", [True, False])
def test_a_page_that_opens_after_a_restart_lists_the_death(tmp_path, victim_leads):
    with LocalGroup("tests.groups.steady_shop:Shops", tmp_path / "group") as local:
        partition = list(local.servers)[3:]
        with closing(cluster_site([local.group.address])) as site:
            leader = wait_for(lambda: site.cluster.ask(partition[0], "who", {})["leader"])
            wait_for(lambda: all(site.cluster.ask(member, "who", {})["leader"] == leader for member in partition))
            victim = leader if victim_leads else next(member for member in partition if member != leader)
            # Its peers notice its end only if it has connected to them already, and if they don't stall. Its recording always shows it.
            recording = recording_directory_of(local.group.store_of(victim))
            wait_for(lambda: any(map(RecordingFile.open, files_of(recording))))
        local.servers[victim].kill()
        local.launch(victim).wait_until_listening()
        with closing(cluster_site([local.group.address])) as site:
            [story] = wait_for(lambda: [story for story in site.cluster.stories() if "went down" in story["title"]])
            assert story["nodes"][0] == victim


@pytest.mark.slow
@pytest.mark.parametrize("is_killed", [True, False])
def test_a_page_lists_the_death_of_a_server_that_has_no_peers(tmp_path, is_killed):
    [address], store = free_addresses(1), tmp_path / "shop.db"

    def started():
        arguments = ["run", "tests.groups.shop:Shop", "--listen", address, "--store", str(store)]
        server = ProcessServer("bloompy", arguments, None, "shop", tmp_path)
        stack.callback(server.stop)
        server.wait_until_listening()
        return server

    with ExitStack() as stack:
        first = started()
        wait_for(lambda: any(map(RecordingFile.open, files_of(recording_directory_of(store)))))
        first.kill() if is_killed else first.stop()
        started()
        site = stack.enter_context(closing(cluster_site([address])))
        endings = ("went down", "is back") if is_killed else ("started",)
        wait_for(lambda: all(any(story["title"].endswith(ending) for story in site.cluster.stories()) for ending in endings))
        assert any("went down" in story["title"] for story in site.cluster.stories()) == is_killed

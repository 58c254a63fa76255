# ruff: noqa: B015
# fmt: off
"""Any `Log` runs under the full store and the full NameNodes, and such a group refuses in one line what it cannot do."""

from contextlib import contextmanager
from functools import cache

import pytest
from click.testing import CliRunner

import bloompy_fs
from bloompy import BloomError, invariant, lattice, module, param, rule, scratch, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy.runtime.observing.health import HEALTHY, Health
from bloompy.sim import Simulation
from bloompy.testing import random_faults
from bloompy_fs.servers import backups, relocation
from bloompy_paxos import LocalCluster, LocalLog, MultiPaxos, ReplicatedKeyValueStore, ReplicatedState, RequestRefused, SimulatedGroup
from bloompy_paxos.addresses.replica_address_file import replica_directory
from bloompy_paxos.boom import BoomPaxos
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.commands import paxos
from bloompy_paxos.errors import ReplicasDiffer
from bloompy_paxos.server import replica_server
from bloompy_paxos.servers.adapted_health_check import adapted_health
from bloompy_paxos.servers.metrics import log_metrics
from tests.boom.other_log_files import Files, Shares
from tests.boom.other_logs import Awkward, Counting, OnAwkward, OnBoomPaxos
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.slow


@cache
def on(log_class, base=ReplicatedKeyValueStore):
    class Server(base):
        log = module(log_class)

    return Server


@contextmanager
def refusal(words):
    with pytest.raises(BloomError, match=words) as raised:
        yield
    assert "\n" not in raised.value.message


# --- the store ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("program", [OnAwkward, OnBoomPaxos])
@random_faults(runs=3, dead_letters="allow")
def test_each_command_counts_once_and_an_error_fails_only_its_request(sim, program):
    with LocalCluster(3, program=program, sim=sim) as cluster, cluster.client(timeout_s=300) as store:
        for count in range(1, 5):
            store.command(("add", 12))
            for request in (store.command, store.query):
                with pytest.raises(RequestRefused, match="ZeroDivisionError"):
                    request(("add", 0))
            assert store.get("sum") == count


def test_a_snapshot_in_a_burst_has_the_commands_that_wait():
    group = SimulatedGroup(OnAwkward)
    leader = group.elect()
    for number in range(20):
        leader.send("request", ("a", "ann", f"s{number}", 1, 1, "write", ("add", 12)))
    group.sim.run(for_s=5)
    assert [node.stored["sum"].value for node in group.replicas] == [20] * 3


def test_the_store_runs_on_a_local_log_but_only_alone(tmp_path):
    for count in (1, 2):
        with LocalCluster(1, tmp_path, program=on(LocalLog, Counting)) as cluster, cluster.client() as store:
            store.command(("add", 12))
            assert store.get("sum") == count
    with refusal("each of the 3 would decide alone"):
        SimulatedGroup(on(LocalLog, Counting))


def test_a_log_that_takes_one_input_gets_one_proposal_in_each_tick():
    class OneByOne(LocalLog):
        __batch__ = "message"

        @invariant
        def is_alone(self):
            (p for p in self.propose if len(self.propose) + len(self.read) > 1)

    with LocalCluster(1, program=on(OneByOne, Counting), sim=Simulation()) as cluster, cluster.client() as store:
        store.command(("add", 12))
        assert store.get("sum") == 1


@pytest.mark.parametrize("is_batched", [False, True])
def test_a_users_log_gets_one_request_in_each_tick_unless_it_says_all(is_batched):
    class Watching(LocalLog):
        most = lattice.lmax()

        @rule
        def watch(self):
            self.most <= (len(self.propose) for _ in self.propose)

    class Batched(Watching):
        __batch__ = "all"

    log_class = Batched if is_batched else Watching
    sim = Simulation()
    with LocalCluster(1, program=on(log_class, Counting), sim=sim) as cluster:
        async def add():
            async with AsyncClient(cluster.addresses, cluster.secret) as store:
                await store.command(("add", 12))

        leader = sim[cluster.leader()]
        tasks = [sim.spawn(add()) for _ in range(4)]
        sim.run_until(lambda: all(task.done() for task in tasks))
        assert getattr(leader.log, log_class.__name__).most.value == (4 if is_batched else 1)


def test_idle_sessions_expire():
    group = SimulatedGroup(OnBoomPaxos, session_retention_s=1.0, sweep_s=1.0)
    group.put("ann", "x", 1)
    group.sim.run(for_s=6)
    assert not any(len(node.answered) for node in group.replicas)


def test_a_log_keeps_its_defaults_and_no_param_is_ignored():
    class Narrow(ReplicatedState):
        width = param("narrow")
        log = module(Awkward, window=width)

    log = OnAwkward().log.Awkward
    assert (log.window, log.pulse_s) == ("wide", 0.1)
    log = Narrow(width="slit", pulse_s=3.0).log.Awkward
    assert (log.window, log.pulse_s) == ("slit", 3.0)
    for name in ("keep", "lease_s", "window"):
        with refusal(f"{name} is a param of MultiPaxos"):
            OnAwkward(**{name: 5})


def test_rules_read_the_outputs_of_their_log_or_get_an_error():
    class Measuring(ReplicatedState):
        log = module(Awkward)
        length = scratch("-> count")

        @rule
        def measure(self):
            self.length <= self.log.length

    assert SimulatedGroup(Measuring).elect().length[()].count >= 2
    with refusal("would not reach Awkward"):
        class Mistaken(Measuring):
            note = scratch("text")

            @rule
            def look(self):
                self.note <= self.log.full


def test_a_simulation_compares_the_replicas():
    with misleading_rules_accepted():
        class Visits(ReplicatedState, state=("visit",)):
            log = module(BoomPaxos)
            visit = table("name -> node", durable=True)

            @rule
            def note(self):
                self.visit <+- ((c.command, self.me) for c in self.command)

    group = SimulatedGroup(Visits)
    with pytest.raises(ReplicasDiffer, match="different rows in visit"):
        group.ask("ann", "write", "home")
        group.sim.run(for_s=1)


def test_health_and_metrics_follow_the_group():
    group = SimulatedGroup(OnBoomPaxos)
    group.put("ann", "x", 1)
    leader = group.elect()
    first, second = (node for node in group.replicas if node is not leader)

    def health():
        group.sim.run(for_s=4)
        return adapted_health(leader.program, lambda address: "")

    assert health() == HEALTHY
    first.crash()
    group.put("ann", "x", 2)
    assert health() == Health(True, f"it cannot reach {first.address} (it does not answer)")
    metrics = {metric.name: sorted(value for _, _, value in metric.samples) for metric in log_metrics(leader.log)}
    assert (metrics["bloompy_log_applied_slot"], metrics["bloompy_log_lag_slots"]) == ([3], [0, 1])
    second.crash()
    assert not health().healthy


@pytest.mark.parametrize(("first", "second"), [(MultiPaxos, BoomPaxos), (BoomPaxos, MultiPaxos), (BoomPaxos, LocalLog)])
def test_a_store_of_one_log_refuses_another(tmp_path, first, second):
    words = f"belongs to the log {first.__name__}, but the program has the log {second.__name__}"
    with LocalCluster(1, tmp_path, program=on(first)) as cluster, cluster.client() as store:
        store.put("x", 1)
    with refusal(words), LocalCluster(1, tmp_path, program=on(second)):
        pass
    with LocalCluster(1, tmp_path, program=on(first)) as cluster, cluster.client() as store:
        assert store.get("x") == 1

    group = SimulatedGroup(on(first), members=("a",))
    group.put("ann", "x", 1)
    group.replicas[0].crash()
    with pytest.raises(BloomError, match=words):
        group.replicas[0].restart(on(second))
        group.sim.run(for_s=1)


def test_processes_fail_over_and_commands_refuse_what_needs_multipaxos(tmp_path):
    def refuses(*words):
        result = CliRunner().invoke(paxos, list(map(str, words)))
        assert result.exit_code
        assert "on the log BoomPaxos cannot" in f"{result.output}{result.exception}"

    directory = tmp_path / "group"
    program = ("--program", "tests.boom.other_logs:OnBoomPaxos")
    with LocalCluster(3, directory, program=OnBoomPaxos, processes=True) as cluster, cluster.client() as store:
        store.put("x", 1)
        cluster.kill(old := cluster.leader())
        assert store.get("x") == 1
        cluster.start(old, OnBoomPaxos)
        status = max(store.status(10), key=lambda status: status.applied)
        assert status.ballot[0] >= 2
        assert status.decided >= status.applied >= 3
        assert set(status.members) == set(cluster.addresses)
        refuses("--at", directory, "members", "add", old)
        refuses("--at", directory, "members", "remove", old)
        refuses("--at", directory, "backup", tmp_path / "backup")
        with refusal("cannot add or remove members"):
            cluster.add()
    replica = replica_directory(directory, old)
    refuses("move", directory)
    for options in ((), program):
        refuses("backup", tmp_path / "backup", "--from", replica, *options)
        refuses("restore", replica, tmp_path / "restored", "--local", 1, *options)
    refuses("serve", tmp_path / "new", "--listen", *free_addresses(1), "--join", *program)
    with refusal("belongs to a group with the members"):
        replica_server(replica, old, [old], program=OnBoomPaxos)


# --- the NameNodes -----------------------------------------------------------------------------------------------


def use_files(cluster, fs):
    for name in "abc":
        fs.mkdir(f"/{name}")
    fs.put(b"text", "/a/file")
    fs.call(Shares.to_share, "/a/file", among=4)
    with pytest.raises(OSError, match="ZeroDivisionError"):
        fs.call(Shares.to_share, "/a/file", among=0)
    cluster.kill_namenode(old := cluster.leader())
    cluster.start_namenode(old)
    fs.mv("/a/file", "/b/file")
    fs.mv("/b", "/c/b")
    assert fs.call(Shares.to_shares, "/c/b/file") == (3,)
    assert fs.read("/c/b/file") == b"text"
    for change in (cluster.add_namenode, lambda: fs.remove_namenode(old)):
        with refusal("only a group on MultiPaxos can"):
            change()


def test_replicated_partitions_run_on_an_awkward_log():
    program = on(Awkward, Files)
    sim = Simulation(dead_letters="allow")
    with bloompy_fs.LocalCluster(1, namenodes=3, partitions=2, program=program, sim=sim) as cluster, cluster.client() as fs:
        use_files(cluster, fs)


def test_real_namenodes_run_on_another_log(tmp_path):
    with bloompy_fs.LocalCluster(1, tmp_path, namenodes=3, program=Files) as cluster, cluster.client() as fs:
        use_files(cluster, fs)
        members = list(cluster.namenodes)
    store = next(tmp_path.rglob("*.owner")).with_suffix("")
    for program in (None, Files):
        with refusal("cannot make or restore a backup"):
            backups.backup_at(store, program)
    with refusal("cannot move"):
        relocation.move_store(store, dict(zip(members, free_addresses(3, but=members), strict=True)))
    with refusal("belongs to the log BoomPaxos"), bloompy_fs.LocalCluster(1, tmp_path, namenodes=3, program=Shares):
        pass

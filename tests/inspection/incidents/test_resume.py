"""A resumed simulation goes on exactly as the recorded nodes did, and all of the simulator works on it."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import pytest
from attrs import evolve

from bloompy import Bloom, agg, bootstrap, channel, expired, interface, invariant, loopback, param, periodic, rule, scratch, table
from bloompy.errors import DeadLetter, InvariantViolation, UsageError
from bloompy.inspection.incidents import Incident
from bloompy.inspection.incidents.merged_trace import merge_windows
from bloompy.inspection.incidents.recording_merge import recordings_at, with_recordings
from bloompy.inspection.ui import save
from bloompy.inspection.ui.cluster.simulation_source import SimulationSource
from bloompy.sim import Faults, Simulation
from bloompy.testing import lineage_driven, replayed, run_once
from bloompy.testing.fault_search.lineage.search import expect
from bloompy.testing.fault_search.time_travel import at, fork
from tests.inspection.incidents.simulated import EPOCH, recorded
from tests.runtime.recording.test_redaction import SECRET, Login


class Ring(Bloom):
    """It has every kind of state that a node takes into its next tick."""

    after = param("")

    note = interface.input("text: str")
    put = channel("@server: str, client: str, n: int")
    done = channel("@client: str, n: int")
    token = channel("@to: str, origin: str, no: int, hops: int")
    ack = channel("@to: str, no: int")
    echo = loopback("no: int")
    beat = periodic(0.37)

    born = table("-> step: int")
    beats = table("no: int -> step: int, time: float")
    seen = table("origin: str, no: int -> step: int", durable=True)
    alive = table("origin: str", ttl_s=0.9)
    lost = expired(alive)
    losses = table("origin: str, time: float")
    later = scratch("no: int")
    echoes = table("no: int, how: str")
    count = scratch("-> n: int")
    notes = table("text: str -> seen: int")
    stored = table("n: int -> inverse: float", durable=True)

    @bootstrap
    def birth(self):
        self.born <+ [(self.step,)]

    @rule
    def rules(self):
        self.beats <= ((b.no, self.step, round(b.time, 3)) for b in self.beat)
        self.token <~ ((self.after, self.me, b.no, 1) for b in self.beat if b.no <= 4)
        self.token <~ ((self.after, t.origin, t.no, t.hops + 1) for t in self.token if t.hops < 2)
        self.ack <~ ((t.origin, t.no) for t in self.token if t.hops == 1)  # clocks are compared by messages in both directions
        self.seen <+ ((t.origin, t.no, self.step) for t in self.token if (t.origin, t.no) not in self.seen)
        self.alive <= ((t.origin,) for t in self.token)
        self.losses <= ((x.origin, round(self.now, 2)) for x in self.lost)
        self.later <+ ((b.no,) for b in self.beat)
        self.echo <~ ((x.no,) for x in self.later)
        self.echoes <= ((x.no, "echo") for x in self.echo)
        self.count <= (agg.count() for _ in self.seen)
        self.notes <= ((x.text, self.count.n) for x in self.note)
        self.stored <= ((p.n, 1 / p.n) for p in self.put)
        self.done <~ ((p.client, p.n) for p in self.put)


class Caller(Bloom):
    put, done = channel("@server: str, client: str, n: int"), channel("@client: str, n: int")


def ring(sim: Simulation, n: int = 2) -> None:
    for name, after in zip("abc", "bca", strict=True):
        sim.add(Ring, name, after=after)
        sim.run(for_s=0.05)
    client = sim.add(Caller, "client")
    sim.at(1.3, lambda: sim["b"].note.insert("hello"))
    sim.at(2.0, lambda: client.call("put", ("a", "client", n), reply="done"))
    sim.run(until=3)


def tables(sim: Simulation, nodes: str = "abc") -> dict[Any, Any]:
    names = [one.name for one in Ring.program_ir.collections if one.kind == "table"]
    return {(node, name): set(getattr(sim[node], name)) for node in nodes for name in names} | {node: sim[node].step for node in nodes}


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> tuple[Simulation, Incident]:
    return recorded(tmp_path_factory.mktemp("ring"), ring)


@pytest.mark.slow
@pytest.mark.parametrize("since", [-1.0, 0.6, 1.7])
def test_from_any_moment_it_ends_as_the_recorded_run_did(since: float, tmp_path: Path) -> None:
    """Also right after each frame has left, and where the last refresh of a soft row is older than the incident."""
    real, incident = recorded(tmp_path, ring, since)
    zero = merge_windows(incident).began - EPOCH
    moments = {one.time + 1e-5 for one in real.trace if one.kind in ("send", "start")} | {0.25 * n for n in range(12)}
    tried = [moment for moment in sorted(moments) if max(zero, 0.1) <= moment < zero + merge_windows(incident).end_s]
    assert len(tried) >= 5
    for moment in tried:
        sim = Simulation.resume(incident, at=moment - zero)
        assert sim["a"].own_clock.now() == pytest.approx(moment, abs=1e-5)
        sim.run(until=3 - moment)
        assert tables(sim) == tables(real), f"from {moment} s on"
    assert real["a"].losses
    assert replayed(incident)


@pytest.mark.slow
def test_a_cut_between_two_ticks_of_one_moment(whole: tuple[Simulation, Incident]) -> None:
    """Pending changes, scratches that `<+` filled and messages to itself."""
    real, incident = whole

    def spread(window: Any) -> Any:
        ticks = [evolve(tick, start=tick.start + 1e-5 * tick.step, end=tick.start + 1e-5 * tick.step) for tick in window.ticks]
        sent = [evolve(frame, time=frame.time + 1e-5 * frame.step + 5e-6) for frame in window.sent]
        return evolve(window, ticks=ticks, sent=sent)

    incident = Incident([*map(spread, incident.windows)])
    life = merge_windows(incident).windows[2]
    for tick in life.window.ticks[:9]:
        moment = life.clock(tick.start) + 2e-6
        sim = Simulation.resume(incident, at=moment)
        assert sim["c"].step == tick.step
        stored = sim["c"].on_disk()["seen"]
        assert set(stored) == set(life.window.tables_after(tick.step + 1)["seen"].values()), "a store has the pending rows"
        sim.run(until=3 - moment)
        assert tables(sim, "c") == tables(real, "c")


def test_stand_ins_and_inputs(whole: tuple[Simulation, Incident]) -> None:
    sim, answers = Simulation.resume(whole[1], at=1.0), []
    assert [node.address for node in sim] == [node.address for node in sim.up] == ["a", "b", "c"]
    sim["client"].done.on_insert(answers.append)
    asked = sim["client"].call("put", ("a", "client", 7), reply="done")
    sim.settle()
    assert asked.result() == ("client", 7)
    assert answers == [("client", 7), ("client", 2)]
    alone = Simulation.resume(whole[1], at=1.0, inputs=False)
    alone.run(for_s=2)
    assert not alone["a"].stored
    assert not alone["b"].notes


@pytest.mark.slow
def test_a_message_that_made_its_tick_fail_does_so_again(tmp_path: Path) -> None:
    _, incident = recorded(tmp_path, lambda sim: ring(sim, 0), dead_letters="allow")
    with pytest.raises(DeadLetter, match="ZeroDivisionError"):
        Simulation.resume(incident, at=1.9).settle()
    sim = Simulation.resume(incident, at=2.1)
    sim.run(for_s=1)
    assert len(sim["a"].dead_letter) == 1


@pytest.mark.slow
def test_a_node_that_was_down_has_its_disk(tmp_path: Path) -> None:
    def story(sim: Simulation) -> None:
        sim.at(1.4, lambda: sim["b"].crash(down_s=1.1))
        ring(sim)

    real, incident = recorded(tmp_path, story)
    sim = Simulation.resume(incident, at=1.5)
    sim.run(for_s=2)
    assert [node.address for node in sim.up] == ["a", "c"]
    sim["b"].restart()
    sim.run(for_s=0.01)
    assert set(sim["b"].seen) == set(at(real, "b", 0, 2)["seen"]) != set()
    assert "restored from disk" in str(sim.why("b", "seen", ("a", 1)))
    assert Simulation.resume(incident, at=-0.01)["b"].up


def test_a_killed_node_is_down_once_others_have_heard_of_ticks_that_it_did_not_record(whole: tuple[Simulation, Incident]) -> None:
    a, b, c = whole[1].windows
    early = {name: [one for one in getattr(b, name) if one.time < EPOCH + 0.7] for name in ("sent", "received")}
    incident = Incident([a, evolve(b, ticks=[one for one in b.ticks if one.start < EPOCH + 0.7], **early), c])
    assert Simulation.resume(incident, at=0.72)["b"].up
    with pytest.warns(UserWarning, match="b was killed before it recorded its last ticks"):
        assert not Simulation.resume(incident, at=0.8)["b"].up
    with pytest.raises(UsageError, match="the recording of b ends at"):
        Simulation.resume(Incident([a, evolve(incident.windows[1], goes_on=True), c]), at=0.8)


def test_private_values_go_on_as_their_hashes(tmp_path: Path) -> None:
    def story(sim: Simulation) -> None:
        server, user = sim.add(Login, "server"), sim.add(Login, "user")
        server.account.insert(("ann", SECRET), ("bob", "other"))
        sim.at(1.0, lambda: user.go.insert(("server", "ann", SECRET), ("server", "bob", SECRET)))
        sim.run(until=2)

    sim = Simulation.resume(recorded(tmp_path, story)[1], at=0.5)
    sim.settle()
    assert set(sim["user"].heard) == {("ann", True), ("bob", False)}
    assert SECRET not in str(sim.trace)


def test_the_nodes_page_has_the_tables_of_any_time(whole: tuple[Simulation, Incident]) -> None:
    sim = Simulation.resume(whole[1], at=1.0)
    sim.run(for_s=1)
    page = SimulationSource(sim)
    assert page.overview(0)
    assert [page.ask("a", "tables", {"table": "beats", "at": time})["table"]["total"] for time in ("0", "0.5")] == [2, 4]
    assert "rules" in str(page.ask("a", "why", {"collection": "beats", "key": "[3]", "at": "0.5"}))


def test_a_server_without_rows_becomes_a_stand_in(whole: tuple[Simulation, Incident]) -> None:
    real, incident = whole
    with pytest.warns(UserWarning, match=r"b has no recording \(it is switched off\): a stand-in repeats its messages"):
        sim = Simulation.resume(Incident(incident.windows[::2], missing={"b": "it is switched off"}), at=0.5)
    sim.run(until=2.5)
    assert {row[:2] for row in sim["c"].seen} == {row[:2] for row in real["c"].seen}


@pytest.mark.slow
def test_why_goes_across_nodes_restarts_and_back_to_the_moment(whole: tuple[Simulation, Incident]) -> None:
    sim = Simulation.resume(whole[1], at=0.6)
    first = sim["c"].step
    sim.run(for_s=0.5)
    sim["c"].restart()
    sim.run(for_s=0.5)
    why = sim.why("c", "seen", ("a", 2))
    assert {fact.node for fact in why.facts} == {"a", "b", "c"}
    assert "there from the start" in str(sim.why("c", "seen", ("a", 1)))
    assert sim.why_not("c", "seen", ("a", 9)).nearest.missing.startswith("token(")
    assert set(at(sim, "c", first, 1)["seen"]) == set(whole[1].windows[2].tables_after(first)["seen"].values())
    assert at(sim, "a", time=0.2)["beats"]
    with pytest.raises(UsageError, match="no tick 1 "):
        at(sim, "c", 1, 1)


@pytest.mark.slow
def test_faults_forks_and_the_page(whole: tuple[Simulation, Incident], tmp_path: Path) -> None:
    def test(sim: Simulation) -> None:
        sim.resume(whole[1], at=0.3701)  # the first token of a is in flight
        sim.run(for_s=1)

    run = run_once(test)
    assert ("a", 1) in run.sim["b"].seen
    held = fork(test, run, 0.0, then=lambda sim: None)
    assert held.sim.trace.digest == run.sim.trace.digest
    cut = fork(test, run, ("a", run.sim["a"].step - 6), then=lambda sim: sim.partition("a"))
    assert len(cut.sim["b"].seen) < len(run.sim["b"].seen)
    sim = Simulation.resume(whole[1], at=0.3701)
    assert not (hold := sim.hold("a", "b")).frames
    sim.run(for_s=0.01)
    assert (len(hold), len(sim["b"].seen)) == (1, 0)
    for seed in range(3):
        faulty = run_once(test, seed=seed, faults=Faults.mix(skew_s=0.1, drift=0.01))
        assert faulty.error is None
        assert run_once(test, seed=seed, schedule=faulty.schedule).sim.trace.digest == faulty.sim.trace.digest
    save(cut, tmp_path / "run.html")
    assert "losses" in (tmp_path / "run.html").read_text()


@pytest.mark.slow
def test_the_search_by_lineage(whole: tuple[Simulation, Incident]) -> None:
    @lineage_driven(end_of_faults_s=0.5)
    def test(sim: Simulation) -> None:
        sim.resume(whole[1], at=0.6, inputs=False)
        sim.run(for_s=0.6)
        expect(sim, "c", "seen", ("a", 2, ...))

    with pytest.raises(Exception, match="BLM525"):
        test()


def test_a_new_invariant_sees_the_rows_of_the_moment(whole: tuple[Simulation, Incident]) -> None:
    class Watched(Ring):
        @invariant(scope="cluster")
        def few(self):
            (x for x in self.seen for y in self.beats if (x.origin, x.no, y.no) == ("a", 1, 5))

    with pytest.raises(InvariantViolation, match="few"):
        Simulation.resume(whole[1], Watched, at=1.7).run(for_s=1)


def test_wrong_arguments(whole: tuple[Simulation, Incident], tmp_path: Path) -> None:
    for given, words in [
        ({"at": 99}, "does not have all nodes at 99 s"),
        ({"at": -99}, "does not have all nodes"),
        ({"at": float("nan")}, "does not have all nodes"),
        ({"at": "1.2"}, "is not a time"),
        ({"programs": Caller}, "no node ran it"),
        ({"params": {"afterr": "a"}}, "params names 'afterr'"),
    ]:
        with pytest.raises(UsageError, match=words):
            Simulation.resume(whole[1], **given)
    with pytest.raises(UsageError, match="cannot read"):
        Simulation.resume(tmp_path / "none.run")
    with pytest.raises(UsageError, match="the state of no node"):
        Simulation.resume(Incident([]))
    with pytest.raises(UsageError, match="already a node 'a'"):
        Simulation.resume(whole[1]).resume(whole[1])


def test_a_file_that_changes_is_read_again(whole: tuple[Simulation, Incident], tmp_path: Path) -> None:
    for count in (3, 2):
        Incident(whole[1].windows[:count]).write(tmp_path / "x.run")
        assert len(Simulation.resume(tmp_path / "x.run").up) == count


# --- real servers -----------------------------------------------------------------------------------------------


def saved(directory: Path, path: Path) -> Path:
    tapes = [tape for one in sorted(directory.rglob("*.recording")) for tape in recordings_at(one)]
    with_recordings(Incident([]), tapes).write(path)
    return path


@pytest.mark.slow
def test_three_real_replicas_go_on_and_elect_a_leader(tmp_path: Path) -> None:
    from bloompy_paxos.cluster import LocalCluster

    with LocalCluster(3, tmp_path / "data") as cluster, cluster.client() as client:
        for n in range(20):
            client.put("x", n)
        moment = time.time()
        client.put("y", 1)
    file = saved(tmp_path / "data", tmp_path / "replicas.run")
    assert replayed(file).ticks > 60
    sim = Simulation.resume(file, at=moment - merge_windows(Incident.read(file)).began)
    leader = goes_on_without_its_leader(sim)
    sim.run_until(lambda: all(len(node.kvs.store) == 2 for node in sim.up))
    assert "sent by" in str(sim.why(leader.address, type(leader.program).__leader__, (leader.address,), limit=50, unfold=True))


def goes_on_without_its_leader(sim: Simulation) -> Any:
    """Returns the new leader, whom the old one follows after its restart."""
    servers = [node for node in sim if hasattr(node.program, "__leader__")]

    def leader() -> Any:
        followed = {row[0] for node in servers if node.up for row in node.machine.rows(node.program.__leader__) or [("",)]}
        return next((node for node in servers if node.up and followed == {node.address}), None)

    assert len(servers) == 3
    sim.run(for_s=1)
    sim.run_until(leader)
    (old := leader()).crash()
    sim.run_until(leader)
    new = leader()
    old.restart()
    sim.run(for_s=2)
    assert leader() is new is not old
    return new


@pytest.mark.slow
def test_three_real_namenodes_go_on_and_elect_a_leader(tmp_path: Path) -> None:
    from bloompy_fs.cluster import LocalCluster

    with LocalCluster(1, tmp_path / "data", namenodes=3) as cluster, cluster.client() as client:
        client.mkdir("/before")
        moment = time.time()
        client.mkdir("/after")
    file = saved(tmp_path / "data", tmp_path / "namenodes.run")
    assert replayed(file).ticks > 20
    sim = Simulation.resume(file, at=moment - merge_windows(Incident.read(file)).began)
    goes_on_without_its_leader(sim)
    for address in cluster.namenode.split(","):
        assert {"before", "after"} <= {value for row in sim[f"namenode-{address.rpartition(':')[2]}"].inode for value in row}

"""Lease recovery under faults: no acknowledged byte is lost, readers see it at once, and a writer that was stopped writes no more.

The random search runs real NameNodes and DataNodes on simulated machines. The exhaustive search runs the real NameNode, with a
pipeline in a few rules. Each search also gets mistakes, and must find them.
"""
# ruff: noqa: B015  # a rule such as `a <= b` looks like a comparison whose result is dropped

from __future__ import annotations

from functools import partial

import pytest
from attrs import evolve

from bloompy import Bloom, bootstrap, channel, interface, param, rule, scratch, table
from bloompy.sim import Faults, Simulation
from bloompy.testing.model_checker import Model
from bloompy_fs.chunks.open_replicas import PipelineReplicas, ReplicaState
from bloompy_fs.common import open_chunk_length
from bloompy_fs.common.open_chunk_queries import PipelineMessages
from bloompy_fs.namenode import NameNode
from tests.campaigns.seeds import Seeds
from tests.fs.rules import actors, writers
from tests.fs.rules.hadoop_writer import HadoopWriter
from tests.fs.rules.searching import check_under_faults
from tests.fs.rules.simulated_cluster import User, polled
from tests.fs.rules.world import World

pytestmark = pytest.mark.slow

# -- random runs

FAULTY_S = 6.0
FAULTS = Faults.mix(drop=0.05, duplicate=0.05, crashes=4, partitions=2, pauses=1, power_loss=0.5, spare="clients", until_s=FAULTY_S)
KILLS = evolve(FAULTS, power_loss=0.0)
"""Without power cuts, DataNodes must also keep the bytes that a writer has flushed but not synced."""


def two_writers_of_a_log(members: int, loses_power: bool, sim: Simulation) -> None:
    """Writers of HDFS flush, die, and take over from each other. Somebody else recovers their file, and somebody reads it."""
    world, history = World(sim, 1, members), writers.History()
    writers.create_file(world, sim.choose((1, 2, 3)))
    work = [HadoopWriter(world, history, survives_power_cuts=loses_power).work() for _ in range(2)]
    work += [writers.reader(world, history), writers.recoverer(world), *([actors.topple(world)] if members > 1 else [])]
    tasks = [sim.spawn(one) for one in work]
    sim.run(until=max(sim.now, FAULTY_S))  # faults may have delayed the first request
    sim.must(lambda: all(task.done() for task in tasks), within_s=120)
    sim.must(polled(sim, world.is_closed_and_in_order), within_s=60)
    world.done(writers.read(world, User(world), history))
    history.check()


@pytest.mark.parametrize(
    "members",
    [
        pytest.param(1, marks=pytest.mark.campaign(size=3)),
        pytest.param(3, marks=pytest.mark.campaign(size=1)),
    ],
)
@pytest.mark.parametrize("loses_power", [True, False])
def test_no_acknowledged_byte_is_lost_or_hidden(members: int, loses_power: bool, seeds: Seeds) -> None:
    check_under_faults(partial(two_writers_of_a_log, members, loses_power), FAULTS if loses_power else KILLS, seeds)


def close_at_what_is_committed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PipelineReplicas, "recover", lambda replicas, chunk, generation: ReplicaState(0, True))


def leave_the_writer_running(monkeypatch: pytest.MonkeyPatch) -> None:
    recover = PipelineReplicas.recover

    def recover_a_copy(replicas, chunk, generation):
        store = replicas._store
        if store.has(chunk) and not store.has(generation):
            with store.open(chunk) as reader, store.write(generation) as writer:
                writer.write(b"".join(map(reader.block, range(reader.blocks))))
                writer.flush()
        return recover(replicas, chunk, generation)

    monkeypatch.setattr(PipelineReplicas, "recover", recover_a_copy)


def show_readers_what_is_committed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PipelineReplicas, "visible", lambda replicas, chunk: ReplicaState(0, True))


@pytest.mark.parametrize("mistake", [close_at_what_is_committed, leave_the_writer_running, show_readers_what_is_committed])
def test_the_random_search_finds_mistakes(mistake, monkeypatch: pytest.MonkeyPatch) -> None:
    mistake(monkeypatch)
    with pytest.raises(AssertionError, match=r"is lost|a stopped writer has written"):
        check_under_faults(partial(two_writers_of_a_log, 1, False), KILLS, Seeds(first=0, size=200))


# -- every order of events

FID, CHUNK, LEASE = 1, 2, -7
PIPELINE = ("d0", "d1")


class OpenLog(NameNode):
    """A NameNode that knows two DataNodes, and one file with an open chunk at both."""

    has_begun = table("-> yes: bool", durable=True, default=False)

    @bootstrap
    def furnish(self):
        self.datanode <= ((node, node, node, node, 1, "r") for node in PIPELINE)
        self.inode <+ ((0, "log", FID, False, 2, 0.0) for _ in self.starting if not self.has_begun.yes)
        self.fchunk <+ ((FID, 0, CHUNK, -1) for _ in self.starting if not self.has_begun.yes)
        self.lease <+ ((FID, LEASE, "writer") for _ in self.starting if not self.has_begun.yes)
        self.pipeline <+ ((FID, PIPELINE, 0) for _ in self.starting if not self.has_begun.yes)
        self.reached <+ ((CHUNK,) for _ in self.starting if not self.has_begun.yes)
        self.has_begun <+ (True for _ in self.starting)


class Packets(Bloom):
    """Packet number n is byte n of the chunk. It goes down the pipeline, and its acknowledgement comes back."""

    packet = channel("@to, length: int, syncs: bool")
    ack = channel("@to, length: int, syncs: bool")


class Writer(Packets):
    """Flushes one byte after the other."""

    flush = interface.input("syncs: bool")
    sent = table("-> length: int", default=0)
    flushed = table("-> length: int", default=0)
    synced = table("-> length: int", default=0)

    @rule
    def write(self):
        self.packet <~ ((PIPELINE[0], self.sent.length + 1, f.syncs) for f in self.flush)
        self.sent <+- (self.sent.length + 1 for _ in self.flush)
        self.flushed <+- (a.length for a in self.ack)
        self.synced <+- (a.length for a in self.ack if a.syncs)


class PipelineNode(Packets, PipelineMessages):
    """A DataNode with one replica. Each crash is a power cut: it loses what was not synced, and its connection to the writer."""

    above = param("")
    below = param("")
    stops_writers = param(True)

    written = table("-> length: int", default=0)
    synced = table("-> length: int", durable=True, default=0)
    fenced = table("-> yes: bool", durable=True, default=False)
    begun = table("-> yes: bool", durable=True, default=False)
    connected = table("-> yes: bool", default=False)
    writable = scratch("yes")

    @bootstrap
    def start(self):
        self.connected <+ (True for _ in [0] if not self.begun.yes)
        self.begun <+ (True for _ in [0])
        self.written <+ (s.length for s in self.synced)

    @rule
    def pass_on(self):
        # A DataNode sets its fence before it reads the length. So a packet in the same tick as the request comes too late.
        self.writable <= (True for _ in self.connected if not (self.stops_writers and (self.fenced.yes or self.recovery_request)))
        taken = (p for p in self.packet if self.writable)
        self.written <+- (p.length for p in taken)
        self.synced <+- (p.length for p in taken if p.syncs)
        self.packet <~ ((self.below, p.length, p.syncs) for p in taken if self.below)
        self.ack <~ ((self.above, p.length, p.syncs) for p in taken if not self.below)
        self.ack <~ ((self.above, a.length, a.syncs) for a in self.ack if self.writable)

    @rule
    def recover(self):
        self.fenced <+ (True for _ in self.recovery_request)
        self.synced <+- (self.written.length for _ in self.recovery_request)
        self.recovery_reply <~ ((r.nn, self.me, r.generation, self.written.length, self.connected.yes) for r in self.recovery_request)


def closed_length(view):
    """The length of the file if it is closed; otherwise None."""
    nn = view["nn"]
    return sum(one.length for one in nn.fchunk) if nn.up and len(nn.has_begun) and not len(nn.lease) else None


def recovery_model(crashing: tuple[str, ...], sweeps: int, stops_writers: bool = True) -> Model:
    """The writer flushes twice, and somebody recovers the file at any time. With a sweep, the NameNode stops waiting for a DataNode."""
    model = Model("bag", atomic=True, allow=["no timers", "no expiry", "no clock"])
    model.add(OpenLog, "nn", pipeline_patience_s=1.0, retention_s=1.0)
    model.add(Writer, "writer")
    model.add(PipelineNode, "d0", above="writer", below="d1", stops_writers=stops_writers)
    model.add(PipelineNode, "d1", above="d0", stops_writers=stops_writers)
    for syncs in (True, False):
        model.input("writer", "flush", (syncs,), when=lambda writer: writer.sent.rows() == writer.flushed.rows())
    model.input("nn", "request", ("nn", "client", "s", 1, 1, "recover", "/log", ()))
    model.outside("client")
    if sweeps:
        model.timer("nn", "sweep", times=sweeps)
    for name in crashing:
        model.crash(name)

    def keeps(acknowledged: str):
        def holds(view):
            length = closed_length(view)
            return length is None or all(one.length <= length for one in getattr(view["writer"], acknowledged))

        return holds

    model.always("a closed file has all that was synced", keeps("synced"))
    if not {*crashing} & {*PIPELINE}:
        model.always("a closed file has all that was flushed", keeps("flushed"))
    model.sometimes("a file is closed with both bytes", lambda view: closed_length(view) == 2)
    return model


def test_every_order_of_events_keeps_what_was_acknowledged() -> None:
    recovery_model((), sweeps=0).explore().raise_if_failed()


CRASHING = [(), ("d0",), ("d1",), ("nn",), ("d0", "d1"), ("nn", "d1")]
"""The nodes that may crash, with the smaller models first."""


@pytest.mark.campaign(size=2)
def test_every_order_of_events_with_a_sweep_and_crashes_keeps_what_was_acknowledged(seeds: Seeds) -> None:
    for crashing in seeds.cases(CRASHING):
        print(f"these nodes may crash: {crashing}")
        recovery_model(crashing, sweeps=1).explore().raise_if_failed()


def test_the_exhaustive_search_finds_a_writer_that_is_not_stopped() -> None:
    assert "a closed file has all" in str(recovery_model((), 0, stops_writers=False).explore().counterexample)


@pytest.mark.parametrize(
    ("answers", "length"),
    [
        ((("a", 5, True), ("b", 3, True), ("c", 9, False)), 3),
        ((("a", 5, True), ("b", 0, False)), 5),
        ((("a", 2, False), ("b", 4, False), ("c", 0, False)), 4),
    ],
)
def test_the_shortest_intact_replica_counts_or_else_the_longest(answers: open_chunk_length.Answers, length: int) -> None:
    assert open_chunk_length.agreed_length(answers) == length

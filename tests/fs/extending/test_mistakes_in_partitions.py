"""A mistake of a subclass aborts a transaction at all partitions, even if only one of them meets it."""

from __future__ import annotations

import errno
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pytest

from bloompy import invariant, param, row, rule, scratch, table
from bloompy.sim import Simulation
from bloompy_fs import FsError, LocalCluster, NameNode
from bloompy_fs.extending import ANYONE, SOMETHING, per_file, read, write
from tests.fs.extending.directories import mkdir_on
from tests.fs.extending.test_shapes import PATIENCE_S, refused
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow

MOST_LIMITED = 3
UNSTORABLE = object()


class Edition:
    """Stands for the code of a replica. A group would record a bool and refuse the other value, but of an object it knows only the class."""

    def __init__(self, is_mended: bool) -> None:
        self.is_mended = is_mended


class Labels(NameNode):
    """A label such as "view 1" makes that part fail at that partition. No partition can have a label twice."""

    edition = param(Edition(is_mended=False))
    file_label = per_file("fid: int, text: str")
    by_label = scratch("text -> fid")
    quotient_of = scratch("text -> quotient")
    last_value = table("-> value", durable=True)
    limited_count = table("-> total: int", durable=True, default=0)
    to_label = write(SOMETHING, needs=ANYONE, text=str)
    to_divide = read(SOMETHING, needs=ANYONE, text=str)

    def divisor(self, part, text):
        return int(self.edition.is_mended or text != f"{part} {self.partition}")

    @rule
    def labelling(self):
        for t in self.to_label:
            if 1 / self.divisor("check", t.text) and t.text.startswith("limited") and self.limited_count.total >= MOST_LIMITED:
                self.refused_request <= row(t, code="EDQUOT", words="too many")
            if t.text.startswith("scarce") and 1 / (MOST_LIMITED - len(self.file_label)) < 0:
                self.refused_request <= row(t, code="EDQUOT", words="too many")
            if t in self.allowed:
                self.file_label <+ (self.found[t.path].fid, t.text)
                self.last_value <+- (1 / self.divisor("write", t.text) if self.divisor("value", t.text) else UNSTORABLE,)
                self.limited_count <+- (self.limited_count.total + t.text.startswith("limited"),)

    @rule
    def indexing_labels(self):
        self.by_label <= (row(x) for x in self.file_label)
        self.quotient_of <= ((x.text, 1 / self.divisor("view", x.text)) for x in self.by_label)
        self.result <= (row(d, value=len(self.quotient_of) / self.divisor("read", d.text)) for d in self.to_divide)

    @invariant
    def labels_are_permitted(self):
        (x for x in self.file_label if not self.divisor("invariant", x.text))
        (w for w in self.write_outcome(op="label") if not self.divisor("outcome", w.arguments["text"]))


class World:
    """Two partitions. Partition N has the file /N/f."""

    def __init__(self, sim: Simulation, cluster: LocalCluster) -> None:
        self.sim = sim
        self.cluster = cluster
        self.fs = cluster.client(timeout_s=PATIENCE_S)
        for partition in (0, 1):
            mkdir_on(cluster, self.fs, partition, f"/{partition}")
            self.fs.create(f"/{partition}/f", 1)
        self.labels()

    def leader(self, partition: int) -> Any:
        return self.cluster.namenodes[self.cluster.leader(partition)]

    def label(self, path: str, text: str) -> None:
        self.fs.call(Labels.to_label, path, text=text)

    def begin(self, path: str, text: str, operation: Any = Labels.to_label) -> Callable[[], str]:
        """Send a request in the background. The result waits for its end, and returns its errno name or ""."""
        codes = []

        def send() -> None:
            try:
                self.fs.call(operation, path, text=text)
            except FsError as error:
                codes.append(errno.errorcode[error.errno])

        def code() -> str:
            thread.join()
            return "".join(codes)

        thread = self.cluster.machine.thread(send, name="client")
        thread.start()
        return code

    def labels(self) -> set[tuple[int, str]]:
        """Wait until nothing is locked, and return (partition, text) for the labels of all replicas."""
        nodes = self.cluster.namenodes.values()
        self.sim.must(lambda: not any(len(node.lock) or len(node.waiting) or len(node.decision) for node in nodes), within_s=30)
        assert not any(len(node.taken_turn) or len(node.parked_entry) for node in nodes)
        return {(here.partition, label.text) for node in nodes for here in node.here for label in node.file_label}


@pytest.fixture(params=[1, 3])
def world(request: pytest.FixtureRequest) -> Iterator[World]:
    with closing(Simulation(trace=False, pool=POOL, dead_letters="allow", allow="refusing invariants")) as sim:
        # The logs keep their entries, so a replica that lags applies them, and takes no snapshot.
        rhythm = {"pulse_s": 0.2, "election_s": 0.5} if request.param > 1 else {}
        cluster = LocalCluster(0, partitions=2, namenodes=request.param, program=Labels, sim=sim, sweep_s=1.0, repair_s=3.0, **rhythm)
        yield World(sim, cluster.start())


def test_a_mistake_at_one_partition_changes_nothing_anywhere(world: World) -> None:
    division = "ZeroDivisionError"
    errors = {"check": division, "write": division, "view": division, "value": "object", "invariant": "labels_are_permitted"}
    for partition in (0, 1):
        for part, words in errors.items():
            for path in ("/0", f"/{partition}/f"):
                with refused(errno.EBADMSG, words):
                    world.label(path, f"{part} {partition}")
        with refused(errno.EBADMSG, division):
            world.fs.call(Labels.to_divide, f"/{partition}/f", text=f"read {partition}")
    with refused(errno.EBADMSG, "labels_are_permitted"):
        world.label("/0", "outcome 0")

    # Only the rows that arrive with a file break the key of the view.
    world.label("/0/f", "twin")
    world.label("/1/f", "twin")
    for source, target in (("/0/f", "/1/g"), ("/1/f", "/0/g")):
        with refused(errno.EBADMSG, "KeyConflict"):
            world.fs.mv(source, target)
        assert world.fs.exists(source)
        assert not world.fs.exists(target)
    world.fs.rm("/1/f")
    world.fs.mv("/0/f", "/1/g")
    assert world.labels() == {(1, "twin")}
    assert any("view 1" in repr(letter.row) and "/0" in repr(letter.row) for letter in world.leader(1).dead_letter)


@pytest.mark.parametrize(("text", "error"), [("limited", "EDQUOT"), ("scarce", "EBADMSG")])
def test_a_check_sees_all_concurrent_transactions(world: World, text: str, error: str) -> None:
    for number in range(6):
        world.fs.mkdir(f"/d{number}")
    requests = [world.begin(f"/d{number}", f"{text} {number}") for number in range(6)]
    assert sorted(code() for code in requests) == [""] * MOST_LIMITED + [error] * 3
    assert len(world.labels()) == 2 * MOST_LIMITED


def test_a_rehearsal_holds_until_the_commit_despite_restarts_and_other_writes(world: World) -> None:
    sim, cluster = world.sim, world.cluster
    coordinators, participants = (group.split(",") for group in cluster.namenode.split(";"))
    coordinator = world.leader(0)
    laggards = [address for address in participants if address != cluster.leader(1)][:1]
    transaction = world.begin("/0", "twin")
    sim.must(lambda: len(coordinator.rehearsal_vote) > 0, within_s=5)
    for address in coordinators + participants:
        cluster.kill_namenode(address)
    sim.run(for_s=0.1)  # A decision that is on its way gets lost.
    for address in participants:
        if address not in laggards:
            cluster.start_namenode(address)

    # This write cannot change what the class reads, so it need not wait. The others must.
    world.fs.chmod("/1/f", 0o600)
    rivals = [world.begin("/1/f", text) for text in ("twin", "write 1", "harmless")]
    sim.must(lambda: any(len(node.waiting) == len(rivals) for node in cluster.namenodes.values()), within_s=5)
    for address in coordinators:
        cluster.start_namenode(address)
    assert [transaction(), *(code() for code in rivals)] == ["", "EBADMSG", "EBADMSG", ""]

    # A mended replica fails the write that has waited, too.
    for address in laggards:
        cluster.start_namenode(address, edition=Edition(is_mended=True))
        sim.must(lambda node=cluster.namenodes[address]: len(node.file_label) >= 2, within_s=30)
    assert world.labels() == {(0, "twin"), (1, "twin"), (1, "harmless")}


@pytest.mark.parametrize("world", [1], indirect=True)
def test_others_go_on_while_a_vote_is_missing_and_a_read_that_has_waited_fails_alone(world: World) -> None:
    mkdir_on(world.cluster, world.fs, 0, "/0/d")
    world.labels()
    participant = world.cluster.leader(1)
    world.cluster.kill_namenode(participant)
    transaction = world.begin("/0/d", "everywhere")
    world.sim.must(lambda: len(world.leader(0).lock) > 0, within_s=5)
    world.label("/0/f", "local")
    reads = [world.begin("/0/d", text, Labels.to_divide) for text in ("read 0", "harmless")]
    world.sim.must(lambda: len(world.leader(0).delayed) == len(reads), within_s=5)
    world.cluster.start_namenode(participant)
    assert [code() for code in (transaction, *reads)] == ["", "EBADMSG", ""]


@pytest.mark.parametrize("world", [1], indirect=True)
def test_a_commit_waits_for_a_class_that_has_broken_since_its_rehearsal(world: World) -> None:
    cluster = world.cluster
    coordinator = world.leader(0)
    participant = cluster.leader(1)

    def restart(is_mended: bool) -> None:
        cluster.kill_namenode(participant)
        cluster.start_namenode(participant, edition=Edition(is_mended))

    restart(is_mended=True)
    transaction = world.begin("/0", "write 1")
    world.sim.must(lambda: len(coordinator.rehearsal_vote) > 0, within_s=5)
    restart(is_mended=False)
    assert transaction() == ""
    world.sim.must(lambda: len(cluster.namenodes[participant].dead_letter) > 0, within_s=5)
    assert world.fs.exists("/1/f")
    restart(is_mended=True)
    assert world.labels() == {(0, "write 1"), (1, "write 1")}

"""The requests that a user adds to one of our servers don't race, and the server keeps doing its own work."""

from __future__ import annotations

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import Bloom, channel, row, rule, table
from bloompy.sim import Simulation
from bloompy_fs.boom import BoomNameNode
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.state import ReplicatedState

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("error::SyntaxWarning")]


class Bookings(Bloom):
    book = channel("@to, who")


class Seats(Bookings):
    """Grants the only seat to the first who asks."""

    seated = table("who")

    @rule
    def seat(self):
        for b in self.book:
            if not self.seated:
                self.seated <+ (b.who,)  # fmt: skip


def book_at_once(sim, address):
    """Return who has a seat after three bookings in one frame."""
    server = sim[address].program.me
    sim.add(Bookings, "guests").send("book", *((server, who) for who in ("ann", "bob", "eve")))
    sim.run(for_s=1)
    return [seat.who for seat in sim[address].seated]


@pytest.mark.parametrize(
    ("option", "server", "address"),
    [
        ("program", bloompy_fs.NameNode, "namenode"),
        ("program", BoomNameNode, "namenode"),
        ("datanode_program", bloompy_fs.DataNode, "datanode0"),
    ],
)
def test_the_file_system(option, server, address):
    class Mine(Seats, server, **({"local": "seated"} if server is bloompy_fs.NameNode else {})):
        pass

    sim = Simulation()
    with bloompy_fs.LocalCluster(3, sim=sim, **{option: Mine}) as cluster, cluster.client() as fs:
        assert book_at_once(sim, address) == ["ann"]
        fs.put(b"words", "/text", replication=2)
        cluster.kill_datanode("datanode1")
        sim.run(for_s=20)
        assert fs.read("/text") == b"words"


@pytest.mark.parametrize("server", [bloompy_mr.ExtensibleJobTracker, bloompy_mr.JobTracker])
def test_the_job_tracker(server, tmp_path):
    class Mine(Seats, server):
        pass

    (tmp_path / "text").write_text("to be\n")
    job = bloompy_mr.Job(map=lambda offset, line: [(word, 1) for word in line.split()], reduce=lambda word, ones: [(word, sum(ones))])
    sim = Simulation()
    with bloompy_mr.LocalCluster(2, program=Mine, sim=sim) as cluster:
        assert book_at_once(sim, "jobtracker") == ["ann"]
        cluster.client.run(job, tmp_path / "text", tmp_path / "counts")
    assert sorted(line for part in (tmp_path / "counts").glob("part-*") for line in part.read_text().splitlines()) == ["be\t1", "to\t1"]


def test_the_commands_of_a_replicated_state():
    class Counters(Seats, ReplicatedState, state="total", local="seated"):
        total = table("name -> n: int", durable=True, default=0)

        @rule
        def counting(self):
            self.total <+- ((c.command, self.total[c.command].n + 1) for c in self.command)  # fmt: skip
            self.result <= (row(q, result=self.total[q.command].n) for q in self.query)  # noqa: B015

    sim = Simulation()
    with bloompy_paxos.LocalCluster(3, program=Counters, sim=sim) as cluster, cluster.client() as client:
        assert book_at_once(sim, cluster.leader()) == ["ann"]

        async def count():
            async with AsyncClient(cluster.addresses, cluster.secret) as other:
                await other.command("visits")

        tasks = [sim.spawn(count()) for _ in range(8)]
        sim.run_until(lambda: all(task.done() for task in tasks))
        assert client.query("visits") == 8

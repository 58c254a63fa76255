"""The checks of the exercises in `10_boom.ipynb`."""

import errno

from bloompy import Bloom, channel, row, rule, table
from bloompy.sim import Simulation
from bloompy_fs import Client, LocalCluster
from bloompy_fs.boom import BoomNameNode
from bloompy_mr.boom import BoomJobTracker
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, simulate
from exercises.checking import exercise


@exercise
def check_small_jobs_first(program: type[BoomJobTracker]) -> None:
    """Check that jobs end in the order of their sizes, which is not the order of their ages or its reverse."""
    jobs = [SimulatedJob(maps=maps, map_s=10, submit_s=second) for second, maps in enumerate([16, 3, 8])]
    results = simulate(program, jobs, SimulatedCluster(trackers=1))
    sizes = [result.job.maps for result in sorted(results, key=lambda result: result.job.submit_s + result.took_s)]
    assert sizes == [3, 8, 16], f"Jobs of 16, 3 and 8 maps arrived in that order. They ended in the order {sizes}, not [3, 8, 16]."


def _can_create(fs: Client, path: str) -> bool:
    """Try to create a directory. Return False if the NameNode refuses with EDQUOT."""
    try:
        fs.mkdir(path)
    except OSError as error:
        if error.errno != errno.EDQUOT:
            raise
        return False
    return True


@exercise
def check_limit(program: type[BoomNameNode]) -> None:
    """Check that `mkdir` adds no fourth entry to a directory, also after a failover."""
    with LocalCluster(1, namenodes=3, program=program, sim=Simulation(trace=False)) as cluster, cluster.client() as fs:
        for path in ("/a", "/a/1", "/a/1/x", "/a/2", "/a/3", "/b", "/c"):
            assert _can_create(fs, path), f"mkdir {path} was refused, although its parent has fewer than three entries."
        cluster.kill_namenode(cluster.leader())
        for path in ("/a/4", "/d"):
            assert not _can_create(fs, path), f"mkdir {path} succeeded, although its parent already had three entries."
        fs.rm("/a/2")
        assert _can_create(fs, "/a/4"), "mkdir /a/4 was refused, although a removal has left only two entries in /a."


class Pager(Bloom):
    """Records alarms, and answers each."""

    # This chunk has too few copies.
    alarm = channel("@to, sender, chunk")
    # The answer to an alarm.
    noted = channel("@to, chunk")
    # An alarm about this chunk has arrived at this time.
    received = table("chunk, time")

    @rule
    def answer_alarms(self) -> None:
        self.received <= (row(a, time=self.now) for a in self.alarm)
        self.noted <~ (row(a, to=a.sender) for a in self.alarm)


@exercise
def check_alarms(program: type[BoomNameNode]) -> None:
    """Check that the pager hears of each under-replicated chunk despite lost messages, and that the alarms then end."""
    sim = Simulation(trace=False)
    pager = sim.add(Pager, "pager")
    with LocalCluster(2, program=program, sim=sim) as cluster, cluster.client(replication=2) as fs:
        namenode = sim["namenode"]
        fs.put(b"tea", "/a")
        fs.put(b"jam", "/b")
        sim.run(for_s=2)
        assert not len(pager.received), "The pager got an alarm while all chunks had enough copies."

        sim.partition([pager])
        cluster.kill_datanode("datanode0")
        sim.run_until(lambda: len(namenode.under_replicated) == 2)
        sim.run(for_s=2)
        sim.heal()
        sim.run(for_s=3)
        expected = sorted(c.chunk for c in namenode.under_replicated)
        reported = sorted({alarm.chunk for alarm in pager.received})
        assert reported == expected, (
            f"The chunks {expected} have too few copies, but the pager knows of {reported or 'none'}. "
            "The network lost all messages to the pager for 2 s, and then worked for 3 s."
        )
        alarms = len(pager.received)
        sim.run(for_s=3)
        assert len(pager.received) == alarms, "The alarms go on, although the pager has answered them with `noted`."

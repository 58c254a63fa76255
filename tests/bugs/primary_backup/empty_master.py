"""A master without persistence restarts before the sentinel misses it, and its replica copies its empty data set (Redis).

The master acknowledges a write only when the replica has it, so the pair should survive one crash.

Needs: the master crashes after a write and is back before the failover: within 0.8 s, or while the sentinel is out.
The repair lets no restarted server act as a master before it has copied the data of the other one.
Source: "Safety of replication when master has persistence turned off", in the page on replication of the Redis manual.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def master_of(epoch):
    return "ab"[epoch % 2]


class Wire(Bloom):
    alive = channel("@to, sender, epoch: int, ready: bool")  # a heartbeat; a ready server may be the master
    configure = channel("@to, epoch: int")  # the sentinel announces the newest epoch
    config = table("-> epoch: int", default=0, durable=True)  # the newest epoch that this node knows


class Sentinel(Wire):
    down_after_s = param(0.8)
    heard = table("server -> at: float")  # when the server was last ready

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "ab")

    @rule
    def watch(self):
        epoch = self.config.epoch
        self.heard <+- ((a.sender, self.now) for a in self.alive if a.ready)
        self.configure <~ ((a.sender, epoch) for a in self.alive if a.epoch < epoch)
        self.config <+- (epoch + 1 for a in self.alive if a.ready and a.epoch == epoch and a.sender != master_of(epoch)
                         and self.now - self.heard[master_of(epoch)].at > self.down_after_s)


class Repaired(Wire):
    put = interface.input("item: int")  # a client writes an item
    acked = interface.output("item: int")  # both servers have the item
    sync = channel("@to, epoch: int, run: int, items: tuple")  # a replica has these items, and asks for the data set
    dump = channel("@to, epoch: int, run: int, made_at: float, items: tuple")  # the data set, for this run of the replica
    beat = periodic(0.2)
    runs = table("run: int", durable=True)  # a start of this server; the numbers begin at 0
    process = table("-> run: int")  # the number of the current start
    data = table("-> items: tuple", default=())  # the data set, which is only in memory
    loaded = table("-> made_at: float", default=-1.0)  # the newest dump that this run has loaded
    ready = table("server")  # the data set of this server is complete
    serving = scratch("epoch: int")  # this server is the master of the epoch

    @bootstrap
    def start(self):
        self.runs <+ (len(self.runs),)
        self.ready <+ (self.me for earlier_runs in [len(self.runs)] if earlier_runs == 0)
        self.process <+ (len(self.runs),)

    @rule
    def serve(self):
        epoch = self.config.epoch
        other = "b" if self.me == "a" else "a"
        self.alive <~ (("sentinel", self.me, epoch, bool(self.ready)) for _ in self.beat)
        self.config <+- (agg.max(c.epoch) for c in self.configure if c.epoch > epoch)
        self.serving <= (epoch for _ in self.ready if self.me == master_of(epoch))
        self.data <+- ((self.data.items + tuple(sorted(p.item for p in self.put)),) for _ in self.serving if self.put)
        self.dump <~ ((other, epoch, s.run, self.now, self.data.items) for s in self.sync if s.epoch in self.serving)
        self.acked <= (item for s in self.sync if s.epoch in self.serving for item in s.items if item in self.data.items)

    @rule
    def replicate(self):
        epoch = self.config.epoch
        self.sync <~ ((master_of(epoch), epoch, self.process.run, self.data.items) for _ in self.beat if self.me != master_of(epoch))
        fresh = (d for d in self.dump if d.epoch == epoch and d.run == self.process.run and d.made_at > self.loaded.made_at)
        self.data <+- (agg.argmax(f.items, f.made_at) for f in fresh)
        self.loaded <+- (agg.max(f.made_at) for f in fresh)
        self.ready <+ (self.me for _ in fresh)


class Buggy(Repaired):
    @bootstrap
    def resume_as_master(self):
        self.ready <+ (name for name in "ab" if name == self.me and name == master_of(self.config.epoch))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNzbEKwzAMBNB_0XwEO4qV9lvEDSYJdOpgD_39ilKCxqfTSa6lGNzlHP0j8EpsxM2VqGuyEvsvP0afrxhIF8i83qegRtfLYmZb2fHfYCpHUTW5xbFEi9c1OTJtyQ-iPUl-AZNeMlI"


def scenario(sim, program):
    acked = set()
    servers = [sim.add(program, name, setup=lambda node: node.acked.on_insert(lambda row: acked.add(row.item))) for name in "ab"]
    sim.add(Sentinel, "sentinel")
    for number in spread(sim, 8, 8):
        for server in servers:  # Each write goes to both servers. Only a master takes it.
            if server.up:
                server.put.insert(number)

    def both_have_all_acknowledged_writes():
        return all(acked <= {item for row in server.data for item in row.items} for server in servers)

    sim.must(both_have_all_acknowledged_writes, within_s=30)

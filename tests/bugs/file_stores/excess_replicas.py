"""A new NameNode deletes an excess replica of a block while the order of the old NameNode to delete the other one is pending (HDFS).

Needs: the NameNode crashes after it has ordered a deletion, and is back before the DataNode has carried the order out.
It then counts two replicas again, and chooses the other one.
The repair fences the DataNodes: they drop the orders of older NameNodes, and a NameNode trusts only reports that were made after that.
Source: TestDNFencing.java in the tests of Apache Hadoop, which checks this for a failover to a standby NameNode.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Buggy(Bloom):
    """The node "namenode" is the NameNode. The nodes "a" and "b" are DataNodes."""

    __batch__ = "all"

    write = interface.input("block: int")  # a client writes a replica to this DataNode
    lower = interface.input("block: int")  # a user tells the NameNode that one replica of the block is enough
    report = channel("@to, sender, generation: int, blocks: tuple")  # all replicas of a DataNode, and the newest NameNode that it knows
    orders = channel("@to, generation: int, blocks: tuple")  # the answer to a report: the DataNode must delete these replicas
    beat = periodic(0.2)
    sweep = periodic(0.7)  # a DataNode deletes files in the background
    newest = table("-> generation: int", default=0, durable=True)  # how often the NameNode has started, as far as this node knows
    starting = scratch("node")  # this is the first tick after a start
    single = table("block: int", durable=True)  # the block needs only one replica
    located = table("block: int, datanode")  # the DataNode has reported a replica to this run of the NameNode
    excess = table("block: int -> datanode")  # the replica that the NameNode has chosen to delete
    trusted = scratch("sender, blocks: tuple")  # a report that the NameNode takes to be up to date
    replica = table("block: int", durable=True)  # this DataNode stores the block
    doomed = table("block: int")  # this DataNode will delete its replica in the next sweep
    deleted = table("block: int", durable=True)  # this DataNode has deleted its replica; only for the invariant

    @bootstrap
    def start(self):
        self.starting <= (self.me,)

    @rule
    def manage_blocks(self):
        self.newest <+- (self.newest.generation + 1 for _ in self.starting if self.me == "namenode")
        self.single <= self.lower
        self.located <= ((block, t.sender) for t in self.trusted for block in t.blocks)
        self.excess <+ ((s.block, "a" if self.rand < 0.5 else "b") for _ in self.beat for s in self.single
                        if len(self.located(block=s.block)) == 2 and s.block not in self.excess)
        self.orders <~ ((r.sender, self.newest.generation, tuple(sorted(e.block for e in self.excess(datanode=r.sender))))
                        for r in self.report)

    @rule
    def store_blocks(self):
        self.replica <+ self.write
        self.report <~ (("namenode", self.me, self.newest.generation, tuple(sorted(r.block for r in self.replica)))
                        for _ in self.beat if self.me != "namenode")
        self.newest <+- (agg.max(o.generation) for o in self.orders if o.generation > self.newest.generation)
        swept = (d.block for _ in self.sweep for d in self.doomed if d.block in self.replica)
        self.replica <- swept
        self.deleted <+ swept

    @rule
    def take_reports_and_orders(self):
        self.trusted <= ((r.sender, r.blocks) for r in self.report)
        self.doomed <+ (block for o in self.orders for block in o.blocks)

    @invariant(scope="cluster")
    def each_block_keeps_a_replica(self):
        (x.block for x in self.deleted for y in self.deleted(block=x.block) if x.at_node < y.at_node)


class Repaired(Buggy):
    @rule
    def take_reports_and_orders(self):
        generation = self.newest.generation
        self.trusted <= ((r.sender, r.blocks) for r in self.report if r.generation == generation and not self.starting)
        self.doomed <- (d for d in self.doomed for o in self.orders if o.generation > generation)
        self.doomed <+ (block for o in self.orders for block in o.blocks
                        if o.generation == generation and not any(later.generation > generation for later in self.orders))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNpNzNEKgCAMBdB_2fMIl4n5LbIHUaGIDCzo9xOL2OO5u3eeHHoPqYYb0BMjGcbfmnGchad2F2xV6o41nEsLoIQ9lyNlQLjWuMH7Tg3K4FdisbeM2gq7buYHlqIrMA"


def scenario(sim, program):
    namenode = sim.add(program, "namenode")
    datanodes = [sim.add(program, name) for name in "ab"]
    written = []
    for number in spread(sim, 16, 8):
        if sim.chance(0.5) and written:
            block = written.pop(0)
            if namenode.up:
                namenode.lower.insert(block)
        elif all(datanode.up for datanode in datanodes):
            written.append(number)
            for datanode in datanodes:
                datanode.write.insert(number)
    sim.run(for_s=1)

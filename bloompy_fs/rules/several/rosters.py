"""Tells all NameNodes, DataNodes and clients where a partition is, after its members have changed.

The param `partitions` has the first members of each partition. It never changes, because it names the file system and numbers its
partitions. A *roster* has the later members of one partition. That partition's leader copies them from its log (`partitioned.py`).

Rosters spread by gossip: each leader sends all that it knows to all NameNodes, and each follower to its leader. So a partition that has
missed a change learns of it without knowing a single new member. A roster has a slot of its partition's log, and the higher slot wins.

Rosters need no log entry, because only liveness depends on them. An address never serves two partitions, and all messages between
partitions are resent. So an outdated roster can only delay a message. Until the first change, there are no rosters and no gossip.
"""

from bloompy import agg, channel, row, rule, scratch, table
from bloompy_fs.common.client_namenode_schemas import ALL_PARTITIONS, MESSAGES
from bloompy_fs.rules.several.partitioning import Partitioning


class Rosters(Partitioning):
    """Keeps the current members of all partitions. Rules send to the addresses in `partition_members`, and not to those in `partitions`."""

    # A partition had these `members` after this `slot` of its log. `addresses` also has its former members.
    # Each NameNode has its own rows, so snapshots and backups leave them out.
    partition_roster = table("partition: int -> slot: int, members: tuple, addresses: tuple", durable=True)
    # The newest known roster of each partition. A partition without one has its first members.
    partition_members = scratch("partition -> slot, members, addresses")

    # A NameNode of the file system `cluster` passes a roster on.
    roster_gossip = channel("@address: str, cluster: str, partition: int, slot: int, members: tuple, addresses: tuple")
    # The answer to a `status_request` with the number `ALL_PARTITIONS`: the members of each partition.
    roster_reply = channel(MESSAGES["roster_reply"])
    # Tells a DataNode the members of the group to which `nn` belongs, or has belonged.
    fellows = channel("@address: str, nn: str, members: tuple")

    # A roster from another NameNode or from this one's log. It may be outdated.
    offered_roster = scratch("partition, slot, members, addresses")
    # The newest `offered_roster` of a partition, if it is newer than the stored one.
    newer_roster = scratch("partition -> slot, members, addresses")
    # This NameNode sends its rosters in this tick.
    rosters_due = scratch("why: str")
    # A NameNode to which it sends them.
    roster_receiver = scratch("address")

    @rule
    def learn_rosters(self) -> None:
        self.partition_members <= self.partition_roster
        self.partition_members <= ((number, 0, first, first) for number, first in enumerate(self.partitions)
                                   if number not in self.partition_roster)
        # A moved or restored file system has another id, so it ignores the servers that it has replaced.
        self.offered_roster <= (row(g) for g in self.roster_gossip if self.cluster(id=g.cluster))
        self.newer_roster <= (row(o, slot=agg.max(o.slot), members=agg.argmax(o.members, o.slot), addresses=agg.argmax(o.addresses, o.slot))
                              for o in self.offered_roster if o.slot > self.partition_members[o.partition].slot)
        self.partition_roster <+- self.newer_roster

    @rule
    def spread_rosters(self) -> None:
        # Send news at once, because the next change may follow soon. Repeat it for ever, because any receiver may have been down.
        self.rosters_due <+ (("news",) for n in self.newer_roster)
        self.rosters_due <= (("time",) for t in self.sweep if self.partition_roster)
        self.roster_receiver <= (address for d in self.rosters_due if self.leads for p in self.partition_members for address in p.members)
        self.roster_gossip <~ (row(r, x, cluster=self.cluster.id) for x in self.roster_receiver if x.address != self.me
                               for r in self.partition_roster)

    @rule
    def direct_to_other_partitions(self) -> None:
        # A DataNode or a client may know only former members of a partition. It then finds that partition through any other one.
        self.fellows <~ ((b.address, nn, r.members) for r in self.partition_roster if self.leads and r.partition != self.partition
                         for b in self.beat for nn in r.addresses if nn not in r.members)
        self.roster_reply <~ (row(m, partitions=agg.collect((p.partition, p.members)))
                              for m in self.status_request(no=ALL_PARTITIONS) for p in self.partition_members)

"""A primary commits alone while its standby is out. When the standby returns, the primary at once publishes it as synchronous again.

A published standby may be promoted, although it is still catching up.

Needs: the standby is out while the primary commits. The primary fails after the standby's return, before the standby has caught up.
The repair: the primary publishes the standby only when the standby has the whole log.
Source: https://github.com/patroni/patroni/pull/314 describes the order of these steps, and
https://github.com/autobase-tech/autobase/issues/161 this way to lose commits.
They discuss it as a hazard; it is not a confirmed bug of Patroni.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    # The primary numbers its changes of the sync key. In an even version the standby is synchronous, in an odd one it is not.
    refresh = channel("@to, version: int")  # the primary extends its leader key, and writes the sync key
    refreshed = channel("@to, version: int")  # the store has this version, or a later one
    candidate = channel("@to")  # the standby asks whether it may take over
    promote = channel("@to")  # it may
    fetch = channel("@to, size: int")  # the standby has so many records, and asks for the next
    record = channel("@to, position: int")  # one record of the log
    log = table("position: int", durable=True)  # this node has the record


class Store(Wire):
    ttl_s = param(0.8)
    leader_key = table("-> refreshed_at: float")  # when the primary last extended it
    sync_key = table("-> version: int", default=0, durable=True)  # the published version
    failed_over = table("to", durable=True)  # the standby has the leader key, for good

    @bootstrap
    def start(self):
        self.leader_key <+ (self.now,)

    @rule
    def keep_keys(self):
        valid = (r for r in self.refresh if not self.failed_over)
        self.leader_key <+- (self.now for _ in valid)
        self.sync_key <+- (agg.max(r.version) for r in valid if r.version > self.sync_key.version)
        self.refreshed <~ (("primary", r.version) for r in valid)
        self.failed_over <+ (("standby",) for _ in self.candidate if not self.refresh
                             and self.now - self.leader_key.refreshed_at > self.ttl_s and self.sync_key.version % 2 == 0)
        self.promote <~ ((f.to,) for _ in self.candidate for f in self.failed_over)


class Standby(Wire):
    beat = periodic(0.2)
    promoted = table("node", durable=True)  # this node is the new primary

    @rule
    def follow(self):
        self.fetch <~ (("primary", len(self.log)) for _ in self.beat if not self.promoted)
        self.log <+ (r.position for r in self.record if r.position == len(self.log) and not self.promoted)
        self.candidate <~ (("store",) for _ in self.beat if not self.promoted)
        self.promoted <= (self.me for _ in self.promote)


class Buggy(Wire):
    timeout_s = param(0.5)
    transaction = interface.input("number: int")  # a client wants to commit
    beat = periodic(0.2)
    committed = table("position: int", durable=True)  # the client was told that the record is committed
    sync = table("-> version: int", default=0, durable=True)  # the latest version of the sync key
    published = table("version: int")  # the store has confirmed this version
    standby = table("-> heard: float")  # the time of the standby's last fetch
    fit = scratch("size: int")  # with this fetch, the standby may become synchronous

    @bootstrap
    def start(self):
        self.standby <+ (self.now,)

    @rule
    def commit(self):
        version = self.sync.version
        self.log <+ (len(self.log) for _ in self.transaction)
        self.record <~ (("standby", f.size) for f in self.fetch if f.size < len(self.log))
        self.committed <= (l.position for f in self.fetch for l in self.log if l.position < f.size)
        self.committed <= (l.position for l in self.log if version % 2 == 1 and version in self.published)

    @rule
    def manage_the_standby(self):
        version = self.sync.version
        self.refresh <~ (("store", version) for _ in self.beat)
        self.published <= (r.version for r in self.refreshed)
        self.standby <+- (self.now for _ in self.fetch)
        self.sync <+- (version + 1 for _ in self.beat if version % 2 == 0 and self.now - self.standby.heard > self.timeout_s)
        self.sync <+- (version + 1 for _ in self.fit if version % 2 == 1)

    @rule
    def judge_the_standby(self):
        self.fit <= (f.size for f in self.fetch)


class Repaired(Buggy):
    @rule
    def judge_the_standby(self):
        self.fit <= (f.size for f in self.fetch if f.size == len(self.log))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix(crashes=2, partitions=2)
WITNESS = (
    "bloompy1:eNpVjMEKgCAQRP9lz4tYJPQvi4fNiqRSWb30963QpYG5vHkMWSSCwtJiizkBkvVa43A0ExLUxmldHlAIReLN8gAqzbIp2_mqm-9bEK4H_KQWwwn"
    "o-t9gZvwUr3kBkB8lGA"
)


def scenario(sim, program):
    sim.add(Store, "store")
    primary, standby = sim.add(program, "primary"), sim.add(Standby, "standby")
    for number in spread(sim, 20, 7):
        if primary.up:
            primary.transaction.insert(number)
    sim.run(for_s=1)

    def lost_commits():
        return [row.position for row in primary.committed if row.position not in standby.log]

    sim.must(lost_commits, within_s=25, name="the standby has every commit, also if it was promoted")

"""Groups in which a lost or doubled call shows. The previous release runs them, too."""

from bloompy import Bloom, bootstrap, channel, param, rule, table
from bloompy.stages import partitioned
from bloompy_paxos import replicated

KEEP = 8
"""The log is this short, so that a replica needs a snapshot after a restart."""


class Messages(Bloom):
    add = channel("@server, client, no: int, key: str, amount: int")
    added = channel("@client, no: int, total: int")


class Counters(Messages):
    """Adds the amount of each request, also if it has seen that request before."""

    unused_rows = param(4_400, private=True)  # Members compare it, which must not disturb an upgrade.
    counter = table("key: str -> total: int", durable=True, default=0)

    @bootstrap
    def fill(self):
        # With so many rows in a partition, a replica makes its snapshots in slices.
        self.counter <= ((f"unused {number}", 0) for number in range(self.unused_rows))

    @rule
    def count(self):
        self.counter <+- ((a.key, self.counter[a.key].total + a.amount) for a in self.add)
        self.added <~ ((a.client, a.no, self.counter[a.key].total + a.amount) for a in self.add)


Replicated = replicated(Counters, keep=KEEP)
Partitioned = partitioned(Counters, by="add.key")
Both = partitioned(Replicated, by="add.key")

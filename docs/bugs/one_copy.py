"""A write that was acknowledged is lost with the only machine that had it.

The primary stores a write, acknowledges it, and then sends it to the backup. It crashes in between,
and the backup takes over.
"""

from bloompy import Bloom, channel, interface, row, rule, table
from bloompy.sim import Faults
from bloompy.testing import random_faults


class Store(Bloom):
    put = channel("@store, client, text")
    done = channel("@client, text")
    copy = channel("@backup, store, client, text")
    copied = channel("@store, client, text")


class Primary(Store):
    kept = table("text", durable=True)

    @rule
    def store(self):
        self.kept <= (p.text for p in self.put)
        self.done <~ (row(p) for p in self.put)
        self.copy <~ (row(p, backup="backup") for p in self.put)


class Backup(Store):
    kept = table("text", durable=True)

    @rule
    def store(self):
        self.kept <= (c.text for c in self.copy)
        self.copied <~ (row(c) for c in self.copy)


class Client(Store):
    write = interface.input("text")
    sure = table("text")

    @rule
    def send(self):
        self.put <~ (("primary", self.me, w.text) for w in self.write)
        self.sure <= (d.text for d in self.done)


class Repaired(Primary):
    """The backup has a write before it is acknowledged."""

    @rule
    def store(self):
        self.kept <= (p.text for p in self.put)
        self.copy <~ (row(p, backup="backup") for p in self.put)
        self.done <~ (row(c) for c in self.copied)


def run(sim, primary):
    sim.add(primary, "primary")
    backup, client = sim.add(Backup, "backup"), sim.add(Client, "client")
    client.write.insert("a", "b")
    sim.settle()
    if not sim["primary"].up:
        assert set(client.sure) <= set(backup.kept)


FAULTS = Faults(crashes=1, forever=1.0, spare=("backup", "client"))


@random_faults(faults=FAULTS)
def test_bug(sim):
    run(sim, Primary)


@random_faults(faults=FAULTS)
def test_repair(sim):
    run(sim, Repaired)

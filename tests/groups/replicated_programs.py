"""Small programs for the tests of `replicated`, and functions that look into a simulated group."""

from __future__ import annotations

from bloompy import Bloom, channel, interface, row, rule, table
from bloompy.program import machine_of
from tests.groups.shared_classes import replicated
from tests.pooled_simulations import simulation


class Tally(Bloom):
    """Counts how often each key has come. So it shows input that took effect twice, or never."""

    add = interface.input("key")
    request = channel("@server, client, key")
    reply = channel("@client, key, times")
    added = interface.output("key, times")
    count = table("key -> times", default=0)

    @rule
    def counting(self):
        self.added <= ((a.key, self.count[a.key].times + 1) for a in self.add)
        self.reply <~ (row(r, times=self.count[r.key].times + 1) for r in self.request)
        self.count <+- ((a.key, self.count[a.key].times + 1) for a in self.add)
        self.count <+- ((r.key, self.count[r.key].times + 1) for r in self.request)


class Asker(Bloom):
    """Sends each request once, and keeps the replies."""

    ask = interface.input("server, key")
    request = channel("@server, client, key")
    reply = channel("@client, key, times")
    got = table("key, times")

    @rule
    def asking(self):
        self.request <~ (row(a, client=self.me) for a in self.ask)
        self.got <+ (row(r) for r in self.reply)


Tallies = replicated(Tally)


def started(program, seed=0, setup=None, **options):
    """Return a simulation, and a group at the address "g" that has run its first ticks."""
    sim = simulation(seed, **options)
    group = sim.add(program, "g", setup=setup)
    sim.run(for_s=0.05)
    return sim, group


def followers(group):
    leader = group.leader
    return [member for member in group.members if member.up and member is not leader]


def user_machine(member):
    """Return the machine that runs the user's program at a replica."""
    return machine_of(member._host.served)


def entries(member):
    """Return how many slots of the log a replica has applied."""
    return member._host.replica.state.progress.slot


def at_each(group, collection):
    """Return the rows of a collection at each running replica."""
    return [set(getattr(member, collection)) for member in group.members if member.up]

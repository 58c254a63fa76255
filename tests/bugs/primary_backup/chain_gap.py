"""Chain replication in which a server forgets an update as soon as its successor has it, not when the tail has it.

Needs: the middle server has acknowledged an update, and fails or is cut off before the tail gets it. The master then removes it.
The repair lets acknowledgements begin at the tail. So the head still has the update, and sends it to its new successor.
Source: a known kind of mistake. The rule that it breaks is from van Renesse and Schneider, "Chain Replication" (OSDI 2004), as summarised
at http://dsrg.pdos.csail.mit.edu/2013/08/08/chain-replication/.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

SERVERS = ("a", "b", "c")


class Wire(Bloom):
    alive = channel("@to, server, chain: tuple")  # a heartbeat, with the chain that the server knows
    configure = channel("@to, chain: tuple")  # the master's chain
    update = channel("@to, sender, chain: tuple, item: int")  # a server passes an update to its successor in this chain
    ack = channel("@to, item: int")  # the predecessor need not send this update again
    config = table("-> chain: tuple", default=SERVERS, durable=True)  # the servers from head to tail; a shorter chain is newer


class Master(Wire):
    timeout_s = param(0.7)
    heard = table("server -> at: float")  # the time of the server's last heartbeat
    failed = scratch("server")  # the master removes this server; it keeps at least two

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in SERVERS)

    @rule
    def watch(self):
        self.heard <+- ((a.server, self.now) for a in self.alive)
        self.failed <= (agg.min(h.server) for h in self.heard
                        if self.alive and not self.alive(server=h.server) and self.now - h.at > self.timeout_s
                        and len(self.config.chain) > 2)
        self.config <+- ((tuple(name for name in SERVERS if name != f.server),) for f in self.failed)
        self.configure <~ ((a.server, self.config.chain) for a in self.alive if a.chain != self.config.chain)


class Buggy(Wire):
    put = interface.input("item: int")  # a client's update; only the head takes it
    beat = periodic(0.2)
    store = table("item: int", durable=True)  # the server has applied this update
    sent = table("item: int", durable=True)  # the server resends this update until its successor acknowledges it
    link = scratch("server, successor")  # two neighbours in the chain
    received = scratch("sender, item: int")  # an update from the predecessor
    fresh = scratch("item: int")  # an update that the server applies in this tick

    @rule
    def join(self):
        self.alive <~ (("master", self.me, self.config.chain) for _ in self.beat)
        self.config <+- ((c.chain,) for c in self.configure if len(c.chain) < len(self.config.chain))
        self.link <= ((self.config.chain[i], self.config.chain[i + 1]) for i in range(len(self.config.chain) - 1))

    @rule
    def forward(self):
        self.received <= ((u.sender, u.item) for u in self.update if u.chain == self.config.chain)
        self.fresh <= (p.item for p in self.put if self.me == self.config.chain[0])
        self.fresh <= (r.item for r in self.received if r.item not in self.store)
        self.store <+ self.fresh
        self.sent <+ (f for f in self.fresh if self.link(server=self.me))
        self.sent <- (a.item for a in self.ack)
        self.update <~ ((l.successor, self.me, self.config.chain, f.item) for f in self.fresh for l in self.link(server=self.me))
        self.update <~ ((l.successor, self.me, self.config.chain, s.item) for _ in self.beat for s in self.sent
                        for l in self.link(server=self.me))

    @rule
    def acknowledge(self):
        self.ack <~ ((r.sender, r.item) for r in self.received)


class Repaired(Buggy):
    @rule
    def acknowledge(self):
        self.ack <~ ((r.sender, r.item) for r in self.received if self.me == self.config.chain[-1])
        self.ack <~ ((l.server, a.item) for a in self.ack for l in self.link(successor=self.me))
        self.ack <~ ((r.sender, r.item) for r in self.received if r.item in self.store and r.item not in self.sent)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpdj0EOwjAMBP_i8wrFaUPSt0R7KG2lngClIL6PEVBZvXk8trWuAbXK3MaXoCoRz8TOkci9447Q4ticfvF2N5SLQCaBjT3ac_mYqY3b-lfbcp0"
    "FarrqKeEn6Q4movcBrM6d40wUdVwOfrBAybGGY8O2c_AN-3GIJN8jt0sJ"
)


def scenario(sim, program):
    master = sim.add(Master, "master")
    servers = [sim.add(program, name) for name in SERVERS]
    for number in spread(sim, 12, 7):
        for server in servers:
            if server.up:
                server.put.insert(number)
    sim.run(for_s=1)

    def the_servers_of_the_chain_agree():
        chain = next((row.chain for row in master.config), SERVERS)
        return all(set(sim[name].store) == set(sim[chain[0]].store) for name in chain)

    sim.must(the_servers_of_the_chain_agree, within_s=15)

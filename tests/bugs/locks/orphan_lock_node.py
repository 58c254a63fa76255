"""Clients queue for a lock by creating numbered nodes. A client that retries a creation gets a second node, and never deletes the first.

Needs: the server creates a node, but its answer is lost or comes after the client's timeout. The client's session lives on, so the
first node blocks all clients for good.
The repair: a node carries the name of its job, and a retry finds the node that exists.
Source: ZooKeeper's wiki, https://cwiki.apache.org/confluence/display/ZOOKEEPER/Knowledge+Base+for+Client+and+Binding+Implementors
"""

from bloompy import Bloom, agg, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Wire(Bloom):
    create = channel("@to, client, job: int, attempt: int")  # a client queues for the lock
    created = channel("@to, job: int, attempt: int, number: int")  # its node has this number
    turn = channel("@to, number: int")  # this node is the first, so its client has the lock
    delete = channel("@to, client, number: int")  # the client releases the lock
    beat = periodic(0.2)


class Client(Wire):
    timeout_s = param(0.5)
    submit = interface.input("job: int")  # the application has a job that needs the lock
    todo = table("job: int", durable=True)  # this job has not had the lock
    tried = table("job: int -> attempt: int, at: float", default=(0, -1.0), durable=True)  # the last request for a job's node
    mine = table("job: int -> number: int", durable=True)  # the node of a job

    @rule
    def queue_up(self):
        self.todo <+ self.submit
        due = (t for _ in self.beat for t in self.todo
               if t.job == min(o.job for o in self.todo) and t.job not in self.mine and self.now - self.tried[t.job].at > self.timeout_s)
        self.tried <+- ((d.job, self.tried[d.job].attempt + 1, self.now) for d in due)
        self.create <~ (("server", self.me, d.job, self.tried[d.job].attempt + 1) for d in due)
        self.mine <= ((c.job, c.number) for c in self.created if c.attempt == self.tried[c.job].attempt)

    @rule
    def work(self):
        holding = (m for t in self.turn for m in self.mine(number=t.number))
        self.todo <- (m.job for m in holding)
        self.delete <~ (("server", self.me, m.number) for m in holding)


class Buggy(Wire):
    handled = table("client, job: int, attempt: int -> number: int", durable=True)  # this request has made a node
    node = table("number: int, client", durable=True)  # a place in the queue; the least row has the lock
    fresh = scratch("client, job: int, attempt: int")  # this request makes a node now

    @rule
    def serve(self):
        number = len(self.handled)
        self.handled <+ ((f.client, f.job, f.attempt, number) for f in self.fresh)
        self.node <+ ((number, f.client) for f in self.fresh)
        self.created <~ ((f.client, f.job, f.attempt, number) for f in self.fresh)
        self.turn <~ ((n.client, n.number) for _ in self.beat for n in self.node
                      if (n.number, n.client) == min((o.number, o.client) for o in self.node))
        self.node <- ((d.number, d.client) for d in self.delete)

    @rule
    def admit(self):
        self.fresh <= ((c.client, c.job, c.attempt) for c in self.create if (c.client, c.job, c.attempt) not in self.handled)


class Repaired(Buggy):
    @rule
    def admit(self):
        self.fresh <= ((c.client, c.job, agg.max(c.attempt)) for c in self.create if not self.handled(client=c.client, job=c.job))
        self.created <~ ((c.client, c.job, c.attempt, h.number) for c in self.create for h in self.handled(client=c.client, job=c.job))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtKJjlZKKUosV9KJNorVMYzVAXHzC4BcpeLUorLUIiUdpSQlkERJUWlqbGwsAIrJD6M"


def scenario(sim, program):
    sim.add(program, "server")
    clients = [sim.add(Client, name) for name in "ab"]
    for number in spread(sim, 8, 8):
        client = sim.choose(clients)
        if client.up:
            client.submit.insert(number)
    sim.must(lambda: all(len(client.todo) == 0 for client in clients), within_s=20, name="each job gets the lock")

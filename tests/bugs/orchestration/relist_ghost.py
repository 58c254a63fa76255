"""An informer lists all objects again, and deletes those of its cache that the list lacks. It overlooks objects that wait in its queue.

Needs: the creation of an object waits in the queue, and the informer misses the deletion. The server then forgets that event, because
it restarts or its history moves on. The new list arrives before the informer has emptied the queue.
The repair: the informer compares the list with its queue, too.
Source: Kubernetes pull request 115620, https://github.com/kubernetes/kubernetes/pull/115620
"""

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def last_changes(events):
    """Reduce events (revision, name, exists) to the last (name, exists) of each object."""
    return tuple({name: exists for _, name, exists in sorted(events)}.items())


class Wire(Bloom):
    __batch__ = "all"

    watch = channel("@to, since: int")  # the informer asks what has changed after this revision
    # The server answers with pairs (name, exists): the changes, or all objects if `is_list`.
    reply = channel("@to, since: int, revision: int, is_list: bool, changes: tuple")


class Server(Wire):
    kept_revisions = param(4)
    create = interface.input("name: int")  # a client creates an object
    remove = interface.input("name: int")  # a client deletes one
    objects = table("name: int", durable=True)  # this object exists
    head = table("-> revision: int", default=0, durable=True)  # the newest revision
    history = table("revision: int, name: int, exists: bool")  # a recent event, in memory only

    @rule
    def write(self):
        revision = self.head.revision
        self.objects <+ self.create
        self.objects <- self.remove
        self.history <+ ((revision + 1, c.name, True) for c in self.create)
        self.history <+ ((revision + 1, r.name, False) for r in self.remove)
        self.head <+- (revision + 1 for _ in self.create)
        self.head <+- (revision + 1 for _ in self.remove)
        self.history <- (h for h in self.history if h.revision <= revision - self.kept_revisions)

    @rule
    def answer(self):
        revision = self.head.revision
        self.reply <~ (("informer", w.since, revision, False,
                        last_changes(sorted((h.revision, h.name, h.exists) for h in self.history if h.revision > w.since)))
                       for w in self.watch if self.history(revision=w.since + 1))
        self.reply <~ (("informer", w.since, revision, True, tuple(sorted((o.name, True) for o in self.objects)))
                       for w in self.watch if w.since < revision and not self.history(revision=w.since + 1))


class Buggy(Wire):
    poll = periodic(0.2)
    work = periodic(1.0)
    position = table("-> revision: int", default=-1)  # the queue and the cache together reflect this revision
    queue = table("name: int -> exists: bool")  # a change that the cache does not have yet
    cache = table("name: int")  # the informer believes that this object exists
    known = scratch("name: int")  # the informer deletes this object if a list lacks it

    @rule
    def follow(self):
        self.watch <~ (("server", self.position.revision) for _ in self.poll)
        fitting = (r for r in self.reply if r.since == self.position.revision)
        newest = (r for r in fitting if not any((o.revision, o.is_list) > (r.revision, r.is_list) for o in fitting))
        self.position <+- (r.revision for r in newest)
        self.queue <+- ((name, exists) for r in newest for name, exists in r.changes)
        self.queue <+- ((k.name, False) for r in newest for k in self.known if r.is_list and (k.name, True) not in r.changes)

    @rule
    def empty_queue(self):
        self.cache <+ (q.name for _ in self.work for q in self.queue if q.exists)
        self.cache <- (q.name for _ in self.work for q in self.queue if not q.exists)
        self.queue <- (q for _ in self.work for q in self.queue)

    @rule
    def know(self):
        self.known <= self.cache


class Repaired(Buggy):
    @rule
    def know_queued(self):
        self.known <= (q.name for q in self.queue)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjLTiY5WKkgsLU5V0olWysxLyy_KTS1S0jGI1Yk20DMxMNQx1DOIBXKUUooSy4FqzGJ1DJG45iBubCwAGvkVMg"


def scenario(sim, program):
    server, informer = sim.add(Server, "server"), sim.add(program, "informer")
    for number in spread(sim, 40, 8):
        removes = sim.chance(0.5)
        if not server.up:
            continue
        if removes and len(server.objects):
            server.remove.insert(sim.choose(sorted(server.objects)))
        else:
            server.create.insert(number)
    sim.must(lambda: set(informer.cache) == set(server.objects), within_s=15, name="the cache has just the objects that exist")

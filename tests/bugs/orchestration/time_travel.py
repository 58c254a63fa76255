"""A kubelet keeps in memory which version of the cluster's state it has seen. After a restart it believes an API server that lags.

Needs: an API server misses that the pod moves, and the kubelet that gave the pod up restarts and asks this server first.
It then starts the pod again, while the other kubelet runs it. The repair stores the version on disk.
Source: Kubernetes, pull requests 67998 and 83520, on going back in time (https://github.com/kubernetes/kubernetes/pull/83520).
Kubernetes chose another repair: the first read after a start is a quorum read.
"""

from bloompy import Bloom, channel, interface, invariant, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

SERVERS = ("api1", "api2")
NOBODY = ""


class Wire(Bloom):
    update = channel("@to, version: int, host")  # the store tells an API server which kubelet must run the pod
    poll = channel("@to, kubelet")  # a kubelet asks an API server for that
    answer = channel("@to, version: int, host")  # the API server answers from its cache
    stopped = channel("@to, kubelet, version: int")  # this kubelet has stopped the pod, as that version demands


class Store(Wire):
    move = interface.input("no: int")  # an operator moves the pod to the other kubelet
    beat = periodic(0.25)
    # The host must run the pod. During a move the host is NOBODY, until the previous host has stopped it.
    pod = table("-> version: int, host, previous", default=(1, "k1", NOBODY), durable=True)

    @rule
    def schedule(self):
        self.pod <+- ((self.pod.version + 1, NOBODY, self.pod.host) for _ in self.move if self.pod.host != NOBODY)
        self.pod <+- ((self.pod.version + 1, "k2" if s.kubelet == "k1" else "k1", NOBODY)
                      for s in self.stopped if s.kubelet == self.pod.previous and s.version == self.pod.version)
        self.update <~ ((to, self.pod.version, self.pod.host) for _ in self.beat for to in SERVERS)


class ApiServer(Wire):
    cache = table("-> version: int, host", default=(0, NOBODY))  # the newest state that this server knows

    @rule
    def serve(self):
        self.cache <+- ((u.version, u.host) for u in self.update
                        if u.version > self.cache.version and not any(o.version > u.version for o in self.update))
        self.answer <~ ((p.kubelet, self.cache.version, self.cache.host) for p in self.poll)


def kubelet(durable):
    class Kubelet(Wire):
        beat = periodic(0.25)
        # The newest state that this kubelet knows. It runs the pod while it is the host.
        seen = table("-> version: int, host", default=(0, NOBODY), durable=durable)

        @rule
        def follow(self):
            self.poll <~ ((SERVERS[int(self.rand * len(SERVERS))], self.me) for _ in self.beat)  # through a load balancer
            self.seen <+- ((a.version, a.host) for a in self.answer
                           if a.version > self.seen.version and not any(o.version > a.version for o in self.answer))
            self.stopped <~ (("store", self.me, s.version) for _ in self.beat for s in self.seen if s.host == NOBODY)

        @invariant(scope="cluster")
        def one_kubelet_runs_the_pod(self):
            ((x.at_node, y.at_node) for x in self.seen for y in self.seen
             if x.host == x.at_node and y.host == y.at_node and x.at_node < y.at_node)

    return Kubelet


BUGGY, REPAIRED, FAULTS = kubelet(False), kubelet(True), Faults.mix(crashes=2, partitions=2)
WITNESS = "bloompy1:eNoti0EKwCAMBP-y5yBqsZ8JHkRaGixVNP-nKXRPwwzLnpgxylRR6Q-IfSYObqfNJWIs7fOAKZQhweAs9zryJ-os67IDWgRBpTZQTFa8C_TXbHsB3CgdsQ"


def scenario(sim, program):
    store = sim.add(Store, "store")
    for name in SERVERS:
        sim.add(ApiServer, name)
    for name in ("k1", "k2"):
        sim.add(program, name)
    for number in spread(sim, 4, 7):
        if store.up:
            store.move.insert(number)
    sim.run(for_s=1)

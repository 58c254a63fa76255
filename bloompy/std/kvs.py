"""Key-value stores: their common interface, a store on one node, and a client and a server for using a store over the network.

The interface follows "Consistency Analysis in Bloom: a CALM and Collected Approach" (Alvaro, Conway, Hellerstein, Marczak; CIDR 2011,
section 4.1).
"""

from bloompy import Bloom, agg, interface, module, param, row, rule, scratch, table
from bloompy.std.fifo import FifoDelivery


class KeyValueProtocol(Bloom):
    """The interface of all key-value stores. The caller gives each request a unique name, in the column `request`.

    Inputs:
        put: set the value of a key.
        get: read the value that a key had before the puts of the same tick.

    Outputs:
        response: a request is done, and its effect is on disk. The response to a get has the value, or None if the key has none.
    """

    put = interface.input("request -> key, value")        # a request to write a value
    get = interface.input("request -> key")               # a request to read a value
    response = interface.output("request -> key, value")  # a finished request, with the value that it wrote or read


class KeyValueStore(KeyValueProtocol):
    """A linearizable key-value store on the disk of one node.

    A tick applies first its gets, then its deletes, then its puts. If a key has several puts, the put with the greatest `request` wins.

    Inputs:
        delete: remove the value of a key. The response has the value None.

    There is only one copy, so the store is unavailable while its node is down. `KeyValueClient` has an example.
    """

    __exact_tables__ = ("store",)  # A put of False replaces a stored 0, although the two rows are equal.

    delete = interface.input("request -> key")  # a request to remove a key

    store = table("key -> value", durable=True, default=None)  # the current value of a key
    last = scratch("key -> request")                           # the put that wins among this tick's puts for a key

    @rule
    def write(self) -> None:
        # The puts of one tick are concurrent, so any of them may win. Choosing one avoids a key conflict in `store`.
        self.last <= (row(p, request=agg.max(p.request)) for p in self.put)
        self.store <+- (row(p) for p in self.put if p.request == self.last[p.key].request)
        self.store <- (d.key for d in self.delete)

    @rule
    def respond(self) -> None:
        # Answer at once: a tick commits before its outputs leave the node. Gets read `store` before the changes of this tick.
        self.response <= self.put
        self.response <= (row(d, value=None) for d in self.delete)
        self.response <= (row(g, value=self.store[g.key].value) for g in self.get)


class Served(KeyValueProtocol):
    """A mixin that lets clients on other nodes use a store: `class Server(Served, SomeStore)`.

    The server applies each request of a client once, and in order. Messages may be lost or repeated, and both sides may crash.

    Params:
        retry_s: seconds before an unacknowledged response is resent.
    """

    retry_s = param(0.5)
    session = module(FifoDelivery, retry_s=retry_s)

    @rule
    def serve(self) -> None:
        # Turn each client message into a request named (client, no). FIFO delivery passes on each message once, and in order.
        self.put <= (((client, no), key, value) for client, no, (op, key, value) in self.session.received if op == "put")
        self.get <= (((client, no), key) for client, no, (op, key, _) in self.session.received if op == "get")

    @rule
    def reply(self) -> None:
        # Send each response to its client. A client's request is named by a tuple (client, no). Requests with other names are local.
        self.session.send <= ((r.request[0], r.request[1], (r.key, r.value)) for r in self.response if type(r.request) is tuple)


class KeyValueServer(Served, KeyValueStore):
    """A `KeyValueStore` that clients on other nodes can use."""

    @rule
    def serve_deletes(self) -> None:
        # `Served` handles puts and gets. This store also supports deletes.
        self.delete <= (((client, no), key) for client, no, (op, key, _) in self.session.received if op == "delete")


class KeyValueClient(Bloom):
    """A client of one or more stores on other nodes.

    Inputs:
        request: send a request to a server. `op` is "put" or "get"; a `KeyValueServer` also accepts "delete". Use each `no` once.

    Outputs:
        response: the server's answer to request `no`.

    Params:
        retry_s: seconds before an unacknowledged request is resent.

    Here the server is down for three seconds. It still applies each request once, and in order:

        from bloompy.sim import Simulation
        from bloompy.std import KeyValueClient, KeyValueServer

        sim = Simulation()
        server, client = sim.add(KeyValueServer, "server"), sim.add(KeyValueClient, "client")
        values = []

        async def work():
            for no, (op, value) in enumerate([("put", "v1"), ("get", None), ("delete", None), ("get", None)]):
                if no == 1:
                    server.crash(down_s=3)
                reply = await client.call("request", (no, "server", op, "k", value), reply="response", timeout_s=60)
                values.append(reply.value)

        sim.spawn(work)
        sim.settle()
        assert values == ["v1", "v1", None, None]
    """

    # A request to send to a server.
    request = interface.input("no: int -> server: str, op: str, key, value")
    # A server's answer to the request with the same `no`.
    response = interface.output("no: int -> key, value")
    retry_s = param(0.5)
    session = module(FifoDelivery, retry_s=retry_s)

    @rule
    def ask(self) -> None:
        # FIFO delivery retries and removes duplicates in both directions, so each request gets exactly one response.
        self.session.send <= ((r.server, r.no, (r.op, r.key, r.value)) for r in self.request)
        self.response <= ((no, key, value) for _, no, (key, value) in self.session.received)

"""What stands around the samples of docstrings, which show only what they are about. SAMPLE is where the sample goes."""

from __future__ import annotations

_SHOP = """
from bloompy import Bloom, Node, bootstrap, migration, row, rule, scratch, table
class Shop(Bloom):
"""

_COMMIT = """
from bloompy import Bloom, channel, interface, param, rule, row, table
from bloompy.testing.model_checker import Model
class Manager(Bloom):
    rms = param(())
    outcome = table("what")
class Resource(Bloom):
    prepare = interface.input("yes")
    outcome = table("what")
    @rule
    def decide(self):
        self.outcome <= (p.yes for p in self.prepare)
"""

_ECHO = """
from bloompy import Bloom, Node, channel, rule, row
class Echo(Bloom):
    put = channel("@to, no: int -> k, v")
    response = channel("@to, no: int -> k, v")
    @rule
    def reply(self):
        self.response <~ (row(p) for p in self.put)
"""

_CART = """
from bloompy import Bloom, interface, rule, table
class Cart(Bloom):
    add = interface.input("who, item")
    checkout = interface.input("who")
    held = table("item")
    @rule
    def keep(self):
        self.held <= (a.item for a in self.add)
"""

_STORE = """
from bloompy.sim import Faults, Simulation
from bloompy.std import KeyValueClient, KeyValueServer, KeyValueStore as Store
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy.testing.histories import INCONSISTENT, History, Model, Operation, Recorder, linearizable, models
"""

_GRAPH = """
from bloompy import Bloom, rule, scratch, table
from bloompy.testing import assert_rows, rows_of
class Routes(Bloom):
    link = table("src, dst -> cost: int")
    path = scratch("src, dst, hop, cost")
    best = scratch("src, dst -> cost: lmin")
    @rule
    def paths(self):
        self.best <= (l for l in self.link if l.src == "a")
        self.best <= ((b.src, l.dst, b.cost + l.cost) for b in self.best for l in self.link(src=b.dst))
program = Routes()
"""

_STAGES = _GRAPH + """
from bloompy.stages import staged, traced
SAMPLE
"""

_NETWORKS = """
from bloompy.sim import Simulation
from bloompy.std import Routing, Trees
from bloompy.testing import check_global, together
from bloompy.testing.networks import Network, links
SAMPLE
"""
_SIMULATED = """
from bloompy_mr import JobTracker
from bloompy_mr.policies import jobtracker_class
from bloompy_mr.simulation import *
jobs = [SimulatedJob(maps=4, map_s=10)]
SAMPLE
"""

_PATHS = """
from bloompy import Bloom, Node, Row, channel, expired, interface, invariant, key, lattice, module, param, periodic, rule, scratch, table
from bloompy.testing import assert_rows
class Graph(Bloom):
    link = table("src, dst")
    path = scratch("src, dst")
    @rule
    def paths(self):
        self.path <= self.link
        self.path <= ((l.src, p.dst) for l in self.link for p in self.path(src=l.dst))
graph = Graph()
"""

_DECLARATION = f"""{_PATHS}
SAMPLE
for program in [value for value in globals().values() if isinstance(value, type) and value.__module__ == __name__]:
    if issubclass(program, Bloom):
        program().tick()
"""

_SALES = """
from bloompy import Bloom, agg, rule, scratch, table
class Sales(Bloom):
    sale = table("shop, item -> price: int")
    {name} = scratch("group -> result")
    @rule
    def summarize(self):
        SAMPLE
sales = Sales()
sales.sale.insert(("x", "tea", 3), ("x", "jam", 5), ("y", "tea", 2))
sales.tick()
assert dict(sales.{name}.rows()) == {expected}
"""

_GOSSIP = """
from bloompy import Bloom, channel, interface, param, periodic, rule, table
from bloompy.sim import Faults, Simulation
from bloompy.std import KeyValueStore
from bloompy.testing import exhaustive, lineage_driven, random_faults
from bloompy.testing.model_checker import Model
class Broadcast(Bloom):
    peers = param(("a", "b", "c"))
    post = interface.input("text")
    share = channel("@to, text")
    log = table("text")
    @rule
    def spread(self):
        self.log <= self.post
        self.log <= (s.text for s in self.share)
        self.share <~ ((peer, p.text) for p in self.post for peer in self.peers if peer != self.me)
class Gossip(Broadcast):
    resend = periodic(1.0)
    @rule
    def repeat(self):
        self.share <~ ((peer, l.text) for _ in self.resend for l in self.log for peer in self.peers if peer != self.me)
"""

_EMPTY_SIMULATION = f"{_GOSSIP}\nsim = Simulation()\nSAMPLE\n"

_CLUSTER = f"""{_GOSSIP}
sim = Simulation()
a, b, c = (sim.add(Gossip, name) for name in "abc")
SAMPLE
sim.run(for_s=1)
"""

_TEST = f"""{_GOSSIP}
SAMPLE
(test,) = [value for name, value in globals().items() if name.startswith("test_")]
test()
"""

_MODEL = f"""{_GOSSIP}
model = Model(allow="no properties")
for name in "ab":
    model.add(Broadcast, name, peers=("a", "b"))
model.input("a", "post", ("hello",))
SAMPLE
assert model.explore().ok
"""

_OFFICE_MODEL = """
from bloompy import Bloom, operation, table
from bloompy.testing.model_checker import Model
from bloompy.testing.histories import linearizable, models

class Office(Bloom):
    sold = table("seat: int -> owner: str", public=True)

    @operation
    def book(self, seat: int, buyer: str) -> str:
        if seat in self.sold:
            return self.sold[seat].owner
        self.sold <+ (seat, buyer)
        return buyer

model = Model(allow="no properties")
"""

_MODEL_WITH_TIMERS = f"""{_GOSSIP}
model = Model(allow="no properties")
model.add(Gossip, "a", peers=())
model.input("a", "post", ("hello",))
SAMPLE
assert model.explore().ok
"""

_ELECTION = """
from bloompy import Bloom, bootstrap, table
from bloompy.testing.model_checker import Model
class Alone(Bloom):
    leader = table("name")
    @bootstrap
    def lead(self):
        self.leader <+ [(self.me,)]
model = Model()
model.add(Alone, "a")
SAMPLE
"""

_REGISTER = """
from bloompy import Bloom, channel, interface, rule, table
from bloompy.sim import Simulation
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy.testing.histories import Recorder, linearizable, models
from bloompy.testing.model_checker import Model
class Register(Bloom):
    write = interface.input("no -> value")
    read = interface.input("no -> value")
    done = interface.output("no -> value")
    cell = table("-> value", default=0)
    @rule
    def serve(self):
        self.cell <+- (w.value for w in self.write)
        self.done <= ((w.no, None) for w in self.write)
        self.done <= ((r.no, self.cell.value) for r in self.read)
class RegisterProtocol(Bloom):
    request = channel("@server, client, no -> function, argument")
    response = channel("@client, no -> value")
class RegisterServer(RegisterProtocol):
    __batch__ = "message"
    cell = table("-> value", default=0)
    @rule
    def serve(self):
        self.cell <+- (r.argument for r in self.request if r.function == "write")
        self.response <~ ((r.client, r.no, self.cell.value) for r in self.request)
def ask(client, number, function, argument):
    return Ask(function, (number, argument), "done", lambda reply: reply.value)
def is_linearizable(history):
    return linearizable(history, models.register(0))
sim = Simulation()
model = Model()
"""

_REGISTER_CLIENT = """
model.add(Register, "a")
model.client("a", [("write", 1), ("read", None)], ask)
"""


def _each(around: str, prefix: str, names: str) -> dict[str, str]:
    """Give several samples the same surroundings."""
    return {f"{prefix}.{name}": around for name in names.split()}


_DECLARATIONS = "bloompy.language.declarations"
_DESCRIPTION = "bloompy.testing.model_checker.description"
_MODEL_METHODS = f"{_DESCRIPTION}.model.ModelDescription"
_PROPERTY_METHODS = f"{_DESCRIPTION}.requirements.RequirementDescription"
_WORK_METHODS = f"{_DESCRIPTION}.work.WorkDescription"
_SERVICE_METHODS = f"{_DESCRIPTION}.services.ServiceDescription"

# The samples of the names on docs/reference/core.md.
_CORE = {
    **_each(f"{_PATHS}\nSAMPLE\n", "bloompy.program.bloom", "Bloom Bloom.tick Bloom.why Bloom.why_not Bloom.dataflow"),
    **_each(_DECLARATION, f"{_DECLARATIONS}.collection_functions", "table expired scratch channel interface.input interface.output periodic"),
    **_each(_DECLARATION, _DECLARATIONS, "params.param inner_programs.module collection_classes.Collection.insert"),
    **_each(_DECLARATION, "bloompy.language.compiler.rule_decorators", "rule invariant"),
    **_each(_DECLARATION, "bloompy.lattices.kinds", "lmax lset lmap"),
    "bloompy.schema.row_class_columns.key": _DECLARATION,
    "bloompy.values.aggregate_stubs.count": _SALES.format(name="sales_per_shop", expected={"x": 2, "y": 1}),
    "bloompy.values.aggregate_stubs.sum": _SALES.format(name="revenue", expected={"x": 8, "y": 2}),
    "bloompy.values.aggregate_stubs.argmin": _SALES.format(name="cheapest", expected={"tea": "y", "jam": "x"}),
    "bloompy.values.aggregate_stubs.argmax": _SALES.format(name="priciest", expected={"x": "jam", "y": "tea"}),
    **_each(_EMPTY_SIMULATION, "bloompy.sim", "simulation.Simulation core.node_creation.NodeCreation.add faults.Faults faults.Faults.mix"),
    **_each(_EMPTY_SIMULATION, "bloompy.sim.node", "SimNode SimNode.call"),
    **_each(_CLUSTER, "bloompy.sim", "simulation.Simulation.must simulation.Simulation.picture node.SimNode.crash"),
    **_each(_CLUSTER, "bloompy.sim.core.event_loop.EventLoop", "run run_until at spawn"),
    **_each(_CLUSTER, "bloompy.sim.core.manual_faults.ManualFaults", "partition hold"),
    **_each(_CLUSTER, "bloompy.sim.core.assertions.Assertions", "always sometimes"),
    **_each(_CLUSTER, "bloompy.sim.core.simulation.SimulationCore", "why why_not"),
    **_each(_TEST, "bloompy.testing.decorators", "random_faults lineage_driven exhaustive"),
    "bloompy.testing.text_tables.assert_rows": f"{_PATHS}\ngraph.link.insert(('a', 'b'), ('b', 'c'))\ngraph.tick()\nSAMPLE\n",
    f"{_MODEL_METHODS}.add": f"{_GOSSIP}\nmodel = Model()\nSAMPLE\n",
    f"{_MODEL_METHODS}.crash": _MODEL,
    f"{_WORK_METHODS}.input": _MODEL,
    **_each(_MODEL, _PROPERTY_METHODS, "always sometimes leads_to"),
    **_each(_MODEL_WITH_TIMERS, _MODEL_METHODS, "timer timeouts"),
    **_each(f"{_ELECTION}\nassert model.explore().ok\n", _PROPERTY_METHODS, "eventually eventually_always"),
    f"{_WORK_METHODS}.client": f"{_REGISTER}\nSAMPLE\nmodel.every_history('correct', is_linearizable)\nassert model.explore().ok\n",
    **_each(f"{_OFFICE_MODEL}\nSAMPLE\nassert model.explore().ok\n", _SERVICE_METHODS, "add_client linearizable"),
    "bloompy.testing.histories.models.service": f"{_OFFICE_MODEL}\nSAMPLE\nassert model.explore().ok\n",
    f"{_PROPERTY_METHODS}.every_history": f"{_REGISTER}{_REGISTER_CLIENT}\nSAMPLE\nassert model.explore().ok\n",
    f"{_DESCRIPTION}.view.View": _MODEL.replace("SAMPLE", "SAMPLE\nmodel.sometimes('arrives', everyone_who_is_up_has_the_post)"),
    f"{_DESCRIPTION}.view.View.all": f"{_ELECTION}\nmodel.always('safe', at_most_one_leader)\nassert model.explore().ok\n",
    "bloompy.testing.fault_search.random_clients.Ask": f"{_REGISTER}\nSAMPLE\n{_REGISTER_CLIENT}",
    "bloompy.testing.fault_search.random_clients.Clients": f"{_REGISTER}\nSAMPLE\n",
    "bloompy.testing.histories.linearizability.linearizable": f"""{_REGISTER}
recorder = Recorder()
with recorder.operation("c1", "write", 1) as operation:
    operation.ok()
with recorder.operation("c2", "read") as operation:
    operation.ok(1)
SAMPLE
""",
    "bloompy.runtime.node.Node.call": """
import asyncio
from bloompy import Node
from bloompy.std import KeyValueStore
async def main():
    SAMPLE
asyncio.run(main())
""",
    "bloompy.runtime.node.Node.ask": f"""{_PATHS}
import asyncio
graph.link.insert(("a", "b"), ("b", "c"))
graph.tick()
async def main():
    async with Node(graph) as node:
        SAMPLE
    assert len(rows) == 2
asyncio.run(main())
""",
}

AROUND = {
    **_CORE,
    "bloompy.testing.networks": _NETWORKS,
    "bloompy.testing.networks.Network": _NETWORKS,
    "bloompy.testing.networks.check_global": _NETWORKS,
    "bloompy.testing.centralized_evaluation.together": _NETWORKS,
    "bloompy.stages": _STAGES,
    "bloompy.stages.catalog.Stage": "from bloompy import rule\nfrom bloompy.stages import Stage\nSAMPLE\n",
    "bloompy.stages.rules_from_text.stated": _GRAPH + "from bloompy.stages import stated\nprogram = Routes.program_ir\nSAMPLE\n",
    "bloompy.std.system_r.join_orders": _GRAPH + "from bloompy.std import join_orders\nroutes = Routes()\nSAMPLE\n",
    "bloompy.stages.stage_combinators.staged": _STAGES,
    "bloompy.stages.tracing.traced": _STAGES,
    "bloompy.inspection.monitoring.rows_per_rule.counts": _GRAPH + "from bloompy.inspection.monitoring import counts\nSAMPLE\n",
    "bloompy.stages.localize.subscription_rules": """
from bloompy import Bloom, module, rule, scratch, table
from bloompy.std import Mirror
class Written(Bloom):
    mirror = module(Mirror)
    link = table("to")
    dist = scratch("node, to, cost")
    dist_asked = scratch("asker")
    dist_copy = scratch("node, to, cost")
    @rule
    def distances(self):
        SAMPLE
""",
    "bloompy.values.aggregate_stubs.aggregate": """
import statistics
from bloompy import Bloom, aggregate, rule, scratch, table
SAMPLE
class Firm(Bloom):
    person = table("name -> department, pay")
    middle = scratch("department -> pay")
    @rule
    def pay(self):
        self.middle <= ((p.department, median(p.pay)) for p in self.person)
""",
    "bloompy.language.declarations.row_function.row": f"""{_SHOP}
    attempt = table("no -> path")
    fqpath = table("path")
    fault = scratch("no -> order, code")
    @rule
    def faults(self):
        SAMPLE
""",
    "bloompy.language.compiler.rule_decorators.bootstrap": f"{_SHOP}\n    user = table('name -> may', durable=True)\n    SAMPLE\n",
    "bloompy.language.compiler.rule_decorators.migration": f"""{_SHOP}
    old_price = table("item -> euros", durable=True)
    price = table("item -> cents", durable=True)
    SAMPLE
""",
    "bloompy.std.delivery": """
from bloompy import Bloom, interface, module, rule, table
from bloompy.std import BestEffortDelivery
class Mail(Bloom):
    post = interface.input("to: str, no -> text")
    inbox = table("src, text")
    SAMPLE
""",
    "bloompy.language.analysis.became.became": f"{_GRAPH}\nfrom bloompy.language.analysis.became import became\nRoutes = type(program)\nSAMPLE\n",
    "bloompy.stages.row_reclamation.reclaimed": f"{_CART}\nfrom bloompy.stages import reclaimed\nSAMPLE\n",
    "bloompy.language.analysis.checking.check": f"{_CART}\nfrom bloompy.language.analysis.checking import check\nSAMPLE\n",
    "bloompy.testing.confluence.check_confluence": f"{_CART}\nfrom bloompy.testing.confluence import check_confluence\nSAMPLE\n",
    "bloompy.lattices.base.Lattice": "from bloompy import lattice\nSAMPLE\n",
    "bloompy.lattices.monotone_functions.monotone": "from bloompy import lattice\nSAMPLE\n",
    "bloompy.testing.laws": """
from hypothesis import strategies as st
from bloompy import lattice
class lmaxpair(lattice.Lattice):
    bottom = (0, 0)
    @staticmethod
    def merge(a, b):
        return (max(a[0], b[0]), max(a[1], b[1]))
def swapped(pair):
    return pair[1], pair[0]
SAMPLE
test_my_lattice()
""",
    "bloompy_mr.flows.input_file_collections.files": "from bloompy_mr import files\nSAMPLE\n",
    "bloompy_mr.flows.flow.Flow": "from bloompy import agg, interface, rule\nfrom bloompy_mr import Flow, files\nSAMPLE\n",
    "bloompy.schema.schema.Row": "from bloompy import Row, key\nSAMPLE\n",
    "bloompy.inspection.monitoring.metrics.gauge": "from bloompy.inspection.monitoring import gauge\nSAMPLE\n",
    "bloompy.inspection.monitoring.http_endpoints.Monitor": f"""{_ECHO}
from bloompy.inspection.monitoring import Monitor
program = Echo()
run, Node.run = Node.run, lambda node: None
try:
    SAMPLE
finally:
    Node.run = run
""",
    "bloompy.runtime.node.Node": f"""{_ECHO}
import asyncio
from bloompy import table
class Store(Echo):
    data = table("k -> v", durable=True)
program = Store()
async def main():
    SAMPLE
asyncio.run(main())
""",
    "bloompy.runtime.node_lifecycle.NodeLifecycle.start": f"""{_ECHO}
program = Echo()
SAMPLE
""",
    "bloompy.runtime.clients.peer.ProtocolPeer": """
import asyncio
from bloompy import Bloom, Node, channel, rule, row
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports import MemoryNetwork
class Server(Bloom):
    ask = channel("@node: str, client: str, no: int")
    told = channel("@client: str, no: int -> x")
    @rule
    def reply(self):
        self.told <~ (row(a, x=1) for a in self.ask)
async def main():
    network = MemoryNetwork()
    transport = network.join("peer")
    async with Node(Server(), transport=network.join("127.0.0.1:0")):
        SAMPLE
asyncio.run(main())
""",
    "bloompy.runtime.transports.memory.MemoryNetwork": f"""{_ECHO}
import asyncio
from bloompy.runtime.transports import MemoryNetwork
Server = Client = Echo
async def main():
    SAMPLE
asyncio.run(main())
""",
    "bloompy.runtime.web.server.WebServer": """
import asyncio
from bloompy.runtime.web.messages import text
from bloompy.runtime.web.server import WebServer
async def answer(request):
    return text("hello")
async def main():
    SAMPLE
asyncio.run(main())
""",
    "bloompy.runtime.stores.embedded.EmbeddedStore": f"{_SHOP}\n    item = table('name', durable=True)\nfrom bloompy.runtime.stores import EmbeddedStore\nprogram = Shop()\nSAMPLE\n",
    "bloompy.testing.model_checker.model.Model": f"{_COMMIT}\nSAMPLE\n",
    "bloompy.testing.decorators": "from bloompy.sim import Faults\nfrom bloompy.testing import random_faults\nSAMPLE\n",
    "bloompy.testing.fault_search.random_clients": f"""{_STORE}
sim = Simulation()
sim.add(KeyValueServer, "server")
Protocol = KeyValueClient
def draw(number):
    return ("put", ("x", number)) if sim.chance(0.5) else ("get", "x")
def ask(client, number, function, argument):
    key, value = argument if function == "put" else (argument, None)
    return Ask("request", (number, "server", function, key, value), "response", lambda row: row.value)
SAMPLE
""",
    "bloompy.testing.histories.history.History": f"{_STORE}\nSAMPLE\n",
    "bloompy.testing.histories.models": f"{_STORE}\nSAMPLE\n",
    "bloompy.testing.histories.recorder.Recorder": f"""{_STORE}
import asyncio
from types import SimpleNamespace
class client:
    async def call(*arguments, **options):
        return SimpleNamespace(value=1)
sim = Simulation()
async def main():
    SAMPLE
asyncio.run(main())
""",
    "bloompy.testing.strategies": f"{_GRAPH}\nSAMPLE\n",
    "bloompy.testing.text_tables": f"{_GRAPH}\nSAMPLE\n",
    "bloompy.inspection.ui": f"{_STORE}\nsim = Simulation()\nsim.add(Store, 'a')\nsim.settle()\nSAMPLE\n",
    "bloompy.inspection.ui.derivation_builder.DerivationBuilder": f"{_GRAPH}\nfrom bloompy.inspection.ui.derivation_builder import DerivationBuilder\nSAMPLE\n",
    "bloompy.testing.fault_search.pages.showing.save": f"{_STORE}\nsim = Simulation()\nsim.add(Store, 'a')\nsim.settle()\nSAMPLE\n",
    "bloompy_fs.blocking.Client": """
from pathlib import Path
from bloompy_fs.cluster import LocalCluster
Path("words.txt").write_text("some words")
with LocalCluster(datanodes=1) as cluster:
    def Client(address):
        client = cluster.client(replication=1)
        client.mkdir("/books")
        return client
    SAMPLE
""",
    "bloompy_fs.common.operation_dispatch": "from bloompy import scratch\nSAMPLE\n",
    "bloompy_fs.common.operation_dispatch.Operations": """
from bloompy import Bloom, row, rule, scratch
class Names(Bloom):
    attempt = scratch("session, reqid -> op, path, args")
    to_rename = scratch("session, reqid -> path, target, into, replace")
    @rule
    def fill(self):
        SAMPLE
""",
    "bloompy_paxos.snapshots": """
from bloompy import Bloom, agg, interface, module, rule, table
class Log(Bloom):
    image = interface.input("name -> rows")
    wanted = interface.output("no")
    restoring = interface.output("no")
    restored = interface.output("no -> table, rows")
class Program(Bloom):
    log = module(Log)
    T = table("key -> value")
    @rule
    def added(self):
        SAMPLE
""",
    "bloompy_mr": "from pathlib import Path\nPath('books').mkdir()\nPath('books/one.txt').write_text('a b a')\nSAMPLE\n",
    "bloompy_mr.client.Client.executor": """
from bloompy_mr import LocalCluster
with LocalCluster() as cluster:
    client = cluster.client
    SAMPLE
assert squares[9] == 81
""",
    "bloompy_mr.simulation.comparison.compare": _SIMULATED,
    "bloompy_mr.simulation.cdf_plot.cdfs": _SIMULATED,
    "bloompy_mr.simulation.simulator.simulate": _SIMULATED,
    "bloompy_mr.simulation.simulator.Simulator": _SIMULATED,
    "bloompy_paxos.client.Client": """
from bloompy_paxos import LocalCluster
with LocalCluster(1) as cluster:
    def Client(addresses):
        return cluster.client()
    SAMPLE
""",
    "bloompy_paxos.cluster.LocalCluster": "from bloompy_paxos import LocalCluster\nSAMPLE\n",
    "bloompy_paxos.simulation.SimulatedGroup": """
from bloompy.testing.histories import linearizable, models
from bloompy_paxos import SimulatedGroup
SAMPLE
""",
    "bloompy_paxos.rules.state.ReplicatedState": """
from bloompy import agg, row, rule, scratch, table
from bloompy_paxos import ReplicatedState
SAMPLE
""",
}

"""No protocol of `bloompy.std` gets slower or larger with its history, with a backlog, or with more nodes than its work explains.

When you add a protocol, add its workload to `std_workloads.py`.
"""

import importlib
import pkgutil
from functools import partial

import pytest

from bloompy import Bloom, std
from bloompy.program import machine_of
from tests.engine.text_programs import written
from tests.growth.measuring import FACTOR, cost_of, excess, least
from tests.growth.std_workloads import WORKLOADS, Cluster

pytestmark = pytest.mark.slow

HISTORY = 60
BACKLOG = 40
NODES = 4

SEARCHES = (std.SystemR, std.Cascades)

REPETITIONS = 3
QUIET_S = 12
"""After this time, the soft state of the last operation has expired."""


def check(workload, sweep, too_fast):
    if sweep in workload.slower:
        assert too_fast, "this cost no longer grows too fast, so remove its reason from `slower`"
    else:
        assert not too_fast, too_fast


def after_history(workload, operations):
    cluster = Cluster(workload, workload.nodes)
    while cluster.started < operations:
        cluster.perform(20 if workload.has_backlog else 1)
    cluster.sim.run(for_s=QUIET_S)
    return cluster


def large_collections(cluster, rows):
    """Return the names of the declared collections that have at least this many rows at some node."""
    programs = [node.program for node in cluster.sim.up]
    return {
        collection.name
        for program in programs
        for collection in program.program_ir.collections
        if not collection.form and len(machine_of(program).evaluator.read(collection.name)) >= rows
    }


@pytest.mark.parametrize("name", WORKLOADS)
def test_a_long_history_costs_nothing(name):
    workload = WORKLOADS[name]
    clusters = {size: after_history(workload, size) for size in (HISTORY, FACTOR * HISTORY)}

    def operation(size):
        return least(cost_of(lambda: clusters[size].perform(1)) for _ in range(REPETITIONS))

    def idle_second(size):
        clusters[size].sim.run(for_s=QUIET_S)
        return least(cost_of(lambda: clusters[size].sim.run(for_s=1)) for _ in range(REPETITIONS))

    check(workload, "history", excess(operation, HISTORY, degree=0) or excess(idle_second, HISTORY, degree=0))
    assert large_collections(clusters[FACTOR * HISTORY], 2 * HISTORY) == workload.keeps.keys()


@pytest.mark.parametrize("name", [name for name, workload in WORKLOADS.items() if workload.has_backlog and "history" not in workload.slower])
def test_a_backlog_costs_the_sum_of_its_operations(name):
    workload = WORKLOADS[name]

    def burst(size, with_memory):
        cluster = Cluster(workload, workload.nodes)
        if workload.node_degree is not None:
            cluster.lose_an_operation()
        return cost_of(lambda: cluster.perform(size), with_memory=with_memory)

    # Tracing the memory is slow, so it gets a smaller backlog.
    too_fast = excess(partial(burst, with_memory=False), BACKLOG, degree=1) or excess(partial(burst, with_memory=True), 4, degree=1)
    check(workload, "backlog", too_fast)


@pytest.mark.parametrize(("protocol", "payload"), [(std.FifoDelivery, (0, "text")), (std.CausalDelivery, (0, "text", ()))])
def test_a_message_costs_the_same_however_many_wait_behind_it(protocol, payload):
    """This is stricter than the sum over a backlog, in which the work of sending can hide a scan."""

    def next_message(waiting):
        receiver = protocol("b")
        receiver.net.message.insert(*(("b", "a", seq, payload) for seq in range(1, waiting + 1)))
        for _ in range(30):
            receiver.tick()
        cost = least(cost_of(receiver.tick) for _ in range(REPETITIONS))
        assert len(receiver.received) == 1
        assert len(receiver.early) > waiting / 2
        return cost

    assert excess(next_message, 100, degree=0) == {}


@pytest.mark.parametrize("name", [name for name, workload in WORKLOADS.items() if workload.node_degree is not None])
def test_more_nodes_cost_what_their_messages_do(name):
    workload = WORKLOADS[name]

    def operation_and_heartbeats(node_count):
        cluster = Cluster(workload, node_count)

        def work():
            cluster.start()
            cluster.sim.run(for_s=1)

        # A node plans each rule when it first runs, which must not hide the cost of the operation.
        work()
        finished = cluster.finished
        cost = cost_of(work)
        assert cluster.finished > finished
        return cost

    check(workload, "nodes", excess(operation_and_heartbeats, NODES, workload.node_degree))


@pytest.mark.parametrize("search", SEARCHES)
def test_a_search_for_join_orders_costs_the_sum_of_its_rules(search):
    def cost_at(rules):
        joins = (f"self.out <= (a.x + {i} for a in self.t for b in self.t(x=a.y) for c in self.t(x=b.y))" for i in range(rules))
        program = written("\n".join(['t, out = table("x, y"), scratch("x")', *joins]))
        return cost_of(search(described=program.program_ir).tick)

    assert excess(cost_at, 5, degree=1) == {}


def test_every_protocol_has_a_workload():
    modules = [importlib.import_module(f"bloompy.std.{found.name}") for found in pkgutil.iter_modules(std.__path__)]
    classes = {value for module in modules for value in vars(module).values() if isinstance(value, type) and issubclass(value, Bloom)}
    protocols = {cls for cls in classes if cls.__module__.startswith("bloompy.std.")}
    programs = [program for workload in WORKLOADS.values() for program in (workload.program, workload.server) if program]
    assert protocols <= {base for program in (*programs, std.Mirror, *SEARCHES) for base in program.__mro__}

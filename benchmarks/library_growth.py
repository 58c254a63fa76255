"""Times the operations of the library that once grew faster than their work, at two sizes.

    python -m benchmarks.library_growth

The figures are CPU seconds. `tests/growth` guards the same costs without a clock.
"""

import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from bloompy import Bloom, Node, interface, lattice, rule, scratch, table
from bloompy.sim import Simulation
from bloompy.std import CausalDelivery, Delivery, FifoDelivery, MajorityTally


class Reach(Bloom):
    link = table("src, dst")
    sees = scratch("src -> all: lset")

    @rule
    def spread(self) -> None:
        self.sees <= ((x.src, {x.dst}) for x in self.link)
        self.sees <= ((x.src, s.all) for x in self.link for s in self.sees(x.dst))


class Kept(Bloom):
    kept = table("key -> value", durable=True)
    whole = lattice.lmap(durable=True)
    clear = interface.input("no")

    @rule
    def forget(self) -> None:
        self.kept <- (k for _ in self.clear for k in self.kept)  # fmt: skip


def cpu_s(work: Callable[[], object]) -> float:
    """Return the CPU time of a call."""
    start = time.process_time()
    work()
    return time.process_time() - start


def ballots_after(earlier: int) -> float:
    """Time 200 ballots in a tally that has already counted some."""
    sim = Simulation(trace=False)
    tally = sim.add(MajorityTally, "tally", electorate=("a", "b", "c"))

    def hold(ballots: range) -> None:
        for ballot in ballots:
            tally.vote.insert(*((ballot, voter, "yes") for voter in "abc"))
            sim.run(for_s=0.02)

    hold(range(earlier))
    return cpu_s(lambda: hold(range(earlier, earlier + 200)))


def burst(protocol: type[Delivery], messages: int) -> float:
    """Time messages that all have to wait for the first, which is lost."""
    sim = Simulation(trace=False)
    sender, _ = (sim.add(protocol, name) for name in "ab")
    sim.partition("a", for_s=0.01)
    sender.send.insert(("b", 0, "text"))
    sim.run(for_s=0.02)
    sender.send.insert(*(("b", no, "text") for no in range(1, messages)))
    return cpu_s(lambda: sim.run(for_s=2))


def chain(nodes: int) -> float:
    """Time reachability through a set on a chain."""
    program = Reach()
    program.link.insert(*((i, i + 1) for i in range(nodes)))
    return cpu_s(program.tick)


def deletion(rows: int, by_rule: bool) -> float:
    """Time the deletion of all rows of a durable table, until the node has stopped."""
    with tempfile.TemporaryDirectory() as folder:
        store = Path(folder) / "rows.db"
        with Node(Kept(), store=store) as node:
            node.program.kept.insert(*((f"key{i}", i) for i in range(rows)))
        node = Node(Kept(), store=store).start()

        def delete() -> None:
            if by_rule:
                node.program.clear.insert(1)
            else:
                node.program.kept.delete(*node.program.kept)
            node.stop()

        return cpu_s(delete)


def one_more_key(keys: int) -> float:
    """Time the addition of a key to a durable map, on average."""
    sim = Simulation(trace=False)
    node = sim.add(Kept, "a")

    def add(numbers: range) -> None:
        for number in numbers:
            node.whole.insert({number: number})
            sim.settle()

    node.whole.insert({i: i for i in range(keys)})
    add(range(keys, keys + 20))
    return cpu_s(lambda: add(range(keys + 20, keys + 120))) / 100


PROBES: dict[str, tuple[Callable[[int], float], int, int]] = {
    "200 ballots after n": (ballots_after, 100, 2_800),
    "a burst of n FIFO messages": (partial(burst, FifoDelivery), 200, 2_000),
    "a burst of n causal messages": (partial(burst, CausalDelivery), 200, 2_000),
    "sets on a chain of n nodes": (chain, 50, 500),
    "a caller deletes n durable rows": (partial(deletion, by_rule=False), 20_000, 200_000),
    "a rule deletes n durable rows": (partial(deletion, by_rule=True), 20_000, 200_000),
    "one more key in a durable map of n": (one_more_key, 1_000, 10_000),
}

if __name__ == "__main__":
    for name, (probe, small, large) in PROBES.items():
        probe(small)  # This compiles the rules.
        small_s, large_s = probe(small), probe(large)
        print(f"{name}: {small_s:.4f} s for {small:,}, {large_s:.4f} s for {large:,}, ratio {large_s / small_s:.1f}", flush=True)

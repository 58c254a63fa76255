"""Generators of unique ids. No id is ever given out twice in the cluster, even after a crash or a restore."""

from bloompy import Bloom, agg, interface, param, row, rule, scratch, table
from bloompy.errors import ParameterError
from bloompy.std.clock_floor import not_below_clock


class UniqueIds(Bloom):
    """A generator of ids that are unique in the cluster. An id pairs the node's address with a durable counter.

    Interface:
        ask: request an id, under any key. If you repeat a request, you get a new id.
        given: the id, a pair (address, number), in the same tick. The counter is on disk before the tick's messages leave. So an id that
            anybody has seen is never given out again, not even after a crash.

    Limits:

    - Every tick that gives ids writes to disk.
    - The numbers have gaps, because they keep up with the clock. After a restore or the loss of its disk, a node therefore repeats no id,
      unless its clock has been set back, too.
    - The ids of one node always grow, but those of different nodes are not in one order.

    Here the node loses power after every request, and its clock is set back. `Snowflakes` survives that, too:

        from bloompy.sim import Simulation
        from bloompy.std import Snowflakes, UniqueIds

        def ids(program, **parameters):
            sim = Simulation(start_s=1_600_000_000)
            given = []
            node = sim.add(program, "a", setup=lambda node: node.given.on_insert(lambda row: given.append(row.id)), **parameters)
            for number in range(3):
                node.ask.insert(number)
                sim.run(for_s=0.01)
                node.power_loss()
                node.restart()
                node.skew(-60 * number)
            return given

        assert ids(UniqueIds) == [("a", 1), ("a", 2), ("a", 3)]
        flakes = ids(Snowflakes, worker=5)
        assert flakes[0] < flakes[1] < flakes[2]
        assert [flake >> 12 & 1023 for flake in flakes] == [5, 5, 5]
    """

    ask = interface.input("request")                  # a request for an id
    given = interface.output("request -> id: tuple")  # the id for a request of this tick

    counter = table("-> next: int", durable=True, default=1)  # the next unused number
    place = scratch("request -> n")                           # a request's position among the requests of this tick, from 0
    granted = scratch("request -> number")                    # the number that a request gets
    last = scratch("-> number")                               # the greatest number that is given out in this tick

    @rule
    def ids(self) -> None:
        # The requests of a tick get consecutive numbers. The same tick commits the advanced counter, so no number is used twice.
        self.place <= (row(a, n=agg.rank(a.request)) for a in self.ask)
        self.granted <= (row(p, number=not_below_clock(self.counter.next, self.now) + p.n) for p in self.place)
        self.given <= (row(g, id=(self.me, g.number)) for g in self.granted)
        self.last <= (agg.max(g.number) for g in self.granted)
        self.counter <+- (x.number + 1 for x in self.last)


SEQUENCE_BITS = 12
"""The width of a snowflake's sequence number, which counts the ids within one millisecond."""
WORKER_BITS = 10
"""The width of a snowflake's worker number."""


def snowflake(stamp: int, worker: int) -> int:
    """Return the 64-bit id for a stamp. The worker number goes between the stamp's two parts.

    A *stamp* is the integer `milliseconds << SEQUENCE_BITS | sequence`.

    Raises:
        ParameterError: the worker number does not fit into its bits.
    """
    if not 0 <= worker < 1 << WORKER_BITS:
        raise ParameterError(f"Snowflakes(worker={worker!r}) would give some ids twice", hint="give each node a worker from 0 to 1023")
    milliseconds = stamp >> SEQUENCE_BITS
    sequence = stamp & ((1 << SEQUENCE_BITS) - 1)
    return (milliseconds << WORKER_BITS | worker) << SEQUENCE_BITS | sequence


class Snowflakes(Bloom):
    """A generator of 64-bit ids that grow roughly with time. An id has 41 bits of milliseconds, 10 of worker, and 12 of sequence.

    Params:
        worker: a number from 0 to 1023. Each node must have a different number.
        epoch_s: the Unix time that counts as 0. The default is the start of 2020.

    Interface:
        ask: request an id, under any key. If you repeat a request, you get a new id.
        given: the id, an integer, in the same tick.

    The ids of one node always grow, whatever its clock does. The node stores its last stamp (milliseconds and sequence) on disk, and always
    picks a greater one. (Twitter's Snowflake of 2010 rejects requests while its clock is behind, and can repeat ids if it restarts during
    that time.)

    `UniqueIds` has an example, and its limits apply.
    """

    worker = param(0)
    epoch_s = param(1_577_836_800)

    ask = interface.input("request")                # a request for an id
    given = interface.output("request -> id: int")  # the id for a request of this tick

    stamp = table("-> last: int", durable=True, default=0)  # the last stamp that was used; `snowflake` explains stamps
    place = scratch("request -> n")                         # a request's position among the requests of this tick, from 0
    granted = scratch("request -> stamp")                   # the stamp that a request gets

    def first_after(self, last: int, now: float) -> int:
        """Return the next stamp to use: the first stamp of the millisecond `now`, or `last + 1` if that is greater."""
        return max(last + 1, int((now - self.epoch_s) * 1000) << SEQUENCE_BITS)

    @rule
    def ids(self) -> None:
        # The requests of a tick get consecutive stamps. If the sequence bits overflow, they carry into the next millisecond. The same tick
        # commits the last stamp, so no stamp is used twice.
        self.place <= (row(a, n=agg.rank(a.request)) for a in self.ask)
        self.granted <= (row(p, stamp=self.first_after(self.stamp.last, self.now) + p.n) for p in self.place)
        self.given <= (row(g, id=snowflake(g.stamp, self.worker)) for g in self.granted)
        self.stamp <+- (agg.max(g.stamp) for g in self.granted)

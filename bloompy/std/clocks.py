"""Logical clocks: Lamport clocks and vector clocks, which stamp events so that a cause comes before its effects.

A vector clock is a `lattice.Map` from nodes to numbers. Each node merges all the vector clocks that it has seen into an `lmap` of `lmax`.

Lamport clocks are from "Time, Clocks, and the Ordering of Events in a Distributed System" (Lamport, CACM 21(7), 1978). Vector clocks are
from "Timestamps in Message-Passing Systems That Preserve the Partial Ordering" (Fidge, 1988) and "Virtual Time and Global States of
Distributed Systems" (Mattern, 1989).
"""

from collections.abc import Mapping
from typing import Any

from bloompy import Bloom, agg, interface, lattice, row, rule, scratch
from bloompy.lattices import Map


class LamportClock(Bloom):
    """A Lamport clock. It numbers the events of this node. If event A happened before event B, then B gets a greater number.

    Inputs:
        event: the name of an event on this node, such as sending a message. Events of one tick are numbered in the order of their names.
        witnessed: a time that came with a message. Events of the same tick get greater numbers.

    Outputs:
        stamped: the time of each event. Sorting by (time, address) puts the events of all nodes into one order.

    An event happened before another if it came earlier on the same node, or if a chain of messages led from the first to the second. The
    clock is durable, so its guarantee survives crashes, and lost, repeated or reordered messages.

    A Lamport time cannot show that two events are concurrent. `VectorClock` can, and has an example.
    """

    event = interface.input("event")             # an event to stamp
    witnessed = interface.input("time: int")     # a time from a received message
    stamped = interface.output("event -> time")  # an event of this tick, with its time

    clock = lattice.lmax(durable=True)  # the greatest time that this node has given out or witnessed
    turn = scratch("event -> place")    # an event's position among the events of this tick, from 0
    number = scratch("event -> time")   # the time that an event gets

    @rule
    def stamp(self) -> None:
        # A witnessed time advances the clock at once, so the events of this tick come after them. `max` turns the empty lattice value into
        # 0.
        self.clock <= (w.time for w in self.witnessed)
        self.turn <= (row(e, place=agg.rank(e.event)) for e in self.event)
        self.number <= (row(t, time=max(self.clock.value, 0) + 1 + t.place) for t in self.turn)
        # The new times are computed from the clock, so they can update it only in the next tick. The clock is durable, so it never goes
        # back.
        self.clock <+ (n.time for n in self.number)
        self.stamped <= self.number


class VectorClock(Bloom):
    """A vector clock. It stamps each event of this node so that you can tell exactly which events happened before it.

    Inputs:
        event: the name of an event on this node. Events of one tick follow each other in the order of their names.
        witnessed: a clock that came with a message. Events of the same tick come after that clock.

    Outputs:
        stamped: the clock of each event. Compare two clocks with `happened_before` and `concurrent`.

    A stamp is a `lattice.Map` from nodes to numbers. The clock is durable, so it stays right after a crash. The module `bloompy.std.clocks`
    also has the functions `covers` and `merged`.

    Limits:

    - A clock has an entry for every node that ever had an event. If a node loses its disk, start it under a new address.
    - Clocks only stamp events. To receive messages in this order, use `CausalDelivery`.

    Here `a` and `c` write to `b` independently, and then `b` answers:

        from bloompy import Bloom, interface, module, rule, scratch
        from bloompy.sim import Simulation
        from bloompy.std import BestEffortDelivery, VectorClock, concurrent, happened_before

        class Chat(Bloom):
            say = interface.input("to: str, no: int")
            stamp = scratch("no -> clock")
            clock = module(VectorClock)
            net = module(BestEffortDelivery)

            @rule
            def talk(self):
                self.clock.event <= (s.no for s in self.say)
                self.clock.witnessed <= (r.payload for r in self.net.received)
                self.stamp <= self.clock.stamped
                self.net.send <= ((s.to, s.no, self.stamp[s.no].clock) for s in self.say)

        sim = Simulation()
        a, b, c = (sim.add(Chat, name) for name in "abc")
        clocks = {}
        for node in (a, b, c):
            node.stamp.on_insert(lambda row: clocks.update({row.no: row.clock}))
        a.say.insert(("b", 1))
        c.say.insert(("b", 2))
        sim.run(for_s=0.1)
        b.say.insert(("c", 3))
        sim.run(for_s=0.1)
        assert dict(clocks[3]) == {"a": 1, "b": 1, "c": 1}
        assert happened_before(clocks[1], clocks[3])
        assert concurrent(clocks[1], clocks[2])
    """

    event = interface.input("event")              # an event to stamp
    witnessed = interface.input("clock")          # a vector clock from a received message
    stamped = interface.output("event -> clock")  # an event of this tick, with its vector clock

    clock = lattice.lmap(lattice.lmax, durable=True)  # for each node, the number of its latest event that this node knows of
    turn = scratch("event -> place")                  # an event's position among the events of this tick, from 0
    number = scratch("event -> number")               # an event's number among all events of this node, from 1

    @rule
    def stamp(self) -> None:
        # A witnessed clock is merged at once, so the events of this tick come after it. `max` turns the empty lattice value into 0.
        self.clock <= (w.clock for w in self.witnessed)
        self.turn <= (row(e, place=agg.rank(e.event)) for e in self.event)
        self.number <= (row(t, number=max(self.clock.value.at(self.me), 0) + 1 + t.place) for t in self.turn)
        # An event's stamp is a copy of the node's clock, in which the node's own entry is the event's number.
        # The clock itself advances in the next tick.
        self.stamped <= (row(n, clock=merged(self.clock.value, {self.me: n.number})) for n in self.number)
        self.clock <+ (Map({self.me: n.number}) for n in self.number)


_CLOCKS = lattice.lmap(lattice.lmax).lattice
"""The lattice of vector clocks, for merging them outside rules."""


def merged(one: Mapping[Any, int], other: Mapping[Any, int]) -> Map:
    """Return the merge of two vector clocks, which has the greater number for each node."""
    clock: Map = _CLOCKS.merge(_CLOCKS.lift(one), _CLOCKS.lift(other))
    return clock


def covers(clock: Mapping[Any, int], other: Mapping[Any, int]) -> bool:
    """Return whether `clock` includes every event that `other` includes: none of its numbers is smaller."""
    return all(clock.get(node, 0) >= number for node, number in other.items())


def happened_before(one: Mapping[Any, int], other: Mapping[Any, int]) -> bool:
    """Return whether the event with the first clock happened before the event with the second.

    If so, it may have caused the second event.
    """
    return covers(other, one) and not covers(one, other)


def concurrent(one: Mapping[Any, int], other: Mapping[Any, int]) -> bool:
    """Return whether two clocks belong to concurrent events: the events differ, and neither happened before the other."""
    return not covers(one, other) and not covers(other, one)

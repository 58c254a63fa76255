"""The interface `Log` between a log and a state machine, and `LocalLog`, which implements it for a single node.

A log takes commands, and returns them in the same order at every node that has a copy of the log. A decided command is final.
A proposed command may get lost, and a command that was proposed twice may be decided twice. `ReplicatedState` filters such duplicates.

All commands of one slot arrive in the same tick. The program may apply them in any order: they were in flight at the same time, so no
client can depend on their order.
"""

from bloompy import Bloom, agg, interface, row, rule, scratch, table


class Log(Bloom):
    """The interface between a log and the program at its node.

    Inputs:
        propose: a command to decide. `session` and `number` identify it: while the log is deciding it, it may drop others with both.
        read: a read that must see everything decided so far (linearizable). Answer it when its id is in `readable`.
        image: the rows of each table of the state. Fill it in any tick in which `wanted` has a row.

    Outputs:
        decree: the decided commands, in order. Each tick brings the commands of one slot. `index` numbers all commands of the log.
            `time` is the time on the leader's clock when it proposed them.
        leading: has a row while this node is the leader, and so may propose.
        leader: the node that this node believes to be the leader.
        readable: the reads that you can answer now.
        wanted: has a row when the log needs a snapshot of the state.
        restoring, restored: when `restoring` has a row, replace the state by the rows in `restored`, as of the next tick.
    """

    # The program asks the log to decide this command.
    propose = interface.input("session: str, number: int, command")
    # A decided command, which the program must apply in this tick.
    decree = interface.output("index: int -> slot: int, session: str, number: int, command, time: float")
    # This node is the leader, in this ballot.
    leading = interface.output("-> ballot: tuple")
    # The address of the leader, as far as this node knows.
    leader = interface.output("-> address: str")
    # The program asks for permission to answer the read with this id.
    read = interface.input("id")
    # The program may now answer the read with this id from its state.
    readable = interface.output("id")

    # The set of all rows of one table of the program's state, for a snapshot.
    image = interface.input("table: str -> rows")
    # The log takes a snapshot in this tick, so the program must fill `image`.
    wanted = interface.output("no: int")
    # The log restores a snapshot in this tick, so the program must replace its state.
    restoring = interface.output("no: int")
    # Some rows of one table of the snapshot that is being restored.
    restored = interface.output("table: str, rows: tuple")


# A subclass may replace a module that is a log by any other log.
Log.__interface__ = Log  # type: ignore[attr-defined]


class LocalLog(Log):
    """The log of a single node. It decides each command in the tick in which you propose it."""

    # The last slot, and the sequence number of the last command so far.
    applied = table("-> slot: int, index: int", durable=True, default=(0, 0))

    # A command that is proposed in this tick, and its position in the slot, counted from 0.
    place = scratch("session, number, command -> place")
    # The slot that this tick decides, and the sequence number of its last command.
    last = scratch("-> slot, index")

    @rule
    def deciding(self) -> None:
        # A single node needs no votes. All commands of this tick go into the next slot, ordered by session and number.
        self.place <= (row(p, place=agg.rank((p.session, p.number))) for p in self.propose)
        self.decree <= (row(p, index=self.applied.index + 1 + p.place, slot=self.applied.slot + 1, time=self.now) for p in self.place)
        # The next slot continues the numbering from here.
        self.last <= ((agg.max(d.slot), agg.max(d.index)) for d in self.decree)
        self.applied <+- self.last

    @rule
    def leadership(self) -> None:
        # A single node is always the leader. No other node can have decided anything, so every read can be answered at once.
        self.leading <= [((1, self.me),)]
        self.leader <= [(self.me,)]
        self.readable <= self.read

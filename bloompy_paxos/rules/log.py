"""The interface `Log` between a log and a state machine, and `LocalLog`, which implements it for a single node.

A log takes commands, and returns them in the same order at every node that has a copy of the log. A decided command is final.
A proposed command may get lost, and a command that was proposed twice may be decided twice. `ReplicatedState` filters such duplicates.

In our own logs, each tick brings all commands of one slot. The program may apply those in any order: they were in flight at the same time,
so no client can depend on their order.
"""

from bloompy import Bloom, agg, interface, row, rule, scratch, table


class Log(Bloom):
    """The interface between a log and the program at its node.

    A log for several nodes declares the param `members`: a tuple of all their addresses, which is the same at each.
    The program fills `propose` and `read` only while `leading` has a row. The log may lose any of these requests, so the program retries.

    Every log keeps the following clauses, and `bloompy_paxos.testing.check_log` tests them. The first five always hold: messages may be
    lost, late or duplicated, clocks may show different times, and any number of members may pause or lose their power.

    - **agreement**: all decrees with the same index are equal in every column, at all members and for all time.
    - **order**: each member receives the indexes 1, 2, 3 and so on, without a gap or a repetition. A tick may bring several.
      After a restart or a snapshot, they continue from the program's state. So keep your position in a durable table.
    - **validity**: each decree has the session, number and command of a proposal. Its time is what some member's clock showed between
      that proposal and the decision. A proposal may be decided more than once.
    - **fresh reads**: by the end of the tick in which a read is readable, its member has received every index that any member had
      received before the read began.
    - **no errors**: no tick fails, and neither ticks nor messages multiply without end.

    The other three hold in the end, among any majority of the members that keep running and can reach each other.

    - **leader**: exactly one of them has a row in `leading`, and `leader` names it at all of them, in every tick.
    - **progress**: if the program keeps trying, its command is decided, and its read becomes readable.
      That also holds for a command whose session and number were decided before.
    - **catch-up**: once the leader has decided a command, all of them receive the log up to there, even if no other command follows.

    Snapshots are optional. A log that keeps all entries ignores `image`, `wanted`, `restoring` and `restored`.

    Inputs:
        propose: a command to decide. `session` and `number` identify it: while the log is deciding it, it may drop others with both.
        read: a read that must see everything decided so far (linearizable). Answer it when its id is in `readable`.
        image: the rows of each table of the state. Fill it in any tick in which `wanted` has a row.
            It does not contain the commands of that tick.

    Outputs:
        decree: the decided commands, in order. `index` numbers all commands of the log. `slot` is the log's own number for their entry.
            `time` is the time on the leader's clock when it proposed them.
        leading: has a row while this node believes that it leads, and so may propose. `ballot` is any tuple that names this leadership.
        leader: the node that this node believes to be the leader.
        readable: the reads that you can answer now.
        wanted: has a row when the log needs a snapshot of the state.
        restoring, restored: when `restoring` has a row, replace the state by the rows in `restored`, as of the next tick.
    """

    __batch__ = "all"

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

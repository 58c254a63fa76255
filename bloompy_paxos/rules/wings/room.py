"""Makes a leader that lacks disk space hand over to a replica that has some. Only liveness depends on this file.

A replica with a full disk keeps running on the space that its store has reserved. As a follower, it does no harm. As the leader, it could
not take new data, even if a majority has free space.

A replica that lacks room says so with each heartbeat that it sends or gets. So the leader knows whether a follower has room. If one has,
the leader steps down, and waits longer than the others before it becomes a candidate again. If none has, no election takes place.
The leader stays, so that clients can still read and delete.
"""

from bloompy import channel, interface, row, rule, scratch, table
from bloompy_paxos.common.timeouts_and_size_limits import FULL_AFTER_S, HANDOVER_TRIES, LAST_RESORT_S, RELUCTANCE
from bloompy_paxos.quorums import LOWEST
from bloompy_paxos.rules.wings.transfer import SnapshotTransfer


class Room(SnapshotTransfer):
    """Steps down while this replica lacks disk space and another has some, and tells the program about the shortage.

    Inputs:
        store_shortage: whether the store is short of disk space. The `Node` fills this input automatically.
        room_warning: while it has a row, the replica avoids leading although its store still has space.

    Outputs:
        cramped: while it has a row, propose only commands that free space.
        full: while it has a row, reject all commands that do not free space.
        no_room_elsewhere: has a row while this leader lacks room, and no member with room can take over.
    """

    # The store has run short of space (True), or has enough space again (False).
    store_shortage = interface.input("-> short: bool")
    # The program has found its disk nearly full since this time.
    room_warning = interface.input("-> since: float")
    # The store has been short of space since this time.
    cramped = interface.output("-> since: float")
    # The shortage that began at this time has lasted at least `FULL_AFTER_S`, and no member with room can take over from this leader.
    full = interface.output("-> since: float")
    # This node leads in this ballot although it lacks room, because no member with room can take over.
    no_room_elsewhere = interface.output("-> ballot: tuple")

    # `member` lacks room. The message travels with a heartbeat, or with the answer to one.
    room_notice = channel("@node: str, member: str")

    # When the current shortage began. The output `cramped` shows this row to the program.
    shortage = table("-> since: float")
    # When this node last stepped down for lack of space.
    resigned = table("-> time: float")
    # How often this node has stepped down since a member with room has led. The last time, it had applied `slot`.
    vain_handovers = table("-> tries: int, slot: int", default=(0, -1))
    # Another member that lacks room, and when it last said so.
    roomless_peer = table("node: str -> heard: float")
    # The row of `cannot_hand_over` at the latest pulse.
    last_resort_ballot = table("-> ballot: tuple")

    # Has this node's address while it lacks room, for either reason.
    roomless_self = scratch("node")
    # At a pulse, this node leads in this ballot, and lacks room.
    roomless_ballot = scratch("ballot")
    # At such a pulse, another member that answers heartbeats.
    handover_peer = scratch("node -> applied, has_room")
    # At such a pulse, no member with room can take over this ballot.
    cannot_hand_over = scratch("ballot")
    # This node gives up this ballot in this tick, for lack of space.
    resigning = scratch("ballot")

    @rule
    def lacking_room(self) -> None:
        # Remember when a shortage began, and forget it when it ends.
        self.shortage <+ (self.now for s in self.store_shortage if s.short and not self.shortage)
        self.shortage <- (x for s in self.store_shortage if not s.short for x in self.shortage)
        self.cramped <= self.shortage
        self.roomless_self <= (self.me for x in self.shortage)
        self.roomless_self <= (self.me for w in self.room_warning)
        # Let the program reject commands only while no proposal is in flight.
        # Otherwise, it could reject the retry of a command that is about to be decided.
        self.full <= (x for x in self.shortage if self.leads and self.last_resort_ballot and not (self.resigning or self.proposal)
                      and not 0 <= self.now - x.since < FULL_AFTER_S)

    @rule
    def comparing_room(self) -> None:
        self.room_notice <~ ((n.node, x.node) for x in self.roomless_self for n in self.greeted)
        self.room_notice <~ ((h.leader, x.node) for x in self.roomless_self for h in self.hail)
        self.roomless_peer <+- ((m.member, self.now) for m in self.room_notice)
        # A notice counts for longer than an answer does. Otherwise a member would seem to have room just after it has failed.
        self.roomless_peer <- (x for p in self.pulse for x in self.roomless_peer for t in self.limit
                               if not 0 <= self.now - x.heard < 4 * t.silence_s)
        self.roomless_ballot <= (row(b) for p in self.pulse for x in self.roomless_self for b in self.leads)
        self.handover_peer <= (row(x, has_room=x.node not in self.roomless_peer) for b in self.roomless_ballot for x in self.peer
                               if x.node != self.me and x.node in self.config.coming and 0 <= self.now - x.heard < 2 * self.limit.silence_s)

    @rule
    def making_way(self) -> None:
        # A leader stays if no member has room. It must hear that from a quorum, because a new or isolated leader knows no members at all.
        self.cannot_hand_over <= (b for b in self.roomless_ballot if not self.handover_peer(has_room=True)
                                  and 1 + len(self.handover_peer) >= (self.custom_quorum.size or len(self.config.coming) // 2 + 1))
        # It also stays for a while if the members with room keep electing it. They may be unable to lead.
        self.cannot_hand_over <= (b for b in self.roomless_ballot for r in self.resigned
                                  if self.vain_handovers.tries >= HANDOVER_TRIES and 0 <= self.now - r.time < LAST_RESORT_S)
        self.last_resort_ballot <+- self.cannot_hand_over
        self.last_resort_ballot <- (x for p in self.pulse for x in self.last_resort_ballot if not self.cannot_hand_over)
        self.no_room_elsewhere <= self.last_resort_ballot

        # Otherwise it steps down. A member that lags gets no votes, so after a vain try the leader waits until one has caught up.
        self.resigning <= (b for b in self.roomless_ballot for x in self.handover_peer(has_room=True)
                           if x.applied >= self.vain_handovers.slot and not self.cannot_hand_over)
        self.deposed <= self.resigning
        self.resigned <+- (self.now for r in self.resigning)
        self.vain_handovers <+- ((self.vain_handovers.tries + 1, self.applied.slot) for r in self.resigning)
        self.vain_handovers <- (v for v in self.vain_handovers for h in self.hail
                                if h.leader not in self.roomless_peer and not self.room_notice(member=h.leader))
        # A node does not run for election until the timeout in its `candidacy` row has passed. So a dummy row with a long timeout lets the
        # other members run first. Each sign of life from a leader (`sign`) deletes that row, so renew the row each time.
        self.candidacy <+- ((LOWEST, 0, self.now, self.now + RELUCTANCE * self.limit.silence_s * (1 + self.rand))
                            for x in self.roomless_self if self.resigning or self.resigned and self.sign and not self.begins)

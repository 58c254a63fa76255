"""Three-phase commit as textbooks give it: after a timeout, a participant that has only voted aborts, and a precommitted one commits.

Needs: both participants have voted, and only one gets the precommit. The other hears nothing from the coordinator for longer than the
timeout.
The repair lets a participant that has voted wait for the coordinator's decision.
Source: "Consensus Protocols: Three-phase Commit", http://the-paper-trail.org/blog/consensus-protocols-three-phase-commit/,
for the protocol; https://www.cruxible.dev/learn/conc25-three-phase-commit for its failure under partitions.
"""

from bloompy import Bloom, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

PARTICIPANTS = ("a", "b")
RANK = {"vote": 1, "precommit": 2, "commit": 3, "abort": 3}  # a participant only moves to a phase of a higher rank


class Wire(Bloom):
    timeout_s = param(1.0)
    order = channel("@to, tx: int, phase")  # the coordinator's phase: "vote", "precommit", "commit" or "abort"
    reply = channel("@to, sender, tx: int, phase")  # the participant has carried out this order
    beat = periodic(0.2)
    state = table("tx: int -> phase, since: float", durable=True)  # the node's phase of a transaction, and when it began
    entering = scratch("tx: int -> phase")  # the phase that begins in this tick

    @rule
    def enter(self):
        self.state <+- ((e.tx, e.phase, self.now) for e in self.entering)


class Coordinator(Wire):
    begin = interface.input("tx: int")  # a client begins this transaction
    replied = table("tx: int, phase, sender")  # this participant has carried out this order
    complete = scratch("tx: int, phase")  # all participants have reached the coordinator's phase
    overdue = scratch("tx: int, phase")  # a participant has not reached it in time

    @rule
    def coordinate(self):
        self.replied <= ((r.tx, r.phase, r.sender) for r in self.reply)
        self.complete <= ((s.tx, s.phase) for s in self.state if len(self.replied(tx=s.tx, phase=s.phase)) == len(PARTICIPANTS))
        self.overdue <= ((s.tx, s.phase) for _ in self.beat for s in self.state
                         if self.now - s.since > self.timeout_s and not self.complete(tx=s.tx))
        self.entering <= ((b.tx, "vote") for b in self.begin)
        self.entering <= ((c.tx, "precommit") for c in self.complete(phase="vote"))
        self.entering <= ((o.tx, "abort") for o in self.overdue(phase="vote"))
        self.entering <= ((c.tx, "commit") for c in self.complete(phase="precommit"))
        self.entering <= ((o.tx, "commit") for o in self.overdue(phase="precommit"))
        self.order <~ ((to, e.tx, e.phase) for e in self.entering for to in PARTICIPANTS)
        self.order <~ ((to, s.tx, s.phase) for _ in self.beat for s in self.state for to in PARTICIPANTS
                       if (s.tx, s.phase, to) not in self.replied)


class Repaired(Wire):
    @rule
    def obey(self):
        self.entering <= ((o.tx, o.phase) for o in self.order
                          if not any(RANK[s.phase] >= RANK[o.phase] for s in self.state(tx=o.tx))
                          and not any(RANK[p.phase] > RANK[o.phase] for p in self.order(tx=o.tx)))
        self.reply <~ (("coordinator", self.me, e.tx, e.phase) for e in self.entering)
        self.reply <~ (("coordinator", self.me, s.tx, s.phase) for o in self.order for s in self.state(tx=o.tx, phase=o.phase))

    @invariant(scope="cluster")
    def all_decide_the_same(self):
        (x.tx for x in self.state(phase="commit") if self.state(tx=x.tx, phase="abort"))


class Buggy(Repaired):
    @rule
    def decide_alone(self):
        overdue = (s for _ in self.beat for s in self.state if self.now - s.since > self.timeout_s and not self.order(tx=s.tx))
        self.entering <= ((s.tx, "abort") for s in overdue if s.phase == "vote")
        self.entering <= ((s.tx, "commit") for s in overdue if s.phase == "precommit")


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpNjMEKgCAQBf9lz49wLax_WfYgGdRFYQ36_RQivM3AMOIgQsniQxBW-KD43SvWZfBZwVv33WI9qUMplq4c72IEqkdOBHYt4Sngy3Q4tBur6gs"
    "Q0CMW"
)


def scenario(sim, program):
    coordinator = sim.add(Coordinator, "coordinator")
    for name in PARTICIPANTS:
        sim.add(program, name)
    for number in spread(sim, 8, 7):
        if coordinator.up:
            coordinator.begin.insert(number)
    sim.run(for_s=1.5)

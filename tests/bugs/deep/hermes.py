"""One key in Hermes (Katsarakis et al., ASPLOS 2020), with write replays, and with disks instead of membership changes.

The bug: a VAL validates the key whatever its timestamp, so a late one exposes a newer write that some replica hasn't seen.

A failing run: a writes 1, and its VAL to b is late. c writes 2, and its INV reaches b but not a. The old VAL then arrives, b reads 2,
and afterwards a reads 1.
"""

from bloompy import Bloom, channel, interface, periodic, row, rule, table
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.histories import linearizable, models

OPTIONS = {}
REPLICAS = ("a", "b", "c")


class Repaired(Bloom):
    retry = periodic(0.2)
    call = interface.input("id -> function, argument")
    done = interface.output("id -> value")
    inv = channel("@to, sender, stamp, value")
    ack = channel("@to, sender, stamp")
    val = channel("@to, stamp")
    key = table("-> stamp, value, is_valid", default=((0, ""), 0, True), durable=True)
    stalled = table("id -> function, argument")
    driving = table("-> stamp, value, id")  # The write that this replica coordinates. A replay has no id.
    acked = table("stamp, sender")

    def invalidate(self, stamp, value):
        self.inv <~ ((to, self.me, stamp, value) for to in REPLICAS if to != self.me)

    def validates(self, stamp):
        return stamp == self.key.stamp

    @rule
    def serve(self):
        self.stalled <+ self.call
        if self.key.is_valid and not self.driving:
            for s in self.stalled:
                self.stalled <- s
                if s.function == "read":
                    self.done <= (s.id, self.key.value)
                else:
                    stamp = (self.key.stamp[0] + 1, self.me)
                    self.key <+- (stamp, s.argument, False)
                    self.driving <+ (stamp, s.argument, s.id)
                    self.invalidate(stamp, s.argument)

    @rule
    def coordinate(self):
        for m in self.ack:
            self.acked <= row(m)
            for d in self.driving(stamp=m.stamp):
                if len(self.acked(stamp=m.stamp)) == len(REPLICAS) - 1:
                    self.driving <- d
                    if d.id is not None:
                        self.done <= (d.id, None)
                    if d.stamp == self.key.stamp:
                        self.key <+- row(self.key, is_valid=True)
                        self.val <~ ((to, d.stamp) for to in REPLICAS if to != self.me)

    @rule
    def follow(self):
        for m in self.inv:
            self.ack <~ (m.sender, self.me, m.stamp)
            if m.stamp > self.key.stamp:
                self.key <+- (m.stamp, m.value, False)
        for m in self.val:
            if self.validates(m.stamp):
                self.key <+- row(self.key, is_valid=True)

    @rule
    def replay(self):
        if self.retry:
            for d in self.driving:
                self.invalidate(d.stamp, d.value)
            if not self.driving and not self.key.is_valid:
                self.driving <+ (self.key.stamp, self.key.value, None)
                self.invalidate(self.key.stamp, self.key.value)


class Buggy(Repaired):
    def validates(self, stamp):
        return True


def ask(client, number, function, argument):
    return Ask("call", (number, function, argument), "done", lambda done: done.value)


def describe(model, program, times=None):
    for name in REPLICAS:
        model.add(program, name)
        model.client(name, [("write", lambda n: n), ("read", None)], ask, times=times)
    model.timeouts(eventually_accurate=True)
    model.every_history("linearizable", lambda history: linearizable(history, models.register(0)))
    model.eventually_always("all are answered", lambda view: not view.all("stalled") and not view.all("driving"))


WITNESS = (
    "bloompy1:eNpt001qwzAYhOG7aC2Cvh9Z1lmMF22iRUigIalpe_taJKUhr7czID-MpUmTDHGawuX89hPiFL4-rqcwR69azeY1uJ2Ol7WQOX5el_aUKBJD4kg"
    "ykgFJQTIikcSIRiFSqBQyhU4hVCiVDWrldtTrxsLUK_VKvVKv1CupRpfRZRu_ni6jy-gyuoyr2gaVqzr1Tr1T7xs3l1Qn1Ul1Up3UTGomNT9R_x7oYWkhrge"
    "mnZU6VNPOeqm19F5NLan2q_zSu9978VzK2OtDe_T7EMN7iKtFdokH3z88yiDF-7b_ffveL7cWHuB5_gVDEFuj"
)

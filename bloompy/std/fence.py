"""Fencing: a resource admits work only if the work carries the highest lease token that the resource has seen."""

from bloompy import Bloom, agg, interface, row, rule, scratch, table


class Fence(Bloom):
    """A guard for a resource. It rejects work from a holder whose lease has passed to another node (see `LeaseServer`).

    Interface:
        attempt: work for a resource, with the token of the sender's lease.
        admitted: the work that may be done, in the same tick.
        refused: work with an old token, and the token that it would need.

    The highest token is on disk before the admitted work has any effect outside the tick. So the fence still rejects a former holder after
    a restart. If a tick has several attempts, only those with the highest token are admitted.

    A fence needs no clock. So it also stops holders whose clocks are wrong, and messages that were in flight when their lease ended:

        from bloompy.std import Fence

        fence = Fence()
        fence.attempt.insert(("disk", 2, "write"))
        fence.tick()
        fence.attempt.insert(("disk", 1, "late write"))
        fence.tick()
        assert list(fence.refused) == [("disk", 1, "late write", 2)]
    """

    attempt = interface.input("resource, token: int, work")                  # work that a lease holder wants to do
    admitted = interface.output("resource, token: int, work")                # an attempt whose token is current
    refused = interface.output("resource, token: int, work -> needed: int")  # an attempt whose token is lower than `needed`

    highest = table("resource -> token: int", durable=True, default=0)  # the highest token of earlier ticks

    top = scratch("resource -> token")     # the highest token among the attempts of this tick
    needed = scratch("resource -> token")  # the token that work must have in this tick

    @rule
    def fencing(self) -> None:
        # Each new holder has a higher token. So any token below the highest one, stored or arriving now, belongs to an ended lease.
        self.top <= (row(a, token=agg.max(a.token)) for a in self.attempt)
        self.needed <= (row(t, token=max(t.token, self.highest[t].token)) for t in self.top)
        self.admitted <= (a for a in self.attempt if a.token == self.needed[a.resource].token)
        self.refused <= (row(a, needed=n.token) for a in self.attempt for n in self.needed(a.resource) if a.token < n.token)
        self.highest <+- self.needed

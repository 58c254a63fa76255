"""Timers: a key expires some seconds after its start, unless you cancel it or start it again.

The talk "The Cloud Goes BOOM" (slide 72) detects a late response by counting the rows of a one-second clock.
Its rule `late` keeps counting after the response has arrived. Here you can cancel a timer, and starting a key again resets its timer.
"""

from bloompy import Bloom, interface, param, periodic, row, rule, scratch, table


class Timers(Bloom):
    """Any number of timers, each named by a key.

    Params:
        resolution_s: how often the timers are checked. A timer never expires early, and is late by at most this many seconds.

    Interface:
        start: start or restart the timer of a key.
        cancel: stop the timer of a key. If `start` and `cancel` come in one tick, the start wins.
        expired: the keys whose time is up. Each key appears for one tick only.

    Timers are not durable. After a restart, start the timers that you need again.

    If somebody sets the node's clock back, timers are late. Each check costs a tick, even if no timer runs, so use one `Timers` for the
    whole program. `Retry` has an example.
    """

    resolution_s = param(0.1)
    beat = periodic(resolution_s)  # time to check the timers

    start = interface.input("key -> after_s: float")  # a timer to start, with its duration
    cancel = interface.input("key")                   # a timer to stop
    expired = interface.output("key")                 # a timer that expires in this tick

    running = table("key -> due: float")  # a running timer, and the time at which it expires
    over = scratch("key")                 # a running timer that is due at this check

    @rule
    def time(self) -> None:
        # A start replaces the deadline. `running` changes only in the next tick, so the check skips keys that are restarted or cancelled in
        # this tick.
        self.running <+- (row(s, due=self.now + s.after_s) for s in self.start)
        self.over <= (row(r) for b in self.beat for r in self.running if r.due <= b.time and r not in self.start and r not in self.cancel)
        self.expired <= self.over
        self.running <- self.over
        self.running <- self.cancel

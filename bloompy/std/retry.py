"""Retries with exponential back-off and jitter."""

from collections.abc import Mapping
from typing import Any
from zlib import crc32

from bloompy import Bloom, interface, param, periodic, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy.values.stable_order import stable_text

_SUMMED_GAPS = 1_000
"""When `Retry` adds up its gaps, it takes all that come after this many to be equal."""


def backoff_s(attempt: int, first_s: float, factor: float, most_s: float) -> float:
    """Return the seconds between attempt number `attempt` (counted from 1) and the next, before jitter.

    The gap grows to at most `most_s`.
    """
    if attempt <= 0 or first_s <= 0:
        return max(first_s, 0.0)
    try:
        return float(min(most_s, first_s * factor ** (attempt - 1)))
    except OverflowError:
        return most_s


def spread(draw: float, key: object) -> float:
    """Return a key's share of jitter, a random number in [0, 1).

    A tick has only one random number, `draw`. Adding a hash of the key gives the keys of one tick different jitter.
    """
    return (draw + crc32(stable_text(key).encode()) / 2**32) % 1.0


class Retry(Bloom):
    """A schedule for retries. It signals an attempt at once, and then after growing gaps, until you say that the work is done.

    The gaps are first_s, first_s * factor, first_s * factor², and so on, up to most_s.

    Params:
        first_s: the gap after the first attempt.
        factor: each gap is this many times as long as the previous gap.
        most_s: the longest gap.
        jitter: each gap is shortened by a random fraction between 0 and `jitter`, so that many clients do not all retry at once. 0 means no
            jitter, and 1 is the "full jitter" of Brooker, "Exponential Backoff and Jitter" (2015).
        attempts: how many times to try before giving up; 0 for no limit.
        resolution_s: how often to check whether an attempt is due.

    Interface:
        start: begin to try. A key that is already being tried does not start again.
        done: stop trying, because the work has succeeded or you no longer want it.
        attempt: the keys to try in this tick, each with the number of the attempt, from 1.
        gave_up: the keys that are still not done one gap after their last attempt.

    Nothing is durable. If somebody sets the node's clock back, attempts are late. Each check costs a tick.

    This client retries a request, and uses `Timers` to notice that the answer is late. The network is cut for the first second:

        from bloompy import Bloom, channel, interface, module, rule, table
        from bloompy.sim import Simulation
        from bloompy.std import Retry, Timers

        class Client(Bloom):
            request = channel("@server: str, client: str, id")
            response = channel("@client: str, id")
            ask = interface.input("id")
            log = table("time, what")
            tries = module(Retry, first_s=0.2, factor=2.0, jitter=0.0)
            patience = module(Timers, resolution_s=0.1)

            @rule
            def asking(self):
                self.tries.start <= self.ask
                self.patience.start <= ((a.id, 0.5) for a in self.ask)
                self.request <~ (("server", self.me, a.key) for a in self.tries.attempt)
                self.tries.done <= (r.id for r in self.response)
                self.patience.cancel <= (r.id for r in self.response)
                self.log <= ((round(self.now, 2), f"attempt {a.number}") for a in self.tries.attempt)
                self.log <= ((round(self.now, 2), "late") for e in self.patience.expired)
                self.log <= ((round(self.now, 2), "answered") for r in self.response)

        class Server(Bloom):
            request = channel("@server: str, client: str, id")
            response = channel("@client: str, id")

            @rule
            def answer(self):
                self.response <~ ((r.client, r.id) for r in self.request)

        sim = Simulation()
        client, server = sim.add(Client, "client"), sim.add(Server, "server")
        sim.partition("client", for_s=1.0)
        client.ask.insert("x")
        sim.run(until=5)
        assert {row.what: row.time for row in client.log} == {
            "attempt 1": 0.0, "attempt 2": 0.2, "late": 0.5, "attempt 3": 0.65, "attempt 4": 1.45, "answered": 1.45,
        }
    """

    first_s = param(0.1)
    factor = param(2.0)
    most_s = param(10.0)
    jitter = param(0.5)
    attempts = param(0)
    resolution_s = param(0.05)
    beat = periodic(resolution_s)  # time to check for due attempts

    start = interface.input("key")                    # work to start trying
    done = interface.input("key")                     # work to stop trying
    attempt = interface.output("key -> number: int")  # work to try now
    gave_up = interface.output("key")                 # work whose attempts are used up

    trying = table("key -> number: int, due: float")  # a key's last attempt, and the time at which its gap ends
    due = scratch("key -> number")                    # an attempt that is made in this tick
    spent = scratch("key")                            # a key whose last allowed attempt has timed out in this tick

    @hook
    def gap_s(self, number: int, draw: float, key: object) -> float:
        """Return the seconds between attempt `number` and the next, with jitter. `draw` is the random number of the tick."""
        return backoff_s(number, self.first_s, self.factor, self.most_s) * (1.0 - self.jitter * spread(draw, key))

    @classmethod
    def __total_wait_s__(cls, params: Mapping[str, Any]) -> float | None:
        """Tell a test after how many seconds a key gives up at the latest. Return 0 for never, and None if a subclass has other gaps."""
        if cls.gap_s is not Retry.gap_s:
            return None
        attempts: int = params["attempts"]
        numbers = range(1, int(min(attempts, _SUMMED_GAPS)) + 1)
        gaps_s = [backoff_s(number, params["first_s"], params["factor"], params["most_s"]) for number in numbers]
        gaps_s = [max(gap_s, params["resolution_s"]) for gap_s in gaps_s]
        return sum(gaps_s) + (attempts - len(gaps_s)) * gaps_s[-1] if gaps_s else 0.0

    @rule
    def tries(self) -> None:
        # The first attempt is due at once. A key that is `done` in this tick gets no attempt, even if it starts or its gap ends in the same
        # tick.
        self.due <= (row(s, number=1) for s in self.start if s not in self.trying and s not in self.done)
        # When the gap of a key is over, make the next attempt, or give up if no attempts are left.
        late = (row(t) for b in self.beat for t in self.trying if t.due <= b.time and t not in self.done)
        self.due <= (row(t, number=t.number + 1) for t in late if self.attempts == 0 or t.number < self.attempts)
        self.spent <= (row(t) for t in late if 0 < self.attempts <= t.number)
        self.attempt <= self.due
        self.gave_up <= self.spent
        # Each attempt schedules the next check of its key.
        self.trying <+- (row(d, due=self.now + self.gap_s(d.number, self.rand, d.key)) for d in self.due)
        self.trying <- self.done
        self.trying <- self.spent

# ruff: noqa: B015
# fmt: off
"""A protocol whose last phase needs three messages in flight, although no step sends more than two."""

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.testing.model_checker import Model


class Phases(Bloom):
    go = interface.input("n")
    beat = periodic(1.0)
    ask = channel("@to")
    commit = channel("@to")
    noise = channel("@to")
    done = table("-> yes")

    @rule
    def run(self):
        self.ask <~ (peer for _ in self.go for peer in "bc")
        # Whichever node gets its question first, the other question is still in flight.
        self.commit <~ (peer for _ in self.ask for peer in "abc" if peer != self.me)
        self.done <= (True for _ in self.commit)
        self.noise <~ ("b" for _ in self.beat)


def model(network="bag", limit=None, allow=(), **options):
    phases = Model(network, atomic=True, allow=["batch", "atomic", "no timers", *([allow] if isinstance(allow, str) else allow)], **options)
    for address in "abc":
        phases.add(Phases, address)
    phases.input("a", "go", 1)
    phases.always("up", lambda view: view["a"].up)
    if limit is not None:
        phases.within("limit", limit)
    return phases

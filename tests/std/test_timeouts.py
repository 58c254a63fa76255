"""Each protocol with a timeout has one test for both searches. Its `sometimes` can only come true after that timeout has ended."""

import pytest

from bloompy import Bloom, bootstrap, expired, rule, std, table
from bloompy.language.analysis.transient_collections import reads
from bloompy.testing import exhaustive, random_faults

pytestmark = pytest.mark.slow

RANDOM = random_faults(runs=4, for_s=8)
# The second searches would take most of the time. The protocols draw numbers only for jitter, names and peers.
ALLOW = ["no timers", "batch", "atomic", "whole steps", "row order", "no group commit", "one draw"]
ANY_MOMENT = exhaustive(network="set", loss=1, atomic=True, allow=ALLOW)
# A set repeats an old heartbeat for ever. So a node can only be sure to notice silence in a model in which time passes.
# No protocol relies on the order of a "fifo" link, which only keeps this model small.
ON_TIME = exhaustive(network="fifo", atomic=True, until_s=3, step_s=1, delay_s=0, allow=[*ALLOW, "channel order"])


class Alarm(std.Timers):
    rung = table("key")  # the timers that have expired

    @rule
    def ring(self):
        self.rung <= self.expired


@RANDOM
@ANY_MOMENT
def test_timers(model):
    model.add(Alarm, "a")
    model.input("a", "start", ("tea", 1.0))
    model.input("a", "start", ("egg", 2.0))
    model.input("a", "cancel", "egg")
    model.timeouts()
    model.eventually_always("no timer runs", lambda view: not view["a"].running)
    model.sometimes("a timer expires", lambda view: "tea" in view["a"].rung)


@RANDOM
@ANY_MOMENT
def test_retry(model):
    model.add(std.Retry, "a", attempts=3)
    model.input("a", "start", "call")
    model.timeouts()
    model.always("at most three attempts", lambda view: all(row.number <= 3 for row in view["a"].trying))
    model.eventually_always("it gives up", lambda view: not view["a"].trying)
    model.sometimes("a third attempt", lambda view: bool(view["a"].trying(number=3)))


@RANDOM
@ANY_MOMENT
def test_failure_detector(model):
    model.add(std.FailureDetector, "a", peers=("b",))
    model.add(std.FailureDetector, "b")  # It has no peers, so it sends no heartbeats.
    model.timeouts()
    model.eventually_always("the silent node stays suspected", lambda view: "b" in view["a"].suspected)
    model.sometimes("a suspicion", lambda view: "b" in view["a"].suspected)


@RANDOM
@exhaustive(atomic=True, until_s=5, delay_s=0, allow=[*ALLOW, "coarse steps"])
def test_accrual_failure_detector(model):
    """Statistics of the gaps between heartbeats need a clock that moves."""
    model.add(std.AccrualFailureDetector, "a", peers=("b",))
    model.add(std.AccrualFailureDetector, "b")
    model.eventually("the silent node is suspected", lambda view: "b" in view["a"].suspected, within_s=3)
    model.sometimes("a suspicion", lambda view: "b" in view["a"].suspected)


class Club(std.Membership):
    removed = table("member")  # the members that were removed; nobody says goodbye in this test

    @rule
    def note(self):
        self.removed <= self.left


@random_faults(runs=10, for_s=8)
@ANY_MOMENT
def test_membership(model):
    for name in "ab":
        model.add(Club, name, seeds=("a",), interval_s=0.25, timeout_s=0.5, forget_s=0.25)
    model.timeouts(times=1)
    model.eventually_always("each trusts the other", lambda view: all(node.member and not node.suspected for node in view))
    model.sometimes("a silent member is removed", lambda view: any(node.removed for node in view))


@random_faults(runs=10, for_s=8)
@exhaustive(network="set", atomic=True, until_s=2, step_s=1, allow=ALLOW)
def test_leases(model):
    model.add(std.LeaseServer, "server", term_s=2.0)
    for name in "ab":
        model.add(std.LeaseHolder, name, renew_s=2.0)
        model.input(name, "want", "disk")
    model.always("one holder", lambda view: sum(row.until > view[name].now for name, row in view.all("held")) <= 1)
    model.sometimes("a lease runs out, and changes hands", lambda view: bool(view["a"].held and view["b"].held))


@pytest.mark.parametrize(("coordinator", "participant"), [(std.Coordinator, std.Participant), (std.TwoPhaseCommit, std.TwoPhaseCommit)])
@RANDOM
@ANY_MOMENT
def test_commit(model, coordinator, participant):
    class Sweeping(participant):
        aborted = table("tx")  # unlike `decided`, this is never swept

        @rule
        def note(self):
            self.aborted <= (d.tx for d in self.decided(commit=False))

    model.add(Sweeping if coordinator is participant else coordinator, "c", timeout_s=1.0)
    model.add(Sweeping, "p", keep_s=2.0, sweep_s=1.0)
    model.input("c", "submit", (1, {"p": "work"}))
    model.input("p", "vote", ("c", 1, True), when=lambda node: bool(node.asked))
    model.timeouts()
    model.eventually_always("the coordinator decides", lambda view: not view["c"].running)
    model.sometimes("an abort for lack of a vote is swept", lambda view: view["p"].aborted and not view["p"].decided)


class Showcase(std.Mirror):
    mine = table("item")  # what this node shows to "b"
    silent = expired(std.Mirror.source)  # the senders whose heartbeats have stopped in this tick
    forgotten = table("sender")  # all such senders so far

    @rule
    def showing(self):
        self.show <= (("b", "items", (m.item,)) for m in self.mine)
        self.forgotten <= (s.sender for s in self.silent)


@random_faults(runs=10, for_s=8)
@exhaustive(network="set", atomic=True, allow=[*ALLOW, "no loss"])
def test_mirror(model):
    for name in "ab":
        model.add(Showcase, name, beat_s=0.25, ttl_s=0.75)
    model.input("a", "mine", 1)
    model.timeouts(times=1)
    model.eventually_always("b has what a shows", lambda view: len(view["b"].held) == len(view["a"].mine))
    model.sometimes("b forgets a silent sender", lambda view: bool(view["b"].forgotten))


KNOWS_B = {
    std.Links: lambda node: bool(node.link),
    std.Routing: lambda node: bool(node.dist(to="b")),
    std.Trees: lambda node: bool(node.edge),
    std.Gather: lambda node: any(row.nodes == 2 for row in node.subtree),
    std.Inference: lambda node: any(row.shares[1] > 0.85 for row in node.belief),
}
"""For each protocol on links, whether the result at the node "a" includes the node "b"."""


@pytest.mark.parametrize("protocol", KNOWS_B)
@RANDOM
@ON_TIME
def test_protocols_on_links(model, protocol):
    class Wired(protocol):
        silent = expired(protocol.heard)  # the hellos that expire in this tick
        lost = table("node")  # the neighbours whose last hello has expired

        @rule
        def note(self):
            self.lost <= (s.node for s in self.silent(hears=True))

        @bootstrap
        def plug(self):
            self.wire <= ((name, 1) for name in "ab" if name != self.me)

        if protocol is std.Gather:

            @bootstrap
            def measure(self):
                self.load <= (1.0, 1, 1)

        if protocol is std.Inference:

            @bootstrap
            def look(self):
                self.factor <= (self.me, "window", ("rain",), (1, 3))

    knows_b = KNOWS_B[protocol]
    for name in "ab":
        model.add(Wired, name, ttl_s=2.0, pace_s=0)
    model.input("b", "wire", ("a", 1), operation="delete", when=lambda node: bool(node.link))
    model.leads_to(
        "a notices a cut", lambda view: not view["b"].wire, lambda view: bool(view["b"].wire) or not knows_b(view["a"]), within_s=2
    )
    model.sometimes("a counts b in", lambda view: knows_b(view["a"]))
    model.sometimes("the last hello expires", lambda view: "b" in view["a"].lost)


class Ring(std.Chord):
    silent = expired(std.Chord.contact)  # the contacts that expire in this tick
    missed = table("what")  # the kinds of timeouts that have ended

    @rule
    def note(self):
        self.missed <= ("contact" for _ in self.silent)
        self.missed <= ("reply" for _ in self.late)


@random_faults(runs=10, for_s=8)
@exhaustive(network="set", atomic=True, allow=[*ALLOW, "no loss", "no expiry", "no clock"])
def test_chord(model):
    """Rows time out only at the node that joins. With both nodes, the search takes many times as long."""
    for name in "ab":
        model.add(Ring, name, landmark=("a",), beat_s=0.5, ttl_s=1.25, timeout_s=2.0, seek=1)
    model.timer("a", "beat")
    model.timeouts("b", times=1)
    model.eventually_always("a ring", lambda view: all(node.contact for node in view))
    model.sometimes("a contact expires", lambda view: "contact" in view["b"].missed)
    model.sometimes("a lookup gets no reply", lambda view: "reply" in view["b"].missed)


def test_no_protocol_with_a_timeout_is_left_out():
    """A timeout needs a soft table or the clock. A timer that only resends messages is not a timeout."""
    tested = {std.Timers, std.Retry, std.Membership, std.LeaseServer, std.LeaseHolder, std.Mirror, *KNOWS_B, std.Chord}
    tested |= {std.Coordinator, std.Participant, std.TwoPhaseCommit, std.FailureDetector, std.AccrualFailureDetector}
    exported = [getattr(std, name) for name in std.__all__]
    programs = {cls: cls.program_ir for cls in exported if isinstance(cls, type) and issubclass(cls, Bloom)}
    timed = {cls for cls, program in programs.items() if reads(program, "now") or any(c.ttl_s is not None for c in program.collections)}
    assert timed - {std.Snowflakes, std.UniqueIds} == tested  # These put the time into ids, and never wait.

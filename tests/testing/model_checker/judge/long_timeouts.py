"""An oracle for `model.timeouts(eventually_accurate=True)`: a goal that passes must be reached in simulations with long timeouts.

Each case has two nodes that follow partly random tables of moves. A simulation begins with timeouts that end at once and with one lost message.
It then lengthens the timeouts far beyond the delays, in either order. Nothing here knows how the checker decides that a timeout is early.
"""

from collections import Counter
from itertools import pairwise
from random import Random

from attrs import frozen

from bloompy import Bloom, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Simulation
from bloompy.testing.model_checker import Model

STATES = range(3)
EVENTS = ("x", "y", "poke", "beat", "timeout")
GOOD = 2
COPIES = 2

CALM_FROM_S = 6.0
OBSERVED_FROM_S = 90.0
END_S = 170.0
RUNS = range(8)
"""The seeds of a case's simulations. Their bits choose whether `a` is poked, whose timeout is longer, and whether any ends early."""
LONG_S = (7.3, 19.9)
TOGETHER_S = 2.5
"""Two timeouts that end within this time may race, which the verdict excludes."""


class Player(Bloom):
    """Looks up each event in `moves`, which gives the next state, a word for the peer, and what to do with the timeout."""

    __batch__ = "message"
    moves = param(())
    peer = param("")
    period_s = param(1.0)
    beat = periodic(period_s)
    word = channel("@to, what")
    poke = interface.input("what")
    state = table("-> value", default=0)
    length = table("-> seconds: float", default=30.0)
    waiting = table("-> due: float")
    over = scratch("due")
    event = scratch("name")
    move = scratch("state, says, timeout")

    def move_for(self, state, event):
        return self.moves[state][EVENTS.index(event)]

    @rule
    def play(self):
        self.over <= (w.due for _ in self.beat for w in self.waiting if w.due <= self.now)
        self.event <= (w.what for w in self.word)
        self.event <= (p.what for p in self.poke)
        self.event <= ("timeout" for _ in self.over)
        self.event <= ("beat" for _ in self.beat if not self.over)
        self.move <= ((s, w, t) for e in self.event for s, w, t in [self.move_for(self.state.value, e.name)])
        self.state <+- (m.state for m in self.move if m.state != self.state.value)
        self.word <~ ((self.peer, m.says) for m in self.move if m.says)
        self.waiting <+- (self.now + self.length.seconds for m in self.move if m.timeout == "start")
        self.waiting <- (w for m in self.move for w in self.waiting if m.timeout == "stop" or (self.over and m.timeout != "start"))


@frozen
class Case:
    """The moves of `a` and `b`, and the goal that `a` reaches the state `GOOD`, or with `must_last`, ends up staying there."""

    moves: dict
    must_last: bool
    has_endless_pokes: bool

    def add_nodes(self, world):
        for (name, peer), period_s in zip(("ab", "ba"), (1.0, 1.13), strict=True):
            world.add(Player, name, moves=self.moves[name], peer=peer, period_s=period_s)

    def model(self, **timeouts):
        model = Model(loss=1, copies=COPIES, atomic=True, allow=["atomic", "batch", "no timers", "no clock"])
        self.add_nodes(model)
        model.input("a", "poke", "poke", times=None if self.has_endless_pokes else 1)
        model.timeouts(**timeouts)
        add_goal = model.eventually_always if self.must_last else model.eventually
        add_goal("good", lambda view: view["a"].state.value == GOOD)
        return model


_CALL = {(0, "beat"): (1, "x", "start"), (1, "y"): (2, "", "stop"), (1, "timeout"): (0, "", "")}
_ANSWER = {(state, "x"): (state, "y", "") for state in STATES}
_WATCH = {(0, "beat"): (1, "", "start"), **{(state, "y"): (2, "", "start") for state in STATES}, (2, "timeout"): (1, "", ""), (1, "timeout"): (1, "", "")}
_BEAT = {(state, "beat"): (state, "y", "") for state in STATES}
_WORK = {**{(state, "x"): (1, "", "start") for state in STATES}, (1, "timeout"): (0, "y", "")}
_LEND = {(0, "x"): (1, "y", "start"), (1, "x"): (1, "y", "start"), (1, "timeout"): (0, "x", "")}
_RENEW = {**{(state, "beat"): (state, "x", "") for state in STATES}, (0, "y"): (2, "", ""), (2, "x"): (0, "", "")}
PROTOCOLS = [(_CALL, _ANSWER), (_WATCH, _BEAT), (_CALL, _WORK), (_RENEW, _LEND)]
"""The moves of `a` and `b` in a call with a timeout, a failure detector, a call that takes a timeout to answer, and a lease.

In each, `a` wants to be in the state `GOOD`. An event without a move changes nothing.
"""


def random_case(seed):
    """Return one of the `PROTOCOLS` with some random changes. Tables that are entirely random hardly ever need accurate timeouts."""
    random = Random(seed)
    moves = dict(zip("ab", map(dict, random.choice(PROTOCOLS)), strict=True))
    if random.random() < 0.3:  # Messages circulate that have nothing to do with the protocol.
        moves["b"] = {(state, "beat"): (state, "x", "") for state in STATES} | moves["b"]
    if random.random() < 0.3:  # `b` never says the word that `a` waits for.
        moves["b"] = {when: (state, "" if says == "y" else says, timeout) for when, (state, says, timeout) in moves["b"].items()}
    for _ in range(random.randrange(4)):
        event = random.choice([*EVENTS, "timeout", "poke"])
        move = random.choice(STATES), random.choice(["", "", "x", "y"]), random.choice(["", "start", "stop"])
        moves["a" if event == "poke" else random.choice("ab")][random.choice(STATES), event] = move
    return case_of(moves, must_last=random.random() < 0.7, has_endless_pokes=random.random() < 0.3)


def case_of(moves, must_last=True, has_endless_pokes=False):
    tables = {name: tuple(tuple(own.get((state, event), (state, "", "")) for event in EVENTS) for state in STATES) for name, own in moves.items()}
    return Case(tables, must_last, has_endless_pokes)


def misses_goal(case, seed):
    """Return whether a simulation misses the goal, or None if it has left the bounds of the verdict."""
    random = Random(seed)
    sim = Simulation(seed=seed, latency_s=random.choice([0.1, 0.3]))
    case.add_nodes(sim)
    endings_s, states, in_flight = [], [(0.0, 0)], Counter()
    sim["a"].state.on_insert(lambda row: states.append((sim.now, row.value)))
    for name, seconds in zip("ab", LONG_S if seed % 4 < 2 else LONG_S[::-1], strict=True):
        sim[name].over.on_insert(lambda row: endings_s.append(sim.now))
        sim[name].length.upsert((0.0 if seed % 8 < 4 else seconds,))
        sim.at(CALM_FROM_S, lambda name=name, seconds=seconds: sim[name].length.upsert((seconds,)))
    first_poke_s = random.uniform(0, CALM_FROM_S)
    for number in range(int(END_S / 2.9) if case.has_endless_pokes and seed % 2 else seed % 2):
        sim.at(first_poke_s + 2.9 * number, lambda: sim["a"].poke.insert(("poke",)))
    sim.run(for_s=random.uniform(0, 3))
    held = sim.hold(*random.sample("ab", 2))
    sim.run(for_s=random.uniform(0.5, 2))
    if len(held) and random.random() < 0.7:
        held[0].drop()
    held.release()
    counted_events = 0
    while sim.now < END_S:  # Messages may multiply, so we look at their number now and then.
        sim.run(for_s=5)
        events = sim.trace.events[counted_events:]
        counted_events += len(events)
        for event in (event for event in events if event.kind == "tick"):
            # The lost message stays in this count, which only errs towards ignoring the run.
            in_flight.subtract(map(tuple, event.batch.events.get("word", ())))
            in_flight.update(map(tuple, event.tick.sent.get("word", ())))
            if max(in_flight.values(), default=0) > COPIES:
                return None
    if any(later - earlier < TOGETHER_S for earlier, later in pairwise(endings_s) if later > 2 * CALM_FROM_S):
        return None
    if not case.must_last:
        return all(state != GOOD for _, state in states)
    return states[-1][1] != GOOD or any(state != GOOD for time_s, state in states if time_s > OBSERVED_FROM_S)

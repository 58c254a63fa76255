"""A simulated group of members that use a log, and the steps of which `check_log` builds its runs."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from functools import partial
from itertools import count
from random import Random
from string import ascii_lowercase
from typing import Any

from attrs import frozen

from bloompy import Bloom
from bloompy.sim import Simulation
from bloompy.sim.node import SimNode
from bloompy_paxos.testing.history import BrokenClause, History, Request
from bloompy_paxos.testing.links import Links


@frozen
class Times:
    """How fast a log is. All faults and waits are multiples of these times, so the log may have any timers.

    Attributes:
        latency_s: how long a frame takes.
        decision_s: how long a leader takes to decide a command.
        election_s: how long the group takes to replace its leader.
        patience_s: the shortest wait after which the log counts as stuck.
    """

    latency_s: float
    decision_s: float
    election_s: float
    patience_s: float


class Group:
    """The members of one run.

    Attributes:
        elected: the member of each row that has appeared in `leading`, in order.
        story: a line for each step so far, for the report.
    """

    def __init__(self, sim: Simulation, user: type[Bloom], size: int, times: Times, seed: int) -> None:
        self.sim = sim
        self.times = times
        self.random = Random(seed)
        self.members = tuple(ascii_lowercase[:size])
        self.majority = size // 2 + 1
        self.began_s = sim.now
        self.elected: list[str] = []
        self.story: list[str] = []
        self._numbers = count(1)
        self._outcomes: list[tuple[str, Any]] = []
        for member in self.members:
            sim.add(user, member, members=self.members, setup=self._watch)
        self.history = History()
        self.links = Links(sim, self.members, self.random, beat_s=times.election_s / 25)

    def tell(self, step: str) -> None:
        """Add a line to the story."""
        self.story.append(f"{self.sim.now:10.3f} s  {step}")

    def chance(self, probability: float) -> bool:
        """Return True with this probability."""
        return self.random.random() < probability

    def others(self, *members: str) -> list[str]:
        """Return all other members, in a random order."""
        others = [member for member in self.members if member not in members]
        self.random.shuffle(others)
        return others

    def leaders(self) -> list[str]:
        """Return the running members that believe that they lead, the most recently elected first."""
        return [member for member in dict.fromkeys(reversed(self.elected)) if self.sim[member].up and len(self.sim[member].leads)]

    def received(self, member: str) -> int:
        """Return how many commands the state of a running member contains."""
        return max((int(index) for (index,) in self.sim[member].received), default=0)

    # -- requests

    def new_request(self) -> Request:
        """Return a request that differs from all earlier ones."""
        number = next(self._numbers)
        return self.random.choice(("ann", "bob")), number, ("put", self.random.randrange(100))

    def propose(self, member: str, *requests: Request) -> None:
        """Propose some requests at once. They share a tick if the log allows that."""
        for request in requests:
            self.history.proposed_s.setdefault(request, self.sim.now)
            self.sim[member].write.insert(request)

    def read(self, member: str) -> tuple[str, int]:
        """Begin a read, and return its id."""
        read = ("read", next(self._numbers))
        self.history.reads[member, read] = len(self.history.decrees)
        self.sim[member].read.insert((read,))
        return read

    def write(self, commands: int = 1) -> None:
        """Propose so many new commands at each leader."""
        for leader in self.leaders():
            requests = [self.new_request() for _ in range(commands)]
            numbers = [number for _, number, _ in requests]
            self.tell(f"{leader} proposes number {numbers[0]}" + (f" to {numbers[-1]}" if commands > 1 else ""))
            self.propose(leader, *requests)

    # -- faults

    def connect(self, *sides: Collection[str], late: float = 0.0) -> None:
        """Let only the members of each side reach each other. The share `late` of the frames that were cut off there arrives now."""
        connected = " and ".join("-".join(sorted(side)) for side in sides if len(side) > 1)
        self.tell(f"the network connects {connected or 'nobody'}" + (", and delivers old messages" if late else ""))
        self.links.connect(sides)
        self.links.release(late)

    def duplicate(self, is_on: bool) -> None:
        """Begin or stop delivering frames twice."""
        if is_on != self.links.duplicates:
            self.tell(f"the network {'begins' if is_on else 'ceases'} to duplicate messages")
        self.links.duplicates = is_on

    def echo(self, member: str) -> None:
        """Deliver copies of old frames to a member."""
        self.tell(f"{member} gets late copies of old messages")
        self.links.echo(member)

    def crash(self, members: Iterable[str]) -> None:
        """Cut the power of those of these members that run."""
        for member in members:
            if self.sim[member].up:
                self.tell(f"{member} loses its power")
                self.sim[member].power_loss()

    def start(self, members: Iterable[str]) -> None:
        """Start those of these members that are down."""
        for member in members:
            if not self.sim[member].up:
                self.tell(f"{member} restarts")
                self.sim[member].restart()

    def reboot(self, members: Collection[str]) -> None:
        """Cut the power of some members, and start them at once."""
        self.crash(members)
        self.start(members)

    # -- time

    def wait(self, limit_s: float, until: Callable[[], object] = lambda: False) -> bool:
        """Run until the first event after which a condition holds, or to the limit. Return whether it holds.

        Raises:
            BrokenClause: a tick has broken a clause, or has failed.
        """
        end_s = self.sim.now + limit_s
        alarm = self.sim.agenda.at(end_s, lambda: None)
        while not until() and self.sim.now < end_s:
            try:
                self.sim.run_until(lambda: bool(self._outcomes or self.sim.now >= end_s or until()), limit_s + 1)
            except Exception as error:
                self._check_outcomes()
                raise BrokenClause("no errors", f"{type(error).__name__}: {error}") from error
            self._check_outcomes()
        alarm.cancel()
        return bool(until())

    def wait_for_leader(self, side: Collection[str]) -> str | None:
        """Run until one of these members leads, and return it. Return None if that takes unusually long."""
        if not set(side).intersection(self.leaders()):
            known = len(self.elected)
            self.wait(4 * self.times.election_s, lambda: any(member in side for member in self.elected[known:]))
        return next((leader for leader in self.leaders() if leader in side), None)

    def wait_for_decision(self) -> bool:
        """Run until a member receives an index that none had before. Return False if that takes unusually long."""
        known = len(self.history.decrees)
        return self.wait(3 * self.times.decision_s + self.times.election_s / 3, lambda: len(self.history.decrees) > known)

    def wait_for_frames(self, frames: int) -> None:
        """Run until so many further frames are sent, or for the time of an election."""
        total = len(self.links.sent) + frames
        self.wait(self.times.election_s, lambda: len(self.links.sent) >= total)

    def _watch(self, node: SimNode) -> None:
        node.leads.on_insert(partial(self._note_leader, node.address))
        node.outcome.on_insert(lambda outcome: self._outcomes.append((node.address, outcome)))

    def _note_leader(self, member: str, leads: Any) -> None:
        self.tell(f"{member} leads in ballot {leads.ballot}")
        self.elected.append(member)

    def _check_outcomes(self) -> None:
        known = len(self.history.decrees)
        outcomes, self._outcomes = self._outcomes, []
        for member, outcome in outcomes:
            self.history.add(member, outcome, self.sim.now)
        if (index := len(self.history.decrees)) > known:
            first, decree = self.history.decrees[index]
            self.tell(f"{first} is the first to reach index {index}, with number {decree.number}")
            # From this moment on, the state of any other leader is stale.
            for leader in self.leaders():
                if leader != first:
                    self.read(leader)

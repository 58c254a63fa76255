"""The Raft of `user_raft`, written by hand on SimPy, with the same timers, inputs and invariants.

The network loses messages at random, and one server crashes and restarts in each run.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from itertools import combinations
from random import Random
from typing import Any, NamedTuple

import simpy

from benchmarks.measure import WrongResult
from benchmarks.user_raft import COMMANDS, ELECTION_S, MAJORITY, SERVERS
from bloompy.sim import Faults

_PULSE_S = 0.1
_COMMAND_INTERVAL_S = 0.3
_RUN_S = COMMANDS * _COMMAND_INTERVAL_S + 1
_LATENCY_S = 0.001
"""The default latency of a bloompy simulation."""

type Process = Generator[simpy.Event]


class Entry(NamedTuple):
    """An entry of the log."""

    term: int
    command: int | None


class Server:
    """One server. Its term, its votes for candidates and its log survive a crash."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        self.peers = [peer for peer in SERVERS if peer != name]
        self.term = 0
        self.voted: dict[int, str] = {}
        self.log = [Entry(0, None)]  # The first real entry has the index 1.
        self.start()
        cluster.environment.process(self.pulses())

    def start(self) -> None:
        """Start with fresh volatile state."""
        self.is_up = True
        self.commit = 0
        self.voters: set[str] = set()
        self.won: set[int] = set()
        self.next_index: dict[str, int] = {}
        self.match_index: dict[str, int] = {}
        self.postpone_election()

    @property
    def is_leading(self) -> bool:
        return self.term in self.won

    def postpone_election(self) -> None:
        self.deadline_s = self.cluster.environment.now + ELECTION_S * (1 + self.cluster.random.random())

    def pulses(self) -> Process:
        while True:
            yield self.cluster.environment.timeout(_PULSE_S)
            self.cluster.handle(self, Server.on_pulse)

    def on_pulse(self) -> None:
        if self.is_leading:
            for peer in self.peers:
                previous = self.next_index[peer] - 1
                entries = self.log[previous + 1 :]
                self.cluster.send(peer, Server.on_append, self.name, self.term, previous, self.log[previous].term, entries, self.commit)
        elif self.cluster.environment.now >= self.deadline_s:
            self.term += 1
            self.voted[self.term] = self.name
            self.voters = {self.name}
            self.postpone_election()
            for peer in self.peers:
                self.cluster.send(peer, Server.on_request_vote, self.name, self.term, self.log[-1].term, len(self.log) - 1)

    def on_submit(self, command: int) -> None:
        if self.is_leading:
            self.log.append(Entry(self.term, command))

    def on_request_vote(self, sender: str, term: int, last_term: int, last_index: int) -> None:
        self.term = max(self.term, term)
        is_up_to_date = (last_term, last_index) >= (self.log[-1].term, len(self.log) - 1)
        if term == self.term and term not in self.voted and is_up_to_date:
            self.voted[term] = sender
            self.postpone_election()
            self.cluster.send(sender, Server.on_vote, self.name, term)

    def on_vote(self, sender: str, term: int) -> None:
        if term == self.term and not self.is_leading:
            self.voters.add(sender)
            if len(self.voters) >= MAJORITY:
                self.won.add(term)
                self.next_index = dict.fromkeys(self.peers, len(self.log))
                self.match_index = dict.fromkeys(self.peers, 0)

    def on_append(self, sender: str, term: int, previous: int, previous_term: int, entries: list[Entry], commit: int) -> None:
        if term < self.term:
            self.cluster.send(sender, Server.on_appended, self.name, self.term, False, 0)
            return
        self.term = term
        self.postpone_election()
        if previous >= len(self.log) or self.log[previous].term != previous_term:
            self.cluster.send(sender, Server.on_appended, self.name, term, False, min(previous, len(self.log)) - 1)
            return
        for index, entry in enumerate(entries, previous + 1):
            if index == len(self.log) or self.log[index].term != entry.term:
                self.log[index:] = [entry]
        last = previous + len(entries)
        self.commit = max(self.commit, min(commit, last))
        self.cluster.send(sender, Server.on_appended, self.name, term, True, last)

    def on_appended(self, sender: str, term: int, is_accepted: bool, index: int) -> None:
        self.term = max(self.term, term)
        if not self.is_leading or term != self.term:
            return
        self.next_index[sender] = index + 1
        if is_accepted:
            self.match_index[sender] = max(self.match_index[sender], index)
            replicated = sorted([len(self.log) - 1, *self.match_index.values()])[-MAJORITY]
            if replicated > self.commit and self.log[replicated].term == self.term:
                self.commit = replicated


class Cluster:
    """One run: the servers, their network and their client. Of the faults, it uses `drop`, `crashes` and `down_s`."""

    def __init__(self, seed: int, faults: Faults) -> None:
        self.environment = simpy.Environment()
        self.random = Random(seed)
        self.faults = faults
        self.messages = 0
        self.servers = {name: Server(self, name) for name in SERVERS}

    def run(self) -> None:
        """Offer all commands under faults, and raise WrongResult if an invariant is violated."""
        self.environment.process(self.offer_commands())
        for server in self.random.sample(list(self.servers.values()), self.faults.crashes):
            self.environment.process(self.crash(server))
        self.environment.run(until=_RUN_S)

    def offer_commands(self) -> Process:
        for command in range(COMMANDS):
            yield self.environment.timeout(_COMMAND_INTERVAL_S)
            for server in self.servers.values():
                self.handle(server, Server.on_submit, command)

    def crash(self, server: Server) -> Process:
        yield self.environment.timeout(self.random.uniform(0, _RUN_S))
        server.is_up = False
        yield self.environment.timeout(self.random.uniform(*self.faults.down_s))
        server.start()

    def send(self, receiver: str, handler: Callable[..., None], *fields: Any) -> None:
        """Call a handler of the receiver after the network's latency, unless the message is lost."""
        self.messages += 1
        if self.random.random() >= self.faults.drop:
            arrival = self.environment.timeout(_LATENCY_S)
            arrival.callbacks.append(lambda _: self.handle(self.servers[receiver], handler, *fields))

    def handle(self, server: Server, handler: Callable[..., None], *fields: Any) -> None:
        """Let a server handle one event if it is up, and then check the invariants."""
        if server.is_up:
            handler(server, *fields)
            self.check_invariants()

    def check_invariants(self) -> None:
        for first, second in combinations(self.servers.values(), 2):
            if first.won & second.won:
                raise WrongResult("the Raft on SimPy has two leaders in a term")
            for index in range(1, min(first.commit, second.commit) + 1):
                if first.log[index].command != second.log[index].command:
                    raise WrongResult("the Raft on SimPy has committed entries that disagree")

"""Raft changes its members one at a time, and forgets a change that was committed.

`a` leads the servers `a`, `b`, `c` and `d`. It begins to remove `d`, and is cut off. The others
elect `b`, which removes `a`. A majority of the new members has that, so it is committed. Then `a`
asks `c` for its vote. Two of the three members that `a` knows of are a majority, too.
"""

from bloompy import Bloom, bootstrap, channel, interface, param, row, rule, scratch, table
from bloompy.testing import exhaustive
from bloompy.testing.model_checker import Model

ALL = ("a", "b", "c", "d")


class Server(Bloom):
    """Every entry of its log changes the members. An entry has a place: the term of the leader that wrote it, and a number."""

    first = param("a")
    log = table("-> places, members")
    term = table("-> n: int")
    leads = table("-> term: int")

    timeout = interface.input("no: int")
    ask = channel("@to, candidate, term: int, last")
    vote = channel("@candidate, voter, term: int")
    granted = scratch("candidate, term: int")
    votes = table("term: int, voter")

    remove = interface.input("server")
    append = channel("@to, leader, places, members")
    taken = scratch("leader, places, members")
    stored = channel("@leader, server, last")
    copies = table("last, server")
    committed = table("last")

    @bootstrap
    def begin(self):
        self.log <= [(((0, 0),), ALL)]
        self.term <= [1]
        self.leads <= [1 if self.me == self.first else -1]

    @rule
    def elect(self):
        self.term <+- (self.term.n + 1 for _ in self.timeout)
        self.ask <~ ((m, self.me, self.term.n + 1, self.log.places[-1]) for _ in self.timeout for m in self.log.members if m != self.me)
        self.term <+- (a.term for a in self.ask if a.term > self.term.n)
        self.granted <= (row(a) for a in self.ask if a.term > self.term.n and a.last >= self.log.places[-1])
        self.vote <~ (row(g, voter=self.me) for g in self.granted)
        self.votes <= (row(v) for v in self.vote if v.term == self.term.n > self.leads.term)
        self.leads <+- (v.term for v in self.vote if v.term == self.term.n > self.leads.term
                        and (len(self.votes(term=v.term)) + 1) * 2 > len(self.log.members))

    @rule
    def change(self):
        self.log <+- (((*self.log.places, (self.term.n, self.log.places[-1][1] + 1)), tuple(m for m in self.log.members if m != r.server))
                      for r in self.remove if self.leads.term == self.term.n)

    @rule
    def replicate(self):
        self.append <~ ((m, self.me, e.places, e.members) for e in self.log if e.places[-1][0] == self.leads.term
                        for m in e.members if m != self.me)
        self.taken <= (row(p) for p in self.append if p.places[-1] > self.log.places[-1] and p.places[-1][0] >= self.term.n)
        self.log <+- (row(t) for t in self.taken)
        self.term <+- (t.places[-1][0] for t in self.taken)
        self.stored <~ (row(t, server=self.me, last=t.places[-1]) for t in self.taken)
        self.copies <= (row(s) for s in self.stored)
        self.committed <= (e.places[-1] for e in self.log if (len(self.copies(last=e.places[-1])) + 1) * 2 > len(e.members))


class Repaired(Server):
    """A leader first commits an entry of its own term, and only then changes members."""

    @rule
    def change(self):
        self.log <+- (((*self.log.places, (self.term.n, 0)), self.log.members)
                      for _ in self.leads if self.leads.term == self.term.n > self.log.places[-1][0])
        self.log <+- (((*self.log.places, (self.term.n, self.log.places[-1][1] + 1)), tuple(m for m in self.log.members if m != r.server))
                      for r in self.remove
                      if self.leads.term == self.term.n == self.log.places[-1][0] and self.log.places[-1] in self.committed)


def nothing_is_forgotten(view):
    committed = [entry.last for _, entry in view.all("committed")]
    return all(place in log.places for node in view.values() for leader in node.leads for log in node.log
               for place in committed if place[0] < leader.term)


def add(model, server):
    for name in ALL:
        model.add(server, name)
    model.input("a", "remove", ("d",))
    model.input("a", "timeout", (1,), when=lambda a: any(t.n == 2 for t in a.term))
    model.input("b", "timeout", (1,))
    model.input("b", "remove", ("a",), when=lambda b: any(row.term == 2 for row in b.leads))
    model.always("a leader has all that was committed", nothing_is_forgotten)


@exhaustive(network="set", atomic=True)
def test_bug(model):
    add(model, Server)


def test_repair():
    model = Model(network="set", atomic=True)
    add(model, Repaired)
    # The bug shows among the first 3,072 states. Without max_states, the search tries all 5,804,321 states of these inputs.
    assert model.explore(max_states=10_000).counterexample is None

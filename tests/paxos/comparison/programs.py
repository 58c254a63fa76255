"""Replicated programs for the tests of the comparison."""
# ruff: noqa: B015  # a rule such as `a <= b` looks like a comparison whose result is dropped

from dataclasses import dataclass

from bloompy import agg, lattice, param, rule, scratch, table
from bloompy_paxos import ReplicatedState


class Till(ReplicatedState, state=("total",)):
    """Adds up its commands, each with a fee. Replicas differ if their params or their rows of `discount` do."""

    fee = param(0)
    total = table("-> amount: int", durable=True, default=0)
    discount = table("-> amount: int", default=0)
    added = scratch("-> amount")

    @rule
    def add_up(self):
        self.added <= (agg.sum(c.command + self.fee - self.discount.amount) for c in self.command)
        self.total <+- (self.total.amount + a.amount for a in self.added)
        self.result <= ((q.request, self.total.amount) for q in self.query)


class Words(ReplicatedState, state=("word", "longest", "letters", "by_length", "late", "never")):
    """Takes words, and changes its state in every way: at once, in the next tick, after several ticks, and by merging."""

    word = table("text: str", durable=True)
    longest = lattice.lmax(durable=True)
    letters = lattice.lset(durable=True)
    never = lattice.lset(durable=True)
    by_length = table("length: int -> texts: lset", durable=True)
    late = table("text: str", durable=True)

    @rule
    def collect(self):
        self.word <= (c.command for c in self.command)
        self.word <- (c.command[1:] for c in self.command)
        self.longest <= (len(c.command) for c in self.command)
        self.letters <+ (frozenset(c.command) for c in self.command)
        self.by_length <= ((len(c.command), frozenset({c.command})) for c in self.command)
        self.by_length <+ ((len(c.command), frozenset({c.command.upper()})) for c in self.command)
        self.late <+ (text for b in self.by_length for text in b.texts if text not in self.late)
        self.late <+ (x.text[1:] for x in self.late if x.text[1:] not in self.late)


@dataclass(frozen=True)
class Spelling:
    """A record whose set has another order under each hash seed."""

    letters: frozenset[str]


class Spellings(Words, state=("spelling",)):
    """Also has records in its rows."""

    spelling = table("text: str -> spelling: Spelling", durable=True)

    @rule
    def spell(self):
        self.spelling <+- ((c.command, Spelling(frozenset(c.command))) for c in self.command)

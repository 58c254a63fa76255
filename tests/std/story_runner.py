"""Protocols of `bloompy.std` as stories in text (`tests.stories`). Nodes have one letter; their network and disks are in the hands of the story.

    with program=ReliableDelivery nodes=ab retry_s=0.5
    a send b 1 hello -> nothing           a row comes into `send` at a; "abc join a & b" are two rows at three nodes
    lose ack, seconds 1 -> b received a 1 hello
    a has pending -> b 1 hello            the rows of a table
    sent -> message 3, ack 2              messages since this was asked last

A line takes the `seconds` that it says, or 0.1 s; a question takes none. Every 0.1 s those nodes tick for which there is something to do.
What comes of a line are the outputs of all nodes, in their order; "bc received x" is said by both, "bb received x" twice by one. A story is
played by each of the programs in `program=FifoDelivery|CausalDelivery`: what comes of a line has to be the same.
"""

from __future__ import annotations

from ast import literal_eval
from collections import Counter
from collections.abc import Callable, Mapping
from itertools import groupby
from operator import attrgetter, itemgetter
from typing import Any

from bloompy import Bloom, Tick, interface, module, rule, std, table
from bloompy.errors import BloomError
from bloompy.lattices import Map
from tests.std.stepping import Message, Stepped

STATES = {"holding", "live", "suspects", "heard", "level"}
"""Outputs that say in every tick how things are: they are asked for by `has`."""


class Willing(std.TwoPhaseCommit):
    """Votes yes on everything but the work "no"; leaves the work "later" open."""

    @rule
    def opinion(self) -> None:
        self.vote <= ((a.coordinator, a.tx, a.work != "no") for a in self.ask if a.work != "later")


class Bank(Bloom):
    """Accounts, and transactions that take from them what is there."""

    account = table("name: str -> money: int", durable=True, default=0)
    transfer = interface.input("tx -> work: frozendict")
    done = interface.output("tx -> commit: bool")
    commit = module(std.TwoPhaseCommit, retry_s=0.3)

    @rule
    def transact(self) -> None:
        self.commit.submit <= self.transfer
        self.commit.vote <= ((a.coordinator, a.tx, self.account[a.work[0]].money >= a.work[1]) for a in self.commit.ask)
        self.account <+- ((d.work[0], self.account[d.work[0]].money - d.work[1]) for d in self.commit.learned if d.commit)
        self.done <= self.commit.outcome


class Fond(std.Voting):
    """Votes for what the question says."""

    @rule
    def opinion(self) -> None:
        self.answer <= ((a.ballot, a.question) for a in self.ask)


class Echo(std.CausalDelivery):
    """b tells c at once when it hears something."""

    @rule
    def tell_c(self) -> None:
        self.send <= (("c", f"echo{r.no}", "effect") for r in self.received if self.me == "b")


class Stage(Stepped):
    """Nodes that run one program; `s="LeaseServer"` gives the node s another."""

    def __init__(self, program: str, nodes: str = "ab", evaluator: str = "codegen", **given: Any) -> None:
        def make(me: str) -> Any:
            kind = globals().get(given.get(me, program)) or getattr(std, given.get(me, program))
            parameters = {name: tuple(value) if name in ("electorate", "peers", "seeds") else value for name, value in given.items()}
            return kind(me, evaluator=evaluator, **{name: value for name, value in parameters.items() if hasattr(kind, name)})

        self.held: set[str] = set()
        self.past: list[Message] = []
        super().__init__(make, nodes)
        self.round()

    def do(self, line: str) -> str:
        """What a line says, and what comes of it."""
        self.outputs.clear()
        begin, ticked = self.now, False
        for act in line.split(", "):
            verb, *words = act.split()
            if verb == "sent":
                return self.said()
            if words and words[0] == "has":
                found = sorted({self.rows(node, words[1]) for node in verb})
                return found[0] if len(found) == 1 else f"different things: {found}"
            if hasattr(self, verb):
                getattr(self, verb)(*words)
                ticked |= verb == "tick"
            else:
                for node in verb:
                    self.insert(node, words[0], " ".join(words[1:]))
        try:
            if self.now == begin and not ticked:
                self.round()
        except BloomError as error:
            return str(error)
        return self.told()

    # -- what happens

    def insert(self, node: str, name: str, rows: str) -> None:
        """Rows come into a collection; those of a channel are told without the address."""
        collection = getattr(self[node], name)
        parsed = [tuple(map(value, row.split())) for row in rows.split(" & ")]
        if name in ("submit", "transfer"):  # A story lists each participant of a transaction as "tx participant work".
            parsed = [(tx, {participant: work for _, participant, work in parts}) for tx, parts in groupby(parsed, itemgetter(0))]
        for values in parsed:
            collection.insert((node, *values) if name in self.channels(node) else values)

    def seconds(self, count: str) -> None:
        """So many pass."""
        self.run(float(count))

    def restart(self, node: str) -> None:
        self.crash(node)
        self.start(node)

    def hold(self, *links: str) -> None:
        """What goes from a to b stays under way, for the link "ab"."""
        self.held = set(links)

    def heal(self) -> None:
        """Nothing is lost or held any more."""
        self.held.clear()
        self.lose()

    def repeat(self) -> None:
        """All messages so far arrive once more, each alone."""
        for message in list(self.past):
            self.under_way.append(message)
            self.round()

    def deliver(self) -> None:
        held = [message for message in self.under_way if message[0] + message[2][0] in self.held]
        self.under_way = [message for message in self.under_way if message not in held]
        self.past += self.under_way
        super().deliver()
        self.under_way = held

    def tick(self, address: str) -> Tick:
        before = len(self.outputs)
        tick = super().tick(address)
        self.outputs[before:] = sorted(self.outputs[before:], key=repr)
        return tick

    # -- what comes of it

    def told(self) -> str:
        """The outputs since the line began. Nodes that say the same are told together where the order of each allows it."""
        found: list[list[str]] = []
        for node, name, row in self.outputs:
            if name not in STATES and "." not in name:
                text = " ".join([name, *map(word, row)])
                last = max((i for i, (nodes, _) in enumerate(found) if node in nodes), default=0)
                if same := next((one for one in found[last:] if one[1] == text), None):
                    same[0] += node
                else:
                    found.append([node, text])
        return ", ".join(f"{''.join(sorted(nodes))} {text}" for nodes, text in found) or "nothing"

    def said(self) -> str:
        sent, self.sent = self.sent, Counter()
        return ", ".join(f"{channel} {count}" for channel, count in sent.items() if count) or "nothing"

    def rows(self, node: str, name: str) -> str:
        return ", ".join(sorted(" ".join(map(word, row)) for row in attrgetter(name)(self[node]))) or "nothing"

    def channels(self, node: str) -> set[str]:
        return {one.name for one in type(self[node]).program_ir.collections if one.kind == "channel"}


def begin(program: str, **options: Any) -> Callable[[str], str]:
    """The same story with each program."""
    stages = [Stage(name, **options) for name in program.split("|")]
    return lambda line: " OR ".join(sorted({stage.do(line) for stage in stages}))


def value(text: str) -> Any:
    """What a word of a story stands for: `-` is None, `x+y` a tuple, `a:1,b:2` a map, `{x,y}` a set."""
    if "+" in text:
        return tuple(map(value, text.split("+")))
    if text[:1] == "{" and text != "{}":
        return frozenset(map(value, text[1:-1].split(",")))
    if ":" in text or text == "{}":
        return Map({name: int(number) for name, number in (pair.split(":") for pair in text.strip("{}").split(",") if pair)})
    if text[-1:].isdigit() and text.strip("-0123456789.") == "" or text in ("True", "False"):
        return literal_eval(text)
    return None if text == "-" else text


def word(value: Any) -> str:
    """A value as a story has it."""
    if isinstance(value, Mapping):
        return ",".join(f"{name}:{word(one)}" for name, one in sorted(value.items())) or "{}"
    if isinstance(value, frozenset):
        return f"{{{','.join(sorted(map(word, value)))}}}"
    if isinstance(value, tuple):
        return "+".join(map(word, value)) or "()"
    return "-" if value is None else f"{value:g}" if isinstance(value, float) else str(value)

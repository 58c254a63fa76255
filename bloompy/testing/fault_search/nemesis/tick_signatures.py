"""Classifies ticks by what they did, so that the nemesis (the fault injector) can tell a rare tick from a heartbeat.

A *feature* is one thing that a tick did: it fired a rule, got rows for a collection, or started the node.
The *signature* of a tick lists all its features.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import compress
from typing import NamedTuple
from weakref import WeakValueDictionary

from attrs import define

from bloompy.base.human_readable_text import short_place
from bloompy.base.user_code.ownership import is_users_file
from bloompy.engine.evaluator_protocols import tally_of
from bloompy.engine.rows.rule_tally import grown_rules, is_listed
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.language.analysis.timer_reads import reads_clock
from bloompy.language.ir.nodes import Program, Rule
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.sim.node_host import SimHost

START = "start"
"""The `operator` of the feature that marks the first tick of a node."""

RESTART = "restart"
"""The `operator` of the feature that marks the first tick after a crash."""

EXTENSION = "extension"
"""The `operator` of the feature that marks a tick in which a server of a `LocalCluster` has fired a rule of the user."""


class TickFeature(NamedTuple):
    """One thing that a tick did: it fired a certain rule, got rows for a certain collection, or started the node.

    Attributes:
        program: the name of the node's class.
        collection: the collection that the rule changes, or that gets rows from a message, a timer or the test. Empty for a start.
        operator: the operator of the rule, such as "<~". It is `START` or `RESTART` for a start, and empty for rows from outside.
        rule: the name and source location of the rule, such as "Raft.vote (raft.py:31)". Empty if the feature is not a rule.
    """

    program: str
    collection: str
    operator: str = ""
    rule: str = ""


@define(eq=False)
class TickSignature:
    """All features of a tick. If two ticks of one class have the same features, they share one signature object, so counting them is cheap.

    Attributes:
        features: the features. First come the rules in the order of the program, then the arrivals, and then the start.
        idle_start: `START` or `RESTART` if this is the first tick after a start or restart, and it has no input. Otherwise empty.
        forgets: whether a node of this class loses any state in a crash.
        remembers: whether the tick both receives a message and stores a row that a crash right after the tick would lose.
        is_fed: whether the tick has rows for an input interface.
        sends: whether a rule of the tick sends messages.
        acts: whether the tick fires a rule.
        reacts: whether the tick has a message or rows for an input interface, and fires a rule.
    """

    features: tuple[TickFeature, ...]
    idle_start: str
    forgets: bool
    remembers: bool
    is_fed: bool
    sends: bool
    acts: bool
    reacts: bool


_BY_CONTENT: WeakValueDictionary[tuple[object, ...], TickSignature] = WeakValueDictionary()
"""All signatures, by their content.

A test may define its class again in each run. It still gets the same signature objects, so the counts of its runs add up.
"""


class TickSignatureTable:
    """Computes and caches the signatures of the ticks of one class.

    Attributes:
        rules: the feature of each rule, by the position of the rule in the program. It is None for invariants and generated rules.
        channels: the names of the class's channels.
        reads_clock: whether a rule reads the time.
        forgets: whether a node loses any state in a crash. This is true if the class has bootstrap rules, or a table that is not durable or
            is written to disk with a delay.
        fills_delayed_table: whether a rule of the user changes a table that is written to disk with a delay.
    """

    def __init__(self, name: str, program: Program) -> None:
        self._name = name
        self._cache: dict[tuple[object, ...], TickSignature] = {}
        self.rules = [_feature_of(name, rule) if _is_user_statement(rule, program) else None for rule in program.rules]
        self._are_users = [_is_user_statement(rule, program) and is_users_file(rule.span.file) for rule in program.rules]
        self.channels = tuple(collection.name for collection in program.collections if collection.kind == "channel")
        self.reads_clock = reads_clock(program)
        self._inputs = frozenset(collection.name for collection in program.collections if collection.kind == "input")
        tables = (collection for collection in program.collections if collection.kind == "table" and collection.name != "dead_letter")
        # A crash can lose rows of these tables.
        self._volatile = frozenset(table.name for table in tables if table.delayed or not table.durable)
        self.forgets = bool(self._volatile) or program.forgets or any(rule.kind == "bootstrap" for rule in program.rules)
        self.fills_delayed_table = any(program.by_name[rule.head].delayed for rule in compress(program.rules, self._are_users))

    def signature_of(self, batch: TickBatch, fired: tuple[int, ...], start: str, is_server: bool = False) -> TickSignature:
        """Return the signature of a tick.

        Args:
            batch: the input of the tick.
            fired: the positions of the rules that fired, in ascending order.
            start: `START` or `RESTART` if the tick starts its node. Otherwise empty.
            is_server: whether the node is a server of a `LocalCluster`.
        """
        key = (fired, start, is_server, *batch.events, *batch.changes)  # The key has only the names of the collections, not their rows.
        signature = self._cache.get(key)
        if signature is None:
            signature = self._cache[key] = self._new_signature(batch, fired, start, is_server)
        return signature

    def _new_signature(self, batch: TickBatch, fired: tuple[int, ...], start: str, is_server: bool) -> TickSignature:
        fired = tuple(position for position in fired if 0 <= position < len(self.rules))  # The evaluator adds rules of its own.
        features = tuple(dict.fromkeys(self._features(batch, fired, start)))
        if is_server and not start and any(self._are_users[position] for position in fired):
            features += (TickFeature(self._name, "", EXTENSION),)
        stores = any(feature.operator in ("<=", "<+", "<+-") and feature.collection in self._volatile for feature in features)
        receives = any(channel in batch.events for channel in self.channels)
        remembers = stores and receives
        is_fed = not self._inputs.isdisjoint(batch.events)
        sends = any(feature.operator == "<~" for feature in features)
        acts = any(feature.rule for feature in features)
        reacts = acts and (receives or is_fed)
        idle_start = start if batch.empty else ""
        content = features, idle_start, self.forgets, remembers, is_fed, sends, acts, reacts
        return _BY_CONTENT.setdefault(content, TickSignature(*content))

    def _features(self, batch: TickBatch, fired: tuple[int, ...], start: str) -> Iterator[TickFeature]:
        """Yield the features of a tick: first the rules that fired, then the collections that got rows, and then the start."""
        yield from filter(None, (self.rules[position] for position in fired))
        yield from (TickFeature(self._name, collection) for collection in sorted({*batch.events, *batch.changes}))
        if start:
            yield TickFeature(self._name, "", start)


@cached_per_class
def _signature_tables(program_class: type[Bloom]) -> list[TickSignatureTable]:
    """Return the place where a class keeps its one signature table. Its first node makes the table, and all nodes and runs share it."""
    return []


class TickSignatureReader:
    """Finds the signature of each tick of a node. Create a reader at each start of the node, and call `read` after every tick.

    The evaluator counts the new rows of each rule. A rule has fired if its count has grown since the previous tick.

    Attributes:
        signatures: the signature table of the node's class.
    """

    def __init__(self, node: SimHost) -> None:
        evaluator = node.machine.evaluator
        program_class = type(node.program)
        self._tally = tally_of(evaluator) if hasattr(evaluator, "tally") else None
        self._counts = self._tally.committed if self._tally is not None else {}
        self._start = START if node.incarnation == 1 else RESTART
        self._is_server = node.sim.is_server(node.address)
        tables = _signature_tables(program_class)
        if not tables:
            program = node.machine.program if self._tally is None else self._tally.program
            tables.append(TickSignatureTable(program_class.__name__, program))
        self.signatures = tables[0]

    def read(self, batch: TickBatch) -> TickSignature:
        """Return the signature of the tick that the node has just computed. `batch` is the input of this tick."""
        start = self._start
        self._start = ""  # Only the first tick is a start.
        before = self._counts
        if self._tally is not None:
            self._counts = self._tally.committed
        fired = () if before == self._counts else tuple(grown_rules(before, self._counts))  # Many ticks fire no rule.
        return self.signatures.signature_of(batch, fired, start, self._is_server)


def _is_user_statement(rule: Rule, program: Program) -> bool:
    """Return whether the user wrote a rule as a statement that changes a collection.

    bloompy also generates rules, for temporaries and for values such as `len(…)`.
    """
    return is_listed(rule) and program.by_name[rule.head].kind != "temporary"


def _feature_of(class_name: str, rule: Rule) -> TickFeature:
    return TickFeature(class_name, rule.head, rule.operator, f"{rule.label} ({short_place(str(rule.span))})")

"""What rules can do if each tick has one input: which of them never fire, and which messages may share a tick all the same."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from bloompy.language.analysis.dependencies import Reference, expressions, references
from bloompy.language.analysis.transient_collections import EVENTS
from bloompy.language.ir import nodes
from bloompy.language.ir.equality_condition_classes import column

type Causes = frozenset[str] | None
"""The inputs in whose ticks a collection can have rows, or a rule can fire. None means that any tick will do."""

_DERIVING = ("<=", "=")
_DEFERRED = ("<+", "<-", "<+-")


class _Caused(NamedTuple):
    """A rule and its causes. `is_fed` says that each collection that the rule needs has rows in some tick."""

    rule: nodes.Rule
    causes: Causes
    is_fed: bool


def _causes_of_rules(program: nodes.Program, groups: Mapping[str, str]) -> list[_Caused]:
    """Find the causes of all rules, as a least fixpoint. The channels of one of the `groups` count as one input."""
    filled = {rule.head for rule in program.rules if rule.operator in (*_DERIVING, "<+")}
    causes: dict[str, Causes] = {}
    for declared in program.collections:
        # A caller can insert into an input or a scratch, but we only expect that of one that no rule fills.
        is_source = declared.kind in EVENTS and declared.kind != "input" or declared.name not in filled
        causes[declared.name] = None if declared.kind == "table" else frozenset([groups.get(declared.name, declared.name)] * is_source)
    needs = [(rule, [read.collection for read in references(rule, {}) if read.required]) for rule in program.rules]

    def common_causes(needed: list[str]) -> Causes:
        limited = [of_collection for name in needed if (of_collection := causes[name]) is not None]
        return frozenset.intersection(*limited) if limited else None

    is_growing = True
    while is_growing:
        is_growing = False
        for rule, needed in needs:
            if rule.operator in (*_DERIVING, "<+") and rule.head and (old := causes[rule.head]) is not None:
                of_rule = common_causes(needed)
                # A row that `<+` leaves for a scratch meets whatever input comes next.
                causes[rule.head] = None if of_rule is None or (of_rule and rule.operator == "<+") else old | of_rule
                is_growing |= causes[rule.head] != old
    return [_Caused(rule, common_causes(needed), all(causes[name] != frozenset() for name in needed)) for rule, needed in needs]


def joins_of_inputs(program: nodes.Program, groups: Mapping[str, str]) -> list[nodes.Rule]:
    """Return the rules that need two different inputs in one tick, unless both are channels of one of the `groups`.

    An invariant doesn't count, since it may well say that two things never happen together.
    """
    return [rule for rule, causes, is_fed in _causes_of_rules(program, groups) if causes == frozenset() and is_fed and rule.head]


def unnoticed_channels(program: nodes.Program) -> frozenset[str]:
    """Return the channels whose different rows may share a tick, because the result is the same as with a tick for each.

    The result consists of the tables, the messages and the rows of the outputs. If two rows conflict, the tick fails and the node splits
    it, so we need not foresee that.
    """
    channels = [declared.name for declared in program.collections if declared.kind in ("channel", "loopback")]
    active = active_rules(program, channels)
    return frozenset(name for name, rules in active.items() if _handles_rows_separately(program, program.by_name[name], rules))


def active_rules(program: nodes.Program, inputs: Iterable[str]) -> dict[str, list[nodes.Rule]]:
    """Return the rules that can fire in a tick of each input. The result is empty if the program would notice having fewer ticks."""
    caused = [each for each in _causes_of_rules(program, {}) if each.rule.kind != "bootstrap"]
    if any(_depends_on_number_of_ticks(program, each) for each in caused):
        return {}
    return {name: [rule for rule, causes, _ in caused if causes is None or name in causes] for name in inputs}


def _depends_on_number_of_ticks(program: nodes.Program, caused: _Caused) -> bool:
    """Return whether a rule acts in every tick, or leaves a row for the next tick only. Fewer ticks would then change the result."""
    rule = caused.rule
    if rule.operator == "<+" and program.by_name[rule.head].kind != "table":
        return True
    return caused.causes is None and (rule.operator in ("<~", *_DEFERRED) or reads_tick_number(rule))


def _handles_rows_separately(program: nodes.Program, channel: nodes.Collection, active: Sequence[nodes.Rule]) -> bool:
    """Return whether the `active` rules, which can fire in a tick of this channel, handle each of its rows by itself.

    A *handler* is a rule that reads the channel, or a view that a handler fills. It has to loop over that collection once, and must not
    read it in any other way. No active rule may read a table that a handler changes.
    """
    reads = [(rule, references(rule, program.schemas)) for rule in active]
    # For the channel and each such view, the columns that hold the message from which a row stems.
    origins = {channel.name: tuple(i for i in range(channel.schema.width) if i != channel.schema.address)}
    origins_of_sent: dict[str, tuple[int, ...]] = {}
    operators_by_table: dict[str, str] = {}
    others = reads
    while handlers := [(rule, read) for rule, read in others if _reads_any(read, origins)]:
        others = [(rule, read) for rule, read in others if not _reads_any(read, origins)]
        for rule, _ in handlers:
            loop = next((clause for clause in rule.query.body if isinstance(clause, nodes.Scan) and clause.collection in origins), None)
            if loop is None or reads_tick_number(rule):
                return False
            if not rule.head:
                continue
            head = program.by_name[rule.head]
            # A lattice would merge the rows of two messages, and a node would read its own messages in another order.
            if head.schema.lattices or head.kind in ("stdio", "loopback"):
                return False
            if head.kind == "table":
                # An insert wins over a delete in the same tick, whichever message came first.
                if operators_by_table.setdefault(head.name, rule.operator) != rule.operator:
                    return False
                continue
            # Unless the head has the whole message, two messages could derive one row, whose receiver would otherwise get it twice.
            places = _places_in_head(program, rule, loop, origins[loop.collection])
            if places is None or (origins_of_sent if rule.operator == "<~" else origins).setdefault(head.name, places) != places:
                return False
    for _, read in reads:
        of_messages = [reference for reference in read if reference.collection in origins]
        if len(of_messages) > 1 or not all(reference.monotone for reference in of_messages) or _reads_any(read, operators_by_table):
            return False
    # Any other rule for such a collection would add its rows once for each tick, instead of once for each message.
    return not any(rule.head in origins or rule.head in operators_by_table for rule, _ in others)


def _reads_any(read: Iterable[Reference], collections: Mapping[str, object]) -> bool:
    return any(reference.collection in collections for reference in read)


def _places_in_head(program: nodes.Program, rule: nodes.Rule, loop: nodes.Scan, columns: tuple[int, ...]) -> tuple[int, ...] | None:
    """Return where the head of a rule has these columns of a loop's row, or None if it lacks one."""
    values = [column(loop, i, program.schemas[loop.collection]) for i in columns]
    head = rule.query.head
    return tuple(head.index(value) for value in values) if all(value in head for value in values) else None


def reads_tick_number(rule: nodes.Rule) -> bool:
    """Return whether a rule reads a value that differs in each tick. Two ticks can have the same `now`, so that doesn't count."""
    return any(isinstance(node, nodes.TickValue) and node.name in ("step", "rand") for node in expressions(rule.query))

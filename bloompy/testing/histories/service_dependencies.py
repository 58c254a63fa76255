"""Finds what the answers of a service depend on besides its calls, such as the clock. The class alone can't predict such answers."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from attrs import evolve

from bloompy.engine.machine import Machine
from bloompy.language.analysis.request_flow import reads_of, rules_downstream
from bloompy.language.ir import nodes
from bloompy.language.ir.nodes import Program, Rule
from bloompy.language.ir.program import is_operation
from bloompy.language.ir.walk import walk
from bloompy.testing.histories.column_sources import ColumnSources, Place

_CALL_IDS = "the ids of calls"
_ITSELF = nodes.Const("the address of this node")
_REPLY_VALUE = 1
"""The position of the result in the rows of an operation's `reply`."""


def hidden_dependencies(machine: Machine, names: Iterable[str], knows_address: bool) -> dict[str, list[str]]:
    """Return phrases such as "self.now" for each of these operations and public collections that depends on anything but calls.

    Args:
        machine: an instance of the service. Its params may switch timers off.
        names: the operations and collections to look at.
        knows_address: whether the instance has the same address as the real service.
    """
    program = machine.program.without_serving
    program = evolve(program, rules=tuple(_without_own_address(rule, program) for rule in program.rules))
    tick_values = {name: f"self.{name}" for name in ("now", "rand", "step", "me") if name != "me" or not knows_address}
    given = dict(_outside_influences(program, machine.timetable.periods())) | dict.fromkeys(_kept_call_ids(program), _CALL_IDS)
    sources = ColumnSources(program, given, tick_values)
    dependencies = {
        name: _of_operation(sources, program, name) if is_operation(name, program.by_name) else sources.of_rows(name) for name in names
    }
    return {name: sorted(phrases) for name, phrases in dependencies.items() if phrases}


def _outside_influences(program: Program, timers: Iterable[str]) -> Iterator[tuple[Place, str]]:
    """Yield the collections whose rows may come or go without a call."""
    for name in timers:
        yield (name, None), f"the timer {name}"
    for collection in program.collections:
        name = collection.name
        rules = [rule for rule in program.rules if rule.head == name and rule.operator != "<-"]
        if collection.ttl_s is not None:
            yield (name, None), f"the ttl_s of {name}"
        elif collection.kind == "channel" and not (rules and all(_ITSELF in rule.query.head for rule in rules)):
            yield (name, None), f"the messages on {name}"
        elif collection.kind in ("input", "table", "stdio") and not rules and not is_operation(name, program.by_name):
            yield (name, None), f"the rows that are inserted into {name} from outside"


def _without_own_address(rule: Rule, program: Program) -> Rule:
    """If a rule sends to `self.me`, replace that by `_ITSELF`, because the message arrives whatever the address is."""
    address = program.schemas[rule.head].address if rule.head and not rule.by_key else None
    head = rule.query.head
    if address is None or head[address] != nodes.TickValue("me"):
        return rule
    return evolve(rule, query=evolve(rule.query, head=(*head[:address], _ITSELF, *head[address + 1 :])))


def _kept_call_ids(program: Program) -> list[Place]:
    """Return the columns of tables and results that get the id of a call. Elsewhere, an id only connects a call with its answer."""
    operations = [name for name in program.by_name if is_operation(name, program.by_name)]
    sources = ColumnSources(program, {(name, 0): _CALL_IDS for name in operations}, {})
    waiting = {f"{name}.waiting" for name in operations}
    tables = [table for table in program.collections if table.kind == "table" and table.name not in waiting]
    columns = [(table.name, position) for table in tables for position in range(table.schema.width)]
    columns += [(f"{name}.reply", _REPLY_VALUE) for name in operations]
    kept = [(name, position) for name, position in columns if sources.of_column(name, position)]
    return [*kept, *((name, None) for name, position in kept if position in program.schemas[name].key_indexes)]


def _of_operation(sources: ColumnSources, program: Program, name: str) -> set[str]:
    """Return the sources of an operation's results, and of anything that can refuse its calls or make their ticks fail."""
    same_tick = [rule for rule in program.rules if rule.operator in ("<=", "=")]
    reached = {name, *(rule.head for rule in rules_downstream(program, name, same_tick))}
    phrases = sources.of_rows(f"{name}.reply")
    for rule in program.rules:
        if not reached.isdisjoint(reads_of(rule)):
            phrases |= sources.of_firing(rule) | sources.of_values(_may_fail(rule, program), rule)
    return phrases


def _may_fail(rule: Rule, program: Program) -> Sequence[nodes.Expression]:
    """Return the values of a rule's head that can end a call: a function may raise, and a key may conflict with another row."""
    head = rule.query.head
    if not rule.head or rule.by_key:
        return head
    key = program.schemas[rule.head].key_indexes
    calls_function = [any(isinstance(node, nodes.Global | nodes.Method) for node in walk(value)) for value in head]
    return [value for position, value in enumerate(head) if position in key or calls_function[position]]

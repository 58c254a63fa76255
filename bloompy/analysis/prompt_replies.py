"""Finds out whether a program answers a request in the tick that reads it, or never. Such replies are *prompt*.

A caller who has given up on a request needs to know this: if the replies are not prompt, one may still come, and look like the reply to
its next request. The analysis is cautious. It may miss that replies are prompt, but it never takes late ones for prompt.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bloompy.analysis.dependencies import references
from bloompy.ir.equality_condition_classes import EquivalenceClasses, column_of, equalities
from bloompy.ir.nodes import Expression, Field, Lookup, Program, Python, Rule, Scan

_LASTS_ONE_TICK = ("scratch", "temporary", "input", "output")


def replies_are_prompt(program: Program, request: str, reply: str, matched: Iterable[str]) -> bool:
    """Return whether a reply to a row of `request` can only come in the tick that reads the row.

    Args:
        program: the program that gets the request.
        request, reply: the names of two collections.
        matched: the columns of `reply` that say to which request a row belongs.
    """
    if request not in program.by_name or reply not in program.by_name:
        return False
    copies = _Copies(program, request)
    positions = [program.schemas[reply].index.get(name) for name in matched]
    reply_rules = [rule for rule in program.rules if rule.head == reply]
    is_derived_at_once = program.by_name[reply].kind != "table" and all(rule.operator in ("<=", "<~") for rule in reply_rules)
    if not (reply_rules and is_derived_at_once):
        return False
    if not all(position is not None and copies.fills(rule, position) for rule in reply_rules for position in positions):
        return False
    # If the program passed the request on, another node could answer at any time. It does not if it only ever writes to clients.
    # A request may also name the node that gets it next. So a channel must call its address as the reply does.
    reply_schema = program.schemas[reply]
    client = reply_schema.names[reply_schema.address or 0] if program.by_name[reply].kind == "channel" else None
    for rule in _rules_downstream(program, request):
        head = program.by_name[rule.head]
        address = head.schema.address or 0
        if head.kind == "channel" and not (head.schema.names[address] == client and copies.fills(rule, address)):
            return False
    return True


def _rules_downstream(program: Program, collection: str) -> Iterator[Rule]:
    """Yield the rules that read a collection, or anything that follows from it."""
    reached = {collection}
    rules = [(rule, {read.collection for read in references(rule, {})}) for rule in program.rules if rule.head]
    while readers := [rule for rule, read in rules if not reached.isdisjoint(read)]:
        yield from readers
        rules = [(rule, read) for rule, read in rules if reached.isdisjoint(read)]
        reached |= {rule.head for rule in readers}
        reached |= {declared.name for declared in program.collections if declared.of in reached}


class _Copies:
    """Knows which columns only have values from the requests of the current tick.

    Several channels may share a reply, as `put` and `get` do. So each channel on which the program never sends counts as a request.
    """

    def __init__(self, program: Program, request: str) -> None:
        self._program = program
        rules_by_head: dict[str, list[Rule]] = {}
        for rule in program.rules:
            rules_by_head.setdefault(rule.head, []).append(rule)
        self._columns: set[tuple[str, int]] = set()  # (collection, position)
        candidates = set()
        for collection in program.collections:
            columns = {(collection.name, position) for position in range(collection.schema.width)}
            rules = rules_by_head.get(collection.name, [])
            if not rules:
                if collection.kind == "channel" or (collection.name == request and collection.kind != "table"):
                    self._columns |= columns
            elif collection.kind in _LASTS_ONE_TICK and all(rule.operator in ("<=", "=") for rule in rules):
                candidates |= columns
        while copied := {(name, at) for name, at in candidates if all(self.fills(rule, at) for rule in rules_by_head[name])}:
            self._columns |= copied
            candidates -= copied

    def fills(self, rule: Rule, position: int) -> bool:
        """Return whether a rule fills this column of its head with such a value."""
        scans = [clause for clause in rule.query.body if isinstance(clause, Scan)]
        equal = EquivalenceClasses(equalities(rule.query.body)).equal(self._looked_up(rule.query.head[position]))
        return any((scan.collection, column_of(expression, scan)) in self._columns for expression in equal for scan in scans)

    def _looked_up(self, expression: Expression) -> Expression:
        """Return `k` for a key column of `self.table[k]`, and any other expression unchanged."""
        match expression:
            case Field(Lookup(collection, key), _, index):
                key_indexes = self._program.schemas[collection].key_indexes
                if key_indexes == (index,):
                    return key
                if index in key_indexes and isinstance(key, Python) and key.template == _tuple_template(len(key_indexes)):
                    return key.parts[key_indexes.index(index)]
        return expression


def _tuple_template(length: int) -> str:
    return "(" + ", ".join(f"_{number}" for number in range(length)) + ")"

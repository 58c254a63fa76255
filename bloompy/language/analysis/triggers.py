"""Finds the event that a statement needs in order to derive anything. That tells `required_rows.py` whether it can wait for a row."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set
from functools import cached_property
from typing import Literal, NamedTuple

from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.rule_authors import is_servers_file
from bloompy.language.ir.ast_templates import strict_parts
from bloompy.language.ir.nodes import Collection, Expression, Lookup, Member, Program, Python, Rule
from bloompy.language.ir.walk import expressions_of_clauses, parts

FORMS_OF_STATEMENTS = ("", "groups")
"""The `Collection.form` of what a statement fills. The other temporaries belong to a subquery, which several statements may share."""

_REQUEST_KINDS = ("input", "channel", "loopback", "stdio")


class Trigger(NamedTuple):
    """The event that a statement needs.

    Attributes:
        kind: a "request" is a message or an input. Another event that happens only "once" is a start, an expiry, or a row that `<+` has
            left for a scratch. A "timer" fires again, and this kind also stands for a mix of timers and other events.
        event: the collection that has the event, or "" for a start.
        tests: the tests for the event, if the statement's body has no loop over it.
    """

    kind: Literal["request", "once", "timer"]
    event: str = ""
    tests: tuple[Member, ...] = ()


class Triggers:
    """The events of one program.

    Args:
        program: the rules as they were written, before any stage.
        handed_over: the scratches in which a server hands requests to its subclasses.
    """

    def __init__(self, program: Program, handed_over: Iterable[str]) -> None:
        self._program = program
        self._handed_over = {name for name in handed_over if name in program.by_name and is_servers_file(program.by_name[name].span.file)}
        # A server also derives rows from heartbeats and the like, which it can't refuse. So only `handed_over` counts there.
        filled_by_server = {rule.head for rule in program.rules if is_servers_file(rule.span.file)}
        self._scratches = {collection.name for collection in program.collections if _may_hold_only_events(collection)} - filled_by_server
        self._carried = {rule.head for rule in program.rules if rule.operator == "<+"} & self._scratches

    def of(self, rule: Rule) -> Trigger | None:
        """Return the event that a rule needs, or None if it can derive rows without any."""
        if needed := self._needed(rule, self._requests):
            return Trigger("request", *needed)
        if rule.kind == "bootstrap":
            return Trigger("once")
        if needed := self._needed(rule, self._single_events):
            return Trigger("once", *needed)
        if needed := self._needed(rule, self.events):
            return Trigger("timer", *needed)
        return None

    @cached_property
    def events(self) -> set[str]:
        """The collections that are empty in a tick without an event."""
        timers = {name for name in self._of_kinds("periodic") if not is_servers_file(self._program.by_name[name].span.file)}
        return self._with_views(self._single_events | timers, counts_start=True)

    @cached_property
    def _requests(self) -> set[str]:
        return self._with_views(self._of_kinds(*_REQUEST_KINDS) | self._handed_over, counts_start=False)

    @cached_property
    def _single_events(self) -> set[str]:
        expiries = {name for name in self._of_kinds("expired") if not is_servers_file(self._program.by_name[name].span.file)}
        events = self._with_views(self._requests | expiries, counts_start=True)
        # A scratch that carries its own rows from tick to tick is no event, because they stay until a rule has used them.
        fillers = (rule for rule in self._program.rules if rule.head in self._carried)
        lasting = {rule.head for rule in fillers if rule.kind != "bootstrap" and not self._needed(rule, events)}
        return self._with_views(events | (self._carried - lasting), counts_start=True)

    def _of_kinds(self, *kinds: str) -> set[str]:
        return {collection.name for collection in self._program.collections if collection.kind in kinds}

    def _with_views(self, sources: Set[str], counts_start: bool) -> set[str]:
        """Return the sources, and the views that are empty whenever they are. A view that no rule fills is an input of the callers."""
        views = self._scratches - self._carried - sources
        rules = [rule for rule in self._program.rules if rule.head in views and not (counts_start and rule.kind == "bootstrap")]
        # We remove views rather than add them, so that a recursion which starts from an event stays.
        events = views | sources
        while others := {rule.head for rule in rules if rule.head in events and not self._needed(rule, events)}:
            events -= others
        return events

    def _needed(self, rule: Rule, events: Set[str]) -> tuple[str, tuple[Member, ...]] | None:
        """Return the `event` and the `tests` of a `Trigger`, or None if a rule can derive rows without any of these events."""
        for read in references(rule, {}):
            if read.required and read.collection in events:
                return read.collection, ()
        # `self.order.item` needs the only row of `order`, although the rule has no loop over it.
        for lookup in certain_lookups(rule):
            if lookup.collection in events and not self._program.schemas[lookup.collection].key_indexes:
                return lookup.collection, (Member(lookup.collection, lookup.key, span=lookup.span),)
        return None


def _may_hold_only_events(collection: Collection) -> bool:
    """Return whether a collection is a view of this node, and neither the temporary of a subquery nor a part of a server."""
    is_view = collection.kind in ("scratch", "output", "temporary") and collection.form in FORMS_OF_STATEMENTS
    # `of` marks the questions to an on-demand view, whose rules are a view of tables.
    return is_view and collection.place is None and not collection.of and not is_servers_file(collection.span.file)


def certain_lookups(rule: Rule) -> Iterator[Lookup]:
    """Yield the lookups without whose rows a rule derives nothing."""
    for value in (*expressions_of_clauses(rule.query.body), *rule.query.head):
        yield from _certain_in(value)


def _certain_in(expression: Expression) -> Iterator[Lookup]:
    if isinstance(expression, Lookup):
        yield expression
    for number, part in enumerate(parts(expression)):
        if not isinstance(expression, Python) or number in strict_parts(expression.template):
            yield from _certain_in(part)

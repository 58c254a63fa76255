"""Rewrites derivations, so that a rule that spans several nodes appears as the single rule that the user wrote.

bloompy compiles such a rule into several local rules and messages (`stages/localize/subscription_rules.py`). The generated rules
read *hidden* collections, which the user never declared. Three kinds of collection matter here:

- A *mirror* collection holds the rows that other nodes have replicated to this node through a `Mirror`.
- A *copy* holds rows of another node's collection, unpacked from a mirror collection.
- A *twin* belongs to a view that is recursive across nodes. It holds the view's rows, each with a record of how it was derived.

This module replaces each hidden premise by the row that it stands for, at the node that stores that row.
(A premise is a row that a derivation used.) Some hidden premises stand for no row of the user's. Each of those is replaced by its own
premises.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice, product

from attrs import evolve, field, frozen

from bloompy.engine.provenance.answers import Absence, Derivation, Fact, Message, RuleText
from bloompy.engine.provenance.backward_query import key_text, pattern_text
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.service_calls import without_serving
from bloompy.engine.rows.tick_types import PlainRow

_MAX_ALTERNATIVES = 4
"""Replacing the hidden premises of one derivation yields at most this many alternatives."""


def derivations(prover: Prover, fact: Fact) -> tuple[Derivation, ...]:
    """Return the alternative derivations of an existing fact, in terms of the user's rules.

    `prover` must belong to the fact's node and incarnation.
    """
    return _as_written(prover, fact, prover.derivations(fact))


def _as_written(prover: Prover, fact: Fact, alternatives: tuple[Derivation, ...]) -> tuple[Derivation, ...]:
    """Rewrite the derivations of a fact in terms of the user's rules and collections, and remove duplicates."""
    if not prover.generated.mirrors and not any(derivation.rule is not None and derivation.rule.made for derivation in alternatives):
        return alternatives
    return tuple(dict.fromkeys(rewritten for derivation in alternatives for rewritten in _rewrite(prover, fact, derivation)))


@frozen
class LatestDerivations:
    """A callable that returns the derivations of each fact in one answer. Create a new instance for each answer.

    A row of a soft table expires unless it is refreshed, so it is explained by its latest refresh. That refresh may depend on the same row,
    as it was one heartbeat earlier. The answer would then go back through every heartbeat. To prevent that, the second occurrence of the
    row is explained by its first insertion.

    Attributes:
        made: True shows the generated rules and messages that implement a multi-node rule, or that serve clients.
        _refresh_ticks: maps each soft row seen so far to a tick. Only the occurrence in that tick is explained by the latest refresh.
    """

    made: bool = False
    _refresh_ticks: dict[tuple[str, int, str, PlainRow], int] = field(factory=dict)

    def __call__(self, prover: Prover, fact: Fact) -> tuple[Derivation, ...]:
        """Return the alternative derivations of one fact. `prover` must belong to the fact's node and incarnation."""
        fact = prover.described(fact)
        row_identity = fact.node, fact.incarnation, fact.collection, fact.row
        is_soft = prover.program.by_name[fact.collection].ttl_s is not None
        if is_soft and self._refresh_ticks.setdefault(row_identity, fact.tick) == fact.tick:
            alternatives = prover.refreshed(fact)
            if alternatives and alternatives[0].how == "refreshed":
                # The premise is the same row in the tick of the refresh. It must not count as a second occurrence.
                self._refresh_ticks[row_identity] = alternatives[0].premises[0].tick
        else:
            alternatives = prover.derivations(fact)
        return alternatives if self.made else _as_written(prover, fact, without_serving(prover, fact, alternatives))


def _rewrite(prover: Prover, fact: Fact, derivation: Derivation) -> Iterator[Derivation]:
    """Rewrite one derivation in terms of the user's rules. A hidden premise with several origins gives several results."""
    # A row that arrived through a mirror is explained by the sender's row, and not by the mirror's protocol.
    if fact.collection in prover.generated.mirrors and (from_sender := prover.world.shown(prover, fact)) is not None:
        yield from_sender
        return
    if derivation.rule is None or not any(_is_hidden(prover, premise, derivation.rule) for premise in derivation.premises):
        absences = tuple(_visible_absence(prover, absence) for absence in derivation.absences)
        yield derivation if derivation.rule is None else evolve(derivation, rule=derivation.rule.as_written, absences=absences)
        return
    for origin in _expand_derivation(prover, fact, derivation):
        assert origin.rule is not None
        yield Derivation(
            fact,
            derivation.how,
            origin.rule.as_written,
            tuple(dict.fromkeys(origin.premises)),
            tuple(dict.fromkeys(_visible_absence(prover, absence) for absence in origin.absences)),
            count=origin.count,
            messages=tuple(dict.fromkeys(origin.messages)),
            unknown=tuple(dict.fromkeys(origin.unknown)),
        )


@frozen
class _HiddenRowOrigin:
    """One way in which a row was derived, with hidden rows replaced by rows of the user's collections.

    Attributes:
        premises: the rows that were used.
        absences: the rows that had to be absent.
        messages: the messages that carried these rows between nodes, the latest first.
        unknown: descriptions of the input rows from other nodes that are not known here.
        rule: the rule that derived the row, or None if the row merely stands for its premise.
        count: the number of that rule's bindings that took part.
    """

    premises: tuple[Fact, ...] = ()
    absences: tuple[Absence, ...] = ()
    messages: tuple[Message, ...] = ()
    unknown: tuple[str, ...] = ()
    rule: RuleText | None = None
    count: int = 1


def _visible_absence(prover: Prover, absence: Absence) -> Absence:
    """If a row is absent from a copy or twin, report it as absent from the user's collection. Return any other absence unchanged."""
    generated = prover.generated
    name = generated.copies.get(absence.collection) or generated.view_by_helper.get(absence.collection)
    if name is None:
        return absence
    if absence.key is None:
        # The absence is an `any(…)`, whose text is source code that mentions the hidden collection.
        return evolve(absence, collection=name, text=absence.text.replace(f"self.{absence.collection}", f"self.{name}"))
    address_column = prover.program.schemas[name].address
    key_columns = prover.program.schemas[name].key_indexes
    key = (absence.key,) if len(key_columns) == 1 else absence.key
    at_node = ""
    if absence.collection in generated.copies and address_column in key_columns:
        at_node = f" at {key[key_columns.index(address_column)]}"
    return evolve(absence, collection=name, text=f"no {key_text(prover.program, name, absence.key)}{at_node}")


def _is_hidden(prover: Prover, premise: Fact, rule: RuleText) -> bool:
    """Return whether a premise of `rule` means nothing to the user, and must be replaced.

    Every row of a generated collection is hidden. A row of a mirror is hidden only if `rule` is generated,
    because users may also read a mirror in their own rules.
    """
    generated = prover.generated
    return premise.collection in generated.hidden or (bool(rule.made) and premise.collection in generated.mirrors)


def _expand_derivation(prover: Prover, asked: Fact, derivation: Derivation) -> Iterator[_HiddenRowOrigin]:
    """Replace each hidden premise of a derivation by its origins, and yield the first few combinations.

    `asked` is the user's fact that is being explained. For an aggregate such as a minimum, only the premises that supply
    the value are kept.
    """
    assert derivation.rule is not None
    premises = derivation.premises[: derivation.decisive or None]
    origins_by_premise = [
        _expand_premise(prover.world.prover(premise.node, premise.incarnation), asked, premise, derivation.rule) for premise in premises
    ]
    only_reads_twin = len(premises) == 1 and prover.generated.view_by_helper.get(premises[0].collection) == asked.collection
    for parts in islice(product(*origins_by_premise), _MAX_ALTERNATIVES):
        # Skip a rule that only copies a row from the twin to the view. The user wants the rule that derived the twin's row.
        source = parts[0] if only_reads_twin and parts[0].rule is not None else derivation
        yield _HiddenRowOrigin(
            premises=tuple(chain.from_iterable(part.premises for part in parts)),
            absences=(*derivation.absences, *chain.from_iterable(part.absences for part in parts)),
            messages=tuple(chain.from_iterable(part.messages for part in parts)),
            unknown=tuple(chain.from_iterable(part.unknown for part in parts)),
            rule=source.rule,
            count=source.count,
        )


def _expand_premise(prover: Prover, asked: Fact, premise: Fact, rule: RuleText) -> list[_HiddenRowOrigin]:
    """Return the alternative origins of one premise of `rule`. A premise that is not hidden is its own origin."""
    if not _is_hidden(prover, premise, rule):
        return [_HiddenRowOrigin((premise,))]
    generated = prover.generated
    if premise.collection in generated.copies:
        return [_original_of_copy(prover, premise)]
    # A twin's row stands for a row of its view. If that row is `asked` itself, it would become its own premise.
    # So in that case, keep expanding.
    view = generated.view_by_helper.get(premise.collection)
    view_fact = None if view is None else _visible_fact(prover, premise.tick, view, premise.row)
    if view_fact is not None and view_fact != asked:
        return [_HiddenRowOrigin((view_fact,))]
    if premise.collection not in generated.mirrors:
        return _expand_fact(prover, asked, premise)
    # The premise arrived through a mirror, so the search continues at its sender.
    from_sender = prover.world.shown(prover, premise)
    if from_sender is None:
        sender_address = premise.row[0]
        return [_HiddenRowOrigin(unknown=(f"what {sender_address} found",))]
    [sender_fact] = from_sender.premises
    message = from_sender.message
    assert message is not None
    sender = prover.world.prover(sender_fact.node, sender_fact.incarnation)
    return [evolve(origin, messages=(message, *origin.messages)) for origin in _expand_fact(sender, asked, sender_fact)]


def _expand_fact(prover: Prover, asked: Fact, hidden: Fact) -> list[_HiddenRowOrigin]:
    """Return the origins of a hidden fact, from all rules that derive it. If no rule derives it, the fact is its own origin."""
    origins = [
        origin
        for derivation in prover.derivations(hidden)
        if derivation.rule is not None
        for origin in _expand_derivation(prover, asked, derivation)
    ]
    return origins or [_HiddenRowOrigin((hidden,))]


def _original_of_copy(prover: Prover, copy: Fact) -> _HiddenRowOrigin:
    """Return the other node's row that `copy` stands for, with the message that brought it.

    If the sender's side is not known, return only a description of the row.
    """
    name = prover.generated.copies[copy.collection]
    width = prover.program.schemas[name].width
    # A copy is unpacked from one row of a mirror, whose first column is the sender.
    [unpacking, *_] = prover.derivations(copy)
    mirror_fact = unpacking.premises[0]
    from_sender = prover.world.shown(prover, mirror_fact)
    if from_sender is not None:
        [sender_fact] = from_sender.premises
        sender = prover.world.prover(sender_fact.node, sender_fact.incarnation)
        original = _visible_fact(sender, sender_fact.tick, name, copy.row)
        if original is not None and from_sender.message is not None:
            return _HiddenRowOrigin((original,), messages=(from_sender.message,))
    original_text = pattern_text(prover.program, name, dict(enumerate(copy.row[:width])))
    return _HiddenRowOrigin(unknown=(f"{original_text} at {mirror_fact.row[0]}",))


def _visible_fact(prover: Prover, tick: int, name: str, hidden_row: PlainRow) -> Fact | None:
    """Return the fact in the user's collection `name` that a hidden row stands for. Return None if that fact does not exist in `tick`.

    A hidden row begins with the columns of the user's row, so these columns give the key.
    """
    schema = prover.program.schemas[name]
    row = prover.replay.at(tick)[name].get(schema.key_of(hidden_row[: schema.width]))
    return None if row is None else prover.fact(tick, name, row)

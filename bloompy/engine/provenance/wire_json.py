"""The JSON format in which a node sends a derivation to `bloompy ui`.

The node and the UI may run different bloompy versions, so the keys must not change.

    {"root": number,
     "facts": {number: {"n": node, "k": tick, "i": incarnation, "t": time, "c": collection, "r": row, "d": derivation}},
     "rules": {number: [label, place, text, and the local rules if there are any]}}

A fact may also have "l": label, and "e": comment.

A derivation is {"h": how, "p": premises}. The following keys are optional, and are left out if their value is the default:

    "u": rule          "m": [sender, receiver, frame, sent, arrived, tick, late_s, and true if receiver_only]
    "w": frames        "q": unknown_rows        "a": absences, each as [text, null]
    "x": bindings      "l": omitted_premises    "o": other_derivations

The unquoted names are fields of the Structs in `page_json.py`, which explains them.
The node calls `to_wire`, and the page's server calls `from_wire`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from bloompy.engine.provenance.answers import Why
from bloompy.engine.provenance.page_json import (
    PageAbsence,
    PageDerivation,
    PageFact,
    PageMessage,
    PageProvenance,
    PageRule,
    page_provenance,
)


def to_wire(why: Why) -> dict[str, Any]:
    """Convert an answer of `why` to the wire format."""
    provenance = page_provenance(why)
    facts = {number: fact_to_wire(fact) for number, fact in provenance.facts.items()}
    rules = {number: _rule_to_wire(rule) for number, rule in provenance.rules.items()}
    return {"root": provenance.root, "facts": facts, "rules": rules}


def fact_to_wire(fact: PageFact) -> dict[str, Any]:
    """Convert one fact, with its derivation, to the wire format."""
    wire: dict[str, Any] = {}
    if fact.node is not None:
        wire |= {"n": fact.node, "k": fact.tick, "i": fact.incarnation, "t": fact.time}
    wire |= {"c": fact.collection, "r": fact.row}
    wire |= {key: text for key, text in (("l", fact.label), ("e", fact.comment)) if text}
    if fact.derivation is not None:
        wire["d"] = _derivation_to_wire(fact.derivation)
    return wire


def _derivation_to_wire(derivation: PageDerivation) -> dict[str, Any]:
    """Return a derivation as a dict with one-letter keys. Optional fields are left out if they have their default values."""
    wire: dict[str, Any] = {"h": derivation.how, "p": derivation.premises}
    if (message := derivation.message) is not None:
        wire["m"] = [message.sender, message.receiver, message.frame, message.sent, message.arrived, message.tick, message.late_s]
        if message.receiver_only:
            wire["m"].append(True)
    if derivation.unknown_rows:
        wire["q"] = derivation.unknown_rows
    if derivation.frames:
        wire["w"] = derivation.frames
    if derivation.bindings > 1:
        wire["x"] = derivation.bindings
    if derivation.omitted_premises:
        wire["l"] = derivation.omitted_premises
    if derivation.other_derivations:
        wire["o"] = derivation.other_derivations
    if derivation.rule is not None:
        wire["u"] = derivation.rule
    if derivation.absences:
        # The second item is reserved for a missed message. It is always None, because a node cannot know of messages that never reached it.
        wire["a"] = [[absence.text, None] for absence in derivation.absences]
    return wire


def _rule_to_wire(rule: PageRule) -> list[Any]:
    """Return a rule as the list `[label, place, text]`. Its local rules follow as a fourth item, if it has any."""
    wire: list[Any] = [rule.label, rule.place, rule.text]
    if rule.local_rules:
        wire.append(rule.local_rules)
    return wire


def from_wire(wire: Mapping[str, Any]) -> PageProvenance:
    """Read a derivation that a node sent. Ignore the keys that a later version may add."""
    facts = {number: _fact_from_wire(fact) for number, fact in _by_number(wire["facts"]).items()}
    rules = {number: PageRule(*rule[:4]) for number, rule in _by_number(wire["rules"]).items()}
    return PageProvenance(facts, rules, wire["root"])


def _by_number(entries: Mapping[Any, Any] | Sequence[Any]) -> dict[int, Any]:
    """Return facts or rules by their numbers.

    `entries` is usually a mapping, whose keys JSON has turned into strings. `DerivationBuilder` sends a list instead.
    """
    if isinstance(entries, Mapping):
        return {int(number): entry for number, entry in entries.items()}
    return dict(enumerate(entries))


def _fact_from_wire(wire: Mapping[str, Any]) -> PageFact:
    """Read a fact from a dict with one-letter keys. This is the inverse of `fact_to_wire`."""
    return PageFact(
        collection=wire["c"],
        row=wire["r"],
        node=wire.get("n"),
        incarnation=wire.get("i"),
        tick=wire.get("k"),
        time=wire.get("t"),
        derivation=_derivation_from_wire(wire["d"]) if "d" in wire else None,
        label=wire.get("l", ""),
        comment=wire.get("e", ""),
    )


def _derivation_from_wire(wire: Mapping[str, Any]) -> PageDerivation:
    """Read a derivation from a dict with one-letter keys. A missing optional key gives the field its default value."""
    return PageDerivation(
        how=wire["h"],
        premises=wire["p"],
        rule=wire.get("u"),
        message=PageMessage(*wire["m"][:8]) if "m" in wire else None,  # the list is in field order
        absences=[PageAbsence(text) for text, *_ in wire.get("a", ())],
        frames=wire.get("w", []),
        unknown_rows=wire.get("q", []),
        bindings=wire.get("x", 1),
        omitted_premises=wire.get("l", 0),
        other_derivations=wire.get("o", 0),
    )

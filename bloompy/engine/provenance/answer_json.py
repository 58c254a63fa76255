"""Conversion of the answers of `why` and `why_not` to plain values for JSON."""

from __future__ import annotations

from typing import Any

from attrs import asdict

from bloompy.engine.provenance.answers import Derivation, Fact, RuleText, Why, WhyNot


def answer_data(answer: Why | WhyNot) -> dict[str, Any]:
    """Return an answer as a dict that is ready for JSON.

    A `Why` becomes `{"holds": true, "facts": […], "derivations": […]}`. The derivations refer to facts by their position in `facts`, and
    fact 0 is the row that was asked for. A `WhyNot` becomes `{"holds": false, "attempts": […], …}`.
    """
    if isinstance(answer, WhyNot):
        return {"holds": False, **_compared_attributes(answer)}
    numbers = {fact: number for number, fact in enumerate(answer.facts)}
    derivations = [_derivation_data(derivation, numbers) for alternatives in answer.derivations.values() for derivation in alternatives]
    return {"holds": True, "facts": [_fact_data(fact) for fact in numbers], "derivations": derivations}


def _compared_attributes(value: WhyNot | RuleText) -> dict[str, Any]:
    """Return an object as a dict, without the attributes that `==` ignores. Those are only for display."""
    return asdict(value, filter=lambda attribute, _: bool(attribute.eq))


def _fact_data(fact: Fact) -> dict[str, Any]:
    """Return a fact as a dict for JSON."""
    return {
        "node": fact.node,
        "incarnation": fact.incarnation,
        "tick": fact.tick,
        "time_s": fact.time,
        "collection": fact.collection,
        "row": fact.row,
        "columns": fact.columns,
    }


def _derivation_data(derivation: Derivation, numbers: dict[Fact, int]) -> dict[str, Any]:
    """Return a derivation as a dict for JSON. `numbers` maps each fact to its position in the answer's list of facts."""
    message = derivation.message
    return {
        "fact": numbers[derivation.fact],
        "how": derivation.how,
        "rule": None if derivation.rule is None else _compared_attributes(derivation.rule),
        "premises": [numbers[premise] for premise in derivation.premises],
        "absences": [absence.text for absence in derivation.absences],
        "bindings": dict(derivation.bindings),
        "message": None if message is None else {
            "source": message.source, "target": message.target, "sent_s": message.sent, "delivered_s": message.delivered,
        },
    }  # fmt: skip

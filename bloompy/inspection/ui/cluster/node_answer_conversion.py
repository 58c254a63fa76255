"""Converts the answers of nodes into the JSON of the page.

A node may run another version of bloompy than the page's server. Its answers therefore have a fixed format, with short keys and
positional lists. The functions here give descriptive names to the short keys and list positions, and pass on the rest unchanged.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec import to_builtins

from bloompy.engine.provenance.wire_json import from_wire
from bloompy.inspection.ui.cluster.nodes_json import CountedRule, Period, RecorderStatus, SlowRequest, TableSummary, TimedRule


def convert_tables(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an answer to "tables".

    In the result, "rules" is None if the node does not time its rules. "counts" is None if the node does not count derived rows.
    """
    converted = dict(answer)
    for key, struct in (("tables", TableSummary), ("rules", TimedRule), ("counts", CountedRule)):
        if answer.get(key) is not None:
            # Each entry is a list in the order of the fields. A later version may append more.
            field_count = len(struct.__struct_fields__)
            converted[key] = to_builtins([struct(*entry[:field_count]) for entry in answer[key]])
    return converted


def convert_search(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an answer to "find": the first matching "rows", the "total" number of matches, and the "table_size"."""
    return {"rows": answer["rows"], "total": answer["total"], "table_size": answer["of"]}


def convert_explanation(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Convert an answer to "why" or "why_not". The answer has a derivation if the row exists. Otherwise it has only text."""
    if "facts" not in answer:
        return dict(answer)
    return {**answer, **to_builtins(from_wire(answer))}


def convert_view(answer: Any) -> Any:
    """Convert the answer of a view that a program declares.

    Only the key "why" is converted, and only if it holds a derivation from `DerivationBuilder`.

    The rest of the answer is passed on unchanged, because only the program and the view's browser script know its format.
    """
    why = answer.get("why") if isinstance(answer, dict) else None
    if isinstance(why, dict) and why.keys() >= {"root", "facts", "rules"}:
        return {**answer, "why": convert_explanation(why)}
    return answer


def slow_request_of(request: Mapping[str, Any]) -> SlowRequest:
    """Convert a node's description of its slowest request in a half second. The description comes from `TimedRequest`."""
    return SlowRequest(request["s"], request["text"], request.get("key"), request.get("step"), request.get("at"), request.get("answered"))


def recorder_status_of(recording: Mapping[str, Any]) -> RecorderStatus:
    """Convert the state of a node's recorder. The node sends each gap as [since, until, why]."""
    gaps = [Period(*gap[:3]) for gap in recording.get("gaps") or ()]
    return RecorderStatus(bool(recording.get("on")), recording.get("why", ""), gaps)

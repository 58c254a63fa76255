"""Finds the columns of a request that say where its reply goes. A node tells these addresses if the request becomes a dead letter."""

from __future__ import annotations

from bloompy.language.analysis.request_flow import rules_downstream
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.nodes import Program, Scan


def reply_address_columns(program: Program, request: str) -> list[int]:
    """Return the positions of the columns of `request` that the rules copy into the address of a message."""
    rules = [rule for rule in rules_downstream(program, request, program.rules) if rule.operator != "<-"]
    copies = [
        ((scan.collection, source), (rule.head, target))
        for rule in rules
        for scan in rule.query.body
        for target, value in enumerate(rule.query.head)
        if isinstance(scan, Scan) and (source := column_of(value, scan)) is not None
    ]
    addresses = {(rule.head, program.schemas[rule.head].address) for rule in rules if program.by_name[rule.head].kind == "channel"}
    while added := {source for source, target in copies if target in addresses} - addresses:
        addresses |= added
    schema = program.schemas[request]
    return [position for position in range(schema.width) if (request, position) in addresses and position != schema.address]

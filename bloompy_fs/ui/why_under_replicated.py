"""Explain why a chunk is under-replicated, by showing the rules and the rows from which that fact was derived."""

from __future__ import annotations

from typing import Any

from bloompy.explainer.page_data import Read
from bloompy.ui.derivation_builder import DerivationBuilder
from bloompy_fs.rules.replication import Replication


def why_short(read: Read, chunk: int) -> dict[str, Any] | None:
    """Return the derivation of a chunk's row in `short`, or None if the chunk has enough replicas.

    The derivation is rebuilt from the NameNode's current rows, so it needs no recorded provenance.
    """
    short = read("short").get(chunk)
    if short is None:
        return None
    derivation = DerivationBuilder(Replication)
    # Each `add` takes a collection, one of its rows, and the rows from which a rule derived that row.
    owner = read("owner")[chunk]
    fid = owner[1]
    wanted_inputs = [derivation.add("owner", owner), derivation.add("by_id", read("by_id")[fid])]
    inputs = [derivation.add("wanted", read("wanted")[chunk], wanted_inputs)]
    holders = read("holders").get(chunk)  # (chunk, holders), where each holder begins with the name of its DataNode
    holds = [derivation.add("hold", (chunk, *holder)) for holder in holders[1]] if holders else []
    if holds:
        inputs.append(derivation.add("copies", read("copies")[chunk], holds))
    if holders and (leaving_replicas := read("leaving_replicas").get(chunk)):
        draining = [derivation.add(cause, (node,)) for cause in ("retiring", "failing") for node, *_ in holders[1] if node in read(cause)]
        inputs.append(derivation.add("leaving_replicas", leaving_replicas, draining))
    absent_rows = () if holds else (f"no copies({chunk})",)
    return derivation.told(derivation.add("short", short, inputs, absent_rows))

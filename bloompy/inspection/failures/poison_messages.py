"""Explains a dead letter: a message that made a tick fail.

The failed tick was rolled back, so it is not in the trace, and `sim.why` cannot explain its input. This module builds the answer itself.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.engine.provenance.answers import Derivation, Fact, Why
from bloompy.engine.provenance.why_graph_builder import find_fact, graph
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import KeyConflict
from bloompy.sim.traces.cross_node_provenance import CrossNodeProvenance


def explain_dead_letter(
    cluster: CrossNodeProvenance, letter: tuple[str, str, PlainRow], time: float, cause: BaseException | None
) -> Iterator[Why]:
    """Yield an explanation of where the dead letter came from. After a key conflict, also explain the stored row that had the same key.

    Args:
        cluster: the provenance of the run.
        letter: the node, the collection and the row of the message.
        time: when the tick failed.
        cause: the error that the tick raised.
    """
    node, collection, row = letter
    prover = cluster.prover(node, cluster.runs_of(node)[-1].incarnation)
    if collection not in prover.program.schemas:  # A log entry or a read has failed, and not a message.
        return
    names = prover.program.schemas[collection].names
    failed_tick = prover.replay.last + 1
    fact = Fact(node, prover.incarnation, failed_tick, collection, row, time, names)
    if len(row) == len(names):
        fact = prover.described(fact)
    # If no node sent the row, the test must have inserted it.
    yield explain_untraced_fact(cluster, fact, cluster.refused(fact) or (Derivation(fact, "inserted"),))
    if isinstance(cause, KeyConflict):
        for conflicting_row in cause.rows:
            stored_fact = find_fact(prover, cause.collection, tuple(conflicting_row), prover.replay.last)
            if stored_fact is not None:
                yield graph(prover, stored_fact)


def explain_untraced_fact(cluster: CrossNodeProvenance, fact: Fact, derivations: tuple[Derivation, ...]) -> Why:
    """Explain a fact that no tick of the trace has. The caller supplies its derivations, and the trace explains their premises."""
    derivations_by_fact = {fact: derivations}
    for derivation in derivations:
        for premise in derivation.premises:
            derivations_by_fact |= graph(cluster.prover(premise.node, premise.incarnation), premise).derivations
    return Why(fact, derivations_by_fact)

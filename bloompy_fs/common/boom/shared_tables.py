"""Puts the durable tables of a class with `BoomReplicas` into the log's snapshots, and refuses rules that plainly make replicas differ."""

from __future__ import annotations

from typing import Any

from bloompy import Bloom
from bloompy.errors import DeclarationError
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.ir.nodes import Program, Rule, TickValue
from bloompy_fs.common.boom.local_tables import check_local_tables
from bloompy_fs.common.boom.replica_comparison import TurnComparison, shared_tables
from bloompy_paxos.snapshots import RowBoxing, with_snapshots
from bloompy_paxos.state_tables import class_statement


def without_local_causes(program: Program) -> Program:
    """Raise DeclarationError if a shared table depends directly on something that only one replica has. Simulations find the rest."""
    shared = shared_tables(program)
    hint = "change it only for a request, with that request's `time` as the clock; if each replica may have its own rows, remove durable="
    for name in shared:
        if program.by_name[name].ttl_s is not None:
            message = f"the rows of {name} expire by the clock of each replica, so the replicas would differ"
            raise DeclarationError(message, program.by_name[name].span, hint=hint)
    for rule in program.rules:
        if rule.head in shared and (causes := _local_causes(rule, program)):
            raise DeclarationError(
                f"{rule.label} reads self.{min(causes)}, so the replicas of {rule.head} would differ", rule.span, hint=hint
            )
    return program


def _local_causes(rule: Rule, program: Program) -> set[str]:
    """Return the timers, the channels, and the values such as `now` that a rule reads."""
    collections = (program.by_name[reference.collection] for reference in references(rule, {}))
    events = {collection.name for collection in collections if collection.kind in ("periodic", "channel")}
    return events | {node.name for node in expressions(rule.query) if isinstance(node, TickValue)}


def snapshot_rules(program: Program) -> Program:
    """Add the rules that copy the shared tables into a snapshot and back, if the log ever asks for one."""
    if any(rule.head == "log.wanted" for rule in program.rules):
        return with_snapshots(program, shared_tables(program))
    return program


class SharedTables(Bloom, RowBoxing, stages=[without_local_causes, snapshot_rules]):
    """The base of `BoomReplicas`. It has the stages, and tells tools how to find the leader and how to compare the replicas."""

    __leader__ = "log.leader"
    __leading__ = "log.leading"
    __replica_comparison__ = TurnComparison

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        check_local_tables(cls, class_statement())

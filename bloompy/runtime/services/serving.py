"""The last stage of a class with operations or public collections, which adds the channels, tables and rules that serve its clients.

It runs after `partitioned` and `replicated`. Its tables therefore need no partition key: each partition keeps the records of the calls
that it runs, and a repeated request goes to the same partition as the first one.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

import msgspec
from attrs import evolve

from bloompy.engine.rows.tick_types import TickBatch
from bloompy.errors import NotPartitionable
from bloompy.language.analysis.partitioning.plan import PartitionPlan
from bloompy.language.analysis.request_flow import reads_of, rules_downstream
from bloompy.language.analysis.rule_authors import READING
from bloompy.language.analysis.stratification import stratifiable
from bloompy.language.ir.nodes import Collection, Program
from bloompy.program.class_cache import cached_per_class
from bloompy.runtime.services.collection_rules import serve_collection
from bloompy.runtime.services.generated_rules import GeneratedRules
from bloompy.runtime.services.operation_rules import needs_record, serve_operation, with_local_replies
from bloompy.runtime.services.protocol import OK, ServedCollection, ServedOperation, ServiceProtocol, protocol_of
from bloompy.runtime.services.refusals import refusing_batch
from bloompy.runtime.services.rules.call_records import CallRecords, WaitingCalls
from bloompy.runtime.services.rules.watches import Watches
from bloompy.runtime.services.wording import with_wordings, worded_channels
from bloompy.schema import schema_of
from bloompy.stages.pipeline import StageAdditions
from bloompy.values.partition_hash import PartitionKey

_DESCRIBING = 'self.bloompy.response <~ ((m.call_client, m.call_caller, m.call_no, "", OK, REQUESTS) for m in self.bloompy.describe)'


def served_program(cls: type[Any], written: Program, apply_stages: Callable[[Program], Program]) -> Program:
    """Return the program that a node runs for a service. `apply_stages` runs all other stages of the class."""
    protocol = protocol_of(cls)
    cls._added = None
    program = cls.__unserved__ = apply_stages(with_local_replies(written, protocol.operations.values()))
    plan: PartitionPlan | None = vars(cls).get("__partition_plan__")

    generated = GeneratedRules(program)
    recorded = {name for name, operation in protocol.operations.items() if needs_record(program, operation)}
    # Our tables must survive exactly the crashes that the effects of a call survive.
    stored = [collection for collection in program.collections if collection.durable]
    is_durable = bool(stored) or getattr(cls, "__needs_store__", False)
    is_delayed = bool(stored) and all(table.delayed for table in stored)
    if recorded:
        waits = any(operation.declared.waits for operation in protocol.operations.values())
        generated.include(WaitingCalls if waits else CallRecords, is_durable, is_delayed)
    generated.collections |= {channel.name: channel for channel in worded_channels(cls)}
    for name, operation in protocol.operations.items():
        serve_operation(generated, operation, name in recorded)

    generated.marks = (READING,)
    if protocol.collections:
        generated.include(Watches, is_durable, is_delayed)
    for name, collection in protocol.collections.items():
        key = None if plan is None else plan.keys.get(name)  # Without a key, each partition has all rows.
        serve_collection(generated, collection, None if key is None else collection.schema.names[key.column])
    requests = msgspec.json.encode({channel.name: str(channel.schema) for channel in protocol.requests})
    generated.add("describe", _DESCRIBING, {"OK": OK, "REQUESTS": requests})

    if plan is not None:
        _check_refusals_are_local(cls, protocol)
        cls.__partition_plan__ = _with_request_keys(plan, protocol, program)
    added = cls._added or StageAdditions({}, {})
    cls._added = evolve(added, functions={**added.functions, **generated.functions})
    return evolve(with_wordings(cls, stratifiable(generated.program), program), unserved=partial(_as_analysed, cls))


@cached_per_class
def _as_analysed(cls: type[Any]) -> Program:
    """Return a service as `check` and diagrams show it: an operation is an input, and its replies are an output."""
    _ = cls.program_ir
    program: Program = cls.__unserved__
    replies = {f"{name}.reply" for name in protocol_of(cls).operations}
    collections = (_as_output(collection) if collection.name in replies else collection for collection in program.collections)
    return evolve(program, collections=tuple(collections))


def _as_output(replies: Collection) -> Collection:
    """Return replies as an output without a key. A call gets only its first reply, so those of different ticks never conflict."""
    return evolve(replies, kind="output", schema=schema_of([evolve(column, key=True) for column in replies.schema.columns]))


def refuser_of(cls: type[Any]) -> Callable[[TickBatch, BaseException], TickBatch | None]:
    """Return the function for `Machine.refuse_call`."""
    return partial(refusing_batch, cls)


def _needs_no_partition(plan: PartitionPlan, program: Program, subject: ServedOperation | ServedCollection) -> bool:
    """Return whether an operation has no arguments, and none of its rows is stored by the id of its call."""
    if not isinstance(subject, ServedOperation) or subject.declared.arguments:
        return False
    heads = {rule.head for rule in rules_downstream(program, subject.name, program.rules)} - {f"{subject.name}.waiting"}
    return not any(program.by_name[name].kind == "table" and name in plan.keys for name in heads)


def _check_refusals_are_local(cls: type[Any], protocol: ServiceProtocol) -> None:
    """Raise NotPartitionable if no partition could check a `raise` or `assert` about a call. `partitioned` has taken such rules out."""
    spanning: Program | None = vars(cls).get("__spanning_invariants__")
    for rule in spanning.rules if spanning is not None else ():
        if calls := sorted(protocol.operations.keys() & {name.removesuffix(".waiting") for name in reads_of(rule)}):
            message = f"this check of {calls[0]} needs the rows of other partitions"
            raise NotPartitionable(message, rule.span, hint="test only rows that have the call's value in the partitioning column")


def _with_request_keys(plan: PartitionPlan, protocol: ServiceProtocol, program: Program) -> PartitionPlan:
    """Add a partition key for each request. If any partition would do, the caller decides, so that all copies go to the same one."""
    keys = dict(plan.keys)
    for channel in protocol.requests:
        subject = protocol.subjects.get(channel.name)
        key = None if subject is None else plan.keys.get(subject.name)
        if subject is None or key is None or _needs_no_partition(plan, program, subject):
            keys[channel.name] = PartitionKey(channel.schema.index["call_caller"])
            continue
        column = program.schemas[subject.name].names[key.column]
        if column in channel.schema.index:
            keys[channel.name] = PartitionKey(channel.schema.index[column], key.path)
        elif channel is subject.channels[-1]:
            message = f"{subject.name} cannot be partitioned by {column!r}, which a client doesn't know"
            raise NotPartitionable(message, subject.declared.span, hint="name one of its arguments in by=")
        else:
            message = f"the argument {column!r} of {subject.name} decides the partition, so it cannot have a default"
            raise NotPartitionable(message, subject.declared.span, hint="remove the default")
    return evolve(plan, keys=keys)

"""Generates the rules that connect one operation to its channels, and to the tables of `rules/call_records.py`."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Any

from attrs import evolve

from bloompy.language.analysis.request_flow import rules_downstream
from bloompy.language.declarations import row
from bloompy.language.ir.nodes import Collection, Program, Rule
from bloompy.runtime.services.generated_rules import GeneratedRules
from bloompy.runtime.services.protocol import OK, REFUSED, ServedOperation
from bloompy.runtime.services.refusals import caught_in, rewrite_raises
from bloompy.schema import schema_of


def with_local_replies(program: Program, operations: Iterable[ServedOperation]) -> Program:
    """Return the program as other stages must see it: a reply stays where it arises, and a call that waits comes from its operation."""
    generated = GeneratedRules(program)
    for operation in operations:
        name = operation.name
        reply = generated.collections[f"{name}.reply"]
        generated.collections[reply.name] = evolve(reply, kind="scratch")
        generated.rules = [evolve(rule, operator="<=") if rule.head == reply.name else rule for rule in generated.rules]
        waiting = generated.collections.get(f"{name}.waiting")
        if waiting is not None and not any(rule.head == waiting.name for rule in generated.rules):
            # Only a key column can decide the partition of a table.
            all_key = schema_of([evolve(column, key=True) for column in waiting.schema.columns])
            generated.collections[waiting.name] = evolve(waiting, schema=all_key)
            generated.add(name, f"self.{name}.waiting <+ self.{name}", {}, span=operation.declared.span)
    return generated.program


def needs_record(program: Program, operation: ServedOperation) -> bool:
    """Return whether a call may have an effect. Otherwise each copy of its request can simply run again."""
    if operation.declared.waits or operation.declared.result.type is type(None):
        return True  # An operation without a result exists for its effect, even if only a callback has it.

    def has_effect(rule: Rule) -> bool:
        is_other_reply = rule.head.endswith(".reply") and rule.head != f"{operation.name}.reply"
        return rule.operator not in ("<=", "=") or program.by_name[rule.head].kind in ("table", "output") or is_other_reply

    return any(map(has_effect, rules_downstream(program, operation.name, program.rules)))


def serve_operation(generated: GeneratedRules, operation: ServedOperation, is_recorded: bool) -> None:
    """Add the rules that turn the requests of an operation into its calls, and its replies into responses."""
    name = operation.name
    waits = operation.declared.waits
    # Only our rules fill these. As an input, the operation would also accept rows from `insert`.
    generated.collections[name] = evolve(generated.collections[name], kind="scratch")
    generated.add_scratch(caught_in(name), "caller, no -> error")
    if waits:
        waiting = generated.collections[f"{name}.waiting"]
        generated.collections[waiting.name] = evolve(waiting, kind="scratch", schema=operation.declared.schema, durable=False)
        generated.rules = [rule for rule in generated.rules if rule.head != waiting.name]
    has_raises = rewrite_raises(generated, name, f"{name}.asked", f"{name}.refusal")
    has_replies = any(rule.head == f"{name}.reply" for rule in generated.rules)

    calls = f"self.{name}"
    statements = [line for channel in operation.channels for line in _admission(operation, channel, is_recorded, has_raises)]
    if has_raises:
        statements.append(f"{calls} <= (c for c in {calls}.asked if not {calls}.refusal(caller=c.call[1], no=c.call[2]))")

    # Each answer is (caller, number, status, data, the clauses that find them).
    is_new = " if (r.caller, r.no) in self.bloompy.admitted" if waits else ""
    answers = [("r.caller", "r.no", "REFUSED", "r.error", f"for r in {calls}.caught{is_new}")]
    first_refusal = "r.caller", "r.no", "REFUSED", "agg.argmin(r.error, r.rank)"
    if has_raises:
        answers.append((*first_refusal, f"for r in {calls}.refusal"))
    if has_replies:
        answers.append(("r.call[1]", "r.call[2]", "OK", "packed_result((r.value,))", f"for r in {calls}.reply"))
    unanswered = f"for r in {calls}" + (f" if r.call not in {calls}.reply" if has_replies else "")
    if not waits and operation.may_return_none:
        answers.append(("r.call[1]", "r.call[2]", "OK", "NONE", unanswered))
    if waits and rewrite_raises(generated, f"{name}.waiting", f"{name}.waiting", f"{name}.dismissal"):
        # Other rules see a waiting call beside the one that raises. If they answer it, their changes count, and so must their answer.
        answers.append((*first_refusal, f"for r in {calls}.dismissal if not any(a.call[1] == r.caller for a in {calls}.reply)"))
    if waits:
        statements.append(
            f"{calls}.waiting <= (((w.at, w.caller, w.no), {_items('values', len(operation.declared.arguments))}) "
            "for w in self.bloompy.waiting(operation=NAME) for values in unpacked_arguments(w.arguments))"
        )
    for caller, number, status, data, clauses in answers:
        if waits:
            statements.append(f"self.bloompy.decided <= (({caller}, {number}, {status}, {data}) {clauses})")
        elif is_recorded:
            statements.append(f"self.bloompy.outcome <= (({caller}, {number}, NAME, {status}, {data}) {clauses})")
        else:
            statements += [
                f"self.bloompy.response <~ ((m.call_client, {caller}, {number}, NAME, {status}, {data}) {clauses} "
                f"for m in self.{channel.name}(call_caller={caller}, call_no={number}))"
                for channel in operation.channels
            ]

    names = {
        "NAME": name,
        "OK": OK,
        "REFUSED": REFUSED,
        "NONE": operation.results.pack((None,)) if operation.may_return_none else b"",
        "packed_result": operation.results.pack,
        "packed_arguments": operation.arguments.pack,
        "unpacked_arguments": operation.arguments.unpack_or_nothing,
        **{f"default_{argument}": partial(_identity, value) for argument, value in operation.declared.defaults.items()},
    }
    generated.add(name, "\n".join(statements), names)
    if not waits and not operation.may_return_none:
        problem = f"{name} has ended without a result; return one on every path, or declare it with waits=True if a later tick answers"
        generated.add(name, f"(row(problem=PROBLEM) {unanswered})", {"row": row, "PROBLEM": problem}, "invariant", operation.declared.span)


def _admission(operation: ServedOperation, channel: Collection, is_recorded: bool, has_raises: bool) -> list[str]:
    """Return the statements for the requests `m` of one channel. Those of an earlier version lack the last arguments."""
    calls = f"self.{operation.name}"
    requests = f"for m in self.{channel.name}"
    given = channel.schema.index
    arguments = "".join(f"m.{name}, " if name in given else f"default_{name}(), " for name in operation.declared.schema.names[1:])
    statements = []
    if is_recorded:
        statements.append(f"self.bloompy.arrived <= ((m.call_caller, m.call_no, m.call_client, m.call_since, NAME) {requests})")
    if operation.declared.waits:
        statements.append(
            f"self.bloompy.patient <= ((m.call_caller, m.call_no, m.call_client, NAME, packed_arguments(({arguments or 'None,'})), "
            f"m.call_withdraws) {requests})"
        )
        requests += " if not m.call_withdraws"
    if is_recorded:
        requests += " for a in self.bloompy.admitted(caller=m.call_caller, no=m.call_no)"
    call = f"(({'a.at' if is_recorded else 'm.call_since'}, m.call_caller, m.call_no), {arguments})"
    target = f"{calls}.asked" if has_raises else calls
    return [*statements, f"{target} <= ({call} {requests} if (m.call_caller, m.call_no) not in {calls}.caught)"]


def _items(name: str, count: int) -> str:
    return "".join(f"{name}[{index}], " for index in range(count))


def _identity(value: Any) -> Any:
    return value

"""Lets a `raise` refuse a call: the call changes nothing, its record has the exception, and the caller gets that exception.

In any other rule, a `raise` fails the tick. That would not do here, because a failure leaves no record, so a late copy of the request
could still succeed after its caller was refused. There are two ways to the record:

- A `raise` in a loop over the calls becomes a rule that filters them before any other rule sees them (`rewrite_raises`).
- Any other `raise` of the user does fail the tick, for example one in a function. The machine then runs the tick again, with the refusal
  as a part of its input (`refusing_batch`).
"""

from __future__ import annotations

from typing import Any

from attrs import evolve

from bloompy.base.user_code.bytecode import is_at_raise
from bloompy.base.user_code.ownership import is_users_file
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.errors import BloomError
from bloompy.language.analysis.request_flow import reads_of, rules_downstream
from bloompy.language.compiler.support_functions import raised
from bloompy.language.ir.nodes import Const, Expression, Field, Global, Method, Python, RowVariable, Rule, Scan
from bloompy.language.ir.rewrite import rebuild
from bloompy.runtime.services.generated_rules import GeneratedRules
from bloompy.runtime.services.packed_errors import packed_error
from bloompy.runtime.services.protocol import PREFIX, ServedOperation, protocol_of

_PACKED_ERROR = f"{PREFIX}:packed_error"


# --- a raise in a loop over the calls ---------------------------------------------------------------------------


def rewrite_raises(generated: GeneratedRules, calls: str, unfiltered: str, refusals: str) -> bool:
    """Replace each `raise` in a loop over some calls by a rule that derives a refusal. Return whether there is any.

    Args:
        generated: the program.
        calls: the name of the collection with the calls.
        unfiltered: the collection that the new rules read instead. We add it unless it exists.
        refusals: the scratch to add for their rows. Of several refusals for one call, the lowest rank counts.
    """
    program = generated.program
    # A rule that reads what follows from the calls in the same tick can't also decide which calls there are.
    immediate = [rule for rule in program.rules if rule.operator in ("<=", "=")]
    derived = {rule.head for rule in rules_downstream(program, calls, immediate)} if unfiltered != calls else set()
    raising = [rule for rule in program.rules if _loop_over(calls, rule) and derived.isdisjoint(reads_of(rule))]
    refusing = [rule for rule in raising if _raised_in(rule) is not None]
    if not refusing:
        return False
    # A `raise` whose message has a lookup comes with a second invariant, which fails the tick if that lookup finds no row.
    statements = {(rule.scope, rule.statement) for rule in refusing} if unfiltered == calls else set()
    replaced = {id(rule) for rule in raising if _raised_in(rule) is not None or (rule.scope, rule.statement) in statements}
    generated.rules = [rule for rule in program.rules if id(rule) not in replaced]
    generated.functions[_PACKED_ERROR] = packed_error
    generated.add_scratch(refusals, "caller, no, rank, error")
    if unfiltered != calls:
        generated.add_scratch(unfiltered, program.schemas[calls])
    # As in Python, a subclass comes before the class that it extends, and a line before the next one.
    methods = [*dict.fromkeys(rule.scope for rule in refusing)]
    for rank, rule in enumerate(sorted(refusing, key=lambda rule: (-methods.index(rule.scope), rule.statement))):
        generated.rules.append(_as_refusal(rule, calls, unfiltered, refusals, rank))
    return True


def _loop_over(calls: str, rule: Rule) -> str:
    """If a rule is an invariant with one loop over the calls, return the variable of that loop. Otherwise return ""."""
    targets = [clause.target for clause in rule.query.body if isinstance(clause, Scan) and clause.collection == calls]
    return targets[0] if rule.kind == "invariant" and len(targets) == 1 and isinstance(targets[0], str) else ""


def _raised_in(invariant: Rule) -> Expression | None:
    """Return the exception of the `raise` for which an invariant stands, or None if it stands for something else."""
    match invariant.query.head:
        case Python(parts=(_, Python(parts=(Global(raised.__name__), error)))), *_:
            return error
    return None


def _as_refusal(rule: Rule, calls: str, unfiltered: str, refusals: str, rank: int) -> Rule:
    span = rule.span
    error = _raised_in(rule)
    assert error is not None
    call = Field(RowVariable(_loop_over(calls, rule), calls, span), "call", 0, span)
    caller, number = (Python("_0[_1]", (call, Const(index, span)), span) for index in (1, 2))
    head = caller, number, Const(rank, span), Python("_0(_1)", (Method(_PACKED_ERROR, span), error), span)
    query = rebuild(
        evolve(rule.query, head=head, names=()),
        lambda node: evolve(node, collection=unfiltered) if getattr(node, "collection", "") == calls else node,
    )
    return evolve(rule, kind="rule", head=refusals, operator="<=", query=query)


# --- any other raise --------------------------------------------------------------------------------------------


def caught_in(operation: str) -> str:
    """Return the name of the scratch in which the input of a tick can refuse a call of an operation."""
    return f"{operation}.caught"


def refusing_batch(service: type[Any], batch: TickBatch, error: BaseException) -> TickBatch | None:
    """Return the input of a failed tick with the refusal of its call, or None if the error refuses none.

    The call must be the only input. If a tick has several, its node splits them until that holds.
    """
    if sum(map(len, batch.events.values())) != 1 or not _is_raised_by_user(error):
        return None
    [(channel, [request])] = [(name, rows) for name, rows in batch.events.items() if rows]
    operation = protocol_of(service).subjects.get(channel)
    if not isinstance(operation, ServedOperation):
        return None
    _, _, caller, number, *_ = request
    return evolve(batch, events={**batch.events, caught_in(operation.name): ((caller, number, packed_error(error)),)})


def _is_raised_by_user(error: BaseException) -> bool:
    """Return whether an error comes from a `raise` in the user's code. A failed `assert` or a division by zero is a bug instead."""
    if not isinstance(error, Exception) or isinstance(error, AssertionError | BloomError) or (trace := error.__traceback__) is None:
        return False
    while trace.tb_next is not None:
        trace = trace.tb_next
    code = trace.tb_frame.f_code
    return code is raised.__code__ or (is_users_file(code.co_filename) and is_at_raise(code, trace.tb_lasti))

"""A stage that keeps bundles of puts (`common/bundles.py`) away from the rules and methods of a subclass of the key-value store.

A subclass meets bundles when it joins a running plain store. It must apply them as the plain store does until the group has adopted it,
and decline them afterwards, whatever its own `fits` would say.
"""

from __future__ import annotations

from typing import Any

from attrs import evolve

from bloompy.language.ir.nodes import Condition, Const, Expression, Method, Program, Python, Rule
from bloompy.language.ir.rewrite import rebuild

_IS_BUNDLE = "_ReplicatedKeyValueStore__is_bundle"
_BUNDLE_REFUSAL = "_ReplicatedKeyValueStore__bundle_refusal"


def with_hidden_bundles(program: Program) -> Program:
    """Rewrite the inherited rules, which `command_classes.py` has rewritten before."""
    return evolve(program, rules=tuple(map(_rewritten, program.rules)))


def _rewritten(rule: Rule) -> Rule:
    if rule.module or "@bloompy_paxos.rules." not in rule.scope:
        return rule
    query = rebuild(rule.query, _without_users_method)
    if rule.head in ("command", "query"):
        _, command, *_ = query.head
        is_visible = Python("not _0", (_is_bundle(command),), rule.span)
        query = evolve(query, body=(*query.body, Condition(is_visible, rule.span)))
    return rule if query is rule.query else evolve(rule, query=query)


def _without_users_method(node: Any) -> Any:
    """If a node passes a command to a method that users override, return one that has the plain store's answer for a bundle."""
    answer: Expression
    match node:
        case Python(parts=(Method("_refusal_of_boxed"), kind, command, session)):
            answer = Python("_0(_1, _2, _3)", (Method(_BUNDLE_REFUSAL, node.span), kind, command, session), node.span)
        case Python(parts=(Method("fits"), _, command)) | Python(parts=(Method("needs_room"), command)):
            answer = Const(True, node.span)  # Only a bundle that has passed `refusal` gets this far.
        case Python(parts=(Method("needs_class"), _, _, command)):
            answer = Const(False, node.span)
        case Python(parts=(Method("feature_of"), command)):
            answer = Const("", node.span)
        case Python(parts=(Method("answer_to"), command, result)):
            answer = result
        case _:
            return node
    return Python("_0 if _1 else _2", (answer, _is_bundle(command), node), node.span)


def _is_bundle(command: Expression) -> Expression:
    match command:
        case Python(parts=(Method("_unboxed"), boxed)):
            command = boxed  # Opening the boxes twice would take time.
    return Python("_0(_1)", (Method(_IS_BUNDLE, command.span), command), command.span)

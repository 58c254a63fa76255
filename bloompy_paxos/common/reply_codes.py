"""A stage with which a decided command can end with an error. It spares the plain store a lookup for each command."""

from __future__ import annotations

from attrs import evolve

from bloompy.language.ir.nodes import Const, Expression, Field, Get, Program, Python, RowVariable, Rule, Scan


def with_reply_codes(program: Program) -> Program:
    """Let the rules that answer a row of `entry` use the code of its rejection in place of the code "". A retry gets the same code."""

    def rewritten(rule: Rule) -> Rule:
        entry = next((clause for clause in rule.query.body if isinstance(clause, Scan) and clause.collection == "entry"), None)
        if rule.head not in ("answered", "reply") or entry is None:
            return rule
        span = rule.span
        success = Const("", span)

        def code_in(scratch: str, key: Expression, default: Expression) -> Expression:
            return Field(Get(scratch, key, default, span), "code", len(program.schemas[scratch].names) - 1, span)

        index = Field(RowVariable(str(entry.target), "entry", span), "index", 0, span)
        of_tick = code_in("reply_code", Python("()", (), span), Python("(_0,)", (success,), span))
        of_put = code_in("_ExtensibleStore__rejected_put", index, Python("(_0, _1)", (index, success), span))
        code = Python("_0 or _1", (of_tick, of_put), span)
        return evolve(rule, query=evolve(rule.query, head=tuple(code if value == success else value for value in rule.query.head)))

    return evolve(program, rules=tuple(map(rewritten, program.rules)))

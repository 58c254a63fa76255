"""Refuses a t-string as a value of a table or of a recursive view.

A template equals only itself, so each evaluation of its rule gives another row. A table would collect these, and a recursion never end.
"""

from __future__ import annotations

import re

from bloompy.errors import UnsupportedStatement
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.stratification import strata
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.nodes import Expression, Field, Get, Global, Lookup, Program, Python, Rule, Scan
from bloompy.language.ir.rules import TEMPLATE_CLASS

_TUPLE = r"\([\w, ]*\)"
_CHOICE = r"_0 if _1 else _2"

type Columns = set[tuple[str, int]]
"""Columns of a program, each as (collection, position)."""


def check_keeps_no_template(program: Program) -> None:
    """Raise UnsupportedStatement if the t-string of a rule reaches a table or a recursive view, directly or through scratches."""
    rules = [rule for rule in program.rules if rule.head and rule.operator != "<-"]
    columns: Columns = set()
    while further := {column for rule in rules for column in _filled_by(rule, columns)} - columns:
        columns |= further
    if not columns:
        return
    kinds = dict.fromkeys(_recursive_views(program), "recursive view")
    kinds |= {collection.name: "table" for collection in program.collections if collection.kind == "table"}
    for rule in rules:
        if rule.head in kinds and _filled_by(rule, columns):
            message = f"the {kinds[rule.head]} {rule.head!r} cannot hold a t-string, because no two t-strings are equal"
            raise UnsupportedStatement(message, rule.span, hint="keep its `.values`, or a text that you render from it")


def _recursive_views(program: Program) -> set[str]:
    views: set[str] = set()
    for stratum in strata(program):
        heads = {rule.head for rule in stratum}
        views |= heads & {read.collection for rule in stratum for read in references(rule, {})}
    return views


def _filled_by(rule: Rule, known: Columns) -> Columns:
    """Return the columns that a rule fills with templates, given that the `known` columns have some."""
    return {(rule.head, position) for position, value in enumerate(rule.query.head) if _holds_template(value, rule, known)}


def _holds_template(value: Expression, rule: Rule, known: Columns) -> bool:
    match value:
        case Python(_, (Global(name), *_)) if name.startswith(TEMPLATE_CLASS):
            return True
        case Python(form, (chosen, _, otherwise)) if form == _CHOICE:
            return _holds_template(chosen, rule, known) or _holds_template(otherwise, rule, known)
        case Python(form, items):
            return re.fullmatch(_TUPLE, form) is not None and any(_holds_template(item, rule, known) for item in items)
        case Field(Lookup() | Get() as row, _, position):
            return (row.collection, position) in known
    scans = (clause for clause in rule.query.body if isinstance(clause, Scan))
    return bool(known) and any((scan.collection, column_of(value, scan)) in known for scan in scans)

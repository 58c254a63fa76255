"""Warns where the name of a list is a temporary, and so differs from Python's list.

After `terms = [v.term for v in self.vote]`, the temporary has each term once, and its items are rows. We cannot simply make it a list,
because a correct quorum may rely on counting each voter once.
"""

from __future__ import annotations

import ast
from collections.abc import Sequence

from bloompy.language.analysis.dependencies import aggregates, expressions
from bloompy.language.compiler.mistakes.determined_rows import Determined
from bloompy.language.compiler.mistakes.suspicious_code import warn_at
from bloompy.language.compiler.symbol_table import MethodNames, shown
from bloompy.language.compiler.value_or_rows_disambiguation import has_distinct_constants
from bloompy.language.ir import nodes
from bloompy.language.ir.aggregate_kinds import OF_SETS
from bloompy.language.ir.lookup_key_expressions import parts_of


def check_named_queries(names: MethodNames, rules: Sequence[nodes.Rule]) -> None:
    """Check how the rules of a method read its temporaries."""
    if not names.temporaries:
        return
    merging: set[str] = set()  # the lists that may have lost equal items
    for rule in rules:
        used = [*expressions(rule.query)]
        scans = [clause for clause in rule.query.body if isinstance(clause, nodes.Scan) and clause.collection in merging]
        if any(isinstance(node, nodes.Aggregate) and node.function not in OF_SETS for node in used):
            for scan in scans:
                _warn_of_count(names, scan)
        if _may_merge_items(names, rule, reads_merged_list=bool(scans)):
            merging.add(rule.head)
        for node in used:
            _check_rows_as_items(names, node)
            _check_key_of_copy(names, node)


def _may_merge_items(names: MethodNames, rule: nodes.Rule, reads_merged_list: bool) -> bool:
    """Return whether the rule fills the temporary of a list, which may have an item twice."""
    written = names.written_queries.get(rule.head)
    if names.scope.keeps_duplicates:
        return False
    if isinstance(written, ast.List):
        return len(written.elts) > 1 and not has_distinct_constants(written)
    if not isinstance(written, ast.ListComp) or aggregates(rule.query):
        return False
    return reads_merged_list or bool(Determined(names.collections, rule.query.body, rule.query.head).free_loops)


def _warn_of_count(names: MethodNames, scan: nodes.Scan) -> None:
    name = shown(scan.collection)
    if name in names.named_values and not isinstance(scan.target, tuple) and any(span.line == scan.span.line for span, _ in names.warnings):
        return  # The choice between value and rows has warned of this use.
    hint = f"to count duplicates, write the list in place of {name}; to ignore them, assign {{… for …}} or (… for …)"
    warn_at(names, scan.span, f"{name} is a temporary, so duplicate items count only once here", hint)


def _check_rows_as_items(names: MethodNames, node: nodes.Expression) -> None:
    """Warn if the row of a list of single values goes into a text, a function or an aggregate. In Python, it would be the value."""
    match node:
        case nodes.Python(_, (nodes.Global("tuple"), _)):
            return
        case nodes.Python(template, operands) if template.startswith(("f'", 'f"', "_0(")):
            is_text = template.startswith("f")
        case nodes.Aggregate(function, operands) if function != "count_distinct":
            is_text = False
        case _:
            return
    for row in operands:
        if not isinstance(row, nodes.RowVariable) or shown(row.collection) in names.named_values:
            continue
        written = names.written_queries.get(row.collection)
        columns = names.collections[row.collection].schema.names
        if isinstance(written, ast.ListComp) or (is_text and isinstance(written, ast.GeneratorExp)):
            row_variables = [ast.unparse(loop.target) for loop in written.generators if names.scanned_collection(loop.iter)]
            if len(columns) == 1 and not isinstance(written.elt, ast.Tuple) and ast.unparse(written.elt) not in row_variables:
                message = f"{shown(row.collection)} is a temporary, so {row.name} is a whole row rather than the value in it"
                warn_at(names, row.span, message, f"write {row.name}[0] for the value, or tuple({row.name}) for the row")


def _check_key_of_copy(names: MethodNames, node: nodes.Expression) -> None:
    """Warn of `k in log` after `log = self.log`. The key of a temporary is its whole row, whatever key the collection has."""
    if not isinstance(node, nodes.Member | nodes.Lookup) or parts_of(node.key) is not None or isinstance(node.key, nodes.Field):
        return  # A tuple has the right width, and a column has got the warning of `collection_lookup_keys`.
    written = names.written_queries.get(node.collection)
    source = None if written is None else names.collection(written)
    if source is not None and len(source.schema.key_indexes) < source.schema.width:
        name = shown(node.collection)
        warn_at(names, node.span, f"{name} is a temporary, so its key is the whole row", f"write self.{source.name} in place of {name}")

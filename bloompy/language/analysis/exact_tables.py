"""Finds the *exact* tables, in which `<+-` also replaces an equal row if its values differ in type, as `0` and `False` do.

In any other table, the first of two equal rows stays. That is wrong for a key-value store, whose clients expect the value that they put
last. The store's columns can't tell the two apart, because the stores of earlier releases have the same columns.
"""

from __future__ import annotations

from bloompy.base.stable_repr import stable_repr
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.transient_collections import derives_persistent_rows, persistent_collections, transient
from bloompy.language.ir.nodes import Program


def exact_tables(program: Program) -> frozenset[str]:
    """Return the tables in `__exact_tables__` from which no rule of another class derives persistent rows.

    A view is updated only when its input changes by `==`. If it were derived from an exact table, it could keep the earlier value at one
    replica, and have the later one at another that has restarted. The class that marks a table vouches for its own rules.
    """
    marked = frozenset(collection.name for collection in program.collections if collection.exact)
    if not marked:
        return marked
    transient_names = transient(program)
    persistent_names = persistent_collections(program)
    viewed = {
        read.collection
        for rule in program.rules
        for read in references(rule, program.schemas)
        if read.collection in marked
        and rule.label.rpartition(".")[0] != program.by_name[read.collection].owner
        and derives_persistent_rows(rule, program, transient_names, persistent_names)
    }
    return marked - viewed


def are_alike(first: object, second: object) -> bool:
    """Return whether a client can't tell two equal values apart. It can for `(1,)` and `(True,)`, or for `0.0` and `-0.0`."""
    kind = type(first)
    if first is second or kind is not type(second):
        return first is second
    if isinstance(first, tuple) and isinstance(second, tuple):
        return all(map(are_alike, first, second, strict=True))
    return kind in (str, bytes, int) or stable_repr(first) == stable_repr(second)

"""`CompiledMethod`, the result of compiling one rule method."""

from __future__ import annotations

from collections.abc import Mapping

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.language.compiler.borrowed_names import Borrowed
from bloompy.language.ir import nodes


@frozen
class PartialBlock:
    """An assignment whose lookup may find no row, although a later statement would still apply.

    Attributes:
        span, message, hint: the parts of the error.
        lookup: the place of the lookup.
        statements: the numbers of the statements that use the lookup. The block is correct if all of them raise `MissingRow`.
            The tuple is empty if one of them can't, for example because it has the lookup in a condition.
    """

    span: Span
    message: str
    hint: str
    lookup: Span
    statements: tuple[int, ...] = ()


@frozen
class ImmediateInsert:
    """A `<=` in an operation. `earlier_reads` has the collections that Python would read before it, each with the place of a read."""

    span: Span
    collection: str
    earlier_reads: Mapping[str, Span]


@frozen
class CompiledMethod:
    """The rules of a method, and what its class must know about them.

    Attributes:
        rules: the rules, in the order of their statements.
        temporaries: the temporary collections that the rules need.
        borrowed: the names that each instance must add to the scope of the rules.
        members: the names of the helper methods, properties and constants that the rules use.
        inlined: the names of those members whose code is part of the rules. If a subclass overrides one, it compiles the method again.
        block_loops: the positions of the variables of the `for` blocks. They equal the spans of these loops' `Scan` clauses.
        flag_tests: the places where a collection with a single value is a condition, each with the collection's name.
        partial_blocks: the assignments that the class must check.
        immediate_inserts: the `<=` statements of an operation, which the class must check, too.
        open_end: a line after which an operation can end without `return` or `raise`.
    """

    rules: list[nodes.Rule]
    temporaries: list[nodes.Collection]
    borrowed: Mapping[str, Borrowed]
    members: tuple[str, ...]
    inlined: tuple[str, ...]
    block_loops: tuple[Span, ...]
    flag_tests: Mapping[Span, str]
    partial_blocks: tuple[PartialBlock, ...] = ()
    immediate_inserts: tuple[ImmediateInsert, ...] = ()
    open_end: Span | None = None

"""Distinguishes the user's own collections and rules from those that localization generated.

Localization (`bloompy.stages.localize`) rewrites a rule over several nodes into local rules, helper collections and `Mirror` modules.
A mirror copies rows between nodes: rows that one node puts into `show` appear in `seen` at another node.
Reports and explanations use this module to describe the program as it was written.
"""

from __future__ import annotations

from collections.abc import Mapping

from attrs import evolve, frozen

from bloompy.base.source_span import Span
from bloompy.language.analysis.dependencies import references
from bloompy.language.ir.nodes import Collection, Program, Rule
from bloompy.language.ir.program import MIRROR, as_identifier

_MIRROR_INTERFACE = frozenset({"show", "seen", "came"})
"""The collections that form the interface of a mirror. Its other collections are internal."""


@frozen
class GeneratedNames:
    """The collections that localization added to a program, and how they relate to the written program.

    Attributes:
        hidden: the names of all generated collections.
        view_by_helper: maps each helper `…_best`, `…_ways` or `…_given` to its view (a derived collection).
            These helpers hold rows before they enter the view.
        copies: maps each helper that holds rows from other nodes (`…_copy`) to the collection that it copies.
        mirrors: maps the `seen` collection of each mirror to its `show` collection.
        rules: the rules as they were written, by the name of their head. Invariants are left out.
        remote: (label, span) of each written rule that needs rows of other nodes.
    """

    hidden: frozenset[str]
    view_by_helper: Mapping[str, str]
    copies: Mapping[str, str]
    mirrors: Mapping[str, str]
    rules: Mapping[str, tuple[Rule, ...]]
    remote: frozenset[tuple[str, Span]]

    @classmethod
    def of(cls, program: Program) -> GeneratedNames:
        """Compare a localized program with its written form, and return the generated names."""
        original = program.written
        hidden = frozenset(collection.name for collection in program.collections if not collection.served) - frozenset(original.by_name)
        rules: dict[str, list[Rule]] = {}
        for rule in original.rules:
            if rule.kind != "invariant":
                rules.setdefault(rule.head, []).append(rule)
        twins = {name: view for suffix in ("best", "ways", "given") for name, view in _originals(hidden, original, suffix).items()}
        copies = _originals(hidden, original, "copy")
        mirrors = {
            collection.name: f"{collection.name.removesuffix('seen')}show" for collection in program.collections if is_seen(collection)
        }
        cross_node = {*copies, *mirrors, *mirrors.values()}
        generated = (rule for rule in program.rules if rule.made)
        remote = {(rule.label, rule.span) for rule in generated if not cross_node.isdisjoint(_touched(rule, program))}
        return cls(hidden, twins, copies, mirrors, {name: tuple(head_rules) for name, head_rules in rules.items()}, frozenset(remote))


def _touched(rule: Rule, program: Program) -> set[str]:
    """Return the names of all collections that a rule fills or reads."""
    return {rule.head, *(reference.collection for reference in references(rule, program.schemas))}


def _originals(hidden: frozenset[str], program: Program, suffix: str) -> dict[str, str]:
    """Map each generated collection with a name of the form `<original>_<suffix>` to its original collection in `program`."""
    names = {f"{as_identifier(collection.name)}_{suffix}": collection.name for collection in program.collections}
    # A generated name may end in extra underscores, which keep it from clashing with another name.
    return {name: names[name.rstrip("_")] for name in hidden if name.rstrip("_") in names}


def belongs_to_mirror(collection: Collection) -> bool:
    """Return whether the collection belongs to an inner mirror module."""
    return collection.owner == MIRROR and "." in collection.name


def is_seen(collection: Collection) -> bool:
    """Return whether the collection is the `seen` of a mirror, which holds the rows that other nodes show to this node."""
    return collection.owner == MIRROR and collection.name.rpartition(".")[2] == "seen"


# --- rules over several nodes -----------------------------------------------------------------------------------


def place_of(program: Program, collection: str) -> int | None:
    """Return the index of the `@` column, which holds the node that stores a row. Return None if all rows are local."""
    return program.by_name[collection].place


@frozen
class SourceProgram:
    """A program as the user wrote it.

    Attributes:
        program: the program in which each rule over several nodes is still one rule. The internals of mirrors are left out.
            Their interface collections remain if other rules use them.
        remote: (label, span) of each rule that needs rows of other nodes.
    """

    program: Program
    remote: frozenset[tuple[str, Span]] = frozenset()

    @classmethod
    def of(cls, program: Program) -> SourceProgram:
        """Return the program as the user wrote it, before any localization, and without the rules that serve its clients."""
        if program.unserved is not None:
            return cls.of(program.without_serving)
        mirrors = {collection.name.rpartition(".")[0] for collection in program.collections if collection.owner == MIRROR} - {""}
        if not mirrors:
            return cls(program.written)
        return cls(_without_mirror_internals(program.written, mirrors), GeneratedNames.of(program).remote)


def _without_mirror_internals(program: Program, modules: set[str]) -> Program:
    """Return the program without the rules and collections of these mirror modules.

    An interface collection stays if another rule uses it.
    """
    rules = tuple(rule for rule in program.rules if rule.module not in modules)
    used = {name for rule in rules for name in _touched(rule, program)}
    inside = {collection.name for collection in program.collections if collection.name.rpartition(".")[0] in modules}
    interface = {name for name in inside & used if name.rpartition(".")[2] in _MIRROR_INTERFACE}
    collections = tuple(collection for collection in program.collections if collection.name not in inside - interface)
    return evolve(program, collections=collections, rules=rules)

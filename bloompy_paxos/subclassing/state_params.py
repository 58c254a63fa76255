"""Finds the params on which the replicated state of a user's class, or the outcome of a write, depends.

We follow the user's rules backwards from those that change the state. We don't follow ours, because they lead a proposal through the log.
So a param is free to differ between replicas if it only shapes proposals, reads or local tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from bloompy import Bloom
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.ir.nodes import Method, Parameter, Rule
from bloompy.program.class_cache import modules_of
from bloompy.program.param_values import param_defaults
from bloompy.program.user_params import method_reads, written_by_user


def params_behind(cls: type[Bloom], deciding: Iterable[Rule], feeding: Sequence[Rule]) -> frozenset[str]:
    """Return the dotted names of the params that the rules in `deciding` read, directly or through rules in `feeding`."""
    rules = list(deciding)
    followed: set[str] = set()
    for rule in rules:
        read = {reference.collection for reference in references(rule, {})} - followed
        followed |= read
        rules += [feeder for feeder in feeding if feeder.head in read]
    nodes = [node for rule in rules for node in expressions(rule.query)]
    names = {node.name for node in nodes if isinstance(node, Parameter)}
    for helper in {node.name for node in nodes if isinstance(node, Method)}:
        names.update(_members_used_by(cls, helper))
    defaults = param_defaults(cls)
    return frozenset(_source_of(name, defaults) for name in names if name in defaults)


def _members_used_by(cls: type[Bloom], helper: str) -> Iterator[str]:
    """Yield the dotted names of the user's members that a helper method uses, also through other helpers."""
    *path, name = helper.split(".")
    for module in path:
        if module not in modules_of(cls):
            return  # A stage has added this function.
        cls = modules_of(cls)[module].program
    members = [item for base in written_by_user(cls) for item in vars(base).items()]
    used = [name]
    for caller in used:
        for method in (member for key, member in members if key == caller):
            used += dict.fromkeys(key for key, _ in members if key not in used and method_reads(method, key))
    yield from (".".join((*path, member)) for member in used)


def _source_of(name: str, defaults: dict[str, object]) -> str:
    """Return the outermost param from which the param of an inner module gets its value."""
    while isinstance(outer := defaults[name], Parameter):
        name = outer.name
    return name

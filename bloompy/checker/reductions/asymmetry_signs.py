"""Looks through the description of a model for signs that something tells its interchangeable nodes apart.

A sign proves nothing: a param may be unused, and a property may name each node in turn.
It only makes `search/mirror_check.py` thorough.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from types import CodeType, FunctionType, MethodType
from typing import Any

from bloompy.analysis.dependencies import expressions
from bloompy.checker.description.stimuli import ExternalInput
from bloompy.checker.reductions.node_permutations import NodePermutation
from bloompy.checker.semantics.node_automaton import NodeAutomaton
from bloompy.checker.semantics.state_space import StateSpace
from bloompy.ir.nodes import Const, Global, Rule
from bloompy.sim.vacuity.weak_tests import is_our_code


def sign_in_nodes(space: StateSpace, renamings: Sequence[NodePermutation]) -> str | None:
    """Describe a param, rule or `when=` that a renaming changes. Return None if there is none."""
    for automaton in space.automata:
        environment = automaton.instance.environment
        for renaming in renamings:
            other = space.automata[renaming.targets[automaton.number]]
            for name, value in environment.parameters.items():
                other_value = other.instance.environment.parameters[name]
                if _content(value, renaming.new_addresses) != _content(other_value, {}):
                    own = f"{automaton.address} has {name}={value!r:.80}"
                    return own if other is automaton else f"{own}, and {other.address} has {name}={other_value!r:.80}"
        for rule in automaton.program.rules:
            if _changes(_values_in(rule, automaton), renamings):
                return f"the rule {rule.place} names one of them"
        if _changes([*environment.parameters.values(), *environment.methods.values()], renamings, only_in_functions=True):
            return f"a function of {automaton.address} names one of them"
        for stimulus in automaton.inputs:
            if isinstance(stimulus, ExternalInput) and _changes([stimulus.when], renamings):
                return f"the when= of the input {stimulus} names one of them"
    return None


def has_sign_in_properties(space: StateSpace, renamings: Sequence[NodePermutation], met: Collection[str]) -> bool:
    """Return whether a property or a cluster invariant names an interchangeable node. `met` has the `sometimes` that came true."""
    if _changes([prop.predicate for prop in space.model.properties if prop.name not in met], renamings):
        return True
    return any(
        _changes(_values_in(rule, automaton), renamings)
        for automaton, member in zip(space.automata, space.model.members, strict=True)
        for rule in type(member.make()).cluster_ir.rules
    )


def _values_in(rule: Rule, automaton: NodeAutomaton) -> Iterator[Any]:
    """Yield the constants of a rule, and the values of its Python names."""
    scope = automaton.instance.environment.scopes.get(rule.scope)
    for node in expressions(rule.query):
        if isinstance(node, Const):
            yield node.value
        elif isinstance(node, Global) and scope is not None:
            yield scope.closure.get(node.name, scope.globals.get(node.name))


def _changes(values: Iterable[Any], renamings: Sequence[NodePermutation], only_in_functions: bool = False) -> bool:
    """Return whether a renaming changes one of some values, or a value that a function among them uses."""
    waiting = [value for value in values if callable(value) or not only_in_functions]
    visited: set[int] = set()
    for value in waiting:  # The list grows during the loop. It keeps each value alive, so no `id` repeats.
        if id(value) in visited:
            continue
        visited.add(id(value))
        if callable(value) or isinstance(value, CodeType):
            waiting += _used_by(value)
        elif any(_content(value, renaming.new_addresses) != _content(value, {}) for renaming in renamings):
            return True
    return False


def _used_by(function: Any) -> list[Any]:
    """Return the constants and outer variables of a user's function."""
    if isinstance(function, partial):
        return [function.func, *function.args, *function.keywords.values()]
    if isinstance(function, MethodType):
        return [function.__func__]
    if isinstance(function, CodeType):
        return list(function.co_consts)
    if not isinstance(function, FunctionType) or is_our_code(function.__code__):
        return []
    used = [function.__code__, *(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    used += [function.__globals__.get(name) for name in _names_in(function.__code__)]
    for cell in function.__closure__ or ():
        try:
            used.append(cell.cell_contents)
        except ValueError:  # The variable has no value yet.
            continue
    return used


def _names_in(code: CodeType) -> list[str]:
    """Return the global names and the attributes that some code and its inner functions use."""
    return [*code.co_names, *(name for inner in code.co_consts if isinstance(inner, CodeType) for name in _names_in(inner))]


def _content(value: Any, new_names: Mapping[str, str], depth: int = 6) -> Any:
    """Return a text for a value after a renaming. The order of several names does not count, as they mostly stand for a set of peers."""
    if isinstance(value, str):
        return repr(new_names.get(value, value))
    if isinstance(value, int | float | bytes):
        return repr(value)
    if not depth or not isinstance(value, tuple | list | set | frozenset | dict):
        return f"<{id(value)}>"
    items = [_content(item, new_names, depth - 1) for item in (value.items() if isinstance(value, dict) else value)]
    is_ordered = isinstance(value, tuple | list) and not all(isinstance(item, str) for item in value)
    return f"({', '.join(items if is_ordered else sorted(items))})"

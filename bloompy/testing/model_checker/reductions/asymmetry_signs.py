"""Looks through the description of a model for signs that something tells its interchangeable nodes apart.

A sign proves nothing: a param may be unused, and a property may name each node in turn.
It only makes `search/mirror_check.py` thorough.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from types import FunctionType
from typing import Any

from bloompy.base.user_code.objects import CONTAINERS, is_plain_data
from bloompy.base.user_code.ownership import home_of, is_core_file, module_of
from bloompy.base.user_code.reached import BlindSpot, Reached
from bloompy.base.user_code.walk import Walk
from bloompy.engine.names.references import add_rule, classes_in_columns, named_by_query
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.compiler.helper_methods import functions_of
from bloompy.language.ir.nodes import Const, Rule
from bloompy.program import Bloom
from bloompy.program.class_body import members_of
from bloompy.runtime.transports.value_forms import form_of
from bloompy.testing.model_checker.description.stimuli import ExternalInput
from bloompy.testing.model_checker.reductions.node_permutations import NodePermutation
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from bloompy.values.frozen_mappings import is_frozen_mapping
from bloompy.values.records import record_class


def sign_in_nodes(space: StateSpace, renamings: Sequence[NodePermutation]) -> str | None:
    """Describe a param, input, rule or `when=` that a renaming changes. Return None if there is none."""
    for automaton in space.automata:
        environment = automaton.instance.environment
        for renaming in renamings:
            other = space.automata[renaming.targets[automaton.number]]
            for name, value in environment.parameters.items():
                other_value = other.instance.environment.parameters[name]
                if _content(value, renaming.new_addresses) != _content(other_value, {}):
                    own = f"{automaton.address} has {name}={value!r:.80}"
                    return own if other is automaton else f"{own}, and {other.address} has {name}={other_value!r:.80}"
            for stimulus, mirrored in zip(automaton.inputs, other.inputs, strict=True):
                match stimulus, mirrored:
                    case ExternalInput(rows=rows), ExternalInput(rows=other_rows) if not renaming.turns_into(rows, other_rows):
                        return f"the input {stimulus} of {automaton.address} names one of them"
                    case ExternalInput(rows=rows), ExternalInput(rows=other_rows) if not renaming.turns_into(
                        form_of(rows), form_of(other_rows)
                    ):
                        return f"{automaton.address} has the input {stimulus}, and {other.address} has the input {mirrored}"
        for rule in automaton.program.rules:
            if _changes(_values_in(rule, automaton), renamings):
                return f"the rule {rule.place} names one of them"
        if _changes(_values_behind(filter(callable, environment.parameters.values())), renamings):
            return f"a function of {automaton.address} names one of them"
        for stimulus in automaton.inputs:
            if isinstance(stimulus, ExternalInput) and _changes(_values_behind([stimulus.when], [type(automaton.prototype)]), renamings):
                return f"the when= of the input {stimulus} names one of them"
    return None


def has_sign_in_properties(space: StateSpace, renamings: Sequence[NodePermutation], met: Collection[str]) -> bool:
    """Return whether a property or a cluster invariant names an interchangeable node. `met` has the `sometimes` that came true."""
    predicates = [prop.predicate for prop in space.model.properties if prop.name not in met]
    if _changes(_values_behind(predicates, {member.program_class for member in space.model.members}), renamings):
        return True
    return any(
        _changes(_values_in(rule, automaton), renamings)
        for automaton, member in zip(space.automata, space.model.members, strict=True)
        for rule in member.program_class.cluster_ir.rules
    )


def _values_in(rule: Rule, automaton: NodeAutomaton) -> Iterator[Any]:
    """Yield the constants of a rule, and the values that its Python names lead to."""
    yield from (node.value for node in expressions(rule.query) if isinstance(node, Const))
    environment = automaton.instance.environment
    # A param may name nodes, if it is renamed with them. `sign_in_nodes` compares the params of the nodes for that.
    params = {id(value) for value in environment.parameters.values() if is_plain_data(value)}
    names = {name.rpartition(".")[2] for name in environment.parameters}

    def is_param(reached: Reached) -> bool:
        return id(reached.value) in params and not names.isdisjoint(reached.name.split("."))

    walk = Walk(stop=is_param)
    for column_class in classes_in_columns(automaton.program):
        walk.add_instances(column_class)
    add_rule(walk, rule.scope, named_by_query(rule.query), environment)
    yield from _values_of(walk, is_param)


def _values_behind(functions: Iterable[Any], classes: Iterable[type] = ()) -> Iterator[Any]:
    """Yield the values that some functions can reach. Through a view, they can also use the methods and constants of these classes."""
    walk = Walk()
    unused = [member for cls in classes for member in members_of(cls, Bloom).items()]
    while functions := list(functions):
        for function in functions:
            if type(function) is FunctionType and not is_core_file(function.__code__.co_filename):
                walk.homes.add(home_of(module_of(function)))
            walk.add(function)
        walk.run()
        used = {name for name, _ in unused if any(names.mentions(name) for _, names in walk.code)}
        functions = [value for name, member in unused if name in used for value in functions_of(member) or [member]]
        unused = [(name, member) for name, member in unused if name not in used]
    return _values_of(walk, lambda _: False)


def _values_of(walk: Walk, is_left_out: Callable[[Reached], bool]) -> Iterator[Any]:
    """Run a walk, and yield its blind spots, the constants in its code, and its values. A container stands for its items."""
    walk.run()
    yield from walk.blind_spots
    for _, names in walk.code:
        yield from names.constants
    for reached in walk.reached:
        is_item = reached.parent is not None and not reached.name and type(reached.parent.value) in CONTAINERS
        if not is_item and not is_left_out(reached):
            yield reached.value


def _changes(values: Iterable[Any], renamings: Sequence[NodePermutation]) -> bool:
    """Return whether a renaming changes one of some values. Anything could be behind a blind spot, so that counts as a change."""
    return any(
        type(value) is BlindSpot or _content(value, renaming.new_addresses) != _content(value, {})
        for value in values
        for renaming in renamings
    )


def _content(value: Any, new_names: Mapping[str, str], depth: int = 6) -> Any:
    """Return a text for a value after a renaming. The order of several names does not count, as they mostly stand for a set of peers."""
    if isinstance(value, str):
        return repr(new_names.get(value, value))
    if isinstance(value, int | float | bytes):
        return repr(value)
    if is_frozen_mapping(type(value)):
        value = dict(value)
    elif (record := record_class(type(value))) is not None and record.is_compared_by_fields:
        value = (record.cls, *(getattr(value, name, None) for name in record.names))
    if not depth or not isinstance(value, tuple | list | set | frozenset | dict | deque):
        return f"<{id(value)}>"
    items = [_content(item, new_names, depth - 1) for item in (value.items() if isinstance(value, dict) else value)]
    is_ordered = isinstance(value, tuple | list) and not all(isinstance(item, str) for item in value)
    return f"({', '.join(items if is_ordered else sorted(items))})"

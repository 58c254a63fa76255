"""Gives an instance the params that must differ at each real start, such as the id of a new cluster. `start_param` declares them.

Only a `Node` draws them. Simulations and `tick()` keep the defaults, so their runs repeat. A replay takes the recorded values.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import reduce
from typing import Any, cast

from bloompy.language.declarations import ModuleDeclaration
from bloompy.language.declarations.params import NodeStart, Param
from bloompy.language.ir.nodes import Parameter
from bloompy.program.bloom import Bloom, machine_of
from bloompy.program.class_cache import params_and_modules
from bloompy.program.instance_setup import bound_helpers
from bloompy.program.param_values import param_defaults


def unset_start_params(program: Bloom) -> dict[str, Param]:
    """Return the start params to which the user has given no value, by dotted name."""
    given = machine_of(program).given_params
    return {name: declared for name, declared in _start_params(type(program)) if name not in given}


def _start_params(cls: type[Bloom]) -> Iterator[tuple[str, Param]]:
    """Yield the start params of a class, and those of its inner modules that `module(…)` does not set."""
    for name, declared in params_and_modules(cls).items():
        if isinstance(declared, Param) and declared.draw is not None:
            yield name, declared
        elif isinstance(declared, ModuleDeclaration):
            for inner_name, inner in _start_params(declared.program):
                if inner_name not in declared.parameters:
                    yield f"{name}.{inner_name}", inner


def draw_start_params(program: Bloom, has_store: bool, is_first: bool = False) -> None:
    """Draw a value for each unset start param. A program that has ticked, or that another node runs, keeps its values."""
    machine = machine_of(program)
    if machine.step or machine.on_stage is not None:
        return
    drawn = {}
    for name, declared in unset_start_params(program).items():
        assert declared.draw is not None
        drawn[name] = declared.draw(NodeStart(_owner_of(program, name), has_store, is_first, machine.clock()))
    set_params(program, drawn)


def set_params(program: Bloom, values: Mapping[str, Any]) -> None:
    """Change params by their dotted names, also in the modules to which they are passed on. The instance must not have ticked."""
    if not values:
        return
    machine = machine_of(program)
    environment = machine.environment
    defaults = param_defaults(type(program))
    for name in defaults:
        source = name
        while isinstance(defaults[source], Parameter):
            source = defaults[source].name
        if source in values:
            cast(dict[str, Any], environment.parameters)[name] = values[source]
            vars(_owner_of(program, name))[name.rpartition(".")[2]] = values[source]
    # Helper methods have their own copy of the params, and so has an evaluator that an early read has created.
    cast(dict[str, Any], environment.methods).update(bound_helpers(type(program), environment.parameters, Bloom))
    machine.evaluator_slot.discard()


def _owner_of(program: Bloom, name: str) -> Any:
    """Return the instance, or the handle of its inner module, that has the param with this dotted name."""
    return reduce(getattr, name.split(".")[:-1], program)

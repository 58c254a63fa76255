"""`EvaluatorPool`: reuses compiled evaluators, because a random fault campaign starts the same few programs thousands of times.

A node borrows an evaluator when it starts, and returns it when it goes down or its simulation is closed.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from bloompy.engine.evaluator_protocols import Evaluator
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import Environment, Scope
from bloompy.language.ir.nodes import Program
from bloompy.program import create_codegen_evaluator
from bloompy.sim.coroutines.asyncio_loop import node_stopped

_MAX_UNUSED = 16
"""How many unused evaluators the pool keeps for one program at one address. All members of a group have the same address."""

_MAX_PROGRAMS = 100
"""For how many programs the pool keeps evaluators. A test may define new classes in each run, and each evaluator keeps its class alive."""

_CONSTANT_TYPES = (str, bytes, int, float, bool, type(None))
"""Values of these types are immutable, so equal ones are interchangeable."""


class EvaluatorPool:
    """Lets simulations of the same programs share their compiled rules, which makes them faster.

    Give the same pool to each `Simulation`, and `close` a simulation when you no longer need its nodes.
    """

    def __init__(self) -> None:
        # The unused evaluators, by the id of their program and by address. Each evaluator keeps its program alive, so the id stays valid.
        # The program that was returned last comes last.
        self._unused: dict[int, dict[str, list[IncrementalEvaluator]]] = {}

    def serve(self, machine: Machine) -> None:
        """Let a new machine take its evaluator from this pool. The simulation calls this."""
        machine.evaluator_slot.make_with(self._lend)

    def take_back(self, machine: Machine, reason: str) -> None:
        """Take back the evaluator of a machine. After that, reading the machine's rows raises NodeStopped. The simulation calls this."""
        evaluator = machine.release(partial(node_stopped, reason, hint="look at it before the simulation is closed, or restart it"))
        if type(evaluator) is IncrementalEvaluator and evaluator.reset():
            evaluator.environment.excuses.reset()
            self._keep(evaluator)

    def _keep(self, evaluator: IncrementalEvaluator) -> None:
        """Add an unused evaluator. If the pool is full, drop those that have waited longest."""
        program_id = id(evaluator.program)
        by_address = self._unused[program_id] = self._unused.pop(program_id, {})
        unused = by_address.setdefault(evaluator.environment.me, [])
        unused.append(evaluator)
        # A server may have other params at each start, and such evaluators must not fill the pool for good.
        del unused[:-_MAX_UNUSED]
        if len(self._unused) > _MAX_PROGRAMS:
            del self._unused[next(iter(self._unused))]

    def _lend(self, make: Callable[[Program, Environment], Evaluator], program: Program, environment: Environment) -> Evaluator:
        """Return an evaluator that needs no warm-up. A new one skips it too, so that a run does not depend on the runs before it."""
        evaluator = self._reuse_or_create(make, program, environment)
        if type(evaluator) is IncrementalEvaluator:
            evaluator.skip_warm_up()
        return evaluator

    def _reuse_or_create(self, make: Callable[[Program, Environment], Evaluator], program: Program, environment: Environment) -> Evaluator:
        """Take the newest unused evaluator that fits the program and environment. If there is none, create one with `make`."""
        unused = self._unused.get(id(program), {}).get(environment.me, [])
        for i in range(len(unused) - 1, -1, -1):
            # The pool holds only `IncrementalEvaluator` evaluators, so it cannot serve a machine that asks for another kind.
            if make is create_codegen_evaluator and _is_compatible(unused[i].environment, environment):
                return unused.pop(i)
        return make(program, environment)


def _is_compatible(pooled: Environment, wanted: Environment) -> bool:
    """Return whether code that was compiled for `pooled` also works for `wanted`.

    Both environments must have the same params, globals and closure variables, and the same `debug`.
    Both or neither must have a meter. A node that is profiled never reuses code.
    """
    if pooled.debug != wanted.debug or wanted.profile or (pooled.row_meter is None) != (wanted.row_meter is None):
        return False
    return _same_bindings(pooled.parameters, wanted.parameters) and _same_scopes(pooled.scopes, wanted.scopes)


def _same_scopes(first: Mapping[str, Scope], second: Mapping[str, Scope]) -> bool:
    """Return whether the rules of two instances see the same globals and closure variables. Most instances of a class share one mapping."""
    if first is second:
        return True
    return first.keys() == second.keys() and all(_is_same_scope(scope, second[name]) for name, scope in first.items())


def _is_same_scope(first: Scope, second: Scope) -> bool:
    """Return whether code that was compiled with the names of one scope also works for the other."""
    return first is second or (first.globals is second.globals and _same_bindings(first.closure, second.closure))


def _same_bindings(first: Mapping[str, Any], second: Mapping[str, Any]) -> bool:
    """Return whether two mappings have the same keys and values. Two values must be the same object, or equal constants."""
    return first.keys() == second.keys() and all(
        value is second[key] or _equal_constants(value, second[key]) for key, value in first.items()
    )


def _equal_constants(first: Any, second: Any) -> bool:
    """Return whether two values are equal constants of the same type, or tuples of such constants (such as a list of members)."""
    if type(first) is tuple and type(second) is tuple:
        return len(first) == len(second) and all(map(_equal_constants, first, second, strict=True))
    return type(first) in _CONSTANT_TYPES and type(first) is type(second) and bool(first == second)

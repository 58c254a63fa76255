"""Finds the timeouts that a program declares: the periods of its timers, the lifetimes of its rows, and its params that end in `_s`.

A param counts only if something reads it. If we cannot tell, we assume that it is read, since a missed timeout could blame a correct
protocol, while a superfluous one only costs time.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cached_property
from inspect import unwrap
from types import FunctionType
from typing import Any, NamedTuple

from attrs import evolve

from bloompy.base.human_readable_text import time_text
from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.base.user_code.bytecode import names_in
from bloompy.engine.rows.tick_types import Environment
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.declarations.inner_programs import ModuleDeclaration
from bloompy.language.declarations.params import Param
from bloompy.language.ir import nodes
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class
from bloompy.sim.node_host import SimHost

LONGEST_TIMEOUT_S = 120.0
"""Faults can outlast a timeout of up to this length in any program."""

_AFFORDABLE_BEATS = 600
"""A run costs about as much as its fastest timer has beats. So faults can also outlast a timeout of up to so many of them."""

_LONGEST_AFFORDABLE_S = 3600.0
"""No fault outlasts a longer timeout, such as a retention of one day."""

_TIMESTAMP_S = 1e9
"""A number of seconds from here on is a date, or means "never"."""


class Timeout(NamedTuple):
    """A length of time for which a program may wait.

    Attributes:
        length_s: the length.
        source: where it comes from, such as "the ttl_s of lease". Empty for a stand-in for a length that comes with an input.
        changes: the collections that it changes directly when it ends. None means any, because Python code uses it.
    """

    length_s: float
    source: str
    changes: frozenset[str] | None

    def __str__(self) -> str:
        return f"{time_text(self.length_s)} ({self.source})"


def declared_timeouts(host: SimHost) -> list[Timeout]:
    """Return the periods of a node's timers, the lifetimes of its rows, and those of its params that end in `_s` and are read."""
    program = host.machine.program
    parameters = environment_of(host).parameters
    declared: list[tuple[object, str, frozenset[str] | None]] = []
    for collection in program.without_serving.collections:
        for length, word in ((collection.period, "period"), (collection.ttl_s, "ttl_s")):
            value = parameters.get(length.name) if isinstance(length, nodes.Parameter) else length
            if value is not None:
                declared.append((value, f"the {word} of {collection.name}", frozenset([collection.name])))
    for name, value in parameters.items():
        if name.endswith("_s"):
            changes = None if _has_other_code(host) else _changed_by_param(type(host.program), name)
            if changes is None or changes:
                declared.append((value, f"the param {name}", changes))
    return [
        Timeout(value, source, changes)
        for value, source, changes in declared
        if isinstance(value, int | float) and 0 < value < _TIMESTAMP_S
    ]


def declared_total_waits_s(host: SimHost) -> dict[tuple[str, str], float]:
    """Return after how many seconds each `Retry` of a node gives up, or 0 if it never does. Its rules have no other long timeout.

    A class declares this in its method `__total_wait_s__`, since no analysis of its rules could add up the growing gaps.
    The keys are the dotted name of the module, and the name of the class whose rules the declaration is about.
    """
    parameters = environment_of(host).parameters
    totals_s: dict[tuple[str, str], float] = {}
    for module, module_class, declaring_class in _classes_with_total_wait(type(host.program)):
        prefix = f"{module}." if module else ""
        own_parameters = {name.removeprefix(prefix): value for name, value in parameters.items() if name.startswith(prefix)}
        if (total_s := module_class.__total_wait_s__(own_parameters)) is not None:
            totals_s[module, declaring_class] = round(total_s, 6) if total_s < _TIMESTAMP_S else 0.0
    return totals_s


@cached_per_class
def _classes_with_total_wait(program_class: type[Bloom]) -> list[tuple[str, Any, str]]:
    """Return the dotted name and the class of each module that has `__total_wait_s__`, and the name of the base that defines it."""
    classes = [("", program_class, base.__name__) for base in program_class.__mro__ if "__total_wait_s__" in vars(base)]
    for name, declaration in program_class._declared.items():
        if isinstance(declaration, ModuleDeclaration):
            for inner, inner_class, base_name in _classes_with_total_wait(declaration.program):
                classes.append((f"{name}.{inner}" if inner else name, inner_class, base_name))
    return classes


def environment_of(host: SimHost) -> Environment:
    """Return the environment of a node's rules, without the very long times that `bloompy.std` has chosen and the test has not changed.

    Those are no timeouts for which a protocol waits. For example, `Participant.keep_s` is a day only so that nothing depends on its end.
    """
    environment = host.machine.evaluator_slot.environment()  # A node that is down has no evaluator.
    defaults_s = _long_library_defaults_s(type(host.program))
    parameters = {name: value for name, value in environment.parameters.items() if name not in defaults_s or value != defaults_s[name]}
    return evolve(environment, parameters=parameters)


@cached_per_class
def _long_library_defaults_s(program_class: type[Bloom]) -> dict[str, float]:
    """Return the defaults above `LONGEST_TIMEOUT_S` of the params that `bloompy.std` declares for a class, by their dotted names."""
    defaults_s: dict[str, float] = {}
    for name, declaration in program_class._declared.items():
        if isinstance(declaration, ModuleDeclaration):
            defaults_s |= {f"{name}.{inner}": default_s for inner, default_s in _long_library_defaults_s(declaration.program).items()}
        elif isinstance(declaration, Param) and name.endswith("_s") and isinstance(declaration.default, int | float):
            is_ours = any(
                base.__module__.startswith("bloompy.std.") and vars(base).get(name) is declaration for base in program_class.__mro__
            )
            if is_ours and declaration.default > LONGEST_TIMEOUT_S:
                defaults_s[name] = declaration.default
    return defaults_s


def is_our_server(host: SimHost) -> bool:
    """Return whether a node is one of bloompy's servers, or a replica of a group."""
    packages = {base.__module__.partition(".")[0] for base in type(host.program).__mro__} - {"bloompy"}
    return host.sim.machines is not None or not host.is_checked or not packages.isdisjoint(OUR_PACKAGES)


def _has_other_code(host: SimHost) -> bool:
    """Return whether code outside of a node's class belongs to the node, and so may read its params."""
    return host.main is not None or is_our_server(host)


@cached_per_class
def _changed_by_param(program_class: type[Bloom], name: str) -> frozenset[str] | None:
    """Return the heads of the rules that read a param, or None if a method may read it. The head of an invariant is ""."""
    if any(_may_read(function, name.rpartition(".")[2]) for function in _methods_of(program_class)):
        return None
    programs = program_class.program_ir, program_class.cluster_ir
    rules = (rule for program in programs for rule in program.rules)
    return frozenset(rule.head for rule in rules if nodes.Parameter(name) in expressions(rule.query))


def _methods_of(program_class: type[Any]) -> Iterator[FunctionType]:
    """Yield the functions behind the methods and properties of a class, its bases and its modules. Rules are not among them."""
    for base in program_class.__mro__:
        for member in () if base in Bloom.__mro__ else vars(base).values():
            if isinstance(member, ModuleDeclaration):
                yield from _methods_of(member.program)
            elif isinstance(member, property | cached_property):
                function = member.fget if isinstance(member, property) else member.func
                yield from _unwrapped(function)
            elif callable(member) and not isinstance(member, staticmethod):
                yield from _unwrapped(member)


def _unwrapped(function: Any) -> Iterator[FunctionType]:
    if isinstance(original := unwrap(function), FunctionType):
        yield original


def _may_read(method: FunctionType, attribute: str) -> bool:
    """Return whether a method names an attribute, or passes `self` to code that could read it."""
    names = names_in(method.__code__)
    return names.mentions(attribute) or any(use.origin == "self" and len(use.path) == 1 for use in names.uses)


def affordable_lengths_s(timeouts: Iterable[Timeout]) -> list[float]:
    """Return the lengths of the timeouts that the faults of a run may outlast, in ascending order. Periods count as timeouts."""
    lengths_s = sorted({timeout.length_s for timeout in timeouts})
    limit_s = max(LONGEST_TIMEOUT_S, min(_AFFORDABLE_BEATS * min(lengths_s, default=0.0), _LONGEST_AFFORDABLE_S))
    return [length_s for length_s in lengths_s if length_s <= limit_s]

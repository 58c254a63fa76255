"""Keeps tasks from drawing the same random numbers.

Each task gets a copy of a generator that was submitted, so `StateWatch` reports a task that draws from one. The global generators of
`random` and `numpy.random` are never copied. Each task finds them freshly seeded.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from random import Random, SystemRandom
from types import FunctionType
from typing import Any

from bloompy.base.user_code.bytecode import names_in

_GLOBAL_GENERATORS = {"random": "_inst", "numpy.random.mtrand": "_rand"}
"""The variable of each module that holds the generator behind functions such as `random.shuffle`."""
_SEEDING_METHODS = frozenset({"seed", "setstate", "set_state"})


def is_generator_class(kind: type) -> bool:
    """Return whether a class generates random numbers from a state that its copies would share."""
    if issubclass(kind, Random):
        return not issubclass(kind, SystemRandom)
    return any(str(base.__module__).startswith("numpy.random.") for base in kind.__mro__)


def may_hold_generators(pickled: bytes) -> bool:
    """Return whether a pickle may have a generator, in which case it names the module `random` or `numpy.random`."""
    return b"random" in pickled


def name_of_global_generator(value: Any) -> str:
    """Return "module:variable" for the global generator of a library, and "" for any other value."""
    for module, variable in _GLOBAL_GENERATORS.items():
        if value is not None and value is getattr(sys.modules.get(module), variable, None):
            return f"{module}:{variable}"
    return ""


def reseed_global_generators() -> None:
    """Seed the global generators from the operating system, so that a seed which an earlier task has set has no effect."""
    for module, variable in _GLOBAL_GENERATORS.items():
        if (generator := getattr(sys.modules.get(module), variable, None)) is not None:
            generator.seed()


def is_seeded_by(functions: Iterable[FunctionType], name: str) -> bool:
    """Return whether one of the functions seeds the generator in a variable, as in `RNG.seed(key)` or `self.rng.seed(key)`."""
    variable = name.rpartition(".")[2]
    paths = (use.path for function in functions for use in names_in(function.__code__).uses)
    return any(path[-2:] == (variable, method) for path in paths for method in _SEEDING_METHODS)

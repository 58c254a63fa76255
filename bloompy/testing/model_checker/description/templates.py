"""Turns the *template* of an input or an operation into a value.

A template is a value whose parts may be left to the search. In `("write", lambda n: n)`, the function gets a number that is unique in the
run, and in `("write", st.integers())`, a Hypothesis strategy provides the argument.
"""

from __future__ import annotations

import sys
from abc import ABC, abstractmethod
from collections.abc import Iterator
from functools import partial
from random import Random
from types import FunctionType, MethodType
from typing import Any

from attrs import frozen

_FUNCTIONS = (FunctionType, MethodType, partial)
"""Other callable objects, such as classes, count as values."""


@frozen
class Choices:
    """Everything on which the values of one input or operation may depend.

    Attributes:
        number: a positive number that no other input or operation of the run has.
        run_seed: the same for all the work of a run. It is 0 in the first run of a campaign, and in the model checker.
        random: a generator for this piece of work alone, so its values stay the same when shrinking leaves out other work.
            Call only its method `random`, because no other gives the same numbers in all versions of Python.
    """

    number: int
    run_seed: int
    random: Random

    @classmethod
    def of(cls, number: int, run_seed: int = 0) -> Choices:
        """Return the choices for the piece of work with this number."""
        return cls(number, run_seed, Random(f"{run_seed} piece {number}"))


class Generated(ABC):
    """A part of a template that bloompy itself draws, such as the arguments of a service's operation."""

    @abstractmethod
    def draw(self, choices: Choices) -> Any:
        """Return a value."""


def filled(template: Any, choices: Choices) -> Any:
    """Return the value of a template. Functions, strategies and `Generated` objects may be the whole, or in its tuples and dicts."""
    __tracebackhide__ = True
    if isinstance(template, Generated):
        return template.draw(choices)
    if isinstance(template, _FUNCTIONS):
        return template(choices.number)
    if _is_strategy(template):
        from bloompy.testing.model_checker.description.strategy_values import value_of

        return value_of(template, choices.random)
    if type(template) is tuple:
        return tuple(filled(part, choices) for part in template)
    if type(template) is dict:
        return {name: filled(part, choices) for name, part in template.items()}
    return template


def open_parts(template: Any) -> Iterator[Any]:
    """Yield the parts of a template that `filled` replaces. A constant has none."""
    if isinstance(template, (Generated, *_FUNCTIONS)) or _is_strategy(template):
        yield template
    elif type(template) in (tuple, dict):
        for part in template.values() if type(template) is dict else template:
            yield from open_parts(part)


def is_random(template: Any) -> bool:
    """Return whether the value of a template depends on more than its number."""
    return not all(isinstance(part, _FUNCTIONS) for part in open_parts(template))


def _is_strategy(value: object) -> bool:
    # Hypothesis is optional, and a test that has a strategy has already imported it.
    strategies = sys.modules.get("hypothesis.strategies")
    return strategies is not None and isinstance(value, strategies.SearchStrategy)

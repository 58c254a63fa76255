"""Refuses simulated nodes that differ in a param of a rule over several nodes. Its result would depend on who computes it."""

from __future__ import annotations

from typing import Any

from bloompy.engine.rows.tick_types import Environment
from bloompy.errors import ParameterError
from bloompy.language.ir.rules import is_literal
from bloompy.program import Bloom
from bloompy.runtime.transports.global_params import REMEDY, global_params


class GlobalParams:
    """The values of such params at the nodes of one simulation."""

    def __init__(self) -> None:
        self._first: dict[tuple[type, str], tuple[str, Any]] = {}  # by class and param: the first node, and its value

    def compare(self, cls: type[Bloom], environment: Environment) -> None:
        """Compare a starting node with the first one of its class, and raise ParameterError if they differ."""
        for name, rule in global_params(cls).items():
            value = environment.parameters[name]
            first_node, first_value = self._first.setdefault((cls, name), (environment.me, value))
            # Functions and other objects can be unequal, and still behave alike.
            if is_literal((value, first_value)) and value != first_value:
                difference = f"its param {name} is {first_value!r:.80} at {first_node} and {value!r:.80} at {environment.me}"
                raise ParameterError(f"{rule.label} spans several nodes, but {difference}", hint=REMEDY)

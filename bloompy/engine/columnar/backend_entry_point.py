"""The engine's entry point to the numpy backend.

`bulk_of` compiles the rules of one component, which is a group of relations that depend on each other.
`BulkComponent.compute_all` evaluates the rules. numpy is slow to import, so this module imports it only for an evaluation.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache, partial
from importlib.util import find_spec
from typing import TYPE_CHECKING

from bloompy.engine.columnar.compile import CompiledPipelines, compile_pipelines, literal_value
from bloompy.engine.columnar.unsupported import ColumnarUnsupported
from bloompy.engine.planning.query_planner import Layouts
from bloompy.engine.planning.rule_lowering import LoweredRule
from bloompy.engine.rows.tick_types import Environment

if TYPE_CHECKING:
    from bloompy.engine.columnar.columns import Columns
    from bloompy.engine.columnar.dictionary_encoding import ValueCodes
    from bloompy.engine.columnar.encoding_choice import ColumnSource


@lru_cache(maxsize=1)
def available() -> bool:
    """Return whether numpy is installed (the extra `bloompy[fast]`), without importing it."""
    return find_spec("numpy") is not None


class BulkComponent:
    """The rules of one component, compiled for the numpy backend. Check `possible` before you call `compute_all`.

    Attributes:
        reason: why the rules could not be compiled, or why the last evaluation gave up. It is "" if nothing failed.
        done: the cost of the last successful evaluation, as a text for `explain()`.
        rounds: the number of semi-naive rounds in that evaluation.
    """

    def __init__(self, pipelines: CompiledPipelines | None, environment: Environment, reason: str = "") -> None:
        self._compiled = pipelines
        self._environment = environment
        self.reason = reason
        self.done = ""
        self.rounds = 0

    @property
    def possible(self) -> bool:
        """Whether the backend supports all expressions of the rules, and numpy is installed."""
        return self._compiled is not None and available()

    @property
    def inputs(self) -> Sequence[str]:
        """The names of the relations that the rules read but do not fill."""
        return list(self._compiled.inputs) if self._compiled is not None else []

    def compute_all(self, sources: Mapping[str, ColumnSource], codes: ValueCodes) -> dict[str, Columns] | None:
        """Compute all rows of the component from scratch.

        Args:
            sources: the rows of each relation in `inputs`, by name.
            codes: the dictionary encoding that all relations of the program instance share.

        Returns:
            the rows of each relation that the rules fill, by name. None means that the backend gave up, and `reason` then says why.
        """
        from bloompy.engine.columnar.fixpoint import ColumnarFixpoint

        assert self._compiled is not None
        try:
            fixpoint = ColumnarFixpoint(self._compiled, sources, codes, partial(literal_value, environment=self._environment))
            fixpoint.run()
            rows_by_relation = fixpoint.new_rows()
        except ColumnarUnsupported as error:
            self.reason = str(error)
            return None
        self.reason = ""
        self.rounds = fixpoint.cost.rounds
        self.done = f"{self.rounds:,} rounds, {fixpoint.cost.candidates:,} candidates"
        return rows_by_relation


def bulk_of(derivations: Sequence[LoweredRule], layouts: Layouts, environment: Environment) -> BulkComponent:
    """Compile the rules of one component for the numpy backend. This is cheap, and does not import numpy.

    If the backend does not support a rule, the result's `possible` is false, and its `reason` says why.

    Args:
        derivations: the component's rules. They must not mix persistent rows with rows that last for one tick.
        layouts: the schemas and expected sizes of the program's relations.
        environment: the params, the address and the global names of the program instance.
    """
    try:
        return BulkComponent(compile_pipelines(derivations, layouts, environment), environment)
    except ColumnarUnsupported as error:
        return BulkComponent(None, environment, str(error))

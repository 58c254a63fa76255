"""Semi-naive evaluation of one component in the numpy backend. A component is a group of relations that depend on each other.

First, the rules that read only input relations run once. Then each round runs the recursive rules on the delta, which is
the set of rows that the previous round found. The evaluation ends when a round finds nothing new.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from attrs import define

from bloompy.engine.columnar.aggregation import GroupAggregator
from bloompy.engine.columnar.bindings import Binding
from bloompy.engine.columnar.columns import Columns
from bloompy.engine.columnar.compile import CompiledPipelines
from bloompy.engine.columnar.dictionary_encoding import Array, ValueCodes
from bloompy.engine.columnar.distinct import distinct
from bloompy.engine.columnar.encoding_choice import ColumnSource, choose_encodings
from bloompy.engine.columnar.join_pipeline_interpreter import PipelineRunner
from bloompy.engine.columnar.key_packing import KeyPacking, value_range
from bloompy.engine.columnar.min_max_relation import MinMaxRelation
from bloompy.engine.columnar.pipeline_steps import ColumnPipeline, Literal
from bloompy.engine.columnar.recursive_rule_decomposition import PART
from bloompy.engine.columnar.relations import HeadRelation, ReadOnlyRelation
from bloompy.engine.columnar.unsupported import ColumnarUnsupported
from bloompy.engine.rows import endless_recursion_check
from bloompy.engine.rows.tick_types import PlainRow

_ROUND_OVERHEAD = 200
"""The fixed cost of one round, measured in bindings (rows of a join's result). It takes as long as processing this many of them."""
_OVERHEAD_ALLOWANCE = 1 << 14
"""The evaluation gives up when the fixed cost of all rounds exceeds the useful work by this many bindings.

The engine then evaluates the rules row by row.
"""

type GrowingRelation = HeadRelation | MinMaxRelation
"""A relation that the rules of the component fill."""


@define
class FixpointCost:
    """The cost of an evaluation: the number of recursive rounds, and the number of candidate bindings that scans and joins produced."""

    rounds: int = 0
    candidates: int = 0


class ColumnarFixpoint:
    """One evaluation of one component. Call `run` once, and then read the result with `new_rows`.

    Args:
        compiled: the component's pipelines.
        sources: the rows of the input relations, by name.
        codes: the dictionary encoding of the program instance.
        literal_value: a callback that returns the Python value of a literal.

    Raises:
        ColumnarUnsupported: if the backend cannot handle the data. The methods may raise it too.
    """

    def __init__(
        self, compiled: CompiledPipelines, sources: Mapping[str, ColumnSource], codes: ValueCodes, literal_value: Callable[[Literal], Any]
    ) -> None:
        self._compiled = compiled
        self._encodings = choose_encodings(compiled.classes, sources, compiled.inputs, literal_value, codes)
        inputs = {name: self._encode_input(name, sources[name]) for name in compiled.inputs}
        self._heads = {name: self._new_head(name) for name in compiled.heads}
        self._runner = PipelineRunner(self._encodings, literal_value, {**inputs, **self._heads})
        self.cost = FixpointCost()

    def run(self) -> None:
        """Run the rules that are not recursive once, and then the recursive rules until they find no new rows."""
        for pipeline in self._compiled.seeds:
            self._run_pipeline(pipeline)
        for head in self._heads.values():
            head.end_round()
        self._run_rounds()

    def new_rows(self) -> dict[str, Columns]:
        """Return the derived rows of each relation, by name.

        The compiler may have split a long rule in two. The intermediate relations between such rules are left out.
        """
        rows_by_relation = {}
        for name, head in self._heads.items():
            if name.startswith(PART):
                continue
            columns = tuple(self._encodings[name, i].to_column(head.column(i)) for i in range(head.width))
            rows_by_relation[name] = Columns(columns, head.length, tuple(head.rounds))
        return rows_by_relation

    def _run_rounds(self) -> None:
        """Run semi-naive rounds until all deltas are empty."""
        cost = self.cost
        next_check = endless_recursion_check.FIRST
        while any(head.delta_length for head in self._heads.values()) and self._compiled.rounds:
            for recursive in self._compiled.rounds:
                if self._heads[recursive.driver].delta_length:
                    self._run_pipeline(recursive.pipeline)
            for head in self._heads.values():
                head.end_round()
            cost.rounds += 1
            cost.candidates = self._runner.candidates
            if cost.rounds > next_check:
                next_check = self._check_divergence(cost.rounds)
            # A long recursion with few rows in each round is faster row by row.
            if cost.rounds * _ROUND_OVERHEAD > cost.candidates + _OVERHEAD_ALLOWANCE:
                raise ColumnarUnsupported("many rounds of few rows")

    def _check_divergence(self, rounds: int) -> int:
        """Raise `EndlessRecursion` if the recursion is certain never to end. Otherwise return the round after which to check again."""
        compiled = self._compiled
        # The check counts rounds of the original rules. Each intermediate relation of a split rule may delay a row by one more round.
        slowdown = 1 + sum(name.startswith(PART) for name in self._heads)
        # A scratch may have both persistent rows and rows that last for one tick. Its persistent rows are then in a relation whose name
        # ends with "!".
        relation_names = {rule.head: rule.head if rule.head in self._heads else f"{rule.head}!" for rule in compiled.rules}

        def count_distinct(name: str, columns: tuple[int, ...]) -> int:
            head = self._heads[relation_names[name]]
            values = [head.column(i) for i in columns]
            packing = KeyPacking.of([value_range(column) for column in values])
            return len(distinct(packing.pack(values, head.length)))

        def last_row(name: str) -> PlainRow:
            return self.new_rows()[relation_names[name]].rows()[-1]

        schemas = {name: relation.schema for name, relation in compiled.declared.items()}
        row_count = sum(head.length for head in self._heads.values())
        next_check = endless_recursion_check.check_can_end(rounds // slowdown, compiled.rules, schemas, count_distinct, last_row, row_count)
        return (next_check + 1) * slowdown

    def _run_pipeline(self, pipeline: ColumnPipeline) -> None:
        """Run one pipeline, and offer the rows that it derives to its head relation."""
        if pipeline.aggregations:
            aggregator = GroupAggregator(pipeline, self._runner)
            self._runner.run(pipeline.steps, self._delta_of, aggregator.offer)
            columns, length = aggregator.columns()
            if length:
                self._heads[pipeline.head].offer(columns, length)
        else:
            self._runner.run(pipeline.steps, self._delta_of, partial(self._offer_to_head, pipeline))

    def _offer_to_head(self, pipeline: ColumnPipeline, binding: Binding) -> None:
        """Compute a head row from each binding, and offer the rows to the head relation."""
        columns = [self._runner.array(operand, binding) for operand in pipeline.columns]
        self._heads[pipeline.head].offer(columns, binding.length)

    def _delta_of(self, relation: str) -> tuple[Callable[[int], Array], int]:
        """Return a function that reads a column of the relation's delta, and the number of rows in the delta."""
        head = self._heads[relation]
        return head.delta_column, head.delta_length

    # -- relations

    def _encode_input(self, name: str, source: ColumnSource) -> ReadOnlyRelation:
        """Return an input relation in the encodings of this evaluation. It has only the columns that the rules read."""
        columns = {i: self._encodings[name, i].from_column(source.column(i)) for i in self._compiled.inputs[name]} if len(source) else {}
        return ReadOnlyRelation(columns, len(source))

    def _new_head(self, name: str) -> GrowingRelation:
        """Return an empty relation for the rules to fill. A relation with lattice columns keeps only the best values of each key."""
        compiled = self._compiled
        width = self._compiled.widths[name]
        ranges = [self._encodings[name, i].range for i in range(width)]
        if compiled.merged[name]:
            return MinMaxRelation(width, compiled.keys[name], compiled.merged[name], ranges)
        return HeadRelation(width, compiled.keys[name], ranges)

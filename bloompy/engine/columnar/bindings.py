"""Batches of variable bindings, and the evaluation of expressions over a whole batch at once.

A binding gives a value to each variable of a rule. A batch stores the values of each variable as one array, in a numbered slot.
An *operand* is an expression that gives a value, and a *test* is a condition.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

import numpy as np
from attrs import frozen

from bloompy.engine.columnar.dictionary_encoding import LARGEST, Array
from bloompy.engine.columnar.encoding_choice import AttributeEncodings
from bloompy.engine.columnar.key_packing import value_range
from bloompy.engine.columnar.pipeline_steps import (
    AggregateResult,
    Arithmetic,
    ColumnComparison,
    ExistsTest,
    Literal,
    Logic,
    MembershipTest,
    Operand,
    Slot,
    Test,
    Truth,
)
from bloompy.engine.columnar.relations import SortedIndex
from bloompy.engine.columnar.unsupported import ColumnarUnsupported

type Value = Array | int
"""The result of an operand: an array with one value for each binding, or a single int that holds for all bindings."""


class ReadableRelation(Protocol):
    """The interface through which a pipeline reads a relation. The relation may be an input, or may still be growing."""

    @property
    def length(self) -> int:
        """The number of rows."""

    def column(self, i: int) -> Array:
        """Return column `i` of all rows."""

    def indexes(self, columns: tuple[int, ...]) -> Sequence[SortedIndex]:
        """Return indexes on `columns` that together cover all rows."""

    def contains(self, columns: tuple[int, ...], key: Sequence[Array], length: int) -> Array:
        """Return a mask that says, for each of `length` keys, whether some row has that key in `columns`."""


@frozen(eq=False)
class Binding:
    """A batch of `length` bindings. `slots` maps each slot number to an array with one value for each binding."""

    slots: Mapping[int, Array]
    length: int

    def where(self, mask: Array) -> Binding:
        """Return the bindings for which `mask` is true."""
        chosen = np.flatnonzero(mask)
        if len(chosen) == self.length:
            return self
        return Binding({slot: values[chosen] for slot, values in self.slots.items()}, len(chosen))

    def part(self, start: int, stop: int) -> Binding:
        """Return the bindings from position `start` up to, but not including, position `stop`."""
        return Binding({slot: values[start:stop] for slot, values in self.slots.items()}, stop - start)


class ColumnExpressions:
    """Evaluates operands and tests for a whole batch of bindings at once.

    Args:
        encodings: how the values of each attribute (a column of a relation) are represented as integers.
        literal_value: a callback that returns the Python value of a literal.
        relations: the relations that tests may read, by name.
    """

    def __init__(
        self, encodings: AttributeEncodings, literal_value: Callable[[Literal], Any], relations: Mapping[str, ReadableRelation]
    ) -> None:
        self._encodings = encodings
        self._literal_value = literal_value
        self._relations = relations

    def array(self, operand: Operand, binding: Binding, aggregates: Sequence[Array] = ()) -> Array:
        """Evaluate an operand as `value` does, but always return an array with one entry for each binding."""
        value = self.value(operand, binding, aggregates)
        return value if isinstance(value, np.ndarray) else np.full(binding.length, value, np.int64)

    def value(self, operand: Operand, binding: Binding, aggregates: Sequence[Array] = ()) -> Value:
        """Evaluate an operand. Return an array, or a single int if the operand is constant.

        `aggregates` holds the results of the rule's aggregates, for operands that contain an `AggregateResult`.

        Raises:
            ColumnarUnsupported: for a division by zero, for arithmetic on values that are not ints, or if a result may exceed 62 bits.
        """
        match operand:
            case Slot(number):
                return binding.slots[number]
            case AggregateResult(number):
                return aggregates[number]
            case Literal(_, _, _, attribute):
                value = self._literal_value(operand)
                if attribute is not None:
                    return self._encodings[attribute].literal(value)
                if type(value) is not int or abs(value) > LARGEST:
                    raise ColumnarUnsupported("arithmetic with other values than ints")
                return value
            case Arithmetic(operator, left, right):
                return _calculate(operator, self.value(left, binding, aggregates), self.value(right, binding, aggregates))
        raise AssertionError(operand)

    def mask(self, test: Test, binding: Binding) -> Array:
        """Return a boolean array that says, for each binding, whether the test holds."""
        match test:
            case ColumnComparison(operator, left, right):
                result = _COMPARISONS[operator](self.value(left, binding), self.value(right, binding))
                # Comparing two constants gives a single bool.
                return result if isinstance(result, np.ndarray) else np.full(binding.length, result)
            case Truth(operand):
                encoding = self._encodings[operand.attribute]
                column = encoding.to_column(binding.slots[operand.number])
                truths: Array = column.values != 0 if column.codes is None else column.codes.truths()[column.values]
                return truths
            case Logic("not", (negated_test,)):
                return ~self.mask(negated_test, binding)
            case Logic(operator, parts):
                masks = [self.mask(part, binding) for part in parts]
                combined: Array = (np.logical_and if operator == "and" else np.logical_or).reduce(masks)
                return combined
            case MembershipTest(relation, columns, key, negated):
                key_columns = [self.array(operand, binding) for operand in key]
                is_member = self._relations[relation].contains(columns, key_columns, binding.length)
                return ~is_member if negated else is_member
            case ExistsTest():
                return self.exists_mask(test, binding)
        raise AssertionError(test)

    @abstractmethod
    def exists_mask(self, test: ExistsTest, binding: Binding) -> Array:
        """Return the mask of an `any(…)` test. The subclass `PipelineRunner` implements this, because the test runs a pipeline."""


_COMPARISONS: Mapping[str, Any] = {
    "==": lambda a, b: a == b,
    "!=": lambda a, b: a != b,
    "<": lambda a, b: a < b,
    "<=": lambda a, b: a <= b,
    ">": lambda a, b: a > b,
    ">=": lambda a, b: a >= b,
}


def _calculate(operator: str, left: Value, right: Value) -> Value:
    """Return `left operator right`, where the operator is one of `+ - * // %`.

    Raises:
        ColumnarUnsupported: for a division by zero, or if a result may exceed 62 bits.
    """
    left_low, left_high = _range(left)
    right_low, right_high = _range(right)
    if operator in ("//", "%"):
        if right_low <= 0 <= right_high and np.any(np.equal(right, 0)):
            raise ColumnarUnsupported("a division by zero")
        result: Value = left // right if operator == "//" else left % right
        return result
    # numpy overflows silently. So compute the extreme results with Python's ints, and discard the result if they are too large.
    extremes: list[int] = []
    match operator:
        case "+":
            extremes = [left_low + right_low, left_high + right_high]
            result = left + right
        case "-":
            extremes = [left_low - right_high, left_high - right_low]
            result = left - right
        case "*":
            extremes = [a * b for a in (left_low, left_high) for b in (right_low, right_high)]
            result = left * right
    if min(extremes) < -LARGEST or max(extremes) > LARGEST:
        raise ColumnarUnsupported("numbers of more than 62 bits")
    return result


def _range(value: Value) -> tuple[int, int]:
    """Return the least and the greatest number in `value`."""
    return value_range(value) if isinstance(value, np.ndarray) else (value, value)

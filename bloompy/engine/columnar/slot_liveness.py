"""The second pass of `compile.py`: tells each scan which columns to load, and drops each slot after its last use."""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen

from bloompy.engine.columnar.pipeline_steps import (
    Arithmetic,
    Attribute,
    ColumnComparison,
    ColumnJoin,
    ColumnScan,
    ExistsTest,
    Filter,
    Literal,
    Logic,
    MembershipTest,
    Narrow,
    Operand,
    Slot,
    Step,
    Test,
    Truth,
)
from bloompy.engine.planning.query_planner import Layouts


class ScanState:
    """What the compiler has learned about one scan of a rule. The compiler adds to this state as later expressions read the scan's columns.

    Attributes:
        relation: the name of the scanned relation.
        unique: whether the scan looks up a complete key, and so finds at most one row for each binding.
        operands: the operand that holds the value of each column, by position. A join column reuses the operand that it is joined with.
        loads: the slot into which each column must be loaded, by position.
    """

    def __init__(self, relation: str, unique: bool) -> None:
        self.relation = relation
        self.unique = unique
        self.operands: dict[int, Slot | Literal] = {}
        self.loads: dict[int, int] = {}


@frozen
class UnresolvedScan:
    """A scan after the first pass.

    `finish_steps` turns it into a `ColumnScan` or a `ColumnJoin`, once it is known which columns the scan must load.
    """

    relation: str
    driven: bool
    columns: tuple[int, ...]
    key: tuple[Operand, ...]


type PlacedStep = tuple[Step | UnresolvedScan, ScanState | None]
"""A step after the first pass, paired with the state of its scan. For a filter, the state is None."""

_POSITION = Slot(0, ("", 0))
"""In a subquery, this slot holds the position of each outer binding. Its attribute is a placeholder."""


def finish_steps(
    placed: Sequence[PlacedStep],
    result_slots: set[int],
    duplicates_matter: bool,
    layouts: Layouts,
    is_subquery: bool = False,
) -> tuple[Step, ...]:
    """Return the final steps of a pipeline. This is the compiler's second pass.

    Each scan gets the list of columns that it must load. A `Narrow` step is inserted wherever a slot is no longer needed,
    or where duplicate bindings should be removed before the next join.

    Args:
        placed: the steps from the first pass, in order.
        result_slots: the slots that are read after the last step.
        duplicates_matter: whether duplicate bindings must be kept, as for a count or a sum.
        layouts: the schemas of the relations.
        is_subquery: whether the pipeline starts from the bindings of an outer pipeline.
    """
    # Walk backwards to find the slots that are still needed after each step (liveness analysis).
    live_after: list[set[int]] = []
    live = set(result_slots)
    for step, _ in reversed(placed):
        live_after.append(set(live))
        live |= slots_read_by(step)
    live_after.reverse()

    steps: list[Step] = []
    scans: list[ScanState] = []
    # These are the slots that the bindings have at the current step. A subquery starts with the slots that it reads but does not load.
    present: set[int] = set()
    if is_subquery:
        present = live - {slot for _, scan in placed if scan is not None for slot in scan.loads.values()}
    # The outer slots get a placeholder attribute. Only duplicate removal needs the attribute, and a subquery does not remove duplicates.
    attributes: dict[int, Attribute] = dict.fromkeys(present, ("", 0))
    missing_at_last_dedup: set[tuple[int, int]] = set()
    for i, (step, scan) in enumerate(placed):
        if isinstance(step, UnresolvedScan):
            assert scan is not None
            loads = tuple((column, slot) for column, slot in sorted(scan.loads.items()))
            if steps or step.columns or is_subquery:
                is_semi_join = not loads and (scan.unique or not duplicates_matter)
                steps.append(ColumnJoin(step.relation, step.columns, step.key, loads, is_semi_join))
            else:
                steps.append(ColumnScan(step.relation, step.driven, loads))
            present |= {slot for _, slot in loads}
            attributes |= {slot: (step.relation, column) for column, slot in loads}
            scans.append(scan)
        else:
            steps.append(step)
        needed = live_after[i]
        missing = _missing_key_columns(scans, needed, layouts)
        join_follows = any(isinstance(later, UnresolvedScan) for later, _ in placed[i + 1 :])
        # New duplicates can only have appeared if another key column was dropped since duplicates were last removed.
        deduplicate = join_follows and not duplicates_matter and not missing <= missing_at_last_dedup
        if deduplicate:
            missing_at_last_dedup = missing
        if present - needed or deduplicate:
            remaining = tuple(Slot(slot, attributes[slot]) for slot in sorted(present & needed))
            steps.append(Narrow((_POSITION, *remaining), False) if is_subquery else Narrow(remaining, deduplicate))
        present &= needed
    return tuple(steps)


def _missing_key_columns(scans: Sequence[ScanState], kept_slots: set[int], layouts: Layouts) -> set[tuple[int, int]]:
    """Return the key columns of `scans` that no slot in `kept_slots` holds. Each is a pair `(scan number, column)`.

    Rows that differ only in such columns give equal bindings. So if any key column is missing, the bindings may contain duplicates.
    """
    missing = set()
    for scan_number, scan in enumerate(scans):
        if scan.unique:
            continue
        for column in layouts.relations[scan.relation].schema.key_indexes:
            operand = scan.operands.get(column)
            if operand is None or (isinstance(operand, Slot) and operand.number not in kept_slots):
                missing.add((scan_number, column))
    return missing


def slots_of(part: Operand | Test) -> set[int]:
    """Return the numbers of the slots that an operand or a test reads."""
    match part:
        case Slot(number):
            return {number}
        case Arithmetic(_, left, right) | ColumnComparison(_, left, right):
            return slots_of(left) | slots_of(right)
        case Truth(operand):
            return slots_of(operand)
        case Logic(_, tests):
            return {slot for test in tests for slot in slots_of(test)}
        case MembershipTest(_, _, key, _):
            return {slot for operand in key for slot in slots_of(operand)}
        case ExistsTest(_, needs):
            return set(needs)
    return set()


def slots_read_by(step: Step | UnresolvedScan) -> set[int]:
    """Return the numbers of the slots that a step of the first pass reads."""
    match step:
        case UnresolvedScan(_, _, _, key):
            return {slot for operand in key for slot in slots_of(operand)}
        case Filter(test):
            return slots_of(test)
    return set()

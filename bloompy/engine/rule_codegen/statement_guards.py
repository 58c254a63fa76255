"""Orders the statements of the tick function, and nests them under shared conditions.

The tick function is the generated Python function that runs all rules for one tick. With shared conditions, it needs only a few tests to
skip most of its statements.

A *cause* is an event that may make a statement necessary in a tick. Examples are a message on a given channel, or a request with
`op == "rm"`. Each cause has a bit, and the variable `_on` holds the bits of the current tick. We move statements with similar causes next
to each other, as far as their dependencies allow, and put them under one test:

    ```
    if _on & 3:                     # Has one of two inputs got rows?
     if r3:                         # Both rules need rows in r3, so they share this test.
      _rule1((r7 := {}), r3)
      _rule2((r8 := {}), r3)
     if r8:
      _sent['ack'] = [*r8.values()]
    ```
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import groupby
from math import ceil

from attrs import frozen

type Implications = Mapping[str, tuple[str, ...]]
"""For a condition, the others that hold whenever it does. For example, a relation has rows only if the input of its only rule has some."""

_MAX_DEPTH = 40
"""Beyond this depth, statements no longer share conditions. Python allows at most 100 levels of indentation."""

_MIN_IMPLIED_RUN = 3
"""A condition that statements only imply is worth a test if it skips at least this many of them."""

_RANGES_PER_CHECK = 4
"""A range of `_woken` flags in which one is set is split into this many smaller ranges."""

_MAX_SEPARATE_CHECKS = 4
"""The code tests the `_woken` flags of up to this many updates one by one. For more updates, it first tests whether any flag is set."""

_KNOWN_CAUSES, _UNKNOWN_CAUSES, _SETS_CAUSES = range(3)
"""The three kinds of statements: with known causes, with unknown causes, and those that set bits in `_on`.

Each block of code holds statements of one kind. The kinds take turns in this order.
"""


@frozen
class GuardedStatement:
    """One statement of the tick function, with the information that decides its position.

    Attributes:
        lines: the source lines, without the conditions in `needed`.
        needed: the source texts of the conditions that must all be true for the statement to run.
        reads, writes: names for the data that the statement uses. Two statements keep their order if one writes what the other uses.
        causes: a bit mask. The statement can only have work if one of these bits is set in `_on`. 0 means that its causes are unknown.
        sets_bits: whether the statement sets bits in `_on`.
        number: the `n` in `if _woken[n]:`, for a statement that runs update n of the `TickAgenda`. None for other statements.
            The flag is set when an input of the update changes.
        implied: further conditions that follow from `needed`, the nearest first. Testing one may skip several statements at once.
    """

    lines: tuple[str, ...]
    needed: tuple[str, ...] = ()
    reads: frozenset[str] = frozenset()
    writes: frozenset[str] = frozenset()
    causes: int = 0
    sets_bits: bool = False
    number: int | None = None
    implied: tuple[str, ...] = ()


def arranged(statements: Sequence[GuardedStatement], implications: Implications) -> Iterator[str]:
    """Yield the source lines of all statements, reordered and nested under their conditions."""
    for block in _blocks(statements):
        if block[0].causes and not block[0].sets_bits:
            yield from _nested(block, implications, frozenset(), -1, "")
            continue
        for are_updates, group in groupby(block, lambda statement: statement.number is not None):
            run = [*group]
            yield from woken_checks(run) if are_updates else _nested(run, implications, frozenset(), 0, "")


def _blocks(statements: Sequence[GuardedStatement]) -> Iterator[list[GuardedStatement]]:
    """Sort the statements topologically, and yield them in blocks of one kind each.

    A statement is *ready* once all its predecessors have been placed. A block grows as long as any statement of its kind is ready.
    """
    unplaced = _UnplacedStatements([*_predecessors(statements)])
    kinds = [_kind(statement) for statement in statements]
    kind = _KNOWN_CAUSES
    last_causes = 0
    block = list[GuardedStatement]()
    while ready := sorted(unplaced.ready):
        ready_kinds = {kinds[number] for number in ready}
        if kind not in ready_kinds:
            if block:
                yield block
            # Go on with the next kind, in cyclic order, that has a ready statement.
            kind = next(later % 3 for later in range(kind + 1, kind + 4) if later % 3 in ready_kinds)
            block = []
        ready = [number for number in ready if kinds[number] == kind]
        if kind == _KNOWN_CAUSES:
            # Take the statements whose causes are most similar to the previous ones, so that neighbours can share a test.
            last_causes = max(dict.fromkeys(statements[number].causes for number in ready), key=partial(_similarity, last_causes))
            ready = [number for number in ready if statements[number].causes == last_causes]
        elif kind == _UNKNOWN_CAUSES:
            # Take updates first and in their order, so that `woken_checks` can check a range of them at once.
            ready = [min(ready, key=lambda number: (statements[number].number is None, number))]
        # Sorting puts statements with the same conditions next to each other.
        block += sorted([statements[number] for number in ready], key=lambda statement: statement.needed)
        for number in ready:
            unplaced.place(number)
    if block:
        yield block


class _UnplacedStatements:
    """Tracks which statements are ready, without testing all others after each step.

    Args:
        predecessors: for each statement, a bit mask of the statements that must come before it.

    Attributes:
        ready: the numbers of the unplaced statements whose predecessors are all placed.
    """

    def __init__(self, predecessors: Sequence[int]) -> None:
        self.ready: set[int] = set()
        self._predecessors = predecessors
        self._unplaced_mask = (1 << len(predecessors)) - 1
        self._waiting_for: dict[int, list[int]] = {}
        for number in range(len(predecessors)):
            self._check(number)

    def place(self, number: int) -> None:
        """Remove a ready statement, which may make others ready."""
        self.ready.remove(number)
        self._unplaced_mask ^= 1 << number
        for successor in self._waiting_for.pop(number, ()):
            self._check(successor)

    def _check(self, number: int) -> None:
        """Mark a statement as ready, or let it wait for the last of its unplaced predecessors."""
        if missing := self._predecessors[number] & self._unplaced_mask:
            self._waiting_for.setdefault(missing.bit_length() - 1, []).append(number)
        else:
            self.ready.add(number)


def _kind(statement: GuardedStatement) -> int:
    """Return the kind of block that a statement belongs in."""
    if statement.sets_bits:
        return _SETS_CAUSES
    return _KNOWN_CAUSES if statement.causes else _UNKNOWN_CAUSES


def _similarity(causes: int, others: int) -> float:
    """Return the Jaccard similarity of two bit masks: the share of their bits that both have."""
    return (causes & others).bit_count() / (causes | others).bit_count()


def _nested(
    statements: Sequence[GuardedStatement], implications: Implications, tested: frozenset[str], causes: int, indent: str
) -> Iterator[str]:
    """Yield the lines of consecutive statements, nested under an `if` for their common conditions.

    The function splits the statements in two, and recurses on each half.

    Args:
        statements: the statements, in their final order.
        implications: what follows from each condition.
        tested: the conditions that enclosing `if`s have already tested, and those that follow from them.
        causes: the mask of the innermost enclosing test of `_on`. It is -1 if there is no such test yet, and 0 if the causes of the
            statements are unknown.
        indent: the indentation of the lines.
    """
    common = [
        condition
        for condition in statements[0].needed
        if condition not in tested and all(condition in statement.needed for statement in statements)
    ]
    if len(indent) > _MAX_DEPTH and len(statements) > 1:
        # The nesting is too deep. Each statement will test its remaining conditions itself.
        common = []
    elif common:
        yield f"{indent}if {' and '.join(common)}:"
    elif len(statements) >= _MIN_IMPLIED_RUN and (gate := _common_gate(statements, tested)):
        yield f"{indent}if {gate}:"
        common = [gate]
    elif causes and len(statements) > 1 and _is_worth_testing(union := _all_causes(statements), causes, len(statements)):
        yield f"{indent}if _on & {union}:"
        common = [f"_on & {union}"]
        causes = union
    tested = tested.union(common, *(implications.get(condition, ()) for condition in common))
    if common:
        indent += " "
    if len(statements) == 1:
        yield from (f"{indent}{line}" for line in statements[0].lines)
        return
    split = _split_point(statements, tested)
    yield from _nested(statements[:split], implications, tested, causes, indent)
    yield from _nested(statements[split:], implications, tested, causes, indent)


def _gates(statement: GuardedStatement, tested: frozenset[str]) -> list[str]:
    """Return the untested conditions without which a statement does not run."""
    return [condition for condition in (*statement.needed, *statement.implied) if condition not in tested]


def _common_gate(statements: Sequence[GuardedStatement], tested: frozenset[str]) -> str:
    """Return an untested condition without which none of the statements runs, or ""."""
    gates = _gates(statements[0], tested)
    return next((gate for gate in gates if all(gate in other.needed or gate in other.implied for other in statements)), "")


def _all_causes(statements: Sequence[GuardedStatement]) -> int:
    """Return the union of the statements' causes."""
    union = 0
    for statement in statements:
        union |= statement.causes
    return union


def _is_worth_testing(union: int, causes: int, count: int) -> bool:
    """Return whether `count` statements should get a common test `_on & union`. `causes` is the mask of the enclosing test.

    The outermost test is always worthwhile. An inner test must skip more than three statements on average, assuming that all causes are
    equally likely.
    """
    return causes < 0 or count * (1 - union.bit_count() / causes.bit_count()) > 3


def _split_point(statements: Sequence[GuardedStatement], tested: frozenset[str]) -> int:
    """Return the position at which to split the statements.

    It is near the middle. If possible, it does not separate two neighbours that could share a test.
    """
    gates = [set(_gates(statement, tested)) for statement in statements]
    count = len(statements)

    def penalty(position: int) -> float:
        shared_gates = len(gates[position - 1] & gates[position])
        return abs(position - count / 2) + shared_gates * count / 2

    return min(range(1, count), key=penalty)


def _predecessors(statements: Sequence[GuardedStatement]) -> Iterator[int]:
    """Yield for each statement a bit mask of the earlier statements that must run before it, directly or indirectly.

    An earlier statement must run first if it writes something that the later one uses, or reads something that the later one writes.
    """
    # For each name, `writers` has the last statement that wrote it, and `readers` the statements that have read it since.
    # Each mask also includes the predecessors of these statements.
    writers: dict[str, int] = {}
    readers: dict[str, int] = {}
    for number, statement in enumerate(statements):
        before = 0
        for name in statement.reads | statement.writes:
            before |= writers.get(name, 0)
        for name in statement.writes:
            before |= readers.get(name, 0)
        yield before
        before |= 1 << number
        for name in statement.reads:
            readers[name] = readers.get(name, 0) | before
        for name in statement.writes:
            writers[name] = before
            readers[name] = 0


def woken_checks(statements: Sequence[GuardedStatement], indent: str = "") -> Iterator[str]:
    """Yield the lines of statements that each begin with `if _woken[n]:`.

    If there are many statements, they are nested under checks of whole ranges, like `if 1 in _woken[0:40]:`, as in a search tree.
    """
    if len(statements) <= _MAX_SEPARATE_CHECKS:
        yield from (f"{indent}{line}" for statement in statements for line in statement.lines)
        return
    numbers = [statement.number for statement in statements if statement.number is not None]
    yield f"{indent}if 1 in _woken[{min(numbers)}:{max(numbers) + 1}]:"
    size = 1
    if len(statements) > 2 * _MAX_SEPARATE_CHECKS:
        size = max(_MAX_SEPARATE_CHECKS + 1, ceil(len(statements) / _RANGES_PER_CHECK))
    for start in range(0, len(statements), size):
        yield from woken_checks(statements[start : start + size], f"{indent} ")

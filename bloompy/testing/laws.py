"""Property-based tests for your own lattices, and for functions on lattices.

    from bloompy.testing import laws

    def test_my_lattice():
        laws.check_lattice(lmaxpair, st.tuples(st.integers(0), st.integers(0)))
        laws.check_morphism(swapped, of=[lmaxpair], to=lmaxpair, values=[st.tuples(st.integers(0), st.integers(0))])

If a law does not hold, you get a `LawBroken` with the smallest counterexample that was found. Every run generates the same values. The laws
are those of Bloom^L (section 3).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from hypothesis.strategies import SearchStrategy

from bloompy.errors import UsageError
from bloompy.lattices import Bag, ByType, Lattice, Map, growth_of, lbag, lbool, lmap, lmax, lmin, lpset, lset
from bloompy.sim.vacuity.reporting import VacuityChecks

EXAMPLES = 250
"""How many examples a check tries by default."""

_ALLOWABLE = ("no growth", "constant")
"""The names that `allow=` accepts.

A check complains if its examples were too trivial to break a law. Each name turns off one such complaint.
"""
_MORE_VALUES = "give a strategy with several values as `values`, or more examples"

type _Examples = list[tuple[Any, ...]]
"""The examples that hypothesis has tried. Each is a tuple of arguments for a law."""


class LawBroken(AssertionError):
    """A lattice or function breaks a law.

    Attributes:
        law: the law.
        values: the counterexample: values by name.
    """

    def __init__(self, subject: str, law: str, values: dict[str, Any]) -> None:
        self.law = law
        self.values = values
        shown = "\n".join(f"  {name} = {value!r}" for name, value in values.items())
        super().__init__(f"{subject}: {law} does not hold for\n{shown}")


def check_lattice(
    lattice: type[Lattice], values: SearchStrategy[Any] | None = None, *, examples: int = EXAMPLES, allow: str | Iterable[str] = ()
) -> None:
    """Check the laws of a lattice. Merging must be associative, commutative and idempotent, and nothing may be below `bottom`.

    This function also checks the properties that the class declares with `order`, `elements`, `truth` and `numbers`.

    Args:
        lattice: the class.
        values: a strategy for its values. The lattices of bloompy do not need one.
        examples: how many examples to try.
        allow: "no growth" if `bottom` is meant to be the only value.

    Raises:
        LawBroken: with a counterexample.
        NothingChecked: every example contained only `bottom`.
    """
    vacuity = VacuityChecks.of("check_lattice", allow, ["no growth"])
    merge = lattice.merge
    name = f"merge of {lattice.__qualname__}"
    strategy = _argument_strategy(lattice, values)

    def law(law: str, holds: bool, **shown: Any) -> None:
        """Raise LawBroken unless the law holds. The keywords are the values that the error shows."""
        if not holds:
            raise LawBroken(name, law, shown)

    def laws(a: Any, b: Any, c: Any) -> None:
        """Check all laws for three values of the lattice."""
        ab = merge(a, b)
        law("merge(a, a) == a (idempotence)", merge(a, a) == a, a=a, **{"merge(a, a)": merge(a, a)})
        ba = merge(b, a)
        law("merge(a, b) == merge(b, a) (commutativity)", ab == ba, a=a, b=b, **{"merge(a, b)": ab, "merge(b, a)": ba})
        left = merge(ab, c)
        right = merge(a, merge(b, c))
        shown = {"merge(merge(a, b), c)": left, "merge(a, merge(b, c))": right}
        law("merge(merge(a, b), c) == merge(a, merge(b, c)) (associativity)", left == right, a=a, b=b, c=c, **shown)
        law("merge(bottom, a) == a", merge(lattice.bottom, a) == a, bottom=lattice.bottom, a=a)
        together = lattice.merge_all([a, b, c])
        law("merge_all([a, b, c]) == merge(merge(a, b), c)", together == left, a=a, b=b, c=c, merge_all=together)
        law("lift(merge(a, b)) == merge(a, b)", lattice.lift(ab) == ab, a=a, b=b)
        law("hash(merge(a, b)) == hash(merge(b, a))", hash(ab) == hash(ba), a=a, b=b)
        new = lattice.new_of(ab, a)
        law("merge(a, new_of(merge(a, b), a)) == merge(a, b)", merge(a, new) == ab, a=a, b=b, new_of=new)
        grown = {"a": a, "b": b, "merge(a, b)": ab}
        if lattice.order:
            law("what has grown is greater (order)", bool(ab >= a if lattice.order > 0 else ab <= a), **grown)
        if lattice.elements:
            law("what has grown has all elements (elements)", set(a) <= set(ab), **grown)
        if lattice.truth:
            law("what has grown is still true (truth)", bool(ab) >= bool(a), **grown)
        if lattice.numbers:
            law("adding a number keeps growth (numbers)", merge(a + 3, b + 3) == ab + 3, **grown)

    tried = _try_examples(laws, [strategy, strategy, strategy], examples)
    if all(value == lattice.bottom for example in tried for value in example):
        vacuity.fail("no growth", f"every value of {lattice.__qualname__} that it tried was the bottom", _MORE_VALUES)


def check_monotone(
    function: Callable[..., Any],
    *,
    of: Sequence[type[Lattice] | None] = (),
    to: type[Lattice] | None = None,
    values: Sequence[SearchStrategy[Any] | None] = (),
    examples: int = EXAMPLES,
    allow: str | Iterable[str] = (),
) -> None:
    """Check that the result of a function grows, or stays the same, when its arguments grow.

    Args:
        function: the function.
        of: the lattice of each argument, or None for an argument that does not grow. By default, the lattices come from the function's
            decorator.
        to: the lattice of the result. By default, it comes from the function's decorator.
        values: a strategy for each argument. The lattices of bloompy do not need one.
        examples: how many examples to try.
        allow: "no growth" accepts an argument that never grows. "constant" accepts a result that never changes.

    Raises:
        LawBroken: with a counterexample.
        NothingChecked: no argument has a lattice, or an argument with a lattice never grew in any example.
    """
    vacuity = VacuityChecks.of("check_monotone", allow, _ALLOWABLE)
    of, to, strategies = _lattices_and_strategies(function, of, to, values)

    def grows(result: Any, later_result: Any) -> bool:
        return to.below(to.lift(result), to.lift(later_result))

    tried = {
        i: _check_monotone_in(function, i, lattice, grows, strategies, examples) for i, lattice in enumerate(of) if lattice is not None
    }
    _complain_if_weak(function, of, to, tried, vacuity)


def check_morphism(
    function: Callable[..., Any],
    *,
    of: Sequence[type[Lattice] | None] = (),
    to: type[Lattice] | None = None,
    values: Sequence[SearchStrategy[Any] | None] = (),
    examples: int = EXAMPLES,
    allow: str | Iterable[str] = (),
) -> None:
    """Check that a function preserves merges, in each argument: f(merge(a, b)) == merge(f(a), f(b)).

    This function takes the same arguments as `check_monotone`, and raises the same errors.
    """
    vacuity = VacuityChecks.of("check_morphism", allow, _ALLOWABLE)
    of, to, strategies = _lattices_and_strategies(function, of, to, values)
    name = _name(function)

    def check(i: int, lattice: type[Lattice]) -> _Examples:
        """Check the law in argument `i`, and return the examples that were tried."""

        def law(other: Any, *arguments: Any) -> None:
            """Raise LawBroken unless merging `other` into argument `i` has the same effect as merging the two results."""

            def result(value: Any) -> Any:
                return to.lift(function(*arguments[:i], value, *arguments[i + 1 :]))

            result_of_merge = result(lattice.merge(arguments[i], other))
            merge_of_results = to.merge(result(arguments[i]), result(other))
            if result_of_merge != merge_of_results:
                shown = {
                    "a": arguments[i],
                    "b": other,
                    **_other_arguments(i, arguments),
                    "f(merge(a, b))": result_of_merge,
                    "merge(f(a), f(b))": merge_of_results,
                }
                raise LawBroken(name, f"f(merge(a, b)) == merge(f(a), f(b)) in argument {i + 1} (a morphism)", shown)

        return _try_examples(law, [strategies[i], *strategies], examples)

    tried = {i: check(i, lattice) for i, lattice in enumerate(of) if lattice is not None}
    _complain_if_weak(function, of, to, tried, vacuity)


def _complain_if_weak(
    function: Callable[..., Any],
    of: Sequence[type[Lattice] | None],
    to: type[Lattice],
    tried: dict[int, _Examples],
    vacuity: VacuityChecks,
) -> None:
    """Fail if the examples were too trivial to break a law.

    That is the case if an argument never grew, or if the result never changed.

    Args:
        function, of, to: the function under test, the lattices of its arguments, and the lattice of its result.
        tried: the examples, by the index of the argument that grew. Each example is a tuple: first the value that was merged into that
            argument, and then all arguments.
        vacuity: raises the complaints, unless the test allows them.
    """
    name = _name(function)
    if not tried:
        vacuity.fail("no growth", f"no argument of {name} has a lattice", "name at least one lattice in `of`")
    has_grown = has_changed = False
    for i, lattice in enumerate(of):
        if lattice is None:
            continue
        pairs = [(before, [*before[:i], lattice.merge(before[i], other), *before[i + 1 :]]) for other, *before in tried[i]]
        growing = [(before, after) for before, after in pairs if before[i] != after[i]]
        if not growing:
            vacuity.fail("no growth", f"argument {i + 1} of {name} grew in no example", _MORE_VALUES)
        has_grown = has_grown or bool(growing)
        has_changed = has_changed or any(to.lift(function(*before)) != to.lift(function(*after)) for before, after in growing)
    if has_grown and not has_changed:
        vacuity.doubt("constant", f"the result of {name} never changed when an argument grew", "give `values` for which it changes")


def _check_monotone_in(
    function: Callable[..., Any],
    i: int,
    lattice: type[Lattice],
    grows: Callable[[Any, Any], bool],
    strategies: list[SearchStrategy[Any]],
    examples: int,
) -> _Examples:
    """Check that the function is monotone in argument `i`, and return the examples that were tried.

    Args:
        function: the function to check.
        i, lattice: the index and the lattice of the argument that grows.
        grows: takes two results, and returns whether the second is at least as great as the first.
        strategies: a strategy for each argument.
        examples: how many examples to try.
    """

    def law(other: Any, *arguments: Any) -> None:
        grown = lattice.merge(arguments[i], other)
        result = function(*arguments)
        later_result = function(*arguments[:i], grown, *arguments[i + 1 :])
        if not grows(result, later_result):
            shown = {"a": arguments[i], "grown": grown, **_other_arguments(i, arguments), "f(a)": result, "f(grown)": later_result}
            raise LawBroken(_name(function), f"the result grows with argument {i + 1} (monotone)", shown)

    return _try_examples(law, [strategies[i], *strategies], examples)


def _other_arguments(i: int, arguments: tuple[Any, ...]) -> dict[str, Any]:
    """Return all arguments except argument `i`, with labels for an error message."""
    return {f"argument {j + 1}": value for j, value in enumerate(arguments) if j != i}


def _try_examples(law: Callable[..., None], strategies: list[SearchStrategy[Any]], examples: int) -> _Examples:
    """Call `law` with generated examples, and return the examples. If an example raises, hypothesis shrinks it and raises its error."""
    tried: _Examples = []
    quiet = settings(
        max_examples=examples, deadline=None, database=None, derandomize=True, suppress_health_check=list(HealthCheck), print_blob=False
    )

    # Hypothesis derives its seed from the source text of `run`, including the decorators. Any edit there changes the examples.
    @quiet
    @given(st.tuples(*strategies))
    def run(values: tuple[Any, ...]) -> None:
        law(*values)
        tried.append(values)

    run()
    return tried


def _lattices_and_strategies(
    function: Callable[..., Any], of: Sequence[type[Lattice] | None], to: type[Lattice] | None, values: Sequence[SearchStrategy[Any] | None]
) -> tuple[Sequence[type[Lattice] | None], type[Lattice], list[SearchStrategy[Any]]]:
    """Return the lattice of each argument, the lattice of the result, and a strategy for each argument.

    If `of` or `to` is not given, it comes from the function's decorator. Raise UsageError if the function has no decorator either.
    """
    growth = growth_of(function)
    of = of or (growth.parameters if growth is not None else ())
    to = to or (growth.result if growth is not None else None)
    if not of or to is None:
        raise UsageError(
            f"{_name(function)} does not declare the lattice types of its arguments and result",
            hint="mark it @lattice.monotone(lattice.lset, to=lattice.lmax), or pass of=[lattice.lset], to=lattice.lmax",
        )
    padded_values = [*values, *[None] * (len(of) - len(values))]
    return of, to, [_argument_strategy(lattice, strategy) for lattice, strategy in zip(of, padded_values, strict=True)]


def _name(function: Callable[..., Any]) -> str:
    return getattr(function, "__qualname__", repr(function))


_SMALL_INTEGERS = st.integers(-3, 9)


def _argument_strategy(lattice: type[Lattice] | None, values: SearchStrategy[Any] | None) -> SearchStrategy[Any]:
    """Return the strategy for one argument: the lattice's bottom, or one of `values` lifted into the lattice.

    An argument without a lattice gets `values` as they are, or small integers.
    """
    if lattice is None:
        return values if values is not None else _SMALL_INTEGERS
    strategy = values if values is not None else values_of(lattice)
    if strategy is None:
        raise UsageError(
            f"there is nothing to try for the lattice {lattice.__qualname__}", hint="give a hypothesis strategy of its values as `values`"
        )
    return st.just(lattice.bottom) | strategy.map(lattice.lift)


def values_of(lattice: type[Lattice]) -> SearchStrategy[Any] | None:
    """Return a strategy that generates values for one of bloompy's lattices, or None for any other lattice."""
    if issubclass(lattice, lmap):
        inner = values_of(lattice.of)
        if inner is None:
            return None
        return st.dictionaries(st.sampled_from("abcde"), inner, max_size=3).map(lambda items: Map(items, lattice.of))
    for kind, strategy in (
        (lmax, _SMALL_INTEGERS),
        (lmin, _SMALL_INTEGERS),
        (ByType, _SMALL_INTEGERS),
        (lbool, st.booleans()),
        (lpset, st.frozensets(st.integers(0, 9), max_size=4)),
        (lset, st.frozensets(_SMALL_INTEGERS, max_size=4)),
        (lbag, st.lists(st.sampled_from("abc"), max_size=5).map(Bag)),
    ):
        if issubclass(lattice, kind):
            return strategy
    return None

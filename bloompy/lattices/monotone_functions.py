"""The decorators `monotone` and `morphism`, which declare that a function's result grows when its lattice arguments grow.

A decorator stores a `Growth` on the function. `growth_of` reads it, so that the analyses can tell whether a rule is monotone.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, overload

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError
from bloompy.lattices.base import Lattice, is_lattice
from bloompy.values.type_aliases import spelled_out


@frozen
class Growth:
    """How the result of a function grows with its arguments.

    Attributes:
        parameters: the lattice of each argument, or None for an argument that does not grow. Empty if the decorator got no arguments.
        result: the lattice of the result. If it is None, the result takes the lattice of the column that receives it.
        morphism: whether the function can be applied before or after a merge: f(merge(a, b)) == merge(f(a), f(b)).
        builtin: for a built-in function such as `len`, its name. How a builtin's result grows depends on the lattices of its arguments.
    """

    parameters: tuple[type[Lattice] | None, ...] = ()
    result: type[Lattice] | None = None
    morphism: bool = False
    builtin: str = ""


@overload
def monotone[F: Callable[..., Any]](function: F, /) -> F: ...
@overload
def monotone[F: Callable[..., Any]](*parameters: type[Lattice] | None, to: type[Lattice]) -> Callable[[F], F]: ...
def monotone(*given: Any, to: type[Lattice] | None = None) -> Any:
    """Declare that a function is monotone: if its arguments grow, its result also grows.

        @lattice.monotone(lattice.lset, to=lattice.lmax)
        def total(prices): ...

    Recursive rules can then use the function. bloompy does not check your claim at run time. To check it in a test, use
    `bloompy.testing.laws.check_monotone`.

    Args:
        given: the lattice of each argument, or None for an argument that does not grow. If you write `@lattice.monotone` alone, the
            function takes values of any lattice. Its result then has the lattice of the column that receives it.
        to: the lattice of the result.

    Returns:
        the function itself.
    """
    return _marked(given, to, False)


@overload
def morphism[F: Callable[..., Any]](function: F, /) -> F: ...
@overload
def morphism[F: Callable[..., Any]](*parameters: type[Lattice] | None, to: type[Lattice]) -> Callable[[F], F]: ...
def morphism(*given: Any, to: type[Lattice] | None = None) -> Any:
    """Declare that a function is a morphism: f(merge(a, b)) == merge(f(a), f(b)), for each argument. Every morphism is monotone.

    bloompy can apply a morphism to the new part of a value alone.
    The decorator takes the same arguments as `monotone`. `bloompy.testing.laws.check_morphism` checks your claim in tests.
    """
    return _marked(given, to, True)


def _marked(arguments: tuple[Any, ...], to: type[Lattice] | None, morphism: bool) -> Any:
    """Implement both forms of the decorators `monotone` and `morphism`.

    Without parentheses, `arguments` holds just the function, which is marked and returned. Otherwise `arguments` holds the lattices of
    the function's parameters, and the result is a decorator.
    """
    arguments = tuple(map(spelled_out, arguments))
    to = spelled_out(to)
    if len(arguments) == 1 and to is None and callable(arguments[0]) and not is_lattice(arguments[0]):
        arguments[0].__bloompy_growth__ = Growth(morphism=morphism)
        return arguments[0]
    name = "morphism" if morphism else "monotone"
    if to is None or not is_lattice(to) or not all(argument is None or is_lattice(argument) for argument in arguments):
        raise DeclarationError(
            f"@lattice.{name} expects lattice types, but got {', '.join(map(repr, arguments)) or 'nothing'}, to={to!r}",
            Span.of_caller(2),
            hint=f"write @lattice.{name}, or @lattice.{name}(lattice.lset, "
            "to=lattice.lmax) with the lattice types of the arguments and the result",
        )

    def mark[F: Callable[..., Any]](function: F) -> F:
        function.__bloompy_growth__ = Growth(arguments, to, morphism)  # type: ignore[attr-defined]
        return function

    return mark


_BUILTINS: dict[Any, Growth] = {function: Growth(builtin=function.__name__) for function in (len, sum, min, max)}


def growth_of(function: Any) -> Growth | None:
    """Return how the result of a function grows, or None if its growth was not declared."""
    function = getattr(function, "__func__", function)
    growth: Growth | None = getattr(function, "__bloompy_growth__", None)
    # `type(len)` is the type of built-in functions. Other callables are not looked up, since they may not be hashable.
    if growth is None and isinstance(function, type(len)):
        growth = _BUILTINS.get(function)
    return growth

"""Keeps what follows from the declarations of a `Bloom` class, so that its instances and subclasses need not compute it again.

Simulations create very many instances, and a class of a server has hundreds of declarations.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any, TypeVar

from bloompy.declarations import ModuleDeclaration, Param

if TYPE_CHECKING:
    from bloompy.program.class_protocol import ProgramClass

Result = TypeVar("Result")


class ClassCache:
    """The cached results for one class. The class itself holds them, so they can refer to it without keeping it alive.

    Attributes:
        owner: the class.
        declared: its declarations. IPython's `%autoreload` gives the same class new ones.
        results: the result of each cached function.
    """

    def __init__(self, owner: type[ProgramClass]) -> None:
        self.owner = owner
        self.declared = owner._declared
        self.results: dict[object, Any] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        """Become None if a job pickles the class by value. So the job is the same before and after the first instance."""
        return type(None), ()


def cached_per_class(function: Callable[[type[ProgramClass]], Result]) -> Callable[[type[ProgramClass]], Result]:
    """Cache a function that depends only on which declarations a class has."""

    @wraps(function)
    def cached(cls: type[ProgramClass]) -> Result:
        cache = cls.__class_cache__
        if cache is None or cache.owner is not cls or cache.declared is not cls._declared:
            cache = cls.__class_cache__ = ClassCache(cls)
        if function not in cache.results:
            cache.results[function] = function(cls)
        result: Result = cache.results[function]
        return result

    return cached


@cached_per_class
def params_and_modules(cls: type[ProgramClass]) -> dict[str, Param | ModuleDeclaration]:
    """Return the params and inner modules of a class by name, in the order of their declarations."""
    kinds = Param, ModuleDeclaration
    return {name: declaration for name, declaration in cls._declared.items() if isinstance(declaration, kinds)}


@cached_per_class
def modules_of(cls: type[ProgramClass]) -> dict[str, ModuleDeclaration]:
    """Return the inner modules of a class by name."""
    return {name: declaration for name, declaration in params_and_modules(cls).items() if isinstance(declaration, ModuleDeclaration)}

"""`hybrid_method`: a decorator for a method that can also be called on its class, such as `Simulation.resume`."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from types import MethodType
from typing import Any, Concatenate


class hybrid_method[**P, R]:
    """Decorates a method so that `SomeClass.method(…)` means `SomeClass().method(…)`. Calls on an instance work as usual."""

    def __init__(self, method: Callable[Concatenate[Any, P], R]) -> None:
        self.__wrapped__ = method
        self.__doc__ = method.__doc__

    def __get__(self, instance: object, owner: type) -> Callable[P, R]:
        if instance is not None:
            return MethodType(self.__wrapped__, instance)

        @wraps(self.__wrapped__)
        def call_on_new_instance(cls: type, *arguments: Any, **keywords: Any) -> R:
            return self.__wrapped__(cls(), *arguments, **keywords)

        return MethodType(call_on_new_instance, owner)

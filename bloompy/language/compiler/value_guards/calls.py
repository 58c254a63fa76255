"""Sorts the sets that a rule gives to a function of Python's library, if that function loops over them or prints them.

The function itself decides, and not the name by which the rule calls it. So an alias works, and a user's own `zip` still gets its sets.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import BuiltinFunctionType, FunctionType, GenericAlias, MethodDescriptorType, MethodType
from typing import Any

from bloompy.language.compiler.value_guards.sorted_sets import has_only_scalars, is_unordered, printable, sorted_if_set
from bloompy.language.compiler.value_guards.user_functions import checked_call, order_leaks


def with_sorted_sets(function: Any) -> Any:
    """Return a function that does the same, but sees sets sorted. For most functions, that is the function itself."""
    kind = type(function)
    if kind is FunctionType or (kind is MethodType and type(function.__func__) is FunctionType):
        leaks = order_leaks(function.__code__)
        if leaks is not None:
            return partial(checked_call, function, leaks) if leaks else function
    elif kind is partial:
        return partial(with_sorted_sets(function.func), *function.args, **function.keywords)
    elif not issubclass(kind, _NAMED_CALLABLES):
        return function
    caller = _CALLERS.get(function.__name__)
    if caller is None or getattr(function, "__module__", None) not in _MODULES:
        return function
    return partial(caller, function)


def _call(function: Any, arguments: Any, options: dict[str, Any]) -> Any:
    """Call a function whose positional arguments are ready, and prepare its keywords."""
    for name, value in options.items():
        if name in ("key", "func"):
            options[name] = with_sorted_sets(value)
        elif name in ("iterable", "data"):
            options[name] = sorted_if_set(value)
    return function(*arguments, **options)


def _reads_all(function: Any, /, *arguments: Any, **options: Any) -> Any:
    return _call(function, map(sorted_if_set, arguments), options)


def _reads(*preparations: Callable[[Any], Any]) -> Callable[..., Any]:
    """Return a caller that prepares each of the first arguments in its own way. The others, such as a start value, may stay sets."""

    def caller(function: Any, /, *arguments: Any, **options: Any) -> Any:
        prepared = [prepare(argument) for prepare, argument in zip(preparations, arguments, strict=False)]
        return _call(function, [*prepared, *arguments[len(prepared) :]], options)

    return caller


def _maps(function: Any, /, *arguments: Any, **options: Any) -> Any:
    if all(map(has_only_scalars, arguments[1:])):
        return function(*arguments, **options)
    return _reads_all(function, *map(with_sorted_sets, arguments[:1]), *arguments[1:], **options)


def _compares(function: Any, /, *arguments: Any, **options: Any) -> Any:
    """Call `min`, `max` or `sorted`. Only a key, or members without a total order, let the order of the set decide."""
    if len(arguments) == 1 and is_unordered(arguments[0]) and ("key" in options or not set(map(type, arguments[0])) <= {int, str}):
        arguments = (sorted_if_set(arguments[0]),)
    return _call(function, arguments, options)


def _builds_mapping(function: Any, /, *arguments: Any, **options: Any) -> Any:
    """Call `dict` or one of its kind. A pair can be a set, too. The keywords are items, and stay as they are."""
    return function(*(items if hasattr(items, "keys") else _sorted_twice(items) for items in arguments), **options)


def _updates(function: Any, /, *arguments: Any, **options: Any) -> Any:
    """Call `update`. Only a method that is bound to a dict shows the order."""
    is_of_dict = isinstance(getattr(function, "__self__", None), dict)
    return function(*(map(sorted_if_set, arguments) if is_of_dict else arguments), **options)


def _prints(function: Any, /, *arguments: Any, **options: Any) -> Any:
    if len(arguments) == 1 and not options:  # `key=str` gets here for each item.
        return function(printable(arguments[0]))
    return function(*map(printable, arguments), **{name: printable(value) for name, value in options.items()})


def _dumps(function: Any, /, *arguments: Any, **options: Any) -> Any:
    """Call `json.dumps`, which gives each set to the function in `default=`."""
    if "default" in options:
        options["default"] = with_sorted_sets(options["default"])
    return function(*arguments, **options)


def _pops(function: Any, /, *arguments: Any, **options: Any) -> Any:
    """Call `pop`, as `members.pop()` or as `set.pop(members)`. A set gives its first member."""
    match (function.__self__, *arguments) if hasattr(function, "__self__") else arguments:
        case [set() as members] if members:
            first = next(iter(sorted_if_set(members)))
            members.remove(first)
            return first
    return function(*arguments, **options)


def _sorted_twice(items: Any) -> Any:
    return map(sorted_if_set, sorted_if_set(items))


_NAMES_BY_CALLER: dict[Callable[..., Any], str] = {
    _reads_all: (
        "list tuple iter enumerate zip bytes bytearray join extend sort deque Counter array fromiter _make unpacked "
        "chain product zip_longest batched combinations combinations_with_replacement permutations compress cycle islice pairwise tee "
        "merge dist sumprod mode multimode"
    ),
    _reads(sorted_if_set): "sum prod fromkeys",
    _reads(sorted_if_set, with_sorted_sets): "accumulate groupby",
    _reads(with_sorted_sets, sorted_if_set): "reduce filter filterfalse dropwhile takewhile",
    _reads(lambda value: value, sorted_if_set, with_sorted_sets): "nsmallest nlargest defaultdict",
    _reads(with_sorted_sets, _sorted_twice): "starmap",
    _reads(_sorted_twice): "from_iterable",
    _maps: "map",
    _compares: "min max sorted",
    _builds_mapping: "dict OrderedDict frozendict",
    _updates: "update",
    _prints: "str repr ascii format format_map substitute safe_substitute",
    _dumps: "dumps",
    _pops: "pop",
}
_CALLERS = {name: caller for caller, names in _NAMES_BY_CALLER.items() for name in names.split()}

_MODULES = {
    None,  # The methods of built-in types name no module.
    *("builtins", "itertools", "functools", "_functools", "collections", "heapq", "math", "statistics", "array", "json", "shlex", "string"),
    *("numpy", "bloompy.values.frozen_mappings", "bloompy.language.compiler.support_functions"),
}
"""The modules in which the names above have that meaning."""

_NAMED_CALLABLES = (type, BuiltinFunctionType, MethodDescriptorType, GenericAlias)

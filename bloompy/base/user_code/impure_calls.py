"""Finds the impure functions that some code can reach, each with the calls that lead to it."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterator
from types import FunctionType
from typing import NamedTuple

from bloompy.base.user_code.impure_functions import (
    ADDRESS,
    CLOCK,
    DRAWS,
    FILE_METHODS,
    HASH,
    MACHINE,
    OUTPUT,
    ImpureFunctions,
    Impurity,
    full_name,
    look_up,
)
from bloompy.base.user_code.objects import CONTAINERS, MISSING, SCALARS, is_plain_data
from bloompy.base.user_code.reached import BlindSpot, Reached
from bloompy.base.user_code.variables import looks_up_computed_names
from bloompy.base.user_code.walk import THOROUGH_ITEMS, Walk

_OUTPUT_METHODS = ("write", "writelines", "writerow", "writerows")


class ImpureCall(NamedTuple):
    """A way from the user's code to an impure function.

    Attributes:
        chain: the names on the way. The last one is that of the impure function.
        impurity: what the function does.
        is_certain: whether plain functions call it by its name. Otherwise the code only may call it.
    """

    chain: list[str]
    impurity: Impurity
    is_certain: bool

    def __str__(self) -> str:
        if self.is_certain:
            return f"calls {', which calls '.join(self.chain)}, which {self.impurity.fault}"
        return f"can reach {' → '.join(self.chain)}, which {self.impurity.fault}"


class ImpurityWalk(Walk):
    """A walk that ends at impure functions.

    Args:
        allowed: the names of functions that it neither searches nor reports.
        max_items, enters_installed: as for `Walk`.
    """

    def __init__(self, allowed: Collection[str] = (), max_items: int = THOROUGH_ITEMS, enters_installed: bool = False) -> None:
        super().__init__(max_items, self._ends_at, enters_installed=enters_installed)
        self._allowed = frozenset(allowed)
        self._judged_values = 0
        self._judged_functions = 0

    def new_calls(self, impurities: Collection[Impurity]) -> list[ImpureCall]:
        """Run the walk, and return the calls with one of these impurities that it has found since the last time."""
        self.run()
        if len(self.reached) == self._judged_values:
            return []
        calls = [call for call in (*self._calls_of_functions(), *self._calls_of_file_methods()) if call.impurity in impurities]
        self._judged_values = len(self.reached)
        self._judged_functions = len(self.code)
        return calls

    def new_hiding_places(self) -> list[BlindSpot]:
        """Return the blind spots since the last time that may hide a function of the user."""
        spots = [spot for spot in self.blind_spots if not spot.place.is_internal]
        self.blind_spots.clear()
        return [spot for spot in spots if not self._is_allowed(spot.place) and not is_plain_data(spot.place.value)]

    def may_vary(self) -> bool:
        """Run the walk, and return whether it matters how often the code runs: it may draw, read a clock, write, or use up an iterator.

        Any generator of random numbers counts, because its seed may be None, and so does `eval`.
        """
        return (
            bool(self.new_calls((CLOCK, OUTPUT)))
            or any(names.mentions(method) for _, names in self.code for method in _OUTPUT_METHODS)
            or any(row is not None and row.impurity in DRAWS for row in map(_row_of, self.reached))
            or any(issubclass(type(reached.value), Iterator) and not reached.is_internal for reached in self.reached)
            or any(looks_up_computed_names(spot.place.value) or spot.place.value is MISSING for spot in self.new_hiding_places())
        )

    def _ends_at(self, reached: Reached) -> bool:
        if self._is_allowed(reached):
            return True
        row = _row_of(reached)
        return row is not None and reached.value is not eval and reached.value is not exec

    def _is_allowed(self, reached: Reached) -> bool:
        if not self._allowed:
            return False
        own_name = reached.value.__name__ if type(reached.value) is FunctionType else ""
        return not self._allowed.isdisjoint([reached.name, own_name, *reached.name.split(".")])

    def _calls_of_functions(self) -> Iterator[ImpureCall]:
        for reached in self.reached[self._judged_values :]:
            row = _row_of(reached)
            if row is None or self._is_allowed(reached):
                continue
            is_certain = "replicas" in row.rejected_by and _is_named(reached)
            if is_certain and row.impurity is CLOCK and _has_its_input(reached, row):
                row = row._replace(impurity=MACHINE)  # `time.localtime(seconds)` reads no clock, but the time zone of its machine.
            elif _has_its_input(reached, row) or (not is_certain and not _is_impure_use(reached, row)):
                continue
            callers = [] if reached.parent is None else reached.parent.chain()
            name = reached.name
            if not name or name.startswith("_"):  # It is an item, or generated code has given it a name that the user does not know.
                name = full_name(reached.value) or name or "a generator"
            # A hash that only places an object in a set or dict changes no result.
            if row.impurity not in (HASH, ADDRESS) or not {"__hash__", "__repr__"}.intersection(callers):
                yield ImpureCall([*map(_last_name, callers), name], row.impurity, is_certain)

    def _calls_of_file_methods(self) -> Iterator[ImpureCall]:
        for function, names in self.code[self._judged_functions :]:
            for method in filter(names.mentions, sorted(FILE_METHODS - self._allowed)):
                is_certain = function.is_direct and "__wrapped__" not in vars(function.value)
                if is_certain or not function.is_internal:
                    yield ImpureCall([*map(_last_name, function.chain()), method], MACHINE, is_certain)


def _row_of(reached: Reached) -> ImpureFunctions | None:
    kind = type(reached.value)
    return None if kind in SCALARS or kind in CONTAINERS else look_up(reached.value, reached.library_name)


def _is_impure_use(reached: Reached, row: ImpureFunctions) -> bool:
    """Return False if the code only tests for a class, or if a library merely keeps the function."""
    use = reached.use
    if use is not None and use.is_type_test and issubclass(type(reached.value), type):
        return False
    # Libraries keep clocks for their timeouts and caches.
    return not (reached.is_internal and (use is not None or not reached.library_name) and row.impurity not in DRAWS)


def _has_its_input(reached: Reached, row: ImpureFunctions) -> bool:
    """Return whether a function gets the seed or the time that makes it pure. Computed arguments count as that."""
    if row.pure_from is None:
        return False
    arguments = None if reached.use is None else reached.use.arguments
    return arguments is None or sum(argument is not None for argument in arguments) >= row.pure_from


def _is_named(reached: Reached) -> bool:
    """Return whether a direct chain of calls ends with the function's own name, and not with an attribute that happens to hold it."""
    if not reached.is_direct or reached.use is None or reached.value is MISSING:
        return False
    if reached.library_name:
        return True
    # `draw = Random(1).random` is not the function of that name in the module `random`.
    module, _, name = full_name(reached.value).partition(".")
    is_own_generator = module == "random" and getattr(sys.modules[module], name, None) is not reached.value
    return reached.use.origin != "self" and len(reached.use.path) == 1 and not is_own_generator


def _last_name(path: str) -> str:
    return path.rpartition(".")[2]

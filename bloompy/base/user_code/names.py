"""Describes the names that one function or rule uses, before anybody looks up their values."""

from __future__ import annotations

from typing import Any, Literal, NamedTuple

type Path = tuple[str, ...]
"""A name, followed by the attributes that are read from it. `a.b.c` is `("a", "b", "c")`."""

type Origin = Literal["global", "closure", "self", "import"]
"""Where a name comes from. Builtins count as globals. The first parameter of a function counts as `self`."""

WRITING_METHODS = frozenset({"add", "append", "appendleft", "clear", "discard", "extend", "insert", "remove", "update"})
"""Methods of containers that return nothing. Code that only calls these methods does not depend on the contents."""


class Import(NamedTuple):
    """What an import inside a function binds to a name.

    Attributes:
        module: the module that Python loads, with leading dots if the import is relative.
        path: a module, and the attributes that lead from it to the value. For `import a.b`, that is only `("a",)`.
    """

    module: str
    path: Path


class Use(NamedTuple):
    """One use of a name whose value can be found without running the code.

    Attributes:
        origin: where the name comes from.
        path: the name and its attributes.
        arguments: the arguments or the index, if the code calls or indexes the value with nothing but constants.
        is_type_test: whether the code only tests for this class, as with `isinstance` or `match`. It means nothing for other values.
        imported: the import, if that is the origin.
    """

    origin: Origin
    path: Path
    arguments: tuple[Any, ...] | None = None
    is_type_test: bool = False
    imported: Import | None = None


class Names(NamedTuple):
    """All that the text of one function or rule says about the values that it uses.

    Attributes:
        uses: the uses of globals, variables of enclosing functions, imports and `self`.
        attributes: the attributes that it uses of other values, such as arguments and the results of calls.
        constants: its literals.
        assigned: the global and nonlocal variables that it assigns.
        updated: the attributes that it updates, as in `stats.calls += 1` and `stats.seen.add(x)`.
        calls_type: whether it may call the class of a value, as in `type(self)(…)`.
    """

    uses: tuple[Use, ...]
    attributes: tuple[str, ...] = ()
    constants: tuple[Any, ...] = ()
    assigned: tuple[str, ...] = ()
    updated: tuple[str, ...] = ()
    calls_type: bool = False

    def mentions(self, name: str) -> bool:
        """Return whether the code has this name or attribute anywhere."""
        return name in self.attributes or any(name in use.path for use in self.uses)

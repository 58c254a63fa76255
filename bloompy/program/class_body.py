"""Prepares and checks the members of a `Bloom` class body, before its rules are compiled.

A class body has three kinds of members:

- Declarations are collections, params, modules and rule methods. They form the program.
- Helper methods are ordinary methods and properties. Rules can call them.
- Constants are all other attributes. Rules can read them.

In this module, `root` is always the class `Bloom`. A *stage* is a function that rewrites a program, like a compiler pass.
"""

from __future__ import annotations

from collections.abc import Iterable
from types import FunctionType
from typing import Any

from bloompy.base.signatures import annotations_of
from bloompy.errors import DeclarationError, ReservedName
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.declarations import LatticeCollection, ModuleDeclaration, Param, Table, table
from bloompy.language.ir.migration_rules import MIGRATED
from bloompy.lattices import Lattice, is_lattice
from bloompy.program.class_cache import cached_per_class
from bloompy.program.inheritance import DECLARATIONS, Declaration, span_of
from bloompy.program.param_values import check_module_params

# --- preparing the body -----------------------------------------------------------------------------------------


def collect_stages(cls: type, stages: Any) -> tuple[Any, ...]:
    """Return the stages of the base classes, and then those from the class keyword `stages`. Each stage appears only once."""
    if not isinstance(stages, Iterable) or callable(stages):
        raise DeclarationError(f"{cls.__qualname__}: stages={stages!r:.200} is not a list", hint="write stages=[…]")
    new_stages = tuple(stages)
    for stage in new_stages:
        if not callable(stage) and not isinstance(stage, classmethod):
            hint = "a stage is a function that takes a program and returns one"
            raise DeclarationError(f"{cls.__qualname__}: the stage {stage!r:.200} cannot be called", hint=hint)
    inherited_stages = [stage for base in reversed(cls.__mro__[1:]) for stage in getattr(base, "_stages", ())]
    # This is a list and not a set, because a stage can be any callable object, and need not be hashable.
    distinct: list[Any] = []
    for stage in (*inherited_stages, *new_stages):
        if stage not in distinct:
            distinct.append(stage)
    return tuple(distinct)


def prepare_members(cls: type, root: type) -> None:
    """Replace each lattice in the class body, such as `lattice.lmax()`, by a collection.

    Reject declarations with missing parentheses, such as `item = table`.
    """
    for name, value in list(cls.__dict__.items()):
        _check_is_called(cls, name, value)
        if isinstance(value, Lattice):
            collection = LatticeCollection(value)
            _check_name(name, collection, root)
            # `setattr` does not call `__set_name__`, so we must call it ourselves.
            collection.__set_name__(cls, name)
            setattr(cls, name, collection)


def _check_is_called(cls: type, name: str, value: Any) -> None:
    """Raise a DeclarationError if the parentheses of a declaration are missing, as in `top = lattice.lmax` or `item = table`."""
    # A lattice class that is defined inside this class body is allowed.
    if is_lattice(value) and not value.__qualname__.startswith(f"{cls.__qualname__}."):
        hint = f"declare a collection: {name} = lattice.{value.__name__}(), or name it as the type of a value column"
        raise DeclarationError(f"{cls.__qualname__}.{name} is the lattice {value.__qualname__} itself, not a collection", hint=hint)
    if isinstance(value, FunctionType) and str(value.__module__).startswith("bloompy.language.declarations.") and value.__name__ != name:
        hint = f"call it: {name} = {value.__qualname__}(…)"
        raise DeclarationError(f"{cls.__qualname__}.{name} is the function {value.__qualname__} itself", hint=hint)


def add_migrations_table(cls: type) -> None:
    """If the class body has a `@migration`, add the durable table that records which migrations have run."""
    migrations = [value for value in vars(cls).values() if isinstance(value, RuleMethod) and value.kind == "migration"]
    if not migrations:
        return
    span = span_of(migrations[0])
    migrated = table("name: str", durable=True)
    # Errors about this table must point to the user's first migration, and not to the line above.
    migrated.span = span
    existing = vars(cls).get(MIGRATED, migrated)
    if not isinstance(existing, Table) or not existing.equals(migrated):
        raise ReservedName(f"{MIGRATED!r} is a name that bloompy reserves for migrations", span, hint="choose another name")
    if MIGRATED not in vars(cls):
        migrated.__set_name__(cls, MIGRATED)
        setattr(cls, MIGRATED, migrated)


# --- checking declarations --------------------------------------------------------------------------------------


def check_declaration(name: str, declaration: Declaration, root: type) -> None:
    """Raise a RuleError if the name is reserved, or if the declaration is a `module(…)` with wrong arguments.

    The other functions of this package rely on this check: they assume that every inner module is a `Bloom` class.
    """
    _check_name(name, declaration, root)
    if isinstance(declaration, ModuleDeclaration):
        program = declaration.program
        if not (isinstance(program, type) and issubclass(program, root)):
            raise DeclarationError(f"module({program!r}) needs a Bloom class", declaration.span, hint="pass a subclass of Bloom")
        check_module_params(declaration)


def _check_name(name: str, declaration: Declaration, root: type) -> None:
    """Raise ReservedName if `Bloom` or Python already uses the name."""
    if name in reserved_names(root):
        raise ReservedName(f"{name!r} is a name that every program already has", span_of(declaration), hint="choose another name")
    if name.startswith("__") and name.endswith("__"):
        raise ReservedName(f"{name!r} is a name that Python itself uses", span_of(declaration), hint="choose another name")
    # A param must not share its name with an argument of the constructor. For example, `Program(seed=1)` could never set a param called
    # `seed`.
    if isinstance(declaration, Param) and name in _constructor_keywords(root):
        raise ReservedName(f"{name!r} is a name that bloompy reserves", span_of(declaration), hint="choose another name")


@cached_per_class
def reserved_names(root: type) -> frozenset[str]:
    """Return the names of the attributes and methods that `Bloom` gives to every program, such as `tick`."""
    return frozenset(name for name in (*vars(root), *annotations_of(root)) if not name.startswith("__"))


def _constructor_keywords(root: Any) -> tuple[str, ...]:
    """Return the names that the constructor of `Bloom` uses for its own arguments. `me` is left out, since it is reserved anyway."""
    return ("self", *(root.__init__.__kwdefaults__ or ()))


# --- members that are not declarations --------------------------------------------------------------------------


def members_of(cls: type, root: type) -> dict[str, Any]:
    """Return the helper methods, properties and constants that the user has defined in a class and its bases, by name."""
    # Base classes come first, so that a member of a subclass replaces the one that it overrides.
    attributes = {name: value for base in reversed(cls.__mro__) if base not in root.__mro__ for name, value in vars(base).items()}
    reserved = reserved_names(root)
    return {
        name: value
        for name, value in attributes.items()
        if not isinstance(value, DECLARATIONS) and not name.startswith("__") and (name not in reserved or is_helper(value))
    }


def is_helper(member: object) -> bool:
    """Return whether a member of a class is a method, with any decorators."""
    return isinstance(member, classmethod) or (callable(member) and hasattr(type(member), "__get__"))

"""Merges the declarations of a `Bloom` class with those of its base classes, and reports conflicts between them.

Ordinary Python inheritance silently hides one attribute behind another. In a program, that would change the meaning of inherited rules.
So stricter rules apply:

- A subclass may override a rule method or a param, but only with a declaration of the same kind.
- Several classes may declare the same collection or module, but the declarations must be equal.
- If two unrelated base classes have different rule methods or params with the same name, the subclass must override that name.

In this module, `root` is always the class `Bloom`. It is an argument because `bloompy.program` imports this module.
"""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from types import FunctionType
from typing import Any, TypeAlias

from bloompy.base.source_span import Span
from bloompy.declarations import Collection, ModuleDeclaration, Param
from bloompy.errors import DeclarationError, InheritanceConflict, ReservedName
from bloompy.ir.program import PLACED
from bloompy.lang.rule_decorators import RuleMethod

Declaration: TypeAlias = "Collection[Any, Any] | Param | ModuleDeclaration | RuleMethod"
"""A member of a class body that is part of the program."""

DECLARATIONS = (Collection, Param, ModuleDeclaration, RuleMethod)
"""The classes of `Declaration`, for `isinstance`."""

MIRROR = "mirror"
"""The name of the inner module that copies rows to other nodes. A class needs it if a table, scratch or output has an `@` column."""


def span_of(declaration: Declaration) -> Span:
    """Return the source location of a declaration."""
    return Span.of_code(declaration.function.__code__) if isinstance(declaration, RuleMethod) else declaration.span


def merge_declarations(cls: type, body: Mapping[str, Declaration], root: type) -> tuple[dict[str, Declaration], dict[str, type[Any]]]:
    """Merge the inherited declarations of a class with the declarations in its `body`.

    Returns:
        two dictionaries, both keyed by name. The first has all declarations, beginning with the inherited ones.
        The second has the class that each declaration comes from.

    Raises:
        InheritanceConflict: two classes have conflicting declarations of the same name.
    """
    declarations: dict[str, Declaration] = {}
    owners: dict[str, type] = {}
    for base in reversed(cls.__mro__[1:]):
        if base is root or not issubclass(base, root):
            continue
        for name, declaration in base.__dict__.items():
            if isinstance(declaration, DECLARATIONS):
                earlier = declarations.get(name)
                # Two bases may disagree if one overrides the other. They may also disagree if `cls` declares the name itself.
                # In that case, the next loop checks the declaration of `cls`.
                if earlier is not None and not _may_override(base, owners[name], declaration) and name not in body:
                    _check_equal(name, base, declaration, owners[name], earlier)
                if earlier is None or not _are_equal(earlier, declaration):
                    declarations[name] = declaration
                    owners[name] = base
    for name, declaration in body.items():
        earlier = declarations.get(name)
        if earlier is not None and type(earlier) is not type(declaration):
            raise _conflict_error(name, owners[name], cls, declaration)
        if isinstance(declaration, Collection | ModuleDeclaration) and earlier is not None:
            _check_equal(name, owners[name], earlier, cls, declaration)
        declarations[name] = declaration
        # If a subclass declares a collection again, the collection still counts as coming from the class that first declared it.
        if earlier is None or not isinstance(declaration, Collection):
            owners[name] = cls
    mirror = _implicit_mirror(cls, body, declarations.get(MIRROR))
    if mirror is not None:
        declarations[MIRROR] = mirror
        owners[MIRROR] = cls
    return declarations, owners


def _implicit_mirror(cls: type, body: Mapping[str, Declaration], explicit: Declaration | None) -> ModuleDeclaration | None:
    """Return the implicit `mirror` module of a class. Return None if the class needs none, or has declared one.

    `explicit` is the declaration named "mirror" in the class or its bases, if there is one. The implicit module never becomes a class
    attribute. So a subclass can still declare the module with other params, and that is not a conflict.

    Raises:
        ReservedName: the class needs the module, but uses the name "mirror" for something else.
    """
    addressed_collections = [
        declaration
        for declaration in body.values()
        if isinstance(declaration, Collection) and declaration.kind in PLACED and declaration.schema.address is not None
    ]
    if not addressed_collections:
        if explicit is not None:
            return None
        # A base class may have an implicit module. It is not an attribute, so `merge_declarations` has not found it.
        base_mirrors = (getattr(base, "_declared", {}).get(MIRROR) for base in cls.__mro__[1:])
        return next((mirror for mirror in base_mirrors if isinstance(mirror, ModuleDeclaration)), None)
    # `Mirror` is itself a Bloom class, so an import at the top of this file would be circular.
    mirror_class = import_module("bloompy.std.mirror").Mirror
    if explicit is None:
        return ModuleDeclaration(mirror_class, {}, addressed_collections[0].span)
    if not (isinstance(explicit, ModuleDeclaration) and isinstance(explicit.program, type) and issubclass(explicit.program, mirror_class)):
        message = f"the name {MIRROR!r} is for the module that shows rows of {addressed_collections[0].name} to other nodes"
        raise ReservedName(message, span_of(explicit), hint=f"choose another name, or declare {MIRROR} = module(Mirror, …)")
    return None


def check_mixins(cls: type, root: type) -> None:
    """Raise an error if a declaration of a base class would be lost silently.

    Raises:
        DeclarationError: a base class has declarations, but is not a Bloom class.
        InheritanceConflict: an ordinary attribute or method of `cls` hides an inherited declaration.
    """
    for base in cls.__mro__[1:]:
        for name, declaration in vars(base).items():
            if isinstance(declaration, DECLARATIONS) and base is not root:
                if not issubclass(base, root):
                    raise DeclarationError(
                        f"{base.__qualname__}.{name} has no effect, since {base.__qualname__} is not a Bloom class",
                        span_of(declaration),
                        hint=f"write `class {base.__name__}(Bloom):`",
                    )
                if name in vars(cls) and not isinstance(vars(cls)[name], DECLARATIONS):
                    raise _hiding_error(name, declaration, base, cls)


def _hiding_error(name: str, declaration: Declaration, base: type, subclass: type) -> InheritanceConflict:
    """Return the error for an ordinary attribute of `subclass` that hides a declaration of `base`."""
    if isinstance(declaration, RuleMethod):
        kind = "rule method"
        hint = f"write @{declaration.kind} above `def {name}(self):`, with only a docstring to have no rules"
    elif isinstance(declaration, Param):
        kind = "param"
        hint = f"write `{name} = param(…)`"
    else:
        kind = declaration.kind if isinstance(declaration, Collection) else "module"
        hint = "choose another name"
    attribute = vars(subclass)[name]
    # Only a function has a source location. For any other attribute, point to the hidden declaration.
    span = Span.of_code(attribute.__code__) if isinstance(attribute, FunctionType) else span_of(declaration)
    return InheritanceConflict(f"{subclass.__qualname__}.{name} would hide the {kind} {base.__qualname__}.{name}", span, hint=hint)


def _may_override(cls: type, earlier_owner: type, declaration: Declaration) -> bool:
    """Return whether a declaration of `cls` may replace a different declaration of the same name in the class `earlier_owner`."""
    return issubclass(cls, earlier_owner) and isinstance(declaration, RuleMethod | Param)


def _check_equal(name: str, first_owner: type, first: Declaration, second_owner: type, second: Declaration) -> None:
    """Raise InheritanceConflict if two declarations of one name differ. The error points to the second declaration."""
    if not _are_equal(first, second):
        raise _conflict_error(name, first_owner, second_owner, second)


def _are_equal(first: Declaration, second: Declaration) -> bool:
    """Return whether two declarations are equivalent. Rule methods are equal only if they are the same object."""
    match first, second:
        case Collection(), Collection():
            return first.equals(second)
        case Param(), Param():
            return bool(first.default == second.default)
        case ModuleDeclaration(), ModuleDeclaration():
            return first.program is second.program and first.parameters == second.parameters and first.was == second.was
    return first is second


def _conflict_error(name: str, first_owner: type, second_owner: type, declaration: Declaration) -> InheritanceConflict:
    """Return the error for two classes that declare one name differently. The error points to `declaration`."""
    if isinstance(declaration, RuleMethod):
        kinds = "rule methods"
        hint = "rename one, or override the method in a common subclass"
    else:
        kinds = "declarations"
        hint = "rename one of them"
    message = f"{first_owner.__qualname__} and {second_owner.__qualname__} have different {kinds} named {name!r}"
    return InheritanceConflict(message, span_of(declaration), hint=hint)

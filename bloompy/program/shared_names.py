"""Lets one program have two members of one name: a private one of ours, and one of the user (see `private_names.py`).

Each method has a *view*: the set of shared names by which it, and the helpers that it calls, mean our member. The method is compiled with
the names as it writes them. Afterwards, its rules get the names that the members have in the program:

- Usually the user's member keeps the name, and ours has its alias.
- A collection of ours is *pinned* if stores or other nodes know its name, or if the user's member is not a collection. It keeps its name
  in the program, and so does a helper method. A user's member of the same kind has another name there, but keeps the attribute.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from inspect import getattr_static
from types import FunctionType
from typing import TYPE_CHECKING, Any, NamedTuple

import attrs

from bloompy.base.source_span import Span
from bloompy.errors import InheritanceConflict
from bloompy.language.compiler.compiled_method import CompiledMethod
from bloompy.language.compiler.helper_methods import functions_of, mentioned_names, nodes_of
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.declarations import Collection
from bloompy.language.ir import nodes
from bloompy.language.ir.rewrite import renamed
from bloompy.program.class_cache import cached_per_class, modules_of
from bloompy.program.private_names import ALIAS_SUFFIX, alias_of, is_ours, means_ours, taken_names

if TYPE_CHECKING:
    from bloompy.program.class_protocol import ProgramClass


type View = frozenset[str]
"""The shared names that stand for our members."""

NO_VIEW: View = frozenset()
"""The view in which each name is the user's."""

_USERS_SUFFIX = "__own"


class SharedName(NamedTuple):
    """The two members that have one name, and whether ours is a pinned collection."""

    ours: Any
    users: Any
    is_pinned: bool


@cached_per_class
def shared_names(cls: type[ProgramClass]) -> dict[str, SharedName]:
    """Return the shared names of a class. Those of an inner module are included, as in "log.veteran". Most classes have none."""
    classes = dict.fromkeys((*cls.__mro__, *cls._owners.values()))
    shared = {}
    for name in sorted(taken_names(cls, classes)):
        members = {means_ours(base, name): vars(base)[name] for base in reversed(classes) if name in vars(base)}
        # A base of ours that fits a helper to each subclass stores it under the alias, since the user's member has the attribute.
        ours = getattr_static(cls, alias_of(name), members[True])
        shared[name] = SharedName(ours, members[False], _is_pinned(ours, members[False]))
    for prefix, module in modules_of(cls).items():
        shared |= {f"{prefix}.{name}": members for name, members in shared_names(module.program).items()}
    return shared


def _is_pinned(ours: object, users: object) -> bool:
    return not isinstance(users, Collection) or _is_known_outside(ours)


def _is_known_outside(member: object) -> bool:
    """Return whether a member is a collection whose name is in stores or in messages."""
    return isinstance(member, Collection) and (member.kind == "channel" or bool(member.said.get("durable")))


def check_shared_names(cls: type[ProgramClass]) -> None:
    """Raise InheritanceConflict if two collections of one name both need that name in the program."""
    for name, (ours, users, is_pinned) in shared_names(cls).items():
        if is_pinned and _is_known_outside(users):
            if users.kind == "channel":
                hint = "rename your channel, also in the programs that send or receive its messages"
            else:
                hint = f'rename your table, and keep its rows: my_{name} = table(…, durable=True, was="{name}")'
            message = f"{cls.__qualname__} cannot have this {users.kind} {name!r}, because bloompy needs the name for its own {ours.kind}"
            raise InheritanceConflict(message, users.span, hint=hint)


# --- names in the program ---------------------------------------------------------------------------------------


def collection_name(cls: type[ProgramClass], key: str) -> str:
    """Return the name in the program of the collection that has this key in `_declared`."""
    name = key.removesuffix(ALIAS_SUFFIX)
    members = shared_names(cls).get(name)
    if members is None or not members.is_pinned:
        return key
    return name + _USERS_SUFFIX if key == name else name


def helper_name(cls: type[ProgramClass], name: str, view: View) -> str:
    """Return the name in the program of the helper method that a view knows as `name`."""
    return name + _USERS_SUFFIX if name in shared_names(cls) and name not in view else name


def _key_in(view: View, name: str) -> str:
    return alias_of(name) if name in view else name


def with_program_names(cls: type[ProgramClass], key: str, method: CompiledMethod) -> CompiledMethod:
    """Return the rules of the method with this key in `_declared`, with the names that the program has for its members."""
    view = view_of_rules(cls, key)
    # The names of temporaries come from that of their method, which the user's method has, too.
    temporaries = {temporary.name for temporary in method.temporaries} if ALIAS_SUFFIX in key else ()

    def of_collection(name: str) -> str:
        return alias_of(name) if name in temporaries else collection_name(cls, _key_in(view, name))

    def rename[T](node: T) -> T:
        return renamed(node, of_collection, lambda name: _key_in(view, name), lambda name: helper_name(cls, name, view))

    flag_tests = {span: of_collection(name) for span, name in method.flag_tests.items()}
    return attrs.evolve(method, rules=[*map(rename, method.rules)], temporaries=[*map(rename, method.temporaries)], flag_tests=flag_tests)


# --- views ------------------------------------------------------------------------------------------------------


def view_of_rules(cls: type[ProgramClass], key: str) -> View:
    """Return the view of the rule method with this key in `_declared`."""
    method = cls._declared.get(key)
    return view_of(cls, method.function) if isinstance(method, RuleMethod) and shared_names(cls) else NO_VIEW


@cached_per_class
def view_of(cls: type[ProgramClass], method: FunctionType) -> View:
    """Return the view of a rule method or helper method. Raise InheritanceConflict if it needs both members of a name."""
    ours: dict[str, list[FunctionType]] = {}
    users: dict[str, list[FunctionType]] = {}
    for function, name, is_our_member in _shared_uses(cls, method):
        (ours if is_our_member else users).setdefault(name, []).append(function)
    for name in sorted(ours.keys() & users.keys()):
        if reader := next((function for function in users[name] if _reads(function, name)), None):
            if any(_reads(function, name) for function in ours[name]):
                message = f"{method.__qualname__} and its helpers use both your {name!r} and bloompy's member of that name"
                raise InheritanceConflict(message, Span.of_code(reader.__code__), hint="rename yours")
            del ours[name]
    return frozenset(ours)


def _shared_uses(cls: type[ProgramClass], method: FunctionType) -> Iterator[tuple[FunctionType, str, bool]]:
    """Yield (function, shared name, whether it means ours) for all that a method and its helpers may mention. This needs no source."""
    shared = shared_names(cls)
    authors, helpers = _functions(cls)
    functions = [method]
    for function in functions:
        author = authors[function]
        mentioned = sorted(mentioned_names(function.__code__))
        for name in mentioned:
            called = helpers.get(name, [])
            if name in shared:
                yield function, name, means_ours(author, name)
                called = [helper for helper in called if means_ours(authors[helper], name) == means_ours(author, name)]
            elif name in modules_of(cls):
                yield from ((function, f"{name}.{inner}", is_ours(author)) for inner in mentioned if f"{name}.{inner}" in shared)
            functions += [helper for helper in called if helper not in functions]


@cached_per_class
def _functions(cls: type[ProgramClass]) -> tuple[dict[FunctionType, type], dict[str, list[FunctionType]]]:
    """Return the class that has written each function, and all definitions of each helper method."""
    authors: dict[FunctionType, type] = {}
    helpers: dict[str, list[FunctionType]] = {}
    for base in dict.fromkeys((*cls.__mro__, *cls._owners.values())):
        for name, member in [*vars(base).items()]:
            if isinstance(member, RuleMethod):
                authors[member.function] = base
            elif functions := functions_of(member):
                authors |= dict.fromkeys(functions, base)
                helpers.setdefault(name, []).extend(functions)
    return authors, helpers


def _reads(function: FunctionType, name: str) -> bool:
    """Return whether the source has `self.<name>`, and not only a column or a global of that name."""
    paths = {f"{first}.{name}" for first in function.__code__.co_varnames[:1]}
    return any(isinstance(node, ast.Attribute) and ast.unparse(node) in paths for node in nodes_of(function))


class _Uncompiled:
    """As the first base of a class, it keeps `Bloom` from compiling that class."""

    def __init_subclass__(cls) -> None:
        pass


@cached_per_class
def class_in_view(cls: type[ProgramClass], view: View) -> type[ProgramClass]:
    """Return a class that passes for `cls`, and whose attributes are those of a view. Rules read constants and helpers from it."""
    members = {name: shared.ours if name in view else shared.users for name, shared in shared_names(cls).items() if "." not in name}
    if not view and all(getattr_static(cls, name) is member for name, member in members.items()):
        return cls
    namespace: dict[str, object] = {
        "__module__": cls.__module__,
        "__qualname__": cls.__qualname__,
        "_declared": values_in_view(cls._declared, view),
    }
    namespace["__class__"] = cls  # Some helpers analyse the program of `self.__class__`.
    return type(cls.__name__, (_Uncompiled, cls), members | namespace)


def values_in_view[T](values: Mapping[str, T], view: View) -> dict[str, T]:
    """Return params or declarations by the names that a view has for them."""
    others = {name: value for name, value in values.items() if name not in view}
    return others | {name: values[alias_of(name)] for name in sorted(view) if alias_of(name) in values}


def collections_in_view(cls: type[ProgramClass], collections: Mapping[str, nodes.Collection], view: View) -> dict[str, nodes.Collection]:
    """Return the collections of a program with the names that a view has for them."""
    visible = dict(collections)
    for name in shared_names(cls):
        visible.pop(name, None)
        if (meant := collections.get(collection_name(cls, _key_in(view, name)))) is not None:
            visible[name] = meant if meant.name == name else attrs.evolve(meant, name=name)
    return visible

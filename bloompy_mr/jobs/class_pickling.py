"""Corrects how cloudpickle pickles a class by value, so that its objects behave in a worker as they do in the caller.

Stored jobs refer to `_new_struct`, `_new_enum`, `_fill_enum` and `_without_hooks` by name.
"""

from __future__ import annotations

import inspect
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from enum import Enum, Flag
from types import new_class
from typing import Any

import msgspec

from bloompy.base.signatures import annotations_of, signature_of, type_hints_of

_SET_BY_PYTHON = frozenset({"_name_", "_value_", "_sort_order_", "_inverted_", "__objclass__"})
_METACLASS_HOOKS = ("__prepare__", "__new__", "__init__")
_HIDING_HOOKS = threading.RLock()


def as_whole_class(cls: type, reduced: tuple[Any, ...], *, resolves_annotations: bool) -> tuple[Any, ...]:
    """Return how to pickle a class, in the form of `__reduce__`.

    Args:
        reduced: cloudpickle's answer.
        resolves_annotations: whether to evaluate annotations that are texts. A worker cannot, because it lacks the module of the class.
    """
    if len(reduced) == 2:  # The form has no state, so this is one of Python's own types.
        return reduced
    class_attributes, _ = reduced[2]
    # References to the class must be the same in all processes.
    class_attributes["__module__"] = cls.__module__
    class_attributes["__qualname__"] = cls.__qualname__
    class_attributes.pop("__msgspec_cache__", None)  # msgspec leaves this in each class that it has decoded, and it cannot be pickled.
    # cloudpickle drops lazy annotations, unless somebody has read them before.
    for name in ("__annotate_func__", "__annotations_cache__"):
        class_attributes.pop(name, None)
    class_attributes["__annotations__"] = annotations_of(cls)
    if resolves_annotations:
        with suppress(Exception):  # An annotation can be any text, such as a name that only type checkers import.
            hints = type_hints_of(cls, with_notes=True)
            class_attributes["__annotations__"] = {name: hints[name] for name in annotations_of(cls)}
    if issubclass(cls, msgspec.Struct):
        return _with_fields(cls, reduced)
    if issubclass(cls, Enum):
        return _with_whole_members(cls, reduced)
    # cloudpickle sets slots too late, so the objects would get a `__dict__` that the caller's lack. A named tuple sets them itself.
    if "__slots__" in vars(cls) and not issubclass(cls, tuple):
        _, _, _, namespace, *_ = reduced[1]
        namespace["__slots__"] = cls.__slots__  # type: ignore[attr-defined]
    return reduced


def without_repeated_hooks(cls: type, reduced: tuple[Any, ...], is_sent: Callable[[type], bool]) -> tuple[Any, ...]:
    """Change how to pickle a class, so that loading it doesn't run the user's `__init_subclass__` or metaclass a second time.

    The pickle already has their effects, such as attributes and entries in a registry. Besides, they would get an empty class, and none
    of the keywords in its `class` statement. The hooks of libraries do run if they can, because their registries aren't in the pickle.

    Args:
        is_sent: returns whether a class is pickled by value.
    """
    if len(reduced) == 2:  # one of Python's own types
        return reduced
    bases = [base for base in cls.__mro__[1:-1] if "__init_subclass__" in vars(base)]
    hooks = [(base, "__init_subclass__") for base in bases if is_sent(base) or _needs_keywords(base.__init_subclass__)]
    metaclasses = [metaclass for metaclass in inspect.getmro(type(cls))[:-2] if is_sent(metaclass)]  # The last are `type` and `object`.
    hooks += [(metaclass, name) for metaclass in metaclasses for name in _METACLASS_HOOKS]
    return (_without_hooks, (hooks, *reduced[:2]), *reduced[2:]) if hooks else reduced


def _needs_keywords(hook: Callable[..., object]) -> bool:
    with suppress(ValueError):  # A function in C may have no signature.
        try:
            signature_of(hook).bind()
        except TypeError:
            return True
    return False


def _without_hooks(hooks: list[tuple[type, str]], create: Callable[..., type], arguments: tuple[Any, ...]) -> type:
    """Create a class while these methods are missing from their classes. Python has no other way to skip them."""
    with _HIDING_HOOKS, ExitStack() as restoring:
        for owner, name in hooks:
            if name in vars(owner):  # An owner that refers to the new class is still empty.
                restoring.callback(type.__setattr__, owner, name, vars(owner)[name])
                type.__delattr__(owner, name)
        return create(*arguments)


def as_separate_class(reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Change cloudpickle's answer for a class, so that loading it creates a new class even in this interpreter.

    cloudpickle gives each class a random id. Where it knows the id, it overwrites the methods and attributes of the original class.
    """
    if len(reduced) == 2:  # one of Python's own types
        return reduced
    create, (*definition, _class_id, extra), *state = reduced
    return create, (*definition, None, extra), *state


def _with_fields(struct: Any, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return how to pickle a Struct. cloudpickle begins with an empty class, but a Struct must have its fields from the start."""
    own_names = annotations_of(struct)
    # `msgspec.structs.fields` would evaluate the annotations, which can fail.
    defaults = dict(zip(reversed(struct.__struct_fields__), reversed(struct.__struct_defaults__), strict=False))
    fields = {
        name: {**_default_arguments(defaults.get(name, msgspec.NODEFAULT)), "name": encoded_name}
        for name, encoded_name in zip(struct.__struct_fields__, struct.__struct_encode_fields__, strict=True)
        if name in own_names
    }
    config = struct.__struct_config__
    options = {name: getattr(config, name) for name in dir(config) if not name.startswith("_")}
    options["kw_only"] = not fields.keys() <= set(struct.__match_args__)  # That attribute lists the positional fields.
    bases = vars(struct).get("__orig_bases__", struct.__bases__)
    return _new_struct, (struct.__name__, bases, options, fields, "__post_init__" in vars(struct)), *reduced[2:]


def _default_arguments(default: Any) -> dict[str, Any]:
    """Return the arguments of `msgspec.field` for an item of `__struct_defaults__`."""
    if (type(default).__module__, type(default).__name__) == ("msgspec._core", "Factory"):
        return {"default": msgspec.NODEFAULT, "default_factory": default.factory}
    return {"default": default, "default_factory": msgspec.NODEFAULT}


def _new_struct(name: str, bases: tuple[Any, ...], options: dict[str, Any], fields: dict[str, Any], has_post_init: bool) -> type:
    """Create a Struct without methods. `fields` has the arguments of `msgspec.field` for each of its own fields."""
    body = {field_name: msgspec.field(**arguments) for field_name, arguments in fields.items()}
    body["__annotations__"] = dict.fromkeys(fields, Any)
    if has_post_init:
        # msgspec looks up this method only now. The stand-in calls the real one, which later replaces it in the class.
        body["__post_init__"] = lambda value: value.__post_init__()
    return new_class(name, bases, options, lambda namespace: namespace.update(body))


def _with_whole_members(enum: Any, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return how to pickle an enum.

    cloudpickle rebuilds the members from their values, before the class has its methods. That loses aliases, and the work of `__new__`
    and `__init__`. So its form is kept only for simple enums.
    """
    members = enum.__members__
    attributes = {name: _own_attributes(member) for name, member in members.items()}
    is_simple = len(members) == len(enum) and not any(attributes.values()) and "__new_member__" not in vars(enum)
    data_type = enum._member_type_  # such as `int` for an `IntEnum`
    arguments_of = getattr(data_type, "__getnewargs__", None)
    if is_simple or (arguments_of is None and data_type.__new__ is not object.__new__):
        return reduced
    definitions = {name: (member._value_, arguments_of(member) if arguments_of else ()) for name, member in members.items()}
    options = {"boundary": enum._boundary_} if issubclass(enum, Flag) else {}
    _, _, (class_attributes, slots), _, _, fill_class = reduced
    without_members = {name: value for name, value in class_attributes.items() if name not in members}
    state = (fill_class, (without_members, slots), attributes)
    return _new_enum, (enum.__name__, enum.__bases__, options, definitions), state, None, None, _fill_enum


def _own_attributes(member: Any) -> dict[str, Any]:
    return {name: value for name, value in vars(member).items() if name not in _SET_BY_PYTHON}


def _new_enum(name: str, bases: tuple[type, ...], options: dict[str, Any], definitions: dict[str, Any]) -> type:
    """Create an enum without methods. The definition of a member is its value, and the arguments for `__new__` of its data type."""

    def new_member(cls: Any, *definition: Any) -> Any:
        value, arguments = definition[0] if cls._member_type_ is tuple else definition  # Python wraps the arguments of tuples.
        member = cls._member_type_.__new__(cls, *arguments)
        member._value_ = value
        return member

    def fill_body(namespace: dict[str, Any]) -> None:
        namespace["__new__"] = new_member
        namespace["__init__"] = lambda *_: None  # That of a base class would get the wrong arguments.
        for member_name, definition in definitions.items():
            namespace[member_name] = definition

    return new_class(name, bases, options, fill_body)


def _fill_enum(enum: Any, state: tuple[Callable[[Any, Any], object], Any, dict[str, dict[str, Any]]]) -> None:
    """Give an enum its methods, and its members their attributes. These come last, because they may refer to the enum."""
    fill_class, class_state, attributes = state
    fill_class(enum, class_state)
    for name, own_attributes in attributes.items():
        vars(enum[name]).update(own_attributes)

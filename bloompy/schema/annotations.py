"""Takes type annotations apart: the members of a union, the items of a container, and the fields of a class."""

from __future__ import annotations

import dataclasses
import sys
import types
import typing
from collections.abc import Mapping
from typing import Any

import attrs

from bloompy.base.reload_caches import cached_until_reload
from bloompy.base.signatures import annotations_of, type_hints_of
from bloompy.lattices import is_lattice
from bloompy.schema.row_class_columns import columns_with_arguments
from bloompy.values.records import record_class
from bloompy.values.type_aliases import concrete_type, spelled_out


def members(annotation: Any) -> tuple[Any, ...]:
    """Return the member types of a union. For any other annotation, return a tuple of just that type."""
    if not isinstance(annotation, type) and typing.get_origin(annotation) is typing.Union:
        return typing.get_args(annotation)
    return (type(None) if annotation is None else annotation,)


def class_of(annotation: Any) -> Any:
    """Return a type without its arguments: `tuple` for `tuple[int, ...]`."""
    return typing.get_origin(annotation) or annotation


def type_of_values(column_type: Any) -> Any:
    """Return the type that the values of a column have. A lattice names it in its attribute `values`."""
    if is_lattice(column_type):
        return Any if column_type.values is None else spelled_out(column_type.values)
    return column_type


def tuple_field_names(cls: Any) -> tuple[str, ...] | None:
    """Return the names of the fields of a named tuple or a `Row` class, or None for any other class."""
    if not isinstance(cls, type) or not issubclass(cls, tuple):
        return None
    names = getattr(getattr(cls, "schema", None), "names", None) or getattr(cls, "_fields", None)
    return None if names is None else tuple(names)


def item_types(annotation: Any, count: int) -> list[Any]:
    """Return the type of each item of a tuple, named tuple or frozenset with this many items. It is Any where the type does not say."""
    arguments = list(typing.get_args(annotation))
    if tuple_field_names(class_of(annotation)) is not None:
        arguments = list(field_types(annotation).values())
    elif arguments and (arguments[-1] is ... or class_of(annotation) is not tuple):
        return arguments[:1] * count
    return (arguments + [Any] * count)[:count]


@cached_until_reload
def field_types(annotation: Any) -> Mapping[str, Any]:
    """Return the type of each field of a record or named tuple, in a form that `check_of` takes. Any other type has no fields.

    For a generic class such as `Box[int]`, the arguments replace the type variables.

    Raises:
        NameError: an annotation names something that the module of its class does not have.
    """
    variables = dict(zip(getattr(class_of(annotation), "__parameters__", ()), typing.get_args(annotation), strict=False))
    return {name: _simplified(written, variables) for name, written in field_annotations(annotation).items()}


def field_annotations(annotation: Any) -> dict[str, Any]:
    """Return the annotation of each field of a record or named tuple, spelled out but with its notes. Raise as `field_types` does."""
    cls = class_of(annotation)
    record = record_class(cls)
    names = tuple_field_names(cls) if record is None else record.names
    if not names:
        return {}
    if record is None and hasattr(getattr(cls, "schema", None), "columns"):  # a `Row` class
        return {column.name: type_of_values(column.type) for column in columns_with_arguments(annotation)}
    annotations = dict.fromkeys(names, Any)
    if attrs.has(cls):  # A field can have its type without an annotation: `attr.ib(type=int)`.
        annotations |= {field.name: field.type for field in attrs.fields(cls) if field.type is not None}
    for base in reversed(cls.__mro__):
        written = {name: annotation for name, annotation in annotations_of(base).items() if name in annotations}
        # A class that a function defines is not in its module. It can still name itself and its bases.
        own_names = {named.__name__: named for named in (*reversed(base.__mro__), *getattr(base, "__type_params__", ()))}
        inner_names = {name: attribute for name, attribute in vars(base).items() if name not in annotations}
        module_names = getattr(sys.modules.get(base.__module__), "__dict__", {})
        if written:
            # `make_dataclass` gives a field without a type the text "typing.Any".
            scope = {"typing": typing, **inner_names, **own_names, **module_names}
            holder = type(base.__name__, (), {"__annotations__": written})
            annotations |= type_hints_of(holder, scope, with_notes=True)
    return {name: spelled_out(written) for name, written in annotations.items()}


def has_init_variables(cls: type) -> bool:
    """Return whether the constructor of a data class takes an `InitVar`, which no instance keeps."""
    fields = getattr(cls, "__dataclass_fields__", {}).values()
    return any(isinstance(field.type, dataclasses.InitVar) or "InitVar" in str(field.type) for field in fields)


def _simplified(annotation: Any, variables: Mapping[Any, Any]) -> Any:
    """Remove what only type checkers need: `Annotated`, `Final`, `NewType` and type variables."""
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin in (typing.Annotated, typing.Final):
        return _simplified(arguments[0], variables)
    if isinstance(annotation, typing.NewType):
        return _simplified(spelled_out(annotation.__supertype__), variables)
    if isinstance(annotation, typing.TypeVar):
        return variables[annotation] if annotation in variables else _simplified(concrete_type(annotation), {})
    if origin is typing.Literal or annotation is ... or annotation is None:
        return annotation
    simple_arguments = tuple(_simplified(argument, variables) for argument in arguments)
    if origin is typing.Union:
        return typing.Union[simple_arguments]  # noqa: UP007  # `|` takes no tuple of types.
    if isinstance(origin, type):
        return types.GenericAlias(origin, simple_arguments) if arguments else origin
    return annotation if isinstance(annotation, type) else Any

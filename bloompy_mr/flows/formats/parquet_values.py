"""Converts the values of Parquet columns to Python."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from bloompy_mr.data.named_zones import as_instant

PLACES_KEY = b"bloompy.decimal_places"
"""The key in a file's metadata under which our writer notes, as JSON, how many places the decimals of each column had."""


def with_leaf_types(arrow_type: Any, change: Callable[[Any], Any]) -> Any:
    """Return a type in which `change` has replaced each type that is not a list, a struct or a dictionary."""
    import pyarrow as pa

    def changed(field: Any) -> Any:
        return field.with_type(with_leaf_types(field.type, change))

    if pa.types.is_list(arrow_type):
        return pa.list_(changed(arrow_type.value_field))
    if pa.types.is_large_list(arrow_type):
        return pa.large_list(changed(arrow_type.value_field))
    if pa.types.is_fixed_size_list(arrow_type):
        return pa.list_(changed(arrow_type.value_field), arrow_type.list_size)
    if pa.types.is_struct(arrow_type):
        return pa.struct(map(changed, arrow_type))
    if pa.types.is_dictionary(arrow_type):
        return with_leaf_types(arrow_type.value_type, change)
    return change(arrow_type)


def in_microseconds(array: Any) -> Any:
    """Return an array without its nanoseconds, at any depth, because Python's times have only microseconds."""
    if "[ns" not in str(array.type):
        return array
    import pyarrow as pa

    from bloompy_mr.flows.formats import arrow_compute as pc

    if pa.types.is_dictionary(array.type):
        return in_microseconds(pc.take(array.dictionary, array.indices))
    if pa.types.is_struct(array.type):
        return pa.StructArray.from_arrays(list(map(in_microseconds, array.flatten())), array.type.names, mask=pc.is_null(array))
    type_ = with_leaf_types(array.type, _without_nanoseconds)
    if array.type.num_fields and type_ != array.type:  # It is a list.
        buffers = array.buffers()[: type_.num_buffers]
        return pa.Array.from_buffers(type_, len(array), buffers, offset=array.offset, children=[in_microseconds(array.values)])
    if pa.types.is_timestamp(type_):  # A cast goes towards 1970, and so would move earlier times to a later microsecond.
        array = pc.floor_temporal(array.view(pa.timestamp("ns")), 1, "microsecond").view(array.type)
    return pc.cast_unsafe(array, type_)


def _without_nanoseconds(leaf: Any) -> Any:
    import pyarrow as pa

    if getattr(leaf, "unit", "") != "ns":
        return leaf
    if pa.types.is_timestamp(leaf):
        return pa.timestamp("us", leaf.tz)
    return pa.duration("us") if pa.types.is_duration(leaf) else pa.time64("us")


def with_places(array: Any, places: int) -> Any:
    """Return an array whose decimals have so many places. If a value needs more, another program has changed it, and the array stays."""
    import pyarrow as pa

    from bloompy_mr.flows.formats import arrow_compute as pc

    try:
        return pc.cast(array, with_leaf_types(array.type, lambda leaf: pa.decimal128(38, places) if pa.types.is_decimal(leaf) else leaf))
    except pa.ArrowInvalid:
        return array


def _checked(array: Any) -> Any:
    """Return an array, but raise ValueError if it has the time of day 24:00, which pyarrow would turn into 00:00."""
    if str(array.type).startswith(("time32", "time64")):
        array.validate(full=True)
    return array


def python_values(array: Any, on_unreadable: Callable[[int, Exception], object]) -> Sequence[Any]:
    """Return the values of an array. If Python cannot hold one, it becomes None, and `on_unreadable` gets its position and the error."""
    values: list[Any] = []
    try:
        values = _checked(array).to_pylist()
    except OverflowError, ValueError:
        for position in range(len(array)):
            try:
                values.append(_checked(array.slice(position, 1))[0].as_py())
            except (OverflowError, ValueError) as error:
                values.append(None)
                on_unreadable(position, error)
    # The name of the type shows a time zone at any depth, as in "list<element: timestamp[us, tz=Europe/Berlin]>".
    return list(map(as_instant, values)) if "tz=" in str(array.type) else values

"""Formats a block of columns as lines of CSV, without creating a Python object for each row.

The lines match those of the *row writer*, `bloompy_mr.flows.formats.writer`, which writes row by row.
All unusual cases are left to the row writer.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

import msgspec
import numpy as np
import pyarrow as pa

from bloompy.schema import Column
from bloompy_mr.flows.columns.arrays.array_conversion import (
    Array,
    NumpyArray,
    as_numpy,
    dictionary_encoded,
    from_numpy,
    from_pieces,
    from_python,
    python_type_of,
    to_python,
    to_scalar,
)
from bloompy_mr.flows.columns.arrays.epochs import to_local_time
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed, is_opaque, taken, variants_of
from bloompy_mr.flows.columns.files.block_codec import columns_in
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.csv_layout import name_key
from bloompy_mr.flows.formats.formula_escaping import BLANKS, FORMULA, NEEDS_MARK, SIGNED_NUMBER, SIGNS, TEXT_MARK
from bloompy_mr.flows.formats.type_conversion import without_none
from bloompy_mr.flows.formats.writer import QUOTED_CHARACTERS


def lines_of(payload: bytes, columns: Sequence[Column], delimiter: str, escape_formulas: bool | None = None) -> bytes | None:
    """Return the CSV lines for the payload of a columnar block, or None if the row writer must handle this block.

    Args:
        columns: the declared columns of the output file.
        escape_formulas: whether to mark the texts that a spreadsheet would take for formulas. With None, the row writer refuses them.
    """
    arrays = columns_in(payload)[: len(columns)]
    if not all(map(_survives_round_trip, columns, arrays, strict=True)):
        return None
    try:
        texts = list(map(_format_column, arrays))
        if escape_formulas is None and any(
            _has_formula(text) for array, text in zip(arrays, texts, strict=True) if array.type == text.type
        ):
            return None
        if escape_formulas:
            texts = [_with_formulas_escaped(text) if array.type == text.type else text for array, text in zip(arrays, texts, strict=True)]
        if any(b"\0" in _bytes_of(column_texts) for column_texts in texts):
            return None  # The row writer rejects NUL.
        if _has_header(texts, [column.name for column in columns]) or _has_blank_row(texts):
            return None  # A reader would skip that row, as a repeated header or as a blank line.
        # Only columns of strings can need quotes.
        texts = [_quoted(text, array, delimiter) if array.type == text.type else text for array, text in zip(arrays, texts, strict=True)]
        lines = pc.binary_join_element_wise(*texts, to_scalar(delimiter))
        # Joining each line with an empty string appends the newline.
        return _bytes_of(pc.binary_join_element_wise(lines, to_scalar(""), to_scalar("\n")))
    except pa.ArrowInvalid:  # The text is longer than 2 GB, the limit of a string array.
        return None


def _survives_round_trip(column: Column, array: Array) -> bool:
    """Return whether reading the file back with this column declaration would give the array's values unchanged."""
    if is_mixed(array):  # Texts among other values would get no quotes.
        return all(
            not is_opaque(variant.type) and variant.type != pa.string() and _survives_round_trip(column, variant)
            for _, variant in variants_of(array)
        )
    kind, optional = without_none(column.type)
    if kind in (Any, object):
        return True
    if kind is not python_type_of(array.type) or array.null_count and not optional:
        return False
    # In a column of `str | None`, an empty string would come back as None.
    return kind is not str or not optional or not pc.any_(pc.equal(array, to_scalar(""))).as_py()


def _has_blank_row(texts: Sequence[Array]) -> bool:
    """Return whether some row of the columns `texts` has nothing but spaces and tabs."""
    return _has_row(texts, [""] * len(texts), np.arange(len(texts[0])), _stripped)


def _has_header(texts: Sequence[Array], names: Sequence[str]) -> bool:
    """Return whether the columns `texts` have a row whose `name_key`s are those of the header, and more than one field."""
    keys = list(map(name_key, names))
    candidates = _rows_that_may_begin_with(texts[0], f"{keys[0][0]}{keys[0][0].upper()} \t")
    return len(keys) > 1 and _has_row(texts, keys, candidates, lambda text: pc.replace_substring(pc.utf8_lower(_stripped(text)), " ", "_"))


def _stripped(texts: Array) -> Array:
    return pc.ascii_trim(texts, " \t")


def _has_row(texts: Sequence[Array], row: Sequence[str], candidates: NumpyArray, normalize: Callable[[Array], Array]) -> bool:
    """Return whether one of the rows `candidates` of the columns `texts` equals `row`, after `normalize` is applied to each column."""
    for column, text in zip(texts, row, strict=True):
        if not len(candidates):
            return False
        values = normalize(column if len(candidates) == len(column) else pc.take(column, from_numpy(candidates)))
        candidates = candidates[as_numpy(pc.equal(values, to_scalar(text))).view(bool)]
    return len(candidates) > 0


def _has_formula(texts: Array) -> bool:
    """Return whether a spreadsheet would take one of the strings for a formula."""
    rows = _rows_that_may_begin_with(texts, SIGNS + BLANKS)
    if not len(rows):
        return False
    candidates = pc.take(texts, from_numpy(rows))
    is_number = pc.match_substring_regex(candidates, SIGNED_NUMBER)
    return bool(pc.any_(pc.and_(pc.match_substring_regex(candidates, FORMULA), pc.invert(is_number))).as_py())


def _rows_that_may_begin_with(texts: Array, characters: str) -> NumpyArray:
    """Return the positions of all strings that begin with one of the characters, and perhaps of some others.

    This looks only at the first byte, which is much cheaper than a pattern. An empty string gets the byte of a neighbour.
    """
    _, offsets, data = texts.buffers()
    if not data:
        return np.arange(0)
    is_wanted = np.zeros(256, bool)
    is_wanted[[character.encode()[0] for character in characters]] = True
    starts = np.frombuffer(offsets, np.int32, len(texts), texts.offset * 4)
    return np.flatnonzero(is_wanted.take(np.frombuffer(data, np.uint8).take(starts, mode="clip")))


def _with_formulas_escaped(texts: Array) -> Array:
    """Put the mark before each string that a spreadsheet would take for a formula."""
    marked = pc.binary_join_element_wise(to_scalar(TEXT_MARK), texts, to_scalar(""))
    return pc.if_else(pc.match_substring_regex(texts, NEEDS_MARK), marked, texts)


def _quoted(texts: Array, values: Array, delimiter: str) -> Array:
    """Put quotes around the strings that need them, and double the quotes inside. `values` tells an empty string from None."""
    data = _bytes_of(texts)
    quote = '"'
    # Searching for the first byte alone is much faster, and the pattern below is exact.
    if specials := [special for special in (delimiter, *QUOTED_CHARACTERS) if special.encode()[:1] in data]:
        needs_quotes = pc.match_substring_regex(texts, f"[{''.join(specials)}]")
        doubled = pc.replace_substring(texts, quote, quote * 2) if quote in specials else texts
        texts = pc.if_else(needs_quotes, pc.binary_join_element_wise(to_scalar(quote), doubled, to_scalar(quote), to_scalar("")), texts)
    if not as_numpy(pc.binary_length(texts)).all():
        is_empty_string = pc.and_(pc.equal(texts, to_scalar("")), pc.is_valid(values))
        texts = pc.if_else(is_empty_string, to_scalar(quote * 2), texts)
    return texts


def _bytes_of(texts: Array) -> bytes:
    """Return the UTF-8 bytes of all strings of an array, one after the other."""
    _, offsets, data = texts.buffers()
    offsets = np.frombuffer(offsets, np.int32, len(texts) + 1, texts.offset * 4)
    return data.slice(offsets[0], offsets[-1] - offsets[0]).to_pybytes() if data is not None else b""


# -- formatting values


def _format_column(array: Array) -> Array:
    """Return the values of an array as the strings that the row writer would write. None becomes an empty string."""
    if is_mixed(array):
        return from_pieces((rows, _format_column(variant)) for rows, variant in variants_of(array))
    if array.null_count == len(array):
        return pa.repeat(to_scalar(""), len(array))
    if array.null_count:
        # The formatters cannot handle nulls. So fill the nulls with a real value, and replace their texts with "" afterwards.
        return pc.if_else(pc.is_valid(array), _format_column(pc.coalesce(array, pc.drop_null(array)[0])), to_scalar(""))
    kind = python_type_of(array.type)
    return _FORMATTERS[kind](array) if kind in _FORMATTERS else pc.cast(array, pa.string())


def _format_floats(array: Array) -> Array:
    """Format floats as `repr` does. The JSON encoder writes most floats the same way, and is ten times as fast."""
    magnitudes = np.abs(as_numpy(array))
    # Outside this range, `repr` writes an exponent or a word: 1e-05, 1e+16, nan. JSON has 0.00001, 1e16 and null instead.
    is_usual = (magnitudes == 0) | (magnitudes >= 1e-4) & (magnitudes < 1e16)
    if not is_usual.any():
        return from_python(list(map(repr, to_python(array))))
    if not is_usual.all():
        return from_pieces((rows, _format_floats(taken(array, rows))) for rows in (np.flatnonzero(is_usual), np.flatnonzero(~is_usual)))
    characters = np.frombuffer(msgspec.json.encode(to_python(array)), np.uint8)[1:]  # The slice drops the opening bracket.
    separators = np.flatnonzero((characters == ord(",")) | (characters == ord("]")))
    data = characters[np.isin(characters, np.frombuffer(b",]", np.uint8), invert=True)]
    # A number ends at its separator. `data` has no separators, so subtract the count of earlier separators from that position.
    offsets = np.append(0, separators - np.arange(len(separators)))
    return _string_array(data, offsets)


def _string_array(data: NumpyArray, offsets: NumpyArray) -> Array:
    """Return a string array in which string `i` consists of the bytes `data[offsets[i]:offsets[i + 1]]`."""
    return pa.Array.from_buffers(
        pa.string(), len(offsets) - 1, [None, pa.py_buffer(offsets.astype(np.int32)), pa.py_buffer(data.tobytes())]
    )


def _format_decimals(array: Array) -> Array:
    """Format decimals as `str` does. With more than six places, a small one gets an exponent."""
    return pc.cast(array, pa.string()) if array.type.scale <= 6 else from_python(list(map(str, to_python(array))))


def _format_datetimes(array: Array) -> Array:
    """Format timestamps as `datetime.isoformat` does, which omits the microseconds when they are 0."""
    microseconds = to_local_time(as_numpy(array), array.type)
    is_whole_second = microseconds % 1_000_000 == 0
    if is_whole_second.all():
        texts = _format_iso(microseconds // 1_000_000, "s")
    elif is_whole_second.any():
        mask = pc.cast(from_numpy(is_whole_second.view(np.uint8)), pa.bool_())
        texts = pc.if_else(mask, _format_iso(microseconds // 1_000_000, "s"), _format_iso(microseconds, "us"))
    else:
        texts = _format_iso(microseconds, "us")
    if array.type.tz is None:
        return texts
    offsets = dictionary_encoded(from_numpy(microseconds - as_numpy(array)))
    offset_texts = from_python(list(map(_format_offset, to_python(offsets.dictionary))))
    return pc.binary_join_element_wise(texts, pc.take(offset_texts, offsets.indices), to_scalar(""))


def _format_offset(microseconds: int) -> str:
    """Format a UTC offset, by formatting an arbitrary time that has it and cutting off the date and time."""
    return datetime.min.replace(tzinfo=timezone(timedelta(microseconds=microseconds))).isoformat()[len("0001-01-01T00:00:00") :]


def _format_iso(times: NumpyArray, unit: str) -> Array:
    """Format times since 1970 in ISO 8601, without a time zone. `unit` is "s" for seconds or "us" for microseconds."""
    texts = pc.cast(from_numpy(times).view(pa.timestamp(unit)), pa.string())
    width = len("0001-01-01T00:00:00") + (len(".000000") if unit == "us" else 0)
    data = np.frombuffer(_bytes_of(texts), np.uint8).reshape(len(texts), width).copy()
    # pyarrow writes a space between the date and the time, but Python writes a T.
    data[:, len("0001-01-01")] = ord("T")
    return _string_array(data, np.arange(len(texts) + 1) * width)


_FORMATTERS: dict[type, Callable[[Array], Array]] = {
    str: lambda array: array,
    float: _format_floats,
    datetime: _format_datetimes,
    Decimal: _format_decimals,
}
"""How to format an array, by Python type. For all other types, pyarrow's cast to a string gives the right text."""

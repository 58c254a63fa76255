"""Finds the rows of a parsed CSV column that hold a name from the header, since these may be repeated headers."""

from __future__ import annotations

from functools import lru_cache

import numpy as np

from bloompy_mr.flows.columns.arrays.array_conversion import Array, NumpyArray, as_numpy, dictionary_encoded
from bloompy_mr.flows.columns.arrays.mixed_arrays import taken
from bloompy_mr.flows.formats.csv_layout import name_key

_PADDING = b" \t"


def rows_with_names(texts: Array, keys: tuple[str, ...]) -> NumpyArray:
    """Return the numbers of the rows whose text has one of these `name_key`s."""
    _, offset_buffer, data = texts.buffers()
    if not data:
        return np.arange(0)
    # Comparing each text would take half as long as parsing it. The first and the last byte rule out nearly all rows.
    offsets = np.frombuffer(offset_buffer, np.int32, len(texts) + 1, texts.offset * 4)
    characters = np.frombuffer(data, np.uint8)
    # Next to an empty text, an offset may lie outside the data. Any byte will do there, because that text is no name.
    first_bytes = characters.take(offsets[:-1], mode="clip")
    last_bytes = characters.take(offsets[1:] - 1, mode="clip")
    rows = np.flatnonzero(_outer_bytes(keys).take(first_bytes.astype(np.uint16) << 8 | last_bytes))
    if not len(rows):
        return rows
    candidates = dictionary_encoded(taken(texts, rows))
    names = set(filter(None, keys))
    is_name = np.array([name_key(text) in names for text in candidates.dictionary.to_pylist()])
    return rows[is_name[as_numpy(candidates.indices)]]


@lru_cache(maxsize=16)
def _outer_bytes(keys: tuple[str, ...]) -> NumpyArray:
    """Return a table that says at the index `256 * first + last` whether a name may begin and end with these bytes."""
    may_surround = np.zeros((256, 256), bool)
    for key in filter(None, keys):
        spellings = [key.encode(), key.upper().encode()]
        first_bytes = [*_PADDING, *(spelling[0] for spelling in spellings)]
        last_bytes = [*_PADDING, *(spelling[-1] for spelling in spellings)]
        may_surround[np.ix_(first_bytes, last_bytes)] = True
    return may_surround.ravel()

"""Parses a column of strings into timestamps with pyarrow's `cast`, which accepts only forms that `parse_iso` reads in the same way.

A cast fails as a whole, and an array has only one time zone. So this module picks the strings for each cast, and leaves the rest to Python.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.columns.arrays.array_conversion import Array, NumpyArray, as_numpy, from_numpy
from bloompy_mr.flows.columns.arrays.epochs import check_years
from bloompy_mr.flows.columns.arrays.mixed_arrays import Piece, taken
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.number_date_normalization import DateRearrangement, rearrangement
from bloompy_mr.flows.formats.parquet_values import in_microseconds
from bloompy_mr.flows.formats.value_notation import ValueNotation, contradicting_formats

_DAY = "-[0-9]{2}-[0-9]{2}"
_CLOCK = r"[T ][0-9]{2}:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]{1,%d})?)?"
_ISO = re.compile(f"([0-9]{{4}}{_DAY}(?:{_CLOCK % 9}|$))(Z|[+-](?:[01][0-9]|2[0-3]):[0-5][0-9])?")
"""A date or a time in the usual form. Group 1 is the local time, and group 2 the zone."""
_MICROSECONDS_END = len("2024-03-31T14:05:59.123456")
_SAMPLE_SIZE = 32
"""So many strings, spread over the column, show which zones it has."""


def parse_datetimes(texts: Array, notation: ValueNotation) -> list[Piece]:
    """Parse the usual strings in an array without nulls. Return the rows and the timestamps for each format and zone.

    Python tries the declared formats in order, and then ISO 8601. So a string is parsed here only if no earlier format could match it.
    """
    pieces = list[Piece]()
    earlier_separators = set[str]()
    for digit_moves in map(rearrangement, notation.dates):
        if digit_moves is None:  # This format has no fixed positions, so only `strptime` can tell whether it matches.
            return pieces
        if (separators := _separators(digit_moves.source_template.decode())) not in earlier_separators:
            with suppress(ValueError):
                pieces += _parse_rearranged(texts, digit_moves)
        earlier_separators.add(separators)
    # ISO 8601 is not accepted if a declared format may contradict it, as "%Y-%d-%m" does.
    if any(separators.startswith("--") for separators in earlier_separators) or contradicting_formats((*notation.dates, "%Y-%m-%d")):
        return pieces
    sample = [texts[i].as_py() for i in range(0, len(texts), len(texts) // _SAMPLE_SIZE + 1)]
    matches = [match for match in map(_ISO.fullmatch, sample) if match]
    zones = dict.fromkeys(match[2] or "" for match in matches)
    unit = "us" if all(len(match[1]) <= _MICROSECONDS_END for match in matches) else "ns"
    for zone in zones:
        type_ = pa.timestamp(unit, "+00:00" if zone in ("Z", "-00:00") else zone or None)
        with suppress(ValueError):  # A string names a day that doesn't exist, for example.
            pieces.append(_parse_in_zone(texts, zone, type_))
    return pieces


def _parse_in_zone(texts: Array, zone: str, type_: pa.DataType) -> Piece:
    """Parse the strings that end with `zone`."""
    rows = np.flatnonzero(as_numpy(pc.ends_with(texts, zone))) if zone else np.arange(len(texts))
    with suppress(pa.ArrowInvalid):
        return rows, _cast(texts if len(rows) == len(texts) else taken(texts, rows), type_)
    # Leave out the odd strings, which takes several times as long as the cast. Nanoseconds reach only from 1677 to 2262.
    years, digits = ("[0-9]{4}", 6) if type_.unit == "us" else ("(?:1[7-9]|2[01])[0-9]{2}", 9)
    pattern = f"^{years}{_DAY}(?:{_CLOCK % digits}|$){re.escape(zone)}$"
    rows = np.flatnonzero(as_numpy(pc.match_substring_regex(texts, pattern)))
    return rows, _cast(taken(texts, rows), type_)


def _parse_rearranged(texts: Array, digit_moves: DateRearrangement) -> Iterator[Piece]:
    """Parse the strings in a format of fixed width, by moving their digits to where ISO 8601 has them."""
    source, target = (np.frombuffer(template[:-1], np.uint8) for template in (digit_moves.source_template, digit_moves.iso_template))
    rows = np.flatnonzero(as_numpy(pc.binary_length(texts)) == len(source))
    if len(rows):
        characters = np.frombuffer(pc.take(texts, from_numpy(rows)).buffers()[2], np.uint8, len(rows) * len(source)).reshape(len(rows), -1)
        places = np.flatnonzero(source != ord("0"))
        fits: NumpyArray = (characters[:, places] == source[places]).all(axis=1)
        moved = np.repeat(target[None], int(np.count_nonzero(fits)), axis=0)
        moved[:, list(digit_moves.moves)] = (characters if fits.all() else characters[fits])[:, list(digit_moves.moves.values())]
        offsets = np.arange(len(moved) + 1, dtype=np.int32) * len(target)
        iso_texts = pa.Array.from_buffers(pa.string(), len(moved), [None, pa.py_buffer(offsets), pa.py_buffer(moved.ravel())])
        yield rows[fits], _cast(iso_texts, pa.timestamp("us"))


def _cast(texts: Array, type_: pa.DataType) -> Array:
    """Raises ValueError unless all strings are times of this type in the years that Python has."""
    times = in_microseconds(pc.cast(texts, type_))
    check_years(times)
    return times


def _separators(template: str) -> str:
    """Return what tells a format from others. `strptime` accepts "3" in place of "03", and several spaces in place of one."""
    return re.sub("[0 \n]", "", template)

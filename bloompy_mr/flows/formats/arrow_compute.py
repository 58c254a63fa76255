"""The compute functions of pyarrow that this package needs, without the slow import of `pyarrow.compute`.

`pyarrow.compute` builds wrappers and docstrings for some 300 functions, which takes longer than running a small flow.
Some methods of pyarrow arrays import that module, too. So write `take(column, indices)` instead of `column.take(indices)`, and likewise
call the functions here instead of other array methods.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

try:
    from pyarrow import _compute as pc
except ImportError:  # `_compute` is private, so another version of pyarrow may lack it.
    from pyarrow import compute as pc

type Function = Callable[..., Any]


def _without_options(name: str) -> Function:
    """Return a wrapper for the compute function `name`, which takes only columns."""
    return lambda *columns: pc.call_function(name, list(columns))


def _with_options(name: str, options: Function) -> Function:
    """Return a wrapper for the compute function `name`. The wrapper takes a column, and passes all further arguments to `options`."""
    return lambda column, *arguments: pc.call_function(name, [column], options(*arguments))


add_checked, subtract_checked, multiply_checked = map(_without_options, ("add_checked", "subtract_checked", "multiply_checked"))
equal, less, less_equal, greater, greater_equal = map(_without_options, ("equal", "less", "less_equal", "greater", "greater_equal"))
and_, or_, and_kleene, or_kleene, invert = map(_without_options, ("and", "or", "and_kleene", "or_kleene", "invert"))
all_, any_, min_max = map(_without_options, ("all", "any", "min_max"))
is_null, is_valid, is_finite, drop_null, if_else = map(_without_options, ("is_null", "is_valid", "is_finite", "drop_null", "if_else"))
negate, take, coalesce = map(_without_options, ("negate", "take", "coalesce"))
ascii_lower, ascii_upper, ascii_split_whitespace, utf8_length, binary_join_element_wise = map(
    _without_options, ("ascii_lower", "ascii_upper", "ascii_split_whitespace", "utf8_length", "binary_join_element_wise")
)
starts_with, ends_with, match_substring_regex = (
    _with_options(name, pc.MatchSubstringOptions) for name in ("starts_with", "ends_with", "match_substring_regex")
)
utf8_trim, utf8_ltrim, utf8_rtrim, ascii_trim = (
    _with_options(name, pc.TrimOptions) for name in ("utf8_trim", "utf8_ltrim", "utf8_rtrim", "ascii_trim")
)
binary_length = _without_options("binary_length")
utf8_lower, utf8_upper = map(_without_options, ("utf8_lower", "utf8_upper"))
count_substring = _with_options("count_substring", pc.MatchSubstringOptions)
match_substring = _with_options("match_substring", pc.MatchSubstringOptions)
find_substring = _with_options("find_substring", pc.MatchSubstringOptions)
utf8_slice = _with_options("utf8_slice_codeunits", pc.SliceOptions)
replace_substring = _with_options("replace_substring", pc.ReplaceSubstringOptions)
split_pattern = _with_options(
    "split_pattern", lambda separator, most=None, reverse=False: pc.SplitPatternOptions(separator, max_splits=most, reverse=reverse)
)
is_in, index_in = (_with_options(name, pc.SetLookupOptions) for name in ("is_in", "index_in"))
cast = _with_options("cast", pc.CastOptions.safe)
cast_unsafe = _with_options("cast", pc.CastOptions.unsafe)
floor_temporal = _with_options("floor_temporal", pc.RoundTemporalOptions)
dictionary_encode = _with_options("dictionary_encode", pc.DictionaryEncodeOptions)
sort_indices = _with_options("array_sort_indices", pc.ArraySortOptions)

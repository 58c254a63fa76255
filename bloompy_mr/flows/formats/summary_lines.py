"""Recognises lines of a table that have the fields of a record, but describe the other records: totals, and units below the header.

These are guesses, so no reader skips such a line. Errors and `bloompy mr columns` point it out, and the user decides.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from math import isclose

from bloompy_mr.flows.formats.notation_detection import is_missing, number_separators, plain_number
from bloompy_mr.flows.formats.number_date_normalization import with_ascii_signs

_TOTAL_WORDS = (
    "(?:sub-?)?totals?|totale|totaal|totalt|totaux|sum|suma|summa|soma|somme|(?:gesamt|zwischen)?summe|(?:ins)?gesamt|(?:gesamt)?ergebnis"
    "|average|mean|razem|celkem|toplam|итого|всего|合计|总计|合計|総計|합계"
)
_TOTAL_LABEL = re.compile(rf"\W*(?:(?:\w+\W+){{0,2}}(?:{_TOTAL_WORDS})|(?:{_TOTAL_WORDS})(?:\W+\w+){{1,2}})\W*", re.IGNORECASE)
"""Matches labels such as "Total:", "Grand Total" and "Total 2024"."""
_TOTAL_WORD = re.compile(rf"\b(?:{_TOTAL_WORDS})\b")
_MAX_LABEL_LENGTH = 40
_NUMERIC = re.compile(r"[^\w]*\d[\d\W]*(?:[eET][\d\W]+Z?)?")
"""Matches numbers, amounts and numeric dates in any notation."""
_RULE = re.compile(r"[-=]{2,}")
_UNIT = re.compile(r"(?:\D|(?<=[a-z^])-?[23]|1/)*")
"""Matches a text whose only digits are those of units such as m2 and 1/s."""
_MIN_ADDENDS = 3
"""A line that differs from the records only by holding their sums must sum this many numbers. With fewer, 1, 2, 3 would be a total."""
_MIN_PARTIAL_ADDENDS = 10
"""A number that exceeds the sum of this many others may be a total that includes records before them."""
_MAX_LABELLED_LINES = 10
"""Of the lines with a label, only the last ones are compared with sums."""
_COMPARED_RECORDS = 50
"""A line is compared with this many other records, to learn what each column usually holds."""


def summary_kind(columns: Sequence[Sequence[str]], i: int) -> str:
    """Return "totals" or "units" if record `i` looks like a line of these, and otherwise "".

    Args:
        columns: the fields of consecutive records, as one sequence for each column.
    """
    fields = [column[i].strip() for column in columns]
    count = len(columns[0])
    neighbours = [k for k in range(max(i - _COMPARED_RECORDS, 0), min(i + _COMPARED_RECORDS, count)) if k != i]
    usual = [[column[k].strip() for k in neighbours] for column in columns]
    if not neighbours or len(columns) == 1 and not is_missing(fields[0]) and _NUMERIC.fullmatch(fields[0]):
        return ""  # A single column has no place for a label, so only a coincidence could speak for a total.
    if i == 0 and _are_units(fields, usual):
        return "units"
    if not any(map(_NUMERIC.fullmatch, fields)):
        return ""
    stands_out = any(map(_stands_out, fields, usual, strict=False))
    is_last = i == count - 1
    if any(map(is_total_label, fields)) and (stands_out or is_last):
        return "totals"
    if not is_last:
        return ""
    sums = [_is_sum(column, stands_out) for column in columns if _NUMERIC.fullmatch(column[i].strip())]
    holds_sums = any(sums) if stands_out else all(sums)
    return "totals" if holds_sums else ""


def lines_of_totals(records: Sequence[list[str]]) -> Iterator[list[str]]:
    """Yield the records that hold a sum of others, and have a label such as "Total" or are the last and only one without a first field."""
    labelled = [i for i, fields in enumerate(records) if any(map(is_total_label, fields))]
    plain = [fields for fields in records if not any(map(is_total_label, fields))]
    if len(labelled) <= len(plain):  # Otherwise, the label is an ordinary value.
        for previous, i in list(zip([-1, *labelled], labelled, strict=False))[-_MAX_LABELLED_LINES:]:
            if _holds_sum(records[i], plain, stands_out=True) or _holds_sum(records[i], records[previous + 1 : i], stands_out=True):
                yield records[i]
    *others, last = records or [["-"]]
    lacks_first_field = not last[0].strip() and all(fields[0].strip() for fields in others)
    # A large file has more records than these, so its total can only be seen to exceed their sum.
    if lacks_first_field and _holds_sum(last, others, stands_out=len(others) > _COMPARED_RECORDS):
        yield last


def _holds_sum(fields: list[str], others: Sequence[list[str]], stands_out: bool) -> bool:
    return any(_is_sum(column, stands_out) for column in zip(*others, fields, strict=True) if _NUMERIC.fullmatch(column[-1].strip()))


def mentions_totals(text: str) -> bool:
    """Return whether a text has a word that a label of totals needs."""
    return _TOTAL_WORD.search(text.lower()) is not None


def is_total_label(text: str) -> bool:
    """Return whether a field is a label such as "Total" or "Summe:"."""
    return len(text) <= _MAX_LABEL_LENGTH and _TOTAL_LABEL.fullmatch(text) is not None


def _holds_numbers(texts: Sequence[str]) -> bool:
    """Return whether a column holds numbers or dates. A line of totals among them may add one other text."""
    values = [text for text in texts if not is_missing(text) and not is_total_label(text)]
    return bool(values) and all(map(_NUMERIC.fullmatch, values))


def _stands_out(field: str, usual: Sequence[str]) -> bool:
    """Return whether a field is empty in a column that is nearly always filled, or is a text in a column of numbers."""
    if not field:
        return 4 * usual.count("") <= len(usual)
    return not is_missing(field) and not _NUMERIC.fullmatch(field) and _holds_numbers(usual)


def _are_units(fields: Sequence[str], usual: Sequence[Sequence[str]]) -> bool:
    """Return whether a line has units above columns of numbers, or only underlines the header."""
    if all(map(_RULE.fullmatch, fields)):
        return True
    above_numbers = [field for field, texts in zip(fields, usual, strict=True) if _holds_numbers(texts)]
    return all(map(_UNIT.fullmatch, above_numbers)) and not all(map(is_missing, above_numbers))


def _is_sum(column: Sequence[str], stands_out: bool) -> bool:
    """Return whether the last field of a column looks like the sum of the others.

    Args:
        stands_out: whether its line differs from the records in another way, too. Weaker evidence is then enough.
    """
    min_addends = 2 if stands_out else _MIN_ADDENDS
    texts = [with_ascii_signs(text).strip("$€£¥ \N{NO-BREAK SPACE}") for text in column if not is_missing(text)]
    for thousands, decimal in number_separators(texts):
        *addends, total = (float(plain_number(text, thousands, decimal)) for text in texts)
        addend_count = sum(map(bool, addends))
        if addend_count >= min_addends and isclose(sum(addends), total, abs_tol=0.005):
            return True
        # The column may be only the end of a large file.
        if stands_out and addend_count >= _MIN_PARTIAL_ADDENDS and total > sum(map(abs, addends)):
            return True
    return False

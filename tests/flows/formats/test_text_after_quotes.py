"""`csv` drops the quotes of a field such as `"Lucky" Luke`. The reader of rows refuses such a field if it is among the columns."""

from __future__ import annotations

import csv
from pathlib import Path
from typing import Any

import pytest

from bloompy import interface, rule
from bloompy_mr import Flow, files
from bloompy_mr.errors import InputError

REFUSED = None


def titles(path: Path, **options: Any) -> set[str]:
    class Copy(Flow, records=True):
        source = files(str(path), "title", **options)
        copy = interface.output("title")

        @rule
        def copying(self):
            self.copy <= self.source  # noqa: B015

    flow = Copy()
    flow.run()
    return {row.title for row in flow.copy}


@pytest.mark.slow
@pytest.mark.parametrize(("record", "options", "title"), [
    ('1,"Lucky" Luke', {}, REFUSED), ('1,"a""b"c', {}, REFUSED), ('1,""a', {}, REFUSED), ('"1,2","a,b"c', {}, REFUSED),
    ('1, "a"b', {"skipinitialspace": True}, REFUSED), ('1,"a""b"', {"doublequote": False}, REFUSED), ("1,'a'b", {"quotechar": "'"}, REFUSED),
    (r'1\,,"a\""b', {"escapechar": "\\"}, REFUSED), ('1,"a\nb"c', {"multiline": True}, REFUSED),
    ('1,"Lucky" Luke', {"quoting": csv.QUOTE_NONE}, '"Lucky" Luke'), ('1,"""Lucky"" Luke"', {}, '"Lucky" Luke'), ('1,Luke "Lucky" L', {}, 'Luke "Lucky" L'),
    ('"un"read,"a"', {}, "a"), ('1,"a" ', {}, "a "), (r'1,"a\"b"', {"escapechar": "\\"}, 'a"b'),
])  # fmt: skip
def test_no_quote_is_lost(record: str, options: dict[str, Any], title: str | None, tmp_path: Path) -> None:
    path = tmp_path / "titles.csv"
    for others in "", "2,plain\n" * 9, '"2","plain"\n'.replace('"', options.get("quotechar", '"') * ("quoting" not in options)) * 9:
        path.write_text(f"id,title\n{others}{record}\n")
        if title is REFUSED:
            with pytest.raises(InputError, match="closing quote|a quote opens here"):
                titles(path, **options)
        else:
            assert titles(path, **options) - {"plain"} == {title}

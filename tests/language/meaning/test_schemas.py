"""Rows with classes of their own; `stories/statements.txt` has the types of others."""

from __future__ import annotations

import pytest

from bloompy import Bloom, Row, exec_source, key, table
from bloompy.errors import RowError, SchemaError


def test_a_row_class_without_marked_fields_is_a_set(evaluator):
    class Point(Row):
        x: int
        y: int

    class Named(Row):
        name: str = key()
        x: int

    class P(Bloom):
        point = table(Point)
        named = table(Named)

    p = P(evaluator=evaluator)
    p.point.insert(Point(1, 2), Point(x=1, y=3), (1, 2))
    p.named.insert(Named("a", x=1))
    p.tick()
    assert p.point.rows() == {(1, 2), (1, 3)}
    assert p.named["a"] == Named("a", 1)
    assert isinstance(p.named["a"], Named)
    with pytest.raises(RowError, match=r"point\.y: 'b'"):
        p.point.insert((1, "b"))


ROWS = """
from typing import ClassVar
from bloompy import Row, key

def declared():
    Cost = int

    class Link(Row):
        kind: ClassVar[str] = "link"
        src: str = key()
        dst: str = key()
        cost: Cost | None

    return Link
"""


@pytest.mark.parametrize("first", ["", "from __future__ import annotations"])
def test_a_row_class_reads_its_annotations_in_both_forms(first):
    """They are text, or a function that Python evaluates lazily."""
    link = exec_source(first + ROWS)["declared"]()
    assert [(one.name, one.type, one.key) for one in link.schema.columns] == [("src", str, True), ("dst", str, True), ("cost", int | None, False)]
    assert link("a", "b", 1).cost == 1
    with pytest.raises(SchemaError, match="'Later' is not defined"):
        exec_source(f"{first}\nfrom bloompy import Row\nclass Link(Row):\n    src: Later")

"""Blank lines and repeated headers are skipped where they can't be records, and refused where they could be."""

from collections import Counter
from itertools import product

import pytest

from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.schema_inference import infer_schema
from tests.flows.formats.engines import ENGINES
from tests.flows.harness import declared, rows, saved

pytestmark = pytest.mark.slow

EMPTY = "has only empty fields"
OTHER_HEADER = "is a second header"
REPEATED = "repeats the header"


@pytest.fixture
def check(tmp_path):
    """Return a function that reads a text in every way, and expects these rows or these words in the error."""

    def check_text(text, schema, expected, **options):
        for engine, line_end, more in product(ENGINES, ["\n", "\r\n"], [{}, {"bad": 0.5}, {"multiline": True}]):
            data_set = declared(saved(tmp_path / "a.csv", text.replace("\n", line_end)), schema, **options, **more)
            if isinstance(expected, str):
                with pytest.raises(InputError, match=rf"a.csv, line \d+: {expected}") as caught:
                    engine(data_set)
                assert "bad=" not in caught.value.hint
            else:
                assert Counter(engine(data_set)) == Counter(engine(data_set, 5)) == Counter(expected)

    return check_text


@pytest.mark.parametrize(("text", "schema", "others", "record"), [
    ("a,b\n1,2\n,\n", "a: int | None, b: int | None", [(1, 2)], (None, None)),
    ("a\tb\n\t\n1\t2\n", "a: int | None, b: str | None", [(1, "2")], (None, None)),
    ("a;b;c\n1;2;3\n;;\n\n;\n", "b: int | None", [(2,)], (None,)),
    ("a,b\nx,y\n,\n", "a, b: str", [("x", "y")], ("", "")),
    ("a,b\nx,y\n ,\n", "a, b", [("x", "y")], (" ", "")),
    ('"a","b"\n"x","y"\n"",""\n', "a, b", [("x", "y")], ("", "")),
    ("a\n1\n\n2\n", "a: int | None", [(1,), (2,)], (None,)),
    ('"a"\n\n"x"\n', "a: str | None", [("x",)], (None,)),
])
def test_the_declaration_says_whether_empty_fields_are_a_record(check, text, schema, others, record):
    check(text, schema, EMPTY)
    check(text, schema, others, empty_records=False)
    check(text, schema, [*others, record], empty_records=True)


@pytest.mark.parametrize(("text", "schema", "expected"), [
    ("a,b\n,\n1,2\n , \n\n,,,\n", "a: int, b: int | None", [(1, 2)]),
    ("a,b\n\n1,2\n \n,,\n", "a: int | None, b: int | None", [(1, 2)]),
    ('"a","b"\n"",""\n"x","2"\n', "a, b: int", [("x", 2)]),
    ("a\n\nx\n,,\n\n", "a", [("x",)]),
    ("a\n\n1\n \n", "a: int", [(1,)]),
    ('a\n""\n1\n', "a: int | None", [(None,), (1,)]),
    ('a,b\n"",""\n', "a, b", [("", "")]),
    ('"a","b"\n"",\n', "a: str, b: int | None", [("", None)]),
])
def test_other_blank_lines_need_no_declaration(check, text, schema, expected):
    check(text, schema, expected)


def test_a_declared_empty_record_must_fit(tmp_path):
    with pytest.raises(InputError, match="line 3: a is ''"):
        rows(saved(tmp_path / "a.csv", "a,b\n1,2\n,\n"), "a: int, b", empty_records=True)


@pytest.mark.parametrize(("header", "is_skipped"), [
    ("first name,n,é", True),
    ('"first name","n","é"', True),
    ("First Name,N,É", True),
    ("FIRST_NAME , n , é", True),
    ('\ufeff"first name",n,é', True),
    ("n,first name,é", False),
    ('"É","N","First Name"', False),
    ("first name,n,é,added", False),
    ("first name,n", False),
    ("first name;n;é", False),
])
def test_a_second_header_is_never_a_record(check, header, is_skipped):
    text = f"first name,n,é\nx,1,y\nx,1,y\n{header}\nx,1,y\n"
    for schema, row in {"first_name, n": ("x", "1"), "é": ("y",), "n: int": (1,), "n: bool": (True,), "n: float | None": (1.0,)}.items():
        check(text, schema, [row] * 3 if is_skipped else OTHER_HEADER)


@pytest.mark.parametrize(("text", "schema", "expected"), [
    ("word\na\nword\n", "word", REPEATED),
    ('word\na\n"Word"\n', "word: str | None", REPEATED),
    ("0,1\n2,3\n0,1\n", "_0: int, _1: int", REPEATED),
    ('n\n1\n"N"\n', "n: int", [(1,)]),
    ("shop,2023,2024\na,1,2\nshop,2023,2024\n", "_2023: int", [(1,)]),
    ("shop,2023,2024\na,1,2\nshop,2024,2023\n", "_2023: int", OTHER_HEADER),
    (',name\n0,ann\n"","name"\n', "name", [("ann",)]),
    ("name,city\nname,Oslo\ncity,city\nnames,city\n", "name, city", [("name", "Oslo"), ("city", "city"), ("names", "city")]),
])
def test_a_header_that_could_be_a_record_is_refused(check, text, schema, expected):
    check(text, schema, expected)


def test_an_inferred_declaration_says_what_it_skips(tmp_path):
    path = saved(tmp_path / "a.csv", 'score,age\n4,\n,\n"Score","Age"\n,31\n')
    inferred = infer_schema(str(path))
    assert inferred.columns == (("score", "int | None"), ("age", "int | None"))
    assert inferred.options == {"empty_records": False}
    assert "line 3 (',') has only empty fields, and is skipped" in inferred.remarks[0]
